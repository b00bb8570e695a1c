//! Encodes values in Avro without a schema registry, for files that embed their schema.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connect_api::data::{Schema, SchemaAndValue};
use ottla_registry::schema::{ParsedSchema, SchemaType};

use crate::avro::Avro;
use crate::converter::Format as _;

/// Encodes values for a Connect schema using the Avro converter's mapping.
pub struct AvroEncoder {
    mapping: Avro,
    schema_text: String,
    schema: ParsedSchema,
}

impl AvroEncoder {
    /// Creates an encoder from the converter's settings. `schema` is `None` for schemaless data.
    ///
    /// # Errors
    /// The schema cannot be expressed in Avro.
    pub fn new(settings: &Properties, schema: Option<&Arc<Schema>>) -> Result<Self, ConnectError> {
        let mapping = Avro::for_files(settings);
        let schema_text = mapping.to_schema_text(schema)?;
        let schema =
            ParsedSchema::parse(SchemaType::Avro, &schema_text, &[], false).map_err(|error| {
                ConnectError::data(format!("cannot derive an Avro schema for this data: {error}"))
            })?;
        Ok(Self { mapping, schema_text, schema })
    }

    /// Returns the Avro schema as JSON.
    pub fn schema_text(&self) -> &str {
        &self.schema_text
    }

    /// Encodes a value without a schema ID prefix.
    ///
    /// # Errors
    /// The value does not match the schema.
    pub fn encode(&self, value: &SchemaAndValue) -> Result<Vec<u8>, ConnectError> {
        let mut datum = Vec::new();
        self.mapping.write(&self.schema, value, &mut datum).map(|()| datum)
    }
}
