//! The producer side of Kafka's transaction protocol, for `transaction.version` 0, 1 and 2.
//!
//! InitProducerId obtains a producer ID and epoch, which fences earlier producers with the same
//! transactional ID. Before version 2, the producer registers each partition with
//! AddPartitionsToTxn and holds back its batches until that succeeds, so the coordinator knows
//! every partition that needs a transaction marker. Likewise, AddOffsetsToTxn precedes
//! TxnOffsetCommit. With version 2 (KIP-890), brokers add partitions implicitly, and each EndTxn
//! response carries a new epoch that fences late writes from the finished transaction.
//!
//! EndTxn is sent only when no batch is queued or in flight, and any failed batch forces an abort,
//! so a committed transaction contains all of its records. A failed batch can also leave a sequence
//! gap. Before version 2, the producer recovers from that by requesting an epoch bump after the
//! abort (KIP-360).
//!
//! The state machine consumes application calls, batch failures and coordinator responses, and
//! emits one request at a time. It has no access to the clock or the network.

mod call;
mod error_action;
mod exchange;
mod manager;
mod request;
mod state;

pub(super) use call::TransactionalCall;
pub(super) use exchange::exchange;
pub(super) use manager::TransactionManager;
pub(super) use request::CompletedRequest;
