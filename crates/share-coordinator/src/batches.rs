//! The delivery states of a share partition, stored as offset ranges.

use std::cmp::Ordering;
use std::collections::BinaryHeap;

use ottla_wire::messages::{
    read_share_group_state_response, share_snapshot_value, share_update_value,
    write_share_group_state_request,
};

/// The delivery states of finished records: acknowledged and archived.
const FINISHED_STATES: [i8; 2] = [2, 4];

/// A range of offsets with the same delivery state.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StateBatch {
    pub first_offset: i64,
    pub last_offset: i64,
    /// 0 available, 2 acknowledged, 3 archiving, 4 archived.
    pub delivery_state: i8,
    pub delivery_count: i16,
}

impl StateBatch {
    /// Returns how far delivery has progressed. When writes overlap, the most advanced state wins.
    fn progress(&self) -> (i16, i8) {
        (self.delivery_count, self.delivery_state)
    }
}

/// Orders by progress, as required by the heap in [`combine`].
impl Ord for StateBatch {
    fn cmp(&self, other: &Self) -> Ordering {
        let key = |batch: &Self| (batch.progress(), batch.last_offset, batch.first_offset);
        key(self).cmp(&key(other))
    }
}

impl PartialOrd for StateBatch {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

/// Non-overlapping batches in offset order. Adjacent batches with equal states are merged.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct StateBatches(Vec<StateBatch>);

impl StateBatches {
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = &StateBatch> {
        self.0.iter()
    }

    /// Returns the first offset from `start` on that is not in a finished batch.
    pub(crate) fn first_unfinished(&self, start: i64) -> i64 {
        let mut next = start;
        for batch in &self.0 {
            if batch.first_offset > next || !FINISHED_STATES.contains(&batch.delivery_state) {
                break;
            }
            next = batch.last_offset.saturating_add(1);
        }
        next
    }

    /// Returns the states of the offsets below `end`.
    pub(crate) fn before(&self, end: i64) -> Self {
        let kept = self.0.iter().filter(|batch| batch.first_offset < end);
        let clip = |batch: &StateBatch| StateBatch {
            last_offset: batch.last_offset.min(end - 1),
            ..*batch
        };
        Self(kept.map(clip).collect())
    }

    /// Returns the number of offsets in finished batches.
    pub(crate) fn finished_count(&self) -> i32 {
        let finished =
            self.0.iter().filter(|batch| FINISHED_STATES.contains(&batch.delivery_state));
        let count: i64 = finished.map(|batch| batch.last_offset - batch.first_offset + 1).sum();
        i32::try_from(count).unwrap_or(i32::MAX)
    }

    /// Removes everything before `start`. Does nothing if `start` is −1.
    pub(crate) fn truncate_before(&mut self, start: i64) {
        if start == -1 {
            return;
        }
        let ended = self.0.partition_point(|batch| batch.last_offset < start);
        self.0.drain(..ended);
        if let Some(first) = self.0.first_mut() {
            first.first_offset = first.first_offset.max(start);
        }
    }

    /// Adds batches, which may overlap each other and the existing batches. Where they overlap, the
    /// higher delivery count wins, and then the higher state code.
    pub(crate) fn add(&mut self, added: impl IntoIterator<Item = StateBatch>, start: i64) {
        self.truncate_before(start);
        let added: Vec<StateBatch> = added
            .into_iter()
            .map(|batch| StateBatch { first_offset: batch.first_offset.max(start), ..batch })
            .filter(|batch| batch.first_offset <= batch.last_offset)
            .collect();
        let Some(low) = added.iter().map(|batch| batch.first_offset).min() else { return };
        let high = added.iter().map(|batch| batch.last_offset).max().unwrap_or(low);
        // Merge only the overlapping and adjacent batches. A write typically touches a few out of
        // thousands.
        let begin = self.0.partition_point(|batch| batch.last_offset < low.saturating_sub(1));
        let end = self.0.partition_point(|batch| batch.first_offset <= high.saturating_add(1));
        let touched = self.0[begin..end].iter().copied().chain(added).collect();
        self.0.splice(begin..end, combine(touched));
    }
}

/// Merges batches into a non-overlapping list.
fn combine(mut batches: Vec<StateBatch>) -> Vec<StateBatch> {
    batches.sort_by_key(|batch| batch.first_offset);
    let mut merged: Vec<StateBatch> = Vec::with_capacity(batches.len());
    let mut rest = batches.into_iter().peekable();
    // The batches that cover the current offset. Batches that have ended are removed lazily.
    let mut open = BinaryHeap::new();
    let mut at = i64::MIN;
    loop {
        while open.peek().is_some_and(|batch: &StateBatch| batch.last_offset < at) {
            open.pop();
        }
        if open.is_empty() {
            let Some(next) = rest.peek() else { return merged };
            at = next.first_offset;
        }
        while let Some(batch) = rest.next_if(|batch| batch.first_offset <= at) {
            open.push(batch);
        }
        let furthest = open.peek().copied().expect("at least one batch is open");
        let next = rest.peek().map_or(i64::MAX, |next| next.first_offset - 1);
        let piece = StateBatch {
            first_offset: at,
            last_offset: furthest.last_offset.min(next),
            ..furthest
        };
        match merged.last_mut() {
            Some(last) if last.progress() == piece.progress() && last.last_offset + 1 == at => {
                last.last_offset = piece.last_offset;
            }
            _ => merged.push(piece),
        }
        let Some(after) = piece.last_offset.checked_add(1) else { return merged };
        at = after;
    }
}

/// Implements conversions for the protocol and log batch types, which have identical fields.
macro_rules! batch_of {
    (from $($source:ident),*; into $($target:ident),*) => {
        $(impl From<&$source::StateBatch> for StateBatch {
            fn from(batch: &$source::StateBatch) -> Self {
                Self {
                    first_offset: batch.first_offset,
                    last_offset: batch.last_offset,
                    delivery_state: batch.delivery_state,
                    delivery_count: batch.delivery_count,
                }
            }
        })*
        $(impl From<&StateBatch> for $target::StateBatch {
            fn from(batch: &StateBatch) -> Self {
                Self {
                    first_offset: batch.first_offset,
                    last_offset: batch.last_offset,
                    delivery_state: batch.delivery_state,
                    delivery_count: batch.delivery_count,
                    ..Self::default()
                }
            }
        })*
    };
}

batch_of!(
    from share_snapshot_value, share_update_value, write_share_group_state_request;
    into share_snapshot_value, share_update_value, read_share_group_state_response
);

#[cfg(test)]
mod tests {
    use ottla_sim_support::{SeedGuard, SimRng, seeds};

    use super::*;

    #[test]
    fn first_unfinished_offset_stops_at_a_gap_or_an_unfinished_batch() {
        let first = |ranges: &[(i64, i64, i8)]| {
            let batches = ranges.iter().map(|&(first_offset, last_offset, delivery_state)| {
                StateBatch { first_offset, last_offset, delivery_state, delivery_count: 1 }
            });
            StateBatches(batches.collect()).first_unfinished(5)
        };
        assert_eq!(first(&[]), 5);
        assert_eq!(first(&[(6, 9, 2)]), 5);
        assert_eq!(first(&[(5, 6, 2), (7, 7, 4), (8, 8, 0), (9, 9, 2)]), 8);
    }

    fn batch(first_offset: i64, last_offset: i64, state: i8, count: i16) -> StateBatch {
        StateBatch { first_offset, last_offset, delivery_state: state, delivery_count: count }
    }

    fn merged(steps: &[&[StateBatch]], start: i64) -> Vec<StateBatch> {
        let mut batches = StateBatches::default();
        for step in steps {
            batches.add(step.iter().copied(), start);
        }
        batches.0
    }

    #[test]
    fn higher_count_wins_then_higher_state() {
        let first = batch(0, 9, 2, 1);
        assert_eq!(
            merged(&[&[first], &[batch(3, 5, 0, 2)]], 0),
            [batch(0, 2, 2, 1), batch(3, 5, 0, 2), batch(6, 9, 2, 1)]
        );
        assert_eq!(merged(&[&[first], &[batch(3, 5, 0, 1)]], 0), [first]);
        assert_eq!(merged(&[&[first], &[batch(0, 20, 4, 1)]], 0), [batch(0, 20, 4, 1)]);
    }

    #[test]
    fn adjacent_batches_merge_and_offsets_before_the_start_are_dropped() {
        let steps: [&[StateBatch]; 3] =
            [&[batch(0, 4, 0, 1)], &[batch(10, 14, 0, 1)], &[batch(5, 9, 0, 1)]];
        assert_eq!(merged(&steps, 0), [batch(0, 14, 0, 1)]);
        assert_eq!(merged(&steps, 3), [batch(3, 14, 0, 1)]);
        assert_eq!(merged(&steps, 12), [batch(12, 14, 0, 1)]);
        assert_eq!(merged(&steps, 15), []);
        assert_eq!(merged(&steps, -1), [batch(0, 14, 0, 1)]);
    }

    #[test]
    fn maximum_offset_is_kept_and_reversed_ranges_are_ignored() {
        let last = batch(7, i64::MAX, 0, 1);
        assert_eq!(
            merged(&[&[last], &[batch(i64::MAX, i64::MAX, 0, 1), batch(9, 3, 4, 9)]], 0),
            [last]
        );
    }

    /// After merging, each offset has the most advanced of its states.
    #[test]
    fn merged_batches_agree_with_a_state_for_each_offset() {
        const OFFSETS: usize = 40;
        for seed in seeds(500) {
            let _seed = SeedGuard(seed);
            let rng = SimRng::new(seed);
            let mut start = 0;
            let mut batches = StateBatches::default();
            let mut offsets = [None; OFFSETS];
            for _ in 0..12 {
                let mut added = Vec::new();
                for _ in 0..rng.below(4) {
                    let first = rng.below(OFFSETS as u64) as i64;
                    let last = (first + rng.below(9) as i64).min(OFFSETS as i64 - 1);
                    let state = rng.pick(&[0, 2, 4]);
                    let count = rng.below(3) as i16;
                    added.push(batch(first, last, state, count));
                    for known in &mut offsets[first as usize..=last as usize] {
                        *known = Some((count, state)).max(*known);
                    }
                }
                start += rng.below(4) as i64;
                offsets.iter_mut().take(start as usize).for_each(|known| *known = None);
                batches.add(added, start);
                let mut expected = Vec::<StateBatch>::new();
                for (at, known) in offsets.iter().enumerate() {
                    let Some((count, state)) = *known else { continue };
                    let at = at as i64;
                    match expected.last_mut() {
                        Some(last)
                            if last.progress() == (count, state) && last.last_offset + 1 == at =>
                        {
                            last.last_offset = at;
                        }
                        _ => expected.push(batch(at, at, state, count)),
                    }
                }
                assert_eq!(batches.0, expected);
            }
        }
    }
}
