//! Plan optimizations: merging repartition topics, and using a single store for self-joins.

use std::collections::HashSet;

use super::{GraphNode, NodeId, Plan, ROOT, Repartition, Step};
use crate::dsl::repartition;
use crate::error::{Error, Result};

impl Plan {
    /// Applies the optimizations enabled by `topology.optimization`.
    pub(super) fn optimize(&mut self) -> Result<()> {
        let chosen = self.config.optimizations()?;
        if chosen.merge_repartitions {
            self.merge_repartitions()?;
        }
        if chosen.single_store_self_join {
            self.find_self_joins();
        }
        self.drop_null_keys();
        Ok(())
    }

    fn repartition_at(&self, id: NodeId) -> Option<&Repartition> {
        match &self.node(id).step {
            Step::Repartition(repartition) => Some(repartition),
            _ => None,
        }
    }

    /// Replaces the repartition topics downstream of each key-changing operation with one topic
    /// directly after it.
    fn merge_repartitions(&mut self) -> Result<()> {
        self.move_to_merges();
        for (changer, merged) in std::mem::take(&mut self.key_changers) {
            let Some(first) = merged.first().and_then(|first| self.repartition_at(*first)) else {
                continue;
            };
            let topic = first.topic.clone();
            let serdes = |plan: &Self, is_key: bool| {
                let mut named = merged.iter().filter_map(|id| plan.repartition_at(*id));
                named.find_map(|found| {
                    if is_key { found.key.explicit.clone() } else { found.value.explicit.clone() }
                })
            };
            let key = serdes(self, true);
            let value = serdes(self, false);
            let mut single = repartition(self, key, value, &topic);
            single.topic = topic;
            single.is_optional = true;
            let name = single.source.clone();
            let single = self.create(GraphNode::new(name.clone(), Step::Repartition(single)));
            self.node_mut(single).priority = self.node(changer).priority;
            for replaced in merged {
                self.replace(changer, replaced, single)?;
                let replaced = self.node(replaced).name.clone();
                self.topology.replace_copartitioned(&replaced, &name);
            }
            self.link(changer, single);
        }
        Ok(())
    }

    /// Removes the repartition node `replaced` and reattaches its branch to `single`.
    fn replace(&mut self, changer: NodeId, replaced: NodeId, single: NodeId) -> Result<()> {
        let is_below = |plan: &Self, id: NodeId| plan.node(id).parents.contains(&changer);
        let Some(branch) = self.find_upstream(replaced, &is_below) else {
            return Err(Error::streams("Found a null keyChangingChild node"));
        };
        self.link(single, branch);
        self.unlink(changer, branch);
        let children = self.node(replaced).children.clone();
        for parent in self.node(replaced).parents.clone() {
            children.iter().for_each(|child| self.link(parent, *child));
            self.unlink(parent, replaced);
        }
        children.iter().for_each(|child| self.unlink(replaced, *child));
        Ok(())
    }

    /// If rekeyed streams are merged before they are repartitioned, treats the merge as the
    /// key-changing operation.
    fn move_to_merges(&mut self) {
        let merges: Vec<_> = self.ids().filter(|id| self.node(*id).is_merge).collect();
        let mut moved = Vec::new();
        let mut replaced = HashSet::new();
        for merge in merges {
            let is_below =
                |id: NodeId| move |plan: &Self, node: NodeId| plan.node(node).parents.contains(&id);
            let mut repartitions: Vec<NodeId> = Vec::new();
            for (changer, below) in &self.key_changers {
                let all_below_merge =
                    below.iter().all(|id| self.find_upstream(*id, &is_below(merge)).is_some());
                if all_below_merge && self.find_upstream(merge, &is_below(*changer)).is_some() {
                    replaced.insert(*changer);
                    let new: Vec<_> =
                        below.iter().filter(|id| !repartitions.contains(id)).copied().collect();
                    repartitions.extend(new);
                }
            }
            moved.push((merge, repartitions));
        }
        self.key_changers.extend(moved);
        self.key_changers.retain(|(changer, _)| !replaced.contains(changer));
    }

    /// Marks self-joins and removes the node that would store the second copy of the stream.
    fn find_self_joins(&mut self) {
        for id in self.ids() {
            let node = self.node(id);
            let (Step::StreamJoin(join), [parent]) = (&node.step, &node.parents[..]) else {
                continue;
            };
            let parent = *parent;
            let windows = join.windows.clone();
            let second = self
                .node(parent)
                .children
                .iter()
                .copied()
                .find(|child| self.node(*child).name == windows[1]);
            if let Some(second) = second {
                self.unlink(parent, second);
            }
            if let Step::StreamJoin(join) = &mut self.node_mut(id).step {
                join.is_self_join = true;
            }
        }
    }

    /// Makes repartition steps drop null-key records unless a downstream join accepts them.
    fn drop_null_keys(&mut self) {
        let mut taken = HashSet::new();
        self.find_null_key_joins(ROOT, &mut HashSet::new(), &mut taken);
        for id in self.ids() {
            if let Step::Repartition(repartition) = &mut self.node_mut(id).step {
                repartition.keeps_null_keys = taken.contains(&id);
            }
        }
    }

    fn find_null_key_joins(
        &self,
        id: NodeId,
        seen: &mut HashSet<NodeId>,
        taken: &mut HashSet<NodeId>,
    ) {
        if !seen.insert(id) {
            return;
        }
        for child in &self.node(id).children {
            self.find_null_key_joins(*child, seen, taken);
            if self.node(*child).accepts_null_keys || taken.contains(child) {
                taken.insert(id);
            }
        }
    }

    /// Enables versioned semantics, which ignore out-of-order updates, downstream of versioned
    /// tables.
    pub(super) fn propagate_versioning(&self) -> Result<()> {
        for id in self.ids() {
            let node = self.node(id);
            for parent in node.parents.iter().filter(|parent| self.has_history(**parent)) {
                let parent = &self.node(*parent).name;
                let flags = node.versioned_flags.iter();
                let matching =
                    flags.filter(|(name, _)| name.as_ref().is_none_or(|name| name == parent));
                matching.for_each(|(_, flag)| flag.set());
            }
            if node.is_suppress && self.has_versioned_upstream(id) {
                return Err(Error::topology(
                    "suppress() is only supported for non-versioned KTables \
                     (note that version semantics might be inherited from upstream)",
                ));
            }
        }
        Ok(())
    }

    fn has_versioned_upstream(&self, id: NodeId) -> bool {
        id != ROOT && self.node(id).parents.iter().all(|parent| self.has_history(*parent))
    }

    fn has_history(&self, id: NodeId) -> bool {
        self.node(id).is_versioned.unwrap_or_else(|| self.has_versioned_upstream(id))
    }

    /// Rejects generated topic and store names if the configuration requires explicit names.
    pub(super) fn check_names(&self) -> Result<()> {
        if self.config.needs_explicit_names() && !self.unnamed.is_empty() {
            return Err(Error::topology(format!(
                "These topics and stores have not been named: {}",
                self.unnamed.join(", ")
            )));
        }
        Ok(())
    }
}
