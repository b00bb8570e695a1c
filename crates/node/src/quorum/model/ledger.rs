//! Tracks the records produced with `acks=all` and checks their invariants in every log.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_log::{AppendInfo, Isolation};
use ottla_replicas::Partition;
use ottla_replicas::fixture::replication::{SimulatedRecord, records};
use ottla_replicas::fixture::{append, batch};
use ottla_sim::SimRng;

use super::network::ProcessId;
use super::producer::{IdempotentProducer, check_sequences};

/// A record awaiting acknowledgment.
struct SentRecord {
    process: ProcessId,
    partition: Arc<Partition>,
    appended: AppendInfo,
    value: Bytes,
    /// Set for records from the idempotent producer.
    sequence: Option<i32>,
}

/// An acknowledged record, and the leader epoch at that time.
struct AcknowledgedRecord {
    epoch: LeaderEpoch,
    value: Bytes,
}

#[derive(Default)]
pub struct Ledger {
    count: u64,
    /// By partition.
    idempotent: BTreeMap<i32, IdempotentProducer>,
    sent: Vec<SentRecord>,
    /// By partition and offset.
    acknowledged: BTreeMap<(i32, i64), AcknowledgedRecord>,
    /// The process that appended in each leader epoch of a partition.
    writers: BTreeMap<(i32, LeaderEpoch), ProcessId>,
    /// Records below a high watermark, by partition and offset.
    committed: BTreeMap<(i32, i64), SimulatedRecord>,
    high_watermarks: BTreeMap<(i32, ProcessId), i64>,
}

impl Ledger {
    /// Returns the number of acknowledged records.
    pub fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// Sends a record to a broker that may lead the partition.
    pub fn send(&mut self, process: ProcessId, partition: &Arc<Partition>, rng: &SimRng) {
        let index = partition.index();
        let (sequence, value, appended) = if rng.one_in(2) {
            let producer = self.idempotent.entry(index).or_default();
            let Some((sequence, value, appended)) = producer.send(partition, rng) else { return };
            (Some(sequence), value, appended)
        } else {
            self.count += 1;
            let value = format!("record-{}", self.count);
            let Ok(appended) = partition.append(batch(&[&value]), append(-1)) else { return };
            (None, value, appended)
        };
        let epoch = appended.leader_epoch;
        let writer = *self.writers.entry((index, epoch)).or_insert(process);
        assert_eq!(writer, process, "two leaders for partition {index} in epoch {epoch}");
        let partition = Arc::clone(partition);
        let value = value.into();
        self.sent.push(SentRecord { process, partition, appended, value, sequence });
    }

    /// Collects acknowledgments from the leaders.
    pub fn take_responses(&mut self, running: &BTreeSet<ProcessId>) {
        for sent in std::mem::take(&mut self.sent) {
            if !running.contains(&sent.process) {
                continue;
            }
            match sent.partition.is_acknowledged(&sent.appended, -1) {
                Ok(false) => self.sent.push(sent),
                Ok(true) => self.acknowledge(sent),
                // A real produce request also keeps waiting briefly in this case.
                Err(_) if sent.partition.may_still_commit(&sent.appended) => self.sent.push(sent),
                Err(_) => {}
            }
        }
    }

    fn acknowledge(&mut self, SentRecord { partition, appended, value, sequence, .. }: SentRecord) {
        let index = partition.index();
        let (_, epoch) = partition.leader();
        let at = (index, appended.base_offset);
        match (self.acknowledged.get(&at), sequence) {
            (None, _) => drop(self.acknowledged.insert(at, AcknowledgedRecord { epoch, value })),
            // Both the original and a retry may be acknowledged.
            (Some(known), Some(_)) if known.value == value => {}
            (Some(_), _) => panic!("two records were acknowledged at {at:?}"),
        }
        if let (Some(sequence), Some(producer)) = (sequence, self.idempotent.get_mut(&index)) {
            producer.acknowledged(sequence, epoch);
        }
    }

    /// Checks a replica against the ledger.
    pub fn check(&mut self, process: ProcessId, partition: &Partition) {
        let index = partition.index();
        let Ok(offsets) = partition.log_offsets() else { return };
        let (leader, epoch) = partition.leader();
        let Some(log) = records(partition, Isolation::LogEnd) else { return };
        check_sequences(&log);
        let before = self.high_watermarks.insert((index, process), offsets.high_watermark);
        assert!(
            before <= Some(offsets.high_watermark),
            "the high watermark of partition {index} moved backward on {process:?}: \
             {before:?}, {offsets:?}"
        );
        for record in log.iter().filter(|record| record.offset < offsets.high_watermark) {
            let at = (index, record.offset);
            let known = self.committed.entry(at).or_insert_with(|| record.clone());
            assert_eq!(known, record, "{process:?} has a different committed record at {at:?}");
        }
        if leader == process.0 {
            self.check_leader(process, (index, epoch), &log);
        }
    }

    /// Asserts that a leader's log has every record acknowledged in its epoch or earlier.
    fn check_leader(&self, process: ProcessId, at: (i32, LeaderEpoch), log: &[SimulatedRecord]) {
        let (index, epoch) = at;
        let values: BTreeMap<i64, &Bytes> =
            log.iter().map(|record| (record.offset, &record.value)).collect();
        let all = self.acknowledged.range((index, 0)..(index + 1, 0));
        for ((_, offset), known) in all.filter(|(_, known)| known.epoch <= epoch) {
            assert_eq!(
                values.get(offset),
                Some(&&known.value),
                "{process:?} leads partition {index} in epoch {epoch} without the record at {offset}, \
                 acknowledged in epoch {}",
                known.epoch
            );
        }
    }
}
