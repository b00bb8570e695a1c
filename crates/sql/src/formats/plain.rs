//! The `KAFKA` format, which holds a single unwrapped value, and the `NONE` format.

use bytes::{BufMut as _, Bytes, BytesMut};

use super::codec::{ADDED_COLUMNS, Codec};
use super::exact;
use crate::batch::{IntegerKind, ValueRef};
use crate::datum::{Datum, Row};
use crate::types::SqlType;

/// Codec for the `NONE` format.
pub(super) struct NoneCodec;

impl Codec for NoneCodec {
    fn write(&self, _row: &[Datum]) -> Result<Bytes, String> {
        Ok(Bytes::new())
    }

    fn read(&self, _bytes: &Bytes) -> Result<Row, String> {
        Ok(Row::new())
    }
}

/// Codec for the `KAFKA` format, which matches Kafka's built-in serdes.
pub(super) struct KafkaCodec {
    kind: Option<SqlType>,
}

impl KafkaCodec {
    pub fn new(columns: Vec<(String, SqlType)>) -> Self {
        Self { kind: columns.into_iter().next().map(|(_, kind)| kind) }
    }
}

impl Codec for KafkaCodec {
    fn write(&self, row: &[Datum]) -> Result<Bytes, String> {
        Ok(match row.first() {
            Some(Datum::Integer(number)) => Bytes::copy_from_slice(&number.to_be_bytes()),
            Some(Datum::Bigint(number)) => Bytes::copy_from_slice(&number.to_be_bytes()),
            Some(Datum::Double(number)) => Bytes::copy_from_slice(&number.to_be_bytes()),
            Some(Datum::String(text)) => Bytes::copy_from_slice(text.as_bytes()),
            Some(Datum::Bytes(bytes)) => bytes.clone(),
            _ => return Err("the KAFKA format cannot serialize this value".to_owned()),
        })
    }

    fn write_into(&self, row: &[Datum], out: &mut BytesMut) -> Result<bool, String> {
        Ok(row.first().is_some_and(|value| self.write_single_column(value.into(), out)))
    }

    fn write_single_column(&self, value: ValueRef<'_>, out: &mut BytesMut) -> bool {
        match value {
            ValueRef::String(text) => out.extend_from_slice(text.as_bytes()),
            ValueRef::Integer(IntegerKind::Bigint, number) => out.put_i64(number),
            _ => return false,
        }
        true
    }

    fn borrow_single_column<'a>(&self, bytes: &'a [u8]) -> Option<ValueRef<'a>> {
        Some(match self.kind.as_ref()? {
            SqlType::String => ValueRef::String(str::from_utf8(bytes).ok()?),
            SqlType::Integer => ValueRef::Integer(
                IntegerKind::Integer,
                i32::from_be_bytes(bytes.try_into().ok()?).into(),
            ),
            SqlType::Bigint => {
                ValueRef::Integer(IntegerKind::Bigint, i64::from_be_bytes(bytes.try_into().ok()?))
            }
            _ => return None,
        })
    }

    fn read_single_column(&self, bytes: &Bytes) -> Option<Result<Datum, String>> {
        self.kind.as_ref().map(|kind| column(kind, bytes))
    }

    fn read(&self, bytes: &Bytes) -> Result<Row, String> {
        let Some(column) = self.read_single_column(bytes) else { return Ok(Row::new()) };
        let mut row = Row::with_capacity(1 + ADDED_COLUMNS);
        row.push(column?);
        Ok(row)
    }

    fn read_used(&self, _: Option<&[u8]>, bytes: &Bytes, used: &[bool]) -> Result<Row, String> {
        match self.kind {
            _ if used.contains(&true) => self.read(bytes),
            Some(SqlType::Bytes) => Ok(Row::new()),
            Some(SqlType::String) => exact::text(bytes).map(|_| Row::new()),
            _ => self.read(bytes).map(|_| Row::new()),
        }
    }

    fn recover_used(&self, _: Option<&[u8]>, _: &Bytes, used: &[bool]) -> Option<Row> {
        (!used.contains(&true)).then(Row::new)
    }
}

fn column(kind: &SqlType, bytes: &Bytes) -> Result<Datum, String> {
    let invalid = |_| format!("Size of data received is not that of {kind}");
    Ok(match kind {
        SqlType::Integer => {
            Datum::Integer(i32::from_be_bytes(bytes[..].try_into().map_err(invalid)?))
        }
        SqlType::Bigint => {
            Datum::Bigint(i64::from_be_bytes(bytes[..].try_into().map_err(invalid)?))
        }
        SqlType::Double => {
            Datum::Double(f64::from_be_bytes(bytes[..].try_into().map_err(invalid)?))
        }
        SqlType::Bytes => Datum::Bytes(bytes.clone()),
        SqlType::Uuid => exact::convert(&Datum::string(exact::text(bytes)?), kind)?,
        _ => Datum::string(exact::text(bytes)?),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn borrowed_values_equal_deserialized_values() {
        for kind in [SqlType::String, SqlType::Integer, SqlType::Bigint] {
            let codec = KafkaCodec::new(vec![("A".to_owned(), kind.clone())]);
            for bytes in [&b""[..], b"four", b"\xff\0\0\x01", b"\xff1234567", b"123456789"] {
                let borrowed = codec.borrow_single_column(bytes).map(ValueRef::to_datum);
                assert_eq!(borrowed, column(&kind, &bytes.into()).ok(), "{kind} {bytes:?}");
            }
        }
    }
}
