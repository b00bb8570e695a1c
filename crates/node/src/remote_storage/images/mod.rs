//! Images of the cluster's metadata in the store, from which a lost cluster is restored.
//!
//! They also say whose store it is. A node writes snapshots and journals only once it has seen that the images are of
//! its own history: a node that was formatted anew would take those of a lost cluster for leftovers.
//!
//! # Layout
//! - `stored`: names and contents of the objects
//! - `history`: the relation of a stored image to a node's metadata
//! - `ownership`: the check of it at a start; `guarded`: a store that waits for this check
//! - `writer`: the active controller's uploads; `new_partitions`: those that a new diskless partition waits for
//! - `running`: the check and the uploads as a task of the node
mod guarded;
mod history;
mod new_partitions;
mod ownership;
mod running;
mod stored;
mod writer;

pub(super) use history::RESTORE_GAP;
pub(crate) use running::Images;
pub(super) use stored::{SNAPSHOTS, SnapshotObject, StoredImage};
