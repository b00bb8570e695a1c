//! ListOffsets and DeleteRecords, sent to each partition's leader.

use std::sync::Arc;

use ottla_wire::Message;
use ottla_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{DeleteRecordsRequest, ListOffsetsRequest};

use super::Admin;
use crate::cluster::{Cluster, Target};
use crate::error::{ApiError, Error, PerItem};
use crate::topic_partition::TopicPartition;
use crate::topic_partition::by_topic;

/// Specifies which offset of a partition to look up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The log start offset.
    Earliest,
    /// The offset after the last readable record.
    Latest,
    /// The offset of the record with the largest timestamp.
    MaxTimestamp,
    /// The first offset on the broker's local disk.
    EarliestLocal,
    /// The last offset in remote storage.
    LatestTiered,
    /// The first offset awaiting upload to remote storage.
    EarliestPendingUpload,
    /// The first offset with a timestamp at or after the given time, in milliseconds since the Unix
    /// epoch.
    Timestamp(i64),
}

/// `isolation.level`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum IsolationLevel {
    /// Everything below the high watermark.
    #[default]
    ReadUncommitted,
    /// Records below the last stable offset, without aborted transactions.
    ReadCommitted,
}

/// The result of an offset lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ResolvedOffset {
    /// The offset, -1 when there is none.
    pub offset: i64,
    /// The record's timestamp, -1 when there is none.
    pub timestamp: i64,
    /// The record's leader epoch, if known.
    pub leader_epoch: Option<i32>,
}

impl OffsetSpec {
    /// Returns the timestamp to send and the first ListOffsets version that supports it.
    const fn to_wire(self) -> (i64, i16) {
        match self {
            Self::Latest => (-1, 1),
            Self::Earliest => (-2, 1),
            Self::MaxTimestamp => (-3, 7),
            Self::EarliestLocal => (-4, 8),
            Self::LatestTiered => (-5, 9),
            Self::EarliestPendingUpload => (-6, 11),
            Self::Timestamp(timestamp) => (timestamp, 1),
        }
    }
}

impl IsolationLevel {
    /// Returns the isolation level's protocol ID.
    pub const fn id(self) -> i8 {
        match self {
            Self::ReadUncommitted => 0,
            Self::ReadCommitted => 1,
        }
    }
}

impl Admin {
    /// Looks up offsets.
    pub async fn list_offsets(
        &self,
        queries: &[(TopicPartition, OffsetSpec)],
        isolation: IsolationLevel,
    ) -> Result<PerItem<TopicPartition, ResolvedOffset>, Error> {
        self.send_to_leaders("ListOffsets", queries.to_vec(), move |cluster, leader, items| {
            list_offsets_on_leader(cluster, leader, items, isolation)
        })
        .await
    }

    /// Deletes the records before the given offsets, where -1 means the high watermark. Returns the
    /// new log start offsets.
    pub async fn delete_records(
        &self,
        before: &[(TopicPartition, i64)],
    ) -> Result<PerItem<TopicPartition, i64>, Error> {
        let timeout_ms = self.request_timeout_ms();
        self.send_to_leaders("DeleteRecords", before.to_vec(), move |cluster, leader, items| {
            delete_at_leader(cluster, leader, items, timeout_ms)
        })
        .await
    }
}

async fn list_offsets_on_leader(
    cluster: Cluster,
    leader: i32,
    items: Vec<(TopicPartition, OffsetSpec)>,
    isolation: IsolationLevel,
) -> Result<PerItem<TopicPartition, ResolvedOffset>, Error> {
    let timeout_ms =
        i32::try_from(cluster.config().request_timeout.as_millis()).unwrap_or(i32::MAX);
    let mut min_version = if isolation == IsolationLevel::ReadCommitted { 2 } else { 1 };
    for (_, spec) in &items {
        min_version = min_version.max(spec.to_wire().1);
    }
    let image = cluster.metadata();
    let epoch_of = |key: &TopicPartition| {
        image.partition(&key.topic, key.partition).map_or(-1, |known| known.leader_epoch)
    };
    let items = items.into_iter().map(|(key, spec)| {
        let epoch = epoch_of(&key);
        (key, (spec, epoch))
    });
    let topics = by_topic(items, |partition_index, (spec, epoch)| ListOffsetsPartition {
        partition_index,
        // A broker that does not yet know it has lost leadership rejects the newer epoch.
        current_leader_epoch: epoch,
        timestamp: spec.to_wire().0,
        ..ListOffsetsPartition::default()
    });
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: isolation.id(),
        topics: topics
            .into_iter()
            .map(|(name, partitions)| ListOffsetsTopic {
                name,
                partitions,
                ..ListOffsetsTopic::default()
            })
            .collect(),
        timeout_ms,
        ..ListOffsetsRequest::default()
    };
    let versions = min_version..=*<ListOffsetsRequest as Message>::VERSIONS.end();
    let target = Target::Node(leader);
    let (response, _) = cluster.attempt(&target, &versions, &|_| request.clone(), None).await?;
    let mut results = Vec::new();
    for topic in response.topics {
        let name: Arc<str> = topic.name.into();
        for partition in topic.partitions {
            let result = ApiError::check(partition.error_code, None);
            let resolved = ResolvedOffset {
                offset: partition.offset,
                timestamp: partition.timestamp,
                leader_epoch: Some(partition.leader_epoch).filter(|epoch| *epoch >= 0),
            };
            let key = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            results.push((key, result.map(|()| resolved)));
        }
    }
    Ok(results)
}

async fn delete_at_leader(
    cluster: Cluster,
    leader: i32,
    items: Vec<(TopicPartition, i64)>,
    timeout_ms: i32,
) -> Result<PerItem<TopicPartition, i64>, Error> {
    let topics = by_topic(items, |partition_index, offset| DeleteRecordsPartition {
        partition_index,
        offset,
        ..DeleteRecordsPartition::default()
    });
    let request = DeleteRecordsRequest {
        topics: topics
            .into_iter()
            .map(|(name, partitions)| DeleteRecordsTopic {
                name,
                partitions,
                ..DeleteRecordsTopic::default()
            })
            .collect(),
        timeout_ms,
        ..DeleteRecordsRequest::default()
    };
    let response = cluster.call(leader, &request).await?;
    let mut results = Vec::new();
    for topic in response.topics {
        let name: Arc<str> = topic.name.into();
        for partition in topic.partitions {
            let result = ApiError::check(partition.error_code, None);
            let key = TopicPartition::new(Arc::clone(&name), partition.partition_index);
            results.push((key, result.map(|()| partition.low_watermark)));
        }
    }
    Ok(results)
}
