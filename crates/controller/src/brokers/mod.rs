//! Brokers: registration, heartbeats, fencing.
mod fence;
mod heartbeat;
mod register;
pub(crate) mod sessions;

#[cfg(test)]
mod tests;

pub use heartbeat::{LEADERSHIP_OFFSET_TAG, STALL_TAG, VOLUME_FULL_TAG};
