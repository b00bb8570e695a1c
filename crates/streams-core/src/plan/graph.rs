//! The plan's nodes and the edges between them.

use super::write::{Repartition, Step};
use super::{Plan, SharedFlag};
use crate::error::{Error, Result};

/// Index of a node in the plan.
pub(crate) type NodeId = usize;

/// The parent of all source nodes.
pub(crate) const ROOT: NodeId = 0;

/// A step in the plan.
pub(crate) struct GraphNode {
    pub name: String,
    pub step: Step,
    pub parents: Vec<NodeId>,
    pub children: Vec<NodeId>,
    pub changes_key: bool,
    pub changes_value: bool,
    pub is_merge: bool,
    pub is_suppress: bool,
    /// True for a join that accepts records with a null key.
    pub accepts_null_keys: bool,
    /// Whether the output is versioned. `None` inherits from the parents.
    pub is_versioned: Option<bool>,
    /// The grace period of a windowed aggregation, in milliseconds.
    pub grace: Option<i64>,
    /// Flags to set if a parent is versioned: the named parent, or any parent for `None`.
    pub versioned_flags: Vec<(Option<String>, SharedFlag)>,
    pub priority: u32,
    pub is_written: bool,
}

impl GraphNode {
    pub fn new(name: impl Into<String>, step: Step) -> Self {
        Self {
            name: name.into(),
            step,
            parents: Vec::new(),
            children: Vec::new(),
            changes_key: false,
            changes_value: false,
            is_merge: false,
            is_suppress: false,
            accepts_null_keys: false,
            is_versioned: None,
            grace: None,
            versioned_flags: Vec::new(),
            priority: 0,
            is_written: false,
        }
    }
}

impl Plan {
    pub fn node(&self, id: NodeId) -> &GraphNode {
        &self.nodes[id]
    }

    pub fn node_mut(&mut self, id: NodeId) -> &mut GraphNode {
        &mut self.nodes[id]
    }

    pub fn ids(&self) -> std::ops::Range<NodeId> {
        0..self.nodes.len()
    }

    /// Adds a node as a child of `parents`.
    pub fn add(&mut self, parents: &[NodeId], node: GraphNode) -> NodeId {
        let id = self.create(node);
        parents.iter().for_each(|parent| self.attach(*parent, id));
        id
    }

    /// Creates an unattached node.
    pub fn create(&mut self, node: GraphNode) -> NodeId {
        self.nodes.push(node);
        self.nodes.len() - 1
    }

    /// Attaches `child` to `parent` and orders it after all previously attached nodes.
    pub fn attach(&mut self, parent: NodeId, child: NodeId) {
        self.link(parent, child);
        self.nodes[child].priority = self.priority;
        self.priority += 1;
        if self.nodes[child].changes_key {
            self.key_changers.retain(|(changer, _)| *changer != child);
            self.key_changers.push((child, Vec::new()));
        } else if matches!(
            self.nodes[child].step,
            Step::Repartition(Repartition { is_optional: true, .. })
        ) {
            let changer = self.upstream_key_changer(child);
            let found = self.key_changers.iter_mut().find(|(id, _)| Some(*id) == changer);
            if let Some((_, repartitions)) = found.filter(|(_, known)| !known.contains(&child)) {
                repartitions.push(child);
            }
        }
    }

    pub fn link(&mut self, parent: NodeId, child: NodeId) {
        if !self.nodes[parent].children.contains(&child) {
            self.nodes[parent].children.push(child);
        }
        if !self.nodes[child].parents.contains(&parent) {
            self.nodes[child].parents.push(parent);
        }
    }

    pub fn unlink(&mut self, parent: NodeId, child: NodeId) {
        self.nodes[parent].children.retain(|id| *id != child);
        self.nodes[child].parents.retain(|id| *id != parent);
    }

    /// Returns the key-changing operation upstream of a repartition node, unless a value-changing
    /// operation is in between.
    fn upstream_key_changer(&self, repartition: NodeId) -> Option<NodeId> {
        let changes =
            |plan: &Self, id: NodeId| plan.nodes[id].changes_key || plan.nodes[id].changes_value;
        let either = self.find_upstream(repartition, &changes);
        let changer = self.find_upstream(repartition, &|plan, id| plan.nodes[id].changes_key);
        changer.filter(|changer| either == Some(*changer))
    }

    /// Returns `start` or an ancestor that satisfies `predicate`. If no direct parent matches, the
    /// search through the last parent wins.
    pub fn find_upstream(
        &self,
        start: NodeId,
        predicate: &dyn Fn(&Self, NodeId) -> bool,
    ) -> Option<NodeId> {
        if predicate(self, start) {
            return Some(start);
        }
        let mut found = None;
        for parent in &self.nodes[start].parents {
            if predicate(self, *parent) {
                return Some(*parent);
            }
            found = self.find_upstream(*parent, predicate);
        }
        found
    }

    /// Returns the longest grace period of the windowed aggregations upstream of a node.
    pub fn upstream_grace(&self, id: NodeId) -> Result<i64> {
        let node = &self.nodes[id];
        if let Some(grace) = node.grace {
            return Ok(grace);
        }
        let graces = node
            .parents
            .iter()
            .map(|parent| self.upstream_grace(*parent))
            .collect::<Result<Vec<_>>>()?;
        graces.into_iter().max().ok_or_else(|| {
            Error::topology(format!(
                "Window close time is only defined for windowed computations. Got [{}].",
                node.name
            ))
        })
    }
}
