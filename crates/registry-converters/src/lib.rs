//! Kafka Connect converters for records whose schemas are stored in a schema registry. They use
//! Confluent's class names and Confluent's mapping between Connect schemas and registry schemas.
//!
//! # Layout
//! - `converter`: shared code for registry access, framing and schema caching
//! - `avro`, `json_schema`, `protobuf`: the mapping for each format
//! - `avro_encoder`: the Avro mapping without a registry, for files
//! - `evolution`: registration of a source's schema after a migration
//! - `untyped`: types for the nulls and empty arrays of an outbox payload
//! - `zoned`: instants with microseconds
//! - `struct_cache`: a cache for types that occur repeatedly in a schema
//! - `options`: settings that affect the mapping

mod avro;
mod avro_encoder;
#[cfg(test)]
mod cases;
mod converter;
mod evolution;
mod json_schema;
#[cfg(test)]
mod leaves;
mod options;
mod protobuf;
mod struct_cache;
mod untyped;
mod zoned;

use ottla_connect_api::convert::ConverterPlugin;

pub use avro_encoder::AvroEncoder;
use converter::RegistryConverter;

/// The converters, sorted by class.
pub const CONVERTERS: [ConverterPlugin; 3] = [
    ConverterPlugin::new("io.confluent.connect.avro.AvroConverter", options::avro, |properties| {
        Ok(Box::new(RegistryConverter::<avro::Avro>::new(properties)?))
    }),
    ConverterPlugin::new(
        "io.confluent.connect.json.JsonSchemaConverter",
        options::json_schema,
        |properties| Ok(Box::new(RegistryConverter::<json_schema::JsonSchema>::new(properties)?)),
    ),
    ConverterPlugin::new(
        "io.confluent.connect.protobuf.ProtobufConverter",
        options::protobuf,
        |properties| Ok(Box::new(RegistryConverter::<protobuf::Protobuf>::new(properties)?)),
    ),
];
