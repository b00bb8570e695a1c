//! Brokers: registration, heartbeats, fencing.
mod fence;
mod heartbeat;
mod register;
pub(crate) mod sessions;

#[cfg(test)]
mod tests;

pub use heartbeat::VOLUME_FULL_TAG;
