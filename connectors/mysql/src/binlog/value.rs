//! Column values in the binary log.

use super::time::{SECOND_US, read_old_time, read_time, read_timestamp};
use super::{Date, DateTime, Decimal, TableColumn};
use crate::client::ColumnType;
use crate::client::cursor::{Cursor, Malformed};

/// A value in a row. It borrows from the event.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Value<'a> {
    /// The server omitted the column because `binlog_row_image` is not `FULL`.
    Absent,
    Null,
    /// Both interpretations of the bits, because the table map may not say whether the column is
    /// signed.
    Integer {
        signed: i64,
        unsigned: u64,
    },
    Float(f32),
    Double(f64),
    Decimal(Decimal<'a>),
    Bits(u64),
    /// From 1901 to 2155, or zero.
    Year(u16),
    Date(Date),
    /// Microseconds, which may be negative or more than a day.
    Time(i64),
    DateTime(DateTime),
    /// Microseconds since the Unix epoch; zero represents `0000-00-00 00:00:00`.
    Timestamp(i64),
    /// Binary data, or text in the column's character set. `CHAR` omits trailing spaces, and
    /// `BINARY` omits trailing zeros.
    Bytes(&'a [u8]),
    /// One-based index of the label. Zero is the empty string stored for an invalid value.
    Enum(u16),
    /// One bit per label, starting at the least significant bit.
    Set(u64),
    /// Binary JSON; see [`json_text`](super::json_text).
    Json(&'a [u8]),
    /// A partial update of a JSON value, for [`patched_json_text`](super::patched_json_text).
    JsonDiff {
        before: &'a [u8],
        diff: &'a [u8],
    },
    Geometry {
        srid: u32,
        wkb: &'a [u8],
    },
    /// Little-endian 32-bit floats.
    Vector(&'a [u8]),
}

impl<'a> Value<'a> {
    /// Reads a non-null value.
    #[inline]
    pub(super) fn read(cursor: &mut Cursor<'a>, column: &TableColumn) -> Result<Self, Malformed> {
        let size = usize::from(column.size);
        let scale = column.scale;
        Ok(match column.kind {
            ColumnType::Tiny => integer(cursor.u8()?.into(), 8),
            ColumnType::Short => integer(cursor.u16()?.into(), 16),
            ColumnType::Medium => integer(cursor.number(3)?, 24),
            ColumnType::Long => integer(cursor.u32()?.into(), 32),
            ColumnType::LongLong => integer(cursor.u64()?, 64),
            ColumnType::Float => Value::Float(f32::from_bits(cursor.u32()?)),
            ColumnType::Double => Value::Double(f64::from_bits(cursor.u64()?)),
            ColumnType::Decimal => {
                Value::Decimal(Decimal::read(cursor, column.length as u8, scale)?)
            }
            ColumnType::Bit => Value::Bits(cursor.big_endian(size)?),
            ColumnType::Year => match cursor.u8()? {
                0 => Value::Year(0),
                years => Value::Year(1900 + u16::from(years)),
            },
            ColumnType::Date => Value::Date(Date::read(cursor)?),
            ColumnType::Time if column.is_old => Value::Time(read_old_time(cursor)?),
            ColumnType::Time => Value::Time(read_time(cursor, scale)?),
            ColumnType::DateTime if column.is_old => Value::DateTime(DateTime::read_old(cursor)?),
            ColumnType::DateTime => Value::DateTime(DateTime::read(cursor, scale)?),
            ColumnType::Timestamp if column.is_old => {
                Value::Timestamp(i64::from(cursor.u32()?) * SECOND_US)
            }
            ColumnType::Timestamp => Value::Timestamp(read_timestamp(cursor, scale)?),
            ColumnType::Char | ColumnType::VarChar | ColumnType::Blob => {
                Value::Bytes(cursor.length_prefixed(size)?)
            }
            ColumnType::Enum => Value::Enum(cursor.number(size)? as u16),
            ColumnType::Set => Value::Set(cursor.number(size)?),
            ColumnType::Json => Value::Json(cursor.length_prefixed(size)?),
            ColumnType::Geometry => {
                let mut bytes = Cursor(cursor.length_prefixed(size)?);
                // The value is empty in rows that existed before a NOT NULL column was added.
                Value::Geometry { srid: bytes.u32().unwrap_or(0), wkb: bytes.0 }
            }
            ColumnType::Vector => Value::Vector(cursor.length_prefixed(size)?),
            ColumnType::Null => Value::Null,
            ColumnType::Other(_) => return Err(Malformed),
        })
    }
}

#[inline]
fn integer(unsigned: u64, bits: u32) -> Value<'static> {
    Value::Integer { signed: ((unsigned << (64 - bits)) as i64) >> (64 - bits), unsigned }
}
