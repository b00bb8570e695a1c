//! Log snapshots and journals in object storage (ADR 10).
//!
//! A *snapshot* is a numbered *manifest* together with the *pieces* it lists, which are objects
//! that contain record batches. A *journal* is a sequence of objects to which one broker uploads
//! the new records of all the diskless partitions it leads. A manifest can *claim* a journal, which
//! promises that every record its leader acknowledges is in the snapshot or in that journal. Both
//! restore and failover rebuild a log from the latest snapshot and then from the claimed journal.
//!
//! Safety depends on conditional writes rather than on a coordinator. Only one leader can commit
//! the next manifest, and a new leader stops the previous leader by writing a *fence* into its
//! journal. Objects are deleted only after the manifest that replaces them has been committed.
//!
//! This crate starts no background tasks, and its only timers belong to requests. Every future can
//! be dropped at any point, which is equivalent to a crash.
//!
//! # Layout
//! - `storage`: shared state, and requests with timeouts
//! - `traits`: traits that the node implements
//! - `hedging`: duplicate attempts for slow requests
//! - `keys`: object keys
//! - `format`: framing of manifests and indexes
//! - `batches`: reads a local log
//! - `leader`: failover, claims and snapshots for one partition
//! - `snapshot`: manifests and pieces
//! - `journal`: uploads, fencing and trimming
//! - `lineage`: compares a local log with a stored log
//! - `rebuild`: downloads missing records
//! - `untiered`: downloads remote segments after tiering was disabled
//! - `sweep`: garbage collection
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod batches;
mod error;
mod format;
#[doc(hidden)]
pub mod fuzzing;
mod hedging;
mod journal;
mod keys;
mod leader;
mod lineage;
mod rebuild;
mod snapshot;
mod storage;
mod sweep;
mod traits;
mod untiered;

pub use error::{Error, Result};
pub use journal::{Journal, UploadStats};
pub use keys::JournalId;
pub use leader::{LEADER_EPOCH_GAP, Leader, Leadership, SnapshotOutcome};
pub use ottla_tiered::{LockedLog, PartitionId};
pub use rebuild::StoredLog;
pub use snapshot::StoredLeader;
pub use storage::{LogStore, LogStoreDependencies};
pub use sweep::{SWEEP_GRACE, SweepStats};
pub use traits::{ClusterView, JournaledOffsets, LeaderLog};
