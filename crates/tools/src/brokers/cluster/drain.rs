//! `ottla cluster drain`: moves all replicas off a broker. The Apache tool has no such command.

use std::fmt::Display;
use std::time::Duration;

use ottla_client::admin::Admin;
use ottla_client::{Error, Uuid};
use ottla_cluster_view::format::{bytes, pluralize};
use ottla_cluster_view::moves::{
    self, BrokerState, CORDONED, Drain, Placement, Plan, ReassignmentError, Step, format_names,
    throttle,
};
use ottla_cluster_view::text::shell_quote;
use ottla_cluster_view::timeouts::with_timeout;
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit};
use ottla_tool_options::{connect, output};
use tokio::time::{Instant, sleep};

/// How often to poll the cluster, since there are no events for reassignment progress.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How often progress is printed even if it has not changed.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(30);
/// The number of consecutive polls that may fail, for example during a controller election.
const FAILED_POLLS_MAX: u32 = 3;

/// Drain parameters.
struct DrainCommand<'a> {
    admin: &'a Admin,
    id: i32,
    /// The throttle in bytes per second.
    rate: Option<i64>,
    /// The connection options to include in suggested commands.
    connection: String,
}

/// Adds the `drain` options to the options that all subcommands share.
pub(super) fn with_options(command: Command) -> Command {
    let id = Argument::new(&["--id", "-i"], "The ID of the broker to drain.");
    let throttle =
        "Maximum bytes per second that each broker sends or receives for the moves, such as 50MB.";
    command
        .description(
            "Cordons a broker and moves its replicas, including those of internal topics, to \
             the other brokers. Exits with status 0 once the broker has no replicas. If the \
             command is interrupted, the moves continue; run it again to resume.",
        )
        .argument(id.number::<i32>("Integer").required())
        .argument(Argument::new(&["--throttle"], throttle).placeholder("RATE"))
        .argument(
            Argument::new(&["--dry-run"], "Print the planned moves without changing anything.")
                .flag(),
        )
}

/// Runs the command.
pub(super) async fn drain(admin: &Admin, arguments: &Arguments) -> Result<(), EarlyExit> {
    if admin.cluster().config().asks_controllers() {
        return Err(error_with_hint(
            "drain must connect to a broker, not a controller",
            "specify a broker with --bootstrap-server",
        ));
    }
    let rate = throttle_option(arguments)?;
    let id = arguments.number("id").unwrap_or(-1);
    let command = DrainCommand { admin, id, rate, connection: connection(arguments) };
    let placement = Placement::read(admin).await.map_err(client_error)?;
    command.check_nothing_is_hidden(&placement).await?;
    if arguments.has("dry-run") {
        return command.print_plan(&placement);
    }
    let mut drain = Drain::new(id);
    let placement = command.run_until_empty(&mut drain, placement).await?;
    command.check_nothing_is_hidden(&placement).await?;
    command.remove_throttle(&drain).await;
    output::line(format_args!("100%: broker {id} holds no replica."))?;
    command.print_next_steps(&placement).await
}

/// Warns if replicas are still assigned to a broker that was unregistered.
pub(super) async fn warn_about_remaining_replicas(admin: &Admin, arguments: &Arguments, id: i32) {
    // Controllers do not serve topic metadata.
    if admin.cluster().config().asks_controllers() {
        return;
    }
    let Ok(placement) = with_timeout("Metadata", Placement::read_metadata(admin)).await else {
        return;
    };
    let mut topics: Vec<&str> = placement.on_broker(id).map(|(key, _)| &*key.topic).collect();
    let replicas = pluralize(topics.len(), "replica");
    topics.dedup();
    if !topics.is_empty() {
        output::warn(format_args!(
            "broker {id} still has {replicas}, of {}; those partitions are now \
             under-replicated\n  hint: `ottla cluster drain {} --id {id}` reassigns the \
             replicas to other brokers",
            format_names(topics),
            connection(arguments)
        ));
    }
}

impl DrainCommand<'_> {
    async fn check_nothing_is_hidden(&self, placement: &Placement) -> Result<(), EarlyExit> {
        let hidden = placement.hidden_topics(self.admin, self.id).await.map_err(client_error)?;
        if hidden.is_empty() {
            Ok(())
        } else {
            Err(self.reassignment_error(&ReassignmentError::Hidden(hidden)))
        }
    }

    fn print_plan(&self, placement: &Placement) -> Result<(), EarlyExit> {
        let plan =
            Plan::drain(placement, self.id).map_err(|error| self.reassignment_error(&error))?;
        for planned_move in &plan.moves {
            let size = bytes(planned_move.bytes);
            output::line(format_args!(
                "{}: {:?} -> {:?}, {size}",
                planned_move.partition, planned_move.from, planned_move.to
            ))?;
        }
        self.announce(placement, &plan, "Would move")?;
        output::line("Nothing was changed: this is a dry run.")
    }

    /// Starts reassignments and reports their progress until the broker is empty. Returns the final
    /// placement.
    async fn run_until_empty(
        &self,
        drain: &mut Drain,
        mut placement: Placement,
    ) -> Result<Placement, EarlyExit> {
        let mut printed = String::new();
        let mut printed_at = Instant::now();
        loop {
            match drain.next_step(&placement) {
                Err(error) => {
                    if !printed.is_empty() {
                        self.remove_throttle(drain).await;
                    }
                    return Err(self.reassignment_error(&error));
                }
                Ok(Step::Done) => return Ok(placement),
                Ok(Step::Wait) => {}
                Ok(Step::Start(plan)) => {
                    self.cordon(&placement).await?;
                    moves::start(self.admin, &placement, &plan, self.rate)
                        .await
                        .map_err(client_error)?;
                    self.announce(&placement, &plan, "Moving")?;
                }
            }
            if let Some(line) = self.progress(drain, &placement)
                && (line != printed || printed_at.elapsed() >= PROGRESS_INTERVAL)
            {
                output::line(&line)?;
                printed = line;
                printed_at = Instant::now();
            }
            placement = self.poll_placement().await?;
        }
    }

    /// Cordons the broker, so that neither new topics nor other drains place replicas on it. The
    /// drain continues even if cordoning fails.
    async fn cordon(&self, placement: &Placement) -> Result<(), EarlyExit> {
        let id = self.id;
        if placement
            .brokers
            .get(&id)
            .is_none_or(|broker| !broker.is_responsive() || broker.is_cordoned())
        {
            return Ok(());
        }
        match with_timeout("IncrementalAlterConfigs", moves::cordon(self.admin, id, true)).await {
            Ok(()) => output::line(format_args!("Cordoned broker {id}: new topics avoid it.")),
            Err(error) => {
                output::warn(format_args!(
                    "broker {id} is not cordoned, and may get new topics: {error}"
                ));
                Ok(())
            }
        }
    }

    fn announce(&self, placement: &Placement, plan: &Plan, action: &str) -> Result<(), EarlyExit> {
        let id = self.id;
        if !plan.moves.is_empty() {
            let replicas = pluralize(plan.moves.len(), "replica");
            let size = bytes(plan.bytes());
            let rate_text =
                self.rate.map(|rate| format!(", at {}/s", bytes(rate))).unwrap_or_default();
            output::line(format_args!(
                "{action} {replicas} with {size} off broker {id}{rate_text}."
            ))?;
        }
        let leaving = placement.moving().filter(|(_, partition)| partition.removing.contains(&id));
        let lists = [
            ("Already in progress", format_names(leaving.map(|(key, _)| key))),
            ("Moves to this broker, which a drain cancels", format_names(&plan.cancelled)),
            ("Waiting for their current moves to finish", format_names(&plan.awaited)),
        ];
        for (title, names) in lists.iter().filter(|(_, names)| !names.is_empty()) {
            output::line(format_args!("{title}: {names}"))?;
        }
        let losing_racks = plan
            .moves
            .iter()
            .filter(|planned_move| planned_move.loses_rack)
            .map(|planned_move| &planned_move.partition);
        let warnings = [
            (
                "these partitions will span fewer racks, because no broker in another rack is \
                 available",
                format_names(losing_racks),
            ),
            ("these partitions have no leader and cannot be moved", format_names(&plan.leaderless)),
        ];
        for (title, names) in warnings.iter().filter(|(_, names)| !names.is_empty()) {
            output::warn(format_args!("{title}: {names}"));
        }
        Ok(())
    }

    /// Returns a progress line, or `None` once the broker has no replicas.
    fn progress(&self, drain: &Drain, placement: &Placement) -> Option<String> {
        let hosted: Vec<_> = placement.on_broker(self.id).map(|(_, partition)| partition).collect();
        let progress = drain.progress(placement);
        let left = pluralize(hosted.len(), "replica");
        let percent = progress.percent();
        let total = bytes(progress.total_bytes);
        let line = format!("{percent}% of {total}, {left} left");
        let absent = placement.unavailable_destinations(hosted.iter().copied());
        (!hosted.is_empty()).then(|| match absent.first() {
            Some(absent) => format!("{line}; waiting for broker {absent}, which is down"),
            None => line,
        })
    }

    async fn poll_placement(&self) -> Result<Placement, EarlyExit> {
        let mut failures = 0;
        loop {
            sleep(POLL_INTERVAL).await;
            match Placement::read(self.admin).await {
                Ok(placement) => return Ok(placement),
                Err(_) if failures < FAILED_POLLS_MAX => failures += 1,
                Err(error) => {
                    let hint =
                        "the moves continue; repeat this command to monitor them until they finish";
                    return Err(error_with_hint(connect::message(&error), hint));
                }
            }
        }
    }

    /// Removes the throttle, which an earlier run may have set. Other reassignments stay throttled.
    async fn remove_throttle(&self, drain: &Drain) {
        let again = "repeat this command later to remove it";
        match throttle::remove_completed(self.admin, &drain.partitions()).await {
            Ok(true) => {}
            Ok(false) => output::warn(format_args!(
                "the throttle for earlier moves remains in place while other moves are in \
                 progress; {again}"
            )),
            Err(error) => {
                output::warn(format_args!("a throttle may still be in place: {error}; {again}"))
            }
        }
    }

    async fn print_next_steps(&self, placement: &Placement) -> Result<(), EarlyExit> {
        let Self { id, connection, .. } = self;
        let state = placement.brokers.get(id).map(|broker| broker.state);
        let mut steps = Vec::new();
        let voter_directory = self.voter_directory().await;
        match voter_directory {
            Some(Uuid::ZERO) => steps.push(
                "check the quorum: this node is listed in controller.quorum.voters, and a \
                 majority of those voters must keep running"
                    .to_owned(),
            ),
            Some(directory) => steps.push(format!(
                "remove it from the quorum: ottla metadata-quorum {connection} \
                 remove-controller --controller-id {id} --controller-directory-id {directory}"
            )),
            None => {}
        }
        if state == Some(BrokerState::Live) {
            steps.push("stop it".to_owned());
        }
        if state.is_some() {
            steps.push(format!("unregister it: ottla cluster unregister {connection} --id {id}"));
        }
        if voter_directory.is_some_and(|directory| directory != Uuid::ZERO) {
            steps.push(format!(
                "unregister its controller: ottla cluster unregister-controller {connection} \
                 --id {id}"
            ));
        }
        if !steps.is_empty() {
            output::line(format_args!(
                "Next, to remove it permanently:\n  {}",
                steps.join("\n  ")
            ))?;
        }
        if placement.brokers.get(id).is_some_and(moves::Broker::is_cordoned) {
            output::line(format_args!(
                "To use it again:\n  ottla configs {connection} --alter --broker {id} --delete-config {CORDONED}"
            ))?;
        }
        Ok(())
    }

    /// Returns the node's directory ID if it is a voter. The ID is zero in a static quorum.
    async fn voter_directory(&self) -> Option<Uuid> {
        let quorum =
            with_timeout("DescribeQuorum", self.admin.describe_metadata_quorum()).await.ok()?;
        quorum.voters.iter().find(|voter| voter.id == self.id).map(|voter| voter.directory_id)
    }

    fn reassignment_error(&self, error: &ReassignmentError) -> EarlyExit {
        error_with_hint(format!("cannot drain broker {}: {error}", self.id), error.hint())
    }
}

/// Returns the value of `--throttle` in bytes per second.
pub(super) fn throttle_option(arguments: &Arguments) -> Result<Option<i64>, EarlyExit> {
    let Some(text) = arguments.value("throttle") else { return Ok(None) };
    throttle::rate(text).map(Some).ok_or_else(|| {
        error_with_hint(
            format!("--throttle {text} is not a valid rate"),
            "specify bytes per second, such as 50MB",
        )
    })
}

/// Returns the connection options from the command line, quoted for a shell.
fn connection(arguments: &Arguments) -> String {
    let format_option = |name| Some(format!("--{name} {}", shell_quote(arguments.value(name)?)));
    let options: Vec<_> =
        ["bootstrap-server", "command-config"].into_iter().filter_map(format_option).collect();
    options.join(" ")
}

pub(super) fn error_with_hint(reason: impl Display, hint: &str) -> EarlyExit {
    EarlyExit::error(format!("error: {reason}\n  hint: {hint}"))
}

pub(super) fn client_error(error: Error) -> EarlyExit {
    EarlyExit::error(connect::message(&error))
}
