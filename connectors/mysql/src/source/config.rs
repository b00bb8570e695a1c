//! Source settings, with Debezium's names and defaults. Performs no I/O.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Settings};
use ottla_connect_api::json::Json;
use ottla_connectors_cdc::config::CdcConfig;
use ottla_connectors_cdc::filters::{KnownColumn, NamePatterns};
use ottla_connectors_cdc::keys::{CONVERTING_FAILURES, PROCESSING_FAILURES, mode};
use ottla_connectors_cdc::representations::{BinaryMode, DecimalMode, TimeMode};
use ottla_connectors_common::tolerance::Tolerance;

use super::catalog::{Catalog, SchemaChange};
use super::definition::{TableName, is_same};
use super::types::{Modes, UnsignedMode};
use super::{keys, lineage};
use crate::client::Server;

/// The server's system databases.
const BUILT_IN: [&str; 4] = ["information_schema", "mysql", "performance_schema", "sys"];
/// The settings that select tables and columns.
const FILTERS: [&str; 7] = [
    "database.include.list",
    "database.exclude.list",
    "table.include.list",
    "table.exclude.list",
    "table.ignore.builtin",
    "column.include.list",
    "column.exclude.list",
];

/// When to take a snapshot of the tables.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SnapshotMode {
    /// On the first start.
    Initial,
    /// On the first start, without streaming changes afterward.
    InitialOnly,
    /// On every start.
    Always,
    /// On the first start, and whenever the binlog position or the schema history is lost.
    WhenNeeded,
    /// Reads only the table definitions.
    NoData,
    /// Reads the definitions that are missing from the schema history, and keeps the offset.
    Recovery,
    /// Never. The binlog is assumed to be complete and is read from its oldest file.
    Never,
}

impl SnapshotMode {
    /// Returns false if the connector reads a table's rows only when a signal requests them.
    pub fn reads_rows(self) -> bool {
        !matches!(self, SnapshotMode::NoData | SnapshotMode::Never)
    }
}

/// How long a snapshot blocks writers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Locking {
    Minimal,
    Extended,
    None,
}

/// The schema history topic and its client settings.
#[derive(Clone)]
pub struct HistoryConfig {
    pub topic: String,
    pub producer: Properties,
    pub consumer: Properties,
}

/// Task settings.
pub struct SourceConfig {
    /// `mysql` or `mariadb`.
    pub connector: &'static str,
    pub server: Server,
    pub cdc: CdcConfig,
    /// The settings that select tables and columns, as the JSON text that offsets store.
    pub filters: String,
    /// `database.initial.statements`
    pub initial_statements: Vec<String>,
    pub server_id: u32,
    pub history: HistoryConfig,
    keeps_only_tables: bool,
    keeps_only_databases: bool,
    ignores_built_in: bool,
    pub has_schema_events: bool,
    pub has_queries: bool,
    pub snapshot_mode: SnapshotMode,
    pub locking: Locking,
    pub modes: Modes,
    /// Patterns for included and excluded GTID sources.
    sources: (NamePatterns, NamePatterns),
    pub filters_rows_by_source: bool,
    /// Whether rows are skipped if their table's definition is unknown.
    pub skips_inconsistent: bool,
    /// The policy for changes whose rows cannot be read from the binlog.
    pub unreadable: Tolerance,
    /// Whether a writable server may replicate changes without logging them.
    pub tolerates_peers: bool,
}

impl SourceConfig {
    /// Reads a connector's properties. `connector` is the connector name used in events.
    ///
    /// # Errors
    /// A setting is invalid.
    pub fn new(
        properties: &Properties,
        connector: &'static str,
    ) -> Result<SourceConfig, ConnectError> {
        let settings = keys::definition().parse(properties)?;
        let names = |key: &str| NamePatterns::new(key, &settings.list(key).join(","));
        let cdc = CdcConfig::new(&settings, properties, "database")?;
        let filter = |key: &&'static str| Some((*key, Json::from(properties.get(*key)?.as_str())));
        Ok(SourceConfig {
            connector,
            server: server(&settings, properties)?,
            cdc,
            filters: Json::object(FILTERS.iter().filter_map(filter)).to_string(),
            initial_statements: statements(&settings.string("database.initial.statements")),
            server_id: settings.number("database.server.id").unwrap_or(1) as u32,
            history: history(&settings, properties),
            keeps_only_tables: settings.flag(keys::ONLY_TABLES),
            keeps_only_databases: settings.flag(keys::ONLY_DATABASES),
            ignores_built_in: settings.flag("table.ignore.builtin"),
            has_schema_events: settings.flag("include.schema.changes"),
            has_queries: settings.flag("include.query"),
            snapshot_mode: match mode(&settings, "snapshot.mode").as_str() {
                "initial_only" => SnapshotMode::InitialOnly,
                "always" => SnapshotMode::Always,
                "when_needed" => SnapshotMode::WhenNeeded,
                "no_data" | "schema_only" => SnapshotMode::NoData,
                "recovery" | "schema_only_recovery" => SnapshotMode::Recovery,
                "never" => SnapshotMode::Never,
                _ => SnapshotMode::Initial,
            },
            locking: match mode(&settings, keys::LOCKING).as_str() {
                "extended" => Locking::Extended,
                "none" => Locking::None,
                _ => Locking::Minimal,
            },
            modes: Modes {
                is_strict: Tolerance::new(properties, &[CONVERTING_FAILURES]).is_strict(),
                decimal: DecimalMode::from_settings(&settings),
                time: TimeMode::from_settings(&settings),
                binary: BinaryMode::from_settings(&settings),
                unsigned: match mode(&settings, keys::UNSIGNED).as_str() {
                    "precise" => UnsignedMode::Precise,
                    "long" => UnsignedMode::Wrapping,
                    _ => UnsignedMode::Checked,
                },
            },
            sources: (names("gtid.source.includes")?, names("gtid.source.excludes")?),
            filters_rows_by_source: settings.flag("gtid.source.filter.dml.events"),
            skips_inconsistent: mode(&settings, keys::INCONSISTENT) != "fail",
            tolerates_peers: matches!(&*mode(&settings, PROCESSING_FAILURES), "warn" | "skip"),
            unreadable: Tolerance::new(properties, &[PROCESSING_FAILURES]),
        })
    }

    /// Returns the settings with an offset's [`filters`](Self::filters), unless they are unchanged
    /// or invalid.
    pub fn former(&self, properties: &Properties, filters: &str) -> Option<SourceConfig> {
        if filters == self.filters {
            return None;
        }
        let filters = Json::parse(filters.as_bytes()).ok()?;
        let mut properties = properties.clone();
        for key in FILTERS {
            properties.remove(key);
            let value = filters.get(key).and_then(Json::as_str);
            properties.extend(value.map(|value| (key.to_owned(), value.to_owned())));
        }
        SourceConfig::new(&properties, self.connector).ok()
    }

    /// Returns true for a system database that is never captured.
    pub fn ignores(&self, database: &str) -> bool {
        // `information_schema` and `performance_schema` never appear in the binlog.
        let is_virtual = database.ends_with("_schema");
        BUILT_IN.contains(&database) && (self.ignores_built_in || is_virtual)
    }

    /// Returns true if the filters select this name. They exclude the copies that an online schema
    /// change makes of an excluded table.
    pub fn has_table(&self, name: &TableName) -> bool {
        let filter = &self.cdc.filter;
        !self.ignores(&name.database)
            && filter.has_table(&name.database, &name.table)
            && !lineage::originals(name).any(|of| filter.excludes_table(&of.database, &of.table))
    }

    /// Returns true if the table's rows are published: its name is [selected](Self::has_table), and
    /// it was not excluded under a former name.
    pub fn captures(&self, name: &TableName, catalog: &Catalog) -> bool {
        let is_excluded = |former: &String| self.cdc.filter.excludes_table_by_name(former);
        self.has_table(name) && !catalog.lineage(name).former_names.iter().any(is_excluded)
    }

    /// Checks the patterns that exclude or mask columns against the known tables.
    ///
    /// # Errors
    /// A pattern lacks its database, so its column would be published.
    pub fn check_hidden_columns(&self, catalog: &Catalog) -> Result<(), ConnectError> {
        let describe = |name| (name, catalog.lineage(name).aliases, self.captures(name, catalog));
        let tables: Vec<_> = catalog.names().map(describe).collect();
        let columns = tables.iter().flat_map(|(name, aliases, is_captured)| {
            let columns = catalog.table(name).map_or(&[][..], |table| &table.columns[..]);
            columns.iter().map(move |column| KnownColumn {
                schema: &name.database,
                table: &name.table,
                name: &column.name,
                aliases,
                is_table_captured: *is_captured,
            })
        });
        self.cdc.filter.check_hidden_columns(&self.cdc.masks, columns)
    }

    /// Checks that each captured table among `tables` has its own topic.
    ///
    /// # Errors
    /// Two tables would share a topic.
    pub fn check_topics<'a>(
        &self,
        tables: impl Iterator<Item = &'a TableName>,
    ) -> Result<(), ConnectError> {
        let captured = tables.filter(|name| self.has_table(name));
        self.cdc.naming.check_topics(captured.map(|name| (&*name.database, &*name.table)))
    }

    /// Returns true for the table named by `signal.data.collection`.
    pub fn is_signal_table(&self, name: &TableName, catalog: &Catalog) -> bool {
        let matches =
            |own: &str, other: &str| own == other || (catalog.folds_case && is_same(own, other));
        let table = self.cdc.signals.table.as_ref();
        table.is_some_and(|(database, table)| {
            matches(table, &name.table) && matches(database, &name.database)
        })
    }

    /// Returns true if the schema history stores this database's definitions.
    pub fn keeps_database(&self, database: &str) -> bool {
        let keeps_all = !self.keeps_only_databases && !self.keeps_only_tables;
        !self.ignores(database) && (keeps_all || self.cdc.filter.has_schema(database))
    }

    /// Returns true if the schema history stores this table's definition. An uncaptured table may
    /// be captured later, or be renamed to a captured name.
    pub fn keeps_table(&self, name: &TableName) -> bool {
        self.keeps_database(&name.database) && (!self.keeps_only_tables || self.has_table(name))
    }

    /// Returns true if the change belongs in the schema history.
    pub fn keeps(&self, change: &SchemaChange) -> bool {
        match &change.table {
            Some(table) => {
                table.previous.iter().chain([&table.name]).any(|name| self.keeps_table(name))
            }
            None => change.database.is_empty() || self.keeps_database(&change.database),
        }
    }

    /// Returns true if transactions from this server UUID or domain are included.
    pub fn has_source(&self, source: &str) -> bool {
        let (include, exclude) = &self.sources;
        (include.is_empty() || include.matches(source)) && !exclude.matches(source)
    }
}

fn server(settings: &Settings, properties: &Properties) -> Result<Server, ConnectError> {
    let port = settings
        .number("database.port")
        .and_then(|port| u16::try_from(port).ok())
        .ok_or_else(|| ConnectError::config("database.port is not a port number"))?;
    let host = settings.string("database.hostname");
    let user = settings.string("database.user");
    let mut server = Server::new(&host, port, &user, settings.secret("database.password"));
    let timeout_ms = settings.number("connect.timeout.ms").unwrap_or(0).unsigned_abs();
    server.connect_timeout = Duration::from_millis(timeout_ms);
    for (key, value) in properties {
        let own = key.strip_prefix("database.").filter(|name| name.starts_with("ssl."));
        if let Some(name) = own.or_else(|| keys::driver_property(key)) {
            server.set(name, value.trim())?;
        }
    }
    Ok(server)
}

/// Splits statements at semicolons. A doubled semicolon is a literal semicolon.
fn statements(text: &str) -> Vec<String> {
    let text = text.replace(";;", "\0");
    let statements = text.split(';').map(str::trim).filter(|sql| !sql.is_empty());
    statements.map(|sql| sql.replace('\0', ";")).collect()
}

fn history(settings: &Settings, properties: &Properties) -> HistoryConfig {
    let client = |prefix: &str| {
        let mut client = Properties::from([
            ("bootstrap.servers".to_owned(), settings.string(keys::HISTORY_SERVERS)),
            ("client.id".to_owned(), format!("{}-schemahistory", settings.string("topic.prefix"))),
        ]);
        let own = |(key, value): (&String, &String)| {
            Some((key.strip_prefix(prefix)?.to_owned(), value.clone()))
        };
        client.extend(properties.iter().filter_map(own));
        client
    };
    let mut consumer = client(keys::HISTORY_CONSUMER);
    consumer.insert("enable.auto.commit".to_owned(), "false".to_owned());
    consumer.insert("auto.offset.reset".to_owned(), "earliest".to_owned());
    consumer.remove("group.id");
    let topic = settings.string(keys::HISTORY_TOPIC);
    HistoryConfig { topic, producer: client(keys::HISTORY_PRODUCER), consumer }
}

/// Settings for tests that open no connection.
#[cfg(test)]
pub fn config(more: &[(&str, &str)]) -> Result<SourceConfig, ConnectError> {
    let base = [
        ("database.hostname", "h"),
        ("database.user", "u"),
        ("database.server.id", "7"),
        ("topic.prefix", "p"),
        (keys::HISTORY_TOPIC, "t"),
        (keys::HISTORY_SERVERS, "h:1"),
    ];
    let pairs =
        base.iter().chain(more).map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
    SourceConfig::new(&pairs.collect(), "mysql")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unsupported_settings_are_rejected() {
        for (key, value) in [
            ("database.server.id", "0"),
            ("database.ssl.mode", "maybe"),
            ("snapshot.mode", "custom"),
            ("snapshot.locking.mode", "minimal_percona"),
            ("time.precision.mode", "adaptive"),
            ("schema.history.internal", "io.debezium.storage.file.history.FileSchemaHistory"),
            ("gtid.source.includes", "a("),
            ("converters", "boolean"),
        ] {
            assert!(config(&[(key, value)]).is_err(), "{key}={value}");
        }
    }

    #[test]
    fn history_includes_uncaptured_tables() {
        let outcome = |only: &str| {
            let config = config(&[("table.include.list", "d.t"), (only, "true")]).expect("valid");
            let names = [("d", "t"), ("d", "u"), ("mysql", "user")];
            let names = names.map(|(database, table)| TableName::new(database, table));
            names.map(|name| (config.has_table(&name), config.keeps_table(&name)))
        };
        assert_eq!(outcome("other"), [(true, true), (false, true), (false, false)]);
        assert_eq!(outcome(keys::ONLY_TABLES), [(true, true), (false, false), (false, false)]);
    }
}
