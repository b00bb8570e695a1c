//! Settings for a topic with `remote.storage.enable=true`.
use crate::config::LogConfig;

/// The `local.retention.*` value that means "use `retention.*`".
const USE_TOTAL_RETENTION: i64 = -2;

/// Tiered log settings for [`crate::Log::set_tiering`], with Kafka's values and defaults.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TieringConfig {
    /// `local.retention.ms`: -2 uses `retention.ms`, and -1 means no limit.
    pub local_retention_ms: i64,
    /// `local.retention.bytes`: -2 uses `retention.bytes`, and -1 means no limit.
    pub local_retention_bytes: i64,
    /// `remote.copy.lag.ms`: 0 copies immediately, and -1 uses the local retention.
    pub copy_lag_ms: i64,
    /// `remote.copy.lag.bytes`: 0 copies immediately, and -1 uses the local retention.
    pub copy_lag_bytes: i64,
    /// `remote.log.copy.disable`: remote segments can still be read and still expire. Local
    /// segments follow `retention.*`.
    pub is_copy_disabled: bool,
}

impl Default for TieringConfig {
    fn default() -> TieringConfig {
        TieringConfig {
            local_retention_ms: USE_TOTAL_RETENTION,
            local_retention_bytes: USE_TOTAL_RETENTION,
            copy_lag_ms: 0,
            copy_lag_bytes: -1,
            is_copy_disabled: false,
        }
    }
}

impl TieringConfig {
    /// Returns the age at which a copied segment is deleted locally. A negative value means no
    /// limit.
    pub fn effective_local_retention_ms(&self, config: &LogConfig) -> i64 {
        match self.local_retention_ms {
            USE_TOTAL_RETENTION => config.retention_ms,
            own => own,
        }
    }

    /// Returns the local size above which copied segments are deleted. A negative value means no
    /// limit.
    pub fn effective_local_retention_bytes(&self, config: &LogConfig) -> i64 {
        match self.local_retention_bytes {
            USE_TOTAL_RETENTION => config.retention_bytes,
            own => own,
        }
    }
}
