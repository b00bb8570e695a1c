//! Ottla's extension to DescribeShareGroupOffsets and ReadShareGroupStateSummary (`docs/adr/0009`).

use ottla_wire::additions::Addition;
use ottla_wire::codec::{DecodeError, EncodeError, Reader, Writer};

/// The offset of a share partition's earliest unfinished record.
///
/// Kafka's start offset can be lower. A leader advances it only after the acknowledgments have been
/// stored, so the new value is not stored until the next write.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct FirstUnfinished(pub i64);

impl Addition for FirstUnfinished {
    const TAG: u32 = 0x4f8a;

    fn write(&self, writer: &mut Writer) -> Result<(), EncodeError> {
        writer.i64(self.0);
        Ok(())
    }

    fn read(reader: &mut Reader<'_>) -> Result<Self, DecodeError> {
        reader.i64().map(Self)
    }
}
