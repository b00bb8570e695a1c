//! Pure. The state machine for the records that a share group has in flight in one partition (KIP-932).
//!
//! The inputs to a [`SharePartition`] are the time, the offset ranges of log batches, and
//! acknowledgments. Its outputs are the offsets that members acquire and the changes that the share
//! coordinator must persist. It never sees record contents. For key ordering, it is given only key
//! hashes.
//!
//! A record starts out *available*. A fetch makes it *acquired*, which locks it for one member for
//! a limited time. It becomes *acknowledged* if the member accepts it, and available again if the
//! member releases it or the lock expires. If it is rejected or reaches the delivery limit, it
//! becomes *archived*, passing through *archiving* if the group has a dead-letter queue.
//!
//! At most one write to the coordinator is in progress, and changes made in the meantime go into
//! the next write. An acknowledgment takes effect only when its write succeeds, and the record
//! stays acquired until then. A confirmed acknowledgment therefore survives a leader change. Locks
//! are not persisted, so a new leader redelivers all other records, which gives at-least-once
//! delivery.
//!
//! # Layout
//! - [`share_partition`]: the main type, with timers, the log start offset and session cleanup
//! - [`limits`]: the group's settings
//! - [`acquire`]: acquires records for a member
//! - [`order`]: holds back records to preserve key order
//! - [`acknowledge`]: applies acknowledgments
//! - [`dead_letters`]: records waiting for the dead-letter queue
//! - [`storage`]: loads and writes the persisted state
//! - `consistency`: the invariants that tests and simulations check
//! - `stored_bounds`: detects that the persisted state was replaced
//! - `window`: the in-flight offsets, as runs of records with the same state
//!
//! `tests/simulation` runs seeded simulations with failed writes, leader changes and gaps in the
//! log.
pub mod acknowledge;
pub mod acquire;
mod consistency;
pub mod dead_letters;
pub mod limits;
pub mod order;
pub mod share_partition;
pub mod storage;
mod stored_bounds;
mod window;

pub use acknowledge::{AcknowledgeError, AcknowledgeType, Acknowledgement};
pub use acquire::{AcquireRequest, AcquiredRange, LogBatch};
pub use dead_letters::{DeadLetterCause, UndeliverableRange};
pub use limits::Limits;
pub use order::{Key, NeededKeys};
pub use share_partition::{RangeBackoff, SharePartition};
pub use storage::{NO_START_OFFSET, StateBatch, StateWrite, StoredState, StoredWindow};
