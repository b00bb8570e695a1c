//! A quota on the rate at which a broker copies to or reads from remote storage (KIP-956).

use std::time::Duration;

use ottla_metadata::config::{BrokerSetting, BrokerValues, broker};
use ottla_security::quota::{Rate, Windows};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

/// Maximum sleep before the rate is checked again, since the quota may change.
const SLEEP_MAX: Duration = Duration::from_secs(1);

/// A byte rate quota.
#[derive(Debug)]
pub(super) struct Quota {
    started_at: Instant,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    bytes_per_second_max: f64,
    windows: Windows,
    rate: Rate,
    throttled: Duration,
}

/// The broker settings that define a quota.
pub(crate) struct QuotaSettings {
    rate: BrokerSetting<i64>,
    window_count: BrokerSetting<i64>,
    window_seconds: BrokerSetting<i64>,
}

impl QuotaSettings {
    pub const COPY: Self = Self {
        rate: broker::REMOTE_LOG_MANAGER_COPY_MAX_BYTES_PER_SECOND,
        window_count: broker::REMOTE_LOG_MANAGER_COPY_QUOTA_WINDOW_NUM,
        window_seconds: broker::REMOTE_LOG_MANAGER_COPY_QUOTA_WINDOW_SIZE_SECONDS,
    };
    pub const FETCH: Self = Self {
        rate: broker::REMOTE_LOG_MANAGER_FETCH_MAX_BYTES_PER_SECOND,
        window_count: broker::REMOTE_LOG_MANAGER_FETCH_QUOTA_WINDOW_NUM,
        window_seconds: broker::REMOTE_LOG_MANAGER_FETCH_QUOTA_WINDOW_SIZE_SECONDS,
    };
}

impl Default for Quota {
    fn default() -> Self {
        Self { started_at: Instant::now(), state: Mutex::default() }
    }
}

impl Quota {
    /// Applies the current values of the settings.
    pub fn configure(&self, values: &BrokerValues, settings: &QuotaSettings) {
        let number = |setting| values.long(setting).max(1);
        let mut state = self.state.lock();
        state.bytes_per_second_max = number(settings.rate) as f64;
        state.windows = Windows {
            count: number(settings.window_count) as u32,
            size_ms: number(settings.window_seconds) * 1000,
        };
    }

    /// Waits until the rate is within the quota, then charges `bytes`.
    pub async fn acquire(&self, bytes: u64) {
        while let Some(delay) = self.try_acquire(bytes) {
            sleep(delay).await;
        }
    }

    /// Corrects an earlier charge of `taken` bytes to the `used` amount.
    pub fn adjust(&self, taken: usize, used: usize) {
        let State { windows, rate, .. } = &mut *self.state.lock();
        rate.record(used as f64 - taken as f64, *windows, self.now_ms());
    }

    /// Returns the total time spent throttled.
    pub fn throttled(&self) -> Duration {
        self.state.lock().throttled
    }

    fn try_acquire(&self, bytes: u64) -> Option<Duration> {
        let State { bytes_per_second_max, windows, rate, throttled } = &mut *self.state.lock();
        let delay_ms = rate.throttle_time_ms(*bytes_per_second_max, *windows, self.now_ms());
        if delay_ms <= 0 {
            rate.record(bytes as f64, *windows, self.now_ms());
            return None;
        }
        let delay = Duration::from_millis(delay_ms.unsigned_abs()).min(SLEEP_MAX);
        *throttled += delay;
        Some(delay)
    }

    fn now_ms(&self) -> i64 {
        self.started_at.elapsed().as_millis() as i64
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_ids::NodeId;
    use ottla_metadata::MetadataImage;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn bytes_respect_the_rate_after_a_burst() {
        let limit = ("remote.log.manager.copy.max.bytes.per.second".to_owned(), "1000".to_owned());
        let values =
            BrokerValues::new(Arc::new([limit].into()), NodeId(1), &MetadataImage::empty());
        let quota = Quota::default();
        let started_at = Instant::now();
        quota.configure(&values, &QuotaSettings::COPY);
        for _ in 0..100 {
            quota.acquire(1000).await;
        }
        assert!((80..=100).contains(&started_at.elapsed().as_secs()), "{:?}", started_at.elapsed());
        assert_eq!(quota.throttled().as_secs(), started_at.elapsed().as_secs());
    }
}
