//! The two sink connector classes and their task, which backs off between attempts.

use std::future::ready;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::record::ConnectRecord;
use ottla_connect_api::{BoxFuture, ConnectError, Connector, SinkConnector, SinkTask};
use tokio::time::{Instant, sleep_until};

use super::config::{self, SinkConfig};
use super::dialect::SinkDialect;
use super::writer::Writer;
use crate::database::{Database, Vendor, is_driver_key};
use crate::mysql::MySql;
use crate::postgres::Postgres;

/// Confluent's `JdbcSinkConnector`, for PostgreSQL, MySQL and MariaDB.
pub struct JdbcSink;

/// Aiven's `JdbcSinkConnector`, for the same databases.
pub struct AivenJdbcSink;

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

impl SinkConnector for JdbcSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(ready(start(Vendor::Confluent, config)))
    }
}

impl SinkConnector for AivenJdbcSink {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
    ) -> BoxFuture<'a, Result<Box<dyn SinkTask>, ConnectError>> {
        Box::pin(ready(start(Vendor::Aiven, config)))
    }
}

fn start(vendor: Vendor, properties: &Properties) -> Result<Box<dyn SinkTask>, ConnectError> {
    let settings = config::definition(vendor).parse(properties)?;
    let database = Database::new(&settings, properties)?;
    let config = SinkConfig::new(vendor, &settings, properties)?;
    Ok(match database {
        Database::Postgres(server) => task(Writer::<Postgres>::new(config, server)),
        Database::MySql(server) => task(Writer::<MySql>::new(config, server)),
    })
}

fn task<D: SinkDialect>(writer: Writer<D>) -> Box<dyn SinkTask> {
    Box::new(JdbcTask { writer, rejected: Vec::new(), failures: 0, not_before: None })
}

struct JdbcTask<D: SinkDialect> {
    writer: Writer<D>,
    /// Records from the last batch that the database rejected.
    rejected: Vec<(usize, ConnectError)>,
    /// Number of failures since the last successful batch.
    failures: u64,
    not_before: Option<Instant>,
}

impl<D: SinkDialect> SinkTask for JdbcTask<D> {
    fn put<'a>(
        &'a mut self,
        records: &'a [ConnectRecord],
    ) -> BoxFuture<'a, Result<(), ConnectError>> {
        Box::pin(async move {
            if let Some(time) = self.not_before.take() {
                sleep_until(time).await;
            }
            let error = match self.writer.write(records).await {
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

    fn refused_records(&mut self) -> Vec<(usize, ConnectError)> {
        std::mem::take(&mut self.rejected)
    }
}
