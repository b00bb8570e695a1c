//! Protects rows whose key is a record's topic, partition and offset from being overwritten.
//!
//! Such a key repeats if a transform gives two topics one name, or if a topic is recreated. The
//! table does not store a topic ID, and the earlier rows may have been written by another task. The
//! first records of each partition are therefore compared with the table: a redelivered record
//! leaves its row unchanged, whereas a different record does not.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{ConnectError, RecordPosition};

use super::dialect::{Run, SinkDialect, WriteError};
use super::{fields, statements};
use crate::Quotes;

/// Number of offsets that are verified when a task begins to read a partition.
const VERIFIED_OFFSETS: i64 = 10;

/// The original topic and lowest offset that a task has seen, by transformed topic and partition.
#[derive(Default)]
pub struct OffsetKeys(BTreeMap<String, BTreeMap<i32, (Arc<str>, i64)>>);

impl OffsetKeys {
    /// Returns whether a record must be written with [`write_verified`].
    ///
    /// # Errors
    /// Another topic has been routed to `topic`.
    pub fn observe(
        &mut self,
        topic: &str,
        position: &RecordPosition,
    ) -> Result<bool, ConnectError> {
        let partitions = match self.0.get_mut(topic) {
            Some(partitions) => partitions,
            None => self.0.entry(topic.to_owned()).or_default(),
        };
        let (original, lowest) = partitions
            .entry(position.partition)
            .or_insert_with(|| (Arc::clone(&position.topic), position.offset));
        if *original != position.topic {
            return Err(ConnectError::connect(format!(
                "topics {original} and {} are both routed to {topic}, so records with the same \
                 offset would overwrite each other; hint: name the table in table.name.format \
                 instead of renaming the topics",
                position.topic
            )));
        }
        *lowest = position.offset.min(*lowest);
        Ok(position.offset - *lowest < VERIFIED_OFFSETS)
    }
}

/// Writes a record's row, and fails if that changed a value. The caller must then roll back.
pub async fn write_verified<D: SinkDialect>(
    connection: &mut D,
    quotes: Quotes,
    run: &Run,
    record: &ConnectRecord,
) -> Result<(), WriteError> {
    let mut key = Vec::new();
    for column in run.keys_and_others().0 {
        key.extend(D::default_of(&fields::value(column, record), &column.schema, &column.kind)?);
    }
    let key: Vec<&str> = key.iter().map(String::as_str).collect();
    let table = quotes.table(&run.table);
    let condition = statements::condition(quotes, run, &key);
    let sql = format!("SELECT {} FROM {table}{condition}", statements::list(quotes, &run.columns));
    let read_error =
        |error: D::Error| WriteError::from_database_error(error, &format!("cannot read {table}"));
    let before = connection.query(&sql).await.map_err(read_error)?.concat();
    connection.write(quotes, run).await?;
    if before.is_empty() {
        return Ok(());
    }
    let after = connection.query(&sql).await.map_err(read_error)?.concat();
    // A column that was added after the first delivery is null.
    if before.iter().zip(&after).all(|(old, new)| old.is_none() || old == new) {
        return Ok(());
    }
    Err(WriteError::from_task_error(ConnectError::connect(format!(
        "table {table} already has a different row{condition}: the topic was recreated, or the \
         row or the transforms have changed; hint: write to another table, or change the topic \
         name in the earlier rows, or delete them"
    ))))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn first_offsets_are_verified_and_merged_topics_are_rejected() {
        let mut keys = OffsetKeys::default();
        let mut observe = |topic: &str, offset| {
            keys.observe("routed", &RecordPosition { topic: topic.into(), partition: 0, offset })
                .ok()
        };
        assert_eq!(
            [50, 60, 0, 50].map(|offset| observe("a", offset)),
            [true, false, true, false].map(Some)
        );
        assert_eq!(observe("b", 70), None);
    }
}
