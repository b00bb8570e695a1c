//! A segment's object keys.
use ottla_wire::Uuid;

use crate::metadata::{PartitionId, RemoteSegment};

/// `TOPIC-TOPICID/PARTITION/OFFSET-SEGMENTID` with each of the three suffixes.
#[derive(Debug)]
pub(crate) struct SegmentKeys {
    pub(crate) records: String,
    pub(crate) indexes: String,
    pub(crate) manifest: String,
}

impl PartitionId {
    /// Returns the key prefix shared by all of the partition's segments.
    #[must_use]
    pub fn key_prefix(&self) -> String {
        let Self { topic_id, partition, topic } = self;
        format!("{topic}-{topic_id}/{partition}/")
    }

    /// Returns the keys of the objects that make up a segment.
    #[must_use]
    pub fn object_keys(&self, segment: &RemoteSegment) -> [String; 3] {
        let SegmentKeys { records, indexes, manifest } = SegmentKeys::new(self, segment);
        [records, indexes, manifest]
    }
}

impl SegmentKeys {
    pub(crate) fn new(partition: &PartitionId, segment: &RemoteSegment) -> Self {
        let stem = format!("{}{:020}-{}", partition.key_prefix(), segment.start_offset, segment.id);
        Self {
            records: format!("{stem}.log"),
            indexes: format!("{stem}.indexes"),
            manifest: format!("{stem}.rsm-manifest"),
        }
    }

    /// Parses the start offset and segment ID from an object name.
    pub(crate) fn parse_segment(name: &str) -> Option<(i64, Uuid)> {
        let (start_offset, id) = name.split_once('.')?.0.split_once('-')?;
        Some((start_offset.parse().ok()?, id.parse().ok()?))
    }
}
