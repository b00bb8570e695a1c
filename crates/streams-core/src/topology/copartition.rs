//! Copartition groups, in the form that Kafka Streams sends to the streams group coordinator.
//!
//! The coordinator compares members' topologies as ordered lists, and Kafka Streams builds those
//! lists from hash sets. This module therefore reproduces the iteration order of Java's `HashSet`.

use std::collections::{BTreeMap, HashSet};
use std::sync::Arc;

use ottla_java::order::{
    HashCode, TABLE_MIN, sort_as_copied_hash_set, sort_as_hash_map, sort_as_sized_hash_map,
};

use super::{NodeKind, SourceSpec, Topology};
use crate::config::StreamsConfig;
use crate::dsl::TopicSelection;

impl Topology {
    /// Returns the groups of topics that must have the same partition count. Joins that share a
    /// topic form one group.
    pub fn copartition_groups(&self, config: &StreamsConfig) -> Vec<Vec<Arc<str>>> {
        merged(self.copartitioned.iter().map(|sources| self.topics_read_by(sources, config)))
    }

    fn topics_read_by(&self, sources: &HashSet<String>, config: &StreamsConfig) -> Vec<Arc<str>> {
        let mut sources: Vec<&str> = sources.iter().map(String::as_str).collect();
        sources.sort_unstable();
        sort_as_copied_hash_set(&mut sources, |name| *name);
        let nodes = sources.into_iter().filter_map(|name| self.node(name));
        let topics = nodes.flat_map(|node| match &node.kind {
            NodeKind::Source(SourceSpec { topics: TopicSelection::Topics(topics), .. }) => {
                &topics[..]
            }
            _ => &[],
        });
        topics.map(|topic| self.full_topic_name(topic, config)).collect()
    }
}

/// Adds each join's topics to the first group that contains any of them. As in Kafka Streams, a
/// join that connects two groups does not merge them.
fn merged(joins: impl Iterator<Item = Vec<Arc<str>>>) -> Vec<Vec<Arc<str>>> {
    let mut groups: Vec<Vec<Arc<str>>> = Vec::new();
    // Topics in the order of their first join, and each topic's latest group.
    let mut topics: Vec<Arc<str>> = Vec::new();
    let mut indexes: BTreeMap<Arc<str>, usize> = BTreeMap::new();
    for join in joins {
        let mut joined = Vec::new();
        add(&mut joined, join);
        let index =
            joined.iter().find_map(|topic| indexes.get(topic).copied()).unwrap_or_else(|| {
                groups.push(Vec::new());
                groups.len() - 1
            });
        for topic in &joined {
            if indexes.insert(Arc::clone(topic), index).is_none() {
                topics.push(Arc::clone(topic));
            }
        }
        add(&mut groups[index], joined);
    }
    let mut distinct: Vec<(i32, Vec<Arc<str>>)> = Vec::new();
    for topic in &topics {
        let group = std::mem::take(&mut groups[indexes[topic]]);
        // A Java set's hash code is the sum of its elements' hash codes.
        let hash = group.iter().fold(0, |sum: i32, topic| sum.wrapping_add(topic.hash_code()));
        distinct.extend((!group.is_empty()).then_some((hash, group)));
    }
    let capacity = TABLE_MIN.max(topics.len() * 4 / 3 + 1);
    sort_as_sized_hash_map(&mut distinct, capacity, |(hash, _)| hash);
    distinct.into_iter().map(|(_, group)| group).collect()
}

/// Adds topics to a list that emulates a Java `HashSet`.
fn add(set: &mut Vec<Arc<str>>, topics: Vec<Arc<str>>) {
    for topic in topics {
        if !set.contains(&topic) {
            set.push(topic);
        }
    }
    sort_as_hash_map(set, |topic| &**topic);
}
