//! Decodes a partition's acquired records from its fetched batches. Performs no I/O.
//!
//! Brokers send whole batches without inspecting their records, so this module classifies each
//! acquired offset:
//! - A record is delivered to the application.
//! - A compacted offset or control record is acknowledged as a gap.
//! - An offset in a corrupt batch is rejected, as in the Java client.
//! - An offset beyond the received batches is released, so that no record is discarded unseen.
//! - An offset in a valid batch whose codec this build lacks is released, because another member
//!   may be able to read it.
//!
//! The batches stay compressed until a poll takes their records, and each poll decodes only as much
//! as its budget allows.

use std::collections::VecDeque;
use std::fmt;

use bytes::Bytes;
use ottla_client_core::{Error, TopicPartition};
use ottla_wire::messages::share_fetch_response::AcquiredRecords;
use ottla_wire::records::{Batch, BatchError, Batches, Compression, RecordReader};

use super::acknowledgements::AckRange;
use super::record::{AcknowledgeType, ShareRecord};
use crate::fetched::{PollBudget, consumer_record};
use crate::record::ConsumerRecord;

/// The acquired offsets that a single poll decoded from a partition.
#[derive(Debug, Default)]
pub(super) struct DecodedRecords {
    pub(super) records: Vec<ShareRecord>,
    /// Acknowledgements for the offsets that are not delivered to the application.
    pub(super) acks: Vec<AckRange>,
    /// The first batch that could not be read.
    pub(super) unreadable: Option<Error>,
    /// A valid batch whose codec is disabled in this build.
    pub(super) unsupported: Option<Error>,
}

/// The result of opening a batch that is not corrupt.
#[expect(clippy::large_enum_variant, reason = "it is matched at once and never stored")]
enum Contents {
    Records(RecordReader),
    NothingAcquired,
    Unsupported(Error),
}

/// A partition's batches in a response, and their acquired offsets.
pub(super) struct Decoder {
    partition: TopicPartition,
    check_crcs: bool,
    /// Returns the reason why this build cannot read a codec. Tests replace it.
    unsupported_reason: fn(Compression) -> Option<&'static str>,
    batches: Batches,
    /// The batch in which the last poll stopped.
    current: Option<(Batch, RecordReader)>,
    /// The last offset and error of the corrupt batches since the last valid batch. That offset may
    /// itself be corrupt, so the start of the next valid batch is a more reliable boundary.
    corrupt: Option<(i64, String)>,
    /// Acquired offsets that have not been classified yet.
    left: VecDeque<AcquiredRecords>,
    decoded: DecodedRecords,
}

impl fmt::Debug for Decoder {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("Decoder")
            .field("partition", &self.partition)
            .field("left", &self.left)
            .finish_non_exhaustive()
    }
}

impl Decoder {
    pub(super) fn new(
        partition: TopicPartition,
        bytes: Bytes,
        mut acquired: Vec<AcquiredRecords>,
        check_crcs: bool,
    ) -> Self {
        acquired.retain(|range| (0..=range.last_offset).contains(&range.first_offset));
        acquired.sort_by_key(|range| range.first_offset);
        Self {
            partition,
            check_crcs,
            unsupported_reason: Compression::unsupported_reason,
            batches: Batches::new(bytes),
            current: None,
            corrupt: None,
            left: acquired.into(),
            decoded: DecodedRecords::default(),
        }
    }

    /// Returns true if no acquired offsets remain.
    pub(super) fn is_finished(&self) -> bool {
        self.left.is_empty()
    }

    /// Decodes acquired offsets until the budget is spent. The budget is charged only if a record
    /// is returned.
    pub(super) fn take(&mut self, budget: &mut PollBudget) -> DecodedRecords {
        while !self.is_finished() && !budget.is_exhausted() {
            match self.current.take() {
                Some((batch, reader)) => self.read(batch, reader, budget),
                None => self.open_next_batch(),
            }
        }
        std::mem::take(&mut self.decoded)
    }

    /// Returns acknowledgements of type `kind` for all remaining offsets, sorted and
    /// non-overlapping.
    pub(super) fn ack_ranges(&self, kind: AcknowledgeType) -> Vec<AckRange> {
        let mut acks: Vec<AckRange> = Vec::new();
        for range in &self.left {
            let first_offset = match acks.last() {
                Some(last) if last.last_offset >= range.last_offset => continue,
                Some(last) => range.first_offset.max(last.last_offset + 1),
                None => range.first_offset,
            };
            AckRange { first_offset, last_offset: range.last_offset, kind: Some(kind) }
                .append_to(&mut acks);
        }
        acks
    }

    fn open_next_batch(&mut self) {
        let batch = match self.batches.next() {
            Some(Ok(batch)) => batch,
            Some(Err(error)) => return self.finish(Some(error)),
            None => return self.finish(None),
        };
        let before = batch.base_offset.saturating_sub(1);
        if self.corrupt.is_none() {
            self.acknowledge_through(before, None);
        }
        match self.open(&batch) {
            Ok(contents) => {
                if let Some((_, detail)) = self.corrupt.take() {
                    self.fail_through(before, AcknowledgeType::Reject, detail);
                }
                match contents {
                    Contents::Records(reader) => self.current = Some((batch, reader)),
                    Contents::NothingAcquired => {
                        self.acknowledge_through(batch.last_offset(), None)
                    }
                    Contents::Unsupported(error) => {
                        self.decoded.unsupported = Some(error);
                        self.acknowledge_through(i64::MAX, Some(AcknowledgeType::Release));
                    }
                }
            }
            Err(detail) => self.corrupt = Some((batch.last_offset(), detail)),
        }
    }

    /// Checks a batch, and returns its reader if it may have acquired records.
    fn open(&self, batch: &Batch) -> Result<Contents, String> {
        if self.check_crcs {
            batch.check_crc().map_err(|error| error.to_string())?;
        }
        let Some(next) = self.left.front() else { return Ok(Contents::NothingAcquired) };
        if next.first_offset > batch.last_offset() || batch.is_control() {
            return Ok(Contents::NothingAcquired);
        }
        let codec = batch.attributes.compression().map_err(|error| error.to_string())?;
        if let Some(reason) = (self.unsupported_reason)(Compression::new(codec)) {
            return Ok(Contents::Unsupported(Error::Unreadable {
                partition: self.partition.clone(),
                offset: next.first_offset,
                detail: reason.to_owned(),
            }));
        }
        let reader = batch.reader().map_err(|error| error.to_string())?;
        Ok(Contents::Records(reader.starting_at(next.first_offset)))
    }

    /// Reads a batch's records. If the budget runs out first, the batch becomes the current batch.
    fn read(&mut self, batch: Batch, mut reader: RecordReader, budget: &mut PollBudget) {
        while !self.is_finished() {
            if budget.is_exhausted() && !reader.is_finished() {
                self.current = Some((batch, reader));
                return;
            }
            match reader.next() {
                Some(Ok(record)) => {
                    self.acknowledge_through(record.offset.saturating_sub(1), None);
                    let is_acquired =
                        self.left.front().is_some_and(|next| next.first_offset == record.offset);
                    // Charge for records between acquired records too, because they share the same
                    // decompressed chunk.
                    if is_acquired || !self.decoded.records.is_empty() {
                        budget.spend(&batch, &record);
                    }
                    self.deliver(consumer_record(&self.partition, &batch, record));
                }
                Some(Err(error)) => {
                    self.corrupt = Some((batch.last_offset(), error.to_string()));
                    return;
                }
                None => {
                    self.acknowledge_through(batch.last_offset(), None);
                    return;
                }
            }
        }
    }

    /// Acknowledges the offsets that remain after the last batch. `error` is the reason why no
    /// further batch could be read.
    fn finish(&mut self, error: Option<BatchError>) {
        if let Some((last_offset, detail)) = self.corrupt.take() {
            self.fail_through(last_offset, AcknowledgeType::Reject, detail);
        }
        match error {
            Some(error) => self.fail_through(i64::MAX, AcknowledgeType::Release, error.to_string()),
            None => self.acknowledge_through(i64::MAX, Some(AcknowledgeType::Release)),
        }
    }

    /// Keeps the record if it is acquired.
    fn deliver(&mut self, record: ConsumerRecord) {
        if let Some(next) = self.left.front().filter(|next| next.first_offset == record.offset) {
            let delivery_count = next.delivery_count;
            self.advance_past(record.offset);
            self.decoded.records.push(ShareRecord { record, delivery_count });
        }
    }

    /// Acknowledges the acquired offsets up to and including `last`.
    fn acknowledge_through(&mut self, last: i64, kind: Option<AcknowledgeType>) {
        while let Some(next) = self.left.front().filter(|next| next.first_offset <= last) {
            let first_offset = next.first_offset;
            let last_offset = next.last_offset.min(last);
            AckRange { first_offset, last_offset, kind }.append_to(&mut self.decoded.acks);
            self.advance_past(last_offset);
        }
    }

    /// Acknowledges the acquired offsets up to and including `last`, and reports them as unreadable
    /// if there are any.
    fn fail_through(&mut self, last: i64, kind: AcknowledgeType, detail: String) {
        if let Some(next) = self.left.front().filter(|next| next.first_offset <= last) {
            let partition = self.partition.clone();
            let offset = next.first_offset;
            self.decoded.unreadable.get_or_insert(Error::Unreadable { partition, offset, detail });
        }
        self.acknowledge_through(last, Some(kind));
    }

    /// Removes the offsets up to and including `last` from the remaining ranges, which may overlap.
    fn advance_past(&mut self, last: i64) {
        while let Some(next) = self.left.front_mut() {
            if next.last_offset > last {
                next.first_offset = next.first_offset.max(last + 1);
                return;
            }
            self.left.pop_front();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fetched::samples::{batch, compressed, marker};

    fn decoder(parts: &[Vec<u8>], acquired: &[(i64, i64, i16)]) -> Decoder {
        let ranges = acquired.iter().map(|&(first_offset, last_offset, delivery_count)| {
            AcquiredRecords { first_offset, last_offset, delivery_count, ..Default::default() }
        });
        Decoder::new(TopicPartition::new("t", 0), parts.concat().into(), ranges.collect(), true)
    }

    fn decoded(parts: &[Vec<u8>], acquired: &[(i64, i64, i16)]) -> String {
        poll(&mut decoder(parts, acquired))
    }

    /// Polls and formats the records as `offset/deliveries`, followed by the decisions and the
    /// error offset.
    fn poll(decoder: &mut Decoder) -> String {
        let decoded = decoder.take(&mut PollBudget::new(usize::MAX));
        let records = decoded.records.iter();
        let mut words: Vec<String> =
            records.map(|record| format!("{}/{}", record.offset, record.delivery_count)).collect();
        words.extend(decoded.acks.iter().map(|ack| {
            let kind = ack.kind.map_or("Gap".to_owned(), |kind| format!("{kind:?}"));
            format!("{kind}:{}-{}", ack.first_offset, ack.last_offset)
        }));
        if let Some(Error::Unreadable { offset, .. }) = decoded.unreadable {
            words.push(format!("unreadable:{offset}"));
        }
        if let Some(Error::Unreadable { offset, .. }) = decoded.unsupported {
            words.push(format!("unsupported:{offset}"));
        }
        words.join(" ")
    }

    fn flipped(mut bytes: Vec<u8>, at: usize) -> Vec<u8> {
        bytes[at] ^= 0x10;
        bytes
    }

    #[test]
    fn only_acquired_records_are_delivered_and_each_once() {
        let parts = [batch(10, 5, -1), batch(15, 2, -1)];
        assert_eq!(decoded(&parts, &[(14, 15, 1), (11, 11, 3)]), "11/3 14/1 15/1");
        assert_eq!(decoded(&parts, &[(10, 12, 1), (11, 13, 2), (9, 3, 1)]), "10/1 11/1 12/1 13/2");
    }

    #[test]
    fn missing_offsets_and_control_records_are_gaps() {
        let parts = [batch(2, 1, 7), marker(3, 7, true), batch(1 << 40, 1, -1)];
        let expected = "2/1 1099511627776/1 Gap:0-1 Gap:3-1099511627775";
        assert_eq!(decoded(&parts, &[(0, 1 << 40, 1)]), expected);
    }

    #[test]
    fn corrupt_batch_is_rejected_without_its_neighbours() {
        // Corrupt the low byte of the last offset delta, so that the batch overstates its last
        // offset.
        let parts = [batch(0, 1, -1), flipped(batch(1, 2, -1), 26), batch(3, 1, -1)];
        assert_eq!(decoded(&parts, &[(0, 3, 1)]), "0/1 3/1 Reject:1-2 unreadable:1");
        assert_eq!(decoded(&parts, &[(0, 0, 1), (3, 3, 1)]), "0/1 3/1");
        assert_eq!(decoded(&parts[..2], &[(0, 2, 1)]), "0/1 Reject:1-2 unreadable:1");
    }

    #[test]
    fn batch_with_a_disabled_codec_is_released_and_not_rejected() {
        let parts = [batch(0, 1, -1), compressed(&[10; 3]), batch(3, 1, -1)];
        let mut decoder = decoder(&parts, &[(0, 3, 1)]);
        decoder.unsupported_reason = |codec| (codec != Compression::NONE).then_some("disabled");
        assert_eq!(poll(&mut decoder), "0/1 Release:1-3 unsupported:1");
    }

    #[test]
    fn offsets_beyond_the_batches_are_released() {
        let cut = batch(1, 2, -1)[..30].to_vec();
        assert_eq!(decoded(&[batch(0, 1, -1), cut], &[(0, 2, 1)]), "0/1 Release:1-2");
        let unknown_format = flipped(batch(0, 2, -1), 16);
        assert_eq!(decoded(&[unknown_format], &[(0, 1, 1)]), "Release:0-1 unreadable:0");
    }

    #[test]
    fn large_compressed_batch_is_spread_over_several_polls() {
        let parts = [compressed(&[1 << 20; 10]), batch(12, 1, -1)];
        let mut decoder = decoder(&parts, &[(1, 5, 1), (3, 13, 2)]);
        assert_eq!(poll(&mut decoder), "1/1 2/1 3/1 4/1");
        let kind = AcknowledgeType::Renew;
        let rest = AckRange { first_offset: 5, last_offset: 13, kind: Some(kind) };
        assert_eq!(decoder.ack_ranges(kind), [rest]);
        assert_eq!(poll(&mut decoder), "5/1 6/2 7/2 8/2");
        assert_eq!(poll(&mut decoder), "9/2 12/2 Gap:10-11 Release:13-13");
        assert!(decoder.is_finished());
    }
}
