//! Keys of windowed aggregates.

use super::Data;
use super::data::content;
use crate::error::Result;
use crate::serde::{SerdeRef, TimeWindowedSerde};
use crate::value::Value;
use crate::windows::{Window, WindowedKey};

/// The key of a windowed aggregate: a record key and a window.
///
/// Streams and tables derived from a windowed aggregation already have the right serde. The type's
/// default serde assumes time windows of unknown size, because the window end is not serialized. To
/// read a topic with correct window ends, or a topic of sessions, specify [`TimeWindowedSerde::of`]
/// or [`SessionWindowedSerde::of`](crate::serde::SessionWindowedSerde::of).
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Windowed<K> {
    /// The record key.
    pub key: K,
    /// The window covered by the aggregate.
    pub window: Window,
}

impl<K: Data> Data for Windowed<K> {
    type Ref<'a> = Windowed<K::Ref<'a>>;

    type NonNull = Self;

    fn serde() -> SerdeRef {
        TimeWindowedSerde::of(K::serde(), i64::MAX)
    }

    fn view(value: Option<&Value>) -> Result<Self::Ref<'_>> {
        let WindowedKey { key, window } = content(value)?;
        Ok(Windowed { key: K::view(Some(key))?, window: *window })
    }

    fn own(view: Self::Ref<'_>) -> Self {
        Self { key: K::own(view.key), window: view.window }
    }

    fn into_value(self) -> Option<Value> {
        let key = self.key.into_value()?;
        Some(Value::new(WindowedKey { key, window: self.window }))
    }
}
