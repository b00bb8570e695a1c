//! Derives a query's environment from the engine's settings.

use ottla_streams_core::StreamsConfig;

use super::Engine;
use super::choices::SINGLE_THREAD;
use crate::environment::{DefaultTime, QueryEnvironment, ResetPolicies};
use crate::error::{Result, refuse};
use crate::limits::{ProducerLimits, QueryLimits};

/// The settings that a materialized view needs to equal its query, whatever the session sets.
pub(super) const VIEW_SETTINGS: [(&str, &str); 3] = [
    ("auto.offset.reset", "earliest"),
    ("isolation.level", "read_committed"),
    ("processing.guarantee", "exactly_once_v2"),
];
/// The settings that put all tasks of a view into one thread, and spread the views over the servers.
const STEP_SETTINGS: [(&str, &str); 4] = [
    ("num.stream.threads", "1"),
    ("group.protocol", "classic"),
    (SINGLE_THREAD, "true"),
    ("ottla.assignment.single.thread.spread", "true"),
];
/// The defaults that differ for a materialized view. A transaction may last as long as a broker's
/// failover, each commit waits for the producer, and a new source partition is read promptly.
const VIEW_DEFAULTS: [(&str, &str); 3] = [
    ("producer.transaction.timeout.ms", "40000"),
    ("poll.ms", "50"),
    ("consumer.metadata.max.age.ms", "5000"),
];

impl Engine {
    /// Returns true if a setting selects a Kafka Streams class that is called for single records. A
    /// ksqlDB statement then runs a record at a time, so that the class has its full effect.
    pub(super) fn has_record_hooks(&self) -> bool {
        const SUFFIXES: [&str; 3] =
            [".exception.handler", ".timestamp.extractor", ".wrapper.class"];
        self.application_settings()
            .any(|(key, _)| SUFFIXES.iter().any(|suffix| key.ends_with(suffix)))
    }

    /// Rejects the Kafka Streams settings that only work for queries that run a record at a time.
    pub(super) fn check_standard_settings(&self) -> Result<()> {
        const UNSUPPORTED: [&str; 5] = [
            "default.production.exception.handler",
            "errors.dead.letter.queue.topic.name",
            "processing.exception.handler",
            "processor.wrapper.class",
            "production.exception.handler",
        ];
        match self.application_settings().find(|(key, _)| UNSUPPORTED.contains(key)) {
            Some((key, _)) => refuse!(
                "A view does not support the setting {key}. Remove the setting. The \
                 query writes the records that it skips to the processing log."
            ),
            None => Ok(()),
        }
    }

    /// Returns the environment for the query with this ID.
    pub(crate) fn environment(&self, id: &str) -> Result<QueryEnvironment> {
        let setting = |name: &str| {
            let matching = self.application_settings().filter(|(key, _)| *key == name);
            matching.last().map(|(_, value)| value)
        };
        let default_time = match setting("default.timestamp.extractor") {
            Some(class) => DefaultTime::from_class(class),
            None if self.reporter.is_some() => DefaultTime::Checked,
            None => DefaultTime::FailOnInvalid,
        };
        // The processing log replaces the handler that the setting's deprecated name selects.
        let handler = setting("deserialization.exception.handler").or_else(|| {
            setting("default.deserialization.exception.handler").filter(|_| self.reporter.is_none())
        });
        let throws = self.setting("ksql.timestamp.throw.on.invalid");
        let producer = ProducerLimits::new(setting, self.compressed_size);
        Ok(QueryEnvironment {
            schemas: self.schemas.clone(),
            zone: self.functions.zone.clone(),
            resets: ResetPolicies::new(&self.settings)?,
            default_time,
            fails_on_invalid_time: throws.is_some_and(|throws| throws.eq_ignore_ascii_case("true")),
            fails_on_unreadable: handler.is_some_and(|class| !class.contains(".LogAndContinue")),
            skips_unused_columns: false,
            limits: self.limits.clone().map(|lookup| QueryLimits::new(lookup, producer)),
            reporting: self.reporter.clone().map(|reporter| (id.to_owned(), reporter)),
        })
    }
}

/// Makes the query of a materialized view process all committed records exactly once.
pub(super) fn configure_view(config: &mut StreamsConfig, environment: &mut QueryEnvironment) {
    for (key, value) in VIEW_SETTINGS {
        config.set(key, value);
    }
    for (key, value) in VIEW_DEFAULTS {
        let unprefixed = key.trim_start_matches("producer.").trim_start_matches("consumer.");
        if config.get(key).or(config.get(unprefixed)).is_none() {
            config.set(key, value);
        }
    }
    environment.resets = ResetPolicies::EARLIEST;
}

/// Lets the tasks of a view advance together.
pub(super) fn configure_steps(config: &mut StreamsConfig) {
    for (key, value) in STEP_SETTINGS {
        config.set(key, value);
    }
}
