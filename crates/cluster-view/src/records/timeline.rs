//! Numbers of records over time, from the offsets that leaders have for times. No record is fetched.

use futures_util::future::join_all;
use ottla_client::admin::OffsetSpec;

use super::reader::Source;

/// Most steps of a timeline, and the fewest that are worth showing.
const STEPS_MAX: usize = 60;
const STEPS_MIN: usize = 10;
/// Offsets that are looked up for one timeline: one for each partition and step.
const LOOKUPS_MAX: usize = 2000;
/// Lengths of a step in minutes. Beyond them it is a number of days.
const MINUTES: [i64; 10] = [1, 2, 5, 10, 15, 30, 60, 180, 360, 720];
const MINUTE_MS: i64 = 60_000;
const DAY_MS: i64 = 86_400_000;

/// Records of a topic in equal steps of time, up to now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Timeline {
    pub start_ms: i64,
    pub step_ms: i64,
    /// Offsets in each step. Compaction and transactions make them more than the records.
    pub counts: Vec<i64>,
}

/// The timeline from the oldest record on; `None` without records, and for too many partitions.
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
    let borders = join_all(lookups).await;
    let mut counts = vec![0; steps];
    for (partition, end) in &borders[steps] {
        // No record is as late as a border without an offset.
        let offset = |step: usize| {
            borders[step]
                .get(partition)
                .map(|found| if found.offset < 0 { end.offset } else { found.offset })
        };
        for (step, count) in counts.iter_mut().enumerate() {
            *count += (offset(step + 1)? - offset(step)?).max(0);
        }
    }
    Some(Timeline { start_ms, step_ms, counts })
}

/// Start and length of the shortest round steps that reach from the oldest record to now.
fn scale(oldest_ms: i64, now_ms: i64, steps: i64) -> (i64, i64) {
    let least_ms = (now_ms - oldest_ms).max(0) / (steps - 1) + 1;
    let round =
        MINUTES.into_iter().map(|minutes| minutes * MINUTE_MS).find(|step_ms| *step_ms >= least_ms);
    let step_ms = round.unwrap_or((least_ms / DAY_MS + 1) * DAY_MS);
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
