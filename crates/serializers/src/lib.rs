//! Serializers and deserializers that use a schema registry and Confluent's wire format.
//!
//! Values are Rust types that implement the `serde` traits. A [`Serializer`] writes one schema. A
//! [`Deserializer`] reads any format, using the schema that each record refers to.
//!
//! ```no_run
//! use std::sync::Arc;
//!
//! use ottla_serializers::{
//!     Deserializer, Error, Field, RegistryClient, RegistryClientConfig, Schema, SchemaType, Serializer, SerializerConfig,
//! };
//! use serde::{Deserialize, Serialize};
//!
//! #[derive(Serialize, Deserialize)]
//! struct Order {
//!     id: i64,
//!     note: Option<String>,
//! }
//!
//! const ORDER: &str = r#"{"type": "record", "name": "Order", "fields": [
//!     {"name": "id", "type": "long"},
//!     {"name": "note", "type": ["null", "string"], "default": null}]}"#;
//!
//! # async fn run() -> Result<(), Error> {
//! let registry = Arc::new(RegistryClient::new(RegistryClientConfig::new("http://localhost:8081"))?);
//! let schema = Schema::new(SchemaType::Avro, ORDER);
//! let serializer = Serializer::new(Arc::clone(&registry), schema, SerializerConfig::new(Field::Value));
//! let bytes = serializer.serialize("orders", &Order { id: 7, note: None }).await?;
//!
//! let deserializer = Deserializer::new(registry, Field::Value);
//! let order: Order = deserializer.deserialize("orders", &bytes).await?;
//! # Ok(())
//! # }
//! ```
//!
//! # Cargo features
//! - `tls` (default): supports registries with `https` URLs. Requires a C compiler.
//!
//! # Layout
//! - [`serializer`], [`deserializer`]: convert values to and from bytes
//! - [`config`]: subject naming and schema registration
//! - [`settings`]: the full set of Confluent-compatible properties
//! - [`framing`]: the wire format of schema IDs
//! - [`avro`], [`protobuf`]: convert these formats to and from JSON
//! - `schema`: resolves schemas and their references
//! - `subjects`: resolves the subject for a topic

#![warn(missing_docs)]

pub mod avro;
pub mod config;
pub mod deserializer;
mod error;
pub mod framing;
pub mod protobuf;
mod schema;
pub mod serializer;
pub mod settings;
mod subjects;

pub use config::{Field, SerializerConfig, SubjectNameStrategy};
pub use deserializer::Deserializer;
pub use error::Error;
pub use ottla_registry_client::{
    ClientError, ConfigError, Reference, RegistryClient, RegistryClientConfig, Schema, SchemaId,
    SchemaType,
};
pub use ottla_wire::records::RecordHeader;
pub use schema::{ReaderSchema, WriterSchema, load, resolve};
pub use serializer::Serializer;
pub use settings::{IdLocation, ReaderSettings, WriterSettings};

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;
