//! Settings shared by the PostgreSQL and MySQL sources. Performs no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Properties, Settings};
use ottla_connect_api::data::{Schema, SchemaType};
use ottla_connect_api::json::Json;
use ottla_connect_warnings as warnings;
use ottla_connectors_common::keys::warn_if_set;
use ottla_connectors_common::tolerance::Tolerance;

use crate::aliases::Aliases;
use crate::envelope::Operation;
use crate::filters::{Filter, NamePatterns};
use crate::key_columns::KeyColumns;
use crate::keys::{CONVERTING_FAILURES, POST_PROCESSORS, PROCESSING_FAILURES, SELECTS, mode};
use crate::masks::Masks;
use crate::metadata;
use crate::naming::{Adjustment, Naming, topic_name};
use crate::signals::SignalConfig;

const SKIPPED: &str = "skipped.operations";

/// Values of the shared settings.
pub struct CdcConfig {
    /// `topic.prefix`.
    pub name: String,
    pub naming: Naming,
    /// `database.initial.statements`
    pub initial_statements: String,
    pub filter: Filter,
    pub has_tombstones: bool,
    /// Codes of the operations that produce no events.
    skipped: Vec<String>,
    /// Whether rows that the database removed without logging them get delete events.
    pub derives_deletes: bool,
    /// Whether a truncation is such a removal. Otherwise, `skipped.operations` is set, and decides
    /// whether there is a truncate event.
    pub truncates_by_deletes: bool,
    pub(crate) has_transforms: bool,
    pub masks: Masks,
    pub keys: KeyColumns,
    /// The policy for values that cannot be converted.
    pub tolerance: Tolerance,
    /// Custom `SELECT` statements for the initial snapshot, by qualified table name.
    pub selects: BTreeMap<String, String>,
    /// Tables to include in the initial snapshot; empty means all.
    pub snapshot_tables: NamePatterns,
    pub lock_timeout: Duration,
    pub skips_unchanged: bool,
    tables_max: Option<usize>,
    /// Whether exceeding `tables_max` fails the task.
    limits_tables: bool,
    pub retries_max: Option<u64>,
    pub heartbeat_interval: Option<Duration>,
    pub heartbeat_query: Option<String>,
    pub heartbeat_topic: String,
    pub batch_max: usize,
    pub retry_backoff: Duration,
    pub signals: SignalConfig,
}

impl CdcConfig {
    /// Reads validated settings, and warns about those that have no effect. `schemas` is the prefix
    /// of the settings that filter schemas: `schema` or `database`.
    ///
    /// # Errors
    /// Fails if a structured value, such as a filter or a mask, is invalid.
    pub fn new(
        settings: &Settings,
        properties: &Properties,
        schemas: &'static str,
    ) -> Result<CdcConfig, ConnectError> {
        let number = |name: &str| settings.number(name).unwrap_or(0).max(0).unsigned_abs();
        let millis = |name: &str| Duration::from_millis(number(name));
        metadata::warn_if_requested(settings);
        let reason = "Java classes cannot run. The PostgreSQL source reselects unchanged TOAST \
                      values by itself";
        warn_if_set(settings, POST_PROCESSORS, reason);
        let skipped = skipped_operations(settings);
        let truncates_by_deletes = !properties.contains_key(SKIPPED);
        Ok(CdcConfig {
            name: settings.string("topic.prefix"),
            naming: Naming {
                server: settings.string("topic.prefix"),
                delimiter: settings.string("topic.delimiter"),
                schemas: Adjustment::from_name(&mode(settings, "schema.name.adjustment.mode")),
                fields: Adjustment::from_name(&mode(settings, "field.name.adjustment.mode")),
            },
            initial_statements: settings.string("database.initial.statements").replace(";;", ";"),
            filter: Filter::new(settings, schemas)?,
            has_tombstones: settings.flag("tombstones.on.delete"),
            derives_deletes: !skipped.iter().any(|code| code == "d" || code == "t"),
            truncates_by_deletes,
            skipped: if truncates_by_deletes { vec!["t".to_owned()] } else { skipped },
            has_transforms: properties.contains_key("transforms"),
            masks: Masks::new(properties)?,
            keys: KeyColumns::new(settings)?,
            tolerance: Tolerance::new(properties, &[CONVERTING_FAILURES, PROCESSING_FAILURES]),
            selects: selects(settings, properties)?,
            snapshot_tables: NamePatterns::new(
                "snapshot.include.collection.list",
                &settings.list("snapshot.include.collection.list").join(","),
            )?,
            lock_timeout: millis("snapshot.lock.timeout.ms"),
            skips_unchanged: settings.flag("skip.messages.without.change"),
            tables_max: Some(number("guardrail.collections.max") as usize).filter(|max| *max > 0),
            limits_tables: mode(settings, "guardrail.collections.limit.action") == "fail",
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
            retry_backoff: millis("retriable.restart.connector.wait.ms"),
            signals: SignalConfig::new(settings, properties),
        })
    }

    /// Returns the source partition under which the connector's offset is stored.
    pub fn partition(&self) -> Json {
        Json::object([("server", self.name.as_str().into())])
    }

    /// Returns true if no event has this operation.
    pub fn skips(&self, operation: Operation) -> bool {
        self.skipped.iter().any(|letter| letter == operation.code())
    }

    /// Returns true if one of a column's names decides how events show it.
    pub fn has_column_pattern(
        &self,
        schema: &str,
        table: &str,
        column: &str,
        aliases: &Aliases,
    ) -> bool {
        let names = aliases.names(schema, table, column);
        let mask = self.masks.for_column(&names, &Schema::new(SchemaType::String));
        let is_shown_by_default = self.filter.has_column("", "", "", &Aliases::default());
        !matches!(mask, Ok(None))
            || self.filter.has_column(schema, table, column, aliases) != is_shown_by_default
    }

    /// Warns about the custom statements that apply to none of the qualified table names that a
    /// snapshot reads.
    pub fn check_selects(&self, tables: &[String]) {
        for name in self.selects.keys().filter(|name| !tables.contains(name)) {
            let message = format!(
                "{SELECTS} lists {name}, but the snapshot reads no such table; hint: check the \
                 name and its case"
            );
            warnings::warn(&message, &message);
        }
    }

    /// Checks the number of captured tables against `guardrail.collections.max`.
    ///
    /// # Errors
    /// Fails if the limit is exceeded and the configured action is `fail`.
    pub fn check_count(&self, count: usize) -> Result<(), ConnectError> {
        let Some(max) = self.tables_max.filter(|max| count > *max) else {
            warnings::resolve("table count");
            return Ok(());
        };
        let message =
            format!("the filters match {count} tables, but guardrail.collections.max is {max}");
        if self.limits_tables {
            return Err(ConnectError::connect(message));
        }
        warnings::warn("table count", message);
        Ok(())
    }
}

fn skipped_operations(settings: &Settings) -> Vec<String> {
    let codes = settings.list(SKIPPED);
    let known = ["c", "u", "d", "t", "m", "none", "NONE", ""];
    if let Some(code) = codes.iter().find(|code| !known.contains(&code.as_str())) {
        let message = format!("{SKIPPED}={code} skips nothing: expected c, u, d, t or none");
        warnings::warn(SKIPPED, message);
    }
    codes.to_vec()
}

/// Reads the statements configured by `snapshot.select.statement.overrides`.
fn selects(
    settings: &Settings,
    properties: &Properties,
) -> Result<BTreeMap<String, String>, ConnectError> {
    let tables = settings.list(SELECTS).iter().filter(|table| !table.is_empty());
    let select = |table: &String| {
        let key = format!("{SELECTS}.{table}");
        let name = table.replace(['"', '`'], "");
        let select = properties
            .get(&key)
            .or_else(|| properties.get(&format!("{SELECTS}.{name}")))
            .map(|text| text.trim().trim_end_matches(';').to_owned())
            .filter(|text| !text.is_empty());
        let missing =
            || ConnectError::config(format!("{SELECTS} lists {table}, but {key} is missing"));
        Ok((name, select.ok_or_else(missing)?))
    };
    tables.map(select).collect()
}
