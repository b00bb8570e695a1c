//! Asks a source broker about the offsets of the partitions that it leads.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_client_core::connection::Connection;
use ottla_ids::LeaderEpoch;
use ottla_log::EpochEnd;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use ottla_wire::messages::{ListOffsetsRequest, OffsetForLeaderEpochRequest};

use super::partition::PartitionCopy;
use crate::source::{MirrorError, Source, SourceLeader, check};

/// The replica ID of a consumer.
const CONSUMER: i32 = -1;

/// The replica ID with which any client can look beyond the high watermark.
const DEBUGGING: i32 = -2;

/// The first OffsetForLeaderEpoch version that consumers may send (Kafka 2.3).
const EPOCH_VERSION_MIN: i16 = 3;

/// A partition and its leader on the source.
#[derive(Clone)]
pub(super) struct Routed {
    pub copy: Arc<PartitionCopy>,
    pub leader: Arc<SourceLeader>,
}

/// A connection to a leader on the source.
#[derive(Clone, Copy)]
pub(super) struct LeaderClient<'a> {
    pub source: &'a Source,
    pub connection: &'a Connection,
}

/// A result for each partition of a request.
pub(super) struct Results<T>(BTreeMap<(String, i32), Result<T, MirrorError>>);

impl LeaderClient<'_> {
    /// Looks up one of the special ListOffsets timestamps.
    pub async fn offsets(
        self,
        partitions: &[Routed],
        timestamp: i64,
    ) -> Result<Results<i64>, MirrorError> {
        self.offsets_as(CONSUMER, partitions, timestamp).await
    }

    /// Looks up the log end offsets, which include records that only `acks=1` has acknowledged.
    pub async fn log_ends(self, partitions: &[Routed]) -> Result<Results<i64>, MirrorError> {
        self.offsets_as(DEBUGGING, partitions, ottla_replicas::timestamp::LATEST).await
    }

    async fn offsets_as(
        self,
        replica_id: i32,
        partitions: &[Routed],
        timestamp: i64,
    ) -> Result<Results<i64>, MirrorError> {
        let mut topics: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for Routed { copy, leader } in partitions {
            topics.entry(copy.partition.topic().to_string()).or_default().push(
                ListOffsetsPartition {
                    partition_index: copy.partition.index(),
                    current_leader_epoch: leader.epoch,
                    timestamp,
                    ..ListOffsetsPartition::default()
                },
            );
        }
        let topic =
            |(name, partitions)| ListOffsetsTopic { name, partitions, ..Default::default() };
        let request = ListOffsetsRequest {
            replica_id,
            topics: topics.into_iter().map(topic).collect(),
            ..ListOffsetsRequest::default()
        };
        let mut results = BTreeMap::new();
        for topic in self.source.call(self.connection, &request, 1).await?.topics {
            for found in topic.partitions {
                let result = check(found.error_code).map(|()| found.offset);
                if result.is_err() || found.offset >= 0 {
                    results.insert((topic.name.clone(), found.partition_index), result);
                }
            }
        }
        Ok(Results(results))
    }

    /// Looks up where a leader epoch ends in each partition. A result is `None` if no epoch is given
    /// or the source cannot tell.
    pub async fn epoch_ends(
        self,
        partitions: &[(Routed, Option<i32>)],
    ) -> Result<Results<Option<EpochEnd>>, MirrorError> {
        let versions = EPOCH_VERSION_MIN..=i16::MAX;
        let is_supported =
            self.connection.versions().newest::<OffsetForLeaderEpochRequest>("", &versions).is_ok();
        let mut results = BTreeMap::new();
        let mut topics: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for (Routed { copy, leader }, epoch) in partitions {
            let (topic, partition) = key(copy);
            match epoch.filter(|_| is_supported && leader.epoch >= 0) {
                Some(leader_epoch) => {
                    topics.entry(topic).or_default().push(OffsetForLeaderPartition {
                        partition,
                        current_leader_epoch: leader.epoch,
                        leader_epoch,
                        ..OffsetForLeaderPartition::default()
                    })
                }
                None => {
                    results.insert((topic, partition), Ok(None));
                }
            }
        }
        if topics.is_empty() {
            return Ok(Results(results));
        }
        let topic =
            |(topic, partitions)| OffsetForLeaderTopic { topic, partitions, ..Default::default() };
        let request = OffsetForLeaderEpochRequest {
            replica_id: CONSUMER,
            topics: topics.into_iter().map(topic).collect(),
            ..OffsetForLeaderEpochRequest::default()
        };
        for topic in self.source.call(self.connection, &request, EPOCH_VERSION_MIN).await?.topics {
            for found in topic.partitions {
                let leader_epoch = LeaderEpoch(found.leader_epoch);
                let is_known = leader_epoch.is_valid() && found.end_offset >= 0;
                let end =
                    is_known.then_some(EpochEnd { leader_epoch, end_offset: found.end_offset });
                results.insert(
                    (topic.topic.clone(), found.partition),
                    check(found.error_code).map(|()| end),
                );
            }
        }
        Ok(Results(results))
    }
}

impl<T: Clone> Results<T> {
    pub fn get(&self, copy: &PartitionCopy) -> Result<T, MirrorError> {
        self.0.get(&key(copy)).cloned().unwrap_or_else(|| {
            Err(MirrorError::Unavailable("The source's response omits the partition.".to_owned()))
        })
    }
}

/// Returns the distinct topics of these partitions.
pub(super) fn topic_names(copies: &[Arc<PartitionCopy>]) -> Vec<&str> {
    let mut names: Vec<&str> = copies.iter().map(|copy| copy.partition.topic().as_ref()).collect();
    names.sort_unstable();
    names.dedup();
    names
}

fn key(copy: &PartitionCopy) -> (String, i32) {
    (copy.partition.topic().to_string(), copy.partition.index())
}
