//! The environment variables of the Apache, Confluent and Bitnami images, and what each name means.

use std::collections::BTreeMap;
use std::ffi::OsString;

use anyhow::{Result, bail};
use ottla_metadata::config::broker::unsupported;
use ottla_metadata::config::{ServerConfig, listener};

const PREFIX: &str = "KAFKA_";
pub(super) const BITNAMI_PREFIX: &str = "KAFKA_CFG_";

/// Variables that hold the cluster ID, in order of precedence. The last two are Bitnami's.
pub(super) const CLUSTER_ID: [&str; 3] =
    ["CLUSTER_ID", "KAFKA_CLUSTER_ID", "KAFKA_KRAFT_CLUSTER_ID"];

/// Bitnami's variable for the `--initial-controllers` option of `storage format`.
pub(super) const INITIAL_CONTROLLERS: &str = "KAFKA_INITIAL_CONTROLLERS";

/// A variable that older versions of Bitnami's image require. Here, it only identifies that image.
pub(super) const ALLOW_PLAINTEXT: &str = "ALLOW_PLAINTEXT_LISTENER";

pub(super) const JAVA_OPTIONS: &str = "KAFKA_OPTS";

/// Variables that name a file in the secrets directory, and the settings that receive its path.
const SECRET_PATHS: [(&str, &str); 2] = [
    ("KAFKA_SSL_KEYSTORE_FILENAME", "ssl.keystore.location"),
    ("KAFKA_SSL_TRUSTSTORE_FILENAME", "ssl.truststore.location"),
];

/// Variables that name a file in the secrets directory, and the settings that receive its content.
const SECRET_CONTENTS: [(&str, &str); 3] = [
    ("KAFKA_SSL_KEYSTORE_CREDENTIALS", "ssl.keystore.password"),
    ("KAFKA_SSL_KEY_CREDENTIALS", "ssl.key.password"),
    ("KAFKA_SSL_TRUSTSTORE_CREDENTIALS", "ssl.truststore.password"),
];

const NO_JVM: &str = "Ottla does not run on a JVM";
const LOG_LEVELS: &str = "set log levels with OTTLA_LOG, for example OTTLA_LOG=warn";

/// Prefixes of variables that configure other parts of those images, each with a hint.
const WITHOUT_EFFECT: [(&str, &str); 11] = [
    ("KAFKA_HEAP_OPTS", NO_JVM),
    ("KAFKA_JVM_PERFORMANCE_OPTS", NO_JVM),
    ("KAFKA_GC_LOG_OPTS", NO_JVM),
    ("KAFKA_JMX_", "set KAFKA_OTTLA_HTTP_LISTENER to expose Prometheus metrics"),
    ("KAFKA_LOG4J_", LOG_LEVELS),
    ("KAFKA_TOOLS_LOG4J_", LOG_LEVELS),
    ("KAFKA_VERSION", "the image tag selects the version"),
    ("KAFKA_ENABLE_KRAFT", "Ottla always uses KRaft"),
    ("KAFKA_REST_", "the image has no REST proxy"),
    ("KAFKA_CREATE_TOPICS", "create topics with kafka-topics.sh"),
    ("KAFKA_CLIENT_LISTENER", "the image writes no client settings; mount a file for the tools"),
];

/// Prefixes of Bitnami's variables for users and certificates.
const BITNAMI_SECURITY: [&str; 11] = [
    "KAFKA_BROKER_PASSWORD",
    "KAFKA_BROKER_USER",
    "KAFKA_CERTIFICATE_PASSWORD",
    "KAFKA_CFG_SASL_ENABLED_MECHANISMS_FILE",
    "KAFKA_CLIENT_PASSWORDS",
    "KAFKA_CLIENT_USERS",
    "KAFKA_CONTROLLER_PASSWORD",
    "KAFKA_CONTROLLER_USER",
    "KAFKA_INTER_BROKER_PASSWORD",
    "KAFKA_INTER_BROKER_USER",
    "KAFKA_TLS_",
];

/// The meaning of a variable.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Meaning {
    /// The value of this setting.
    Setting(String),
    /// The name of a secret file whose path is the value of this setting.
    SecretPath(&'static str),
    /// The name of a secret file whose content is the value of this setting.
    SecretContent(&'static str),
    /// One of Bitnami's variables for users and certificates, whose effect depends on the listeners.
    BitnamiSecurity,
    /// An option of another image that has no equivalent, with a hint for the user.
    WithoutEffect(&'static str),
    /// Not a setting: the variable is read elsewhere, or Kubernetes added it.
    Other,
}

/// The `KAFKA_*` variables, `CLUSTER_ID` and [`ALLOW_PLAINTEXT`].
pub(super) struct Variables(BTreeMap<String, String>);

impl Variables {
    pub(super) fn from_environment() -> Result<Self> {
        Self::new(std::env::vars_os())
    }

    pub(super) fn new(all: impl IntoIterator<Item = (OsString, OsString)>) -> Result<Self> {
        let mut variables = BTreeMap::new();
        for (name, value) in all {
            let name = name.to_string_lossy().into_owned();
            if !name.starts_with(PREFIX)
                && !CLUSTER_ID.contains(&name.as_str())
                && name != ALLOW_PLAINTEXT
            {
                continue;
            }
            let Ok(value) = value.into_string() else {
                bail!("{name} is not valid UTF-8\n  hint: save the file that sets it as UTF-8");
            };
            variables.insert(name, value);
        }
        Ok(Self(variables))
    }

    /// Returns a variable's trimmed value, or `None` if it is unset or empty.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(|value| value.trim()).filter(|value| !value.is_empty())
    }

    /// Returns the variable that sets the cluster ID, and its value.
    pub(super) fn cluster_id(&self) -> Option<(&'static str, &str)> {
        CLUSTER_ID.into_iter().find_map(|name| Some((name, self.get(name)?)))
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }
}

/// Classifies a variable.
pub(super) fn meaning(name: &str, value: &str) -> Meaning {
    let is_read_elsewhere =
        CLUSTER_ID.contains(&name) || [INITIAL_CONTROLLERS, JAVA_OPTIONS].contains(&name);
    if is_read_elsewhere || is_service_link(name, value) {
        return Meaning::Other;
    }
    if let Some((_, setting)) = SECRET_PATHS.iter().find(|(variable, _)| *variable == name) {
        return Meaning::SecretPath(setting);
    }
    if let Some((_, setting)) = SECRET_CONTENTS.iter().find(|(variable, _)| *variable == name) {
        return Meaning::SecretContent(setting);
    }
    if let Some((_, hint)) = WITHOUT_EFFECT.iter().find(|(prefix, _)| name.starts_with(prefix)) {
        return Meaning::WithoutEffect(hint);
    }
    if BITNAMI_SECURITY.iter().any(|prefix| name.starts_with(prefix)) {
        return Meaning::BitnamiSecurity;
    }
    if let Some(suffix) = name.strip_prefix(BITNAMI_PREFIX) {
        return Meaning::Setting(bitnami_setting_name(suffix));
    }
    let suffix = name.strip_prefix(PREFIX);
    suffix.map_or(Meaning::Other, |suffix| Meaning::Setting(setting_name(suffix)))
}

/// Returns the names of the variables that name a broker setting whose value in `config` differs.
pub(super) fn unapplied(
    all: impl IntoIterator<Item = (OsString, OsString)>,
    config: &ServerConfig,
) -> Vec<String> {
    let mut names = Vec::new();
    for (name, value) in all {
        let name = name.to_string_lossy();
        let value = value.to_string_lossy();
        let Meaning::Setting(setting) = meaning(&name, &value) else { continue };
        let is_known = listener::key_of(&setting).is_some() || unsupported::contains(&setting);
        // A script or a config provider may have copied the variable into the configuration.
        let is_applied =
            config.values().get(&setting).is_some_and(|set| set.trim() == value.trim());
        if is_known && !is_applied {
            names.push(name.into_owned());
        }
    }
    names.sort();
    names
}

/// Applies Apache's rule: `_` becomes `.`, `__` becomes `_`, and `___` becomes `-`.
fn setting_name(suffix: &str) -> String {
    let name = suffix.to_lowercase().replace('_', ".").replace("...", "-").replace("..", "_");
    // No setting contains these mechanisms with dots, so `SCRAM_SHA_256` is unambiguous.
    name.replace("scram.sha.", "scram-sha-")
}

/// Also applies Bitnami's rule that the listener names `SASL_SSL` and `SASL_PLAINTEXT` keep their
/// underscore, unless the variable is a TLS setting of a listener named `SASL`.
fn bitnami_setting_name(suffix: &str) -> String {
    let name = setting_name(suffix);
    let joined = name.replace("sasl.ssl", "sasl_ssl").replace("sasl.plaintext", "sasl_plaintext");
    if listener::key_of(&joined).is_some() { joined } else { name }
}

/// Returns true for the variables that Kubernetes and Docker's links add for a service whose name
/// starts with `kafka`, such as `KAFKA_PORT=tcp://10.0.0.1:9092` and `KAFKA_UI_SERVICE_HOST`.
fn is_service_link(name: &str, value: &str) -> bool {
    let words: Vec<&str> = name.split('_').collect();
    let is_service = words.windows(2).any(|pair| matches!(pair, ["SERVICE", "HOST" | "PORT"]));
    let is_port = words.windows(3).any(|triple| {
        matches!(triple, ["PORT", number, "TCP" | "UDP" | "SCTP"] if number.parse::<u16>().is_ok())
    });
    let is_url = matches!(value.split_once("://"), Some(("tcp" | "udp" | "sctp", _)));
    is_service || is_port || (name.ends_with("_PORT") && is_url)
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::broker;
    use ottla_metadata::config::properties::parse;

    use super::*;

    #[test]
    fn names_follow_apaches_rule() {
        for (name, setting) in [
            ("KAFKA_LOG_DIRS", "log.dirs"),
            ("KAFKA_CFG_LOG_DIRS", "log.dirs"),
            ("KAFKA_LISTENER_NAME_A__B_SSL_CLIENT_AUTH", "listener.name.a_b.ssl.client.auth"),
            ("KAFKA_LISTENER_NAME_A___B_SSL_CLIENT_AUTH", "listener.name.a-b.ssl.client.auth"),
            ("KAFKA_SCRAM-SHA-512_SASL_JAAS_CONFIG", "scram-sha-512.sasl.jaas.config"),
            ("KAFKA_CFG_SCRAM_SHA_256_SASL_JAAS_CONFIG", "scram-sha-256.sasl.jaas.config"),
            (
                "KAFKA_CFG_LISTENER_NAME_SASL_SSL_SSL_CLIENT_AUTH",
                "listener.name.sasl_ssl.ssl.client.auth",
            ),
            ("KAFKA_CFG_LISTENER_NAME_SASL_SSL_CLIENT_AUTH", "listener.name.sasl.ssl.client.auth"),
            ("KAFKA_PORT", "port"),
        ] {
            assert_eq!(meaning(name, "9092"), Meaning::Setting(setting.to_owned()), "{name}");
        }
    }

    #[test]
    fn every_broker_setting_has_a_variable() {
        for setting in broker::all().map(|entry| entry.key.name) {
            let suffix = setting.replace('_', "__").replace('-', "___").replace('.', "_");
            let name = format!("{PREFIX}{}", suffix.to_uppercase());
            assert_eq!(meaning(&name, "1"), Meaning::Setting(setting.to_owned()));
        }
    }

    #[test]
    fn service_links_are_not_settings() {
        for (name, value) in [
            ("KAFKA_PORT", "tcp://10.0.0.1:9092"),
            ("KAFKA_PORT_9092_TCP", "tcp://10.0.0.1:9092"),
            ("KAFKA_PORT_9092_TCP_ADDR", "10.0.0.1"),
            ("KAFKA_SERVICE_HOST", "10.0.0.1"),
            ("KAFKA_SERVICE_PORT_CLIENT", "9092"),
            ("KAFKA_UI_PORT", "tcp://10.0.0.2:8080"),
        ] {
            assert_eq!(meaning(name, value), Meaning::Other, "{name}");
        }
    }

    #[test]
    fn only_broker_settings_with_a_different_value_are_unapplied() {
        let (config, _) = ServerConfig::new(parse("num.partitions=3\nnode.id=1")).expect("valid");
        let all = [
            ("KAFKA_LOG_DIRS", "/data"),
            ("KAFKA_CFG_NODE_ID", "2"),
            ("KAFKA_NUM_PARTITIONS", "3"),
            ("KAFKA_HOME", "/opt/kafka"),
            ("KAFKA_OPTS", "-Xmx1g"),
            ("LOG_DIRS", "/data"),
        ];
        let all = all.map(|(name, value)| (name.into(), value.into()));
        assert_eq!(unapplied(all, &config), ["KAFKA_CFG_NODE_ID", "KAFKA_LOG_DIRS"]);
    }
}
