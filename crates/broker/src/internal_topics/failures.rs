//! Reports the coordinators' topics that cannot be created. Clients retry FindCoordinator without
//! a message, so nothing else tells an operator why they wait.
//!
//! No background loop repeats a creation. A rejection therefore stands until the topic exists, or
//! until the brokers change, after which the next client's attempt decides again.

use std::time::Duration;

use ottla_metadata::MetadataImage;
use ottla_metadata::config::broker::OFFSETS_TOPIC_REPLICATION_FACTOR;
use ottla_supervision::{Job, JobKind, JobMonitor};
use ottla_wire::ErrorCode;
use ottla_wire::messages::ResponseBody;
use parking_lot::Mutex;

use super::{OFFSETS_TOPIC, is_internal};

const CREATION: JobKind = JobKind {
    name: "coordinator-creation",
    summary: "Groups or transactions wait for a coordinator, whose topic cannot be created",
    hint: "Start more brokers, or remove or lower offsets.topic.replication.factor, \
           transaction.state.log.replication.factor and \
           share.coordinator.state.topic.replication.factor, and restart the broker.",
    grace: Duration::ZERO,
};

/// The reasons why the coordinators' topics cannot be created.
pub(crate) struct CreationFailures {
    /// The controller's rejections.
    rejections: Job,
    /// Counts the changes to the brokers. The lock orders a rejection and such a change.
    broker_changes: Mutex<u64>,
    /// The offsets topic, if its settings rule it out. Nearly every cluster needs that topic, so it
    /// is reported before a client asks for it.
    offsets: Job,
}

impl CreationFailures {
    pub(crate) fn new(monitor: &JobMonitor) -> Self {
        Self {
            rejections: monitor.job(&CREATION),
            broker_changes: Mutex::new(0),
            offsets: monitor.job(&CREATION),
        }
    }

    /// Returns the value that [`Self::record`] needs, which must be read before the request is sent.
    pub(super) fn broker_changes(&self) -> u64 {
        *self.broker_changes.lock()
    }

    /// Records the rejections in a CreateTopics response, unless the brokers have changed meanwhile.
    pub(super) fn record(&self, response: &ResponseBody, broker_changes: u64) {
        let ResponseBody::CreateTopics(response) = response else { return };
        let current = self.broker_changes.lock();
        if *current != broker_changes {
            return;
        }
        for topic in response.topics.iter().filter(|topic| is_internal(&topic.name)) {
            let code = ErrorCode::from_code(topic.error_code);
            if matches!(code, ErrorCode::None | ErrorCode::TopicAlreadyExists)
                || code.is_retriable()
            {
                continue;
            }
            let reason = topic.error_message.as_deref().unwrap_or(code.name());
            if !self.rejections.has_failed(&topic.name) {
                tracing::warn!(
                    topic = topic.name,
                    reason,
                    "cannot create a coordinator's topic, so its clients wait; hint: {}",
                    CREATION.hint
                );
            }
            self.rejections.failed(&topic.name, reason);
        }
    }

    /// Withdraws the failures that a new image outdates, and checks the offsets topic's replication
    /// factor if it is configured.
    pub(crate) fn publish(
        &self,
        image: &MetadataImage,
        have_brokers_changed: bool,
        offsets_replication: Option<i16>,
    ) {
        let is_missing = |topic: &str| image.topics.by_name(topic).is_none();
        let mut broker_changes = self.broker_changes.lock();
        *broker_changes += u64::from(have_brokers_changed);
        self.rejections.retain(|topic| !have_brokers_changed && is_missing(topic));

        let brokers = image.brokers.len();
        let replicas = offsets_replication.and_then(|factor| usize::try_from(factor).ok());
        match replicas.filter(|replicas| *replicas > brokers && is_missing(OFFSETS_TOPIC)) {
            None => self.offsets.succeeded(OFFSETS_TOPIC),
            Some(replicas) if have_brokers_changed => {
                let reason = format!(
                    "{OFFSETS_TOPIC_REPLICATION_FACTOR} is {replicas}, but the number of registered \
                     brokers is {brokers}"
                );
                self.offsets.failed(OFFSETS_TOPIC, reason);
            }
            Some(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_wire::messages::create_topics_response::CreatableTopicResult;
    use ottla_wire::messages::{CreateTopicsResponse, MetadataRecord, RegisterBrokerRecord};
    use ottla_world::memory::ManualClock;

    use super::*;
    use crate::internal_topics::TRANSACTIONS_TOPIC;

    #[test]
    fn failures_last_until_the_brokers_change() {
        let monitor = JobMonitor::new(Arc::new(ManualClock::new(0)));
        let failing = || Vec::from_iter(monitor.failing().into_iter().flat_map(|job| job.subjects));
        let failures = CreationFailures::new(&monitor);
        let mut image = MetadataImage::empty();
        let mut register = |broker_id| {
            let record = RegisterBrokerRecord { broker_id, ..Default::default() };
            image.apply(&MetadataRecord::RegisterBroker(record)).expect("a valid record");
            failures.publish(&image, true, Some(2));
        };
        let topics = vec![CreatableTopicResult {
            name: TRANSACTIONS_TOPIC.to_owned(),
            error_code: ErrorCode::InvalidReplicationFactor.code(),
            ..Default::default()
        }];
        let rejection = ResponseBody::from(CreateTopicsResponse { topics, ..Default::default() });

        register(1);
        let broker_changes = failures.broker_changes();
        failures.record(&rejection, broker_changes);
        assert_eq!(failing(), [OFFSETS_TOPIC, TRANSACTIONS_TOPIC]);
        register(2);
        assert!(failing().is_empty());
        failures.record(&rejection, broker_changes);
        assert!(failing().is_empty(), "a late response is outdated");
    }
}
