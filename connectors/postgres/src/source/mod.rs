//! `PostgresSource`: captures tables and their changes through logical decoding, as Debezium
//! events.

pub(crate) mod arrays;
pub mod catalog;
mod changes;
mod checks;
mod chunks;
mod commits;
mod config;
mod definition;
mod events;
mod exclusions;
mod facts;
#[cfg(test)]
mod fixtures;
pub mod geometry;
mod inventory;
mod keys;
mod lineage;
mod monitor;
pub(crate) mod pgoutput;
mod position;
mod preparation;
mod publication;
mod publishing;
mod reader;
mod recent_rows;
mod relations;
mod restore;
mod rows;
mod snapshot;
mod streamed;
mod survey;
mod timeline;
mod toast;
pub mod types;
mod unlogged;
pub mod vectors;
mod writability;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::json::Json;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SourceConnector, SourceOffsets,
    SourceRecord, SourceTask,
};
use ottla_connectors_cdc::signals::{self, TableLists};
use ottla_connectors_common::descriptor;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinSet;

use self::chunks::Signals;
use self::config::{SnapshotMode, SourceConfig};
use self::position::Position;
use self::reader::{Batch, Reader};
use self::unlogged::Tracking;

/// Maximum number of batches queued for the worker.
const BATCHES_MAX: usize = 2;

/// Debezium's `PostgresConnector`.
pub struct PostgresSource;

impl Connector for PostgresSource {
    descriptor!(
        class = "io.debezium.connector.postgresql.PostgresConnector",
        task_class = "io.debezium.connector.postgresql.PostgresConnectorTask",
    );

    fn config(&self) -> ConfigDef {
        keys::definition()
    }

    fn has_key(&self, name: &str) -> bool {
        ottla_connectors_cdc::keys::is_dynamic_key(name)
    }

    fn makes_clients(&self) -> bool {
        true
    }

    fn task_configs(
        &self,
        config: &Properties,
        _tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        // A slot can have only one reader.
        Ok(vec![config.clone()])
    }
}

impl SourceConnector for PostgresSource {
    fn start<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let mut config = SourceConfig::new(config)?;
            let partition = config.cdc.partition();
            let offset = offsets.offset(&partition);
            let position = offset.as_ref().and_then(Position::from_json);
            config.cdc.keys.resume(offset.as_ref().filter(|_| position.is_some()));
            let key_format = config.cdc.keys.offset_field();
            let mut signals = Signals::start(&config.cdc, offset.as_ref())?;
            if config.snapshot_mode == SnapshotMode::NoData {
                signals.cancel_refreshes();
            }
            let lists = signals.lists();
            let (committed, commits) = watch::channel(position.clone());
            let (sender, batches) = mpsc::channel(BATCHES_MAX);
            let mut background = JoinSet::new();
            let reader = Reader::new(config, position, signals, commits, sender);
            background.spawn(ottla_connect_warnings::inherit(reader.run()));
            let pending_offset = None;
            Ok(Box::new(PostgresTask {
                partition,
                batches,
                pending_offset,
                lists,
                key_format,
                committed,
                _background: background,
            }) as Box<dyn SourceTask>)
        })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(async move {
            let mut config = SourceConfig::new(config)?;
            let offset = offsets.offset(&config.cdc.partition());
            let position = offset.as_ref().and_then(Position::from_json);
            config.cdc.keys.resume(offset.as_ref().filter(|_| position.is_some()));
            let tracking = Tracking::resume(offset.as_ref().and_then(signals::inventory_of));
            let problems = preparation::preflight(&config, position.as_ref(), tracking.lineage);
            let problems = problems.await?.into_iter();
            Ok(problems.map(|problem| (problem.setting.to_owned(), problem.message)).collect())
        })
    }

    fn exactly_once(&self, _config: &Properties) -> Option<bool> {
        // An interrupted initial snapshot starts over, as in Debezium.
        Some(true)
    }

    fn check_offset(&self, _partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        if offset.is_null() || Position::from_json(offset).is_some() {
            return Ok(());
        }
        Err(ConnectError::connect("Offset objects should either be null or contain the key 'lsn'"))
    }
}

struct PostgresTask {
    partition: Json,
    batches: mpsc::Receiver<Result<Batch, ConnectError>>,
    /// Offset reached after the last records were returned.
    pending_offset: Option<Json>,
    lists: TableLists,
    /// The field that records the format of the keys in each offset.
    key_format: Option<(String, Json)>,
    committed: watch::Sender<Option<Position>>,
    /// Aborts the reader when the task is dropped.
    _background: JoinSet<()>,
}

impl SourceTask for PostgresTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            match self.batches.recv().await {
                Some(batch) => {
                    let Batch { records, pending_offset } = batch?;
                    self.pending_offset = pending_offset;
                    Ok(records)
                }
                None => Err(ConnectError::connect("the database reader stopped unexpectedly")),
            }
        })
    }

    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        let pending_offset = self.pending_offset.take();
        pending_offset.map(|offset| (self.partition.clone(), offset)).into_iter().collect()
    }

    fn written_out(&self, partition: Json, offset: Json) -> (Json, Json) {
        let mut offset = position::bind_witness(self.lists.expand_offset(offset));
        if let Json::Object(members) = &mut offset {
            members.extend(self.key_format.clone());
        }
        (partition, offset)
    }

    fn acknowledged(
        &mut self,
        _partition: &Json,
        offset: &Json,
        _position: Option<&RecordPosition>,
    ) {
        self.lists.acknowledged(offset);
    }

    fn committed<'a>(&'a mut self, offsets: &'a [(Json, Json)]) -> BoxFuture<'a, ()> {
        let last = offsets.last().and_then(|(_, offset)| Position::from_json(offset));
        if let Some(position) = last {
            self.committed.send_replace(Some(position));
        }
        Box::pin(std::future::ready(()))
    }
}
