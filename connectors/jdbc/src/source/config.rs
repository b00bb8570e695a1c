//! Source settings, with the names and defaults of Confluent's connector.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Importance, Properties, Settings, checks,
    invalid,
};
use ottla_connectors_cdc::attempts::now_ns;
use ottla_connectors_cdc::filters::NamePatterns;
use ottla_connectors_common::tolerance::Tolerance;
use ottla_connectors_common::zone::Zone;

use super::dialect::{ColumnRole, TimeKind};
use super::granularity::{EpochFormat, GRANULARITY, TimeFormat};
use super::mode::Mode;
use super::position::Position;
use super::tables::{TableFilter, table_types};
use crate::database::{self, Database, TIME_ZONE, Vendor};

const TIMESTAMP_MAPPING: &str = "timestamp.columns.mapping";
const INCREMENTING_MAPPING: &str = "incrementing.column.mapping";

/// Returns the definitions of all settings.
pub fn definition(vendor: Vendor) -> ConfigDef {
    let mut keys = Vec::from(database::keys());
    keys.extend(common_keys());
    if vendor == Vendor::Aiven {
        let number = |name, text| ConfigKey::new(name, ConfigType::Long, text).or_null();
        keys.extend([
            number(
                "timestamp.initial.ms",
                "Epoch timestamp in ms after which the first query of a table starts.",
            ),
            number(
                "incrementing.initial",
                "Value of the incrementing column after which the first query of a table \
                 starts.",
            ),
        ]);
    }
    ConfigDef::new(keys)
}

fn common_keys() -> Vec<ConfigKey> {
    let key = |name, kind, text| ConfigKey::new(name, kind, text);
    let text = |name, text| key(name, ConfigType::String, text);
    let low = |name, kind, text| key(name, kind, text).importance(Importance::Low);
    vec![
        text("mode", "How new rows are found.").importance(Importance::High).check(
            |name, value| {
                let modes = ["bulk", "timestamp", "incrementing", "timestamp+incrementing"];
                checks::one_of(name, value, &modes)
            },
        ),
        text(
            "incrementing.column.name",
            "Strictly increasing column that identifies new rows; empty for the \
             auto-incremented column.",
        )
        .or(""),
        text(
            "timestamp.column.name",
            "Column that holds the last modification time. If several are listed, the first \
             non-null value is used.",
        )
        .or(""),
        low(
            INCREMENTING_MAPPING,
            ConfigType::List,
            "Incrementing column of each table, as REGEX:COLUMN. REGEX matches SCHEMA.TABLE.",
        )
        .or(""),
        low(
            TIMESTAMP_MAPPING,
            ConfigType::List,
            "Timestamp columns of each table, as REGEX:[COLUMN|COLUMN].",
        )
        .or(""),
        key(
            "timestamp.delay.interval.ms",
            ConfigType::Long,
            "Minimum age of a row before it is read.",
        )
        .or("0")
        .check(checks::at_least_zero),
        low(
            "validate.non.null",
            ConfigType::Boolean,
            "Fail if a table has rows that would never be read because their timestamp or \
             incrementing column is null.",
        )
        .or("true"),
        key("table.whitelist", ConfigType::List, "Tables to read; empty for all.").or(""),
        key("table.blacklist", ConfigType::List, "Tables to exclude.").or(""),
        text(
            "table.include.list",
            "Tables to read, as regular expressions that match SCHEMA.TABLE.",
        )
        .or(""),
        text(
            "table.exclude.list",
            "Tables to exclude, as regular expressions that match SCHEMA.TABLE.",
        )
        .or(""),
        key("table.types", ConfigType::List, "Table types to read, such as TABLE and VIEW.")
            .or("TABLE")
            .check(table_types),
        text("schema.pattern", "Schemas to read, as a LIKE pattern.").or_null(),
        text(
            "catalog.pattern",
            "MySQL databases to read instead of the database in the URL, as a LIKE pattern.",
        )
        .or_null(),
        text(
            "query",
            "Query to run instead of reading whole tables. The topic name is topic.prefix.",
        )
        .or(""),
        low("query.masked", ConfigType::String, "Alias for query.").or(""),
        text("query.suffix", "SQL to append to each query, such as a LIMIT clause.").or(""),
        key(
            "timestamp.initial",
            ConfigType::Long,
            "Epoch timestamp in ms at which the first query of a table starts; -1 for the \
             task's start time.",
        )
        .or_null(),
        text("topic.prefix", "Prefix that is prepended to the table name to form the topic name.")
            .importance(Importance::High),
        key("poll.interval.ms", ConfigType::Int, "Interval between polls.")
            .or("5000")
            .check(checks::at_least_zero),
        low(
            "numeric.mapping",
            ConfigType::String,
            "How PostgreSQL's numeric columns are mapped to Connect types.",
        )
        .or("none")
        .check(|name, value| {
            let all = ["none", "precision_only", "best_fit", "best_fit_eager_double"];
            checks::one_of_any_case(name, value, &all)
        }),
        low(
            "numeric.precision.mapping",
            ConfigType::Boolean,
            "Legacy setting: true is equivalent to numeric.mapping=precision_only.",
        )
        .or("false"),
        low(
            GRANULARITY,
            ConfigType::String,
            "How timestamps are represented: connect_logical, which has only milliseconds, or \
             micros_long, micros_string, nanos_long or nanos_string. If it is not set, columns with \
             microseconds have Debezium's types.",
        )
        .or_null()
        .check(|name, value| {
            let all =
                ["connect_logical", "micros_long", "micros_string", "nanos_long", "nanos_string"];
            if *value == ConfigValue::Null { Ok(()) } else { checks::one_of(name, value, &all) }
        }),
        low("batch.max.rows", ConfigType::Int, "Maximum number of rows per batch.")
            .or("1000")
            .check(checks::at_least_one),
    ]
}

/// `numeric.mapping`: which numeric columns are mapped to primitive types.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NumericMapping {
    /// All columns remain decimals.
    Decimals,
    /// Integers that fit in a primitive type.
    PrecisionOnly,
    /// Also fractional numbers whose precision and scale fit.
    BestFit,
    /// All columns except integers that are too large.
    All,
}

/// The starting position for a table that has no committed offset.
#[derive(Clone, Copy, Debug)]
pub enum StartPosition {
    Offset(Position),
    /// `timestamp.initial=-1`. The time comes from the worker's clock.
    TaskStart {
        at_us: i64,
        incrementing: Option<i64>,
    },
}

/// Task settings.
pub struct SourceConfig {
    pub numbers: NumericMapping,
    /// Whether the connector has only offsets without the mark of exact types. Its topics then have
    /// doubles for a `numeric` without a scale, and times with only milliseconds.
    pub keeps_rounded_types: bool,
    /// The columns that the mode requires.
    timestamps: Option<ColumnChoice>,
    incrementing: Option<ColumnChoice>,
    pub tolerance: Tolerance,
    epoch_format: Option<EpochFormat>,
    /// Whether the user has explicitly chosen times with only milliseconds.
    pub accepts_milliseconds: bool,
    /// `validate.non.null`, if it is set.
    pub validates_non_null: Option<bool>,
    pub zone: Zone,
    pub delay_ms: i64,
    pub start_position: StartPosition,
    pub tables: TableFilter,
    /// A custom query to run instead of reading tables.
    pub query: Option<String>,
    pub suffix: String,
    pub prefix: String,
    pub interval: Duration,
    pub batch_rows: usize,
}

/// Reads the settings.
///
/// # Errors
/// A value is invalid, or a column that the mode requires is not configured.
pub fn read(
    vendor: Vendor,
    properties: &Properties,
) -> Result<(Database, SourceConfig), ConnectError> {
    let settings = definition(vendor).parse(properties)?;
    let database = Database::new(&settings, properties)?;
    let config = SourceConfig::new(&settings, &database, properties)?;
    Ok((database, config))
}

impl SourceConfig {
    fn new(
        settings: &Settings,
        database: &Database,
        properties: &Properties,
    ) -> Result<SourceConfig, ConnectError> {
        let number = |key: &str| settings.number(key).unwrap_or(0);
        let numbers = match settings.string("numeric.mapping").to_ascii_lowercase().as_str() {
            "precision_only" => NumericMapping::PrecisionOnly,
            "best_fit" => NumericMapping::BestFit,
            "best_fit_eager_double" => NumericMapping::All,
            _ if settings.flag("numeric.precision.mapping") => NumericMapping::PrecisionOnly,
            _ => NumericMapping::Decimals,
        };
        if numbers != NumericMapping::Decimals && matches!(database, Database::MySql(_)) {
            ottla_connect_warnings::warn(
                "numeric.mapping",
                "numeric.mapping has no effect: MySQL's DECIMAL columns stay decimals",
            );
        }
        let incrementing = settings.number("incrementing.initial");
        let start_position = match settings.number("timestamp.initial") {
            Some(..0) => StartPosition::TaskStart { at_us: now_ns() / 1000, incrementing },
            configured => {
                let ms = configured.or(settings.number("timestamp.initial.ms"));
                let timestamp_us = ms.map(|ms| ms.saturating_mul(1000));
                StartPosition::Offset(Position { timestamp_us, incrementing })
            }
        };
        let mode = settings.string("mode");
        let choice = |part: &str, name, mapping| {
            mode.contains(part).then(|| ColumnChoice::new(settings, name, mapping)).transpose()
        };
        let timestamps = choice("timestamp", "timestamp.column.name", TIMESTAMP_MAPPING)?;
        if matches!(&timestamps, Some(ColumnChoice::Fixed(names)) if names.is_empty()) {
            return Err(ConnectError::config(format!("mode={mode} needs timestamp.column.name")));
        }
        let epoch_format = EpochFormat::from_setting(&settings.string(GRANULARITY));
        Ok(SourceConfig {
            numbers,
            keeps_rounded_types: false,
            timestamps,
            incrementing: choice("incrementing", "incrementing.column.name", INCREMENTING_MAPPING)?,
            tolerance: Tolerance::new(properties, &[]),
            epoch_format,
            accepts_milliseconds: settings.text(GRANULARITY) == Some("connect_logical"),
            delay_ms: number("timestamp.delay.interval.ms"),
            start_position,
            validates_non_null: properties
                .contains_key("validate.non.null")
                .then(|| settings.flag("validate.non.null")),
            zone: Zone::from_setting(settings, TIME_ZONE)?,
            tables: TableFilter::new(settings, database)?,
            query: ["query.masked", "query"]
                .iter()
                .filter_map(|key| settings.text(key))
                .map(|text| text.trim().trim_end_matches(';').to_owned())
                .find(|text| !text.is_empty()),
            suffix: settings.string("query.suffix"),
            prefix: settings.string("topic.prefix"),
            interval: Duration::from_millis(number("poll.interval.ms").unsigned_abs()),
            batch_rows: number("batch.max.rows").max(1) as usize,
        })
    }

    /// Returns the representation of a column's times.
    pub fn time_format(&self, role: ColumnRole) -> TimeFormat {
        let is_instant = matches!(role, ColumnRole::Time { kind: TimeKind::Instant, .. });
        TimeFormat {
            epoch: self.epoch_format,
            truncates: self.accepts_milliseconds || self.keeps_rounded_types,
            is_instant,
            zone: (!is_instant && !self.zone.is_utc()).then(|| self.zone.clone()),
        }
    }

    /// Returns a table's timestamp and incrementing columns. An empty name stands for the
    /// auto-incremented column.
    ///
    /// # Errors
    /// The mapping of timestamp columns has no entry for the table.
    pub fn mode_of(&self, table: &str) -> Result<Mode, ConnectError> {
        let mut mode = Mode::default();
        if let Some(choice) = &self.timestamps {
            mode.timestamps = choice.columns(table)?.to_vec();
        }
        if let Some(choice) = &self.incrementing {
            mode.incrementing = Some(choice.columns(table).unwrap_or_default().join(","));
        }
        Ok(mode)
    }
}

/// Column names, either for all tables or by table pattern.
enum ColumnChoice {
    Fixed(Vec<String>),
    Mapped { setting: &'static str, entries: Vec<(NamePatterns, Vec<String>)> },
}

impl ColumnChoice {
    fn new(settings: &Settings, name: &str, mapping: &'static str) -> Result<Self, ConnectError> {
        let split = |text: &str, separator: char| -> Vec<String> {
            let names = text.split(separator).map(str::trim).filter(|name| !name.is_empty());
            names.map(str::to_owned).collect()
        };
        let fixed = split(&settings.string(name), ',');
        if settings.list(mapping).is_empty() {
            return Ok(ColumnChoice::Fixed(fixed));
        }
        if !fixed.is_empty() {
            // Offsets from before mappings were supported refer to these columns.
            ottla_connect_warnings::warn(
                mapping,
                format!("{mapping} has no effect: {name} is set"),
            );
            return Ok(ColumnChoice::Fixed(fixed));
        }
        let mut entries = Vec::new();
        for entry in settings.list(mapping) {
            let (tables, columns) = entry.rsplit_once(':').unwrap_or_default();
            let columns = split(columns.trim_matches(['[', ']', ' ']), '|');
            if columns.is_empty() {
                return Err(ConnectError::config(invalid(mapping, entry, "expected REGEX:COLUMN")));
            }
            entries.push((NamePatterns::new(mapping, tables)?, columns));
        }
        Ok(ColumnChoice::Mapped { setting: mapping, entries })
    }

    fn columns(&self, table: &str) -> Result<&[String], ConnectError> {
        match self {
            ColumnChoice::Fixed(names) => Ok(names),
            ColumnChoice::Mapped { setting, entries } => entries
                .iter()
                .find(|(tables, _)| tables.matches(table))
                .map(|(_, names)| names.as_slice())
                .ok_or_else(|| ConnectError::config(format!("{setting} has no entry for {table}"))),
        }
    }
}
