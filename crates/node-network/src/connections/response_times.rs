//! Measures response queue time and response send time for the request metrics.

use ottla_broker::Broker;
use ottla_broker::metrics::requests::Phase;
use ottla_time::MonotonicTime;

/// The API key and completion time of each unsent response.
pub(super) struct ResponseTimes<'a> {
    broker: &'a Broker,
    waiting: Vec<(i16, MonotonicTime)>,
}

impl<'a> ResponseTimes<'a> {
    pub(super) fn new(broker: &'a Broker) -> Self {
        Self { broker, waiting: Vec::new() }
    }

    /// Records when a response became ready.
    pub(super) fn ready(&mut self, api: i16, at: MonotonicTime) {
        self.waiting.push((api, at));
    }

    /// Returns the start time of a send, or `None` if no response is ready.
    pub(super) fn begin(&self) -> Option<MonotonicTime> {
        (!self.waiting.is_empty()).then(|| self.broker.monotonic_time())
    }

    /// Records that all ready responses have been sent.
    pub(super) fn done(&mut self, started_at: Option<MonotonicTime>) {
        let Some(started_at) = started_at else { return };
        let elapsed = self.broker.monotonic_time().duration_since(started_at);
        for responses in self.waiting.chunk_by(|first, second| first.0 == second.0) {
            let (api, _) = responses[0];
            self.broker.requests.add_repeated(api, Phase::Send, elapsed, responses.len() as u64);
        }
        for (api, ready) in self.waiting.drain(..) {
            self.broker.requests.add(api, Phase::ResponseQueue, started_at.duration_since(ready));
        }
    }
}
