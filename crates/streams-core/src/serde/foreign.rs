//! Serdes for foreign-key join subscriptions and responses.

use std::sync::Arc;

use bytes::{Buf, BufMut, Bytes, BytesMut};

use super::{Serde, SerdeRef};
use crate::error::{Error, ErrorKind, Result};
use crate::value::Value;

/// Flag in the first byte that marks a message with no hash.
const NO_HASH: u8 = 0x80;
const VERSION: u8 = 1;

/// Tells the right side how to handle a subscription.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Instruction {
    /// Unsubscribe without responding.
    Delete = 0,
    /// Unsubscribe and respond with null.
    DeleteAndPropagate = 1,
    /// Respond with the right row, or with null if it does not exist.
    PropagateAlways = 2,
    /// Respond only if the right row exists.
    PropagateIfFound = 3,
}

/// A left row's subscription to a right row.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Subscription {
    /// Hash of the left value, or `None` if the row was deleted.
    pub hash: Option<[i64; 2]>,
    pub instruction: Instruction,
    /// Key of the left row.
    pub key: Value,
    /// Partition of the left row.
    pub partition: Option<i32>,
}

/// A right row, sent to a left row that subscribed to it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Response {
    pub hash: Option<[i64; 2]>,
    pub value: Option<Value>,
    pub partition: Option<i32>,
}

struct SubscriptionSerde(SerdeRef);
struct ResponseSerde(SerdeRef);

/// Wraps the left table's key serde to serialize subscriptions.
pub(crate) fn subscription_serde(key: SerdeRef) -> SerdeRef {
    Arc::new(SubscriptionSerde(key))
}

/// Wraps the right table's value serde to serialize responses.
pub(crate) fn response_serde(value: SerdeRef) -> SerdeRef {
    Arc::new(ResponseSerde(value))
}

fn put_hash(bytes: &mut BytesMut, hash: Option<[i64; 2]>) {
    for half in hash.into_iter().flatten() {
        bytes.put_i64(half);
    }
}

fn too_short() -> Error {
    Error::new(ErrorKind::Serialization, "truncated foreign-key join message")
}

fn get_hash(bytes: &mut Bytes, flags: u8) -> Result<Option<[i64; 2]>> {
    if flags & NO_HASH != 0 {
        return Ok(None);
    }
    let mut half = || bytes.try_get_i64().map_err(|_| too_short());
    Ok(Some([half()?, half()?]))
}

impl Serde for SubscriptionSerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        let subscription = value.cast::<Subscription>()?;
        let key = self.0.serialize(topic, &subscription.key)?;
        let mut bytes = BytesMut::with_capacity(key.len() + 22);
        bytes.put_u8(if subscription.hash.is_some() { VERSION } else { VERSION | NO_HASH });
        bytes.put_u8(subscription.instruction as u8);
        put_hash(&mut bytes, subscription.hash);
        bytes.put_slice(&key);
        bytes.put_i32(subscription.partition.unwrap_or(-1));
        Ok(bytes.freeze())
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        let mut bytes = bytes.clone();
        let mut byte = || bytes.try_get_u8().map_err(|_| too_short());
        let flags = byte()?;
        let instruction = byte()?;
        let instruction = match instruction {
            0 => Instruction::Delete,
            1 => Instruction::DeleteAndPropagate,
            2 => Instruction::PropagateAlways,
            3 => Instruction::PropagateIfFound,
            _ => return Err(Error::new(ErrorKind::Serialization, "unknown instruction")),
        };
        let hash = get_hash(&mut bytes, flags)?;
        // Before version 1 there was no partition at the end.
        let partition = match flags & !NO_HASH {
            0 => None,
            _ => {
                let mut end = bytes.split_off(bytes.len().checked_sub(4).ok_or_else(too_short)?);
                Some(end.get_i32())
            }
        };
        let key = self.0.deserialize(topic, &bytes)?;
        Ok(Value::new(Subscription { hash, instruction, key, partition }))
    }
}

impl Serde for ResponseSerde {
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes> {
        let response = value.cast::<Response>()?;
        let value =
            response.value.as_ref().map(|value| self.0.serialize(topic, value)).transpose()?;
        let mut bytes = BytesMut::new();
        bytes.put_u8(if response.hash.is_some() { 0 } else { NO_HASH });
        put_hash(&mut bytes, response.hash);
        bytes.put_slice(&value.unwrap_or_default());
        Ok(bytes.freeze())
    }

    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value> {
        let mut bytes = bytes.clone();
        let flags = bytes.try_get_u8().map_err(|_| too_short())?;
        let hash = get_hash(&mut bytes, flags)?;
        let value = if bytes.is_empty() { None } else { Some(self.0.deserialize(topic, &bytes)?) };
        Ok(Value::new(Response { hash, value, partition: None }))
    }
}
