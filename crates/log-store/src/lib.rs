//! Snapshots and journals of logs in an object store (ADR 10).
//!
//! A log is built from its partition's newest snapshot, then from the journal that the snapshot claims. No task is
//! started here, and the only timers belong to requests. Every future may be dropped at any point, as a crash would.
//!
//! # Layout
//! - `storage`: the parts that a node shares, and requests with deadlines; `seams`: traits that the node implements
//! - `hedging`: second attempts of slow requests
//! - `keys`: names in the store; `format`: the frame around manifests and indexes; `batches`: reading a local log
//! - `leader`: take-over, claim and snapshots of one partition
//! - `snapshot`: manifests, their chain and their pieces; `journal`: uploads, fences and trimming
//! - `lineage`: a local log against a stored one; `rebuild`: downloading what it lacks
//! - `sweep`: removal of the objects that no leader deletes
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
mod seams;
mod snapshot;
mod storage;
mod sweep;

pub use error::{Error, Result};
pub use journal::{Journal, Uploaded};
pub use keys::JournalId;
pub use leader::{LEADER_EPOCH_GAP, Leader, Leadership, Snapshotted};
pub use ottla_remote_log::{LockedLog, PartitionId};
pub use rebuild::Stored;
pub use seams::{ClusterView, Journaled, LeaderLog};
pub use snapshot::StoredLeader;
pub use storage::{LogStore, Parts};
pub use sweep::{SWEEP_GRACE, Swept};
