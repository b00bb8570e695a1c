//! The record format for internal topics: a 16-bit number followed by a message.
//!
//! In a key, the number is the record type or version. In a value, it is the value's version.

use bytes::{BufMut, Bytes, BytesMut};

use super::{DecodeError, EncodeError, Message};

/// An error from decoding a number-prefixed message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NumberedError {
    /// The input is too short to contain the number.
    #[error("{length} bytes are too few for a type or version prefix")]
    TooShort {
        /// The number of bytes.
        length: usize,
    },
    /// The message that follows the number is malformed.
    #[error("the message with type or version {number} is malformed")]
    Message {
        /// The number.
        number: i16,
        /// The error in the message.
        source: DecodeError,
    },
}

/// Splits `bytes` into the leading number and the remainder.
///
/// # Errors
/// Returns [`NumberedError::TooShort`] if there are fewer than two bytes.
pub fn split_number(bytes: &Bytes) -> Result<(i16, Bytes), NumberedError> {
    match bytes.split_first_chunk::<2>() {
        Some((number, _)) => Ok((i16::from_be_bytes(*number), bytes.slice(2..))),
        None => Err(NumberedError::TooShort { length: bytes.len() }),
    }
}

/// Decodes a message that is prefixed with its version.
///
/// # Errors
/// Returns [`NumberedError`] if the input is too short or malformed.
pub fn decode_numbered<M: Message>(bytes: &Bytes) -> Result<M, NumberedError> {
    let (number, body) = split_number(bytes)?;
    M::decode_exact(&body, number).map_err(|source| NumberedError::Message { number, source })
}

/// Writes `number`, followed by the message encoded in `version`.
///
/// # Errors
/// Returns [`EncodeError`] if `version` cannot represent the message.
pub fn encode_numbered<M: Message>(
    number: i16,
    version: i16,
    message: &M,
) -> Result<Bytes, EncodeError> {
    let body = message.encode_to_bytes(version)?;
    let mut bytes = BytesMut::with_capacity(2 + body.len());
    bytes.put_i16(number);
    bytes.put_slice(&body);
    Ok(bytes.freeze())
}
