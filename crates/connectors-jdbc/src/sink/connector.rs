//! The sink connector classes and their task, which backs off between attempts.

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SinkConnector, SinkPartition, SinkTask,
};
use tokio::time::{Instant, sleep_until};

use super::changes::Routes;
use super::config::{self, InsertMode, KeyMode, SinkConfig};
use super::debezium;
use super::dialect::SinkDialect;
use super::offset_keys::OffsetKeys;
use super::tables::missing_table;
use super::writer::Writer;
use crate::DatabaseError as _;
use crate::database::{Database, Vendor, is_driver_key};
use crate::mysql::MySql;
use crate::postgres::Postgres;

/// Confluent's `JdbcSinkConnector`, for PostgreSQL, MySQL and MariaDB.
pub struct JdbcSink;

/// Aiven's `JdbcSinkConnector`, for the same databases.
pub struct AivenJdbcSink;

/// Debezium's `JdbcSinkConnector`, for the same databases. It also writes change events.
pub struct DebeziumJdbcSink;

impl Connector for JdbcSink {
    fn class(&self) -> &'static str {
        "io.confluent.connect.jdbc.JdbcSinkConnector"
    }

    fn task_class(&self) -> &'static str {
        "io.confluent.connect.jdbc.sink.JdbcSinkTask"
    }

    fn version(&self) -> &'static str {
        ottla_connectors_common::VERSION
    }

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
    fn class(&self) -> &'static str {
        "io.aiven.connect.jdbc.JdbcSinkConnector"
    }

    fn task_class(&self) -> &'static str {
        "io.aiven.connect.jdbc.sink.JdbcSinkTask"
    }

    fn version(&self) -> &'static str {
        ottla_connectors_common::VERSION
    }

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
    fn class(&self) -> &'static str {
        "io.debezium.connector.jdbc.JdbcSinkConnector"
    }

    fn task_class(&self) -> &'static str {
        "io.debezium.connector.jdbc.JdbcSinkConnectorTask"
    }

    fn version(&self) -> &'static str {
        ottla_connectors_common::VERSION
    }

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
        JdbcSink.task_configs(config, tasks_max)
    }
}

impl SinkConnector for JdbcSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(async move { start(config::read(Vendor::Confluent, config)?) })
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
        Box::pin(async move { start(config::read(Vendor::Aiven, config)?) })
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
        Box::pin(async move { start(debezium::config::read(config)?) })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move { preflight(debezium::config::read(config)?).await })
    }
}

fn start((database, config): (Database, SinkConfig)) -> Result<Box<dyn SinkTask>, ConnectError> {
    Ok(match database {
        Database::Postgres(server) => Box::new(JdbcTask::<Postgres>::new(config, server)?),
        Database::MySql(server) => Box::new(JdbcTask::<MySql>::new(config, server)?),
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
    /// Set if rows are overwritten by their topic, partition and offset.
    offset_keys: Option<OffsetKeys>,
    /// Records from the last batch that the database rejected.
    rejected: Vec<(usize, ConnectError)>,
    /// Number of failures since the last successful batch.
    failures: u64,
    not_before: Option<Instant>,
}

impl<D: SinkDialect> JdbcTask<D> {
    fn new(config: SinkConfig, server: D::Server) -> Result<Self, ConnectError> {
        let overwrites_by_offset =
            config.key_mode == KeyMode::Kafka && config.insert_mode == InsertMode::Upsert;
        Ok(JdbcTask {
            routes: Routes::new::<D>(&config)?,
            offset_keys: overwrites_by_offset.then(OffsetKeys::default),
            writer: Writer::new(config, server),
            rejected: Vec::new(),
            failures: 0,
            not_before: None,
        })
    }

    /// Writes a batch, and returns the index and error of each rejected record.
    async fn write(
        &mut self,
        records: &[ConnectRecord],
        positions: &[RecordPosition],
    ) -> Result<Vec<(usize, ConnectError)>, ConnectError> {
        let config = self.writer.config();
        let mut changes = Vec::with_capacity(records.len());
        let mut rejected = Vec::new();
        for (index, record) in records.iter().enumerate() {
            match self.routes.change::<D>(config, index, record) {
                Ok(change) => changes.extend(change),
                Err(failure) if failure.is_caused_by_record && config.tolerates_errors => {
                    rejected.push((index, failure.error));
                }
                Err(failure) => return Err(failure.error),
            }
        }
        if let Some(keys) = &mut self.offset_keys {
            for change in &mut changes {
                if let Some(position) = positions.get(change.index) {
                    change.is_verified = keys.observe(&change.record.topic, position)?;
                }
            }
        }
        rejected.extend(self.writer.write(&changes).await?);
        rejected.sort_by_key(|(index, _)| *index);
        Ok(rejected)
    }
}

impl<D: SinkDialect> SinkTask for JdbcTask<D> {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        self.put_from(records, &[])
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
            let error = match self.write(records, positions).await {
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
        _revoked: &'a [SinkPartition],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        if let Some(reader) = self.writer.config().debezium {
            reader.check_partitions(added);
        }
        Box::pin(async { Ok(()) })
    }

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.rejected)
    }
}
