//! A log's producer state, updated by every appended batch.
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_ids::{LeaderEpoch, ProducerEpoch};
use ottla_wire::records::{BatchHeader, EndTransactionMarker};
use ottla_world::Disk;

use super::check::{self, ProducerAppend, ProducerCheck};
use super::entry::Producer;
use super::reset::is_producer_reset;
use super::verification::{Verification, VerificationGuard, VerificationRequest, Verifications};
use crate::segment::AbortedRange;

/// A producer in a DescribeProducers response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// Producer ID.
    pub producer_id: i64,
    /// The producer's latest epoch.
    pub producer_epoch: ProducerEpoch,
    /// Sequence of its last record.
    pub last_sequence: i32,
    /// Timestamp of its last batch.
    pub last_timestamp: i64,
    /// Epoch of the coordinator that wrote its last marker, or -1.
    pub coordinator_epoch: LeaderEpoch,
    /// First offset of its open transaction, or -1.
    pub current_transaction_start_offset: i64,
}

/// A transaction marker and its timestamp.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Marker {
    pub(crate) marker: EndTransactionMarker,
    pub(crate) timestamp: i64,
}

/// A log's producers.
#[derive(Debug)]
pub(crate) struct Producers {
    pub(super) disk: Arc<dyn Disk>,
    pub(super) directory: PathBuf,
    pub(super) producers: HashMap<i64, Producer>,
    pub(super) verifications: Verifications,
    /// Open transactions, as a map from first offset to producer ID.
    pub(super) ongoing: BTreeMap<i64, i64>,
    /// Completed transactions whose marker is above the high watermark, as a map from first offset
    /// to last offset.
    pub(super) unreplicated: BTreeMap<i64, i64>,
    /// The earliest start offset among transactions that ended since the last
    /// [`Producers::take_ended`].
    pub(super) ended_from: Option<i64>,
    /// Markers before this offset are on disk.
    pub(super) synced_to: i64,
    /// Offsets of the snapshots on disk.
    pub(super) snapshots: BTreeSet<i64>,
    /// Offset after the last applied batch.
    pub(super) end_offset: i64,
    pub(super) log_start: i64,
    /// Offset of the loaded snapshot, until the batches before it have been read too.
    pub(super) unread_before: Option<i64>,
    /// Transactions that completed below this offset are unknown. Open transactions are always
    /// known.
    pub(super) ends_unread_before: i64,
    pub(super) expiration_ms: i64,
    /// True if snapshots include all of a producer's retained batches rather than only the last.
    pub(super) saves_earlier: bool,
    /// The producers before this offset are forgotten when the state reaches it.
    pub(crate) reset_offset: Option<i64>,
}

impl Producers {
    /// Creates an empty state that knows the directory's snapshots but has not loaded any.
    pub(crate) fn open(
        disk: Arc<dyn Disk>,
        directory: &Path,
        expiration_ms: i64,
        snapshots: BTreeSet<i64>,
    ) -> Producers {
        Producers {
            disk,
            directory: directory.to_owned(),
            producers: HashMap::new(),
            verifications: Verifications::default(),
            ongoing: BTreeMap::new(),
            unreplicated: BTreeMap::new(),
            ended_from: None,
            synced_to: 0,
            snapshots,
            end_offset: 0,
            log_start: 0,
            unread_before: None,
            ends_unread_before: 0,
            expiration_ms,
            saves_earlier: false,
            reset_offset: None,
        }
    }

    pub(crate) fn set_expiration(&mut self, expiration_ms: i64) {
        self.expiration_ms = expiration_ms;
    }

    pub(crate) fn directory(&self) -> &Path {
        &self.directory
    }

    /// Returns true if every producer in `other` has the same state here, and the open transactions
    /// are the same.
    pub(crate) fn agrees_with(&self, other: &Producers) -> bool {
        let facts = |producer: &Producer| {
            (producer.epoch, producer.last_sequence(), producer.coordinator_epoch)
        };
        self.ongoing == other.ongoing
            && (other.producers.iter())
                .all(|(id, theirs)| self.producers.get(id).map(facts) == Some(facts(theirs)))
    }

    /// Adds the producers from an earlier state that are missing from this state. Skips those
    /// with an open transaction: this log has none of its records, and may have missed its marker.
    pub(crate) fn add_unknown(&mut self, mut earlier: Producers) {
        earlier.reset_on_the_way_to(self.end_offset);
        for (producer_id, producer) in earlier.producers {
            if producer.transaction_start.is_none() {
                self.producers.entry(producer_id).or_insert(producer);
            }
        }
    }

    /// Returns the offset after the last applied batch.
    pub(crate) fn end_offset(&self) -> i64 {
        self.end_offset
    }

    pub(crate) fn set_end_offset(&mut self, offset: i64) {
        self.reset_on_the_way_to(offset);
        self.end_offset = offset;
    }

    /// Starts at `offset` without having read the earlier records.
    pub(crate) fn begin_unread_at(&mut self, offset: i64) {
        self.end_offset = offset;
        self.ends_unread_before = offset;
    }

    pub(super) fn clear(&mut self) {
        self.producers.clear();
        self.verifications.clear();
        self.ongoing.clear();
        self.unreplicated.clear();
        self.unread_before = None;
        self.ends_unread_before = 0;
    }

    /// Validates a producer's next batch without changing any state.
    pub(crate) fn check(&self, append: &ProducerAppend<'_>) -> ProducerCheck {
        let producer_id = append.header.producer_id;
        let known = self.producers.get(&producer_id);
        let is_verified = match append.verification {
            Verification::NotRequired => true,
            Verification::Required(guard) => self.verifications.accepts(producer_id, guard),
        };
        check::check(known, self.verifications.get(producer_id), is_verified, append)
    }

    /// Returns a verification guard, or `None` if the producer's transaction is already open.
    pub(crate) fn verify(
        &mut self,
        request: VerificationRequest,
        now_ms: i64,
    ) -> Option<VerificationGuard> {
        if self.has_open_transaction(request.producer_id, request.producer_epoch) {
            return None;
        }
        Some(self.verifications.begin(request, now_ms))
    }

    /// Returns true if `producer_id` has an open transaction in `producer_epoch`.
    pub(crate) fn has_open_transaction(
        &self,
        producer_id: i64,
        producer_epoch: ProducerEpoch,
    ) -> bool {
        self.producers.get(&producer_id).is_some_and(|producer| {
            producer.transaction_start.is_some() && producer.epoch == producer_epoch
        })
    }

    /// Applies an appended batch. Returns a transaction index entry if the batch aborts a
    /// transaction.
    pub(crate) fn apply(
        &mut self,
        header: &BatchHeader,
        marker: Option<Marker>,
    ) -> Option<AbortedRange> {
        self.reset_on_the_way_to(header.base_offset);
        self.end_offset = header.next_offset();
        let aborted = self.apply_to_producer(header, marker);
        self.reset_on_the_way_to(self.end_offset);
        aborted
    }

    fn apply_to_producer(
        &mut self,
        header: &BatchHeader,
        marker: Option<Marker>,
    ) -> Option<AbortedRange> {
        if !header.has_producer_id() {
            if is_producer_reset(header) {
                self.producers.clear();
                self.ongoing.clear();
                self.unread_before = None;
            }
            return None;
        }
        if header.is_control() {
            self.verifications.on_marker(header.producer_id, ProducerEpoch(header.producer_epoch));
        } else if header.is_transactional() {
            self.verifications.end(header.producer_id);
        }
        let producer = (self.producers.entry(header.producer_id))
            .or_insert_with(|| Producer::new(header.producer_id));
        if header.is_control() {
            return match marker {
                Some(marker) => self.end_transaction(header, marker),
                // The cleaner has emptied the marker and kept its epoch. None of the transaction's
                // batches remain.
                None => {
                    producer.bump(header);
                    None
                }
            };
        }
        producer.add(header);
        if header.is_transactional() && producer.transaction_start.is_none() {
            producer.transaction_start = Some(header.base_offset);
            self.ongoing.insert(header.base_offset, header.producer_id);
        }
        None
    }

    fn end_transaction(&mut self, header: &BatchHeader, marker: Marker) -> Option<AbortedRange> {
        let producer = self.producers.get_mut(&header.producer_id)?;
        producer.bump(header);
        producer.coordinator_epoch = LeaderEpoch(marker.marker.coordinator_epoch);
        producer.last_timestamp = marker.timestamp;
        let first_offset = producer.transaction_start.take()?;
        let last_offset = header.base_offset;
        if last_offset >= self.synced_to {
            self.ended_from = Some(self.ended_from.map_or(first_offset, |at| at.min(first_offset)));
        }
        let others =
            self.ongoing.iter().find(|(_, producer_id)| **producer_id != header.producer_id);
        let last_stable_offset = others.map_or(last_offset + 1, |(first, _)| *first);
        self.ongoing.remove(&first_offset);
        self.unreplicated.insert(first_offset, last_offset);
        (!marker.marker.is_commit).then_some(AbortedRange {
            producer_id: header.producer_id,
            first_offset,
            last_offset,
            last_stable_offset,
        })
    }

    /// Returns the earliest start offset among transactions completed since
    /// [`Producers::take_ended`].
    pub(crate) fn ended_from(&self) -> Option<i64> {
        self.ended_from
    }

    /// Returns and resets [`Producers::ended_from`] when a flush of the markers begins.
    pub(crate) fn take_ended(&mut self) -> Option<i64> {
        self.ended_from.take()
    }

    /// Records that markers below `offset` are on disk, and that later markers are not.
    pub(crate) fn set_synced_to(&mut self, offset: i64) {
        self.synced_to = offset;
    }

    /// Returns the first offset of any transaction that is open or whose marker is above the high
    /// watermark.
    pub(crate) fn first_unstable_offset(&self) -> Option<i64> {
        let undecided = self.ongoing.first_key_value().map(|(first, _)| *first);
        let unreplicated = self.unreplicated.first_key_value().map(|(first, _)| *first);
        match (undecided, unreplicated) {
            (Some(one), Some(other)) => Some(one.min(other)),
            (one, other) => one.or(other),
        }
    }

    /// Returns true if all transactions with a marker at or after `offset` are known. As in Kafka,
    /// snapshots omit completed transactions.
    pub(crate) fn knows_ends_from(&self, offset: i64) -> bool {
        offset >= self.ends_unread_before
    }

    /// Forgets transactions whose marker is below `offset` (the high watermark or log start
    /// offset), so that they no longer hold back the last stable offset.
    pub(crate) fn release_before(&mut self, offset: i64) {
        self.unreplicated.retain(|_, last_offset| *last_offset >= offset);
    }

    /// Records a new log start offset. As in Kafka, producer state is retained.
    pub(crate) fn log_start_moved(&mut self, log_start: i64) {
        self.release_before(log_start);
        self.log_start = log_start;
        self.set_end_offset(self.end_offset.max(log_start));
    }

    /// Clears all state and snapshots for a log that restarts at `offset`. Returns the offsets of the
    /// snapshots, whose files the caller removes.
    pub(crate) fn truncate_fully_at(&mut self, offset: i64) -> BTreeSet<i64> {
        self.clear();
        self.ended_from = None;
        self.log_start = offset;
        self.end_offset = offset;
        std::mem::take(&mut self.snapshots)
    }

    pub(super) fn is_expired(&self, producer: &Producer, now_ms: i64) -> bool {
        producer.transaction_start.is_none()
            && now_ms.saturating_sub(producer.last_timestamp) >= self.expiration_ms
    }

    /// Expires idle producers.
    pub(crate) fn expire(&mut self, now_ms: i64) {
        let expired: Vec<i64> = (self.producers.values())
            .filter(|producer| self.is_expired(producer, now_ms))
            .map(|producer| producer.producer_id)
            .collect();
        for producer_id in expired {
            self.producers.remove(&producer_id);
        }
        self.verifications.expire(now_ms, self.expiration_ms);
    }

    /// Checks that the index of open transactions matches the producers.
    pub(crate) fn check_consistency(&self) -> std::result::Result<(), String> {
        let open: BTreeMap<i64, i64> = self
            .producers
            .values()
            .filter_map(|producer| Some((producer.transaction_start?, producer.producer_id)))
            .collect();
        if open != self.ongoing {
            return Err(format!("open transactions {open:?} are indexed as {:?}", self.ongoing));
        }
        Ok(())
    }

    /// Returns all producers, sorted by ID.
    pub(crate) fn active(&self) -> Vec<ActiveProducer> {
        let mut active: Vec<ActiveProducer> =
            self.producers.values().map(Producer::describe).collect();
        active.sort_by_key(|producer| producer.producer_id);
        active
    }

    /// Returns every producer's last data batch, which compaction retains. Batches at or after
    /// `safe_end` may still be lost.
    pub(crate) fn last_batches(&self, safe_end: i64) -> HashMap<i64, LastBatch> {
        let last = |producer: &Producer| LastBatch {
            producer_epoch: producer.epoch,
            last_offset: producer.last().map(|batch| batch.last_offset),
            retriable_from: producer.earlier().next().map(|batch| batch.last_offset),
            is_safe: producer.newest_offset < safe_end,
        };
        self.producers
            .iter()
            .map(|(producer_id, producer)| (*producer_id, last(producer)))
            .collect()
    }
}

/// A producer's last batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct LastBatch {
    pub(crate) producer_epoch: ProducerEpoch,
    /// Last offset of its last data batch, if known.
    pub(crate) last_offset: Option<i64>,
    /// Last offset of the oldest batch that may be in flight together with that batch.
    pub(crate) retriable_from: Option<i64>,
    /// True if the batch is on disk and committed, so that it survives any crash or truncation.
    pub(crate) is_safe: bool,
}
