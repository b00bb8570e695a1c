//! The sink connector classes and their task, which backs off between attempts.

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SinkConnector, SinkOffsets, SinkPartition,
    SinkTask,
};
use ottla_connect_warnings::{resolve, retrying};
use ottla_connectors_common::descriptor;
use ottla_connectors_common::routing::{TopicRouting, own_positions};
use tokio::time::{Instant, sleep_until};

use super::changes::{Batch, Routes, key_changes, partition_of};
use super::collisions::Collisions;
use super::config::{self, SinkConfig};
use super::debezium;
use super::debezium::partitions::Partitions;
use super::dialect::SinkDialect;
use super::tables::missing_table;
use super::writer::Writer;
use crate::DatabaseError as _;
use crate::database::{Database, Vendor, is_driver_key};
use crate::mysql::MySql;
use crate::postgres::Postgres;

/// Subject of the warning about records that wait for another row to change.
const COLLISION: &str = "key collision";

/// Confluent's `JdbcSinkConnector`, for PostgreSQL, MySQL and MariaDB.
pub struct JdbcSink;

/// Aiven's `JdbcSinkConnector`, for the same databases.
pub struct AivenJdbcSink;

/// Debezium's `JdbcSinkConnector`, for the same databases. It also writes change events.
pub struct DebeziumJdbcSink;

impl Connector for JdbcSink {
    descriptor!(
        class = "io.confluent.connect.jdbc.JdbcSinkConnector",
        task_class = "io.confluent.connect.jdbc.sink.JdbcSinkTask",
    );

    fn config(&self) -> ConfigDef {
        config::definition(Vendor::Confluent)
    }

    fn has_key(&self, name: &str) -> bool {
        is_driver_key(name)
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        Ok(vec![config.clone(); tasks_max.max(1)])
    }
}

impl Connector for AivenJdbcSink {
    descriptor!(
        class = "io.aiven.connect.jdbc.JdbcSinkConnector",
        task_class = "io.aiven.connect.jdbc.sink.JdbcSinkTask",
    );

    fn config(&self) -> ConfigDef {
        config::definition(Vendor::Aiven)
    }

    fn has_key(&self, name: &str) -> bool {
        is_driver_key(name)
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        JdbcSink.task_configs(config, tasks_max)
    }
}

impl Connector for DebeziumJdbcSink {
    descriptor!(
        class = "io.debezium.connector.jdbc.JdbcSinkConnector",
        task_class = "io.debezium.connector.jdbc.JdbcSinkConnectorTask",
    );

    fn config(&self) -> ConfigDef {
        debezium::config::definition()
    }

    fn validate(&self, config: &Properties) -> Vec<(String, String)> {
        debezium::config::conflicts(config)
    }

    fn has_key(&self, name: &str) -> bool {
        is_driver_key(name)
    }

    fn task_configs(
        &self,
        config: &Properties,
        tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        // A task knows how many partitions a topic has only if it is assigned all of them.
        let truncates = debezium::config::definition().parse(config)?.flag("truncate.enabled");
        JdbcSink.task_configs(config, if truncates { 1 } else { tasks_max })
    }
}

impl SinkConnector for JdbcSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move { start(config::read(Vendor::Confluent, config)?, config) })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move { preflight(config::read(Vendor::Confluent, config)?).await })
    }
}

impl SinkConnector for AivenJdbcSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move { start(config::read(Vendor::Aiven, config)?, config) })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move { preflight(config::read(Vendor::Aiven, config)?).await })
    }
}

impl SinkConnector for DebeziumJdbcSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move { start(debezium::config::read(config)?, config) })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move { preflight(debezium::config::read(config)?).await })
    }
}

fn start(
    (database, config): (Database, SinkConfig),
    properties: &Properties,
) -> Result<Box<dyn SinkTask>, ConnectError> {
    let routing = TopicRouting::new(properties)?;
    Ok(match database {
        Database::Postgres(server) => Box::new(JdbcTask::<Postgres>::new(config, routing, server)?),
        Database::MySql(server) => Box::new(JdbcTask::<MySql>::new(config, routing, server)?),
    })
}

async fn preflight(
    (database, config): (Database, SinkConfig),
) -> Result<Vec<(String, String)>, ConnectError> {
    let problems = match database {
        Database::Postgres(server) => table_problems::<Postgres>(&config, &server).await?,
        Database::MySql(server) => table_problems::<MySql>(&config, &server).await?,
    };
    Ok(problems.into_iter().map(|message| ("topics".to_owned(), message)).collect())
}

/// Logs in, and checks the tables that are known before the first record arrives.
async fn table_problems<D: SinkDialect>(
    config: &SinkConfig,
    server: &D::Server,
) -> Result<Vec<String>, ConnectError> {
    let routes = match Routes::new::<D>(config) {
        Ok(routes) => routes,
        Err(error) => return Ok(vec![error.message]),
    };
    let failed = |error: D::Error| error.into_task_error("cannot look up the tables");
    let mut connection = D::open(server).await?;
    connection.begin().await.map_err(failed)?;
    let mut problems = Vec::new();
    for table in routes.tables() {
        let name = config.quotes::<D>().table(table);
        if !config.auto_create && connection.existing(&name).await.map_err(failed)?.is_empty() {
            problems.push(missing_table(config, &name));
        }
    }
    connection.run("COMMIT").await.map_err(failed)?;
    connection.close().await;
    Ok(problems)
}

struct JdbcTask<D: SinkDialect> {
    writer: Writer<D>,
    routes: Routes,
    routing: TopicRouting,
    /// Empty except in Debezium's sink.
    partitions: Partitions,
    collisions: Collisions,
    /// The time at which records were last written.
    written_at: Instant,
    /// Records from the last batch that the database rejected.
    rejected: Vec<(usize, ConnectError)>,
    /// Number of failures since the last successful batch.
    failures: u64,
    not_before: Option<Instant>,
    /// Present if the task has written a batch only up to a key change.
    halt: Option<Halt>,
}

/// A failure that the task reports once the worker has the offsets of the records before it. These
/// records could not be replayed after the user has changed the table's key.
struct Halt {
    error: ConnectError,
    /// The offset of each partition's first unwritten record.
    offsets: SinkOffsets,
}

impl<D: SinkDialect> JdbcTask<D> {
    fn new(
        config: SinkConfig,
        routing: TopicRouting,
        server: D::Server,
    ) -> Result<Self, ConnectError> {
        Ok(JdbcTask {
            routes: Routes::new::<D>(&config)?,
            routing,
            partitions: Partitions::default(),
            collisions: Collisions::default(),
            written_at: Instant::now(),
            writer: Writer::new(config, server),
            rejected: Vec::new(),
            failures: 0,
            not_before: None,
            halt: None,
        })
    }

    /// Writes a batch, and returns the index and error of each rejected record.
    async fn write(
        &mut self,
        batch: Batch<'_>,
    ) -> Result<Vec<(usize, ConnectError)>, ConnectError> {
        self.check_halt()?;
        self.retry_collisions().await?;
        let config = self.writer.config();
        let mut changes = Vec::with_capacity(batch.records.len());
        let mut rejected = Vec::new();
        for index in 0..batch.records.len() {
            match self.routes.change::<D>(config, &self.partitions, &self.routing, batch, index) {
                Ok(change) => changes.extend(change),
                Err(failure) if failure.is_caused_by_record && config.tolerates_errors => {
                    rejected.push((index, failure.error));
                }
                Err(failure) => return Err(failure.error),
            }
        }
        self.collisions.complete(config, &mut changes);
        let ends = if config.upserts_by_fields() { key_changes(&changes) } else { Vec::new() };
        let mut start = 0;
        for end in ends.into_iter().chain([changes.len()]) {
            let part = &changes[start..end];
            let mut left_out = match self.writer.write(part, false).await {
                Err(error) if start > 0 && !error.is_retriable() => {
                    let first = part[0].index;
                    rejected.retain(|(index, _)| *index < first);
                    let mut offsets = SinkOffsets::new();
                    for unwritten in &batch.positions[first..] {
                        offsets.entry(partition_of(unwritten)).or_insert(unwritten.offset);
                    }
                    self.halt = Some(Halt { error, offsets });
                    break;
                }
                written => written?,
            };
            self.collisions.update(self.writer.config(), part, &mut left_out);
            rejected.extend(left_out.into_iter().map(|(index, failure)| (index, failure.error)));
            start = end;
        }
        if !changes.is_empty() {
            self.written_at = Instant::now();
        }
        // Only the records of the current batch can go to the dead-letter queue.
        if self.writer.config().tolerates_errors {
            let retried = self.retry_collisions().await;
            let remaining = std::mem::take(&mut self.collisions).0;
            retried?;
            rejected.extend(remaining.into_iter().map(|waiting| (waiting.index, waiting.error)));
        }
        if self.writer.config().debezium.is_some() {
            self.partitions.advance(batch);
        }
        rejected.sort_by_key(|(index, _)| *index);
        Ok(rejected)
    }

    fn check_halt(&self) -> Result<(), ConnectError> {
        self.halt.as_ref().map_or(Ok(()), |halt| Err(halt.error.clone()))
    }

    async fn retry_collisions(&mut self) -> Result<(), ConnectError> {
        if !self.collisions.0.is_empty() {
            let rejected = self.writer.write(&self.collisions.changes(), true).await?;
            self.collisions.retried(rejected);
        }
        Ok(())
    }

    /// Reports the records that wait, and fails if they have waited for too long.
    fn check_collisions(&self) -> Result<(), ConnectError> {
        match self.collisions.oldest(self.writer.config(), self.written_at.elapsed()) {
            Some((error, true)) => return Err(error),
            Some((error, false)) => {
                retrying(COLLISION, format_args!("waiting for a row to change at {error}"));
            }
            None => resolve(COLLISION),
        }
        Ok(())
    }
}

impl<D: SinkDialect> SinkTask for JdbcTask<D> {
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
            if let Some(time) = self.not_before.take() {
                sleep_until(time).await;
            }
            let error = match self.write(Batch { records, positions }).await {
                Ok(rejected) => {
                    self.rejected = rejected;
                    self.failures = 0;
                    return Ok(());
                }
                Err(error) => error,
            };
            self.failures += 1;
            let config = self.writer.config();
            if !error.is_retriable() || config.retries_max.is_some_and(|max| self.failures > max) {
                // The worker would retry a retriable error forever.
                return Err(ConnectError::connect(error.message.clone()).caused_by(error));
            }
            self.not_before = Some(Instant::now() + config.retry_backoff);
            Err(error)
        })
    }

    fn assigned<'a>(
        &'a mut self,
        added: &'a [SinkPartition],
        revoked: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        self.collisions.revoke(revoked);
        if let Some(reader) = self.writer.config().debezium {
            self.partitions.assign(reader, added, revoked);
        }
        Box::pin(async { Ok(()) })
    }

    fn topics_matched(&mut self, topics: &[String]) {
        self.routing.add_topics(topics);
        self.routes.topics_added();
    }

    fn topic_identified(&mut self, partition: &SinkPartition, topic_id: &str) {
        self.writer.topic_identified(&partition.topic, topic_id);
    }

    fn tick(&mut self) -> BoxFuture<'_, Result<(), ConnectError>> {
        Box::pin(async move {
            self.check_halt()?;
            self.writer.check_tables().await;
            self.retry_collisions().await?;
            self.check_collisions()
        })
    }

    fn committable<'a>(
        &'a mut self,
        reached: &'a SinkOffsets,
    ) -> BoxFuture<'a, Result<SinkOffsets, ConnectError>> {
        let mut offsets = reached.clone();
        offsets.extend(self.halt.iter().flat_map(|halt| halt.offsets.clone()));
        Box::pin(async move { Ok(self.collisions.hold_back(offsets)) })
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.rejected)
    }
}
