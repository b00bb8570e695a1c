//! Datums to a container file.

use std::mem;

use super::binary::{put_bytes, put_long};
use super::{CODEC_KEY, Codec, MAGIC, SCHEMA_KEY};
use crate::Error;

/// Size at which a block is ended, before compression; that of Avro's own writer.
const BLOCK_BYTES: usize = 64_000;

/// The file is all that [`Writer::take`] has given, followed by what [`Writer::finish`] gives.
#[derive(Debug)]
pub struct Writer {
    codec: Codec,
    sync_marker: [u8; 16],
    block: Vec<u8>,
    block_count: i64,
    finished: Vec<u8>,
}

impl Writer {
    /// Begins a file. The keys of `metadata` do not begin with `avro.`. The marker stands between blocks and should be
    /// unlikely in the data: a hash of the file's name will do.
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

    /// Adds one value in Avro's binary encoding.
    pub fn append(&mut self, datum: &[u8]) -> Result<(), Error> {
        self.block.extend_from_slice(datum);
        self.block_count += 1;
        if self.block.len() >= BLOCK_BYTES { self.end_block() } else { Ok(()) }
    }

    /// Hands out the bytes that are finished and were not taken yet.
    pub fn take(&mut self) -> Vec<u8> {
        mem::take(&mut self.finished)
    }

    /// Size of the open block and of the finished bytes that were not taken yet.
    pub fn buffered_bytes(&self) -> usize {
        self.block.len() + self.finished.len()
    }

    /// Ends the file and hands out the rest of it.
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
