//! When the metadata of each topic was fetched. Performs no I/O.
//!
//! A response covers only the requested topics, and several clients can share a cluster, so a
//! refresh says nothing about the age of any other topic.

use std::collections::HashMap;
use std::time::Duration;

use tokio::time::Instant;

/// The time of a metadata response.
#[derive(Clone, Copy)]
struct Stamp {
    at: Instant,
    /// The number of invalidations before the response.
    invalidations: u64,
}

/// The ages of the cached metadata.
pub(super) struct Ages {
    max_age: Duration,
    invalidations: u64,
    /// The last response of any kind. Every response lists the brokers.
    brokers: Option<Stamp>,
    /// The last response that listed all topics.
    all_topics: Option<Stamp>,
    /// The responses for named topics since `all_topics`.
    topics: HashMap<String, Stamp>,
}

impl Ages {
    pub(super) fn new(max_age: Duration) -> Self {
        Self { max_age, invalidations: 0, brokers: None, all_topics: None, topics: HashMap::new() }
    }

    /// Records a response for these topics.
    pub(super) fn record<'a>(&mut self, topics: impl Iterator<Item = &'a str>, now: Instant) {
        let stamp = Stamp { at: now, invalidations: self.invalidations };
        self.brokers = Some(stamp);
        self.topics.extend(topics.map(|topic| (topic.to_owned(), stamp)));
    }

    /// Records a response for all topics.
    pub(super) fn record_all(&mut self, now: Instant) {
        self.record(std::iter::empty(), now);
        self.all_topics = self.brokers;
        self.topics.clear();
    }

    /// Marks all metadata as stale.
    pub(super) fn invalidate(&mut self) {
        self.invalidations += 1;
    }

    pub(super) fn are_brokers_fresh(&self, now: Instant) -> bool {
        self.is_fresh(self.brokers, now)
    }

    pub(super) fn is_topic_list_fresh(&self, now: Instant) -> bool {
        self.is_fresh(self.all_topics, now)
    }

    pub(super) fn is_topic_fresh(&self, topic: &str, now: Instant) -> bool {
        self.is_fresh(self.stamp_of(topic), now)
    }

    /// Returns whether a topic's metadata has reached the maximum age. Ignores invalidations.
    pub(super) fn has_expired(&self, topic: &str, now: Instant) -> bool {
        self.stamp_of(topic).is_none_or(|stamp| now - stamp.at >= self.max_age)
    }

    fn stamp_of(&self, topic: &str) -> Option<Stamp> {
        self.topics.get(topic).copied().or(self.all_topics)
    }

    fn is_fresh(&self, stamp: Option<Stamp>, now: Instant) -> bool {
        stamp.is_some_and(|stamp| {
            stamp.invalidations == self.invalidations && now - stamp.at < self.max_age
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refresh_of_one_topic_leaves_the_others_stale() {
        let start = Instant::now();
        let later = start + Duration::from_secs(2);
        let mut ages = Ages::new(Duration::from_secs(2));
        ages.record_all(start);
        assert!(ages.is_topic_fresh("quiet", start) && ages.is_topic_list_fresh(start));
        ages.record(["busy"].into_iter(), later);
        assert!(ages.is_topic_fresh("busy", later) && ages.are_brokers_fresh(later));
        assert!(ages.has_expired("quiet", later) && !ages.is_topic_list_fresh(later));

        ages.invalidate();
        ages.record(["quiet"].into_iter(), later);
        assert!(ages.is_topic_fresh("quiet", later));
        assert!(!ages.is_topic_fresh("busy", later) && !ages.has_expired("busy", later));
    }
}
