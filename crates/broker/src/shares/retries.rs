//! Exponential backoff for requests to other brokers, with the timing that Kafka uses for share
//! groups.

use std::time::Duration;

use ottla_world::Random;

/// Maximum number of retries, for five attempts in total.
const PAUSES_MAX: u32 = 4;
/// Backoff before the first retry. It doubles for each further retry.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// The number of retries of one request so far.
#[derive(Default)]
pub(super) struct Retries(u32);

impl Retries {
    /// Backs off before the next attempt. Returns false if the retries are exhausted.
    pub async fn pause(&mut self, random: &dyn Random) -> bool {
        if self.0 == PAUSES_MAX {
            return false;
        }
        self.pause_without_limit(random).await;
        true
    }

    /// Backs off without limiting the number of attempts. The backoff stops growing after the
    /// fourth retry.
    pub async fn pause_without_limit(&mut self, random: &dyn Random) {
        let doublings = self.0.min(PAUSES_MAX - 1);
        // Add up to 20% jitter either way, so that brokers do not retry in lockstep.
        let percent = u32::try_from(80 + random.below(41)).unwrap_or(100);
        tokio::time::sleep(FIRST_PAUSE * (1 << doublings) * percent / 100).await;
        self.0 = doublings + 1;
    }
}
