//! `ottla cluster safe-to-stop`: checks a node before a restart. The Apache tool has no such command.

use std::time::Duration;

use ottla_client::admin::Admin;
use ottla_cluster_view::format::{join_truncated, pluralize};
use ottla_cluster_view::stop_safety::{self, CheckError, Impact, QuorumLoss, Verdict};
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit};
use ottla_tool_options::output;
use tokio::time::{Instant, sleep};

/// The delay between checks with `--wait`.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// Maximum number of partitions that one line names.
const NAMES_MAX: usize = 100;

/// Adds the `safe-to-stop` options to the options that all subcommands share.
pub(super) fn with_options(command: Command) -> Command {
    let id = Argument::new(&["--id", "-i"], "The ID of the broker or controller to check.");
    let wait = Argument::new(&["--wait"], "Repeat the check for up to this long until it passes.");
    command
        .description(
            "Exits with status 1 if stopping the node would leave a partition without a leader or \
             below min.insync.replicas, or the controllers without a majority. Partitions that \
             have too few replicas to ever be safe are listed, but do not fail the check.",
        )
        .argument(id.number::<i32>("Integer").required())
        .argument(wait.number::<u32>("Integer").placeholder("SECONDS"))
}

/// Runs the command.
pub(super) async fn run(admin: &Admin, arguments: &Arguments) -> Result<(), EarlyExit> {
    if admin.cluster().config().asks_controllers() {
        return Err(EarlyExit::error(
            "error: safe-to-stop must connect to a broker, even to check a controller\n  \
             hint: specify a broker with --bootstrap-server",
        ));
    }
    let id = arguments.number("id").unwrap_or(-1);
    let wait_seconds: u32 = arguments.number("wait").unwrap_or(0);
    let deadline = Instant::now() + Duration::from_secs(wait_seconds.into());
    let mut printed = String::new();
    loop {
        let outcome = stop_safety::check(admin, id).await;
        let obstacles = match &outcome {
            Ok(verdict) if !verdict.is_safe() => Some(obstacles(verdict).join("; ")),
            Err(error) if error.is_transient() => Some(error.to_string()),
            _ => None,
        };
        let Some(obstacles) = obstacles.filter(|_| Instant::now() < deadline) else {
            return report(id, outcome);
        };
        if obstacles != printed {
            output::line(format_args!("Waiting: {obstacles}"))?;
            printed = obstacles;
        }
        sleep(POLL_INTERVAL).await;
    }
}

fn report(id: i32, outcome: Result<Verdict, CheckError>) -> Result<(), EarlyExit> {
    let verdict = outcome.map_err(|error| {
        EarlyExit::error(format!(
            "error: cannot check node {id}: {error}\n  hint: {}",
            error.hint()
        ))
    })?;
    let summary = match (verdict.is_safe(), verdict.is_fenced) {
        (true, true) => "is safe to stop: its broker is already stopped or fenced.",
        (true, false) => "is safe to stop.",
        (false, _) => "is not safe to stop:",
    };
    output::line(format_args!("Node {id} {summary}"))?;
    for obstacle in obstacles(&verdict) {
        output::line(format_args!("  {obstacle}"))?;
    }
    for note in describe_partitions(&verdict, false) {
        output::line(format_args!("  note: {note}"))?;
    }
    if verdict.is_safe() {
        Ok(())
    } else {
        Err(EarlyExit { out: String::new(), err: String::new(), code: 1 })
    }
}

fn obstacles(verdict: &Verdict) -> Vec<String> {
    let mut lines = describe_partitions(verdict, true);
    lines.extend(verdict.quorum_loss.as_ref().map(describe_quorum_loss));
    lines
}

/// Returns one line for each impact that is, or is not, blocking.
fn describe_partitions(verdict: &Verdict, is_blocking: bool) -> Vec<String> {
    let impacts = verdict.partitions.iter();
    let impacts = impacts.filter(|(impact, _)| impact.is_blocking() == is_blocking);
    let lines = impacts.map(|(impact, partitions)| {
        let effect = match impact {
            Impact::LosesLeader => "would have no leader",
            Impact::BelowMinInSync => "would fall below min.insync.replicas",
            Impact::OnlyReplica => "with only one replica will be unavailable",
            Impact::NoSpareReplica => {
                "with no more replicas than min.insync.replicas will reject writes with acks=all"
            }
            Impact::FailsOver => "will fail over to another broker through object storage",
        };
        let count = pluralize(partitions.len(), "partition");
        format!("{count} {effect}: {}", join_truncated(partitions, NAMES_MAX))
    });
    lines.collect()
}

fn describe_quorum_loss(loss: &QuorumLoss) -> String {
    let cause = if loss.lagging.is_empty() {
        "a quorum needs three voters to stay available during a restart".to_owned()
    } else {
        format!("down or lagging: {}", join_truncated(&loss.lagging, NAMES_MAX))
    };
    format!(
        "the controller quorum would lose its majority, with {} of {} left ({cause})",
        loss.remaining,
        pluralize(loss.voters, "voter")
    )
}
