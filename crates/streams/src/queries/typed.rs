//! Typed read-only views of local stores, one for each kind of store.

use std::marker::PhantomData;

use ottla_streams_core::{
    Data, KeyValueStore, Result, SessionStore, StateStore, ValueAndTimestamp,
    VersionedKeyValueStore, VersionedRecord, WindowStore, Windowed,
};

use super::untyped::ReadOnlyStore;

/// A typed store view that [`KafkaStreams::get_store`](crate::KafkaStreams::get_store) can return.
pub trait QueryableStore: Sized {
    /// The kind of store, as returned by `ProcessorContext::store_kind`.
    #[doc(hidden)]
    const KIND: &'static str;

    /// Wraps an untyped store.
    #[doc(hidden)]
    fn of(store: ReadOnlyStore) -> Self;
}

macro_rules! queryable {
    ($($name:ident, $kind:literal, $doc:literal;)*) => {$(
        #[doc = $doc]
        ///
        /// Each call reads all of the store's local partitions, as [`ReadOnlyStore`] does.
        #[derive(Clone)]
        pub struct $name<K, V>(ReadOnlyStore, PhantomData<fn() -> (K, V)>);

        impl<K: Data, V: Data> QueryableStore for $name<K, V> {
            const KIND: &'static str = $kind;

            fn of(store: ReadOnlyStore) -> Self {
                Self(store, PhantomData)
            }
        }
    )*};
}

queryable! {
    ReadOnlyKeyValueStore, "key-value", "A read-only view of a key-value store.";
    ReadOnlyWindowStore, "window", "A read-only view of a window store. Times are in milliseconds since the Unix epoch.";
    ReadOnlySessionStore, "session", "A read-only view of a session store.";
    ReadOnlyVersionedStore, "versioned", "A read-only view of a versioned key-value store.";
}

/// Opens each partition's typed store and evaluates `$body` on it.
macro_rules! store {
    ($self:ident, $read:ident, $store:ident, |$opened:ident| $body:expr) => {
        $self.0.$read(|context, name| {
            let mut $opened = $store::<K, V>::open(context, name)?;
            $body
        })
    };
}

impl<K: Data, V: Data> ReadOnlyKeyValueStore<K, V> {
    /// Returns the value for `key`, or `None` if it is absent.
    pub fn get(&self, key: impl Into<K>) -> Result<Option<V>> {
        Ok(self.get_with_timestamp(key)?.map(|row| row.value))
    }

    /// Returns the value and timestamp for `key`, or `None` if it is absent.
    pub fn get_with_timestamp(&self, key: impl Into<K>) -> Result<Option<ValueAndTimestamp<V>>> {
        let key = key.into().into_value();
        store!(self, find_first, KeyValueStore, |store| store
            .get_with_timestamp(K::view(key.as_ref())?))
    }

    /// Returns the rows in an inclusive key range, ordered by serialized key within each partition.
    /// `None` means unbounded.
    pub fn range(&self, from: Option<K>, to: Option<K>) -> Result<Vec<(K, V)>> {
        let [from, to] = [from, to].map(|key| key.and_then(K::into_value));
        store!(self, collect_all, KeyValueStore, |store| {
            let view = |key| K::view(Some(key));
            store.range(from.as_ref().map(view).transpose()?, to.as_ref().map(view).transpose()?)
        })
    }

    /// Like `range`, in descending key order within each partition.
    pub fn reverse_range(&self, from: Option<K>, to: Option<K>) -> Result<Vec<(K, V)>> {
        self.range(from, to).map(reversed)
    }

    /// Returns all rows.
    pub fn all(&self) -> Result<Vec<(K, V)>> {
        self.range(None, None)
    }

    /// Returns all rows, in descending key order within each partition.
    pub fn reverse_all(&self) -> Result<Vec<(K, V)>> {
        self.all().map(reversed)
    }

    /// Returns the rows whose serialized key starts with `prefix`.
    pub fn prefix_scan(&self, prefix: impl AsRef<[u8]>) -> Result<Vec<(K, V)>> {
        let prefix = bytes::Bytes::copy_from_slice(prefix.as_ref());
        store!(self, collect_all, KeyValueStore, |store| store.prefix_scan(&prefix))
    }

    /// Returns the approximate number of rows.
    pub fn approximate_num_entries(&self) -> Result<usize> {
        self.0.approximate_num_entries()
    }
}

fn reversed<T>(mut rows: Vec<T>) -> Vec<T> {
    rows.reverse();
    rows
}

impl<K: Data, V: Data> ReadOnlyWindowStore<K, V> {
    /// Returns the value for `key` in the window that starts at `window_start`, if any.
    pub fn fetch(&self, key: impl Into<K>, window_start: i64) -> Result<Option<V>> {
        let key = key.into().into_value();
        store!(self, find_first, WindowStore, |store| store
            .fetch(K::view(key.as_ref())?, window_start))
    }

    /// Returns the windows for `key` that start in `from..=to`, ordered by start time.
    pub fn fetch_range(&self, key: impl Into<K>, from: i64, to: i64) -> Result<Vec<(i64, V)>> {
        let key = key.into().into_value();
        store!(self, collect_all, WindowStore, |store| store.fetch_range(
            K::view(key.as_ref())?,
            from,
            to
        ))
    }

    /// Like `fetch_range`, with the latest window first.
    pub fn backward_fetch_range(
        &self,
        key: impl Into<K>,
        from: i64,
        to: i64,
    ) -> Result<Vec<(i64, V)>> {
        self.fetch_range(key, from, to).map(reversed)
    }

    /// Returns the windows that start in `from..=to`, for all keys.
    pub fn fetch_all(&self, from: i64, to: i64) -> Result<Vec<(Windowed<K>, V)>> {
        store!(self, collect_all, WindowStore, |store| store.fetch_all(from, to))
    }

    /// Returns all windows.
    pub fn all(&self) -> Result<Vec<(Windowed<K>, V)>> {
        self.fetch_all(0, i64::MAX)
    }
}

impl<K: Data, V: Data> ReadOnlySessionStore<K, V> {
    /// Returns all sessions for `key`.
    pub fn fetch(&self, key: impl Into<K>) -> Result<Vec<(Windowed<K>, V)>> {
        self.find_sessions(key, 0, i64::MAX)
    }

    /// Returns the sessions for `key` that end at or after `earliest_end` and start at or before
    /// `latest_start`.
    pub fn find_sessions(
        &self,
        key: impl Into<K>,
        earliest_end: i64,
        latest_start: i64,
    ) -> Result<Vec<(Windowed<K>, V)>> {
        let key = key.into().into_value();
        store!(self, collect_all, SessionStore, |store| {
            store.find_sessions(K::view(key.as_ref())?, earliest_end, latest_start)
        })
    }
}

impl<K: Data, V: Data> ReadOnlyVersionedStore<K, V> {
    /// Returns the latest version of `key`, if any.
    pub fn get(&self, key: impl Into<K>) -> Result<Option<VersionedRecord<V>>> {
        let key = key.into().into_value();
        store!(self, find_first, VersionedKeyValueStore, |store| store.get(K::view(key.as_ref())?))
    }

    /// Returns the version of `key` that was valid at `time` (milliseconds since the Unix epoch),
    /// if any.
    pub fn get_as_of(&self, key: impl Into<K>, time: i64) -> Result<Option<VersionedRecord<V>>> {
        let key = key.into().into_value();
        store!(self, find_first, VersionedKeyValueStore, |store| {
            store.get_as_of(K::view(key.as_ref())?, time)
        })
    }
}
