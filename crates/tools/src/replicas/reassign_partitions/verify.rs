//! `--verify` and `--list`: show the progress of moves between brokers and between log directories.

use std::collections::{BTreeMap, BTreeSet};

use ottla_client::TopicPartition;
use ottla_client::admin::{Admin, DescribeClusterOptions, PartitionReassignment, TopicRef};
use ottla_tool_options::output;
use ottla_wire::ErrorCode;

use super::error::ReassignCommandError;
use super::plan::{Assignments, Plan, Replica, join};
use super::throttle;

/// The maximum number of partitions per describe response.
const PAGE_SIZE: i32 = 2000;

/// Runs `--verify`.
pub(super) async fn verify(
    admin: &Admin,
    file: &str,
    preserve_throttles: bool,
) -> Result<(), ReassignCommandError> {
    let plan = Plan::read(file)?;
    let in_progress = admin.list_partition_reassignments(None).await?;
    output::line(join(&partition_states(admin, &plan.assignments, &in_progress).await?, "\n"))?;
    let states = directory_states(admin, &plan.directories).await?;
    let formatted: Vec<String> = states.iter().map(DirectoryState::describe).collect();
    output::line(formatted.join("\n"))?;
    let moves = states.iter().any(|state| matches!(state.location, ReplicaLocation::Moving { .. }));
    if in_progress.is_empty() && !moves && !preserve_throttles {
        throttle::clear(admin, &plan.assignments).await?;
    }
    Ok(())
}

/// Runs `--list`.
pub(super) async fn list(admin: &Admin) -> Result<(), ReassignCommandError> {
    let in_progress = admin.list_partition_reassignments(None).await?;
    let formatted: Vec<String> =
        in_progress.iter().map(|(key, item)| format_reassignment(key, item)).collect();
    Ok(output::line(if formatted.is_empty() {
        "No partition reassignments found.".to_owned()
    } else {
        format!("Current partition reassignments:\n{}", formatted.join("\n"))
    })?)
}

fn format_reassignment(key: &TopicPartition, reassignment: &PartitionReassignment) -> String {
    let part = |name: &str, brokers: &[i32]| match brokers {
        [] => String::new(),
        _ => format!(" {name}: {}.", join(brokers, ",")),
    };
    let PartitionReassignment { replicas, adding, removing } = reassignment;
    let adding = part("adding", adding);
    let removing = part("removing", removing);
    format!("{key}: replicas: {}.{adding}{removing}", join(replicas, ","))
}

async fn partition_states(
    admin: &Admin,
    targets: &Assignments,
    in_progress: &[(TopicPartition, PartitionReassignment)],
) -> Result<Vec<String>, ReassignCommandError> {
    let moves = |key: &TopicPartition| in_progress.iter().any(|(moving, _)| moving == key);
    let rest = targets.iter().filter(|(key, _)| !moves(key));
    let mut topics: Vec<String> = rest.map(|(key, _)| key.topic.to_string()).collect();
    topics.sort();
    topics.dedup();
    let described = describe(admin, &topics).await?;
    let replicas_of = |key: &TopicPartition| {
        let topic = described.iter().find(|(name, _)| **name == *key.topic);
        let replicas = topic.and_then(|(_, partitions)| partitions.as_ref());
        let index = usize::try_from(key.partition).unwrap_or(usize::MAX);
        replicas.and_then(|partitions| partitions.get(index).cloned()).unwrap_or_default()
    };
    // If a partition is listed twice, the last entry wins.
    let mut sorted: BTreeMap<&TopicPartition, &Vec<i32>> = BTreeMap::new();
    sorted.extend(targets.iter().map(|(key, replicas)| (key, replicas)));
    let mut formatted = vec!["Status of partition reassignment:".to_owned()];
    formatted.extend(sorted.into_iter().map(|(key, target)| {
        if moves(key) {
            return format!("Reassignment of partition {key} is still in progress.");
        }
        let current = replicas_of(key);
        if current == *target {
            return format!("Reassignment of partition {key} is completed.");
        }
        format!(
            "There is no active reassignment of partition {key}, but replica set is {} rather than {}.",
            join(&current, ","),
            join(target, ",")
        )
    }));
    Ok(formatted)
}

/// Returns the replicas of each topic's partitions, or `None` for a topic that does not exist.
pub(super) async fn describe(
    admin: &Admin,
    topics: &[String],
) -> Result<Vec<(String, Option<Vec<Vec<i32>>>)>, ReassignCommandError> {
    let requested: Vec<TopicRef> = topics.iter().cloned().map(TopicRef::Name).collect();
    if requested.is_empty() {
        return Ok(Vec::new());
    }
    let mut described = Vec::new();
    let found = admin.describe_topics(&requested, PAGE_SIZE).await?;
    for (name, (_, result)) in topics.iter().zip(found) {
        let partitions = match result {
            Ok(topic) => Some(
                topic
                    .partitions
                    .iter()
                    .map(|partition| partition.replicas.iter().map(|node| node.id).collect())
                    .collect(),
            ),
            Err(error) if error.code == ErrorCode::UnknownTopicOrPartition => None,
            Err(error) => return Err(error.into()),
        };
        described.push((name.clone(), partitions));
    }
    Ok(described)
}

/// A replica's target log directory and its actual location.
pub(super) struct DirectoryState {
    pub(super) replica: Replica,
    target: String,
    pub(super) location: ReplicaLocation,
}

/// The actual location of a replica.
pub(super) enum ReplicaLocation {
    /// Not found, possibly because a log directory is offline.
    Missing,
    /// In this directory and not being moved.
    InDirectory(String),
    /// Being moved between directories.
    Moving { from: String, to: String },
}

impl DirectoryState {
    fn describe(&self) -> String {
        let Self { replica, target, location } = self;
        let Replica { partition, broker } = replica;
        match location {
            ReplicaLocation::Missing => format!(
                "Partition {partition} is not found in any live log dir on broker {broker}. There is \
                 likely an offline log directory on the broker."
            ),
            ReplicaLocation::InDirectory(directory) if directory == target => {
                format!("Reassignment of replica {replica} completed successfully.")
            }
            ReplicaLocation::InDirectory(directory) => format!(
                "Partition {partition} on broker {broker} is not being moved from log dir {directory} to \
                 {target}."
            ),
            ReplicaLocation::Moving { to, .. } if to == target => {
                format!("Reassignment of replica {replica} is still in progress.")
            }
            ReplicaLocation::Moving { to, .. } => format!(
                "Partition {partition} on broker {broker} is being moved to log dir {to} instead of {target}."
            ),
        }
    }
}

/// A replica's log on a broker, with its directory. A future log is a copy that will replace the
/// current log.
struct LogLocation {
    replica: Replica,
    is_future: bool,
    path: String,
}

/// Returns the logs for these partitions on each broker, skipping brokers that are down.
async fn log_locations(
    admin: &Admin,
    brokers: &BTreeSet<i32>,
    keys: &[TopicPartition],
) -> Result<Vec<LogLocation>, ReassignCommandError> {
    let cluster = admin.describe_cluster(DescribeClusterOptions::default()).await?;
    let known = cluster.nodes.iter().map(|node| node.node.id);
    let broker_ids: Vec<i32> = known.filter(|id| brokers.contains(id)).collect();
    let mut found = Vec::new();
    for (broker, directories) in admin.describe_log_dirs(&broker_ids, Some(keys)).await? {
        for (path, directory) in directories? {
            let Ok(directory) = directory else { continue };
            found.extend(directory.replicas.into_iter().map(|log| LogLocation {
                replica: Replica { partition: log.partition, broker },
                is_future: log.is_future,
                path: path.clone(),
            }));
        }
    }
    Ok(found)
}

/// Returns each replica's current log directory.
pub(super) async fn current_log_dirs(
    admin: &Admin,
    current: &Assignments,
) -> Result<Vec<(Replica, String)>, ReassignCommandError> {
    let brokers = current.iter().flat_map(|(_, replicas)| replicas).copied().collect();
    let keys: Vec<TopicPartition> = current.iter().map(|(key, _)| key.clone()).collect();
    let found = log_locations(admin, &brokers, &keys).await?;
    let now = found.into_iter().filter(|log| !log.is_future);
    Ok(now.map(|log| (log.replica, log.path)).collect())
}

/// Returns the location of each replica that has a target directory, sorted by broker.
pub(super) async fn directory_states(
    admin: &Admin,
    requested: &[(Replica, String)],
) -> Result<Vec<DirectoryState>, ReassignCommandError> {
    if requested.is_empty() {
        return Ok(Vec::new());
    }
    let brokers = requested.iter().map(|(replica, _)| replica.broker).collect();
    let keys: Vec<_> = requested.iter().map(|(replica, _)| replica.partition.clone()).collect();
    let found = log_locations(admin, &brokers, &keys).await?;
    let find_directory = |replica: &Replica, is_future: bool| {
        let is_match = |log: &&LogLocation| log.replica == *replica && log.is_future == is_future;
        found.iter().find(is_match).map(|log| log.path.clone())
    };
    let mut states: Vec<DirectoryState> = requested
        .iter()
        .map(|(replica, directory)| {
            let found = match (find_directory(replica, false), find_directory(replica, true)) {
                (None, _) => ReplicaLocation::Missing,
                (Some(current), None) => ReplicaLocation::InDirectory(current),
                (Some(from), Some(to)) => ReplicaLocation::Moving { from, to },
            };
            DirectoryState { replica: replica.clone(), target: directory.clone(), location: found }
        })
        .collect();
    states.sort_by_key(|state| state.replica.sort_key());
    Ok(states)
}
