//! Tracks a produce request from its append until its response.
//!
//! If the records are already durable, the response is immediate. Otherwise the request waits to be
//! woken by the high watermark, the write-ahead log (WAL) or a flush. The wait is cancel-safe.

use std::sync::Arc;
use std::time::Duration;

use ottla_log::Appended;
use ottla_replicas::{AppendFailure, Partition, Registration, Until, Waiter};
use ottla_wire::ErrorCode;
use ottla_wire::messages::ProduceResponse;
use ottla_wire::messages::produce_response::{
    BatchIndexAndErrorMessage, LeaderIdAndEpoch, NodeEndpoint, PartitionProduceResponse,
    TopicProduceResponse,
};
use tokio::time::Instant;

use super::incoming_batch::FIRST_VERSION_WITH_TOPIC_IDS;
use super::leaders::Leaders;
use crate::broker::Broker;

/// The outcome of a produce request.
#[derive(Debug)]
pub(crate) enum ProduceOutcome {
    Response(ProduceResponse),
    /// An `acks=0` request succeeded, so there is no response.
    Silent,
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
    at: ResponseIndex,
    partition: Arc<Partition>,
    appended: Appended,
    /// Deadline for the new leader to commit the records. Set when this broker loses leadership.
    handover_ends: Option<Instant>,
}

/// How long a former leader waits for the new leader to commit its copy of the records. An error
/// would make the producer retry, which creates duplicates unless the producer is idempotent.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(1);

impl UnacknowledgedAppend {
    /// Returns true once the records are as durable as `acks` requires.
    fn is_acknowledged(&mut self, acks: i16) -> Result<bool, ErrorCode> {
        let outcome = self.partition.is_acknowledged(&self.appended, acks);
        if outcome != Err(ErrorCode::NotLeaderOrFollower)
            || !self.partition.may_still_commit(&self.appended)
        {
            return outcome;
        }
        let now = Instant::now();
        let ends = *self.handover_ends.get_or_insert(now + HANDOVER_TIMEOUT);
        if now < ends { Ok(false) } else { outcome }
    }
}

/// Waits until records that the broker itself appended are replicated, as with `acks=all`.
pub(crate) async fn replicated(
    partition: Arc<Partition>,
    appended: Appended,
    timeout_ms: i32,
) -> ErrorCode {
    let partition_responses = vec![failed(partition.index(), ErrorCode::None)];
    let topic = TopicProduceResponse { partition_responses, ..TopicProduceResponse::default() };
    let response = ProduceResponse { responses: vec![topic], ..ProduceResponse::default() };
    let mut pending = PendingProduce::new(-1, 0, timeout_ms).answered_with(response);
    let at = ResponseIndex { topic: 0, partition: 0 };
    pending.note(at, Ok((partition, appended)));
    pending.settled().await;
    ErrorCode::from_code(pending.answer_at(at).error_code)
}

/// A produce request whose records are in the log.
#[derive(Debug)]
pub(crate) struct PendingProduce {
    acks: i16,
    version: i16,
    response: ProduceResponse,
    unacknowledged: Vec<UnacknowledgedAppend>,
    timeout: Duration,
    /// Set by the first append that has to wait.
    deadline: Option<Instant>,
}

impl PendingProduce {
    /// Creates the state of a request that has no appends yet.
    pub(super) fn new(acks: i16, version: i16, timeout_ms: i32) -> PendingProduce {
        PendingProduce {
            acks,
            version,
            response: ProduceResponse::default(),
            unacknowledged: Vec::new(),
            timeout: Duration::from_millis(u64::try_from(timeout_ms).unwrap_or(0)),
            deadline: None,
        }
    }

    /// Sets the initial response, which applies to every partition whose outcome is not recorded
    /// later.
    pub(super) fn answered_with(self, response: ProduceResponse) -> PendingProduce {
        PendingProduce { response, ..self }
    }

    fn answer_at(&mut self, at: ResponseIndex) -> &mut PartitionProduceResponse {
        &mut self.response.responses[at.topic].partition_responses[at.partition]
    }

    /// Records the outcome of one partition's append.
    pub(super) fn note(
        &mut self,
        at: ResponseIndex,
        outcome: Result<(Arc<Partition>, Appended), AppendFailure>,
    ) {
        let acks = self.acks;
        let answer = self.answer_at(at);
        match outcome {
            Ok((partition, appended)) => {
                answer.base_offset = appended.base_offset;
                answer.log_append_time_ms = appended.log_append_time_ms;
                answer.log_start_offset = appended.log_start_offset;
                // Even `acks=0` waits while the disk is lagging, to keep unflushed data bounded.
                let waits = acks != 0 || partition.is_behind();
                // With a single replica and no flush to wait for, the append is usually durable
                // already.
                if waits && partition.is_acknowledged(&appended, acks) != Ok(true) {
                    self.deadline.get_or_insert_with(|| Instant::now() + self.timeout);
                    let handover_ends = None;
                    let unacknowledged =
                        UnacknowledgedAppend { at, partition, appended, handover_ends };
                    self.unacknowledged.push(unacknowledged);
                }
            }
            Err(failure) => {
                *answer = failed(answer.index, failure.code);
                if !is_expected(failure.code) {
                    answer.log_start_offset = failure.log_start_offset;
                }
                answer.error_message = failure.includes_message.then_some(failure.message);
                let errors = failure.record_errors.into_iter();
                answer.record_errors = errors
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
    pub(crate) fn is_acknowledged(&self) -> bool {
        self.acks != 0
    }

    /// Sets the throttle time of the response.
    pub(crate) fn set_throttle_time(&mut self, throttle_time_ms: i32) {
        self.response.throttle_time_ms = throttle_time_ms;
    }

    /// Returns true if there is nothing left to wait for.
    pub(crate) fn is_settled(&self) -> bool {
        self.unacknowledged.is_empty()
    }

    /// Returns true while a disk is lagging so much that producers should pause.
    pub(crate) fn is_behind(&self) -> bool {
        self.unacknowledged.iter().any(|each| each.partition.is_behind())
    }

    /// Removes every append that is durable or has failed. Returns true if none remain.
    pub(crate) fn settle(&mut self) -> bool {
        let mut unacknowledged = std::mem::take(&mut self.unacknowledged);
        unacknowledged.retain_mut(|each| match each.is_acknowledged(self.acks) {
            Ok(is_acknowledged) => !is_acknowledged,
            Err(code) => {
                self.answer_at(each.at).error_code = code.code();
                false
            }
        });
        self.unacknowledged = unacknowledged;
        self.unacknowledged.is_empty()
    }

    /// Waits until the records are as durable as `acks` requires or the request times out. The
    /// future is cancel-safe.
    pub(crate) async fn settled(&mut self) {
        let Some(deadline) = self.deadline else { return };
        while !self.settle() {
            let waiter = Waiter::for_commit();
            let _joined: Vec<Registration> = self.join(&waiter);
            // An append that became durable before the waiter registered would not have woken it.
            if self.settle() {
                return;
            }
            let handovers = self.unacknowledged.iter().filter_map(|each| each.handover_ends);
            let until = handovers.fold(deadline, Instant::min);
            if tokio::time::timeout_at(until, waiter.woken()).await.is_err()
                && !self.settle()
                && Instant::now() >= deadline
            {
                self.time_out();
            }
        }
    }

    fn join(&self, waiter: &Waiter) -> Vec<Registration> {
        let join = |each: &UnacknowledgedAppend| {
            let end = each.appended.last_offset + 1;
            each.partition.waiters().join(waiter, Until::Committed(end))
        };
        self.unacknowledged.iter().map(join).collect()
    }

    fn time_out(&mut self) {
        for each in std::mem::take(&mut self.unacknowledged) {
            if self.acks != 0 {
                self.answer_at(each.at).error_code = ErrorCode::RequestTimedOut.code();
            }
        }
    }

    /// Builds the outcome of a settled request. `listener` is the listener that received it.
    pub(crate) fn answer(&mut self, broker: &Broker, listener: &str) -> ProduceOutcome {
        assert!(self.is_settled(), "only a settled request is answered");
        if self.acks == 0 {
            return self.silent_answer();
        }
        self.name_leaders(broker, listener);
        ProduceOutcome::Response(std::mem::take(&mut self.response))
    }

    /// Adds leader hints for partitions that are led by other brokers (KIP-951).
    fn name_leaders(&mut self, broker: &Broker, listener: &str) {
        if self.version < 10 {
            return;
        }
        let not_leader = ErrorCode::NotLeaderOrFollower.code();
        let mut answers = self.response.responses.iter().flat_map(|each| &each.partition_responses);
        if !answers.any(|answer| answer.error_code == not_leader) {
            return;
        }
        let image = broker.image();
        let mut leaders = Leaders::new(&broker.replicas, &image, listener);
        for topic in &mut self.response.responses {
            for answer in &mut topic.partition_responses {
                if answer.error_code == not_leader {
                    let found = if self.version >= FIRST_VERSION_WITH_TOPIC_IDS {
                        image.topics.by_id(topic.topic_id)
                    } else {
                        image.topics.by_name(&topic.name)
                    };
                    let Some(found) = found else { continue };
                    let (leader_id, leader_epoch) = leaders.leader(&found.name, answer.index);
                    answer.current_leader = LeaderIdAndEpoch {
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

    fn silent_answer(&self) -> ProduceOutcome {
        let mut failures = Vec::new();
        for topic in &self.response.responses {
            for answer in &topic.partition_responses {
                if let Some(code) = ErrorCode::try_from_code(answer.error_code)
                    && code != ErrorCode::None
                {
                    failures.push(format!("{}-{}: {}", topic.name, answer.index, code.name()));
                }
            }
        }
        if failures.is_empty() {
            ProduceOutcome::Silent
        } else {
            ProduceOutcome::Close(format!(
                "a produce request with acks=0 failed: {}",
                failures.join(", ")
            ))
        }
    }
}

/// Builds the result for a partition whose records were not appended.
pub(super) fn failed(index: i32, code: ErrorCode) -> PartitionProduceResponse {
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
