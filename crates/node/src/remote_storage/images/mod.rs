//! Images of the cluster metadata in object storage, from which a lost cluster can be restored.
//!
//! # Layout
//! - `stored`: object names and contents
//! - `writer`: the active controller's uploads
//! - `new_partitions`: the upload that a new diskless partition waits for
//! - `heartbeat`: the object that tells a restore that the cluster is still running
//! - `running`: the background task that performs the uploads
mod heartbeat;
mod new_partitions;
mod running;
mod stored;
mod writer;

pub(super) use heartbeat::running_controller;
pub(super) use new_partitions::NewPartitions;
pub(super) use running::Images;
pub(super) use stored::{
    IMAGES, RESTORE_GAP, SNAPSHOTS, SnapshotObject, StoredImage, is_held_by_successor,
};
