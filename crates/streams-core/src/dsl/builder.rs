//! The DSL builder, which creates source streams and tables and builds the topology.

use std::collections::HashSet;
use std::rc::Rc;
use std::time::Duration;

use super::stream::Stream;
use super::table::{GlobalTable, Table, TableParts};
use super::{Consumed, Materialized, PlanRef, TopicSelection};
use crate::config::StreamsConfig;
use crate::error::{Error, Result};
use crate::operators::{TableSource, TableStore, ValueGetter, supply};
use crate::plan::{GraphNode, Plan, ROOT, SourceTable, Step, TableOrigin};
use crate::serde::SerdeChoice;
use crate::store::StoreBuilder;
use crate::task::StoreRef;
use crate::topology::{ProcessorSupplier, SourceSpec, Topology, global_source, operator_supplier};

/// Builds a topology from streams and tables.
pub struct StreamsBuilder {
    pub(crate) plan: PlanRef,
}

impl StreamsBuilder {
    /// Creates a builder. Fails if the configuration is invalid.
    pub fn new(config: StreamsConfig) -> Result<Self> {
        config.check()?;
        Ok(Self { plan: PlanRef::new(Plan::new(config)) })
    }

    /// Like `new`, but defers configuration errors to `build`.
    pub(crate) fn with_deferred_errors(config: StreamsConfig) -> Self {
        let checked = config.check();
        let plan = PlanRef::new(Plan::new(config));
        if let Err(error) = checked {
            plan.get().fail(error);
        }
        Self { plan }
    }

    /// Creates a stream from the given topics.
    pub fn stream(&self, topics: impl Into<TopicSelection>, consumed: Consumed) -> Result<Stream> {
        let topics = topics.into();
        let mut plan = self.plan.get();
        let name = plan.name_or(consumed.name.as_deref(), "KSTREAM-SOURCE-")?;
        let source = SourceSpec {
            topics,
            key: SerdeChoice::key(consumed.key_serde.clone()),
            value: SerdeChoice::value(consumed.value_serde.clone()),
            extractor: consumed.timestamp_extractor,
            reset: consumed.offset_reset_policy,
        };
        let node = plan.add(&[ROOT], GraphNode::new(&name, Step::Source(source)));
        let sources = HashSet::from([name.clone()]);
        Ok(Stream::new(&self.plan, name, consumed.key_serde, consumed.value_serde, sources, node))
    }

    /// Creates a table that holds the latest value for each key in a topic.
    pub fn table(
        &self,
        topic: &str,
        consumed: Consumed,
        materialized: Option<Materialized>,
    ) -> Result<Table> {
        let mut plan = self.plan.get();
        let materialized = with_serdes_of(&consumed, materialized);
        let store_options = plan.materialize(materialized, &format!("{topic}-"))?;
        let (source, name) = table_names(&mut plan, &consumed)?;
        let table = SourceTable::new(&store_options.name, store_options.is_queryable);
        let key = consumed.key_serde.clone();
        let value = consumed.value_serde.clone();
        let store = store_options.row_store();
        let mut node = GraphNode::new(
            &name,
            Step::TableSource {
                source: (source.clone(), global_source(topic, consumed)),
                processor: name.clone(),
                table: table.clone(),
                store,
            },
        );
        node.is_versioned = Some(store_options.is_versioned());
        let node = plan.add(&[ROOT], node);
        drop(plan);
        Ok(Table::new(
            &self.plan,
            TableParts {
                name,
                key,
                value,
                sources: HashSet::from([source]),
                node,
                origin: Rc::new(TableOrigin::Source(table)),
                store_name: store_options.queryable_name(),
            },
        ))
    }

    /// Creates a table that is fully replicated to every instance. Fails if the store is versioned.
    pub fn global_table(
        &self,
        topic: &str,
        consumed: Consumed,
        materialized: Option<Materialized>,
    ) -> Result<GlobalTable> {
        let mut plan = self.plan.get();
        let materialized = with_serdes_of(&consumed, materialized);
        let mut store_options = plan.materialize(materialized, &format!("{topic}-"))?;
        if store_options.is_versioned() {
            return Err(Error::topology("GlobalTables cannot be versioned."));
        }
        store_options.options.logging_disabled = true;
        let (source, name) = table_names(&mut plan, &consumed)?;
        let store = store_options.row_store();
        let store_name = store_options.name.clone();
        let supplier = supply(move || TableSource(Some(TableStore::new(&store_name, false))));
        let step = Step::GlobalStore {
            source: (source, global_source(topic, consumed)),
            processor: (name.clone(), supplier),
            store,
        };
        plan.add(&[ROOT], GraphNode::new(&name, step));
        Ok(GlobalTable {
            getter: ValueGetter::Rows(StoreRef::new(&store_options.name)),
            store_name: store_options.queryable_name(),
        })
    }

    /// Starts reading `topic` at records no older than `age` if there is no committed offset, like
    /// Kafka's `AutoOffsetReset.byDuration`. Takes precedence over the policy in the topic's
    /// `Consumed`.
    pub fn reset_offset_by_duration(&self, topic: &str, age: Duration) {
        self.plan.get().topology.reset_offset_by_duration(topic, age);
    }

    /// Adds a store that processors can be connected to.
    pub fn add_state_store(&self, store: &StoreBuilder) -> Result<()> {
        let node = GraphNode::new(store.name(), Step::Store(store.0.clone()));
        self.plan.get().add(&[ROOT], node);
        Ok(())
    }

    /// Adds a global store, and the processor that populates it from all partitions of `topic` on
    /// every instance.
    pub fn add_global_store(
        &self,
        store: &StoreBuilder,
        topic: &str,
        consumed: Consumed,
        supplier: ProcessorSupplier,
    ) -> Result<()> {
        let mut store = store.0.clone();
        store.is_logged = false;
        let mut plan = self.plan.get();
        let (source, name) = table_names(&mut plan, &consumed)?;
        let step = Step::GlobalStore {
            source: (source, global_source(topic, consumed)),
            processor: (name.clone(), operator_supplier(supplier)),
            store,
        };
        plan.add(&[ROOT], GraphNode::new(&name, step));
        Ok(())
    }

    /// Returns the index that the next generated name will use.
    pub fn next_number(&self) -> u32 {
        *self.plan.get().next_number()
    }

    /// Sets the index for the next generated name. This keeps store and internal topic names stable
    /// when earlier steps are added or removed.
    pub fn number_from(&self, number: u32) {
        *self.plan.get().next_number() = number;
    }

    /// Builds the topology, or returns the first error that the typed API deferred.
    pub fn build(&self) -> Result<Topology> {
        let mut plan = self.plan.get();
        match &plan.deferred_error {
            Some(error) => Err(error.clone()),
            None => plan.build(),
        }
    }
}

/// Returns the names of a table's source node and source processor.
fn table_names(plan: &mut Plan, consumed: &Consumed) -> Result<(String, String)> {
    let name = consumed.name.as_deref();
    let source = plan.suffixed_or(name, "-source", "KSTREAM-SOURCE-")?;
    Ok((source, plan.name_or(name, "KTABLE-SOURCE-")?))
}

/// Returns a table's store options with the serdes of its source topic.
fn with_serdes_of(consumed: &Consumed, materialized: Option<Materialized>) -> Materialized {
    Materialized {
        key_serde: consumed.key_serde.clone(),
        value_serde: consumed.value_serde.clone(),
        ..materialized.unwrap_or_default()
    }
}
