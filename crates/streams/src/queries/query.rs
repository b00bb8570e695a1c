//! Query types. Each query runs against one store partition at a time.

use std::marker::PhantomData;

use ottla_streams_core::task::ProcessorContext;
use ottla_streams_core::value::Value;
use ottla_streams_core::{
    Data, KeyValueStore, Result, SessionStore, StateStore, ValueAndTimestamp as Stamped,
    VersionedKeyValueStore, VersionedRecord, WindowStore, Windowed,
};

/// A query against a state store, like Kafka's interface of the same name.
pub trait Query {
    /// The result for one partition.
    type Answer;

    /// Runs the query. Fails with a `ClassCast` error if the store is of the wrong kind.
    #[doc(hidden)]
    fn ask(&self, context: ProcessorContext<'_>, store: &str) -> Result<Self::Answer>;
}

/// Looks up the value for a key.
#[derive(Clone, Debug)]
pub struct KeyQuery<K, V> {
    key: Key<K>,
    skips_cache: bool,
    value: PhantomData<fn() -> V>,
}

/// Looks up the value and timestamp for a key.
#[derive(Clone, Debug)]
pub struct TimestampedKeyQuery<K, V>(KeyQuery<K, V>);

/// A typed key converted to the untyped form that stores use.
#[derive(Clone, Debug)]
struct Key<K>(Option<Value>, PhantomData<fn() -> K>);

impl<K: Data> Key<K> {
    fn new(key: impl Into<K>) -> Self {
        Self(key.into().into_value(), PhantomData)
    }

    fn view(&self) -> Result<K::Ref<'_>> {
        K::view(self.0.as_ref())
    }
}

impl<K: Data, V: Data> KeyQuery<K, V> {
    /// Creates a query for `key`.
    pub fn with_key(key: impl Into<K>) -> Self {
        Self { key: Key::new(key), skips_cache: false, value: PhantomData }
    }

    /// Bypasses the store's cache.
    #[must_use]
    pub fn skip_cache(self) -> Self {
        Self { skips_cache: true, ..self }
    }

    fn row(&self, context: ProcessorContext<'_>, store: &str) -> Result<Option<Stamped<V>>> {
        let mut store = KeyValueStore::<K, V>::open(context, store)?;
        if self.skips_cache {
            store.get_uncached(self.key.view()?)
        } else {
            store.get_with_timestamp(self.key.view()?)
        }
    }
}

impl<K: Data, V: Data> TimestampedKeyQuery<K, V> {
    /// Creates a query for `key`.
    pub fn with_key(key: impl Into<K>) -> Self {
        Self(KeyQuery::with_key(key))
    }

    /// Bypasses the store's cache.
    #[must_use]
    pub fn skip_cache(self) -> Self {
        Self(self.0.skip_cache())
    }
}

impl<K: Data, V: Data> Query for KeyQuery<K, V> {
    type Answer = Option<V>;

    fn ask(&self, context: ProcessorContext<'_>, store: &str) -> Result<Option<V>> {
        Ok(self.row(context, store)?.map(|row| row.value))
    }
}

impl<K: Data, V: Data> Query for TimestampedKeyQuery<K, V> {
    type Answer = Option<Stamped<V>>;

    fn ask(&self, context: ProcessorContext<'_>, store: &str) -> Result<Self::Answer> {
        self.0.row(context, store)
    }
}

/// Scans an inclusive key range, ordered by serialized key.
#[derive(Clone, Debug)]
pub struct RangeQuery<K, V> {
    from: Option<Key<K>>,
    to: Option<Key<K>>,
    is_descending: bool,
    value: PhantomData<fn() -> V>,
}

/// Scans an inclusive key range and includes the timestamps.
#[derive(Clone, Debug)]
pub struct TimestampedRangeQuery<K, V>(RangeQuery<K, V>);

impl<K: Data, V: Data> RangeQuery<K, V> {
    /// Queries the keys between `from` and `to`, inclusive. `None` means unbounded.
    pub fn with_range(from: Option<K>, to: Option<K>) -> Self {
        let from = from.map(Key::new);
        let to = to.map(Key::new);
        Self { from, to, is_descending: false, value: PhantomData }
    }

    /// Queries the keys greater than or equal to `from`.
    pub fn with_lower_bound(from: impl Into<K>) -> Self {
        Self::with_range(Some(from.into()), None)
    }

    /// Queries the keys less than or equal to `to`.
    pub fn with_upper_bound(to: impl Into<K>) -> Self {
        Self::with_range(None, Some(to.into()))
    }

    /// Queries all keys.
    pub fn with_no_bounds() -> Self {
        Self::with_range(None, None)
    }

    /// Orders the results by descending key.
    #[must_use]
    pub fn with_descending_keys(self) -> Self {
        Self { is_descending: true, ..self }
    }

    /// Includes timestamps in the results.
    pub fn with_timestamps(self) -> TimestampedRangeQuery<K, V> {
        TimestampedRangeQuery(self)
    }

    fn rows(&self, context: ProcessorContext<'_>, store: &str) -> Result<Vec<(K, Stamped<V>)>> {
        let mut store = KeyValueStore::<K, V>::open(context, store)?;
        let from = self.from.as_ref().map(Key::view).transpose()?;
        let to = self.to.as_ref().map(Key::view).transpose()?;
        let mut rows = store.range_with_timestamps(from, to)?;
        if self.is_descending {
            rows.reverse();
        }
        Ok(rows)
    }
}

impl<K: Data, V: Data> Query for RangeQuery<K, V> {
    type Answer = Vec<(K, V)>;

    fn ask(&self, context: ProcessorContext<'_>, store: &str) -> Result<Self::Answer> {
        let rows = self.rows(context, store)?.into_iter();
        Ok(rows.map(|(key, row)| (key, row.value)).collect())
    }
}

impl<K: Data, V: Data> Query for TimestampedRangeQuery<K, V> {
    type Answer = Vec<(K, Stamped<V>)>;

    fn ask(&self, context: ProcessorContext<'_>, store: &str) -> Result<Self::Answer> {
        self.0.rows(context, store)
    }
}

/// Fetches a key's windows from a window store.
#[derive(Clone, Debug)]
pub struct WindowKeyQuery<K, V> {
    key: Key<K>,
    starts: (i64, i64),
    value: PhantomData<fn() -> V>,
}

impl<K: Data, V: Data> WindowKeyQuery<K, V> {
    /// Queries the windows for `key` that start in `from..=to`, in milliseconds since the Unix
    /// epoch.
    pub fn with_key_and_window_start_range(key: impl Into<K>, from: i64, to: i64) -> Self {
        Self { key: Key::new(key), starts: (from, to), value: PhantomData }
    }
}

impl<K: Data, V: Data> Query for WindowKeyQuery<K, V> {
    type Answer = Vec<(i64, V)>;

    fn ask(&self, context: ProcessorContext<'_>, store: &str) -> Result<Self::Answer> {
        let (from, to) = self.starts;
        WindowStore::<K, V>::open(context, store)?.fetch_range(self.key.view()?, from, to)
    }
}

/// Fetches the windows for all keys from a window store, or the sessions for a single key from a
/// session store.
#[derive(Clone, Debug)]
pub struct WindowRangeQuery<K, V> {
    selection: Windows<K>,
    value: PhantomData<fn() -> V>,
}

#[derive(Clone, Debug)]
enum Windows<K> {
    Within(i64, i64),
    Sessions(Key<K>),
}

impl<K: Data, V: Data> WindowRangeQuery<K, V> {
    /// Queries the windows that start in `from..=to`, in milliseconds since the Unix epoch.
    pub fn with_window_start_range(from: i64, to: i64) -> Self {
        Self { selection: Windows::Within(from, to), value: PhantomData }
    }

    /// Queries the sessions for `key`.
    pub fn with_key(key: impl Into<K>) -> Self {
        Self { selection: Windows::Sessions(Key::new(key)), value: PhantomData }
    }
}

impl<K: Data, V: Data> Query for WindowRangeQuery<K, V> {
    type Answer = Vec<(Windowed<K>, V)>;

    fn ask(&self, context: ProcessorContext<'_>, store: &str) -> Result<Self::Answer> {
        match &self.selection {
            Windows::Within(from, to) => {
                WindowStore::<K, V>::open(context, store)?.fetch_all(*from, *to)
            }
            Windows::Sessions(key) => {
                SessionStore::<K, V>::open(context, store)?.fetch(key.view()?)
            }
        }
    }
}

/// Looks up one version of a key in a versioned store: the latest, or the version valid at a given
/// time.
#[derive(Clone, Debug)]
pub struct VersionedKeyQuery<K, V> {
    key: Key<K>,
    time: Option<i64>,
    value: PhantomData<fn() -> V>,
}

impl<K: Data, V: Data> VersionedKeyQuery<K, V> {
    /// Queries the latest version of `key`.
    pub fn with_key(key: impl Into<K>) -> Self {
        Self { key: Key::new(key), time: None, value: PhantomData }
    }

    /// Queries the version that was valid at `time`, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn as_of(self, time: i64) -> Self {
        Self { time: Some(time), ..self }
    }
}

impl<K: Data, V: Data> Query for VersionedKeyQuery<K, V> {
    type Answer = Option<VersionedRecord<V>>;

    fn ask(&self, context: ProcessorContext<'_>, store: &str) -> Result<Self::Answer> {
        let mut store = VersionedKeyValueStore::<K, V>::open(context, store)?;
        match self.time {
            Some(time) => store.get_as_of(self.key.view()?, time),
            None => store.get(self.key.view()?),
        }
    }
}

/// Fetches the versions of a key from a versioned store, newest first.
#[derive(Clone, Debug)]
pub struct MultiVersionedKeyQuery<K, V> {
    key: Key<K>,
    times: (i64, i64),
    is_ascending: bool,
    value: PhantomData<fn() -> V>,
}

impl<K: Data, V: Data> MultiVersionedKeyQuery<K, V> {
    /// Queries all versions of `key`.
    pub fn with_key(key: impl Into<K>) -> Self {
        Self { key: Key::new(key), times: (0, i64::MAX), is_ascending: false, value: PhantomData }
    }

    /// Limits the query to versions valid at or after `from`, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn from_time(self, from: i64) -> Self {
        Self { times: (from, self.times.1), ..self }
    }

    /// Limits the query to versions valid at or before `to`, in milliseconds since the Unix epoch.
    #[must_use]
    pub fn to_time(self, to: i64) -> Self {
        Self { times: (self.times.0, to), ..self }
    }

    /// Orders the results oldest first.
    #[must_use]
    pub fn with_ascending_timestamps(self) -> Self {
        Self { is_ascending: true, ..self }
    }
}

impl<K: Data, V: Data> Query for MultiVersionedKeyQuery<K, V> {
    type Answer = Vec<VersionedRecord<V>>;

    fn ask(&self, context: ProcessorContext<'_>, store: &str) -> Result<Self::Answer> {
        let mut store = VersionedKeyValueStore::<K, V>::open(context, store)?;
        let (from, to) = self.times;
        let mut versions = store.get_versions(self.key.view()?, from, to)?;
        if self.is_ascending {
            versions.reverse();
        }
        Ok(versions)
    }
}
