//! Computes the heartbeat interval for members of consumer groups and streams groups.
//!
//! Members learn about a rebalance from their next heartbeat, and a rebalance takes several
//! heartbeats: one member revokes partitions before another receives them. Kafka always returns the
//! configured interval. Ottla shortens the interval during a rebalance and restores it once the
//! group is stable.

use ottla_state_machine::Millis;

/// Shortest heartbeat interval during a rebalance.
const INTERVAL_MIN_MS: i64 = 200;

/// Minimum interval per member, which limits a rebalancing group to 100 heartbeats per second.
const PER_MEMBER_MS: i64 = 10;

/// Returns the heartbeat interval in milliseconds.
///
/// `regular_ms` is the interval for a stable group, and also the upper bound. `rebalancing_for` is
/// the age of the target assignment, or `None` in a stable group. While waiting for a slow member,
/// the others back off to half the time that the rebalance has taken so far.
pub(crate) fn interval_ms(regular_ms: i32, members: usize, rebalancing_for: Option<Millis>) -> i32 {
    let Some(rebalancing_for) = rebalancing_for else { return regular_ms };
    let share = i64::try_from(members).unwrap_or(i64::MAX).saturating_mul(PER_MEMBER_MS);
    let sooner = INTERVAL_MIN_MS.max(share).max(rebalancing_for / 2);
    i32::try_from(sooner).map_or(regular_ms, |sooner| sooner.min(regular_ms))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn interval_is_shorter_during_a_rebalance() {
        let cases = [
            (20, None, 5_000),
            (2, Some(0), 200),
            (50, Some(0), 500),
            (2, Some(3_000), 1_500),
            (2, Some(600_000), 5_000),
            // The wall clock was set back.
            (2, Some(-10), 200),
            (100_000, Some(0), 5_000),
        ];
        for (members, rebalancing_for, expected) in cases {
            assert_eq!(interval_ms(5_000, members, rebalancing_for), expected, "{members} members");
        }
    }
}
