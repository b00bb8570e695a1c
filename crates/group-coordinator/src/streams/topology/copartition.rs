//! Enforces co-partitioning: topics that tasks join must have the same partition count.

use std::collections::{BTreeMap, BTreeSet};

use ottla_wire::ErrorCode;
use ottla_wire::messages::streams_group_topology_value::{CopartitionGroup, Subtopology};

use super::partition_counts::{PartitionCounts, invalid, repartition_names};
use super::stored::Topology;
use crate::modern::GroupError;
use crate::streams::status::TopologyError;

/// Returns the topic names in each copartition group.
pub(super) fn copartition_groups(
    topology: &Topology,
) -> Result<Vec<BTreeSet<&str>>, TopologyError> {
    let groups = topology.subtopologies.iter().flat_map(|subtopology| {
        subtopology.copartition_groups.iter().map(move |group| names(subtopology, group))
    });
    groups.collect()
}

/// Resolves a copartition group's topics, which it lists by index into the subtopology.
fn names<'a>(
    subtopology: &'a Subtopology,
    group: &CopartitionGroup,
) -> Result<BTreeSet<&'a str>, TopologyError> {
    let to_index = |index: &i16| usize::try_from(*index).ok();
    let sources = group
        .source_topics
        .iter()
        .map(|index| Some(subtopology.source_topics.get(to_index(index)?)?.as_str()));
    let repartitioned = group.repartition_source_topics.iter().map(|index| {
        Some(subtopology.repartition_source_topics.get(to_index(index)?)?.name.as_str())
    });
    let names: Option<BTreeSet<&str>> = sources.chain(repartitioned).collect();
    names.ok_or_else(|| {
        let id = &subtopology.subtopology_id;
        let message =
            format!("A copartition group of subtopology {id} names a topic that it does not have.");
        // Kafka also fails in this case.
        TopologyError::Invalid(GroupError::new(ErrorCode::UnknownServerError, message))
    })
}

/// Returns the partition counts of the repartition topics in a copartition group.
pub(super) fn enforce(
    group: &BTreeSet<&str>,
    topology: &Topology,
    counts: &PartitionCounts<'_>,
) -> Result<BTreeMap<String, i32>, TopologyError> {
    if group.is_empty() {
        return Ok(BTreeMap::new());
    }
    let fixed = repartition_names(topology, true);
    let flexible = repartition_names(topology, false);
    let count = |topic: &&str| (topic.to_string(), counts.get(topic).unwrap_or(0));
    let is_repartitioned = |topic: &&&str| fixed.contains(**topic) || flexible.contains(**topic);
    let repartitioned: BTreeMap<String, i32> =
        group.iter().filter(is_repartitioned).map(count).collect();
    let others: BTreeMap<String, i32> =
        group.iter().filter(|topic| !is_repartitioned(topic)).map(count).collect();
    let partitions = if !others.is_empty() {
        common_count(others.values(), &others)?
    } else if !fixed.is_empty() {
        // Kafka compares all repartition topics with a fixed partition count, even those outside
        // the group.
        let numbers: Vec<i32> = fixed.iter().filter_map(|topic| counts.get(topic)).collect();
        common_count(numbers.iter(), &repartitioned)?
    } else {
        repartitioned.values().copied().max().unwrap_or(0)
    };
    if partitions == 0 {
        let names: Vec<&str> = group.iter().copied().collect();
        return Err(invalid(format!(
            "All topics in the copartition group had undefined partition number: [{}]",
            names.join(", ")
        )));
    }
    let differs =
        |(topic, own): &(&String, &i32)| fixed.contains(topic.as_str()) && **own != partitions;
    if let Some((topic, own)) = repartitioned.iter().find(differs) {
        return Err(TopologyError::incorrectly_partitioned(format!(
            "Number of partitions [{own}] of repartition topic [{topic}] doesn't match number of partitions \
             [{partitions}] of the source topic."
        )));
    }
    Ok(repartitioned.into_keys().map(|topic| (topic, partitions)).collect())
}

/// Returns the common partition count, or an error listing `topics` if the counts differ.
fn common_count<'a>(
    mut numbers: impl Iterator<Item = &'a i32>,
    topics: &BTreeMap<String, i32>,
) -> Result<i32, TopologyError> {
    let first = numbers.next().copied().unwrap_or(0);
    if numbers.all(|number| *number == first) {
        return Ok(first);
    }
    let topics: Vec<String> =
        topics.iter().map(|(topic, count)| format!("{topic}={count}")).collect();
    Err(TopologyError::incorrectly_partitioned(format!(
        "Following topics do not have the same number of partitions: [{{{}}}]",
        topics.join(", ")
    )))
}
