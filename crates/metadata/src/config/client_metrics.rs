//! Parses client metrics subscriptions (KIP-714) and merges the subscriptions that match a client.

use std::collections::{BTreeMap, BTreeSet};

use ottla_java::order::{sort_as_copied_hash_set, sort_as_hash_map};
use ottla_wire::Uuid;
use ottla_wire::records::crc32c;

use super::{Values, list_items};
use crate::{MetadataImage, ResourceType};

/// The default `interval.ms`. As in Kafka, no client gets a longer interval.
const INTERVAL_MS_DEFAULT: i32 = 300_000;

/// The prefix that matches every metric.
const ALL: &str = "*";

/// A client metrics subscription.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Subscription {
    pub name: String,
    /// Regular expressions by selector; a client has to match all of them.
    pub patterns: BTreeMap<String, String>,
    prefixes: Vec<String>,
    interval_ms: i32,
}

impl Subscription {
    /// Returns the cluster's subscriptions, in the order in which Kafka merges them.
    #[must_use]
    pub fn all(image: &MetadataImage) -> Vec<Self> {
        let own = image.configs.iter().filter(|(it, _)| it.kind == ResourceType::ClientMetrics);
        let mut all: Vec<Self> = own.map(|(it, values)| Self::new(&it.name, values)).collect();
        sort_as_hash_map(&mut all, |subscription| &subscription.name);
        all
    }

    /// Parses values that the controller has already validated.
    #[must_use]
    pub fn new(name: &str, values: &Values) -> Self {
        let value = |key: &str| values.get(key).map_or("", String::as_str);
        let patterns = list_items(value("match"))
            .filter_map(|entry| entry.split_once('='))
            .map(|(selector, pattern)| (selector.trim().to_owned(), pattern.trim().to_owned()));
        let mut prefixes = distinct(list_items(value("metrics")));
        sort_as_copied_hash_set(&mut prefixes, |prefix| prefix);
        Self {
            name: name.to_owned(),
            patterns: patterns.collect(),
            prefixes,
            interval_ms: value("interval.ms").trim().parse().unwrap_or(INTERVAL_MS_DEFAULT),
        }
    }
}

/// The metrics that a client should push, and the push interval.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestedMetrics {
    /// Metric name prefixes in Kafka's order, or just `*` for all metrics.
    pub prefixes: Vec<String>,
    pub interval_ms: i32,
}

impl RequestedMetrics {
    /// Merges the subscriptions that match a client, using their shortest interval.
    #[must_use]
    pub fn from_subscriptions(matching: &[&Subscription]) -> Self {
        let all = matching.iter().flat_map(|subscription| &subscription.prefixes);
        let mut prefixes = distinct(all.map(String::as_str));
        if prefixes.iter().any(|prefix| prefix == ALL) {
            prefixes = vec![ALL.to_owned()];
        }
        sort_as_hash_map(&mut prefixes, |prefix| prefix);
        let intervals = matching.iter().map(|subscription| subscription.interval_ms);
        Self { prefixes, interval_ms: intervals.fold(INTERVAL_MS_DEFAULT, i32::min) }
    }

    /// Returns true if the named metric is requested.
    #[must_use]
    pub fn contains(&self, name: &str) -> bool {
        self.prefixes.iter().any(|prefix| prefix == ALL || name.starts_with(prefix.as_str()))
    }

    /// Returns the subscription ID for a client instance. It is computed as in Kafka, so the client
    /// can switch to any broker.
    #[must_use]
    pub fn subscription_id(&self, instance_id: Uuid) -> i32 {
        let text = format!("[{}]{}", self.prefixes.join(", "), self.interval_ms);
        let (words, _) = instance_id.as_bytes().as_chunks::<4>();
        let checksum = crc32c(text.as_bytes()).cast_signed();
        words.iter().fold(checksum, |id, word| id ^ i32::from_be_bytes(*word))
    }
}

/// Removes duplicate strings, preserving order.
fn distinct<'a>(texts: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut known = BTreeSet::new();
    texts.filter(|text| known.insert(*text)).map(str::to_owned).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn subscription(metrics: &str, interval_ms: &str) -> Subscription {
        let values = [("metrics", metrics), ("interval.ms", interval_ms)];
        Subscription::new(
            "s",
            &values.map(|(key, value)| (key.to_owned(), value.to_owned())).into(),
        )
    }

    #[test]
    fn clients_get_the_union_at_the_shortest_interval() {
        let one = subscription("b., a.", " 5000");
        let other = subscription("b.,c.", "1000");
        let requested = RequestedMetrics::from_subscriptions(&[&one, &other]);
        assert_eq!(BTreeSet::from_iter(&requested.prefixes).len(), 3);
        assert_eq!((requested.prefixes.len(), requested.interval_ms), (3, 1_000));
        assert!(requested.contains("a.rate") && !requested.contains("d.a."));
        let all = RequestedMetrics::from_subscriptions(&[&one, &subscription("x,*", "3600000")]);
        assert_eq!(all.prefixes, ["*"]);
        assert!(all.contains("d"));
        let none = RequestedMetrics::from_subscriptions(&[&subscription("", "3600000")]);
        assert_eq!(none, RequestedMetrics { prefixes: Vec::new(), interval_ms: 300_000 });
    }
}
