//! The replicas of a node, on its log directories.
//!
//! The metadata alone decides which replicas there are; [`ReplicaManager`] follows it. A [`Partition`]
//! appends and reads records, and knows nothing of requests and connections.
//!
//! # Layout
//! - [`partition`]: one partition: its log, its leadership, the progress of its replicas
//! - [`replica_manager`]: all partitions of this node: creation, deletion, failed directories, moves between them
//! - [`fetch_session`]: incremental fetch sessions (KIP-227)
//! - [`fetchers`]: copy the records of partitions that other brokers lead
//! - [`cluster`]: the other brokers as partitions see them; `handovers`: leaderships that have just come
//! - `remote`: tiered storage: copies segments to an object store, and reads them
//! - `log_store`: snapshots of partitions in that store, and the journal of diskless topics
//! - `throttles`: limits on what brokers copy from each other
//! - [`waiters`]: long polls and `acks=all`, woken by appends
//! - [`cleaner`]: compacts logs
//! - `fixture`: partitions on a disk in memory, for tests

mod cleaner;
mod cluster;
pub mod fetch_session;
mod fetchers;
mod handovers;
mod jobs;
mod log_store;
mod partition;
mod remote;
mod replica_manager;
mod throttles;
mod waiters;

#[cfg(any(test, feature = "fixture"))]
pub mod fixture;

pub use cleaner::{Cleaner, Report};
pub use fetchers::{BrokerConnections, BrokerListener, ConnectionFailure, FetcherConfig};
pub use log_store::{LogStoreCounts, LogStoreParts, LogStoreReport, StoredTopicReport};
pub use partition::{
    Append, AppendFailure, Counters, Counts, Deletion, Fetch, Fetched, FutureUsage, InSyncDecision,
    InSyncProposal, OffsetQuery, Partition, PartitionRequest, ReadableFollower, SettingsSource,
    Tier, TopicSettings, Traffic, Usage, timestamp,
};
pub use remote::{RemoteCounts, RemotePartitionReport, RemoteReport, RemoteStorageParts};
pub use replica_manager::{
    Copiers, DirectoryNews, DirectorySettings, Environment, LoadError, LoadingProgress,
    OpenDirectory, Placement, ReplicaManager, ReplicaManagerParts, TopicReplicas,
    assignment_request,
};
pub use waiters::{Registration, Until, Waiter, Waiters};
