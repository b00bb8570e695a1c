//! Tiered storage in the configuration: the keys of Kafka's plug-ins, and the rules between limits of retention.

use ottla_settings::Invalid;

use super::broker;
use super::resolve::Values;

/// The key that lets topics be tiered.
pub const SYSTEM_ENABLE: &str = "remote.log.storage.system.enable";

/// The key that names the store.
pub const STORE_URL: &str = "ottla.remote.storage.url";

/// The key whose value begins the keys of the storage plug-in.
pub const STORAGE_PREFIX: &str = "remote.log.storage.manager.impl.prefix";

/// The key whose value begins the keys of the metadata plug-in.
pub const METADATA_PREFIX: &str = "remote.log.metadata.manager.impl.prefix";

/// A local retention that is the total one.
const AS_TOTAL: i64 = -2;

/// True for a topic with these values of its own that asks for tiering.
#[must_use]
pub fn is_enabled(own: &Values) -> bool {
    own.get("remote.storage.enable").is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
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
