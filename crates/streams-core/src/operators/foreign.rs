//! The operators for a foreign-key table join.
//!
//! The two tables are partitioned by different keys, so they communicate through two internal
//! topics. When a left row changes, it subscribes to the right row that its foreign key refers to,
//! through a topic that is copartitioned with the right table. The right side stores the
//! subscription and responds with its current row, and responds again whenever that row changes.
//! Responses travel through a topic that is copartitioned with the left table.
//!
//! The left row may change while a response is in flight, and responses from different partitions
//! can arrive out of order. Each response therefore carries the hash of the left value that
//! subscribed. If the hash does not match the current left value, the response is stale and is
//! dropped.
//!
//! In an inner join, a subscription with no match gets a response only if an earlier result may
//! need to be deleted. This optimization assumes that every earlier response was applied. So when a
//! stale response would have deleted the result, the left side subscribes again and requests an
//! unconditional response.

use std::sync::Arc;

use super::drop_record;
use super::getter::ValueGetter;
use crate::error::{Error, Result};
use crate::functions::{Combiner, Mapper};
use crate::hash::murmur3;
use crate::plan::SharedFlag;
use crate::record::Record;
use crate::serde::{Instruction, LazySerde, Response, Subscription};
use crate::task::{Operator, ProcessorContext, StoreRef};
use crate::value::{Change, Row, Value};
use bytes::Bytes;

/// Sends subscriptions for the left table's rows.
pub(crate) struct SubscriptionSender {
    pub foreign_key: Mapper,
    /// The left value serde, used to compute hashes.
    pub value: LazySerde,
    pub is_left: bool,
    pub has_history: SharedFlag,
}

impl SubscriptionSender {
    fn subscribe(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        foreign: Option<Value>,
        instruction: Instruction,
        hash: Option<[i64; 2]>,
    ) -> Result<()> {
        let Some(key) = record.key.clone() else { return drop_record(context) };
        let partition = context.record_context().metadata.partition;
        let subscription = Subscription { hash, instruction, key, partition: Some(partition) };
        let record = record.clone().with_key(foreign);
        context.forward(record.with_value(Some(Value::new(subscription))))
    }

    /// Returns the subscriptions for an inner join update, given the old and new foreign keys. A
    /// new value with no foreign key has no result and is counted as dropped.
    fn inner(
        &self,
        context: &mut ProcessorContext<'_>,
        old: Option<Value>,
        new: Option<Option<Value>>,
    ) -> Result<Vec<(Option<Value>, Instruction)>> {
        let is_dropped = new == Some(None);
        if is_dropped {
            drop_record(context)?;
        }
        Ok(match (old, new.flatten()) {
            (None, None) => Vec::new(),
            (old, None) => vec![(old, Instruction::DeleteAndPropagate)],
            (Some(old), Some(new)) if old != new => {
                let unsubscribe = (Some(old), Instruction::Delete);
                vec![unsubscribe, (Some(new), Instruction::PropagateAlways)]
            }
            (_, new) => vec![(new, Instruction::PropagateIfFound)],
        })
    }

    /// Returns the subscriptions for a left join update.
    fn left(&self, old: Option<Value>, new: Option<Value>) -> Vec<(Option<Value>, Instruction)> {
        let unsubscribe =
            old.filter(|old| new.as_ref() != Some(old)).map(|old| (Some(old), Instruction::Delete));
        unsubscribe.into_iter().chain([(new, Instruction::PropagateAlways)]).collect()
    }
}

impl Operator for SubscriptionSender {
    fn init(&self, context: &mut ProcessorContext<'_>) -> Result<()> {
        self.value.get(context).map(|_| ())
    }

    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let change = Change::from_value(record.value.as_ref())?;
        if self.has_history.is_set() && !change.is_latest {
            return drop_record(context);
        }
        let foreign = |value: &Option<Value>| {
            let value = value.as_ref();
            value.map(|value| (self.foreign_key)(record.key.as_ref(), Some(value))).transpose()
        };
        let old = foreign(&change.old)?;
        let new = foreign(&change.new)?;
        if old.is_none() && new.is_none() {
            return Ok(());
        }
        let subscriptions = if self.is_left {
            self.left(old.flatten(), new.flatten())
        } else {
            self.inner(context, old.flatten(), new)?
        };
        let hash = hash_of(context, &self.value, change.new.as_ref())?;
        for (foreign, instruction) in subscriptions {
            self.subscribe(context, &record, foreign, instruction, hash)?;
        }
        Ok(())
    }
}

fn hash_of(
    context: &ProcessorContext<'_>,
    serde: &LazySerde,
    value: Option<&Value>,
) -> Result<Option<[i64; 2]>> {
    let Some(value) = value else { return Ok(None) };
    Ok(Some(murmur3(&serde.get(context)?.serialize("", value)?)))
}

/// Access to the subscription store, whose keys are the length-prefixed foreign key followed by the
/// left row's key.
#[derive(Clone)]
pub(crate) struct SubscriptionStore {
    pub store: StoreRef,
    pub foreign: LazySerde,
    pub primary: LazySerde,
}

impl SubscriptionStore {
    fn prefix(&self, context: &ProcessorContext<'_>, foreign: &Value) -> Result<Bytes> {
        let key = self.foreign.get(context)?.serialize("", foreign)?;
        let length = i32::try_from(key.len()).unwrap_or(i32::MAX);
        Ok([&length.to_be_bytes()[..], &key[..]].concat().into())
    }
}

/// Updates the subscription store and forwards each subscription to `SubscriptionJoin`.
pub(crate) struct SubscriptionReceiver(pub SubscriptionStore);

impl Operator for SubscriptionReceiver {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Some(subscription) =
            record.value.as_ref().map(Value::cast::<Subscription>).transpose()?
        else {
            return drop_record(context);
        };
        let Some(foreign) = &record.key else {
            if subscription.instruction != Instruction::PropagateAlways {
                return drop_record(context);
            }
            return context.forward(record);
        };
        let primary = self.0.primary.get(context)?.serialize("", &subscription.key)?;
        let key = [&self.0.prefix(context, foreign)?[..], &primary[..]].concat();
        let key = Value::new(Bytes::from(key));
        let store = self.0.store.id(context)?;
        let is_kept = !matches!(
            subscription.instruction,
            Instruction::Delete | Instruction::DeleteAndPropagate
        );
        let value = record.value.as_ref().filter(|_| is_kept);
        context.rows(store).put(&key, value, record.timestamp)?;
        context.forward(record)
    }
}

/// Responds to a subscription with the right table's current row.
pub(crate) struct SubscriptionJoin(pub ValueGetter);

impl Operator for SubscriptionJoin {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Some(value) = &record.value else { return Ok(()) };
        let Subscription { hash, instruction, key, partition } =
            value.cast::<Subscription>()?.clone();
        let row = match &record.key {
            Some(foreign) => self.0.get(context, foreign)?,
            None => None,
        };
        let timestamp = row.as_ref().map_or(-1, |row| row.timestamp).max(record.timestamp);
        let found = row.map(|row| row.value);
        let value = match instruction {
            Instruction::Delete => return Ok(()),
            Instruction::PropagateIfFound if found.is_none() => return Ok(()),
            Instruction::DeleteAndPropagate => None,
            Instruction::PropagateIfFound | Instruction::PropagateAlways => found,
        };
        let response = Value::new(Response { hash, value, partition });
        let record = record.with_key(Some(key)).with_timestamp(timestamp);
        context.forward(record.with_value(Some(response)))
    }
}

/// When a right row changes, sends the update to all its subscribers.
pub(crate) struct SubscriberNotifier {
    pub rows: SubscriptionStore,
    pub has_history: SharedFlag,
}

impl Operator for SubscriberNotifier {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let Some(foreign) = &record.key else { return drop_record(context) };
        let change = Change::from_value(record.value.as_ref())?;
        if self.has_history.is_set() && !change.is_latest {
            return drop_record(context);
        }
        let prefix = self.rows.prefix(context, foreign)?;
        let store = self.rows.store.id(context)?;
        for (_, Row { value, .. }) in context.rows(store).prefix_scan(&prefix)? {
            let Subscription { hash, key, partition, .. } = value.cast::<Subscription>()?.clone();
            let response = Value::new(Response { hash, value: change.new.clone(), partition });
            context.forward(record.clone().with_key(Some(key)).with_value(Some(response)))?;
        }
        Ok(())
    }
}

/// Joins responses with the left rows that subscribed.
pub(crate) struct ResponseResolver {
    pub table: ValueGetter,
    pub value: LazySerde,
    pub joiner: Combiner,
    pub is_left: bool,
    pub foreign_key: Mapper,
    /// Name of the node that sends the subscriptions.
    pub sender: Arc<str>,
}

impl ResponseResolver {
    /// Handles a stale no-match response. Deletes the result if the current row has no foreign key,
    /// and otherwise subscribes again.
    fn resolve_again(
        &self,
        context: &mut ProcessorContext<'_>,
        record: &Record,
        key: &Value,
        row: Option<&Value>,
    ) -> Result<()> {
        let foreign = row.map(|row| (self.foreign_key)(Some(key), Some(row))).transpose()?;
        let Some(foreign) = foreign.flatten() else {
            return context.forward(record.clone().with_value(None));
        };
        let Some(sender) = context.nodes.iter().position(|node| node.name == self.sender) else {
            return Err(Error::streams("a foreign-key join is missing its subscription sender"));
        };
        let subscription = Subscription {
            hash: hash_of(context, &self.value, row)?,
            instruction: Instruction::PropagateAlways,
            key: key.clone(),
            partition: Some(context.record_context().metadata.partition),
        };
        let record = record.clone().with_key(Some(foreign));
        context.forward_from(sender, record.with_value(Some(Value::new(subscription))))
    }
}

impl Operator for ResponseResolver {
    fn process(&self, context: &mut ProcessorContext<'_>, record: Record) -> Result<()> {
        let (Some(key), Some(value)) = (&record.key, &record.value) else {
            return Err(Error::streams("a subscription response has no key or value"));
        };
        let response = value.cast::<Response>()?;
        let row = self.table.get(context, key)?.map(|row| row.value);
        if hash_of(context, &self.value, row.as_ref())? != response.hash {
            if !self.is_left && response.value.is_none() {
                self.resolve_again(context, &record, key, row.as_ref())?;
            }
            return drop_record(context);
        }
        let is_tombstone = response.value.is_none() && (!self.is_left || row.is_none());
        let joined = if is_tombstone {
            None
        } else {
            (self.joiner)(None, row.as_ref(), response.value.as_ref())?
        };
        context.forward(record.clone().with_value(joined))
    }
}
