//! Sends the workloads' events to the `history` crate's checker and to the trace of the run.

use std::collections::BTreeMap;
use std::sync::Arc;

use history::{Model, properties};
use ottla_client::TopicPartition;
use parking_lot::Mutex;

pub use history::{Commit, Event, GroupId, Outcome, Read, Scan, Session, Source, Value, Write};

use crate::exemptions::Exemption;
use crate::scenario::Scenario;
use crate::{Violation, trace};

/// The history of a run. All clones share it.
#[derive(Clone)]
pub struct History {
    state: Arc<Mutex<State>>,
    /// Receives the events instead of the model.
    journal: Option<Arc<Mutex<Vec<Event>>>>,
}

struct State {
    model: Model,
    violation: Option<Violation>,
}

impl History {
    pub fn new(scenario: &Scenario) -> Self {
        let mut model = Model::default();
        model.on_exemption = Some(|exemption| Exemption::from(exemption).record());
        for topic in &scenario.topics {
            model.add_topic(&topic.name).may_expire = topic.has_retention;
        }
        for topic in scenario.always_diskless_topics() {
            model.topic_mut(&topic.name).is_always_diskless = true;
        }
        for topic in scenario.compacted_topics() {
            model.topic_mut(&topic).is_compacted = true;
        }
        let state = State { model, violation: None };
        Self { state: Arc::new(Mutex::new(state)), journal: None }
    }

    /// Returns a history that shares only the violations, and leaves the checks to the caller.
    pub(crate) fn journaled(&self) -> Self {
        Self { state: Arc::clone(&self.state), journal: Some(Arc::default()) }
    }

    pub(crate) fn journal(&self) -> Vec<Event> {
        self.journal.as_ref().expect("the history is journaled").lock().clone()
    }

    /// Adds an event at the current time.
    pub fn record(&self, event: Event) {
        let description = format!("{event:?}");
        tracing::debug!("{description}");
        trace::hash(description.as_bytes());
        if let Some(journal) = &self.journal {
            return journal.lock().push(event);
        }
        if event.discards_evidence() {
            self.check();
        }
        self.state.lock().model.apply(trace::now(), event);
    }

    /// Allows acknowledged data to vanish and its offsets to be reused, except in diskless topics.
    pub fn permit_loss(&self) {
        self.record(Event::LossPermitted);
    }

    /// Adds the log start offset of a replica, which clients see only while it is the leader.
    pub fn observe_log_start(&self, partition: TopicPartition, offset: i64) {
        let now = trace::now();
        let session = Session { id: u64::MAX, started_at: now };
        self.state.lock().model.apply(now, Event::LogStartObserved { session, partition, offset });
    }

    /// Checks the log start offset of the current leader, whether or not a client asks for it.
    pub fn check_leader_start(
        &self,
        partition: &TopicPartition,
        offset: i64,
    ) -> Result<(), Violation> {
        properties::no_lost_deletion(&self.state.lock().model, partition, offset)
    }

    /// Sets the offsets below which records may have expired, which clients cannot observe.
    pub fn limit_expiry(&self, limits: &BTreeMap<TopicPartition, i64>) {
        self.state.lock().model.expiry_limits.clone_from(limits);
    }

    pub fn is_loss_permitted(&self) -> bool {
        self.state.lock().model.is_loss_permitted
    }

    /// Returns whether each offset of the topic has referred to one record throughout the run.
    pub fn has_stable_offsets(&self, topic: &str) -> bool {
        self.state.lock().model.has_stable_offsets(topic)
    }

    /// Returns whether a copier sent the value.
    pub fn is_copy(&self, value: Value) -> bool {
        self.state.lock().model.is_copy(value)
    }

    /// Checks all safety properties. [`Self::violation`] returns the result.
    pub fn check(&self) {
        let mut state = self.state.lock();
        if state.violation.is_none() {
            state.violation = properties::check(&state.model).err();
        }
    }

    /// Checks that the group has received every record that the scan of the topic found.
    pub fn check_delivered(&self, group: GroupId, topic: &str) -> Result<(), Violation> {
        properties::all_delivered(&self.state.lock().model, group, topic)
    }

    /// Checks that the copier has copied every record that the scan of the topic found.
    pub fn check_copied(&self, group: GroupId, topic: &str) -> Result<(), Violation> {
        properties::all_copied(&self.state.lock().model, group, topic)
    }

    /// Checks that a non-transactional producer of the topic had a reason to bump its epoch.
    pub fn check_epoch_bump(&self, topic: &str) -> Result<(), Violation> {
        properties::justified_epoch_bump(&self.state.lock().model, topic)
    }

    /// Records a violation that a workload detected by itself.
    pub fn report(&self, violation: Violation) {
        self.state.lock().violation.get_or_insert(violation);
    }

    /// Returns the first violation that was found.
    pub fn violation(&self) -> Option<Violation> {
        self.state.lock().violation.clone()
    }
}
