//! A simulated partition log that checks sequence numbers as Kafka does.

use std::collections::{BTreeMap, HashMap, HashSet, VecDeque};

use bytes::Bytes;
use ottla_wire::ErrorCode;
use ottla_wire::records::{BatchBuilder, BatchMut, BatchOptions, BatchView, increment_sequence};

/// Number of batches that a broker remembers for each producer.
const CACHED_BATCHES: usize = 5;

#[derive(Default)]
pub struct Partition {
    pub leader: Option<i32>,
    pub leader_epoch: i32,
    /// The follower to which the leader redirects consumers that have a rack.
    pub read_replica: Option<i32>,
    /// A former read replica that still serves fetches, and the offset at which it stopped
    /// replicating.
    pub stale_replica: Option<(i32, i64)>,
    /// An isolated former leader that is unaware of its successor: its node ID, leader epoch and
    /// log end offset.
    pub isolated_leader: Option<(i32, i32, i64)>,
    /// Whether a fetch beyond a replica's log end returns a diverging epoch instead of an error.
    pub reports_divergence: bool,
    /// The offset at which an unclean election ended the epoch of the records read so far.
    pub truncated_at: Option<i64>,
    pub log: Vec<AppendedBatch>,
    pub log_start: i64,
    /// Offset up to which members have read everything.
    pub read: i64,
    /// Values of the records removed by truncation.
    pub lost: HashSet<String>,
    producers: HashMap<i64, Producer>,
    /// The last sequence number and checksum of every batch received, keyed by producer ID, epoch
    /// and first sequence number.
    arrived: BTreeMap<(i64, i16, i32), (i32, u32)>,
}

pub struct AppendedBatch {
    pub base_offset: i64,
    pub bytes: Bytes,
    pub values: Vec<String>,
    sequences: Option<Sequences>,
}

#[derive(Clone, Copy)]
struct Sequences {
    producer_id: i64,
    epoch: i16,
    first: i32,
    last: i32,
}

struct Producer {
    epoch: i16,
    /// First sequence, last sequence and base offset of the remembered batches.
    batches: VecDeque<(i32, i32, i64)>,
}

impl AppendedBatch {
    pub fn end(&self) -> i64 {
        self.base_offset + self.values.len() as i64
    }
}

impl Partition {
    /// Appends records from another producer. The value of each record is its offset.
    pub fn append_records(&mut self, count: usize) {
        let mut builder = BatchBuilder::new(BatchOptions::default());
        for offset in (self.next_offset()..).take(count.max(1)) {
            let value = offset.to_string();
            builder.append(1, None, Some(value.as_bytes()), &[]).expect("within the size limit");
        }
        let bytes = builder.build().expect("within the size limit");
        let _ = self.append(&BatchView::first(&bytes).expect("a batch"));
    }

    /// Whether there are records that no member has read.
    pub fn is_unread(&self) -> bool {
        self.read.max(self.log_start) < self.next_offset()
    }

    /// Returns a violation if the committed offset is beyond what has been read.
    pub fn check_commit(&mut self, offset: i64) -> Option<String> {
        let max = self.read.max(self.log_start);
        (offset > max).then(|| format!("{offset} committed, read up to {max}"))
    }

    /// Returns a violation if the batch reuses the sequence numbers of another batch.
    pub fn check_sequences(&mut self, batch: &BatchView<'_>) -> Option<String> {
        let sequences = sequences(batch)?;
        let Sequences { producer_id, epoch, first, last } = sequences;
        let known = self.arrived.insert((producer_id, epoch, first), (last, batch.crc));
        if known.is_some_and(|known| known != (last, batch.crc)) {
            return Some(format!(
                "two batches of producer {producer_id}, epoch {epoch}, sequence {first}"
            ));
        }
        let epoch_range = (producer_id, epoch, i32::MIN)..(producer_id, epoch, first);
        let before = self.arrived.range(epoch_range).next_back();
        let (start, end) = before.map(|((_, _, start), (end, _))| (*start, *end))?;
        (end >= first).then(|| {
            format!("epoch {epoch}: sequences {start} to {end} and {first} to {last} overlap")
        })
    }

    /// Changes or removes the read replica. The former replica either rejects fetches or keeps
    /// serving its stale log.
    pub fn move_read_replica(&mut self, to: Option<i32>, keeps_serving: bool) {
        let end = self.next_offset();
        let former = std::mem::replace(&mut self.read_replica, to);
        // The leader has every record, even after it loses leadership.
        let former = former.filter(|node| keeps_serving && Some(*node) != self.leader);
        self.stale_replica = former.map(|node| (node, end));
    }

    /// Elects a new leader while the former leader is isolated and keeps serving requests.
    pub fn replace_isolated_leader(&mut self, successor: i32) {
        let former = self.leader.expect("a leader");
        self.isolated_leader = Some((former, self.leader_epoch, self.next_offset()));
        self.leader = Some(successor);
        self.leader_epoch += 1;
    }

    /// Returns the leader and leader epoch as seen by `node`.
    pub fn leader_seen_by(&self, node: i32) -> (Option<i32>, i32) {
        match self.isolated_leader {
            Some((former, epoch, _)) if former == node => (Some(former), epoch),
            _ => (self.leader, self.leader_epoch),
        }
    }

    /// Returns the log end offset on `node`, or `None` if it has no replica.
    pub fn end_on(&self, node: i32) -> Option<i64> {
        if let Some((former, _, end)) = self.isolated_leader
            && former == node
        {
            return Some(end);
        }
        if self.leader == Some(node) || self.read_replica == Some(node) {
            return Some(self.next_offset());
        }
        self.stale_replica.filter(|(stale, _)| *stale == node).map(|(_, end)| end)
    }

    pub fn next_offset(&self) -> i64 {
        self.log.last().map_or(0, AppendedBatch::end)
    }

    pub fn append(&mut self, batch: &BatchView<'_>) -> Result<i64, ErrorCode> {
        let sequences = sequences(batch);
        if let Some(sequences) = sequences
            && let Some(offset) = self.find_duplicate(sequences)?
        {
            return Ok(offset);
        }
        let base_offset = self.next_offset();
        let records = batch.records(1 << 20).expect("the client sends valid batches");
        let value = |record: &[u8]| String::from_utf8_lossy(record).into_owned();
        let values = records
            .views()
            .map(|record| {
                value(record.expect("the client sends valid records").value.unwrap_or_default())
            })
            .collect();
        let mut bytes = batch.bytes().to_vec();
        let mut placed = BatchMut::first(&mut bytes).expect("a batch");
        placed.set_base_offset(base_offset);
        placed.set_partition_leader_epoch(self.leader_epoch);
        self.log.push(AppendedBatch { base_offset, bytes: bytes.into(), values, sequences });
        if let Some(sequences) = sequences {
            self.remember(sequences, base_offset);
        }
        Ok(base_offset)
    }

    /// Truncates the last batches, as an unclean election does. Keeps one batch per producer,
    /// because a broker accepts any sequence number from an unknown producer.
    pub fn truncate(&mut self, batches: usize) {
        for _ in 0..batches {
            let Some((last, rest)) = self.log.split_last() else { break };
            let producer =
                |one: &AppendedBatch| one.sequences.map(|sequences| sequences.producer_id);
            if !rest.iter().any(|one| producer(one) == producer(last)) {
                break;
            }
            if let Some(gone) = self.log.pop() {
                self.lost.extend(gone.values);
            }
        }
        self.producers.clear();
        let known: Vec<_> =
            self.log.iter().filter_map(|one| Some((one.sequences?, one.base_offset))).collect();
        for (sequences, base_offset) in known {
            self.remember(sequences, base_offset);
        }
    }

    /// Forgets all producers, as a broker does after `producer.id.expiration.ms`.
    pub fn forget_producers(&mut self) {
        self.producers.clear();
    }

    /// Returns the base offset of the original batch if this batch is a duplicate.
    fn find_duplicate(&self, sequences: Sequences) -> Result<Option<i64>, ErrorCode> {
        let Some(known) = self.producers.get(&sequences.producer_id) else { return Ok(None) };
        if sequences.epoch < known.epoch {
            return Err(ErrorCode::InvalidProducerEpoch);
        }
        if sequences.epoch > known.epoch {
            let is_first = sequences.first == 0;
            return if is_first { Ok(None) } else { Err(ErrorCode::OutOfOrderSequenceNumber) };
        }
        let same = known
            .batches
            .iter()
            .find(|(first, last, _)| (*first, *last) == (sequences.first, sequences.last));
        if let Some((_, _, offset)) = same {
            return Ok(Some(*offset));
        }
        let expected = known.batches.back().map_or(0, |(_, last, _)| increment_sequence(*last, 1));
        if expected == sequences.first {
            Ok(None)
        } else {
            Err(ErrorCode::OutOfOrderSequenceNumber)
        }
    }

    fn remember(&mut self, sequences: Sequences, base_offset: i64) {
        let Sequences { producer_id, epoch, first, last } = sequences;
        let fresh = || Producer { epoch, batches: VecDeque::new() };
        let producer = self.producers.entry(producer_id).or_insert_with(fresh);
        if producer.epoch != epoch {
            *producer = fresh();
        }
        producer.batches.push_back((first, last, base_offset));
        if producer.batches.len() > CACHED_BATCHES {
            producer.batches.pop_front();
        }
    }
}

fn sequences(batch: &BatchView<'_>) -> Option<Sequences> {
    let last = increment_sequence(batch.base_sequence, batch.count - 1);
    (batch.producer_id >= 0).then_some(Sequences {
        producer_id: batch.producer_id,
        epoch: batch.producer_epoch,
        first: batch.base_sequence,
        last,
    })
}
