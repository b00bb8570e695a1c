//! Type-erased keys and values that are cheap to clone.

use std::any::{Any, type_name};
use std::fmt;
use std::sync::Arc;

use crate::error::{Error, ErrorKind, Result};

/// A type-erased key or value. Only serdes and user functions know its concrete type.
///
/// A `Value` is never null. Wherever Kafka allows null, this crate uses `Option<Value>`.
#[derive(Clone)]
pub struct Value(Arc<dyn Content>);

trait Content: Any + Send + Sync {
    fn name(&self) -> &'static str;
    fn equals(&self, other: &dyn Any) -> bool;
    fn into_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync>;
}

impl<T: Any + Send + Sync + PartialEq> Content for T {
    fn name(&self) -> &'static str {
        type_name::<T>()
    }

    fn equals(&self, other: &dyn Any) -> bool {
        other.downcast_ref() == Some(self)
    }

    fn into_any(self: Arc<Self>) -> Arc<dyn Any + Send + Sync> {
        self
    }
}

impl PartialEq for Value {
    fn eq(&self, other: &Self) -> bool {
        (*self.0).equals(&*other.0)
    }
}

impl Value {
    /// Wraps `content`.
    #[inline]
    pub fn new<T: Any + Send + Sync + PartialEq>(content: T) -> Self {
        Self(Arc::new(content))
    }

    /// Returns the content, or `None` if it is not a `T`.
    #[inline]
    pub fn get<T: Any>(&self) -> Option<&T> {
        // Dereference first, because the `Arc` also implements `Content`.
        (&*self.0 as &dyn Any).downcast_ref()
    }

    /// Returns a mutable reference to the content, or `None` if it is shared or is not a `T`.
    pub fn get_mut<T: Any>(&mut self) -> Option<&mut T> {
        (Arc::get_mut(&mut self.0)? as &mut dyn Any).downcast_mut()
    }

    /// Returns the content, or a `ClassCast` error if it is not a `T`.
    #[inline]
    pub fn cast<T: Any>(&self) -> Result<&T> {
        self.get().ok_or_else(|| self.cast_error(type_name::<T>()))
    }

    #[cold]
    fn cast_error(&self, target: &str) -> Error {
        Error::new(ErrorKind::ClassCast, format!("{} cannot be cast to {target}", self.type_name()))
    }

    /// Takes the content, cloning it only if it is shared. Returns a `ClassCast` error if it is not
    /// a `T`.
    #[inline]
    pub fn take<T: Any + Clone + Send + Sync>(self) -> Result<T> {
        self.cast::<T>()?;
        let content = Content::into_any(self.0).downcast::<T>();
        Ok(Arc::unwrap_or_clone(content.expect("the type was checked")))
    }

    /// Returns the name of the content's type.
    pub fn type_name(&self) -> &'static str {
        (*self.0).name()
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Value({})", self.type_name())
    }
}

/// An update to a table row: the new value and, if downstream operations need it, the old value.
#[derive(Clone, Debug, PartialEq)]
pub struct Change {
    /// The new value, or `None` if the row was deleted.
    pub new: Option<Value>,
    /// The previous value, or `None` if there was none or it is not needed.
    pub old: Option<Value>,
    /// False if a versioned table already has a newer value.
    pub is_latest: bool,
}

impl Change {
    /// Creates an update to the latest version of a row.
    #[inline]
    pub fn latest(new: Option<Value>, old: Option<Value>) -> Self {
        Self { new, old, is_latest: true }
    }

    pub(crate) fn into_value(self) -> Option<Value> {
        Some(Value::new(self))
    }

    /// Extracts the update from a table record's value.
    pub(crate) fn from_value(value: Option<&Value>) -> Result<Change> {
        match value {
            Some(value) => value.cast::<Change>().cloned(),
            None => Err(Error::new(ErrorKind::NullPointer, "a table's record has no change")),
        }
    }
}

/// A value and the timestamp of the record that set it.
#[derive(Clone, Debug)]
pub struct Stamped {
    /// The value.
    pub value: Value,
    /// Milliseconds since the Unix epoch.
    pub timestamp: i64,
}

/// A value in a store, with its timestamp if the store keeps one.
#[derive(Clone, Debug)]
pub struct Row {
    /// The value.
    pub value: Value,
    /// Milliseconds since the Unix epoch, or `None` if the store is not timestamped.
    pub timestamp: Option<i64>,
}
