//! Records the batches in each leader's log, and which of them may legitimately be lost.
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_log::Log;
use ottla_wire::records::BatchHeader;

#[derive(Debug)]
pub struct Batch {
    /// The batch as stored in the log.
    pub bytes: Bytes,
    pub header: BatchHeader,
    pub timestamps: Vec<i64>,
    /// First offset of the batch's transaction, or `None` for a marker.
    pub transaction: Option<i64>,
    pub is_abort: bool,
    /// Whether a replica without this batch was ever elected leader.
    pub is_forfeited: Cell<bool>,
}

#[derive(Default)]
pub struct History {
    /// The whole log of each epoch's leader.
    pub by_epoch: BTreeMap<LeaderEpoch, Vec<Rc<Batch>>>,
    /// DeleteRecords and retention have removed the offsets before this.
    pub floor: i64,
}

impl History {
    /// Returns a log's full history, including batches that it no longer stores.
    pub fn for_log(&self, log: &Log) -> &[Rc<Batch>] {
        self.before(log.latest_epoch(), log.log_end_offset())
    }

    pub fn before(&self, epoch: Option<LeaderEpoch>, end: i64) -> &[Rc<Batch>] {
        let batches = epoch.map_or(&[][..], |epoch| &self.by_epoch[&epoch]);
        &batches[..batches.partition_point(|batch| batch.header.next_offset() <= end)]
    }

    /// Starts an epoch with its leader's log.
    pub fn elect(&mut self, epoch: LeaderEpoch, log: &Log) {
        let kept = self.for_log(log).to_vec();
        for batch in self.by_epoch.values().flatten() {
            let index =
                kept.partition_point(|own| own.header.base_offset < batch.header.base_offset);
            if !kept.get(index).is_some_and(|own| Rc::ptr_eq(own, batch)) {
                batch.is_forfeited.set(true);
            }
        }
        self.by_epoch.insert(epoch, kept);
    }

    /// Returns the offset from which all of these committed batches must be readable.
    pub fn guaranteed_from(&self, committed: &[Rc<Batch>]) -> i64 {
        let forfeited = committed.iter().rfind(|batch| batch.is_forfeited.get());
        forfeited.map_or(0, |batch| batch.header.next_offset()).max(self.floor)
    }
}

/// Returns a producer's last batch or marker.
pub fn last_of(batches: &[Rc<Batch>], producer_id: i64) -> Option<&Rc<Batch>> {
    batches.iter().rfind(|batch| batch.header.producer_id == producer_id)
}

/// Returns true if this batch's transaction ends with an abort marker.
pub fn is_aborted(batches: &[Rc<Batch>], batch: &Batch) -> bool {
    let later = batches.iter().filter(|other| other.header.base_offset > batch.header.base_offset);
    let mut own = later.filter(|other| other.header.producer_id == batch.header.producer_id);
    own.find(|other| other.header.is_control())
        .expect("a stable batch should have a transaction marker")
        .is_abort
}
