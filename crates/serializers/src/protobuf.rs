//! Conversion between Protobuf binary data and Protobuf's canonical JSON mapping.

use ottla_registry::decoding::decode_message;
use ottla_registry::schema::protobuf::ProtobufSchema;
use prost_reflect::prost::Message as _;
use prost_reflect::{DeserializeOptions, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde::Deserializer;

use crate::error::Error;

/// Returns the message at `indexes`. The first index selects a top-level message, and each further
/// index selects a nested message.
///
/// # Errors
/// Fails if the schema has no such message.
pub fn message_at(schema: &ProtobufSchema, indexes: &[usize]) -> Result<MessageDescriptor, Error> {
    let missing = || Error::data(format!("the schema has no message at {indexes:?}"));
    schema.message_at(indexes).ok_or_else(missing)
}

/// Returns the message indexes for `name`, which may omit the file's package.
///
/// # Errors
/// Fails if the schema has no such message.
pub fn indexes_of(schema: &ProtobufSchema, name: &str) -> Result<Vec<usize>, Error> {
    schema.indexes_of(name).ok_or_else(|| Error::data(format!("the schema has no message {name}")))
}

/// Appends the encoded message to `out`.
///
/// # Errors
/// Fails if the value does not match the message type.
pub fn encode<'de, D: Deserializer<'de, Error = serde_json::Error>>(
    message: MessageDescriptor,
    value: D,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    let options = DeserializeOptions::new();
    let message = DynamicMessage::deserialize_with_options(message, value, &options)?;
    message.encode(out).map_err(|error| Error::data(error.to_string()))
}

/// Decodes a message to a JSON string. Unset fields appear with their default values.
///
/// # Errors
/// Fails if the bytes are not a valid message of this type.
pub fn decode(message: MessageDescriptor, bytes: &[u8]) -> Result<String, Error> {
    decode_with(message, bytes, SerializeOptions::new())
}

/// Like [`decode`], but keeps the schema's field names and writes 64-bit integers as numbers
/// instead of strings.
///
/// # Errors
/// Fails if the bytes are not a valid message of this type.
pub fn decode_as_declared(message: MessageDescriptor, bytes: &[u8]) -> Result<String, Error> {
    let options = SerializeOptions::new().use_proto_field_name(true);
    decode_with(message, bytes, options.stringify_64_bit_integers(false))
}

fn decode_with(
    message: MessageDescriptor,
    bytes: &[u8],
    options: SerializeOptions,
) -> Result<String, Error> {
    let message = decode_message(message, bytes)
        .map_err(|error| Error::data(format!("invalid Protobuf data: {error}")))?;
    let mut text = Vec::new();
    let options = options.skip_default_fields(false);
    message.serialize_with_options(&mut serde_json::Serializer::new(&mut text), &options)?;
    String::from_utf8(text).map_err(|error| Error::data(error.to_string()))
}
