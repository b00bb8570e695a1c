//! The recent cuts and marks, and the states that they describe.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use super::agreement::{SourceState, latest_agreement};
use super::{Mark, MarkStatus, Offsets};

/// The number of cuts that are kept for a topic, and of marks for a view.
const ENTRIES_MAX: usize = 1024;
/// Times are rounded up to a multiple of this, so that many busy topics do not shorten their history.
const TIME_STEP_MS: i64 = 20;

/// Values by the offset of their record, oldest first.
type Timeline<T> = VecDeque<(i64, T)>;

#[derive(Default)]
pub(crate) struct History {
    /// The application ID of the query that writes marks for each view's topic.
    pub(super) writers: BTreeMap<Arc<str>, Arc<str>>,
    cuts: BTreeMap<Arc<str>, Timeline<Offsets>>,
    /// The offset of the last cut.
    latest: Option<i64>,
    /// The highest timestamp of the cuts so far.
    times: Timeline<i64>,
    /// Each writer's marks, oldest first.
    marks: BTreeMap<Arc<str>, VecDeque<Arc<Mark>>>,
    /// The number of times that the history was cleared, after which offsets start again.
    pub generation: u64,
}

impl History {
    pub(super) fn add_cut(&mut self, offset: i64, time_ms: i64, topic: Arc<str>, cut: Offsets) {
        assert!(self.latest < Some(offset), "records are applied in order");
        self.latest = Some(offset);
        let time_ms = time_ms.saturating_add(TIME_STEP_MS - 1) / TIME_STEP_MS * TIME_STEP_MS;
        if self.times.back().is_none_or(|(_, last)| time_ms > *last) {
            push(&mut self.times, (offset, time_ms));
        }
        push(self.cuts.entry(topic).or_default(), (offset, cut));
    }

    pub(super) fn add_mark(&mut self, mark: Arc<Mark>) {
        push(self.marks.entry(Arc::clone(&mark.writer)).or_default(), mark);
    }

    pub(super) fn remove_marks(&mut self, writer: &str) {
        self.marks.remove(writer);
    }

    pub(super) fn clear(&mut self) {
        let writers = std::mem::take(&mut self.writers);
        *self = Self { writers, generation: self.generation + 1, ..Self::default() };
    }

    /// Returns a topic's last cut, with the offset of its record.
    pub fn last_cut(&self, topic: &str) -> Option<&(i64, Offsets)> {
        self.cuts.get(topic)?.back()
    }

    pub fn last_mark(&self, writer: &str) -> Option<&Arc<Mark>> {
        self.marks.get(writer)?.back()
    }

    /// Returns the last mark of a view's topic, whatever its status is.
    pub fn last_mark_of(&self, topic: &str) -> Option<&Arc<Mark>> {
        self.last_mark(self.writers.get(topic)?)
    }

    pub fn is_view(&self, topic: &str) -> bool {
        self.writers.contains_key(topic)
    }

    /// Returns the marks of a view's topic that readers may use, newest first.
    fn published_marks(&self, topic: &str) -> impl Iterator<Item = &Arc<Mark>> + use<'_> {
        let marks = self.writers.get(topic).and_then(|writer| self.marks.get(writer));
        marks.into_iter().flatten().rev().filter(|mark| mark.status == MarkStatus::Published)
    }

    pub(super) fn agree<'t>(
        &self,
        views: impl IntoIterator<Item = &'t str>,
    ) -> Option<SourceState> {
        latest_agreement(views.into_iter().map(|topic| self.published_marks(topic)))
    }

    /// Returns the states to which a view of these topics can go from the offset `from`, in the order
    /// of preference. Without an offset, it can go only to the latest state.
    pub fn states_from<'a>(
        &'a self,
        topics: &'a [Arc<str>],
        from: Option<i64>,
    ) -> impl Iterator<Item = SourceState> + 'a {
        let mut reaches = topics.iter().filter(|topic| self.is_view(topic));
        let last = self.latest.and_then(|latest| {
            reaches.try_fold(latest, |last, topic| Some(last.min(self.reach(topic)?)))
        });
        let offsets = last.into_iter().flat_map(move |last| roundings(from.unwrap_or(last), last));
        offsets.filter_map(|offset| self.state_at(topics, offset))
    }

    /// Returns the latest state on which the views among these topics agree, with the last cuts of
    /// the other topics. Unless the views are up to date, no other view stops at that state.
    pub fn latest_state(&self, topics: &[Arc<str>]) -> Option<SourceState> {
        let views = topics.iter().map(|topic| &**topic).filter(|topic| self.is_view(topic));
        self.complete(self.agree(views)?, topics, self.latest?)
    }

    fn state_at(&self, topics: &[Arc<str>], offset: i64) -> Option<SourceState> {
        let mut state = SourceState::default();
        for topic in topics.iter().filter(|topic| self.is_view(topic)) {
            let mark = self.published_marks(topic).find(|mark| mark.cut <= offset)?;
            let is_at_cut = self.sources(mark).all(|(topic, offsets)| {
                self.cuts.get(topic).and_then(|cuts| at(cuts, offset)) == Some(offsets)
            });
            if !is_at_cut || !state.add(mark) {
                return None;
            }
        }
        self.complete(state, topics, offset)
    }

    /// Adds the cuts of the topics on which no view in the state depends, and the time.
    fn complete(
        &self,
        mut state: SourceState,
        topics: &[Arc<str>],
        offset: i64,
    ) -> Option<SourceState> {
        for topic in topics {
            if !state.frontier.contains_key(topic) {
                state
                    .frontier
                    .insert(Arc::clone(topic), at(self.cuts.get(topic)?, offset)?.clone());
            }
        }
        state.cut = offset;
        state.time_ms = (*at(&self.times, offset)?).clamp(state.span.start, state.span.end - 1);
        Some(state)
    }

    /// Returns the last offset at which the cuts are those of a view's latest mark.
    fn reach(&self, topic: &str) -> Option<i64> {
        let mark = self.published_marks(topic).next()?;
        let mut reach = last_offset_with(&self.times, |time| *time < mark.span.end)?;
        for (topic, offsets) in self.sources(mark) {
            reach = reach.min(last_offset_with(self.cuts.get(topic)?, |cut| cut == offsets)?);
        }
        Some(reach)
    }

    /// Returns the part of a mark's frontier that follows cuts.
    fn sources<'m>(&self, mark: &'m Mark) -> impl Iterator<Item = (&'m Arc<str>, &'m Offsets)> {
        mark.frontier.iter().filter(|(topic, _)| !self.is_view(topic))
    }
}

fn push<T>(entries: &mut VecDeque<T>, entry: T) {
    if entries.len() == ENTRIES_MAX {
        entries.pop_front();
    }
    entries.push_back(entry);
}

/// Returns the value in effect at an offset, unless it has been forgotten.
fn at<T>(timeline: &Timeline<T>, offset: i64) -> Option<&T> {
    let count = timeline.partition_point(|(start, _)| *start <= offset);
    Some(&timeline[count.checked_sub(1)?].1)
}

/// Returns the last offset at which a matching value is in effect.
fn last_offset_with<T>(timeline: &Timeline<T>, matches: impl Fn(&T) -> bool) -> Option<i64> {
    let index = timeline.iter().rposition(|(_, value)| matches(value))?;
    Some(timeline.get(index + 1).map_or(i64::MAX, |(next, _)| next - 1))
}

/// Returns the numbers from `first` on that result from clearing the lowest bits of `last`, starting
/// with the one that has the most trailing zeros.
pub(super) fn roundings(first: i64, last: i64) -> impl Iterator<Item = i64> {
    let set_bits = (0..i64::BITS - 1).rev().filter(move |bit| last >> bit & 1 == 1);
    let numbers = set_bits.map(move |bit| last >> bit << bit);
    (last == 0).then_some(0).into_iter().chain(numbers).filter(move |number| *number >= first)
}
