//! Manages committed group offsets.
mod commit;
mod committed;
mod delete;
mod expire;
mod fetch;
mod pending;
mod rate;
mod transactional;

pub(crate) use committed::{OffsetAndMetadata, Offsets};

#[cfg(test)]
mod tests;
