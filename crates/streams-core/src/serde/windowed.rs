//! Serdes for the keys of windowed aggregates.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use super::{Serde, SerdeRef};
use crate::error::{Error, ErrorKind, Result};
use crate::record::Header;
use crate::value::Value;
use crate::windows::{Window, WindowedKey};

/// Serde for time-windowed keys: the inner key followed by the window start.
pub struct TimeWindowedSerde {
    inner: SerdeRef,
    size: i64,
}

impl TimeWindowedSerde {
    /// Wraps a key serde. The window `size`, in milliseconds, is needed because it is not
    /// serialized.
    pub fn of(inner: SerdeRef, size: i64) -> SerdeRef {
        Arc::new(Self { inner, size })
    }
}

impl Serde for TimeWindowedSerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        let windowed = value.cast::<WindowedKey>()?;
        let key = self.inner.serialize(topic, &windowed.key)?;
        Ok(with_suffix(&key, &[windowed.window.start]))
    }

    fn serialize_into(&self, topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        let windowed = value.cast::<WindowedKey>()?;
        let is_written = self.inner.serialize_into(topic, &windowed.key, out)?;
        if is_written {
            out.put_i64(windowed.window.start);
        }
        Ok(is_written)
    }

    fn partition_bytes(&self, bytes: &Bytes) -> Option<Bytes> {
        Some(bytes.slice(..bytes.len() - 8))
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        self.deserialize_with_headers(topic, &[], bytes)
    }

    fn deserialize_with_headers(
        &self,
        topic: &str,
        headers: &[Header],
        bytes: &Bytes,
    ) -> Result<Value> {
        let (key, [start]) = without_suffix(bytes)?;
        let key = self.inner.deserialize_with_headers(topic, headers, &key)?;
        Ok(Value::new(WindowedKey { key, window: Window::of_size(start, self.size) }))
    }
}

/// Serde for session keys: the inner key followed by the session's end and start.
pub struct SessionWindowedSerde {
    inner: SerdeRef,
}

impl SessionWindowedSerde {
    /// Wraps a key serde.
    pub fn of(inner: SerdeRef) -> SerdeRef {
        Arc::new(Self { inner })
    }
}

impl Serde for SessionWindowedSerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        let windowed = value.cast::<WindowedKey>()?;
        let key = self.inner.serialize(topic, &windowed.key)?;
        Ok(with_suffix(&key, &[windowed.window.end, windowed.window.start]))
    }

    fn serialize_into(&self, topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        let windowed = value.cast::<WindowedKey>()?;
        let is_written = self.inner.serialize_into(topic, &windowed.key, out)?;
        if is_written {
            out.put_i64(windowed.window.end);
            out.put_i64(windowed.window.start);
        }
        Ok(is_written)
    }

    fn partition_bytes(&self, bytes: &Bytes) -> Option<Bytes> {
        Some(bytes.slice(..bytes.len() - 16))
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        self.deserialize_with_headers(topic, &[], bytes)
    }

    fn deserialize_with_headers(
        &self,
        topic: &str,
        headers: &[Header],
        bytes: &Bytes,
    ) -> Result<Value> {
        let (key, [end, start]) = without_suffix(bytes)?;
        let key = self.inner.deserialize_with_headers(topic, headers, &key)?;
        Ok(Value::new(WindowedKey { key, window: Window { start, end } }))
    }
}

/// Appends 8-byte integers to a copy of `bytes`.
fn with_suffix(bytes: &[u8], numbers: &[i64]) -> Bytes {
    let mut joined = BytesMut::with_capacity(bytes.len() + 8 * numbers.len());
    joined.put_slice(bytes);
    for number in numbers {
        joined.put_i64(*number);
    }
    joined.freeze()
}

/// Splits `N` trailing 8-byte integers off `bytes`.
fn without_suffix<const N: usize>(bytes: &Bytes) -> Result<(Bytes, [i64; N])> {
    let Some(length) = bytes.len().checked_sub(8 * N) else {
        let message = "the bytes are too short for a windowed key";
        return Err(Error::new(ErrorKind::Serialization, message));
    };
    let number = |i: usize| {
        let mut number = [0; 8];
        number.copy_from_slice(&bytes[length + 8 * i..length + 8 * i + 8]);
        i64::from_be_bytes(number)
    };
    Ok((bytes.slice(..length), std::array::from_fn(number)))
}
