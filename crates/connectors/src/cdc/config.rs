//! Settings that both sources have. Pure.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Settings};
use ottla_connect_api::json::Json;

use super::envelope::Operation;
use super::filters::{Filter, KeyColumns, Names};
use super::keys::{KEY_COLUMNS, SELECTS};
use super::masks::Masks;
use super::naming::{Adjustment, Naming, topic_name};
use super::signals::SignalConfig;

/// Values of the common keys.
pub struct CdcConfig {
    /// `topic.prefix`.
    pub name: String,
    pub naming: Naming,
    /// `database.initial.statements`
    pub first_statements: String,
    pub filter: Filter,
    pub has_tombstones: bool,
    /// Letters of operations without events.
    skipped: Vec<String>,
    pub masks: Masks,
    pub keys: KeyColumns,
    /// `SELECT` in place of a table's own in the first copy, by schema and name.
    pub selects: BTreeMap<String, String>,
    /// Tables of the first copy; none for all.
    pub first_copy: Names,
    pub lock_patience: Duration,
    pub skips_unchanged: bool,
    tables_max: Option<usize>,
    /// More tables end the task.
    limits_tables: bool,
    pub retries_max: Option<u64>,
    pub heartbeat_interval: Option<Duration>,
    pub heartbeat_query: Option<String>,
    pub heartbeat_topic: String,
    pub batch_max: usize,
    pub retry_pause: Duration,
    pub signals: SignalConfig,
}

impl CdcConfig {
    /// Reads valid settings. `schemas` is the first word in the keys that filter schemas: `schema` or `database`.
    ///
    /// # Errors
    /// A value with parts of its own is invalid.
    pub fn new(
        settings: &Settings,
        properties: &Properties,
        schemas: &'static str,
    ) -> Result<CdcConfig, ConnectError> {
        let number = |name: &str| settings.number(name).unwrap_or(0).max(0).unsigned_abs();
        let millis = |name: &str| Duration::from_millis(number(name));
        Ok(CdcConfig {
            name: settings.string("topic.prefix"),
            naming: Naming {
                server: settings.string("topic.prefix"),
                delimiter: settings.string("topic.delimiter"),
                schemas: Adjustment::named(&settings.string("schema.name.adjustment.mode")),
                fields: Adjustment::named(&settings.string("field.name.adjustment.mode")),
            },
            first_statements: settings.string("database.initial.statements").replace(";;", ";"),
            filter: Filter::new(settings, schemas)?,
            has_tombstones: settings.flag("tombstones.on.delete"),
            skipped: settings.list("skipped.operations").to_vec(),
            masks: Masks::new(properties)?,
            keys: KeyColumns::new(&settings.string(KEY_COLUMNS))?,
            selects: selects(settings, properties)?,
            first_copy: Names::new(
                "snapshot.include.collection.list",
                &settings.list("snapshot.include.collection.list").join(","),
            )?,
            lock_patience: millis("snapshot.lock.timeout.ms"),
            skips_unchanged: settings.flag("skip.messages.without.change"),
            tables_max: Some(number("guardrail.collections.max") as usize).filter(|max| *max > 0),
            limits_tables: settings.text("guardrail.collections.limit.action") == Some("fail"),
            retries_max: settings
                .number("errors.max.retries")
                .and_then(|retries| u64::try_from(retries).ok()),
            heartbeat_interval: Some(millis("heartbeat.interval.ms"))
                .filter(|interval| !interval.is_zero()),
            heartbeat_query: settings.text("heartbeat.action.query").map(str::to_owned),
            heartbeat_topic: match settings.string("topic.heartbeat.name") {
                name if name.is_empty() => {
                    let prefix = settings.string("topic.heartbeat.prefix");
                    topic_name(&[&prefix, &settings.string("topic.prefix")], ".")
                }
                name => name,
            },
            batch_max: number("max.batch.size") as usize,
            retry_pause: millis("retriable.restart.connector.wait.ms"),
            signals: SignalConfig::new(settings, properties),
        })
    }

    /// Partition of the connector's offset.
    pub fn partition(&self) -> Json {
        Json::object([("server", self.name.as_str().into())])
    }

    /// True for an operation without events.
    pub fn skips(&self, operation: Operation) -> bool {
        self.skipped.iter().any(|letter| letter == operation.letter())
    }

    /// Compares the number of tables that are read with `guardrail.collections.max`.
    ///
    /// # Errors
    /// They are more, and that ends the task.
    pub fn check_count(&self, count: usize) -> Result<(), ConnectError> {
        let Some(max) = self.tables_max.filter(|max| count > *max) else { return Ok(()) };
        let message = format!(
            "the filters let {count} tables through, and guardrail.collections.max is {max}"
        );
        if self.limits_tables {
            return Err(ConnectError::connect(message));
        }
        tracing::warn!(connector = self.name, "{message}");
        Ok(())
    }
}

/// Statements of `snapshot.select.statement.overrides`.
fn selects(
    settings: &Settings,
    properties: &Properties,
) -> Result<BTreeMap<String, String>, ConnectError> {
    let tables = settings.list(SELECTS).iter().filter(|table| !table.is_empty());
    let select = |table: &String| {
        let key = format!("{SELECTS}.{table}");
        let select = properties.get(&key).map(|text| text.trim().trim_end_matches(';').to_owned());
        let select = select.filter(|text| !text.is_empty());
        let missing =
            || ConnectError::config(format!("{SELECTS} names {table}, and {key} is missing"));
        Ok((table.clone(), select.ok_or_else(missing)?))
    };
    tables.map(select).collect()
}
