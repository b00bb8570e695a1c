//! Pure. Compares the tables that a `read_committed` consumer would build from two compacted logs.
//!
//! However each log was compacted, the same keys must have a value, at the same offsets. The records at
//! equal offsets are compared elsewhere. To bound the memory, a log with many keys is checked for a
//! sample of them, chosen by hash.

use std::collections::BTreeMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use ottla_mirror::protocol::Finding;
use ottla_wire::records::{BatchHeader, ControlType, RecordView};

use super::comparison::{Side, Tally};

/// The number of keys for each log above which the sample is halved.
pub(super) const KEYS_MAX: usize = if cfg!(test) { 100 } else { 250_000 };

/// The last record of each key in both logs.
#[derive(Default)]
pub(super) struct LastValues {
    tables: [Table; 2],
    /// A key is in the sample if its hash starts with this many zero bits.
    sample_bits: u32,
}

#[derive(Default)]
struct Table {
    /// By the key's hash.
    committed: BTreeMap<u64, Version>,
    /// The records of open transactions, by producer ID and the key's hash.
    pending: BTreeMap<(i64, u64), Version>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Version {
    offset: i64,
    is_tombstone: bool,
}

impl LastValues {
    /// Returns true if every key is compared.
    pub fn is_exhaustive(&self) -> bool {
        self.sample_bits == 0
    }

    /// Applies a log's next record.
    pub fn add(&mut self, side: Side, batch: &BatchHeader, record: &RecordView<'_>) {
        let table = &mut self.tables[side as usize];
        if batch.is_control() {
            if let Ok(Some(marker @ (ControlType::Commit | ControlType::Abort))) =
                ControlType::from_key(record.key)
            {
                table.end_transaction(batch.producer_id, marker);
            }
            return;
        }
        let Some(key) = record.key else { return };
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(key);
        if hash.leading_zeros() < self.sample_bits {
            return;
        }
        let version = Version { offset: record.offset, is_tombstone: record.value.is_none() };
        if batch.is_transactional() {
            table.pending.insert((batch.producer_id, hash), version);
        } else {
            table.committed.insert(hash, version);
        }
        if table.committed.len() + table.pending.len() > KEYS_MAX {
            self.halve_sample();
        }
    }

    /// Compares the tables, after both logs of the partition `name` have been read to the same end.
    pub fn findings(&self, name: &str) -> Vec<Finding> {
        let [source, destination] = &self.tables;
        let additional =
            destination.committed.keys().filter(|hash| !source.committed.contains_key(hash));
        let mut unequal = Tally::default();
        for hash in source.committed.keys().chain(additional) {
            let expected = source.value_offset(*hash);
            let found = destination.value_offset(*hash);
            if let Some(offset) = expected.max(found).filter(|_| expected != found) {
                unequal.add(offset);
            }
        }
        let sampled = (self.sample_bits > 0).then(|| {
            Finding::note(format!(
                "{name} has too many keys, so the last value was compared for one key in {}.",
                2_u64.saturating_pow(self.sample_bits)
            ))
        });
        sampled
            .into_iter()
            .chain(unequal.finding(name, "key(s) whose last value differs"))
            .collect()
    }

    fn halve_sample(&mut self) {
        self.sample_bits += 1;
        for table in &mut self.tables {
            table.committed.retain(|hash, _| hash.leading_zeros() >= self.sample_bits);
            table.pending.retain(|(_, hash), _| hash.leading_zeros() >= self.sample_bits);
        }
    }
}

impl Table {
    fn end_transaction(&mut self, producer_id: i64, marker: ControlType) {
        let own = (producer_id, 0)..=(producer_id, u64::MAX);
        for ((_, hash), version) in self.pending.extract_if(own, |_, _| true) {
            if marker == ControlType::Commit {
                // Records take effect in the order of their offsets, not of their commits.
                let last = self.committed.entry(hash).or_insert(version);
                *last = version.max(*last);
            }
        }
    }

    fn value_offset(&self, hash: u64) -> Option<i64> {
        self.committed.get(&hash).filter(|last| !last.is_tombstone).map(|last| last.offset)
    }
}
