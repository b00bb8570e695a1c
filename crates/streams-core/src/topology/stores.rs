//! Adds stores to a topology and connects them to processors.

use std::sync::Arc;

use super::{
    NodeKind, OperatorSupplier, ProcessorSupplier, SourceSpec, StoreEntry, Topology,
    operator_supplier,
};
use crate::dsl::{Consumed, TopicSelection};
use crate::error::{Error, Result};
use crate::serde::SerdeChoice;
use crate::store::{StoreBuilder, StoreSpec};

impl Topology {
    /// Adds a store and connects it to processors.
    pub fn add_state_store(
        &mut self,
        store: &StoreBuilder,
        processors: &[&str],
    ) -> Result<&mut Self> {
        self.store(store.0.clone(), processors)
    }

    pub(crate) fn store(&mut self, spec: StoreSpec, processors: &[&str]) -> Result<&mut Self> {
        let name = spec.name.clone();
        match self.stores.iter_mut().find(|store| store.spec.name == name) {
            Some(store) if store.is_global => {
                return Err(Error::topology(format!(
                    "A different GlobalStateStore has already been added with the name {name}"
                )));
            }
            Some(store) if !Arc::ptr_eq(&store.spec.identity, &spec.identity) => {
                return Err(Error::topology(format!(
                    "A different StateStore has already been added with the name {name}"
                )));
            }
            Some(_) => {}
            None => self.stores.push(StoreEntry {
                spec,
                is_global: false,
                source_topic: None,
                users: Vec::new(),
            }),
        }
        processors.iter().try_for_each(|processor| self.connect(processor, &name))?;
        Ok(self)
    }

    /// Connects a processor to stores. Fails if any of them has not been added.
    pub fn connect_processor_and_state_stores(
        &mut self,
        processor: &str,
        stores: &[&str],
    ) -> Result<&mut Self> {
        if stores.is_empty() {
            return Err(Error::topology("Must provide at least one state store name."));
        }
        stores.iter().try_for_each(|store| self.connect(processor, store))?;
        Ok(self)
    }

    fn connect(&mut self, processor: &str, name: &str) -> Result<()> {
        let Some(store) = self.stores.iter_mut().find(|store| store.spec.name == name) else {
            return Err(Error::topology(format!("StateStore {name} is not added yet.")));
        };
        if store.is_global {
            return Err(Error::topology(format!(
                "Global StateStore {name} can be used by a Processor without being specified; it should not be \
                 explicitly passed."
            )));
        }
        let Some(index) = self.indexes.get(processor) else {
            return Err(Error::topology(format!("Processor {processor} is not added yet.")));
        };
        if let Some(user) = store.users.first() {
            self.groups.unite(user, processor);
        }
        store.users.push(processor.to_owned());
        match &mut self.nodes[*index].kind {
            NodeKind::Processor { stores, .. } => {
                if !stores.iter().any(|connected| connected == name) {
                    stores.push(name.to_owned());
                }
                Ok(())
            }
            _ => Err(Error::topology(format!(
                "cannot connect a state store {name} to a source node or a sink node."
            ))),
        }
    }

    /// Adds a global store, and the processor that populates it from all partitions of `topic` on
    /// every instance.
    pub fn add_global_store(
        &mut self,
        store: &StoreBuilder,
        (source, processor): (&str, &str),
        topic: &str,
        consumed: Consumed,
        supplier: ProcessorSupplier,
    ) -> Result<&mut Self> {
        let source_spec = global_source(topic, consumed);
        self.global_store(
            store.0.clone(),
            source,
            source_spec,
            processor,
            operator_supplier(supplier),
        )
    }

    pub(crate) fn global_store(
        &mut self,
        spec: StoreSpec,
        source: &str,
        source_spec: SourceSpec,
        processor: &str,
        supplier: OperatorSupplier,
    ) -> Result<&mut Self> {
        let TopicSelection::Topics(topics) = &source_spec.topics else {
            return Err(Error::topology("a global store must read exactly one topic"));
        };
        self.check_new(source)?;
        self.check_new(processor)?;
        let name = spec.name.clone();
        if let Some(store) = self.stores.iter().find(|store| store.spec.name == name) {
            let kind = if store.is_global { "GlobalStateStore" } else { "StateStore" };
            return Err(Error::topology(format!(
                "A different {kind} has already been added with the name {name}"
            )));
        }
        if spec.is_logged {
            return Err(Error::topology(format!(
                "StateStore {name} for global table must not have logging enabled."
            )));
        }
        if source == processor {
            return Err(Error::topology("sourceName and processorName must be different."));
        }
        topics.iter().try_for_each(|topic| self.check_unread(topic))?;
        self.global_topics.extend(topics.iter().cloned());
        let source_topic = topics.first().cloned();
        self.add(source, &[], NodeKind::Source(source_spec));
        let stores = vec![name];
        self.add(processor, &[source], NodeKind::Processor { supplier, stores });
        let users = vec![processor.to_owned()];
        self.stores.push(StoreEntry { spec, is_global: true, source_topic, users });
        Ok(self)
    }

    /// Adds a store that is populated from a topic. Unlike a global store, each task holds only its
    /// own partition.
    pub fn add_read_only_state_store(
        &mut self,
        store: &StoreBuilder,
        (source, processor): (&str, &str),
        topic: &str,
        consumed: Consumed,
        supplier: ProcessorSupplier,
    ) -> Result<&mut Self> {
        let mut spec = store.0.clone();
        spec.is_logged = false;
        let name = spec.name.clone();
        self.add_source(source, topic, consumed)?;
        self.add_processor(processor, supplier, &[source])?;
        self.store(spec, &[processor])?;
        self.log_to_source(&name, topic)?;
        Ok(self)
    }

    /// Uses a source topic as a store's changelog.
    pub(crate) fn log_to_source(&mut self, name: &str, topic: &str) -> Result<()> {
        let Some(store) = self.stores.iter_mut().find(|store| store.spec.name == name) else {
            return Err(Error::topology(format!("StateStore {name} is not added yet.")));
        };
        if store.source_topic.is_some() {
            return Err(Error::topology(format!("Source store {name} is already added.")));
        }
        store.spec.is_logged = false;
        store.source_topic = Some(topic.to_owned());
        Ok(())
    }

    /// True if there is a store with this name.
    pub fn has_store(&self, name: &str) -> bool {
        self.stores.iter().any(|store| store.spec.name == name)
    }

    /// Returns a store's kind (`key-value`, `versioned`, `window` or `session`), or `None` if the
    /// store does not exist.
    pub fn store_kind(&self, name: &str) -> Option<&'static str> {
        let store = self.stores.iter().find(|store| store.spec.name == name);
        store.map(|store| store.spec.shape.kind())
    }

    /// Returns true if the topology has any persistent store.
    pub fn has_stores_on_disk(&self) -> bool {
        self.stores.iter().any(|store| store.spec.shape.is_on_disk())
    }

    /// Returns a store's definition.
    pub(crate) fn store_spec(&self, name: &str) -> Option<&StoreSpec> {
        self.stores.iter().find(|store| store.spec.name == name).map(|store| &store.spec)
    }
}

/// Returns the source definition for a table or a global store.
pub(crate) fn global_source(topic: &str, consumed: Consumed) -> SourceSpec {
    SourceSpec {
        topics: topic.into(),
        key: SerdeChoice::key(consumed.key_serde),
        value: SerdeChoice::value(consumed.value_serde),
        extractor: consumed.timestamp_extractor,
        reset: consumed.offset_reset_policy,
    }
}
