//! Connection settings shared by the producer, consumer and admin client.

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_connection::Security;

use super::properties::{ConfigError, Configured, Properties};

/// `client.dns.lookup`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AddressLookup {
    /// Try each address a name resolves to.
    AllIps,
    /// Also resolve each bootstrap address back to its canonical name.
    CanonicalBootstrap,
}

/// `metadata.recovery.strategy` (KIP-899).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MetadataRecovery {
    /// Start over from the bootstrap list when no known node responds.
    Rebootstrap,
    /// Keep using the nodes from the latest metadata.
    Keep,
}

/// Client connection settings. The defaults match Kafka's admin client.
#[derive(Clone, Debug)]
pub struct ClientConfig {
    /// `bootstrap.servers`: `host:port`, comma-separated.
    pub bootstrap_servers: Vec<String>,
    /// `bootstrap.controllers`: `host:port` addresses of controllers to contact instead of brokers
    /// (KIP-919). Controllers handle cluster-level requests even when no broker is running. For the
    /// admin client only.
    pub bootstrap_controllers: Vec<String>,
    /// `client.dns.lookup`.
    pub address_lookup: AddressLookup,
    /// `client.id`.
    pub client_id: String,
    /// `security.protocol`, `ssl.*` and `sasl.*`: TLS and authentication.
    pub security: Security,
    /// `request.timeout.ms`.
    pub request_timeout: Duration,
    /// `default.api.timeout.ms`: the timeout for an operation, including retries.
    pub api_timeout: Duration,
    /// `retries`: the maximum number of retries after the first attempt.
    pub retries: u32,
    /// `retry.backoff.ms`.
    pub retry_backoff: Duration,
    /// `retry.backoff.max.ms`.
    pub retry_backoff_max: Duration,
    /// `reconnect.backoff.ms`.
    pub reconnect_backoff: Duration,
    /// `reconnect.backoff.max.ms`.
    pub reconnect_backoff_max: Duration,
    /// `socket.connection.setup.timeout.ms`. Applies separately to each address that a host name
    /// resolves to.
    pub connect_timeout: Duration,
    /// `socket.connection.setup.timeout.max.ms`: the cap on the setup timeout, which doubles after
    /// each failure.
    pub connect_timeout_max: Duration,
    /// `connections.max.idle.ms`; `None` never closes an idle connection.
    pub idle_timeout: Option<Duration>,
    /// `metadata.max.age.ms`.
    pub metadata_max_age: Duration,
    /// `metadata.recovery.strategy`.
    pub metadata_recovery: MetadataRecovery,
    /// `metadata.recovery.rebootstrap.trigger.ms`: how long metadata fetches may fail before the
    /// client rebootstraps.
    pub rebootstrap_trigger: Duration,
    /// `metadata.cluster.check.enable`: brokers check that a connection is meant for them (KIP-1242).
    pub cluster_check: bool,
    /// `bootstrap.resolve.timeout.ms`: how long all bootstrap host names may fail to resolve. If
    /// zero, only the operation's timeout applies.
    pub bootstrap_resolve_timeout: Duration,
    /// `send.buffer.bytes`; -1 uses the operating system's default.
    pub send_buffer: i32,
    /// `receive.buffer.bytes`; -1 uses the operating system's default.
    pub receive_buffer: i32,
    /// `client.rack`.
    pub rack: String,
    /// `enable.metrics.push`: whether to push metrics to brokers that request them (KIP-714).
    /// Enabled by default for producers and consumers.
    pub metrics_push: bool,
}

impl ClientConfig {
    /// Creates the default configuration for a comma-separated list of `host:port` addresses.
    pub fn new(bootstrap_servers: &str) -> Self {
        let list = bootstrap_servers.split(',').map(str::trim).filter(|entry| !entry.is_empty());
        Self {
            bootstrap_servers: list.map(str::to_owned).collect(),
            bootstrap_controllers: Vec::new(),
            address_lookup: AddressLookup::AllIps,
            client_id: String::new(),
            security: Security::default(),
            request_timeout: Duration::from_secs(30),
            api_timeout: Duration::from_secs(60),
            retries: i32::MAX.unsigned_abs(),
            retry_backoff: Duration::from_millis(100),
            retry_backoff_max: Duration::from_secs(1),
            reconnect_backoff: Duration::from_millis(50),
            reconnect_backoff_max: Duration::from_secs(1),
            connect_timeout: Duration::from_secs(10),
            connect_timeout_max: Duration::from_secs(30),
            idle_timeout: Some(Duration::from_mins(5)),
            metadata_max_age: Duration::from_mins(5),
            metadata_recovery: MetadataRecovery::Rebootstrap,
            rebootstrap_trigger: Duration::from_mins(5),
            cluster_check: true,
            bootstrap_resolve_timeout: Duration::ZERO,
            send_buffer: 131_072,
            receive_buffer: 65_536,
            rack: String::new(),
            metrics_push: false,
        }
    }

    /// Parses admin client properties from key-value pairs and logs any warnings. Fails if a
    /// setting is missing or invalid.
    pub fn from_pairs<K: Into<String>, V: Into<String>>(
        pairs: impl IntoIterator<Item = (K, V)>,
    ) -> Result<ClientConfig, ConfigError> {
        let pairs = pairs.into_iter().map(|(key, value)| (key.into(), value.into()));
        Ok(Self::from_properties(&pairs.collect())?.with_logged_warnings())
    }

    /// Parses admin client properties and returns the configuration with any warnings. Fails if a
    /// setting is missing or invalid.
    pub fn from_properties(
        values: &BTreeMap<String, String>,
    ) -> Result<Configured<ClientConfig>, ConfigError> {
        let mut properties = Properties::new(values);
        let controllers = properties.list("bootstrap.controllers");
        let has_servers = !properties.list("bootstrap.servers").is_empty();
        let config = match (has_servers, controllers.is_empty()) {
            (true, false) => {
                let detail = "You cannot set both bootstrap.servers and bootstrap.controllers";
                return Err(ConfigError::Conflict { detail: detail.to_owned() });
            }
            (false, false) => ClientConfig {
                bootstrap_controllers: controllers,
                ..Self::read_shared(&mut properties, ClientConfig::new(""))?
            },
            (_, true) => Self::read(&mut properties, ClientConfig::new(""))?,
        };
        Ok(properties.finish(config))
    }

    /// Returns the bootstrap addresses.
    pub fn bootstrap(&self) -> &[String] {
        if self.asks_controllers() { &self.bootstrap_controllers } else { &self.bootstrap_servers }
    }

    /// Returns whether the client contacts controllers instead of brokers.
    pub fn asks_controllers(&self) -> bool {
        !self.bootstrap_controllers.is_empty()
    }

    /// Parses the settings common to all clients. `defaults` differs between the producer, consumer
    /// and admin client.
    pub fn read(
        properties: &mut Properties<'_>,
        defaults: ClientConfig,
    ) -> Result<ClientConfig, ConfigError> {
        let bootstrap_servers = properties.list("bootstrap.servers");
        if bootstrap_servers.is_empty() {
            return Err(ConfigError::Missing { key: "bootstrap.servers" });
        }
        Ok(ClientConfig { bootstrap_servers, ..Self::read_shared(properties, defaults)? })
    }

    fn read_shared(
        properties: &mut Properties<'_>,
        defaults: ClientConfig,
    ) -> Result<ClientConfig, ConfigError> {
        let idle = defaults.idle_timeout.map_or(-1, |idle| idle.as_millis() as i64);
        let idle = properties.whole("connections.max.idle.ms", idle)?;
        let retry_backoff_max =
            properties.duration("retry.backoff.max.ms", defaults.retry_backoff_max)?;
        let reconnect_backoff_max =
            properties.duration("reconnect.backoff.max.ms", defaults.reconnect_backoff_max)?;
        let mut duration = |key, default| properties.duration(key, default);
        Ok(ClientConfig {
            request_timeout: duration("request.timeout.ms", defaults.request_timeout)?,
            api_timeout: duration("default.api.timeout.ms", defaults.api_timeout)?,
            retry_backoff: duration("retry.backoff.ms", defaults.retry_backoff)?
                .min(retry_backoff_max),
            retry_backoff_max,
            reconnect_backoff: duration("reconnect.backoff.ms", defaults.reconnect_backoff)?
                .min(reconnect_backoff_max),
            reconnect_backoff_max,
            connect_timeout: duration(
                "socket.connection.setup.timeout.ms",
                defaults.connect_timeout,
            )?,
            connect_timeout_max: duration(
                "socket.connection.setup.timeout.max.ms",
                defaults.connect_timeout_max,
            )?,
            idle_timeout: u64::try_from(idle).ok().map(Duration::from_millis),
            metadata_max_age: duration("metadata.max.age.ms", defaults.metadata_max_age)?,
            rebootstrap_trigger: duration(
                "metadata.recovery.rebootstrap.trigger.ms",
                defaults.rebootstrap_trigger,
            )?,
            bootstrap_resolve_timeout: duration(
                "bootstrap.resolve.timeout.ms",
                defaults.bootstrap_resolve_timeout,
            )?,
            bootstrap_servers: defaults.bootstrap_servers,
            bootstrap_controllers: defaults.bootstrap_controllers,
            address_lookup: properties.choice(
                "client.dns.lookup",
                &[
                    ("use_all_dns_ips", AddressLookup::AllIps),
                    ("resolve_canonical_bootstrap_servers_only", AddressLookup::CanonicalBootstrap),
                ],
            )?,
            client_id: properties.text("client.id").map_or(defaults.client_id, str::to_owned),
            security: security(properties)?,
            retries: properties.whole("retries", defaults.retries)?,
            metadata_recovery: properties.choice(
                "metadata.recovery.strategy",
                &[("rebootstrap", MetadataRecovery::Rebootstrap), ("none", MetadataRecovery::Keep)],
            )?,
            cluster_check: properties
                .flag("metadata.cluster.check.enable", defaults.cluster_check)?,
            send_buffer: properties.whole("send.buffer.bytes", defaults.send_buffer)?,
            receive_buffer: properties.whole("receive.buffer.bytes", defaults.receive_buffer)?,
            rack: properties.text("client.rack").unwrap_or_default().to_owned(),
            metrics_push: properties.flag("enable.metrics.push", defaults.metrics_push)?,
        })
    }
}

fn security(properties: &mut Properties<'_>) -> Result<Security, ConfigError> {
    let security = properties.read_part(Security::from_settings);
    security.map_err(|error| ConfigError::Conflict { detail: error.to_string() })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::keys;

    #[test]
    fn bootstrap_controllers_replace_bootstrap_servers() {
        let read = |pairs: &[(&str, &str)]| {
            let values = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            ClientConfig::from_properties(&values.collect()).map(|configured| configured.config)
        };
        let controllers = ("bootstrap.controllers", "c:1,d:2");
        let config = read(&[controllers]).expect("valid");
        assert!(config.asks_controllers());
        assert_eq!(config.bootstrap(), ["c:1", "d:2"]);
        assert!(read(&[controllers, ("bootstrap.servers", "a:1")]).is_err());
        assert!(read(&[]).is_err());
        assert_eq!(read(&[("bootstrap.servers", "a:1")]).expect("valid").bootstrap(), ["a:1"]);
    }

    #[test]
    fn defaults_match_kafka_and_cause_no_warning() {
        let mut values = keys::defaults(keys::ADMIN);
        values.insert("bootstrap.servers".to_owned(), "a:1".to_owned());
        let configured = ClientConfig::from_properties(&values).expect("valid");
        assert_eq!(configured.warnings, []);
        let ours = ClientConfig::new("a:1");
        assert_eq!(format!("{:?}", configured.config), format!("{ours:?}"));
    }

    #[test]
    fn security_settings_use_java_names() {
        let read = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter().chain(&[("bootstrap.servers", "a:1")]);
            let values = pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            ClientConfig::from_properties(&values.collect())
        };
        let jaas = "org.apache.kafka.common.security.scram.ScramLoginModule required username=\"a\" password=\"hush\";";
        let login = [
            ("security.protocol", "SASL_SSL"),
            ("sasl.mechanism", "SCRAM-SHA-512"),
            ("sasl.jaas.config", jaas),
            ("ssl.endpoint.identification.algorithm", ""),
            ("ssl.keymanager.algorithm", "SunX509"),
        ];
        let configured = read(&login).expect("valid");
        assert_eq!(configured.warnings, []);
        let security = &configured.config.security;
        assert!(security.tls.is_some() && security.login.is_some());
        assert!(!format!("{configured:?}").contains("hush"));
        // As in Java, these settings are ignored with other security protocols.
        let clear = read(&[&login[1..], &[("ssl.truststore.location", "/absent")]].concat());
        assert_eq!(clear.expect("valid").warnings, []);
        let error =
            read(&[("security.protocol", "TLS")]).expect_err("no such protocol").to_string();
        assert!(error.contains("SASL_SSL, PLAINTEXT, SSL, SASL_PLAINTEXT"), "{error}");
    }
}
