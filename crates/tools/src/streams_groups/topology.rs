//! Formats a stored topology description (KIP-1331) as `Topology.describe` does. Performs no I/O.

use std::collections::BTreeSet;
use std::fmt::Write as _;

use ottla_wire::messages::streams_group_describe_response::{
    TopologyDescription, TopologyDescriptionNode as Node,
};

/// Node types. Any other node is a sink.
const SOURCE: i8 = 1;
const PROCESSOR: i8 = 2;

pub(super) fn text(topology: &TopologyDescription) -> String {
    let mut text = "Topologies:\n".to_owned();
    for subtopology in &topology.subtopologies {
        // Writing to a string can't fail.
        let _ = writeln!(text, "   Sub-topology: {}", subtopology.subtopology_id);
        for node in &subtopology.nodes {
            let _ = writeln!(text, "    {}", node_text(node, &subtopology.nodes));
        }
        text.push('\n');
    }
    for (index, store) in topology.global_stores.iter().enumerate() {
        let id = topology.subtopologies.len() + index;
        let nodes = [store.source.clone(), store.processor.clone()];
        let _ = writeln!(text, "   Sub-topology: {id} for global store (will not generate tasks)");
        for node in &nodes {
            let _ = writeln!(text, "    {}", node_text(node, &nodes));
        }
        text.push('\n');
    }
    text
}

fn node_text(node: &Node, all: &[Node]) -> String {
    let successors = names(node.successors.iter().map(String::as_str));
    let before = all.iter().filter(|other| other.successors.contains(&node.name));
    let predecessors = names(before.map(|other| other.name.as_str()));
    let sorted = |texts: &[String]| {
        texts
            .iter()
            .map(String::as_str)
            .collect::<BTreeSet<_>>()
            .into_iter()
            .collect::<Vec<_>>()
            .join(", ")
    };
    let name = &node.name;
    match node.node_type {
        SOURCE => {
            let topics = sorted(&node.source_topics);
            format!("Source: {name} (topics: [{topics}])\n      --> {successors}")
        }
        PROCESSOR => {
            let stores = sorted(&node.stores);
            format!(
                "Processor: {name} (stores: [{stores}])\n      --> {successors}\n      <-- {predecessors}"
            )
        }
        _ => {
            let topic = node.sink_topic.as_deref().unwrap_or("null");
            format!("Sink: {name} (topic: {topic})\n      <-- {predecessors}")
        }
    }
}

fn names<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: BTreeSet<&str> = names.collect();
    if names.is_empty() {
        "none".to_owned()
    } else {
        names.into_iter().collect::<Vec<_>>().join(", ")
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::streams_group_describe_response::TopologyDescriptionSubtopology;

    use super::*;

    #[test]
    fn nodes_list_predecessors_and_successors() {
        let node = |name: &str, node_type, successors: &[&str]| Node {
            name: name.to_owned(),
            node_type,
            successors: successors.iter().map(|name| (*name).to_owned()).collect(),
            ..Node::default()
        };
        let source = Node { source_topics: vec!["in".to_owned()], ..node("a", 1, &["c", "b"]) };
        let sink = Node { sink_topic: Some("out".to_owned()), ..node("c", 3, &[]) };
        let nodes = vec![source, node("b", 2, &["c"]), sink];
        let subtopology = TopologyDescriptionSubtopology {
            subtopology_id: "0".to_owned(),
            nodes,
            ..TopologyDescriptionSubtopology::default()
        };
        let topology =
            TopologyDescription { subtopologies: vec![subtopology], ..Default::default() };
        assert_eq!(
            text(&topology),
            "Topologies:\n   Sub-topology: 0\n    Source: a (topics: [in])\n      --> b, c\n    \
             Processor: b (stores: [])\n      --> c\n      <-- a\n    Sink: c (topic: out)\n      <-- a, b\n\n"
        );
    }
}
