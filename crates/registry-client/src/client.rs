//! Registers schemas and looks them up by subject or ID. Immutable results are cached.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Once};
use std::time::{Duration, Instant};

use bytes::Bytes;
use hyper::header::{ACCEPT, AUTHORIZATION, CONTENT_TYPE};
use hyper::{Method, Request, StatusCode};
use ottla_http_client::{HttpClient, HttpError, escaped};
use ottla_registry::framing::SchemaId;
use ottla_registry::schema::{Dependency, SchemaType};
use ottla_registry::state::Subject;
use ottla_registry::state::content::Reference;
use ottla_text_files::json_as_utf8;
use ottla_tls::ClientTls;
use parking_lot::Mutex;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::config::{Address, ConfigError, RegistryClientConfig};
use crate::details::{SchemaDetails, SchemaResponse};
use crate::misses::Misses;

const MEDIA_TYPE: &str = "application/vnd.schemaregistry.v1+json";

/// The pause between lookups of a schema that the registry does not have yet.
const MISS_BACKOFF: Duration = Duration::from_millis(250);

/// A schema and its references.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Schema {
    /// The format: Avro, JSON Schema or Protobuf.
    #[serde(default)]
    pub schema_type: SchemaType,
    /// The schema text.
    pub schema: String,
    /// The registered schemas that this schema refers to.
    #[serde(default)]
    pub references: Vec<Reference>,
}

impl Schema {
    /// Creates a schema without references.
    pub fn new(schema_type: SchemaType, schema: impl Into<String>) -> Self {
        Self { schema_type, schema: schema.into(), references: Vec::new() }
    }
}

/// A version of a subject.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
pub struct RegisteredSchema {
    /// The schema's ID in the registry.
    pub id: i32,
    /// The version within the subject.
    pub version: i32,
    /// The schema and its references.
    #[serde(flatten)]
    pub schema: Schema,
}

/// An error from a registry request.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ClientError {
    /// A setting is invalid.
    #[error(transparent)]
    Config(#[from] ConfigError),
    /// The registry did not respond.
    #[error(transparent)]
    Http(#[from] HttpError),
    /// The registry returned an error response.
    #[error("{message}; error code: {code}")]
    Refused {
        /// The error code, such as 40401 for an unknown subject.
        code: u32,
        /// The error message.
        message: String,
    },
    /// The response is not the expected JSON.
    #[error("cannot parse the registry's response: {0}")]
    Response(#[from] serde_json::Error),
}

impl ClientError {
    /// Returns true if a retry may succeed, because the registry is unreachable, limits its
    /// request rate, or cannot reach its brokers.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        match self {
            Self::Http(_) => true,
            Self::Refused { code, .. } => matches!(status_of(*code), 408 | 429 | 500..600),
            Self::Config(_) | Self::Response(_) => false,
        }
    }

    /// Returns true if the registry has no such subject, version or schema. A plain 404, as from a
    /// wrong URL, does not count.
    #[must_use]
    pub fn is_not_found(&self) -> bool {
        matches!(self, Self::Refused { code: 40401..=40403, .. })
    }
}

#[derive(Default)]
struct Cache {
    /// Keyed by ID and by the subject that determines the ID's context.
    schemas: HashMap<(SchemaId, String), Arc<SchemaDetails>>,
    /// Keyed by subject, schema and the `normalize` flag.
    sent: HashMap<(String, Schema, bool), Arc<SchemaDetails>>,
    versions: HashMap<(String, i32), Version>,
    /// Keyed by subject and required metadata properties.
    latest: HashMap<(String, Properties), Latest>,
}

/// Schema metadata properties.
type Properties = BTreeMap<String, String>;

#[derive(Clone)]
struct Version {
    registered: Arc<RegisteredSchema>,
    details: Arc<SchemaDetails>,
}

/// A subject's latest version.
#[derive(Clone)]
struct Latest {
    /// When the version was fetched.
    fetched_at: Instant,
    version: Version,
}

/// A schema registry client. Wrap it in an `Arc` to share it between serializers.
pub struct RegistryClient {
    config: RegistryClientConfig,
    addresses: Vec<Address>,
    http: HttpClient,
    /// Index of the address that responded last.
    current: Arc<AtomicUsize>,
    cache: Mutex<Cache>,
    misses: Arc<Mutex<Misses>>,
    /// Ensures that a rejected association lookup is logged only once.
    warned: Once,
}

impl std::fmt::Debug for RegistryClient {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        formatter.debug_tuple("RegistryClient").field(&self.config).finish()
    }
}

#[derive(Deserialize)]
struct VersionResponse {
    version: i32,
}

#[derive(Deserialize)]
struct ErrorResponse {
    error_code: u32,
    message: String,
}

impl RegistryClient {
    /// Creates a client without contacting the registry.
    ///
    /// # Errors
    /// Fails if no URL is set, or if a URL, the token or the TLS configuration is invalid.
    pub fn new(config: RegistryClientConfig) -> Result<Self, ConfigError> {
        let addresses = config.addresses()?;
        if addresses.is_empty() {
            return Err(ConfigError("schema.registry.url is missing".to_owned()));
        }
        let mut tls = config.tls.clone();
        if tls.is_none() && addresses.iter().any(|address| address.url.starts_with("https://")) {
            let default = ClientTls::load(&|_| None);
            tls = Some(default.map_err(|error| ConfigError(error.to_string()))?);
        }
        Ok(Self {
            http: HttpClient::new(tls),
            config,
            addresses,
            current: Arc::default(),
            misses: Arc::default(),
            cache: Mutex::default(),
            warned: Once::new(),
        })
    }

    /// Returns a client that has an empty cache, but shares this client's connections and its choice
    /// of registry instance. Use it for results that must be current or must not be retained.
    #[must_use]
    pub fn with_empty_cache(&self) -> Self {
        Self {
            config: self.config.clone(),
            addresses: self.addresses.clone(),
            http: self.http.clone(),
            current: Arc::clone(&self.current),
            misses: Arc::clone(&self.misses),
            cache: Mutex::default(),
            warned: Once::new(),
        }
    }

    /// Replaces the timeout for each request to a registry instance.
    #[must_use]
    pub fn with_timeout(mut self, timeout: Duration) -> Self {
        self.config.timeout = timeout;
        self
    }

    /// Returns true if the client's key store or trust store has changed since it was loaded. Only
    /// a new client uses the changed files.
    #[must_use]
    pub fn has_changed_tls_files(&self) -> bool {
        self.config.tls.as_ref().is_some_and(ClientTls::has_changed_files)
    }

    /// Registers a schema under `subject` if it is not registered yet, and returns its ID.
    pub async fn register(
        &self,
        subject: &str,
        schema: &Schema,
        normalize: bool,
    ) -> Result<i32, ClientError> {
        let details = self.registered(subject, schema, normalize).await?;
        Ok(id_of(&details))
    }

    /// Returns the ID of a schema that is already registered under `subject`.
    pub async fn id_of(
        &self,
        subject: &str,
        schema: &Schema,
        normalize: bool,
    ) -> Result<i32, ClientError> {
        let details = self.look_up(subject, schema, normalize).await?;
        Ok(id_of(&details))
    }

    /// Registers a schema under `subject` if it is not registered yet, and returns its details,
    /// including its GUID and rules.
    pub async fn registered(
        &self,
        subject: &str,
        schema: &Schema,
        normalize: bool,
    ) -> Result<Arc<SchemaDetails>, ClientError> {
        let path = format!("/subjects/{}/versions?normalize={normalize}", escaped(subject));
        self.post_schema(subject, schema, normalize, &path).await
    }

    /// Like [`Self::register`], but Ottla's registry skips the compatibility check unless a user has
    /// configured one that applies to the subject. Other registries check as usual.
    pub async fn register_unless_restricted(
        &self,
        subject: &str,
        schema: &Schema,
        normalize: bool,
    ) -> Result<i32, ClientError> {
        let query = format!("normalize={normalize}&forceUnlessConfigured=true");
        let path = format!("/subjects/{}/versions?{query}", escaped(subject));
        let details = self.post_schema(subject, schema, normalize, &path).await?;
        Ok(id_of(&details))
    }

    /// Returns the details of a schema that is already registered under `subject`.
    pub async fn look_up(
        &self,
        subject: &str,
        schema: &Schema,
        normalize: bool,
    ) -> Result<Arc<SchemaDetails>, ClientError> {
        let path = format!("/subjects/{}?normalize={normalize}", escaped(subject));
        self.post_schema(subject, schema, normalize, &path).await
    }

    async fn post_schema(
        &self,
        subject: &str,
        schema: &Schema,
        normalize: bool,
        path: &str,
    ) -> Result<Arc<SchemaDetails>, ClientError> {
        let key = (subject.to_owned(), schema.clone(), normalize);
        if let Some(known) = self.cache.lock().sent.get(&key) {
            return Ok(Arc::clone(known));
        }
        let response: SchemaResponse =
            self.send(Method::POST, path, serde_json::to_vec(schema)?).await?;
        let details = Arc::new(response.into_submitted(schema)?);
        self.cache.lock().sent.insert(key, Arc::clone(&details));
        Ok(details)
    }

    /// Soft-deletes a subject. Its schemas can still be fetched by ID.
    pub async fn delete_subject(&self, subject: &str) -> Result<(), ClientError> {
        let path = format!("/subjects/{}", escaped(subject));
        let _versions: Vec<i32> = self.send(Method::DELETE, &path, Vec::new()).await?;
        let mut cache = self.cache.lock();
        cache.latest.retain(|(known, _), _| known != subject);
        // The next registration must reach the registry.
        cache.sent.retain(|(known, _, _), _| known != subject);
        Ok(())
    }

    /// Returns the version of `schema` in `subject`.
    pub async fn version_of(&self, subject: &str, schema: &Schema) -> Result<i32, ClientError> {
        let path = format!("/subjects/{}?deleted=true", escaped(subject));
        let VersionResponse { version } =
            self.send(Method::POST, &path, serde_json::to_vec(schema)?).await?;
        Ok(version)
    }

    /// Returns the schema with this ID. The ID is resolved in the context of `subject`.
    pub async fn schema(&self, id: i32, subject: &str) -> Result<Arc<Schema>, ClientError> {
        Ok(Arc::clone(&self.details(SchemaId::Id(id), subject).await?.schema))
    }

    /// Returns the details of the schema with this ID or GUID. A GUID is the same in all contexts.
    pub async fn details(
        &self,
        id: SchemaId,
        subject: &str,
    ) -> Result<Arc<SchemaDetails>, ClientError> {
        let (subject, path) = match id {
            SchemaId::Id(id) => {
                (subject, format!("/schemas/ids/{id}?subject={}", escaped(subject)))
            }
            SchemaId::Guid(guid) => ("", format!("/schemas/guids/{guid}")),
        };
        let key = (id, subject.to_owned());
        if let Some(known) = self.cache.lock().schemas.get(&key) {
            return Ok(Arc::clone(known));
        }
        let details = Arc::new(self.get::<SchemaResponse>(&path).await?.into_fetched()?);
        self.cache.lock().schemas.insert(key, Arc::clone(&details));
        Ok(details)
    }

    /// Returns the details of the schema that a record refers to, and caches its
    /// [dependencies](Self::dependencies). Unlike [`details`](Self::details), this
    /// [retries](Self::retry_missing) if the registry does not have them.
    pub async fn record_schema(
        &self,
        id: SchemaId,
        subject: &str,
    ) -> Result<Arc<SchemaDetails>, ClientError> {
        let lookup = || async move {
            let details = self.details(id, subject).await?;
            self.dependencies(&details.schema.references).await?;
            Ok(details)
        };
        self.retry_missing(id, subject, lookup).await
    }

    /// Runs a lookup for a record's schema ID, and repeats it for up to three seconds while the
    /// error is [not found](ClientError::is_not_found), because a registry instance can be behind
    /// the instance that the producer used. So that invalid records cannot stall a reader, each
    /// subject waits for at most three IDs per minute.
    pub async fn retry_missing<T, F: Future<Output = Result<T, ClientError>>>(
        &self,
        id: SchemaId,
        subject: &str,
        lookup: impl Fn() -> F,
    ) -> Result<T, ClientError> {
        let should_retry =
            || self.misses.lock().should_retry(id, subject, tokio::time::Instant::now());
        loop {
            match lookup().await {
                Err(error) if error.is_not_found() && should_retry() => {}
                outcome => return outcome,
            }
            tokio::time::sleep(MISS_BACKOFF).await;
        }
    }

    /// Returns true if the schema with this ID or GUID is a version of `subject`, or of the subject
    /// that it is an alias for. Deleted versions do not count. The result is not cached.
    ///
    /// # Errors
    /// Fails if the registry has no such schema; see [`ClientError::is_not_found`].
    pub async fn is_registered(&self, id: SchemaId, subject: &str) -> Result<bool, ClientError> {
        if self.is_listed(id, subject).await? {
            return Ok(true);
        }
        let alias = self.alias(subject).await;
        if let Ok(Some(alias)) = &alias
            && self.is_listed(id, alias).await?
        {
            return Ok(true);
        }
        // A lookup also resolves aliases, and makes an instance that lags behind its leader catch
        // up. It finds only the newest of the versions that have the same text.
        let details = self.details(id, subject).await?;
        let path = format!("/subjects/{}", escaped(subject));
        match self
            .send::<SchemaResponse>(Method::POST, &path, serde_json::to_vec(&*details.schema)?)
            .await
        {
            Ok(found) => {
                let found = found.into_submitted(&details.schema)?;
                let ids = [found.id.map(SchemaId::Id), found.guid.map(SchemaId::Guid)];
                Ok(ids.contains(&Some(id)))
            }
            // A client that may only read is denied the lookup, and relies on the lists.
            Err(ClientError::Refused { code, .. }) if status_of(code) == 403 => {
                alias.map(|_| false)
            }
            // The registry may also reject an old schema as invalid.
            Err(ClientError::Refused { code, .. })
                if matches!(status_of(code), 404 | 413 | 422) =>
            {
                Ok(false)
            }
            Err(error) => Err(error),
        }
    }

    /// Returns the subject that `subject` is an alias for, if there is one.
    async fn alias(&self, subject: &str) -> Result<Option<String>, ClientError> {
        #[derive(Deserialize)]
        struct SubjectConfig {
            alias: Option<String>,
        }
        match self.get::<SubjectConfig>(&format!("/config/{}", escaped(subject))).await {
            Ok(config) => Ok(config.alias.filter(|alias| !alias.is_empty())),
            Err(ClientError::Refused { code, .. }) if status_of(code) == 404 => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Returns true if the registry lists `subject` among the subjects that use the schema.
    async fn is_listed(&self, id: SchemaId, subject: &str) -> Result<bool, ClientError> {
        #[derive(Deserialize)]
        struct ContextId {
            context: String,
            id: i32,
        }
        #[derive(Deserialize)]
        struct SubjectVersion {
            subject: String,
        }
        let wanted = Subject::parse(subject);
        let candidates = match id {
            SchemaId::Id(id) => vec![(id, subject.to_owned())],
            SchemaId::Guid(guid) => {
                let ids: Vec<ContextId> = self.get(&format!("/schemas/guids/{guid}/ids")).await?;
                let qualified = |context| Subject::parse_within(subject, context).to_string();
                ids.iter().map(|found| (found.id, qualified(&found.context))).collect()
            }
        };
        for (id, scope) in candidates {
            let path = format!("/schemas/ids/{id}/versions?subject={}", escaped(&scope));
            let versions: Vec<SubjectVersion> = self.get(&path).await?;
            // An unqualified name matches in the context in which the registry has resolved the ID.
            let is_wanted = |version: &SubjectVersion| {
                let listed = Subject::parse(&version.subject);
                listed == wanted || listed.name == subject
            };
            if versions.iter().any(is_wanted) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the latest version of a subject.
    pub async fn latest(&self, subject: &str) -> Result<Arc<RegisteredSchema>, ClientError> {
        Ok(self.latest_version(subject, &Properties::new()).await?.registered)
    }

    /// Returns the details of a subject's latest version.
    pub async fn latest_details(&self, subject: &str) -> Result<Arc<SchemaDetails>, ClientError> {
        self.latest_with_metadata(subject, &BTreeMap::new()).await
    }

    /// Returns the latest version of a subject whose metadata contains `properties`.
    pub async fn latest_with_metadata(
        &self,
        subject: &str,
        properties: &BTreeMap<String, String>,
    ) -> Result<Arc<SchemaDetails>, ClientError> {
        Ok(self.latest_version(subject, properties).await?.details)
    }

    async fn latest_version(
        &self,
        subject: &str,
        properties: &Properties,
    ) -> Result<Version, ClientError> {
        let is_fresh =
            |at: &Instant| self.config.latest_ttl.is_none_or(|limit| at.elapsed() < limit);
        let key = (subject.to_owned(), properties.clone());
        if let Some(latest) = self.cache.lock().latest.get(&key)
            && is_fresh(&latest.fetched_at)
        {
            return Ok(latest.version.clone());
        }
        let subject = escaped(subject);
        let path = if properties.is_empty() {
            format!("/subjects/{subject}/versions/latest")
        } else {
            let pairs = properties
                .iter()
                .map(|(key, value)| format!("&key={}&value={}", escaped(key), escaped(value)));
            format!("/subjects/{subject}/metadata?deleted=true{}", pairs.collect::<String>())
        };
        let version = self.fetch_version(&path).await?;
        let latest = Latest { fetched_at: Instant::now(), version: version.clone() };
        self.cache.lock().latest.insert(key, latest);
        Ok(version)
    }

    async fn fetch_version(&self, path: &str) -> Result<Version, ClientError> {
        let details = self.get::<SchemaResponse>(path).await?.into_fetched()?;
        let registered = Arc::new(details.version_of_subject()?);
        Ok(Version { registered, details: Arc::new(details) })
    }

    /// Returns a version of a subject, even if it is soft-deleted, because other schemas may
    /// reference it.
    pub async fn version(
        &self,
        subject: &str,
        version: i32,
    ) -> Result<Arc<RegisteredSchema>, ClientError> {
        Ok(self.version_by_number(subject, version).await?.registered)
    }

    /// Returns the details of a subject version, even if it is soft-deleted.
    pub async fn version_details(
        &self,
        subject: &str,
        version: i32,
    ) -> Result<Arc<SchemaDetails>, ClientError> {
        Ok(self.version_by_number(subject, version).await?.details)
    }

    async fn version_by_number(&self, subject: &str, number: i32) -> Result<Version, ClientError> {
        let key = (subject.to_owned(), number);
        if let Some(version) = self.cache.lock().versions.get(&key) {
            return Ok(version.clone());
        }
        let path = format!("/subjects/{}/versions/{number}?deleted=true", escaped(subject));
        let version = self.fetch_version(&path).await?;
        self.cache.lock().versions.insert(key, version.clone());
        Ok(version)
    }

    /// Returns the subjects associated with a topic's keys or values. A `cluster` of `-` matches
    /// any cluster, and `kind` is `key` or `value`. The result is empty if the registry does not
    /// support associations or a gateway denies the request.
    pub async fn subjects_of_topic(
        &self,
        cluster: &str,
        topic: &str,
        kind: &str,
    ) -> Result<Vec<String>, ClientError> {
        #[derive(Deserialize)]
        struct Association {
            subject: String,
        }
        let cluster = escaped(cluster);
        let topic = escaped(topic);
        let path = format!(
            "/associations/resources/{cluster}/{topic}?resourceType=topic&associationType={kind}"
        );
        match self.get::<Vec<Association>>(&path).await {
            Ok(found) => Ok(found.into_iter().map(|association| association.subject).collect()),
            Err(ClientError::Refused { code, .. }) if status_of(code) == 404 => Ok(Vec::new()),
            Err(ClientError::Refused { code, message }) if matches!(status_of(code), 403 | 405) => {
                self.warned.call_once(|| {
                    tracing::warn!(
                        code,
                        reason = message,
                        "the registry rejected the lookup of topic associations; using the \
                         fallback subject name strategy"
                    );
                });
                Ok(Vec::new())
            }
            Err(error) => Err(error),
        }
    }

    /// Returns all transitively referenced schemas, each after its own dependencies.
    pub async fn dependencies(
        &self,
        references: &[Reference],
    ) -> Result<Vec<Dependency>, ClientError> {
        enum Step {
            Load(Reference),
            Add(Dependency),
        }
        let mut steps: Vec<Step> = references.iter().rev().cloned().map(Step::Load).collect();
        let mut seen = BTreeSet::new();
        let mut found = Vec::new();
        while let Some(step) = steps.pop() {
            match step {
                Step::Add(dependency) => found.push(dependency),
                Step::Load(reference) if seen.insert(reference.name.clone()) => {
                    let version = self.version(&reference.subject, reference.version).await?;
                    let schema = &version.schema;
                    steps.push(Step::Add(Dependency {
                        name: reference.name,
                        schema: schema.schema.clone(),
                    }));
                    steps.extend(schema.references.iter().rev().cloned().map(Step::Load));
                }
                Step::Load(_) => {}
            }
        }
        Ok(found)
    }

    async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<T, ClientError> {
        self.send(Method::GET, path, Vec::new()).await
    }

    /// Returns how long the latest version of a subject is cached. `None` means forever.
    #[must_use]
    pub fn latest_ttl(&self) -> Option<Duration> {
        self.config.latest_ttl
    }

    /// Sends any request of the REST API, bypassing the cache. `path` starts with a slash and is
    /// percent-encoded, and `body` is JSON or empty.
    ///
    /// Tries each registry instance in turn until one responds. A server error also moves on to the
    /// next instance, except for a DELETE, which may have taken effect and would then fail if
    /// repeated.
    pub async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Vec<u8>,
    ) -> Result<T, ClientError> {
        let body = Bytes::from(body);
        let first = self.current.load(Ordering::Relaxed);
        let mut attempt = 0;
        loop {
            let index = (first + attempt) % self.addresses.len();
            let address = &self.addresses[index];
            let request = request(address, method.clone(), path, body.clone())?;
            let is_last = attempt + 1 == self.addresses.len();
            match self.http.exchange(request, self.config.timeout).await {
                Ok(response)
                    if response.status().is_server_error()
                        && !is_last
                        && method != Method::DELETE =>
                {
                    let status = response.status().as_u16();
                    tracing::debug!(status, "trying the next registry instance");
                }
                Ok(response) => {
                    self.current.store(index, Ordering::Relaxed);
                    return read(response.status(), response.body());
                }
                Err(error) if is_last => return Err(error.into()),
                Err(error) => tracing::debug!(%error, "trying the next registry instance"),
            }
            attempt += 1;
        }
    }
}

/// Returns the HTTP status for a registry error code, such as 404 for 40401.
fn status_of(code: u32) -> u32 {
    if code < 1_000 { code } else { code / 100 }
}

fn id_of(details: &SchemaDetails) -> i32 {
    details.id.expect("registration and lookup responses have an ID")
}

fn request(
    address: &Address,
    method: Method,
    path: &str,
    body: Bytes,
) -> Result<Request<Bytes>, ConfigError> {
    let mut request = Request::builder().method(method).uri(format!("{}{path}", address.url));
    request = request.header(ACCEPT, MEDIA_TYPE);
    if !body.is_empty() {
        request = request.header(CONTENT_TYPE, MEDIA_TYPE);
    }
    if let Some(authorization) = &address.authorization {
        request = request.header(AUTHORIZATION, authorization);
    }
    request.body(body).map_err(|error| ConfigError(format!("invalid schema.registry.url: {error}")))
}

fn read<T: DeserializeOwned>(status: StatusCode, body: &[u8]) -> Result<T, ClientError> {
    let body = &json_as_utf8(body);
    if status.is_success() {
        return Ok(serde_json::from_slice(body)?);
    }
    Err(match serde_json::from_slice(body) {
        Ok(ErrorResponse { error_code, message }) => {
            ClientError::Refused { code: error_code, message }
        }
        Err(_) => {
            let message = String::from_utf8_lossy(body).trim().to_owned();
            ClientError::Refused { code: status.as_u16().into(), message }
        }
    })
}
