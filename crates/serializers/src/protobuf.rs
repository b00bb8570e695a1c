//! Protobuf's binary data, written from JSON and read into it, in Protobuf's own JSON format.

use ottla_registry::decoding::decode_message;
use ottla_registry::schema::protobuf::ProtobufSchema;
use prost_reflect::prost::Message as _;
use prost_reflect::{DeserializeOptions, DynamicMessage, MessageDescriptor, SerializeOptions};
use serde::Deserializer;

use crate::error::Error;

/// The message at a path of indexes: in the file, then among the messages that were declared inside that one.
///
/// # Errors
/// When the schema has none.
pub fn message_at(schema: &ProtobufSchema, indexes: &[usize]) -> Result<MessageDescriptor, Error> {
    let missing = || Error::data(format!("the schema has no message at {indexes:?}"));
    schema.message_at(indexes).ok_or_else(missing)
}

/// The path of the message of that name, with or without the file's package.
///
/// # Errors
/// When the schema has none.
pub fn indexes_of(schema: &ProtobufSchema, name: &str) -> Result<Vec<usize>, Error> {
    schema.indexes_of(name).ok_or_else(|| Error::data(format!("the schema has no message {name}")))
}

/// Appends a message to `out`.
///
/// # Errors
/// When the value does not fit the message.
pub fn encode<'de, D: Deserializer<'de, Error = serde_json::Error>>(
    message: MessageDescriptor,
    value: D,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    let options = DeserializeOptions::new();
    let message = DynamicMessage::deserialize_with_options(message, value, &options)?;
    message.encode(out).map_err(|error| Error::data(error.to_string()))
}

/// Reads a message as a JSON text. Fields without a value have their defaults.
///
/// # Errors
/// When the bytes are not such a message.
pub fn decode(message: MessageDescriptor, bytes: &[u8]) -> Result<String, Error> {
    decode_with(message, bytes, SerializeOptions::new())
}

/// As [`decode`], but fields have the names of the schema, and numbers of 64 bits are no texts.
///
/// # Errors
/// When the bytes are not such a message.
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
