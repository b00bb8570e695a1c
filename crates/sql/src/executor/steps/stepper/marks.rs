//! Follows the end offsets of a view's topic, and writes the view's marks.

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use ottla_streams_core::task::batch::OutputEnds;

use super::SteppedView;
use crate::cuts::{CutRecord, Cuts, Mark, MarkStatus, Offsets, RETRY_MS, SourceState};
use crate::executor::view_rows::ViewPart;
use crate::executor::{KeySerde, ViewRows};

/// How long the rows of a superseded mark stay readable, for queries that also read a slower view.
const ROWS_RETENTION_MS: i64 = 5000;

pub(super) struct Marker {
    cuts: Cuts,
    writer: Arc<str>,
    topic: Arc<str>,
    pub keys: Arc<KeySerde>,
    uses_clock: bool,
    is_replacing: bool,
    /// The end offsets of the view's topic. `None` if they must be listed.
    ends: Option<Offsets>,
    /// The offset of the last cut that has asked for them to be listed.
    requested_by: Option<i64>,
    /// The last mark of these tasks, and when it was written.
    last: Option<(Arc<Mark>, i64)>,
    /// The rows of recent marks, and their times, oldest first.
    rows: VecDeque<(ViewRows, i64)>,
    /// Whether the last mark has not arrived yet.
    pub is_waiting: bool,
}

impl Marker {
    pub fn new(view: &SteppedView, uses_clock: bool) -> Self {
        Self {
            cuts: view.cuts.clone(),
            writer: Arc::clone(&view.writer),
            topic: Arc::clone(&view.topic),
            keys: Arc::clone(&view.keys),
            uses_clock,
            is_replacing: false,
            ends: None,
            requested_by: None,
            last: None,
            rows: VecDeque::new(),
            is_waiting: false,
        }
    }

    /// Forgets what another owner of the view may have changed.
    pub fn forget(&mut self) {
        self.ends = None;
        self.last = None;
    }

    pub fn forget_rows(&mut self) {
        self.rows.clear();
    }

    /// Returns true if the view needs a new mark.
    pub fn set_replacing(&mut self, is_replacing: bool) -> bool {
        let has_changed = std::mem::replace(&mut self.is_replacing, is_replacing) != is_replacing;
        self.ends.take_if(|_| has_changed);
        has_changed
    }

    pub fn needs_listing(&self) -> bool {
        self.ends.is_none()
    }

    pub fn on_committed(&mut self, ends: &OutputEnds, is_listed: bool) {
        let Some(written) = ends.get(&self.topic) else { return };
        let written = written.iter().map(|(partition, end)| (*partition, *end));
        self.ends = if is_listed {
            Some(written.collect())
        } else {
            // An offset does not grow if it is unknown, or if the topic was recreated.
            let has_grown =
                |known: &Offsets| written.clone().all(|(index, end)| end > known.get(index));
            let known = self.ends.take().filter(has_grown);
            known.map(|known| known.iter().chain(written).collect())
        };
    }

    /// Writes the mark for a state whose result has been committed.
    pub fn write(
        &mut self,
        state: &SourceState,
        due_at: Option<i64>,
        topic_ids: BTreeMap<Arc<str>, u128>,
        has_failed: bool,
        parts: Option<Vec<ViewPart>>,
        now: i64,
    ) {
        let mut frontier = state.frontier.clone();
        frontier.insert(Arc::clone(&self.topic), self.ends.clone().expect("the ends are known"));
        let start = if self.uses_clock { state.time_ms } else { state.span.start };
        let status = match (has_failed, self.is_replacing) {
            (true, _) => MarkStatus::Failed,
            (false, true) => MarkStatus::Replacing,
            (false, false) => MarkStatus::Published,
        };
        let mark = Arc::new(Mark {
            writer: Arc::clone(&self.writer),
            topic: Arc::clone(&self.topic),
            frontier,
            span: start..state.span.end.min(due_at.unwrap_or(i64::MAX)),
            cut: state.cut,
            topic_ids,
            status,
        });
        while self.rows.get(1).is_some_and(|(_, time)| *time < now - ROWS_RETENTION_MS) {
            self.rows.pop_front();
        }
        if let Some(parts) =
            parts.filter(|parts| !parts.is_empty() && status == MarkStatus::Published)
        {
            let rows = ViewRows::new(Arc::clone(&mark), parts, Arc::clone(&self.keys));
            self.rows.push_back((rows, now));
        }
        self.send(mark, now);
    }

    fn send(&mut self, mark: Arc<Mark>, now: i64) {
        self.cuts.write(&CutRecord::Mark(Arc::clone(&mark)));
        self.last = Some((mark, now));
    }

    /// Repeats the last mark if it was lost, or if a former owner's mark has followed it. Returns true
    /// if the view needs a new mark, because another producer has written to its topic.
    pub fn check_last(&mut self, now: i64) -> bool {
        let Some((mark, sent_at)) = self.last.clone() else { return false };
        let found = self.cuts.with_history(|history| {
            let request = history.last_cut(&self.topic).filter(|(_, cut)| !mark.ends().covers(cut));
            (history.last_mark(&self.writer) == Some(&mark), request.map(|(offset, _)| *offset))
        });
        let Some((has_arrived, request)) = found else { return false };
        self.is_waiting = !has_arrived;
        if !has_arrived && now >= sent_at + RETRY_MS {
            self.send(mark, now);
        }
        let is_requested = request.is_some() && request != self.requested_by;
        if is_requested {
            self.requested_by = request;
            self.ends = None;
        }
        is_requested
    }

    /// Returns the rows of the newest mark that matches.
    pub fn rows_where(&self, matches: impl Fn(&Mark) -> bool) -> Option<ViewRows> {
        self.rows.iter().rev().map(|(rows, _)| rows).find(|rows| matches(&rows.mark)).cloned()
    }
}
