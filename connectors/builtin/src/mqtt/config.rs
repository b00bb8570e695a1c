//! The source and sink settings, with the names of Confluent's connectors.

use std::hash::{BuildHasher as _, RandomState};
use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, HIDDEN, Importance, Secret, Settings, checks,
    invalid,
};
use ottla_connectors_common::outbound::{Address, client_tls};
use ottla_tls::ClientTls;

use super::packet::TEXT_BYTES_MAX;

pub const SERVERS: &str = "mqtt.server.uri";
pub const CLIENT_ID: &str = "mqtt.client.id";
pub const CLEAN_SESSION: &str = "mqtt.clean.session.enabled";

/// The TLS settings, each with its Kafka equivalent and documentation.
const STORES: [(&str, &str, &str); 5] = [
    (
        "mqtt.ssl.trust.store.path",
        "ssl.truststore.location",
        "JKS or PKCS12 file with trusted certificates. Defaults to the system's certificates.",
    ),
    ("mqtt.ssl.trust.store.password", "ssl.truststore.password", "Trust store password."),
    (
        "mqtt.ssl.key.store.path",
        "ssl.keystore.location",
        "JKS or PKCS12 file with the client's private key and certificate.",
    ),
    ("mqtt.ssl.key.store.password", "ssl.keystore.password", "Key store password."),
    ("mqtt.ssl.key.password", "ssl.key.password", "Password for the client's private key."),
];

/// Returns the source's setting definitions.
pub fn source_definition() -> ConfigDef {
    let count = |name, default, documentation| {
        let key = ConfigKey::new(name, ConfigType::Int, documentation).or(default);
        key.importance(Importance::Low).check(checks::at_least_one)
    };
    let own = [
        ConfigKey::new(
            "mqtt.topics",
            ConfigType::List,
            "Topics to subscribe to. + matches one level, and # matches all remaining levels.",
        )
        .importance(Importance::High)
        .check(checks::non_empty_list)
        .check(filters),
        ConfigKey::new("kafka.topic", ConfigType::String, "Kafka topic to write the records to.")
            .or("mqtt")
            .importance(Importance::High)
            .check(checks::non_empty),
        ConfigKey::new(
            CLEAN_SESSION,
            ConfigType::Boolean,
            "If false, the server retains QoS 1 and 2 messages while the task is disconnected.",
        )
        .or("false"),
        count(
            "records.buffer.queue.size",
            "10000",
            "Maximum number of messages buffered until Kafka acknowledges their records.",
        ),
        count(
            "records.buffer.queue.max.batch.size",
            "4096",
            "Maximum number of records per batch.",
        ),
    ];
    ConfigDef::new(client_keys("1").into_iter().chain(own))
}

/// Returns the sink's setting definitions.
pub fn sink_definition() -> ConfigDef {
    let documentation =
        "Whether the server retains the last message of each topic for future subscribers.";
    let retained = ConfigKey::new("mqtt.retained.enabled", ConfigType::Boolean, documentation);
    ConfigDef::new(client_keys("0").into_iter().chain([retained.or("true")]))
}

fn client_keys(default_qos: &'static str) -> Vec<ConfigKey> {
    let text = |name, documentation| ConfigKey::new(name, ConfigType::String, documentation).or("");
    let number = |name, default, documentation| {
        ConfigKey::new(name, ConfigType::Int, documentation).or(default)
    };
    let mut keys = vec![
        ConfigKey::new(
            SERVERS,
            ConfigType::List,
            "Servers, tried in this order: tcp://HOST:PORT, or ssl://HOST:PORT for TLS.",
        )
        .importance(Importance::High)
        .check(checks::filled_list)
        .check(|_, value| match value {
            ConfigValue::List(uris) => uris.iter().try_for_each(|uri| server(uri).map(drop)),
            _ => Ok(()),
        }),
        text("mqtt.username", "Username, or empty to connect without authentication."),
        text("mqtt.password", "Password for authentication."),
        text(
            CLIENT_ID,
            "Client ID. Defaults to ottla-NAME for a persistent session, and to a random ID \
             otherwise.",
        ),
        number("mqtt.qos", default_qos, "Quality of service: 0, 1 or 2.")
            .check(|name, value| between(name, value, 0, 2)),
        number(
            "mqtt.connect.timeout.seconds",
            "30",
            "How long to wait for the server, in seconds.",
        )
        .check(checks::at_least_one),
        number(
            "mqtt.keepalive.interval.seconds",
            "60",
            "Maximum interval between packets sent to the server, in seconds.",
        )
        .check(|name, value| between(name, value, 1, u16::MAX.into())),
        ConfigKey::new(
            "max.retry.time.ms",
            ConfigType::Long,
            "Time without a connection after which the task fails. By default, the task \
             retries indefinitely.",
        )
        .or_null(),
    ];
    keys.extend(STORES.map(|(name, _, documentation)| text(name, documentation)));
    keys
}

fn between(name: &str, value: &ConfigValue, min: i64, max: i64) -> Result<(), String> {
    match value {
        ConfigValue::Number(number) if (min..=max).contains(number) => Ok(()),
        _ => Err(invalid(name, &value.to_string(), &format!("Value must be from {min} to {max}"))),
    }
}

/// Rejects invalid topic filters, for which a server would close the connection without
/// explanation.
fn filters(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::List(filters) = value else { return Ok(()) };
    let is_valid = |filter: &str| {
        let levels = if filter == "#" { "" } else { filter.strip_suffix("/#").unwrap_or(filter) };
        is_text(filter)
            && levels.split('/').all(|level| level == "+" || !level.contains(['+', '#']))
    };
    match filters.iter().find(|filter| !is_valid(filter)) {
        Some(filter) => Err(invalid(
            name,
            filter,
            "+ must occupy an entire topic level, and # the entire last level",
        )),
        None => Ok(()),
    }
}

/// Returns whether `text` is a valid MQTT string.
pub fn is_text(text: &str) -> bool {
    text.len() <= TEXT_BYTES_MAX && !text.contains('\0')
}

/// Parses a server URI into its address and whether it uses TLS.
fn server(uri: &str) -> Result<(Address, bool), String> {
    let to_error = |reason| invalid(SERVERS, if uri.contains('@') { HIDDEN } else { uri }, reason);
    let (address, default_port, is_encrypted) = match uri.split_once("://") {
        Some(("tcp" | "mqtt", address)) => (address, 1883, false),
        Some(("ssl" | "mqtts", address)) => (address, 8883, true),
        _ => return Err(to_error("tcp:// and ssl:// are supported, WebSockets are not")),
    };
    match Address::parse(address.trim_end_matches('/'), default_port) {
        Some(address) => Ok((address, is_encrypted)),
        None => {
            Err(to_error("Expected HOST:PORT; set credentials in mqtt.username and mqtt.password"))
        }
    }
}

/// Connection settings.
#[derive(Debug)]
pub struct ClientConfig {
    pub servers: Vec<(Address, Option<ClientTls>)>,
    pub client_id: String,
    pub user: String,
    pub password: Secret,
    pub is_clean: bool,
    pub qos: u8,
    pub timeout: Duration,
    pub keep_alive_seconds: u16,
    pub retry_time_max: Option<Duration>,
}

impl ClientConfig {
    /// Parses the settings and loads the TLS stores. `persistent_name` is the connector's name if the
    /// session is persistent.
    ///
    /// # Errors
    /// Fails if a store cannot be read or would be unused, or a string is too long.
    pub fn new(
        settings: &Settings,
        persistent_name: Option<&str>,
    ) -> Result<ClientConfig, ConnectError> {
        let configured = |key: &str| Some(settings.string(key)).filter(|value| !value.is_empty());
        let number = |key: &str| settings.number(key).unwrap_or_default().unsigned_abs();
        let client_id = configured(CLIENT_ID).unwrap_or_else(|| match persistent_name {
            Some(name) => format!("ottla-{name}"),
            // The ID must be unique, because a server disconnects a client when another client
            // connects with the same ID.
            None => format!("ottla{:016x}", RandomState::new().hash_one(0)),
        });
        let config = ClientConfig {
            servers: servers(settings)?,
            client_id,
            user: settings.string("mqtt.username"),
            password: settings.secret("mqtt.password"),
            is_clean: persistent_name.is_none(),
            qos: number("mqtt.qos") as u8,
            timeout: Duration::from_secs(number("mqtt.connect.timeout.seconds")),
            keep_alive_seconds: number("mqtt.keepalive.interval.seconds") as u16,
            retry_time_max: settings
                .number("max.retry.time.ms")
                .map(|ms| Duration::from_millis(ms.max(0).unsigned_abs())),
        };
        if ![config.client_id.as_str(), &config.user, config.password.reveal()]
            .into_iter()
            .all(is_text)
        {
            return Err(ConnectError::config(
                "mqtt.client.id, mqtt.username and mqtt.password must be at most 65535 bytes \
                 long and must not contain a null character",
            ));
        }
        Ok(config)
    }

    /// Returns the ping interval.
    pub fn ping_interval(&self) -> Duration {
        Duration::from_secs(self.keep_alive_seconds.into()) / 2
    }
}

fn servers(settings: &Settings) -> Result<Vec<(Address, Option<ClientTls>)>, ConnectError> {
    let lookup = |key: &str| {
        let (own, ..) = STORES.iter().find(|(_, kafka_key, _)| *kafka_key == key)?;
        Some(settings.string(own)).filter(|value| !value.is_empty())
    };
    let has_store = ["ssl.truststore.location", "ssl.keystore.location"]
        .into_iter()
        .any(|key| lookup(key).is_some());
    let with_tls = |uri: &String| match server(uri).map_err(ConnectError::config)? {
        (address, true) => Ok((address, Some(client_tls("mqtt.ssl.", &lookup, true)?))),
        (_, false) if has_store => {
            let reason = "A trust store or key store in mqtt.ssl.* requires ssl://: the connection would be \
                 in clear text";
            Err(ConnectError::config(invalid(SERVERS, uri, reason)))
        }
        (address, false) => Ok((address, None)),
    };
    settings.list(SERVERS).iter().map(with_tls).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn invalid_settings_are_rejected_with_a_reason() {
        let error = |key: &str, value: &str| {
            let pairs =
                [(SERVERS, "tcp://a,mqtt://[::1]:1/"), ("mqtt.topics", "#,+/a/#,/+"), (key, value)];
            let pairs = pairs.iter().map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            let settings = source_definition().parse(&pairs.collect());
            settings.and_then(|settings| ClientConfig::new(&settings, None)).err()
        };
        assert_eq!(error("mqtt.qos", "2"), None);
        let long = "xyzzy".repeat(20_000);
        for (key, value, reason) in [
            ("mqtt.qos", "3", "from 0 to 2"),
            ("mqtt.topics", "a/#/b", "entire last level"),
            ("mqtt.topics", "a+", "entire topic level"),
            (SERVERS, "ws://a", "WebSockets"),
            (SERVERS, "tcp://ann:xyzzy@a", "mqtt.username"),
            ("mqtt.ssl.trust.store.path", "store", "clear text"),
            ("mqtt.password", long.as_str(), "65535"),
        ] {
            let message = error(key, value).expect(key).message;
            assert!(message.contains(reason) && !message.contains("xyzzy"), "{message}");
        }
    }
}
