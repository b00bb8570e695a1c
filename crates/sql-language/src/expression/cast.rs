//! Type conversions, as performed by `CAST`.

use std::sync::Arc;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use ottla_java::decimal::{Decimal, Rounding};

use super::postgresql_cast;
use crate::datetime::{self, Zone};
use crate::datum::Datum;
use crate::functions::CallResult;
use crate::interval::Interval;
use crate::names;
use crate::rules::Rules;
use crate::time::{self, DAY};
use crate::types::SqlType;

/// Returns true if `CAST` can convert `from` to `to`.
pub fn is_supported(from: &SqlType, to: &SqlType, rules: Rules) -> bool {
    let is_supported = |from, to| is_supported(from, to, rules);
    use SqlType::{Array, Boolean, Bytes, Date, Map, String, Struct, Time, Timestamp};
    match (from, to) {
        _ if from == to => true,
        (SqlType::Char(_), to) => is_supported(&String, to),
        (from, SqlType::Char(_)) => is_supported(from, &String),
        _ if rules == Rules::Postgresql && datetime::can_convert(from, to) => true,
        (_, String) => *from != Bytes || rules == Rules::Postgresql,
        (String, Array(element)) => rules == Rules::Postgresql && is_supported(from, element),
        (String, to) => !to.is_nested() && (*to != Bytes || rules == Rules::Postgresql),
        (SqlType::Jsonb, to) => to.is_json() || to.is_numeric() || *to == Boolean,
        (SqlType::Json, to) => to.is_json(),
        (Timestamp, Date | Time) | (Date, Timestamp) => true,
        (Boolean, SqlType::Integer) | (SqlType::Integer, Boolean) => rules.is_standard(),
        (Boolean, _) | (_, Boolean) => false,
        // PostgreSQL would keep the dimensions.
        (Array(from), Array(to))
            if rules == Rules::Postgresql
                && matches!((&**from, to.is_string()), (Array(_), true)) =>
        {
            false
        }
        (Array(from), Array(to)) => is_supported(from, to),
        (Map(from_key, from), Map(to_key, to)) => {
            is_supported(from_key, to_key) && is_supported(from, to)
        }
        (Struct(from), Struct(to)) => to.iter().all(|(name, to)| {
            from.iter()
                .find(|(other, _)| other == name)
                .is_none_or(|(_, from)| is_supported(from, to))
        }),
        _ => from.is_numeric() && to.is_numeric(),
    }
}

/// Parses `true`, `yes`, `false`, `no` or a prefix of these words, ignoring case. Returns `None`
/// for any other string.
pub fn parse_boolean(text: &str) -> Option<bool> {
    let text = text.to_lowercase();
    let is_prefix_of = |word: &str| !text.is_empty() && word.starts_with(&text);
    if is_prefix_of("true") || is_prefix_of("yes") {
        return Some(true);
    }
    (is_prefix_of("false") || is_prefix_of("no")).then_some(false)
}

/// Converts a value to another type by ksqlDB's rules. The error message is intended for the
/// processing log.
pub fn convert(value: &Datum, to: &SqlType) -> CallResult {
    convert_by(value, to, Rules::Ksqldb)
}

/// Like [`convert`]. Under the standard rules, a number that overflows an integer is an error.
pub fn convert_by(value: &Datum, to: &SqlType, rules: Rules) -> CallResult {
    convert_in(value, to, rules, &Zone::UTC)
}

/// Like [`convert_by`], in a time zone.
pub fn convert_in(value: &Datum, to: &SqlType, rules: Rules, zone: &Zone) -> CallResult {
    let convert = |value: &Datum, to: &SqlType| convert_in(value, to, rules, zone);
    if value.is_null() {
        return Ok(Datum::Null);
    }
    // The types that ksqlDB lacks have PostgreSQL's casts under all rules.
    let has_own_type = value.has_microseconds()
        || matches!(value, Datum::Json(_) | Datum::Jsonb(_) | Datum::Real(_) | Datum::Char(_))
        || to.has_microseconds()
        || to.is_json()
        || matches!(
            to,
            SqlType::Numeric | SqlType::Uuid | SqlType::Smallint | SqlType::Real | SqlType::Char(_)
        );
    if (rules == Rules::Postgresql || has_own_type)
        && let Some(converted) = postgresql_cast::convert(value, to, zone)
    {
        return converted;
    }
    let conversion_error = || format!("Cannot convert '{value}' to {to}");
    let converted = match (to, value) {
        (SqlType::Boolean, Datum::Boolean(_))
        | (SqlType::Integer, Datum::Integer(_))
        | (SqlType::Bigint, Datum::Bigint(_))
        | (SqlType::Double, Datum::Double(_))
        | (SqlType::String, Datum::String(_))
        | (SqlType::Bytes, Datum::Bytes(_))
        | (SqlType::Date, Datum::Date(_))
        | (SqlType::Time, Datum::Time(_))
        | (SqlType::Interval, Datum::Interval(_))
        | (SqlType::Timestamp, Datum::Timestamp(_)) => Some(value.clone()),
        (SqlType::String, other) => Some(Datum::string(other.to_string())),
        (_, Datum::String(text)) => parse_string(text.trim(), to, rules),
        (SqlType::Integer, Datum::Boolean(holds)) => Some(Datum::Integer((*holds).into())),
        (SqlType::Boolean, Datum::Integer(number)) => Some(Datum::Boolean(*number != 0)),
        (SqlType::Integer | SqlType::Bigint, _) if rules.is_standard() => {
            let overflow = || format!("Numeric field overflow: {value} does not fit into {to}");
            let integer = truncate(value).and_then(|integer| Datum::from_integer(integer, to).ok());
            Some(integer.ok_or_else(overflow)?)
        }
        (SqlType::Date, Datum::Timestamp(instant)) => {
            i32::try_from(instant.div_euclid(DAY)).ok().map(Datum::Date)
        }
        (SqlType::Time, Datum::Timestamp(instant)) => {
            i32::try_from(instant.rem_euclid(DAY)).ok().map(Datum::Time)
        }
        (SqlType::Timestamp, Datum::Date(day)) => Some(Datum::Timestamp(i64::from(*day) * DAY)),
        (SqlType::Array(element), Datum::Array(elements)) => {
            let elements: Result<Arc<[Datum]>, _> =
                elements.iter().map(|value| convert(value, element)).collect();
            Some(Datum::Array(elements?))
        }
        (SqlType::Map(key_type, value_type), Datum::Map(entries)) => {
            let entry = |(key, value): (&Datum, &Datum)| {
                Ok::<_, String>((convert(key, key_type)?, convert(value, value_type)?))
            };
            Some(Datum::Map(Arc::new(entries.iter().map(entry).collect::<Result<_, _>>()?)))
        }
        (SqlType::Struct(target_fields), Datum::Struct(fields)) => {
            let field = |(name, kind): &(String, SqlType)| {
                let names = fields.iter().map(|(other, _)| &**other);
                let index = match rules {
                    Rules::Postgresql => names::find(name, names),
                    _ => names.into_iter().position(|other| other == name),
                };
                let found = index.map(|index| &fields[index]);
                let value = found.map_or(Ok(Datum::Null), |(_, value)| convert(value, kind))?;
                Ok::<_, String>((Arc::from(&name[..]), value))
            };
            Some(Datum::Struct(target_fields.iter().map(field).collect::<Result<_, _>>()?))
        }
        _ => convert_number(value, to)?,
    };
    converted.ok_or_else(conversion_error)
}

/// Returns the integer part of a number, unless it is too large for any integer type.
#[expect(clippy::cast_possible_truncation, reason = "a large number saturates")]
fn truncate(number: &Datum) -> Option<i128> {
    match number {
        Datum::Double(number) => (!number.is_nan()).then_some(*number as i128),
        Datum::Decimal(number) => number.with_scale(0, Rounding::Down).unscaled.try_into().ok(),
        other => other.as_i64().map(i128::from),
    }
}

#[expect(clippy::cast_possible_truncation, reason = "numbers are truncated as in Java")]
fn convert_number(value: &Datum, to: &SqlType) -> Result<Option<Datum>, String> {
    Ok(match (to, value) {
        (SqlType::Integer, Datum::Double(number)) => Some(Datum::Integer(*number as i32)),
        (SqlType::Bigint, Datum::Double(number)) => Some(Datum::Bigint(*number as i64)),
        (SqlType::Integer | SqlType::Bigint, Datum::Decimal(number)) => {
            let integer = number.to_bigint();
            Some(if *to == SqlType::Bigint {
                Datum::Bigint(integer)
            } else {
                Datum::Integer(integer as i32)
            })
        }
        (SqlType::Integer, _) => value.as_i64().map(|number| Datum::Integer(number as i32)),
        (SqlType::Bigint, _) => value.as_i64().map(Datum::Bigint),
        (SqlType::Double, _) => value.as_f64().map(Datum::Double),
        (SqlType::Decimal(precision, scale), _) => match value.as_decimal() {
            Some(number) => Some(fit_decimal(&number, *precision, *scale)?),
            None => None,
        },
        _ => None,
    })
}

/// Rounds a number to a decimal type. Fails on overflow.
pub fn fit_decimal(number: &Decimal, precision: u32, scale: u32) -> CallResult {
    number.fit(precision, scale).map(Datum::Decimal).ok_or_else(|| {
        let limit = precision - scale;
        format!(
            "Numeric field overflow: A field with precision {precision} and scale {scale} must round to an absolute \
             value less than 10^{limit}. Got {}",
            number.plain()
        )
    })
}

fn parse_string(text: &str, to: &SqlType, rules: Rules) -> Option<Datum> {
    Some(match to {
        SqlType::Boolean => Datum::Boolean(parse_boolean(text).unwrap_or(false)),
        SqlType::Integer => match text.parse() {
            Ok(number) => Datum::Integer(number),
            Err(_) => Datum::Integer(i32::try_from(parse_integer(text)?).ok()?),
        },
        SqlType::Bigint => match text.parse() {
            Ok(number) => Datum::Bigint(number),
            Err(_) => Datum::Bigint(parse_integer(text)?),
        },
        SqlType::Double => Datum::Double(match text {
            "NaN" => f64::NAN,
            "Infinity" | "+Infinity" => f64::INFINITY,
            "-Infinity" => f64::NEG_INFINITY,
            _ => Decimal::parse(text.trim()).and_then(|_| text.parse().ok())?,
        }),
        SqlType::Decimal(precision, scale) => {
            Datum::Decimal(Decimal::parse(text.trim())?.fit(*precision, *scale)?)
        }
        SqlType::Bytes => Datum::Bytes(STANDARD.decode(text).ok()?.into()),
        SqlType::Date if rules == Rules::Legacy => Datum::Date(time::parse_date(text)?),
        SqlType::Timestamp if rules == Rules::Legacy => {
            Datum::Timestamp(time::parse_iso_timestamp(text)?)
        }
        SqlType::Interval => Datum::Interval(Interval::parse_ksqldb(text)?),
        SqlType::Date => Datum::Date(time::parse_date_part(text)?),
        SqlType::Time => Datum::Time(time::parse_time(text)?),
        SqlType::Timestamp => Datum::Timestamp(time::parse_timestamp(text)?),
        _ => return None,
    })
}

/// Parses a number and returns its integer part, if that fits in 64 bits.
fn parse_integer(text: &str) -> Option<i64> {
    Decimal::parse(text.trim())?.with_scale(0, Rounding::Down).to_string().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::{convert, parse_boolean};
    use crate::datum::Datum;
    use crate::types::SqlType;

    #[test]
    fn numbers_truncate_and_wrap_as_in_java() {
        let cast = |value, to| convert(&value, &to).map(|value| value.to_string());
        assert_eq!(cast(Datum::Bigint(1 << 31), SqlType::Integer).as_deref(), Ok("-2147483648"));
        assert_eq!(cast(Datum::Double(-1.9), SqlType::Bigint).as_deref(), Ok("-1"));
        assert_eq!(cast(Datum::string("0.99"), SqlType::Decimal(2, 1)).as_deref(), Ok("1.0"));
        assert!(cast(Datum::Integer(10), SqlType::Decimal(2, 1)).is_err());
        assert_eq!(
            [parse_boolean("Tr"), parse_boolean("n"), parse_boolean("x")],
            [Some(true), Some(false), None]
        );
    }
}
