//! This broker's group coordinators, with one shard for each `__consumer_offsets` partition that it
//! leads.
//!
//! # Layout
//! - [`coordinators`]: operations specific to groups
//! - `shard`: the shard and its records
//! - [`snapshot`]: groups and offsets for metrics
mod coordinators;
mod shard;
mod snapshot;

#[cfg(test)]
mod tests;

pub use coordinators::GroupCoordinators;
pub use snapshot::{GroupsSnapshot, OffsetSnapshot, consumer_lag};
