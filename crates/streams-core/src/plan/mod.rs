//! The DSL's logical plan: a graph that is optimized and then converted to a topology.

mod graph;
mod merge;
mod optimize;
mod table;
mod write;

pub(crate) use graph::{GraphNode, NodeId, ROOT};
pub(crate) use table::{AggregateStore, SharedFlag, SourceTable, TableOrigin};
pub(crate) use write::{JoinedStreams, JoinedTables, Repartition, Step};

use std::collections::HashSet;

use crate::config::StreamsConfig;
use crate::dsl::check_name;
use crate::error::{Error, Result};
use crate::topology::Topology;

/// The graph built so far, with the counter for generated names.
pub(crate) struct Plan {
    nodes: Vec<GraphNode>,
    counter: u32,
    priority: u32,
    /// Key-changing operations, each with the repartition nodes that it causes.
    key_changers: Vec<(NodeId, Vec<NodeId>)>,
    pub topology: Topology,
    pub config: StreamsConfig,
    /// Topics and stores with generated names.
    unnamed: Vec<String>,
    /// The first error deferred by a step that cannot return errors.
    pub deferred_error: Option<Error>,
}

impl Plan {
    pub fn new(config: StreamsConfig) -> Self {
        let root = GraphNode::new("root", Step::Root);
        Self {
            nodes: vec![root],
            counter: 0,
            priority: 0,
            key_changers: Vec::new(),
            topology: Topology::new(),
            config,
            unnamed: Vec::new(),
            deferred_error: None,
        }
    }

    /// Records a deferred error, keeping only the first.
    pub fn fail(&mut self, error: Error) {
        self.deferred_error.get_or_insert(error);
    }

    /// Generates the next name with this prefix.
    pub fn new_name(&mut self, prefix: &str) -> String {
        let number = self.counter;
        self.counter += 1;
        format!("{prefix}{number:010}")
    }

    /// Returns the index for the next generated name.
    pub fn next_number(&mut self) -> &mut u32 {
        &mut self.counter
    }

    /// Generates the next store name.
    pub fn new_store_name(&mut self, prefix: &str) -> String {
        self.new_name(&format!("{prefix}STATE-STORE-"))
    }

    /// Returns `name`, or a generated name. Consumes an index either way.
    pub fn name_or(&mut self, name: Option<&str>, prefix: &str) -> Result<String> {
        let generated = self.new_name(prefix);
        let Some(name) = name else { return Ok(generated) };
        check_name(name)?;
        Ok(name.to_owned())
    }

    /// Returns `name` with `suffix`, or a generated name. Consumes an index either way.
    pub fn suffixed_or(
        &mut self,
        name: Option<&str>,
        suffix: &str,
        prefix: &str,
    ) -> Result<String> {
        let name = name.map(|name| format!("{name}{suffix}"));
        self.name_or(name.as_deref(), prefix)
    }

    /// Records that a topic or store has a generated name.
    pub fn record_unnamed(&mut self, what: &str, name: &str) {
        self.unnamed.push(format!("{what} {name}"));
    }

    pub fn copartition(&mut self, sources: HashSet<String>) {
        self.topology.copartition(sources);
    }
}
