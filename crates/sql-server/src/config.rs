//! Server configuration, using the setting names from `ksql-server.properties`.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ottla_client::ClientConfig;
use ottla_client::config::keys as of_clients;
use ottla_http_server::{HttpConfig, confluent, tls_settings};
use ottla_security::NotAPrincipal;
use ottla_security::acl::Authorizer;
use ottla_settings::{Notice, WithoutSecrets};
use ottla_sql::engine::TopicFilter;
use ottla_streams::{KEY_PREFIXES, StreamsConfig};
use ottla_tls::ClientTls;

use crate::error::StartError;
use crate::keys;
use crate::overrides::OverridePolicy;
use crate::rights::NodeAuthorizer;

/// A server's settings.
#[derive(Clone)]
pub struct SqlConfig {
    /// `bootstrap.servers` and the other Kafka client settings.
    pub client: ClientConfig,
    /// `listeners`: `host:port`, or `https://host:port`.
    pub listeners: Vec<String>,
    /// TLS, authentication and CORS settings.
    pub http: HttpConfig,
    /// `ssl.…`: TLS settings for requests to other servers, or `None` for plaintext.
    pub client_tls: Option<ClientTls>,
    /// `ksql.schema.registry.url`, or `None` if there is no schema registry.
    pub registry_url: Option<String>,
    /// `ksql.connect.url`: address of a Connect worker.
    pub connect_url: String,
    /// `ksql.connect.ssl.…`, if the Connect URL starts with `https://`.
    pub connect_tls: Option<ClientTls>,
    /// `ksql.queries.file`: statements to run in headless mode. In this mode, requests cannot make
    /// changes.
    pub queries_file: Option<PathBuf>,
    /// The authorizer of the node that the server is embedded in, if any.
    pub node_authorizer: Option<NodeAuthorizer>,
    /// Timeout for creating and reading the command topic.
    pub start_timeout: Duration,
    /// All settings, including query settings, with the `ksql.streams.` prefix removed.
    pub settings: BTreeMap<String, String>,
}

impl fmt::Debug for SqlConfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter
            .debug_struct("SqlConfig")
            .field("listeners", &self.listeners)
            .field("settings", &WithoutSecrets(&self.settings))
            .finish_non_exhaustive()
    }
}

/// The default listener, which accepts only local connections.
pub const DEFAULT_LISTENER: &str = "localhost:8088";

const DEFAULTS: [(&str, &str); 4] = [
    ("ksql.service.id", "default_"),
    ("cache.max.bytes.buffering", "10000000"),
    ("num.stream.threads", "1"),
    ("ksql.query.pull.stream.enabled", "true"),
];

/// Prefixes of function and client settings, which are not in the server's setting tables.
const EXTERNAL_PREFIXES: [&str; 4] =
    ["ksql.connect.ssl.", "ksql.functions.", "ksql.schema.registry.", "ksql.server.command."];

/// TLS settings that apply only to listeners.
const LISTENER_SETTINGS: [&str; 4] = [
    "ssl.client.auth",
    "ssl.client.authentication",
    "ssl.keystore.reload",
    "ssl.keystore.watch.location",
];

/// The setting for a client's OAuth token endpoint. It may have any prefix.
const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// The Java system property that lists the allowed token endpoints.
const TOKEN_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";

/// Paths that require no authentication, as in ksqlDB.
const UNAUTHENTICATED_PATHS: &str = "/v1/metadata,/v1/metadata/id,/healthcheck";

/// Prefix for settings passed to Kafka Streams.
pub(crate) const STREAMS_PREFIX: &str = "ksql.streams.";

/// Kafka Streams' internal setting for the minimum interval between scans for closed windows.
pub(crate) const EMIT_INTERVAL: &str = "__emit.interval.ms.kstreams.windowed.aggregation__";

/// Removes the `ksql.streams.` prefix from a setting name.
pub(crate) fn strip_streams_prefix(key: &str) -> &str {
    key.strip_prefix(STREAMS_PREFIX).unwrap_or(key)
}

/// Returns true if the setting belongs to ksqlDB, Kafka Streams or a Kafka client. A misspelled
/// setting would have no effect.
pub(crate) fn is_recognized(key: &str) -> bool {
    let key = strip_streams_prefix(key);
    let client_key = KEY_PREFIXES.iter().find_map(|prefix| key.strip_prefix(prefix)).unwrap_or(key);
    key.starts_with("ksql.")
        || keys::standard_key(key).is_some()
        || key == EMIT_INTERVAL
        || StreamsConfig::is_known_key(key)
        || of_clients::find(client_key).is_some()
}

/// Returns true if the setting is defined by a component other than the server.
fn is_external_setting(key: &str) -> bool {
    EXTERNAL_PREFIXES.iter().any(|start| key.starts_with(start))
        || !strip_streams_prefix(key).starts_with("ksql.") && is_recognized(key)
}

impl SqlConfig {
    /// Creates the default configuration for the given bootstrap servers.
    #[must_use]
    pub fn new(bootstrap_servers: &str) -> Self {
        let mut settings: BTreeMap<String, String> =
            DEFAULTS.map(|(key, value)| (key.to_owned(), value.to_owned())).into();
        settings.insert("bootstrap.servers".to_owned(), bootstrap_servers.to_owned());
        let client_id = "ksql-server".to_owned();
        Self {
            client: ClientConfig { client_id, ..ClientConfig::new(bootstrap_servers) },
            listeners: vec![DEFAULT_LISTENER.to_owned()],
            http: HttpConfig::default(),
            client_tls: None,
            registry_url: None,
            connect_url: "http://localhost:8083".to_owned(),
            connect_tls: None,
            queries_file: None,
            node_authorizer: None,
            start_timeout: Duration::from_mins(1),
            settings,
        }
    }

    /// Reads ksqlDB properties. Also returns a warning for each setting that has no effect.
    ///
    /// # Errors
    /// Fails if a value is invalid.
    pub fn from_properties(
        values: &BTreeMap<String, String>,
    ) -> Result<(Self, Vec<String>), StartError> {
        let text = |key: &str| values.get(key).map(|value| value.trim().to_owned());
        let servers = text("bootstrap.servers").unwrap_or_else(|| "localhost:9092".to_owned());
        let mut config = Self::new(&servers);
        let is_client_setting = |key: &str| {
            ["bootstrap.servers", "client.id"].contains(&key)
                || ["security.", "ssl.", "sasl."].iter().any(|prefix| key.starts_with(prefix))
                    && !LISTENER_SETTINGS.contains(&key)
        };
        let mut client: BTreeMap<String, String> = values
            .iter()
            .filter(|(key, _)| is_client_setting(key))
            .map(|(key, value)| (key.clone(), value.trim().to_owned()))
            .collect();
        client.insert("bootstrap.servers".to_owned(), servers);
        client.entry("client.id".to_owned()).or_insert_with(|| config.client.client_id.clone());
        let read = ClientConfig::from_properties(&client).map_err(|error| {
            StartError::new("invalid configuration of the Kafka clients", error)
        })?;
        config.client = read.config;
        let mut warnings: Vec<String> = read.warnings.iter().map(ToString::to_string).collect();
        if let Some(text) = values.get("listeners") {
            config.listeners = confluent::listeners(text).map_err(|error| config_error(&error))?;
        }
        warnings.extend(config.read_http(values)?);
        config.registry_url = text("ksql.schema.registry.url").filter(|url| !url.is_empty());
        config.connect_url = text("ksql.connect.url").unwrap_or(config.connect_url);
        if config.connect_url.starts_with("https://") {
            let tls = ClientTls::load(&tls_settings(ssl_settings(values, "ksql.connect.", "")));
            config.connect_tls = Some(tls.map_err(|error| {
                StartError::new("invalid certificates for ksql.connect.url", error)
            })?);
        }
        config.queries_file =
            text("ksql.queries.file").filter(|file| !file.is_empty()).map(PathBuf::from);
        let settings = values
            .iter()
            .map(|(key, value)| (strip_streams_prefix(key).to_owned(), value.trim().to_owned()));
        config.settings.extend(settings);
        OverridePolicy::from_settings(&config.settings).map_err(|error| config_error(&error))?;
        config.authorizer().map_err(|error| {
            config_error(&format_args!("invalid value for {}: {error}", keys::SUPER_USERS))
        })?;
        if config.runs_as_server() && config.http.login.is_some() {
            warnings.push(format!(
                "{}=server gives every user the server's own rights; hint: remove it to apply each \
                 user's ACLs",
                keys::RUN_AS
            ));
        }
        for read in [TopicFilter::read_only, TopicFilter::hidden] {
            read(&config.settings).map_err(|error| config_error(&error.message))?;
        }
        // Restrict the queries' clients to the token endpoints in this file, regardless of
        // overrides.
        let urls = config
            .settings
            .iter()
            .filter(|(key, _)| key.ends_with(TOKEN_URL))
            .map(|(_, url)| url.as_str())
            .collect::<Vec<_>>()
            .join(",");
        config.settings.entry(TOKEN_URLS.to_owned()).or_insert(urls);
        Ok((config, warnings))
    }

    /// Validates all settings and loads the listeners' certificates and users. Returns warnings.
    fn read_http(&mut self, values: &BTreeMap<String, String>) -> Result<Vec<String>, StartError> {
        let mut values = values.clone();
        if values.get("authentication.method").is_some_and(|method| method.trim() == "BASIC") {
            let open = values.entry("authentication.skip.paths".to_owned()).or_default();
            *open = format!("{open},{UNAUTHENTICATED_PATHS}");
        }
        let is_secure = self.listeners.iter().any(|listener| listener.starts_with("https://"));
        let (http, mut notices) = confluent::read(&values, keys::all(), is_secure)
            .map_err(|error| config_error(&error))?;
        notices.retain(|notice| match notice {
            Notice::Unknown { key, .. } => !is_external_setting(key),
            Notice::NoEffect { .. } => true,
        });
        // With a TLS-terminating proxy, requests to other servers use TLS even though this server's
        // listeners do not.
        let advertised = values.get("ksql.advertised.listener").map_or("", |url| url.trim());
        let is_client_secure = is_secure || advertised.starts_with("https://");
        let client =
            is_client_secure.then(|| ClientTls::load(&confluent::tls(&values))).transpose();
        self.client_tls = client.map_err(|error| config_error(&error))?;
        self.http = http;
        Ok(notices.iter().map(Notice::to_string).collect())
    }

    /// Returns the properties for the schema registry client, if a registry is configured: the
    /// `ksql.schema.registry.` settings and this server's TLS settings.
    pub(crate) fn registry_properties(&self) -> Option<BTreeMap<String, String>> {
        const PREFIX: &str = "ksql.schema.registry.";
        let url = self.registry_url.clone().filter(|url| !url.trim().is_empty())?;
        let mut properties = ssl_settings(&self.settings, PREFIX, "schema.registry.");
        let others = self
            .settings
            .iter()
            .filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?, value)))
            .filter(|(key, _)| !key.starts_with("ssl."));
        properties.extend(others.map(|(key, value)| (key.to_owned(), value.clone())));
        properties.insert("schema.registry.url".to_owned(), url);
        Some(properties)
    }

    /// Returns the address for PostgreSQL clients, if one is configured.
    #[must_use]
    pub fn postgres_listener(&self) -> Option<&str> {
        Some(self.setting(keys::POSTGRES_LISTENER)).filter(|address| !address.is_empty())
    }

    /// Returns the maximum number of connections of PostgreSQL clients.
    #[must_use]
    pub fn postgres_connections_max(&self) -> usize {
        keys::number(&self.settings, keys::POSTGRES_CONNECTIONS_MAX).unwrap_or(0)
    }

    /// Returns true if the operator has given all callers the server's own rights.
    #[must_use]
    pub fn runs_as_server(&self) -> bool {
        self.setting(keys::RUN_AS).eq_ignore_ascii_case("server")
    }

    /// Returns a standalone server's authorizer, without any ACLs.
    pub(crate) fn authorizer(&self) -> Result<Authorizer, NotAPrincipal> {
        let allows_without_acl = self.setting(keys::ALLOW_EVERYONE).eq_ignore_ascii_case("true");
        Authorizer::new(self.setting(keys::SUPER_USERS), allows_without_acl)
    }

    /// Returns a setting's value, or an empty string if it is not set.
    pub(crate) fn setting(&self, key: &str) -> &str {
        self.settings.get(key).map_or("", String::as_str)
    }

    /// Returns the directory containing user-defined functions, if configured.
    pub(crate) fn extension_dir(&self) -> Option<&Path> {
        Some(self.setting("ksql.extension.dir")).filter(|path| !path.is_empty()).map(Path::new)
    }

    /// Returns the service ID. Servers with the same ID share their statements.
    pub(crate) fn service_id(&self) -> &str {
        self.setting("ksql.service.id")
    }

    /// Returns the name of the command topic.
    pub(crate) fn command_topic(&self) -> String {
        format!("_confluent-ksql-{}_command_topic", self.service_id())
    }

    /// Returns the name of the topic that has the views' cuts and marks.
    pub(crate) fn cuts_topic(&self) -> String {
        format!("_confluent-ksql-{}_cuts", self.service_id())
    }
}

/// Collects the TLS settings and prepends `start` to their names. Settings with `prefix` override
/// unprefixed settings.
fn ssl_settings(
    values: &BTreeMap<String, String>,
    prefix: &'static str,
    start: &str,
) -> BTreeMap<String, String> {
    let named = |prefix: &'static str| {
        let named =
            values.iter().filter_map(move |(key, value)| Some((key.strip_prefix(prefix)?, value)));
        named.filter(|(key, _)| key.starts_with("ssl.") && !LISTENER_SETTINGS.contains(key))
    };
    let all = named("").chain(named(prefix));
    all.map(|(key, value)| (format!("{start}{key}"), value.clone())).collect()
}

fn config_error(error: &dyn fmt::Display) -> StartError {
    StartError::new("invalid SQL server configuration", error)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<(SqlConfig, Vec<String>), StartError> {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        let values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        SqlConfig::from_properties(&values)
    }

    #[test]
    fn debug_text_has_no_secrets() {
        let text = "ssl.truststore.password=xyzzy ksql.schema.registry.url=http://ann:xyzzy@h:1 \
                    ksql.service.id=mine";
        let (config, _) = read(text).expect("valid");
        let text = format!("{config:?}");
        assert!(text.contains("mine") && !text.contains("xyzzy"), "{text}");
    }

    #[test]
    fn ksqldb_properties_file_is_read() {
        let (config, warnings) = read(
            "listeners=http://0.0.0.0:8088 bootstrap.servers=a:9092,b:9092 ksql.service.id=prod_ \
             ksql.schema.registry.url=http://c:8081 ksql.streams.num.stream.threads=4 ksql.internal.listener=http://0.0.0.0:1 \
             ksql.schema.registry.basic.auth.user.info=a:b ksql.schema.registry.ssl.key.password=x ssl.key.password=y \
             ssl.keystore.type=PEM",
        )
        .expect("valid");
        assert_eq!(config.listeners, ["0.0.0.0:8088"]);
        assert_eq!(config.client.bootstrap_servers, ["a:9092", "b:9092"]);
        assert_eq!((config.service_id(), config.setting("num.stream.threads")), ("prod_", "4"));
        assert_eq!(
            warnings,
            [
                "ksql.internal.listener has no effect: the other servers connect to the regular listeners"
            ]
        );
        let registry = config.registry_properties().expect("a registry");
        for (key, value) in [
            ("schema.registry.url", "http://c:8081"),
            ("basic.auth.user.info", "a:b"),
            ("schema.registry.ssl.key.password", "x"),
            ("schema.registry.ssl.keystore.type", "PEM"),
        ] {
            assert_eq!(registry.get(key).map(String::as_str), Some(value), "{key}");
        }
        for invalid in [
            "listeners=https://localhost:8088",
            "listeners=ftp://localhost:8088",
            "authentication.method=BASIC",
            "listeners=,",
            "ksql.authentication.plugin.class=com.acme.Login",
            "ksql.security.extension.class=com.acme.Guard",
            "ksql.hidden.topics=(",
            "super.users=alice",
            "ottla.sql.run.as=nobody",
            "ksql.query.pull.max.qps=10",
            "ksql.max.push.queries=many",
        ] {
            assert!(read(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn settings_are_checked_against_their_tables() {
        let (_, warnings) = read(
            "ksql.hidden.topics=secret.* ksql.query.pull.max.qps=-1 ksql.streams.producer.acks=all compression.type=snappy \
             ksql.resource.extension.class=io.confluent.ksql.security.license.KsqlLicenseValidatorExtension \
             ksql.functions.formula.base.value=5 ksql.serivce.id=a ksql.lambdas.enabled=true",
        )
        .expect("valid");
        assert_eq!(
            warnings,
            ["unknown setting ksql.serivce.id is ignored; hint: did you mean ksql.service.id?"]
        );
    }
}
