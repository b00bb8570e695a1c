//! The requests that a transactional producer sends to its coordinators, and their responses.
//! Performs no I/O.

use std::sync::Arc;
use std::time::Duration;

use ottla_client_core::admin::TopicOffset;
use ottla_client_core::members::GroupMetadata;
use ottla_client_core::{Error, TopicPartition};
use ottla_wire::ErrorCode;

use super::call::TransactionalCall;
use crate::sequences::ProducerIdentity;

/// A request to a coordinator.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Request {
    /// InitProducerId: requests a producer ID, or the next epoch for `current`.
    InitProducerId { current: Option<ProducerIdentity> },
    /// AddPartitionsToTxn.
    AddPartitions { partitions: Vec<TopicPartition> },
    /// AddOffsetsToTxn; the offsets are committed afterwards.
    AddOffsets { commit: GroupOffsets },
    /// TxnOffsetCommit.
    CommitOffsets { commit: GroupOffsets },
    /// EndTxn.
    End { committed: bool },
}

/// Offsets that belong to a transaction.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct GroupOffsets {
    pub(super) group: Arc<GroupMetadata>,
    pub(super) offsets: Vec<TopicOffset>,
}

impl Request {
    pub(super) fn name(&self) -> &'static str {
        match self {
            Request::InitProducerId { .. } => "InitProducerId",
            Request::AddPartitions { .. } => "AddPartitionsToTxn",
            Request::AddOffsets { .. } => "AddOffsetsToTxn",
            Request::CommitOffsets { .. } => "TxnOffsetCommit",
            Request::End { .. } => "EndTxn",
        }
    }

    /// Returns the send priority, lowest first, so that EndTxn follows all of the transaction's
    /// other requests.
    pub(super) fn priority(&self) -> u8 {
        match self {
            Request::InitProducerId { current: None } => 0,
            Request::AddPartitions { .. }
            | Request::AddOffsets { .. }
            | Request::CommitOffsets { .. } => 1,
            Request::End { .. } => 2,
            Request::InitProducerId { current: Some(_) } => 3,
        }
    }
}

/// A request to be sent, with everything that its message needs.
#[derive(Debug)]
pub(crate) struct OutgoingRequest {
    pub(super) request: Request,
    pub(super) call: Arc<TransactionalCall>,
    /// The delay before sending the request.
    pub(super) backoff: Duration,
    pub(super) transactional_id: Arc<str>,
    pub(super) identity: Option<ProducerIdentity>,
    /// Brokers add partitions and offsets to the transaction (`transaction.version` 2).
    pub(super) is_implicit: bool,
}

/// The capabilities that the coordinator reported when the connection was opened.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct CoordinatorVersions {
    /// Epoch of the finalized features; -1 if unknown.
    pub(super) features_epoch: i64,
    /// Finalized level of `transaction.version`.
    pub(super) transaction_version: i16,
    /// Whether the coordinator supports epoch bumps (InitProducerId v3, KIP-360).
    pub(super) bumps_epochs: bool,
}

/// A successful response.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum CoordinatorResponse {
    /// The InitProducerId response.
    ProducerId(ProducerIdentity),
    /// The AddPartitionsToTxn or TxnOffsetCommit response.
    Partitions(Vec<(TopicPartition, ErrorCode)>),
    /// The TxnOffsetCommit response, if some of the offsets belong to deleted topics.
    OffsetsSkipped { skipped: Vec<TopicPartition>, others: Vec<(TopicPartition, ErrorCode)> },
    /// The AddOffsetsToTxn response.
    OffsetsAdded,
    /// The EndTxn response, with the identity for the next transaction if the coordinator assigned
    /// one.
    Ended(Option<ProducerIdentity>),
}

/// A completed request and its result.
#[derive(Debug)]
pub(crate) struct CompletedRequest {
    pub(super) request: Request,
    pub(super) call: Arc<TransactionalCall>,
    pub(super) result: Result<CoordinatorResponse, Error>,
    pub(super) versions: Option<CoordinatorVersions>,
}
