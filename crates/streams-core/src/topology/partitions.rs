//! Derives the partition counts of internal topics and the resulting tasks.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::{SubtopologyTopics, compile_pattern};
use crate::error::{Error, ErrorKind, Result};
use crate::task::TaskId;

/// Partition counts by topic.
pub type PartitionCounts = BTreeMap<Arc<str>, i32>;

/// A repartition or changelog topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InternalTopic {
    /// Full topic name, including the application ID prefix.
    pub name: Arc<str>,
    /// Number of partitions.
    pub partitions: i32,
    /// Topic configuration to create the topic with.
    pub configs: BTreeMap<String, String>,
}

/// A task's partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskPartitions {
    /// The input partitions.
    pub sources: BTreeSet<(Arc<str>, i32)>,
    /// Changelog partitions by store.
    pub changelogs: BTreeMap<Arc<str>, (Arc<str>, i32)>,
}

/// An application's tasks and internal topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TaskPlan {
    /// Repartition topics and changelogs.
    pub internal_topics: Vec<InternalTopic>,
    /// All tasks.
    pub tasks: BTreeMap<TaskId, TaskPartitions>,
}

impl TaskPlan {
    /// Computes the plan from the partition counts of the existing topics. Fails if a source topic
    /// is missing or copartitioned topics have different counts.
    ///
    /// An existing repartition topic keeps its count unless it is joined with a source topic, so
    /// the state behind it stays valid when a source topic gains partitions.
    pub fn new(subtopologies: &[SubtopologyTopics], existing: &PartitionCounts) -> Result<Self> {
        let subtopologies = with_patterns(subtopologies, existing)?;
        let counts = resolve_partition_counts(&subtopologies, existing)?;
        let mut plan = Self::default();
        for subtopology in &subtopologies {
            let partitions = |topic| counts.get(topic).copied().unwrap_or(0);
            for topic in subtopology.repartitions.keys() {
                plan.internal_topics.push(InternalTopic {
                    name: topic.clone(),
                    partitions: partitions(topic),
                    configs: repartition_configs(),
                });
            }
            let tasks = subtopology.sources.iter().map(partitions).max().unwrap_or(0);
            for changelog in &subtopology.changelogs {
                if let Some(configs) = changelog.configs.clone() {
                    let name = changelog.topic.clone();
                    plan.internal_topics.push(InternalTopic { name, partitions: tasks, configs });
                }
            }
            for partition in 0..tasks {
                let sources =
                    subtopology.sources.iter().filter(|topic| partition < partitions(topic));
                let changelogs = subtopology.changelogs.iter().map(|changelog| {
                    (changelog.store.clone(), (changelog.topic.clone(), partition))
                });
                let task = TaskPartitions {
                    sources: sources.map(|topic| (topic.clone(), partition)).collect(),
                    changelogs: changelogs.collect(),
                };
                plan.tasks.insert(TaskId::new(subtopology.id, partition), task);
            }
        }
        Ok(plan)
    }

    /// Returns the task that reads a partition, if any.
    pub fn task_of(&self, topic: &str, partition: i32) -> Option<TaskId> {
        let reads = |task: &TaskPartitions| {
            task.sources.iter().any(|(read, index)| **read == *topic && *index == partition)
        };
        self.tasks.iter().find(|(_, task)| reads(task)).map(|(id, _)| *id)
    }
}

/// Returns the default configuration for repartition topics.
pub(super) fn repartition_configs() -> BTreeMap<String, String> {
    let configs = [
        ("cleanup.policy", "delete"),
        ("message.timestamp.type", "CreateTime"),
        ("retention.ms", "-1"),
        ("segment.bytes", "52428800"),
    ];
    configs.map(|(key, value)| (key.to_owned(), value.to_owned())).into()
}

/// Returns the subtopologies with their patterns resolved to topics.
fn with_patterns(
    subtopologies: &[SubtopologyTopics],
    existing: &PartitionCounts,
) -> Result<Vec<SubtopologyTopics>> {
    let mut found = subtopologies.to_vec();
    for subtopology in &mut found {
        for pattern in &subtopology.patterns {
            let pattern = compile_pattern(pattern)?;
            let topics = existing.keys().filter(|topic| pattern.is_match(topic));
            subtopology.sources.extend(topics.cloned());
        }
    }
    Ok(found)
}

/// Returns the partition counts of all source topics. New repartition topics derive their counts
/// from upstream topics.
fn resolve_partition_counts(
    subtopologies: &[SubtopologyTopics],
    existing: &PartitionCounts,
) -> Result<PartitionCounts> {
    let repartitions: BTreeMap<_, _> =
        subtopologies.iter().flat_map(|subtopology| subtopology.repartitions.clone()).collect();
    let mut counts = PartitionCounts::new();
    let mut missing = BTreeSet::new();
    for topic in subtopologies.iter().flat_map(|subtopology| &subtopology.sources) {
        let partitions = match repartitions.get(topic) {
            Some(explicit) => explicit.or_else(|| existing.get(topic).copied()),
            None => {
                let partitions = existing.get(topic).copied();
                missing.extend(partitions.is_none().then(|| topic.clone()));
                partitions
            }
        };
        counts.extend(partitions.map(|partitions| (topic.clone(), partitions)));
    }
    if !missing.is_empty() {
        let missing: Vec<&str> = missing.iter().map(|topic| &**topic).collect();
        let message = format!("Missing source topics: [{}]", missing.join(", "));
        return Err(Error::new(ErrorKind::MissingSourceTopic, message));
    }
    let topics = subtopologies.iter().flat_map(|subtopology| subtopology.repartitions.keys());
    let mut unresolved: Vec<_> =
        topics.filter(|topic| !counts.contains_key(*topic)).cloned().collect();
    while !unresolved.is_empty() {
        let before = unresolved.len();
        unresolved.retain(|topic| match upstream_partition_count(topic, subtopologies, &counts) {
            Some(partitions) => {
                counts.insert(topic.clone(), partitions);
                false
            }
            None => true,
        });
        if unresolved.len() == before {
            return Err(Error::new(
                ErrorKind::TaskAssignment,
                "Failed to compute number of partitions for all repartition topics, make sure all user input topics \
                 are created and all Pattern subscriptions match at least one topic in the cluster",
            ));
        }
    }
    for group in merged_groups(subtopologies) {
        copartition(&group, &repartitions, existing, &mut counts)?;
    }
    Ok(counts)
}

/// Merges the co-partitioned groups that share a topic. Otherwise a later group could change a
/// repartition topic's partition count after an earlier group has fixed it.
fn merged_groups(subtopologies: &[SubtopologyTopics]) -> Vec<BTreeSet<Arc<str>>> {
    let mut merged: Vec<BTreeSet<Arc<str>>> = Vec::new();
    for group in subtopologies.iter().flat_map(|subtopology| &subtopology.copartitioned) {
        let (mut others, overlapping): (Vec<_>, Vec<_>) =
            merged.into_iter().partition(|other| other.is_disjoint(group));
        others.push(overlapping.into_iter().flatten().chain(group.iter().cloned()).collect());
        merged = others;
    }
    merged
}

/// Returns the highest known partition count among the topics upstream of a repartition topic.
/// Unknown counts are skipped because subtopologies can form a cycle, as in a foreign-key join.
fn upstream_partition_count(
    topic: &Arc<str>,
    subtopologies: &[SubtopologyTopics],
    counts: &PartitionCounts,
) -> Option<i32> {
    let writers = subtopologies.iter().filter(|subtopology| subtopology.sinks.contains(topic));
    let read = writers.flat_map(|writer| &writer.sources);
    read.filter_map(|topic| counts.get(topic).copied()).max()
}

/// Gives the repartition topics in a copartition group the same partition count as the group's
/// other topics.
fn copartition(
    group: &BTreeSet<Arc<str>>,
    repartitions: &BTreeMap<Arc<str>, Option<i32>>,
    existing: &PartitionCounts,
    counts: &mut PartitionCounts,
) -> Result<()> {
    let counted = |predicate: &dyn Fn(&Arc<str>) -> bool| -> BTreeMap<Arc<str>, i32> {
        let topics = group.iter().filter(|topic| predicate(topic));
        topics.filter_map(|topic| Some((topic.clone(), *counts.get(topic)?))).collect()
    };
    let explicit = |topic: &Arc<str>| repartitions.get(topic).copied().flatten().is_some();
    let mut deciding = counted(&|topic| !repartitions.contains_key(topic));
    if deciding.is_empty() {
        deciding = counted(&explicit);
    }
    let partitions = match deciding.values().next() {
        Some(first) if deciding.values().any(|partitions| partitions != first) => {
            let topics: Vec<_> = deciding
                .iter()
                .map(|(topic, partitions)| format!("{topic}={partitions}"))
                .collect();
            return Err(Error::topology(format!(
                "Following topics do not have the same number of partitions: [{{{}}}]",
                topics.join(", ")
            )));
        }
        Some(first) => *first,
        None => {
            let kept = counted(&|topic| existing.contains_key(topic)).into_values().max();
            kept.or_else(|| counted(&|_| true).into_values().max()).unwrap_or(0)
        }
    };
    for topic in group.iter().filter(|topic| repartitions.contains_key(*topic)) {
        if let (true, Some(own)) =
            (explicit(topic), counts.get(topic).filter(|own| **own != partitions))
        {
            return Err(Error::topology(format!(
                "Number of partitions [{own}] of repartition topic [{topic}] doesn't match number of partitions \
                 [{partitions}] of the source topic."
            )));
        }
        counts.insert(topic.clone(), partitions);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(topics: &[&str]) -> BTreeSet<Arc<str>> {
        topics.iter().map(|topic| Arc::from(*topic)).collect()
    }

    fn counts(topics: &[(&str, i32)]) -> PartitionCounts {
        topics.iter().map(|(topic, partitions)| (Arc::from(*topic), *partitions)).collect()
    }

    /// Returns a topology that reads `in`, repartitions through `again` and writes to a store.
    fn two_stages() -> Vec<SubtopologyTopics> {
        let changelog = super::super::Changelog {
            store: "counts".into(),
            topic: "counts-changelog".into(),
            configs: Some(BTreeMap::new()),
        };
        vec![
            SubtopologyTopics {
                sources: names(&["in"]),
                sinks: names(&["again"]),
                ..SubtopologyTopics::default()
            },
            SubtopologyTopics {
                id: 1,
                sources: names(&["again"]),
                repartitions: BTreeMap::from([("again".into(), None)]),
                changelogs: vec![changelog],
                ..SubtopologyTopics::default()
            },
        ]
    }

    #[test]
    fn repartition_topics_and_changelogs_follow_the_input() {
        let plan = TaskPlan::new(&two_stages(), &counts(&[("in", 3)])).expect("planned");
        let created: Vec<_> =
            plan.internal_topics.iter().map(|topic| (&*topic.name, topic.partitions)).collect();
        assert_eq!(created, [("again", 3), ("counts-changelog", 3)]);
        assert_eq!(plan.tasks.len(), 6);
        assert_eq!(plan.task_of("again", 2), Some(TaskId::new(1, 2)));
    }

    #[test]
    fn existing_repartition_topics_keep_their_count_when_the_input_grows() {
        let plan =
            TaskPlan::new(&two_stages(), &counts(&[("in", 5), ("again", 3)])).expect("planned");
        assert!(plan.internal_topics.iter().all(|topic| topic.partitions == 3), "{plan:?}");
        assert_eq!(plan.task_of("in", 4), Some(TaskId::new(0, 4)));
    }

    #[test]
    fn missing_source_topics_are_named() {
        let error =
            TaskPlan::new(&two_stages(), &counts(&[])).expect_err("the source topic is missing");
        assert_eq!(error.kind(), ErrorKind::MissingSourceTopic);
        assert!(error.message().contains("in"), "{error}");
    }

    #[test]
    fn joined_topics_need_the_same_number_of_partitions() {
        let mut join = SubtopologyTopics {
            sources: names(&["a", "b"]),
            copartitioned: vec![names(&["a", "b"])],
            ..SubtopologyTopics::default()
        };
        let error = TaskPlan::new(&[join.clone()], &counts(&[("a", 2), ("b", 3)]))
            .expect_err("the partition counts differ");
        assert_eq!(
            error.message(),
            "Following topics do not have the same number of partitions: [{a=2, b=3}]"
        );
        join.repartitions = BTreeMap::from([("b".into(), Some(3))]);
        let error = TaskPlan::new(&[join.clone()], &counts(&[("a", 2)]))
            .expect_err("the partition counts differ");
        assert!(error.message().starts_with("Number of partitions [3] of repartition topic [b]"));
    }

    #[test]
    fn subtopologies_can_read_each_others_topics() {
        let reading = |id, sources: &[&str], sink| SubtopologyTopics {
            id,
            sources: names(sources),
            repartitions: BTreeMap::from([(sources[0].into(), None)]),
            sinks: names(&[sink]),
            ..SubtopologyTopics::default()
        };
        let requester = reading(0, &["answers", "in"], "asked");
        let responder = reading(1, &["asked"], "answers");
        let join = [requester, responder.clone()];
        let plan = TaskPlan::new(&join, &counts(&[("in", 4)])).expect("planned");
        assert!(plan.internal_topics.iter().all(|topic| topic.partitions == 4), "{plan:?}");
        let cycle = [reading(0, &["answers"], "asked"), responder];
        let unknown = TaskPlan::new(&cycle, &counts(&[])).expect_err("a cycle");
        assert_eq!(unknown.kind(), ErrorKind::TaskAssignment);
    }
}
