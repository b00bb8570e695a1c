//! Gaps in an application's input: records that it could not read because they were deleted.

use std::cmp::Reverse;
use std::fmt;

use ottla_client::consumer::Discontinuity;

/// Number of gaps that are remembered for each partition.
const GAPS_PER_PARTITION: usize = 10;

/// A point at which a task could not continue where it had left off. The task continued at the
/// start of the partition's log.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct InputGap {
    /// When the task found the gap, in milliseconds since the Unix epoch.
    pub time_ms: i64,
    /// The event that caused the gap.
    pub cause: Discontinuity,
}

impl fmt::Display for InputGap {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.cause.fmt(formatter)
    }
}

/// The latest gaps of each partition, newest first.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct RecentGaps(Vec<InputGap>);

impl RecentGaps {
    /// Adds a gap, unless it is known. A task finds a gap again if it failed before its next commit.
    pub fn add(&mut self, gap: InputGap) {
        if self.0.iter().any(|known| known.cause == gap.cause) {
            return;
        }
        let partition = gap.cause.partition().clone();
        self.0.insert(0, gap);
        self.0.sort_by_key(|gap| Reverse(gap.time_ms));
        let mut count = 0;
        self.0.retain(|gap| {
            if *gap.cause.partition() != partition {
                return true;
            }
            count += 1;
            count <= GAPS_PER_PARTITION
        });
    }

    pub fn all(&self) -> &[InputGap] {
        &self.0
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::TopicPartition;

    use super::*;

    #[test]
    fn each_partition_keeps_its_latest_gaps_once() {
        let gap = |partition, first| InputGap {
            time_ms: first,
            cause: Discontinuity::Deleted {
                partition: TopicPartition::new("in", partition),
                first,
                last: first,
            },
        };
        let mut gaps = RecentGaps::default();
        gaps.add(gap(1, 0));
        for first in (1..=12).chain([12]) {
            gaps.add(gap(0, first));
        }
        let times: Vec<_> = gaps.all().iter().map(|gap| gap.time_ms).collect();
        assert_eq!(times, [12, 11, 10, 9, 8, 7, 6, 5, 4, 3, 0]);
    }
}
