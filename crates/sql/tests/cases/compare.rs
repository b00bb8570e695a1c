//! Compares a query's output with the expected output.

use bytes::Bytes;
use ottla_java::decimal::{Decimal, Rounding};
use ottla_sql::Engine;
use ottla_sql::catalog::KeyWindow;
use ottla_sql::datum::Datum;
use ottla_sql::formats::codec::{codec, unframed};
use ottla_sql::formats::{FormatKind, avro, protobuf};
use ottla_sql::json::Json;

use crate::records::{Part, Record, headers, source_of};

/// A deserialized output value.
enum Found {
    Null,
    Json(Json),
    /// JSON whose doubles need not have the same digits.
    Approximate(Json),
    Typed(Datum),
}

fn read(engine: &Engine, part: &Part<'_>, bytes: Option<&Bytes>) -> Result<Found, String> {
    let Some(bytes) = bytes else { return Ok(Found::Null) };
    let text = || String::from_utf8_lossy(bytes).into_owned();
    Ok(match part.format.kind {
        FormatKind::None => Found::Null,
        FormatKind::Json => Found::Json(Json::parse_exact(bytes)?),
        FormatKind::Delimited => Found::Json(Json::String(text())),
        FormatKind::JsonSr => {
            let body = unframed(None, bytes)?.data();
            Found::Approximate(Json::parse_exact(body)?)
        }
        FormatKind::Avro => {
            Found::Typed(avro::decode_with(&*engine.schemas, unframed(None, bytes)?)?)
        }
        FormatKind::Protobuf => {
            Found::Typed(protobuf::decode_with(&*engine.schemas, unframed(None, bytes)?)?)
        }
        _ => {
            let codec = codec(part.format, &part.layout(), &engine.schemas)
                .map_err(|error| error.message)?;
            let row = codec.read(bytes)?;
            let is_bare = part.format.kind == FormatKind::Kafka || part.is_bare && row.len() == 1;
            if is_bare {
                Found::Typed(row.into_iter().next().unwrap_or_default())
            } else {
                let names = part.columns.iter().map(|(name, _)| name[..].into());
                Found::Typed(Datum::Struct(names.zip(row).collect()))
            }
        }
    })
}

fn same_number(found: &str, expected: &str, is_exact: bool) -> bool {
    let (Some(one), Some(two)) = (Decimal::parse(found), Decimal::parse(expected)) else {
        return false;
    };
    if !is_exact && [found, expected].iter().any(|number| number.contains(['.', 'e', 'E'])) {
        return (one.to_double() - two.to_double()).abs() < 1e-6;
    }
    if found.contains(['.', 'e', 'E']) {
        // Java before 19 printed a digit too many for some doubles.
        if two.precision() == 17 && one.to_double().to_bits() == two.to_double().to_bits() {
            return true;
        }
        return one == two && (one.scale == two.scale || one.scale <= 0 && two.scale <= 0);
    }
    one.to_string() == two.with_scale(0, Rounding::Down).to_string()
}

fn same_json(found: &Json, expected: &Json, is_exact: bool) -> bool {
    match (found, expected) {
        (Json::Number(one), Json::Number(two) | Json::String(two)) => {
            same_number(one, two, is_exact)
        }
        (Json::Array(one), Json::Array(two)) => {
            one.len() == two.len()
                && one.iter().zip(two).all(|(one, two)| same_json(one, two, is_exact))
        }
        (Json::Object(one), Json::Object(two)) => {
            one.len() == two.len()
                && two.iter().all(|(name, two)| {
                    let member = found.get(name).or_else(|| found.get(&name.to_uppercase()));
                    same_json(member.unwrap_or(&Json::Null), two, is_exact)
                })
        }
        _ => found == expected,
    }
}

fn same_typed(found: &Datum, expected: &Json) -> bool {
    match (found, expected) {
        (Datum::Null, Json::Null) => true,
        (Datum::Boolean(one), Json::Boolean(two)) => one == two,
        (Datum::Double(one), Json::Number(two)) => two
            .parse::<f64>()
            .is_ok_and(|two| one == &two || (one - two).abs() < 1e-6 * one.abs().max(1.0)),
        (
            Datum::Decimal(_) | Datum::Integer(_) | Datum::Bigint(_),
            Json::Number(two) | Json::String(two),
        ) => same_number(&found.to_string(), two, true),
        (Datum::Date(one) | Datum::Time(one), Json::Number(two)) => one.to_string() == *two,
        (Datum::Timestamp(one), Json::Number(two)) => one.to_string() == *two,
        (Datum::Double(_) | Datum::String(_) | Datum::Bytes(_), Json::String(two)) => {
            found.to_string() == *two
                || matches!(found, Datum::Bytes(bytes) if bytes[..] == *two.as_bytes())
        }
        (Datum::Array(one), Json::Array(two)) => {
            one.len() == two.len() && one.iter().zip(two).all(|(one, two)| same_typed(one, two))
        }
        (Datum::Map(one), Json::Object(two)) => {
            one.len() == two.len()
                && two.iter().all(|(name, two)| {
                    let member = one
                        .get(&Datum::text(name))
                        .or_else(|| one.get(&Datum::text(name.to_uppercase())));
                    member.is_some_and(|one| same_typed(one, two))
                })
        }
        (Datum::Struct(one), Json::Object(two)) => {
            one.len() == two.len()
                && two.iter().all(|(name, two)| {
                    let find = |name: &str| one.iter().find(|(field, _)| **field == *name);
                    find(name)
                        .or_else(|| find(&name.to_uppercase()))
                        .is_some_and(|(_, one)| same_typed(one, two))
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
    let found = read(engine, part, bytes)?;
    let (is_same, shown) = match &found {
        Found::Null => (*expected == Json::Null, "null".to_owned()),
        Found::Json(json) => (same_json(json, expected, is_exact), json.to_string()),
        Found::Approximate(json) => (same_json(json, expected, false), json.to_string()),
        Found::Typed(value) => (same_typed(value, expected), value.to_string()),
    };
    if is_same { Ok(()) } else { Err(format!("{shown} instead of {expected}")) }
}

/// Compares a record with the expected record.
pub fn check_record(
    engine: &Engine,
    topic: &str,
    found: &Record,
    expected: &Json,
    is_exact: bool,
    has_inputs: bool,
) -> Result<(), String> {
    let source = source_of(engine, topic).ok_or("there is no source for the topic")?;
    let null = Json::Null;
    let expected_value = expected.get("value").unwrap_or(&null);
    check(engine, &Part::value(source), found.value.as_ref(), expected_value, is_exact)
        .map_err(|problem| format!("value {problem}"))?;
    let mut key = found.key.clone();
    if let (Some(window), Some(bytes)) = (source.format.window, &found.key) {
        let at = |place: usize| {
            let number = bytes.get(place..place + 8).and_then(|number| number.try_into().ok());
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
        if let Some(wanted) = expected.get("window") {
            let number = |name: &str| wanted.get(name).and_then(Json::as_i64);
            if (number("start"), number("end")) != (Some(start), Some(end)) {
                return Err(format!("window {start} to {end} instead of {wanted}"));
            }
        }
    } else if expected.get("window").is_some() {
        return Err("the key has no window".to_owned());
    }
    let part = Part::key(source);
    let wanted = expected.get("key").unwrap_or(&null);
    check(engine, &part, key.as_ref(), wanted, is_exact)
        .map_err(|problem| format!("key {problem}"))?;
    if let Some(time) = expected.get("timestamp").and_then(Json::as_i64)
        && time != found.timestamp
        && (has_inputs || time != 0)
    {
        return Err(format!("timestamp {} instead of {time}", found.timestamp));
    }
    if found.headers != headers(expected) {
        return Err(format!("headers {:?}", found.headers));
    }
    Ok(())
}
