//! Tracks the assigned partitions, because truncates and tombstones depend on the records around
//! them.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::{ConnectError, RecordPosition, SinkPartition};
use ottla_connect_warnings::{resolve, warn};

use super::events::{EventReader, Handling, is_delete_event};
use crate::sink::changes::{Batch, partition_of};

/// The assigned partitions, each with whether its last record was a delete event, if it had one.
#[derive(Default)]
pub struct Partitions(BTreeMap<SinkPartition, Option<bool>>);

impl Partitions {
    /// Updates the assignment, and warns of topics whose truncates would be rejected.
    pub fn assign(
        &mut self,
        reader: EventReader,
        added: &[SinkPartition],
        revoked: &[SinkPartition],
    ) {
        for partition in revoked {
            self.0.remove(partition);
        }
        self.0.extend(added.iter().map(|partition| (partition.clone(), None)));
        for SinkPartition { topic, .. } in added.iter().chain(revoked) {
            let subject = format!("truncates in {topic}");
            match self.check_truncate(topic) {
                Err(error) if reader.truncates == Handling::Apply => warn(&subject, error.message),
                _ => resolve(&subject),
            }
        }
    }

    /// Rejects a truncate that is not ordered with all other records of its topic. A connector that
    /// applies truncates has only one task, which is assigned all partitions.
    pub fn check_truncate(&self, topic: &Arc<str>) -> Result<(), ConnectError> {
        if !self.0.contains_key(&SinkPartition { topic: Arc::clone(topic), partition: 1 }) {
            return Ok(());
        }
        Err(ConnectError::data(format!(
            "topic {topic} has several partitions, so its truncate events are rejected: they could \
             remove later rows and keep earlier ones; hint: use one partition, or set \
             truncate.enabled=false and delete the rows yourself"
        )))
    }

    /// Returns whether the previous record in a record's partition is a delete event, or `None` if
    /// the task has not received that record.
    pub fn follows_delete(&self, batch: Batch<'_>, index: usize) -> Option<bool> {
        let own = &batch.positions[index];
        match batch.positions[..index].iter().rposition(|other| is_same_partition(own, other)) {
            Some(previous) => Some(is_delete_event(&batch.records[previous])),
            None => *self.0.get(&partition_of(own))?,
        }
    }

    /// Notes the last record of each partition in a batch that has been written.
    pub fn advance(&mut self, batch: Batch<'_>) {
        let mut end = 0;
        for group in batch.positions.chunk_by(is_same_partition) {
            end += group.len();
            self.0.insert(partition_of(&group[0]), Some(is_delete_event(&batch.records[end - 1])));
        }
    }
}

fn is_same_partition(left: &RecordPosition, right: &RecordPosition) -> bool {
    left.partition == right.partition && left.topic == right.topic
}
