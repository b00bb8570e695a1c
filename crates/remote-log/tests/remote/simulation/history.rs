//! The batches that each leader's log has had, and those that may be gone.
use std::cell::Cell;
use std::collections::BTreeMap;
use std::rc::Rc;

use bytes::Bytes;
use ottla_log::Log;
use ottla_wire::records::BatchHeader;

#[derive(Debug)]
pub struct Batch {
    /// As the log has it.
    pub bytes: Bytes,
    pub header: BatchHeader,
    pub timestamps: Vec<i64>,
    /// First offset of its transaction; none for a marker.
    pub transaction: Option<i64>,
    pub is_abort: bool,
    /// A leader was elected that lacked it.
    pub is_forfeited: Cell<bool>,
}

#[derive(Default)]
pub struct History {
    /// The whole log of each epoch's leader.
    pub by_epoch: BTreeMap<i32, Vec<Rc<Batch>>>,
    /// DeleteRecords and retention have given up the offsets before.
    pub floor: i64,
}

impl History {
    /// The batches that a log stands for, from its very first on.
    pub fn of(&self, log: &Log) -> &[Rc<Batch>] {
        self.before(log.latest_epoch(), log.log_end_offset())
    }

    pub fn before(&self, epoch: Option<i32>, end: i64) -> &[Rc<Batch>] {
        let batches = epoch.map_or(&[][..], |epoch| &self.by_epoch[&epoch]);
        &batches[..batches.partition_point(|batch| batch.header.next_offset() <= end)]
    }

    /// Begins an epoch with the log of its leader.
    pub fn elect(&mut self, epoch: i32, log: &Log) {
        let kept = self.of(log).to_vec();
        for batch in self.by_epoch.values().flatten() {
            let index =
                kept.partition_point(|own| own.header.base_offset < batch.header.base_offset);
            if !kept.get(index).is_some_and(|own| Rc::ptr_eq(own, batch)) {
                batch.is_forfeited.set(true);
            }
        }
        self.by_epoch.insert(epoch, kept);
    }

    /// Offset from which none of these committed batches may be missing.
    pub fn promised_from(&self, committed: &[Rc<Batch>]) -> i64 {
        let forfeited = committed.iter().rfind(|batch| batch.is_forfeited.get());
        forfeited.map_or(0, |batch| batch.header.next_offset()).max(self.floor)
    }
}

/// The last batch or marker of a producer.
pub fn last_of(batches: &[Rc<Batch>], producer_id: i64) -> Option<&Rc<Batch>> {
    batches.iter().rfind(|batch| batch.header.producer_id == producer_id)
}

/// True when the transaction of this batch ends with an abort marker.
pub fn is_aborted(batches: &[Rc<Batch>], batch: &Batch) -> bool {
    let later = batches.iter().filter(|other| other.header.base_offset > batch.header.base_offset);
    let mut own = later.filter(|other| other.header.producer_id == batch.header.producer_id);
    own.find(|other| other.header.is_control()).expect("a stable batch has its marker").is_abort
}
