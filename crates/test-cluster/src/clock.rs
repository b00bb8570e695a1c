//! A wall clock that a test can advance.

use std::sync::atomic::{AtomicI64, Ordering};
use std::time::Duration;

use ottla_world::{Clock, SystemClock};

use crate::error::Error;

/// The limit on the total advance, which is 1,000 years. It keeps timestamp arithmetic from
/// overflowing.
const LEAD_MAX_MS: i64 = 1_000 * 365 * 24 * 60 * 60 * 1_000;

/// The system's clocks, with a wall clock that may be ahead. The monotonic clock is unchanged,
/// because heartbeats keep real time.
#[derive(Debug, Default)]
pub(crate) struct AdjustableClock {
    system: SystemClock,
    lead_ms: AtomicI64,
}

impl AdjustableClock {
    /// Advances the wall clock. Calls must not overlap.
    pub(crate) fn advance(&self, by: Duration) -> Result<(), Error> {
        let ms = i64::try_from(by.as_millis()).unwrap_or(i64::MAX);
        let lead_ms = self.lead_ms.load(Ordering::Relaxed).saturating_add(ms);
        if lead_ms > LEAD_MAX_MS {
            let message = "`ms` is too large: the clock can advance by 1,000 years in total";
            return Err(Error::Invalid(message.to_owned()));
        }
        self.lead_ms.store(lead_ms, Ordering::Relaxed);
        Ok(())
    }

    /// Returns to the system's time.
    pub(crate) fn reset(&self) {
        self.lead_ms.store(0, Ordering::Relaxed);
    }
}

impl Clock for AdjustableClock {
    fn now_ms(&self) -> i64 {
        self.system.now_ms() + self.lead_ms.load(Ordering::Relaxed)
    }

    fn monotonic(&self) -> Duration {
        self.system.monotonic()
    }
}
