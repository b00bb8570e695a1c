//! Application configuration: Kafka's settings, and the implementations that class names resolve
//! to.

#[doc(hidden)]
pub mod keys;

use std::collections::BTreeMap;
use std::sync::Arc;

use self::keys::DSL_STORE_SUPPLIERS_CLASS;
use crate::assignor::TaskAssignorRef;
use crate::error::{Error, ErrorKind, Result};
use crate::extractor::{self, TimestampExtractorRef};
use crate::gate::{GateRef, Gates};
use crate::handlers::{self, ErrorHandlerRef, LateRecordListener};
use crate::serde::{self, RecordPart, SerdeChoice, SerdeRef};
use crate::wrapper::ProcessorWrapperRef;

/// The built-in values of `dsl.store.suppliers.class`.
const STORE_SUPPLIERS: [&str; 2] = [
    "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$InMemoryDslStoreSuppliers",
    "org.apache.kafka.streams.state.BuiltInDslStoreSuppliers$RocksDBDslStoreSuppliers",
];

/// Application settings under Kafka's names. A class name resolves to a built-in implementation or
/// to one registered here.
#[derive(Clone, Default)]
pub struct StreamsConfig {
    settings: BTreeMap<String, String>,
    serdes: BTreeMap<String, SerdeRef>,
    handlers: BTreeMap<String, ErrorHandlerRef>,
    extractors: BTreeMap<String, TimestampExtractorRef>,
    wrappers: BTreeMap<String, ProcessorWrapperRef>,
    assignors: BTreeMap<String, TaskAssignorRef>,
    gates: Option<Gates>,
    pub(crate) late_record_listener: Option<LateRecordListener>,
}

/// Values of `topology.optimization`.
const OPTIMIZATIONS: &str = "Acceptable values are: \"none\", \"all\" or a comma separated list of \
                             \"reuse.ktable.source.topics\", \"merge.repartition.topics\" and \
                             \"single.store.self.join\".";

/// The optimizations enabled by `topology.optimization`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Optimizations {
    pub reuse_source_topics: bool,
    pub merge_repartitions: bool,
    pub single_store_self_join: bool,
}

impl StreamsConfig {
    /// Creates a configuration from name-value pairs.
    pub fn new<K: Into<String>, V: Into<String>>(pairs: impl IntoIterator<Item = (K, V)>) -> Self {
        let settings = pairs.into_iter().map(|(key, value)| (key.into(), value.into())).collect();
        Self { settings, ..Self::default() }
    }

    /// Sets the value of a setting.
    pub fn set(&mut self, key: impl Into<String>, value: impl Into<String>) {
        self.settings.insert(key.into(), value.into());
    }

    /// Returns the names and values of all explicit settings.
    pub fn settings(&self) -> impl Iterator<Item = (&str, &str)> {
        self.settings.iter().map(|(key, value)| (key.as_str(), value.as_str()))
    }

    /// Returns the value of a setting, or `None` if it was not set.
    pub fn get(&self, key: &str) -> Option<&str> {
        self.settings.get(key).map(String::as_str)
    }

    /// Returns true if `key` is a Kafka Streams setting, as opposed to a client setting.
    pub fn is_known_key(key: &str) -> bool {
        keys::is_known(key)
    }

    /// Registers a custom serde under a class name that settings can refer to.
    pub fn register_serde(&mut self, class: impl Into<String>, serde: SerdeRef) {
        self.serdes.insert(class.into(), serde);
    }

    /// Registers a custom exception handler under a class name that settings can refer to.
    pub fn register_handler(&mut self, class: impl Into<String>, handler: ErrorHandlerRef) {
        self.handlers.insert(class.into(), handler);
    }

    /// Registers a custom timestamp extractor under a class name that settings can refer to.
    pub fn register_extractor(
        &mut self,
        class: impl Into<String>,
        extractor: TimestampExtractorRef,
    ) {
        self.extractors.insert(class.into(), extractor);
    }

    /// Registers a custom wrapper under a class name for `processor.wrapper.class`.
    pub fn register_processor_wrapper(
        &mut self,
        class: impl Into<String>,
        wrapper: ProcessorWrapperRef,
    ) {
        self.wrappers.insert(class.into(), wrapper);
    }

    /// Registers a custom assignor under a class name for `task.assignor.class`.
    pub fn register_task_assignor(&mut self, class: impl Into<String>, assignor: TaskAssignorRef) {
        self.assignors.insert(class.into(), assignor);
    }

    /// Installs gates that check records before tasks write them.
    pub fn guard_topics(&mut self, gates: Gates) {
        self.gates = Some(gates);
    }

    /// Sets the listener for records that are too late for an aggregation over time or session
    /// windows, or for a join of two streams.
    pub fn on_late_record(&mut self, listener: LateRecordListener) {
        self.late_record_listener = Some(listener);
    }

    /// Returns the gate for a topic, if gates are installed.
    pub(crate) fn gate(&self, topic: &str) -> Option<GateRef> {
        self.gates.as_ref().map(|gates| gates(topic))
    }

    /// Returns the custom assignor named by `task.assignor.class`, or `None` for a built-in
    /// assignor. Fails if the class is not registered.
    pub fn task_assignor(&self) -> Result<Option<TaskAssignorRef>> {
        let key = "task.assignor.class";
        let Some(class) = self.get(key).filter(|_| !self.is_sticky()) else { return Ok(None) };
        let found =
            self.assignors.get(class).cloned().ok_or_else(|| class_not_found(key, class))?;
        Ok(Some(found))
    }

    /// True if `task.assignor.class` names Kafka's `StickyTaskAssignor`.
    pub fn is_sticky(&self) -> bool {
        self.get("task.assignor.class").is_some_and(|class| class.ends_with(".StickyTaskAssignor"))
    }

    /// Validates the configuration. Fails on invalid values and unknown class names.
    pub fn check(&self) -> Result<()> {
        keys::check(self)?;
        self.handler("deserialization.exception.handler")?;
        self.handler("processing.exception.handler")?;
        self.handler("production.exception.handler")?;
        self.default_extractor()?;
        for part in [RecordPart::Key, RecordPart::Value] {
            if self.get(&format!("default.{}.serde", part.name())).is_some() {
                self.default_serde(part)?;
            }
        }
        let key = DSL_STORE_SUPPLIERS_CLASS;
        if let Some(class) = self.get(key).filter(|class| !STORE_SUPPLIERS.contains(class)) {
            return Err(class_not_found(key, class));
        }
        self.processor_wrapper()?;
        self.optimizations()?;
        Ok(())
    }

    /// Returns `application.id`, or `streams` if it is not set.
    pub fn application_id(&self) -> &str {
        self.get("application.id").unwrap_or("streams")
    }

    /// Returns true if `processing.guarantee` is `exactly_once_v2`.
    #[doc(hidden)]
    pub fn is_exactly_once(&self) -> bool {
        self.get("processing.guarantee").map(str::trim) == Some("exactly_once_v2")
    }

    pub(crate) fn dead_letter_topic(&self) -> Option<Arc<str>> {
        self.get("errors.dead.letter.queue.topic.name").map(Arc::from)
    }

    pub(crate) fn needs_explicit_names(&self) -> bool {
        self.is_true("ensure.explicit.internal.resource.naming")
    }

    /// Returns true if the processing exception handler also applies to global stores.
    pub(crate) fn handles_global_errors(&self) -> bool {
        self.is_true("processing.exception.handler.global.enabled")
    }

    fn is_true(&self, key: &str) -> bool {
        self.get(key).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
    }

    /// True if stores keep each row's headers.
    pub(crate) fn stores_headers(&self) -> bool {
        self.get("dsl.store.format").is_some_and(|format| format.eq_ignore_ascii_case("headers"))
    }

    /// Returns true if the default store type is in-memory.
    pub(crate) fn stores_in_memory(&self) -> bool {
        let suppliers = self.get(DSL_STORE_SUPPLIERS_CLASS).unwrap_or_default();
        suppliers.ends_with("InMemoryDslStoreSuppliers")
            || self.get("default.dsl.store") == Some("in_memory")
    }

    /// Returns the total cache size in bytes (`statestore.cache.max.bytes`).
    pub fn cache_size(&self) -> Result<i64> {
        match self.number("statestore.cache.max.bytes")? {
            Some(size) => Ok(size),
            None => self.number_or_default("cache.max.bytes.buffering"),
        }
    }

    /// Returns `max.task.idle.ms`.
    pub(crate) fn max_task_idle_ms(&self) -> Result<i64> {
        self.number_or_default("max.task.idle.ms")
    }

    /// Returns an integer setting, or `None` if it was not set. Fails if the value is not an
    /// integer.
    pub fn number(&self, key: &str) -> Result<Option<i64>> {
        let number = |text: &str| {
            let error = |_| keys::invalid(key, text, "Not a number of type LONG");
            text.trim().parse().map_err(error)
        };
        self.get(key).map(number).transpose()
    }

    /// Returns an integer setting, falling back to Kafka's default and then to 0.
    pub fn number_or_default(&self, key: &str) -> Result<i64> {
        let default = || keys::find(key)?.default?.parse().ok();
        Ok(self.number(key)?.or_else(default).unwrap_or_default())
    }

    pub(crate) fn optimizations(&self) -> Result<Optimizations> {
        let mut chosen = Optimizations::default();
        let text = self.get("topology.optimization").unwrap_or("none").trim();
        let words: Vec<_> = text.trim_end_matches(',').split(',').map(str::trim).collect();
        let is_exclusive = |word: &str| word == "none" || word == "all";
        if words.len() > 1 && words.iter().any(|word| is_exclusive(word)) {
            return Err(Error::config(format!(
                "\"{text}\" is not a valid optimization config. {OPTIMIZATIONS}"
            )));
        }
        for word in words {
            match word {
                "none" => {}
                "all" => {
                    chosen = Optimizations {
                        reuse_source_topics: true,
                        merge_repartitions: true,
                        single_store_self_join: true,
                    }
                }
                "reuse.ktable.source.topics" => chosen.reuse_source_topics = true,
                "merge.repartition.topics" => chosen.merge_repartitions = true,
                "single.store.self.join" => chosen.single_store_self_join = true,
                _ => return Err(Error::config(format!("Unrecognized config. {OPTIMIZATIONS}"))),
            }
        }
        Ok(chosen)
    }

    pub(crate) fn handler(&self, key: &str) -> Result<ErrorHandlerRef> {
        let Some(class) = self.get(key).or_else(|| self.get(&format!("default.{key}"))) else {
            return Ok(Arc::new(handlers::LogAndFail));
        };
        let found = self.handlers.get(class).cloned().or_else(|| handlers::builtin(class));
        found.ok_or_else(|| class_not_found(key, class))
    }

    pub(crate) fn processor_wrapper(&self) -> Result<Option<ProcessorWrapperRef>> {
        let key = "processor.wrapper.class";
        let Some(class) = self.get(key).filter(|class| !class.ends_with(".NoOpProcessorWrapper"))
        else {
            return Ok(None);
        };
        let found = self.wrappers.get(class).cloned().ok_or_else(|| class_not_found(key, class))?;
        Ok(Some(found))
    }

    pub(crate) fn default_extractor(&self) -> Result<TimestampExtractorRef> {
        let key = "default.timestamp.extractor";
        let Some(class) = self.get(key) else {
            return Ok(Arc::new(extractor::FailOnInvalidTimestamp));
        };
        let found = self.extractors.get(class).cloned().or_else(|| extractor::builtin(class));
        found.ok_or_else(|| class_not_found(key, class))
    }

    /// Resolves a serde choice. `owner`, such as `store counts`, is used in the error message.
    pub(crate) fn serde(&self, choice: &SerdeChoice, owner: &str) -> Result<SerdeRef> {
        let inner = match &choice.explicit {
            Some(serde) => serde.clone(),
            None => self.default_serde(choice.part).map_err(|error| {
                let part = choice.part.name();
                Error::new(
                    ErrorKind::Streams,
                    format!("Failed to initialize {part} serdes for {owner}"),
                )
                .caused_by(error)
            })?,
        };
        Ok(choice.wrap.map_or_else(|| inner.clone(), |wrap| wrap(inner.clone())))
    }

    pub(crate) fn default_serde(&self, part: RecordPart) -> Result<SerdeRef> {
        let key = format!("default.{}.serde", part.name());
        let Some(class) = self.get(&key) else {
            return Err(Error::config(format!(
                "Please specify a {0} serde or set one through StreamsConfig#DEFAULT_{1}_SERDE_CLASS_CONFIG",
                part.name(),
                part.name().to_uppercase()
            )));
        };
        let found = self.serdes.get(class).cloned().or_else(|| serde::builtin(class));
        found.ok_or_else(|| class_not_found(&key, class))
    }
}

fn class_not_found(key: &str, class: &str) -> Error {
    Error::config(format!(
        "Invalid value {class} for configuration {key}: Class {class} could not be found."
    ))
}
