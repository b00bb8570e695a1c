//! Finds the offsets of a tiered log that no remote segment covers. Performs no I/O.

use std::ops::Range;

/// The missing offset ranges.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Gaps {
    /// The gap before the first segment. Retention or DeleteRecords can cause it by running after
    /// the snapshot.
    pub before: Option<Range<i64>>,
    /// Gaps after a segment. Regular deletion never causes these.
    pub within: Vec<Range<i64>>,
}

/// Returns the parts of `remote` that no segment covers. `segments` must be sorted by start offset.
pub(super) fn gaps(remote: Range<i64>, segments: impl Iterator<Item = Range<i64>>) -> Gaps {
    let mut gaps = Gaps::default();
    let mut covered = remote.start;
    for segment in segments.chain(std::iter::once(remote.end..remote.end)) {
        let gap = covered..segment.start.min(remote.end);
        if !gap.is_empty() {
            if covered == remote.start {
                gaps.before = Some(gap);
            } else {
                gaps.within.push(gap);
            }
        }
        covered = covered.max(segment.end);
    }
    gaps
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_first_segments_have_expired_and_others_are_lost() {
        let found = |segments: &[(i64, i64)]| {
            let Gaps { before, within } = gaps(10..50, segments.iter().map(|one| one.0..one.1));
            let pair = |gap: Range<i64>| (gap.start, gap.end);
            (before.map(pair), within.into_iter().map(pair).collect::<Vec<_>>())
        };
        assert_eq!(found(&[(0, 5), (5, 30), (20, 25), (28, 60), (70, 80)]), (None, vec![]));
        assert_eq!(found(&[]), (Some((10, 50)), vec![]));
        assert_eq!(found(&[(0, 5), (20, 50)]), (Some((10, 20)), vec![]));
        assert_eq!(found(&[(10, 20), (30, 40)]), (None, vec![(20, 30), (40, 50)]));
    }
}
