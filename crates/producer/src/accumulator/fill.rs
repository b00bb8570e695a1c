//! Appends many records of one topic to its open batches. Performs no I/O.
//!
//! The batches are looked up once, and each gets one delivery. Any record that needs a new batch, a
//! new sticky partition or an error is left to [`Accumulator::add`].

use std::sync::Arc;

use ottla_client_core::TopicPartition;
use ottla_wire::murmur2::partition_for_key;

use super::{Accumulator, AppendResult};
use crate::batch::{OpenBatch, RecordContent};
use crate::delivery::{BatchedRecord, PendingDelivery};

/// With more partitions, finding their batches can take longer than appending the records.
const PARTITIONS_MAX: i32 = 256;

/// A partition's last batch, and what has been appended to it.
struct Target<'a> {
    batch: &'a mut OpenBatch,
    /// The index of the first appended record.
    first: u32,
    last: Option<BatchedRecord>,
    /// The bytes that count toward the sticky partition.
    unkeyed_bytes: usize,
}

impl Accumulator {
    /// Appends records, each with its explicit partition if it has one, until one does not fit in an
    /// open batch. Returns the number of appended records, and a result for each changed batch.
    pub(crate) fn fill<'r>(
        &mut self,
        topic: &Arc<str>,
        partition_count: i32,
        records: impl Iterator<Item = (Option<i32>, RecordContent<'r>)>,
    ) -> (usize, Vec<AppendResult>) {
        if !(1..=PARTITIONS_MAX).contains(&partition_count) {
            return (0, Vec::new());
        }
        let ratio = self.effective_ratio(topic);
        let batch_size = self.config.batch_size;
        let sticky = self.partitioner.sticky_partition(topic);
        let mut targets: Vec<_> = (0..partition_count).map(|_| None).collect();
        let bound = |partition| TopicPartition::new(Arc::clone(topic), partition);
        for (key, queue) in self.queues.range_mut(bound(0)..bound(partition_count)) {
            targets[key.partition.unsigned_abs() as usize] = queue.open.back_mut().map(|batch| {
                Target { first: batch.count().unsigned_abs(), batch, last: None, unkeyed_bytes: 0 }
            });
        }

        let mut count = 0;
        for (partition, content) in records {
            let key = content.key.filter(|_| self.config.partitioning.uses_key(content.key));
            let partition = match (partition, key) {
                (None, Some(key)) => Some(partition_for_key(key, partition_count)),
                _ => partition.or(sticky),
            };
            let index = partition.and_then(|partition| usize::try_from(partition).ok());
            let Some(Some(target)) = index.and_then(|index| targets.get_mut(index)) else { break };
            if !target.batch.has_room(&content, ratio, batch_size) {
                break;
            }
            let bytes_before = target.batch.size();
            let Ok(record) = target.batch.append(&content) else { break };
            target.last = Some(record);
            if key.is_none() {
                target.unkeyed_bytes += target.batch.size() - bytes_before;
            }
            count += 1;
        }

        let mut results = Vec::new();
        for Target { batch, first, last, unkeyed_bytes: bytes } in targets.into_iter().flatten() {
            let Some(record) = last else { continue };
            let completion = Arc::clone(batch.completion());
            let batch_complete = batch.is_full(ratio, batch_size);
            if bytes > 0 {
                self.partitioner.produced(
                    topic,
                    completion.partition.partition,
                    bytes,
                    batch_complete,
                );
            }
            let delivery = PendingDelivery { completion, first, record };
            results.push(AppendResult { delivery, wake: batch_complete, bytes, batch_complete });
        }
        (count, results)
    }
}
