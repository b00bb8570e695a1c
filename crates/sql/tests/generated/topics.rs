//! Topics in memory.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use ottla_sim_support::SimRng;
use ottla_streams_core::task::InputRecord;

use crate::deployment::Message;
use crate::states::Logs;

pub type Partition = (Arc<str>, i32);

/// The records that consumers can read.
#[derive(Default)]
pub struct Topics {
    logs: BTreeMap<Partition, Vec<InputRecord>>,
    /// The offsets that compaction has removed.
    removed: BTreeMap<Partition, BTreeSet<i64>>,
    /// The offsets of transaction markers. Their records are placeholders.
    markers: BTreeSet<(Partition, i64)>,
}

impl Topics {
    /// Appends a record and assigns its offset.
    pub fn append(&mut self, record: InputRecord) {
        let log = self.logs.entry((record.topic.clone(), record.partition)).or_default();
        log.push(InputRecord { offset: log.len() as i64, ..record });
    }

    pub fn append_marker(&mut self, partition: &Partition) {
        let last = self.log(partition).last().expect("a marker follows a record").clone();
        self.markers.insert((partition.clone(), last.offset + 1));
        self.append(last);
    }

    fn is_marker(&self, record: &InputRecord) -> bool {
        self.markers.contains(&((record.topic.clone(), record.partition), record.offset))
    }

    /// Returns all records, as they were before compaction.
    pub fn logs(&self) -> Logs {
        let records = |log: &Vec<InputRecord>| {
            let records = log.iter().filter(|record| !self.is_marker(record));
            records.map(|record| (record.offset, to_message(record))).collect()
        };
        self.logs.iter().map(|(partition, log)| (partition.clone(), records(log))).collect()
    }

    pub fn produce(&mut self, message: &Message) {
        let Message { topic, partition, timestamp, key, value } = message.clone();
        let headers = Vec::new();
        self.append(InputRecord { topic, partition, offset: 0, timestamp, key, value, headers });
    }

    pub fn log(&self, partition: &Partition) -> &[InputRecord] {
        self.logs.get(partition).map_or(&[], Vec::as_slice)
    }

    /// Returns up to `limit` records, advances `position`, and returns the remaining lag.
    pub fn fetch(
        &self,
        partition: &Partition,
        position: &mut usize,
        limit: usize,
    ) -> (Vec<InputRecord>, i64) {
        let unread = &self.log(partition)[*position..];
        let (fetched, rest) = unread.split_at(limit.min(unread.len()));
        *position += fetched.len();
        (
            fetched.iter().filter(|record| !self.is_marker(record)).cloned().collect(),
            rest.len() as i64,
        )
    }

    pub fn end_offsets(&self) -> BTreeMap<Partition, usize> {
        self.logs.iter().map(|(partition, log)| (partition.clone(), log.len())).collect()
    }

    /// Removes all but the last record of each key. Tombstones stay.
    pub fn compact(&mut self, topic: &str) {
        for (partition, log) in self.logs.iter().filter(|((name, _), _)| **name == *topic) {
            let mut seen = BTreeSet::new();
            let records = log.iter().rev().filter(|record| !self.is_marker(record));
            let outdated = records.filter(|record| !seen.insert(&record.key));
            let offsets = outdated.map(|record| record.offset).collect();
            self.removed.insert(partition.clone(), offsets);
        }
    }

    pub fn is_removed(&self, partition: &Partition, offset: i64) -> bool {
        self.removed.get(partition).is_some_and(|offsets| offsets.contains(&offset))
    }

    /// Returns a topic's records, partition by partition.
    pub fn records(&self, topic: &str) -> impl Iterator<Item = Message> {
        let logs = self.logs.iter().filter(move |((name, _), _)| **name == *topic);
        logs.flat_map(|(_, log)| log).filter(|record| !self.is_marker(record)).map(to_message)
    }

    /// Returns a partition's records as if it were compacted up to a random offset.
    pub fn compacted(&self, partition: &Partition, rng: &SimRng) -> Vec<&InputRecord> {
        let log = self.log(partition);
        let end = if rng.one_in(2) { log.len() } else { rng.below(log.len() as u64 + 1) as usize };
        let latest: BTreeMap<_, _> =
            log[..end].iter().map(|record| (&record.key, record)).collect();
        let mut kept: Vec<_> =
            latest.into_values().filter(|record| record.value.is_some()).collect();
        kept.sort_by_key(|record| record.offset);
        kept.extend(&log[end..]);
        kept
    }
}

fn to_message(record: &InputRecord) -> Message {
    let InputRecord { topic, partition, timestamp, key, value, .. } = record.clone();
    Message { topic, partition, timestamp, key, value }
}
