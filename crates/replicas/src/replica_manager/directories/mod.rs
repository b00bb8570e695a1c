//! Manages a node's log directories.
mod assignments;
mod failure;
mod full;
mod lost;
mod placement;
mod queries;
mod stalls;
mod states;

pub use assignments::assignment_request;
pub use placement::{DirectorySettings, Placement};
pub use stalls::StallDetector;
pub use states::DirectoryEvent;

pub(in crate::replica_manager) use assignments::Assignments;
pub(in crate::replica_manager) use placement::RequestedDirectories;
pub(crate) use states::{DirectorySlot, DirectoryStates};
