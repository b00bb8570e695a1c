//! The topology that a streams group runs: its subtopologies and their topics.
mod configured;
mod copartition;
mod partition_counts;
mod stored;

#[cfg(test)]
mod tests;

pub(in crate::streams) use configured::{ConfiguredTopology, configure};
pub(in crate::streams) use stored::{Topology, topology_record};
