//! Reads the metadata and blocks of an Avro container file.

use std::collections::BTreeMap;

use super::binary::{read_bytes, read_count, read_fixed, read_long};
use super::{CODEC_KEY, Codec, MAGIC, SCHEMA_KEY};
use crate::Error;

/// Iterates over a file's blocks. Iteration stops after an error.
#[derive(Debug)]
pub struct Reader<'a> {
    metadata: BTreeMap<&'a [u8], &'a [u8]>,
    schema: &'a str,
    codec: Codec,
    sync_marker: &'a [u8],
    rest: &'a [u8],
    block_bytes_max: usize,
}

/// A sequence of encoded datums.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Block {
    /// The number of datums according to the file. It is untrusted, so do not use it to size
    /// allocations.
    pub count: u64,
    pub bytes: Vec<u8>,
}

impl<'a> Reader<'a> {
    /// Reads the header. Blocks that decompress to more than `block_bytes_max` are rejected.
    pub fn new(file: &'a [u8], block_bytes_max: usize) -> Result<Self, Error> {
        let Some(mut rest) = file.strip_prefix(MAGIC) else {
            return Err(Error::unreadable("it does not start with the Avro magic bytes"));
        };
        let mut metadata = BTreeMap::new();
        while let count @ 1.. = read_count(&mut rest)? {
            for _ in 0..count {
                metadata.insert(read_bytes(&mut rest)?, read_bytes(&mut rest)?);
            }
        }
        let sync_marker = read_fixed(&mut rest, 16)?;
        let schema =
            text(&metadata, SCHEMA_KEY).ok_or_else(|| Error::unreadable("it has no schema"))?;
        let codec = text(&metadata, CODEC_KEY).unwrap_or(Codec::Null.name());
        let codec = Codec::from_name(codec)
            .ok_or_else(|| Error::Unreadable(format!("the codec {codec} is not supported")))?;
        Ok(Self { metadata, schema, codec, sync_marker, rest, block_bytes_max })
    }

    /// Returns the writer schema as JSON.
    pub fn schema(&self) -> &'a str {
        self.schema
    }

    /// Returns a header metadata entry, if it exists and is valid UTF-8.
    pub fn metadata(&self, key: &str) -> Option<&'a str> {
        text(&self.metadata, key)
    }

    fn block(&mut self) -> Result<Block, Error> {
        let count = u64::try_from(read_long(&mut self.rest)?)
            .map_err(|_| Error::unreadable("a count is negative"))?;
        let compressed = read_bytes(&mut self.rest)?;
        if read_fixed(&mut self.rest, 16)? != self.sync_marker {
            return Err(Error::unreadable("a block does not end with the sync marker"));
        }
        Ok(Block { count, bytes: self.codec.decompress(compressed, self.block_bytes_max)? })
    }
}

impl Iterator for Reader<'_> {
    type Item = Result<Block, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        (!self.rest.is_empty()).then(|| self.block().inspect_err(|_| self.rest = &[]))
    }
}

fn text<'a>(metadata: &BTreeMap<&'a [u8], &'a [u8]>, key: &str) -> Option<&'a str> {
    metadata.get(key.as_bytes()).and_then(|value| str::from_utf8(value).ok())
}
