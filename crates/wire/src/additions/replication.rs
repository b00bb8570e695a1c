//! Request fields that tell a controller whether someone has chosen a topic's replication factor.

use super::Addition;
use crate::codec::{DecodeError, EncodeError, Reader, Writer};

const TAG: u32 = 0x4fa3;

/// States that a new topic's replication factor is only the sender's default. A cluster with
/// automatic replication chooses the factor itself. The field belongs to a topic in CreateTopics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DefaultReplication {
    /// Whether the topic's `min.insync.replicas` is only a default too.
    pub includes_min_isr: bool,
}

/// The topics whose replication factor an operator has chosen, in AlterPartitionReassignments. They
/// no longer follow the cluster's size, even if the request changes no partition.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FixedReplication(pub Vec<String>);

impl Addition for DefaultReplication {
    const TAG: u32 = TAG;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.bool(self.includes_min_isr);
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        Ok(Self { includes_min_isr: reader.bool()? })
    }
}

impl Addition for FixedReplication {
    const TAG: u32 = TAG;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.array(true, &self.0, |writer, topic| writer.string(true, topic))
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.array(true, 1, |reader| reader.string(true)).map(Self)
    }
}
