//! This broker's share coordinators, with one shard for each `__share_group_state` partition that
//! it leads.
//!
//! # Layout
//! - [`coordinators`]: share state requests, metadata changes and log pruning
//! - `shard`: the shard and its records
mod coordinators;
mod shard;

#[cfg(test)]
mod tests;

pub use coordinators::ShareCoordinators;
