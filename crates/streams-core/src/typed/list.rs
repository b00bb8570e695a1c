//! Serde for lists, in the format of Kafka's `ListSerde`.
//!
//! The first byte is 0 if the elements have a fixed size, and 1 otherwise. Fixed-size elements are
//! preceded by a list of the null indexes. Variable-size elements each have a length prefix, which
//! is -1 for null.

use std::marker::PhantomData;
use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::Data;
use crate::error::{Error, Result};
use crate::serde::{Serde, SerdeRef};
use crate::value::Value;

const CONSTANT_SIZE: u8 = 0;
const VARIABLE_SIZE: u8 = 1;

struct ListSerde<T> {
    inner: SerdeRef,
    entries: PhantomData<fn() -> T>,
}

pub(super) fn list_serde<T: Data>() -> SerdeRef {
    Arc::new(ListSerde { inner: T::serde(), entries: PhantomData::<fn() -> T> })
}

impl<T: Data> Serde for ListSerde<T> {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        let entry = |entry: &T| {
            entry.clone().into_value().map(|entry| self.inner.serialize(topic, &entry)).transpose()
        };
        let entries: Vec<_> = value.cast::<Vec<T>>()?.iter().map(entry).collect::<Result<_>>()?;
        let mut bytes = BytesMut::new();
        if T::SIZE.is_some() {
            bytes.put_u8(CONSTANT_SIZE);
            let nulls = || entries.iter().zip(0..).filter(|(entry, _)| entry.is_none());
            bytes.put_i32(length(nulls().count())?);
            nulls().for_each(|(_, index)| bytes.put_i32(index));
        } else {
            bytes.put_u8(VARIABLE_SIZE);
        }
        bytes.put_i32(length(entries.len())?);
        for entry in &entries {
            if T::SIZE.is_none() {
                bytes.put_i32(entry.as_ref().map_or(Ok(-1), |entry| length(entry.len()))?);
            }
            bytes.put_slice(entry.as_deref().unwrap_or_default());
        }
        Ok(bytes.freeze())
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        let mut rest = bytes.clone();
        let mut nulls = Vec::new();
        match rest.try_get_u8().map_err(truncated)? {
            CONSTANT_SIZE => {
                for _ in 0..rest.try_get_i32().map_err(truncated)? {
                    nulls.push(rest.try_get_i32().map_err(truncated)?);
                }
            }
            VARIABLE_SIZE => {}
            other => {
                return Err(Error::serialization(format!(
                    "{other} is not a valid list format marker"
                )));
            }
        }
        let is_constant = bytes[0] == CONSTANT_SIZE;
        let mut entries = Vec::new();
        for index in 0..rest.try_get_i32().map_err(truncated)? {
            let size = match T::SIZE.filter(|_| is_constant) {
                Some(_) if nulls.contains(&index) => None,
                Some(size) => Some(size),
                None => usize::try_from(rest.try_get_i32().map_err(truncated)?).ok(),
            };
            let entry = match size {
                Some(size) if size > rest.len() => return Err(truncated(())),
                Some(size) => Some(self.inner.deserialize(topic, &rest.split_to(size))?),
                None => None,
            };
            entries.push(T::from_value(entry)?);
        }
        Ok(Value::new(entries))
    }
}

fn length(length: usize) -> Result<i32> {
    i32::try_from(length).map_err(|_| Error::serialization("the list is too long"))
}

fn truncated<E>(_: E) -> Error {
    Error::serialization("the list is truncated")
}
