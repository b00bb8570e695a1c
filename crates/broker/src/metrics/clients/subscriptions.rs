//! Pure. The subscriptions of a cluster, with their patterns compiled.

use fancy_regex::{Captures, Regex};
use ottla_metadata::config::client_metrics::{RequestedMetrics, Subscription};

use super::client::Client;

/// Subscriptions, each with its patterns by selector.
#[derive(Default)]
pub(super) struct Subscriptions(Vec<(Subscription, Vec<(String, Regex)>)>);

impl Subscriptions {
    /// Compiles the patterns. A subscription with one that only Java knows is left out, with a warning.
    pub(super) fn new(subscriptions: Vec<Subscription>) -> Self {
        let compiled = subscriptions.into_iter().filter_map(|subscription| {
            let patterns = subscription.patterns.iter().map(|(selector, pattern)| {
                let regex = whole_match(pattern).inspect_err(|error| {
                    tracing::warn!(
                        subscription = subscription.name, pattern, %error,
                        "a subscription to client metrics matches no client: its pattern is not supported"
                    );
                });
                Some((selector.clone(), regex.ok()?))
            });
            let patterns = patterns.collect::<Option<Vec<_>>>()?;
            Some((subscription, patterns))
        });
        Self(compiled.collect())
    }

    /// The sum of the subscriptions that a client matches.
    pub(super) fn requested_of(&self, client: &Client) -> RequestedMetrics {
        // A pattern that backtracks too long fails, and so does not match.
        let matches = |(selector, regex): &(String, Regex)| {
            client.selected(selector).is_some_and(|text| regex.is_match(&*text).unwrap_or(false))
        };
        let matching = self.0.iter().filter(|(_, patterns)| patterns.iter().all(matches));
        RequestedMetrics::of(&matching.map(|(subscription, _)| subscription).collect::<Vec<_>>())
    }
}

/// Compiles a pattern of Java, in which text between `\Q` and `\E` stands for itself.
fn whole_match(pattern: &str) -> Result<Regex, Box<dyn std::error::Error>> {
    let escapes = Regex::new(r"\\Q(.*?)(?:\\E|$)|\\.")?;
    let plain = escapes.replace_all(pattern, |found: &Captures<'_, str>| match found.get(1) {
        Some(quoted) => fancy_regex::escape(quoted.as_str()).into_owned(),
        None => found[0].to_owned(),
    });
    Ok(Regex::new(&format!(r"\A(?:{plain})\z"))?)
}
