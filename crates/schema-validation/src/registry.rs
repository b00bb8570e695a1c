//! Looks up schemas in a Confluent-compatible registry over HTTP.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use ottla_metadata::config::Values;
use ottla_metadata::config::broker::{CONFLUENT_SCHEMA_REGISTRY_URL, SASL_JAAS_CONFIG};
use ottla_registry::framing::SchemaId;
use ottla_registry_client::http::HttpError;
use ottla_registry_client::{ClientError, ConfigError, RegistryClient, RegistryClientConfig};
use parking_lot::Mutex;
use tokio::sync::SetOnce;

use crate::source::{SchemaSource, SchemaText, SourceError};

/// The usual timeout for a request to one registry instance. It leaves a waiting produce request
/// time to try a second instance.
const TIMEOUT_MIN: Duration = Duration::from_secs(4);

/// The timeout doubles up to this limit while requests time out. An embedded registry loads its
/// schemas during its first request, and would never finish if every request gave up early.
const TIMEOUT_MAX: Duration = Duration::from_secs(32);

/// The settings of a registry client, under the names that Confluent's serializers use.
type ClientSettings = BTreeMap<String, String>;

/// Translates a node's `confluent.*` settings to the settings of a registry client.
#[must_use]
pub fn configured_client_settings(node: &Values) -> ClientSettings {
    let mut settings = ClientSettings::new();
    for (name, value) in node {
        let Some(own) = name.strip_prefix("confluent.") else { continue };
        if own.starts_with("ssl.") {
            settings.insert(format!("schema.registry.{own}"), value.clone());
        } else if name == CONFLUENT_SCHEMA_REGISTRY_URL.name() || own.contains(".auth.") {
            let value = value.trim();
            settings.extend((!value.is_empty()).then(|| (own.to_owned(), value.to_owned())));
        }
    }
    // Confluent ignores credentials unless their source is selected too.
    for (credentials, source, selected) in [
        ("basic.auth.user.info", "basic.auth.credentials.source", "USER_INFO"),
        ("bearer.auth.token", "bearer.auth.credentials.source", "STATIC_TOKEN"),
    ] {
        if settings.contains_key(credentials) {
            settings.entry(source.to_owned()).or_insert_with(|| selected.to_owned());
        }
    }
    let inherited = node.get_key_value(SASL_JAAS_CONFIG.name());
    settings.extend(inherited.map(|(name, value)| (name.clone(), value.clone())));
    settings
}

/// A registry whose address may be provided later, because an embedded registry starts after its
/// broker. Lookups wait until then.
#[derive(Default)]
pub struct RegistrySource {
    connection: SetOnce<Result<Connection, String>>,
}

struct Connection {
    settings: ClientSettings,
    client: Mutex<RegistryClient>,
    timeout: Mutex<Duration>,
}

impl RegistrySource {
    /// Sets the registry's address and credentials, without contacting it.
    ///
    /// # Errors
    /// A setting is invalid. Lookups then fail with the same message.
    pub fn connect(&self, settings: ClientSettings) -> Result<(), String> {
        match new_client(&settings) {
            Ok(client) => {
                let timeout = Mutex::new(TIMEOUT_MIN);
                self.set(Ok(Connection { settings, client: Mutex::new(client), timeout }));
                Ok(())
            }
            Err(ConfigError(message)) => {
                let message = message.replace("schema.registry.ssl.", "confluent.ssl.");
                self.fail(message.clone());
                Err(message)
            }
        }
    }

    /// Makes all lookups fail, because there is no registry to connect to.
    pub fn fail(&self, reason: String) {
        self.set(Err(reason));
    }

    /// Returns a separate client for the registry, once its address is known.
    ///
    /// # Errors
    /// The registry did not start, or a setting is invalid.
    pub async fn new_client(&self) -> Result<RegistryClient, String> {
        let connection = self.connection.wait().await.as_ref()?;
        new_client(&connection.settings).map_err(|ConfigError(message)| message)
    }

    fn set(&self, connection: Result<Connection, String>) {
        assert!(self.connection.set(connection).is_ok(), "the registry is set only once");
    }

    async fn connection(&self) -> Result<&Connection, SourceError> {
        let connection = self.connection.wait().await.as_ref();
        connection.map_err(|reason| SourceError::Unavailable(reason.clone()))
    }
}

#[async_trait]
impl SchemaSource for RegistrySource {
    async fn is_registered(&self, id: SchemaId, subject: &str) -> Result<bool, SourceError> {
        let connection = self.connection().await?;
        let (client, timeout) = connection.client();
        let lookup = client.retry_missing(id, subject, || client.is_registered(id, subject));
        connection.finish(lookup.await, timeout)
    }

    async fn schema(&self, id: SchemaId, subject: &str) -> Result<SchemaText, SourceError> {
        let connection = self.connection().await?;
        let (client, timeout) = connection.client();
        let lookup = client.retry_missing(id, subject, || client.details(id, subject));
        let details = connection.finish(lookup.await, timeout)?;
        let dependencies = match client.dependencies(&details.schema.references).await {
            Err(error) if error.is_not_found() => {
                return Err(SourceError::MissingReference(error.to_string()));
            }
            outcome => connection.finish(outcome, timeout)?,
        };
        let mut encoding_rules = details.rule_set.iter().flat_map(|rules| &rules.encoding_rules);
        Ok(SchemaText {
            schema_type: details.schema.schema_type,
            text: details.schema.schema.clone(),
            dependencies,
            has_encoding_rules: encoding_rules.any(|rule| !rule.disabled),
        })
    }
}

impl Connection {
    /// Returns a client for one lookup, and its timeout. A client is not reused, because its cache
    /// has no size limit and never expires.
    fn client(&self) -> (RegistryClient, Duration) {
        let timeout = *self.timeout.lock();
        (self.client.lock().with_empty_cache().with_timeout(timeout), timeout)
    }

    /// Adapts the connection to the outcome of requests that had this timeout.
    fn finish<T>(
        &self,
        outcome: Result<T, ClientError>,
        timeout: Duration,
    ) -> Result<T, SourceError> {
        let has_timed_out = matches!(outcome, Err(ClientError::Http(HttpError::Timeout { .. })));
        *self.timeout.lock() =
            if has_timed_out { TIMEOUT_MAX.min(2 * timeout) } else { TIMEOUT_MIN };
        outcome.map_err(|error| {
            if error.is_not_found() {
                return SourceError::UnknownId;
            }
            match self.reload_tls_files() {
                Ok(()) => SourceError::Unavailable(error.to_string()),
                Err(reload) => SourceError::Unavailable(format!("{error}; {reload}")),
            }
        })
    }

    /// Picks up renewed certificates, which matters once the old ones are no longer accepted.
    fn reload_tls_files(&self) -> Result<(), ConfigError> {
        let mut client = self.client.lock();
        if client.has_changed_tls_files() {
            *client = new_client(&self.settings)?;
        }
        Ok(())
    }
}

fn new_client(settings: &ClientSettings) -> Result<RegistryClient, ConfigError> {
    RegistryClient::new(RegistryClientConfig::from_properties(settings)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn node_settings_become_client_settings() {
        let node = [
            ("confluent.schema.registry.url", " https://a:1,https://b:2 "),
            ("confluent.basic.auth.user.info", "ann:secret"),
            ("confluent.ssl.truststore.location", "/trusted"),
            ("confluent.balancer.enable", "true"),
            ("ssl.keystore.location", "/node"),
        ];
        let node = node.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let settings = configured_client_settings(&node);
        let lines: Vec<String> =
            settings.iter().map(|(name, value)| format!("{name}={value}")).collect();
        let expected = [
            "basic.auth.credentials.source=USER_INFO",
            "basic.auth.user.info=ann:secret",
            "schema.registry.ssl.truststore.location=/trusted",
            "schema.registry.url=https://a:1,https://b:2",
        ];
        assert_eq!(lines, expected);
    }
}
