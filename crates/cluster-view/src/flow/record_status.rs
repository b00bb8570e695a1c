//! Determines a record's status for each reader of its topic, from committed offsets, stack traces
//! and the processing log. Performs no I/O.

use ottla_client::TopicPartition;

use super::{Neighbor, NeighborKind};
use crate::services::connect::FailedRecords;
use crate::services::sql::SkippedRecord;

/// The status of a record for one reader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RecordStatus {
    /// The reader has committed an offset past the record. Its latest commit was at
    /// `committed_at_ms`.
    Read { committed_at_ms: Option<i64> },
    /// The reader has `before` records to read first, which takes `eta_ms` at its rate.
    Pending { before: i64, eta_ms: Option<i64> },
    /// A sink failed on the record, or on a batch that contains it.
    Failed { cause: String, is_single_record: bool },
    /// A query skipped the record.
    Skipped { reason: String },
    /// The reader has no committed offset in the record's partition.
    Unknown,
}

impl Neighbor {
    /// Returns the status of a record for this reader.
    #[must_use]
    pub fn record_status(
        &self,
        partition: &TopicPartition,
        offset: i64,
        skipped: &[SkippedRecord],
    ) -> RecordStatus {
        let contains_record = |records: &FailedRecords| {
            *records.topic == *partition.topic
                && records.partition == partition.partition
                && records.offsets.contains(&offset)
        };
        if let Some(failure) =
            self.failures.iter().find(|item| item.records.iter().any(contains_record))
        {
            return RecordStatus::Failed {
                cause: failure.cause.clone(),
                is_single_record: failure.is_single_record(),
            };
        }
        let is_match = |entry: &&SkippedRecord| {
            self.kind == NeighborKind::Query
                && entry.query == self.name
                && entry.record.as_ref().is_some_and(|(key, record_offset)| {
                    key == partition && *record_offset == offset
                })
        };
        if let Some(entry) = skipped.iter().find(is_match) {
            return RecordStatus::Skipped { reason: entry.reason.clone() };
        }
        let position = self.positions.iter().find(|position| position.partition == *partition);
        let Some((position, committed)) = position.and_then(|item| Some((item, item.committed?)))
        else {
            return RecordStatus::Unknown;
        };
        if committed > offset {
            return RecordStatus::Read { committed_at_ms: position.committed_at_ms };
        }
        let before =
            (offset - committed.max(position.log.as_ref().map_or(0, |log| log.start))).max(0);
        let rate = position.read_rate.filter(|rate| *rate > 0.0 && !self.has_failed);
        RecordStatus::Pending {
            before,
            eta_ms: rate.map(|rate| (before as f64 / rate * 1000.0) as i64),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::groups::Position;
    use crate::services::connect::Failure;

    #[test]
    fn record_status_is_read_pending_or_failed() {
        let [zero, item] = [0, 1].map(|partition| TopicPartition::new("t", partition));
        let position =
            Position { committed: Some(10), read_rate: Some(2.0), ..Position::new(zero.clone()) };
        let records = vec![FailedRecords { topic: "t".to_owned(), partition: 0, offsets: 12..=13 }];
        let reader = Neighbor {
            positions: vec![position],
            failures: vec![Failure { cause: "no".to_owned(), records, trace: String::new() }],
            ..Neighbor::new(NeighborKind::Query, "Q", "")
        };
        let record = Some((zero.clone(), 3));
        let skipped =
            [SkippedRecord { query: "Q".to_owned(), time_ms: 0, reason: "bad".to_owned(), record }];
        let expected = [
            RecordStatus::Skipped { reason: "bad".to_owned() },
            RecordStatus::Read { committed_at_ms: None },
            RecordStatus::Pending { before: 0, eta_ms: Some(0) },
            RecordStatus::Failed { cause: "no".to_owned(), is_single_record: false },
            RecordStatus::Pending { before: 4, eta_ms: Some(2000) },
        ];
        assert_eq!(
            [3, 9, 10, 13, 14].map(|offset| reader.record_status(&zero, offset, &skipped)),
            expected
        );
        assert_eq!(reader.record_status(&item, 12, &skipped), RecordStatus::Unknown);
    }
}
