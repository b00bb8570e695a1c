//! Ottla's DescribeLogDirs extension for tiered and diskless replicas (`docs/adr/0009`). Kafka's
//! response has only the size on the local disk.

use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, Reader, Writer};

/// The encoding of a size that is not known.
const UNKNOWN: i64 = -1;

/// How a replica uses object storage. Only a leader knows the sizes.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReplicaStorage {
    pub is_tiered: bool,
    pub is_diskless: bool,
    /// Bytes of records in remote segments, in the latest snapshot, and in the journal after that
    /// snapshot.
    pub object_bytes: Option<i64>,
    /// Size of the whole log. A record that is both on disk and in object storage counts once.
    pub total_bytes: Option<i64>,
}

impl Addition for ReplicaStorage {
    const TAG: u32 = 0x4f7c;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.bool(self.is_tiered);
        writer.bool(self.is_diskless);
        writer.i64(self.object_bytes.unwrap_or(UNKNOWN));
        writer.i64(self.total_bytes.unwrap_or(UNKNOWN));
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        let known = |bytes: i64| (bytes >= 0).then_some(bytes);
        Ok(Self {
            is_tiered: reader.bool()?,
            is_diskless: reader.bool()?,
            object_bytes: known(reader.i64()?),
            total_bytes: known(reader.i64()?),
        })
    }
}
