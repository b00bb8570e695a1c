//! Detects local state that may have missed tombstones.
//!
//! Compaction keeps a tombstone for at least `delete.retention.ms`. State that was up to date more
//! recently than that finds every later tombstone in its changelog. Older state would keep the rows
//! whose tombstones are gone, unless the changelog has not grown since.

use std::collections::BTreeSet;

use ottla_client::Admin;
use ottla_client::admin::{
    ConfigEntry, ConfigResource, ConfigResourceKind, DescribeConfigsOptions,
};
use ottla_streams_core::Result;

use crate::errors::client_error;

const CLEANUP_POLICY: &str = "cleanup.policy";
const DELETE_RETENTION: &str = "delete.retention.ms";
/// Kafka's default, which applies if the application may not describe the topic's settings.
const DEFAULT_DELETE_RETENTION_MS: i64 = 86_400_000;

/// Returns one of the topics that may have removed tombstones which are at most `age_ms` old.
pub(crate) async fn topic_with_expired_tombstones(
    admin: &Admin,
    topics: BTreeSet<&str>,
    age_ms: i64,
) -> Result<Option<String>> {
    if topics.is_empty() {
        return Ok(None);
    }
    let resource =
        |name: &str| ConfigResource { kind: ConfigResourceKind::Topic, name: name.to_owned() };
    let resources: Vec<_> = topics.into_iter().map(resource).collect();
    let keys = Some([CLEANUP_POLICY, DELETE_RETENTION].map(str::to_owned).into());
    let options = DescribeConfigsOptions { keys, ..DescribeConfigsOptions::default() };
    let described = admin.describe_configs(&resources, &options).await;
    let mut described = described.map_err(|error| client_error(&error))?.into_iter();
    let expired = described.find(|(_, entries)| {
        tombstone_lifetime_ms(entries.as_deref().unwrap_or_default()) <= age_ms
    });
    Ok(expired.map(|(resource, _)| resource.name))
}

fn tombstone_lifetime_ms(entries: &[ConfigEntry]) -> i64 {
    let value = |key: &str| entries.iter().find(|entry| entry.name == key)?.value.as_deref();
    if value(CLEANUP_POLICY).is_some_and(|policy| !policy.contains("compact")) {
        return i64::MAX;
    }
    let configured = value(DELETE_RETENTION).and_then(|text| text.parse().ok());
    configured.unwrap_or(DEFAULT_DELETE_RETENTION_MS)
}
