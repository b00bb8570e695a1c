//! Computes the partition counts of internal topics.
//!
//! A repartition topic uses the count specified in the topology, or else the largest count among
//! the source topics of the subtopology that writes to it. Co-partitioning can change that count. A
//! changelog topic has one partition per task.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::ErrorCode;
use ottla_wire::messages::streams_group_topology_value::Subtopology;

use super::copartition::{copartition_groups, enforce};
use super::stored::{Topology, sources};
use crate::group::Metadata;
use crate::modern::GroupError;
use crate::streams::status::TopologyError;

/// The partition count of an existing repartition topic for which the topology specifies none.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum ExistingCount {
    /// It must be the count that the topic would be created with, as in Kafka.
    Derived,
    /// The topic keeps its count, unless co-partitioning requires another.
    Kept,
}

/// The partition counts of existing topics and internal topics.
pub(super) struct PartitionCounts<'a> {
    metadata: &'a Metadata,
    decided: BTreeMap<String, i32>,
}

impl<'a> PartitionCounts<'a> {
    /// Computes the partition counts of all internal topics.
    pub(super) fn decide(
        topology: &Topology,
        metadata: &'a Metadata,
        existing: ExistingCount,
    ) -> Result<Self, TopologyError> {
        let groups = copartition_groups(topology)?;
        let mut counts = Self { metadata, decided: BTreeMap::new() };
        counts.decided = counts.repartition_topics(topology, existing)?;
        for group in groups {
            let enforced = enforce(&group, topology, &counts)?;
            counts.decided.extend(enforced);
        }
        for subtopology in &topology.subtopologies {
            let tasks = counts.tasks_of(subtopology)?;
            let changelogs = subtopology.state_changelog_topics.iter();
            counts.decided.extend(changelogs.map(|topic| (topic.name.clone(), tasks)));
        }
        Ok(counts)
    }

    /// Returns a topic's actual partition count, or the computed count if the topic does not exist.
    pub(super) fn get(&self, topic: &str) -> Option<i32> {
        self.metadata.partition_count_of(topic).or_else(|| self.decided.get(topic).copied())
    }

    /// Returns an internal topic's computed partition count.
    pub(super) fn decided(&self, topic: &str) -> Option<i32> {
        self.decided.get(topic).copied()
    }

    /// Returns the number of tasks, which is the largest partition count among the subtopology's
    /// source topics.
    pub(super) fn tasks_of(&self, subtopology: &Subtopology) -> Result<i32, TopologyError> {
        let largest = sources(subtopology).filter_map(|topic| self.get(topic)).max();
        largest.ok_or_else(|| {
            let id = &subtopology.subtopology_id;
            invalid(format!("No source topics found for subtopology {id}"))
        })
    }

    fn repartition_topics(
        &self,
        topology: &Topology,
        existing: ExistingCount,
    ) -> Result<BTreeMap<String, i32>, TopologyError> {
        let mut counts = BTreeMap::new();
        for topic in topology.repartition_topics() {
            let count = match topic.partitions {
                0 if existing == ExistingCount::Kept => {
                    self.metadata.partition_count_of(&topic.name)
                }
                0 => None,
                provided => Some(provided),
            };
            counts.extend(count.map(|count| (topic.name.clone(), count)));
        }
        // Iterate, because a subtopology may itself read repartition topics whose counts must be
        // computed first.
        loop {
            let mut has_progressed = false;
            let mut is_complete = true;
            for subtopology in &topology.subtopologies {
                for sink in &subtopology.repartition_sink_topics {
                    if counts.contains_key(sink) {
                        continue;
                    }
                    match self.largest_known(subtopology, &counts) {
                        Some(count) => {
                            counts.insert(sink.clone(), count);
                            has_progressed = true;
                        }
                        None => is_complete = false,
                    }
                }
            }
            if is_complete {
                break;
            }
            if !has_progressed {
                return Err(invalid(
                    "Failed to compute number of partitions for all repartition topics. There may be loops in the \
                     topology that cannot be resolved.",
                ));
            }
        }
        if topology.repartition_topics().any(|topic| !counts.contains_key(&topic.name)) {
            return Err(invalid(
                "Failed to compute number of partitions for all repartition topics, because a repartition source \
                 topic is never used as a sink topic.",
            ));
        }
        Ok(counts)
    }

    fn largest_known(
        &self,
        subtopology: &Subtopology,
        counts: &BTreeMap<String, i32>,
    ) -> Option<i32> {
        let repartitioned = subtopology
            .repartition_source_topics
            .iter()
            .filter_map(|topic| counts.get(&topic.name).copied());
        let topics = subtopology.source_topics.iter();
        repartitioned
            .chain(topics.filter_map(|topic| self.metadata.partition_count_of(topic)))
            .max()
    }
}

/// Returns the error for a topology that is invalid regardless of which topics exist.
pub(super) fn invalid(message: impl Into<String>) -> TopologyError {
    TopologyError::Invalid(GroupError::new(ErrorCode::StreamsInvalidTopology, message))
}

/// Returns the repartition topics that have a fixed partition count or, if `is_fixed` is false,
/// those that do not.
pub(super) fn repartition_names(topology: &Topology, is_fixed: bool) -> BTreeSet<&str> {
    let topics = topology.repartition_topics().filter(|topic| (topic.partitions != 0) == is_fixed);
    topics.map(|topic| topic.name.as_str()).collect()
}
