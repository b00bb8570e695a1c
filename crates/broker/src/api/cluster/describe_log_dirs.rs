//! DescribeLogDirs, versions 1 to 5: returns the sizes of this broker's logs, by log directory.
//!
//! - v3: top-level error code
//! - v4: volume size
//! - v5: cordoned directories
//!
//! A client that requests [`ReplicaStorage`] receives it with each tiered or diskless replica.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use ottla_metadata::replica_storage::ReplicaStorage;
use ottla_security::acl::Operation;
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::describe_log_dirs_response::{
    DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
};
use ottla_wire::messages::{DescribeLogDirsRequest, DescribeLogDirsResponse};
use ottla_wire::{ErrorCode, TopicPartition};

use crate::broker::Broker;
use crate::request::RequestContext;

/// A directory's partitions, by topic.
type PartitionsByTopic = BTreeMap<String, Vec<DescribeLogDirsPartition>>;

/// Describes the log directories.
pub(crate) async fn describe_log_dirs(
    broker: &Broker,
    context: &RequestContext,
    request: DescribeLogDirsRequest,
) -> DescribeLogDirsResponse {
    if !context.is_allowed_on_cluster(broker, Operation::Describe) {
        let error_code = ErrorCode::ClusterAuthorizationFailed.code();
        return DescribeLogDirsResponse { error_code, ..DescribeLogDirsResponse::default() };
    }
    let includes_storage = ReplicaStorage::is_asked_for(&request.unknown_tagged_fields);
    let requested: Option<HashSet<TopicPartition>> = request.topics.map(|topics| {
        let name = |topic: &str, partition| TopicPartition::new(topic, partition);
        topics
            .iter()
            .flat_map(|topic| topic.partitions.iter().map(|index| name(&topic.topic, *index)))
            .collect()
    });
    let mut sizes: Vec<PartitionsByTopic> =
        broker.replicas.directory_paths().map(|_| PartitionsByTopic::new()).collect();
    let absent: Vec<_> = broker
        .replicas
        .absent_directories()
        .iter()
        .map(|path| offline(path.display().to_string()))
        .collect();
    for partition in broker.replicas.all() {
        let name = TopicPartition::new(Arc::clone(partition.topic()), partition.index());
        if requested.as_ref().is_some_and(|requested| !requested.contains(&name)) {
            continue;
        }
        let Some(usage) = partition.usage() else { continue };
        let mut described = DescribeLogDirsPartition {
            partition_index: partition.index(),
            partition_size: i64::try_from(usage.bytes).unwrap_or(i64::MAX),
            offset_lag: (usage.offsets.high_watermark - usage.offsets.log_end).max(0),
            is_future_key: false,
            ..DescribeLogDirsPartition::default()
        };
        if let Some(copy) = broker.replicas.move_progress(&partition) {
            let copied = DescribeLogDirsPartition {
                partition_size: i64::try_from(copy.bytes).unwrap_or(i64::MAX),
                offset_lag: copy.offset_lag,
                is_future_key: true,
                ..described.clone()
            };
            sizes[copy.directory].entry(name.topic.to_string()).or_default().push(copied);
        }
        if includes_storage && let Some(storage) = broker.replicas.replica_storage(&partition) {
            described.unknown_tagged_fields.extend(storage.field().ok());
        }
        sizes[partition.directory()].entry(name.topic.to_string()).or_default().push(described);
    }
    let results =
        sizes.into_iter().enumerate().map(|(directory, sizes)| describe(broker, directory, sizes));
    DescribeLogDirsResponse { results: results.chain(absent).collect(), ..Default::default() }
}

/// Builds the result for an offline directory.
fn offline(log_dir: String) -> DescribeLogDirsResult {
    let error_code = ErrorCode::KafkaStorageError.code();
    DescribeLogDirsResult { log_dir, error_code, ..DescribeLogDirsResult::default() }
}

fn describe(broker: &Broker, directory: usize, sizes: PartitionsByTopic) -> DescribeLogDirsResult {
    let log_dir = broker.replicas.path(directory).display().to_string();
    if broker.replicas.is_offline(directory) {
        return offline(log_dir);
    }
    let topics = sizes.into_iter().map(|(name, partitions)| DescribeLogDirsTopic {
        name,
        partitions,
        ..DescribeLogDirsTopic::default()
    });
    let bytes = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    match broker.replicas.space(directory) {
        Ok(space) => DescribeLogDirsResult {
            log_dir,
            topics: topics.collect(),
            total_bytes: bytes(space.total_bytes),
            usable_bytes: bytes(space.free_bytes),
            is_cordoned: broker.replicas.is_cordoned(directory),
            ..DescribeLogDirsResult::default()
        },
        Err(error) => {
            tracing::error!(directory = %log_dir, %error, "cannot read the free space of a log directory");
            offline(log_dir)
        }
    }
}
