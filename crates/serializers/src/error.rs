//! Errors of serializers.

use ottla_registry::rules::MissedRule;
use ottla_registry::schema::InvalidSchema;
use ottla_registry_client::{ClientError, ConfigError};

/// Failure to serialize or deserialize a value.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The registry cannot be reached, or refuses.
    #[error(transparent)]
    Registry(#[from] ClientError),
    /// A setting is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// A schema that this library does not understand.
    #[error("invalid schema: {0}")]
    Schema(#[from] InvalidSchema),
    /// A value that does not fit its schema, or bytes that are not of it.
    #[error("{0}")]
    Data(String),
    /// A value cannot be converted to or from JSON.
    #[error(transparent)]
    Json(#[from] serde_json::Error),
    /// A rule of the schema that would have to run, to encrypt data for example.
    #[error("{0}")]
    Rule(MissedRule),
}

impl Error {
    /// Returns true if the registry could not be asked, and may answer later.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        matches!(self, Self::Registry(error) if error.is_outage())
    }

    pub(crate) fn data(detail: impl Into<String>) -> Self {
        Self::Data(detail.into())
    }
}
