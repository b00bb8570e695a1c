//! Formats a topology description in the same way as Kafka Streams.

use std::fmt::Write;

use ottla_java::order::sort_as_copied_hash_set;

use super::neighbors::Neighbors;
use super::{NodeKind, NodeSpec, Topology};
use crate::dsl::TopicSelection;
use crate::task::Destination;

impl Topology {
    /// Returns a description of all subtopologies with their nodes, stores and topics.
    pub fn describe(&self) -> String {
        let mut text = "Topologies:\n ".to_owned();
        for (id, nodes) in self.subtopologies().iter().enumerate() {
            let is_global = nodes.iter().any(|node| self.is_global_source(node));
            let note = if is_global { " for global store (will not generate tasks)" } else { "" };
            let _ = writeln!(text, "  Sub-topology: {id}{note}");
            for (node, parents, children) in Neighbors::new(nodes).in_order() {
                let _ = writeln!(text, "    {}", describe_node(node, &parents, &children));
            }
            if !is_global {
                text.push('\n');
            }
        }
        text
    }

    pub(super) fn is_global_source(&self, node: &NodeSpec) -> bool {
        match &node.kind {
            NodeKind::Source(source) => match &source.topics {
                TopicSelection::Topics(topics) => {
                    matches!(&topics[..], [topic] if self.global_topics.contains(topic))
                }
                TopicSelection::Pattern(_) => false,
            },
            _ => false,
        }
    }
}

/// Joins names in the iteration order of a `HashSet` copied from another collection.
fn names<'n>(names: impl IntoIterator<Item = &'n String>) -> String {
    let mut names: Vec<&str> = names.into_iter().map(String::as_str).collect();
    sort_as_copied_hash_set(&mut names, |name| name);
    names.join(", ")
}

fn describe_node(node: &NodeSpec, parents: &str, children: &str) -> String {
    let name = &node.name;
    match &node.kind {
        NodeKind::Source(source) => {
            let topics = match &source.topics {
                TopicSelection::Topics(topics) => format!("[{}]", names(topics)),
                TopicSelection::Pattern(pattern) => pattern.clone(),
            };
            format!("Source: {name} (topics: {topics})\n      --> {children}")
        }
        NodeKind::Processor { stores, .. } => {
            let stores = names(stores);
            format!(
                "Processor: {name} (stores: [{stores}])\n      --> {children}\n      <-- {parents}"
            )
        }
        NodeKind::Sink { destination, .. } => {
            let topic = match destination {
                Destination::Topic(topic) => format!("topic: {topic}"),
                Destination::Dynamic(chosen) => format!("extractor class: {}", chosen.name),
            };
            format!("Sink: {name} ({topic})\n      <-- {parents}")
        }
    }
}
