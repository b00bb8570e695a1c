//! Measures how fast the bytes left to copy decrease. New records in the moving partitions count
//! against the rate, so it predicts when the moves will finish. No decision depends on it.

use std::collections::VecDeque;
use std::time::Duration;

use ottla_time::MonotonicTime;

use crate::status::BalancerStatus;

/// The period that the rate covers. Throttled replicas copy in bursts.
const WINDOW: Duration = Duration::from_mins(1);
/// The shortest period from which a rate is reported.
const WINDOW_MIN: Duration = Duration::from_secs(3);

#[derive(Debug, Default)]
pub(super) struct RateMeter {
    last: Option<Sample>,
    /// The time between consecutive rounds and the bytes gained in it, oldest first.
    intervals: VecDeque<(Duration, i64)>,
}

#[derive(Clone, Copy, Debug)]
struct Sample {
    at: MonotonicTime,
    moves: usize,
    bytes_left: i64,
    throttle: Option<i64>,
}

impl RateMeter {
    /// Records a round, and returns the rate in bytes per second.
    pub fn measure(
        &mut self,
        status: &BalancerStatus,
        has_cancels: bool,
        now: MonotonicTime,
    ) -> Option<i64> {
        let BalancerStatus { bytes_left, throttle, .. } = *status;
        let moves = status.moves();
        let last = self.last.replace(Sample { at: now, moves, bytes_left, throttle })?;
        if moves == 0 || throttle != last.throttle {
            self.intervals.clear();
        } else if moves <= last.moves && !has_cancels {
            // New and canceled moves change the bytes left without any copying.
            self.intervals.push_back((now.duration_since(last.at), last.bytes_left - bytes_left));
        }
        let mut period: Duration = self.intervals.iter().map(|(length, _)| *length).sum();
        while let Some(&(oldest, _)) = self.intervals.front()
            && period >= WINDOW + oldest
        {
            period -= oldest;
            self.intervals.pop_front();
        }
        let gained: i64 = self.intervals.iter().map(|(_, gained)| gained).sum();
        (period >= WINDOW_MIN).then(|| (gained.max(0) as f64 / period.as_secs_f64()) as i64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rate_covers_the_last_minute_and_ignores_changes_of_the_plan() {
        let mut meter = RateMeter::default();
        for (seconds, running_moves, bytes_left, throttle, has_cancels, expected) in [
            (0, 2, 9000, 100, false, None),
            (1, 2, 8500, 100, false, None),
            (10, 2, 8000, 100, false, Some(100)),
            (11, 5, 50_000, 100, false, Some(100)),
            (12, 4, 30_000, 100, true, Some(100)),
            (72, 3, 27_000, 100, false, Some(50)),
            (132, 3, 28_000, 100, false, Some(0)),
            (133, 3, 28_000, 900, false, None),
            (143, 3, 20_000, 900, false, Some(800)),
            (170, 0, 0, 900, false, None),
        ] {
            let throttle = Some(throttle);
            let status =
                BalancerStatus { running_moves, bytes_left, throttle, ..BalancerStatus::default() };
            let now = MonotonicTime(Duration::from_secs(seconds));
            assert_eq!(meter.measure(&status, has_cancels, now), expected, "at {seconds} s");
        }
    }
}
