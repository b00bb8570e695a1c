//! Registry settings, using the property names from Confluent's `schema-registry.properties`.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_client::ClientConfig;
use ottla_http_server::{HttpConfig, confluent};
use ottla_registry::compatibility::Level;
use ottla_settings::{Notice, Values};
use ottla_tls::ClientTls;

use crate::error::StartError;
use crate::keys::KEYS;

/// Settings for a registry instance.
#[derive(Clone, Debug)]
pub struct RegistryConfig {
    /// `kafkastore.bootstrap.servers` and the other Kafka client settings prefixed with
    /// `kafkastore.`.
    pub client: ClientConfig,
    /// `listeners`: `host:port`, or `https://host:port`.
    pub listeners: Vec<String>,
    /// TLS, authentication and CORS settings.
    pub http: HttpConfig,
    /// `inter.instance.protocol=https`: other instances connect to this instance over HTTPS.
    pub uses_inter_instance_https: bool,
    /// `ssl.…`: certificates for requests to other instances.
    pub client_tls: Option<ClientTls>,
    /// `kafkastore.topic`.
    pub topic: String,
    /// `kafkastore.topic.replication.factor`, if it is set. It is capped at the number of brokers.
    pub replication_factor: Option<i16>,
    /// `kafkastore.init.timeout.ms`: timeout for creating and reading the topic.
    pub start_timeout: Duration,
    /// `schema.compatibility.level`: the default compatibility level, if it is set.
    pub compatibility_level: Option<Level>,
    /// `mode.mutability`: whether modes can be changed.
    pub modes_are_mutable: bool,
    /// `schema.registry.group.id`: the election group and the registry's cluster ID. Together with
    /// the topic name, it also forms the writers' transactional ID.
    pub group_id: String,
    /// `host.name`: the host advertised to other instances. Defaults to the listener's host.
    pub host_name: Option<String>,
    /// `host.port`: the port advertised to other instances. Defaults to the listener's port.
    pub host_port: Option<u16>,
    /// `leader.eligibility`: whether this instance can become the leader.
    pub is_leader_eligible: bool,
    /// `leader.read.timeout.ms`: timeout for a request forwarded to the leader.
    pub forward_timeout: Duration,
    /// `kafkagroup.session.timeout.ms`.
    pub group_session_timeout: Duration,
    /// `kafkagroup.heartbeat.interval.ms`.
    pub group_heartbeat_interval: Duration,
    /// `kafkagroup.rebalance.timeout.ms`.
    pub group_rebalance_timeout: Duration,
}

/// The prefix of both the registry's topic settings and its Kafka client settings.
const KAFKASTORE_PREFIX: &str = "kafkastore.";

/// The default listener, which accepts only local connections.
pub const DEFAULT_LISTENER: &str = "localhost:8081";

impl RegistryConfig {
    /// Creates the default configuration for a registry that uses these brokers.
    #[must_use]
    pub fn new(bootstrap_servers: &str) -> Self {
        let client_id = "schema-registry".to_owned();
        let client = ClientConfig { client_id, ..ClientConfig::new(bootstrap_servers) };
        Self::from_values(&Values::read(&BTreeMap::new(), KEYS), client)
    }

    /// Parses Confluent's properties. Also returns a warning for each setting that is unknown or
    /// has no effect.
    ///
    /// # Errors
    /// Fails if a value is invalid.
    pub fn from_properties(
        values: &BTreeMap<String, String>,
    ) -> Result<(Self, Vec<String>), StartError> {
        let failed = |error: &dyn std::fmt::Display| {
            StartError::new("invalid configuration of the schema registry", error)
        };
        let settings = Values::read(values, KEYS);
        let listeners = match (values.get("listeners"), settings.number::<u16>("port")) {
            (Some(text), _) => confluent::listeners(text).map_err(|error| failed(&error))?,
            (None, Some(port)) => vec![format!("localhost:{port}")],
            (None, None) => vec![DEFAULT_LISTENER.to_owned()],
        };
        let has_https = listeners.iter().any(|listener| is_secure(listener));
        let (http, mut notices) =
            confluent::read(values, KEYS.iter(), has_https).map_err(|error| failed(&error))?;
        notices.retain(|notice| match notice {
            Notice::Unknown { key, .. } => !key.starts_with(KAFKASTORE_PREFIX),
            Notice::NoEffect { .. } => true,
        });
        let client_tls = has_https.then(|| ClientTls::load(&confluent::tls(values))).transpose();
        let (client, warnings) = client(values)?;
        let factor = "kafkastore.topic.replication.factor";
        let config = Self {
            uses_inter_instance_https: uses_inter_instance_https(&settings, &listeners)?,
            listeners,
            http,
            client_tls: client_tls.map_err(|error| failed(&error))?,
            is_leader_eligible: if values.contains_key("master.eligibility") {
                settings.flag("master.eligibility")
            } else {
                settings.flag("leader.eligibility")
            },
            compatibility_level: ["avro.compatibility.level", "schema.compatibility.level"]
                .into_iter()
                .filter(|key| values.contains_key(*key))
                .find_map(|key| Level::named(settings.text(key)?)),
            replication_factor: settings.number(factor).filter(|_| values.contains_key(factor)),
            ..Self::from_values(&settings, client)
        };
        Ok((config, notices.iter().map(Notice::to_string).chain(warnings).collect()))
    }

    /// Reads the settings that do not depend on the listeners.
    fn from_values(settings: &Values, client: ClientConfig) -> Self {
        let text = |key: &str| settings.text(key).filter(|text| !text.is_empty());
        Self {
            client,
            listeners: vec![DEFAULT_LISTENER.to_owned()],
            http: HttpConfig::default(),
            uses_inter_instance_https: false,
            client_tls: None,
            topic: settings.string("kafkastore.topic"),
            replication_factor: None,
            start_timeout: settings.millis("kafkastore.init.timeout.ms"),
            compatibility_level: None,
            modes_are_mutable: settings.flag("mode.mutability"),
            group_id: settings.string("schema.registry.group.id"),
            host_name: text("host.name").map(str::to_owned),
            host_port: settings.number("host.port"),
            is_leader_eligible: true,
            forward_timeout: settings.millis("leader.read.timeout.ms"),
            group_session_timeout: settings.millis("kafkagroup.session.timeout.ms"),
            group_heartbeat_interval: settings.millis("kafkagroup.heartbeat.interval.ms"),
            group_rebalance_timeout: settings.millis("kafkagroup.rebalance.timeout.ms"),
        }
    }
}

fn is_secure(listener: &str) -> bool {
    listener.starts_with("https://")
}

/// Evaluates `inter.instance.protocol`. If it is unset, a plain HTTP listener is preferred.
fn uses_inter_instance_https(settings: &Values, listeners: &[String]) -> Result<bool, StartError> {
    const KEY: &str = "inter.instance.protocol";
    let named = [KEY, "schema.registry.inter.instance.protocol"];
    let mut named = named.iter().filter_map(|key| settings.text(key));
    let Some(protocol) = named.find(|protocol| !protocol.is_empty()) else {
        return Ok(listeners.iter().all(|listener| is_secure(listener)));
    };
    let wants_https = protocol.eq_ignore_ascii_case("https");
    let problem = if !wants_https && !protocol.eq_ignore_ascii_case("http") {
        format!("{protocol} is neither http nor https")
    } else if listeners.iter().any(|listener| is_secure(listener) == wants_https) {
        return Ok(wants_https);
    } else {
        format!("No listener configured with requested scheme {protocol}")
    };
    Err(StartError::new(format!("invalid value for {KEY}"), problem))
}

/// Parses the Kafka client settings prefixed with `kafkastore.`, and returns them with any
/// warnings.
fn client(
    values: &BTreeMap<String, String>,
) -> Result<(ClientConfig, impl Iterator<Item = String>), StartError> {
    let client_settings =
        values.iter().filter(|(key, _)| KEYS.iter().all(|own| own.name != **key)).filter_map(
            |(key, value)| Some((key.strip_prefix(KAFKASTORE_PREFIX)?.to_owned(), value.clone())),
        );
    let mut values: BTreeMap<String, String> = client_settings.collect();
    let servers = values.entry("bootstrap.servers".to_owned());
    let servers = servers.or_insert_with(|| "localhost:9092".to_owned());
    // Confluent prefixes each address with the security protocol, which the Kafka client takes as a
    // separate setting.
    let mut protocol = None;
    let addresses = servers.split(',').map(|server| match server.trim().split_once("://") {
        Some((name, address)) => {
            protocol = Some(name.to_owned());
            address.to_owned()
        }
        None => server.trim().to_owned(),
    });
    *servers = addresses.collect::<Vec<_>>().join(",");
    if let Some(protocol) = protocol {
        values.entry("security.protocol".to_owned()).or_insert(protocol);
    }
    values.entry("client.id".to_owned()).or_insert_with(|| "schema-registry".to_owned());
    let configured = ClientConfig::from_properties(&values)
        .map_err(|error| StartError::new("invalid kafkastore configuration", error))?;
    let warnings = configured.warnings.into_iter().map(|text| format!("kafkastore: {text}"));
    Ok((configured.config, warnings))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Result<(RegistryConfig, Vec<String>), StartError> {
        let pairs = text.split_whitespace().filter_map(|pair| pair.split_once('='));
        let values = pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect();
        RegistryConfig::from_properties(&values)
    }

    #[test]
    fn confluents_file_is_read() {
        let (config, warnings) = read(
            "listeners=http://0.0.0.0:8081 kafkastore.bootstrap.servers=PLAINTEXT://a:9092,PLAINTEXT://b:9092 \
             kafkastore.topic=_schemas debug=true server.connection.limit=-1 metadata.encoder.secret=xyzzy schema.compatibility.level=full \
             host.name=registry-1 leader.eligibility=false kafkagroup.session.timeout.ms=6000 mode.mutabilty=true",
        )
        .expect("valid");
        assert_eq!(config.listeners, ["0.0.0.0:8081"]);
        assert_eq!(config.client.bootstrap_servers, ["a:9092", "b:9092"]);
        assert_eq!(config.compatibility_level, Some(Level::Full));
        assert_eq!(
            (config.host_name.as_deref(), config.is_leader_eligible),
            (Some("registry-1"), false)
        );
        assert_eq!(config.group_session_timeout, Duration::from_secs(6));
        assert_eq!(
            warnings,
            [
                "debug has no effect: log levels are configured separately",
                "metadata.encoder.secret has no effect: schema metadata is stored unencrypted; hint: keep secrets out \
                 of it",
                "unknown setting mode.mutabilty is ignored; hint: did you mean mode.mutability?"
            ]
        );
    }

    #[test]
    fn the_file_that_confluent_ships_is_read() {
        let (config, warnings) = read(
            "listeners=http://0.0.0.0:8081 kafkastore.bootstrap.servers=PLAINTEXT://localhost:9092 \
             kafkastore.topic=_schemas debug=false metadata.encoder.secret=REPLACE_ME_WITH_HIGH_ENTROPY_STRING \
             resource.extension.class=io.confluent.dekregistry.DekRegistryResourceExtension",
        )
        .expect("valid");
        assert_eq!(config.listeners, ["0.0.0.0:8081"]);
        assert!(warnings.iter().all(|warning| warning.contains("has no effect")), "{warnings:?}");
        assert!(warnings.iter().any(|warning| warning.contains("/dek-registry")), "{warnings:?}");
    }

    #[test]
    fn default_listener_is_loopback() {
        let (config, warnings) = read("").expect("valid");
        assert_eq!((config.listeners, warnings), (vec![DEFAULT_LISTENER.to_owned()], Vec::new()));
    }

    #[test]
    fn values_that_cannot_be_used_are_rejected() {
        for text in [
            "listeners=https://localhost:8081",
            "listeners=ftp://localhost:8081",
            "listeners=http://localhost:8081 inter.instance.protocol=https",
            "authentication.method=BEARER",
            "listeners=,",
            "schema.compatibility.level=best",
            "mode.mutability=maybe",
            "kafkastore.topic.replication.factor=many",
            "kafkastore.security.protocol=NONSENSE",
            "avro.compatibility.level=best",
            "host.port=70000",
            "dos.filter.enabled=true",
            "server.connection.limit=5",
            "schema.registry.resource.extension.class=com.acme.Guard",
        ] {
            assert!(read(text).is_err(), "{text}");
        }
        let error =
            read("schema.validate.fields=true").expect_err("should be rejected").to_string();
        assert!(error.contains("hint: "), "{error}");
    }

    #[test]
    fn legacy_setting_names_take_precedence() {
        let text = "avro.compatibility.level=full schema.compatibility.level=none \
                    master.eligibility=false leader.eligibility=true";
        let (config, warnings) = read(text).expect("valid");
        assert_eq!(
            (config.compatibility_level, config.is_leader_eligible),
            (Some(Level::Full), false)
        );
        assert_eq!(warnings, [""; 0]);
    }
}
