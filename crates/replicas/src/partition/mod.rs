//! One partition with a replica here: its log, its leadership, and the progress of its replicas.
//!
//! The log is behind one mutex, held for the time of an append or an index look-up and never across
//! an await; records are checked before the lock is taken and read after it is released.
//!
//! # Layout
//! - [`state`]: the partition and its state
//! - [`append`]: appends as the leader
//! - [`read`]: reads of consumers and followers; [`consumers`]: followers that consumers may read from
//! - [`offsets`]: look-ups by time and epoch, DeleteRecords
//! - [`tiering`]: both with records in remote storage
//! - [`stored`]: the duties of a leader towards the store, and its wait for it; [`diskless`]: their effects
//! - [`leadership`]: the role of this replica, the high watermark; [`leading`]: followers and the in-sync set
//! - [`following`]: copies the records of another leader
//! - [`future`]: the copy that grows while the partition moves to another directory
//! - [`flush`]: the thread that syncs logs; [`journals`]: the threads behind `ottla.durability=fsync`
//! - [`cleaning`]: one compaction at a time
//! - [`settings`]: the configuration of a topic's partitions
//! - [`counters`]: counters for metrics; [`traffic`]: their recent growth
mod append;
mod cleaning;
mod consumers;
mod counters;
mod diskless;
mod flush;
mod following;
mod future;
#[cfg(test)]
mod journal_tests;
mod journals;
mod leadership;
mod leading;
mod offsets;
mod read;
#[cfg(test)]
mod replication_tests;
mod settings;
mod state;
mod stored;
mod tiering;
mod traffic;

pub use append::{Append, AppendFailure};
pub use consumers::ReadableFollower;
pub use counters::{Counters, Counts};
pub use future::FutureUsage;
pub use leadership::InSyncDecision;
pub use leading::InSyncProposal;
pub use offsets::{Deletion, OffsetQuery, timestamp};
pub use read::{Fetch, Fetched, PartitionRequest};
pub use settings::{SettingsSource, TopicSettings};
pub use state::{Partition, Usage};
pub use tiering::Tier;
pub use traffic::Traffic;

pub(crate) use cleaning::CleaningTurn;
pub(crate) use diskless::LedLog;
pub(crate) use flush::Flusher;
pub(crate) use following::{FetchedRecords, FollowFailure, FollowPosition};
pub(crate) use future::{Copied, CopyFailure, Promoted};
pub(crate) use journals::Journals;
pub(crate) use leadership::Assignment;
pub(crate) use settings::{KnownReplica, StoreKeys};
pub(crate) use state::{Identity, Services};
pub(crate) use stored::StoreDuty;
pub(crate) use tiering::ReplicaLog;
