//! Merges the records of several partitions by timestamp. Performs no I/O.
//!
//! Producers choose a partition by the bytes of a key, which include its schema ID. A new key schema
//! therefore moves keys to other partitions, and only timestamps tell which record is the last one.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, VecDeque};

use ottla_client::ConsumerRecord;

/// Records that wait until no other partition can have an earlier one.
#[derive(Default)]
pub(super) struct HeldRecords {
    /// The records of each partition, in offset order. No queue is empty.
    queues: BTreeMap<i32, VecDeque<ConsumerRecord>>,
}

impl HeldRecords {
    pub fn extend(&mut self, records: Vec<ConsumerRecord>) {
        for record in records {
            self.queues.entry(record.partition).or_default().push_back(record);
        }
    }

    pub fn holds(&self, partition: i32) -> bool {
        self.queues.contains_key(&partition)
    }

    pub fn count(&self) -> usize {
        self.queues.values().map(VecDeque::len).sum()
    }

    pub fn discard(&mut self, partition: i32) {
        self.queues.remove(&partition);
    }

    /// Removes the earliest records, until one of the `lagging` partitions, which have records that
    /// were not fetched yet, has none left to compare with.
    pub fn release(&mut self, lagging: &BTreeSet<i32>) -> Vec<ConsumerRecord> {
        let mut released = Vec::new();
        if !lagging.iter().all(|partition| self.holds(*partition)) {
            return released;
        }
        // Within a millisecond, the key with the lower schema ID is the earlier one.
        let rank =
            |first: &ConsumerRecord| Reverse((first.timestamp, first.key.clone(), first.partition));
        let mut heads: BinaryHeap<_> = self.queues.values().map(|queue| rank(&queue[0])).collect();
        while let Some(Reverse((_, _, partition))) = heads.pop() {
            let queue = self.queues.get_mut(&partition).expect("each head has a queue");
            released.extend(queue.pop_front());
            if let Some(next) = queue.front() {
                heads.push(rank(next));
                continue;
            }
            self.discard(partition);
            if lagging.contains(&partition) {
                break;
            }
        }
        released
    }
}
