//! Registry responses that describe a schema.

use std::sync::Arc;

use ottla_registry::schema::SchemaType;
use ottla_registry::state::content::{Guid, Metadata, Reference, RuleSet};
use serde::Deserialize;
use serde::de::Error as _;

use crate::client::{ClientError, RegisteredSchema, Schema};

/// A schema with its IDs, metadata and rules. Registries older than 8.0 return no GUID, and return
/// fewer fields in response to a registration.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct SchemaDetails {
    /// The schema ID, if known.
    pub id: Option<i32>,
    /// The version within the subject, if known.
    pub version: Option<i32>,
    /// The globally unique ID, if the registry reports one.
    pub guid: Option<Guid>,
    /// The schema and its references.
    pub schema: Arc<Schema>,
    /// The tags and properties registered with the schema.
    pub metadata: Option<Metadata>,
    /// The rules registered with the schema.
    pub rule_set: Option<RuleSet>,
}

/// The raw response. Any field may be missing or null.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct SchemaResponse {
    id: Option<i32>,
    version: Option<i32>,
    guid: Option<String>,
    schema_type: Option<SchemaType>,
    schema: Option<String>,
    references: Option<Vec<Reference>>,
    metadata: Option<Metadata>,
    rule_set: Option<RuleSet>,
}

impl SchemaResponse {
    /// Converts a fetch response, which must contain the schema.
    pub(crate) fn into_fetched(self) -> Result<SchemaDetails, ClientError> {
        match self.schema {
            Some(_) => Ok(self.with_fallback(&Schema::default())),
            None => Err(serde_json::Error::missing_field("schema").into()),
        }
    }

    /// Converts the response from registering or looking up `sent`. The response must contain the
    /// ID.
    pub(crate) fn into_submitted(self, sent: &Schema) -> Result<SchemaDetails, ClientError> {
        match self.id {
            Some(_) => Ok(self.with_fallback(sent)),
            None => Err(serde_json::Error::missing_field("id").into()),
        }
    }

    fn with_fallback(self, known: &Schema) -> SchemaDetails {
        let schema = self.schema.map_or_else(
            || known.clone(),
            |schema| Schema {
                schema_type: self.schema_type.unwrap_or_default(),
                schema,
                references: self.references.unwrap_or_default(),
            },
        );
        SchemaDetails {
            id: self.id,
            version: self.version,
            guid: self.guid.and_then(|guid| guid.parse().ok()),
            schema: Arc::new(schema),
            metadata: self.metadata,
            rule_set: self.rule_set,
        }
    }
}

impl SchemaDetails {
    /// Sets the schema ID, for callers that obtained it separately.
    #[must_use]
    pub fn with_id(self, id: i32) -> Self {
        Self { id: Some(id), ..self }
    }

    /// Converts the details to a subject version. Fails if the ID or version is missing.
    pub(crate) fn version_of_subject(&self) -> Result<RegisteredSchema, ClientError> {
        match (self.id, self.version) {
            (Some(id), Some(version)) => {
                Ok(RegisteredSchema { id, version, schema: Schema::clone(&self.schema) })
            }
            (None, _) => Err(serde_json::Error::missing_field("id").into()),
            (_, None) => Err(serde_json::Error::missing_field("version").into()),
        }
    }
}
