//! Declarations of stores: their shapes, serdes and options.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::layout::Layout;
use crate::error::{Error, Result};
use crate::serde::{SerdeChoice, SerdeRef};

const SMALLEST_SEGMENT: i64 = 60_000;

/// Kind of a store, with what makes it up.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Shape {
    /// Rows by key; at most `capacity` of them, if it is given.
    KeyValue { capacity: Option<usize>, in_memory: bool },
    /// Versions of rows by time.
    Versioned { retention: i64 },
    /// Values by key and the start of their window.
    Window { retention: i64, size: i64, duplicates: bool, layout: Layout },
    /// Aggregates by key, start and end of their session.
    Session { retention: i64, layout: Layout },
    /// Updates that wait for their time to leave.
    Suppress,
    /// Records of a stream that wait for a table to catch up.
    Held { grace: i64 },
    /// Records of an outer join that have found no partner yet.
    Outer,
}

impl Shape {
    /// Word for stores that are read in the same way.
    pub fn kind(self) -> &'static str {
        match self {
            Self::Versioned { .. } => "versioned",
            Self::Window { .. } => "window",
            Self::Session { .. } => "session",
            _ => "key-value",
        }
    }

    /// True if a cluster's tasks keep the rows on disk.
    pub fn is_on_disk(self) -> bool {
        match self {
            Self::KeyValue { in_memory, .. } => !in_memory,
            Self::Window { layout, .. } | Self::Session { layout, .. } => layout != Layout::Memory,
            Self::Versioned { .. } | Self::Outer => true,
            Self::Suppress | Self::Held { .. } => false,
        }
    }
}

/// A kind of store with a name, without serdes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreSupplier {
    pub(crate) name: String,
    pub(crate) shape: Shape,
    /// True for stores on disk that keep plain values: a table's timestamps are lost in them, as in Kafka.
    pub(crate) is_plain: bool,
}

impl StoreSupplier {
    pub(crate) fn new(name: impl Into<String>, shape: Shape) -> Self {
        Self { name: name.into(), shape, is_plain: false }
    }

    fn plain(self) -> Self {
        Self { is_plain: true, ..self }
    }
}

/// Makes suppliers and builders of stores, as Kafka's class of this name does.
pub struct Stores;

impl Stores {
    /// Rows by key, on disk once the application runs against a cluster. The store keeps no timestamps: those of a table
    /// in it are -1 when they are read from disk.
    pub fn persistent_key_value_store(name: impl Into<String>) -> StoreSupplier {
        Self::persistent_timestamped_key_value_store(name).plain()
    }

    /// Rows by key with their timestamps, on disk once the application runs against a cluster.
    pub fn persistent_timestamped_key_value_store(name: impl Into<String>) -> StoreSupplier {
        StoreSupplier::new(name, Shape::KeyValue { capacity: None, in_memory: false })
    }

    /// Rows by key, in memory.
    pub fn in_memory_key_value_store(name: impl Into<String>) -> StoreSupplier {
        StoreSupplier::new(name, Shape::KeyValue { capacity: None, in_memory: true })
    }

    /// The rows that were used last, in memory.
    pub fn lru_map(name: impl Into<String>, capacity: usize) -> StoreSupplier {
        StoreSupplier::new(name, Shape::KeyValue { capacity: Some(capacity), in_memory: true })
    }

    /// Rows with their versions of the last `retention` milliseconds.
    pub fn persistent_versioned_key_value_store(
        name: impl Into<String>,
        retention: i64,
    ) -> Result<StoreSupplier> {
        not_negative(retention, "historyRetention")?;
        Ok(StoreSupplier::new(name, Shape::Versioned { retention }))
    }

    /// The same with the length of the segments into which Kafka divides the history. Here it has no effect.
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

    /// Values by window, on disk once the application runs against a cluster. The store keeps no timestamps: those of a
    /// table in it are -1 when they are read from disk.
    pub fn persistent_window_store(
        name: impl Into<String>,
        retention: i64,
        size: i64,
        duplicates: bool,
    ) -> Result<StoreSupplier> {
        Self::persistent_timestamped_window_store(name, retention, size, duplicates)
            .map(StoreSupplier::plain)
    }

    /// Values by window with their timestamps, on disk once the application runs against a cluster.
    pub fn persistent_timestamped_window_store(
        name: impl Into<String>,
        retention: i64,
        size: i64,
        duplicates: bool,
    ) -> Result<StoreSupplier> {
        let layout = Layout::KeyFirst { segment: segment_of(retention) };
        Self::window_store(name.into(), retention, size, duplicates, layout)
    }

    /// Values by window, in memory.
    pub fn in_memory_window_store(
        name: impl Into<String>,
        retention: i64,
        size: i64,
        duplicates: bool,
    ) -> Result<StoreSupplier> {
        Self::window_store(name.into(), retention, size, duplicates, Layout::Memory)
    }

    pub(crate) fn window_store(
        name: String,
        retention: i64,
        size: i64,
        duplicates: bool,
        layout: Layout,
    ) -> Result<StoreSupplier> {
        not_negative(retention, "retentionPeriod")?;
        not_negative(size, "windowSize")?;
        if size > retention {
            return Err(Error::argument(format!(
                "The retention period of the window store {name} must be no smaller than its window size. \
                 Got size=[{size}], retention=[{retention}]"
            )));
        }
        Ok(StoreSupplier::new(name, Shape::Window { retention, size, duplicates, layout }))
    }

    /// Sessions, on disk once the application runs against a cluster.
    pub fn persistent_session_store(
        name: impl Into<String>,
        retention: i64,
    ) -> Result<StoreSupplier> {
        let layout = Layout::KeyFirst { segment: segment_of(retention) };
        Self::session_store(name.into(), retention, layout)
    }

    /// Sessions, in memory.
    pub fn in_memory_session_store(
        name: impl Into<String>,
        retention: i64,
    ) -> Result<StoreSupplier> {
        Self::session_store(name.into(), retention, Layout::Memory)
    }

    pub(crate) fn session_store(
        name: String,
        retention: i64,
        layout: Layout,
    ) -> Result<StoreSupplier> {
        not_negative(retention, "retentionPeriod")?;
        Ok(StoreSupplier::new(name, Shape::Session { retention, layout }))
    }

    /// Builder of a store whose rows are plain values.
    pub fn store_builder(
        supplier: StoreSupplier,
        key: Option<SerdeRef>,
        value: Option<SerdeRef>,
    ) -> StoreBuilder {
        StoreBuilder(StoreSpec::new(supplier, key, value))
    }

    /// Builder of a store whose rows have a timestamp.
    pub fn timestamped_store_builder(
        supplier: StoreSupplier,
        key: Option<SerdeRef>,
        value: Option<SerdeRef>,
    ) -> StoreBuilder {
        let is_timestamped =
            !matches!(supplier.shape, Shape::Versioned { .. } | Shape::Session { .. });
        StoreBuilder(StoreSpec { is_timestamped, ..StoreSpec::new(supplier, key, value) })
    }
}

/// A declared store: it can be added to a topology.
#[derive(Clone)]
pub struct StoreBuilder(pub(crate) StoreSpec);

impl StoreBuilder {
    /// Puts a cache before the store.
    #[must_use]
    pub fn with_caching_enabled(mut self) -> Self {
        self.0.is_cached = true;
        self
    }

    /// Takes the cache away again.
    #[must_use]
    pub fn with_caching_disabled(mut self) -> Self {
        self.0.is_cached = false;
        self
    }

    /// Writes a changelog, as by default, whose topic is created with this configuration.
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

    /// Writes no changelog: the store is lost with the task.
    #[must_use]
    pub fn with_logging_disabled(mut self) -> Self {
        self.0.is_logged = false;
        self
    }

    /// Name of the store.
    pub fn name(&self) -> &str {
        &self.0.name
    }
}

/// All that is known of a store before it is made.
#[derive(Clone)]
pub(crate) struct StoreSpec {
    pub name: String,
    pub shape: Shape,
    pub key: SerdeChoice,
    pub value: SerdeChoice,
    pub is_timestamped: bool,
    /// True if rows lose their timestamps behind the cache.
    pub forgets_times: bool,
    pub is_cached: bool,
    pub is_logged: bool,
    /// Configuration of the changelog's topic that goes over that of the settings.
    pub changelog_configs: BTreeMap<String, String>,
    /// True if the changelog is created with `cleanup.policy=delete`: no key of the store comes twice.
    pub is_uncompacted: bool,
    /// Tells a store that is declared twice from one that is added twice.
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
            forgets_times: supplier.is_plain,
            is_cached: false,
            is_logged: true,
            changelog_configs: BTreeMap::new(),
            is_uncompacted: matches!(supplier.shape, Shape::Window { duplicates: true, .. }),
            identity: Arc::default(),
        }
    }
}

/// Length of a segment of a store that keeps windows for `retention` milliseconds.
pub(crate) fn segment_of(retention: i64) -> i64 {
    (retention / 2).max(SMALLEST_SEGMENT)
}

fn not_negative(milliseconds: i64, what: &str) -> Result<()> {
    if milliseconds < 0 {
        return Err(Error::argument(format!("{what} cannot be negative")));
    }
    Ok(())
}
