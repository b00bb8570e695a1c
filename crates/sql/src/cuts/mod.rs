//! The cuts and marks by which a service's views and queries agree on a state of the sources (ADR 16).
//!
//! A cut proposes offsets at which views stop. A mark says which offsets of its sources a view's topic
//! reflects. Both are records of one topic. This module performs no I/O: the server passes that
//! topic's records in, and writes the records that it takes out.

mod agreement;
mod history;
mod offsets;
mod record;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use bytes::Bytes;

pub use agreement::SourceState;
pub(crate) use history::History;
use offsets::covers;
pub use offsets::{Frontier, Offsets};
pub use record::{CutRecord, Mark, MarkStatus};

/// The topic that a cut names if it only advances the time.
pub(crate) const CLOCK_TOPIC: &str = "";
/// The minimum time between two cuts of a topic, which limits how often views commit.
const SPACING_MS: i64 = 40;
/// A record that has not arrived after this time may be lost, and is written again.
pub(crate) const RETRY_MS: i64 = 1000;

/// A server's knowledge of the service's cuts and marks. Clones share their state.
#[derive(Clone)]
pub struct Cuts {
    shared: Arc<Mutex<Shared>>,
    on_outgoing: Arc<dyn Fn() + Send + Sync>,
}

#[derive(Default)]
struct Shared {
    history: History,
    /// Whether the topic has been read to its end.
    is_loaded: bool,
    proposals: BTreeMap<Arc<str>, Proposal>,
    outgoing: Vec<(Bytes, Option<Bytes>)>,
}

/// This server's last proposal for a topic.
struct Proposal {
    sent_at: i64,
    is_pending: bool,
}

impl Cuts {
    /// Creates an empty history. `on_outgoing` is called when there is a record to write.
    pub fn new(on_outgoing: impl Fn() + Send + Sync + 'static) -> Self {
        Self { shared: Arc::default(), on_outgoing: Arc::new(on_outgoing) }
    }

    /// Sets the application ID of the query that writes marks for each view's topic. The marks of the
    /// queries that are no longer among them are removed.
    pub fn set_writers(&self, writers: BTreeMap<Arc<str>, Arc<str>>) {
        let previous = std::mem::replace(&mut self.lock().history.writers, writers.clone());
        for (topic, writer) in previous {
            if writers.get(&topic) != Some(&writer) {
                self.write(&CutRecord::Removal(writer));
            }
        }
    }

    /// Applies the topic's next record. Returns the topic that it is about.
    pub fn apply(
        &self,
        offset: i64,
        time_ms: i64,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> Option<Arc<str>> {
        let mut shared = self.lock();
        match CutRecord::decode(key, value)? {
            CutRecord::Cut(topic, offsets) => {
                if let Some(proposal) = shared.proposals.get_mut(&topic) {
                    proposal.is_pending = false;
                }
                shared.history.add_cut(offset, time_ms, Arc::clone(&topic), offsets);
                Some(topic)
            }
            CutRecord::Mark(mark) => {
                let topic = Arc::clone(&mark.topic);
                shared.history.add_mark(mark);
                Some(topic)
            }
            CutRecord::Removal(writer) => {
                shared.history.remove_marks(&writer);
                None
            }
        }
    }

    /// Lets the views advance, because the topic has been read to its end.
    pub fn set_loaded(&self) {
        self.lock().is_loaded = true;
    }

    /// Forgets all records, because the topic has lost some. The views then write theirs again.
    pub fn reset(&self) {
        let mut shared = self.lock();
        shared.is_loaded = false;
        shared.history.clear();
        shared.proposals.clear();
    }

    /// Queues a record for the topic.
    pub fn write(&self, record: &CutRecord) {
        self.lock().outgoing.push((record.key(), record.encode_value()));
        (self.on_outgoing)();
    }

    /// Returns the keys and values to write, in order.
    pub fn take_outgoing(&self) -> Vec<(Bytes, Option<Bytes>)> {
        std::mem::take(&mut self.lock().outgoing)
    }

    /// Returns true if a running view writes marks for this topic.
    pub fn has_writer(&self, topic: &str) -> bool {
        self.lock().history.writers.contains_key(topic)
    }

    /// Returns the last mark of a view's topic, whatever its status is.
    pub fn last_mark(&self, topic: &str) -> Option<Arc<Mark>> {
        self.lock().history.last_mark_of(topic).cloned()
    }

    /// Returns true if a view's last mark lacks the last cut or mark of one of these sources.
    pub fn is_behind(&self, topic: &str, sources: &[String]) -> bool {
        let history = &self.lock().history;
        let Some(mark) = history.last_mark_of(topic) else { return false };
        sources.iter().any(|source| {
            let latest = if history.is_view(source) {
                history.last_mark_of(source).map(|input| input.ends())
            } else {
                history.last_cut(source).map(|(_, cut)| cut)
            };
            let read = mark.frontier.get(source.as_str());
            latest.zip(read).is_some_and(|(latest, read)| !read.covers(latest))
        })
    }

    /// Returns the latest state for which each of these views' topics has a mark.
    pub fn agree<'t>(&self, topics: impl IntoIterator<Item = &'t str>) -> Option<SourceState> {
        self.lock().history.agree(topics)
    }

    /// Calls `read`, unless the topic is still being loaded.
    pub(crate) fn with_history<T>(&self, read: impl FnOnce(&History) -> T) -> Option<T> {
        let shared = self.lock();
        shared.is_loaded.then(|| read(&shared.history))
    }

    /// Proposes a cut, unless this server has just proposed one for the topic.
    pub(crate) fn propose(&self, topic: &Arc<str>, offsets: Offsets, now: i64) {
        let mut shared = self.lock();
        let is_early = shared.proposals.get(topic).is_some_and(|last| {
            let wait_ms = if last.is_pending { RETRY_MS } else { SPACING_MS };
            (last.sent_at..last.sent_at + wait_ms).contains(&now)
        });
        if is_early {
            return;
        }
        shared.proposals.insert(Arc::clone(topic), Proposal { sent_at: now, is_pending: true });
        drop(shared);
        self.write(&CutRecord::Cut(Arc::clone(topic), offsets));
    }

    /// Returns true if this server's last proposal for a topic is still on its way.
    pub(crate) fn is_pending(&self, topic: &str, now: i64) -> bool {
        let shared = self.lock();
        let last = shared.proposals.get(topic);
        last.is_some_and(|last| last.is_pending && now < last.sent_at + RETRY_MS)
    }

    fn lock(&self) -> MutexGuard<'_, Shared> {
        self.shared.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
