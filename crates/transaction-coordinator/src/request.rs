//! Transaction coordinator requests and responses.
//!
//! The broker handles protocol versions. It derives `transaction.version` from the version of a
//! producer's request, and translates `PRODUCER_FENCED` for older clients.

use std::collections::{BTreeMap, BTreeSet};

use ottla_ids::ProducerEpoch;
use ottla_state_machine::Offset;
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_transactions_response::TransactionState;
use ottla_wire::messages::{ListTransactionsRequest, ListTransactionsResponse};
use ottla_wire::records::ProducerIdAndEpoch;

use super::config::Config;
use super::{EPOCH_PER_TRANSACTION, describe};

/// Partitions by topic.
pub type Partitions = BTreeMap<String, BTreeSet<i32>>;

/// A request to a transaction coordinator.
#[derive(Clone, Debug, PartialEq)]
pub struct Request {
    pub body: Body,
    /// A new producer ID, set when the request is retried after [`Response::NeedsProducerId`].
    pub fresh_producer_id: Option<i64>,
}

impl From<Body> for Request {
    fn from(body: Body) -> Self {
        Self { body, fresh_producer_id: None }
    }
}

/// Type and content of a request.
#[derive(Clone, Debug, PartialEq)]
pub enum Body {
    InitProducerId(InitProducerId),
    /// Adds partitions that the transaction is about to write to.
    AddPartitions {
        producer: Producer,
        partitions: Partitions,
        /// 2 if the client supports KIP-890, otherwise 0.
        client_version: i16,
    },
    /// Checks that partitions are in the transaction, without adding them.
    VerifyPartitions {
        producer: Producer,
        partitions: Partitions,
    },
    End {
        producer: Producer,
        is_commit: bool,
        /// 2 if the client supports KIP-890, otherwise 0.
        client_version: i16,
    },
    /// Reports markers that have been written, or whose partitions were deleted.
    MarkersWritten {
        transactional_id: String,
        prepared_at: Offset,
        partitions: Partitions,
    },
    Describe {
        transactional_id: String,
    },
    List(ListTransactionsRequest),
    /// Changes the `transaction.version` feature level.
    TransactionVersion(i16),
    /// Checks for timed-out transactions and expired transactional IDs ahead of schedule. Only a
    /// test cluster sends this.
    ExpireNow,
}

impl Body {
    /// Returns an error response if the request is invalid regardless of coordinator state. The
    /// broker can send it without looking up the coordinator.
    #[must_use]
    pub fn reject_invalid(&self, config: &Config, transaction_version: i16) -> Option<Response> {
        let check_id = |id: &str| id.is_empty().then_some(ErrorCode::InvalidRequest);
        match self {
            Self::InitProducerId(request) => {
                let code = check(request, config, transaction_version).err()?;
                Some(Response::Producer(Err(code)))
            }
            Self::AddPartitions { producer, .. } => {
                Some(Response::Added(check_id(&producer.transactional_id)?))
            }
            Self::VerifyPartitions { producer, partitions } => {
                let code = check_id(&producer.transactional_id)?;
                let verified = partitions.iter().map(|(topic, partitions)| {
                    (topic.clone(), partitions.iter().map(|index| (*index, code)).collect())
                });
                Some(Response::Verified(verified.collect()))
            }
            Self::End { producer, .. } => {
                Some(Response::Producer(Err(check_id(&producer.transactional_id)?)))
            }
            Self::Describe { transactional_id } => {
                let code = check_id(transactional_id)?;
                Some(Response::Described(describe::failed(transactional_id.clone(), code)))
            }
            Self::MarkersWritten { .. }
            | Self::List(_)
            | Self::TransactionVersion(_)
            | Self::ExpireNow => None,
        }
    }
}

/// An InitProducerId request from a transactional producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitProducerId {
    pub transactional_id: String,
    pub timeout_ms: i32,
    /// The ID and epoch that the producer had before an error (KIP-360).
    pub expected: Option<ProducerIdAndEpoch>,
    /// Enables two-phase commit, which disables the transaction timeout (KIP-939).
    pub enable_two_phase_commit: bool,
    /// Leaves a prepared transaction open for the producer to commit or abort (KIP-939).
    pub keep_prepared: bool,
}

/// The producer that sent a request.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Producer {
    pub transactional_id: String,
    pub producer_id: i64,
    pub producer_epoch: ProducerEpoch,
}

/// A response from a transaction coordinator.
#[derive(Clone, Debug, PartialEq)]
pub enum Response {
    /// For `InitProducerId` and `End`: the ID and epoch to use in subsequent requests.
    Producer(Result<ProducerIdAndEpoch, ErrorCode>),
    /// For an `InitProducerId` that keeps a prepared transaction: the producer's ID and epoch, and
    /// the transaction's.
    KeptPrepared {
        producer: ProducerIdAndEpoch,
        ongoing: ProducerIdAndEpoch,
    },
    /// The request must be retried with a new producer ID.
    NeedsProducerId,
    /// For `AddPartitions`: one error code for all partitions.
    Added(ErrorCode),
    /// For `VerifyPartitions`: an error code per partition.
    Verified(BTreeMap<String, BTreeMap<i32, ErrorCode>>),
    Described(TransactionState),
    Listed(ListTransactionsResponse),
    /// For `ExpireNow`.
    Expired {
        /// True if another request may find more work.
        has_more: bool,
    },
    /// For requests that have no result.
    Done,
}

fn check(request: &InitProducerId, config: &Config, level: i16) -> Result<(), ErrorCode> {
    if request.transactional_id.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    if request.enable_two_phase_commit && !config.two_phase_commit {
        return Err(ErrorCode::TransactionalIdAuthorizationFailed);
    }
    // Only `transaction.version` 2 records can hold a prepared transaction.
    if request.keep_prepared && level < EPOCH_PER_TRANSACTION {
        return Err(ErrorCode::UnsupportedVersion);
    }
    // Two-phase commit transactions never time out.
    let is_allowed = request.enable_two_phase_commit
        || (1..=config.max_timeout_ms).contains(&request.timeout_ms);
    if is_allowed { Ok(()) } else { Err(ErrorCode::InvalidTransactionTimeout) }
}
