//! Durability of a log's records and files.
mod flush;
mod prefix_guarantee;
mod recovery_marker;
mod replay_marker;
mod unsynced_segments;
mod wal;

pub(super) use flush::UnsyncedChanges;
pub use flush::{FlushedTo, PendingFlush};
pub(super) use prefix_guarantee::RollSync;
pub use prefix_guarantee::RollSyncSpeed;
pub use recovery_marker::RECOVERY_MARKER_FILE;
pub(super) use recovery_marker::{RecoveryMarker, set_marker as create_recovery_marker};
pub use replay_marker::REPLAY_MARKER_FILE;
pub(super) use wal::WalState;
