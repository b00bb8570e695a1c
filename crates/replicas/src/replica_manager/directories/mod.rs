//! Manages a node's log directories.
//!
//! # Layout
//! - [`states`]: whether each directory is online or cordoned, and its number of logs
//! - `queries`: accessors for paths, IDs and states
//! - `failure`: takes a failed directory's partitions offline
//! - `full`: frees space in full directories, and takes their replicas out of the ISR
//! - [`placement`]: chooses the directory for a new log
//! - [`assignments`]: reports replicas' directories to the controller
//! - `lost`: replicas whose log has been lost
mod assignments;
mod failure;
mod full;
mod lost;
mod placement;
mod queries;
mod states;

pub use assignments::assignment_request;
pub use placement::{DirectorySettings, Placement};
pub use states::DirectoryEvent;

pub(in crate::replica_manager) use assignments::Assignments;
pub(in crate::replica_manager) use placement::RequestedDirectories;
pub(crate) use states::{DirectorySlot, DirectoryStates};
