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

use super::changes::{Change, Operation, partition_of};
use super::config::SinkConfig;
use super::dialect::WriteError;
use super::fields;
use crate::TableName;

/// Time after which a collision is real. It allows for a rebalance after another task has crashed.
const TIMEOUT: Duration = Duration::from_secs(120);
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
    since: Instant,
}

/// The records that wait, in the order of their arrival.
#[derive(Default)]
pub struct Collisions(pub Vec<Collision>);

impl Collisions {
    /// Takes the collisions out of a batch's rejected records, and drops the records that the rest
    /// of the batch has replaced.
    pub fn update(&mut self, config: &SinkConfig, changes: &[Change<'_>], rejected: &mut Rejected) {
        if self.0.is_empty() && rejected.is_empty() {
            return;
        }
        for change in changes {
            let Change { index, table, record, .. } = change;
            let key = fields::key_values(config, &table.name, record);
            match rejected.iter().position(|(rejected, _)| rejected == index) {
                Some(found) if rejected[found].1.is_collision => self.0.push(Collision {
                    index: *index,
                    error: rejected.remove(found).1.error,
                    table: table.clone(),
                    key,
                    record: record.as_ref().clone(),
                    position: change.position.clone(),
                    since: Instant::now(),
                }),
                Some(_) => {}
                None => self.0.retain(|waiting| {
                    waiting.table != *table
                        || (change.operation != Operation::Truncate && waiting.key != key)
                }),
            }
        }
    }

    /// Returns the changes to try again.
    pub fn changes(&self) -> Vec<Change<'_>> {
        let mut changes = Vec::new();
        for (index, Collision { table, record, position, .. }) in self.0.iter().enumerate() {
            let record = Cow::Borrowed(record);
            let table = table.clone();
            changes.push(Change { index, operation: Operation::Write, table, record, position });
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

    /// Returns the oldest record's error with its position, and whether it is final.
    pub fn oldest(&self) -> Option<(ConnectError, bool)> {
        let Collision { error, position, since, .. } = self.0.first()?;
        let RecordPosition { topic, partition, offset } = position;
        let message = format!("offset {offset} of {topic}-{partition}: {}", error.message);
        let is_final = since.elapsed() >= TIMEOUT || self.0.len() > RECORDS_MAX;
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
