//! `--execute` and `--cancel`: start and cancel reassignments.

use std::collections::BTreeSet;
use std::time::Duration;

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, ReplicaMove};
use ottla_cluster_view::moves::throttle::Transfers;
use ottla_cluster_view::moves::{BrokerState, Placement};
use ottla_tool_options::failure::ToolError;
use ottla_tool_options::output;
use ottla_wire::ErrorCode;
use tokio::time::Instant;

use super::error::ReassignCommandError;
use super::plan::{Assignments, Plan, Replica, join, to_json};
use super::verify::{ReplicaLocation, current_log_dirs, describe, directory_states};
use super::{command::Throttles, throttle};

/// The retry interval for log directory moves. A replica must exist on its broker before it can be
/// moved to a directory, and no event signals that. The Apache tool also retries after
/// `Time.sleep(100)` (`ReassignPartitionsCommand.executeMoves`).
const RETRY_INTERVAL: Duration = Duration::from_millis(100);

/// Options for `--execute`.
pub(super) struct ExecuteOptions {
    /// Whether to proceed while other reassignments are in progress.
    pub(super) is_additional: bool,
    pub(super) allows_factor_change: bool,
    pub(super) throttles: Throttles,
    /// How long to wait for log directory moves to start.
    pub(super) timeout: Duration,
}

/// Runs `--execute`.
pub(super) async fn execute(
    admin: &Admin,
    file: &str,
    execute_options: &ExecuteOptions,
) -> Result<(), ReassignCommandError> {
    let plan = Plan::read(file)?;
    plan.check()?;
    let in_progress = admin.list_partition_reassignments(None).await?;
    if !execute_options.is_additional && !in_progress.is_empty() {
        return Err(ReassignCommandError::Terse(
            "Cannot execute because there is an existing partition assignment.  Use --additional to override \
             this and create a new partition assignment in addition to the existing one. The --additional \
             flag can also be used to change the throttle by resubmitting the current reassignment."
                .to_owned(),
        ));
    }
    let placement = Placement::read_metadata(admin).await?;
    check_brokers(&placement, &plan.assignments)?;
    let current = current_assignments(admin, &plan).await?;
    let directories = current_log_dirs(admin, &current).await?;
    output::line(format_args!(
        "Current partition replica assignment\n\n{}\n\nSave this to use as the --reassignment-json-file \
         option during rollback",
        to_json(&current, &directories)
    ))?;
    let Throttles { inter_broker, log_dirs } = execute_options.throttles;
    if inter_broker.is_some() || log_dirs.is_some() {
        output::line(
            "Warning: You must run --verify periodically, until the reassignment completes, to ensure the \
             throttle is removed.",
        )?;
    }
    if let Some(rate) = inter_broker {
        let transfers = Transfers::new(&in_progress, &plan.assignments, &current);
        throttle::throttle_brokers(admin, &transfers, rate).await?;
    }
    if let Some(rate) = log_dirs {
        let brokers = plan.directories.iter().map(|(replica, _)| replica.broker).collect();
        throttle::throttle_log_dirs(admin, brokers, rate).await?;
    }
    let requested: Vec<_> = plan
        .assignments
        .iter()
        .map(|(key, replicas)| (key.clone(), Some(replicas.clone())))
        .collect();
    let failed = alter(admin, &requested, execute_options.allows_factor_change).await?;
    if !failed.is_empty() {
        let failed = failed.join("\n");
        return Err(ReassignCommandError::Terse(format!(
            "Error reassigning partition(s):\n{failed}"
        )));
    }
    let keys = plan.keys();
    let plural = if keys.len() == 1 { "" } else { "s" };
    output::line(format_args!(
        "Successfully started partition reassignment{plural} for {}",
        join(&keys, ",")
    ))?;
    move_directories(admin, plan.directories, execute_options.timeout).await
}

/// Runs `--cancel`.
pub(super) async fn cancel(
    admin: &Admin,
    file: &str,
    preserve_throttles: bool,
    timeout: Duration,
) -> Result<(), ReassignCommandError> {
    let plan = Plan::read(file)?;
    let in_progress = admin.list_partition_reassignments(Some(&plan.keys())).await?;
    let requested: Vec<_> = in_progress.into_iter().map(|(key, _)| (key, None)).collect();
    if requested.is_empty() {
        output::line("None of the specified partition reassignments are active.")?;
    } else {
        let failed = alter(admin, &requested, true).await?;
        if !failed.is_empty() {
            let plural = if failed.len() == 1 { "" } else { "s" };
            let message = format!("Error cancelling partition reassignment{plural} for:\n");
            return Err(ReassignCommandError::Terse(message + &failed.join("\n")));
        }
        let plural = if requested.len() == 1 { "" } else { "s" };
        let keys: Vec<&TopicPartition> = requested.iter().map(|(key, _)| key).collect();
        output::line(format_args!(
            "Successfully cancelled partition reassignment{plural} for: {}",
            join(&keys, ",")
        ))?;
    }
    let states = directory_states(admin, &plan.directories).await?;
    let back: Vec<(Replica, String)> = states
        .into_iter()
        .filter_map(|state| match state.location {
            ReplicaLocation::Moving { from, .. } => Some((state.replica, from)),
            _ => None,
        })
        .collect();
    if back.is_empty() {
        // The Apache tool prints no newline here.
        output::text("None of the specified partition moves are active.")?;
    } else {
        move_directories(admin, back, timeout).await?;
    }
    if preserve_throttles { Ok(()) } else { throttle::clear(admin, &plan.assignments).await }
}

fn check_brokers(
    placement: &Placement,
    requested: &Assignments,
) -> Result<(), ReassignCommandError> {
    // A stopped broker is known too. The controller accepts replicas on it.
    let brokers = placement.brokers.iter();
    let registered = brokers.filter(|(_, broker)| broker.state != BrokerState::Unregistered);
    let known: BTreeSet<i32> = registered.map(|(id, _)| *id).collect();
    let named: BTreeSet<i32> =
        requested.iter().flat_map(|(_, replicas)| replicas).copied().collect();
    match named.difference(&known).next() {
        None => Ok(()),
        Some(unknown) => Err(ReassignCommandError::Failed(format!("Unknown broker id {unknown}"))),
    }
}

/// Returns the current replicas of the plan's partitions, all of which must exist.
async fn current_assignments(
    admin: &Admin,
    plan: &Plan,
) -> Result<Assignments, ReassignCommandError> {
    let keys = plan.keys();
    let mut topics: Vec<String> = keys.iter().map(|key| key.topic.to_string()).collect();
    topics.dedup();
    let described = describe(admin, &topics).await?;
    let class = "org.apache.kafka.common.errors.UnknownTopicOrPartitionException";
    if let Some((name, _)) = described.iter().find(|(_, found)| found.is_none()) {
        return Err(ReassignCommandError::Failed(format!("{class}: Topic {name} not found.")));
    }
    let mut current = Assignments::new();
    let mut missing = Vec::new();
    for key in keys {
        let topic = described.iter().find(|(name, _)| **name == *key.topic);
        let index = usize::try_from(key.partition).unwrap_or(usize::MAX);
        match topic.and_then(|(_, partitions)| partitions.as_ref()?.get(index)) {
            Some(replicas) => current.push((key, replicas.clone())),
            None => missing.push(key),
        }
    }
    if missing.is_empty() {
        return Ok(current);
    }
    let missing = join(&missing, ", ");
    Err(ReassignCommandError::Failed(format!("{class}: Unable to find partition: {missing}")))
}

/// Submits the reassignments and returns the controller's errors, sorted by partition.
async fn alter(
    admin: &Admin,
    requested: &[(TopicPartition, Option<Vec<i32>>)],
    allows_factor_change: bool,
) -> Result<Vec<String>, ReassignCommandError> {
    let mut results = admin.alter_partition_reassignments(requested, allows_factor_change).await?;
    results.sort_by(|(left, _), (right, _)| left.cmp(right));
    let errors = results.into_iter().filter_map(|(key, result)| {
        let error = result.err()?;
        Some(format!("{key}: {}", ToolError::from(error).message))
    });
    Ok(errors.collect())
}

/// Starts log directory moves, retrying for replicas that do not exist on their broker yet.
async fn move_directories(
    admin: &Admin,
    mut requested: Vec<(Replica, String)>,
    timeout: Duration,
) -> Result<(), ReassignCommandError> {
    let deadline = Instant::now() + timeout;
    requested.sort_by_key(|(replica, _)| replica.sort_key());
    while !requested.is_empty() {
        let moves: Vec<ReplicaMove> = requested
            .iter()
            .map(|(replica, directory)| ReplicaMove {
                partition: replica.partition.clone(),
                broker: replica.broker,
                directory: directory.clone(),
            })
            .collect();
        let mut waiting = Vec::new();
        let results = admin.alter_replica_log_dirs(&moves).await?;
        for ((replica, directory), (_, result)) in requested.into_iter().zip(results) {
            match result {
                Ok(()) => output::line(format_args!(
                    "Successfully started moving log directory to {directory} for replica {} with broker {} ",
                    replica.partition, replica.broker
                ))?,
                Err(error) if error.code == ErrorCode::ReplicaNotAvailable => {
                    waiting.push((replica, directory));
                }
                Err(_) => {
                    return Err(ReassignCommandError::Failed(format!(
                        "Failed to alter dir for {replica}"
                    )));
                }
            }
        }
        requested = waiting;
        if !requested.is_empty() && Instant::now() >= deadline {
            let plural = if requested.len() == 1 { "" } else { "s" };
            let replicas: Vec<&Replica> = requested.iter().map(|(replica, _)| replica).collect();
            return Err(ReassignCommandError::Terse(format!(
                "Timed out before log directory move{plural} could be started for: {}",
                join(&replicas, ",")
            )));
        }
        if !requested.is_empty() {
            tokio::time::sleep(RETRY_INTERVAL).await;
        }
    }
    Ok(())
}
