//! Writes datums to an Avro container file.

use std::mem;

use super::binary::{put_bytes, put_long};
use super::{CODEC_KEY, Codec, MAGIC, SCHEMA_KEY};
use crate::Error;

/// The uncompressed size at which a block is closed, as in Apache Avro's writer.
const BLOCK_BYTES: usize = 64_000;

/// A streaming writer. The file consists of all output of [`Writer::take`], followed by the output
/// of [`Writer::finish`].
#[derive(Debug)]
pub struct Writer {
    codec: Codec,
    sync_marker: [u8; 16],
    block: Vec<u8>,
    block_count: i64,
    finished: Vec<u8>,
}

impl Writer {
    /// Starts a file. Keys in `metadata` must not start with `avro.`. The sync marker separates
    /// blocks and should be unlikely to occur in the data; a hash of the file name is sufficient.
    pub fn new(
        schema: &str,
        metadata: &[(&str, &str)],
        codec: Codec,
        sync_marker: [u8; 16],
    ) -> Self {
        let mut header = MAGIC.to_vec();
        put_long(&mut header, metadata.len() as i64 + 2);
        for (key, value) in [(SCHEMA_KEY, schema), (CODEC_KEY, codec.name())].iter().chain(metadata)
        {
            put_bytes(&mut header, key.as_bytes());
            put_bytes(&mut header, value.as_bytes());
        }
        put_long(&mut header, 0);
        header.extend_from_slice(&sync_marker);
        Self { codec, sync_marker, block: Vec::new(), block_count: 0, finished: header }
    }

    /// Appends a value in Avro's binary encoding.
    pub fn append(&mut self, datum: &[u8]) -> Result<(), Error> {
        self.block.extend_from_slice(datum);
        self.block_count += 1;
        if self.block.len() >= BLOCK_BYTES { self.end_block() } else { Ok(()) }
    }

    /// Returns the bytes completed since the last call.
    pub fn take(&mut self) -> Vec<u8> {
        mem::take(&mut self.finished)
    }

    /// Returns the size of the open block plus the completed bytes that have not been taken.
    pub fn buffered_bytes(&self) -> usize {
        self.block.len() + self.finished.len()
    }

    /// Finishes the file and returns its remaining bytes.
    pub fn finish(mut self) -> Result<Vec<u8>, Error> {
        if self.block_count > 0 {
            self.end_block()?;
        }
        Ok(self.finished)
    }

    fn end_block(&mut self) -> Result<(), Error> {
        let block = self.codec.compress(mem::take(&mut self.block)).map_err(Error::unwritable)?;
        put_long(&mut self.finished, mem::take(&mut self.block_count));
        put_bytes(&mut self.finished, &block);
        self.finished.extend_from_slice(&self.sync_marker);
        Ok(())
    }
}
