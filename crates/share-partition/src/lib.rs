//! Pure. Records of one partition that a share group has in flight (KIP-932).
//!
//! A [`SharePartition`] takes in the time, the borders of log batches and acknowledgements. It gives out the offsets
//! that a member acquires, and the changes that the share coordinator is to store. It never sees a record: for a group
//! that is ordered by key it is told hashes of keys.
//!
//! One write is out at a time; what happens meanwhile goes into the next one. An acknowledgement holds once its write
//! has succeeded; until then the record is its member's.
//!
//! # Layout
//! - [`share_partition`]: the whole: time, log start, sessions that end
//! - [`limits`]: the settings of the group
//! - [`acquire`]: gives records to a member; [`order`]: holds those back that wait for others of their key
//! - [`acknowledge`]: takes their outcomes; [`dead_letters`]: records that are given up
//! - [`storage`]: the stored state, loading and writing it; `stored_bounds`: tells whether it was replaced
//! - `window`: offsets in flight, in runs of equal records
//!
//! Tests: `tests/simulation` tries it from seeds, with failed writes, new leaders and gaps in the log.
pub mod acknowledge;
pub mod acquire;
pub mod dead_letters;
pub mod limits;
pub mod order;
pub mod share_partition;
pub mod storage;
mod stored_bounds;
mod window;

pub use acknowledge::{AcknowledgeType, Acknowledgement, Refusal};
pub use acquire::{AcquiredRange, Acquisition, LogBatch};
pub use dead_letters::{Cause, GivenUp};
pub use limits::Limits;
pub use order::{Key, WantedKeys};
pub use share_partition::{Pause, SharePartition};
pub use storage::{NO_START, StateBatch, StoredState, StoredWindow, Write};
