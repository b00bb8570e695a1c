//! `BinlogSource`: captures MySQL and MariaDB tables and their binlog changes as Debezium events.
//!
//! By default, binlog rows carry no column names. The source therefore tracks the definitions of
//! all tables, applies the DDL statements that it reads, and stores the results in a schema history
//! topic. A schema change is written to that topic before any offset advances past it, so a restart
//! can rebuild the definitions as of the committed offset.

mod cascades;
pub(crate) mod catalog;
mod catch_up;
mod changes;
mod chunks;
mod config;
mod copies;
mod coverage;
pub(crate) mod ddl;
mod definition;
mod effects;
mod events;
mod history;
mod history_record;
mod keys;
mod labels;
mod lineage;
mod monitor;
mod position;
mod preflight;
mod reader;
mod reread;
mod resume;
mod schema_events;
mod server;
mod snapshot;
mod stream;
mod table_map;
mod transaction;
mod types;
mod unlogged;
mod window;

use ottla_connect_api::config::{ConfigDef, Properties};
use ottla_connect_api::json::Json;
use ottla_connect_api::{
    BoxFuture, ConnectError, Connector, RecordPosition, SourceConnector, SourceOffsets,
    SourceRecord, SourceTask,
};
use ottla_connectors_cdc::signals::TableLists;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use self::chunks::Signals;
use self::config::SourceConfig;
use self::position::Position;
use self::reader::{Batch, Reader};

/// Maximum number of batches queued for the worker.
const BATCHES_MAX: usize = 1;

/// Debezium's MySQL or MariaDB connector. They differ only in name: each supports both servers.
#[derive(Clone, Copy, Debug)]
pub struct BinlogSource {
    class: &'static str,
    task_class: &'static str,
    /// Connector name used in events.
    name: &'static str,
}

impl BinlogSource {
    /// Debezium's `MySqlConnector`.
    pub const MYSQL: BinlogSource = BinlogSource {
        class: "io.debezium.connector.mysql.MySqlConnector",
        task_class: "io.debezium.connector.mysql.MySqlConnectorTask",
        name: "mysql",
    };

    /// Debezium's `MariaDbConnector`.
    pub const MARIADB: BinlogSource = BinlogSource {
        class: "io.debezium.connector.mariadb.MariaDbConnector",
        task_class: "io.debezium.connector.mariadb.MariaDbConnectorTask",
        name: "mariadb",
    };
}

impl Connector for BinlogSource {
    fn class(&self) -> &'static str {
        self.class
    }

    fn task_class(&self) -> &'static str {
        self.task_class
    }

    fn version(&self) -> &'static str {
        ottla_connectors_common::VERSION
    }

    fn config(&self) -> ConfigDef {
        keys::definition()
    }

    fn has_key(&self, name: &str) -> bool {
        keys::is_dynamic_key(name)
    }

    fn makes_clients(&self) -> bool {
        true
    }

    fn task_configs(
        &self,
        config: &Properties,
        _tasks_max: usize,
    ) -> Result<Vec<Properties>, ConnectError> {
        // The binlog must be read sequentially, so there is only one task.
        Ok(vec![config.clone()])
    }
}

impl SourceConnector for BinlogSource {
    fn start<'a>(
        &'a self,
        properties: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> {
        Box::pin(async move {
            let mut config = SourceConfig::new(properties, self.name)?;
            let partition = config.cdc.partition();
            let offset = offsets.offset(&partition).filter(|offset| !offset.is_null());
            let position = offset.as_ref().map(read_offset).transpose()?;
            config.cdc.keys.resume(offset.as_ref());
            let key_format = config.cdc.keys.offset_field();
            let signals = Signals::start(&config.cdc, offset.as_ref())?;
            let lists = signals.lists();
            let (sender, batches) = mpsc::channel(BATCHES_MAX);
            let former = signals.inventory().and_then(|filters| config.former(properties, filters));
            let mut reader = Reader::new(config, position, signals, sender);
            reader.former_config = former;
            let mut background = JoinSet::new();
            background.spawn(ottla_connect_warnings::inherit(reader.run()));
            let task = BinlogTask {
                partition,
                batches,
                pending_offset: None,
                lists,
                key_format,
                _background: background,
            };
            Ok(Box::new(task) as Box<dyn SourceTask>)
        })
    }

    fn preflight<'a>(
        &'a self,
        config: &'a Properties,
        offsets: &'a dyn SourceOffsets,
    ) -> BoxFuture<'a, Result<Vec<(String, String)>, ConnectError>> {
        Box::pin(preflight::run(config, self.name, offsets))
    }

    fn exactly_once(&self, config: &Properties) -> Option<bool> {
        // An interrupted initial snapshot starts over, as in Debezium. Without locks, a snapshot
        // may already include later changes.
        Some(config.get(keys::LOCKING).is_none_or(|mode| !mode.trim().eq_ignore_ascii_case("none")))
    }

    fn check_offset(&self, _partition: &Json, offset: &Json) -> Result<(), ConnectError> {
        if offset.is_null() { Ok(()) } else { read_offset(offset).map(drop) }
    }
}

fn read_offset(offset: &Json) -> Result<Position, ConnectError> {
    let error = "Offset objects should either be null or contain the keys 'file' and 'pos', and valid 'gtids' if any";
    Position::from_json(offset).ok_or_else(|| ConnectError::connect(error))
}

struct BinlogTask {
    partition: Json,
    batches: mpsc::Receiver<Result<Batch, ConnectError>>,
    /// Offset reached after the last records were returned.
    pending_offset: Option<Json>,
    lists: TableLists,
    /// The offset field that records the format of the keys.
    key_format: Option<(String, Json)>,
    /// Aborts the reader when the task is dropped.
    _background: JoinSet<()>,
}

impl SourceTask for BinlogTask {
    fn poll(&mut self) -> BoxFuture<'_, Result<Vec<SourceRecord>, ConnectError>> {
        Box::pin(async move {
            let ended = || ConnectError::connect("the database reader stopped unexpectedly");
            let Batch { records, pending_offset } =
                self.batches.recv().await.ok_or_else(ended)??;
            self.pending_offset = pending_offset;
            Ok(records)
        })
    }

    fn passed_offsets(&mut self) -> Vec<(Json, Json)> {
        self.pending_offset.take().map(|offset| (Json::Null, offset)).into_iter().collect()
    }

    fn written_out(&self, _partition: Json, offset: Json) -> (Json, Json) {
        let mut offset = position::expand_offset(self.lists.expand_offset(offset));
        if let Json::Object(members) = &mut offset {
            members.extend(self.key_format.clone());
        }
        (self.partition.clone(), offset)
    }

    fn acknowledged(
        &mut self,
        _partition: &Json,
        offset: &Json,
        _position: Option<&RecordPosition>,
    ) {
        self.lists.acknowledged(offset);
    }
}
