//! The ClickHouse sink connector and its task.
//!
//! Each batch is converted to a queue of inserts once. A retry sends only the rest of the queue,
//! with the same deduplication tokens.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::data::Value;
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SinkConnector, SinkPartition, SinkTask,
};
use ottla_connectors_common::outbound::{AttemptError, Backoff};
use sha2::{Digest as _, Sha256};

use crate::columns::Column;
use crate::config::{CONNECTION_PROPERTIES, SinkConfig, Table, definition};
use crate::rows::{JSON, row, unknown_fields};
use crate::server::{Server, StatementError};

const INITIAL_BACKOFF: Duration = Duration::from_millis(100);
/// The maximum number of unmatched fields to log.
const LOGGED_FIELDS_MAX: usize = 100;

/// ClickHouse's `ClickHouseSinkConnector`.
pub struct ClickHouseSink;

impl Connector for ClickHouseSink {
    fn class(&self) -> &'static str {
        "com.clickhouse.kafka.connect.ClickHouseSinkConnector"
    }

    fn task_class(&self) -> &'static str {
        "com.clickhouse.kafka.connect.sink.ClickHouseSinkTask"
    }

    fn version(&self) -> &'static str {
        ottla_connectors_common::VERSION
    }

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
            let task = ClickHouseTask {
                server: Server::new(&config)?,
                config,
                backoff: Backoff::new(INITIAL_BACKOFF, None),
                queue: VecDeque::new(),
                rejected: Vec::new(),
                logged_fields: BTreeSet::new(),
            };
            Ok(Box::new(task) as Box<dyn SinkTask>)
        })
    }
}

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
    /// The unmatched fields already logged, as (topic, field name) pairs.
    logged_fields: BTreeSet<(String, String)>,
}

impl SinkTask for ClickHouseTask {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            self.backoff.ready().await?;
            self.write(records).await.map_err(|failure| self.backoff.failed(failure))?;
            self.backoff.succeeded();
            Ok(())
        })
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
    async fn write(&mut self, records: &[ConnectRecord]) -> Result<(), AttemptError> {
        if self.queue.is_empty() {
            let columns = self.columns(records).await?;
            self.prepare(records, &columns);
        }
        while let Some(mut insert) = self.queue.pop_front() {
            let rows = insert.rows.iter().map(|(_, row)| row.as_slice());
            let mut body = rows.collect::<Vec<_>>().join(&b'\n');
            body.push(b'\n');
            let token = token(records, &insert, &body);
            match self.server.insert(&insert.table, insert.format, body, &token).await {
                Ok(()) => {}
                Err(StatementError::Rows(error)) if insert.rows.len() == 1 => {
                    self.rejected.push((insert.rows[0].0, error));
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
    async fn columns<'r>(
        &self,
        records: &'r [ConnectRecord],
    ) -> Result<BTreeMap<&'r str, Vec<Column>>, AttemptError> {
        let skips = self.config.settings.flag("suppressTableExistenceException");
        let topics: BTreeSet<&str> = records.iter().map(|record| record.topic.as_str()).collect();
        let mut all = BTreeMap::new();
        for topic in topics {
            match self.server.columns(&self.config.table(topic)).await {
                Ok(columns) => drop(all.insert(topic, columns)),
                Err(StatementError::Missing(_)) if skips => {
                    tracing::warn!(
                        topic,
                        "records skipped: their table in ClickHouse does not exist"
                    );
                }
                Err(error) => return Err(error.into()),
            }
        }
        Ok(all)
    }

    fn prepare(&mut self, records: &[ConnectRecord], tables: &BTreeMap<&str, Vec<Column>>) {
        self.rejected.clear();
        let validates = !self.config.settings.flag("bypassSchemaValidation");
        let splits = !self.config.settings.flag("ignorePartitionsWhenBatching");
        let mut groups: BTreeMap<_, Vec<_>> = BTreeMap::new();
        for (index, record) in records.iter().enumerate() {
            let Some(columns) = tables.get(record.topic.as_str()) else { continue };
            let (format, row) = match &record.value.value {
                Value::Null => continue,
                Value::String(text) => {
                    (self.config.text_format(), Ok(text.trim_end_matches('\n').as_bytes().to_vec()))
                }
                _ => (JSON, row(columns, &record.value, validates)),
            };
            let group = (record.topic.as_str(), record.partition.filter(|_| splits), format);
            match row {
                Ok(row) => groups.entry(group).or_default().push((index, row)),
                Err(error) => self.rejected.push((index, error)),
            }
        }
        for ((topic, _, format), rows) in groups {
            let newest = &records[rows[rows.len() - 1].0].value.value;
            self.log_unmatched_fields(topic, unknown_fields(&tables[topic], newest));
            self.queue.push_back(Insert { table: self.config.table(topic), format, rows });
        }
    }

    fn log_unmatched_fields(&mut self, topic: &str, fields: Vec<String>) {
        for field in fields {
            if self.logged_fields.len() < LOGGED_FIELDS_MAX
                && self.logged_fields.insert((topic.to_owned(), field.clone()))
            {
                tracing::warn!(topic, field, "the table in ClickHouse has no column for a field");
            }
        }
    }
}

/// Builds a deduplication token from the rows' position and hash. If it used only offsets, records
/// from a recreated topic would be dropped as duplicates.
fn token(records: &[ConnectRecord], insert: &Insert, body: &[u8]) -> String {
    let first = &records[insert.rows[0].0];
    let partition = first.partition.unwrap_or(0);
    let offset = first.offset.unwrap_or(0);
    let hash = Sha256::digest(body);
    let hash = hash[..8].iter().fold(0, |number, byte| number << 8 | u64::from(*byte));
    format!("{}-{partition}-{offset}-{hash:016x}", first.topic)
}
