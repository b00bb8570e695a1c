//! Object storage in the configuration: the topics that use it, the keys of Kafka's plug-ins, and the rules between
//! limits of retention.

use ottla_settings::{Invalid, list_items};

use super::resolve::{self, Layers, Values};
use super::{broker, topic};

/// The key that lets topics be tiered.
pub const SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";

/// The key that names the store.
pub const STORE_URL: &str = "ottla.remote.storage.url";

/// The cluster-wide setting in which the active controller records the identity of the bucket.
pub const STORE_ID: &str = "ottla.remote.storage.id";

/// The key whose value begins the keys of the storage plug-in.
pub const STORAGE_PREFIX: &str = "remote.log.storage.manager.impl.prefix";

/// The key whose value begins the keys of the metadata plug-in.
pub const METADATA_PREFIX: &str = "remote.log.metadata.manager.impl.prefix";

/// The key of a topic that has its records acknowledged by the store.
pub const DISKLESS_ENABLE: &str = "ottla.diskless.enable";

/// The key of a broker for the least time from the beginning of one upload of its journal to that of the next.
pub const UPLOAD_INTERVAL: &str = "ottla.diskless.upload.interval.ms";

/// The key of a topic that decides on its snapshots, where [`gets_snapshots`] is not to go by its kind.
pub const SNAPSHOT_ENABLE: &str = "ottla.remote.snapshot.enable";

/// The key of a broker for the greatest age of anything that the snapshots lack; -1 for no snapshots for a restore.
pub const SNAPSHOT_INTERVAL: &str = "ottla.remote.snapshot.interval.ms";

/// The topic that lists remote segments. Snapshots list them too.
pub const SEGMENTS_TOPIC: &str = "__remote_log_metadata";

/// A local retention that is the total one.
const AS_TOTAL: i64 = -2;

/// True for a topic with these values of its own that asks for tiering.
#[must_use]
pub fn is_enabled(own: &Values) -> bool {
    flag(own, "remote.storage.enable") == Some(true)
}

/// True for a topic with these values of its own that is diskless.
#[must_use]
pub fn is_diskless(own: &Values) -> bool {
    flag(own, DISKLESS_ENABLE) == Some(true)
}

/// The value of [`SNAPSHOT_ENABLE`] among a topic's own; `None` if it is not set.
#[must_use]
pub fn asks_for_snapshots(own: &Values) -> Option<bool> {
    flag(own, SNAPSHOT_ENABLE)
}

/// True if a broker with a store and these `layers` writes snapshots of the topic `name`, whose own values are `own`.
///
/// A diskless topic always gets them, and no other does while [`SNAPSHOT_INTERVAL`] is -1. Otherwise
/// [`SNAPSHOT_ENABLE`] decides. Without it, tiered topics get them, and those that hold state: compacted ones, and
/// those that are named like the topics of servers and of Kafka Streams.
#[must_use]
pub fn gets_snapshots(name: &str, own: Option<&Values>, layers: Layers<'_>) -> bool {
    if own.is_some_and(is_diskless) {
        return true;
    }
    let interval = layers.nearest(SNAPSHOT_INTERVAL);
    if interval.is_some_and(|value| value.trim().parse() == Ok(-1)) {
        return false;
    }
    own.and_then(asks_for_snapshots).unwrap_or_else(|| {
        let is_compacted = topic::find("cleanup.policy").is_some_and(|entry| {
            list_items(&resolve::topic_value(entry, own, layers)).any(|policy| policy == "compact")
        });
        let is_named_as_state = name.starts_with('_')
            || ["-changelog", "-repartition"].iter().any(|end| name.ends_with(end));
        name != SEGMENTS_TOPIC && (own.is_some_and(is_enabled) || is_compacted || is_named_as_state)
    })
}

fn flag(own: &Values, name: &str) -> Option<bool> {
    own.get(name).map(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// True for a key of Kafka's plug-ins for tiered storage. No table has those; the node reads them when it starts.
pub(super) fn is_of_plug_in(given: &Values, name: &str) -> bool {
    [STORAGE_PREFIX, METADATA_PREFIX].into_iter().any(|key| {
        let prefix = given.get(key).map(|prefix| prefix.trim());
        let prefix = prefix.or_else(|| broker::find(key)?.key.default);
        prefix.is_some_and(|prefix| name.starts_with(prefix))
    })
}

/// The limits of a tiered log in one unit.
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
    fn refused(&self, reason: String) -> Invalid {
        Invalid { key: self.key.clone(), value: Some(self.value.to_string()), reason }
    }
}

impl Retention {
    /// The limits in `unit`, which is `ms` or `bytes`. `in_force` gives the value of a topic key; refusals put `prefix`
    /// before its name, which is `log.` for a broker.
    pub fn of(unit: &str, prefix: &str, in_force: impl Fn(&str) -> String) -> Self {
        let limit = |name: &str| {
            let name = format!("{name}.{unit}");
            Limit { value: in_force(&name).parse().unwrap_or(-1), key: format!("{prefix}{name}") }
        };
        Self {
            total: limit("retention"),
            local: limit("local.retention"),
            copy_lag: limit("remote.copy.lag"),
        }
    }

    /// Checks that the disk is to keep no more than the whole log.
    ///
    /// # Errors
    /// Kafka's words against the local retention.
    pub fn check_local(&self) -> Result<(), Invalid> {
        let Limit { key, value: total } = &self.total;
        match self.local.value {
            _ if *total < 0 => Ok(()),
            -1 => Err(self
                .local
                .refused(format!("Value must not be -1 as {key} value is set as {total}."))),
            local if local > *total => Err(self
                .local
                .refused(format!("Value must not be more than {key} property value: {total}"))),
            _ => Ok(()),
        }
    }

    /// Checks that a segment is copied before it is to leave the disk (KIP-1241).
    ///
    /// # Errors
    /// Kafka's words against the lag.
    pub fn check_copy_lag(&self) -> Result<(), Invalid> {
        let local = if self.local.value == AS_TOTAL { self.total.value } else { self.local.value };
        if local < 0 || self.copy_lag.value <= local {
            return Ok(());
        }
        let reason = format!("Value must not exceed {} (effective value: {local})", self.local.key);
        Err(self.copy_lag.refused(reason))
    }

    /// True if the disk keeps the whole log.
    #[must_use]
    pub fn is_all_local(&self) -> bool {
        [AS_TOTAL, self.total.value].contains(&self.local.value)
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
    fn snapshots_go_by_the_kind_of_a_topic_unless_a_key_decides() {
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
        for (name, own, file, expected) in cases {
            let layers = Layers { broker: None, cluster: None, file: &values(file) };
            let found = gets_snapshots(name, Some(&values(own)), layers);
            assert_eq!(found, expected, "{name} with {own} on {file}");
        }
    }
}
