//! The key-value format shared by consumer, share and streams group records.

use bytes::Bytes;
use ottla_wire::codec::{EncodeError, Message, encode_numbered};

use super::{KEY_VERSION, RecordError, decode_key, decode_value};

/// The version used for all values.
const VALUE_VERSION: i16 = 0;

/// A key and its value; without a value it is a tombstone.
#[derive(Clone, Debug, PartialEq)]
pub struct KeyedRecord<Key, Value> {
    pub key: Key,
    pub value: Option<Value>,
}

impl<Key: Message, Value: Message> KeyedRecord<Key, Value> {
    pub(super) fn decode(
        key_type: i16,
        key: &Bytes,
        value: Option<&Bytes>,
    ) -> Result<Self, RecordError> {
        Ok(Self { key: decode_key(key_type, key)?, value: decode_value(key_type, value)? })
    }

    pub(super) fn encode(&self, key_type: i16) -> Result<(Bytes, Option<Bytes>), EncodeError> {
        let encode = |value| encode_numbered(VALUE_VERSION, VALUE_VERSION, value);
        let value = self.value.as_ref().map(encode).transpose()?;
        Ok((encode_numbered(key_type, KEY_VERSION, &self.key)?, value))
    }
}
