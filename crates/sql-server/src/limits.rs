//! Tracks the limits of the topics that queries write to. Limits are fetched when a query starts
//! and refreshed periodically.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use ottla_client::Admin;
use ottla_client::admin::{
    ConfigEntry, ConfigResource, ConfigResourceKind, ConfigSource, DescribeConfigsOptions,
};
use ottla_client::wire::records::compression::{Compression, CompressionType, compress};
use ottla_sql::limits::{LimitsLookup, TopicLimits};
use parking_lot::Mutex;
use tokio::sync::Notify;

const MAX_MESSAGE_BYTES: &str = "max.message.bytes";
const TIMESTAMP_AFTER_MAX: &str = "message.timestamp.after.max.ms";
const TIMESTAMP_BEFORE_MAX: &str = "message.timestamp.before.max.ms";
const CLEANUP_POLICY: &str = "cleanup.policy";
const RETENTION: &str = "retention.ms";
pub(crate) const RETENTION_FROM_APPEND: &str = "ottla.retention.from.append";
/// Kafka's default, which Ottla's brokers always count from the time of writing.
pub(crate) const DEFAULT_RETENTION_MS: i64 = 7 * 24 * 60 * 60 * 1000;
const COMPRESSION_TYPE: &str = "compression.type";
const TIMESTAMP_TYPE: &str = "message.timestamp.type";
const VALIDATION_MODE: &str = "ottla.schema.validation.mode";
/// Either of these settings enables schema validation for keys.
const KEY_VALIDATION: [&str; 2] =
    ["confluent.key.schema.validation", "redpanda.key.schema.id.validation"];
/// Either of these settings enables schema validation for values.
const VALUE_VALIDATION: [&str; 2] =
    ["confluent.value.schema.validation", "redpanda.value.schema.id.validation"];

/// Topic configuration refresh interval.
const REFRESH_INTERVAL: Duration = Duration::from_secs(30);

#[derive(Default)]
struct LimitsCache {
    by_topic: Mutex<BTreeMap<String, CachedLimits>>,
    refresh_requested: Notify,
}

#[derive(Default)]
struct CachedLimits {
    limits: Arc<TopicLimits>,
    /// False while the limits are unknown or are the cluster's defaults for new topics.
    is_topic_specific: bool,
}

/// Returns the size of `content` after compression with the named codec.
pub(crate) fn compressed_size(codec: &str, content: &[u8]) -> Option<usize> {
    let mut compressed = Vec::new();
    compress(Compression::new(CompressionType::from_name(codec)?), content, &mut compressed)
        .ok()?;
    Some(compressed.len())
}

/// Starts the task that tracks the limits.
pub(crate) fn start(admin: Admin) -> LimitsLookup {
    let cache = Arc::new(LimitsCache::default());
    tokio::spawn(refresh_loop(admin, Arc::downgrade(&cache)));
    Arc::new(move |topic| {
        let mut by_topic = cache.by_topic.lock();
        let topic = by_topic.entry(topic.to_owned()).or_default();
        if !topic.is_topic_specific {
            // A query's internal topics are created only when the query starts.
            cache.refresh_requested.notify_one();
        }
        Arc::clone(&topic.limits)
    })
}

async fn refresh_loop(admin: Admin, cache: Weak<LimitsCache>) {
    while let Some(cache) = cache.upgrade() {
        // This task exits once the server's engine has been dropped.
        let _ = tokio::time::timeout(REFRESH_INTERVAL, cache.refresh_requested.notified()).await;
        let topics: Vec<String> = {
            let mut by_topic = cache.by_topic.lock();
            by_topic.retain(|_, topic| Arc::strong_count(&topic.limits) > 1);
            by_topic.keys().cloned().collect()
        };
        if topics.is_empty() {
            continue;
        }
        let resource = |name| ConfigResource { kind: ConfigResourceKind::Topic, name };
        let resources: Vec<_> = topics.into_iter().map(resource).collect();
        let options = DescribeConfigsOptions {
            include_synonyms: true,
            keys: Some(
                [
                    MAX_MESSAGE_BYTES,
                    TIMESTAMP_AFTER_MAX,
                    TIMESTAMP_BEFORE_MAX,
                    TIMESTAMP_TYPE,
                    CLEANUP_POLICY,
                    RETENTION,
                    RETENTION_FROM_APPEND,
                    COMPRESSION_TYPE,
                    VALIDATION_MODE,
                ]
                .into_iter()
                .chain(KEY_VALIDATION)
                .chain(VALUE_VALIDATION)
                .map(str::to_owned)
                .collect(),
            ),
            ..DescribeConfigsOptions::default()
        };
        let described = match admin.describe_configs(&resources, &options).await {
            Ok(described) => described,
            Err(error) => {
                tracing::debug!(%error, "the limits of the queries' topics are not known");
                continue;
            }
        };
        let set = |limits: &TopicLimits, value: &dyn Fn(&str) -> i64| {
            limits.set(value(MAX_MESSAGE_BYTES), value(TIMESTAMP_AFTER_MAX));
            limits.set_past_ms_max(value(TIMESTAMP_BEFORE_MAX));
        };
        let mut by_topic = cache.by_topic.lock();
        let entries = described.iter().find_map(|(_, entries)| entries.as_ref().ok());
        let usual = |key: &str| entries.map_or(i64::MAX, |entries| default_limit(entries, key));
        for (resource, entries) in &described {
            let Some(topic) = by_topic.get_mut(&resource.name) else { continue };
            match entries {
                Ok(entries) => {
                    topic.is_topic_specific = true;
                    set(&topic.limits, &|key| effective_limit(entries, key));
                    topic
                        .limits
                        .set_codec(value(entries, COMPRESSION_TYPE).map_or("", String::as_str));
                    let policy = value(entries, CLEANUP_POLICY);
                    topic
                        .limits
                        .set_compacted(policy.is_some_and(|policy| policy.contains("compact")));
                    let retention_ms = effective_limit(entries, RETENTION);
                    let counts_from_append = value(entries, RETENTION_FROM_APPEND)
                        .is_some_and(|on| on == "true" || retention_ms == DEFAULT_RETENTION_MS);
                    let expires = policy.is_some_and(|policy| policy.contains("delete"))
                        && !counts_from_append;
                    topic
                        .limits
                        .set_retention_ms((expires && retention_ms >= 0).then_some(retention_ms));
                    set_validation(&topic.limits, entries);
                }
                // The topic does not exist yet, or this server is not authorized to describe its
                // configuration.
                Err(_) if !topic.is_topic_specific => set(&topic.limits, &usual),
                Err(_) => {}
            }
        }
    }
}

fn set_validation(limits: &TopicLimits, entries: &[ConfigEntry]) {
    let is_enabled = |keys: [&str; 2]| {
        let mut values = keys.into_iter().filter_map(|key| value(entries, key));
        values.any(|value| value.trim().eq_ignore_ascii_case("true"))
    };
    let mode = value(entries, VALIDATION_MODE).map_or("", |mode| mode.trim());
    limits.set_validated(
        mode == "content" && is_enabled(KEY_VALIDATION),
        matches!(mode, "content" | "value-content") && is_enabled(VALUE_VALIDATION),
    );
}

fn number(value: Option<&String>) -> i64 {
    value.and_then(|value| value.parse().ok()).unwrap_or(i64::MAX)
}

fn value<'e>(entries: &'e [ConfigEntry], key: &str) -> Option<&'e String> {
    entries.iter().find(|entry| entry.name == key)?.value.as_ref()
}

/// Returns a topic's effective limit.
fn effective_limit(entries: &[ConfigEntry], key: &str) -> i64 {
    match value(entries, TIMESTAMP_TYPE).map(String::as_str) {
        // The broker overwrites the record timestamps.
        Some("LogAppendTime") if key != MAX_MESSAGE_BYTES => i64::MAX,
        _ => number(value(entries, key)),
    }
}

/// Returns the default limit for new topics, which is the first synonym that is not a topic
/// override.
fn default_limit(entries: &[ConfigEntry], key: &str) -> i64 {
    let mut synonyms =
        entries.iter().filter(|entry| entry.name == key).flat_map(|entry| &entry.synonyms);
    let usual = synonyms.find(|synonym| synonym.source != ConfigSource::DynamicTopic);
    usual.map_or_else(|| effective_limit(entries, key), |synonym| number(synonym.value.as_ref()))
}

#[cfg(test)]
mod tests {
    use ottla_client::admin::{ConfigSynonym, ConfigValueKind};

    use super::*;

    /// Creates an entry whose synonyms are the optional topic override, the broker's value and
    /// Kafka's default.
    fn entry(name: &str, topic: Option<i64>, broker: i64) -> ConfigEntry {
        let synonym = |value: i64, source| ConfigSynonym {
            name: String::new(),
            value: Some(value.to_string()),
            source,
        };
        let own = topic.map(|value| synonym(value, ConfigSource::DynamicTopic));
        let others = [(broker, ConfigSource::StaticBroker), (1, ConfigSource::Default)];
        let others = others.map(|(value, source)| synonym(value, source));
        let synonyms: Vec<_> = own.into_iter().chain(others).collect();
        ConfigEntry {
            name: name.to_owned(),
            value: synonyms[0].value.clone(),
            source: synonyms[0].source,
            is_sensitive: false,
            is_read_only: false,
            synonyms,
            kind: ConfigValueKind::Long,
            documentation: None,
        }
    }

    #[test]
    fn new_topics_have_the_limits_of_their_broker() {
        let entries =
            [entry(MAX_MESSAGE_BYTES, Some(50), 70), entry(TIMESTAMP_AFTER_MAX, None, 90)];
        assert_eq!(
            [MAX_MESSAGE_BYTES, TIMESTAMP_AFTER_MAX].map(|key| effective_limit(&entries, key)),
            [50, 90]
        );
        assert_eq!(
            [MAX_MESSAGE_BYTES, TIMESTAMP_AFTER_MAX].map(|key| default_limit(&entries, key)),
            [70, 90]
        );
        let time = ConfigEntry {
            value: Some("LogAppendTime".to_owned()),
            ..entry(TIMESTAMP_TYPE, None, 0)
        };
        let entries =
            [entry(MAX_MESSAGE_BYTES, None, 70), entry(TIMESTAMP_AFTER_MAX, None, 90), time];
        assert_eq!(
            [MAX_MESSAGE_BYTES, TIMESTAMP_AFTER_MAX].map(|key| effective_limit(&entries, key)),
            [70, i64::MAX]
        );
    }
}
