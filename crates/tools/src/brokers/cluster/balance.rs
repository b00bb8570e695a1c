//! `ottla cluster balance`: balances the cluster once, previews the moves, or shows the balancer's
//! status. The Apache tool has no such command.
//!
//! The active controller does the work for as long as the command keeps asking it to. If the
//! controller has no balancer, the command starts the moves itself.

mod report;

use std::time::Duration;

use ottla_client::admin::Admin;
use ottla_client::{Error, Uuid};
use ottla_cluster_view::moves::Placement;
use ottla_cluster_view::moves::balance::{ClientBalancer, Preview};
use ottla_cluster_view::moves::status::{self, BalanceRequest, BalancerStatus, State};
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit};
use ottla_tool_options::{connect, output};
use tokio::time::{Instant, sleep};

use super::drain::{client_error, error_with_hint, throttle_option};
use super::printer::Printer;

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How long the cluster may be unavailable, for example during a controller election.
const OUTAGE_MAX: Duration = Duration::from_secs(120);

/// Reports the progress of a run, and decides which failures it outlasts.
struct Monitor {
    printer: Printer,
    succeeded_at: Instant,
}

/// Adds the `balance` options to the options that all subcommands share.
pub(super) fn with_options(command: Command) -> Command {
    let flag = |names, help: &str| Argument::new(names, help).flag();
    let throttle = "Maximum bytes per second that each broker sends or receives for the moves, such \
                    as 50MB. The default is ottla.balancer.throttle.bytes.per.second.";
    command
        .description(
            "Moves replicas and leaders until the cluster is balanced, in any balancer mode. Exits \
             with status 0 once it is balanced, and with status 1 if an obstacle is left.",
        )
        .exclusive(
            false,
            "",
            [
                flag(&["--dry-run"], "Print the planned moves without changing anything."),
                flag(&["--status"], "Print what the balancer is doing, and its obstacles."),
            ],
        )
        .argument(Argument::new(&["--throttle"], throttle).placeholder("RATE"))
        .argument(flag(&["--json"], "Print the status as JSON."))
}

/// Runs the command.
pub(super) async fn run(admin: &Admin, arguments: &Arguments) -> Result<(), EarlyExit> {
    let throttle = throttle_option(arguments)?;
    if arguments.has("status") {
        if throttle.is_some() {
            return Err(error_with_hint("--throttle does not apply to the status", "remove it"));
        }
        let status = status::fetch(admin).await.map_err(client_error)?;
        return if arguments.has("json") {
            output::line(report::json(&status))
        } else {
            output::line(report::status(&status))
        };
    }
    if arguments.has("json") {
        return Err(error_with_hint("--json applies only to the status", "add --status"));
    }
    if admin.cluster().config().asks_controllers() {
        return Err(error_with_hint(
            "balance must connect to a broker, not a controller",
            "specify a broker with --bootstrap-server",
        ));
    }
    if arguments.has("dry-run") {
        return print_preview(admin).await;
    }
    let mut monitor = Monitor { printer: Printer::default(), succeeded_at: Instant::now() };
    let status = match balance_on_controller(admin, throttle, &mut monitor).await? {
        Some(status) => status,
        None => balance_on_client(admin, throttle, &mut monitor).await?,
    };
    monitor.warn_about_notices(&status);
    if status.state == State::Stalled {
        let obstacles = report::obstacles(&status);
        return Err(EarlyExit::error(format!("error: the balancer is stalled\n{obstacles}")));
    }
    output::line("The cluster is balanced.")
}

async fn print_preview(admin: &Admin) -> Result<(), EarlyExit> {
    let status = status::fetch_if_supported(admin).await.map_err(client_error)?;
    let placement = Placement::read(admin).await.map_err(client_error)?;
    // Without a balancer on the controller, a real run sees the same topics as the preview.
    if status.is_some() {
        check_nothing_is_hidden(admin, &placement).await?;
    }
    let preview = Preview::new(&placement, status.as_ref());
    output::line(report::preview(&preview))?;
    for notice in &preview.status.notices {
        output::warn(notice);
    }
    // The controller also knows of offline directories and of brokers that copy nothing.
    let mut statuses = [Some(&preview.status), status.as_ref()].into_iter().flatten();
    if let Some(blocked) = statuses.find(|status| !status.obstacles.is_empty()) {
        output::warn(format_args!("the balancer would stall\n{}", report::obstacles(blocked)));
    }
    output::line("Nothing was changed: this is a dry run.")
}

/// Fails if the controller would balance topics that the user may not describe.
async fn check_nothing_is_hidden(admin: &Admin, placement: &Placement) -> Result<(), EarlyExit> {
    // No broker has this ID, so the logs of all brokers are checked.
    let hidden = placement.hidden_topics(admin, -1).await.map_err(client_error)?;
    if hidden.is_empty() {
        return Ok(());
    }
    Err(error_with_hint(
        "cannot preview the moves, because the balancer also moves topics that you may not describe",
        "run the dry run as a user who has Describe on all topics",
    ))
}

/// Returns the final status, or `None` if the active controller has no balancer.
async fn balance_on_controller(
    admin: &Admin,
    throttle: Option<i64>,
    monitor: &mut Monitor,
) -> Result<Option<BalancerStatus>, EarlyExit> {
    let random = admin.cluster().random();
    let id = Uuid::from_halves(random.next_u64(), random.next_u64());
    loop {
        match status::request_balance(admin, BalanceRequest { id, throttle }).await {
            Ok(None) => return Ok(None),
            Ok(Some(progress)) if progress.is_finished => return Ok(Some(progress.status)),
            Ok(Some(progress)) => monitor.report(&progress.status)?,
            Err(error) => monitor.tolerate(error)?,
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Returns the final status. Leaves neither moves nor throttles behind, even after Ctrl-C.
async fn balance_on_client(
    admin: &Admin,
    throttle: Option<i64>,
    monitor: &mut Monitor,
) -> Result<BalancerStatus, EarlyExit> {
    output::line(
        "The active controller has no balancer, so this command starts the moves. Ctrl-C cancels them.",
    )?;
    let mut balancer = ClientBalancer::new(throttle);
    let outcome = tokio::select! {
        outcome = poll_until_finished(admin, &mut balancer, monitor) => outcome,
        Ok(()) = tokio::signal::ctrl_c() => {
            Err(error_with_hint("balancing was interrupted", "repeat this command to continue"))
        }
    };
    if let Err(error) = balancer.stop(admin).await {
        output::warn(format_args!(
            "moves or throttles may still be in place: {}\n  hint: `ottla reassign-partitions \
             --list` lists the moves, and `ottla configs --describe` shows the throttles",
            connect::message(&error)
        ));
    }
    outcome
}

async fn poll_until_finished(
    admin: &Admin,
    balancer: &mut ClientBalancer,
    monitor: &mut Monitor,
) -> Result<BalancerStatus, EarlyExit> {
    let started_at = Instant::now();
    loop {
        match balancer.poll(admin, started_at.elapsed()).await {
            Ok(Some(status)) if status.state != State::Moving => return Ok(status),
            Ok(Some(status)) => monitor.report(&status)?,
            Ok(None) => {}
            Err(error) => monitor.tolerate(error)?,
        }
        sleep(POLL_INTERVAL).await;
    }
}

impl Monitor {
    fn report(&mut self, status: &BalancerStatus) -> Result<(), EarlyExit> {
        self.succeeded_at = Instant::now();
        self.warn_about_notices(status);
        if status.moves() > 0 {
            self.printer.progress(report::progress(status))?;
        }
        Ok(())
    }

    fn warn_about_notices(&mut self, status: &BalancerStatus) {
        for notice in &status.notices {
            self.printer.obstacle(notice.clone());
        }
    }

    /// Fails unless the error may be part of a short outage.
    fn tolerate(&self, error: Error) -> Result<(), EarlyExit> {
        let is_transient = error.is_retriable() || matches!(error, Error::Timeout { .. });
        if is_transient && self.succeeded_at.elapsed() < OUTAGE_MAX {
            Ok(())
        } else {
            Err(client_error(error))
        }
    }
}
