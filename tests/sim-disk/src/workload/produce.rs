//! Appends by clients and followers.
use bytes::{Bytes, BytesMut};
use ottla_log::{
    AppendError, AppendInfo, AppendOrigin, LeaderAppendOptions, Log, TimestampType, Verification,
};
use ottla_wire::records::{Compression, CompressionType, EndTransactionMarker};

use crate::batches::{Batch, Producer, Record};
use crate::history::ProducerState;
use crate::simulation::{Interruption, Partition, Simulation};

/// Producers with this ID or higher are transactional.
const TRANSACTIONAL_FROM: i64 = 10;
const CODECS: [CompressionType; 5] = [
    CompressionType::None,
    CompressionType::Gzip,
    CompressionType::Snappy,
    CompressionType::Lz4,
    CompressionType::Zstd,
];

impl Simulation {
    /// Appends a batch from a client.
    pub(super) fn produce(&mut self, index: usize) -> Result<(), Interruption> {
        let id = self.rng.pick(&[-1, -1, 1, 2, TRANSACTIONAL_FROM, TRANSACTIONAL_FROM + 1]);
        let mut batch = self.batch(index);
        if id >= 0 {
            let Partition { history, config, .. } = &self.partitions[index];
            let mut client = history.clients(0).get(&id).copied().unwrap_or(ProducerState::UNKNOWN);
            let has_expired = client.has_expired(self.now_ms, config.producer_id_expiration_ms);
            // Once a producer's records have been deleted, the log knows it only from a marker, if
            // at all, so it must start a new epoch.
            let is_forgotten =
                has_expired || client.last.is_none_or(|last| last < history.log_start_max);
            if client.open.is_none() && (is_forgotten || self.rng.one_in(12)) {
                client.epoch = client.epoch.next();
                client.next_sequence = 0;
            }
            let base_sequence = client.next_sequence;
            batch.producer = Some(Producer { id, epoch: client.epoch, base_sequence });
            batch.is_transactional = id >= TRANSACTIONAL_FROM;
        }
        let bytes = batch.encode(self.codec(), false);
        self.send(index, batch, bytes, AppendOrigin::Client)
    }

    /// Appends the marker for the coordinator's decision on an open transaction.
    pub(super) fn end_transaction(&mut self, index: usize) -> Result<(), Interruption> {
        let now_ms = self.now_ms;
        let history = &mut self.partitions[index].history;
        let open = history
            .clients(0)
            .into_iter()
            .find_map(|(id, client)| Some((id, client, client.open?)));
        let Some((id, client, first_offset)) = open else { return Ok(()) };
        let commits = self.rng.one_in(2);
        let is_commit = *history.decided.entry((id, first_offset)).or_insert(commits);
        let marker = EndTransactionMarker { is_commit, coordinator_epoch: 3 };
        // KIP-890: a marker may bump the producer's epoch.
        let epoch = if self.rng.one_in(2) { client.epoch.next() } else { client.epoch };
        let bytes = marker.batch(id, epoch.0, now_ms).unwrap_or_else(|_| BytesMut::new()).freeze();
        let offset = history.end;
        let batch = Batch {
            base_offset: offset,
            last_offset: offset,
            leader_epoch: history.leader_epoch,
            producer: Some(Producer { id, epoch, base_sequence: -1 }),
            is_transactional: true,
            commits: Some(is_commit),
            records: vec![Record {
                offset,
                timestamp: now_ms,
                key: Some(marker.control_type().key().to_vec()),
                value: Some(marker.value().to_vec()),
            }],
        };
        self.send(index, batch, bytes, AppendOrigin::Coordinator)
    }

    /// Retries one of a producer's recent batches. The log must recognize the duplicate and not
    /// append it.
    pub(super) fn retry_batch(&mut self, index: usize) -> Result<(), Interruption> {
        let Some(last) = self.last_producer_batch(index) else { return Ok(()) };
        let batch = self.retriable_batch(index, last);
        let bytes = batch.encode(self.codec(), false);
        let appended = self.append(index, bytes, AppendOrigin::Client)?;
        match appended {
            Ok(appended) if appended.duplicate && appended.base_offset == batch.base_offset => {
                Ok(())
            }
            // The segment size has been reduced since the batch was first sent.
            Err(rejected) if rejected.contains("exceeds the maximum") => Ok(()),
            other => Err(Interruption::Violation(format!("sent again, {batch:?} gives {other:?}"))),
        }
    }

    /// Sends a batch with a sequence gap, which the log must reject.
    pub(super) fn skip_a_sequence(&mut self, index: usize) -> Result<(), Interruption> {
        let Some(last) = self.last_producer_batch(index) else { return Ok(()) };
        let mut batch = self.batch(index);
        batch.is_transactional = last.is_transactional;
        batch.producer = last.producer.map(|producer| Producer {
            base_sequence: producer.base_sequence + last.offsets() as i32 + 3,
            ..producer
        });
        let bytes = batch.encode(Compression::NONE, false);
        match self.append(index, bytes, AppendOrigin::Client)? {
            Err(_rejected) => Ok(()),
            Ok(appended) => {
                Err(Interruption::Violation(format!("out of order, {batch:?} gives {appended:?}")))
            }
        }
    }

    /// Returns the last batch from a random producer that the log must still remember.
    fn last_producer_batch(&self, index: usize) -> Option<Batch> {
        let Partition { history, config, .. } = &self.partitions[index];
        let clients = history.clients(0);
        let expiration_ms = config.producer_id_expiration_ms;
        let known =
            clients.values().filter(|client| !client.has_expired(self.now_ms, expiration_ms));
        let bases = known.filter_map(|client| client.last);
        let remembered: Vec<i64> = bases.filter(|base| *base >= history.log_start_max).collect();
        if remembered.is_empty() {
            return None;
        }
        let base = remembered[self.rng.below(remembered.len() as u64) as usize];
        let batch = history.batch_at(base).map(|sent| sent.batch.clone())?;
        self.may_be_sent(index, &batch).then_some(batch)
    }

    /// Returns whether the topic accepts the batch. A compacted topic rejects records without a
    /// key.
    fn may_be_sent(&self, index: usize, batch: &Batch) -> bool {
        let compacts = self.partitions[index].config.cleanup_policy.compact;
        !compacts || batch.records.iter().all(|record| record.key.is_some())
    }

    /// Returns one of a producer's last five batches, any of which it may retry.
    fn retriable_batch(&self, index: usize, last: Batch) -> Batch {
        const IN_FLIGHT_MAX: usize = 5;
        let Partition { history, config, .. } = &self.partitions[index];
        // The cleaner may have removed the batches before the last one.
        let is_whole = history.cleaner_runs.is_empty() && !history.has_holes;
        let Some(producer) = last.producer.filter(|_| is_whole) else { return last };
        // A restart expires a producer based on the snapshot and drops its older batches, even if a
        // later transaction keeps the producer alive.
        let expired_ms = self.now_ms - config.producer_id_expiration_ms + 10;
        let is_old =
            |batch: &Batch| batch.records.iter().any(|record| record.timestamp <= expired_ms);
        let is_its = |batch: &&Batch| {
            let epoch = |other: Producer| (other.id, other.epoch) == (producer.id, producer.epoch);
            batch.commits.is_none()
                && batch.base_offset >= history.log_start_max
                && batch.producer.is_some_and(epoch)
                && !is_old(batch)
        };
        let sent = history.sent.iter().rev().map(|sent| &sent.batch).filter(is_its);
        let recent: Vec<&Batch> = sent.take(IN_FLIGHT_MAX).collect();
        let chosen = recent
            .get(self.rng.below(IN_FLIGHT_MAX as u64) as usize)
            .filter(|batch| self.may_be_sent(index, batch));
        chosen.map_or(last, |batch| Batch::clone(batch))
    }

    /// Appends batches as a follower, with offset gaps as compaction would leave them.
    pub(super) fn replicate(&mut self, index: usize) -> Result<(), Interruption> {
        let mut bytes = BytesMut::new();
        let mut batches: Vec<Batch> = Vec::new();
        for _ in 0..1 + self.rng.below(3) {
            let mut batch = self.batch(index);
            let end = batches.last().map_or(batch.base_offset, |last| last.last_offset + 1);
            let gap = if self.rng.one_in(4) { self.rng.between(1, 9) } else { 0 };
            batch.shift_to(end + gap);
            bytes.extend_from_slice(&batch.encode(self.codec(), true));
            batches.push(batch);
        }
        let now_ms = self.now_ms;
        let leader_epoch = self.partitions[index].history.leader_epoch;
        let (log, history) = self.open(index)?;
        let appended = log.append_as_follower(bytes.freeze(), leader_epoch, now_ms);
        let acked = appended.is_ok();
        let log_end = log.log_end_offset();
        let is_full = !acked && log.is_disk_full();
        for batch in batches {
            if is_full && batch.base_offset >= log_end {
                history.failed.push(batch);
            } else {
                history.push(batch, acked);
            }
        }
        self.report.rejections += u64::from(is_full);
        match appended {
            Ok(_) => self.replicated(index),
            Err(error) => Err(self.fault("replicating", &error)),
        }
    }

    fn send(
        &mut self,
        index: usize,
        batch: Batch,
        bytes: Bytes,
        origin: AppendOrigin,
    ) -> Result<(), Interruption> {
        let batch = self.as_stored(index, batch);
        self.trace(|| format!("  {batch:?}"));
        let appended = match self.append(index, bytes, origin) {
            Ok(appended) => appended,
            Err(stop) => {
                let Partition { log, history, .. } = &mut self.partitions[index];
                if log.as_ref().is_some_and(Log::is_disk_full) {
                    // The log has rolled the append back.
                    history.failed.push(batch);
                    self.report.rejections += 1;
                } else {
                    // The batch may or may not be in the log.
                    history.push(batch, false);
                }
                return Err(stop);
            }
        };
        match appended {
            Ok(appended) if !appended.duplicate && appended.base_offset == batch.base_offset => {
                self.partitions[index].history.push(batch, true);
                self.report.batches += 1;
                self.replicated(index)?;
                self.flush_if_due(index)
            }
            other => Err(Interruption::Violation(format!("{batch:?} gives {other:?}"))),
        }
    }

    /// Appends as the leader. The inner result indicates whether the log accepted or rejected the
    /// batch.
    fn append(
        &mut self,
        index: usize,
        bytes: Bytes,
        origin: AppendOrigin,
    ) -> Result<Result<AppendInfo, String>, Interruption> {
        let now_ms = self.now_ms;
        let (log, history) = self.open(index)?;
        let options = LeaderAppendOptions {
            leader_epoch: history.leader_epoch,
            now_ms,
            transaction_version: 0,
            verification: Verification::NotRequired,
        };
        match log.append(bytes, origin, options) {
            Ok(appended) => Ok(Ok(appended)),
            Err(AppendError::Rejected(error)) => Ok(Err(error.message)),
            Err(AppendError::Storage(error)) => Err(self.fault("appending", &error)),
        }
    }

    /// Usually advances the high watermark, but sometimes leaves it for later.
    fn replicated(&mut self, index: usize) -> Result<(), Interruption> {
        if self.rng.one_in(4) {
            return Ok(());
        }
        let (log, history) = self.open(index)?;
        history.committed = history.committed.max(log.log_end_offset());
        let moved = log.update_high_watermark(log.log_end_offset()).map(|_| ());
        moved.map_err(|error| self.fault("moving the high watermark", &error))
    }

    /// Returns the batch as a reader will see it.
    fn as_stored(&self, index: usize, mut batch: Batch) -> Batch {
        if self.partitions[index].config.timestamp_type == TimestampType::LogAppendTime {
            batch.records.iter_mut().for_each(|record| record.timestamp = self.now_ms);
        }
        batch
    }

    fn codec(&self) -> Compression {
        Compression::new(self.rng.pick(&CODECS))
    }

    /// Generates the next batch, with a few records.
    fn batch(&mut self, index: usize) -> Batch {
        let rng = &self.rng;
        let now_ms = self.now_ms;
        let partition = &mut self.partitions[index];
        let compacts = partition.config.cleanup_policy.compact;
        let history = &mut partition.history;
        let base_offset = history.end;
        let room = i64::from(partition.config.segment_bytes) / 6;
        let records: Vec<Record> = (0..rng.between(1, 4))
            .map(|delta| {
                history.values += 1;
                let key = format!("key {}", rng.below(6)).into_bytes();
                let mut value = format!("value {}", history.values).into_bytes();
                let filler = if rng.one_in(3) { rng.between(0, room - 40) } else { 0 };
                value.resize(value.len() + filler as usize, b'.');
                let is_tombstone = rng.one_in(5);
                Record {
                    offset: base_offset + delta,
                    timestamp: now_ms - rng.between(0, 3),
                    key: (compacts || !rng.one_in(3)).then_some(key),
                    value: (!is_tombstone).then_some(value),
                }
            })
            .collect();
        Batch {
            base_offset,
            last_offset: base_offset + records.len() as i64 - 1,
            leader_epoch: history.leader_epoch,
            producer: None,
            is_transactional: false,
            commits: None,
            records,
        }
    }
}
