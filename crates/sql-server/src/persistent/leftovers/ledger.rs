//! Decides which records make a table's topic agree with its new query. Performs no I/O.
//!
//! The query can write a key between the moment when the key looks left over and the moment when its
//! tombstone is appended. Each correction therefore has a header that names the query's record that
//! it stands for, or none. A correction that follows a newer record of the query is outdated, and is
//! itself corrected with a copy of that record. The topic alone determines the next corrections, so
//! any number of servers can make them, and a crash loses nothing.

use std::collections::BTreeMap;

use bytes::Bytes;
use ottla_client::{ConsumerRecord, ProducerRecord};

/// Its value is the query's application ID, a space, and the offset of the copied record or -1.
const HEADER: &str = "ottla.leftover";
/// The version of a key that the query has not written.
const UNWRITTEN: i64 = -1;

/// The keys that had a row before the query started.
pub(super) struct Ledger {
    application_id: String,
    keys: BTreeMap<(Bytes, i32), KeyState>,
}

struct KeyState {
    /// The offset at which the query last wrote the key.
    version: i64,
    /// The offset of the last record that has the content of that version.
    content_at: i64,
    /// Whether the key's last record has that content.
    is_current: bool,
}

/// A record that must be appended.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Correction {
    pub key: Bytes,
    pub partition: i32,
    /// The offset of the record to copy, or `None` for a tombstone.
    pub copy_of: Option<i64>,
    version: i64,
}

impl Ledger {
    pub fn new(application_id: &str) -> Self {
        Self { application_id: application_id.to_owned(), keys: BTreeMap::new() }
    }

    /// Adds a record that precedes the query. All such records must be added first.
    pub fn add_earlier(&mut self, record: &ConsumerRecord) {
        // A slice would keep the whole fetch buffer alive.
        let Some(key) = record.key.as_deref().map(Bytes::copy_from_slice) else { return };
        if record.value.is_some() {
            let state = KeyState { version: UNWRITTEN, content_at: UNWRITTEN, is_current: false };
            self.keys.insert((key, record.partition), state);
        } else {
            self.keys.remove(&(key, record.partition));
        }
    }

    /// Adds a record of the query, or a correction.
    pub fn add_later(&mut self, record: &ConsumerRecord) {
        let Some(key) = &record.key else { return };
        let version = self.corrected_version(record).unwrap_or(record.offset);
        let copies = self.keys.range_mut((key.clone(), 0)..=(key.clone(), i32::MAX));
        for ((_, partition), state) in copies {
            if *partition != record.partition {
                // The key has moved, and a tombstone in its old partition could delete the new row.
                state.is_current |= version != UNWRITTEN && state.version == UNWRITTEN;
            } else if version >= state.version {
                *state = KeyState { version, content_at: record.offset, is_current: true };
            } else {
                state.is_current = false;
            }
        }
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    pub fn corrections(&self) -> impl Iterator<Item = Correction> {
        let outdated = self.keys.iter().filter(|(_, state)| !state.is_current);
        outdated.map(|((key, partition), state)| Correction {
            key: key.clone(),
            partition: *partition,
            copy_of: (state.version != UNWRITTEN).then_some(state.content_at),
            version: state.version,
        })
    }

    /// Returns the record for a correction. `copied` is the record at [`Correction::copy_of`].
    pub fn record(
        &self,
        topic: &str,
        correction: Correction,
        copied: Option<ConsumerRecord>,
    ) -> ProducerRecord {
        let mut record = ProducerRecord::new(topic, Bytes::new())
            .with_key(correction.key)
            .with_partition(correction.partition);
        record.value = None;
        if let Some(copied) = copied {
            record.value = copied.value;
            record.timestamp = Some(copied.timestamp);
            record.headers = copied.headers;
            record.headers.retain(|header| header.key != HEADER);
        }
        record.with_header(HEADER, format!("{} {}", self.application_id, correction.version))
    }

    /// Queries pass headers on, so the header must also name this query.
    fn corrected_version(&self, record: &ConsumerRecord) -> Option<i64> {
        let header = record.headers.iter().rfind(|header| header.key == HEADER)?;
        let (id, version) = std::str::from_utf8(header.value.as_deref()?).ok()?.rsplit_once(' ')?;
        version.parse().ok().filter(|_| id == self.application_id)
    }
}

#[cfg(test)]
mod tests {
    use ottla_client::TimestampType;

    use super::*;

    fn appended(record: ProducerRecord, offset: i64) -> ConsumerRecord {
        ConsumerRecord {
            topic: record.topic.into(),
            partition: record.partition.unwrap_or(0),
            offset,
            timestamp: 0,
            timestamp_type: TimestampType::CreateTime,
            leader_epoch: None,
            key: record.key,
            value: record.value,
            headers: record.headers,
        }
    }

    fn row(key: &'static str, offset: i64) -> ConsumerRecord {
        appended(ProducerRecord::new("t", "row").with_key(key), offset)
    }

    fn only_correction(ledger: &Ledger) -> Correction {
        let [correction] = Vec::from_iter(ledger.corrections()).try_into().expect("one correction");
        correction
    }

    #[test]
    fn a_tombstone_that_overtakes_the_query_is_corrected() {
        let mut ledger = Ledger::new("query");
        for (offset, key) in (0..).zip(["rewritten", "moved", "slow"]) {
            ledger.add_earlier(&row(key, offset));
        }
        ledger.add_later(&row("rewritten", 3));
        ledger.add_later(&ConsumerRecord { partition: 1, ..row("moved", 0) });
        let deletion = only_correction(&ledger);
        assert_eq!((&deletion.key[..], deletion.copy_of), (&b"slow"[..], None));

        ledger.add_later(&row("slow", 4));
        ledger.add_later(&appended(ledger.record("t", deletion, None), 5));
        let repair = only_correction(&ledger);
        assert_eq!(repair.copy_of, Some(4));
        ledger.add_later(&appended(ledger.record("t", repair, Some(row("slow", 4))), 6));
        assert_eq!(ledger.corrections().count(), 0);
    }
}
