//! Fetches schemas from the registry. A failed lookup produces a bad record only if the registry
//! explicitly reports that the schema does not exist, and still does so after the client's retries.

use ottla_registry::framing::SchemaId;
use ottla_registry::schema::ParsedSchema;
use ottla_registry_client::{ClientError, RegistryClient, Schema};
use ottla_supervision::JobMonitor;

use crate::error::Outage;

/// The registry's error codes for a missing subject, version and schema.
const NOT_FOUND: std::ops::RangeInclusive<u32> = 40401..=40403;

const NO_REGISTRY: &str = "this node has no schema registry configured; hint: set ottla.registry.listener, or \
     schema.registry.url in the file that ottla.iceberg.config names";

/// Returns the schema with this ID, or the reason why it is missing or invalid. Retries while the
/// registry is unavailable.
pub(super) async fn find(
    registry: Option<&RegistryClient>,
    topic: &str,
    id: SchemaId,
    jobs: &JobMonitor,
) -> Result<ParsedSchema, String> {
    let mut outage = Outage::new(topic, "get a schema", jobs);
    loop {
        let error = match registry {
            None => NO_REGISTRY.to_owned(),
            Some(registry) => match fetch(registry, topic, id).await {
                Err(ClientError::Refused { code, message }) if NOT_FOUND.contains(&code) => {
                    return Err(message);
                }
                Err(error) => error.to_string(),
                Ok(found) => {
                    outage.end();
                    return found;
                }
            },
        };
        outage.back_off(&error).await;
    }
}

async fn fetch(
    registry: &RegistryClient,
    topic: &str,
    id: SchemaId,
) -> Result<Result<ParsedSchema, String>, ClientError> {
    let details = registry.record_schema(id, &format!("{topic}-value")).await?;
    parse(registry, &details.schema).await
}

/// Fetches a schema's references and parses it. The inner error says why it is invalid.
pub(super) async fn parse(
    registry: &RegistryClient,
    schema: &Schema,
) -> Result<Result<ParsedSchema, String>, ClientError> {
    let dependencies = registry.dependencies(&schema.references).await?;
    let parsed = ParsedSchema::parse(schema.schema_type, &schema.schema, &dependencies, false);
    Ok(parsed.map_err(|error| error.to_string()))
}
