//! Reads one partition from its leader on the source, without delaying the mirror's fetchers.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use ottla_client_core::connection::Connection;
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{FetchRequest, ListOffsetsRequest};
use tokio::time::Instant;

use super::READ_BYTES;
use crate::copying::PartitionCopy;
use crate::source::{MirrorError, Source, check, wait_out};

/// The Fetch versions that return current batches and identify topics by name.
const FETCH_VERSIONS: RangeInclusive<i16> = 4..=12;

/// A source that reads from remote storage can respond without records.
const FETCH_ATTEMPTS: usize = 10;
/// How long a read continues while the source enforces a quota, which also empties its responses.
const THROTTLED_TIME_MAX: Duration = Duration::from_mins(2);
const FETCH_WAIT_MS: i32 = 500;

/// A partition on the source.
pub(super) struct SourceLog<'a> {
    source: &'a Source,
    connection: Connection,
    topic: String,
    partition: i32,
    leader_epoch: i32,
}

impl<'a> SourceLog<'a> {
    pub async fn open(source: &'a Source, copy: &PartitionCopy) -> Result<Self, MirrorError> {
        let topic = copy.partition.topic().to_string();
        let partition = copy.partition.index();
        let metadata = source.metadata(Some(&[topic.as_str()])).await?;
        let leader = metadata.leader(&topic, copy.source_topic_id, partition)?;
        let connection = source.connect(&leader.address).await?;
        Ok(Self { source, connection, topic, partition, leader_epoch: leader.epoch })
    }

    /// Looks up one of the special ListOffsets timestamps.
    pub async fn offset(&self, timestamp: i64) -> Result<i64, MirrorError> {
        let partitions = vec![ListOffsetsPartition {
            partition_index: self.partition,
            current_leader_epoch: self.leader_epoch,
            timestamp,
            ..ListOffsetsPartition::default()
        }];
        let topic = ListOffsetsTopic { name: self.topic.clone(), partitions, ..Default::default() };
        let request =
            ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() };
        let response = self.source.call(&self.connection, &request, 1).await?;
        for found in response.topics.iter().flat_map(|topic| &topic.partitions) {
            check(found.error_code)?;
            if found.offset >= 0 {
                return Ok(found.offset);
            }
        }
        Err(MirrorError::Unavailable("The source's response omits the partition.".to_owned()))
    }

    /// Returns the batches from `offset` on, which must be below the high watermark.
    pub async fn read(&self, offset: i64) -> Result<Bytes, MirrorError> {
        let partitions = vec![FetchPartition {
            partition: self.partition,
            current_leader_epoch: self.leader_epoch,
            fetch_offset: offset,
            partition_max_bytes: READ_BYTES as i32,
            ..FetchPartition::default()
        }];
        let mut request = FetchRequest {
            max_wait_ms: FETCH_WAIT_MS,
            min_bytes: 1,
            max_bytes: READ_BYTES as i32,
            topics: vec![FetchTopic {
                topic: self.topic.clone(),
                partitions,
                ..Default::default()
            }],
            ..FetchRequest::default()
        };
        let connection = &self.connection;
        let version =
            connection.versions().newest::<FetchRequest>(connection.address(), &FETCH_VERSIONS)?;
        let timeout = self.source.timeout()?;
        let deadline = Instant::now() + THROTTLED_TIME_MAX;
        let mut attempts = 0;
        while attempts < FETCH_ATTEMPTS && Instant::now() < deadline {
            let response = connection.call(&request, version, timeout).await?;
            check(response.error_code)?;
            for data in response.responses.into_iter().flat_map(|topic| topic.partitions) {
                check(data.error_code)?;
                let records = data.records.as_ref().and_then(|records| records.bytes());
                if let Some(records) = records.filter(|records| !records.is_empty()) {
                    return Ok(records.clone());
                }
            }
            if response.throttle_time_ms > 0 {
                // A smaller response fits into the quota sooner. It still has one whole batch.
                request.max_bytes = (request.max_bytes / 2).max(1);
                wait_out(response.throttle_time_ms).await;
            } else {
                attempts += 1;
            }
        }
        Err(MirrorError::Failed(format!("The source returns no records at offset {offset}.")))
    }
}
