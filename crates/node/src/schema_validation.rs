//! Connects a broker to the schema registry that its produced records are validated against.

use std::sync::Arc;

use ottla_broker::Broker;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{
    CONFLUENT_SCHEMA_REGISTRY_URL, OTTLA_REGISTRY_LISTENER, OTTLA_SCHEMA_VALIDATION_CACHE_TTL_MS,
};
use ottla_schema_validation::{RegistrySource, Validator, configured_client_settings};
use ottla_supervision::JobMonitor;

use crate::error::StartError;
use crate::node::millis;

/// The schema registry of a broker.
pub(crate) struct SchemaRegistry {
    source: Arc<RegistrySource>,
    /// True if the registry runs in this process, so that its address is not known yet.
    is_embedded: bool,
}

impl SchemaRegistry {
    /// Reads the settings, without contacting the registry. Returns `None` if there is no registry.
    ///
    /// # Errors
    /// A URL, the credentials or the TLS settings are invalid.
    pub(crate) fn from_config(config: &ServerConfig) -> Result<Option<Self>, StartError> {
        let text = |setting| config.text(setting).filter(|text| !text.trim().is_empty());
        let Some(urls) = text(CONFLUENT_SCHEMA_REGISTRY_URL) else {
            let embedded = |_| Self { source: Arc::default(), is_embedded: true };
            return Ok(text(OTTLA_REGISTRY_LISTENER).map(embedded));
        };
        let invalid = |detail: &str| {
            StartError::new("cannot configure the schema registry for schema validation", detail)
                .hint(format!(
                    "check {CONFLUENT_SCHEMA_REGISTRY_URL} and the other confluent.* settings"
                ))
        };
        // Credentials in a URL without a scheme would not be hidden in DescribeConfigs.
        if urls.split(',').any(|url| url.contains('@') && !url.contains("://")) {
            return Err(invalid("a URL with credentials must start with http:// or https://"));
        }
        let source = Arc::<RegistrySource>::default();
        let settings = configured_client_settings(config.values());
        source.connect(settings).map_err(|message| invalid(&message))?;
        Ok(Some(Self { source, is_embedded: false }))
    }

    /// Makes the broker validate records against this registry.
    pub(crate) fn install(&self, broker: &Broker, config: &ServerConfig, jobs: &JobMonitor) {
        let cache_ttl = millis(config.long(OTTLA_SCHEMA_VALIDATION_CACHE_TTL_MS));
        let validator = Validator::new(Arc::clone(&self.source) as _, cache_ttl, jobs);
        broker.schema_validation.install(Arc::new(validator));
    }

    pub(crate) fn source(&self) -> Arc<RegistrySource> {
        Arc::clone(&self.source)
    }

    /// Returns the source if it is still waiting for the address of the embedded registry.
    pub(crate) fn embedded_source(&self) -> Option<&RegistrySource> {
        self.is_embedded.then_some(&*self.source)
    }
}
