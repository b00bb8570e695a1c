//! Tracks a produce request from its append until its response.
//!
//! If the records are already durable, the response is immediate. Otherwise the request waits to be
//! woken by the high watermark, the write-ahead log (WAL) or a flush. The wait is cancel-safe.

use std::sync::Arc;
use std::time::Duration;

use ottla_audit::Caller;
use ottla_log::AppendInfo;
use ottla_replicas::{Partition, PartitionAppendError, Registration, Waiter, WakeCondition};
use ottla_wire::ErrorCode;
use ottla_wire::messages::ProduceResponse;
use ottla_wire::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    TopicProduceResponse,
};
use tokio::time::Instant;

use super::incoming_batch::FIRST_VERSION_WITH_TOPIC_IDS;
use super::leaders::LeaderHints;
use super::produce_order::{BatchPosition, UnacknowledgedBatches};
use crate::broker::Broker;

/// The outcome of a produce request.
#[derive(Debug)]
pub(crate) enum ProduceOutcome {
    Response(ProduceResponse),
    /// An `acks=0` request succeeded, so there is no response.
    NoResponse,
    /// An `acks=0` request failed. Closing the connection is the only way to tell the producer.
    Close(String),
}

/// The position of a partition in the response.
#[derive(Clone, Copy, Debug)]
pub(super) struct ResponseIndex {
    pub topic: usize,
    pub partition: usize,
}

/// An append that can't be acknowledged yet.
#[derive(Debug)]
struct UnacknowledgedAppend {
    response_index: ResponseIndex,
    partition: Arc<Partition>,
    appended: AppendInfo,
    /// The batch's entry in the state of its connection.
    tracked: Option<(UnacknowledgedBatches, BatchPosition)>,
    /// Deadline for the new leader to commit the records. Set when this broker loses leadership.
    handover_deadline: Option<Instant>,
}

/// How long a former leader waits for the new leader to commit its copy of the records. An error
/// would make a producer without idempotence write them again.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);

/// How long an append without in-sync followers may wait for its sync, however short the request's
/// timeout is. In Kafka, that timeout limits only the wait for followers.
const SYNC_TIMEOUT_MIN: Duration = Duration::from_secs(5);

impl UnacknowledgedAppend {
    /// Returns true once the records are as durable as `acks` requires.
    fn is_acknowledged(&mut self, acks: i16) -> Result<bool, ErrorCode> {
        let outcome = self.partition.is_acknowledged(&self.appended, acks);
        if outcome != Err(ErrorCode::NotLeaderOrFollower)
            || !self.partition.awaits_next_leader(&self.appended)
        {
            return outcome;
        }
        let now = Instant::now();
        let deadline = *self.handover_deadline.get_or_insert(now + HANDOVER_TIMEOUT);
        if now < deadline { Ok(false) } else { outcome }
    }
}

/// Waits until records that the broker itself appended are replicated, as with `acks=all`.
pub(crate) async fn wait_for_replication(
    partition: Arc<Partition>,
    appended: AppendInfo,
    timeout_ms: i32,
) -> ErrorCode {
    let partition_responses = vec![error_result(partition.index(), ErrorCode::None)];
    let topic = TopicProduceResponse { partition_responses, ..TopicProduceResponse::default() };
    let response = ProduceResponse { responses: vec![topic], ..ProduceResponse::default() };
    let mut pending = PendingProduce::new(-1, 0, timeout_ms).with_response(response);
    let response_index = ResponseIndex { topic: 0, partition: 0 };
    pending.record_append(response_index, Ok((partition, appended)), None);
    pending.completed().await;
    ErrorCode::from_code(pending.partition_response_mut(response_index).error_code)
}

/// A produce request whose records are in the log.
#[derive(Debug)]
pub(crate) struct PendingProduce {
    acks: i16,
    version: i16,
    response: ProduceResponse,
    unacknowledged: Vec<UnacknowledgedAppend>,
    timeout: Duration,
    /// Set if an append has to wait.
    deadline: Option<Instant>,
    /// The client, if the audit log records the outcome.
    pub(crate) audited_caller: Option<Box<Caller>>,
}

impl PendingProduce {
    /// Creates the state for a request with no appends yet.
    pub(super) fn new(acks: i16, version: i16, timeout_ms: i32) -> PendingProduce {
        PendingProduce {
            acks,
            version,
            response: ProduceResponse::default(),
            unacknowledged: Vec::new(),
            timeout: Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0)),
            deadline: None,
            audited_caller: None,
        }
    }

    /// Sets the initial response, which applies to every partition whose outcome is not recorded
    /// later.
    pub(super) fn with_response(self, response: ProduceResponse) -> PendingProduce {
        PendingProduce { response, ..self }
    }

    fn partition_response_mut(
        &mut self,
        response_index: ResponseIndex,
    ) -> &mut PartitionProduceResponse {
        &mut self.response.responses[response_index.topic].partition_responses
            [response_index.partition]
    }

    /// Records the outcome of one partition's append. For an idempotent producer, `tracked` has
    /// the state of its connection.
    pub(super) fn record_append(
        &mut self,
        response_index: ResponseIndex,
        outcome: Result<(Arc<Partition>, AppendInfo), PartitionAppendError>,
        tracked: Option<(&UnacknowledgedBatches, BatchPosition)>,
    ) {
        let acks = self.acks;
        let response = self.partition_response_mut(response_index);
        match outcome {
            Ok((partition, appended)) => {
                response.base_offset = appended.base_offset;
                response.log_append_time_ms = appended.log_append_time_ms;
                response.log_start_offset = appended.log_start_offset;
                // Even `acks=0` waits while the disk is lagging, to keep unflushed data bounded.
                let waits = acks != 0 || partition.is_backlogged();
                // With a single replica and no flush to wait for, the append is usually already
                // durable.
                if waits && partition.is_acknowledged(&appended, acks) != Ok(true) {
                    let is_extended = self.timeout < SYNC_TIMEOUT_MIN
                        && !partition.is_stalled()
                        && partition.isr().len() == 1;
                    let timeout = if is_extended { SYNC_TIMEOUT_MIN } else { self.timeout };
                    self.deadline = self.deadline.max(Some(Instant::now() + timeout));
                    if let Some((batches, position)) = tracked {
                        batches.insert(position);
                    }
                    let unacknowledged = UnacknowledgedAppend {
                        response_index,
                        partition,
                        appended,
                        tracked: tracked.map(|(batches, position)| (batches.clone(), position)),
                        handover_deadline: None,
                    };
                    self.unacknowledged.push(unacknowledged);
                } else if let Some((batches, position)) = tracked {
                    batches.record(position, ErrorCode::None);
                }
            }
            Err(failure) => {
                if let Some((batches, position)) = tracked {
                    batches.record(position, failure.code);
                }
                *response = error_result(response.index, failure.code);
                if !is_expected(failure.code) {
                    response.log_start_offset = failure.log_start_offset;
                }
                response.error_message = failure.includes_message.then_some(failure.message);
                let errors = failure.record_errors.into_iter();
                response.record_errors = errors
                    .map(|error| BatchIndexAndErrorMessage {
                        batch_index: error.batch_index,
                        batch_index_error_message: Some(error.message),
                        ..BatchIndexAndErrorMessage::default()
                    })
                    .collect();
            }
        }
    }

    /// Returns true if the producer expects a response.
    pub(crate) fn expects_response(&self) -> bool {
        self.acks != 0
    }

    /// Sets the response's throttle time.
    pub(crate) fn set_throttle_time(&mut self, throttle_time_ms: i32) {
        self.response.throttle_time_ms = throttle_time_ms;
    }

    /// Returns true if there is nothing left to wait for.
    pub(crate) fn is_complete(&self) -> bool {
        self.unacknowledged.is_empty()
    }

    /// Returns true while a disk is lagging so much that producers should pause.
    pub(crate) fn is_disk_lagging(&self) -> bool {
        self.unacknowledged.iter().any(|entry| entry.partition.is_backlogged())
    }

    /// Removes every append that is durable or has failed. Returns true if none remain.
    pub(crate) fn try_complete(&mut self) -> bool {
        let mut unacknowledged = std::mem::take(&mut self.unacknowledged);
        unacknowledged.retain_mut(|entry| match entry.is_acknowledged(self.acks) {
            Ok(false) => true,
            Ok(true) => {
                if let Some((batches, position)) = &entry.tracked {
                    batches.acknowledge(*position);
                }
                false
            }
            Err(code) => {
                self.partition_response_mut(entry.response_index).error_code = code.code();
                false
            }
        });
        self.unacknowledged = unacknowledged;
        self.unacknowledged.is_empty()
    }

    /// Waits until the records are as durable as `acks` requires or the request times out. The
    /// future is cancel-safe.
    pub(crate) async fn completed(&mut self) {
        let Some(deadline) = self.deadline else { return };
        while !self.try_complete() {
            let waiter = Waiter::for_commit();
            let _registrations: Vec<Registration> = self.register_waiter(&waiter);
            // An append that became durable before the waiter registered would not have woken it.
            if self.try_complete() {
                return;
            }
            let handovers = self.unacknowledged.iter().filter_map(|entry| entry.handover_deadline);
            let until = handovers.fold(deadline, Instant::min);
            if tokio::time::timeout_at(until, waiter.woken()).await.is_err()
                && !self.try_complete()
                && Instant::now() >= deadline
            {
                self.time_out();
            }
        }
    }

    fn register_waiter(&self, waiter: &Waiter) -> Vec<Registration> {
        let join = |entry: &UnacknowledgedAppend| {
            let end = entry.appended.last_offset + 1;
            entry.partition.waiters().register(waiter, WakeCondition::Committed(end))
        };
        self.unacknowledged.iter().map(join).collect()
    }

    fn time_out(&mut self) {
        for entry in std::mem::take(&mut self.unacknowledged) {
            if self.acks != 0 {
                self.partition_response_mut(entry.response_index).error_code =
                    ErrorCode::RequestTimedOut.code();
            }
        }
    }

    /// Builds the outcome of a settled request. `listener` is the listener that received it.
    pub(crate) fn take_outcome(&mut self, broker: &Broker, listener: &str) -> ProduceOutcome {
        assert!(self.is_complete(), "the request must be settled before responding");
        if let (Some(caller), Some(audit)) = (self.audited_caller.take(), broker.audit()) {
            audit.record_produce(&caller, &self.response, &broker.image());
        }
        if self.acks == 0 {
            return self.acks_zero_outcome();
        }
        self.add_leader_hints(broker, listener);
        ProduceOutcome::Response(std::mem::take(&mut self.response))
    }

    /// Adds leader hints for partitions led by other brokers (KIP-951).
    fn add_leader_hints(&mut self, broker: &Broker, listener: &str) {
        if self.version < 10 {
            return;
        }
        let not_leader = ErrorCode::NotLeaderOrFollower.code();
        let mut results =
            self.response.responses.iter().flat_map(|entry| &entry.partition_responses);
        if !results.any(|response| response.error_code == not_leader) {
            return;
        }
        let image = broker.image();
        let mut leaders = LeaderHints::new(&broker.replicas, &image, listener);
        for topic in &mut self.response.responses {
            for response in &mut topic.partition_responses {
                if response.error_code == not_leader {
                    let found = if self.version >= FIRST_VERSION_WITH_TOPIC_IDS {
                        image.topics.by_id(topic.topic_id)
                    } else {
                        image.topics.by_name(&topic.name)
                    };
                    let Some(found) = found else { continue };
                    let (leader_id, leader_epoch) = leaders.leader(&found.name, response.index);
                    response.current_leader = LeaderIdAndEpoch {
                        leader_id: leader_id.0,
                        leader_epoch: leader_epoch.0,
                        ..Default::default()
                    };
                }
            }
        }
        self.response.node_endpoints = leaders
            .into_nodes()
            .into_iter()
            .map(|node| NodeEndpoint {
                node_id: node.id.0,
                host: node.host,
                port: node.port,
                rack: node.rack,
                ..NodeEndpoint::default()
            })
            .collect();
    }

    fn acks_zero_outcome(&self) -> ProduceOutcome {
        let mut failures = Vec::new();
        for topic in &self.response.responses {
            for response in &topic.partition_responses {
                if let Some(code) = ErrorCode::try_from_code(response.error_code)
                    && code != ErrorCode::None
                {
                    failures.push(format!("{}-{}: {}", topic.name, response.index, code.name()));
                }
            }
        }
        if failures.is_empty() {
            ProduceOutcome::NoResponse
        } else {
            ProduceOutcome::Close(format!(
                "a produce request with acks=0 failed: {}",
                failures.join(", ")
            ))
        }
    }
}

/// Builds the result for a partition whose records were not appended.
pub(super) fn error_result(index: i32, code: ErrorCode) -> PartitionProduceResponse {
    PartitionProduceResponse {
        index,
        error_code: code.code(),
        base_offset: -1,
        log_append_time_ms: -1,
        log_start_offset: -1,
        ..PartitionProduceResponse::default()
    }
}

/// Returns true for errors that also occur in a healthy cluster. They do not count as failed
/// requests, and their results omit the log start offset.
pub(super) fn is_expected(code: ErrorCode) -> bool {
    matches!(
        code,
        ErrorCode::UnknownTopicOrPartition
            | ErrorCode::NotLeaderOrFollower
            | ErrorCode::MessageTooLarge
            | ErrorCode::RecordListTooLarge
            | ErrorCode::CorruptMessage
            | ErrorCode::KafkaStorageError
            | ErrorCode::UnknownTopicId
            | ErrorCode::InvalidRequiredAcks
            | ErrorCode::InvalidTopicException
    )
}
