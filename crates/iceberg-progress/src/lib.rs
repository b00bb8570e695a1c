//! Pure. How much of a topic has been written to its Iceberg table.
//!
//! The table writer publishes this progress, and brokers read it to retain the records that the
//! table still needs. This crate knows nothing about the table format.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// How much of a topic has been written to its table.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Progress {
    /// Differs from the topic's ID if the topic was deleted and recreated.
    pub topic_id: String,
    /// The next offset to write, by partition.
    pub next_offsets: BTreeMap<i32, i64>,
    /// The unique ID of the last batch of rows. It lets a writer detect that a commit succeeded
    /// although the response was lost.
    pub batch: String,
    #[serde(default)]
    pub history: History,
    /// The table's name in its catalog, as `NAMESPACE.TABLE`. Only the published copy has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<String>,
}

/// The events leading up to the stored next offsets. Empty if the table was rolled back or written
/// by an older release.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct History {
    /// Time of the first commit for this topic, or 0 if unknown.
    pub since_ms: i64,
    pub partitions: BTreeMap<i32, PartitionHistory>,
}

/// The history of a topic partition.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", default)]
pub struct PartitionHistory {
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_record: Option<LastRecord>,
    /// Records that could not be converted to complete rows.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bad_records: Option<Incidents>,
    /// Points at which the table differs from the partition because the log lost records.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub gaps: Option<Incidents>,
}

/// The last record read from a partition. If the log still has it, the log has not been truncated
/// before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct LastRecord {
    pub offset: i64,
    /// Negative if unknown.
    pub leader_epoch: i32,
    pub timestamp_ms: i64,
    /// The offset after the last record of an earlier leader epoch, or else the first offset that was read.
    pub epoch_start: i64,
}

/// How often a kind of event has occurred, and its most recent occurrence.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub struct Incidents {
    pub count: u64,
    /// A description of the last event. It must not contain record data, because it appears in
    /// metrics and in `ottla status`.
    pub last: String,
    /// Time of the commit that recorded the last event; `None` before that commit.
    pub last_ms: Option<i64>,
}

/// A published copy of the progress is invalid.
#[derive(Debug, thiserror::Error)]
#[error("{location} is not a valid file of an Iceberg table: {source}")]
pub struct ParseError {
    location: String,
    source: serde_json::Error,
}

impl Progress {
    /// Returns the object key under which a writer publishes a copy of the progress. Brokers read
    /// the copy to learn which records retention and compaction must keep, regardless of the
    /// catalog.
    #[must_use]
    pub fn published_key(topic: &str) -> String {
        format!("iceberg/progress/{topic}.json")
    }

    /// Serializes the published copy.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("all keys are strings or numbers")
    }

    /// Reads the published copy at `location`.
    ///
    /// # Errors
    /// Fails if the bytes are invalid.
    pub fn parse(location: &str, bytes: &[u8]) -> Result<Self, ParseError> {
        serde_json::from_slice(bytes)
            .map_err(|source| ParseError { location: location.to_owned(), source })
    }

    /// Returns the last record read from a partition, if known.
    #[must_use]
    pub fn last_record(&self, partition: i32) -> Option<LastRecord> {
        self.history.partitions.get(&partition)?.last_record
    }

    /// Returns true if a partition's next offset was committed without a history. Such a commit
    /// stopped right after the last record, so transaction markers and aborted records may follow.
    #[must_use]
    pub fn may_end_before_markers(&self, partition: i32) -> bool {
        self.history.since_ms == 0
            && self.next_offsets.contains_key(&partition)
            && !self.history.partitions.contains_key(&partition)
    }
}

impl History {
    /// The value of `since_ms` before the first commit.
    pub const NOT_STARTED: i64 = i64::MAX;

    /// Starts the history for a recreated topic, carrying over this history's counts. They move to
    /// partition 0, because the new topic may have fewer partitions.
    pub fn for_new_topic(&self) -> Self {
        let partitions = || self.partitions.values();
        let earlier = PartitionHistory {
            last_record: None,
            bad_records: Incidents::for_previous_topic(
                partitions().filter_map(|one| one.bad_records.as_ref()),
            ),
            gaps: Incidents::for_previous_topic(partitions().filter_map(|one| one.gaps.as_ref())),
        };
        let mut history = Self { since_ms: Self::NOT_STARTED, ..Self::default() };
        if earlier != PartitionHistory::default() {
            history.partitions.insert(0, earlier);
        }
        history
    }

    /// Returns true if the history goes back to the first commit for this topic. In that case, a
    /// partition without an offset was empty or did not exist.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.since_ms != 0 && self.since_ms != Self::NOT_STARTED
    }

    /// Returns a partition's history, and creates it if necessary.
    pub fn partition(&mut self, partition: i32) -> &mut PartitionHistory {
        self.partitions.entry(partition).or_default()
    }

    /// Sets the commit time on the events that do not have a time yet.
    pub fn stamp(&mut self, now_ms: i64) {
        if self.since_ms == Self::NOT_STARTED {
            self.since_ms = now_ms;
        }
        for partition in self.partitions.values_mut() {
            for incidents in partition.bad_records.iter_mut().chain(&mut partition.gaps) {
                incidents.last_ms.get_or_insert(now_ms);
            }
        }
    }
}

impl Incidents {
    /// Adds up the incidents of a deleted topic's partitions.
    fn for_previous_topic<'a>(all: impl Iterator<Item = &'a Self>) -> Option<Self> {
        const PREFIX: &str = "in an earlier topic of this name, ";
        let all: Vec<&Self> = all.collect();
        let newest = all.iter().max_by_key(|incidents| incidents.last_ms)?;
        Some(Self {
            count: all.iter().map(|incidents| incidents.count).sum(),
            last: format!("{PREFIX}{}", newest.last.trim_start_matches(PREFIX)),
            last_ms: newest.last_ms,
        })
    }

    /// Counts an event that has not been committed yet.
    pub fn add(&mut self, description: String) {
        self.count += 1;
        self.last = description;
        self.last_ms = None;
    }
}
