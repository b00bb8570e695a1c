//! Adds batch stages to a topology, and creates them for a task.

use std::sync::Arc;

use bytes::Bytes;

use super::{SinkSpec, SourceSpec, Topology};
use crate::config::StreamsConfig;
use crate::error::{Error, Result};
use crate::extractor::FailOnInvalidTimestamp;
use crate::record::Record;
use crate::serde::{Basic, SerdeChoice};
use crate::store::Stores;
use crate::task::batch::{BatchStage, Journal, Output, Stage, StageLayout, message_bytes_max};
use crate::task::{Node, Operator, ProcessorContext, TaskState};

/// Represents a stage in the graph of nodes. The task passes batches to the stage directly.
struct StageNode;

impl Operator for StageNode {
    fn process(&self, _context: &mut ProcessorContext<'_>, _record: Record) -> Result<()> {
        Err(Error::unsupported("a batch stage cannot receive forwarded records"))
    }
}

#[doc(hidden)]
impl Topology {
    /// Declares a repartition topic for batch stages. `name` excludes the application ID.
    pub fn add_repartition_topic(&mut self, name: &str, partitions: i32) {
        self.add_internal_topic(name, Some(partitions));
    }

    /// Adds a batch stage as a new subtopology. Fails if a name is taken, if the stage has no input,
    /// or if another source reads one of its inputs.
    pub fn add_batch_stage(&mut self, stage: BatchStage) -> Result<()> {
        let raw = || Some(Bytes::serde());
        let sources: Vec<_> =
            (0..stage.inputs.len()).map(|input| source_name(&stage, input)).collect();
        for (name, (topic, reset)) in sources.iter().zip(&stage.inputs) {
            let source = SourceSpec {
                topics: topic.as_str().into(),
                key: SerdeChoice::key(raw()),
                value: SerdeChoice::value(raw()),
                extractor: Some(Arc::new(FailOnInvalidTimestamp)),
                reset: *reset,
            };
            self.source(name, source)?;
        }
        let parents: Vec<_> = sources.iter().map(String::as_str).collect();
        self.processor(&stage.name, Arc::new(|| Box::new(StageNode)), &parents)?;
        for (output, topic) in stage.outputs.iter().enumerate() {
            let sink = SinkSpec {
                topic: topic.as_str().into(),
                key: SerdeChoice::key(raw()),
                value: SerdeChoice::value(raw()),
                partitioner: None,
            };
            self.sink(&sink_name(&stage, output), sink, &[&stage.name])?;
        }
        let state = stage.state.as_ref().map(Stores::persistent_key_value_store);
        let state = state.map(|supplier| Stores::store_builder(supplier, raw(), raw()));
        for store in state.iter().chain(&stage.stores) {
            self.add_state_store(store, &[&stage.name])?;
        }
        self.batch_stages.push(stage);
        Ok(())
    }

    /// Returns the batch stages.
    pub fn batch_stages(&self) -> impl Iterator<Item = &BatchStage> {
        self.batch_stages.iter().filter(|stage| self.indexes.contains_key(&stage.name))
    }
}

impl Topology {
    /// Creates a task's stages and its journal, which is kept in the first state store.
    pub(super) fn create_stages(
        &self,
        config: &StreamsConfig,
        nodes: &[Node],
        state: &mut TaskState,
    ) -> Result<Vec<Stage>> {
        let mut stages = Vec::new();
        for stage in self.batch_stages() {
            let layout = self.stage_layout(stage, config, state)?;
            if let Some(id) = layout.store {
                let store = &mut state.stores[id];
                // Dropping a single entry would make the state inconsistent.
                store.gate = None;
                let changelog = store.changelog.clone().expect("a stage's state store is logged");
                let partition = state.settings.partition;
                state.journal.get_or_insert_with(|| Journal::new(id, changelog, partition));
                for store in &nodes[layout.node].stores {
                    state.stores[*store].is_journaled = !layout.is_exactly_once;
                }
            }
            stages.push(Stage::new(layout, (stage.supplier)()));
        }
        Ok(stages)
    }

    fn stage_layout(
        &self,
        stage: &BatchStage,
        config: &StreamsConfig,
        state: &TaskState,
    ) -> Result<StageLayout> {
        let inputs = stage.inputs.iter().enumerate().map(|(input, (topic, _))| {
            (self.indexes[&source_name(stage, input)], self.full_topic_name(topic, config))
        });
        let outputs = stage.outputs.iter().enumerate().map(|(output, topic)| {
            let is_repartition = self.internal_topics.contains_key(topic);
            let topic = self.full_topic_name(topic, config);
            let gate = config.gate(&topic).filter(|_| !is_repartition);
            Output { node: self.indexes[&sink_name(stage, output)], topic, gate, is_repartition }
        });
        let mut stores = state.stores.iter();
        Ok(StageLayout {
            node: self.indexes[&stage.name],
            inputs: inputs.collect(),
            outputs: outputs.collect(),
            store: stores.position(|store| stage.state.as_deref() == Some(&*store.name)),
            is_exactly_once: config.is_exactly_once(),
            message_bytes_max: message_bytes_max(config)?,
        })
    }
}

fn source_name(stage: &BatchStage, input: usize) -> String {
    format!("{}-source-{input}", stage.name)
}

fn sink_name(stage: &BatchStage, output: usize) -> String {
    format!("{}-sink-{output}", stage.name)
}
