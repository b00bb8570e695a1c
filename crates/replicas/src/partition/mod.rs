//! A partition hosted on this broker: its log, its leadership, and the progress of its replicas.
//!
//! The log is guarded by one mutex, which is held for an append or an index lookup and never across
//! an await. Records are validated before the lock is acquired and read after it is released.
//!
//! # Layout
//! - [`state`]: the partition and its state
//! - [`append`]: appends as the leader
//! - [`read`]: fetches by consumers and followers
//! - [`consumers`]: followers that consumers can fetch from
//! - [`offsets`]: lookups by timestamp and epoch, and DeleteRecords
//! - [`tiering`]: fetches and lookups in remote storage
//! - [`storage_state`]: decides when a leader must recover from, or wait for, object storage
//! - [`diskless`]: applies those decisions to the partition
//! - [`leadership`]: the replica's role and the high watermark
//! - [`leader_state`]: follower progress and the ISR
//! - `isolation`: leaders that stand down because they are cut off
//! - [`with_follower_state`]: replication from the leader
//! - [`future`]: the future log during a move to another directory
//! - [`flush`]: the flush thread
//! - [`wal`]: the write-ahead log threads for `ottla.durability=fsync`
//! - [`cleaning`]: the compaction lock
//! - [`settings`]: topic configuration
//! - [`counters`], [`traffic`]: cumulative counters and recent rates
//! - `inspect`: a read-only view for the simulator
mod append;
mod cleaning;
mod consumers;
mod counters;
mod diskless;
mod flush;
mod following;
mod future;
mod inspect;
mod isolation;
mod leader_state;
mod leadership;
mod offsets;
mod read;
#[cfg(test)]
mod replication_tests;
mod settings;
mod state;
mod storage_state;
mod tiering;
mod traffic;
mod wal;
#[cfg(test)]
mod wal_tests;

pub use append::{AppendOptions, PartitionAppendError};
pub use consumers::ReadableFollower;
pub use counters::{Counters, Counts};
pub use future::FutureUsage;
pub use leader_state::IsrProposal;
pub use leadership::IsrDecision;
pub use offsets::{DeleteRecordsOutcome, OffsetQuery, timestamp};
pub use read::{Fetch, FetchResult, PartitionRequest};
pub use settings::{SettingsSource, TopicSettings};
pub use state::{LogUsage, Partition};
pub use tiering::Tier;
pub use traffic::Traffic;

pub(crate) use cleaning::CleaningGuard;
pub(crate) use diskless::LeaderLogHandle;
pub(crate) use flush::Flusher;
pub(crate) use following::{FetchedRecords, FollowPosition, FollowerError};
pub(crate) use future::{CopyError, CopyOutcome, PromoteOutcome};
pub use inspect::{ReplicaRole, ReplicaStatus};
pub(crate) use leadership::Assignment;
pub(crate) use settings::{KnownReplica, SnapshotSettings};
pub(crate) use state::{PartitionIdentity, Services};
pub(crate) use storage_state::StorageTaskSpec;
pub(crate) use tiering::ReplicaLog;
pub(crate) use wal::Wals;
