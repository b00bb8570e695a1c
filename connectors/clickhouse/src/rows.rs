//! Encodes a record as a row in the `JSONEachRow` format. Performs no I/O.

use std::collections::BTreeSet;
use std::fmt::Display;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::instants::{MS_NS, epoch_ms, epoch_ns};
use ottla_connect_api::data::{Schema, SchemaAndValue, Value, logical, long_decimal, long_number};
use ottla_connect_api::json::Json;

use crate::columns::{Column, ColumnType};
use crate::scalars::{self, Allowances, Mismatch, TimeOfDay, Timestamp};

pub const JSON: &str = "JSONEachRow";
/// The maximum number of field names that a warning lists.
const LISTED_FIELDS_MAX: usize = 20;

/// A struct field or map entry.
type Member<'a> = (String, Option<&'a Schema>, &'a Value);

/// Encodes the rows of one table, and notes what the table leaves out.
#[derive(Default)]
pub struct RowEncoder {
    /// Whether a struct must have a value for every required column.
    pub validates: bool,
    /// Whether null becomes its field's default.
    pub fills_defaults: bool,
    /// Whether null is rejected in a column that would replace it.
    pub rejects_nulls: bool,
    pub allowed: Allowances,
    /// The fields that had a value but no column or tuple element.
    pub dropped_fields: BTreeSet<String>,
    /// The fields that had a time or a number more precise than their column.
    pub truncated_fields: BTreeSet<String>,
}

impl RowEncoder {
    /// Encodes a struct or map as a row.
    ///
    /// # Errors
    /// Fails if the value does not fit the columns.
    pub fn row(
        &mut self,
        columns: &[Column],
        data: &SchemaAndValue,
    ) -> Result<Vec<u8>, ConnectError> {
        let mut members = self
            .members(data.schema.as_deref(), &data.value)
            .ok_or_else(|| ConnectError::data("the value must be a struct, map or string"))?;
        let kind_of =
            |name: &str| columns.iter().find(|column| column.name == name).map(|found| &found.kind);
        // The field's default is closer to the source than the default of the column's type.
        for (name, schema, value) in &mut members {
            if value.is_null()
                && !self.rejects_nulls
                && let Some(default) = schema.and_then(|schema| schema.default.as_ref())
                && kind_of(name).is_some_and(|kind| !kind.accepts_null())
            {
                *value = default;
            }
        }
        if self.validates && matches!(data.value, Value::Struct(_)) {
            let has =
                |name: &str| members.iter().any(|member| member.0 == name && !member.2.is_null());
            if let Some(column) =
                columns.iter().find(|column| column.is_required && !has(&column.name))
            {
                return Err(ConnectError::data(format!(
                    "the column {} needs a value; hint: make it Nullable, or give it a default",
                    column.name
                )));
            }
        }
        let mut out = Vec::new();
        self.write_object(&mut out, None, &members, &kind_of)?;
        Ok(out)
    }

    /// Rejects null if the server would replace it with a default against the user's setting.
    pub fn check_null(&self, declared: &ColumnType) -> Result<(), Mismatch> {
        if self.rejects_nulls && !declared.accepts_null() { Err(Mismatch::Null) } else { Ok(()) }
    }

    fn members<'a>(&self, schema: Option<&'a Schema>, value: &'a Value) -> Option<Vec<Member<'a>>> {
        match value {
            Value::Struct(record) => {
                let members = record.fields().map(|(field, value)| {
                    let default = field
                        .schema
                        .default
                        .as_ref()
                        .filter(|_| self.fills_defaults && value.is_null());
                    (field.name.clone(), Some(&*field.schema), default.unwrap_or(value))
                });
                Some(members.collect())
            }
            Value::Map(entries) => {
                let element = schema.and_then(|schema| schema.element.as_deref());
                Some(entries.iter().map(|(key, value)| (key.to_string(), element, value)).collect())
            }
            _ => None,
        }
    }

    /// Writes a JSON object: the row itself, or a value within `column`.
    fn write_object<'k>(
        &mut self,
        out: &mut Vec<u8>,
        column: Option<&str>,
        members: &[Member<'_>],
        kind_of: &dyn Fn(&str) -> Option<&'k ColumnType>,
    ) -> Result<(), ConnectError> {
        out.push(b'{');
        for (index, (name, schema, value)) in members.iter().enumerate() {
            let kind = kind_of(name);
            if kind.is_none() && !value.is_null() {
                note(&mut self.dropped_fields, name);
            }
            out.extend((index > 0).then_some(b','));
            write_string(out, name.as_bytes());
            out.push(b':');
            let kind = kind.unwrap_or(&ColumnType::Any);
            self.write_value(out, column.unwrap_or(name), kind, *schema, value)?;
        }
        out.push(b'}');
        Ok(())
    }

    fn write_value(
        &mut self,
        out: &mut Vec<u8>,
        column: &str,
        declared: &ColumnType,
        schema: Option<&Schema>,
        value: &Value,
    ) -> Result<(), ConnectError> {
        let error = |mismatch: Mismatch| mismatch.in_column(column);
        let kind = declared.non_null();
        let has_members =
            matches!(kind, ColumnType::Tuple(_) | ColumnType::Map(..) | ColumnType::Any);
        let scalar = match value {
            _ if *kind == ColumnType::Text
                && let Some(time) = schema.and_then(|schema| TimeOfDay::new(schema, value)) =>
            {
                let (json, is_exact) = time.to_text().map_err(error)?;
                if !is_exact {
                    note(&mut self.truncated_fields, column);
                }
                Ok(json)
            }
            Value::Struct(_) if let Some(digits) = long_number::text(value) => {
                self.decimal(column, kind, digits)
            }
            Value::Struct(_)
                if !has_members && let Some((bytes, scale)) = long_decimal::variable(value) =>
            {
                self.decimal(column, kind, &long_decimal::text(bytes, scale))
            }
            Value::String(json)
                if schema.is_some_and(Schema::is_undeclared)
                    && let Ok(Json::String(text)) = Json::parse(json.as_bytes()) =>
            {
                return self.write_value(out, column, declared, None, &Value::String(text));
            }
            Value::Struct(_) | Value::Map(_) => {
                let members = self.members(schema, value).expect("structs and maps have members");
                if let ColumnType::Map(keys, _) = kind {
                    for (key, ..) in &members {
                        scalars::check_string(keys, key, self.allowed).map_err(error)?;
                    }
                }
                return self.write_object(out, Some(column), &members, &|name| kind.member(name));
            }
            Value::Array(items) => {
                let element = schema.and_then(|schema| schema.element.as_deref());
                out.push(b'[');
                for (index, item) in items.iter().enumerate() {
                    out.extend((index > 0).then_some(b','));
                    self.write_value(out, column, kind.item(index), element, item)?;
                }
                out.push(b']');
                return Ok(());
            }
            Value::Bytes(bytes) if schema.is_some_and(|schema| schema.is(logical::DECIMAL)) => {
                let scale = schema.and_then(Schema::scale).ok_or_else(|| error(Mismatch::Scale))?;
                self.decimal(column, kind, &long_decimal::text(bytes, scale))
            }
            Value::Bytes(bytes) => {
                write_string(out, bytes);
                return Ok(());
            }
            // The server parses no time of day for these types.
            Value::String(_)
                if matches!(kind, ColumnType::Date | ColumnType::Date32)
                    && let Some(ms) = schema.and_then(|schema| epoch_ms(schema, value)) =>
            {
                self.time(column, kind, Timestamp { ticks: ms, digits: 3 })
            }
            // As for Connect's `Timestamp`, an integer column gets milliseconds.
            Value::String(_)
                if matches!(kind, ColumnType::Integer(_) | ColumnType::WideInteger(_))
                    && let Some(ns) = schema.and_then(|schema| epoch_ns(schema, value)) =>
            {
                if ns % MS_NS != 0 {
                    note(&mut self.truncated_fields, column);
                }
                let ms = ns.div_euclid(MS_NS).try_into().map_err(|_| error(Mismatch::Range))?;
                scalars::integer(kind, schema, ms, self.allowed)
            }
            Value::String(text) => match scalars::check_string(kind, text, self.allowed) {
                Err(Mismatch::Scale) => self.truncate(column, kind, text),
                checked => {
                    write_string(out, text.as_bytes());
                    return checked.map_err(error);
                }
            },
            Value::Decimal(number) => {
                self.decimal(column, kind, &long_decimal::text(&number.to_bytes(), number.scale))
            }
            Value::Null => self.check_null(declared).map(|()| Json::Null),
            Value::Boolean(flag) => Ok(Json::Boolean(*flag)),
            Value::Float32(number) => self.float(column, kind, *number),
            Value::Float64(number) => self.float(column, kind, *number),
            Value::Int8(number) => self.integer(column, kind, schema, (*number).into()),
            Value::Int16(number) => self.integer(column, kind, schema, (*number).into()),
            Value::Int32(number) => self.integer(column, kind, schema, (*number).into()),
            Value::Int64(number) => self.integer(column, kind, schema, *number),
            Value::Date(ms) if kind.is_temporal() => {
                self.time(column, kind, Timestamp { ticks: *ms, digits: 3 })
            }
            Value::Date(ms) => {
                scalars::integer(kind, schema, scalars::logical_units(schema, *ms), self.allowed)
            }
        };
        out.extend(scalar.map_err(error)?.to_string().bytes());
        Ok(())
    }

    fn decimal(&mut self, column: &str, kind: &ColumnType, digits: &str) -> Result<Json, Mismatch> {
        match scalars::decimal(kind, digits.to_owned(), self.allowed) {
            Err(Mismatch::Scale) => self.truncate(column, kind, digits),
            converted => converted,
        }
    }

    fn float(
        &mut self,
        column: &str,
        kind: &ColumnType,
        number: impl Into<f64> + Display + Copy,
    ) -> Result<Json, Mismatch> {
        match scalars::float(kind, number, self.allowed) {
            Err(Mismatch::Scale) => self.truncate(column, kind, &number.to_string()),
            converted => converted,
        }
    }

    /// Converts a number that has more decimal places than its column.
    pub fn truncate(
        &mut self,
        column: &str,
        kind: &ColumnType,
        digits: &str,
    ) -> Result<Json, Mismatch> {
        let number = scalars::truncated(kind, digits).ok_or(Mismatch::Scale)?;
        note(&mut self.truncated_fields, column);
        Ok(number)
    }

    fn integer(
        &mut self,
        column: &str,
        kind: &ColumnType,
        schema: Option<&Schema>,
        number: i64,
    ) -> Result<Json, Mismatch> {
        if kind.is_temporal()
            && let Some(time) = schema.and_then(|schema| Timestamp::from_debezium(schema, number))
        {
            return self.time(column, kind, time);
        }
        scalars::integer(kind, schema, number, self.allowed)
    }

    fn time(&mut self, column: &str, kind: &ColumnType, time: Timestamp) -> Result<Json, Mismatch> {
        if !time.is_exact_in(kind) {
            note(&mut self.truncated_fields, column);
        }
        time.to_json(kind, self.allowed)
    }
}

/// Adds a name to the fields that a warning lists.
pub fn note(fields: &mut BTreeSet<String>, name: &str) {
    if fields.len() < LISTED_FIELDS_MAX && !fields.contains(name) {
        fields.insert(name.to_owned());
    }
}

/// Writes a JSON string. The server accepts arbitrary bytes in it, even invalid UTF-8.
fn write_string(out: &mut Vec<u8>, bytes: &[u8]) {
    out.push(b'"');
    for &byte in bytes {
        match byte {
            b'"' | b'\\' => out.extend([b'\\', byte]),
            ..b' ' => out.extend(format!("\\u{byte:04x}").bytes()),
            _ => out.push(byte),
        }
    }
    out.push(b'"');
}

#[cfg(test)]
mod tests {
    use ottla_connect_api::convert::JsonConverter;

    use super::*;

    /// Each case has a column type, a schema, a JSON value, the encoded value, and the value that
    /// ClickHouse 26.11 stored.
    const CASES: &str = include_str!("../fixtures/rows.txt");

    fn written(
        encoder: &mut RowEncoder,
        kind: &str,
        schema: &str,
        payload: &str,
    ) -> Result<String, ConnectError> {
        let described = [("name", "c"), ("type", kind), ("default_type", "")];
        let described = Json::object(described.map(|(name, text)| (name, text.into())));
        let schema = match schema {
            "none" => "null".to_owned(),
            _ => format!(
                r#"{{"type":"struct","fields":[{{"field":"c","optional":true,{schema}}}]}}"#
            ),
        };
        let json = format!(r#"{{"schema":{schema},"payload":{{"c":{payload}}}}}"#);
        let converter = JsonConverter::with_schemas().keeping_nulls(true);
        let data = converter.read(&Json::parse(json.as_bytes()).expect(&json))?;
        let row = encoder.row(&[Column::from_description(&described).expect("a column")], &data)?;
        Ok(String::from_utf8_lossy(&row).into_owned())
    }

    #[test]
    fn nulls_are_kept_or_rejected_if_defaults_do_not_replace_them() {
        let write = |kind| {
            let mut encoder = RowEncoder { rejects_nulls: true, ..RowEncoder::default() };
            written(&mut encoder, kind, r#""type":"int32","default":7"#, "null")
        };
        assert_eq!(write("LowCardinality(Nullable(Int32))").as_deref(), Ok(r#"{"c":null}"#));
        assert!(write("Int32").unwrap_err().message.contains("not Nullable"));
    }

    #[test]
    fn values_take_the_form_that_their_column_can_store() {
        let defaulted = r#""type":"int32","default":7"#;
        let variable = r#""type":"struct","name":"io.debezium.data.VariableScaleDecimal",
            "fields":[{"field":"scale","type":"int32"},{"field":"value","type":"bytes"}]"#;
        let undeclared = r#""type":"string","parameters":{"ottla.connect.undeclared":"true"}"#;
        for (kind, schema, payload, expected) in [
            ("Int32", defaulted, "null", "7"),
            ("Nullable(Int32)", defaulted, "null", "null"),
            ("Decimal(9, 2)", variable, r#"{"scale":2,"value":"B88="}"#, "19.99"),
            ("String", undeclared, r#""\"a\"""#, r#""a""#),
            ("UInt64", "none", "12345678901234567891", "12345678901234567891"),
        ] {
            let mut encoder = RowEncoder { validates: true, ..RowEncoder::default() };
            let row = written(&mut encoder, kind, schema, payload);
            assert_eq!(row, Ok(format!(r#"{{"c":{expected}}}"#)));
        }
    }

    #[test]
    fn explicit_settings_relax_the_checks() {
        let allowed = Allowances { time_overflow: true, empty_strings: true, all_years: false };
        for (kind, payload, expected) in [
            ("DateTime", "-5", "0"),
            ("Date", r#""1950-01-01""#, r#""1950-01-01""#),
            ("Int8", r#""""#, r#""""#),
        ] {
            assert!(written(&mut RowEncoder::default(), kind, "none", payload).is_err());
            let mut encoder = RowEncoder { allowed, ..RowEncoder::default() };
            assert_eq!(
                written(&mut encoder, kind, "none", payload),
                Ok(format!(r#"{{"c":{expected}}}"#))
            );
        }
    }

    #[test]
    fn dropped_fields_and_truncated_times_are_noted() {
        let mut encoder = RowEncoder::default();
        written(&mut encoder, "Tuple(a Int8)", "none", r#"{"a":1,"b":2,"n":null}"#).unwrap();
        assert_eq!(Vec::from_iter(&encoder.dropped_fields), ["b"]);
        let micros = r#""type":"int64","name":"io.debezium.time.MicroTimestamp""#;
        for (time, count) in [("1000", 0), ("1001", 1)] {
            written(&mut encoder, "DateTime64(3)", micros, time).unwrap();
            assert_eq!(encoder.truncated_fields.len(), count);
        }
    }

    #[test]
    fn a_date_column_gets_the_day_of_a_zoned_timestamp() {
        let zoned = r#""type":"string","name":"io.debezium.time.ZonedTimestamp""#;
        let row = written(&mut RowEncoder::default(), "Date", zoned, r#""2024-02-29T12:00:00.1Z""#);
        assert_eq!(row.as_deref(), Ok(r#"{"c":"2024-02-29"}"#));
    }

    #[test]
    fn an_integer_column_gets_the_milliseconds_of_a_zoned_timestamp() {
        let zoned = r#""type":"string","name":"io.debezium.time.ZonedTimestamp""#;
        let time = r#""2024-02-29T10:34:56.123456Z""#;
        let mut encoder = RowEncoder::default();
        let row = written(&mut encoder, "Int64", zoned, time);
        assert_eq!(row.as_deref(), Ok(r#"{"c":1709202896123}"#));
        assert_eq!(Vec::from_iter(&encoder.truncated_fields), ["c"]);
    }

    #[test]
    fn a_time_of_day_takes_the_form_of_its_column() {
        let micros = r#""type":"int64","name":"io.debezium.time.MicroTime""#;
        let connect = r#""type":"int32","name":"org.apache.kafka.connect.data.Time""#;
        for (kind, schema, time, expected, is_exact) in [
            ("String", micros, "45296123456", r#""12:34:56.123456""#, true),
            ("String", micros, "-3020399000001", r#""-838:59:59.000001""#, true),
            ("String", connect, "45296123", r#""12:34:56.123000""#, true),
            ("Nullable(UInt32)", micros, "5000", "5000", true),
            ("Int32", connect, "45296123", "45296123", true),
            ("Int64", micros, "45296123456", "45296123456", true),
        ] {
            let mut encoder = RowEncoder::default();
            let row = written(&mut encoder, kind, schema, time);
            assert_eq!(row, Ok(format!(r#"{{"c":{expected}}}"#)));
            assert_eq!(encoder.truncated_fields.is_empty(), is_exact, "{kind}: {time}");
        }
        assert!(written(&mut RowEncoder::default(), "Int32", micros, "45296123456").is_err());
    }

    #[test]
    fn a_number_beyond_the_range_of_doubles_fits_only_a_string() {
        let json = Json::parse_exact(r#"{"c":1e999}"#).expect("JSON");
        let data = JsonConverter::without_schemas(false).read(&json).expect("a map");
        for kind in ["Float32", "Float64", "UInt256", "String"] {
            let column = [("name", "c"), ("type", kind), ("default_type", "")];
            let column = Json::object(column.map(|(name, text)| (name, text.into())));
            let columns = [Column::from_description(&column).expect("a column")];
            let row = RowEncoder::default().row(&columns, &data);
            assert_eq!(row.is_ok(), kind == "String", "{kind}");
        }
    }

    #[test]
    fn numbers_without_a_schema_keep_their_value() {
        let wei = "115792089237316195423570985008687907853269984665640564039457584007913129639935";
        for (kind, number, expected) in
            [("Decimal(9, 2)", "19.989999999999998", "19.99"), ("UInt256", wei, wei)]
        {
            let column = [("name", "c"), ("type", kind), ("default_type", "")];
            let column = Json::object(column.map(|(name, text)| (name, text.into())));
            let columns = [Column::from_description(&column).expect("a column")];
            let json = Json::parse_exact(format!(r#"{{"c":{number}}}"#)).expect("JSON");
            let data = JsonConverter::without_schemas(false).read(&json).expect("a map");
            let row = RowEncoder::default().row(&columns, &data);
            assert_eq!(row, Ok(format!(r#"{{"c":{expected}}}"#).into_bytes()));
        }
    }

    #[test]
    fn excess_decimal_places_are_truncated_and_noted() {
        let decimal = r#""type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"3"}"#;
        for (schema, payload, expected) in [
            ("none", "1.239", "1.23"),
            ("none", r#""1E-7""#, "0.00"),
            (decimal, r#""BNc=""#, "1.23"),
        ] {
            let mut encoder = RowEncoder::default();
            let row = written(&mut encoder, "Decimal(5, 2)", schema, payload);
            assert_eq!(row, Ok(format!(r#"{{"c":{expected}}}"#)));
            assert_eq!(Vec::from_iter(&encoder.truncated_fields), ["c"]);
        }
    }

    #[test]
    fn values_are_written_by_the_types_of_their_columns() {
        for line in CASES.lines().filter(|line| !line.starts_with('#')) {
            let parts: Vec<&str> = line.split(" | ").collect();
            let mut encoder =
                RowEncoder { validates: true, fills_defaults: true, ..RowEncoder::default() };
            match written(&mut encoder, parts[0], parts[1], parts[2]) {
                Ok(row) => assert_eq!(row, format!(r#"{{"c":{}}}"#, parts[3]), "{line}"),
                Err(error) => assert!(
                    parts[3] == "refused" && error.message.contains(parts[4]),
                    "{line}: {error}"
                ),
            }
        }
    }
}
