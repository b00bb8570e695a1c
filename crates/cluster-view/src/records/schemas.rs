//! A schema cache for a topic's keys or values.
//!
//! Failures are cached too, so that an unavailable registry, or binary data that only looks like
//! schema IDs, does not cause a request per record.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_registry::schema::ParsedSchema;
use ottla_serializers::avro::TopLevelBytes;
use ottla_serializers::{
    ClientError, Error, Field, RegistryClient, RegistryClientConfig, SchemaId, load,
};
use tokio::time::Instant;

/// Timeout for a registry request.
const WAIT_TIMEOUT: Duration = Duration::from_secs(3);
/// How long an error for one ID is cached. The registry instance may only be lagging.
const MISS_TTL: Duration = Duration::from_secs(1);
/// How long an outage is cached.
const FAILURE_TTL: Duration = Duration::from_secs(30);
/// Maximum number of IDs whose lookups fail within that time.
const MISSES_MAX: usize = 100;
/// Maximum number of cached schemas.
const SCHEMAS_MAX: usize = 1000;

/// A schema from the registry.
pub(super) struct Schema {
    pub(super) id: Option<i32>,
    pub(super) parsed: ParsedSchema,
}

/// Schemas by ID.
pub(super) struct SchemaCache {
    registry: Result<RegistryClient, String>,
    field: Field,
    subject: String,
    pub(super) top_level_bytes: TopLevelBytes,
    cache: HashMap<SchemaId, Arc<Schema>>,
    /// The time and the reason of each ID's last failure.
    failures: HashMap<SchemaId, (Instant, String)>,
    /// The cached outage. No requests are sent while it is set.
    outage: Option<String>,
    failed_at: Instant,
}

impl SchemaCache {
    pub(super) fn new(registry: Option<RegistryClientConfig>, topic: &str, field: Field) -> Self {
        Self {
            registry: registry
                .ok_or_else(|| "no schema registry is configured".to_owned())
                .and_then(client),
            field,
            subject: field.subject(topic),
            top_level_bytes: TopLevelBytes::default(),
            cache: HashMap::new(),
            failures: HashMap::new(),
            outage: None,
            failed_at: Instant::now(),
        }
    }

    pub(super) fn field(&self) -> Field {
        self.field
    }

    /// Returns the reason if the registry is currently considered unavailable.
    pub(super) fn outage(&self) -> Option<&str> {
        self.outage.as_deref()
    }

    /// Returns the schema with this ID, or the reason why it is unavailable.
    pub(super) async fn find(&mut self, id: SchemaId) -> Result<Arc<Schema>, String> {
        if let Some(schema) = self.cache.get(&id) {
            return Ok(Arc::clone(schema));
        }
        self.lookup(id).await.map_err(|reason| format!("needs the schema {id}, but {reason}"))
    }

    async fn lookup(&mut self, id: SchemaId) -> Result<Arc<Schema>, String> {
        let registry = self.registry.as_ref().map_err(String::clone)?;
        if self.failed_at.elapsed() > FAILURE_TTL {
            self.outage = None;
            self.failed_at = Instant::now();
            self.failures.clear();
        }
        let miss = self.failures.get(&id).filter(|(at, _)| at.elapsed() < MISS_TTL);
        if let Some(reason) = self.outage.as_ref().or(miss.map(|(_, reason)| reason)) {
            return Err(reason.clone());
        }
        self.failures.remove(&id);
        if self.failures.len() == MISSES_MAX {
            return Err(format!("lookups are paused because {MISSES_MAX} other lookups failed"));
        }
        match fetch(registry, id, &self.subject).await {
            Ok(schema) => {
                if self.cache.len() == SCHEMAS_MAX {
                    self.cache.clear();
                }
                self.cache.insert(id, Arc::clone(&schema));
                Ok(schema)
            }
            Err(error) => Err(match outage(&error) {
                Some(reason) => {
                    self.failed_at = Instant::now();
                    self.outage.insert(reason).clone()
                }
                None => {
                    let reason = format!("the registry returned: {error}");
                    self.failures.insert(id, (Instant::now(), reason.clone()));
                    reason
                }
            }),
        }
    }
}

/// Creates a registry client with a timeout short enough for interactive use.
pub(super) fn client(config: RegistryClientConfig) -> Result<RegistryClient, String> {
    let config = RegistryClientConfig { timeout: WAIT_TIMEOUT, ..config };
    RegistryClient::new(config).map_err(|error| error.to_string())
}

/// Returns the HTTP status of a registry error. A registry error code is the status, optionally
/// followed by two more digits.
fn status(error: &Error) -> Option<u32> {
    let Error::Registry(ClientError::Refused { code, .. }) = error else { return None };
    Some(if *code < 1000 { *code } else { code / 100 })
}

/// Returns a message if the error would affect every other schema as well.
pub(super) fn outage(error: &Error) -> Option<String> {
    match status(error) {
        Some(401) => Some("the schema registry requires a login".to_owned()),
        Some(403) => Some("the schema registry denies access to this user".to_owned()),
        _ => {
            // A proxy without a registry behind it answers with a plain 404 or with its own page.
            let is_foreign = matches!(
                error,
                Error::Registry(ClientError::Refused { code: 404, .. } | ClientError::Response(_))
            );
            (is_foreign || error.is_outage())
                .then(|| format!("the schema registry does not answer: {error}"))
        }
    }
}

async fn fetch(
    registry: &RegistryClient,
    id: SchemaId,
    subject: &str,
) -> Result<Arc<Schema>, Error> {
    let details = registry.details(id, subject).await?;
    let parsed = load(registry, &details.schema).await?;
    let id = match id {
        SchemaId::Id(id) => Some(id),
        SchemaId::Guid(_) => details.id,
    };
    Ok(Arc::new(Schema { id, parsed }))
}
