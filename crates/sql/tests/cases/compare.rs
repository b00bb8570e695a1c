//! Compares a query's output with the expected output.

use bytes::Bytes;
use ottla_java::decimal::{Decimal, Rounding};
use ottla_registry::schema::avro::binary::TopLevelBytes;
use ottla_sql::Engine;
use ottla_sql::catalog::KeyWindow;
use ottla_sql::datum::Datum;
use ottla_sql::formats::codec::{codec, parse_framing};
use ottla_sql::formats::{FormatKind, avro, protobuf};
use ottla_sql::json::Json;

use crate::records::{Part, Record, headers, source_of};

/// A deserialized output value.
enum ActualValue {
    Null,
    Json(Json),
    /// JSON whose doubles need not have the same digits.
    Approximate(Json),
    Typed(Datum),
}

fn read(engine: &Engine, part: &Part<'_>, bytes: Option<&Bytes>) -> Result<ActualValue, String> {
    let Some(bytes) = bytes else { return Ok(ActualValue::Null) };
    let text = || String::from_utf8_lossy(bytes).into_owned();
    Ok(match part.format.kind {
        FormatKind::None => ActualValue::Null,
        FormatKind::Json => ActualValue::Json(Json::parse_exact(bytes)?),
        FormatKind::Delimited => ActualValue::Json(Json::String(text())),
        FormatKind::JsonSr => {
            let body = parse_framing(None, bytes)?.data();
            ActualValue::Approximate(Json::parse_exact(body)?)
        }
        FormatKind::Avro => ActualValue::Typed(avro::decode_with(
            &*engine.schemas,
            parse_framing(None, bytes)?,
            TopLevelBytes::Raw,
        )?),
        FormatKind::Protobuf => ActualValue::Typed(protobuf::decode_with(
            &*engine.schemas,
            parse_framing(None, bytes)?,
        )?),
        _ => {
            let codec = codec(part.format, &part.layout(), &engine.schemas)
                .map_err(|error| error.message)?;
            let row = codec.read(bytes)?;
            let is_unwrapped =
                part.format.kind == FormatKind::Kafka || part.is_unwrapped && row.len() == 1;
            if is_unwrapped {
                ActualValue::Typed(row.into_iter().next().unwrap_or_default())
            } else {
                let names = part.columns.iter().map(|(name, _)| name[..].into());
                ActualValue::Typed(Datum::Struct(names.zip(row).collect()))
            }
        }
    })
}

fn same_number(actual: &str, expected: &str, is_exact: bool) -> bool {
    let (Some(left), Some(right)) = (Decimal::parse(actual), Decimal::parse(expected)) else {
        return false;
    };
    if !is_exact && [actual, expected].iter().any(|number| number.contains(['.', 'e', 'E'])) {
        return (left.to_double() - right.to_double()).abs() < 1e-6;
    }
    if actual.contains(['.', 'e', 'E']) {
        // Before version 19, Java printed an extra digit for some doubles.
        if right.precision() == 17 && left.to_double().to_bits() == right.to_double().to_bits() {
            return true;
        }
        return left == right && (left.scale == right.scale || left.scale <= 0 && right.scale <= 0);
    }
    left.to_string() == right.with_scale(0, Rounding::Down).to_string()
}

fn same_json(actual: &Json, expected: &Json, is_exact: bool) -> bool {
    match (actual, expected) {
        (Json::Number(left), Json::Number(right) | Json::String(right)) => {
            same_number(left, right, is_exact)
        }
        (Json::Array(left), Json::Array(right)) => {
            left.len() == right.len()
                && left.iter().zip(right).all(|(left, right)| same_json(left, right, is_exact))
        }
        (Json::Object(left), Json::Object(right)) => {
            left.len() == right.len()
                && right.iter().all(|(name, right)| {
                    let member = actual.get(name).or_else(|| actual.get(&name.to_uppercase()));
                    same_json(member.unwrap_or(&Json::Null), right, is_exact)
                })
        }
        _ => actual == expected,
    }
}

fn same_typed(actual: &Datum, expected: &Json) -> bool {
    match (actual, expected) {
        (Datum::Null, Json::Null) => true,
        (Datum::Boolean(left), Json::Boolean(right)) => left == right,
        (Datum::Double(left), Json::Number(right)) => right
            .parse::<f64>()
            .is_ok_and(|right| left == &right || (left - right).abs() < 1e-6 * left.abs().max(1.0)),
        (
            Datum::Decimal(_) | Datum::Integer(_) | Datum::Bigint(_),
            Json::Number(right) | Json::String(right),
        ) => same_number(&actual.to_string(), right, true),
        (Datum::Date(left) | Datum::Time(left), Json::Number(right)) => left.to_string() == *right,
        (Datum::Timestamp(left), Json::Number(right)) => left.to_string() == *right,
        (Datum::Double(_) | Datum::String(_) | Datum::Bytes(_), Json::String(right)) => {
            actual.to_string() == *right
                || matches!(actual, Datum::Bytes(bytes) if bytes[..] == *right.as_bytes())
        }
        (Datum::Array(left), Json::Array(right)) => {
            left.len() == right.len()
                && left.iter().zip(right).all(|(left, right)| same_typed(left, right))
        }
        (Datum::Map(left), Json::Object(right)) => {
            left.len() == right.len()
                && right.iter().all(|(name, right)| {
                    let member = left
                        .get(&Datum::string(name))
                        .or_else(|| left.get(&Datum::string(name.to_uppercase())));
                    member.is_some_and(|left| same_typed(left, right))
                })
        }
        (Datum::Struct(left), Json::Object(right)) => {
            left.len() == right.len()
                && right.iter().all(|(name, right)| {
                    let find = |name: &str| left.iter().find(|(field, _)| **field == *name);
                    find(name)
                        .or_else(|| find(&name.to_uppercase()))
                        .is_some_and(|(_, left)| same_typed(left, right))
                })
        }
        // A single-field key message may be given as just the field's value.
        (Datum::Struct(fields), _) if fields.len() == 1 => same_typed(&fields[0].1, expected),
        _ => false,
    }
}

fn check(
    engine: &Engine,
    part: &Part<'_>,
    bytes: Option<&Bytes>,
    expected: &Json,
    is_exact: bool,
) -> Result<(), String> {
    let actual = read(engine, part, bytes)?;
    let (is_same, shown) = match &actual {
        ActualValue::Null => (*expected == Json::Null, "null".to_owned()),
        ActualValue::Json(json) => (same_json(json, expected, is_exact), json.to_string()),
        ActualValue::Approximate(json) => (same_json(json, expected, false), json.to_string()),
        ActualValue::Typed(value) => (same_typed(value, expected), value.to_string()),
    };
    if is_same { Ok(()) } else { Err(format!("{shown} instead of {expected}")) }
}

/// Compares a record with the expected record.
pub fn check_record(
    engine: &Engine,
    topic: &str,
    actual: &Record,
    expected: &Json,
    is_exact: bool,
    has_inputs: bool,
) -> Result<(), String> {
    let source = source_of(engine, topic).ok_or("there is no source for the topic")?;
    let null = Json::Null;
    let expected_value = expected.get("value").unwrap_or(&null);
    check(engine, &Part::value(source), actual.value.as_ref(), expected_value, is_exact)
        .map_err(|error| format!("value {error}"))?;
    let mut key = actual.key.clone();
    if let (Some(window), Some(bytes)) = (source.format.window, &actual.key) {
        let at = |index: usize| {
            let number = bytes.get(index..index + 8).and_then(|number| number.try_into().ok());
            number.map(i64::from_be_bytes).ok_or("the key has no window")
        };
        let (start, end, length) = match window {
            KeyWindow::Session => {
                (at(bytes.len().saturating_sub(8))?, at(bytes.len().saturating_sub(16))?, 16)
            }
            KeyWindow::Hopping(size) | KeyWindow::Tumbling(size) => {
                let start = at(bytes.len().saturating_sub(8))?;
                (start, start + size, 8)
            }
        };
        key = Some(bytes.slice(..bytes.len() - length));
        if let Some(target) = expected.get("window") {
            let number = |name: &str| target.get(name).and_then(Json::as_i64);
            if (number("start"), number("end")) != (Some(start), Some(end)) {
                return Err(format!("window {start} to {end} instead of {target}"));
            }
        }
    } else if expected.get("window").is_some() {
        return Err("the key has no window".to_owned());
    }
    let part = Part::key(source);
    let target = expected.get("key").unwrap_or(&null);
    check(engine, &part, key.as_ref(), target, is_exact).map_err(|error| format!("key {error}"))?;
    if let Some(time) = expected.get("timestamp").and_then(Json::as_i64)
        && time != actual.timestamp
        && (has_inputs || time != 0)
    {
        return Err(format!("timestamp {} instead of {time}", actual.timestamp));
    }
    if actual.headers != headers(expected) {
        return Err(format!("headers {:?}", actual.headers));
    }
    Ok(())
}
