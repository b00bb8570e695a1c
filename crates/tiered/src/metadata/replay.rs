//! Generates the minimal set of events needed to rebuild an index, for snapshots. Performs no I/O.
use ottla_ids::NodeId;
use ottla_wire::Uuid;

use super::{PartitionId, SegmentChange, SegmentEvent, SegmentIndex, SegmentState, Writer};

/// Returns events that rebuild `index` from scratch.
pub(super) fn events_of(partition: &PartitionId, index: &SegmentIndex) -> Vec<SegmentEvent> {
    let writer = Some(Writer { leader_epoch: index.leader_epoch(), skip_if_finished: false });
    let event = |timestamp_ms, change| SegmentEvent {
        partition: partition.clone(),
        broker_id: NodeId::NONE,
        timestamp_ms,
        change,
        writer,
    };
    let updated = |segment_id, state| SegmentChange::Updated { segment_id, state };
    // No segment has this ID. The event only preserves the leader epoch, even if the index is
    // empty.
    let mut events = vec![event(0, updated(Uuid::ZERO, SegmentState::DeleteFinished))];
    for entry in index.entries() {
        let id = entry.segment.id;
        events.push(event(entry.started_ms, SegmentChange::Added(entry.segment.as_ref().clone())));
        if let Some(finished_ms) = entry.finished_ms {
            events.push(event(finished_ms, updated(id, SegmentState::CopyFinished)));
        }
        if entry.state == SegmentState::DeleteStarted {
            events.push(event(0, updated(id, entry.state)));
        }
    }
    events
}
