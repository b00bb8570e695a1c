//! Builds the configurations for the Kafka clients that tasks use, including connector overrides.

use std::collections::BTreeMap;

use ottla_client::{ClientConfig, ConsumerConfig, ProducerConfig};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_connection::security::uses_iam;

use crate::settings::{WorkerConfig, with_prefix};
use crate::worker_keys::BOOTSTRAP_SERVERS;

/// About 24 days, the maximum value of a Java int. Kafka also uses the largest possible timeouts
/// here.
const MAX_TIMEOUT_MS: &str = "2147483647";

/// `connector.client.config.override.policy`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OverridePolicy {
    All,
    None,
    Principal,
    Allowlist(Vec<String>),
}

impl OverridePolicy {
    /// Parses a policy's alias or class name.
    pub fn read(name: &str, allowed: &[String]) -> Result<Self, ConnectError> {
        let simple = name.rsplit('.').next().unwrap_or(name);
        match simple.trim_end_matches("ConnectorClientConfigOverridePolicy") {
            "All" => Ok(Self::All),
            "None" => Ok(Self::None),
            "Principal" => Ok(Self::Principal),
            "Allowlist" => Ok(Self::Allowlist(allowed.to_vec())),
            _ => Err(ConnectError::unknown_class("connector.client.config.override.policy", name)),
        }
    }

    /// Returns Kafka's error message if the policy forbids overriding the setting.
    pub fn override_error(&self, key: &str) -> Option<String> {
        const PRINCIPAL: [&str; 3] = ["security.protocol", "sasl.jaas.config", "sasl.mechanism"];
        let (name, is_allowed) = match self {
            Self::All => return None,
            Self::None => ("None", false),
            Self::Principal => ("Principal", PRINCIPAL.contains(&key)),
            Self::Allowlist(keys) => ("Allowlist", keys.iter().any(|allowed| allowed == key)),
        };
        (!is_allowed).then(|| {
            format!("The '{name}' policy does not allow '{key}' to be overridden in the connector configuration.")
        })
    }
}

/// The setting for the OAuth token endpoint. A `file:` URL points to the token itself.
pub const TOKEN_URL: &str = "sasl.oauthbearer.token.endpoint.url";

/// Java system properties. They apply to all clients, and connectors cannot override them.
pub const JAAS_FILE: &str = "java.security.auth.login.config";
pub const TOKEN_URLS: &str = "org.apache.kafka.sasl.oauthbearer.allowed.urls";

/// The entry in [`TOKEN_URLS`] that lets connectors send the worker's AWS identity to any broker.
const MSK_IAM: &str = "aws:msk-iam";

/// Returns an error message for the connector setting `key`, which affects Amazon MSK's IAM login,
/// unless the worker allows its connectors to configure that login.
pub fn iam_error(worker: &WorkerConfig, key: &str) -> Option<String> {
    let allowed = worker.properties.get(TOKEN_URLS);
    let is_allowed = allowed.is_some_and(|urls| urls.split(',').any(|url| url.trim() == MSK_IAM));
    (!is_allowed).then(|| {
        format!(
            "Invalid value for configuration {key}: the worker does not allow its connectors to \
             choose how its AWS identity is used; hint: add {MSK_IAM} to {TOKEN_URLS} in the \
             worker's configuration, along with the worker's own token URL if it has one"
        )
    })
}

/// Returns the worker's security settings, which its clients inherit.
fn security(worker: &WorkerConfig) -> impl Iterator<Item = (String, String)> + '_ {
    let is_client_setting = |key: &str| {
        let is_secure = ["security.", "ssl.", "sasl."].iter().any(|start| key.starts_with(start));
        is_secure && key != "ssl.client.auth"
    };
    let own = worker.properties.iter().filter(move |(key, _)| is_client_setting(key));
    own.map(|(key, value)| (key.clone(), value.clone()))
}

/// Returns whether a [`TOKEN_URL`] points to a file that contains the token.
pub fn is_file(url: &str) -> bool {
    url.trim_start().to_lowercase().starts_with("file:")
}

/// Returns whether a setting holds a client's credentials, as opposed to connection details.
fn is_credential(key: &str, value: &str) -> bool {
    const PREFIXES: [&str; 5] = [
        "sasl.jaas.config",
        "sasl.oauthbearer.assertion.",
        "sasl.oauthbearer.client.credentials.",
        "ssl.key.",
        "ssl.keystore.",
    ];
    PREFIXES.iter().any(|start| key.starts_with(start)) || key == TOKEN_URL && is_file(value)
}

/// Merges the layers of client settings, with later layers taking precedence. A client type that
/// sets its own `security.protocol` inherits none of the worker's security settings.
fn layers(
    worker: &WorkerConfig,
    own: &[(&str, String)],
    prefix: &str,
    connector: Option<&Properties>,
) -> Result<BTreeMap<String, String>, ConnectError> {
    let servers = worker.properties.get(BOOTSTRAP_SERVERS).cloned().unwrap_or_default();
    let mut values = BTreeMap::from([(BOOTSTRAP_SERVERS.to_owned(), servers)]);
    let has_own_protocol = worker.properties.contains_key(&format!("{prefix}.security.protocol"));
    // Under the Principal policy, connectors must not inherit the worker's credentials.
    let withholds_credentials = !has_own_protocol
        && connector.is_some()
        && worker.override_policy == OverridePolicy::Principal;
    if !has_own_protocol {
        let is_shared =
            |(key, value): &(String, String)| !withholds_credentials || !is_credential(key, value);
        values.extend(security(worker).filter(is_shared));
    }
    values.extend(own.iter().map(|(key, value)| ((*key).to_owned(), value.clone())));
    let own = worker.with_prefix(&format!("{prefix}.")).into_iter();
    // `admin.listeners` and related settings configure the REST API, not the admin client.
    values.extend(own.filter(|(key, _)| !key.starts_with("listeners")));
    let own_url = values.get(TOKEN_URL).cloned();
    let mut token_urls = worker.properties.get(TOKEN_URLS).cloned();
    if let Some(connector) = connector {
        apply_overrides(worker, &mut values, connector, &format!("{prefix}.override."))?;
        // A connector must not be able to make the worker contact other hosts or read files.
        token_urls = token_urls.or(Some(own_url.unwrap_or_default()));
    }
    let jaas_file = worker.properties.get(JAAS_FILE).filter(|_| !withholds_credentials);
    for (key, value) in [(JAAS_FILE, jaas_file.cloned()), (TOKEN_URLS, token_urls)] {
        match value {
            Some(value) => values.insert(key.to_owned(), value),
            None => values.remove(key),
        };
    }
    Ok(values)
}

/// Applies a connector's overrides. With Amazon MSK's IAM login, the worker must allow any change
/// to the identity, the brokers or their verification.
fn apply_overrides(
    worker: &WorkerConfig,
    values: &mut BTreeMap<String, String>,
    connector: &Properties,
    prefix: &str,
) -> Result<(), ConnectError> {
    const SENSITIVE: [&str; 4] = ["bootstrap.", "sasl.", "security.", "ssl."];
    let mut changed_key = None;
    for (key, value) in with_prefix(connector, prefix) {
        if SENSITIVE.iter().any(|start| key.starts_with(start)) && values.get(&key) != Some(&value)
        {
            changed_key = Some(format!("{prefix}{key}"));
        }
        values.insert(key, value);
    }
    if let Some(key) = changed_key
        && uses_iam(&|name| values.get(name).cloned())
        && let Some(message) = iam_error(worker, &key)
    {
        return Err(ConnectError::config(message));
    }
    Ok(())
}

/// Builds the producer configuration for a task, or for the worker if `connector` is `None`.
pub fn producer(
    worker: &WorkerConfig,
    client_id: &str,
    connector: Option<&Properties>,
) -> Result<ProducerConfig, ConnectError> {
    let own = [
        ("client.id", client_id.to_owned()),
        ("acks", "all".to_owned()),
        // A task waits for unavailable brokers instead of failing.
        ("max.block.ms", MAX_TIMEOUT_MS.to_owned()),
        ("delivery.timeout.ms", MAX_TIMEOUT_MS.to_owned()),
    ];
    let values = layers(worker, &own, "producer", connector)?;
    let configured = ProducerConfig::from_properties(&values);
    configured.map(|configured| configured.with_logged_warnings()).map_err(invalid)
}

/// Builds the configuration for a transactional producer. As in Kafka, overrides of
/// `enable.idempotence` and `transactional.id` are ignored.
///
/// # Errors
/// Fails if a setting is invalid.
pub fn transactional(
    worker: &WorkerConfig,
    client_id: &str,
    transactional_id: &str,
    connector: Option<&Properties>,
) -> Result<ProducerConfig, ConnectError> {
    let own = [
        ("client.id", client_id.to_owned()),
        ("acks", "all".to_owned()),
        ("max.block.ms", MAX_TIMEOUT_MS.to_owned()),
        ("delivery.timeout.ms", MAX_TIMEOUT_MS.to_owned()),
    ];
    let mut values = layers(worker, &own, "producer", connector)?;
    for (key, needed) in [("enable.idempotence", "true"), ("transactional.id", transactional_id)] {
        let previous = values.insert(key.to_owned(), needed.to_owned());
        if let Some(previous) = previous.filter(|previous| previous != needed) {
            tracing::warn!(
                "the value '{previous}' for '{key}' is ignored: exactly-once sources need '{needed}'"
            );
        }
    }
    let configured = ProducerConfig::from_properties(&values);
    configured.map(|configured| configured.with_logged_warnings()).map_err(invalid)
}

/// Returns a sink's consumer group ID, which is `connect-{name}` unless it is overridden.
pub fn sink_group_id(worker: &WorkerConfig, name: &str, connector: &Properties) -> String {
    let own = connector.get("consumer.override.group.id");
    let group = own.or_else(|| worker.properties.get("consumer.group.id"));
    group.map_or_else(|| format!("connect-{name}"), |group| group.trim().to_owned())
}

/// Builds the consumer configuration for a sink task.
pub fn consumer(
    worker: &WorkerConfig,
    client_id: &str,
    group_id: &str,
    connector: &Properties,
) -> Result<ConsumerConfig, ConnectError> {
    let own = [
        ("client.id", client_id.to_owned()),
        ("group.id", group_id.to_owned()),
        ("auto.offset.reset", "earliest".to_owned()),
    ];
    let mut values = layers(worker, &own, "consumer", Some(connector))?;
    values.insert("enable.auto.commit".to_owned(), "false".to_owned());
    let configured = ConsumerConfig::from_properties(&values);
    configured.map(|configured| configured.with_logged_warnings()).map_err(invalid)
}

/// Builds the admin client configuration for a connector, or for the worker if `connector` is
/// `None`.
pub fn admin(
    worker: &WorkerConfig,
    connector: Option<&Properties>,
) -> Result<ClientConfig, ConnectError> {
    let values = layers(worker, &[], "admin", connector)?;
    let configured = ClientConfig::from_properties(&values);
    configured.map(|configured| configured.with_logged_warnings()).map_err(invalid)
}

fn invalid(error: ottla_client::config::ConfigError) -> ConnectError {
    ConnectError::config(error.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::Mode;

    #[test]
    fn overrides_cannot_redirect_the_aws_identity_unless_the_worker_allows_it() {
        let is_accepted = |own: &[(&str, &str)], (key, value): (&str, &str)| {
            let common = [
                ("bootstrap.servers", "a:1"),
                ("key.converter", "JsonConverter"),
                ("value.converter", "JsonConverter"),
                ("offset.storage.file.filename", "/offsets"),
            ];
            let pairs = common.iter().chain(own);
            let pairs = pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            let worker = WorkerConfig::read(Mode::Standalone, &pairs.collect()).expect("valid").0;
            let connector = [(format!("admin.override.{key}"), value.to_owned())];
            layers(&worker, &[], "admin", Some(&connector.into_iter().collect())).is_ok()
        };
        let iam = ("sasl.mechanism", "AWS_MSK_IAM");
        let jaas = ("sasl.jaas.config", "software.amazon.msk.auth.iam.IAMLoginModule required;");
        let principal = ("connector.client.config.override.policy", "Principal");
        let elsewhere = ("bootstrap.servers", "b:1");
        assert!(!is_accepted(&[], iam));
        assert!(!is_accepted(&[iam], elsewhere));
        assert!(!is_accepted(&[iam], ("ssl.endpoint.identification.algorithm", "")));
        assert!(!is_accepted(&[iam, jaas, principal], jaas));
        assert!(is_accepted(&[iam, jaas], jaas));
        assert!(is_accepted(&[iam], ("client.id", "other")));
        assert!(is_accepted(&[iam], ("sasl.mechanism", "PLAIN")));
        assert!(is_accepted(&[iam, (TOKEN_URLS, "file:/token, aws:msk-iam")], elsewhere));
    }

    #[test]
    fn connectors_use_only_allowed_token_endpoints() {
        let worker = |more: &[(&str, &str)]| {
            let module = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule";
            let jaas = format!("{module} required clientId=\"a\" clientSecret=\"b\";");
            let common = [
                ("bootstrap.servers", "a:1"),
                ("key.converter", "JsonConverter"),
                ("value.converter", "JsonConverter"),
                ("offset.storage.file.filename", "/offsets"),
                ("security.protocol", "SASL_PLAINTEXT"),
                ("sasl.mechanism", "OAUTHBEARER"),
                ("sasl.jaas.config", &jaas),
                (TOKEN_URL, "http://own.invalid/token"),
            ];
            let pairs = common
                .iter()
                .chain(more)
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            WorkerConfig::read(Mode::Standalone, &pairs.collect()).expect("valid").0
        };
        let with = |worker: &WorkerConfig, url: Option<&str>| {
            let url = url.map(|url| (format!("producer.override.{TOKEN_URL}"), url.to_owned()));
            producer(worker, "id", Some(&url.into_iter().collect())).map(|_| ())
        };
        let other = Some("http://other.invalid/token");
        let strict = worker(&[]);
        let open = worker(&[(TOKEN_URLS, "http://other.invalid/token")]);
        with(&strict, None).expect("the worker's URL is allowed");
        let error = with(&strict, other).expect_err("other URLs are rejected").to_string();
        assert!(
            error.contains("http://other.invalid/token") && error.contains("not allowed"),
            "{error}"
        );
        with(&open, other).expect("a listed URL is allowed");
        assert!(with(&open, None).is_err(), "the allowlist also applies to the worker");
    }

    #[test]
    fn connectors_with_principals_of_their_own_do_not_act_as_the_worker() {
        let login = "x.PlainLoginModule required username=\"worker\" password=\"secret\";";
        let layers_with = |policy: &str, prefix: &str, more: &[(&str, &str)]| {
            let pairs = [
                ("bootstrap.servers", "a:1"),
                ("key.converter", "JsonConverter"),
                ("value.converter", "JsonConverter"),
                ("offset.storage.file.filename", "/offsets"),
                ("security.protocol", "SASL_SSL"),
                ("sasl.jaas.config", login),
                ("ssl.keystore.location", "/worker"),
                ("ssl.truststore.location", "/trusted"),
                (JAAS_FILE, "/jaas"),
                ("connector.client.config.override.policy", policy),
            ];
            let pairs = pairs
                .iter()
                .chain(more)
                .map(|(key, value)| ((*key).to_owned(), (*value).to_owned()));
            let (worker, _) =
                WorkerConfig::read(Mode::Standalone, &pairs.collect()).expect("valid");
            let connector = Properties::new();
            let connector = (prefix != "worker").then_some(&connector);
            layers(&worker, &[], "producer", connector).expect("allowed")
        };
        let values = |policy: &str, prefix: &str| layers_with(policy, prefix, &[]);
        let task_settings = values("Principal", "task");
        assert!(
            !task_settings.contains_key(JAAS_FILE),
            "the file may hold the worker's credentials"
        );
        assert!(!task_settings.contains_key("sasl.jaas.config"));
        assert!(!task_settings.contains_key("ssl.keystore.location"));
        assert!(task_settings.contains_key("ssl.truststore.location"));
        for (policy, client) in [("Principal", "worker"), ("All", "task")] {
            let values = values(policy, client);
            for key in ["sasl.jaas.config", JAAS_FILE] {
                assert!(values.contains_key(key), "{policy} {client} {key}");
            }
        }
        let url = |url: &str| {
            let values = layers_with("Principal", "task", &[(TOKEN_URL, url)]);
            values.get(TOKEN_URL).cloned()
        };
        assert_eq!(url("file:/run/token"), None, "the file is the worker's token");
        assert_eq!(
            url("https://issuer.invalid/token").as_deref(),
            Some("https://issuer.invalid/token")
        );
        let producer_settings = [("producer.security.protocol", "SASL_SSL")];
        let previous = layers_with("Principal", "task", &producer_settings);
        assert!(
            previous.contains_key(JAAS_FILE),
            "the worker's configuration gives producers credentials"
        );
    }
}
