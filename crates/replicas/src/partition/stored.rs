//! The duties of a partition's leader towards the store, and its wait for the journal there.
//!
//! The keys alone never end that wait, nor a take-over. The controller gives a partition away if the store has a claim of its
//! last leader epoch, so a leader that has claimed waits for the journal until the epoch is over.

use super::settings::StoreKeys;
use crate::log_store::Uploads;

/// Bytes of a partition that the journal may lack before its producers have to wait with their next request.
const BEHIND_BYTES: u64 = 16 << 20;
/// Bytes of a partition that the journal may lack before records of clients are refused.
const UNJOURNALED_BYTES_MAX: u64 = 128 << 20;

/// The work that the store needs of a leader in one leader epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct StoreDuty {
    pub leader_epoch: i32,
    pub gets_snapshots: bool,
    pub is_diskless: bool,
}

/// The beginning of a leader epoch in which this broker leads.
#[derive(Clone, Copy, Debug)]
pub(super) struct Election {
    pub leader_epoch: i32,
    /// True if this broker has served the epoch just before.
    pub goes_on: bool,
    /// True if the controller does not vouch for the log, and there is a store to ask.
    pub is_unclean: bool,
}

/// The relation of a replica to the store.
#[derive(Debug, Default)]
pub(super) struct Stored {
    pub keys: StoreKeys,
    /// True for a log that this process has created, until the partition has a leader.
    pub is_new: bool,
    /// True while the store may have acknowledged records that the log lacks.
    pub lacks_records: bool,
    /// True after a take-over may have replaced committed records, until the cleaner has heard of it.
    pub is_rebuilt: bool,
    /// True once this leader has committed a snapshot that needs no remote segment, and the log has not been tiered since.
    /// No snapshot in progress needs one either, because a leader writes one snapshot at a time.
    pub has_full_snapshot: bool,
    /// The last epoch in which this broker has led, as long as no other has led since. It outlasts the leadership, because an
    /// orderly stop gives that up before the last snapshot.
    pub led_epoch: Option<i32>,
    /// Set while acknowledgements wait for the journal.
    pub journaling: Option<Box<Journaling>>,
}

/// The part of a log that the store has.
#[derive(Debug)]
pub(super) struct Journaling {
    pub end: i64,
    pub log_start: i64,
    /// Bytes of the log behind `end`.
    pub missing_bytes: u64,
    pub uploads: Uploads,
}

impl Stored {
    /// Begins a leader epoch. Returns true if the leader has to take the partition over from the store before it serves.
    pub fn elected(&mut self, election: Election) -> bool {
        // A leader without a log asks the store whatever the key says. One with a log does not: a crash makes the election of every
        // single replica unclean, and other topics must not wait for the store then.
        let has_nothing = election.is_unclean && self.is_new;
        self.lacks_records |= !election.goes_on && (self.keys.is_diskless || has_nothing);
        if self.lacks_records || !self.keys.is_diskless {
            self.journaling = None;
        }
        self.has_full_snapshot = false;
        (self.is_new, self.led_epoch) = (false, Some(election.leader_epoch));
        self.lacks_records
    }

    /// Notes that another broker leads, or none (−1). `has_served` is false unless this one's log was whole until now.
    pub fn leadership_ended(&mut self, leader: i32, has_served: bool) {
        if leader >= 0 {
            (self.is_new, self.lacks_records) = (false, false);
        }
        if leader >= 0 || !has_served {
            (self.led_epoch, self.journaling) = (None, None);
        }
    }

    /// The work that is due.
    pub fn duty(&self) -> Option<StoreDuty> {
        let is_diskless = self.keys.is_diskless || self.journaling.is_some();
        let gets_snapshots = self.keys.gets_snapshots || is_diskless;
        let leader_epoch = self.led_epoch.filter(|_| gets_snapshots || self.lacks_records)?;
        Some(StoreDuty { leader_epoch, gets_snapshots, is_diskless })
    }

    /// The end of the records that may be acknowledged, as far as the store is concerned.
    pub fn acknowledged_end(&self) -> i64 {
        self.journaling.as_ref().map_or(i64::MAX, |journaling| journaling.end)
    }

    /// The log start that a take-over would not go back behind.
    pub fn log_start(&self) -> i64 {
        self.journaling.as_ref().map_or(i64::MAX, |journaling| journaling.log_start)
    }

    /// Has the journal take what has changed: so many appended bytes, or the start of the log.
    pub fn changed(&mut self, bytes: u64) {
        if let Some(journaling) = &mut self.journaling {
            journaling.missing_bytes += bytes;
            journaling.uploads.wake();
        }
    }

    /// True when producers should wait for the journal before they send more.
    pub fn is_behind(&self) -> bool {
        self.missing_bytes() >= BEHIND_BYTES
    }

    /// True when the journal lacks so much that no more records are taken.
    pub fn is_full(&self) -> bool {
        self.missing_bytes() >= UNJOURNALED_BYTES_MAX
    }

    /// Bytes that wait for the journal.
    pub fn missing_bytes(&self) -> u64 {
        self.journaling.as_ref().map_or(0, |journaling| journaling.missing_bytes)
    }
}
