//! The trait that every protocol schema implements.
use std::fmt::Debug;
use std::ops::RangeInclusive;

use bytes::Bytes;

use super::{DecodeError, EncodeError, Reader, Tree, Writer};

/// A Kafka protocol schema: a request, a response, a header or an internal record.
///
/// The struct holds the fields of all versions. `version` selects which fields are encoded.
pub trait Message: Clone + Debug + Default + PartialEq + Send + Sync + 'static {
    /// Kafka's name for the schema.
    const NAME: &'static str;
    /// The versions that can be read and written.
    const VERSIONS: RangeInclusive<i16>;
    /// The first version with compact lengths and tagged fields.
    const FLEXIBLE_FROM: Option<i16>;

    /// Decodes one message and advances the reader past it.
    fn decode(reader: &mut Reader<'_>, version: i16) -> Result<Self, DecodeError>;

    /// Encodes the message. Fails if a non-ignorable field has a non-default value but does not
    /// exist in `version`.
    fn encode(&self, writer: &mut Writer, version: i16) -> Result<(), EncodeError>;

    /// Returns the fields present in `version`, with Kafka's field names.
    // The generated implementations are `#[inline]`, so only those that a program calls are compiled.
    fn tree(&self, version: i16) -> Tree;

    /// Returns the exact number of bytes that [`Message::encode`] writes.
    fn encoded_len(&self, version: i16) -> Result<usize, EncodeError> {
        let mut writer = Writer::counting();
        self.encode(&mut writer, version)?;
        Ok(writer.len())
    }

    /// Encodes the message into a contiguous buffer. Fails if it contains record slots.
    fn encode_to_bytes(&self, version: i16) -> Result<Bytes, EncodeError> {
        let mut writer = Writer::contiguous(self.encoded_len(version)?);
        self.encode(&mut writer, version)?;
        Ok(writer.into_bytes())
    }

    /// Decodes a message from `bytes`. Fails if any bytes are left over.
    fn decode_exact(bytes: &Bytes, version: i16) -> Result<Self, DecodeError> {
        let mut reader = Reader::new(bytes);
        let message = Self::decode(&mut reader, version)?;
        match reader.remaining() {
            0 => Ok(message),
            remaining => Err(DecodeError::TrailingBytes { offset: reader.offset(), remaining }),
        }
    }

    /// Returns whether `version` has compact lengths and tagged fields.
    fn is_flexible(version: i16) -> bool {
        Self::FLEXIBLE_FROM.is_some_and(|first| version >= first)
    }
}

pub(crate) fn check_decode<M: Message>(version: i16) -> Result<(), DecodeError> {
    if version < *M::VERSIONS.start() || version > *M::VERSIONS.end() {
        return Err(DecodeError::UnsupportedVersion { message: M::NAME, version });
    }
    Ok(())
}

pub(crate) fn check_encode<M: Message>(version: i16) -> Result<(), EncodeError> {
    if version < *M::VERSIONS.start() || version > *M::VERSIONS.end() {
        return Err(EncodeError::UnsupportedVersion { message: M::NAME, version });
    }
    Ok(())
}
