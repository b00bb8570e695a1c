//! Values in Avro's encoding without a registry, for files that carry their schema.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connect_api::data::{Schema, SchemaAndValue};
use ottla_registry::schema::{ParsedSchema, SchemaType};

use crate::avro::Avro;
use crate::converter::Format as _;

/// Encodes the values of one of Connect's schemas, by the mapping of the Avro converter.
pub struct AvroEncoder {
    mapping: Avro,
    schema_text: String,
    schema: ParsedSchema,
}

impl AvroEncoder {
    /// An encoder with the converter's settings. `None` is the schema of data without one.
    ///
    /// # Errors
    /// Avro has no such schema.
    pub fn new(settings: &Properties, schema: Option<&Arc<Schema>>) -> Result<Self, ConnectError> {
        let mapping = Avro::new(settings);
        let schema_text = mapping.describe(schema)?;
        let schema =
            ParsedSchema::parse(SchemaType::Avro, &schema_text, &[], false).map_err(|error| {
                ConnectError::data(format!("no Avro schema for this data: {error}"))
            })?;
        Ok(Self { mapping, schema_text, schema })
    }

    /// Avro's schema, as JSON.
    pub fn schema_text(&self) -> &str {
        &self.schema_text
    }

    /// The bytes of a value, with nothing in front of them.
    ///
    /// # Errors
    /// The value does not fit the schema.
    pub fn encode(&self, value: &SchemaAndValue) -> Result<Vec<u8>, ConnectError> {
        let mut datum = Vec::new();
        self.mapping.write(&self.schema, value, &mut datum).map(|()| datum)
    }
}
