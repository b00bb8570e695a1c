//! This broker's group coordinators, with one shard for each `__consumer_offsets` partition that it
//! leads.
mod coordinators;
mod shard;
mod snapshot;

#[cfg(test)]
mod tests;

pub use coordinators::GroupCoordinators;
pub use snapshot::{GroupsSnapshot, OffsetSnapshot, consumer_lag};
