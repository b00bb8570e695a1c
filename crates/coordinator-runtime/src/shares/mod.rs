//! This broker's share coordinators, with one shard for each `__share_group_state` partition that
//! it leads.
mod coordinators;
mod shard;

#[cfg(test)]
mod tests;

pub use coordinators::ShareCoordinators;
