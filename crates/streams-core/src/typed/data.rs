//! Traits for key and value types.

use std::any::{Any, type_name};
use std::marker::PhantomData;
use std::sync::Arc;

use bytes::Bytes;
use uuid::Uuid;

use super::list::list_serde;
use crate::error::{Error, ErrorKind, Result};
use crate::serde::{Basic, Serde, SerdeRef, Void};
use crate::value::Value;

/// A key or value type with an associated serde.
///
/// Numbers, `bool`, `String`, `Bytes`, `Uuid`, and `Vec`s of these use Kafka's formats. Use
/// `Option` for nullable keys and values, and [`Json`](super::Json) for any type that the `serde`
/// crate supports. For a custom format, implement [`Serializable`].
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be used as a key or value",
    label = "`{Self}` has no serde",
    note = "`Json<T>` stores any `T: Clone + PartialEq + Serialize + Deserialize` as JSON",
    note = "`impl Serializable for {Self}` defines a custom format",
    note = "keys and values are owned: `String` for text, `i64` for Kafka's Long, `Bytes` for bytes"
)]
pub trait Data: Clone + PartialEq + Send + Sync + 'static {
    /// The form in which user functions receive the type: `&str` for `String`, numbers by value,
    /// and `&T` for most other types.
    type Ref<'a>;

    /// The non-null form of the type: `T` for `Option<T>`. Tables have no null rows, and grouping
    /// drops null keys.
    type NonNull: Data;

    /// The serialized size in bytes, if it is fixed. Lists of fixed-size values omit the element
    /// lengths.
    const SIZE: Option<usize> = None;

    /// Returns the serde for this type.
    fn serde() -> SerdeRef;

    /// Borrows an untyped value as this type. `None` is null. Fails on a type mismatch or an
    /// unexpected null.
    fn view(value: Option<&Value>) -> Result<Self::Ref<'_>>;

    /// Converts the borrowed form to an owned value.
    fn own(view: Self::Ref<'_>) -> Self;

    /// Converts to an untyped value. `None` is null.
    fn into_value(self) -> Option<Value>;

    /// Converts from an untyped value. Fails on a type mismatch or an unexpected null.
    fn from_value(value: Option<Value>) -> Result<Self> {
        Self::view(value.as_ref()).map(Self::own)
    }
}

/// A type with a custom serialization format. Implementing this trait makes it usable as a key or
/// value.
///
/// ```
/// # mod ottla_streams { pub use ottla_streams_core::*; }
/// use bytes::Bytes;
/// use ottla_streams::{Error, Result, Serializable};
///
/// #[derive(Clone, PartialEq)]
/// struct Celsius(i16);
///
/// impl Serializable for Celsius {
///     fn to_bytes(&self) -> Result<Bytes> {
///         Ok(self.0.to_string().into())
///     }
///
///     fn from_bytes(bytes: &Bytes) -> Result<Self> {
///         let text = String::from_utf8_lossy(bytes);
///         text.parse().map(Self).map_err(|error| Error::serialization(format!("{text}: {error}")))
///     }
/// }
/// ```
#[diagnostic::on_unimplemented(
    message = "`{Self}` cannot be used as a key or value",
    label = "`{Self}` has no serde",
    note = "`Json<T>` stores any `T: Clone + PartialEq + Serialize + Deserialize` as JSON",
    note = "`impl Serializable for {Self}` defines a custom format",
    note = "keys and values are owned: `String` for text, `i64` for Kafka's Long, `Bytes` for bytes"
)]
pub trait Serializable: Clone + PartialEq + Send + Sync + 'static {
    /// Serializes the value.
    fn to_bytes(&self) -> Result<Bytes>;

    /// Deserializes a value.
    fn from_bytes(bytes: &Bytes) -> Result<Self>;
}

/// Serde for a `Serializable` type.
struct SerializableSerde<T>(PhantomData<fn() -> T>);

impl<T: Serializable> Serde for SerializableSerde<T> {
    fn serialize(&self, _topic: &str, value: &Value) -> Result<Bytes> {
        value.cast::<T>()?.to_bytes()
    }

    fn deserialize(&self, _topic: &str, bytes: &Bytes) -> Result<Value> {
        T::from_bytes(bytes).map(Value::new)
    }
}

impl<T: Serializable> Data for T {
    type Ref<'a> = &'a T;

    type NonNull = Self;

    fn serde() -> SerdeRef {
        Arc::new(SerializableSerde(PhantomData::<fn() -> T>))
    }

    #[inline]
    fn view(value: Option<&Value>) -> Result<&T> {
        content(value)
    }

    fn own(view: &T) -> Self {
        view.clone()
    }

    fn into_value(self) -> Option<Value> {
        Some(Value::new(self))
    }

    fn from_value(value: Option<Value>) -> Result<Self> {
        take_content(value)
    }
}

/// Borrows the content of a value. Fails if it is null.
#[inline]
pub(super) fn content<T: Any>(value: Option<&Value>) -> Result<&T> {
    value.ok_or_else(null::<T>)?.cast()
}

/// Takes the content of a value, cloning it only if it is shared. Fails if it is null.
pub(super) fn take_content<T: Any + Clone + Send + Sync>(value: Option<Value>) -> Result<T> {
    value.ok_or_else(null::<T>)?.take()
}

#[cold]
fn null<T>() -> Error {
    let name = type_name::<T>().rsplit("::").next().unwrap_or_default();
    let message = format!(
        "null where a {name} is expected: keys and values that may be null are of type Option<{name}>"
    );
    Error::new(ErrorKind::NullPointer, message)
}

macro_rules! copied {
    ($($type:ty: $size:expr;)*) => {$(
        impl Data for $type {
            type Ref<'a> = Self;

            type NonNull = Self;

            const SIZE: Option<usize> = $size;

            fn serde() -> SerdeRef {
                <Self as Basic>::serde()
            }

            #[inline]
            fn view(value: Option<&Value>) -> Result<Self> {
                content(value).copied()
            }

            fn own(view: Self) -> Self {
                view
            }

            fn into_value(self) -> Option<Value> {
                Some(Value::new(self))
            }
        }
    )*};
}

copied! {
    bool: None;
    i16: Some(2);
    i32: Some(4);
    i64: Some(8);
    f32: Some(4);
    f64: Some(8);
    Uuid: Some(36);
}

macro_rules! borrowed {
    ($([$($generic:tt)*] $type:ty as $view:ty: $serde:expr;)*) => {$(
        impl<$($generic)*> Data for $type {
            type Ref<'a> = &'a $view;

            type NonNull = Self;

            fn serde() -> SerdeRef {
                $serde
            }

            #[inline]
            fn view(value: Option<&Value>) -> Result<&$view> {
                content::<Self>(value).map(|content| &**content)
            }

            fn own(view: &$view) -> Self {
                view.to_owned()
            }

            fn into_value(self) -> Option<Value> {
                Some(Value::new(self))
            }

            fn from_value(value: Option<Value>) -> Result<Self> {
                take_content(value)
            }
        }
    )*};
}

borrowed! {
    [] String as str: <Self as Basic>::serde();
    [T: Data] Vec<T> as [T]: list_serde::<T>();
}

impl Data for Bytes {
    type Ref<'a> = &'a Self;

    type NonNull = Self;

    fn serde() -> SerdeRef {
        <Self as Basic>::serde()
    }

    #[inline]
    fn view(value: Option<&Value>) -> Result<&Self> {
        content(value)
    }

    fn own(view: &Self) -> Self {
        view.clone()
    }

    fn into_value(self) -> Option<Value> {
        Some(Value::new(self))
    }
}

impl<T: Data> Data for Option<T> {
    type Ref<'a> = Option<T::Ref<'a>>;

    type NonNull = T::NonNull;

    const SIZE: Option<usize> = T::SIZE;

    fn serde() -> SerdeRef {
        T::serde()
    }

    #[inline]
    fn view(value: Option<&Value>) -> Result<Self::Ref<'_>> {
        value.map(|value| T::view(Some(value))).transpose()
    }

    fn own(view: Self::Ref<'_>) -> Self {
        view.map(T::own)
    }

    fn into_value(self) -> Option<Value> {
        self.and_then(T::into_value)
    }

    fn from_value(value: Option<Value>) -> Result<Self> {
        value.map(|value| T::from_value(Some(value))).transpose()
    }
}

/// Always null, like Kafka's `Void`.
impl Data for () {
    type Ref<'a> = ();

    type NonNull = Self;

    fn serde() -> SerdeRef {
        Arc::new(Void)
    }

    #[inline]
    fn view(value: Option<&Value>) -> Result<()> {
        match value {
            Some(value) => value.cast::<()>().copied(),
            None => Ok(()),
        }
    }

    fn own((): ()) -> Self {}

    fn into_value(self) -> Option<Value> {
        None
    }
}
