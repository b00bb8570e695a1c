//! The records of the progress topic.
//!
//! A key is text, such as `partition orders 3`. A value starts with a format version. Records with
//! an unknown key or version are ignored.

use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes};
use ottla_client::consumer::Discontinuity;
use ottla_client::{TopicPartition, Uuid};

use crate::gaps::InputGap;

const VERSION: u8 = 1;

const DELETED: u8 = 0;
const RECREATED: u8 = 1;
const BEYOND_END: u8 = 2;

/// A source topic as it was when the application first found it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FirstStart {
    pub topic_id: Uuid,
    /// The offset at which each partition starts.
    pub offsets: Vec<i64>,
}

/// The state of an input partition at the last commit of its task.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LastCommit {
    pub topic_id: Uuid,
    pub offset: i64,
    /// The metadata of the committed offset.
    pub metadata: String,
}

/// A record of the progress topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Entry {
    /// Instances that start together may each write one, and the first one counts. The key includes
    /// the offsets, so that compaction does not replace it with a later one.
    Source(Arc<str>, FirstStart),
    /// The application has started with this source pattern, so a matching topic without a
    /// `Source` entry was created later.
    Pattern(String),
    /// The last commit in an input partition.
    Partition(TopicPartition, LastCommit),
    /// The latest gaps in a partition, oldest first.
    Gaps(TopicPartition, Vec<InputGap>),
    /// The ID of the changelog topic that holds a store's rows.
    Changelog(Arc<str>, Uuid),
}

impl Entry {
    /// Returns the record's key and value.
    pub fn encode(&self) -> (Bytes, Bytes) {
        let mut value = vec![VERSION];
        let key = match self {
            Self::Source(topic, start) => {
                value.put_slice(start.topic_id.as_bytes());
                let offsets: Vec<_> = start.offsets.iter().map(i64::to_string).collect();
                format!("source {topic} {}", offsets.join(" "))
            }
            Self::Pattern(pattern) => format!("pattern {pattern}"),
            Self::Partition(key, commit) => {
                value.put_slice(commit.topic_id.as_bytes());
                value.put_i64(commit.offset);
                value.put_slice(commit.metadata.as_bytes());
                format!("partition {} {}", key.topic, key.partition)
            }
            Self::Changelog(topic, topic_id) => {
                value.put_slice(topic_id.as_bytes());
                format!("changelog {topic}")
            }
            Self::Gaps(key, gaps) => {
                gaps.iter().for_each(|gap| put_gap(&mut value, gap));
                format!("gaps {} {}", key.topic, key.partition)
            }
        };
        (key.into(), value.into())
    }

    /// Returns `None` for a record with an unknown key or version.
    pub fn decode(key: &[u8], mut value: &[u8]) -> Option<Self> {
        let (kind, name) = std::str::from_utf8(key).ok()?.split_once(' ')?;
        if value.try_get_u8().ok()? != VERSION {
            return None;
        }
        let partition = || {
            let (topic, index) = name.split_once(' ')?;
            Some(TopicPartition::new(topic, index.parse().ok()?))
        };
        match kind {
            "source" => {
                let topic_id = read_id(&mut value)?;
                let (topic, offsets) = name.split_once(' ')?;
                let offsets = offsets.split_whitespace().map(|offset| offset.parse().ok());
                let offsets = offsets.collect::<Option<_>>()?;
                Some(Self::Source(topic.into(), FirstStart { topic_id, offsets }))
            }
            "pattern" => Some(Self::Pattern(name.to_owned())),
            "partition" => {
                let topic_id = read_id(&mut value)?;
                let offset = value.try_get_i64().ok()?;
                let metadata = String::from_utf8(value.to_vec()).ok()?;
                Some(Self::Partition(partition()?, LastCommit { topic_id, offset, metadata }))
            }
            "changelog" => Some(Self::Changelog(name.into(), read_id(&mut value)?)),
            "gaps" => {
                let partition = partition()?;
                let gaps = std::iter::from_fn(|| read_gap(&mut value, &partition)).collect();
                Some(Self::Gaps(partition, gaps))
            }
            _ => None,
        }
    }
}

fn put_gap(value: &mut Vec<u8>, gap: &InputGap) {
    match &gap.cause {
        Discontinuity::Deleted { first, last, .. } => {
            value.put_u8(DELETED);
            value.put_i64(*first);
            value.put_i64(*last);
        }
        Discontinuity::Recreated { old_id, new_id, .. } => {
            value.put_u8(RECREATED);
            value.put_slice(old_id.as_bytes());
            value.put_slice(new_id.as_bytes());
        }
        Discontinuity::BeyondEnd { offset, .. } => {
            value.put_u8(BEYOND_END);
            value.put_i64(*offset);
        }
        _ => return,
    }
    value.put_i64(gap.time_ms);
}

fn read_gap(value: &mut &[u8], partition: &TopicPartition) -> Option<InputGap> {
    let partition = partition.clone();
    let cause = match value.try_get_u8().ok()? {
        DELETED => {
            let first = value.try_get_i64().ok()?;
            Discontinuity::Deleted { partition, first, last: value.try_get_i64().ok()? }
        }
        RECREATED => {
            let old_id = read_id(value)?;
            Discontinuity::Recreated { partition, old_id, new_id: read_id(value)? }
        }
        BEYOND_END => Discontinuity::BeyondEnd { partition, offset: value.try_get_i64().ok()? },
        _ => return None,
    };
    Some(InputGap { time_ms: value.try_get_i64().ok()?, cause })
}

fn read_id(value: &mut &[u8]) -> Option<Uuid> {
    Some(Uuid::from_bytes(value.try_get_u128().ok()?.to_be_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entries_keep_their_stored_format() {
        let partition = || TopicPartition::new("in", 3);
        let topic_id = Uuid::from_bytes([7; 16]);
        let id = &[7; 16][..];
        let number = |number: u8| [0, 0, 0, 0, 0, 0, 0, number];
        let gaps = [
            Discontinuity::Deleted { partition: partition(), first: 4, last: 5 },
            Discontinuity::Recreated { partition: partition(), old_id: topic_id, new_id: topic_id },
            Discontinuity::BeyondEnd { partition: partition(), offset: 6 },
        ];
        let gaps = gaps.map(|cause| InputGap { time_ms: 9, cause }).into();
        let time = &number(9)[..];
        let cases = [
            (
                Entry::Source("in".into(), FirstStart { topic_id, offsets: vec![1, 2] }),
                "source in 1 2",
                id.to_vec(),
            ),
            (Entry::Pattern("a b.*".to_owned()), "pattern a b.*", Vec::new()),
            (Entry::Changelog("log".into(), topic_id), "changelog log", id.to_vec()),
            (
                Entry::Partition(
                    partition(),
                    LastCommit { topic_id, offset: 8, metadata: "Ag".to_owned() },
                ),
                "partition in 3",
                [id, &number(8), b"Ag"].concat(),
            ),
            (
                Entry::Gaps(partition(), gaps),
                "gaps in 3",
                [
                    &[0][..],
                    &number(4),
                    &number(5),
                    time,
                    &[1],
                    id,
                    id,
                    time,
                    &[2],
                    &number(6),
                    time,
                ]
                .concat(),
            ),
        ];
        for (entry, key, fields) in cases {
            let value = [&[1][..], &fields].concat();
            assert_eq!(entry.encode(), (key.into(), value.clone().into()));
            assert_eq!(Entry::decode(key.as_bytes(), &value), Some(entry));
            let later_version = [&[2][..], &fields].concat();
            assert_eq!(Entry::decode(key.as_bytes(), &later_version), None);
        }
    }
}
