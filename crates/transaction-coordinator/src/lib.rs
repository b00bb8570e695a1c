//! Pure. The transaction coordinator, which stores transaction state in `__transaction_state` (KIP-98,
//! KIP-360, KIP-890).
//!
//! There is one [`TransactionCoordinator`] per `__transaction_state` partition. It outputs pending
//! markers as [`Markers`]. The runtime writes them and reports back with [`Body::MarkersWritten`].
//!
//! # Layout
//! - [`coordinator`]: the state machine
//! - [`request`]: requests and responses
//! - [`record`]: records and their format
//! - `state`: one transactional ID and its state transitions
//! - `consistency`: the invariants of states and transitions
//! - `init_producer_id`, `partitions`, `end`, `markers`, `expire`, `describe`: one operation each
//! - [`config`]: Kafka's transaction coordinator settings
pub mod config;
mod consistency;
pub mod coordinator;
mod describe;
mod end;
mod expire;
mod init_producer_id;
pub mod markers;
mod partitions;
pub mod record;
pub mod request;
mod state;

#[cfg(test)]
mod harness;
#[cfg(test)]
mod tests;

pub use config::Config;
pub use coordinator::TransactionCoordinator;
pub use describe::listing_without_coordinator;
pub use markers::Markers;
pub use record::{Record, RecordError};
pub use request::{Body, Partitions, Producer, Request, Response};
pub use state::TxnState;

/// First `transaction.version` that bumps the producer epoch with every transaction (KIP-890).
pub const EPOCH_PER_TRANSACTION: i16 = 2;
