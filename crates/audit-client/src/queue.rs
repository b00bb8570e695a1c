//! The events that no request waits for: logins, denials, and the outcomes of changes that no broker
//! has accepted in time. They stay in memory until a broker responds.

use std::sync::Arc;
use std::time::Duration;

use ottla_audit::Event;
use ottla_audit::protocol::{AuditRequest, PastEvent};
use ottla_time::ExponentialBackoff;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::brokers::Brokers;

/// Maximum number of events that wait to be sent.
const QUEUED_EVENTS_MAX: usize = 1000;
/// Maximum number of events in one request.
const REQUEST_EVENTS_MAX: usize = 32;
/// The backoff after no broker has responded.
const BACKOFF_MIN: Duration = Duration::from_secs(1);
const BACKOFF_MAX: Duration = Duration::from_secs(15);

pub(crate) struct Queue {
    brokers: Arc<Brokers>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The events, with the times at which they occurred.
    events: Vec<(Event, Instant)>,
    is_sending: bool,
}

impl Queue {
    pub(crate) fn new(brokers: Arc<Brokers>) -> Self {
        Self { brokers, state: Mutex::default() }
    }

    pub(crate) fn push(self: &Arc<Self>, event: Event) {
        let mut state = self.state.lock();
        if state.events.len() >= QUEUED_EVENTS_MAX {
            if !self.brokers.was_disabled() {
                tracing::warn!(
                    "discarding an audit event, because too many are waiting for a broker"
                );
            }
            return;
        }
        state.events.push((event, Instant::now()));
        if !std::mem::replace(&mut state.is_sending, true) {
            tokio::spawn(Arc::clone(self).send_all());
        }
    }

    async fn send_all(self: Arc<Self>) {
        while let Some(events) = self.take_batch() {
            let past = |(event, occurred_at): &(Event, Instant)| PastEvent {
                event: event.clone(),
                age_ms: u32::try_from(occurred_at.elapsed().as_millis()).unwrap_or(u32::MAX),
            };
            let request = |_| AuditRequest::Record(events.iter().map(past).collect());
            let mut backoff = ExponentialBackoff::new(BACKOFF_MIN, BACKOFF_MAX);
            while !self.brokers.report(request).await {
                sleep(backoff.next_delay()).await;
            }
        }
    }

    /// Returns the oldest events. If there are none, the sending task must end.
    fn take_batch(&self) -> Option<Vec<(Event, Instant)>> {
        let mut state = self.state.lock();
        let count = state.events.len().min(REQUEST_EVENTS_MAX);
        state.is_sending = count > 0;
        state.is_sending.then(|| state.events.drain(..count).collect())
    }
}
