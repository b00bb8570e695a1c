//! Decides which expired tombstones and transaction markers a replica may remove.
//!
//! A tombstone is needed for as long as any replica has an older value of its key. It is not enough
//! that every replica has received the tombstone: a new replica could copy the value from one
//! leader, and the rest of the log from the next leader, which has removed the tombstone. A replica
//! therefore removes a tombstone only after all assigned replicas have *compacted* past it. From
//! then on the value exists nowhere, so no crash, election or reassignment can bring it back.
//!
//! A marker is needed for as long as any replica has a batch of its transaction. Committed batches
//! are superseded by records *after* the marker, so compacting past the marker proves nothing. The
//! other replicas must reach the offset to which this replica had compacted when the marker expired.
//!
//! Nothing is stored. A replica that knows nothing about the others removes nothing.

use ottla_log::Clearance;

/// The state that one replica remembers between compactions.
#[derive(Debug)]
pub(crate) struct DeletionHold {
    /// The offset after the last expired tombstone or marker that the last compaction had to keep.
    pub held_to: Option<i64>,
    /// The progress that the others have yet to match. It stays fixed until they do, because they
    /// may never match the current progress of a faster replica.
    awaited: Option<Milestone>,
    markers_expired_ms: i64,
}

/// The offset to which this replica had compacted at some time.
#[derive(Clone, Copy, Debug)]
struct Milestone {
    offset: i64,
    at_ms: i64,
}

impl Default for DeletionHold {
    fn default() -> Self {
        Self { held_to: None, awaited: None, markers_expired_ms: i64::MIN }
    }
}

impl DeletionHold {
    /// Returns the clearance, given how far this replica and the slowest other replica have
    /// compacted.
    pub(super) fn update(&mut self, own: i64, others: i64, now_ms: i64) -> Clearance {
        // A truncation can take this replica back before its milestone.
        self.awaited.take_if(|awaited| awaited.offset > own);
        if let Some(reached) = self.awaited.take_if(|awaited| awaited.offset <= others) {
            self.markers_expired_ms = reached.at_ms;
        }
        if others >= own {
            self.markers_expired_ms = now_ms;
        } else {
            self.awaited.get_or_insert(Milestone { offset: own, at_ms: now_ms });
        }
        Clearance { offset: own.min(others), markers_expired_ms: self.markers_expired_ms }
    }

    /// Returns true if `clearance` covers everything that the last compaction had to keep.
    pub(super) fn is_released_by(&self, clearance: Clearance) -> bool {
        self.held_to.is_some_and(|held_to| held_to <= clearance.offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn markers_wait_for_slower_replicas_but_not_forever() {
        let mut hold = DeletionHold::default();
        let clearance = |offset, markers_expired_ms| Clearance { offset, markers_expired_ms };
        assert_eq!(hold.update(100, 50, 1), clearance(50, i64::MIN));
        assert_eq!(hold.update(200, 99, 2), clearance(99, i64::MIN));
        assert_eq!(hold.update(300, 100, 3), clearance(100, 1));
        assert_eq!(hold.update(400, 300, 4), clearance(300, 3));
        assert_eq!(hold.update(400, 500, 5), clearance(400, 5));
    }
}
