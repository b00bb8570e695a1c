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
        // Longer or shorter by a fifth at most, so that brokers do not come back together.
        let percent = u32::try_from(80 + random.below(41)).unwrap_or(100);
        tokio::time::sleep(FIRST_PAUSE * (1 << self.0) * percent / 100).await;
        self.0 += 1;
        true
    }
}
