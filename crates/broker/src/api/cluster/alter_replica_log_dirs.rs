//! AlterReplicaLogDirs, versions 1 and 2.
//!
//! Moves this broker's logs to other log directories, or sets the preferred directory for logs that
//! do not exist yet. The response is sent once the moves have started. DescribeLogDirs shows their
//! progress.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use ottla_security::acl::Operation;
use ottla_wire::messages::alter_replica_log_dirs_response::{
    AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
};
use ottla_wire::messages::{AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse};
use ottla_wire::{ErrorCode, TopicPartition};

use crate::broker::Broker;
use crate::request::RequestContext;

/// Starts the requested moves.
pub(crate) async fn alter_replica_log_dirs(
    broker: &Broker,
    context: &RequestContext,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    if !context.is_allowed_on_cluster(broker, Operation::Alter) {
        return error_response(&request, ErrorCode::ClusterAuthorizationFailed);
    }
    // If a partition is listed twice, the last directory wins.
    let mut requested: HashMap<TopicPartition, &str> = HashMap::new();
    for directory in &request.dirs {
        for topic in &directory.topics {
            for index in &topic.partitions {
                requested.insert(TopicPartition::new(&*topic.name, *index), &directory.path);
            }
        }
    }
    let replicas = &broker.replicas;
    let mut unresponsive = BTreeSet::new();
    let starting = requested.iter().filter(|(name, path)| replicas.needs_future_log(name, path));
    let destinations: BTreeSet<&str> = starting.map(|(_, path)| *path).collect();
    for path in destinations {
        if replicas.is_unresponsive(path).await {
            unresponsive.insert(path);
        }
    }
    let mut topics: BTreeMap<String, Vec<AlterReplicaLogDirPartitionResult>> = BTreeMap::new();
    let image = broker.image();
    let now_ms = broker.clock.now_ms();
    let mut requested: Vec<_> = requested.into_iter().collect();
    requested.sort();
    for (name, path) in requested {
        let outcome = if unresponsive.contains(path) && replicas.needs_future_log(&name, path) {
            Err(ErrorCode::KafkaStorageError)
        } else {
            replicas.move_to(&name, path, &image, now_ms)
        };
        if let Err(code) = outcome {
            tracing::warn!(partition = %name, path, code = code.name(), "cannot move a log to another directory");
        }
        let result = AlterReplicaLogDirPartitionResult {
            partition_index: name.partition,
            error_code: outcome.err().unwrap_or(ErrorCode::None).code(),
            ..AlterReplicaLogDirPartitionResult::default()
        };
        topics.entry(name.topic.to_string()).or_default().push(result);
    }
    let results =
        topics.into_iter().map(|(topic_name, partitions)| AlterReplicaLogDirTopicResult {
            topic_name,
            partitions,
            ..AlterReplicaLogDirTopicResult::default()
        });
    AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() }
}

/// Builds a response with the same error for every requested partition.
pub(crate) fn error_response(
    request: &AlterReplicaLogDirsRequest,
    code: ErrorCode,
) -> AlterReplicaLogDirsResponse {
    let partition = |index: &i32| AlterReplicaLogDirPartitionResult {
        partition_index: *index,
        error_code: code.code(),
        ..AlterReplicaLogDirPartitionResult::default()
    };
    let topics = request.dirs.iter().flat_map(|directory| &directory.topics);
    let results = topics.map(|topic| AlterReplicaLogDirTopicResult {
        topic_name: topic.name.clone(),
        partitions: topic.partitions.iter().map(partition).collect(),
        ..AlterReplicaLogDirTopicResult::default()
    });
    AlterReplicaLogDirsResponse { results: results.collect(), ..Default::default() }
}
