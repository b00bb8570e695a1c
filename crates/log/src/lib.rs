//! A partition's log, in Kafka's on-disk format.
//!
//! A [`Log`] is meant to be guarded by a mutex: appends and offset changes take `&mut`, and reads
//! take `&`. Slow work (validating records, reading a slice, syncing) is returned as a value that
//! the caller runs without the lock. Retention and truncation take the lock once per step
//! ([`LogSteps`]).
//!
//! # Layout
//! - [`log`]: appends, reads, rolling, truncation, recovery, retention and tiering
//! - [`append`]: validation of records before an append
//! - `segment`: one `.log` file and its indexes
//! - [`page_cache`]: reads that do not wait for the disk under a lock or on a runtime worker
//! - [`producers`]: state of idempotent and transactional producers
//! - [`epochs`]: the leader epoch cache
//! - [`directory`]: a log directory's lock, checkpoints and log loading
//! - [`checkpoint`]: Kafka's checkpoint file format
//! - `cleaner`: compaction
//!
//! Tests are in `log/tests`. `tests/golden/log` contains a log directory written by Apache Kafka.
#![cfg_attr(not(test), deny(clippy::disallowed_methods, clippy::disallowed_types))]

pub mod append;
pub mod checkpoint;
pub mod cleaner;
pub mod config;
pub mod directory;
pub mod epochs;
pub mod error;
#[cfg(test)]
mod fixture;
pub mod log;
mod names;
pub mod page_cache;
pub mod producers;
mod segment;

pub use append::{AppendOrigin, AppendPolicy, AppendRejection, RecordError, ValidatedBatches};
pub use cleaner::{CleanerMemory, CleanerStats, Clearance, Compaction, DirtyStats, IoThrottle};
pub use config::{BrokerCompression, CleanupPolicy, Durability, LogConfig};
pub use directory::{
    Checkpoint, DirectoryListing, FutureLog, Inventory, LoadOptions, LoadedLogs, LogContents,
    LogDirectory, OffsetsByPartition, PendingWork, can_move,
};
pub use epochs::{EpochEnd, EpochStart};
pub use error::{AppendError, Error, ReadError, Result};
pub use log::{
    AbortedTransaction, AppendInfo, ClosedSegment, EmptiedMarker, FileSlice, FlushedTo, Isolation,
    LeaderAppendOptions, Log, LogLock, LogRead, LogSteps, Offsets, OpenLogOptions, PendingFlush,
    ProducersAt, RECOVERY_MARKER_FILE, REPLAY_MARKER_FILE, ReadOptions, RecoveryProgress,
    RemotePart, RollSyncSpeed, SegmentIndexes, SegmentSummary, SetAside, SliceBatch, SliceBatches,
    TableHold, TablePosition, TieringConfig, TimestampOffset, TimestampSearch, TimestampTarget,
    UnopenedLog,
};
pub use names::parse_directory_name;
pub use ottla_wal::{CommitOutcome, DurablePosition, Replay, Wal, WalSize, WalStats};
pub use ottla_wire::records::TimestampType;
pub use ottla_world::DescriptorCache;
pub use producers::ActiveProducer;
pub use producers::reset::producer_reset;
pub use producers::verification::{Verification, VerificationGuard, VerificationRequest};
