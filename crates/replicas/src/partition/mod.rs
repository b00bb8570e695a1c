//! A partition hosted on this broker: its log, its leadership, and the progress of its replicas.
//!
//! The log is guarded by one mutex, which is held for an append or an index lookup and never across
//! an await. Records are validated before the lock is acquired and read after it is released.
mod append;
mod cleaning;
mod consumers;
mod counters;
mod diskless;
mod durability;
#[cfg(test)]
mod durability_tests;
mod flush;
mod following;
mod future;
mod inspect;
mod internal_writes;
mod isolation;
mod leader_state;
mod leadership;
mod lock;
mod mirror_truncation;
mod mirroring;
mod offsets;
mod parking;
mod predecessor;
mod read;
#[cfg(test)]
mod replication_tests;
mod settings;
mod stalls;
mod state;
mod steps;
#[cfg(test)]
mod steps_tests;
mod storage_state;
mod tiering;
mod traffic;
mod updates;
mod wal;
#[cfg(test)]
mod wal_tests;

pub use append::{AppendOptions, PartitionAppendError};
pub use consumers::ReadableFollower;
pub use counters::{Counters, Counts};
pub use future::FutureUsage;
pub use leader_state::IsrProposal;
pub use leadership::IsrDecision;
pub use mirroring::MirrorEnd;
pub use offsets::{DeleteRecordsOutcome, OffsetQuery, timestamp};
pub use predecessor::Predecessor;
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
pub(crate) use mirroring::MirrorRole;
pub(crate) use settings::{KnownReplica, SnapshotSettings};
pub(crate) use state::{PartitionIdentity, Services};
pub(crate) use storage_state::StorageTaskSpec;
pub(crate) use tiering::ReplicaLog;
pub(crate) use wal::Wals;
