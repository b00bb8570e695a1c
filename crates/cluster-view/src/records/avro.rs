//! Converts between Avro and human-friendly JSON, in which union values are untagged and decimals
//! are numbers. Performs no I/O.

use std::ops::RangeInclusive;

use indexmap::IndexMap;
use jiff::civil::datetime;
use jiff::fmt::temporal::Pieces;
use jiff::tz::Offset;
use ottla_java::decimal::Decimal;
use ottla_java::json::Json;
use ottla_java::number::double_text;
use ottla_registry::decoding::Checked;
use ottla_registry::json::Json as AvroJson;
use ottla_registry::model::{Meaning, Model, TimeUnit};
use ottla_registry::schema::avro::binary::{Node, Reader, TopLevelBytes, Value};
use ottla_registry::schema::avro::{AvroSchema, Kind, Primitive, TypeId};
use ottla_serializers::avro::{self, Form};

use crate::traffic::DAY_MS;

/// Maximum scale for which a decimal is represented as a number.
const SCALE_MAX: i32 = 100;
/// Dates in the form YYYYMMDD.
const COMPACT_DATES: RangeInclusive<i32> = 19_000_101..=21_001_231;

/// The author of a value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    /// A user who sees the schema, and may use Avro's notation.
    Typed,
    /// A program that knows nothing of the schema.
    Exported,
}

/// Decodes binary Avro. Bytes other than decimals become a string with one character per byte, as
/// in Avro's JSON encoding.
pub(super) fn read(
    schema: &AvroSchema,
    bytes: &[u8],
    top_level_bytes: TopLevelBytes,
) -> Result<Json, String> {
    let mut reader = Reader::new(schema.layout(), bytes, top_level_bytes);
    reader.read_all(|node| readable(schema, node)).map_err(|error| error.to_string())
}

/// Appends the binary encoding of a value in the form that [`read`] returns.
pub(super) fn write(
    schema: &AvroSchema,
    model: &Model,
    value: Json,
    origin: Origin,
    top_level_bytes: TopLevelBytes,
    out: &mut Vec<u8>,
) -> Result<(), String> {
    let plain = writable(schema, model, schema.root(), value, origin)?.to_string();
    let plain = AvroJson::parse(&plain).map_err(|error| error.to_string())?;
    avro::encode_payload(schema, &plain, Form::Plain, top_level_bytes, out)
        .map_err(|error| error.to_string())
}

fn readable(schema: &AvroSchema, node: Node<'_, '_>) -> Checked<Json> {
    let id = node.id();
    Ok(match node.read()? {
        Value::Null => Json::Null,
        Value::Boolean(flag) => Json::Boolean(flag),
        Value::Int(number) => Json::Number(number.to_string()),
        Value::Long(number) => Json::Number(number.to_string()),
        // Widening the `f32` would add spurious digits.
        Value::Float(number) => float(number.to_string().parse().unwrap_or(f64::from(number))),
        Value::Double(number) => float(number),
        Value::Bytes(bytes) => match scale(schema, id).and_then(|scale| decimal_text(bytes, scale))
        {
            Some(digits) => Json::Number(digits),
            None => Json::String(bytes.iter().copied().map(char::from).collect()),
        },
        Value::String(text) => text.to_str()?.into(),
        Value::Symbol(symbol) => symbol.into(),
        Value::Union(branch) => readable(schema, branch.node)?,
        Value::Array(items) => Json::Array(items.collect(|node| readable(schema, node))?),
        Value::Map(entries) => {
            let entries =
                entries.collect(|key, node| Ok((key.to_str()?, readable(schema, node)?)))?;
            Json::object(IndexMap::<_, _>::from_iter(entries))
        }
        Value::Record(fields) => {
            Json::object(fields.collect(|_, name, node| Ok((name, readable(schema, node)?)))?)
        }
    })
}

/// Converts a number. NaN and the infinities become strings.
fn float(number: f64) -> Json {
    match serde_json::Number::from_f64(number) {
        Some(finite) => Json::Number(finite.to_string()),
        None => Json::String(double_text(number)),
    }
}

/// Converts decimals to bytes, and long IDs and ISO dates and times to numbers. Rejects fields that
/// are not in the schema, which the encoder would silently drop.
fn writable(
    schema: &AvroSchema,
    model: &Model,
    id: TypeId,
    value: Json,
    origin: Origin,
) -> Result<Json, String> {
    let nested = |id, value| writable(schema, model, id, value, origin);
    let is_exported = origin == Origin::Exported;
    Ok(match (schema.kind(id), value) {
        (Kind::Union(branches), value) => {
            let others = branches.iter().filter(|branch| !schema.kind(**branch).is_null());
            match others.collect::<Vec<_>>()[..] {
                [only] if !is_tagged(schema.kind(*only), &value) => nested(*only, value)?,
                _ => value,
            }
        }
        (Kind::Record(_, record), Json::Object(members)) => {
            let member = |(name, value): (String, Json)| {
                let field = record
                    .fields
                    .iter()
                    .find(|field| field.name == name)
                    .ok_or_else(|| format!("it has no field {name}"))?;
                Ok((name, nested(field.schema, value)?))
            };
            Json::Object(members.into_iter().map(member).collect::<Result<_, String>>()?)
        }
        (Kind::Map(item), Json::Object(members)) => {
            let member = |(name, value)| Ok((name, nested(*item, value)?));
            Json::Object(members.into_iter().map(member).collect::<Result<_, String>>()?)
        }
        (Kind::Array(item), Json::Array(items)) => {
            let items = items.into_iter().map(|value| nested(*item, value));
            Json::Array(items.collect::<Result<_, _>>()?)
        }
        // A typed string with other characters holds the bytes, as in Avro's JSON encoding.
        (_, Json::Number(text) | Json::String(text))
            if (is_exported || text.bytes().all(|byte| matches!(byte, b' '..=b'~')))
                && let Some(scale) = scale(schema, id) =>
        {
            let bytes = decimal_bytes(schema, id, &text, scale)?;
            Json::Array(bytes.into_iter().map(|byte| Json::Integer(byte.into())).collect())
        }
        (Kind::Primitive(Primitive::Int | Primitive::Long), value) => {
            integer(value, model.get(id).meaning(), origin)?
        }
        (Kind::Primitive(Primitive::Float), Json::Number(text))
            if text.parse().is_ok_and(f32::is_infinite) =>
        {
            return Err(format!("{text} is too large for a float"));
        }
        (Kind::Primitive(Primitive::Bytes) | Kind::Fixed(..), Json::String(text)) => {
            Json::Array(text.chars().map(|byte| Json::Integer(u32::from(byte).into())).collect())
        }
        (_, value) => value,
    })
}

fn is_tagged(kind: &Kind, value: &Json) -> bool {
    matches!(value.members(), [(name, _)] if *name == kind.full_name())
}

/// Converts the value of an `int` or a `long`. The encoder rejects what is not a number afterward.
fn integer(value: Json, meaning: Option<Meaning>, origin: Origin) -> Result<Json, String> {
    let text = match &value {
        Json::Integer(number) => number.to_string(),
        // Data frames write the integers of a column with missing values as `12.0`.
        Json::Number(text) => text.strip_suffix(".0").unwrap_or(text).to_owned(),
        Json::String(text) => text.clone(),
        _ => return Ok(value),
    };
    if origin == Origin::Exported && meaning.and_then(unit_ns).is_some() && is_compact_time(&text) {
        return Err(format!("{text} would count from 1970; write a date as YYYY-MM-DD"));
    }
    // A leading zero would be lost.
    let digits = text.parse().ok().filter(|number: &i64| number.to_string() == text);
    let number = digits.map(Ok).or_else(|| temporal_number(meaning?, &text)).transpose()?;
    Ok(number.map_or(value, Json::Integer))
}

/// Returns the unit of a date or a timestamp.
fn unit_ns(meaning: Meaning) -> Option<i128> {
    match meaning {
        Meaning::Date => Some(i128::from(DAY_MS) * 1_000_000),
        Meaning::Timestamp(unit) | Meaning::LocalTimestamp(unit) => Some(match unit {
            TimeUnit::Milliseconds => 1_000_000,
            TimeUnit::Microseconds => 1000,
            TimeUnit::Nanoseconds => 1,
        }),
        _ => None,
    }
}

/// Converts an ISO date or time exactly. A time without an offset is in UTC, and a local timestamp
/// ignores the offset. Returns `None` if the text or the type is not a time.
fn temporal_number(meaning: Meaning, text: &str) -> Option<Result<i64, String>> {
    let unit_ns = unit_ns(meaning)?;
    // jiff's timestamps end before 9999-12-31, with which databases mark an open interval.
    let pieces = Pieces::parse(text).ok()?;
    let time = pieces.date().to_datetime(pieces.time().unwrap_or_default());
    let offset = pieces.to_numeric_offset().filter(|_| matches!(meaning, Meaning::Timestamp(_)));
    let offset_ns = i128::from(offset.map_or(0, Offset::seconds)) * 1_000_000_000;
    let epoch_ns = time.duration_since(datetime(1970, 1, 1, 0, 0, 0, 0)).as_nanos() - offset_ns;
    if epoch_ns % unit_ns != 0 {
        return Some(Err(format!("{text} is more precise than its field")));
    }
    Some(i64::try_from(epoch_ns / unit_ns).map_err(|_| format!("{text} is out of range")))
}

/// Returns whether a number is more likely YYYYMMDD or YYYYMMDDhhmmss than a count since 1970.
fn is_compact_time(digits: &str) -> bool {
    matches!(digits.len(), 8 | 14)
        && digits.bytes().all(|byte| byte.is_ascii_digit())
        && digits[..8].parse().is_ok_and(|date| COMPACT_DATES.contains(&date))
}

/// Returns the scale if the type is a decimal.
fn scale(schema: &AvroSchema, id: TypeId) -> Option<i32> {
    let attributes = schema.attributes(id);
    let is_bytes = matches!(schema.kind(id), Kind::Primitive(Primitive::Bytes) | Kind::Fixed(..));
    attributes.get("logicalType")?.as_text().filter(|name| is_bytes && *name == "decimal")?;
    let scale = attributes.get("scale").map_or(Some(0), |scale| scale.to_string().parse().ok())?;
    (0..=SCALE_MAX).contains(&scale).then_some(scale)
}

fn decimal_text(bytes: &[u8], scale: i32) -> Option<String> {
    let mut bytes = bytes.iter().copied();
    let first = i128::from(bytes.next()?.cast_signed());
    let unscaled =
        bytes.try_fold(first, |sum, byte| sum.checked_mul(256)?.checked_add(byte.into()))?;
    Some(Decimal::new(unscaled, scale).plain())
}

fn decimal_bytes(
    schema: &AvroSchema,
    id: TypeId,
    text: &str,
    scale: i32,
) -> Result<Vec<u8>, String> {
    let invalid = || format!("{text} is not a valid decimal with scale {scale}");
    let decimal = Decimal::parse(text.trim())
        .and_then(|decimal| decimal.with_exact_scale(scale))
        .ok_or_else(invalid)?;
    let precision = schema.attributes(id).get("precision");
    if let Some(precision) = precision.and_then(|digits| digits.to_string().parse::<u32>().ok())
        && decimal.precision() > precision
    {
        return Err(format!("{text} does not fit a decimal with precision {precision}"));
    }
    let shortest = decimal.unscaled.to_signed_bytes_be();
    let Kind::Fixed(_, size) = schema.kind(id) else { return Ok(shortest) };
    let size = u8::try_from(*size).map_err(|_| invalid())?;
    let padding = usize::from(size).checked_sub(shortest.len()).ok_or_else(invalid)?;
    let sign = if decimal.is_negative() { 0xff } else { 0 };
    Ok([vec![sign; padding], shortest].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    const ORDER: &str = r#"{"type":"record","name":"Order","fields":[
        {"name":"id","type":"long"},
        {"name":"total","type":["null",{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}]},
        {"name":"tax","type":{"type":"fixed","name":"F","size":4,"logicalType":"decimal","precision":9,"scale":1}},
        {"name":"notes","type":{"type":"array","items":["null","string","int"]},"default":[]}]}"#;

    fn round_trip(text: &str) -> Result<String, String> {
        let schema = AvroSchema::parse(ORDER, &[], true).expect("a schema");
        let mut bytes = Vec::new();
        write(
            &schema,
            &Model::from_avro(&schema),
            Json::parse_exact(text)?,
            Origin::Typed,
            TopLevelBytes::Raw,
            &mut bytes,
        )?;
        Ok(read(&schema, &bytes, TopLevelBytes::Raw)?.to_string())
    }

    #[test]
    fn unions_have_no_tags_and_decimals_are_numbers() {
        let order = r#"{"id":88213441870912315,"total":230.10,"tax":-0.5,"notes":["a",1,null]}"#;
        assert_eq!(round_trip(order).as_deref(), Ok(order));
    }

    #[test]
    fn top_level_bytes_follow_the_setting() {
        let schema = AvroSchema::parse(r#""bytes""#, &[], true).expect("a schema");
        for (is_legacy, expected) in [(false, &b"hi"[..]), (true, b"\x04hi")] {
            let encoding = TopLevelBytes::from_legacy(is_legacy);
            let mut bytes = Vec::new();
            write(
                &schema,
                &Model::from_avro(&schema),
                "hi".into(),
                Origin::Typed,
                encoding,
                &mut bytes,
            )
            .expect("valid");
            assert_eq!(bytes, expected);
            assert_eq!(read(&schema, &bytes, encoding), Ok("hi".into()));
        }
    }

    #[test]
    fn nothing_is_dropped_or_rounded() {
        let error = |text| round_trip(text).expect_err(text);
        assert!(error(r#"{"id":1,"total":null,"tax":0,"note":[]}"#).contains("no field note"));
        assert!(error(r#"{"id":1,"total":0.125,"tax":0}"#).contains("with scale 2"));
        assert!(error(r#"{"id":1,"total":"$5","tax":0}"#).contains("not a valid decimal"));
        assert!(error(r#"{"id":1,"total":12345678,"tax":0}"#).contains("with precision 9"));
        assert!(round_trip(r#"{"id":1.5,"total":null,"tax":0}"#).is_err());
    }

    #[test]
    fn exported_values_are_not_read_in_another_notation() {
        for (schema, value) in [
            (r#"{"type":"int","logicalType":"date"}"#, "20260314"),
            (r#"{"type":"int","connect.name":"io.debezium.time.Date"}"#, "\"20260314\""),
            (r#"{"type":"long","logicalType":"timestamp-millis"}"#, "20260314101500"),
            (r#"{"type":"bytes","logicalType":"decimal","precision":20,"scale":2}"#, "\"£4.50\""),
            (r#""float""#, "1e+100"),
        ] {
            let schema = AvroSchema::parse(schema, &[], true).unwrap();
            let parsed = Json::parse_exact(value).unwrap();
            let model = Model::from_avro(&schema);
            let written = writable(&schema, &model, schema.root(), parsed, Origin::Exported);
            assert!(written.is_err(), "{value}");
        }
    }

    #[test]
    fn strings_are_converted_to_decimals_and_times() {
        let order = round_trip(r#"{"id":1.0,"total":"19.99","tax":"\u0000\u0000\u0000\u0007"}"#);
        assert_eq!(order.as_deref(), Ok(r#"{"id":1,"total":19.99,"tax":0.7,"notes":[]}"#));
        let unit = TimeUnit::Milliseconds;
        for (meaning, text, expected) in [
            (Meaning::Date, "1970-01-03", Some(2)),
            (Meaning::Date, "9999-12-31", Some(2_932_896)),
            (Meaning::Date, "1970-01-03 10:00", None),
            (Meaning::Timestamp(unit), "1970-01-01T01:00:01+01:00", Some(1000)),
            (Meaning::Timestamp(unit), "1970-01-01 00:00:00.000001Z", None),
            (Meaning::LocalTimestamp(unit), "1970-01-01 00:00:01+02", Some(1000)),
        ] {
            assert_eq!(temporal_number(meaning, text).unwrap().ok(), expected, "{text}");
        }
    }
}
