//! The topology that a streams group runs: its subtopologies and their topics.
//!
//! # Layout
//! - `stored`: the topology as sent by the first member
//! - `configured`: its tasks and internal topics, derived from the topics in the cluster
//! - `partition_counts`: the partition counts of internal topics
//! - `copartition`: topics that must have the same partition count
mod configured;
mod copartition;
mod partition_counts;
mod stored;

#[cfg(test)]
mod tests;

pub(in crate::streams) use configured::{ConfiguredTopology, configure};
pub(in crate::streams) use stored::{Topology, topology_record};
