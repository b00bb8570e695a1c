//! Tracks what a replica must do with object storage: recover from it, write snapshots, or wait for
//! the journal.
//!
//! The controller can move a diskless partition to a broker that has no replica, but only if the
//! bucket contains a claim from the partition's last leader epoch. A claim promises that every
//! record acknowledged in that epoch is in object storage. Two rules keep that promise.
//!
//! First, a leader that has started waiting for the journal keeps waiting until its leader epoch
//! ends, even if `ottla.diskless.enable` is turned off. Otherwise it could acknowledge records that
//! exist only on its disk while its claim is still valid. Disabling the setting takes effect with
//! the next leader epoch.
//!
//! Second, a new diskless leader recovers from object storage before it serves, unless it also
//! served the immediately preceding epoch. Another leader may have acknowledged records that this
//! log does not have. The `needs_recovery` flag stays set across elections and setting changes,
//! until recovery completes or another broker becomes the leader.
//!
//! Records wait in the local log until they are uploaded. As that backlog grows, producers are
//! first slowed down and then rejected.

use ottla_diskless::JournaledOffsets;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::EmptiedMarker;

use super::settings::SnapshotSettings;
use crate::object_storage::UploadHandle;

/// Per-partition upload backlog at which producers must wait before their next request.
const BACKPRESSURE_BYTES: u64 = 16 << 20;
/// Per-partition upload backlog at which client records are rejected.
const UNJOURNALED_BYTES_MAX: u64 = 128 << 20;

/// A leader's object storage work for one leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StorageTaskSpec {
    pub leader_epoch: LeaderEpoch,
    pub snapshots_enabled: bool,
    pub is_diskless: bool,
}

/// An election of this broker as the leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct Election {
    pub leader_epoch: LeaderEpoch,
    /// True if this broker served the immediately preceding epoch.
    pub is_reelection: bool,
    /// True if the controller cannot guarantee that the log is complete, and the broker has object
    /// storage to check.
    pub is_unclean: bool,
}

/// A replica's object storage state.
#[derive(Debug, Default)]
pub(super) struct ObjectStorageState {
    pub settings: SnapshotSettings,
    /// True for a log that this process has created or found with a restore marker, until the
    /// partition has a leader. With snapshots, it stays true until the replica leads or is in sync.
    pub is_new: bool,
    /// Whether the log has a restore marker. Stays `None` on a broker without object storage.
    pub has_restore_marker: Option<bool>,
    /// The last marker that was considered for writing, so that repeated checks need no disk access.
    pub checked_emptied_marker: Option<EmptiedMarker>,
    /// True if the topic has been diskless at any time since the log was opened.
    pub has_been_diskless: bool,
    /// True while object storage may contain acknowledged records that are missing from the log.
    pub needs_recovery: bool,
    pub phase: Phase,
}

/// A replica's relation to object storage. The phases of a leader outlive the leadership until
/// another broker leads, because a clean shutdown resigns before the final snapshot.
#[derive(Debug, Default)]
pub(super) enum Phase {
    /// The replica writes nothing to object storage.
    #[default]
    Idle,
    /// This broker is the latest leader, and acknowledgments do not wait for object storage.
    Leading(LedEpoch),
    /// This broker is the latest leader, and acknowledgments wait for the journal.
    Journaling(LedEpoch, Box<JournalProgress>),
}

/// The last epoch in which this broker was the leader.
#[derive(Clone, Copy, Debug)]
pub(super) struct LedEpoch {
    pub leader_epoch: LeaderEpoch,
    /// True if this leader has committed a snapshot that depends on no remote segments, and the log
    /// has not been tiered since. A snapshot in progress cannot depend on any either, because a
    /// leader writes one snapshot at a time.
    pub has_full_snapshot: bool,
}

/// The part of a log that is in object storage.
#[derive(Debug)]
pub(super) struct JournalProgress {
    pub end: i64,
    pub log_start: i64,
    /// The value of `end` when this leader finished recovering, or 0.
    pub recovered_end: i64,
    /// Bytes in the log after `end`, which have not been uploaded yet.
    pub unjournaled_bytes: u64,
    pub uploads: UploadHandle,
}

impl JournalProgress {
    /// Applies a report from the journal. Reports may arrive out of order.
    pub fn advance(&mut self, stored: JournaledOffsets) {
        self.log_start = self.log_start.max(stored.log_start);
        self.end = self.end.max(stored.end);
        assert!(self.log_start <= self.end, "the journaled log starts after its end: {self:?}");
        assert!(self.recovered_end <= self.end, "the journaled end never decreases: {self:?}");
    }
}

impl ObjectStorageState {
    /// Starts a leader epoch. Returns true if the leader must recover from object storage before it
    /// serves.
    pub fn on_elected(&mut self, election: Election) -> bool {
        assert!(
            !(election.is_reelection && self.needs_recovery),
            "a leader must recover before it serves: {self:?}"
        );
        // After an unclean election, a leader with a new log checks object storage even if the
        // topic is not diskless. A leader with an existing log does not: a crash makes every
        // single-replica election unclean, and ordinary topics must not depend on object storage in
        // that case.
        let has_nothing = election.is_unclean && self.is_new;
        self.needs_recovery |=
            !election.is_reelection && (self.settings.is_diskless || has_nothing);
        let keeps_journaling = self.settings.is_diskless && !self.needs_recovery;
        let led = LedEpoch { leader_epoch: election.leader_epoch, has_full_snapshot: false };
        self.phase = match std::mem::take(&mut self.phase) {
            Phase::Journaling(_, progress) if keeps_journaling => Phase::Journaling(led, progress),
            _ => Phase::Leading(led),
        };
        self.is_new = false;
        self.needs_recovery
    }

    /// Records that the log has every record that is in object storage.
    pub fn on_recovered(&mut self) {
        assert!(self.needs_recovery, "a recovery completes only once: {self:?}");
        self.needs_recovery = false;
        if let Phase::Journaling(_, journaling) = &mut self.phase {
            journaling.recovered_end = journaling.end;
        }
    }

    /// Records that `leader` is now another broker, or -1. `has_served` is true only if this
    /// broker's log was complete until now.
    pub fn leadership_ended(&mut self, leader: NodeId, has_served: bool, is_in_sync: bool) {
        if leader.is_valid() {
            // The leader may fail before this log has copied anything.
            self.is_new = (self.is_new || self.needs_recovery)
                && !is_in_sync
                && self.settings.snapshots_enabled
                && !self.settings.is_diskless;
            self.needs_recovery = false;
        }
        if leader.is_valid() || !has_served {
            self.phase = Phase::Idle;
        }
    }

    /// Returns the last epoch that this broker led, unless another broker has led since.
    pub fn led_epoch(&self) -> Option<LedEpoch> {
        match self.phase {
            Phase::Idle => None,
            Phase::Leading(led) | Phase::Journaling(led, _) => Some(led),
        }
    }

    /// Returns the journal's progress if acknowledgments wait for the journal.
    pub fn journaling(&self) -> Option<&JournalProgress> {
        match &self.phase {
            Phase::Journaling(_, progress) => Some(progress),
            Phase::Idle | Phase::Leading(_) => None,
        }
    }

    /// Records whether the leader's latest snapshot is independent of remote segments.
    pub fn set_has_full_snapshot(&mut self, is_full: bool) {
        if let Phase::Leading(led) | Phase::Journaling(led, _) = &mut self.phase {
            led.has_full_snapshot = is_full;
        }
    }

    /// Returns the work that this replica is currently responsible for.
    pub fn task_spec(&self) -> Option<StorageTaskSpec> {
        let is_diskless = self.settings.is_diskless || self.journaling().is_some();
        let snapshots_enabled = self.settings.snapshots_enabled || is_diskless;
        let leader_epoch =
            self.led_epoch().filter(|_| snapshots_enabled || self.needs_recovery)?.leader_epoch;
        Some(StorageTaskSpec { leader_epoch, snapshots_enabled, is_diskless })
    }

    /// Returns the offset up to which object storage allows acknowledgments, or `i64::MAX` if they
    /// do not wait for the journal.
    pub fn acknowledged_end(&self) -> i64 {
        self.journaling().map_or(i64::MAX, |journaling| journaling.end)
    }

    /// Returns the offset up to which records may be committed although the ISR is below its
    /// minimum. Otherwise, records that consumers have read could be unavailable after a failover.
    pub fn recovered_end(&self) -> i64 {
        self.journaling().map_or(0, |journaling| journaling.recovered_end)
    }

    /// Returns the log start offset in object storage. A failover cannot bring back records below
    /// it.
    pub fn log_start(&self) -> i64 {
        self.journaling().map_or(i64::MAX, |journaling| journaling.log_start)
    }

    /// Requests an upload after `bytes` bytes were appended or the log start offset changed.
    pub fn request_upload(&mut self, bytes: u64) {
        if let Phase::Journaling(_, journaling) = &mut self.phase {
            journaling.unjournaled_bytes += bytes;
            journaling.uploads.wake();
        }
    }

    /// Returns true if producers should wait for the journal before sending more.
    pub fn is_backlogged(&self) -> bool {
        self.unjournaled_bytes() >= BACKPRESSURE_BYTES
    }

    /// Returns true if the upload backlog is so large that records must be rejected.
    pub fn is_full(&self) -> bool {
        self.unjournaled_bytes() >= UNJOURNALED_BYTES_MAX
    }

    /// Returns the number of bytes waiting to be uploaded to the journal.
    pub fn unjournaled_bytes(&self) -> u64 {
        self.journaling().map_or(0, |journaling| journaling.unjournaled_bytes)
    }
}
