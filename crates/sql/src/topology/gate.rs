//! Gates for a query's output topics. A gate reports and skips records that its topic would reject.

use std::sync::Arc;

use ottla_streams_core::error::{Error, ErrorKind, Result};
use ottla_streams_core::gate::{Gate, LeavingRecord};
use ottla_streams_core::record::RecordMetadata;
use ottla_streams_core::{StreamsConfig, Topology};

use super::TopologyBuilder;
use crate::limits::RecordLimits;
use crate::processing_errors::{ErrorReporter, ProcessingError, RecordLocation};

struct TopicGate {
    topic: String,
    limits: RecordLimits,
    /// Query ID and the callback for processing errors.
    reporting: (String, ErrorReporter),
}

impl TopologyBuilder<'_> {
    /// Installs a gate for every topic that the query writes to. A query without a reporter gets no
    /// gates and fails instead.
    pub fn install_gates(&self, topology: &Topology, config: &mut StreamsConfig) -> Result<()> {
        let Some(reporting) = self.reporting.clone() else { return Ok(()) };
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
            let limits = limits.as_ref().map(|limits| limits.for_topic(topic)).unwrap_or_default();
            Arc::new(TopicGate { topic: topic.to_owned(), limits, reporting: reporting.clone() })
        }));
        Ok(())
    }
}

impl TopicGate {
    fn report(&self, source: Option<&RecordMetadata>, reason: &str) {
        let (query, reporter) = &self.reporting;
        let location = source.map(RecordLocation::from_metadata);
        let at = location.as_ref().map_or_else(String::new, RecordLocation::describe);
        let message = format!("Result of the row{at} not written to {}: {reason}", self.topic);
        reporter(ProcessingError { query: query.clone(), message, location, raw_value: None });
    }
}

impl Gate for TopicGate {
    fn takes(&self, record: &LeavingRecord<'_>) -> bool {
        self.takes_content(record, &Vec::new)
    }

    fn takes_content(&self, record: &LeavingRecord<'_>, content: &dyn Fn() -> Vec<u8>) -> bool {
        let error = self.limits.rejection(record, content);
        error.inspect(|reason| self.report(record.source, reason)).is_none()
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
