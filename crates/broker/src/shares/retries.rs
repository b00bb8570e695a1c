//! Pauses between the attempts of a request to another broker, as Kafka's brokers keep them for share groups.

use std::time::Duration;

use ottla_world::Random;

/// Pauses between five attempts.
const PAUSES_MAX: u32 = 4;
/// Pause before the second attempt. Each later one is twice as long.
const FIRST_PAUSE: Duration = Duration::from_secs(1);

/// The pauses of one request so far.
#[derive(Default)]
pub(super) struct Retries(u32);

impl Retries {
    /// Waits for the next attempt. False when there is none.
    pub async fn pause(&mut self, random: &dyn Random) -> bool {
        if self.0 == PAUSES_MAX {
            return false;
        }
        self.pause_without_limit(random).await;
        true
    }

    /// Waits for the next attempt, however many there were. The pause stops growing after the fourth one.
    pub async fn pause_without_limit(&mut self, random: &dyn Random) {
        let doublings = self.0.min(PAUSES_MAX - 1);
        // Longer or shorter by a fifth at most, so that brokers do not come back together.
        let percent = u32::try_from(80 + random.below(41)).unwrap_or(100);
        tokio::time::sleep(FIRST_PAUSE * (1 << doublings) * percent / 100).await;
        self.0 = doublings + 1;
    }
}
