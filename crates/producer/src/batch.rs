//! Record batches for a single partition. Performs no I/O.

use std::sync::Arc;

use bytes::Bytes;
use ottla_client_core::TopicPartition;
use ottla_wire::records::{
    Batch as BatchBytes, BatchBuilder, BatchError, BatchHeader, BatchOptions, BatchView,
    BuildError, Compression, HEADER_BYTES, HeaderView,
};
use tokio::sync::OwnedSemaphorePermit;

use super::delivery::{BatchCompletion, BatchResult, BatchedRecord};
use super::sequences::ProducerIdentity;

/// Maximum initial capacity of a batch. Few batches grow larger, and some stay small.
const CAPACITY_MAX: usize = 64 * 1024;

/// Milliseconds since the producer was started.
pub(super) type Millis = u64;

/// A record's content, borrowed.
#[derive(Clone, Copy, Debug)]
pub(super) struct RecordContent<'a> {
    pub(super) timestamp: i64,
    pub(super) key: Option<&'a [u8]>,
    pub(super) value: Option<&'a [u8]>,
    pub(super) headers: &'a [HeaderView<'a>],
}

/// A batch's position in sealing order. The parts of a split batch sort where the original did.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct BatchOrder(Vec<u64>);

impl BatchOrder {
    pub(super) fn new(sealed: u64) -> Self {
        Self(vec![sealed])
    }

    fn part(&self, index: u64) -> Self {
        Self(self.0.iter().copied().chain([index]).collect())
    }
}

/// A batch that still accepts records.
#[derive(Debug)]
pub(super) struct OpenBatch {
    builder: BatchBuilder,
    completion: Arc<BatchCompletion>,
    pub(super) created_at: Millis,
    memory: Option<OwnedSemaphorePermit>,
}

/// An encoded batch, ready to be sent or resent.
#[derive(Debug)]
pub(super) struct SealedBatch {
    /// The position among all of the producer's batches.
    pub(super) order: BatchOrder,
    pub(super) partition: TopicPartition,
    pub(super) bytes: Bytes,
    pub(super) count: i32,
    /// Sequence of the first record, as in `bytes`.
    pub(super) base_sequence: Option<i32>,
    pub(super) created_at: Millis,
    /// Number of times the batch has been sent.
    pub(super) attempts: u32,
    /// Number of backoffs so far, which determines the length of the next one.
    pub(super) backoffs: u32,
    pub(super) not_before: Millis,
    /// True after an attempt that may have written the batch without an acknowledgement.
    pub(super) may_be_written: bool,
    pub(super) completion: Arc<BatchCompletion>,
    pub(super) uncompressed: usize,
    /// The batch's share of `buffer.memory`, released on drop.
    memory: Option<OwnedSemaphorePermit>,
}

impl OpenBatch {
    /// Creates an empty batch, preallocating up to `capacity` bytes.
    pub(super) fn new(
        partition: TopicPartition,
        compression: Compression,
        is_transactional: bool,
        created_at: Millis,
        memory: Option<OwnedSemaphorePermit>,
        capacity: usize,
    ) -> Self {
        let options = BatchOptions { compression, is_transactional, ..BatchOptions::default() };
        let builder = BatchBuilder::with_capacity(options, capacity.min(CAPACITY_MAX));
        Self { builder, completion: BatchCompletion::new(partition), created_at, memory }
    }

    /// Returns whether the record fits. Any record fits in an empty batch.
    #[inline]
    pub(super) fn has_room(
        &self,
        content: &RecordContent<'_>,
        ratio: f32,
        batch_size: usize,
    ) -> bool {
        let next = self.builder.next_record_bytes(
            content.timestamp,
            content.key,
            content.value,
            content.headers,
        );
        self.builder.is_empty() || self.builder.estimated_bytes(ratio) + next <= batch_size
    }

    /// Adds a record.
    #[inline]
    pub(super) fn append(
        &mut self,
        content: &RecordContent<'_>,
    ) -> Result<BatchedRecord, BuildError> {
        let index = self.builder.count().unsigned_abs();
        self.builder.append(content.timestamp, content.key, content.value, content.headers)?;
        Ok(BatchedRecord {
            index,
            timestamp: content.timestamp,
            key_size: length(content.key),
            value_size: length(content.value),
        })
    }

    pub(super) fn is_full(&self, ratio: f32, batch_size: usize) -> bool {
        self.builder.estimated_bytes(ratio) >= batch_size
    }

    pub(super) fn count(&self) -> i32 {
        self.builder.count()
    }

    pub(super) fn completion(&self) -> &Arc<BatchCompletion> {
        &self.completion
    }

    /// Returns the uncompressed size, which serves as the upper bound of the size on the wire.
    pub(super) fn size(&self) -> usize {
        self.builder.uncompressed_bytes()
    }

    /// Assigns sequence numbers and compresses the batch.
    pub(super) fn seal(
        mut self,
        order: BatchOrder,
        numbers: Option<(ProducerIdentity, i32)>,
    ) -> Result<SealedBatch, (Arc<BatchCompletion>, BuildError)> {
        if let Some((identity, first)) = numbers {
            self.builder.set_producer(identity.producer_id, identity.epoch, first);
        }
        let count = self.builder.count();
        let uncompressed = self.builder.uncompressed_bytes();
        let built = self.builder.build();
        let bytes = built.map_err(|error| (Arc::clone(&self.completion), error))?.freeze();
        Ok(SealedBatch {
            order,
            partition: self.completion.partition.clone(),
            bytes,
            count,
            base_sequence: numbers.map(|(_, first)| first),
            created_at: self.created_at,
            attempts: 0,
            backoffs: 0,
            not_before: 0,
            may_be_written: false,
            completion: self.completion,
            uncompressed,
            memory: self.memory,
        })
    }
}

impl SealedBatch {
    /// Assigns new sequence numbers after a producer epoch bump.
    pub(super) fn renumber(&mut self, identity: ProducerIdentity, first: i32) {
        let Ok(header) = BatchHeader::read(&self.bytes) else { return };
        let mut header = BatchHeader {
            producer_id: identity.producer_id,
            producer_epoch: identity.epoch,
            base_sequence: first,
            ..header
        };
        let mut bytes = self.bytes.to_vec();
        bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
        if let Ok(view) = BatchView::first(&bytes) {
            header.crc = view.compute_crc();
        }
        bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
        self.bytes = bytes.into();
        self.base_sequence = Some(first);
    }

    /// Splits a batch that is too large for the broker. Each part is limited to `batch_size` and to
    /// half the original size, but holds at least one record. The parts have consecutive sequence
    /// numbers, and the original outcome links to their outcomes.
    pub(super) fn split(
        self,
        compression: Compression,
        batch_size: usize,
    ) -> Result<Vec<SealedBatch>, SplitError> {
        let whole = BatchBytes::first(&self.bytes)?;
        let identity =
            ProducerIdentity { producer_id: whole.producer_id, epoch: whole.producer_epoch };
        let records = whole.records(self.uncompressed)?;
        let part_size = batch_size.min(self.uncompressed / 2);
        let mut parts: Vec<OpenBatch> = Vec::new();
        for record in records.views() {
            let record = record?;
            let headers: Vec<HeaderView<'_>> = record.headers().collect();
            let content = RecordContent {
                timestamp: record.timestamp,
                key: record.key,
                value: record.value,
                headers: &headers,
            };
            let fits = parts.last().is_some_and(|last| last.has_room(&content, 1.0, part_size));
            if !fits {
                let is_transactional = whole.is_transactional();
                parts.push(OpenBatch::new(
                    self.partition.clone(),
                    compression,
                    is_transactional,
                    self.created_at,
                    None,
                    part_size,
                ));
            }
            if let Some(last) = parts.last_mut() {
                last.append(&content)?;
            }
        }
        let mut first = 0;
        let mut sealed = Vec::with_capacity(parts.len());
        let mut completions = Vec::with_capacity(parts.len());
        for (index, part) in (0..).zip(parts) {
            completions.push((first, Arc::clone(part.completion())));
            let offset = i32::try_from(first).unwrap_or(i32::MAX);
            first += part.count().unsigned_abs();
            let numbers = self
                .base_sequence
                .map(|base| (identity, ottla_wire::records::increment_sequence(base, offset)));
            let part = part.seal(self.order.part(index), numbers);
            sealed.push(part.map_err(|(_, error)| error)?);
        }
        // The last part completes last, so it holds the memory of the whole batch.
        if let Some(last) = sealed.last_mut() {
            last.memory = self.memory;
        }
        self.completion.complete(BatchResult::Split(completions));
        Ok(sealed)
    }
}

/// An error from splitting a batch.
#[derive(Debug, thiserror::Error)]
pub(super) enum SplitError {
    #[error(transparent)]
    Batch(#[from] BatchError),
    #[error(transparent)]
    Build(#[from] BuildError),
}

#[inline]
fn length(bytes: Option<&[u8]>) -> i32 {
    bytes.map_or(-1, |bytes| i32::try_from(bytes.len()).unwrap_or(i32::MAX))
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_wire::records::CompressionType;

    fn batch(
        values: usize,
        numbers: Option<(ProducerIdentity, i32)>,
        kind: CompressionType,
    ) -> SealedBatch {
        let partition = TopicPartition::new("t", 0);
        let mut open = OpenBatch::new(partition, Compression::new(kind), true, 5, None, 1024);
        for index in 0..values {
            let value = [index as u8; 100];
            let content =
                RecordContent { timestamp: 9, key: None, value: Some(&value), headers: &[] };
            open.append(&content).expect("within the size limit");
        }
        open.seal(BatchOrder::new(3), numbers).expect("within the size limit")
    }

    #[test]
    fn split_batches_keep_records_order_and_sequences() {
        let identity = ProducerIdentity { producer_id: 4, epoch: 1 };
        for kind in CompressionType::ALL {
            let whole = batch(7, Some((identity, 10)), kind);
            let parts = whole.split(Compression::new(kind), 400).expect("a batch");
            let numbers: Vec<_> =
                parts.iter().map(|part| (part.count, part.base_sequence)).collect();
            assert!(
                parts.is_sorted_by_key(|part| &part.order) && parts[2].order < BatchOrder::new(4)
            );
            let expected = [(3, Some(10)), (3, Some(13)), (1, Some(16))];
            assert_eq!(numbers, expected, "{kind:?}");
            let mut values = Vec::new();
            for part in &parts {
                let bytes = BatchBytes::first(&part.bytes).expect("a batch");
                bytes.check_crc().expect("intact");
                assert!(bytes.is_transactional());
                let records = bytes.records(1 << 20).expect("readable");
                values.extend(records.views().map(|r| r.expect("readable").value.map(|v| v[0])));
            }
            assert_eq!(values, (0..7).map(Some).collect::<Vec<_>>());
        }
    }

    #[test]
    fn renumbered_batches_have_a_valid_checksum() {
        let mut whole = batch(
            2,
            Some((ProducerIdentity { producer_id: 4, epoch: 1 }, 10)),
            CompressionType::None,
        );
        whole.renumber(ProducerIdentity { producer_id: 4, epoch: 2 }, 0);
        let bytes = BatchBytes::first(&whole.bytes).expect("a batch");
        bytes.check_crc().expect("intact");
        assert_eq!((bytes.producer_epoch, bytes.base_sequence, bytes.count), (2, 0, 2));
    }
}
