//! Topic lists defined by settings. Statements cannot write to read-only topics, because other
//! components of the cluster store their state there. `SHOW TOPICS` omits hidden topics.

use fancy_regex::Regex;
use ottla_java::regex::anchored_pattern;

use crate::error::{Error, Result};
use crate::expression::Settings;

/// Settings that list topic names or patterns.
const READ_ONLY: &str = "ksql.readonly.topics";
const HIDDEN: &str = "ksql.hidden.topics";

/// Default value of both settings.
const DEFAULT: &str = "_confluent.*,__confluent.*,_schemas,__consumer_offsets,__transaction_state,__share_group_state,\
     connect-configs,connect-offsets,connect-status,connect-statuses";

/// Prefix of the SQL server's internal topics, which are always read-only and hidden.
const INTERNAL_TOPIC_PREFIX: &str = "_confluent-ksql-";

/// The topics listed in a setting.
pub struct TopicFilter {
    entries: Vec<TopicMatcher>,
}

enum TopicMatcher {
    Name(String),
    Prefix(String),
    Pattern(Regex),
}

impl TopicFilter {
    /// Returns the read-only topics defined by the server's settings.
    ///
    /// # Errors
    /// Fails if a pattern is not a valid regular expression.
    pub fn read_only(settings: &Settings) -> Result<Self> {
        let mut topics = Self::from_setting(settings, READ_ONLY)?;
        topics.entries.push(TopicMatcher::Name(processing_log_topic(settings)));
        Ok(topics)
    }

    /// Returns the hidden topics, which only `SHOW ALL TOPICS` lists.
    ///
    /// # Errors
    /// Fails if a pattern is not a valid regular expression.
    pub fn hidden(settings: &Settings) -> Result<Self> {
        Self::from_setting(settings, HIDDEN)
    }

    fn from_setting(settings: &Settings, key: &str) -> Result<Self> {
        let named = settings
            .get(key)
            .map_or(DEFAULT, String::as_str)
            .split(',')
            .map(str::trim)
            .filter(|text| !text.is_empty())
            .map(|text| parse_matcher(key, text));
        let mut entries = named.collect::<Result<Vec<_>>>()?;
        entries.push(TopicMatcher::Prefix(INTERNAL_TOPIC_PREFIX.to_owned()));
        Ok(Self { entries })
    }

    /// Returns true if `topic` matches an entry.
    pub fn contains(&self, topic: &str) -> bool {
        self.entries.iter().any(|entry| match entry {
            TopicMatcher::Name(name) => name == topic,
            TopicMatcher::Prefix(start) => topic.starts_with(start),
            TopicMatcher::Pattern(pattern) => pattern.is_match(topic).unwrap_or(true),
        })
    }
}

/// Parses an entry. Most entries are names or prefixes, which are cheaper than a regular
/// expression.
fn parse_matcher(key: &str, text: &str) -> Result<TopicMatcher> {
    let is_literal =
        |text: &str| text.chars().all(|char| char.is_ascii_alphanumeric() || "_-".contains(char));
    if is_literal(text) {
        return Ok(TopicMatcher::Name(text.to_owned()));
    }
    if let Some(start) = text.strip_suffix(".*").filter(|start| is_literal(start)) {
        return Ok(TopicMatcher::Prefix(start.to_owned()));
    }
    let pattern = Regex::new(&anchored_pattern(text)).map_err(|error| {
        Error::new(format!(
            "Invalid value {text} for configuration {key}: not a valid regular expression: {error}"
        ))
    })?;
    Ok(TopicMatcher::Pattern(pattern))
}

/// Returns the name of the processing log topic, where queries report the records that they skip.
pub fn processing_log_topic(settings: &Settings) -> String {
    let text = |key: &str| settings.get(key).map_or("", String::as_str);
    match text("ksql.logging.processing.topic.name") {
        "" => format!("{}ksql_processing_log", text("ksql.service.id")),
        name => name.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn are_read_only(settings: &[(&str, &str)], topics: &[&str]) -> Vec<bool> {
        let pairs = settings.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
        let read_only = TopicFilter::read_only(&pairs.collect()).expect("valid");
        topics.iter().map(|topic| read_only.contains(topic)).collect()
    }

    #[test]
    fn internal_topics_are_read_only() {
        let service = ("ksql.service.id", "default_");
        let topics = [
            "_confluent-ksql-default__command_topic",
            "default_ksql_processing_log",
            "__consumer_offsets",
            "_schemas",
            "_schemas2",
            "orders",
        ];
        assert_eq!(are_read_only(&[service], &topics), [true, true, true, true, false, false]);
        let own =
            [service, (READ_ONLY, "ord.rs, .*2"), ("ksql.logging.processing.topic.name", "log")];
        assert_eq!(are_read_only(&own, &topics), [true, false, false, false, true, true]);
        assert!(TopicFilter::read_only(&[(READ_ONLY.to_owned(), "(".to_owned())].into()).is_err());
    }

    #[test]
    fn topics_are_hidden_by_their_names_and_patterns() {
        let topics = ["_confluent-ksql-default__command_topic", "_schemas", "secret-1", "orders"];
        for (settings, expected) in [
            (vec![], [true, true, false, false]),
            (vec![(HIDDEN.to_owned(), "secret.*".to_owned())], [true, false, true, false]),
            (vec![(HIDDEN.to_owned(), String::new())], [true, false, false, false]),
        ] {
            let hidden = TopicFilter::hidden(&settings.into_iter().collect()).expect("valid");
            assert_eq!(topics.map(|topic| hidden.contains(topic)), expected);
        }
    }
}
