//! Converters of Kafka Connect for records whose schemas are in a registry, by the names of Confluent's classes and with
//! their mapping between the schemas of Connect and those of the registry.
//!
//! # Layout
//! - `converter`: what the three have in common: the registry, the framing, remembered schemas
//! - `avro`, `json_schema`, `protobuf`: the mapping of one format each
//! - `avro_encoder`: that of Avro without a registry, for files
//! - `known`: types that come again in a schema
//! - `options`: settings that choose between mappings

mod avro;
mod avro_encoder;
#[cfg(test)]
mod cases;
mod converter;
mod json_schema;
mod known;
#[cfg(test)]
mod leaves;
mod options;
mod protobuf;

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
