//! Server-side assignors (KIP-848). The same input always gives the same result, regardless of the
//! order in which members joined. Performs no I/O.
//!
//! # Layout
//! - `group_spec`: the input to the assignors
//! - `uniform`: balanced, sticky assignment for members with the same subscription
//! - `mixed`: balanced, sticky assignment for members with different subscriptions
//! - `range`: assigns each member a range of partitions from each topic
//! - [`simple`]: the share group assignor
mod group_spec;
mod mixed;
mod range;
pub(crate) mod simple;
mod uniform;

#[cfg(test)]
mod tests;

pub use group_spec::Assignor;
pub(crate) use group_spec::{GroupSpec, Subscriber};
