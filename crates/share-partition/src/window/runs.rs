//! The in-flight window, made up of contiguous runs.

use std::collections::{BTreeMap, BTreeSet};

use ottla_time::MonotonicTime;

use super::run::{RecordState, Run};

/// The in-flight offsets. Each operation takes O(log n) time per changed run, where n is the number
/// of runs.
#[derive(Debug, PartialEq)]
pub(crate) struct Window {
    start: i64,
    /// The first offset after the window.
    end: i64,
    /// Keyed by first offset.
    runs: BTreeMap<i64, Run>,
    /// First offsets of the runs that can be acquired now.
    ready: BTreeSet<i64>,
    /// Deadlines and first offsets of the runs that have a lock or a backoff.
    timers: BTreeSet<(MonotonicTime, i64)>,
    /// First offsets of the runs waiting for the dead-letter writer.
    archiving: BTreeSet<i64>,
    unsaved: BTreeSet<i64>,
    /// Number of acknowledged or archived offsets.
    delivered: i64,
}

impl Window {
    pub fn new(start: i64) -> Self {
        Self {
            start,
            end: start,
            runs: BTreeMap::new(),
            ready: BTreeSet::new(),
            timers: BTreeSet::new(),
            archiving: BTreeSet::new(),
            unsaved: BTreeSet::new(),
            delivered: 0,
        }
    }

    pub fn start(&self) -> i64 {
        self.start
    }

    pub fn end(&self) -> i64 {
        self.end
    }

    /// Returns the number of offsets in the window.
    pub fn len(&self) -> i64 {
        self.end - self.start
    }

    /// Returns the number of acknowledged or archived offsets.
    pub fn delivered(&self) -> i64 {
        self.delivered
    }

    /// Returns the runs in the archiving state, with their first offsets.
    pub fn archiving(&self) -> impl Iterator<Item = (i64, &Run)> {
        self.archiving.iter().map(|first| (*first, &self.runs[first]))
    }

    /// Returns the earliest deadline and the first offset of its run.
    pub fn first_timer(&self) -> Option<(MonotonicTime, i64)> {
        self.timers.first().copied()
    }

    /// Returns the first run with an unwritten change.
    pub fn first_unsaved(&self) -> Option<(i64, &Run)> {
        let first = *self.unsaved.first()?;
        Some((first, &self.runs[&first]))
    }

    /// Returns the run that contains `offset`, with its first offset.
    pub fn at(&self, offset: i64) -> Option<(i64, &Run)> {
        let (first, run) = self.runs.range(..=offset).next_back()?;
        (offset <= run.last).then_some((*first, run))
    }

    /// Returns the first acquirable offset at or after `offset`, with its run.
    pub fn ready_from(&self, offset: i64) -> Option<(i64, &Run)> {
        if let Some((first, run)) = self.at(offset)
            && self.ready.contains(&first)
        {
            return Some((offset, run));
        }
        let first = *self.ready.range(offset..).next()?;
        Some((first, &self.runs[&first]))
    }

    /// Returns the runs that overlap `first..=last`.
    pub fn between(&self, first: i64, last: i64) -> impl Iterator<Item = (i64, &Run)> {
        let from = self.at(first).map_or(first, |(first, _)| first);
        self.runs.range(from..=last.max(from)).map(|(first, run)| (*first, run))
    }

    /// Appends a run to the window.
    pub fn push(&mut self, run: Run) {
        assert!(run.last >= self.end, "runs must not overlap");
        let first = self.end;
        self.end = run.last + 1;
        self.insert_merging(first, run);
    }

    /// Applies `change` to the records in `first..=last`, which must be within the window.
    pub fn update(&mut self, first: i64, last: i64, mut change: impl FnMut(&mut Run)) {
        assert!(
            self.start <= first && last < self.end,
            "{first} to {last} must be within the window"
        );
        self.split(first);
        self.split(last + 1);
        let mut next = first;
        while next <= last {
            let mut run = self.take(next);
            let end = run.last;
            let was_done = run.is_done();
            let deliveries = run.deliveries;
            change(&mut run);
            assert!(!was_done || run.is_done(), "a finished record must stay finished: {run:?}");
            assert!(
                run.deliveries >= deliveries,
                "the delivery count must not fall below {deliveries}: {run:?}"
            );
            assert_eq!(run.last, end, "a change must not alter the range");
            self.insert_merging(next, run);
            next = end + 1;
        }
        // The following run may now be mergeable with the last changed run.
        if next < self.end {
            let run = self.take(next);
            self.insert_merging(next, run);
        }
    }

    /// Advances the start past finished records that need no write, but not beyond `limit`.
    pub fn advance(&mut self, limit: i64) {
        while let Some((&first, run)) = self.runs.first_key_value()
            && first < limit
            && run.is_done()
            && !run.is_unsaved
        {
            if run.last >= limit {
                self.split(limit);
            }
            self.start = self.take(first).last + 1;
        }
    }

    /// Drops everything before `start`.
    pub fn truncate_before(&mut self, start: i64) {
        assert!(start >= self.start, "the start must not decrease from {} to {start}", self.start);
        if start < self.end {
            self.split(start);
        }
        while let Some((&first, _)) = self.runs.first_key_value()
            && first < start
        {
            self.take(first);
        }
        self.start = start;
        self.end = self.end.max(start);
    }

    /// Checks that the runs cover the window exactly and that the indexes match them.
    pub fn check_consistency(&self) -> Result<(), String> {
        let mut expected = Self::new(self.start);
        for (&first, run) in &self.runs {
            if first != expected.end || run.last < first {
                return Err(format!(
                    "expected a run at {}, found {run:?} at {first}",
                    expected.end
                ));
            }
            expected.insert(first, run.clone());
            expected.end = run.last + 1;
        }
        if *self != expected {
            return Err(format!("the window is {self:?}, expected {expected:?}"));
        }
        Ok(())
    }

    /// Splits a run so that one of the parts starts at `offset`.
    fn split(&mut self, offset: i64) {
        let Some((first, _)) = self.at(offset).filter(|(first, _)| *first < offset) else { return };
        let rest = self.take(first);
        self.insert(first, Run { last: offset - 1, ..rest.clone() });
        self.insert(offset, rest);
    }

    /// Inserts a run, merging it with the preceding run if their states are equal.
    fn insert_merging(&mut self, first: i64, run: Run) {
        let mut from = first;
        if let Some((&before, neighbour)) = self.runs.range(..first).next_back()
            && neighbour.last + 1 == first
            && neighbour.has_same_state(&run)
        {
            self.take(before);
            from = before;
        }
        self.insert(from, run);
    }

    fn insert(&mut self, first: i64, run: Run) {
        match &run.state {
            RecordState::Available { from: None } => {
                self.ready.insert(first);
            }
            RecordState::Available { from: Some(time) } => {
                self.timers.insert((*time, first));
            }
            RecordState::Acquired(lock) => {
                if let Some(until) = lock.until {
                    self.timers.insert((until, first));
                }
            }
            RecordState::Archiving(_) => {
                self.archiving.insert(first);
            }
            RecordState::Acknowledged | RecordState::Archived => {}
        }
        if run.is_unsaved {
            self.unsaved.insert(first);
        }
        if run.is_delivered() {
            self.delivered += run.last - first + 1;
        }
        self.runs.insert(first, run);
    }

    fn take(&mut self, first: i64) -> Run {
        let run = self.runs.remove(&first).expect("a run starts at this offset");
        match &run.state {
            RecordState::Available { from: None } => {
                self.ready.remove(&first);
            }
            RecordState::Available { from: Some(time) } => {
                self.timers.remove(&(*time, first));
            }
            RecordState::Acquired(lock) => {
                if let Some(until) = lock.until {
                    self.timers.remove(&(until, first));
                }
            }
            RecordState::Archiving(_) => {
                self.archiving.remove(&first);
            }
            RecordState::Acknowledged | RecordState::Archived => {}
        }
        if run.is_unsaved {
            self.unsaved.remove(&first);
        }
        if run.is_delivered() {
            self.delivered -= run.last - first + 1;
        }
        run
    }
}
