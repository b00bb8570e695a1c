//! Settings for the table writers and the node's REST catalog.

use std::collections::BTreeMap;

use ottla_client::ClientConfig;
use ottla_cluster_view::Properties;
use ottla_http_server::{Address, Https, StartError, tls_settings};
use ottla_object_store::{Secret, StoreSettings};
use ottla_registry_client::RegistryClientConfig;
use ottla_settings::{Key, Kind, Notice, Rule, Values, review};
use ottla_tls::ClientTls;

use crate::catalog::NAMESPACE;

const URI: &str = "iceberg.catalog.uri";
const CREDENTIAL: &str = "iceberg.catalog.credential";
const MEMORY: &str = "iceberg.memory.max.bytes";

/// This crate's settings. The external catalog settings have the same names as in the Iceberg sink
/// for Kafka Connect.
const KEYS: &[Key] = &[
    Key::new(
        "iceberg.s3.endpoint",
        Kind::String,
        "S3 endpoint that is advertised to table readers.",
    ),
    Key::new(MEMORY, Kind::Long, "Memory limit for all table writers on the node.")
        .or("1073741824")
        .rule(Rule::AtLeast(16 << 20)),
    Key::new(URI, Kind::String, "External REST catalog to use instead of the built-in catalog."),
    Key::new("iceberg.catalog.warehouse", Kind::String, "Warehouse in the external catalog."),
    Key::new("iceberg.catalog.namespace", Kind::String, "Namespace in the external catalog.")
        .or(NAMESPACE),
    Key::new("iceberg.catalog.token", Kind::Password, "Bearer token for the external catalog."),
    Key::new(
        CREDENTIAL,
        Kind::Password,
        "OAuth 2 client credentials for the external catalog, as ID:SECRET.",
    ),
    Key::new("iceberg.catalog.oauth2-server-uri", Kind::String, "OAuth 2 token endpoint."),
    Key::new("iceberg.catalog.scope", Kind::String, "OAuth 2 scope to request.").or("catalog"),
];

/// Setting prefixes for the external catalog's TLS, the listener's TLS, and the schema registry
/// client.
const CATALOG_TLS_PREFIX: &str = "iceberg.catalog.ssl.";
const LISTENER_PREFIX: &str = "listener.name.https.";
const REGISTRY_PREFIXES: [&str; 3] = ["schema.registry.", "basic.auth.", "bearer.auth."];

/// Validated settings for a [`TableServer`](crate::TableServer).
#[derive(Clone)]
pub struct TablesConfig {
    pub(crate) store: StoreSettings,
    pub(crate) client: ClientConfig,
    pub(crate) registry: Option<RegistryClientConfig>,
    pub(crate) external: Option<ExternalCatalogConfig>,
    pub(crate) memory_bytes: usize,
}

/// Settings for an external REST catalog.
#[derive(Clone)]
pub(crate) struct ExternalCatalogConfig {
    /// The base URI, without a trailing slash.
    pub uri: String,
    pub warehouse: Option<String>,
    pub namespace: String,
    pub token: Option<Secret>,
    pub credential: Option<Secret>,
    pub token_uri: String,
    pub scope: String,
    pub tls: Option<ClientTls>,
}

/// Validated settings for a [`CatalogServer`](crate::CatalogServer).
#[derive(Clone)]
pub struct CatalogConfig {
    pub(crate) store: StoreSettings,
    pub(crate) listener: Address,
    pub(crate) https: Option<Https>,
    /// Settings for the Kafka clients that act on behalf of the catalog's users.
    pub(crate) users: Properties,
    /// The object storage endpoint advertised to readers, or `None` for Amazon S3.
    pub(crate) endpoint: Option<String>,
}

impl TablesConfig {
    /// Parses the `iceberg.` settings and the schema registry client settings. All other settings
    /// go to the Kafka clients. Also returns any warnings.
    ///
    /// # Errors
    /// Fails if a value is invalid.
    pub fn from_properties(
        values: &Properties,
        store: StoreSettings,
    ) -> Result<(Self, Vec<String>), StartError> {
        let mut iceberg_settings = Properties::new();
        let mut client = Properties::new();
        client.insert("client.id".to_owned(), "ottla-tables".to_owned());
        client.insert("enable.metrics.push".to_owned(), "false".to_owned());
        for (key, value) in values {
            let mut other_prefixes = REGISTRY_PREFIXES.into_iter().chain([
                CATALOG_TLS_PREFIX,
                LISTENER_PREFIX,
                "listeners",
            ]);
            if !other_prefixes.any(|prefix| key.starts_with(prefix)) {
                let part =
                    if key.starts_with("iceberg.") { &mut iceberg_settings } else { &mut client };
                part.insert(key.clone(), value.clone());
            }
        }
        let notices = review(&iceberg_settings, KEYS.iter())
            .map_err(ottla_http_server::ConfigError::from)
            .map_err(invalid)?;
        let client = ClientConfig::from_properties(&client).map_err(invalid)?;
        let mut warnings: Vec<String> = notices.iter().map(Notice::to_string).collect();
        warnings.extend(client.warnings.iter().map(ToString::to_string));
        let has_registry = values.get("schema.registry.url").is_some_and(|url| !url.is_empty());
        let registry = has_registry
            .then(|| RegistryClientConfig::from_properties(values))
            .transpose()
            .map_err(invalid)?;
        let external = ExternalCatalogConfig::read(values)?;
        if external.is_none() {
            let unused = iceberg_settings
                .keys()
                .filter(|key| key.starts_with("iceberg.catalog.") && *key != URI);
            warnings.extend(unused.map(|key| format!("{key} has no effect without {URI}")));
        }
        let memory_bytes = Values::read(values, KEYS).number(MEMORY).unwrap_or(usize::MAX);
        Ok((Self { store, client: client.config, registry, external, memory_bytes }, warnings))
    }
}

impl ExternalCatalogConfig {
    fn read(values: &Properties) -> Result<Option<Self>, StartError> {
        let Some(uri) = text(values, URI) else { return Ok(None) };
        let uri = uri.trim_end_matches('/').to_owned();
        let token_uri = text(values, "iceberg.catalog.oauth2-server-uri")
            .unwrap_or_else(|| format!("{uri}/v1/oauth/tokens"));
        for (key, uri) in [(URI, &uri), ("iceberg.catalog.oauth2-server-uri", &token_uri)] {
            let is_http = uri.starts_with("http://") || uri.starts_with("https://");
            if !is_http || uri.contains('@') || uri.parse::<axum::http::Uri>().is_err() {
                return Err(StartError::config(
                    key,
                    "expected http:// or https://, without credentials",
                ));
            }
        }
        let has_tls = values.keys().any(|key| key.starts_with(CATALOG_TLS_PREFIX));
        let tls = has_tls
            .then(|| ClientTls::load(&tls_settings(with_prefix(values, "iceberg.catalog."))));
        let defaults = Values::read(values, KEYS);
        Ok(Some(Self {
            uri,
            warehouse: text(values, "iceberg.catalog.warehouse"),
            namespace: defaults.string("iceberg.catalog.namespace"),
            token: text(values, "iceberg.catalog.token").map(Secret),
            credential: text(values, CREDENTIAL).map(Secret),
            token_uri,
            scope: defaults.string("iceberg.catalog.scope"),
            tls: tls.transpose().map_err(invalid)?,
        }))
    }
}

impl CatalogConfig {
    /// Parses `listeners` and its TLS settings. `users` holds Kafka client settings without
    /// credentials. Its `sasl.mechanism` lists every mechanism that users may authenticate with,
    /// and is empty if the cluster requires no authentication.
    ///
    /// # Errors
    /// Fails if a value is invalid or an external catalog is configured.
    pub fn from_properties(
        values: &Properties,
        store: StoreSettings,
        users: Properties,
    ) -> Result<Self, StartError> {
        if text(values, URI).is_some() {
            let error = StartError::config(
                URI,
                "the tables are in that catalog, so readers must connect to it directly",
            );
            return Err(error.hint("remove either this setting or ottla.iceberg.listener"));
        }
        let listener = text(values, "listeners").and_then(|text| Address::parse(&text));
        let expected = "expected host:port or https://host:port";
        let listener =
            listener.ok_or_else(|| StartError::config("ottla.iceberg.listener", expected))?;
        let https = listener
            .is_secure
            .then(|| Https::load(tls_settings(with_prefix(values, LISTENER_PREFIX))))
            .transpose()
            .map_err(invalid)?;
        let endpoint = text(values, "iceberg.s3.endpoint")
            .or_else(|| store.effective_endpoint().map(str::to_owned));
        Ok(Self { store, listener, https, users, endpoint })
    }
}

/// Returns the trimmed value of a setting, unless it is empty.
fn text(values: &Properties, key: &str) -> Option<String> {
    values.get(key).map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

/// Returns the settings that start with `prefix`, with the prefix removed.
fn with_prefix(values: &Properties, prefix: &str) -> BTreeMap<String, String> {
    let prefixed =
        values.iter().filter_map(|(key, value)| Some((key.strip_prefix(prefix)?, value)));
    prefixed.map(|(key, value)| (key.to_owned(), value.clone())).collect()
}

pub(crate) fn invalid(error: impl std::fmt::Display) -> StartError {
    StartError::new("invalid configuration of Iceberg tables", error)
}

#[cfg(test)]
mod tests {
    use ottla_object_store::Environment;

    use super::*;

    fn read(lines: &[&str]) -> Result<(TablesConfig, Vec<String>), String> {
        let pairs =
            lines.iter().chain(&["bootstrap.servers=a:1"]).filter_map(|line| line.split_once('='));
        let values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        let store = StoreSettings::new("file:///none", Environment::default());
        TablesConfig::from_properties(&values, store).map_err(|error| error.to_string())
    }

    #[test]
    fn misspelled_or_unused_settings_cause_warnings() {
        let lines = ["iceberg.catalog.url=http://c", "schema.registry.url=http://r", "acks=1"];
        let (config, warnings) = read(&lines).expect("valid");
        assert!(config.registry.is_some() && config.external.is_none());
        let all = warnings.join("\n");
        assert!(all.contains("did you mean iceberg.catalog.uri") && all.contains("acks"), "{all}");
        assert!(!all.contains("schema.registry"), "{all}");
    }

    #[test]
    fn credentials_in_a_catalog_uri_are_rejected_and_not_shown() {
        let error = read(&["iceberg.catalog.uri=https://ann:hush@c"]).err().expect("rejected");
        assert!(error.contains("without credentials") && !error.contains("hush"), "{error}");
    }
}
