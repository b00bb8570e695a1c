//! `__remote_log_metadata` records, in Kafka's format. Performs no I/O.
//!
//! Ottla adds one tagged field, which Kafka ignores. It holds the writer's leader epoch and whether
//! a deletion applies only to an unfinished copy. This lets every reader of the topic consistently
//! ignore deletions by a deposed leader.
use bytes::{BufMut, Bytes};
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::EpochStart;
use ottla_wire::codec::RawTaggedField;
use ottla_wire::messages::{
    RemoteLogMetadataRecord, RemoteLogSegmentMetadataRecord, RemoteLogSegmentMetadataUpdateRecord,
    remote_log_segment_metadata_record as added,
    remote_log_segment_metadata_update_record as updated,
};
use ottla_wire::{EncodeError, Uuid};

use super::{PartitionId, RemoteSegment, SegmentState};

/// The topic name.
pub const METADATA_TOPIC: &str = "__remote_log_metadata";

/// Chosen to be far from Kafka's tags, which count up from 0.
const WRITER_TAG: u32 = 0x4f74;

/// A change to a remote segment.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SegmentEvent {
    pub partition: PartitionId,
    pub broker_id: NodeId,
    pub timestamp_ms: i64,
    pub change: SegmentChange,
    /// `None` in records written by Apache Kafka.
    pub writer: Option<Writer>,
}

/// The change that an event describes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SegmentChange {
    /// A copy has started.
    Added(RemoteSegment),
    /// A segment has changed state.
    Updated { segment_id: Uuid, state: SegmentState },
}

/// The leader that wrote an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Writer {
    pub leader_epoch: LeaderEpoch,
    /// If set, the deletion is ignored when the copy has finished in the meantime.
    pub skip_if_finished: bool,
}

impl SegmentEvent {
    /// Encodes the event as a record value.
    ///
    /// # Errors
    /// Fails if the topic name exceeds the protocol's string length limit.
    pub fn encode(&self) -> Result<Bytes, EncodeError> {
        let record: RemoteLogMetadataRecord = match &self.change {
            SegmentChange::Added(segment) => self.added_record(segment).into(),
            SegmentChange::Updated { segment_id, state } => {
                self.updated_record(*segment_id, *state).into()
            }
        };
        record.encode(0)
    }

    /// Decodes a record value. Returns `None` for the two record types that brokers never write.
    ///
    /// # Errors
    /// Returns the reason if the record is invalid.
    pub fn decode(value: &Bytes) -> Result<Option<SegmentEvent>, String> {
        use RemoteLogMetadataRecord as Record;
        match Record::decode(value).map_err(|error| error.to_string())?.0 {
            Record::RemoteLogSegmentMetadataRecord(record) => Self::from_added(record).map(Some),
            Record::RemoteLogSegmentMetadataUpdateRecord(record) => {
                Self::from_updated(record).map(Some)
            }
            Record::RemotePartitionDeleteMetadataRecord(_)
            | Record::RemoteLogSegmentMetadataSnapshotRecord(_) => Ok(None),
        }
    }

    fn added_record(&self, segment: &RemoteSegment) -> RemoteLogSegmentMetadataRecord {
        let epoch = |epoch: &EpochStart| added::SegmentLeaderEpochEntry {
            leader_epoch: epoch.leader_epoch.0,
            offset: epoch.start_offset,
            ..Default::default()
        };
        let mut id = added::RemoteLogSegmentIdEntry { id: segment.id, ..Default::default() };
        let topic = &mut id.topic_id_partition;
        PartitionId { topic_id: topic.id, partition: topic.partition, topic: topic.name } =
            self.partition.clone();
        RemoteLogSegmentMetadataRecord {
            remote_log_segment_id: id,
            start_offset: segment.start_offset,
            end_offset: segment.end_offset,
            broker_id: self.broker_id.0,
            max_timestamp_ms: segment.max_timestamp_ms,
            event_timestamp_ms: self.timestamp_ms,
            segment_leader_epochs: segment.leader_epochs.iter().map(epoch).collect(),
            segment_size_in_bytes: i32::try_from(segment.bytes).unwrap_or(i32::MAX),
            custom_metadata: None,
            remote_log_segment_state: SegmentState::CopyStarted as i8,
            txn_index_empty: segment.is_transaction_index_empty,
            unknown_tagged_fields: self.writer.into_iter().map(Writer::to_field).collect(),
        }
    }

    fn updated_record(
        &self,
        id: Uuid,
        state: SegmentState,
    ) -> RemoteLogSegmentMetadataUpdateRecord {
        let mut id = updated::RemoteLogSegmentIdEntry { id, ..Default::default() };
        let topic = &mut id.topic_id_partition;
        PartitionId { topic_id: topic.id, partition: topic.partition, topic: topic.name } =
            self.partition.clone();
        RemoteLogSegmentMetadataUpdateRecord {
            remote_log_segment_id: id,
            broker_id: self.broker_id.0,
            event_timestamp_ms: self.timestamp_ms,
            custom_metadata: None,
            remote_log_segment_state: state as i8,
            unknown_tagged_fields: self.writer.into_iter().map(Writer::to_field).collect(),
        }
    }

    fn from_added(record: RemoteLogSegmentMetadataRecord) -> Result<SegmentEvent, String> {
        let start_offset = record.start_offset;
        let end_offset = record.end_offset;
        if record.remote_log_segment_state != SegmentState::CopyStarted as i8 {
            return Err(format!(
                "invalid initial segment state {}",
                record.remote_log_segment_state
            ));
        }
        if start_offset < 0 || end_offset < start_offset {
            return Err(format!("invalid segment offsets {start_offset} to {end_offset}"));
        }
        let mut leader_epochs: Vec<EpochStart> = (record.segment_leader_epochs.iter())
            .map(|epoch| EpochStart {
                leader_epoch: LeaderEpoch(epoch.leader_epoch),
                start_offset: epoch.offset,
            })
            .collect();
        leader_epochs.sort_by_key(|epoch| epoch.leader_epoch);
        let topic = record.remote_log_segment_id.topic_id_partition;
        Ok(SegmentEvent {
            partition: PartitionId {
                topic_id: topic.id,
                partition: topic.partition,
                topic: topic.name,
            },
            broker_id: NodeId(record.broker_id),
            timestamp_ms: record.event_timestamp_ms,
            change: SegmentChange::Added(RemoteSegment {
                id: record.remote_log_segment_id.id,
                start_offset,
                end_offset,
                max_timestamp_ms: record.max_timestamp_ms,
                leader_epochs,
                bytes: u64::try_from(record.segment_size_in_bytes).unwrap_or(0),
                is_transaction_index_empty: record.txn_index_empty,
            }),
            writer: Writer::from_fields(&record.unknown_tagged_fields),
        })
    }

    fn from_updated(record: RemoteLogSegmentMetadataUpdateRecord) -> Result<SegmentEvent, String> {
        let id = record.remote_log_segment_state;
        let state = SegmentState::from_id(id)
            .ok_or_else(|| format!("{id} is not a valid segment state"))?;
        let topic = record.remote_log_segment_id.topic_id_partition;
        Ok(SegmentEvent {
            partition: PartitionId {
                topic_id: topic.id,
                partition: topic.partition,
                topic: topic.name,
            },
            broker_id: NodeId(record.broker_id),
            timestamp_ms: record.event_timestamp_ms,
            change: SegmentChange::Updated { segment_id: record.remote_log_segment_id.id, state },
            writer: Writer::from_fields(&record.unknown_tagged_fields),
        })
    }
}

impl Writer {
    fn to_field(self) -> RawTaggedField {
        let mut data = Vec::new();
        data.put_i32(self.leader_epoch.0);
        data.put_u8(u8::from(self.skip_if_finished));
        RawTaggedField { tag: WRITER_TAG, data: data.into() }
    }

    fn from_fields(fields: &[RawTaggedField]) -> Option<Writer> {
        let field = fields.iter().find(|field| field.tag == WRITER_TAG)?;
        let (epoch, rest) = field.data.split_first_chunk()?;
        Some(Writer {
            leader_epoch: LeaderEpoch(i32::from_be_bytes(*epoch)),
            skip_if_finished: *rest.first()? != 0,
        })
    }
}
