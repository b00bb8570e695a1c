//! Builds the graph for a foreign-key table join. See `operators::foreign` for the protocol.

use std::collections::HashSet;
use std::rc::Rc;
use std::sync::Arc;

use bytes::Bytes;

use super::table::{Table, TableParts};
use super::{Materialized, TopicChoice, TopicSelection};
use crate::error::{Error, Result};
use crate::functions::{Combiner, Mapper};
use crate::operators::{
    ResponseResolver, SubscriberNotifier, SubscriptionJoin, SubscriptionReceiver,
    SubscriptionSender, SubscriptionStore, supply,
};
use crate::plan::{GraphNode, NodeId, Plan, ROOT, SharedFlag, SourceTable, Step, TableOrigin};
use crate::serde::{Basic, LazySerde, SerdeChoice, response_serde, subscription_serde};
use crate::store::{StoreSpec, Stores};
use crate::task::{StoreRef, StreamPartitioner};
use crate::topology::{OperatorSupplier, SinkSpec, SourceSpec};

const REGISTRATION: &str = "KTABLE-FK-JOIN-SUBSCRIPTION-REGISTRATION-";
const PROCESSOR: &str = "KTABLE-FK-JOIN-SUBSCRIPTION-PROCESSOR-";
const RESPONSE: &str = "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-";
const RESOLVER: &str = "KTABLE-FK-JOIN-SUBSCRIPTION-RESPONSE-RESOLVER-PROCESSOR-";
const STORE: &str = "KTABLE-FK-JOIN-SUBSCRIPTION-STATE-STORE-";
const OUTPUT: &str = "KTABLE-FK-JOIN-OUTPUT-";

/// An internal topic that carries subscriptions or responses between the two tables.
struct Channel {
    topic: String,
    partitioner: Option<StreamPartitioner>,
    sink: String,
    source: String,
    key: SerdeChoice,
    value: SerdeChoice,
}

/// Builder for a join's nodes.
struct Join<'a> {
    left: &'a Table,
    right: &'a Table,
    name: Option<&'a str>,
    is_left: bool,
}

impl Table {
    /// Inner-joins each row in this table with the row in `other` that its foreign key refers to.
    pub fn join_foreign(
        &self,
        other: &Self,
        (foreign_key, joiner): (Mapper, Combiner),
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        let join = Join { left: self, right: other, name, is_left: false };
        join.build(foreign_key, joiner, materialized.unwrap_or_default())
    }

    /// Like `join_foreign`, but unmatched rows are joined with null.
    pub fn left_join_foreign(
        &self,
        other: &Self,
        (foreign_key, joiner): (Mapper, Combiner),
        materialized: Option<Materialized>,
        name: Option<&str>,
    ) -> Result<Self> {
        let join = Join { left: self, right: other, name, is_left: true };
        join.build(foreign_key, joiner, materialized.unwrap_or_default())
    }
}

impl Join<'_> {
    fn build(
        self,
        foreign_key: Mapper,
        joiner: Combiner,
        materialized: Materialized,
    ) -> Result<Table> {
        let left = self.left;
        let right = self.right;
        right.origin.send_old_values(true);
        left.origin.send_old_values(true);
        let mut plan = left.plan.get();
        let plan = &mut *plan;
        let topic = self.node_name(plan, "-subscription-registration", REGISTRATION)? + "-topic";
        plan.topology.add_internal_topic(&topic, None);
        let sender = self.node_name(plan, "-subscription-registration-processor", REGISTRATION)?;
        let send = self.add_sender(plan, &sender, foreign_key.clone());
        let subscriptions = Channel {
            topic,
            partitioner: right.partitioner.as_ref().map(by_key),
            sink: self.node_name(plan, "-subscription-registration-sink", "KTABLE-SINK-")?,
            source: self.node_name(plan, "-subscription-registration-source", "KTABLE-SOURCE-")?,
            key: SerdeChoice::key(right.key.clone()),
            value: SerdeChoice::key(left.key.clone()).wrapped(subscription_serde),
        };
        let value = subscriptions.value.clone();
        let received = self.add_channel(plan, &[send], subscriptions, &right.sources);
        let responders = self.add_responders(plan, received, value)?;
        let topic = self.node_name(plan, "-subscription-response", RESPONSE)? + "-topic";
        plan.topology.add_internal_topic(&topic, None);
        let responses = Channel {
            topic,
            partitioner: left.partitioner.as_ref().map(by_key),
            sink: self.node_name(plan, "-subscription-response-sink", "KTABLE-SINK-")?,
            source: self.node_name(plan, "-subscription-response-source", "KTABLE-SOURCE-")?,
            key: SerdeChoice::key(left.key.clone()),
            value: SerdeChoice::value(right.value.clone()).wrapped(response_serde),
        };
        let mut sources = left.sources.clone();
        sources.insert(responses.source.clone());
        let response = self.add_channel(plan, &responders, responses, &left.sources);
        let resolver = self.add_resolver(plan, response, sender.into(), foreign_key, joiner)?;
        self.add_result(plan, resolver, materialized, sources)
    }

    fn node_name(&self, plan: &mut Plan, suffix: &str, prefix: &str) -> Result<String> {
        plan.suffixed_or(self.name, suffix, prefix)
    }

    fn add_step(
        plan: &mut Plan,
        parent: NodeId,
        name: &str,
        supplier: OperatorSupplier,
        stores: Vec<String>,
    ) -> NodeId {
        plan.add(
            &[parent],
            GraphNode::new(name, Step::Processor { supplier, stores, own_store: None }),
        )
    }

    /// Adds the node that sends subscriptions for the left table's rows.
    fn add_sender(&self, plan: &mut Plan, name: &str, foreign_key: Mapper) -> NodeId {
        let has_history = SharedFlag::default();
        let history = has_history.clone();
        let is_left = self.is_left;
        let value = LazySerde::new(SerdeChoice::value(self.left.value.clone()));
        let supplier = supply(move || SubscriptionSender {
            foreign_key: foreign_key.clone(),
            value: value.clone(),
            is_left,
            has_history: history.clone(),
        });
        let node = Self::add_step(plan, self.left.node, name, supplier, Vec::new());
        plan.node_mut(node).versioned_flags.push((None, has_history));
        node
    }

    /// Adds the sink and source of a topic that is copartitioned with the sources in `copartitioned_with`.
    fn add_channel(
        &self,
        plan: &mut Plan,
        parents: &[NodeId],
        channel: Channel,
        copartitioned_with: &HashSet<String>,
    ) -> NodeId {
        let Channel { topic, partitioner, sink, source, key, value } = channel;
        let step = Step::Sink(SinkSpec {
            topic: TopicChoice::Topic(topic.clone()),
            key: key.clone(),
            value: value.clone(),
            partitioner,
        });
        let sink = plan.add(parents, GraphNode::new(sink, step));
        let mut group = copartitioned_with.clone();
        group.insert(source.clone());
        plan.copartition(group);
        let topics = TopicSelection::from(&topic[..]);
        let spec = SourceSpec { topics, key, value, extractor: None, reset: None };
        plan.add(&[sink], GraphNode::new(source, Step::Source(spec)))
    }

    /// Adds the nodes that send responses, both to new subscriptions and when a right row changes.
    fn add_responders(
        &self,
        plan: &mut Plan,
        received: NodeId,
        value: SerdeChoice,
    ) -> Result<[NodeId; 2]> {
        let store = self.node_name(plan, "-subscription-store", STORE)?;
        let supplier = Stores::persistent_timestamped_key_value_store(&store);
        let mut spec = StoreSpec::new(supplier, Some(Bytes::serde()), None);
        spec.value = value;
        spec.is_timestamped = true;
        plan.add(&[ROOT], GraphNode::new(&store, Step::Store(spec)));
        let rows = SubscriptionStore {
            store: StoreRef::new(&store),
            foreign: LazySerde::new(SerdeChoice::key(self.right.key.clone())),
            primary: LazySerde::new(SerdeChoice::key(self.left.key.clone())),
        };
        let name = self.node_name(plan, "-subscription-receive", PROCESSOR)?;
        let kept = rows.clone();
        let supplier = supply(move || SubscriptionReceiver(kept.clone()));
        let receive = Self::add_step(plan, received, &name, supplier, vec![store.clone()]);
        let getter = self.right.origin.getter();
        let name = self.node_name(plan, "-subscription-join-foreign", PROCESSOR)?;
        let stores = getter.store_names();
        let supplier = supply(move || SubscriptionJoin(getter.clone()));
        let joined = Self::add_step(plan, receive, &name, supplier, stores);
        let name = self.node_name(plan, "-foreign-join-subscription", PROCESSOR)?;
        let has_history = SharedFlag::default();
        let history = has_history.clone();
        let supplier =
            supply(move || SubscriberNotifier { rows: rows.clone(), has_history: history.clone() });
        let notify = Self::add_step(plan, self.right.node, &name, supplier, vec![store]);
        plan.node_mut(notify).versioned_flags.push((None, has_history));
        Ok([joined, notify])
    }

    /// Adds the node that joins responses with the left rows.
    fn add_resolver(
        &self,
        plan: &mut Plan,
        response: NodeId,
        sender: Arc<str>,
        foreign_key: Mapper,
        joiner: Combiner,
    ) -> Result<NodeId> {
        let getter = self.left.origin.getter();
        let stores = getter.store_names();
        let name = self.node_name(plan, "-subscription-response-resolver", RESOLVER)?;
        let value = LazySerde::new(SerdeChoice::value(self.left.value.clone()));
        let is_left = self.is_left;
        let supplier = supply(move || ResponseResolver {
            table: getter.clone(),
            value: value.clone(),
            joiner: joiner.clone(),
            foreign_key: foreign_key.clone(),
            sender: Arc::clone(&sender),
            is_left,
        });
        Ok(Self::add_step(plan, response, &name, supplier, stores))
    }

    /// Adds the result table.
    fn add_result(
        &self,
        plan: &mut Plan,
        resolver: NodeId,
        materialized: Materialized,
        sources: HashSet<String>,
    ) -> Result<Table> {
        let name = self.node_name(plan, "-result", OUTPUT)?;
        let mut store_options = plan.materialize(materialized, OUTPUT)?;
        store_options.inherit(self.left.key.as_ref(), None);
        let table = SourceTable::new(&store_options.name, store_options.is_queryable);
        let step = Step::ToTable { table: table.clone(), store: store_options.row_store() };
        let mut node = GraphNode::new(&name, step);
        node.is_versioned = Some(store_options.is_versioned());
        let node = plan.add(&[resolver], node);
        Ok(Table::new(
            &self.left.plan,
            TableParts {
                name,
                key: self.left.key.clone(),
                value: store_options.options.value_serde.clone(),
                sources,
                node,
                origin: Rc::new(TableOrigin::Source(table)),
                store_name: store_options.queryable_name(),
            },
        ))
    }
}

/// Adapts a table's partitioner to the join's internal topics. It receives only the key and must
/// return exactly one partition.
fn by_key(partitioner: &StreamPartitioner) -> StreamPartitioner {
    let partitioner = Arc::clone(partitioner);
    Arc::new(move |topic, key, _, partitions| {
        let chosen = partitioner(topic, key, None, partitions)?;
        if chosen.as_ref().is_some_and(|chosen| chosen.len() != 1) {
            return Err(Error::argument(
                "The partitions returned by StreamPartitioner#partitions method when used for FK join should be a \
                 singleton set",
            ));
        }
        Ok(chosen)
    })
}
