//! PostgreSQL's binary format.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use ottla_java::calendar::DAY_MS;
use ottla_sql::datum::Datum;
use ottla_sql::interval::Interval;
use ottla_sql::text_form::{self, ELEMENTS_MAX};

use super::{Format, numeric, parse, text, utf8};
use crate::error::{Error, Result, SqlState};
use crate::types::{Scalar, WireType};

/// PostgreSQL's epoch, 2000-01-01, in days since the Unix epoch.
const EPOCH_DAYS: i32 = 10_957;
const EPOCH_MS: i64 = EPOCH_DAYS as i64 * DAY_MS;
const MICROSECONDS_PER_MS: i64 = 1000;
const JSONB_VERSION: u8 = 1;

/// Appends a value that is not NULL.
pub(super) fn encode(value: &Datum, kind: WireType, out: &mut BytesMut) -> Result<()> {
    match value {
        Datum::Array(elements) if kind.is_array => {
            out.put_i32((!elements.is_empty()).into());
            out.put_i32(elements.iter().any(Datum::is_null).into());
            out.put_u32(kind.base.oid);
            if !elements.is_empty() {
                out.put_i32(i32::try_from(elements.len()).unwrap_or(i32::MAX));
                out.put_i32(1);
            }
            let encode = |element| super::encode(element, kind.element(), Format::Binary, out);
            elements.iter().try_for_each(encode)
        }
        _ => encode_scalar(value, kind, out).ok_or_else(|| {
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
fn encode_scalar(value: &Datum, kind: WireType, out: &mut BytesMut) -> Option<()> {
    let microseconds = |ms: i64| ms.checked_mul(MICROSECONDS_PER_MS);
    match (kind.base.scalar, value) {
        (_, Datum::Boolean(value)) => out.put_u8((*value).into()),
        (_, Datum::Bytes(bytes)) => out.put_slice(bytes),
        (_, Datum::Date(days)) => out.put_i32(days.checked_sub(EPOCH_DAYS)?),
        (_, Datum::Time(ms)) => out.put_i64(microseconds((*ms).into())?),
        (_, Datum::Timestamp(ms)) => out.put_i64(microseconds(ms.checked_sub(EPOCH_MS)?)?),
        (_, Datum::Interval(interval)) => {
            out.put_i64(microseconds(interval.ms)?);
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
            out.put_slice(text(value, kind).as_bytes());
        }
    }
    Some(())
}

pub(super) fn decode(mut bytes: &[u8], kind: WireType) -> Result<Datum> {
    let value = match (kind.base.scalar, bytes) {
        _ if kind.is_array => decode_array(&mut bytes, kind.element()),
        (Scalar::Text | Scalar::Json, text) | (Scalar::Jsonb, [JSONB_VERSION, text @ ..]) => {
            return parse::value(utf8(text)?, kind);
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
    // The extreme values mean infinity.
    let milliseconds = |bytes: &mut &[u8]| {
        let microseconds =
            bytes.try_get_i64().ok().filter(|us| ![i64::MIN, i64::MAX].contains(us))?;
        Some(microseconds.div_euclid(MICROSECONDS_PER_MS))
    };
    Some(match scalar {
        Scalar::Boolean => Datum::Boolean(bytes.try_get_u8().ok()? != 0),
        Scalar::Int2 => Datum::Integer(bytes.try_get_i16().ok()?.into()),
        Scalar::Int4 => Datum::Integer(bytes.try_get_i32().ok()?),
        Scalar::Int8 => Datum::Bigint(bytes.try_get_i64().ok()?),
        // The number has the digits that it would have in the text format.
        Scalar::Float4 => Datum::Double(bytes.try_get_f32().ok()?.to_string().parse().ok()?),
        Scalar::Float8 => Datum::Double(bytes.try_get_f64().ok()?),
        Scalar::Numeric => Datum::Decimal(numeric::decode(bytes)?),
        Scalar::Uuid => Datum::string(text_form::uuid(bytes.try_get_u128().ok()?)),
        Scalar::Date => {
            let days = bytes.try_get_i32().ok().filter(|days| *days != i32::MIN)?;
            Datum::Date(days.checked_add(EPOCH_DAYS)?)
        }
        Scalar::Time => {
            let ms = milliseconds(bytes).filter(|ms| (0..DAY_MS).contains(ms))?;
            Datum::Time(ms.try_into().ok()?)
        }
        Scalar::Timestamp | Scalar::TimestampWithZone => {
            Datum::Timestamp(milliseconds(bytes)? + EPOCH_MS)
        }
        Scalar::Interval => {
            let ms = milliseconds(bytes)?;
            let days = bytes.try_get_i32().ok()?.into();
            let months = bytes.try_get_i32().ok()?.into();
            // Addition checks the range.
            Datum::Interval(Interval { months, days, ms }.plus(Interval::default())?)
        }
        Scalar::Text | Scalar::Json | Scalar::Jsonb | Scalar::Bytea => return None,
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
