//! Encodes and decodes numbers, strings and lists in the format of Java's data streams.

use std::sync::Arc;

use bytes::{BufMut, Bytes, BytesMut};

use super::{HostInfo, Partition};
use crate::error::{Error, ErrorKind, Result};
use crate::task::TaskId;

/// Writes fields one after another.
#[derive(Default)]
pub(super) struct Encoder(pub(super) BytesMut);

impl Encoder {
    pub fn int(&mut self, value: i32) {
        self.0.put_i32(value);
    }

    pub fn count(&mut self, count: usize) {
        self.int(i32::try_from(count).unwrap_or(i32::MAX));
    }

    /// Writes a string with a 16-bit length prefix. Longer strings are truncated, but topic and
    /// host names always fit.
    pub fn text(&mut self, text: &str) {
        let length = u16::try_from(text.len()).unwrap_or(u16::MAX);
        self.0.put_u16(length);
        self.0.put_slice(&text.as_bytes()[..usize::from(length)]);
    }

    /// Writes bytes with a 32-bit length prefix.
    pub fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes.len());
        self.0.put_slice(bytes);
    }

    pub fn task(&mut self, task: TaskId) {
        self.int(task.subtopology);
        self.int(task.partition);
    }

    pub fn host(&mut self, host: &HostInfo) {
        self.text(&host.host);
        self.int(host.port);
    }

    pub fn partitions(&mut self, partitions: &[Partition]) {
        self.count(partitions.len());
        for (topic, index) in partitions {
            self.text(topic);
            self.int(*index);
        }
    }
}

/// Reads fields one after another.
pub(super) struct Decoder<'a>(pub(super) &'a [u8]);

impl<'a> Decoder<'a> {
    pub fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(length).ok_or_else(corrupted)?;
        self.0 = rest;
        Ok(taken)
    }

    fn array<const LENGTH: usize>(&mut self) -> Result<[u8; LENGTH]> {
        self.take(LENGTH)?.try_into().map_err(|_| corrupted())
    }

    pub fn byte(&mut self) -> Result<u8> {
        Ok(self.array::<1>()?[0])
    }

    pub fn int(&mut self) -> Result<i32> {
        Ok(i32::from_be_bytes(self.array()?))
    }

    pub fn long(&mut self) -> Result<i64> {
        Ok(i64::from_be_bytes(self.array()?))
    }

    pub fn uuid(&mut self) -> Result<[u8; 16]> {
        self.array()
    }

    pub fn text(&mut self) -> Result<String> {
        let length = u16::from_be_bytes(self.array()?);
        as_text(self.take(usize::from(length))?)
    }

    /// Reads bytes with a 32-bit length prefix.
    pub fn bytes(&mut self) -> Result<&'a [u8]> {
        let length = self.int()?;
        self.take(usize::try_from(length).map_err(|_| corrupted())?)
    }

    /// Reads a length-prefixed list. Does not preallocate, so a corrupt length cannot cause a large
    /// allocation.
    pub fn list<T>(&mut self, mut item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let count = self.int()?;
        if count < 0 {
            return Err(corrupted());
        }
        let mut items = Vec::new();
        for _ in 0..count {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub fn task(&mut self) -> Result<TaskId> {
        Ok(TaskId::new(self.int()?, self.int()?))
    }

    pub fn host(&mut self) -> Result<HostInfo> {
        Ok(HostInfo { host: self.text()?, port: self.int()? })
    }

    pub fn partitions(&mut self) -> Result<Vec<Partition>> {
        self.list(|decoder| Ok((Arc::from(decoder.text()?), decoder.int()?)))
    }
}

pub(super) fn as_text(bytes: &[u8]) -> Result<String> {
    String::from_utf8(bytes.to_vec()).map_err(|_| corrupted())
}

pub(super) fn corrupted() -> Error {
    Error::new(ErrorKind::Serialization, "Corrupted user data byte[].")
}

/// Reads the encoding version and the highest supported version that start every subscription and
/// assignment.
pub(super) fn versions(bytes: &Bytes) -> Result<(i32, i32, Decoder<'_>)> {
    let mut decoder = Decoder(bytes);
    Ok((decoder.int()?, decoder.int()?, decoder))
}
