//! Finds marks of several views that describe the same state of their sources.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;

use super::{Frontier, Mark, covers};

/// Offsets up to which topics can be read together.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceState {
    pub frontier: Frontier,
    /// The mark of each view's topic that was asked for.
    pub marks: BTreeMap<Arc<str>, Arc<Mark>>,
    /// The values of `NOW()` for which all of the marks hold.
    pub span: Range<i64>,
    /// The offset in the topic of cuts, and its time. They are set only for a view's step.
    pub(crate) cut: i64,
    pub(crate) time_ms: i64,
}

impl Default for SourceState {
    fn default() -> Self {
        Self {
            frontier: Frontier::new(),
            marks: BTreeMap::new(),
            span: i64::MIN..i64::MAX,
            cut: -1,
            time_ms: i64::MIN,
        }
    }
}

impl SourceState {
    /// Adds a mark. Returns false, and leaves the state unusable, if it does not agree.
    pub(super) fn add(&mut self, mark: &Arc<Mark>) -> bool {
        self.span = self.span.start.max(mark.span.start)..self.span.end.min(mark.span.end);
        self.marks.insert(Arc::clone(&mark.topic), Arc::clone(mark));
        !self.span.is_empty()
            && mark.frontier.iter().all(|(topic, offsets)| {
                self.frontier.entry(Arc::clone(topic)).or_insert_with(|| offsets.clone()) == offsets
            })
    }
}

/// Returns the latest marks that agree, given each view's marks from the newest to the oldest.
pub(super) fn latest_agreement<'m, I: Iterator<Item = &'m Arc<Mark>>>(
    views: impl Iterator<Item = I>,
) -> Option<SourceState> {
    let mut older: Vec<_> = views.collect();
    let mut marks: Vec<_> = older.iter_mut().map(Iterator::next).collect::<Option<_>>()?;
    // A mark that is ahead of another view's mark is also ahead of that view's older marks.
    while let Some(index) =
        marks.iter().position(|mark| marks.iter().any(|other| is_ahead(mark, other)))
    {
        marks[index] = older[index].next()?;
    }
    let mut state = SourceState::default();
    marks.into_iter().all(|mark| state.add(mark)).then_some(state)
}

fn is_ahead(mark: &Mark, other: &Mark) -> bool {
    mark.span.start >= other.span.end || !covers(&other.frontier, &mark.frontier)
}
