//! Serdes for strings, numbers, booleans and bytes, in Kafka's formats.

use std::any::Any;
use std::marker::PhantomData;
use std::sync::Arc;

use bytes::{Bytes, BytesMut};
use uuid::Uuid;

use super::{Serde, SerdeRef};
use crate::error::{Error, ErrorKind, Result};
use crate::value::Value;

/// A type that has a built-in Kafka serde.
pub trait Basic: Any + Send + Sync + PartialEq + Sized {
    /// Kafka's name for the type, as in `LongSerde`.
    const NAME: &'static str;

    /// Serializes the value in Kafka's format.
    fn write(&self) -> Bytes;

    /// Appends the serialized value to `out`. Returns false, without writing, if `write` can share
    /// the bytes instead of copying them.
    fn write_into(&self, out: &mut BytesMut) -> bool {
        out.extend_from_slice(&self.write());
        true
    }

    /// Returns the serialized size in bytes, or `None` unless the value is known to round-trip
    /// unchanged.
    fn exact_size(&self) -> Option<usize> {
        None
    }

    /// Deserializes a value. The error is the message from Kafka's exception.
    fn read(bytes: &Bytes) -> std::result::Result<Self, String>;

    /// Returns the serde for this type.
    fn serde() -> SerdeRef {
        Arc::new(BasicSerde(PhantomData::<fn() -> Self>))
    }
}

struct BasicSerde<T>(PhantomData<fn() -> T>);

impl<T: Basic> Serde for BasicSerde<T> {
    fn serialize(&self, _topic: &str, value: &Value) -> Result<Bytes> {
        Ok(value.cast::<T>()?.write())
    }

    fn serialize_into(&self, _topic: &str, value: &Value, out: &mut BytesMut) -> Result<bool> {
        Ok(value.cast::<T>()?.write_into(out))
    }

    fn exact_size(&self, value: &Value) -> Option<usize> {
        value.get::<T>()?.exact_size()
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<Value> {
        T::read(bytes)
            .map(Value::new)
            .map_err(|message| Error::new(ErrorKind::Serialization, message))
    }
}

impl Basic for String {
    const NAME: &'static str = "String";

    fn write(&self) -> Bytes {
        Bytes::copy_from_slice(self.as_bytes())
    }

    fn write_into(&self, out: &mut BytesMut) -> bool {
        out.extend_from_slice(self.as_bytes());
        true
    }

    fn exact_size(&self) -> Option<usize> {
        Some(self.len())
    }

    #[inline]
    fn read(bytes: &Bytes) -> std::result::Result<Self, String> {
        Ok(match std::str::from_utf8(bytes) {
            Ok(text) => text.to_owned(),
            Err(_) => String::from_utf8_lossy(bytes).into_owned(),
        })
    }
}

impl Basic for Bytes {
    const NAME: &'static str = "ByteArray";

    fn write(&self) -> Bytes {
        self.clone()
    }

    fn write_into(&self, _out: &mut BytesMut) -> bool {
        false
    }

    fn exact_size(&self) -> Option<usize> {
        Some(self.len())
    }

    fn read(bytes: &Bytes) -> std::result::Result<Self, String> {
        // Copy, because a slice would keep the whole fetch buffer alive.
        Ok(Self::copy_from_slice(bytes))
    }
}

impl Basic for bool {
    const NAME: &'static str = "Boolean";

    fn write(&self) -> Bytes {
        Bytes::from_static(if *self { &[1] } else { &[0] })
    }

    fn read(bytes: &Bytes) -> std::result::Result<Self, String> {
        match bytes[..] {
            [1] => Ok(true),
            [0] => Ok(false),
            [other] => Err(format!("Unexpected byte received by BooleanDeserializer: {other}")),
            _ => Err("Size of data received by BooleanDeserializer is not 1".to_owned()),
        }
    }
}

impl Basic for Uuid {
    const NAME: &'static str = "UUID";

    fn write(&self) -> Bytes {
        self.to_string().into()
    }

    fn read(bytes: &Bytes) -> std::result::Result<Self, String> {
        let text = String::from_utf8_lossy(bytes);
        text.parse().map_err(|error| format!("Error parsing data into UUID: {error}"))
    }
}

macro_rules! numbers {
    ($($type:ty, $name:literal, $deserializer:literal;)*) => {$(
        impl Basic for $type {
            const NAME: &'static str = $name;

            fn write(&self) -> Bytes {
                Bytes::copy_from_slice(&self.to_be_bytes())
            }

            fn write_into(&self, out: &mut BytesMut) -> bool {
                out.extend_from_slice(&self.to_be_bytes());
                true
            }

            fn exact_size(&self) -> Option<usize> {
                Some(size_of::<Self>())
            }

            fn read(bytes: &Bytes) -> std::result::Result<Self, String> {
                let size = size_of::<Self>();
                let wrong = |_| format!("Size of data received by {} is not {size}", $deserializer);
                bytes[..].try_into().map(Self::from_be_bytes).map_err(wrong)
            }
        }
    )*};
}

numbers! {
    i16, "Short", "ShortDeserializer";
    i32, "Integer", "IntegerDeserializer";
    i64, "Long", "LongDeserializer";
    f32, "Float", "Deserializer";
    f64, "Double", "Deserializer";
}

/// Serde for values that are always null.
pub(crate) struct Void;

impl Serde for Void {
    fn serialize(&self, _topic: &str, value: &Value) -> Result<Bytes> {
        value.cast::<()>().map(|()| Bytes::new())
    }

    fn deserialize(&self, _topic: &str, _bytes: &Bytes) -> Result<Value> {
        Err(Error::argument("Data should be null for a VoidDeserializer."))
    }
}

/// Returns the built-in serde for a Kafka class name, as used in `default.key.serde`, or `None` if
/// the name is unknown.
pub fn builtin(class: &str) -> Option<SerdeRef> {
    let name = class.strip_prefix("org.apache.kafka.common.serialization.Serdes$")?;
    let serde = match name.strip_suffix("Serde")? {
        String::NAME => String::serde(),
        Bytes::NAME | "Bytes" | "ByteBuffer" => Bytes::serde(),
        "Void" => Arc::new(Void),
        bool::NAME => bool::serde(),
        i16::NAME => i16::serde(),
        i32::NAME => i32::serde(),
        i64::NAME => i64::serde(),
        f32::NAME => f32::serde(),
        f64::NAME => f64::serde(),
        Uuid::NAME => Uuid::serde(),
        _ => return None,
    };
    Some(serde)
}
