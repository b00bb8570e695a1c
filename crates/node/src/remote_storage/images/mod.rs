//! Images of the cluster metadata in object storage, from which a lost cluster can be restored.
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
