//! A histogram of records over time, built from offset-by-timestamp lookups without fetching any
//! records.

use futures_util::future::join_all;
use ottla_client::admin::OffsetSpec;

use super::reader::Source;

/// Maximum number of steps in a timeline, and the minimum worth showing.
const STEPS_MAX: usize = 60;
const STEPS_MIN: usize = 10;
/// Maximum offset lookups per timeline. Each step needs one lookup per partition.
const LOOKUPS_MAX: usize = 2000;
/// Possible step lengths in minutes. Longer steps are a whole number of days.
const MINUTES: [i64; 10] = [1, 2, 5, 10, 15, 30, 60, 180, 360, 720];
const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 86_400_000;

/// A topic's record counts in equal time intervals, up to the present.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    pub start_ms: i64,
    pub step_ms: i64,
    /// Number of offsets in each step. With compaction or transactions, this exceeds the number of
    /// records.
    pub counts: Vec<i64>,
}

/// Returns the timeline since the oldest record, or `None` if the topic is empty or has too many
/// partitions.
pub async fn timeline(source: &Source, now_ms: i64) -> Option<Timeline> {
    let steps = STEPS_MAX.min(LOOKUPS_MAX / source.partitions().count().max(1));
    if steps < STEPS_MIN {
        return None;
    }
    let firsts = source.offsets(OffsetSpec::Timestamp(0)).await;
    let oldest_ms = firsts.values().map(|first| first.timestamp).filter(|time| *time >= 0).min()?;
    let (start_ms, step_ms) = scale(oldest_ms, now_ms, steps as i64);
    let mut lookups = Vec::new();
    for step in 0..steps as i64 {
        lookups.push(source.offsets(OffsetSpec::Timestamp((start_ms + step * step_ms).max(0))));
    }
    lookups.push(source.offsets(OffsetSpec::Latest));
    let boundaries = join_all(lookups).await;
    let mut counts = vec![0; steps];
    for (partition, end) in &boundaries[steps] {
        // A negative offset means that there is no record at or after the boundary.
        let offset = |step: usize| {
            boundaries[step]
                .get(partition)
                .map(|found| if found.offset < 0 { end.offset } else { found.offset })
        };
        for (step, count) in counts.iter_mut().enumerate() {
            *count += (offset(step + 1)? - offset(step)?).max(0);
        }
    }
    Some(Timeline { start_ms, step_ms, counts })
}

/// Returns the start time and the shortest round step length that cover the span from the oldest
/// record to now.
fn scale(oldest_ms: i64, now_ms: i64, steps: i64) -> (i64, i64) {
    let min_step_ms = (now_ms - oldest_ms).max(0) / (steps - 1) + 1;
    let round = MINUTES
        .into_iter()
        .map(|minutes| minutes * MINUTE_MS)
        .find(|step_ms| *step_ms >= min_step_ms);
    let step_ms = round.unwrap_or((min_step_ms / DAY_MS + 1) * DAY_MS);
    ((now_ms / step_ms + 1 - steps) * step_ms, step_ms)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn steps_are_round_and_cover_all_records() {
        let now_ms = 20_000 * DAY_MS + 123_456;
        for (age_ms, expected_ms) in
            [(-5, MINUTE_MS), (7_200_000, 5 * MINUTE_MS), (100 * DAY_MS, 2 * DAY_MS)]
        {
            let (start_ms, step_ms) = scale(now_ms - age_ms, now_ms, 60);
            assert_eq!((step_ms, start_ms % step_ms), (expected_ms, 0));
            assert!(start_ms <= now_ms - age_ms && now_ms < start_ms + 60 * step_ms);
        }
    }
}
