//! Tracks the identity of the topics of a sink task. Performs no I/O.
//!
//! Offsets repeat when several topics are routed to one name, and when a topic is recreated. A sink
//! that derives IDs from offsets therefore lists, in its destination, the topic IDs that it has
//! written under each name. A topic's position in that list is its generation. Each sink stores the
//! lists in its own way, and caches here what it has derived from them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The maximum number of cached names per topic. Time-based routing creates names indefinitely.
const NAMES_MAX: usize = 1000;
/// The time after which a topic ID that the destination rejected is stored again.
const STORE_BACKOFF: Duration = Duration::from_secs(10);

/// The IDs of a task's topics, and a `T` for each name that a topic's records have after transforms.
pub struct Generations<T> {
    topics: BTreeMap<Arc<str>, Topic<T>>,
    /// The time at which the cache expires, because an ID could not be stored.
    retry_at: Option<Instant>,
}

struct Topic<T> {
    /// `None` if the cluster has no topic IDs.
    id: Option<String>,
    is_recreated: bool,
    resolved: BTreeMap<String, T>,
}

impl<T> Default for Generations<T> {
    fn default() -> Self {
        Self { topics: BTreeMap::new(), retry_at: None }
    }
}

impl<T> Generations<T> {
    /// Records a topic's ID, as `SinkTask::topic_identified` reports it.
    pub fn topic_identified(&mut self, name: &Arc<str>, id: &str) {
        let topic = self.topic(name);
        let former = topic.id.replace(id.to_owned());
        if former.as_deref() != Some(id) {
            topic.is_recreated |= former.is_some();
            topic.resolved.clear();
        }
    }

    /// Returns a topic's ID, if the cluster has topic IDs.
    pub fn id(&self, topic: &str) -> Option<&str> {
        self.topics.get(topic)?.id.as_deref()
    }

    /// Returns true if a topic's ID has changed while the task was running.
    pub fn is_recreated(&self, topic: &str) -> bool {
        self.topics.get(topic).is_some_and(|topic| topic.is_recreated)
    }

    /// Returns what was resolved for the records of `topic` that are named `name` after transforms.
    pub fn get(&self, topic: &str, name: &str) -> Option<&T> {
        self.topics.get(topic)?.resolved.get(name)
    }

    /// Caches a value for [`get`](Self::get).
    pub fn insert(&mut self, topic: &Arc<str>, name: &str, resolved: T) {
        self.topic(topic).resolved.insert(name.to_owned(), resolved);
    }

    /// Notes that an ID could not be stored. The first failure is often transient, so the next batch
    /// tries again. After a repeated failure, a later batch does.
    pub fn store_failed(&mut self, is_repeated: bool) {
        let backoff = if is_repeated { STORE_BACKOFF } else { Duration::ZERO };
        self.retry_at.get_or_insert_with(|| Instant::now() + backoff);
    }

    /// Discards the cached values, because the destination may have changed.
    pub fn forget(&mut self) {
        self.topics.values_mut().for_each(|topic| topic.resolved.clear());
    }

    /// Returns the number of names that the cache holds at most after [`trim`](Self::trim).
    pub fn capacity(&self) -> usize {
        NAMES_MAX * self.topics.len()
    }

    /// Bounds the size and the age of the cache. It must not be called during a batch.
    pub fn trim(&mut self) {
        let is_due = self.retry_at.take_if(|time| *time <= Instant::now()).is_some();
        if is_due || self.topics.values().any(|topic| topic.resolved.len() > NAMES_MAX) {
            self.forget();
        }
    }

    fn topic(&mut self, name: &Arc<str>) -> &mut Topic<T> {
        let new = || Topic { id: None, is_recreated: false, resolved: BTreeMap::new() };
        self.topics.entry(Arc::clone(name)).or_insert_with(new)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_new_id_or_a_due_retry_discards_what_was_resolved() {
        let topic: Arc<str> = "orders".into();
        let mut generations = Generations::default();
        generations.topic_identified(&topic, "a");
        generations.insert(&topic, "routed", 0);
        generations.topic_identified(&topic, "a");
        generations.trim();
        assert_eq!(generations.get(&topic, "routed"), Some(&0));
        assert!(!generations.is_recreated(&topic));

        generations.topic_identified(&topic, "b");
        assert_eq!(generations.get(&topic, "routed"), None);
        assert!(generations.is_recreated(&topic));

        generations.insert(&topic, "routed", 1);
        generations.store_failed(false);
        generations.trim();
        assert_eq!(generations.get(&topic, "routed"), None);
    }
}
