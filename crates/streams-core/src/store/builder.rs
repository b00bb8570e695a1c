//! Store suppliers and builders, which declare a store's kind, serdes and options.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::layout::KeyLayout;
use crate::error::{Error, Result};
use crate::serde::{SerdeChoice, SerdeRef};

const SEGMENT_INTERVAL_MIN: i64 = 60_000;

/// A store's kind and parameters.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StoreShape {
    /// A key-value store. With a `capacity`, it is an LRU map.
    KeyValue { capacity: Option<usize>, in_memory: bool },
    /// A versioned key-value store.
    Versioned { retention: i64 },
    /// Values indexed by key and window start.
    Window { retention: i64, size: i64, duplicates: bool, layout: KeyLayout },
    /// Aggregates indexed by key, session start and session end.
    Session { retention: i64, layout: KeyLayout },
    /// A suppression buffer.
    Suppress,
    /// The grace period buffer for a stream-table join.
    JoinBuffer { grace: i64 },
    /// The unmatched records in a left or outer stream-stream join.
    Outer,
}

impl StoreShape {
    /// Returns the name of the query interface that the store supports.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Versioned { .. } => "versioned",
            Self::Window { .. } => "window",
            Self::Session { .. } => "session",
            _ => "key-value",
        }
    }

    /// Returns true if the store is persistent when the application runs against a cluster.
    pub fn is_on_disk(self) -> bool {
        match self {
            Self::KeyValue { in_memory, .. } => !in_memory,
            Self::Window { layout, .. } | Self::Session { layout, .. } => {
                layout != KeyLayout::Memory
            }
            Self::Versioned { .. } | Self::Outer => true,
            Self::Suppress | Self::JoinBuffer { .. } => false,
        }
    }
}

/// The name and kind of a store, without serdes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreSupplier {
    pub(crate) name: String,
    pub(crate) shape: StoreShape,
    /// True for persistent stores without timestamps. As in Kafka Streams, they discard a table's
    /// timestamps.
    pub(crate) is_plain: bool,
}

impl StoreSupplier {
    pub(crate) fn new(name: impl Into<String>, shape: StoreShape) -> Self {
        Self { name: name.into(), shape, is_plain: false }
    }

    fn plain(self) -> Self {
        Self { is_plain: true, ..self }
    }
}

/// Creates store suppliers and builders, like Kafka's class of the same name.
///
/// Durations are in milliseconds and must not be negative. Persistent stores only use the disk when
/// the application runs against a cluster.
pub struct Stores;

impl Stores {
    /// Creates a persistent key-value store without timestamps. A table's rows are read back from
    /// it with timestamp -1.
    pub fn persistent_key_value_store(name: impl Into<String>) -> StoreSupplier {
        Self::persistent_timestamped_key_value_store(name).plain()
    }

    /// Creates a persistent key-value store with timestamps.
    pub fn persistent_timestamped_key_value_store(name: impl Into<String>) -> StoreSupplier {
        StoreSupplier::new(name, StoreShape::KeyValue { capacity: None, in_memory: false })
    }

    /// Creates an in-memory key-value store.
    pub fn in_memory_key_value_store(name: impl Into<String>) -> StoreSupplier {
        StoreSupplier::new(name, StoreShape::KeyValue { capacity: None, in_memory: true })
    }

    /// Creates an in-memory store that keeps the `capacity` most recently used rows.
    pub fn lru_map(name: impl Into<String>, capacity: usize) -> StoreSupplier {
        StoreSupplier::new(name, StoreShape::KeyValue { capacity: Some(capacity), in_memory: true })
    }

    /// Creates a persistent store that keeps old versions for `retention` milliseconds.
    pub fn persistent_versioned_key_value_store(
        name: impl Into<String>,
        retention: i64,
    ) -> Result<StoreSupplier> {
        check_non_negative(retention, "historyRetention")?;
        Ok(StoreSupplier::new(name, StoreShape::Versioned { retention }))
    }

    /// Like `persistent_versioned_key_value_store`, with Kafka's segment interval. `segment` must
    /// be positive but has no effect.
    pub fn persistent_versioned_key_value_store_with_segments(
        name: impl Into<String>,
        retention: i64,
        segment: i64,
    ) -> Result<StoreSupplier> {
        if segment < 1 {
            return Err(Error::argument("segmentInterval cannot be zero or negative"));
        }
        Self::persistent_versioned_key_value_store(name, retention)
    }

    /// Creates a persistent window store without timestamps. A table's rows are read back from it
    /// with timestamp -1. Fails if `size` exceeds `retention`.
    pub fn persistent_window_store(
        name: impl Into<String>,
        retention: i64,
        size: i64,
        duplicates: bool,
    ) -> Result<StoreSupplier> {
        Self::persistent_timestamped_window_store(name, retention, size, duplicates)
            .map(StoreSupplier::plain)
    }

    /// Creates a persistent window store with timestamps. Fails if `size` exceeds `retention`.
    pub fn persistent_timestamped_window_store(
        name: impl Into<String>,
        retention: i64,
        size: i64,
        duplicates: bool,
    ) -> Result<StoreSupplier> {
        let layout = KeyLayout::KeyFirst { segment: segment_interval(retention) };
        Self::window_store(name.into(), retention, size, duplicates, layout)
    }

    /// Creates an in-memory window store. Fails if `size` exceeds `retention`.
    pub fn in_memory_window_store(
        name: impl Into<String>,
        retention: i64,
        size: i64,
        duplicates: bool,
    ) -> Result<StoreSupplier> {
        Self::window_store(name.into(), retention, size, duplicates, KeyLayout::Memory)
    }

    pub(crate) fn window_store(
        name: String,
        retention: i64,
        size: i64,
        duplicates: bool,
        layout: KeyLayout,
    ) -> Result<StoreSupplier> {
        check_non_negative(retention, "retentionPeriod")?;
        check_non_negative(size, "windowSize")?;
        if size > retention {
            return Err(Error::argument(format!(
                "The retention period of the window store {name} must be no smaller than its window size. \
                 Got size=[{size}], retention=[{retention}]"
            )));
        }
        Ok(StoreSupplier::new(name, StoreShape::Window { retention, size, duplicates, layout }))
    }

    /// Creates a persistent session store.
    pub fn persistent_session_store(
        name: impl Into<String>,
        retention: i64,
    ) -> Result<StoreSupplier> {
        let layout = KeyLayout::KeyFirst { segment: segment_interval(retention) };
        Self::session_store(name.into(), retention, layout)
    }

    /// Creates an in-memory session store.
    pub fn in_memory_session_store(
        name: impl Into<String>,
        retention: i64,
    ) -> Result<StoreSupplier> {
        Self::session_store(name.into(), retention, KeyLayout::Memory)
    }

    pub(crate) fn session_store(
        name: String,
        retention: i64,
        layout: KeyLayout,
    ) -> Result<StoreSupplier> {
        check_non_negative(retention, "retentionPeriod")?;
        Ok(StoreSupplier::new(name, StoreShape::Session { retention, layout }))
    }

    /// Returns a builder for a store of plain values. A `None` serde uses the configured default.
    pub fn store_builder(
        supplier: StoreSupplier,
        key: Option<SerdeRef>,
        value: Option<SerdeRef>,
    ) -> StoreBuilder {
        StoreBuilder(StoreSpec::new(supplier, key, value))
    }

    /// Returns a builder for a store of timestamped values. A `None` serde uses the configured
    /// default.
    pub fn timestamped_store_builder(
        supplier: StoreSupplier,
        key: Option<SerdeRef>,
        value: Option<SerdeRef>,
    ) -> StoreBuilder {
        let is_timestamped =
            !matches!(supplier.shape, StoreShape::Versioned { .. } | StoreShape::Session { .. });
        StoreBuilder(StoreSpec { is_timestamped, ..StoreSpec::new(supplier, key, value) })
    }
}

/// A store definition that can be added to a topology.
#[derive(Clone)]
pub struct StoreBuilder(pub(crate) StoreSpec);

impl StoreBuilder {
    /// Enables the record cache.
    #[must_use]
    pub fn with_caching_enabled(mut self) -> Self {
        self.0.is_cached = true;
        self
    }

    /// Disables the record cache.
    #[must_use]
    pub fn with_caching_disabled(mut self) -> Self {
        self.0.is_cached = false;
        self
    }

    /// Enables the changelog (the default) and sets its topic configuration.
    #[must_use]
    pub fn with_logging_enabled<K: Into<String>, V: Into<String>>(
        mut self,
        configs: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        self.0.is_logged = true;
        let configs = configs.into_iter().map(|(key, value)| (key.into(), value.into()));
        self.0.changelog_configs = configs.collect();
        self.0.is_uncompacted = false;
        self
    }

    /// Disables the changelog, so the store cannot be restored if the task's local state is lost.
    #[must_use]
    pub fn with_logging_disabled(mut self) -> Self {
        self.0.is_logged = false;
        self
    }

    /// Returns the name of the store.
    pub fn name(&self) -> &str {
        &self.0.name
    }
}

/// The complete definition of a store.
#[derive(Clone)]
pub(crate) struct StoreSpec {
    pub name: String,
    pub shape: StoreShape,
    pub key: SerdeChoice,
    pub value: SerdeChoice,
    pub is_timestamped: bool,
    /// True if the underlying store discards timestamps.
    pub discards_timestamps: bool,
    pub is_cached: bool,
    pub is_logged: bool,
    /// Changelog topic configuration, which overrides the `topic.` settings.
    pub changelog_configs: BTreeMap<String, String>,
    /// True if the changelog uses `cleanup.policy=delete`, because its keys are unique.
    pub is_uncompacted: bool,
    /// Distinguishes two stores with the same name from one store that is added twice.
    pub identity: Arc<()>,
}

impl StoreSpec {
    pub fn new(supplier: StoreSupplier, key: Option<SerdeRef>, value: Option<SerdeRef>) -> Self {
        Self {
            name: supplier.name,
            shape: supplier.shape,
            key: SerdeChoice::key(key),
            value: SerdeChoice::value(value),
            is_timestamped: false,
            discards_timestamps: supplier.is_plain,
            is_cached: false,
            is_logged: true,
            changelog_configs: BTreeMap::new(),
            is_uncompacted: matches!(supplier.shape, StoreShape::Window { duplicates: true, .. }),
            identity: Arc::default(),
        }
    }
}

/// Returns the segment interval for a store that retains windows for `retention` milliseconds.
pub(crate) fn segment_interval(retention: i64) -> i64 {
    (retention / 2).max(SEGMENT_INTERVAL_MIN)
}

fn check_non_negative(milliseconds: i64, what: &str) -> Result<()> {
    if milliseconds < 0 {
        return Err(Error::argument(format!("{what} cannot be negative")));
    }
    Ok(())
}
