//! Sink settings, with the names and defaults of Confluent's connector. Performs no I/O.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, Importance, Properties, Settings, checks, invalid,
};
use ottla_connectors_common::placeholders::{self, PLACEHOLDER, Placeholders};
use ottla_connectors_common::zone::Zone;

use super::debezium::events::{EventReader, SOURCE_PLACEHOLDER};
use super::fields::FieldFilter;
use super::zones::DatabaseZone;
use crate::database::{self, Database, TIME_ZONE, Vendor};
use crate::{Dialect, Quotes};

/// Setting that lets the database round values.
pub const ROUNDING: &str = "rounding.enabled";
const MAPPING: &str = "topics.to.tables.mapping";

/// `insert.mode`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InsertMode {
    Insert,
    Upsert,
    Update,
}

/// `pk.mode`: the part of a record that supplies the primary key.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum KeyMode {
    None,
    /// Topic, partition and offset.
    Kafka,
    RecordKey,
    RecordValue,
}

impl KeyMode {
    /// Returns the mode's name as written in the configuration.
    pub fn name(self) -> &'static str {
        match self {
            KeyMode::None => "none",
            KeyMode::Kafka => "kafka",
            KeyMode::RecordKey => "record_key",
            KeyMode::RecordValue => "record_value",
        }
    }
}

/// Returns the definitions of all settings.
pub fn definition(vendor: Vendor) -> ConfigDef {
    let insert_mode = match vendor {
        Vendor::Confluent => ConfigKey::new(
            "insert.mode",
            ConfigType::String,
            "How records are written: insert, upsert or update.",
        )
        .check(|name, value| checks::one_of_any_case(name, value, &["insert", "upsert", "update"])),
        Vendor::Aiven => ConfigKey::new(
            "insert.mode",
            ConfigType::String,
            "How records are written: insert, multi (same as insert), upsert or update.",
        )
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["insert", "multi", "upsert", "update"])
        }),
    };
    let mut keys = Vec::from(database::keys());
    keys.push(insert_mode.importance(Importance::High).or("insert"));
    keys.extend(common_keys());
    if vendor == Vendor::Aiven {
        keys.extend([
            ConfigKey::new("sql.quote.identifiers", ConfigType::Boolean, "Quote SQL identifiers.")
                .or("true"),
            ConfigKey::new(
                "table.name.normalize",
                ConfigType::Boolean,
                "Replace every character other than a letter or digit in table names with an \
                 underscore.",
            )
            .or("false"),
            ConfigKey::new(
                MAPPING,
                ConfigType::List,
                "Table names for specific topics, as TOPIC:TABLE.",
            )
            .or(""),
        ]);
    }
    ConfigDef::new(keys)
}

fn common_keys() -> Vec<ConfigKey> {
    let key = |name, kind, text| ConfigKey::new(name, kind, text);
    let text = |name, text| key(name, ConfigType::String, text).importance(Importance::High);
    let flag = |name, text| key(name, ConfigType::Boolean, text).or("false");
    let low = |name, kind, text| key(name, kind, text).importance(Importance::Low);
    vec![
        key("batch.size", ConfigType::Int, "Maximum number of records per batch.")
            .or("3000")
            .check(checks::at_least_zero),
        flag("delete.enabled", "Treat tombstones as deletes; requires pk.mode=record_key."),
        low(
            "replace.null.with.default",
            ConfigType::Boolean,
            "Replace null with the field's default value.",
        )
        .or("false"),
        key(
            "table.name.format",
            ConfigType::String,
            "Table name, in which ${topic} is replaced by the topic name.",
        )
        .or("${topic}")
        .check(checks::non_empty),
        text("pk.mode", "Primary key: none, kafka, record_key or record_value.").or("none").check(
            |name, value| {
                let modes = ["none", "kafka", "record_key", "record_value"];
                checks::one_of_any_case(name, value, &modes)
            },
        ),
        key("pk.fields", ConfigType::List, "Primary key columns.").or(""),
        key("fields.whitelist", ConfigType::List, "Fields to write; empty for all.").or(""),
        low(
            "string.output.value.column.name",
            ConfigType::String,
            "Column for record values that are plain strings.",
        )
        .or("record_value")
        .check(checks::non_empty),
        low(
            "unavailable.value.placeholder",
            ConfigType::String,
            "Placeholder for a large value that an update did not change. The column keeps its \
             current value.",
        )
        .or(PLACEHOLDER),
        key(
            "date.timezone",
            ConfigType::String,
            "Time zone of dates: UTC, or DB_TIMEZONE for db.timezone.",
        )
        .or("UTC")
        .check(|name, value| checks::one_of_any_case(name, value, &["UTC", "DB_TIMEZONE"])),
        key(
            "timestamp.fields.list",
            ConfigType::List,
            "Fields that hold numeric timestamps, as STRING or INT64 without a logical type.",
        )
        .or(""),
        low(
            "timestamp.precision.mode",
            ConfigType::String,
            "Unit of the epoch timestamps in timestamp.fields.list.",
        )
        .or("microseconds")
        .check(|name, value| {
            checks::one_of_any_case(name, value, &["microseconds", "nanoseconds"])
        }),
        key(
            ROUNDING,
            ConfigType::Boolean,
            "Whether to write numbers and times that their column rounds. A rounded key is still \
             rejected if it would overwrite or miss a row.",
        )
        .or("true"),
        flag("auto.create", "Create missing tables."),
        flag(
            "auto.evolve",
            "Add missing columns, and make columns nullable if records need it. \
             With auto.create, also widen integer and decimal columns.",
        ),
        key(
            "quote.sql.identifiers",
            ConfigType::String,
            "When to quote SQL identifiers: always or never.",
        )
        .or("ALWAYS")
        .check(|name, value| checks::one_of_any_case(name, value, &["ALWAYS", "NEVER"])),
        key(
            "max.retries",
            ConfigType::Int,
            "Maximum number of retries after a retriable error; unlimited if not set.",
        )
        .or_null(),
        key("retry.backoff.ms", ConfigType::Int, "Backoff before a retry.")
            .or("3000")
            .check(checks::at_least_zero),
    ]
}

/// Reads the settings.
///
/// # Errors
/// A value is invalid, or two settings conflict.
pub fn read(
    vendor: Vendor,
    properties: &Properties,
) -> Result<(Database, SinkConfig), ConnectError> {
    let settings = definition(vendor).parse(properties)?;
    Ok((Database::new(&settings, properties)?, SinkConfig::new(vendor, &settings, properties)?))
}

/// Task settings.
#[derive(Clone, Debug)]
pub struct SinkConfig {
    pub connector: String,
    /// The topics of the records, unless a pattern selects them or a transform may rename them.
    pub topics: Vec<String>,
    /// Set for Debezium's sink, which also has its own table names and column types.
    pub debezium: Option<EventReader>,
    pub allows_rounding: bool,
    pub insert_mode: InsertMode,
    pub batch_max: usize,
    pub deletes: bool,
    pub fills_defaults: bool,
    table_format: String,
    /// `table.name.normalize`
    normalizes: bool,
    /// Per-topic table names, which override `table_format`.
    tables: BTreeMap<String, String>,
    pub key_mode: KeyMode,
    pub key_fields: Vec<String>,
    pub fields: FieldFilter,
    pub text_column: String,
    /// Fields that hold numeric timestamps, and the name of their logical type.
    pub timestamps: (Vec<String>, &'static str),
    /// `None` for UTC.
    pub zone: Option<DatabaseZone>,
    pub placeholders: Placeholders,
    /// `errors.tolerance=all`
    pub tolerates_errors: bool,
    pub auto_create: bool,
    pub auto_evolve: bool,
    quotes: bool,
    /// Whether names have the case that the database gives to unquoted identifiers.
    pub folds_case: bool,
    pub retries_max: Option<u64>,
    pub retry_backoff: Duration,
}

impl SinkConfig {
    fn new(
        vendor: Vendor,
        settings: &Settings,
        properties: &Properties,
    ) -> Result<SinkConfig, ConnectError> {
        let lower = |name: &str| settings.string(name).to_ascii_lowercase();
        let list = |name: &str| {
            let items = settings.list(name).iter().filter(|item| !item.is_empty());
            items.cloned().collect::<Vec<String>>()
        };
        let zone = Zone::from_setting(settings, TIME_ZONE)?;
        let quotes = lower("quote.sql.identifiers") != "never"
            && (vendor != Vendor::Aiven || settings.flag("sql.quote.identifiers"));
        let property = |name: &str| properties.get(name).map_or("", |text| text.trim());
        let topics = if property("transforms").is_empty() { property("topics") } else { "" };
        let topics = topics.split(',').map(str::trim).filter(|topic| !topic.is_empty());
        let config = SinkConfig {
            topics: topics.map(str::to_owned).collect(),
            debezium: None,
            allows_rounding: settings.flag(ROUNDING),
            zone: (!zone.is_utc()).then(|| DatabaseZone {
                zone,
                applies_to_dates: lower("date.timezone") == "db_timezone",
                instant_fields: list("timestamp.fields.list"),
            }),
            connector: properties.get("name").cloned().unwrap_or_default(),
            insert_mode: match lower("insert.mode").as_str() {
                "upsert" => InsertMode::Upsert,
                "update" => InsertMode::Update,
                _ => InsertMode::Insert,
            },
            batch_max: settings.number("batch.size").unwrap_or(0).max(1) as usize,
            deletes: settings.flag("delete.enabled"),
            fills_defaults: settings.flag("replace.null.with.default"),
            table_format: settings.string("table.name.format"),
            normalizes: settings.flag("table.name.normalize"),
            tables: list(MAPPING).iter().map(|pair| mapping(pair)).collect::<Result<_, _>>()?,
            key_mode: match lower("pk.mode").as_str() {
                "kafka" => KeyMode::Kafka,
                "record_key" => KeyMode::RecordKey,
                "record_value" => KeyMode::RecordValue,
                _ => KeyMode::None,
            },
            key_fields: list("pk.fields"),
            fields: FieldFilter { included: list("fields.whitelist"), excluded: Vec::new() },
            text_column: settings.string("string.output.value.column.name"),
            timestamps: (
                list("timestamp.fields.list"),
                match lower("timestamp.precision.mode").as_str() {
                    "nanoseconds" => "io.debezium.time.NanoTimestamp",
                    _ => "io.debezium.time.MicroTimestamp",
                },
            ),
            placeholders: Placeholders::new(&placeholders::placeholder(
                &settings.string("unavailable.value.placeholder"),
            )?),
            tolerates_errors: property("errors.tolerance").eq_ignore_ascii_case("all"),
            auto_create: settings.flag("auto.create"),
            auto_evolve: settings.flag("auto.evolve"),
            quotes,
            folds_case: !quotes,
            retries_max: settings.number("max.retries").map(|max| max.max(0).unsigned_abs()),
            retry_backoff: Duration::from_millis(
                settings.number("retry.backoff.ms").unwrap_or(0).max(0).unsigned_abs(),
            ),
        };
        if config.deletes && config.key_mode != KeyMode::RecordKey {
            return Err(ConnectError::config(
                "Primary key mode must be 'record_key' when delete support is enabled",
            ));
        }
        Ok(config)
    }

    /// Returns the table name for a topic. The name may contain dots and quotes.
    pub fn table(&self, topic: &str) -> String {
        if let Some(table) = self.tables.get(topic) {
            return table.clone();
        }
        if self.debezium.is_some() {
            return self.table_format.replace("${topic}", &topic.replace('.', "_"));
        }
        let name = self.table_format.replace("${topic}", topic);
        if self.normalizes {
            name.replace(|character: char| !character.is_ascii_alphanumeric(), "_")
        } else {
            name
        }
    }

    /// Returns true if the name of a topic's table is derived from the topic's name.
    pub fn names_table_after(&self, topic: &str) -> bool {
        !self.tables.contains_key(topic) && self.table_format.contains("${topic}")
    }

    /// Returns true if table names depend on the source of each change event.
    pub fn names_tables_by_source(&self) -> bool {
        self.debezium.is_some() && self.table_format.contains(SOURCE_PLACEHOLDER)
    }

    /// Returns true if the sink owns its tables, so that their types follow the records.
    pub fn widens_columns(&self) -> bool {
        self.auto_create && self.auto_evolve
    }

    /// Returns true if an upsert must find its row by fields of the record.
    pub fn upserts_by_fields(&self) -> bool {
        self.insert_mode == InsertMode::Upsert
            && matches!(self.key_mode, KeyMode::RecordKey | KeyMode::RecordValue)
    }

    /// Returns true if a table's key is whatever key its records have.
    pub fn uses_whole_key(&self) -> bool {
        self.insert_mode == InsertMode::Upsert
            && self.key_mode == KeyMode::RecordKey
            && self.key_fields.is_empty()
            && !self.debezium.is_some_and(|reader| reader.key_from_headers)
    }

    /// Returns true if the sink changes a table's key when its records get another key.
    pub fn migrates_keys(&self) -> bool {
        self.widens_columns() && self.uses_whole_key()
    }

    /// Returns how identifiers are quoted in dialect `D`.
    pub fn quotes<D: Dialect>(&self) -> Quotes {
        Quotes(self.quotes.then_some(D::QUOTE))
    }
}

/// Parses `TOPIC:TABLE`.
fn mapping(pair: &str) -> Result<(String, String), ConnectError> {
    match pair.split_once(':').map(|(topic, table)| (topic.trim(), table.trim())) {
        Some((topic, table)) if !topic.is_empty() && !table.is_empty() => {
            Ok((topic.to_owned(), table.to_owned()))
        }
        _ => Err(ConnectError::config(invalid(MAPPING, pair, "expected TOPIC:TABLE"))),
    }
}

#[cfg(test)]
pub fn config(pairs: &[(&str, &str)]) -> Result<SinkConfig, ConnectError> {
    let base = [("connection.url", "jdbc:postgresql://h/d?user=u"), ("name", "sink")];
    let pairs = base.iter().chain(pairs);
    let properties = pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
    SinkConfig::new(Vendor::Aiven, &definition(Vendor::Aiven).parse(&properties)?, &properties)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_are_named_by_mapping_or_format() {
        let pairs = [
            (MAPPING, "a.b:first"),
            ("table.name.format", "k-${topic}"),
            ("table.name.normalize", "true"),
        ];
        let named = config(&pairs).expect("valid");
        assert_eq!([named.table("a.b"), named.table("a.c")], ["first", "k_a_c"]);
        assert!(config(&[(MAPPING, "a.b")]).is_err());
    }
}
