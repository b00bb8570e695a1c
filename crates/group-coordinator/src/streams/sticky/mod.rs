//! The `sticky` assignor. Each task goes to its previous owner or to a member that has its state,
//! as long as the assignment stays balanced.
//!
//! Ties are broken by the ordering of Java's `HashMap` and `PriorityQueue`, so an Apache Kafka
//! broker that takes over the group computes the same assignment.
//!
//! # Layout
//! - `assign`: the algorithm, which places active tasks first
//! - `process`: the load of members that share a process and its local state
//! - `quota`: a member's fair share of tasks
mod assign;
mod process;
mod quota;

#[cfg(test)]
mod tests;

pub(in crate::streams) use assign::{GroupSpec, MemberSpec, SubtopologySpec, assign};
