//! The `sticky` assignor. Each task goes to its previous owner or to a member that has its state,
//! as long as the assignment stays balanced.
//!
//! Ties are broken by the ordering of Java's `HashMap` and `PriorityQueue`, so an Apache Kafka
//! broker that takes over the group computes the same assignment.
mod assign;
mod process;
mod quota;

#[cfg(test)]
mod tests;

pub(in crate::streams) use assign::{GroupSpec, MemberSpec, SubtopologySpec, assign};
