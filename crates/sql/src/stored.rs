//! Serdes for the internal row encoding, which state stores and internal topics use.

use std::cmp::Ordering;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
pub use ottla_sql_language::encoding::*;
use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::serde::{Serde, SerdeRef};
use ottla_streams_core::value::Value;

use crate::datum::{Datum, Row};
use crate::row::RowValue;

/// Serde for the internal row encoding.
pub(crate) struct RowSerde;

impl RowSerde {
    /// Returns a shared instance.
    pub fn shared() -> SerdeRef {
        Arc::new(Self)
    }
}

impl Serde for RowSerde {
    fn serialize(&self, _topic: &str, value: &Value) -> Result<Bytes> {
        Ok(write_row(value.cast::<RowValue>()?).into())
    }

    fn serialize_into(&self, _topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        match &value.cast::<RowValue>()?[..] {
            [Datum::String(text)] => write_single_string(text, out),
            row => write_all(row, out),
        }
        Ok(true)
    }

    fn exact_size(&self, value: &Value) -> Option<usize> {
        let lengths = RowValue::columns(Some(value))?.iter().map(exact_len);
        lengths.sum::<Option<usize>>().map(|length| 4 + length)
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<Value> {
        let malformed =
            || Error::new(ErrorKind::Serialization, "the data is not a valid internal row");
        let mut rest = &bytes[..];
        let row = match read_length(&mut rest) {
            Some(1) => read(&mut rest, 1).map(RowValue::single),
            Some(count) => read_values(count, &mut rest, 0).map(RowValue::from),
            None => None,
        };
        row.filter(|_| rest.is_empty()).map(Value::new).ok_or_else(malformed)
    }
}

/// Serde for stored rows whose source may gain columns.
///
/// Replacing a stream or table may append value columns. Rows that were stored earlier are read
/// with null in those columns.
pub(crate) struct SourceRowSerde {
    /// Number of value columns.
    values: usize,
    /// Total number of columns. The columns that follow the value columns never change.
    width: usize,
}

impl SourceRowSerde {
    /// Creates a serde for rows with `width` columns, of which the first `values` are value
    /// columns.
    pub fn shared(values: usize, width: usize) -> SerdeRef {
        Arc::new(Self { values, width })
    }

    fn fit(&self, mut row: Row) -> Option<Row> {
        let stored_values = row.len().checked_sub(self.width - self.values)?;
        match stored_values.cmp(&self.values) {
            Ordering::Less => {
                let added = std::iter::repeat_n(Datum::Null, self.values - stored_values);
                row.splice(stored_values..stored_values, added);
            }
            Ordering::Equal => {}
            Ordering::Greater => drop(row.drain(self.values..stored_values)),
        }
        Some(row)
    }
}

impl Serde for SourceRowSerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        RowSerde.serialize(topic, value)
    }

    fn serialize_into(&self, topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        RowSerde.serialize_into(topic, value, out)
    }

    fn exact_size(&self, value: &Value) -> Option<usize> {
        // Rows with a different width are adjusted when they are read.
        let has_width = RowValue::columns(Some(value))?.len() == self.width;
        RowSerde.exact_size(value).filter(|_| has_width)
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<Value> {
        let malformed =
            || Error::new(ErrorKind::Serialization, "the data is not a valid row for this source");
        let row = read_row(bytes).and_then(|row| self.fit(row));
        row.map(|row| Value::new(RowValue::from(row))).ok_or_else(malformed)
    }
}

#[cfg(test)]
mod tests {
    use bytes::BytesMut;
    use ottla_streams_core::serde::Serde;
    use ottla_streams_core::value::Value;

    use super::*;
    use crate::row::RowValue;
    use ottla_java::decimal::Decimal;

    #[test]
    fn rows_from_before_a_column_was_added_have_null_there() {
        let row = |values: &[i64]| -> Row {
            let time_and_key = [Datum::Bigint(99), Datum::string("k")];
            values.iter().copied().map(Datum::Bigint).chain(time_and_key).collect()
        };
        let read = |values: usize, row: &Row| {
            let serde = SourceRowSerde::shared(values, values + 2);
            let value = serde.deserialize("", &write_row(row).into()).ok()?;
            RowValue::columns(Some(&value)).map(<[Datum]>::to_vec)
        };
        let wider: Row =
            [Datum::Bigint(1), Datum::Null, Datum::Null].into_iter().chain(row(&[])).collect();
        assert_eq!(read(3, &row(&[1])), Some(wider));
        assert_eq!(read(1, &row(&[1])), Some(row(&[1])));
        assert_eq!(read(1, &row(&[1, 2, 3])), Some(row(&[1])));
        assert_eq!(read(1, &row(&[])[..1].to_vec()), None);
    }

    #[test]
    fn single_string_fast_path_matches_the_row_encoding() {
        let key = Value::new(RowValue::single(Datum::string("key")));
        let mut bytes = BytesMut::new();
        assert!(RowSerde.serialize_into("", &key, &mut bytes).expect("bytes"));
        assert_eq!(bytes[..], RowSerde.serialize("", &key).expect("bytes")[..]);
    }

    #[test]
    fn rows_round_trip() {
        let nested =
            Datum::Struct([("A".into(), Datum::array([Datum::Null, Datum::Bigint(-1)]))].into());
        let row: Row = vec![
            Datum::Boolean(true),
            Datum::Decimal(Decimal::new(-12345, 3)),
            Datum::map([(Datum::string("ä"), nested)]),
            Datum::Double(0.1),
            Datum::Timestamp(5),
        ];
        let value = Value::new(RowValue::from(row.clone()));
        let bytes = RowSerde.serialize("", &value).expect("bytes");
        assert_eq!(bytes.len(), 4 + row.iter().map(value_len).sum::<usize>());
        let mut others = BytesMut::from(&b"others"[..]);
        assert!(RowSerde.serialize_into("", &value, &mut others).expect("bytes"));
        assert_eq!(others[6..], bytes[..]);
        let read = RowSerde.deserialize("", &bytes).expect("a row");
        assert_eq!(RowValue::columns(Some(&read)), Some(&row[..]));
        for length in 0..bytes.len() {
            assert!(RowSerde.deserialize("", &bytes.slice(..length)).is_err());
        }
    }
}
