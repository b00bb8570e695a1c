//! Protects rows whose key is a record's topic, partition and offset from being overwritten.
//!
//! Such a key repeats if a transform gives two topics one name, or if a topic is recreated. A replay
//! of the same topic, on the other hand, may replace its rows. The stored topic ID tells these cases
//! apart. Unless it matches, each record up to the table's highest offset is verified: a redelivered
//! record leaves its row unchanged, whereas a different record does not. The ID is stored once that
//! offset has been reached.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::record::ConnectRecord;

use super::changes::Change;
use super::config::SinkConfig;
use super::dialect::{Run, SinkDialect, WriteError};
use super::topic_ids::{self, PartitionRows};
use super::{fields, statements, tables};
use crate::{DatabaseError as _, Quotes};

/// The state of the partitions that a task has written.
#[derive(Default)]
pub struct OffsetKeys {
    topic_ids: BTreeMap<Arc<str>, String>,
    partitions: BTreeMap<PartitionRows, Partition>,
    /// Indexes of the records in the current batch that must be verified.
    doubtful: BTreeSet<usize>,
    /// The IDs to store once the current batch is committed.
    confirmed: Vec<(PartitionRows, String)>,
}

struct Partition {
    /// The topic's name before transforms.
    original: Arc<str>,
    topic_id: Option<String>,
    last_offset: i64,
    /// The offset at which verification ends, or `None` if it has ended or was not needed.
    verification_end: Option<i64>,
}

impl OffsetKeys {
    pub fn topic_identified(&mut self, topic: &Arc<str>, id: &str) {
        self.topic_ids.insert(Arc::clone(topic), id.to_owned());
    }

    /// Finds the records to verify, before the batch's transaction begins.
    ///
    /// # Errors
    /// Two topics are routed to one name, or the table cannot be read.
    pub async fn begin_batch<D: SinkDialect>(
        &mut self,
        connection: &mut D,
        config: &SinkConfig,
        changes: &[Change<'_>],
    ) -> Result<(), ConnectError> {
        self.doubtful.clear();
        self.confirmed.clear();
        let groups: Vec<_> = changes.chunk_by(is_same_partition).collect();
        for group in groups {
            let Change { table, record, position, .. } = &group[0];
            let rows = PartitionRows {
                table: table.clone(),
                topic: record.topic.clone(),
                partition: position.partition,
            };
            let topic_id = self.topic_ids.get(&position.topic).cloned();
            let mut verification_end = match self.partitions.get(&rows) {
                Some(known) if known.original != position.topic => {
                    return Err(ConnectError::connect(format!(
                        "topics {} and {} are both routed to {}, so records with the same offset \
                         would overwrite each other; hint: name the table in table.name.format \
                         instead of renaming the topics",
                        known.original, position.topic, rows.topic
                    )));
                }
                // A batch that is retried does not continue, so its state is read again.
                Some(known)
                    if known.topic_id == topic_id && known.last_offset < position.offset =>
                {
                    known.verification_end
                }
                _ if topic_id.is_some()
                    && topic_ids::load(connection, &rows).await? == topic_id =>
                {
                    None
                }
                _ => Some(end_offset(connection, config, &rows).await?),
            };
            let last_offset = group[group.len() - 1].position.offset;
            if let Some(end) = verification_end {
                let earlier = group.iter().filter(|change| change.position.offset < end);
                self.doubtful.extend(earlier.map(|change| change.index));
                if last_offset + 1 >= end {
                    verification_end = None;
                    self.confirmed.extend(topic_id.clone().map(|id| (rows.clone(), id)));
                }
            }
            let original = Arc::clone(&position.topic);
            self.partitions
                .insert(rows, Partition { original, topic_id, last_offset, verification_end });
        }
        Ok(())
    }

    /// Returns whether a record must be written with [`write_verified`].
    pub fn is_doubtful(&self, change: &Change<'_>) -> bool {
        self.doubtful.contains(&change.index)
    }

    /// Stores the IDs that the committed batch has confirmed.
    pub async fn end_batch<D: SinkDialect>(
        &self,
        connection: &mut D,
        config: &SinkConfig,
    ) -> Result<(), ConnectError> {
        for (rows, id) in &self.confirmed {
            topic_ids::store(connection, rows, id, config.auto_create).await?;
        }
        Ok(())
    }
}

fn is_same_partition(left: &Change<'_>, right: &Change<'_>) -> bool {
    left.position.partition == right.position.partition
        && left.position.topic == right.position.topic
        && left.record.topic == right.record.topic
        && left.table == right.table
}

/// Returns the offset after the highest one among a partition's rows, or 0 if there are no rows.
async fn end_offset<D: SinkDialect>(
    connection: &mut D,
    config: &SinkConfig,
    rows: &PartitionRows,
) -> Result<i64, ConnectError> {
    let quotes = config.quotes::<D>();
    let table = quotes.table(&rows.table);
    let failed = |error: D::Error| error.into_task_error(&format!("cannot read {table}"));
    connection.begin().await.map_err(failed)?;
    let existing = connection.existing(&table).await.map_err(failed)?;
    let columns = fields::kafka_key_columns(config, &rows.table.name)?
        .map(|name| tables::find(&existing, name).map(|(name, _)| quotes.name(name)));
    let mut highest = None;
    if let [Some(topic), Some(partition), Some(offset)] = columns {
        let sql = format!(
            "SELECT max({offset}) FROM {table} WHERE {topic} = {} AND {partition} = '{}'",
            topic_ids::literal::<D>(&rows.topic)?,
            rows.partition
        );
        highest = connection.query(&sql).await.map_err(failed)?.concat().pop().flatten();
    }
    connection.run("COMMIT").await.map_err(failed)?;
    // If the column does not hold integers, all records are verified.
    Ok(highest.map_or(0, |text| text.parse().unwrap_or(i64::MAX).saturating_add(1)))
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
        "table {table} already has a different row{condition}, which may be from an earlier topic \
         with the same name; hint: if the topic was recreated, write to another table or change \
         the topic name in the earlier rows; for a replay, delete the rows from this offset onward"
    ))))
}
