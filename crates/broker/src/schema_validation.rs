//! Tracks the topics whose records are validated against registered schemas, and defines the
//! interface of the validator. The broker knows nothing about schema formats or registries.

use std::collections::HashMap;
use std::fmt;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use arc_swap::ArcSwap;
use async_trait::async_trait;
use ottla_coordinator_runtime::metrics::MetricsWriter;
pub use ottla_log::RecordError;
use ottla_metadata::config::schema_validation::ValidationRules;
use ottla_metadata::config::topic::ERRORS_DEADLETTERQUEUE_GROUP_ENABLE;
use ottla_metadata::topic_report::{Rejection, ValidationReport};
use ottla_metadata::{Changes, MetadataImage, ResourceType};
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_wire::records::Batch;
use parking_lot::Mutex;

/// The reason for a topic's last rejection is truncated to this length.
const REASON_CHARACTERS_MAX: usize = 500;

/// The topic setting that opts in to dead-letter records from share groups.
const DEAD_LETTERS: &str = ERRORS_DEADLETTERQUEUE_GROUP_ENABLE.name();

/// The error for a validated topic on a broker that has no schema registry.
pub(crate) const NO_REGISTRY: &str = "the topic has schema validation enabled, but the broker has \
     no schema registry; set confluent.schema.registry.url on every broker";

const MISSING_REGISTRY: JobKind = JobKind {
    name: "schema-validation-setup",
    summary: "Topics have schema validation enabled, but this broker has no schema registry",
    hint: "This broker rejects all records for these topics. Set confluent.schema.registry.url on \
           every broker and restart the brokers, or disable validation for the topics.",
    grace: Duration::ZERO,
};

const FOREIGN_BROKERS: JobKind = JobKind {
    name: "schema-validation-coverage",
    summary: "Topics have schema validation enabled, but some brokers do not validate records",
    hint: "Partitions that these brokers lead accept any record. Replace the brokers with Ottla, \
           or move the replicas of validated topics to other brokers.",
    grace: JobKind::GRACE,
};

/// Validates records against the schemas in a registry.
pub trait SchemaValidator: Send + Sync {
    /// Begins to validate a produce request, whose lookups may take up to `timeout` in total.
    fn begin(&self, timeout: Duration) -> Box<dyn RequestValidator + '_>;

    /// Releases all state, because no topic is validated anymore.
    fn clear(&self);

    /// Writes the validator's metrics.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result;
}

/// Validates the batches of one produce request.
#[async_trait]
pub trait RequestValidator: Send {
    /// Validates a batch without waiting. The batch must have passed the log's validation, which
    /// bounds its decompressed size.
    fn check(&mut self, topic: &str, rules: ValidationRules, batch: &Batch) -> Verdict;

    /// Looks up the schemas that the last check was missing. Alternating between the two methods
    /// leads to a verdict other than [`Verdict::NeedsLookup`] within the request's timeout.
    async fn look_up(&mut self);
}

/// The result of validating a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    Valid,
    /// The first invalid records. There is at least one.
    Invalid(Vec<RecordError>),
    /// The batch has schema IDs that are not cached.
    NeedsLookup,
    /// A schema ID cannot be looked up at the moment, for the given reason.
    Unavailable(String),
}

/// A topic whose records are validated.
#[derive(Debug)]
pub(crate) struct ValidatedTopic {
    pub rules: ValidationRules,
    pub accepts_dead_letters: bool,
    pub counts: Arc<BatchCounts>,
}

/// The numbers of a topic's batches by validation result.
#[derive(Debug, Default)]
pub(crate) struct BatchCounts {
    pub valid: AtomicU64,
    invalid: AtomicU64,
    pub unavailable: AtomicU64,
    last_rejection: Mutex<Option<Rejection>>,
}

impl BatchCounts {
    /// Counts an invalid batch, and keeps it as the last rejection.
    pub(crate) fn add_rejection(&self, partition: i32, errors: &[RecordError], at_ms: i64) {
        let reason =
            errors.first().map(|error| error.message.chars().take(REASON_CHARACTERS_MAX).collect());
        self.invalid.fetch_add(1, Ordering::Relaxed);
        *self.last_rejection.lock() = Some(Rejection { at_ms, partition, reason });
    }

    pub(crate) fn report(&self) -> ValidationReport {
        ValidationReport {
            valid: self.valid.load(Ordering::Relaxed),
            invalid: self.invalid.load(Ordering::Relaxed),
            unavailable: self.unavailable.load(Ordering::Relaxed),
            last_rejection: self.last_rejection.lock().clone(),
        }
    }
}

type Topics = HashMap<Arc<str>, Arc<ValidatedTopic>, foldhash::fast::RandomState>;

/// A broker's validated topics and its validator.
#[derive(Default)]
pub struct SchemaValidation {
    /// Not set if the broker has no schema registry.
    validator: OnceLock<Arc<dyn SchemaValidator>>,
    topics: ArcSwap<Topics>,
    missing_registry: OnceLock<Job>,
    foreign_brokers: OnceLock<Job>,
}

impl SchemaValidation {
    /// Sets the validator. Call this before any metadata is published.
    ///
    /// # Panics
    /// A validator is already installed.
    pub fn install(&self, validator: Arc<dyn SchemaValidator>) {
        assert!(self.validator.set(validator).is_ok(), "a broker has only one schema validator");
    }

    pub(crate) fn validator(&self) -> Option<&dyn SchemaValidator> {
        self.validator.get().map(Arc::as_ref)
    }

    /// Returns the topic if its records are validated.
    pub(crate) fn topic(&self, name: &str) -> Option<Arc<ValidatedTopic>> {
        self.topics.load().get(name).cloned()
    }

    /// Applies a metadata change.
    pub(crate) fn publish(&self, image: &MetadataImage, changes: &Changes, jobs: &JobMonitor) {
        let has_changed = self.update_topics(image, changes);
        let topics = self.topics.load();
        if has_changed {
            match self.validator() {
                Some(validator) if topics.is_empty() => validator.clear(),
                Some(_) => {}
                None => {
                    let job = self.missing_registry.get_or_init(|| jobs.job(&MISSING_REGISTRY));
                    for topic in topics.keys().filter(|topic| !job.has_failed(topic)) {
                        tracing::error!(%topic, "all records will be rejected: {NO_REGISTRY}");
                    }
                    job.finish_round(topics.keys().map(|topic| (topic, NO_REGISTRY)));
                }
            }
        }
        let has_moved = !changes.brokers.is_empty() || !changes.topics.is_empty();
        if has_changed || has_moved && !topics.is_empty() {
            let job = self.foreign_brokers.get_or_init(|| jobs.job(&FOREIGN_BROKERS));
            job.finish_round(foreign_replicas(image, &topics));
        }
    }

    /// Reads the settings of the changed topics. Returns true if any of them is or was validated.
    fn update_topics(&self, image: &MetadataImage, changes: &Changes) -> bool {
        let current = self.topics.load();
        let mut updated: Option<Topics> = None;
        for resource in changes.configs.iter().filter(|entry| entry.kind == ResourceType::Topic) {
            let name = resource.name.as_str();
            let known = current.get(name);
            let topic = image.configs.get(resource).and_then(|overrides| {
                let dead_letters = overrides.get(DEAD_LETTERS).map_or("", |value| value.trim());
                Some(ValidatedTopic {
                    rules: ValidationRules::for_topic(name, overrides)?,
                    accepts_dead_letters: dead_letters.eq_ignore_ascii_case("true"),
                    counts: known.map(|known| Arc::clone(&known.counts)).unwrap_or_default(),
                })
            });
            if known.is_none() && topic.is_none() {
                continue;
            }
            let topics = updated.get_or_insert_with(|| Topics::clone(&current));
            match topic {
                Some(topic) => topics.insert(name.into(), Arc::new(topic)),
                None => topics.remove(name),
            };
        }
        updated.map(|topics| self.topics.store(Arc::new(topics))).is_some()
    }

    /// Writes the metrics, if any topic is validated.
    pub(crate) fn write_metrics(&self, metrics: &mut MetricsWriter<'_>) -> fmt::Result {
        let topics = self.topics.load();
        if topics.is_empty() {
            return Ok(());
        }
        let batches = topics.iter().flat_map(|(name, topic)| {
            let BatchCounts { valid, invalid, unavailable, .. } = &*topic.counts;
            let counts = [("valid", valid), ("invalid", invalid), ("unavailable", unavailable)];
            counts.map(|(result, count)| {
                ([("topic", &**name), ("result", result)], count.load(Ordering::Relaxed))
            })
        });
        let help = "Produced batches by the result of their schema validation";
        metrics.counters("ottla_schema_validation_batches", help, batches)?;
        self.validator().map_or(Ok(()), |validator| validator.write_metrics(metrics))
    }
}

/// Returns the validated topics that have a replica on an Apache Kafka broker, each with an error.
fn foreign_replicas<'a>(image: &MetadataImage, topics: &'a Topics) -> Vec<(&'a str, String)> {
    let mut found = Vec::new();
    for broker in image.brokers.values().filter(|broker| !broker.supports_ottla_group_configs()) {
        let has_replica = |name: &&Arc<str>| {
            image.topics.by_name(name).is_some_and(|topic| {
                topic.partitions.values().any(|partition| partition.replicas.contains(&broker.id))
            })
        };
        let error = format!("broker {} runs Apache Kafka", broker.id);
        found.extend(topics.keys().filter(has_replica).map(|name| (&**name, error.clone())));
    }
    found
}
