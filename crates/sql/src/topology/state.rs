//! The stored encoding of a group's aggregate states.
//!
//! The encoding is compact so that many groups fit in the cache. It is the format byte 1 followed
//! by the states. A `BIGINT` is a type tag and a zigzag varint, and other values are encoded as in
//! [`stored`]. The grouping key is not included, because it is the store's key.
//!
//! The format of earlier releases can still be read. It is a [`stored`] row, which starts with a
//! zero byte and repeats the key columns.
//!
//! [`stored`]: crate::stored

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::serde::{Serde, SerdeRef};
use ottla_streams_core::value::Value;

use crate::datum::Datum;
use crate::row::RowValue;
use crate::stored::{
    self, has_exact_len, read_row, read_value, read_varint, value_len, write_varint, zigzag,
};

/// The format byte.
const FORMAT: u8 = 1;

/// Type tag for a varint. All tags in [`crate::stored`] are lower.
const VARINT_TAG: u8 = 64;

/// Serde for aggregate states.
pub(super) struct StateSerde {
    /// Number of columns in the grouping key.
    pub key_columns: usize,
}

impl StateSerde {
    pub fn shared(key_columns: usize) -> SerdeRef {
        Arc::new(Self { key_columns })
    }

    fn read(&self, bytes: &Bytes) -> Option<RowValue> {
        if bytes.first() == Some(&0) {
            let row = read_row(bytes)?;
            return row.get(self.key_columns..).map(|states| states.iter().cloned().collect());
        }
        let mut rest = &bytes[..];
        if rest.try_get_u8().ok()? != FORMAT {
            return None;
        }
        // Most groups have a single state.
        let first = if rest.is_empty() { None } else { Some(read_state(&mut rest)?) };
        let mut states: RowValue = first.into_iter().collect();
        while !rest.is_empty() {
            states.to_mut().push(read_state(&mut rest)?);
        }
        Some(states)
    }
}

impl Serde for StateSerde {
    fn serialize(&self, _topic: &str, value: &Value) -> Result<Bytes> {
        let states = value.cast::<RowValue>()?;
        let mut bytes = Vec::with_capacity(1 + states.iter().map(state_len).sum::<usize>());
        write(states, &mut bytes);
        Ok(bytes.into())
    }

    fn serialize_into(&self, _topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        write(value.cast::<RowValue>()?, out);
        Ok(true)
    }

    fn exact_size(&self, value: &Value) -> Option<usize> {
        let states = RowValue::columns(Some(value))?.iter();
        let lengths = states.map(|state| has_exact_len(state, 1).then(|| state_len(state)));
        lengths.sum::<Option<usize>>().map(|length| 1 + length)
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<Value> {
        let malformed =
            || Error::new(ErrorKind::Serialization, "the data is not a valid aggregate state");
        self.read(bytes).map(Value::new).ok_or_else(malformed)
    }
}

fn write(states: &[Datum], bytes: &mut impl BufMut) {
    bytes.put_u8(FORMAT);
    for state in states {
        match state {
            Datum::Bigint(number) => {
                bytes.put_u8(VARINT_TAG);
                write_varint(*number, bytes);
            }
            state => stored::write(state, bytes),
        }
    }
}

fn read_state(bytes: &mut &[u8]) -> Option<Datum> {
    if bytes[0] != VARINT_TAG {
        return read_value(bytes);
    }
    bytes.advance(1);
    read_varint(bytes).map(Datum::Bigint)
}

/// Returns an upper bound on a state's encoded size.
fn state_len(state: &Datum) -> usize {
    match state {
        Datum::Bigint(number) => {
            let bits = u64::BITS - zigzag(*number).leading_zeros();
            1 + bits.div_ceil(7).max(1) as usize
        }
        state => value_len(state),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::datum::Row;
    use crate::stored::write_row;

    const SERDE: StateSerde = StateSerde { key_columns: 2 };

    #[test]
    fn states_round_trip() {
        let numbers = [0, 1, -1, 63, 64, -65, i64::MAX, i64::MIN].map(Datum::Bigint);
        let others = [Datum::Null, Datum::string("a"), Datum::array([Datum::Bigint(7)])];
        let states: Row = numbers.into_iter().chain(others).collect();
        let value = |states: &Row| Value::new(RowValue::from(states.clone()));
        let bytes = SERDE.serialize("", &value(&states)).expect("bytes");
        let read = SERDE.deserialize("", &bytes).expect("states");
        assert_eq!(RowValue::columns(Some(&read)), Some(&states[..]));
        assert_eq!(bytes.len(), 1 + states.iter().map(state_len).sum::<usize>());
        let small = SERDE.serialize("", &value(&vec![Datum::Bigint(30)])).expect("bytes");
        assert_eq!(small[..], [FORMAT, VARINT_TAG, 60]);
        for invalid in
            [&[][..], &[2], &[FORMAT, VARINT_TAG], &[FORMAT, VARINT_TAG, 0x80], &[FORMAT, 7, 0]]
        {
            assert!(
                SERDE.deserialize("", &Bytes::copy_from_slice(invalid)).is_err(),
                "{invalid:?}"
            );
        }
    }

    #[test]
    fn states_with_the_columns_of_their_key_are_read() {
        let row = [Datum::string("a"), Datum::Integer(1), Datum::Bigint(5), Datum::Null];
        let read = SERDE.deserialize("", &write_row(&row).into()).expect("states");
        assert_eq!(RowValue::columns(Some(&read)), Some(&[Datum::Bigint(5), Datum::Null][..]));
        assert!(SERDE.deserialize("", &write_row(&row[..1]).into()).is_err());
    }
}
