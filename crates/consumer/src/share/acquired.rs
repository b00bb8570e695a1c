//! Batches and acquired offsets of one partition into records. Pure.
//!
//! Brokers send whole batches and never read them, so each acquired offset is sorted here: a record, a gap (compacted
//! away, or a control record), part of a corrupt batch (rejected, as by Kafka's client), or beyond the batches that came
//! (released: nothing is given up unseen).

use std::collections::VecDeque;

use bytes::Bytes;
use ottla_client_core::{Error, TopicPartition};
use ottla_wire::messages::share_fetch_response::AcquiredRecords;
use ottla_wire::records::{Batch, Batches};

use super::acknowledgements::Decision;
use super::record::{AcknowledgeType, ShareRecord};
use crate::fetched::consumer_record;
use crate::record::ConsumerRecord;

/// The acquired offsets of one partition in a response.
#[derive(Debug, Default)]
pub(super) struct Decoded {
    pub(super) records: Vec<ShareRecord>,
    /// Decisions on the offsets that the application does not get.
    pub(super) decisions: Vec<Decision>,
    /// The first batch that could not be read.
    pub(super) unreadable: Option<Error>,
}

/// Decodes the records in `bytes` that are `acquired`.
pub(super) fn decode(
    partition: &TopicPartition,
    bytes: Bytes,
    mut acquired: Vec<AcquiredRecords>,
    check_crcs: bool,
) -> Decoded {
    acquired.retain(|range| (0..=range.last_offset).contains(&range.first_offset));
    acquired.sort_by_key(|range| range.first_offset);
    let mut decoder = Decoder { partition, left: acquired.into(), decoded: Decoded::default() };
    let mut records = VecDeque::new();
    // Last offset and fault of the corrupt batches since the last good one. The checksum covers that offset, so the next
    // good batch is the better witness of where they end.
    let mut corrupt: Option<(i64, String)> = None;
    let mut unframed = None;
    for batch in Batches::new(bytes) {
        let batch = match batch {
            Ok(batch) => batch,
            Err(error) => {
                unframed = Some(error.to_string());
                break;
            }
        };
        let before = batch.base_offset.saturating_sub(1);
        if corrupt.is_none() {
            decoder.decide_through(before, None);
        }
        match decoder.read(&batch, check_crcs, &mut records) {
            Ok(()) => {
                if let Some((_, detail)) = corrupt.take() {
                    decoder.fail_through(before, AcknowledgeType::Reject, detail);
                }
                records.drain(..).for_each(|record| decoder.deliver(record));
                decoder.decide_through(batch.last_offset(), None);
            }
            Err(detail) => {
                records.clear();
                corrupt = Some((batch.last_offset(), detail));
            }
        }
    }
    if let Some((last_offset, detail)) = corrupt {
        decoder.fail_through(last_offset, AcknowledgeType::Reject, detail);
    }
    match unframed {
        Some(detail) => decoder.fail_through(i64::MAX, AcknowledgeType::Release, detail),
        None => decoder.decide_through(i64::MAX, Some(AcknowledgeType::Release)),
    }
    decoder.decoded
}

struct Decoder<'a> {
    partition: &'a TopicPartition,
    /// Acquired offsets that are not sorted yet.
    left: VecDeque<AcquiredRecords>,
    decoded: Decoded,
}

impl Decoder<'_> {
    fn read(
        &self,
        batch: &Batch,
        check_crcs: bool,
        records: &mut VecDeque<ConsumerRecord>,
    ) -> Result<(), String> {
        if check_crcs {
            batch.check_crc().map_err(|error| error.to_string())?;
        }
        let Some(next) = self.left.front() else { return Ok(()) };
        if next.first_offset > batch.last_offset() || batch.is_control() {
            return Ok(());
        }
        let reader = batch.reader().map_err(|error| error.to_string())?;
        let last_acquired = self.left.iter().map(|range| range.last_offset).max();
        for record in reader.starting_at(next.first_offset) {
            let record = record.map_err(|error| error.to_string())?;
            if Some(record.offset) > last_acquired {
                break;
            }
            records.push_back(consumer_record(self.partition, batch, record));
        }
        Ok(())
    }

    /// Keeps the record if it is acquired.
    fn deliver(&mut self, record: ConsumerRecord) {
        self.decide_through(record.offset.saturating_sub(1), None);
        if let Some(next) = self.left.front().filter(|next| next.first_offset == record.offset) {
            let delivery_count = next.delivery_count;
            self.pass(record.offset);
            self.decoded.records.push(ShareRecord { record, delivery_count });
        }
    }

    /// Decides on the acquired offsets up to `last`.
    fn decide_through(&mut self, last: i64, kind: Option<AcknowledgeType>) {
        while let Some(next) = self.left.front().filter(|next| next.first_offset <= last) {
            let (first_offset, last_offset) = (next.first_offset, next.last_offset.min(last));
            Decision { first_offset, last_offset, kind }.append_to(&mut self.decoded.decisions);
            self.pass(last_offset);
        }
    }

    /// Decides on the acquired offsets up to `last`, and reports them as unreadable if there are any.
    fn fail_through(&mut self, last: i64, kind: AcknowledgeType, detail: String) {
        if let Some(next) = self.left.front().filter(|next| next.first_offset <= last) {
            let (partition, offset) = (self.partition.clone(), next.first_offset);
            self.decoded.unreadable.get_or_insert(Error::Unreadable { partition, offset, detail });
        }
        self.decide_through(last, Some(kind));
    }

    /// Takes the offsets up to `last` out of those that are left, also where ranges overlap.
    fn pass(&mut self, last: i64) {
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
    use crate::fetched::samples::{batch, marker};

    /// Records as `offset/deliveries`, decisions, and the offset of the error.
    fn decoded(parts: &[Vec<u8>], acquired: &[(i64, i64, i16)]) -> String {
        let ranges = acquired.iter().map(|&(first_offset, last_offset, delivery_count)| {
            AcquiredRecords { first_offset, last_offset, delivery_count, ..Default::default() }
        });
        let partition = TopicPartition::new("t", 0);
        let decoded = decode(&partition, parts.concat().into(), ranges.collect(), true);
        let records = decoded.records.iter();
        let mut words: Vec<String> =
            records.map(|record| format!("{}/{}", record.offset, record.delivery_count)).collect();
        words.extend(decoded.decisions.iter().map(|decision| {
            let kind = decision.kind.map_or("Gap".to_owned(), |kind| format!("{kind:?}"));
            format!("{kind}:{}-{}", decision.first_offset, decision.last_offset)
        }));
        if let Some(Error::Unreadable { offset, .. }) = decoded.unreadable {
            words.push(format!("unreadable:{offset}"));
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
        // The last byte of the distance to the last offset, which the batch then overstates.
        let parts = [batch(0, 1, -1), flipped(batch(1, 2, -1), 26), batch(3, 1, -1)];
        assert_eq!(decoded(&parts, &[(0, 3, 1)]), "0/1 3/1 Reject:1-2 unreadable:1");
        assert_eq!(decoded(&parts, &[(0, 0, 1), (3, 3, 1)]), "0/1 3/1");
        assert_eq!(decoded(&parts[..2], &[(0, 2, 1)]), "0/1 Reject:1-2 unreadable:1");
    }

    #[test]
    fn offsets_beyond_the_batches_are_released() {
        let cut = batch(1, 2, -1)[..30].to_vec();
        assert_eq!(decoded(&[batch(0, 1, -1), cut], &[(0, 2, 1)]), "0/1 Release:1-2");
        let unknown_format = flipped(batch(0, 2, -1), 16);
        assert_eq!(decoded(&[unknown_format], &[(0, 1, 1)]), "Release:0-1 unreadable:0");
    }
}
