//! Gates for a query's output topics. A gate reports and skips records that its topic would reject.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::gate::{Gate, LeavingRecord};
use ottla_streams_core::record::RecordMetadata;
use ottla_streams_core::{StreamsConfig, Topology};

use super::QueryEnvironment;
use crate::dropped_rows::DropReason;
use crate::limits::{RecordLimits, RecordOutline};
use crate::processing_errors::RecordLocation;
use crate::processing_errors::location_of;

/// The minimum time between a query's warnings about results that are about to expire.
const EXPIRY_WARNING_INTERVAL_MS: i64 = 10 * 60 * 1000;

struct TopicGate {
    topic: String,
    limits: RecordLimits,
    environment: QueryEnvironment,
    /// When the query may warn about expiring results again. `None` for an internal topic.
    next_warning_at: Option<Arc<AtomicI64>>,
}

impl QueryEnvironment {
    /// Installs a gate for every topic that the query writes to. A query without a reporter gets no
    /// gates and fails instead.
    pub fn install_gates(&self, topology: &Topology, config: &mut StreamsConfig) -> Result<()> {
        if self.reporting.is_none() {
            return Ok(());
        }
        let limits = self.limits.clone();
        if let Some(limits) = &limits {
            let parts = topology.topics(config)?;
            let changelogs = parts.iter().flat_map(|part| &part.changelogs);
            let own = changelogs.filter(|changelog| changelog.configs.is_some());
            let sinks = parts.iter().flat_map(|part| &part.sinks);
            limits.set_topics(
                own.map(|changelog| &*changelog.topic).chain(sinks.map(|name| &**name)),
            );
        }
        let environment = self.clone();
        let internal_prefix = format!("{}-", config.application_id());
        let next_warning_at = Arc::new(AtomicI64::new(i64::MIN));
        config.guard_topics(Arc::new(move |topic| {
            let limits = limits.as_ref().map(|limits| limits.for_topic(topic)).unwrap_or_default();
            Arc::new(TopicGate {
                topic: topic.to_owned(),
                limits,
                environment: environment.clone(),
                next_warning_at: (!topic.starts_with(&internal_prefix))
                    .then(|| Arc::clone(&next_warning_at)),
            })
        }));
        Ok(())
    }

    /// Reports a row that cannot be serialized. Returns false if the query must fail instead.
    pub fn skips_unwritable(
        &self,
        topic: &str,
        error: &Error,
        source: Option<&RecordMetadata>,
    ) -> bool {
        // Some errors, such as a missing schema, affect every record.
        let is_skipped = self.reporting.is_some() && error.kind() == ErrorKind::Serialization;
        if is_skipped {
            self.report_unwritten(DropReason::Unwritable, topic, source, error.message());
        }
        is_skipped
    }

    /// Reports a row that is not written to a topic.
    pub fn report_unwritten(
        &self,
        reason: DropReason,
        topic: &str,
        source: Option<&RecordMetadata>,
        cause: &str,
    ) {
        let location = source.map(location_of);
        let at = location.as_ref().map_or_else(String::new, RecordLocation::describe);
        let message = format!("Result of the row{at} not written to {topic}: {cause}");
        self.report_dropped(reason, message, location);
    }
}

impl TopicGate {
    /// Warns about a result that its topic accepts, but may delete at the next retention check.
    fn check_expiry(&self, record: &LeavingRecord<'_>) {
        let LeavingRecord { timestamp, now, .. } = *record;
        if let Some(next_warning_at) = &self.next_warning_at
            && let Some(retention_ms) = self.limits.expiring_retention_ms(timestamp, now)
            && record.value_bytes.is_some()
            && next_warning_at.load(Ordering::Relaxed) <= now
        {
            next_warning_at.store(now + EXPIRY_WARNING_INTERVAL_MS, Ordering::Relaxed);
            let message = format!(
                "A result in {} may be about to expire: its timestamp is {timestamp}, and the topic's \
                 retention is {retention_ms} ms. With a retention of seven days or more, Ottla's brokers keep it for \
                 seven days from now. To keep such results, set the topic's retention.ms to -1, \
                 or create it with RETENTION_MS=-1.",
                self.topic
            );
            self.environment.report(message, record.source.map(location_of));
        }
    }
}

impl Gate for TopicGate {
    fn takes(&self, record: &LeavingRecord<'_>) -> bool {
        self.takes_content(record, &Vec::new)
    }

    fn takes_content(&self, record: &LeavingRecord<'_>, content: &dyn Fn() -> Vec<u8>) -> bool {
        let LeavingRecord { key_bytes, value_bytes, headers, timestamp, now, .. } = *record;
        let outline = RecordOutline { key_bytes, value_bytes, headers, timestamp, now };
        let Some(cause) = self.limits.rejection(&outline, content) else {
            self.check_expiry(record);
            return true;
        };
        self.environment.report_unwritten(
            DropReason::Unwritable,
            &self.topic,
            record.source,
            &cause,
        );
        false
    }

    fn leaves_out(&self, error: &Error, source: Option<&RecordMetadata>) -> bool {
        self.environment.skips_unwritable(&self.topic, error, source)
    }
}
