//! Consumption rates, derived from committed offsets. They are hard state because each commit
//! record includes its timestamp.

use ottla_state_machine::Millis;

/// Longest period that a rate covers.
const WINDOW_MS: Millis = 60_000;

/// How long after a commit the next commit becomes overdue. Clients normally commit every five
/// seconds.
const GRACE_MS: Millis = 10_000;

/// A commit's time and offset.
type Sample = (Millis, i64);

/// Two earlier commits: the baseline for the rate, and the commit that will become the next
/// baseline.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Samples {
    older: Sample,
    newer: Sample,
}

impl Samples {
    /// Updates the samples after a commit. Returns `None`, which restarts the measurement, after an
    /// offset reset or a long gap between commits.
    pub(super) fn after(
        before: Option<Box<Self>>,
        previous: Sample,
        next: Sample,
    ) -> Option<Box<Self>> {
        if next.1 < previous.1
            || next.0.saturating_sub(previous.0) > WINDOW_MS
            || next.0 < previous.0
        {
            return None;
        }
        let mut samples =
            before.unwrap_or_else(|| Box::new(Self { older: previous, newer: previous }));
        if next.0 - samples.newer.0 >= WINDOW_MS / 2 {
            samples.older = samples.newer;
            samples.newer = next;
        }
        Some(samples)
    }

    /// Returns the consumption rate up to the latest commit, `last`, in thousandths of a record per
    /// second.
    pub(super) fn rate_millis(&self, last: Sample, now: Millis) -> i64 {
        if now.saturating_sub(last.0) > WINDOW_MS {
            return 0;
        }
        let until = last.0.max(now.saturating_sub(GRACE_MS));
        let records = i128::from(last.1) - i128::from(self.older.1);
        let span_ms = until.saturating_sub(self.older.0).max(1);
        i64::try_from(records * 1_000_000 / i128::from(span_ms)).unwrap_or(i64::MAX)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the rate immediately after each commit, in records per second.
    fn rates(commits: &[Sample]) -> Vec<i64> {
        let mut samples: Option<Box<Samples>> = None;
        let rate = |pair: &[Sample]| {
            samples = Samples::after(samples.take(), pair[0], pair[1]);
            samples.as_ref().map_or(0, |known| known.rate_millis(pair[1], pair[1].0) / 1_000)
        };
        commits.windows(2).map(rate).collect()
    }

    #[test]
    fn rate_covers_the_last_minute() {
        let steady: Vec<Sample> = (0..30).map(|step| (step * 5_000, step * 500)).collect();
        assert_eq!(rates(&steady), [100; 29]);
        // Half a minute after the rate quadruples, the old rate has half the weight. Later it has
        // none.
        let faster = (1..=13).map(|step| (145_000 + step * 5_000, 14_500 + step * 2_000));
        let all: Vec<Sample> = steady.into_iter().chain(faster).collect();
        assert_eq!(rates(&all).last(), Some(&400));
    }

    #[test]
    fn rate_restarts_after_a_reset_or_a_pause() {
        assert_eq!(rates(&[(0, 1_000), (5_000, 10), (10_000, 60)]), [0, 10]);
        assert_eq!(rates(&[(0, 0), (3_600_000, 1_000), (3_605_000, 1_050)]), [0, 10]);
        assert_eq!(rates(&[(5_000, 0), (0, 10)]), [0]);
        assert_eq!(rates(&[(0, i64::MIN), (1, i64::MAX)]), [i64::MAX / 1_000]);
    }

    #[test]
    fn rate_falls_to_zero_without_commits() {
        let samples = Samples { older: (0, 0), newer: (0, 0) };
        let at = |now| samples.rate_millis((10_000, 1_000), now);
        assert_eq!(
            [10_000, 20_000, 30_000, 70_000, 70_001].map(at),
            [100_000, 100_000, 50_000, 16_666, 0]
        );
    }
}
