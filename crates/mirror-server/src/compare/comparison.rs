//! Pure. Compares the batches of two logs over a range of offsets.
//!
//! Without compaction, both logs must have the same batches with the same checksums. The checksum does
//! not cover the leader epoch, which a mirror may have to fill in. Each cluster compacts on its own and
//! rewrites batches, so compacted logs are compared by record, and a record may be missing on one side.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

use bytes::Bytes;
use ottla_mirror::protocol::Finding;
use ottla_wire::records::{Batch, BatchError, BatchHeader, Batches, RecordView};

use super::last_values::LastValues;

/// One of the two logs.
#[derive(Clone, Copy, Debug)]
pub(super) enum Side {
    Source,
    Destination,
}

/// A comparison in progress.
pub(super) struct Comparison {
    remaining: Range<i64>,
    is_compacted: bool,
    /// The keys of a compacted log, if they have been tracked from its start.
    pub last_values: Option<LastValues>,
    buffers: [Buffer; 2],
    unequal: Tally,
    only_on_source: Tally,
    only_on_destination: Tally,
}

/// The number of differences of one kind, and the lowest offset among them.
#[derive(Default)]
pub(super) struct Tally {
    count: u64,
    first: Option<i64>,
}

/// The batches of one log that have not been compared yet.
#[derive(Default)]
struct Buffer {
    batches: Vec<Batch>,
    /// The offset up to which the log has been read.
    end: i64,
}

/// The checksums of batches, or the hashes of records, by offset.
type Digests = BTreeMap<i64, u64>;

impl Comparison {
    pub fn new(offsets: Range<i64>, is_compacted: bool) -> Self {
        Self {
            remaining: offsets,
            is_compacted,
            last_values: None,
            buffers: Default::default(),
            unequal: Tally::default(),
            only_on_source: Tally::default(),
            only_on_destination: Tally::default(),
        }
    }

    /// Returns the first offset that has not been compared, or `None` at the end.
    pub fn next_offset(&self) -> Option<i64> {
        self.remaining.clone().next()
    }

    /// Returns the log that has to be read at that offset.
    pub fn next_side(&self) -> Side {
        let has_source = self.buffers[Side::Source as usize].end > self.remaining.start;
        if has_source { Side::Destination } else { Side::Source }
    }

    /// Takes the result of that read, which is empty if the log has no more batches, and compares as
    /// far as both logs are known. Fails if a batch is corrupt.
    pub fn add(&mut self, side: Side, records: Bytes) -> Result<(), String> {
        self.buffers[side as usize] = Buffer::new(side, records, self.remaining.start)?;
        let end = self.buffers.iter().map(|buffer| buffer.end).fold(self.remaining.end, i64::min);
        if end <= self.remaining.start {
            return Ok(());
        }
        let source = self.take(Side::Source, end)?;
        let mut destination = self.take(Side::Destination, end)?;
        for (offset, digest) in source {
            match destination.remove(&offset) {
                Some(other) if other == digest => {}
                Some(_) => self.unequal.add(offset),
                None => self.only_on_source.add(offset),
            }
        }
        destination.into_keys().for_each(|offset| self.only_on_destination.add(offset));
        self.remaining.start = end;
        Ok(())
    }

    /// Returns at most one finding for each kind of difference in the partition `name`.
    pub fn findings(&self, name: &str) -> Vec<Finding> {
        let mut findings = Vec::new();
        if !self.is_compacted {
            findings.extend(self.unequal.finding(name, "batch(es) with different checksums"));
            findings.extend(self.only_on_source.finding(name, "batch(es) only on the source"));
            findings.extend(
                self.only_on_destination.finding(name, "batch(es) only on the destination"),
            );
            return findings;
        }
        findings.extend(self.unequal.finding(name, "record(s) with different contents"));
        if self.only_on_source.count + self.only_on_destination.count > 0 {
            findings.push(Finding::note(format!(
                "{name} is compacted differently on the two clusters. Records that only one of them \
                 has were not compared."
            )));
        }
        match &self.last_values {
            Some(last_values) if self.remaining.is_empty() => {
                findings.extend(last_values.findings(name));
            }
            Some(_) => {}
            None => findings.push(Finding::note(format!(
                "The last value of each key in {name} was not compared. That needs a mirrored \
                 partition without lag that does not change during the comparison."
            ))),
        }
        findings
    }

    /// Consumes one log's buffer up to `end`.
    fn take(&mut self, side: Side, end: i64) -> Result<Digests, String> {
        let mut digests = Digests::new();
        let mut batches = std::mem::take(&mut self.buffers[side as usize].batches);
        for batch in batches.iter().take_while(|batch| batch.base_offset < end) {
            self.digest(side, batch, end, &mut digests)
                .map_err(|error| side.corrupt(batch.base_offset, &error.to_string()))?;
        }
        batches.retain(|batch| batch.next_offset() > end);
        self.buffers[side as usize].batches = batches;
        Ok(digests)
    }

    fn digest(
        &mut self,
        side: Side,
        batch: &Batch,
        end: i64,
        digests: &mut Digests,
    ) -> Result<(), BatchError> {
        batch.check_crc()?;
        if !self.is_compacted {
            digests.insert(batch.base_offset, batch.crc.into());
            return Ok(());
        }
        let mut records = batch.reader()?;
        while let Some(record) = records.next_view() {
            let record = record?;
            if (self.remaining.start..end).contains(&record.offset) {
                digests.insert(record.offset, record_hash(batch, &record));
                if let Some(last_values) = &mut self.last_values {
                    last_values.add(side, batch, &record);
                }
            }
        }
        Ok(())
    }
}

impl Side {
    fn corrupt(self, offset: i64, cause: &str) -> String {
        let cluster = match self {
            Self::Source => "source",
            Self::Destination => "destination",
        };
        format!("The {cluster} has a corrupt batch at offset {offset}: {cause}")
    }
}

impl Tally {
    pub fn add(&mut self, offset: i64) {
        self.count += 1;
        self.first = Some(self.first.map_or(offset, |first| first.min(offset)));
    }

    pub fn finding(&self, name: &str, kind: &str) -> Option<Finding> {
        let text =
            format!("{name} has {} {kind}, the first at offset {}.", self.count, self.first?);
        Some(Finding::difference(text))
    }
}

impl Buffer {
    fn new(side: Side, records: Bytes, offset: i64) -> Result<Self, String> {
        let mut batches = Vec::new();
        let mut end = if records.is_empty() { i64::MAX } else { offset };
        for batch in Batches::new(records) {
            let batch = batch.map_err(|error| side.corrupt(end, &error.to_string()))?;
            // The checksum does not cover the base offset.
            if !batches.is_empty() && batch.base_offset < end {
                return Err(side.corrupt(end, "its offset is out of order"));
            }
            if batch.next_offset() > end {
                end = batch.next_offset();
                batches.push(batch);
            }
        }
        if end == offset {
            return Err(side.corrupt(offset, "it is incomplete"));
        }
        Ok(Self { batches, end })
    }
}

/// Hashes everything about a record that compaction preserves.
fn record_hash(batch: &BatchHeader, record: &RecordView<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    (batch.producer_id, batch.is_transactional(), batch.is_control()).hash(&mut hasher);
    (record.timestamp, record.key, record.value).hash(&mut hasher);
    for header in record.headers() {
        (header.key, header.value).hash(&mut hasher);
    }
    hasher.finish()
}
