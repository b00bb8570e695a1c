//! Checks reads, log start offsets and the bucket against the recorded history.
use std::rc::Rc;

use ottla_log::{AbortedTransaction, Isolation};
use ottla_object_store::{Faults, StoreError};
use ottla_tiered::{Deleter, Error, RemoteRecords, SegmentState};
use ottla_wire::records::BatchViews;
use ottla_world::Clock;

use super::cluster::{Cluster, HOUR, SEGMENT_BYTES_MAX};
use super::history::{Batch, is_aborted, last_of};
use crate::node::{RaisedLogStart, partition};
use crate::topic::advance_time;

impl Cluster<'_> {
    /// Checks that no log start offset has passed records other than those removed by
    /// DeleteRecords, retention or an unclean election.
    pub fn check_log_starts(&mut self) {
        for index in 0..3 {
            let config = self.node(index).log(|log| log.config().clone());
            let raised = std::mem::take(&mut self.node(index).replica.lock().raised);
            for RaisedLogStart { offsets, latest_epoch } in raised {
                let batches = self.history.before(latest_epoch, offsets.log_end);
                let from = self
                    .history
                    .guaranteed_from(self.history.before(latest_epoch, offsets.high_watermark));
                let (gone, kept) = batches.split_at(
                    batches
                        .partition_point(|batch| batch.header.next_offset() <= offsets.log_start),
                );
                let is_old = |batch: &Rc<Batch>| {
                    config.retention_ms >= 0
                        && self.world.now_ms() - batch.header.max_timestamp > config.retention_ms
                };
                // The sizes of overlapping segments are estimates.
                let kept_bytes = kept.iter().map(|batch| batch.bytes.len() as i64).sum::<i64>()
                    + SEGMENT_BYTES_MAX / 2;
                let is_by_size = (0..=kept_bytes).contains(&config.retention_bytes);
                let lost =
                    gone.iter().find(|batch| batch.header.next_offset() > from && !is_old(batch));
                assert!(
                    is_by_size || lost.is_none(),
                    "broker {index} at {offsets:?} has dropped {lost:?}"
                );
                self.coverage.expiries += u64::from(offsets.log_start > from);
                self.history.floor = self.history.floor.max(offsets.log_start);
            }
        }
        for index in 0..3 {
            let start = self
                .node(index)
                .log(|log| if log.is_offline() { 0 } else { log.log_start_offset() });
            assert!(start <= self.history.floor, "broker {index} starts at {start}");
        }
    }

    /// Checks that a new leader knows all open transactions, including any that started before its
    /// local records.
    pub fn check_producers(&self) {
        let batches = &self.history.by_epoch[&self.epoch];
        let from = self.history.guaranteed_from(batches);
        let known = self.node(self.leader).log(|log| log.active_producers());
        for batch in
            batches.iter().filter(|batch| batch.transaction.is_some_and(|first| first >= from))
        {
            let producer_id = batch.header.producer_id;
            let open =
                last_of(batches, producer_id).and_then(|last| last.transaction).unwrap_or(-1);
            let producer = known.iter().find(|producer| producer.producer_id == producer_id);
            assert_eq!(
                producer.map(|known| known.current_transaction_start_offset),
                Some(open),
                "{batch:?}"
            );
        }
    }

    /// Reads several times starting at a random offset, and looks up two timestamps.
    pub async fn check_read(&mut self, index: usize) {
        self.node(index).feed.read_to_end();
        let offsets = self.node(index).log(|log| log.offsets());
        let mut offset = Some(self.rng.between(offsets.log_start, offsets.last_stable));
        for _ in 0..3 {
            let Some(from) = offset else { break };
            offset = self.check_fetch(index, from).await;
        }
        self.check_times(index).await;
    }

    /// Returns the next offset, unless the read failed or found nothing.
    async fn check_fetch(&mut self, index: usize, offset: i64) -> Option<i64> {
        let isolation = self.rng.pick(&[Isolation::HighWatermark, Isolation::TransactionCommitted]);
        let (before, local_start) =
            self.node(index).log(|log| (log.offsets(), log.local_log_start_offset()));
        let read = self.node(index).read(offset, self.rng.pick(&[1, 300, 5000]), isolation).await;
        let (batches, from) = self.guaranteed_batches(index)?;
        let RemoteRecords { records, aborted_transactions } = match read {
            _ if offset < from => return Some(from),
            Err(Error::Store(StoreError::Failed { .. })) => return None,
            Err(_) if offset > before.log_end => return None,
            read => read.unwrap_or_else(|error| {
                panic!("broker {index} failed to read offset {offset} in {before:?}: {error}")
            }),
        };
        let bound =
            if aborted_transactions.is_some() { before.last_stable } else { before.high_watermark };
        let mut expected = batches.iter().skip_while(|batch| batch.header.next_offset() <= offset);
        let mut next = None;
        for found in BatchViews::new(&records) {
            let found = found.unwrap();
            let batch = expected.next().expect("read more batches than were committed");
            assert_eq!(found.header(), &batch.header, "broker {index} at {offset}");
            assert!(found.bytes() == batch.bytes && batch.header.base_offset < bound);
            self.coverage.remote_batches += u64::from(offset < local_start);
            if let Some((aborted, first_offset)) = aborted_transactions
                .as_ref()
                .zip(batch.transaction)
                .filter(|(_, first)| *first >= from)
            {
                let is_listed = aborted.contains(&AbortedTransaction {
                    producer_id: batch.header.producer_id,
                    first_offset,
                });
                assert_eq!(is_listed, is_aborted(&batches, batch), "broker {index}: {batch:?}");
                self.coverage.remote_aborted += u64::from(is_listed && offset < local_start);
            }
            next = Some(batch.header.next_offset());
        }
        // A checkpoint from before a truncation may put the high watermark within a batch.
        let is_due = expected.next().is_some_and(|batch| batch.header.next_offset() <= bound);
        assert!(
            next.is_some() || !is_due,
            "broker {index} returned no records at offset {offset} in {before:?}"
        );
        next
    }

    async fn check_times(&mut self, index: usize) {
        let node = self.node(index);
        let partition = partition();
        let log = node.handle();
        let log_start = node.log(|log| log.log_start_offset());
        let batches = node.log(|log| self.history.for_log(log));
        let Some(any) = batches.get(self.rng.below(batches.len() as u64 + 1) as usize) else {
            return;
        };
        let timestamp = any.header.max_timestamp - self.rng.between(0, 2);
        let records: Vec<(i64, i64)> = batches
            .iter()
            .flat_map(|batch| (batch.header.base_offset..).zip(batch.timestamps.clone()))
            .filter(|(offset, _)| *offset >= log_start)
            .collect();
        let first = node.storage.offset_for_timestamp(&partition, &log, timestamp).await;
        let largest = node.storage.max_timestamp_offset(&partition, &log).await;
        if self.guaranteed_batches(index).is_none_or(|(_, from)| from > log_start) {
            return;
        }
        let expected_first = records.iter().find(|(_, found)| *found >= timestamp);
        let expected_largest = records.iter().max_by_key(|(offset, found)| (*found, -offset));
        for (found, expected) in [(first, expected_first), (largest, expected_largest)] {
            if matches!(found, Err(Error::Store(StoreError::Failed { .. }))) {
                continue;
            }
            let found = found.unwrap().map(|found| (found.offset, found.timestamp));
            // As in Kafka, the largest local timestamp may be that of a deleted record.
            assert!(
                found.as_ref() == expected || found.is_some_and(|(offset, _)| offset < log_start),
                "{found:?} {expected:?}"
            );
        }
    }

    /// Returns a broker's batches and the offset from which they must be readable, or `None` if its
    /// disk has failed.
    fn guaranteed_batches(&mut self, index: usize) -> Option<(Vec<Rc<Batch>>, i64)> {
        self.check_log_starts();
        let node = self.node(index);
        let history = &self.history;
        let from = node.log(|log| {
            history.guaranteed_from(history.before(log.latest_epoch(), log.high_watermark()))
        });
        (!node.disk.is_stopped()).then(|| (node.log(|log| history.for_log(log).to_vec()), from))
    }

    /// Ends the run by deleting either the topic or all records, and checks that the bucket is
    /// empty.
    pub async fn finish(&mut self) {
        if self.rng.one_in(2) {
            self.delete_topic().await
        } else {
            self.heal_and_delete_records().await
        }
        advance_time(HOUR).await;
        self.node(0).feed.read_to_end();
        assert_eq!(self.world.store.keys(), [""; 0]);
        assert_eq!(self.world.store.unfinished_uploads(), [""; 0]);
        assert_eq!(self.node(0).feed.catalog.segments(&partition()), []);
    }

    fn heal(&mut self) {
        self.world.store.set_faults(Faults::default());
        self.world.store.start_outage(std::time::Duration::ZERO);
        *self.world.topic.failure_one_in.lock() = 0;
    }

    /// Deletes the topic. The leader finds out last, and crashes in the middle of a round.
    async fn delete_topic(&mut self) {
        self.begin_round(self.leader).await;
        let node = self.node((self.leader + 1) % 3);
        let mut deleter = Deleter::for_deleted_topic(node.storage.clone(), partition());
        let feed = node.feed.clone();
        feed.read_to_end();
        let _ = deleter.delete_all().await;
        advance_time(HOUR / self.rng.pick(&[1, 1000, 10_000])).await;
        self.brokers
            .iter_mut()
            .filter_map(|broker| broker.round.take())
            .for_each(|round| round.abort());
        self.heal();
        for _ in 0..3 {
            feed.read_to_end();
            deleter.delete_all().await.unwrap();
            advance_time(HOUR).await;
        }
        assert_eq!(feed.catalog.partitions(), []);
    }

    async fn heal_and_delete_records(&mut self) {
        self.heal();
        for index in 0..3 {
            self.node(index).disk.stop_after(u64::MAX / 2);
        }
        self.restart_stopped();
        advance_time(HOUR / 4).await;
        // Followers can bootstrap from the segment with these records, even if an unclean election
        // truncated the other segments.
        (0..8).for_each(|_| self.produce(self.leader));
        for producer in self.node(self.leader).log(|log| log.active_producers()) {
            if producer.current_transaction_start_offset >= 0 {
                self.end_transaction(self.leader, producer.producer_id);
            }
        }
        let end = self.node(self.leader).log(|log| log.update_high_watermark(i64::MAX)).unwrap();
        let is_done = |cluster: &Self| {
            (0..3).all(|index| cluster.node(index).log(|log| log.high_watermark() == end))
        };
        for round in 0.. {
            assert!(round < 30, "the followers did not catch up");
            for index in 0..3 {
                self.fetch(index).await;
                self.node(index).disk.stop_after(u64::MAX / 2);
                self.restart_stopped();
                self.begin_round(index).await;
                advance_time(HOUR / 10).await;
                self.maintain(index);
            }
            if round > 0 && is_done(self) {
                break;
            }
        }
        self.check_all_readable(self.rng.below(3) as usize, end).await;
        self.history.floor = self.history.floor.max(end);
        self.node(self.leader).log(|log| log.increment_log_start_offset(end)).unwrap();
        for _ in 0..3 {
            self.begin_round(self.leader).await;
            advance_time(HOUR).await;
        }
    }

    /// Checks that every record is readable and that the local log is within its size limit.
    async fn check_all_readable(&mut self, index: usize, end: i64) {
        let mut offset = self.node(index).log(|log| log.log_start_offset());
        while offset < end {
            offset = self
                .check_fetch(index, offset)
                .await
                .expect("reads should succeed once object storage has recovered");
        }
        let leader = self.node(self.leader);
        let size = leader.log(|log| log.size()) as i64;
        assert!(
            size <= leader.tiering.local_retention_bytes + 2 * SEGMENT_BYTES_MAX,
            "the leader still retains {size} bytes"
        );
        let segments = leader.feed.catalog.segments(&partition());
        assert!(
            segments.iter().all(|(_, state)| *state != SegmentState::CopyStarted),
            "{segments:?}"
        );
    }
}
