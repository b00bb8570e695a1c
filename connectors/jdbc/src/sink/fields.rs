//! Maps a record to columns: which fields form the primary key, and where each value comes from.
//! Performs no I/O.

use std::borrow::Cow;
use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::{Schema, SchemaAndValue, SchemaType, Value, long_decimal};
use ottla_connect_api::json::Json;
use ottla_connect_api::record::ConnectRecord;

use super::config::{InsertMode, KeyMode, SinkConfig};
use crate::precision::Precision;

/// Default key columns for `pk.mode=kafka`.
const KAFKA_KEY_COLUMNS: [&str; 3] = ["__connect_topic", "__connect_partition", "__connect_offset"];

/// The part of a record that supplies a column's value.
#[derive(Clone, Debug, PartialEq)]
enum Origin {
    Topic,
    Partition,
    Offset,
    /// The whole key or value.
    Key,
    Value,
    /// A field of the key or value, by its index.
    KeyField(usize),
    ValueField(usize),
}

/// The value fields to write. An entry is `FIELD` or `TOPIC:FIELD`.
#[derive(Clone, Debug)]
pub struct FieldFilter {
    /// Empty for all fields.
    pub included: Vec<String>,
    pub excluded: Vec<String>,
}

impl FieldFilter {
    fn matches(&self, topic: &str, field: &str) -> bool {
        let is_match = |entry: &String| {
            let qualified = entry.split_once(':').map(|(left, right)| (left.trim(), right.trim()));
            entry == field || qualified == Some((topic, field))
        };
        (self.included.is_empty() || self.included.iter().any(is_match))
            && !self.excluded.iter().any(is_match)
    }
}

/// A column that the sink writes.
#[derive(Clone, Debug, PartialEq)]
pub struct SinkColumn {
    pub name: String,
    pub schema: Arc<Schema>,
    pub is_key: bool,
    /// The column's SQL type, once known.
    pub kind: String,
    /// The column's precision, if values must be checked against it.
    pub precision: Option<Precision>,
    /// Whether the column is `GENERATED ALWAYS AS IDENTITY`.
    pub is_identity: bool,
    /// Whether the column considers different strings equal.
    pub is_loose: bool,
    /// Whether row-level security applies to the column's table.
    pub has_row_security: bool,
    /// Whether a null makes the sink drop the column's `NOT NULL` constraint.
    pub awaits_null: bool,
    /// The size of an integer column that the sink widens for a larger value.
    pub integer_bits: Option<u32>,
    /// Whether the sink widens the column for a decimal that it would round.
    pub is_rescalable: bool,
    /// Whether the field is the JSON text of a property that the record's schema does not declare.
    pub is_undeclared: bool,
    origin: Origin,
}

impl SinkColumn {
    /// Returns true if the column is nullable.
    pub fn is_optional(&self) -> bool {
        !self.is_key && self.schema.optional
    }

    /// Returns true if the column would be created as `NOT NULL` without a default.
    pub fn is_required(&self) -> bool {
        !self.is_optional() && self.schema.default.is_none()
    }

    /// Returns true if the sink must alter the column before it can write a record's value.
    pub fn is_outgrown_by(&self, record: &ConnectRecord) -> bool {
        if !self.awaits_null && self.integer_bits.is_none() && !self.is_rescalable {
            return false;
        }
        let is_rounded = |digits: &[u8], scale| {
            let precision = self.precision.filter(|_| self.is_rescalable);
            precision.is_some_and(|limit| !limit.holds(&long_decimal::text(digits, scale)))
        };
        let number = match *value(self, record) {
            Value::Null => return self.awaits_null,
            Value::Decimal(ref number) => return is_rounded(&number.to_bytes(), number.scale),
            Value::Bytes(ref digits) => {
                return is_rounded(digits, self.schema.scale().unwrap_or(0));
            }
            Value::Int16(number) => number.into(),
            Value::Int32(number) => number.into(),
            Value::Int64(number) => number,
            _ => return false,
        };
        self.integer_bits.is_some_and(|bits| !matches!(number >> (bits - 1), 0 | -1))
    }

    /// Returns true if a value is known not to be of the column's type, as with an integer key after
    /// the column has become a UUID.
    pub fn cannot_hold(&self, value: &Value) -> bool {
        const INTEGERS: [&str; 5] = ["smallint", "mediumint", "int", "integer", "bigint"];
        const UUID_DIGITS: usize = 32;
        let kind = self.kind.split(['(', ' ']).next().unwrap_or_default();
        match value {
            Value::String(text) if kind == "uuid" => {
                text.bytes().filter(u8::is_ascii_hexdigit).count() != UUID_DIGITS
            }
            Value::String(text) => INTEGERS.contains(&kind) && text.trim().parse::<f64>().is_err(),
            Value::Int8(_) | Value::Int16(_) | Value::Int32(_) | Value::Int64(_) => kind == "uuid",
            _ => false,
        }
    }

    /// Returns a copy of a key column that an update assigns to.
    pub fn as_assigned(&self) -> SinkColumn {
        SinkColumn { is_key: false, ..self.clone() }
    }

    /// Returns a copy of a column that an update selects its row by.
    pub fn as_key(&self) -> SinkColumn {
        SinkColumn { is_key: true, ..self.clone() }
    }

    /// Converts the JSON text of an undeclared property to the value that the column should store.
    pub fn unquoted<'a>(&self, value: Cow<'a, Value>) -> Cow<'a, Value> {
        if !self.is_undeclared || self.kind.starts_with("json") {
            return value;
        }
        let scalar = value.as_str().filter(|text| !text.starts_with(['{', '[']));
        match scalar.and_then(|text| Json::parse(text.as_bytes()).ok()) {
            Some(Json::String(text)) => Cow::Owned(Value::String(text)),
            // MySQL's booleans are numbers.
            Some(Json::Boolean(flag)) if self.kind.starts_with("tinyint") => {
                Cow::Owned(Value::Boolean(flag))
            }
            _ => value,
        }
    }

    /// Returns true if the field can have values that a column with this precision would round.
    pub fn can_exceed(&self, precision: Precision) -> bool {
        let name = self.schema.name.as_deref().unwrap_or_default();
        match (precision, self.schema.kind) {
            (
                Precision::Scale(scale)
                | Precision::ScaledFloat(scale)
                | Precision::ScaledDouble(scale),
                _,
            ) => scale_of(&self.schema).is_none_or(|own| own > scale),
            (Precision::Day, _) => !name.ends_with(".Date"),
            (_, SchemaType::Float32) | (Precision::Double, SchemaType::Float64) => false,
            _ => true,
        }
    }

    /// Returns true if the column would round a value. `text` is the form that the database receives.
    pub fn rounds(&self, value: &Value, text: &str) -> bool {
        let Some(precision) = self.precision else { return false };
        // The text of a time has only microseconds.
        let loses_nanoseconds = matches!(value, Value::Int64(ns) if ns % 1000 != 0)
            && scale_of(&self.schema) == Some(9)
            && text.contains(':');
        !precision.holds(text) || loses_nanoseconds
    }

    /// Handles a value that the column rounds. That is what the user's own type is for, so only a
    /// sink that may have chosen the type warns.
    ///
    /// # Errors
    /// Fails if the user forbids rounding, or if an update or delete would not find the row, whose
    /// key has been rounded.
    pub fn report_rounding(
        &self,
        config: &SinkConfig,
        table: &str,
        is_deletion: bool,
    ) -> Result<(), ConnectError> {
        let SinkColumn { name, kind, .. } = self;
        let hint = "give the column a more precise type";
        let selects_rows = self.is_key && (config.insert_mode == InsertMode::Update || is_deletion);
        if selects_rows || !config.allows_rounding {
            let message = format!("column {name} of type {kind} would round a value; hint: {hint}");
            return Err(ConnectError::data(message));
        }
        if config.auto_create {
            let message =
                format!("column {table}.{name} of type {kind} rounds values; hint: {hint}");
            ottla_connect_warnings::warn(&message, &message);
        }
        Ok(())
    }

    fn new(name: &str, schema: Arc<Schema>, is_key: bool, origin: Origin) -> SinkColumn {
        SinkColumn {
            name: name.to_owned(),
            schema,
            is_key,
            kind: String::new(),
            precision: None,
            is_identity: false,
            is_loose: false,
            has_row_security: false,
            awaits_null: false,
            integer_bits: None,
            is_rescalable: false,
            is_undeclared: false,
            origin,
        }
    }
}

/// Returns the maximum number of fractional digits in a field's values, if there is a maximum.
fn scale_of(schema: &Schema) -> Option<i32> {
    match (schema.name.as_deref().and_then(|name| name.rsplit('.').next()), schema.kind) {
        (Some("Decimal"), _) => schema.scale(),
        (Some("Time" | "Timestamp"), _) => Some(3),
        (Some("MicroTime" | "MicroTimestamp" | "MicroDuration"), _) => Some(6),
        (Some("NanoTime" | "NanoTimestamp"), _) => Some(9),
        (
            _,
            SchemaType::Boolean
            | SchemaType::Int8
            | SchemaType::Int16
            | SchemaType::Int32
            | SchemaType::Int64,
        ) => Some(0),
        _ => None,
    }
}

/// The columns for a given key schema and value schema, key columns first.
pub type SinkColumns = Vec<SinkColumn>;

/// Splits the columns into key and non-key columns.
pub fn keys_and_others(columns: &[SinkColumn]) -> (&[SinkColumn], &[SinkColumn]) {
    columns.split_at(columns.partition_point(|column| column.is_key))
}

fn record_error(message: String) -> ConnectError {
    ConnectError::connect(message)
}

fn kind(part: &SchemaAndValue) -> Option<SchemaType> {
    part.schema.as_ref().map(|schema| schema.kind)
}

fn is_primitive(kind: SchemaType) -> bool {
    !matches!(kind, SchemaType::Struct | SchemaType::Array | SchemaType::Map)
}

/// Rejects a record that lacks the key or value that the settings require, with Confluent's error
/// message.
pub fn check(config: &SinkConfig, record: &ConnectRecord) -> Result<(), ConnectError> {
    let reject = |part: &SchemaAndValue, needs: &str, name: &str| {
        let describe = |text: Option<&str>| text.unwrap_or("null").to_owned();
        let value = part.value.java_class().rsplit('.').next().filter(|_| !part.value.is_null());
        Err(record_error(format!(
            "Sink connector '{}' is configured with 'delete.enabled={}' and 'pk.mode={}' and therefore requires \
             records with a non-null {needs}, but found record at \
             (topic='{}',partition={},offset={},timestamp={}) with a {} {name} and {} {name} schema.",
            config.connector,
            config.deletes,
            config.key_mode.name(),
            record.topic,
            record.partition.unwrap_or(-1),
            record.offset.unwrap_or(-1),
            record.timestamp.unwrap_or(-1),
            describe(value),
            describe(kind(part).map(SchemaType::name)),
        )))
    };
    let is_missing = |part: &SchemaAndValue, is_valid: fn(SchemaType) -> bool| {
        part.value.is_null() || !kind(part).is_some_and(is_valid)
    };
    if config.key_mode == KeyMode::RecordKey
        && is_missing(&record.key, |kind| kind == SchemaType::Struct || is_primitive(kind))
    {
        let needs = "key and non-null Struct or primitive key schema";
        return reject(&record.key, needs, "key");
    }
    let is_row = |kind| matches!(kind, SchemaType::Struct | SchemaType::String);
    let is_delete = config.deletes && record.value.value.is_null();
    if !is_delete && is_missing(&record.value, is_row) {
        let needs = "Struct or String value and non-null Struct or String schema";
        return reject(&record.value, needs, "value");
    }
    Ok(())
}

/// Determines a record's columns, key columns first.
///
/// # Errors
/// The record's schemas do not match the settings.
pub fn columns(
    config: &SinkConfig,
    table: &str,
    record: &ConnectRecord,
) -> Result<SinkColumns, ConnectError> {
    let value = record.value.schema.as_ref();
    if value.is_some_and(|schema| !matches!(schema.kind, SchemaType::Struct | SchemaType::String)) {
        return Err(record_error("Value schema must be of type Struct or String".to_owned()));
    }
    let mut columns = keys(config, table, record)?;
    let is_free = |columns: &SinkColumns, name: &str| columns.iter().all(|item| item.name != name);
    match value {
        Some(schema) if schema.kind == SchemaType::String => {
            let name = &config.text_column;
            if !is_free(&columns, name) {
                return Err(record_error(format!(
                    "Configured string.output.value.column.name '{name}' conflicts with a primary key column for table \
                     '{table}'"
                )));
            }
            let schema = Arc::new(Schema::optional(SchemaType::String));
            columns.push(SinkColumn::new(name, schema, false, Origin::Value));
        }
        Some(schema) => {
            for (index, field) in schema.fields.iter().enumerate() {
                let is_included = config.fields.matches(&record.topic, &field.name);
                if is_included && is_free(&columns, &field.name) {
                    let is_undeclared = field.schema.is_undeclared();
                    // A new column holds strings without their quotes, so its type is not JSON.
                    let schema = if is_undeclared {
                        Arc::new(Schema::optional(SchemaType::String))
                    } else {
                        Arc::clone(&field.schema)
                    };
                    let column =
                        SinkColumn::new(&field.name, schema, false, Origin::ValueField(index));
                    columns.push(SinkColumn { is_undeclared, ..column });
                }
            }
        }
        None => {}
    }
    let (names, kind) = &config.timestamps;
    for column in columns.iter_mut().filter(|column| names.contains(&column.name)) {
        let has_numbers = matches!(column.schema.kind, SchemaType::Int64 | SchemaType::String);
        if has_numbers && column.schema.name.is_none() {
            column.schema = Arc::new((*column.schema).clone().named(kind));
        }
    }
    if columns.is_empty() {
        return Err(record_error(format!(
            "No fields found using key and value schemas for table: {table}"
        )));
    }
    Ok(columns)
}

/// Returns the names of the topic, partition and offset columns for `pk.mode=kafka`.
pub fn kafka_key_columns<'a>(
    config: &'a SinkConfig,
    table: &str,
) -> Result<[&'a str; 3], ConnectError> {
    match config.key_fields.as_slice() {
        [] => Ok(KAFKA_KEY_COLUMNS),
        [topic, partition, offset] => Ok([topic, partition, offset].map(String::as_str)),
        fields => Err(record_error(format!(
            "PK mode for table '{table}' is kafka so there should either be no field names defined for \
             defaults [{}] to be applicable, or exactly 3, defined fields are: [{}]",
            KAFKA_KEY_COLUMNS.join(", "),
            fields.join(", ")
        ))),
    }
}

/// Determines a record's key columns.
pub fn keys(
    config: &SinkConfig,
    table: &str,
    record: &ConnectRecord,
) -> Result<SinkColumns, ConnectError> {
    let column = |name: &str, schema: &Arc<Schema>, origin| {
        SinkColumn::new(name, Arc::clone(schema), true, origin)
    };
    let fields = &config.key_fields;
    let mode = config.key_mode.name();
    match config.key_mode {
        KeyMode::None => Ok(Vec::new()),
        KeyMode::Kafka => {
            let names = kafka_key_columns(config, table)?;
            let parts = [
                (SchemaType::String, Origin::Topic),
                (SchemaType::Int32, Origin::Partition),
                (SchemaType::Int64, Origin::Offset),
            ];
            let columns = names.into_iter().zip(parts);
            Ok(columns
                .map(|(name, (kind, origin))| column(name, &Arc::new(Schema::new(kind)), origin))
                .collect())
        }
        KeyMode::RecordKey | KeyMode::RecordValue => {
            // A tombstone has the key fields only in its key.
            let is_key = config.key_mode == KeyMode::RecordKey
                || (config.deletes && record.value.value.is_null());
            let (part, name) = if is_key { (&record.key, "key") } else { (&record.value, "value") };
            let schema = part.schema.as_ref().ok_or_else(|| {
                record_error(format!(
                    "PK mode for table '{table}' is {mode}, but record {name} schema is missing"
                ))
            })?;
            if is_key && is_primitive(schema.kind) {
                let [name] = fields.as_slice() else {
                    return Err(record_error(format!(
                        "Need exactly one PK column defined since the key schema for records is a primitive type, \
                         defined columns are: [{}]",
                        fields.join(", ")
                    )));
                };
                return Ok(vec![column(name, schema, Origin::Key)]);
            }
            if schema.kind != SchemaType::Struct {
                return Err(record_error(if is_key {
                    format!(
                        "Key schema must be primitive type or Struct, but is of type: {}",
                        schema.kind.name()
                    )
                } else {
                    "pk.mode record_value is not supported with String value schemas".to_owned()
                }));
            }
            let declared = schema.fields.iter().filter(|field| !field.schema.is_undeclared());
            let all = declared.map(|field| field.name.clone()).collect();
            let names = if fields.is_empty() { all } else { fields.clone() };
            let find = |field: &String| {
                let (index, found) = schema.field(field).ok_or_else(|| {
                    record_error(format!(
                        "PK mode for table '{table}' is {mode} with configured PK fields [{}], but record {name} \
                         schema does not contain field: {field}",
                        fields.join(", ")
                    ))
                })?;
                let origin =
                    if is_key { Origin::KeyField(index) } else { Origin::ValueField(index) };
                Ok(column(field, found, origin))
            };
            names.iter().map(find).collect()
        }
    }
}

/// Returns the values of a record's key columns, or none if it has no valid key.
pub fn key_values(config: &SinkConfig, table: &str, record: &ConnectRecord) -> Vec<Value> {
    let keys = keys(config, table, record).unwrap_or_default();
    keys.iter().map(|column| value(column, record).into_owned()).collect()
}

/// Returns a record's value for a column.
pub fn value<'a>(column: &SinkColumn, record: &'a ConnectRecord) -> Cow<'a, Value> {
    fn field(part: &SchemaAndValue, index: usize) -> Cow<'_, Value> {
        match &part.value {
            Value::Struct(row) => {
                row.values.get(index).map_or(Cow::Owned(Value::Null), Cow::Borrowed)
            }
            _ => Cow::Owned(Value::Null),
        }
    }
    match column.origin {
        Origin::Topic => Cow::Owned(Value::String(record.topic.clone())),
        Origin::Partition => Cow::Owned(record.partition.map_or(Value::Null, Value::Int32)),
        Origin::Offset => Cow::Owned(record.offset.map_or(Value::Null, Value::Int64)),
        Origin::Key => Cow::Borrowed(&record.key.value),
        Origin::Value => Cow::Borrowed(&record.value.value),
        Origin::KeyField(index) => field(&record.key, index),
        Origin::ValueField(index) => field(&record.value, index),
    }
}

#[cfg(test)]
impl SinkColumn {
    pub fn example(name: &str, schema: Schema, is_key: bool) -> SinkColumn {
        SinkColumn {
            kind: "int".to_owned(),
            ..SinkColumn::new(name, schema.into(), is_key, Origin::Value)
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::data::{Field, Struct, UNDECLARED};

    use super::super::config::{ROUNDING, config};
    use super::*;

    fn record() -> ConnectRecord {
        let part = |fields: &[&str]| {
            let fields =
                fields.iter().map(|name| Field::new(*name, Schema::new(SchemaType::Int32)));
            let schema = Arc::new(Schema::structure(fields.collect()));
            let values = (1..).take(schema.fields.len()).map(Value::Int32).collect();
            let value = Value::Struct(Struct { schema: Arc::clone(&schema), values });
            SchemaAndValue { schema: Some(schema), value }
        };
        let mut record = ConnectRecord::new("t", part(&["id", "a", "b"]));
        record.key = part(&["id"]);
        record.partition = Some(4);
        record.offset = Some(5);
        record
    }

    fn names(pairs: &[(&str, &str)]) -> Result<Vec<(String, bool)>, ConnectError> {
        let columns = columns(&config(pairs).expect("valid"), "t", &record())?;
        Ok(columns.into_iter().map(|column| (column.name, column.is_key)).collect())
    }

    #[test]
    fn key_columns_follow_pk_mode() {
        let key = |name: &str| (name.to_owned(), true);
        let plain = |name: &str| (name.to_owned(), false);
        assert_eq!(names(&[]), Ok(vec![plain("id"), plain("a"), plain("b")]));
        assert_eq!(
            names(&[("pk.mode", "record_key")]),
            Ok(vec![key("id"), plain("a"), plain("b")])
        );
        assert_eq!(
            names(&[("pk.mode", "record_value"), ("pk.fields", "a"), ("fields.whitelist", "b")]),
            Ok(vec![key("a"), plain("b")])
        );
        assert_eq!(
            names(&[("pk.mode", "kafka"), ("fields.whitelist", "a")]),
            Ok(vec![
                key(KAFKA_KEY_COLUMNS[0]),
                key(KAFKA_KEY_COLUMNS[1]),
                key(KAFKA_KEY_COLUMNS[2]),
                plain("a")
            ])
        );
        assert!(names(&[("pk.mode", "record_key"), ("pk.fields", "x")]).is_err());
    }

    #[test]
    fn an_undeclared_property_is_no_key_and_loses_its_quotes() {
        let mut record = record();
        let schema = Arc::make_mut(record.value.schema.as_mut().expect("a schema"));
        let marker = (UNDECLARED.to_owned(), "true".to_owned());
        Arc::make_mut(&mut schema.fields[2].schema).parameters.push(marker);
        let config = config(&[("pk.mode", "record_value")]).expect("valid");
        let mut column = columns(&config, "t", &record).expect("valid").remove(2);
        assert!(column.is_undeclared && !column.is_key);
        let text = |text: &str| Value::String(text.to_owned());
        for (kind, json, expected) in [
            ("text", r#""a\"b""#, text(r#"a"b"#)),
            ("text", "[1]", text("[1]")),
            ("numeric", "1.10", text("1.10")),
            ("jsonb", r#""a""#, text(r#""a""#)),
            ("tinyint(1)", "true", Value::Boolean(true)),
        ] {
            column.kind = kind.to_owned();
            assert_eq!(*column.unquoted(Cow::Owned(text(json))), expected, "{json}");
        }
    }

    #[test]
    fn only_a_decimal_that_would_be_rounded_outgrows_its_column() {
        let column = SinkColumn {
            precision: Some(Precision::Scale(2)),
            is_rescalable: true,
            ..SinkColumn::example("n", Schema::new(SchemaType::Bytes), false)
        };
        let is_outgrown = ["1.5000", "1.5010"].map(|text| {
            let mut record = record();
            record.value.value = long_decimal::value(text, 4).expect("a number");
            column.is_outgrown_by(&record)
        });
        assert_eq!(is_outgrown, [false, true]);
    }

    #[test]
    fn rounding_is_rejected_on_request_and_in_a_key_that_selects_rows() {
        let upsert = [("insert.mode", "upsert"), ("pk.mode", "record_key")];
        for (pairs, is_key, is_deletion, is_accepted) in [
            (&[][..], true, false, true),
            (&upsert, true, false, true),
            (&upsert, true, true, false),
            (&[("insert.mode", "update"), upsert[1]], true, false, false),
            (&[(ROUNDING, "false")], false, false, false),
            (&[(ROUNDING, "true")], true, true, false),
        ] {
            let column = SinkColumn::example("a", Schema::new(SchemaType::Float64), is_key);
            let reported = column.report_rounding(&config(pairs).expect("valid"), "t", is_deletion);
            assert_eq!(reported.is_ok(), is_accepted, "{pairs:?} {is_key}");
        }
    }

    #[test]
    fn records_without_a_row_are_rejected() {
        let insert = config(&[]).expect("valid");
        let mut deletion = record();
        deletion.value = SchemaAndValue::NULL;
        assert!(check(&insert, &record()).is_ok());
        let error =
            check(&insert, &deletion).expect_err("a record without a value should be rejected");
        assert!(error.message.ends_with("with a null value and null value schema."), "{error}");
        let delete =
            config(&[("pk.mode", "record_key"), ("delete.enabled", "true")]).expect("valid");
        assert!(check(&delete, &deletion).is_ok());
        deletion.key = SchemaAndValue::NULL;
        assert!(check(&delete, &deletion).is_err());
        assert!(config(&[("delete.enabled", "true")]).is_err());
    }
}
