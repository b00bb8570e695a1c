//! Share groups (KIP-932), in which several members can consume from the same partition.
//!
//! Partitions are not owned exclusively, so there is no revocation step and a member moves directly
//! to its target assignment. A partition is assigned only after its share state is initialized. The
//! share coordinators store that state: a decision returns the request to send to them, and the
//! broker reports the result back.
mod describe;
mod heartbeat;
mod leave;
mod mirrored;
mod offsets;
mod partitions;
mod state;
mod target_assignment;

#[cfg(test)]
mod tests;

pub(crate) use heartbeat::validate_heartbeat;
pub use partitions::INITIALIZATION_TIME_MIN;
pub use state::ShareGroupState;
pub(crate) use state::{Share, ShareGroup};
