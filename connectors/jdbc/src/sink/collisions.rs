//! Holds records that collide with another key's row until that row is out of the way. Performs no
//! I/O.
//!
//! A source can delete the key `a` and create `A`, or move a unique value to another row. The sink
//! receives such changes out of order if they are in different partitions, and meets their result
//! when it replays older records. The collision then ends with a later record: either the other row
//! changes, or the colliding record is replaced by a newer one with its key. A collision that lasts
//! is real.

use std::borrow::Cow;
use std::time::Duration;

use ottla_connect_api::data::Value;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition, SinkOffsets, SinkPartition};
use tokio::time::Instant;

use super::changed_keys::old_key;
use super::changes::{Change, Operation, partition_of};
use super::config::SinkConfig;
use super::dialect::WriteError;
use super::fields;
use crate::TableName;

/// Time after which a collision is real. It allows for a rebalance after another task has crashed.
const TIMEOUT: Duration = Duration::from_secs(120);
/// Time without new records after which a collision is real, if no delete can end it.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of records that wait.
const RECORDS_MAX: usize = 1000;

/// The index and error of each record that was not written, in order.
pub type Rejected = Vec<(usize, WriteError)>;

/// A record that has collided.
pub struct Collision {
    /// The record's index in its batch.
    pub index: usize,
    pub error: ConnectError,
    table: TableName,
    key: Vec<Value>,
    record: ConnectRecord,
    position: RecordPosition,
    is_table_shared: bool,
    since: Instant,
}

/// The table, key and record of collisions, in order. A later record of the same key may lack large
/// values that only these records have.
#[derive(Default)]
pub struct Unwritten<'a>(Vec<(&'a TableName, Vec<Value>, &'a ConnectRecord)>);

impl<'a> Unwritten<'a> {
    pub fn add(&mut self, config: &SinkConfig, change: &'a Change<'_>) {
        let Change { table, record, .. } = change;
        self.0.push((table, fields::key_values(config, &table.name, record), record.as_ref()));
    }

    /// Forgets the records that a change replaces.
    pub fn remove(&mut self, config: &SinkConfig, change: &Change<'_>) {
        if !self.0.is_empty() {
            let key = fields::key_values(config, &change.table.name, &change.record);
            self.0.retain(|(table, own, _)| !replaces(change, &key, table, own));
        }
    }

    /// Replaces a change's placeholders with the latest values of its key.
    pub fn complete(&self, config: &SinkConfig, change: &mut Change<'_>) {
        if self.0.is_empty() || change.operation != Operation::Write {
            return;
        }
        let key = fields::key_values(config, &change.table.name, &change.record);
        for (table, own, record) in self.0.iter().rev() {
            if replaces(change, &key, table, own)
                && let Value::Struct(earlier) = &record.value.value
                && let Value::Struct(row) = &mut change.record.to_mut().value.value
            {
                for (field, value) in row.schema.fields.iter().zip(&mut row.values) {
                    if config.placeholders.is_placeholder(&field.schema, value)
                        && let Some(known) = earlier.get(&field.name)
                    {
                        value.clone_from(known);
                    }
                }
            }
        }
    }
}

/// Returns true if a change with the key `changed` replaces the row of a table with this key.
fn replaces(change: &Change<'_>, changed: &[Value], table: &TableName, key: &[Value]) -> bool {
    change.table == *table
        && !change.is_for_keyless_row()
        && (change.operation == Operation::Truncate || changed == key)
}

/// The records that wait, in the order of their arrival.
#[derive(Default)]
pub struct Collisions(pub Vec<Collision>);

impl Collisions {
    /// Gives a batch the large values of the records that it replaces.
    pub fn complete(&self, config: &SinkConfig, changes: &mut [Change<'_>]) {
        let waiting = self.0.iter().map(|old| (&old.table, old.key.clone(), &old.record));
        let mut unwritten = Unwritten(waiting.collect());
        for change in changes {
            unwritten.complete(config, change);
            unwritten.remove(config, change);
        }
    }

    /// Takes the collisions out of a batch's rejected records, and drops the records that the rest
    /// of the batch has replaced.
    pub fn update(&mut self, config: &SinkConfig, changes: &[Change<'_>], rejected: &mut Rejected) {
        if self.0.is_empty() && rejected.is_empty() {
            return;
        }
        for change in changes {
            let Change { index, table, record, .. } = change;
            let key = fields::key_values(config, &table.name, record);
            // A replayed record of the earlier key collides with the row that has the new key.
            if let Some(earlier) = old_key(config, &table.name, record) {
                self.0.retain(|old| old.table != *table || old.key != earlier);
            }
            match rejected.iter().position(|(rejected, _)| rejected == index) {
                Some(found) if rejected[found].1.is_collision => self.0.push(Collision {
                    index: *index,
                    error: rejected.remove(found).1.error,
                    table: table.clone(),
                    key,
                    record: record.as_ref().clone(),
                    position: change.position.clone(),
                    is_table_shared: change.is_table_shared,
                    since: Instant::now(),
                }),
                Some(_) => {}
                None => self.0.retain(|old| !replaces(change, &key, &old.table, &old.key)),
            }
        }
    }

    /// Returns the changes to try again.
    pub fn changes(&self) -> Vec<Change<'_>> {
        let mut changes = Vec::new();
        for (index, waiting) in self.0.iter().enumerate() {
            changes.push(Change {
                index,
                operation: Operation::Write,
                table: waiting.table.clone(),
                record: Cow::Borrowed(&waiting.record),
                position: &waiting.position,
                is_table_shared: waiting.is_table_shared,
            });
        }
        changes
    }

    /// Keeps the [`changes`](Self::changes) that were rejected again and not replaced.
    pub fn retried(&mut self, rejected: Rejected) {
        let mut rejected = rejected.into_iter().peekable();
        for (index, tried) in std::mem::take(&mut self.0).into_iter().enumerate() {
            match rejected.next_if(|(rejected, _)| *rejected == index) {
                Some((_, failure)) => self.0.push(Collision { error: failure.error, ..tried }),
                None => self.0.retain(|old| old.table != tried.table || old.key != tried.key),
            }
        }
    }

    /// Returns the oldest record's error with its position, and whether it is final. `idle` is the
    /// time since the last batch.
    pub fn oldest(&self, config: &SinkConfig, idle: Duration) -> Option<(ConnectError, bool)> {
        let Collision { error, position, since, .. } = self.0.first()?;
        let RecordPosition { topic, partition, offset } = position;
        let message = format!("offset {offset} of {topic}-{partition}: {}", error.message);
        let is_final = since.elapsed() >= TIMEOUT
            || self.0.len() > RECORDS_MAX
            || (!config.deletes && idle >= IDLE_TIMEOUT);
        Some((ConnectError::connect(message).caused_by(error.clone()), is_final))
    }

    /// Discards the records of partitions that another task will read again.
    pub fn revoke(&mut self, revoked: &[SinkPartition]) {
        self.0.retain(|waiting| !revoked.contains(&partition_of(&waiting.position)));
    }

    /// Lowers offsets so that they pass no waiting record.
    pub fn hold_back(&self, mut offsets: SinkOffsets) -> SinkOffsets {
        for Collision { position, .. } in &self.0 {
            if let Some(offset) = offsets.get_mut(&partition_of(position)) {
                *offset = position.offset.min(*offset);
            }
        }
        offsets
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_connect_api::data::{Field, Schema, SchemaAndValue, SchemaType, Struct};

    use super::super::config::config;
    use super::*;

    const UNCHANGED: &str = "__debezium_unavailable_value";

    fn change<'a>(position: &'a RecordPosition, key: &str, large: &str) -> Change<'a> {
        let fields = ["k", "large"].map(|name| Field::new(name, Schema::new(SchemaType::String)));
        let schema = Arc::new(Schema::structure(fields.to_vec()));
        let values = [key, large].map(|text| Value::String(text.to_owned())).to_vec();
        let row = Value::Struct(Struct { schema: Arc::clone(&schema), values });
        let record = Cow::Owned(ConnectRecord::new("t", SchemaAndValue::new(schema, row)));
        let table = TableName { schema: None, name: "t".to_owned() };
        Change {
            index: 0,
            operation: Operation::Write,
            table,
            record,
            position,
            is_table_shared: false,
        }
    }

    #[test]
    fn a_waiting_record_passes_its_large_values_to_the_next_record_of_its_key() {
        let config = config(&[("pk.mode", "record_value"), ("pk.fields", "k")]).expect("valid");
        let position = RecordPosition { topic: "t".into(), partition: 0, offset: 0 };
        let change = |(key, large)| change(&position, key, large);
        let mut collisions = Collisions::default();
        for collided in [("a", "old"), ("a", "new"), ("a", UNCHANGED)].map(change) {
            let mut rejected = vec![(0, WriteError::collision(&collided.table, "", ""))];
            collisions.update(&config, &[collided], &mut rejected);
        }
        let is_final = |idle| collisions.oldest(&config, idle).expect("a collision").1;
        assert!(!is_final(Duration::ZERO) && is_final(IDLE_TIMEOUT));

        let mut batch = [("b", UNCHANGED), ("a", UNCHANGED), ("a", UNCHANGED)].map(change);
        collisions.complete(&config, &mut batch);
        let expected = [("b", UNCHANGED), ("a", "new"), ("a", UNCHANGED)].map(change);
        let row = |change: Change<'_>| change.record.value.value.clone();
        assert_eq!(batch.map(row), expected.map(row));
    }
}
