//! Splits a stream into branches.

use std::sync::{Arc, Mutex, PoisonError};

use super::stream::Stream;
use crate::error::Result;
use crate::functions::Predicate;
use crate::operators::{Branch, PassThrough, supply};
use crate::plan::{GraphNode, NodeId, Step};

/// The predicate and name of each branch, and the name of the default branch.
type Branches = Arc<Mutex<(Vec<(Predicate, String)>, Option<String>)>>;

/// A stream being split. Each record goes to the first branch whose predicate matches.
pub struct BranchedStream {
    source: Stream,
    name: String,
    node: NodeId,
    branches: Branches,
}

impl Stream {
    /// Starts splitting the stream into branches.
    pub fn split(&self, name: Option<&str>) -> Result<BranchedStream> {
        let mut plan = self.plan.get();
        let name = plan.name_or(name, "KSTREAM-BRANCH-")?;
        let branches = Branches::default();
        let known = branches.clone();
        let supplier = supply(move || {
            let (branches, default) = known.lock().unwrap_or_else(PoisonError::into_inner).clone();
            Branch { branches, default }
        });
        let step = Step::Processor { supplier, stores: Vec::new(), own_store: None };
        let node = plan.add(&[self.node], GraphNode::new(&name, step));
        Ok(BranchedStream { source: self.clone(), name, node, branches })
    }
}

impl BranchedStream {
    /// Adds a branch for records that match `predicate` and no earlier branch. `name` is appended to the
    /// name of the split.
    pub fn branch(&mut self, predicate: Predicate, name: Option<&str>) -> Result<Stream> {
        let index = self.branches.lock().unwrap_or_else(PoisonError::into_inner).0.len() + 1;
        let stream = self.add(index, name)?;
        let mut branches = self.branches.lock().unwrap_or_else(PoisonError::into_inner);
        branches.0.push((predicate, stream.name.clone()));
        Ok(stream)
    }

    /// Adds a branch for records that match no other branch.
    pub fn default_branch(&mut self, name: Option<&str>) -> Result<Stream> {
        let stream = self.add(0, name)?;
        let mut branches = self.branches.lock().unwrap_or_else(PoisonError::into_inner);
        branches.1 = Some(stream.name.clone());
        Ok(stream)
    }

    fn add(&self, index: usize, name: Option<&str>) -> Result<Stream> {
        let mut plan = self.source.plan.get();
        let name = match name {
            Some(name) => format!("{}{name}", self.name),
            None => format!("{}{index}", self.name),
        };
        plan.new_name(&name);
        let step = Step::Processor {
            supplier: supply(|| PassThrough),
            stores: Vec::new(),
            own_store: None,
        };
        let node = plan.add(&[self.node], GraphNode::new(&name, step));
        Ok(self.source.child(name, node))
    }
}
