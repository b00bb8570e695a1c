//! The cluster's client metrics subscriptions, with their patterns compiled. Performs no I/O.

use fancy_regex::Regex;
use ottla_java::regex::anchored_pattern;
use ottla_metadata::config::client_metrics::{RequestedMetrics, Subscription};

use super::client::Client;

/// Subscriptions, each with its patterns by selector.
#[derive(Default)]
pub(super) struct Subscriptions(Vec<(Subscription, Vec<(String, Regex)>)>);

impl Subscriptions {
    /// Compiles the patterns. A subscription that uses Java-only regex syntax is skipped with a
    /// warning.
    pub(super) fn new(subscriptions: Vec<Subscription>) -> Self {
        let compiled = subscriptions.into_iter().filter_map(|subscription| {
            let patterns = subscription.patterns.iter().map(|(selector, pattern)| {
                let regex = Regex::new(&anchored_pattern(pattern)).inspect_err(|error| {
                    tracing::warn!(
                        subscription = subscription.name, pattern, %error,
                        "ignoring a client metrics subscription: its pattern is not supported"
                    );
                });
                Some((selector.clone(), regex.ok()?))
            });
            let patterns = patterns.collect::<Option<Vec<_>>>()?;
            Some((subscription, patterns))
        });
        Self(compiled.collect())
    }

    /// Returns the union of the subscriptions that match a client.
    pub(super) fn requested_metrics(&self, client: &Client) -> RequestedMetrics {
        // A pattern that exceeds the backtracking limit is treated as not matching.
        let matches = |(selector, regex): &(String, Regex)| {
            client
                .selector_value(selector)
                .is_some_and(|text| regex.is_match(&*text).unwrap_or(false))
        };
        let matching = self.0.iter().filter(|(_, patterns)| patterns.iter().all(matches));
        RequestedMetrics::from_subscriptions(
            &matching.map(|(subscription, _)| subscription).collect::<Vec<_>>(),
        )
    }
}
