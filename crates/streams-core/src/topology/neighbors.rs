//! Orders each node's parents and children as Java's collections do, because the order is visible
//! in topology descriptions.

use std::cmp::Ordering;
use std::collections::HashMap;

use ottla_java::order::sort_as_hash_map;

use super::NodeSpec;
use super::java_tree::TreeSet;

/// The nodes of a subtopology, parents first, with their neighbors in Kafka's order.
///
/// A node's size counts the node and its descendants, once per path. Neighbors are sorted by their
/// sizes at the time they were connected, so the order of the connections matters too.
pub(super) struct Neighbors<'a> {
    nodes: &'a [&'a NodeSpec],
    /// The children connected to each node so far.
    below: Vec<Vec<usize>>,
    parents: Vec<TreeSet>,
    children: Vec<TreeSet>,
}

impl<'a> Neighbors<'a> {
    pub fn new(nodes: &'a [&'a NodeSpec]) -> Self {
        let none = vec![TreeSet::default(); nodes.len()];
        let below = vec![Vec::new(); nodes.len()];
        let parents = none.clone();
        let children = none;
        let mut connected = Self { nodes, below, parents, children };
        let mut named: Vec<(&str, usize)> =
            nodes.iter().map(|node| &node.name[..]).zip(0..).collect();
        let indexes: HashMap<&str, usize> = named.iter().copied().collect();
        sort_as_hash_map(&mut named, |(name, _)| name);
        for (_, node) in named {
            for parent in nodes[node].parents.iter().filter_map(|name| indexes.get(&name[..])) {
                connected.connect(*parent, node);
            }
        }
        connected
    }

    fn connect(&mut self, parent: usize, child: usize) {
        let sizes = self.sizes();
        let order = |one: usize, other: usize| order(self.nodes, &sizes, one, other);
        self.parents[child].insert(parent, order);
        self.children[parent].insert(child, order);
        self.below[parent].push(child);
    }

    fn sizes(&self) -> Vec<u64> {
        let mut sizes = vec![1_u64; self.nodes.len()];
        for node in (0..sizes.len()).rev() {
            let below = self.below[node].iter().map(|below| sizes[*below]);
            sizes[node] = below.fold(1, u64::saturating_add);
        }
        sizes
    }

    /// Returns all nodes, largest first, with the names of their parents and children.
    pub fn in_order(&self) -> Vec<(&'a NodeSpec, String, String)> {
        let sizes = self.sizes();
        let mut nodes: Vec<usize> = (0..self.nodes.len()).collect();
        nodes.sort_by(|one, other| order(self.nodes, &sizes, *one, *other));
        let names = |nodes: &TreeSet| {
            let nodes = nodes.values().into_iter();
            let names: Vec<&str> = nodes.map(|node| &self.nodes[node].name[..]).collect();
            if names.is_empty() { "none".to_owned() } else { names.join(", ") }
        };
        let described =
            |node| (self.nodes[node], names(&self.parents[node]), names(&self.children[node]));
        nodes.into_iter().map(described).collect()
    }
}

/// Orders nodes by descending size, then by name.
fn order(nodes: &[&NodeSpec], sizes: &[u64], one: usize, other: usize) -> Ordering {
    sizes[other].cmp(&sizes[one]).then_with(|| nodes[one].name.cmp(&nodes[other].name))
}
