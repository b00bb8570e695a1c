//! Serdes, which serialize and deserialize keys and values.
//!
//! A serde is never called for null, which stays null in every topic and store.

mod basic;
mod change;
mod foreign;
mod windowed;

use std::sync::{Arc, OnceLock};

use bytes::{Bytes, BytesMut};

use crate::error::Result;
use crate::record::Header;
use crate::task::ProcessorContext;
use crate::value::Value;

pub(crate) use basic::Void;
pub use basic::{Basic, builtin};
pub(crate) use change::change_serde;
pub(crate) use foreign::{Instruction, Response, Subscription, response_serde, subscription_serde};
pub use windowed::{SessionWindowedSerde, TimeWindowedSerde};

/// Serializes and deserializes values of one type.
pub trait Serde: Send + Sync {
    /// Serializes a value. Fails with a `ClassCast` error if the value has the wrong type.
    fn serialize(&self, topic: &str, value: &Value) -> Result<Bytes>;

    /// Appends the serialized value to `_out`, avoiding an allocation. Returns false if the caller
    /// must use [`serialize`](Self::serialize) instead.
    fn serialize_into(&self, _topic: &str, _value: &Value, _out: &mut BytesMut) -> Result<bool> {
        Ok(false)
    }

    /// Returns the serialized size in bytes, but only if [`serialize`](Self::serialize) cannot fail
    /// and [`deserialize`](Self::deserialize) would return an equal value. Store caches keep such
    /// values unserialized until they are flushed, so they are serialized once per commit rather
    /// than once per record.
    fn exact_size(&self, _value: &Value) -> Option<usize> {
        None
    }

    /// Returns the part of a serialized key that is hashed for partitioning, or `None` to hash the
    /// whole key.
    fn partition_bytes(&self, _bytes: &Bytes) -> Option<Bytes> {
        None
    }

    /// Deserializes a value.
    fn deserialize(&self, topic: &str, bytes: &Bytes) -> Result<Value>;

    /// Deserializes a value with access to the record's headers, which may describe its encoding.
    fn deserialize_with_headers(
        &self,
        topic: &str,
        _headers: &[Header],
        bytes: &Bytes,
    ) -> Result<Value> {
        self.deserialize(topic, bytes)
    }
}

/// A shared reference to a serde.
pub type SerdeRef = Arc<dyn Serde>;

/// Whether a serde is for keys or values, which determines the default serde.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordPart {
    Key,
    Value,
}

impl RecordPart {
    pub fn name(self) -> &'static str {
        match self {
            Self::Key => "key",
            Self::Value => "value",
        }
    }
}

/// An unresolved serde: explicit or default, and optionally wrapped.
#[derive(Clone)]
pub(crate) struct SerdeChoice {
    pub part: RecordPart,
    pub explicit: Option<SerdeRef>,
    /// Wraps the explicit or default serde to produce the effective serde.
    pub wrap: Option<fn(SerdeRef) -> SerdeRef>,
}

impl SerdeChoice {
    pub fn key(explicit: Option<SerdeRef>) -> Self {
        Self { part: RecordPart::Key, explicit, wrap: None }
    }

    pub fn value(explicit: Option<SerdeRef>) -> Self {
        Self { part: RecordPart::Value, explicit, wrap: None }
    }

    pub fn wrapped(self, wrap: fn(SerdeRef) -> SerdeRef) -> Self {
        Self { wrap: Some(wrap), ..self }
    }
}

/// A serde that an operator uses directly. It is resolved on first use.
pub(crate) struct LazySerde {
    choice: SerdeChoice,
    resolved: OnceLock<SerdeRef>,
}

impl LazySerde {
    pub fn new(choice: SerdeChoice) -> Self {
        Self { choice, resolved: OnceLock::new() }
    }

    pub fn get(&self, context: &ProcessorContext<'_>) -> Result<&SerdeRef> {
        if let Some(serde) = self.resolved.get() {
            return Ok(serde);
        }
        let serde = context.state.settings.config.serde(&self.choice, "a join")?;
        Ok(self.resolved.get_or_init(|| serde))
    }
}

impl Clone for LazySerde {
    fn clone(&self) -> Self {
        Self::new(self.choice.clone())
    }
}
