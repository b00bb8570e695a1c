//! Options for DSL operations, named as in Kafka Streams. An omitted serde is inherited or
//! defaulted by Kafka's rules.

use std::collections::BTreeMap;

use crate::error::{Error, Result};
use crate::extractor::TimestampExtractorRef;
use crate::serde::SerdeRef;
use crate::store::StoreSupplier;
use crate::task::TopicNameExtractor;
use crate::windows::Milliseconds;

const NAME_LENGTH_MAX: usize = 249;

/// Where a source starts reading if there is no committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AutoOffsetReset {
    /// Start at the earliest offset.
    Earliest,
    /// Start at the end of the partition.
    Latest,
    /// Fail with an error.
    None,
}

/// The topics that a source reads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TopicSelection {
    /// Topics by name.
    Topics(Vec<String>),
    /// All topics that match a regular expression.
    Pattern(String),
}

impl From<&str> for TopicSelection {
    fn from(topic: &str) -> Self {
        Self::Topics(vec![topic.to_owned()])
    }
}

impl<const N: usize> From<[&str; N]> for TopicSelection {
    fn from(topics: [&str; N]) -> Self {
        Self::Topics(topics.map(str::to_owned).into())
    }
}

impl From<Vec<String>> for TopicSelection {
    fn from(topics: Vec<String>) -> Self {
        Self::Topics(topics)
    }
}

/// The topic that a sink writes to.
#[derive(Clone)]
pub enum TopicChoice {
    /// A fixed topic.
    Topic(String),
    /// A topic chosen for each record.
    Chosen(TopicNameExtractor),
}

impl From<&str> for TopicChoice {
    fn from(topic: &str) -> Self {
        Self::Topic(topic.to_owned())
    }
}

impl From<TopicNameExtractor> for TopicChoice {
    fn from(chosen: TopicNameExtractor) -> Self {
        Self::Chosen(chosen)
    }
}

/// Options for a source.
#[derive(Clone, Default)]
pub struct Consumed {
    /// Name of the source node.
    pub name: Option<String>,
    /// Key serde.
    pub key_serde: Option<SerdeRef>,
    /// Value serde.
    pub value_serde: Option<SerdeRef>,
    /// Extracts record timestamps. `None` uses `default.timestamp.extractor`.
    pub timestamp_extractor: Option<TimestampExtractorRef>,
    /// Where to start without a committed offset. `None` uses `auto.offset.reset`.
    pub offset_reset_policy: Option<AutoOffsetReset>,
}

/// Options for a sink.
#[derive(Clone, Default)]
pub struct Produced {
    /// Name of the sink node.
    pub name: Option<String>,
    /// Key serde.
    pub key_serde: Option<SerdeRef>,
    /// Value serde.
    pub value_serde: Option<SerdeRef>,
}

/// Options for a repartition topic.
#[derive(Clone, Default)]
pub struct Repartitioned {
    /// Base name of the repartition topic. `None` generates a name.
    pub name: Option<String>,
    /// Key serde.
    pub key_serde: Option<SerdeRef>,
    /// Value serde.
    pub value_serde: Option<SerdeRef>,
    /// Number of partitions. `None` uses the partition count of the input.
    pub number_of_partitions: Option<i32>,
}

/// Options for a grouping.
#[derive(Clone, Default)]
pub struct Grouped {
    /// Name for the repartition topic.
    pub name: Option<String>,
    /// Key serde.
    pub key_serde: Option<SerdeRef>,
    /// Value serde.
    pub value_serde: Option<SerdeRef>,
}

/// Options for a stream-table join.
#[derive(Clone, Default)]
pub struct Joined {
    /// Name of the join.
    pub name: Option<String>,
    /// Key serde.
    pub key_serde: Option<SerdeRef>,
    /// The stream's value serde.
    pub value_serde: Option<SerdeRef>,
    /// The table's value serde.
    pub other_value_serde: Option<SerdeRef>,
    /// How long records are buffered for the table to catch up, in milliseconds. Requires a
    /// versioned table. `None` joins immediately.
    pub grace_period: Option<i64>,
}

/// Options for a stream-stream join.
#[derive(Clone, Default)]
pub struct StreamJoined {
    /// Name of the join.
    pub name: Option<String>,
    /// Prefix for the names of the join's stores.
    pub store_name: Option<String>,
    /// Key serde.
    pub key_serde: Option<SerdeRef>,
    /// This stream's value serde.
    pub value_serde: Option<SerdeRef>,
    /// The other stream's value serde.
    pub other_value_serde: Option<SerdeRef>,
    /// The store for this stream.
    pub this_store_supplier: Option<StoreSupplier>,
    /// The store for the other stream.
    pub other_store_supplier: Option<StoreSupplier>,
    /// Disables the stores' changelogs.
    pub logging_disabled: bool,
    /// Topic configuration used to create the changelogs.
    pub changelog_configs: BTreeMap<String, String>,
}

macro_rules! named {
    ($($options:ident)*) => {$(
        impl $options {
            /// Creates options with only a name, like Kafka's `as`.
            pub fn named(name: impl Into<String>) -> Self {
                Self { name: Some(name.into()), ..Self::default() }
            }
        }
    )*};
}

named!(Consumed Produced Repartitioned Grouped Joined);

impl StreamJoined {
    /// Creates options with only a store name, like Kafka's `as`.
    pub fn named(store_name: impl Into<String>) -> Self {
        Self { store_name: Some(store_name.into()), ..Self::default() }
    }
}

/// Where a table's store is kept.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreType {
    /// In memory.
    InMemory,
    /// On disk.
    Persistent,
}

/// Options for the store that backs a table.
#[derive(Clone, Default)]
pub struct Materialized {
    /// Name of the store. Only named stores can be queried.
    pub store_name: Option<String>,
    /// Supplier that determines the store's kind and name.
    pub store_supplier: Option<StoreSupplier>,
    /// The store type to use if there is no supplier. `None` uses `default.dsl.store`.
    pub store_type: Option<StoreType>,
    /// Key serde.
    pub key_serde: Option<SerdeRef>,
    /// Value serde.
    pub value_serde: Option<SerdeRef>,
    /// Window retention in milliseconds. `None` uses the minimum that the windows require.
    pub retention: Option<i64>,
    /// Disables the record cache, so that every update is forwarded immediately.
    pub caching_disabled: bool,
    /// Disables the changelog.
    pub logging_disabled: bool,
    /// Topic configuration used to create the changelog, such as `min.insync.replicas`.
    pub changelog_configs: BTreeMap<String, String>,
}

impl Materialized {
    /// Enables the changelog (the default) and sets its topic configuration.
    #[must_use]
    pub fn with_logging_enabled<K: Into<String>, V: Into<String>>(
        self,
        configs: impl IntoIterator<Item = (K, V)>,
    ) -> Self {
        let configs = configs.into_iter().map(|(key, value)| (key.into(), value.into()));
        Self { logging_disabled: false, changelog_configs: configs.collect(), ..self }
    }

    /// Disables the changelog, so the store cannot be restored if the task's local state is lost.
    #[must_use]
    pub fn with_logging_disabled(self) -> Self {
        Self { logging_disabled: true, changelog_configs: BTreeMap::new(), ..self }
    }

    /// Creates options for a named store.
    pub fn named(store_name: impl Into<String>) -> Self {
        Self { store_name: Some(store_name.into()), ..Self::default() }
    }

    /// Returns the store name. The supplier's name takes precedence.
    pub(crate) fn name(&self) -> Option<&str> {
        self.store_supplier
            .as_ref()
            .map_or(self.store_name.as_deref(), |supplier| Some(&supplier.name))
    }
}

/// Size limits for the `suppress` buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BufferConfig {
    pub(crate) records: usize,
    pub(crate) bytes: usize,
    pub(crate) emits_early: bool,
}

impl BufferConfig {
    /// Creates a buffer with no size limit.
    pub fn unbounded() -> Self {
        Self { records: usize::MAX, bytes: usize::MAX, emits_early: false }
    }

    /// Limits the buffer to `records` keys. When it is full, the oldest updates are emitted early.
    pub fn max_records(records: usize) -> Self {
        Self { records, emits_early: true, ..Self::unbounded() }
    }

    /// Limits the buffer to `bytes` bytes. When it is full, the oldest updates are emitted early.
    pub fn max_bytes(bytes: usize) -> Self {
        Self { bytes, emits_early: true, ..Self::unbounded() }
    }

    /// Emits the oldest updates early when the buffer is full.
    #[must_use]
    pub fn emit_early_when_full(self) -> Self {
        Self { emits_early: true, ..self }
    }

    /// Shuts the application down when the buffer is full.
    #[must_use]
    pub fn shut_down_when_full(self) -> Self {
        Self { emits_early: false, ..self }
    }
}

/// Which table updates `suppress` holds back, and for how long.
#[derive(Clone, Debug)]
pub struct Suppressed {
    pub(crate) name: Option<String>,
    /// Time limit in milliseconds. `None` waits until the window closes.
    pub(crate) time: Option<i64>,
    pub(crate) buffer: BufferConfig,
}

impl Suppressed {
    /// Emits only the final result of each window, when it closes. Fails if `buffer` emits early.
    pub fn until_window_closes(buffer: BufferConfig) -> Result<Self> {
        if buffer.emits_early {
            return Err(Error::argument("the buffer must shut down when it is full"));
        }
        Ok(Self { name: None, time: None, buffer })
    }

    /// Emits at most one update per key in each period of `time`.
    pub fn until_time_limit(time: impl Milliseconds, buffer: BufferConfig) -> Self {
        Self { name: None, time: Some(time.milliseconds()), buffer }
    }

    /// Gives the node a name.
    #[must_use]
    pub fn with_name(mut self, name: impl Into<String>) -> Self {
        self.name = Some(name.into());
        self
    }
}

/// Rejects a name that is not valid in a topic name.
pub(crate) fn check_name(name: &str) -> Result<()> {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '_' | '-');
    let error = match name {
        "" => "it can't be empty".to_owned(),
        "." | ".." => "it cannot be \".\" or \"..\"".to_owned(),
        _ if name.len() > NAME_LENGTH_MAX => {
            format!("it can't be longer than {NAME_LENGTH_MAX} characters, name: {name}")
        }
        _ if !name.chars().all(is_allowed) => format!(
            "\"{name}\" contains a character other than ASCII alphanumerics, '.', '_' and '-'"
        ),
        _ => return Ok(()),
    };
    Err(Error::topology(format!("Name is illegal, {error}")))
}
