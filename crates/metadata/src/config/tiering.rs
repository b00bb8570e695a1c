//! Object storage configuration: which topics use it, Kafka's plugin settings, and the constraints
//! between retention limits.

use ottla_settings::{Invalid, list_items};

use super::broker::{
    OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS, REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX,
    REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX,
};
use super::resolve::{self, Layers, Values};
use super::{TopicSetting, topic};

/// The topic that lists remote segments. Snapshots list them too.
pub const SEGMENTS_TOPIC: &str = "__remote_log_metadata";

/// The local retention value that means "same as the total retention".
const USE_TOTAL_RETENTION: i64 = -2;

/// Returns true if these topic overrides enable tiered storage.
#[must_use]
pub fn is_enabled(overrides: &Values) -> bool {
    flag(overrides, topic::REMOTE_STORAGE_ENABLE) == Some(true)
}

/// Returns true if these topic overrides make the topic diskless.
#[must_use]
pub fn is_diskless(overrides: &Values) -> bool {
    flag(overrides, topic::OTTLA_DISKLESS_ENABLE) == Some(true)
}

/// Returns the topic's value for `ottla.remote.snapshot.enable`, or `None` if it is not set.
#[must_use]
pub fn snapshot_override(overrides: &Values) -> Option<bool> {
    flag(overrides, topic::OTTLA_REMOTE_SNAPSHOT_ENABLE)
}

/// Returns true if a broker with object storage and the configuration `layers` writes snapshots of
/// topic `name`, whose overrides are `overrides`.
///
/// Diskless topics always get snapshots. Other topics get none if
/// `ottla.remote.snapshot.interval.ms` is -1, and otherwise follow `ottla.remote.snapshot.enable`.
/// If that is not set, snapshots cover tiered topics and topics that hold state: compacted topics,
/// and topics named like the internal topics of servers or Kafka Streams.
#[must_use]
pub fn snapshots_enabled(name: &str, overrides: Option<&Values>, layers: Layers<'_>) -> bool {
    if overrides.is_some_and(is_diskless) {
        return true;
    }
    let interval = layers.first_value(OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS.name());
    if interval.is_some_and(|value| value.trim().parse() == Ok(-1)) {
        return false;
    }
    overrides.and_then(snapshot_override).unwrap_or_else(|| {
        let policies = resolve::topic_value(topic::CLEANUP_POLICY.entry(), overrides, layers);
        let is_compacted = list_items(&policies).any(|policy| policy == "compact");
        let is_named_as_state = name.starts_with('_')
            || ["-changelog", "-repartition"].iter().any(|end| name.ends_with(end));
        name != SEGMENTS_TOPIC
            && (overrides.is_some_and(is_enabled) || is_compacted || is_named_as_state)
    })
}

fn flag(overrides: &Values, setting: TopicSetting<bool>) -> Option<bool> {
    overrides.get(setting.name()).map(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Returns true if the setting belongs to one of Kafka's tiered storage plugins. These settings are
/// not defined in any table; the node reads them at startup.
pub(super) fn is_plugin_setting(originals: &Values, name: &str) -> bool {
    [REMOTE_LOG_STORAGE_MANAGER_IMPL_PREFIX, REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX]
        .into_iter()
        .any(|setting| {
            let prefix =
                originals.get(setting.name()).map(|prefix| prefix.trim()).or(setting.key().default);
            prefix.is_some_and(|prefix| name.starts_with(prefix))
        })
}

/// A tiered log's retention limits, in either milliseconds or bytes.
#[derive(Clone, Debug)]
pub struct Retention {
    total: Limit,
    local: Limit,
    copy_lag: Limit,
}

#[derive(Clone, Debug)]
struct Limit {
    key: String,
    value: i64,
}

impl Limit {
    fn read(
        setting: TopicSetting<i64>,
        prefix: &str,
        overrides: Option<&Values>,
        layers: Layers<'_>,
    ) -> Self {
        let value = resolve::topic_value(setting.entry(), overrides, layers).parse().unwrap_or(-1);
        Self { key: format!("{prefix}{setting}"), value }
    }

    fn invalid(&self, reason: String) -> Invalid {
        Invalid { key: self.key.clone(), value: Some(self.value.to_string()), reason }
    }
}

impl Retention {
    /// Reads a topic's limits in milliseconds. Error messages prepend `prefix` (`log.` for a broker)
    /// to the setting's name.
    #[must_use]
    pub fn in_ms(prefix: &str, overrides: Option<&Values>, layers: Layers<'_>) -> Self {
        let limit = |setting| Limit::read(setting, prefix, overrides, layers);
        Self {
            total: limit(topic::RETENTION_MS),
            local: limit(topic::LOCAL_RETENTION_MS),
            copy_lag: limit(topic::REMOTE_COPY_LAG_MS),
        }
    }

    /// Like [`Self::in_ms`], but for the limits in bytes.
    #[must_use]
    pub fn in_bytes(prefix: &str, overrides: Option<&Values>, layers: Layers<'_>) -> Self {
        let limit = |setting| Limit::read(setting, prefix, overrides, layers);
        Self {
            total: limit(topic::RETENTION_BYTES),
            local: limit(topic::LOCAL_RETENTION_BYTES),
            copy_lag: limit(topic::REMOTE_COPY_LAG_BYTES),
        }
    }

    /// Checks that local retention does not exceed total retention.
    ///
    /// # Errors
    /// Returns Kafka's error for the local retention setting.
    pub fn check_local(&self) -> Result<(), Invalid> {
        let Limit { key, value: total } = &self.total;
        match self.local.value {
            _ if *total < 0 => Ok(()),
            -1 => Err(self
                .local
                .invalid(format!("Value must not be -1 as {key} value is set as {total}."))),
            local if local > *total => Err(self
                .local
                .invalid(format!("Value must not be more than {key} property value: {total}"))),
            _ => Ok(()),
        }
    }

    /// Checks that a segment is copied before local retention would delete it (KIP-1241).
    ///
    /// # Errors
    /// Returns Kafka's error for the copy lag setting.
    pub fn check_copy_lag(&self) -> Result<(), Invalid> {
        let local = if self.local.value == USE_TOTAL_RETENTION {
            self.total.value
        } else {
            self.local.value
        };
        if local < 0 || self.copy_lag.value <= local {
            return Ok(());
        }
        let reason = format!("Value must not exceed {} (effective value: {local})", self.local.key);
        Err(self.copy_lag.invalid(reason))
    }

    /// Returns true if the whole log is retained locally.
    #[must_use]
    pub fn is_all_local(&self) -> bool {
        [USE_TOTAL_RETENTION, self.total.value].contains(&self.local.value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn values(pairs: &str) -> Values {
        let pairs = pairs.split_whitespace().filter_map(|pair| pair.split_once('='));
        pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
    }

    #[test]
    fn snapshot_default_depends_on_topic_kind_unless_overridden() {
        let never = "ottla.remote.snapshot.interval.ms=-1";
        let cases = [
            ("orders", "", "", false),
            ("orders", "remote.storage.enable=true", "", true),
            ("orders", "cleanup.policy=delete,compact", "", true),
            ("orders", "", "log.cleanup.policy=compact", true),
            ("orders", "ottla.remote.snapshot.enable=TRUE", "", true),
            ("orders", "ottla.remote.snapshot.enable=true", never, false),
            ("orders", "ottla.diskless.enable=true", never, true),
            ("_schemas", "", "", true),
            ("_schemas", "ottla.remote.snapshot.enable=false", "", false),
            ("__consumer_offsets", "", never, false),
            ("__remote_log_metadata", "", "", false),
            ("shop-counts-changelog", "", "", true),
            ("shop-counts-repartition", "", "", true),
        ];
        for (name, overrides, file, expected) in cases {
            let layers = Layers { broker: None, cluster: None, file: &values(file) };
            let found = snapshots_enabled(name, Some(&values(overrides)), layers);
            assert_eq!(found, expected, "{name} with {overrides} on {file}");
        }
    }
}
