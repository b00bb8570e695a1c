//! Serialization and deserialization errors.

use ottla_registry::rules::MissedRule;
use ottla_registry::schema::InvalidSchema;
use ottla_registry_client::{ClientError, ConfigError};

/// Failure to serialize or deserialize a value.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The registry is unreachable or rejected the request.
    #[error(transparent)]
    Registry(#[from] ClientError),
    /// A setting is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The schema cannot be parsed.
    #[error("invalid schema: {0}")]
    Schema(#[from] InvalidSchema),
    /// A value or its serialized bytes do not match the schema.
    #[error("{0}")]
    Data(String),
    /// A value cannot be converted to or from JSON.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// The schema requires a rule, such as encryption, that this library cannot execute.
    #[error("{0}")]
    Rule(MissedRule),
}

impl Error {
    /// Returns true if the registry is unavailable, so a retry may succeed.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        matches!(self, Self::Registry(error) if error.is_outage())
    }

    pub(crate) fn data(detail: impl Into<String>) -> Self {
        Self::Data(detail.into())
    }
}
