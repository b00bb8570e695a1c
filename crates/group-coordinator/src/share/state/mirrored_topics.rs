//! The origin of a share group's start offsets in mirrored topics.

use std::collections::{BTreeMap, BTreeSet};

use ottla_state_machine::Millis;
use ottla_wire::Uuid;
use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, Reader, Writer};

/// A tagged field of the group's partition metadata, which Apache Kafka ignores.
///
/// The stored form is a list of topics. Each has its ID, `started_ms` (int64), a list of copied
/// partitions (int32) with their offsets (int64), and a list of claimed partitions (int32). A list
/// starts with its length as an unsigned varint.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::share) struct MirroredTopics(pub(super) BTreeMap<Uuid, MirroredTopic>);

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::share) struct MirroredTopic {
    /// When mirroring began. The entry does not apply if the topic is mirrored again later.
    started_ms: Millis,
    /// The start offset that was last copied for each partition.
    pub(in crate::share) copied: BTreeMap<i32, i64>,
    /// The partitions that a member or an operator has taken over.
    pub(in crate::share) claimed: BTreeSet<i32>,
}

impl MirroredTopics {
    pub(in crate::share) fn get(
        &self,
        topic_id: Uuid,
        started_ms: Millis,
    ) -> Option<&MirroredTopic> {
        self.0.get(&topic_id).filter(|topic| topic.started_ms == started_ms)
    }

    pub(in crate::share) fn entry(
        &mut self,
        topic_id: Uuid,
        started_ms: Millis,
    ) -> &mut MirroredTopic {
        let topic = self.0.entry(topic_id).or_default();
        if topic.started_ms != started_ms {
            *topic = MirroredTopic { started_ms, ..MirroredTopic::default() };
        }
        topic
    }

    /// Returns the start offset that was last copied, even if the topic has stopped since.
    pub(in crate::share) fn copied(&self, topic_id: Uuid, partition: i32) -> Option<i64> {
        self.0.get(&topic_id)?.copied.get(&partition).copied()
    }

    /// Iterates over the partitions that have a copied start offset.
    pub(in crate::share) fn partitions(&self) -> impl Iterator<Item = (Uuid, i32)> {
        self.0.iter().flat_map(|(id, topic)| topic.copied.keys().map(|index| (*id, *index)))
    }
}

impl Addition for MirroredTopics {
    const TAG: u32 = ottla_mirror::TAG;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.unsigned_varint(self.0.len() as u32);
        for (id, topic) in &self.0 {
            writer.uuid(*id);
            writer.i64(topic.started_ms);
            writer.unsigned_varint(topic.copied.len() as u32);
            for (partition, offset) in &topic.copied {
                writer.i32(*partition);
                writer.i64(*offset);
            }
            writer.unsigned_varint(topic.claimed.len() as u32);
            for partition in &topic.claimed {
                writer.i32(*partition);
            }
        }
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let mut topics = Self::default();
        for _ in 0..reader.unsigned_varint()? {
            let topic = topics.entry(reader.uuid()?, reader.i64()?);
            for _ in 0..reader.unsigned_varint()? {
                topic.copied.insert(reader.i32()?, reader.i64()?);
            }
            for _ in 0..reader.unsigned_varint()? {
                topic.claimed.insert(reader.i32()?);
            }
        }
        Ok(topics)
    }
}
