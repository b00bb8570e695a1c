//! Exponential backoff for requests to other brokers, with the timing that Kafka uses for share
//! groups.

use std::time::Duration;

use ottla_time::{ExponentialBackoff, with_jitter};
use ottla_world::Random;

/// Maximum number of retries for a share state request (five attempts in total).
pub(super) const RETRIES_MAX: u32 = 4;
pub(super) const BACKOFF: ExponentialBackoff =
    ExponentialBackoff::new(Duration::from_secs(1), Duration::from_secs(8));

/// Waits before the next attempt.
pub(super) async fn back_off(backoff: &mut ExponentialBackoff, random: &dyn Random) {
    tokio::time::sleep(with_jitter(backoff.next_delay(), random.next_u64())).await;
}
