//! Orders the partitions of a topic at a change of its key. Performs no I/O.
//!
//! A new key selects another partition, so a sink could apply a row's earlier update or delete after
//! the row's new record. At the change, the [source](super::source) therefore notes the end offset of
//! each partition, and adds these offsets to the topic's later records as a header. A
//! [sink](super::held_partitions) receives such a record only after its connector has applied all
//! records before these offsets.
//!
//! The wait always ends, because those records were written before any record that waits for them.
//! Every later record has the header, because compaction may remove any of them.

use std::time::Duration;

use ottla_client::{Bytes, ConsumerRecord, RecordHeader, Uuid};

/// The header's name. Its value is `TOPIC_ID TIME_MS OFFSET,OFFSET,...`.
pub const BARRIER_HEADER: &str = "__ottla.key.barrier";
/// The time for which new records get the header, which is the default retention of a topic.
const LIFETIME: Duration = Duration::from_hours(7 * 24);

/// The end of a topic at a change of its key.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Barrier {
    /// The time of the change, in milliseconds since 1970.
    pub time_ms: u64,
    pub topic_id: String,
    /// The end offsets, by partition.
    pub offsets: Vec<i64>,
}

impl Barrier {
    /// Reads the header of a record in the topic with this ID. Returns `None` if the offsets are from
    /// another log, as in a copy of the record.
    pub fn of(record: &ConsumerRecord, topic_id: Uuid) -> Option<Barrier> {
        let mut parts = str::from_utf8(header_value(record)?).ok()?.split(' ');
        let barrier = Barrier {
            topic_id: parts.next()?.to_owned(),
            time_ms: parts.next()?.parse().ok()?,
            offsets: parts.next()?.split(',').map(|one| one.parse().ok()).collect::<Option<_>>()?,
        };
        let is_own = !topic_id.is_zero() && barrier.topic_id == topic_id.to_string();
        (is_own && barrier.precedes(record)).then_some(barrier)
    }

    /// Returns true if a record of the topic was written after the change.
    pub fn precedes(&self, record: &ConsumerRecord) -> bool {
        self.offsets.get(record.partition as usize).is_none_or(|end| *end <= record.offset)
    }

    /// Returns true if new records no longer need the header.
    pub fn is_expired(&self, now_ms: u64) -> bool {
        Duration::from_millis(now_ms.saturating_sub(self.time_ms)) > LIFETIME
    }

    pub fn to_header(&self) -> RecordHeader {
        let offsets: Vec<String> = self.offsets.iter().map(i64::to_string).collect();
        let value = format!("{} {} {}", self.topic_id, self.time_ms, offsets.join(","));
        RecordHeader { key: BARRIER_HEADER.into(), value: Some(value.into()) }
    }
}

/// Returns the value of a record's [`BARRIER_HEADER`], if it has that header.
pub fn header_value(record: &ConsumerRecord) -> Option<&Bytes> {
    record.headers.iter().find(|header| header.key == BARRIER_HEADER)?.value.as_ref()
}

#[cfg(test)]
mod tests {
    use ottla_client::TimestampType;

    use super::*;

    #[test]
    fn a_barrier_applies_only_to_later_records_of_its_own_log() {
        let [own, other] = ["AAAAAAAAAAAAAAAAAAAAAQ", "AAAAAAAAAAAAAAAAAAAAAg"]
            .map(|text| text.parse::<Uuid>().expect("an ID"));
        let barrier = Barrier { time_ms: 5, topic_id: own.to_string(), offsets: vec![3, 7] };
        let record = |partition, offset| ConsumerRecord {
            topic: "t".into(),
            partition,
            offset,
            timestamp: 0,
            timestamp_type: TimestampType::CreateTime,
            leader_epoch: None,
            key: None,
            value: None,
            headers: vec![barrier.to_header()],
        };
        assert_eq!(Barrier::of(&record(1, 7), own).as_ref(), Some(&barrier));
        assert_eq!(Barrier::of(&record(2, 0), own).as_ref(), Some(&barrier));
        assert_eq!(Barrier::of(&record(1, 6), own), None);
        assert_eq!(Barrier::of(&record(1, 7), other), None);
    }
}
