//! The two source connector classes and their task, which passes a reader's batches to the worker.

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::json::Json;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, SourceConnector, SourceOffsets, SourceRecord, SourceTask,
};
use ottla_connect_warnings::inherit;
use ottla_connectors_common::descriptor;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use super::config;
use super::inspection;
use super::reader::{Batch, Reader};
use crate::database::{Database, Vendor, is_driver_key};
use crate::mysql::MySql;
use crate::postgres::Postgres;

/// Maximum number of batches queued for the worker.
const BATCHES_MAX: usize = 2;

/// Confluent's `JdbcSourceConnector`, for PostgreSQL, MySQL and MariaDB.
pub struct JdbcSource;

/// Aiven's `JdbcSourceConnector`, for the same databases.
pub struct AivenJdbcSource;

impl Connector for JdbcSource {
    descriptor!(
        class = "io.confluent.connect.jdbc.JdbcSourceConnector",
        task_class = "io.confluent.connect.jdbc.source.JdbcSourceTask",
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
        _tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        Ok(vec![config.clone()])
    }
}

impl SourceConnector for JdbcSource {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move { start(Vendor::Confluent, config, offsets) })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
        _offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(preflight(Vendor::Confluent, config))
    }
}

impl Connector for AivenJdbcSource {
    descriptor!(
        class = "io.aiven.connect.jdbc.JdbcSourceConnector",
        task_class = "io.aiven.connect.jdbc.source.JdbcSourceTask",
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
        _tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        Ok(vec![config.clone()])
    }
}

impl SourceConnector for AivenJdbcSource {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move { start(Vendor::Aiven, config, offsets) })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
        _offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(preflight(Vendor::Aiven, config))
    }
}

fn start(
    vendor: Vendor,
    properties: &Properties,
    offsets: &dyn SourceOffsets,
) -> Result<Box<dyn SourceTask>, ConnectError> {
    let (database, config) = config::read(vendor, properties)?;
    let (sender, batches) = mpsc::channel(BATCHES_MAX);
    let reader = Reader::new(config, offsets, sender);
    let mut background = JoinSet::new();
    match database {
        Database::Postgres(server) => background.spawn(inherit(reader.run::<Postgres>(server))),
        Database::MySql(server) => background.spawn(inherit(reader.run::<MySql>(server))),
    };
    Ok(Box::new(JdbcTask { batches, passed: None, _background: background }))
}

async fn preflight(
    vendor: Vendor,
    properties: &Properties,
) -> Result<Vec<(String, String)>, ConnectError> {
    let (database, config) = config::read(vendor, properties)?;
    match database {
        Database::Postgres(server) => inspection::preflight::<Postgres>(&config, &server).await,
        Database::MySql(server) => inspection::preflight::<MySql>(&config, &server).await,
    }
}

struct JdbcTask {
    batches: mpsc::Receiver<Result<Batch, ConnectError>>,
    /// The partition and offset that follow the records of the last poll.
    passed: Option<(Json, Json)>,
    /// Aborts the reader when the task is dropped.
    _background: JoinSet<()>,
}

impl SourceTask for JdbcTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            match self.batches.recv().await {
                Some(batch) => batch.map(|Batch { records, passed }| {
                    self.passed = passed;
                    records
                }),
                None => Err(ConnectError::connect("the database reader stopped unexpectedly")),
            }
        })
    }

    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        self.passed.take().into_iter().collect()
    }
}
