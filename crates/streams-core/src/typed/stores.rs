//! Typed access to state stores, for processors and tests.

use std::marker::PhantomData;

use bytes::Bytes;

use super::{Data, Windowed};
use crate::error::Result;
use crate::store::{self, StoreBuilder, StoreSupplier, Stores};
use crate::task::ProcessorContext;
use crate::value::{Row, Value};
use crate::windows::Window;

/// A typed store that a context can open by name.
pub trait StateStore<'c>: Sized {
    /// Opens the store.
    #[doc(hidden)]
    fn open(context: ProcessorContext<'c>, name: &str) -> Result<Self>;
}

/// A stored value with its timestamp.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValueAndTimestamp<V> {
    /// The value.
    pub value: V,
    /// Milliseconds since the Unix epoch, or -1 if the store is not timestamped.
    pub timestamp: i64,
}

/// A version of a row in a versioned store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct VersionedRecord<V> {
    /// The value.
    pub value: V,
    /// When this version became valid, in milliseconds since the Unix epoch.
    pub timestamp: i64,
    /// Timestamp of the next version, or `None` for the latest version.
    pub valid_to: Option<i64>,
}

macro_rules! typed_stores {
    ($($name:ident opens $untyped:ident by $open:ident, $kind:literal: $doc:literal;)*) => {$(
        #[doc = $doc]
        pub struct $name<'c, K, V> {
            context: ProcessorContext<'c>,
            id: usize,
            is_read_only: bool,
            types: PhantomData<fn() -> (K, V)>,
        }

        impl<'c, K: Data, V: Data> StateStore<'c> for $name<'c, K, V> {
            fn open(mut context: ProcessorContext<'c>, name: &str) -> Result<Self> {
                let kind = context.store_kind(name)?;
                if kind != $kind {
                    let message = format!("{name} is a {kind} store, not a {} store", $kind);
                    return Err(crate::Error::new(crate::ErrorKind::ClassCast, message));
                }
                let store = context.$open(name)?;
                let (id, is_read_only) = (store.id, store.is_read_only);
                Ok(Self { context, id, is_read_only, types: PhantomData })
            }
        }

        impl<'c, K: Data, V: Data> $name<'c, K, V> {
            fn untyped(&mut self) -> store::$untyped<'_, 'c> {
                let (id, is_read_only) = (self.id, self.is_read_only);
                store::$untyped { context: &mut self.context, id, is_read_only }
            }
        }
    )*};
}

typed_stores! {
    KeyValueStore opens KeyValueStore by key_value_store, "key-value":
        "A key-value store. If it is timestamped, `put` uses the current record's timestamp.";
    VersionedKeyValueStore opens VersionedStore by versioned_store, "versioned":
        "A versioned key-value store. Times are in milliseconds since the Unix epoch.";
    WindowStore opens WindowStore by window_store, "window":
        "A window store. Times are in milliseconds since the Unix epoch.";
    SessionStore opens SessionStore by session_store, "session":
        "A session store. Times are in milliseconds since the Unix epoch.";
}

/// Returns the current record's timestamp, the default for rows in timestamped stores.
fn now(context: &ProcessorContext<'_>) -> i64 {
    context.record_context().timestamp
}

fn key_of<K: Data>(key: K::Ref<'_>) -> Result<Value> {
    let null = || crate::Error::new(crate::ErrorKind::NullPointer, "key cannot be null");
    K::own(key).into_value().ok_or_else(null)
}

fn stamped<V: Data>(row: Row) -> Result<ValueAndTimestamp<V>> {
    let timestamp = row.timestamp.unwrap_or(-1);
    Ok(ValueAndTimestamp { value: V::from_value(Some(row.value))?, timestamp })
}

fn value_of<V: Data>(row: Row) -> Result<V> {
    V::from_value(Some(row.value))
}

fn pair<K: Data, V: Data>((key, row): (Value, Row)) -> Result<(K, V)> {
    Ok((K::from_value(Some(key))?, value_of(row)?))
}

impl<K: Data, V: Data> KeyValueStore<'_, K, V> {
    /// Returns the value for `key`, or `None` if it is absent.
    pub fn get(&mut self, key: K::Ref<'_>) -> Result<Option<V>> {
        self.untyped().get(&key_of::<K>(key)?)?.map(value_of).transpose()
    }

    /// Returns the value and timestamp for `key`, or `None` if it is absent.
    pub fn get_with_timestamp(&mut self, key: K::Ref<'_>) -> Result<Option<ValueAndTimestamp<V>>> {
        self.untyped().get(&key_of::<K>(key)?)?.map(stamped).transpose()
    }

    /// Sets the value for `key`. If `V` is an `Option`, `None` deletes the key.
    pub fn put(&mut self, key: K::Ref<'_>, value: V) -> Result<()> {
        let timestamp = now(&self.context);
        self.put_with_timestamp(key, value, timestamp)
    }

    /// Sets the value and timestamp for a key.
    pub fn put_with_timestamp(&mut self, key: K::Ref<'_>, value: V, timestamp: i64) -> Result<()> {
        self.untyped().put(&key_of::<K>(key)?, value.into_value().as_ref(), timestamp)
    }

    /// Sets the value for `key` only if it is absent. Returns the existing value, if any.
    pub fn put_if_absent(&mut self, key: K::Ref<'_>, value: V) -> Result<Option<V>> {
        let key = key_of::<K>(key)?;
        let value = value.into_value();
        let timestamp = now(&self.context);
        let found = self.untyped().put_if_absent(&key, value.as_ref(), timestamp)?;
        found.map(value_of).transpose()
    }

    /// Deletes a key and returns its value.
    pub fn delete(&mut self, key: K::Ref<'_>) -> Result<Option<V>> {
        self.untyped().delete(&key_of::<K>(key)?)?.map(value_of).transpose()
    }

    /// Like `get_with_timestamp`, but bypasses the cache.
    pub fn get_uncached(&mut self, key: K::Ref<'_>) -> Result<Option<ValueAndTimestamp<V>>> {
        self.untyped().get_uncached(&key_of::<K>(key)?)?.map(stamped).transpose()
    }

    /// Like `range`, but includes the timestamps.
    pub fn range_with_timestamps(
        &mut self,
        from: Option<K::Ref<'_>>,
        to: Option<K::Ref<'_>>,
    ) -> Result<Vec<(K, ValueAndTimestamp<V>)>> {
        let from = from.map(key_of::<K>).transpose()?;
        let to = to.map(key_of::<K>).transpose()?;
        let rows = self.untyped().range(from.as_ref(), to.as_ref())?.into_iter();
        rows.map(|(key, row)| Ok((K::from_value(Some(key))?, stamped(row)?))).collect()
    }

    /// Returns all rows, ordered by serialized key.
    pub fn all(&mut self) -> Result<Vec<(K, V)>> {
        self.untyped().all()?.into_iter().map(pair).collect()
    }

    /// Returns all rows in descending key order.
    pub fn reverse_all(&mut self) -> Result<Vec<(K, V)>> {
        self.untyped().reverse_all()?.into_iter().map(pair).collect()
    }

    /// Returns the rows in an inclusive key range. `None` means unbounded.
    pub fn range(
        &mut self,
        from: Option<K::Ref<'_>>,
        to: Option<K::Ref<'_>>,
    ) -> Result<Vec<(K, V)>> {
        let from = from.map(key_of::<K>).transpose()?;
        let to = to.map(key_of::<K>).transpose()?;
        self.untyped().range(from.as_ref(), to.as_ref())?.into_iter().map(pair).collect()
    }

    /// Like `range`, in descending key order.
    pub fn reverse_range(
        &mut self,
        from: Option<K::Ref<'_>>,
        to: Option<K::Ref<'_>>,
    ) -> Result<Vec<(K, V)>> {
        let mut rows = self.range(from, to)?;
        rows.reverse();
        Ok(rows)
    }

    /// Returns the rows whose serialized key starts with `prefix`.
    pub fn prefix_scan(&mut self, prefix: &Bytes) -> Result<Vec<(K, V)>> {
        self.untyped().prefix_scan(prefix)?.into_iter().map(pair).collect()
    }

    /// Returns the approximate number of rows, excluding rows that exist only in the cache.
    pub fn approximate_num_entries(&mut self) -> usize {
        self.untyped().approximate_num_entries()
    }
}

fn version<V: Data>(found: store::VersionedRecord) -> Result<VersionedRecord<V>> {
    let store::VersionedRecord { value, timestamp, valid_to } = found;
    Ok(VersionedRecord { value: V::from_value(Some(value))?, timestamp, valid_to })
}

impl<K: Data, V: Data> VersionedKeyValueStore<'_, K, V> {
    /// Adds a version. If `V` is an `Option`, `None` deletes the key as of `timestamp`.
    pub fn put(&mut self, key: K::Ref<'_>, value: V, timestamp: i64) -> Result<()> {
        self.untyped().put(&key_of::<K>(key)?, value.into_value().as_ref(), timestamp).map(|_| ())
    }

    /// Deletes `key` as of `timestamp` and returns the version that was valid then, if any.
    pub fn delete(
        &mut self,
        key: K::Ref<'_>,
        timestamp: i64,
    ) -> Result<Option<VersionedRecord<V>>> {
        self.untyped().delete(&key_of::<K>(key)?, timestamp)?.map(version).transpose()
    }

    /// Returns the latest version of `key`, or `None` if it is absent or deleted.
    pub fn get(&mut self, key: K::Ref<'_>) -> Result<Option<VersionedRecord<V>>> {
        self.untyped().get(&key_of::<K>(key)?)?.map(version).transpose()
    }

    /// Returns the versions of `key` that were valid at any time in `from..=to`, newest first.
    pub fn get_versions(
        &mut self,
        key: K::Ref<'_>,
        from: i64,
        to: i64,
    ) -> Result<Vec<VersionedRecord<V>>> {
        let found = self.untyped().get_versions(&key_of::<K>(key)?, from, to)?;
        found.into_iter().map(version).collect()
    }

    /// Returns the version of `key` that was valid at `time`, if any.
    pub fn get_as_of(&mut self, key: K::Ref<'_>, time: i64) -> Result<Option<VersionedRecord<V>>> {
        self.untyped().get_as_of(&key_of::<K>(key)?, time)?.map(version).transpose()
    }
}

impl<K: Data, V: Data> WindowStore<'_, K, V> {
    /// Sets the value for `key` in the window that starts at `window_start`.
    pub fn put(&mut self, key: K::Ref<'_>, value: V, window_start: i64) -> Result<()> {
        let key = key_of::<K>(key)?;
        let value = value.into_value();
        let timestamp = now(&self.context);
        self.untyped().put(&key, value.as_ref(), timestamp, window_start)
    }

    /// Returns the value for `key` in the window that starts at `window_start`, if any.
    pub fn fetch(&mut self, key: K::Ref<'_>, window_start: i64) -> Result<Option<V>> {
        self.untyped().fetch(&key_of::<K>(key)?, window_start)?.map(value_of).transpose()
    }

    /// Returns the windows for `key` that start in `from..=to`, ordered by start time.
    pub fn fetch_range(&mut self, key: K::Ref<'_>, from: i64, to: i64) -> Result<Vec<(i64, V)>> {
        let found = self.untyped().fetch_range(&key_of::<K>(key)?, from, to)?;
        found.into_iter().map(|(start, row)| Ok((start, value_of(row)?))).collect()
    }

    /// Like `fetch_range`, with the latest window first.
    pub fn backward_fetch_range(
        &mut self,
        key: K::Ref<'_>,
        from: i64,
        to: i64,
    ) -> Result<Vec<(i64, V)>> {
        self.fetch_range(key, from, to).map(|mut windows| {
            windows.reverse();
            windows
        })
    }

    /// Returns the windows that start in `from..=to`, for all keys.
    pub fn fetch_all(&mut self, from: i64, to: i64) -> Result<Vec<(Windowed<K>, V)>> {
        let found = self.untyped().fetch_all(from, to)?;
        found.into_iter().map(|(key, row)| pair((Value::new(key), row))).collect()
    }

    /// Returns all windows.
    pub fn all(&mut self) -> Result<Vec<(Windowed<K>, V)>> {
        self.fetch_all(0, i64::MAX)
    }
}

impl<K: Data, V: Data> SessionStore<'_, K, V> {
    /// Sets the aggregate for a session.
    pub fn put(&mut self, key: K::Ref<'_>, window: Window, aggregate: V) -> Result<()> {
        self.untyped().put(&key_of::<K>(key)?, window, aggregate.into_value().as_ref())
    }

    /// Deletes a session.
    pub fn remove(&mut self, key: K::Ref<'_>, window: Window) -> Result<()> {
        self.untyped().remove(&key_of::<K>(key)?, window)
    }

    /// Returns the aggregate for a session, or `None` if there is no such session.
    pub fn fetch_session(&mut self, key: K::Ref<'_>, window: Window) -> Result<Option<V>> {
        let found = self.untyped().fetch_session(&key_of::<K>(key)?, window)?;
        found.map(|value| V::from_value(Some(value))).transpose()
    }

    /// Returns the sessions for `key` that end at or after `earliest_end` and start at or before
    /// `latest_start`.
    pub fn find_sessions(
        &mut self,
        key: K::Ref<'_>,
        earliest_end: i64,
        latest_start: i64,
    ) -> Result<Vec<(Windowed<K>, V)>> {
        let found = self.untyped().find_sessions(&key_of::<K>(key)?, earliest_end, latest_start)?;
        found.into_iter().map(session).collect()
    }

    /// Returns all sessions for `key`.
    pub fn fetch(&mut self, key: K::Ref<'_>) -> Result<Vec<(Windowed<K>, V)>> {
        self.find_sessions(key, 0, i64::MAX)
    }

    /// Returns all sessions.
    pub fn all(&mut self) -> Result<Vec<(Windowed<K>, V)>> {
        self.untyped().all()?.into_iter().map(session).collect()
    }
}

fn session<K: Data, V: Data>(
    (key, value): (crate::windows::WindowedKey, Value),
) -> Result<(Windowed<K>, V)> {
    pair((Value::new(key), Row { value, timestamp: None }))
}

/// Store builders whose serdes are derived from the key and value types.
impl Stores {
    /// Returns a builder for a [`KeyValueStore`], [`VersionedKeyValueStore`], [`WindowStore`] or
    /// [`SessionStore`], depending on the supplier.
    pub fn builder_of<K: Data, V: Data>(supplier: StoreSupplier) -> StoreBuilder {
        Self::store_builder(supplier, Some(K::serde()), Some(V::serde()))
    }

    /// Returns a builder for a store that keeps a timestamp with each value.
    pub fn timestamped_builder_of<K: Data, V: Data>(supplier: StoreSupplier) -> StoreBuilder {
        Self::timestamped_store_builder(supplier, Some(K::serde()), Some(V::serde()))
    }
}
