//! A model of a partition's acknowledged batches, against which logs are checked.
use std::collections::BTreeMap;
use std::ops::Range;

use ottla_ids::LeaderEpoch;
use ottla_log::Log;
use ottla_wire::records::{BatchHeader, BatchViews, EndTransactionMarker};

/// Offset, key and value.
type Record = (i64, Vec<u8>, Option<Vec<u8>>);

#[derive(Clone, Debug)]
pub struct Batch {
    pub header: BatchHeader,
    pub records: Vec<Record>,
}

#[derive(Debug, Default)]
pub struct History {
    /// Contiguous batches from offset 0, each with the epoch in which it was first acknowledged.
    batches: Vec<(Batch, LeaderEpoch)>,
    /// The highest log start offset that any replica could legitimately have.
    pub floor: i64,
    /// The last log start offset confirmed by a journal, with its leader's epoch.
    pub deleted_before: (i64, LeaderEpoch),
}

/// Reads the local batches in `offsets`.
pub fn batches_of(log: &Log, offsets: Range<i64>) -> ottla_log::Result<Vec<Batch>> {
    let mut batches = Vec::new();
    for slice in log.slices(offsets)? {
        for batch in BatchViews::new(&slice.read()?).map(Result::unwrap) {
            let records = batch
                .plain_records()
                .unwrap()
                .unwrap()
                .map(Result::unwrap)
                .map(|it| (it.offset, it.key.unwrap().to_vec(), it.value.map(<[u8]>::to_vec)));
            batches.push(Batch { header: *batch.header(), records: records.collect() });
        }
    }
    Ok(batches)
}

impl Batch {
    fn is_commit(&self) -> Option<bool> {
        let (_, key, value) = self.records.first().filter(|_| self.header.is_control())?;
        Some(EndTransactionMarker::read(Some(key), value.as_deref()).unwrap().is_commit)
    }
}

impl History {
    pub fn end(&self) -> i64 {
        self.end_in(LeaderEpoch(i32::MAX))
    }

    /// Returns the end offset acknowledged by the leaders up to and including `epoch`.
    pub fn end_in(&self, epoch: LeaderEpoch) -> i64 {
        let last = self.batches.iter().rfind(|(_, acknowledged)| *acknowledged <= epoch);
        last.map_or(0, |(batch, _)| batch.header.next_offset())
    }

    pub fn acknowledge(&mut self, batches: Vec<Batch>, epoch: LeaderEpoch) {
        for batch in batches {
            if batch.header.base_offset < self.end() {
                self.check_known(&batch);
            } else {
                assert_eq!(
                    batch.header.base_offset,
                    self.end(),
                    "the acknowledged batches have a gap"
                );
                self.batches.push((batch, epoch));
            }
        }
    }

    fn check_known(&self, batch: &Batch) {
        let offset = batch.header.base_offset;
        let index = self.batches.partition_point(|(it, _)| it.header.next_offset() <= offset);
        let known = &self.batches[index].0;
        let facts = |header: &BatchHeader| {
            (header.base_offset, header.last_offset(), header.partition_leader_epoch)
        };
        assert_eq!(
            facts(&batch.header),
            facts(&known.header),
            "an acknowledged batch was replaced"
        );
        assert!(batch.records.iter().all(|it| known.records.contains(it)), "{batch:?} {known:?}");
    }

    /// Checks a log against the history, up to the end of whichever is shorter. Returns an error
    /// only if the disk has stopped.
    pub fn check(&self, log: &Log) -> ottla_log::Result<()> {
        let start = log.local_log_start_offset();
        let end = log.log_end_offset().min(self.end());
        assert!(log.log_start_offset() <= self.floor, "records were deleted unexpectedly");
        let local = batches_of(log, start..end)?;
        local.iter().for_each(|batch| self.check_known(batch));
        assert!(
            local.is_sorted_by(|one, next| one.header.next_offset() <= next.header.base_offset)
        );
        // A crash may bring some of the deleted segments back.
        let from = self.floor.max(start);
        for header in local.iter().map(|batch| batch.header).filter(|it| it.base_offset >= from) {
            let epoch = log.epoch_for_offset(header.base_offset);
            assert_eq!(
                epoch,
                Some(LeaderEpoch(header.partition_leader_epoch)),
                "offset {}",
                header.base_offset
            );
        }
        let all: Vec<&Batch> = self
            .batches
            .iter()
            .map(|(batch, _)| batch)
            .filter(|batch| batch.header.next_offset() <= end)
            .collect();
        if log.config().cleanup_policy.compact {
            assert_eq!(values(local.iter(), from), values(all.iter().copied(), from));
        } else {
            let is_kept = |batch: &&Batch| from < end && batch.header.next_offset() > from;
            let found = local.iter().filter(is_kept);
            let expected = all.iter().copied().filter(is_kept);
            assert_eq!(found.count(), expected.count(), "acknowledged batches were lost");
            self.check_aborted(log, &all)?;
        }
        let rest = batches_of(log, end.max(start)..log.log_end_offset())?;
        self.check_producers(log, all.into_iter().chain(&rest));
        Ok(())
    }

    fn check_aborted(&self, log: &Log, all: &[&Batch]) -> ottla_log::Result<()> {
        let start = log.local_log_start_offset();
        let aborted = log.aborted_transactions(start, i64::MAX)?;
        let mut open = BTreeMap::new();
        for batch in all.iter().filter(|batch| batch.header.is_transactional()) {
            let BatchHeader { producer_id, base_offset, .. } = batch.header;
            let first = *open.entry(producer_id).or_insert(base_offset);
            let Some(is_commit) = batch.is_commit() else { continue };
            open.remove(&producer_id);
            if !is_commit && base_offset >= start && (self.floor..base_offset).contains(&first) {
                let is_listed = aborted
                    .iter()
                    .any(|it| (it.producer_id, it.first_offset) == (producer_id, first));
                assert!(
                    is_listed,
                    "the abort at {base_offset} for the transaction starting at {first} is \
                     missing from {aborted:?} (listed from {start})"
                );
            }
        }
        Ok(())
    }

    /// Checks the producer state. As in Kafka, a restarted log forgets producers whose batches have
    /// all been removed.
    fn check_producers<'a>(&self, log: &Log, all: impl Iterator<Item = &'a Batch>) {
        let mut expected = BTreeMap::new();
        for header in all.map(|batch| batch.header).filter(|it| it.base_offset >= self.floor) {
            if !header.is_control() {
                let state = (header.last_sequence(), header.is_transactional());
                expected.insert(header.producer_id, state);
            } else if let Some((_, is_open)) = expected.get_mut(&header.producer_id) {
                *is_open = false;
            }
        }
        let producers = log.active_producers();
        for (id, state) in expected {
            let found = producers
                .iter()
                .find(|producer| producer.producer_id == id)
                .map(|it| (it.last_sequence, it.current_transaction_start_offset >= 0));
            assert_eq!(found, Some(state), "producer {id}");
        }
    }
}

/// Returns the latest committed value for each key, starting at offset `from`.
fn values<'a>(batches: impl Iterator<Item = &'a Batch>, from: i64) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut committed = Vec::new();
    let mut open = BTreeMap::<i64, Vec<&Record>>::new();
    for batch in batches {
        if batch.header.is_control() {
            let records = open.remove(&batch.header.producer_id).unwrap_or_default();
            committed.extend(records.into_iter().filter(|_| batch.is_commit() == Some(true)));
        } else if batch.header.is_transactional() {
            open.entry(batch.header.producer_id).or_default().extend(&batch.records);
        } else {
            committed.extend(&batch.records);
        }
    }
    committed.sort();
    let committed = committed.into_iter().filter(|(offset, ..)| *offset >= from);
    let last: BTreeMap<_, _> = committed.map(|(_, key, value)| (key, value)).collect();
    last.into_iter().filter_map(|(key, value)| Some((key.clone(), value.clone()?))).collect()
}
