//! `ottla cluster decommission`: asks the cluster to remove a node, and reports the progress. The
//! active controller does the work, so the command can be interrupted and repeated. The Apache tool
//! has no such command.

use std::time::Duration;

use ottla_client::admin::{Admin, DescribeClusterOptions};
use ottla_client::cluster::Topics;
use ottla_client::{ApiError, Error, ErrorCode, Target};
use ottla_cluster_view::balancing::describe_decommissions;
use ottla_cluster_view::format::{bytes, pluralize};
use ottla_cluster_view::moves::status;
use ottla_cluster_view::timeouts::with_timeout;
use ottla_metadata::decommission::{Progress, Stage};
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit};
use ottla_tool_options::{connect, output};
use ottla_wire::messages::IncrementalAlterConfigsRequest;
use tokio::time::{Instant, sleep};

use super::drain::{client_error, error_with_hint};
use super::printer::Printer;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the cluster may be unavailable, for example while nodes restart.
const OUTAGE_MAX: Duration = Duration::from_secs(120);
/// The number of the balancer's obstacles that are printed.
const OBSTACLES_MAX: usize = 10;

/// The active controller's view of one node.
struct NodeState {
    /// `None` if the node has no decommission.
    progress: Option<Progress>,
    is_static_voter: bool,
}

/// Adds the `decommission` options to the options that all subcommands share.
pub(super) fn with_options(command: Command) -> Command {
    let id = Argument::new(&["--id", "-i"], "The ID of the node to remove.");
    let cancel = "Cancel the decommission. Replicas that have already moved do not move back.";
    command
        .description(
            "Removes a running or dead node: the cluster moves its replicas to other brokers, \
             removes it from the controller quorum, shuts it down and unregisters it. Exits with \
             status 0 once the node is gone. If the command is interrupted, the cluster \
             continues; run it again to keep waiting.",
        )
        .argument(id.number::<i32>("Integer").required())
        .argument(Argument::new(&["--cancel"], cancel).flag())
}

/// Runs the command.
pub(super) async fn decommission(admin: &Admin, arguments: &Arguments) -> Result<(), EarlyExit> {
    let id = arguments.number("id").unwrap_or(-1);
    let Some(state) = describe_with_retries(admin, id).await.map_err(client_error)? else {
        return Err(error_with_hint(
            "the active controller does not support decommissioning",
            "upgrade the controllers to this release of Ottla, or use `ottla cluster drain`",
        ));
    };
    let stage = state.progress.map(|progress| progress.stage);
    let is_running = matches!(stage, Some(Stage::Draining | Stage::Leaving));
    if arguments.has("cancel") {
        return cancel(admin, id, stage).await;
    }
    if is_running {
        output::line(format_args!("Node {id} is already being decommissioned."))?;
        return wait(admin, id).await;
    }
    if state.is_static_voter {
        return Err(error_with_hint(
            format!("cannot decommission node {id}: it is a voter in a static quorum"),
            "convert the quorum with `ottla features upgrade --feature kraft.version=1` and \
             controller.quorum.bootstrap.servers, or move only the replicas with `ottla cluster \
             drain`",
        ));
    }
    match request(admin, id, true).await {
        Ok(()) => {}
        Err(error) if error.code() == Some(ErrorCode::BrokerIdNotRegistered) && stage.is_some() => {
            return output::line(format_args!("Node {id} is already decommissioned."));
        }
        Err(error) => return Err(rejection(id, error)),
    }
    output::line(format_args!(
        "Decommissioning node {id}. The cluster continues if this command is interrupted."
    ))?;
    wait(admin, id).await
}

async fn cancel(admin: &Admin, id: i32, stage: Option<Stage>) -> Result<(), EarlyExit> {
    match stage {
        None => output::line(format_args!("Node {id} is not being decommissioned.")),
        Some(Stage::Done) => Err(error_with_hint(
            format!("node {id} is already decommissioned"),
            "to add it again, start it with empty directories",
        )),
        Some(Stage::Draining | Stage::Leaving) => {
            request(admin, id, false).await.map_err(|error| {
                let reason = reason(&error);
                EarlyExit::error(format!("error: cannot cancel the decommission: {reason}"))
            })?;
            output::line(format_args!("Canceled the decommission of node {id}."))
        }
    }
}

fn rejection(id: i32, error: Error) -> EarlyExit {
    let hint = match error.code() {
        Some(ErrorCode::InvalidConfig) => "nothing was changed; add a node first",
        Some(ErrorCode::BrokerIdNotRegistered) => "`ottla status` lists the nodes",
        _ => return client_error(error),
    };
    error_with_hint(format!("cannot decommission node {id}: {}", reason(&error)), hint)
}

fn reason(error: &Error) -> String {
    match error {
        Error::Api(ApiError { message: Some(message), .. }) => message.clone(),
        other => connect::message(other),
    }
}

/// Sets or deletes the setting. [`Admin::alter_configs`] would send the request to the node itself,
/// which may be dead or have no broker.
async fn request(admin: &Admin, id: i32, is_requested: bool) -> Result<(), Error> {
    let request = ottla_metadata::decommission::request(id, is_requested);
    let mut outcome = send(admin, &Target::Any, &request).await;
    // Apache Kafka's brokers do not forward changes to another node's settings.
    let is_refused = |outcome: &Result<(), Error>| {
        outcome.as_ref().is_err_and(|error| error.code() == Some(ErrorCode::InvalidRequest))
    };
    if is_refused(&outcome) {
        for broker in admin.describe_cluster(DescribeClusterOptions::default()).await?.nodes {
            outcome = send(admin, &Target::Node(broker.node.id), &request).await;
            if !is_refused(&outcome) {
                break;
            }
        }
    }
    outcome
}

async fn send(
    admin: &Admin,
    target: &Target,
    request: &IncrementalAlterConfigsRequest,
) -> Result<(), Error> {
    let mut retry = admin.cluster().retry("IncrementalAlterConfigs");
    loop {
        let response = admin.cluster().send(target, request).await?;
        let mut results = response.responses.into_iter();
        match results
            .try_for_each(|result| ApiError::check(result.error_code, result.error_message))
        {
            Ok(()) => return Ok(()),
            Err(error) => retry.again(error.into()).await?,
        }
    }
}

/// Prints the progress until the node is gone.
async fn wait(admin: &Admin, id: i32) -> Result<(), EarlyExit> {
    let mut printer = Printer::default();
    let mut is_leaving = false;
    loop {
        let state = describe_with_retries(admin, id).await.map_err(|error| {
            let hint = "the decommission continues; repeat this command to keep waiting";
            error_with_hint(connect::message(&error), hint)
        })?;
        let Some(state) = state else {
            printer.obstacle("the active controller does not support decommissioning".to_owned());
            sleep(POLL_INTERVAL).await;
            continue;
        };
        let progress = match state.progress {
            Some(progress) if progress.stage != Stage::Done => progress,
            None if !is_leaving => {
                return Err(error_with_hint(
                    format!("the decommission of node {id} was canceled"),
                    "repeat this command to start it again",
                ));
            }
            // Without progress, a new node has already taken the ID.
            _ => return output::line(format_args!("Node {id} is decommissioned.")),
        };
        is_leaving = progress.stage == Stage::Leaving;
        if progress.replicas > 0 {
            print_moves(admin, &progress, &mut printer).await?;
        } else {
            printer.progress(format!("Node {id} has no replicas. Waiting for it to leave."))?;
        }
        if let Some(obstacle) = progress.obstacle {
            printer.obstacle(obstacle);
        }
        sleep(POLL_INTERVAL).await;
    }
}

async fn print_moves(
    admin: &Admin,
    progress: &Progress,
    printer: &mut Printer,
) -> Result<(), EarlyExit> {
    let id = progress.node_id;
    let left = format!("Node {id} has {} left", pluralize(progress.replicas, "replica"));
    let Ok(balancer) = with_timeout("the balancer's status", status::fetch(admin)).await else {
        return printer.progress(format!("{left}."));
    };
    for notice in &balancer.notices {
        printer.obstacle(notice.clone());
    }
    let obstacles = balancer.obstacles.iter();
    let relevant = obstacles.filter(|obstacle| {
        balancer.state == status::State::Stalled || obstacle.broker.is_none_or(|other| other == id)
    });
    for obstacle in relevant.take(OBSTACLES_MAX) {
        printer.obstacle(format!("{obstacle}\n  hint: {}", obstacle.hint));
    }
    printer.progress(format!(
        "{left}. Balancer: {}, {} running, {} to copy.",
        balancer.state.name(),
        pluralize(balancer.running_moves, "move"),
        bytes(balancer.bytes_left)
    ))
}

/// Like [`describe`], but outlasts elections and the exit of the broker that it is connected to.
async fn describe_with_retries(admin: &Admin, id: i32) -> Result<Option<NodeState>, Error> {
    let started_at = Instant::now();
    loop {
        // This tells the client about the other brokers before its bootstrap server exits.
        admin.cluster().refresh(Topics::None).await?;
        match with_timeout("DescribeQuorum", describe(admin, id)).await {
            Err(error)
                if (error.is_retriable() || matches!(error, Error::Timeout { .. }))
                    && started_at.elapsed() < OUTAGE_MAX =>
            {
                sleep(POLL_INTERVAL).await;
            }
            outcome => return outcome,
        }
    }
}

/// Returns `None` if the active controller does not support decommissioning.
async fn describe(admin: &Admin, id: i32) -> Result<Option<NodeState>, Error> {
    let Some((quorum, nodes)) = describe_decommissions(admin).await? else { return Ok(None) };
    if quorum.high_watermark < 0 {
        // The new leader does not know yet which records are committed.
        return Err(ErrorCode::NotLeaderOrFollower.into());
    }
    let voter = quorum.current_voters.iter().find(|voter| voter.replica_id == id);
    Ok(Some(NodeState {
        progress: nodes.into_iter().find(|node| node.node_id == id),
        is_static_voter: voter.is_some_and(|voter| voter.replica_directory_id.is_zero()),
    }))
}
