//! Settings of a topic with `remote.storage.enable=true`.
use crate::config::LogConfig;

/// Value of `local.retention.*` that stands for `retention.*`.
const AS_TOTAL: i64 = -2;

/// Settings of a tiered log, with Kafka's values and defaults; [`crate::Log::set_tiering`] takes them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tiering {
    /// `local.retention.ms`: -2 is `retention.ms`, -1 keeps for ever.
    pub local_retention_ms: i64,
    /// `local.retention.bytes`: -2 is `retention.bytes`, -1 keeps everything.
    pub local_retention_bytes: i64,
    /// `remote.copy.lag.ms`: 0 copies at once, -1 is the local retention.
    pub copy_lag_ms: i64,
    /// `remote.copy.lag.bytes`: 0 copies at once, -1 is the local retention.
    pub copy_lag_bytes: i64,
    /// `remote.log.copy.disable`: remote segments are read and expire, local ones live by `retention.*`.
    pub is_copy_disabled: bool,
}

impl Default for Tiering {
    fn default() -> Tiering {
        Tiering {
            local_retention_ms: AS_TOTAL,
            local_retention_bytes: AS_TOTAL,
            copy_lag_ms: 0,
            copy_lag_bytes: -1,
            is_copy_disabled: false,
        }
    }
}

impl Tiering {
    /// Age beyond which a copied segment leaves the disk; negative for none.
    pub fn effective_local_retention_ms(&self, config: &LogConfig) -> i64 {
        match self.local_retention_ms {
            AS_TOTAL => config.retention_ms,
            own => own,
        }
    }

    /// Local bytes beyond which copied segments leave the disk; negative for no limit.
    pub fn effective_local_retention_bytes(&self, config: &LogConfig) -> i64 {
        match self.local_retention_bytes {
            AS_TOTAL => config.retention_bytes,
            own => own,
        }
    }
}
