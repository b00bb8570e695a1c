//! Images of the cluster's metadata in the store, from which a lost cluster is restored.
//!
//! # Layout
//! - `stored`: names and contents of the objects
//! - `writer`: the active controller's uploads; `new_partitions`: those that a new diskless partition waits for
//! - `heartbeat`: the object that tells a restore that the cluster is still running
//! - `running`: the uploads as a task of the node
mod heartbeat;
mod new_partitions;
mod running;
mod stored;
mod writer;

pub(super) use heartbeat::running_controller;
pub(super) use new_partitions::NewPartitions;
pub(super) use running::Images;
pub(super) use stored::{IMAGES, RESTORE_GAP, SNAPSHOTS, SnapshotObject, StoredImage};
