//! Sends requests to a leader of `__remote_log_metadata` partitions. The leader can be this broker,
//! another Ottla broker or an Apache Kafka broker.

use std::ops::RangeInclusive;
use std::time::Duration;

use bytes::Bytes;
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_log::{EpochEnd, Isolation};
use ottla_replicas::{Fetch, OffsetQuery, PartitionRequest, Waiter, WakeCondition};
use ottla_tiered::METADATA_TOPIC;
use ottla_wire::api::Request;
use ottla_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use ottla_wire::messages::fetch_response::PartitionData;
use ottla_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use ottla_wire::messages::{FetchRequest, ListOffsetsRequest};
use ottla_wire::{ErrorCode, Records};

use super::progress::Position;
use crate::broker::Broker;

/// Maximum time that a fetch waits for events.
const FETCH_WAIT: Duration = Duration::from_secs(1);
const PARTITION_BYTES_MAX: i32 = 256 << 10;
const FETCH_BYTES_MAX: i32 = 16 << 20;

/// The versions in which a new leader reports that its high watermark is not known yet.
const LIST_OFFSETS_VERSIONS: RangeInclusive<i16> = 5..=9;
/// The only version with both topic names and diverging epochs.
const FETCH_VERSIONS: RangeInclusive<i16> = 12..=12;

/// A partition of the topic, with the leader epoch known to this broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LedPartition {
    pub index: i32,
    pub leader_epoch: LeaderEpoch,
}

/// The fetch result for one partition.
pub(super) enum FetchResult {
    /// Committed batches, possibly empty.
    Batches(Bytes),
    /// The leader's log diverges at this position from the events already read.
    Diverged(Position),
}

/// A handle for sending requests to one leader.
#[derive(Clone, Copy)]
pub(super) struct LeaderClient<'a> {
    broker: &'a Broker,
    id: NodeId,
}

impl<'a> LeaderClient<'a> {
    pub fn new(broker: &'a Broker, id: NodeId) -> Self {
        Self { broker, id }
    }

    /// Returns a partition's log start offset or high watermark, selected by a special timestamp.
    pub async fn offset(self, partition: LedPartition, timestamp: i64) -> Result<i64, ErrorCode> {
        if self.id == self.broker.node_id {
            let query = OffsetQuery {
                timestamp,
                current_leader_epoch: Some(partition.leader_epoch),
                isolation: Some(Isolation::HighWatermark),
                only_from_leader: true,
            };
            let local = self.broker.replicas.get(METADATA_TOPIC, partition.index);
            let found = local.ok_or(ErrorCode::NotLeaderOrFollower)?.offset_for(&query)?;
            return found.map(|found| found.offset).ok_or(ErrorCode::OffsetNotAvailable);
        }
        let partitions = vec![ListOffsetsPartition {
            partition_index: partition.index,
            current_leader_epoch: partition.leader_epoch.0,
            timestamp,
            ..Default::default()
        }];
        let topic =
            ListOffsetsTopic { name: METADATA_TOPIC.to_owned(), partitions, ..Default::default() };
        let request =
            ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() };
        let response =
            self.call("ends of remote metadata", &request, LIST_OFFSETS_VERSIONS).await?;
        let found = response
            .topics
            .first()
            .and_then(|topic| topic.partitions.first())
            .ok_or(ErrorCode::UnknownServerError)?;
        check_code(found.error_code).map(|()| found.offset)
    }

    /// Fetches from the given positions, waiting briefly if no partition has events or an error.
    /// The results are in the order of `requested`.
    pub async fn fetch(
        self,
        requested: &[(LedPartition, Position)],
    ) -> Vec<Result<FetchResult, ErrorCode>> {
        if self.id == self.broker.node_id {
            return self.fetch_local(requested).await;
        }
        let response =
            self.call("remote metadata", &fetch_request(requested), FETCH_VERSIONS).await;
        let outcome = |(led, _): &(LedPartition, Position)| {
            let response = response.as_ref().map_err(|code| *code)?;
            check_code(response.error_code)?;
            let mut partitions = response.responses.iter().flat_map(|topic| &topic.partitions);
            let result = partitions.find(|result| result.partition_index == led.index);
            parse_partition(result.ok_or(ErrorCode::UnknownServerError)?)
        };
        requested.iter().map(outcome).collect()
    }

    async fn fetch_local(
        self,
        requested: &[(LedPartition, Position)],
    ) -> Vec<Result<FetchResult, ErrorCode>> {
        let waiter = Waiter::for_bytes(1);
        let local = requested
            .iter()
            .filter_map(|(led, _)| self.broker.replicas.get(METADATA_TOPIC, led.index));
        let _registrations: Vec<_> = local
            .map(|partition| partition.waiters().register(&waiter, WakeCondition::Bytes))
            .collect();
        let read = || -> Vec<_> {
            requested.iter().map(|(led, position)| self.read(*led, *position)).collect()
        };
        let found = read();
        if !found
            .iter()
            .all(|found| matches!(found, Ok(FetchResult::Batches(bytes)) if bytes.is_empty()))
        {
            // Yield between reads, so that a long topic does not monopolize the thread.
            tokio::task::yield_now().await;
            return found;
        }
        let _ = tokio::time::timeout(FETCH_WAIT, waiter.woken()).await;
        read()
    }

    fn read(self, led: LedPartition, position: Position) -> Result<FetchResult, ErrorCode> {
        let request = PartitionRequest {
            fetch_offset: position.offset,
            log_start_offset: -1,
            bytes_max: PARTITION_BYTES_MAX,
            current_leader_epoch: Some(led.leader_epoch),
            last_fetched_epoch: position.last_epoch.is_valid().then_some(position.last_epoch),
        };
        let fetch = Fetch {
            replica: None,
            replica_epoch: BrokerEpoch::NONE,
            only_from_leader: true,
            isolation: Isolation::HighWatermark,
            bytes_left: usize::MAX,
            min_one_batch: true,
        };
        let partition = self.broker.replicas.get(METADATA_TOPIC, led.index);
        let fetched = partition.ok_or(ErrorCode::NotLeaderOrFollower)?.fetch(&request, &fetch)?;
        if let Some(EpochEnd { leader_epoch, end_offset }) = fetched.diverging {
            return Ok(FetchResult::Diverged(Position {
                offset: end_offset,
                last_epoch: leader_epoch,
            }));
        }
        let bytes =
            fetched.slice.filter(|slice| !slice.is_empty()).map(|slice| slice.read()).transpose();
        Ok(FetchResult::Batches(
            bytes.map_err(|_| ErrorCode::KafkaStorageError)?.unwrap_or_default(),
        ))
    }

    /// Sends a request on the connection dedicated to `purpose`.
    async fn call<R: Request>(
        self,
        purpose: &'static str,
        request: &R,
        versions: RangeInclusive<i16>,
    ) -> Result<R::Response, ErrorCode> {
        let connections = self
            .broker
            .replicas
            .broker_connections()
            .filter(|_| self.id.is_valid())
            .ok_or(ErrorCode::LeaderNotAvailable)?;
        connections.call(self.id, purpose, request, &versions).await.map_err(|error| {
            tracing::debug!(broker = self.id.0, %error, "a leader of {METADATA_TOPIC} is not responding");
            ErrorCode::NetworkException
        })
    }
}

fn fetch_request(requested: &[(LedPartition, Position)]) -> FetchRequest {
    let partitions = requested.iter().map(|(led, position)| FetchPartition {
        partition: led.index,
        current_leader_epoch: led.leader_epoch.0,
        fetch_offset: position.offset,
        last_fetched_epoch: position.last_epoch.0,
        partition_max_bytes: PARTITION_BYTES_MAX,
        ..Default::default()
    });
    let topic = METADATA_TOPIC.to_owned();
    FetchRequest {
        replica_id: -1,
        max_wait_ms: FETCH_WAIT.as_millis() as i32,
        min_bytes: 1,
        max_bytes: FETCH_BYTES_MAX,
        session_epoch: -1,
        topics: vec![FetchTopic { topic, partitions: partitions.collect(), ..Default::default() }],
        ..Default::default()
    }
}

fn parse_partition(response: &PartitionData) -> Result<FetchResult, ErrorCode> {
    check_code(response.error_code)?;
    let end = &response.diverging_epoch;
    if end.end_offset >= 0 {
        return Ok(FetchResult::Diverged(Position {
            offset: end.end_offset,
            last_epoch: LeaderEpoch(end.epoch),
        }));
    }
    Ok(FetchResult::Batches(
        response.records.as_ref().and_then(Records::bytes).cloned().unwrap_or_default(),
    ))
}

fn check_code(code: i16) -> Result<(), ErrorCode> {
    match ErrorCode::from_code(code) {
        ErrorCode::None => Ok(()),
        code => Err(code),
    }
}
