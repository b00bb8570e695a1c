//! Object storage configuration: which topics use it, Kafka's plugin settings, and the constraints
//! between retention limits.

use ottla_settings::{Invalid, list_items};

use super::resolve::{self, Layers, Values};
use super::{broker, topic};

/// The broker setting that enables tiered storage.
pub const SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";

/// The broker setting that holds the object storage URL.
pub const STORE_URL: &str = "ottla.remote.storage.url";

/// The cluster-wide setting in which the active controller records the bucket's identity.
pub const STORE_ID: &str = "ottla.remote.storage.id";

/// The setting that holds the prefix of the storage plugin's settings.
pub const STORAGE_PREFIX: &str = "remote.log.storage.manager.impl.prefix";

/// The setting that holds the prefix of the metadata plugin's settings.
pub const METADATA_PREFIX: &str = "remote.log.metadata.manager.impl.prefix";

/// The topic setting that delays acknowledgments until records are in object storage.
pub const DISKLESS_ENABLE: &str = "ottla.diskless.enable";

/// The broker setting for the minimum interval between journal uploads, measured from start to
/// start.
pub const UPLOAD_INTERVAL: &str = "ottla.diskless.upload.interval.ms";

/// The topic setting that enables or disables snapshots, overriding the default rule in
/// [`snapshots_enabled`].
pub const SNAPSHOT_ENABLE: &str = "ottla.remote.snapshot.enable";

/// The broker setting for how far snapshots can lag behind the cluster. -1 disables the snapshots
/// used for restores.
pub const SNAPSHOT_INTERVAL: &str = "ottla.remote.snapshot.interval.ms";

/// The topic that lists remote segments. Snapshots list them too.
pub const SEGMENTS_TOPIC: &str = "__remote_log_metadata";

/// The local retention value that means "same as the total retention".
const USE_TOTAL_RETENTION: i64 = -2;

/// Returns true if these topic overrides enable tiered storage.
#[must_use]
pub fn is_enabled(overrides: &Values) -> bool {
    flag(overrides, "remote.storage.enable") == Some(true)
}

/// Returns true if these topic overrides make the topic diskless.
#[must_use]
pub fn is_diskless(overrides: &Values) -> bool {
    flag(overrides, DISKLESS_ENABLE) == Some(true)
}

/// Returns the topic's value for [`SNAPSHOT_ENABLE`], or `None` if it is not set.
#[must_use]
pub fn snapshot_override(overrides: &Values) -> Option<bool> {
    flag(overrides, SNAPSHOT_ENABLE)
}

/// Returns true if a broker with object storage and the configuration `layers` writes snapshots of
/// topic `name`, whose overrides are `overrides`.
///
/// Diskless topics always get snapshots. Other topics get none if [`SNAPSHOT_INTERVAL`] is -1, and
/// otherwise follow [`SNAPSHOT_ENABLE`]. If that is not set, snapshots cover tiered topics and
/// topics that hold state: compacted topics, and topics named like the internal topics of servers
/// or Kafka Streams.
#[must_use]
pub fn snapshots_enabled(name: &str, overrides: Option<&Values>, layers: Layers<'_>) -> bool {
    if overrides.is_some_and(is_diskless) {
        return true;
    }
    let interval = layers.first_value(SNAPSHOT_INTERVAL);
    if interval.is_some_and(|value| value.trim().parse() == Ok(-1)) {
        return false;
    }
    overrides.and_then(snapshot_override).unwrap_or_else(|| {
        let is_compacted = topic::find("cleanup.policy").is_some_and(|entry| {
            list_items(&resolve::topic_value(entry, overrides, layers))
                .any(|policy| policy == "compact")
        });
        let is_named_as_state = name.starts_with('_')
            || ["-changelog", "-repartition"].iter().any(|end| name.ends_with(end));
        name != SEGMENTS_TOPIC
            && (overrides.is_some_and(is_enabled) || is_compacted || is_named_as_state)
    })
}

fn flag(overrides: &Values, name: &str) -> Option<bool> {
    overrides.get(name).map(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Returns true if the setting belongs to one of Kafka's tiered storage plugins. These settings are
/// not defined in any table; the node reads them at startup.
pub(super) fn is_plugin_setting(originals: &Values, name: &str) -> bool {
    [STORAGE_PREFIX, METADATA_PREFIX].into_iter().any(|key| {
        let prefix = originals
            .get(key)
            .map(|prefix| prefix.trim())
            .or_else(|| broker::find(key)?.key.default);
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
    fn invalid(&self, reason: String) -> Invalid {
        Invalid { key: self.key.clone(), value: Some(self.value.to_string()), reason }
    }
}

impl Retention {
    /// Reads the limits in `unit`, which is `ms` or `bytes`. `effective_value` returns a topic setting's
    /// effective value. Error messages prepend `prefix` (`log.` for a broker) to the setting's
    /// name.
    pub fn from_config(unit: &str, prefix: &str, effective_value: impl Fn(&str) -> String) -> Self {
        let limit = |name: &str| {
            let name = format!("{name}.{unit}");
            Limit {
                value: effective_value(&name).parse().unwrap_or(-1),
                key: format!("{prefix}{name}"),
            }
        };
        Self {
            total: limit("retention"),
            local: limit("local.retention"),
            copy_lag: limit("remote.copy.lag"),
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
