//! REST clients for the two registries, with errors that contain no secrets.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_http_client::Method;
use ottla_metadata::config::broker::{CONFLUENT_SCHEMA_REGISTRY_URL, OTTLA_REGISTRY_LISTENER};
use ottla_mirror::config::{Properties, SCHEMAS_URL, SCHEMAS_USER_INFO};
use ottla_registry_client::{ClientError, RegistryClient, RegistryClientConfig};
use ottla_schema_validation::RegistrySource;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::host::HostParts;
use crate::source::MirrorError;

const TLS_PREFIX: &str = "ottla.schemas.ssl.";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Hosted registries limit the requests per second, and respond with status 429 beyond that.
const THROTTLE_BACKOFF: Duration = Duration::from_secs(1);
const THROTTLE_RETRIES_MAX: u32 = 10;

/// A client for one of the registries.
#[derive(Clone)]
pub(super) struct Registry {
    client: Arc<RegistryClient>,
    role: Role,
}

#[derive(Clone, Copy)]
enum Role {
    /// The address is secret if it comes from a config provider.
    Source {
        has_secret_address: bool,
    },
    Destination,
}

/// A failed request.
#[derive(Debug, thiserror::Error)]
#[error("{message}")]
pub(super) struct RegistryError {
    /// The HTTP status, if there was an error response.
    status: Option<u32>,
    message: String,
}

/// Returns the registry that this broker also uses for schema validation.
pub(super) fn configured(host: &HostParts) -> Result<&RegistrySource, String> {
    host.registry.as_deref().ok_or_else(|| {
        format!(
            "Broker {} has no schema registry to import {} into. Set {OTTLA_REGISTRY_LISTENER} or \
             {CONFLUENT_SCHEMA_REGISTRY_URL} on every broker.",
            host.node_id, SCHEMAS_URL.name
        )
    })
}

impl Registry {
    /// Creates the source's client from a mirror's settings, before and after resolving providers.
    pub fn source(stored: &Properties, resolved: &Properties) -> Result<Self, String> {
        let urls = resolved.text(&SCHEMAS_URL);
        let user_info = resolved.text(&SCHEMAS_USER_INFO);
        let invalid_url = format!(
            "{} must be a list of http:// or https:// URLs without credentials, which belong in {}.",
            SCHEMAS_URL.name, SCHEMAS_USER_INFO.name
        );
        if !urls
            .split(',')
            .all(|url| url.contains("://") && !url.trim().contains(['@', '?', '#', ' ']))
        {
            return Err(invalid_url);
        }
        if !user_info.is_empty() && !user_info.contains(':') {
            return Err(format!("{} must have the form USER:PASSWORD.", SCHEMAS_USER_INFO.name));
        }
        let mut values = BTreeMap::from([("schema.registry.url".to_owned(), urls.to_owned())]);
        values.extend(resolved.0.iter().filter_map(|(name, value)| {
            Some((format!("schema.registry.ssl.{}", name.strip_prefix(TLS_PREFIX)?), value.clone()))
        }));
        // The client's own messages quote values.
        let mut config = RegistryClientConfig::from_properties(&values).map_err(|_| {
            format!(
                "The certificates for {} cannot be loaded. Check {TLS_PREFIX}*.",
                SCHEMAS_URL.name
            )
        })?;
        config.user_info = (!user_info.is_empty()).then(|| user_info.to_owned());
        let client = RegistryClient::new(config).map_err(|_| invalid_url)?;
        Ok(Self::new(
            client,
            Role::Source { has_secret_address: stored.text(&SCHEMAS_URL) != urls },
        ))
    }

    pub async fn destination(host: &HostParts) -> Result<Self, MirrorError> {
        let client = configured(host).map_err(MirrorError::Failed)?.new_client().await;
        client.map(|client| Self::new(client, Role::Destination)).map_err(|reason| {
            MirrorError::Failed(format!("The destination's schema registry is unusable: {reason}."))
        })
    }

    fn new(client: RegistryClient, role: Role) -> Self {
        Self { client: Arc::new(client.with_timeout(REQUEST_TIMEOUT)), role }
    }

    /// Returns true if the registry stores its schemas in this cluster.
    pub async fn is_local(&self, host: &HostParts) -> Result<bool, RegistryError> {
        match self.get::<Value>("/v1/metadata/id").await {
            Ok(id) => Ok(id["scope"]["clusters"]["kafka-cluster"] == host.broker.cluster_id()),
            // Other implementations lack or restrict this endpoint.
            Err(error) if error.status.is_some() && matches!(self.role, Role::Source { .. }) => {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Fails if the destination is another cluster's registry. During a migration, brokers may well
    /// validate records against the source's registry, which a mirror must never change.
    pub async fn check_is_local(&self, host: &HostParts) -> Result<(), MirrorError> {
        if self.is_local(host).await? {
            return Ok(());
        }
        Err(MirrorError::Failed(format!(
            "No schemas are imported, because the registry at {CONFLUENT_SCHEMA_REGISTRY_URL} \
             belongs to another cluster."
        )))
    }

    pub async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, RegistryError> {
        self.send(Method::GET, path, None).await
    }

    /// Like [`Self::get`], but returns `None` for status 404.
    pub async fn find<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>, RegistryError> {
        match self.get(path).await {
            Err(RegistryError { status: Some(404), .. }) => Ok(None),
            result => result.map(Some),
        }
    }

    pub async fn post(&self, path: &str, body: &Value) -> Result<Value, RegistryError> {
        self.send(Method::POST, path, Some(body)).await
    }

    pub async fn put(&self, path: &str, body: &Value) -> Result<(), RegistryError> {
        self.send::<Value>(Method::PUT, path, Some(body)).await.map(drop)
    }

    /// Deletes a resource, unless it has already been deleted.
    pub async fn delete(&self, path: &str) -> Result<(), RegistryError> {
        match self.send::<Value>(Method::DELETE, path, None).await {
            Ok(_) | Err(RegistryError { status: Some(404), .. }) => Ok(()),
            Err(error) => Err(error),
        }
    }

    async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<T, RegistryError> {
        let mut retries = 0;
        loop {
            let body = body.map(Value::to_string).unwrap_or_default().into_bytes();
            let error = match self.client.send(method.clone(), path, body).await {
                Ok(response) => return Ok(response),
                Err(error) => self.describe(&error),
            };
            if error.status != Some(429) || retries == THROTTLE_RETRIES_MAX {
                return Err(error);
            }
            retries += 1;
            tokio::time::sleep(THROTTLE_BACKOFF).await;
        }
    }

    /// The source's responses are never quoted, because a gateway may echo the credentials.
    fn describe(&self, error: &ClientError) -> RegistryError {
        let status = match *error {
            ClientError::Refused { code, .. } => Some(if code < 1000 { code } else { code / 100 }),
            _ => None,
        };
        let is_denied = matches!(status, Some(401 | 403));
        let Role::Source { has_secret_address } = self.role else {
            let hint = if is_denied {
                " The brokers' confluent.basic.auth.user.info must be a login that can change it."
            } else {
                ""
            };
            let message =
                format!("A request to the destination's schema registry failed: {error}.{hint}");
            return RegistryError { status, message };
        };
        let problem = match error {
            ClientError::Refused { code, .. } if is_denied => {
                format!("denied access with error {code}. Check {}", SCHEMAS_USER_INFO.name)
            }
            ClientError::Refused { code, .. } => format!("responded with error {code}"),
            ClientError::Response(_) => "sent a response that cannot be parsed".to_owned(),
            _ if has_secret_address => "is unreachable".to_owned(),
            _ => format!("is unreachable: {error}"),
        };
        let message = format!("The schema registry at {} {problem}.", SCHEMAS_URL.name);
        RegistryError { status, message }
    }
}

impl RegistryError {
    /// Returns true if the registry works, but rejects this particular request.
    pub fn is_rejection(&self) -> bool {
        matches!(self.status, Some(400 | 404 | 405 | 409 | 413 | 422))
    }
}

impl From<RegistryError> for MirrorError {
    fn from(error: RegistryError) -> Self {
        match error.status {
            None | Some(429 | 500..) => Self::Unavailable(error.message),
            Some(_) => Self::Failed(error.message),
        }
    }
}
