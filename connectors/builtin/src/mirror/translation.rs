//! Offset translation: decides when to emit offset syncs, and uses them to translate group offsets.
//! Performs no I/O.
//!
//! A sync pairs a record's source and target offsets. An offset is translated using the latest pair
//! at or before it: an exact match maps to the pair's target offset, and anything later maps to the
//! next target offset. Translation never extrapolates further, because compaction and transaction
//! markers make the distances differ between clusters. A group may therefore reread records after a
//! failover, but it never skips any.
//!
//! Only 64 pairs are kept per partition. They are spaced exponentially, so translation is most
//! precise for groups near the end of the log.

use std::collections::BTreeMap;

use ottla_client::{TopicPartition, Uuid};

use super::formats::OffsetSync;

/// Decides when a partition needs an immediate offset sync.
#[derive(Debug)]
pub struct SyncState {
    /// `offset.lag.max`.
    lag_max: i64,
    /// Offsets of the latest record.
    latest: Option<(i64, i64)>,
    /// The target offset of the last emitted sync.
    synced: Option<i64>,
}

impl SyncState {
    /// Creates the state for a partition with no records yet.
    pub fn new(lag_max: i64) -> Self {
        Self { lag_max, latest: None, synced: None }
    }

    /// Processes the next record. Returns `true` if translating with the last sync would be too
    /// imprecise.
    pub fn update(&mut self, upstream: i64, downstream: i64) -> bool {
        let is_stale = self.synced.is_none_or(|synced| downstream - (synced + 1) >= self.lag_max);
        let is_gap = self.latest.is_none_or(|(known, _)| upstream - known != 1);
        let is_truncated = self.latest.is_some_and(|(_, known)| downstream < known);
        self.latest = Some((upstream, downstream));
        if is_stale || is_gap || is_truncated {
            self.synced = Some(downstream);
            return true;
        }
        false
    }
}

/// The number of pairs kept per partition, one for each bit of an offset.
const PAIRS: usize = 64;

type Pair = (i64, i64);

/// The retained offset syncs, by source partition.
#[derive(Debug, Default)]
pub struct OffsetTranslator {
    pairs: BTreeMap<TopicPartition, Box<[Pair; PAIRS]>>,
    /// The source topic that each partition's pairs belong to.
    topic_ids: BTreeMap<TopicPartition, Uuid>,
}

impl OffsetTranslator {
    /// Applies the next sync from the topic. With `only_latest`, the partition's earlier pairs are
    /// dropped, because groups may already have been translated with more precise pairs and must
    /// not be rewound.
    pub fn apply(&mut self, sync: OffsetSync, only_latest: bool) {
        let pair = (sync.upstream, sync.downstream);
        let is_continued = !only_latest && self.has_syncs(&sync.partition, sync.topic_id);
        self.topic_ids.insert(sync.partition.clone(), sync.topic_id);
        match self.pairs.get_mut(&sync.partition) {
            Some(pairs) if is_continued && pair.0 >= pairs[0].0 && pair.1 >= pairs[0].1 => {
                insert(pairs, pair)
            }
            Some(pairs) => **pairs = [pair; PAIRS],
            None => {
                self.pairs.insert(sync.partition, Box::new([pair; PAIRS]));
            }
        }
    }

    /// Returns whether the partition has syncs, and they do not belong to another topic with the
    /// same name. An unknown ID matches any ID.
    pub fn has_syncs(&self, partition: &TopicPartition, topic_id: Uuid) -> bool {
        self.topic_ids
            .get(partition)
            .is_some_and(|known| *known == topic_id || known.is_zero() || topic_id.is_zero())
    }

    /// Returns the source partitions that have syncs.
    pub fn partitions(&self) -> impl Iterator<Item = &TopicPartition> {
        self.pairs.keys()
    }

    /// Returns whether an earlier translation is now known to skip records, as it can after the
    /// target topic was recreated.
    pub fn refutes(&self, partition: &TopicPartition, upstream: i64, downstream: i64) -> bool {
        self.pairs.get(partition).is_some_and(|pairs| {
            pairs.iter().any(|pair| {
                pair.0 >= upstream - 1 && pair.1 + i64::from(pair.0 < upstream) < downstream
            })
        })
    }

    /// Returns the highest target offset that is known not to skip any records. Returns `None` if
    /// `upstream` precedes all retained pairs.
    pub fn translate(&self, partition: &TopicPartition, upstream: i64) -> Option<i64> {
        let pairs = self.pairs.get(partition)?;
        let (known, downstream) = pairs.iter().find(|(known, _)| *known <= upstream)?;
        // A group past the pair's record is only known to have reached the next target offset.
        Some(downstream + i64::from(upstream > *known))
    }
}

/// Returns whether `earlier` at index `j` is within the maximum distance of `later` at index `i`.
fn is_recent(later: Pair, earlier: Pair, i: usize, j: usize) -> bool {
    let distance = (1i64.wrapping_shl(j as u32)).wrapping_sub(1i64.wrapping_shl(i as u32));
    let bound = earlier.0.wrapping_add(distance);
    later == earlier || bound < 0 || later.0 <= bound
}

/// Returns whether two pairs are far enough apart not to waste a slot.
fn is_apart(later: Pair, earlier: Pair, i: usize) -> bool {
    let bound = earlier.0.wrapping_add(1i64 << i.saturating_sub(2));
    later == earlier || (bound >= 0 && later.0 >= bound)
}

/// Inserts the newest pair at the front and thins out the rest, so that successive slots hold
/// exponentially older pairs.
fn insert(pairs: &mut [Pair; PAIRS], latest: Pair) {
    let original = *pairs;
    let mut replacement = latest;
    let mut candidate = 0;
    pairs[0] = latest;
    for current in 1..PAIRS {
        let previous = current - 1;
        loop {
            let old = original[candidate];
            let is_old_recent = is_recent(pairs[previous], old, previous, current);
            let is_apart_before = is_apart(pairs[previous], old, previous);
            let is_apart_after = current + 1 >= PAIRS || is_apart(old, pairs[current + 1], current);
            let is_repeated = candidate + 1 < PAIRS && old == original[candidate + 1];
            let is_taken = is_old_recent && is_apart_before && is_apart_after;
            if is_taken {
                replacement = old;
            }
            let is_skipped = is_repeated || !is_apart_before;
            if is_taken || is_skipped {
                candidate += 1;
            }
            if candidate >= current || !is_skipped {
                break;
            }
        }
        // The remaining slots are still valid.
        if is_recent(pairs[previous], pairs[current], previous, current) {
            break;
        }
        pairs[current] = replacement;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sync(upstream: i64, downstream: i64) -> OffsetSync {
        OffsetSync {
            partition: TopicPartition::new("t", 0),
            topic_id: Uuid::ZERO,
            upstream,
            downstream,
        }
    }

    #[test]
    fn pairs_are_due_at_the_start_after_gaps_and_when_they_are_stale() {
        let mut state = SyncState::new(100);
        let due: Vec<bool> = [(0, 100), (2, 102), (3, 153), (4, 154), (5, 203), (6, 303), (7, 4)]
            .map(|(upstream, downstream)| state.update(upstream, downstream))
            .into();
        assert_eq!(due, [true, true, false, false, true, false, true]);
    }

    #[test]
    fn groups_are_translated_to_the_pair_before_them() {
        let mut translator = OffsetTranslator::default();
        let partition = TopicPartition::new("t", 0);
        assert_eq!(translator.translate(&partition, 5), None);
        translator.apply(sync(100, 200), false);
        assert_eq!(translator.translate(&partition, 99), None);
        assert_eq!(translator.translate(&partition, 100), Some(200));
        assert_eq!(translator.translate(&partition, 150), Some(201));
        // The source was truncated, which invalidates the earlier pairs.
        translator.apply(sync(50, 300), false);
        assert_eq!(translator.translate(&partition, 150), Some(301));
        assert!(!translator.refutes(&partition, 51, 301));
        // So does a new target topic.
        translator.apply(sync(50, 7), false);
        assert!(translator.refutes(&partition, 51, 301));
    }

    #[test]
    fn translations_never_run_ahead_and_get_better_towards_the_end() {
        let partition = TopicPartition::new("t", 0);
        for step in [1, 2, 3, 5, 7, 64, 100] {
            let mut translator = OffsetTranslator::default();
            for offset in (0..=10_000).step_by(step) {
                translator.apply(sync(offset, offset), false);
                let pairs = &translator.pairs[&partition];
                for (j, earlier) in pairs.iter().enumerate() {
                    for (i, later) in pairs.iter().enumerate().take(j) {
                        assert!(
                            is_recent(*later, *earlier, i, j),
                            "step {step}, {offset}: {i} {j}"
                        );
                    }
                }
            }
            let end = 10_000 / step as i64 * step as i64;
            for back in [0, 1, 10, 100, 1000, 9000] {
                let upstream = end - back;
                let translated = translator.translate(&partition, upstream).unwrap_or(0);
                assert!(translated <= upstream, "step {step}");
                assert!(
                    upstream - translated <= 2 * back + 4 * step as i64,
                    "step {step}, {back}: {translated}"
                );
            }
        }
    }

    #[test]
    fn syncs_of_a_deleted_topic_do_not_apply_to_its_successor() {
        let [old, new] = [1, 2].map(|byte| Uuid::from_bytes([byte; 16]));
        let partition = TopicPartition::new("t", 0);
        let mut translator = OffsetTranslator::default();
        translator.apply(sync(0, 0), false);
        translator.apply(OffsetSync { topic_id: old, ..sync(4, 4) }, false);
        assert_eq!(translator.translate(&partition, 2), Some(1));
        assert!(!translator.has_syncs(&partition, new));
        translator.apply(OffsetSync { topic_id: new, ..sync(10, 5) }, false);
        assert!(translator.has_syncs(&partition, new));
        assert_eq!(translator.translate(&partition, 2), None);
    }
}
