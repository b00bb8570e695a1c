//! Gates for a query's output topics. A gate reports and skips records that its topic would reject.

use std::sync::Arc;

use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::gate::{Gate, LeavingRecord};
use ottla_streams_core::record::RecordMetadata;
use ottla_streams_core::{StreamsConfig, Topology};

use super::Builder;
use crate::limits::TopicLimits;
use crate::problems::{Problem, RecordPlace, Reporter};

struct TopicGate {
    topic: String,
    limits: Arc<TopicLimits>,
    /// Query ID and the callback for processing errors.
    reports: (String, Reporter),
}

impl Builder<'_> {
    /// Installs a gate for every topic that the query writes to. A query without a reporter gets no
    /// gates and fails instead.
    pub fn guard(&self, topology: &Topology, config: &mut StreamsConfig) -> Result<()> {
        let Some(reports) = self.reports.clone() else { return Ok(()) };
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
        config.guard_topics(Arc::new(move |topic| {
            let limits = limits.as_ref().map(|limits| limits.of(topic)).unwrap_or_default();
            Arc::new(TopicGate { topic: topic.to_owned(), limits, reports: reports.clone() })
        }));
        Ok(())
    }
}

impl TopicGate {
    fn report(&self, source: Option<&RecordMetadata>, reason: &str) {
        let (query, reporter) = &self.reports;
        let place = source.map(RecordPlace::of);
        let at = place.as_ref().map_or_else(String::new, RecordPlace::shown);
        let message = format!("Result of the row{at} not written to {}: {reason}", self.topic);
        reporter(Problem { query: query.clone(), message, place, unreadable: None });
    }
}

impl Gate for TopicGate {
    fn takes(&self, record: &LeavingRecord<'_>) -> bool {
        let refusal = self.limits.refusal_of_time(record.timestamp, record.now);
        let by_size = || self.limits.refusal_of_size(record.key_bytes, record.value_bytes);
        let refusal = refusal.or_else(by_size);
        refusal.inspect(|reason| self.report(record.source, reason)).is_none()
    }

    fn leaves_out(&self, error: &Error, source: Option<&RecordMetadata>) -> bool {
        // Some errors, such as a missing schema, affect every record and must fail the query.
        let is_about_record = error.kind() == ErrorKind::Serialization;
        if is_about_record {
            self.report(source, error.message());
        }
        is_about_record
    }
}
