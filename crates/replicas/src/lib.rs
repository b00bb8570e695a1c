//! The replicas that a broker hosts in its log directories.
//!
//! The cluster metadata determines which replicas exist, and [`ReplicaManager`] reconciles the
//! local state with it. A [`Partition`] appends and reads records and knows nothing about requests
//! or connections.
//!
//! # Layout
//! - [`partition`]: one partition's log, leadership and replica progress
//! - [`replica_manager`]: partition creation and deletion, directory failures, and moves between
//!   directories
//! - [`fetch_session`]: incremental fetch sessions (KIP-227)
//! - [`fetchers`]: replication from other brokers
//! - [`cluster`]: broker-wide state that partitions share
//! - `handovers`: shorter fetch waits after a leader change
//! - `lease`: the last contact with a controller, without which leaders may stand down
//! - `remote`: tiered storage, which copies segments to object storage and reads them back
//! - `object_storage`: partition snapshots in object storage, and the journal of diskless topics
//! - `throttles`: replication quotas
//! - [`waiters`]: wakes long polls and `acks=all` requests
//! - `watches`: tells fetch sessions and fetchers which quiet partitions have changed
//! - [`woken_fetch`]: keeps a hung append from stranding a fetch
//! - [`cleaner`]: log compaction
//! - `fixture`: test fixtures on an in-memory disk
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

mod cleaner;
mod cluster;
pub mod fetch_session;
mod fetchers;
mod handovers;
mod jobs;
mod lease;
mod object_storage;
mod partition;
mod remote;
mod replica_manager;
mod throttles;
mod waiters;
mod watches;
pub mod woken_fetch;

#[cfg(any(test, feature = "fixture"))]
pub mod fixture;

pub use cleaner::{Cleaner, CleanerReport};
pub use fetchers::{BrokerConnectionError, BrokerConnections, BrokerListener, FetcherConfig};
pub use object_storage::{LogStoreCounts, LogStoreParts, LogStoreReport, StoredTopicReport};
pub use partition::{
    AppendOptions, Counters, Counts, DeleteRecordsOutcome, Fetch, FetchResult, FutureUsage,
    IsrDecision, IsrProposal, LogUsage, MirrorEnd, OffsetQuery, Partition, PartitionAppendError,
    PartitionRequest, Predecessor, ReadableFollower, ReplicaRole, ReplicaStatus, SettingsSource,
    Tier, TopicSettings, Traffic, timestamp,
};
pub use remote::{RemoteCounts, RemotePartitionReport, RemoteReport, RemoteStorageParts};
pub use replica_manager::{
    Copiers, DirectoryEvent, DirectorySettings, Environment, LoadError, LoadingProgress,
    OpenDirectory, Placement, ReplicaManager, ReplicaManagerParts, StallDetector, TopicReplicas,
    assignment_request,
};
pub use waiters::{Registration, Waiter, Waiters, WakeCondition};
pub use watches::Version;
