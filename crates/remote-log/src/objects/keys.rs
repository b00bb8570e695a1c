//! Keys of a segment's objects.
use crate::metadata::{PartitionId, RemoteSegment};

/// `TOPIC-TOPICID/PARTITION/OFFSET-SEGMENTID` with each of the three suffixes.
#[derive(Debug)]
pub(crate) struct Keys {
    pub(crate) records: String,
    pub(crate) indexes: String,
    pub(crate) manifest: String,
}

impl Keys {
    pub(crate) fn of(partition: &PartitionId, segment: &RemoteSegment) -> Self {
        let PartitionId { topic_id, partition, topic } = partition;
        let stem =
            format!("{topic}-{topic_id}/{partition}/{:020}-{}", segment.start_offset, segment.id);
        Self {
            records: format!("{stem}.log"),
            indexes: format!("{stem}.indexes"),
            manifest: format!("{stem}.rsm-manifest"),
        }
    }
}
