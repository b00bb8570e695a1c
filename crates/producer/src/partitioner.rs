//! Chooses partitions for records that do not specify one. Performs no I/O.
//!
//! A record with a key is partitioned by the key's murmur2 hash, as in the Java client. Records
//! without a key stick to one partition for about `batch.size` bytes (KIP-794). The next partition
//! is then chosen at random, favoring short queues.

use std::collections::HashMap;
use std::sync::Arc;

use foldhash::fast::RandomState;
use ottla_wire::murmur2::partition_for_key;

use super::config::Partitioning;
use super::record::RecordRef;

/// The inputs for choosing a partition.
pub(super) struct PartitionerInput<'a> {
    pub(super) topic: &'a Arc<str>,
    pub(super) key: Option<&'a [u8]>,
    pub(super) partition_count: i32,
    /// Returns the candidate partitions for records without a key.
    pub(super) available: &'a dyn Fn() -> Vec<i32>,
}

#[derive(Debug)]
pub(super) struct Partitioner {
    partitioning: Partitioning,
    batch_size: usize,
    /// Looked up for every record.
    topics: HashMap<Arc<str>, StickyState, RandomState>,
}

#[derive(Debug, Default)]
struct StickyState {
    partition: Option<i32>,
    bytes: usize,
    turn: u32,
}

impl Partitioning {
    /// Returns whether the record's key determines its partition.
    pub(super) fn uses_key(self, key: Option<&[u8]>) -> bool {
        key.is_some() && matches!(self, Self::BuiltIn { ignore_keys: false, .. })
    }

    /// Returns whether a record that would start a new batch may switch partitions, now that the
    /// previous batch is complete.
    pub(super) fn may_switch_partition(self, record: &RecordRef<'_>) -> bool {
        let is_sticky = matches!(self, Self::BuiltIn { .. }) && !self.uses_key(record.key);
        is_sticky && record.partition.is_none()
    }
}

impl Partitioner {
    pub(super) fn new(partitioning: Partitioning, batch_size: usize) -> Self {
        Self { partitioning, batch_size: batch_size.max(1), topics: HashMap::default() }
    }

    /// Chooses the partition for a record. `queued` counts a partition's waiting batches, and
    /// `random` returns random numbers.
    pub(super) fn choose(
        &mut self,
        input: &PartitionerInput<'_>,
        queued: impl Fn(i32) -> usize,
        random: impl Fn() -> u64,
    ) -> i32 {
        let count = input.partition_count.max(1);
        if let Some(key) = input.key.filter(|_| self.partitioning.uses_key(input.key)) {
            return partition_for_key(key, count);
        }
        if !self.topics.contains_key(input.topic) {
            self.topics.insert(Arc::clone(input.topic), StickyState::default());
        }
        let Some(sticky) = self.topics.get_mut(input.topic) else { return 0 };
        match self.partitioning {
            Partitioning::RoundRobin => {
                let turn = sticky.turn;
                sticky.turn = turn.wrapping_add(1);
                match &*(input.available)() {
                    [] => (turn % count.unsigned_abs()) as i32,
                    available => available[turn as usize % available.len()],
                }
            }
            Partitioning::BuiltIn { adaptive, .. } => {
                match sticky.partition.filter(|known| *known < count) {
                    Some(partition) => partition,
                    None => {
                        let next = pick_partition(input, adaptive, queued, random());
                        sticky.partition = Some(next);
                        sticky.bytes = 0;
                        next
                    }
                }
            }
        }
    }

    /// Returns the partition that records without a key currently stick to, if there is one.
    pub(super) fn sticky_partition(&self, topic: &str) -> Option<i32> {
        self.topics.get(topic)?.partition
    }

    /// Counts `bytes` toward the sticky partition. The partition may change once `batch_complete`
    /// is true.
    pub(super) fn produced(
        &mut self,
        topic: &Arc<str>,
        partition: i32,
        bytes: usize,
        batch_complete: bool,
    ) {
        let Some(sticky) = self.topics.get_mut(topic) else { return };
        if sticky.partition != Some(partition) {
            return;
        }
        sticky.bytes += bytes;
        // Switching partitions in the middle of a batch would leave a small batch, so allow some
        // slack to fill it.
        let enough = sticky.bytes >= self.batch_size && batch_complete;
        if enough || sticky.bytes >= self.batch_size.saturating_mul(2) {
            sticky.partition = None;
        }
    }
}

fn pick_partition(
    input: &PartitionerInput<'_>,
    adaptive: bool,
    queued: impl Fn(i32) -> usize,
    random: u64,
) -> i32 {
    let available = (input.available)();
    if available.is_empty() {
        return (random % u64::from(input.partition_count.max(1).unsigned_abs())) as i32;
    }
    if !adaptive {
        return available[(random % available.len() as u64) as usize];
    }
    let lengths: Vec<u64> = available.iter().map(|partition| queued(*partition) as u64).collect();
    let longest = lengths.iter().copied().max().unwrap_or(0);
    // Shorter queues get larger weights. The longest queue has weight 1.
    let total: u64 = lengths.iter().map(|length| longest + 1 - length).sum();
    let mut position = random % total.max(1);
    for (partition, length) in available.iter().zip(&lengths) {
        let weight = longest + 1 - length;
        if position < weight {
            return *partition;
        }
        position -= weight;
    }
    available[0]
}

#[cfg(test)]
mod tests {
    use super::*;

    fn built_in(batch_size: usize) -> Partitioner {
        let partitioning = Partitioning::BuiltIn { ignore_keys: false, adaptive: true };
        Partitioner::new(partitioning, batch_size)
    }

    #[test]
    fn keys_map_to_the_partitions_of_kafka_clients() {
        let topic: Arc<str> = "t".into();
        let mut partitioner = built_in(100);
        // Values from kafka-clients 4.3.1: toPositive(murmur2(key)) % 10.
        for (key, expected) in [("21", 0), ("foobar", 6)] {
            let input = PartitionerInput {
                topic: &topic,
                key: Some(key.as_bytes()),
                partition_count: 10,
                available: &|| vec![1],
            };
            assert_eq!(partitioner.choose(&input, |_| 0, || 0), expected, "{key}");
        }
    }

    #[test]
    fn records_without_keys_stay_on_a_partition_until_a_batch_is_full() {
        let topic: Arc<str> = "t".into();
        let mut partitioner = built_in(100);
        let input = PartitionerInput {
            topic: &topic,
            key: None,
            partition_count: 3,
            available: &|| vec![0, 1, 2],
        };
        // bytes, batch complete, chance, chosen before
        let cases = [
            (60, false, 1, 1),
            (60, false, 2, 1), // 120 bytes, but the batch is still open
            (10, true, 2, 1),  // complete: move on
            (200, false, 2, 2),
            (1, false, 0, 0), // twice the size: moved on without waiting
        ];
        for (index, (bytes, complete, random, expected)) in cases.into_iter().enumerate() {
            let chosen = partitioner.choose(&input, |_| 0, || random);
            assert_eq!(chosen, expected, "step {index}");
            partitioner.produced(&topic, chosen, bytes, complete);
        }
    }

    #[test]
    fn long_queues_are_chosen_rarely_and_unavailable_partitions_never() {
        let topic: Arc<str> = "t".into();
        let input = PartitionerInput {
            topic: &topic,
            key: None,
            partition_count: 4,
            available: &|| vec![0, 1, 3],
        };
        let mut drawn = [0; 4];
        for random in 0..70 {
            // Queues of 0, 3 and 2 batches get weights 4, 1 and 2 out of 7.
            let queued = |partition: i32| [0, 3, 9, 2][partition as usize];
            drawn[pick_partition(&input, true, queued, random) as usize] += 1;
        }
        assert_eq!(drawn, [40, 10, 0, 20]);
    }
}
