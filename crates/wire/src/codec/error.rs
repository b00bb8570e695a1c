//! Errors from decoding and encoding messages.

/// An error from decoding a message. `offset` is relative to the start of the reader's buffer.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum DecodeError {
    /// The input ends in the middle of a value.
    #[error("{needed} bytes needed at offset {offset}, {remaining} left")]
    Truncated {
        /// Offset of the value.
        offset: usize,
        /// The length of the value in bytes.
        needed: usize,
        /// The number of bytes remaining.
        remaining: usize,
    },
    /// A variable-length integer is unterminated or overflows its type.
    #[error("variable-length integer at offset {offset} is too long")]
    VarintTooLong {
        /// Offset of the integer.
        offset: usize,
    },
    /// A field is null but is not nullable in this version.
    #[error("null at offset {offset} in a field that can't be null")]
    Null {
        /// Offset of the length or marker.
        offset: usize,
    },
    /// An element count is larger than the remaining bytes could hold.
    #[error("{count} elements at offset {offset} do not fit into {remaining} bytes")]
    CountTooLarge {
        /// Offset of the count.
        offset: usize,
        /// The count.
        count: usize,
        /// The number of bytes remaining.
        remaining: usize,
    },
    /// An element count would exceed the reader's memory limit.
    #[error("{count} elements at offset {offset} exceed the memory limit for a message")]
    TooMuchMemory {
        /// Offset of the count.
        offset: usize,
        /// The count.
        count: usize,
    },
    /// A string longer than 32767 bytes.
    #[error("string of {length} bytes at offset {offset} is too long")]
    StringTooLong {
        /// Offset of the string.
        offset: usize,
        /// The length of the string in bytes.
        length: usize,
    },
    /// Tags are not in strictly ascending order.
    #[error("tag {tag} at offset {offset} follows tag {previous}")]
    TagOrder {
        /// Offset of the tagged field.
        offset: usize,
        /// The out-of-order tag.
        tag: u32,
        /// The previous tag.
        previous: u32,
    },
    /// A known tag that is not valid in this version.
    #[error("tag {tag} at offset {offset} is not valid for version {version}")]
    TagNotValid {
        /// Offset of the field's content.
        offset: usize,
        /// The invalid tag.
        tag: u32,
        /// The version that was read.
        version: i16,
    },
    /// A tagged field's content is shorter than its declared size.
    #[error("tag {tag} at offset {offset} has {unread} bytes too many")]
    TaggedFieldSize {
        /// Offset after the content.
        offset: usize,
        /// The tag.
        tag: u32,
        /// The number of unread bytes.
        unread: usize,
    },
    /// A version that the schema does not define.
    #[error("{message} has no version {version}")]
    UnsupportedVersion {
        /// The schema.
        message: &'static str,
        /// The version.
        version: i16,
    },
    /// An unknown record type or API key.
    #[error("unknown {family} {id}")]
    UnknownType {
        /// The enumeration.
        family: &'static str,
        /// The unknown value.
        id: i64,
    },
    /// Bytes after the end of the message.
    #[error("{remaining} bytes after the end at offset {offset}")]
    TrailingBytes {
        /// Offset after the message.
        offset: usize,
        /// The number of trailing bytes.
        remaining: usize,
    },
}

/// An error from encoding a message.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum EncodeError {
    /// A field has a non-default value in a version that does not support it.
    #[error("Attempted to write a non-default {field} at version {version}")]
    UnsupportedField {
        /// Kafka's name for the field.
        field: &'static str,
        /// The version.
        version: i16,
    },
    /// A field is null but is not nullable in this version.
    #[error("{field} is null, which version {version} does not allow")]
    Null {
        /// Kafka's name for the field.
        field: &'static str,
        /// The version.
        version: i16,
    },
    /// Unknown tagged fields in a version that does not support tagged fields.
    #[error("Tagged fields were set, but version {version} of this message does not support them.")]
    TaggedFieldsNotSupported {
        /// The version.
        version: i16,
    },
    /// Unknown tagged fields that are not in strictly ascending order, or that carry a known tag.
    #[error("tag {tag} is out of order or set twice")]
    TagOrder {
        /// The tag.
        tag: u32,
    },
    /// A string longer than 32767 bytes.
    #[error("a string of {length} bytes is too long to be serialized")]
    StringTooLong {
        /// The length of the string in bytes.
        length: usize,
    },
    /// A byte field, array or frame whose length does not fit in a signed 32-bit integer.
    #[error("a length of {length} is too large to be serialized")]
    TooLarge {
        /// The length or count.
        length: usize,
    },
    /// A message with a record slot cannot be encoded into a contiguous buffer.
    #[error("a record slot cannot be written to a contiguous buffer")]
    SlotNotAllowed,
    /// A version that the schema does not define.
    #[error("Can't write version {version} of {message}")]
    UnsupportedVersion {
        /// The schema.
        message: &'static str,
        /// The version.
        version: i16,
    },
}
