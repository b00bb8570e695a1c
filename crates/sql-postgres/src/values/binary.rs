//! PostgreSQL's binary format.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use ottla_java::calendar::DAY_MS;
use ottla_sql::datetime::Zone;
use ottla_sql::datum::{Datum, leaves};
use ottla_sql::interval::Interval;
use ottla_sql::text_form::{self, ELEMENTS_MAX};

use super::{Format, numeric, parse, text, utf8};
use crate::error::{Error, Result, SqlState};
use crate::types::{Scalar, WireType};

/// PostgreSQL's epoch, 2000-01-01, in days since the Unix epoch.
const EPOCH_DAYS: i32 = 10_957;
const DAY_US: i64 = DAY_MS * 1000;
const EPOCH_US: i64 = EPOCH_DAYS as i64 * DAY_US;
/// The values that mean infinity, in the protocol and in a query.
const INFINITE_DAYS: [i32; 2] = [i32::MIN, i32::MAX];
const INFINITE_TIMES: [i64; 2] = [i64::MIN, i64::MAX];
const JSONB_VERSION: u8 = 1;

/// Appends a value that is not NULL.
pub(super) fn encode(value: &Datum, kind: WireType, zone: &Zone, out: &mut BytesMut) -> Result<()> {
    match value {
        Datum::Array(elements) if kind.is_array => {
            let lengths = text_form::dimensions(elements).ok_or_else(|| {
                Error::unsupported(
                    "The binary format cannot hold arrays of different lengths. Use TO_JSON.",
                )
            })?;
            let leaves = leaves(elements);
            let lengths = if leaves.is_empty() { &[][..] } else { &lengths };
            out.put_i32(lengths.len() as i32);
            out.put_i32(leaves.iter().any(|leaf| leaf.is_null()).into());
            out.put_u32(kind.base.oid);
            for length in lengths {
                out.put_i32(i32::try_from(*length).unwrap_or(i32::MAX));
                out.put_i32(1);
            }
            let encode = |leaf| super::encode(leaf, kind.element(), Format::Binary, zone, out);
            leaves.into_iter().try_for_each(encode)
        }
        _ => encode_scalar(value, kind, zone, out).ok_or_else(|| {
            let message = format!("{value} is out of range for type {}.", kind.title(-1));
            let is_number = kind.base.scalar == Scalar::Numeric;
            let code = if is_number {
                SqlState::NumericValueOutOfRange
            } else {
                SqlState::DatetimeFieldOverflow
            };
            Error::new(code, message)
        }),
    }
}

/// The column's type selects the encoding, because that is what the client expects.
fn encode_scalar(value: &Datum, kind: WireType, zone: &Zone, out: &mut BytesMut) -> Option<()> {
    match (kind.base.scalar, value) {
        (_, Datum::Boolean(value)) => out.put_u8((*value).into()),
        (_, Datum::Bytes(bytes)) => out.put_slice(bytes),
        (_, Datum::Date(days)) if INFINITE_DAYS.contains(days) => out.put_i32(*days),
        (_, Datum::Date(days)) => out.put_i32(days.checked_sub(EPOCH_DAYS)?),
        (_, Datum::Time(time_ms)) => out.put_i64(i64::from(*time_ms) * 1000),
        (_, Datum::Timestamp(time_ms)) => {
            out.put_i64(time_ms.checked_mul(1000)?.checked_sub(EPOCH_US)?)
        }
        (_, Datum::LocalTime(time_us)) => out.put_i64(*time_us),
        (_, Datum::LocalTimestamp(time_us) | Datum::Timestamptz(time_us)) => {
            let is_infinite = INFINITE_TIMES.contains(time_us);
            out.put_i64(if is_infinite { *time_us } else { time_us.checked_sub(EPOCH_US)? });
        }
        (_, Datum::Real(number)) => out.put_f32(*number),
        (Scalar::Int2, _) => out.put_i16(value.as_i64()?.try_into().ok()?),
        (_, Datum::Interval(interval)) => {
            out.put_i64(interval.us);
            out.put_i32(interval.days.try_into().ok()?);
            out.put_i32(interval.months.try_into().ok()?);
        }
        (Scalar::Int4, _) => out.put_i32(value.as_i64()?.try_into().ok()?),
        (Scalar::Int8, _) => out.put_i64(value.as_i64()?),
        (Scalar::Float8, _) => out.put_f64(value.as_f64()?),
        (Scalar::Numeric, _) => numeric::encode(&value.as_decimal()?, out)?,
        (Scalar::Uuid, Datum::String(text)) => {
            out.put_u128(u128::from_str_radix(&text.replace('-', ""), 16).ok()?);
        }
        (scalar, _) => {
            out.extend((scalar == Scalar::Jsonb).then_some(JSONB_VERSION));
            out.put_slice(text(value, kind, zone).as_bytes());
        }
    }
    Some(())
}

pub(super) fn decode(mut bytes: &[u8], kind: WireType) -> Result<Datum> {
    let value = match (kind.base.scalar, bytes) {
        _ if kind.is_array => decode_array(&mut bytes, kind.element()),
        (Scalar::Text | Scalar::Char | Scalar::Json, text)
        | (Scalar::Jsonb, [JSONB_VERSION, text @ ..]) => {
            return parse::value(utf8(text)?, kind, &Zone::UTC);
        }
        (Scalar::Bytea, _) => return Ok(Datum::Bytes(Bytes::copy_from_slice(bytes))),
        (scalar, _) => decode_scalar(&mut bytes, scalar),
    };
    value.filter(|_| bytes.is_empty()).ok_or_else(|| {
        let message = format!("The binary value is not a valid {}.", kind.title(-1));
        Error::new(SqlState::InvalidBinaryRepresentation, message)
    })
}

fn decode_scalar(bytes: &mut &[u8], scalar: Scalar) -> Option<Datum> {
    let timestamp = |bytes: &mut &[u8]| match bytes.try_get_i64().ok()? {
        infinite if INFINITE_TIMES.contains(&infinite) => Some(infinite),
        time_us => time_us.checked_add(EPOCH_US),
    };
    Some(match scalar {
        Scalar::Boolean => Datum::Boolean(bytes.try_get_u8().ok()? != 0),
        Scalar::Int2 => Datum::Integer(bytes.try_get_i16().ok()?.into()),
        Scalar::Int4 => Datum::Integer(bytes.try_get_i32().ok()?),
        Scalar::Int8 => Datum::Bigint(bytes.try_get_i64().ok()?),
        Scalar::Float4 => Datum::Real(bytes.try_get_f32().ok()?),
        Scalar::Float8 => Datum::Double(bytes.try_get_f64().ok()?),
        Scalar::Numeric => Datum::Decimal(numeric::decode(bytes)?),
        Scalar::Uuid => Datum::string(text_form::uuid(bytes.try_get_u128().ok()?)),
        Scalar::Date => Datum::Date(match bytes.try_get_i32().ok()? {
            infinite if INFINITE_DAYS.contains(&infinite) => infinite,
            days => days.checked_add(EPOCH_DAYS)?,
        }),
        Scalar::Time => {
            Datum::LocalTime(bytes.try_get_i64().ok().filter(|us| (0..=DAY_US).contains(us))?)
        }
        Scalar::Timestamp => Datum::LocalTimestamp(timestamp(bytes)?),
        Scalar::TimestampWithZone => Datum::Timestamptz(timestamp(bytes)?),
        Scalar::Interval => {
            let us = bytes.try_get_i64().ok()?;
            let days = bytes.try_get_i32().ok()?.into();
            let months = bytes.try_get_i32().ok()?.into();
            Datum::Interval(Interval { months, days, us })
        }
        Scalar::Text | Scalar::Char | Scalar::Json | Scalar::Jsonb | Scalar::Bytea => return None,
    })
}

fn decode_array(bytes: &mut &[u8], kind: WireType) -> Option<Datum> {
    let dimensions = bytes.try_get_i32().ok()?;
    let _has_nulls = bytes.try_get_i32().ok()?;
    let oid = bytes.try_get_u32().ok()?;
    WireType::from_oid(oid).filter(|element| element.base.scalar == kind.base.scalar)?;
    let count = match dimensions {
        0 => return Some(Datum::array([])),
        1 => usize::try_from(bytes.try_get_i32().ok()?)
            .ok()
            .filter(|count| *count <= ELEMENTS_MAX)?,
        _ => return None,
    };
    let _lower_bound = bytes.try_get_i32().ok()?;
    let element = |_| match bytes.try_get_i32().ok()? {
        -1 => Some(Datum::Null),
        length => decode(bytes.split_off(..usize::try_from(length).ok()?)?, kind).ok(),
    };
    (0..count).map(element).collect::<Option<_>>().map(Datum::Array)
}
