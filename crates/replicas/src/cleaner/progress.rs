//! The OffsetForLeaderEpoch extension with which brokers ask each other how far their replicas are
//! compacted (`docs/adr/0009`).

use std::sync::Arc;

use ottla_ids::{NodeId, PartitionEpoch};
use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, RawTaggedField, Reader, Writer};
use ottla_wire::{TopicIdPartition, TopicPartition};

use crate::replica_manager::ReplicaManager;

/// The encoded size of a [`ReplicaProgress`].
const REPLICA_BYTES: usize = 32;

/// The progress of some of a broker's replicas. A request lists the sender's replicas, and the
/// response lists the receiver's replicas of the same partitions.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct CleanerProgress {
    pub(super) replicas: Vec<ReplicaProgress>,
}

/// How far one replica is compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ReplicaProgress {
    pub key: TopicIdPartition,
    /// Identifies the replicas and the ISR that the replica knew of at that moment.
    pub partition_epoch: PartitionEpoch,
    /// See [`ottla_log::Log::deletions_applied_to`].
    pub offset: i64,
}

/// A local replica's progress, and its assignment at the same moment.
#[derive(Debug)]
pub(crate) struct CleaningView {
    pub progress: ReplicaProgress,
    /// The other assigned replicas.
    pub others: Vec<NodeId>,
    /// A replica outside the ISR, which may be the local replica.
    pub out_of_sync: Option<NodeId>,
}

impl Addition for CleanerProgress {
    const TAG: u32 = 0x4f92;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.array(true, &self.replicas, |writer, replica| {
            writer.uuid(replica.key.topic_id);
            writer.i32(replica.key.partition);
            writer.i32(replica.partition_epoch.0);
            writer.i64(replica.offset);
            Ok(())
        })
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let replicas = reader.array(true, REPLICA_BYTES, |reader| {
            Ok(ReplicaProgress {
                key: TopicIdPartition::new(reader.uuid()?, reader.i32()?),
                partition_epoch: PartitionEpoch(reader.i32()?),
                offset: reader.i64()?,
            })
        })?;
        Ok(Self { replicas })
    }
}

impl ReplicaManager {
    /// Answers another broker's cleaner, if a request's tagged fields contain its question. Replicas
    /// that are offline or waiting for their disk are left out.
    #[must_use]
    pub fn cleaner_progress(&self, fields: &[RawTaggedField]) -> Option<RawTaggedField> {
        let request = CleanerProgress::find(fields).transpose()?.unwrap_or_default();
        let replicas = request.replicas.iter().filter_map(|ReplicaProgress { key, .. }| {
            let topic = self.topic_by_id(key.topic_id)?;
            let name = TopicPartition::new(Arc::clone(&topic.name), key.partition);
            Some(self.online(&name)?.cleaning_view()?.progress)
        });
        CleanerProgress { replicas: replicas.collect() }.field().ok()
    }
}
