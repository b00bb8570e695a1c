//! Subtopologies: parts of a topology that share no nodes or stores and run in separate tasks.

use super::{NodeSpec, Topology};

impl Topology {
    /// Returns the nodes grouped by subtopology, in insertion order.
    pub(super) fn subtopologies(&self) -> Vec<Vec<&NodeSpec>> {
        let mut roots: Vec<&str> = Vec::new();
        for node in &self.nodes {
            let root = self.groups.root(&node.name);
            if !roots.contains(&root) {
                roots.push(root);
            }
        }
        let nodes_of = |root: &&str| {
            self.nodes.iter().filter(|node| self.groups.root(&node.name) == *root).collect()
        };
        roots.iter().map(nodes_of).collect()
    }

    /// Returns a topology with the nodes of one subtopology and all stores, or `None` if `id` is
    /// out of range.
    pub fn subtopology(&self, id: usize) -> Option<Topology> {
        Some(self.with_nodes(self.subtopologies().get(id)?))
    }

    /// Returns a topology with only the nodes that populate global stores.
    pub fn global(&self) -> Topology {
        let subtopologies = self.subtopologies().into_iter();
        let global =
            subtopologies.filter(|nodes| nodes.iter().any(|node| self.is_global_source(node)));
        self.with_nodes(&global.flatten().collect::<Vec<_>>())
    }

    fn with_nodes(&self, nodes: &[&NodeSpec]) -> Topology {
        let nodes: Vec<NodeSpec> = nodes.iter().map(|node| (*node).clone()).collect();
        let indexes =
            nodes.iter().enumerate().map(|(index, node)| (node.name.clone(), index)).collect();
        Topology { nodes, indexes, ..self.clone() }
    }
}
