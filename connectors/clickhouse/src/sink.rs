//! The ClickHouse sink connector and its task.
//!
//! Each batch is converted to a queue of inserts once. A retry sends only the rest of the queue,
//! with the same deduplication tokens. After a crash, the worker repeats each partition's part of
//! the batch exactly, which gives the same inserts and tokens again.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::sync::Arc;
use std::time::Duration;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::data::Value;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::removal::is_superseded_key;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SinkConnector, SinkPartition, SinkTask,
};
use ottla_connectors_common::descriptor;
use ottla_connectors_common::outbound::{AttemptError, Backoff};
use ottla_connectors_common::routing::{TopicRouting, own_positions};
use sha2::{Digest as _, Sha256};

use crate::columns::Column;
use crate::config::{
    CONNECTION_PROPERTIES, REPLACE_NULL, SKIP_UNKNOWN, SinkConfig, Table, definition,
};
use crate::rows::{JSON, RowEncoder};
use crate::server::{Server, StatementError};
use crate::warnings::{FieldWarnings, warn_about_settings};

const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
const SKIP_MISSING: &str = "suppressTableExistenceException";

/// ClickHouse's `ClickHouseSinkConnector`.
pub struct ClickHouseSink;

impl Connector for ClickHouseSink {
    descriptor!(
        class = "com.clickhouse.kafka.connect.ClickHouseSinkConnector",
        task_class = "com.clickhouse.kafka.connect.sink.ClickHouseSinkTask",
    );

    fn config(&self) -> ConfigDef {
        definition()
    }

    fn has_key(&self, name: &str) -> bool {
        name == CONNECTION_PROPERTIES
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        SinkConfig::new(config)?;
        Ok(vec![config.clone(); tasks_max.max(1)])
    }
}

impl SinkConnector for ClickHouseSink {
    fn start<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move {
            let config = SinkConfig::new(properties)?;
            warn_about_settings(&config);
            let task = ClickHouseTask {
                server: Server::new(&config)?,
                config,
                backoff: Backoff::new(INITIAL_BACKOFF, None),
                queue: VecDeque::new(),
                rejected: Vec::new(),
                topic_ids: BTreeMap::new(),
                warnings: FieldWarnings::default(),
            };
            Ok(Box::new(task) as Box<dyn SinkTask>)
        })
    }

    fn preflight<'a>(
        &'a self,
        properties: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let config = SinkConfig::new(properties)?;
            let server = Server::new(&config)?;
            server.known_settings().await.map_err(|error| AttemptError::from(error).error)?;
            let mut problems = Vec::new();
            for (topic, name) in TopicRouting::new(properties)?.fixed_names() {
                match table_columns(&server, &config, &name).await {
                    Ok(_) => {}
                    Err(StatementError::Missing(failure)) => {
                        let hint = "hint: create the table, or name it in topic2TableMap";
                        let message = format!("{topic} has no table: {}; {hint}", failure.error);
                        problems.push(("topics".to_owned(), message));
                    }
                    Err(error) => return Err(AttemptError::from(error).error),
                }
            }
            Ok(problems)
        })
    }
}

/// The columns and the encoder for each topic in a batch.
type Tables<'r> = BTreeMap<&'r str, (Vec<Column>, RowEncoder)>;

/// Rows that the server has not confirmed.
struct Insert {
    table: Table,
    format: &'static str,
    /// The rows, each with its record's index in the batch. Never empty.
    rows: Vec<(usize, Vec<u8>)>,
}

struct ClickHouseTask {
    config: SinkConfig,
    server: Server,
    backoff: Backoff,
    /// Empty between batches.
    queue: VecDeque<Insert>,
    rejected: Vec<(usize, ConnectError)>,
    topic_ids: BTreeMap<Arc<str>, String>,
    warnings: FieldWarnings,
}

impl SinkTask for ClickHouseTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move { self.put_from(records, &own_positions(records)?).await })
    }

    fn put_from<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
        positions: &'a [RecordPosition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            self.backoff.ready().await?;
            self.write(records, positions).await.map_err(|failure| self.backoff.failed(failure))?;
            self.backoff.succeeded();
            Ok(())
        })
    }

    fn needs_stable_batches(&self) -> bool {
        true
    }

    fn topic_identified(&mut self, partition: &SinkPartition, topic_id: &str) {
        self.topic_ids.insert(Arc::clone(&partition.topic), topic_id.to_owned());
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        self.rejected.sort_by_key(|(index, _)| *index);
        std::mem::take(&mut self.rejected)
    }

    fn assigned<'a>(
        &'a mut self,
        _: &'a [SinkPartition],
        taken: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        // The retried batch will lack the revoked partitions' records, so the queue must be
        // rebuilt.
        if !taken.is_empty() {
            self.queue.clear();
        }
        Box::pin(std::future::ready(Ok(())))
    }
}

impl ClickHouseTask {
    async fn write(
        &mut self,
        records: &[ConnectRecord],
        positions: &[RecordPosition],
    ) -> Result<(), AttemptError> {
        if self.queue.is_empty() {
            let tables = self.tables(records).await?;
            self.prepare(records, positions, tables);
        }
        while let Some(mut insert) = self.queue.pop_front() {
            let rows = insert.rows.iter().map(|(_, row)| row.as_slice());
            let mut body = rows.collect::<Vec<_>>().join(&b'\n');
            body.push(b'\n');
            let first = &positions[insert.rows[0].0];
            let topic_id = self.topic_ids.get(&first.topic).map_or("", String::as_str);
            let token = token(first, topic_id, &body);
            match self.server.insert(&insert.table, insert.format, body, &token).await {
                Ok(()) => {}
                Err(StatementError::Rows(error)) if insert.rows.len() == 1 => {
                    self.rejected.push((insert.rows[0].0, error));
                }
                // Splitting the insert would store its rows again at each level.
                Err(StatementError::View { error, .. }) => {
                    self.rejected.extend(insert.rows.iter().map(|row| (row.0, error.clone())));
                }
                Err(StatementError::Rows(_)) => {
                    let rows = insert.rows.split_off(insert.rows.len() / 2);
                    self.queue.push_front(Insert { table: insert.table.clone(), rows, ..insert });
                    self.queue.push_front(insert);
                }
                Err(error) => {
                    self.queue.push_front(insert);
                    return Err(error.into());
                }
            }
        }
        Ok(())
    }

    /// Fetches the columns for each topic that is not skipped. This runs for every batch because
    /// tables can change.
    async fn tables<'r>(
        &mut self,
        records: &'r [ConnectRecord],
    ) -> Result<Tables<'r>, AttemptError> {
        let topics: BTreeSet<&str> = records.iter().map(|record| record.topic.as_str()).collect();
        let mut tables = BTreeMap::new();
        for topic in topics {
            let Some(columns) = table_columns(&self.server, &self.config, topic).await? else {
                ottla_connect_warnings::skipped(
                    &format!("table of {topic}"),
                    format_args!("skipped records of {topic}: their table does not exist"),
                );
                continue;
            };
            let encoder = RowEncoder {
                validates: !self.config.settings.flag("bypassSchemaValidation"),
                fills_defaults: self.config.settings.flag(REPLACE_NULL),
                rejects_nulls: self.config.rejects_nulls,
                allowed: self.server.allowances().await?,
                ..RowEncoder::default()
            };
            tables.insert(topic, (columns, encoder));
        }
        Ok(tables)
    }

    fn prepare(
        &mut self,
        records: &[ConnectRecord],
        positions: &[RecordPosition],
        mut tables: Tables<'_>,
    ) {
        self.rejected.clear();
        let splits = !self.config.settings.flag("ignorePartitionsWhenBatching");
        let text_format = self.config.text_format();
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (index, record) in records.iter().enumerate() {
            let Some((columns, encoder)) = tables.get_mut(record.topic.as_str()) else { continue };
            let (format, row) = match &record.value.value {
                Value::Null => continue,
                // The delete could replace the row that remains under the key's current encoding.
                _ if is_superseded_key(record) => {
                    continue;
                }
                Value::String(text) => {
                    (text_format.name(), encoder.text_rows(columns, text_format, text))
                }
                _ => (JSON, encoder.row(columns, &record.value)),
            };
            let origin = splits.then(|| (&positions[index].topic, positions[index].partition));
            let group = (record.topic.as_str(), origin, format);
            match row {
                Ok(row) => groups.entry(group).or_default().push((index, row)),
                Err(error) => self.rejected.push((index, error)),
            }
        }
        for ((topic, _, format), rows) in groups {
            self.queue.push_back(Insert { table: self.config.table(topic), format, rows });
        }
        for (topic, (_, encoder)) in &mut tables {
            // The user has chosen either to drop such fields or to have their rows rejected.
            if self.config.server_settings.contains_key(SKIP_UNKNOWN) {
                encoder.dropped_fields.clear();
            }
            self.warnings.report(topic, encoder);
        }
    }
}

/// Fetches the columns of a topic's table, or returns `None` if the topic is skipped.
async fn table_columns(
    server: &Server,
    config: &SinkConfig,
    topic: &str,
) -> Result<Option<Vec<Column>>, StatementError> {
    match server.columns(&config.table(topic)).await {
        Err(StatementError::Missing(_)) if config.settings.flag(SKIP_MISSING) => Ok(None),
        columns => columns.map(Some),
    }
}

/// Builds a deduplication token. Topics that are routed to one table, or recreated, can have equal
/// rows at equal offsets, so the token covers the original topic and its ID.
fn token(first: &RecordPosition, topic_id: &str, body: &[u8]) -> String {
    let RecordPosition { topic, partition, offset } = first;
    let hash = Sha256::new().chain_update(topic_id).chain_update(body).finalize();
    let hash = hash[..8].iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
    format!("{topic}-{partition}-{offset}-{hash:016x}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn equal_rows_of_different_topics_have_different_tokens() {
        let tokens = [("a", "1"), ("b", "1"), ("a", "2")].map(|(topic, id)| {
            token(&RecordPosition { topic: topic.into(), partition: 0, offset: 0 }, id, b"{}")
        });
        assert_eq!(BTreeSet::from(tokens).len(), 3);
    }
}
