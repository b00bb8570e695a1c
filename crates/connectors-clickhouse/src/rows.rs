//! Encodes a record as a row in the `JSONEachRow` format. Performs no I/O.
//!
//! The server silently wraps integers and clamps times that are out of range, so ranges are checked
//! here. Server versions interpret a number for `DateTime64` differently, so a value with a schema
//! is sent as a string.

use std::ops::RangeInclusive;

use ottla_connect_api::ConnectError;
use ottla_connect_api::data::calendar::{DAY_MS, DateTime};
use ottla_connect_api::data::{Schema, SchemaAndValue, Value, logical, long_decimal};
use ottla_connect_api::json::Json;

use crate::columns::{Column, ColumnType};

pub const JSON: &str = "JSONEachRow";
/// The range of `DateTime64` in seconds since 1970: the years 1900 to 2299.
const WIDE_SECONDS: RangeInclusive<i64> = -2_208_988_800..=10_413_791_999;

/// A struct field or map entry.
type Member<'a> = (String, Option<&'a Schema>, &'a Value);

/// Encodes a struct or map as a row. If `validates` is set, a struct must have a value for every
/// required column.
///
/// # Errors
/// Fails if the value does not fit the columns.
pub fn row(
    columns: &[Column],
    data: &SchemaAndValue,
    validates: bool,
) -> Result<Vec<u8>, ConnectError> {
    let members = members(data.schema.as_deref(), &data.value)
        .ok_or_else(|| ConnectError::data("the value must be a struct, map or string"))?;
    if validates && matches!(data.value, Value::Struct(_)) {
        let has = |name: &str| members.iter().any(|member| member.0 == name && !member.2.is_null());
        if let Some(column) = columns.iter().find(|column| column.is_required && !has(&column.name))
        {
            return Err(ConnectError::data(format!("the column {} needs a value", column.name)));
        }
    }
    let kind_of = |name: &str| {
        columns
            .iter()
            .find(|column| column.name == name)
            .map_or(&ColumnType::Other, |found| &found.kind)
    };
    let mut out = Vec::new();
    write_object(&mut out, &members, &kind_of).map_err(|name| {
        ConnectError::data(format!("the value of {name} is outside the range of its column"))
    })?;
    Ok(out)
}

/// Returns the value's fields that have no matching column.
pub fn unknown_fields(columns: &[Column], value: &Value) -> Vec<String> {
    let names = members(None, value).into_iter().flatten().map(|member| member.0);
    names.filter(|name| columns.iter().all(|column| column.name != *name)).collect()
}

fn members<'a>(schema: Option<&'a Schema>, value: &'a Value) -> Option<Vec<Member<'a>>> {
    match value {
        Value::Struct(record) => {
            let members = record.fields().map(|(field, value)| {
                let default = field.schema.default.as_ref().filter(|_| value.is_null());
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

/// Writes a JSON object. The error is the name of a member that is out of range.
fn write_object<'k>(
    out: &mut Vec<u8>,
    members: &[Member<'_>],
    kind_of: &dyn Fn(&str) -> &'k ColumnType,
) -> Result<(), String> {
    out.push(b'{');
    for (index, (name, schema, value)) in members.iter().enumerate() {
        out.extend((index > 0).then_some(b','));
        write_string(out, name.as_bytes());
        out.push(b':');
        write_value(out, kind_of(name), *schema, value).ok_or_else(|| name.clone())?;
    }
    out.push(b'}');
    Ok(())
}

/// Writes a value. Returns `None` if it is out of range.
fn write_value(
    out: &mut Vec<u8>,
    kind: &ColumnType,
    schema: Option<&Schema>,
    value: &Value,
) -> Option<()> {
    let decimal = |digits: String| {
        if *kind == ColumnType::Text { Json::String(digits) } else { Json::Number(digits) }
    };
    let scalar = match value {
        Value::Struct(_) | Value::Map(_) => {
            return write_object(out, &members(schema, value)?, &|name| kind.member(name)).ok();
        }
        Value::Array(items) => {
            let kind =
                if let ColumnType::Array(element) = kind { element } else { &ColumnType::Other };
            out.push(b'[');
            for (index, item) in items.iter().enumerate() {
                out.extend((index > 0).then_some(b','));
                write_value(out, kind, schema.and_then(|schema| schema.element.as_deref()), item)?;
            }
            out.push(b']');
            return Some(());
        }
        Value::Bytes(bytes) if schema.is_some_and(|schema| schema.is(logical::DECIMAL)) => {
            decimal(long_decimal::text(bytes, schema?.scale()?))
        }
        Value::Bytes(bytes) => {
            write_string(out, bytes);
            return Some(());
        }
        Value::String(text) => {
            write_string(out, text.as_bytes());
            return Some(());
        }
        Value::Decimal(number) => decimal(long_decimal::text(&number.to_bytes(), number.scale)),
        Value::Null => Json::Null,
        Value::Boolean(flag) => Json::Boolean(*flag),
        Value::Float32(number) => Json::Double((*number).into()),
        Value::Float64(number) => Json::Double(*number),
        Value::Int8(number) => integer(kind, schema, (*number).into())?,
        Value::Int16(number) => integer(kind, schema, (*number).into())?,
        Value::Int32(number) => integer(kind, schema, (*number).into())?,
        Value::Int64(number) => integer(kind, schema, *number)?,
        Value::Date(ms) => temporal(kind, schema, *ms)?,
    };
    out.extend(scalar.to_string().bytes());
    Some(())
}

/// Converts an integer. For a date or time column, it is interpreted in the column's unit.
fn integer(kind: &ColumnType, schema: Option<&Schema>, number: i64) -> Option<Json> {
    match kind {
        ColumnType::Integer(range) => {
            range.contains(&number.into()).then_some(Json::Integer(number))
        }
        ColumnType::DateTime => u32::try_from(number).ok().map(|_| Json::Integer(number)),
        ColumnType::Date(range) => range
            .contains(&number)
            .then(|| DateTime::from_ms(number * DAY_MS).local_date_text().into()),
        ColumnType::DateTime64(digits) if schema.is_some() => instant(number, *digits),
        _ => Some(Json::Integer(number)),
    }
}

/// Converts a value of the logical type `Date`, `Time` or `Timestamp`.
fn temporal(kind: &ColumnType, schema: Option<&Schema>, ms: i64) -> Option<Json> {
    let is_day = schema.is_some_and(|schema| schema.is(logical::DATE));
    let units = match kind {
        ColumnType::DateTime64(_) => return instant(ms, 3),
        ColumnType::DateTime => ms.div_euclid(1000),
        _ if is_day || matches!(kind, ColumnType::Date(_)) => ms.div_euclid(DAY_MS),
        _ => ms,
    };
    integer(kind, schema, units)
}

/// Formats a timestamp as ISO 8601 in UTC. `ticks` counts seconds with `digits` decimal places.
fn instant(ticks: i64, digits: u32) -> Option<Json> {
    let seconds = ticks.div_euclid(10i64.pow(digits));
    let fraction = ticks.rem_euclid(10i64.pow(digits));
    let date_time = WIDE_SECONDS.contains(&seconds).then(|| DateTime::from_ms(seconds * 1000))?;
    let day = date_time.local_date_text();
    let second_of_day = date_time.ms_of_day / 1000;
    let width = digits as usize;
    let time = format!(
        "{:02}:{:02}:{:02}",
        second_of_day / 3600,
        second_of_day / 60 % 60,
        second_of_day % 60
    );
    Some(format!("{day}T{time}.{fraction:0width$}Z").into())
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

    fn written(kind: &str, schema: &str, payload: &str) -> Result<String, ConnectError> {
        let described = [("name", "c"), ("type", kind), ("default_type", "")];
        let described = Json::object(described.map(|(name, text)| (name, text.into())));
        let field = format!(r#"{{"field":"c","optional":true,{schema}}}"#);
        let json = format!(
            r#"{{"schema":{{"type":"struct","fields":[{field}]}},"payload":{{"c":{payload}}}}}"#
        );
        let data =
            JsonConverter::with_schemas().read(&Json::parse(json.as_bytes()).expect(&json))?;
        let row = row(&[Column::from_description(&described).expect("a column")], &data, true)?;
        Ok(String::from_utf8_lossy(&row).into_owned())
    }

    #[test]
    fn values_are_written_by_the_types_of_their_columns() {
        for line in CASES.lines().filter(|line| !line.starts_with('#')) {
            let parts: Vec<&str> = line.split(" | ").collect();
            match written(parts[0], parts[1], parts[2]) {
                Ok(row) => assert_eq!(row, format!(r#"{{"c":{}}}"#, parts[3]), "{line}"),
                Err(error) => assert!(
                    parts[3] == "refused" && error.message.contains(parts[4]),
                    "{line}: {error}"
                ),
            }
        }
    }
}
