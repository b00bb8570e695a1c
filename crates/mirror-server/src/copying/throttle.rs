//! `mirror.replication.throttled.rate`, which all of a broker's mirror fetchers share.

use std::time::Duration;

use ottla_metadata::config::broker::MIRROR_REPLICATION_THROTTLED_RATE;
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::host::HostParts;

/// Maximum wait before the rate is read again, in seconds.
const WAIT_MAX_SECONDS: f64 = 1.0;

/// Delays fetches until the rate has paid for the earlier responses.
#[derive(Default)]
pub(crate) struct Throttle {
    debt: Mutex<Debt>,
    /// Makes the fetchers take turns.
    queue: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct Debt {
    bytes: f64,
    /// The rate that allowed the latest fetch.
    rate: f64,
    updated_at: Option<Instant>,
}

impl Throttle {
    /// Waits until a fetch is allowed, and returns the number of bytes to ask for.
    pub(super) async fn wait(&self, host: &HostParts) -> i32 {
        let _turn = self.queue.lock().await;
        loop {
            let rate = host.broker.values().long(MIRROR_REPLICATION_THROTTLED_RATE).max(1);
            let wait = self.debt.lock().pay(rate as f64, Instant::now());
            if wait < Duration::from_millis(1) {
                return i32::try_from(rate).unwrap_or(i32::MAX);
            }
            tokio::time::sleep(wait).await;
        }
    }

    pub(super) fn record(&self, bytes: usize) {
        self.debt.lock().bytes += bytes as f64;
    }
}

impl Debt {
    /// Reduces the debt for the time that has passed, and returns how long to wait.
    fn pay(&mut self, rate: f64, now: Instant) -> Duration {
        if rate < self.rate {
            // A response that the old rate allowed could take hours to pay for at the new rate.
            self.bytes *= rate / self.rate;
        }
        self.rate = rate;
        let passed = self.updated_at.replace(now).map_or(0.0, |at| (now - at).as_secs_f64());
        self.bytes = (self.bytes - passed * rate).max(0.0);
        Duration::from_secs_f64((self.bytes / rate).min(WAIT_MAX_SECONDS))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lowering_the_rate_does_not_prolong_the_wait() {
        let start = Instant::now();
        let mut debt = Debt::default();
        debt.pay(1e7, start);
        debt.bytes += 1e7;
        assert!(!debt.pay(1e3, start).is_zero());
        assert!(debt.pay(1e3, start + Duration::from_secs(2)).is_zero());
    }
}
