//! A partition's remote segments, built by applying its events. Performs no I/O.
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;

use ottla_ids::LeaderEpoch;
use ottla_wire::Uuid;

use super::{RemoteSegment, SegmentChange, SegmentEvent, SegmentState};

const LAST_ID: Uuid = Uuid::from_bytes([u8::MAX; 16]);

/// A segment that has not been fully deleted.
#[derive(Clone, Debug)]
pub(crate) struct SegmentEntry {
    pub(crate) segment: Arc<RemoteSegment>,
    pub(crate) state: SegmentState,
    /// Time of the event that started the copy.
    pub(crate) started_ms: i64,
    /// Time of the event that finished the copy.
    pub(crate) finished_ms: Option<i64>,
}

/// Segments by start offset. They can overlap, because replicas roll their segments at different
/// offsets.
#[derive(Debug, Default)]
pub(crate) struct SegmentIndex {
    entries: BTreeMap<(i64, Uuid), SegmentEntry>,
    start_offsets: HashMap<Uuid, i64>,
    /// Largest distance between any segment's first and last offsets.
    span_max: i64,
    /// Largest leader epoch among the writers.
    leader_epoch: LeaderEpoch,
}

impl SegmentIndex {
    /// Applies an event, or returns the reason for ignoring it.
    pub(crate) fn apply(&mut self, event: &SegmentEvent) -> Result<(), &'static str> {
        if let Some(writer) = event.writer {
            self.leader_epoch = self.leader_epoch.max(writer.leader_epoch);
        }
        match &event.change {
            SegmentChange::Added(segment) => {
                self.add(segment, event.timestamp_ms);
                Ok(())
            }
            SegmentChange::Updated { segment_id, state } => self.update(*segment_id, *state, event),
        }
    }

    fn add(&mut self, segment: &RemoteSegment, started_ms: i64) {
        if self.start_offsets.contains_key(&segment.id) {
            return;
        }
        self.start_offsets.insert(segment.id, segment.start_offset);
        self.span_max = self.span_max.max(segment.end_offset - segment.start_offset);
        let key = (segment.start_offset, segment.id);
        let segment = Arc::new(segment.clone());
        let state = SegmentState::CopyStarted;
        self.entries.insert(key, SegmentEntry { segment, state, started_ms, finished_ms: None });
    }

    fn update(
        &mut self,
        id: Uuid,
        state: SegmentState,
        event: &SegmentEvent,
    ) -> Result<(), &'static str> {
        let key = (*self.start_offsets.get(&id).ok_or("the segment is unknown")?, id);
        let entry = self.entries.get_mut(&key).expect("both maps have the same segments");
        if !entry.state.may_become(state) {
            return Err("invalid state transition");
        }
        if let Some(writer) = event.writer.filter(|_| state == SegmentState::DeleteStarted) {
            if writer.leader_epoch < self.leader_epoch {
                return Err("fenced by a newer leader");
            }
            if writer.skip_if_finished && entry.state == SegmentState::CopyFinished {
                return Err("the copy has already finished");
            }
        }
        entry.state = state;
        match state {
            SegmentState::CopyFinished => entry.finished_ms = Some(event.timestamp_ms),
            SegmentState::DeleteFinished => {
                self.entries.remove(&key);
                self.start_offsets.remove(&id);
            }
            SegmentState::CopyStarted | SegmentState::DeleteStarted => {}
        }
        Ok(())
    }

    pub(crate) fn leader_epoch(&self) -> LeaderEpoch {
        self.leader_epoch
    }

    pub(crate) fn len(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn get(&self, id: Uuid) -> Option<&SegmentEntry> {
        self.entries.get(&(*self.start_offsets.get(&id)?, id))
    }

    /// Returns all segments, sorted by start offset.
    pub(crate) fn entries(&self) -> impl Iterator<Item = &SegmentEntry> {
        self.entries.values()
    }

    /// Returns the finished segments that contain `offset`.
    pub(crate) fn finished_at(&self, offset: i64) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        let keys = (offset.saturating_sub(self.span_max), Uuid::ZERO)..=(offset, LAST_ID);
        let around = self.entries.range(keys).filter_map(finished);
        around.filter(move |segment| segment.end_offset >= offset)
    }

    /// Returns the copy start time for a listed segment.
    pub(crate) fn started_ms(&self, segment: &RemoteSegment) -> Option<i64> {
        self.entries.get(&(segment.start_offset, segment.id)).map(|entry| entry.started_ms)
    }

    /// Returns the finished segments that start after `offset`, in ascending order.
    pub(crate) fn finished_after(&self, offset: i64) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.entries.range((offset.saturating_add(1), Uuid::ZERO)..).filter_map(finished)
    }

    /// Returns the finished segments that start before `offset`, in descending order.
    pub(crate) fn finished_before(&self, offset: i64) -> impl Iterator<Item = &Arc<RemoteSegment>> {
        self.entries.range(..(offset, Uuid::ZERO)).rev().filter_map(finished)
    }
}

fn finished<'a>((_, entry): (&'a (i64, Uuid), &'a SegmentEntry)) -> Option<&'a Arc<RemoteSegment>> {
    (entry.state == SegmentState::CopyFinished).then_some(&entry.segment)
}
