//! A simulated partition log, made of record batches and markers.

use ottla_share_partition::{Key, LogBatch};
use ottla_sim_support::SimRng;

#[derive(Debug, Default)]
pub struct Log {
    pub start: i64,
    pub end: i64,
    batches: Vec<LogBatch>,
    /// Indexed by offset.
    keys: Vec<Option<u64>>,
}

impl Log {
    pub fn append(&mut self, rng: &SimRng) {
        let first_offset = self.end;
        self.end += rng.between(1, 12);
        self.keys.resize_with(self.end as usize, || rng.below(8).checked_sub(1));
        let has_records = !rng.one_in(8);
        self.batches.push(LogBatch { first_offset, last_offset: self.end - 1, has_records });
    }

    /// Removes a batch, as compaction does. The last batch is always kept.
    pub fn compact(&mut self, rng: &SimRng) {
        if self.batches.len() > 1 {
            let index = rng.below(self.batches.len() as u64 - 1) as usize;
            self.batches.remove(index);
        }
    }

    pub fn delete_records(&mut self, rng: &SimRng) {
        self.start = rng.between(self.start, self.end + 1);
        self.batches.retain(|batch| batch.last_offset >= self.start);
    }

    /// Returns up to `count` batches, starting with the batch that contains `offset`.
    pub fn read(&self, offset: i64, count: usize) -> Vec<LogBatch> {
        let found = self.batches.iter().filter(|batch| batch.last_offset >= offset);
        found.take(count).copied().collect()
    }

    /// Returns the key of the record at `offset`, if the record exists and has a key.
    pub fn key(&self, offset: i64) -> Option<u64> {
        self.keys[offset as usize].filter(|_| self.has_record(offset))
    }

    /// Returns the keys of the records in `first..end`.
    pub fn keys(&self, first: i64, end: i64) -> impl Iterator<Item = (i64, Key)> {
        (first..end).filter_map(|offset| Some((offset, Key::Hash(self.key(offset)?))))
    }

    pub fn has_record(&self, offset: i64) -> bool {
        offset >= self.start
            && self.batches.iter().any(|batch| {
                batch.has_records && (batch.first_offset..=batch.last_offset).contains(&offset)
            })
    }
}
