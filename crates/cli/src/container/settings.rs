//! Combines the node's settings. Variables override the mounted file, and the defaults of the
//! image that they were written for apply to the settings that neither specifies.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, Result, anyhow, ensure};
use ottla_connection::security::kerberos::environment::SYSTEM_PROPERTIES;
use ottla_metadata::config::broker::{OTTLA_CONSOLE_LISTENER, OTTLA_PLAINTEXT_EXTRA_PORT};
use ottla_metadata::config::{Values, list_items};
use ottla_tool_options::files;
use ottla_tool_options::java_options::JAAS_FILE_PROPERTY;

use super::origin::Origin;
use super::variables::{BITNAMI_PREFIX, CLUSTER_ID, JAVA_OPTIONS, Meaning, Variables, meaning};
use super::volumes::Volumes;
use super::{bitnami, properties, zookeeper};

/// Configuration files that users mount: Apache's path, then Bitnami's.
const MOUNTED_FILES: [&str; 2] =
    ["/mnt/shared/config/server.properties", "/bitnami/kafka/config/server.properties"];

const SECRETS_DIRECTORY: &str = "/etc/kafka/secrets";

/// Settings for which an empty variable is the same as an unset variable, as in the other images.
const UNSET_IF_EMPTY: [&str; 4] = ["listeners", "advertised.listeners", "log.dirs", "log.dir"];

/// Settings that specify the node's addresses, including those of old Kafka versions.
const ADDRESS_SETTINGS: [&str; 6] = [
    "listeners",
    "advertised.listeners",
    "host.name",
    "port",
    "advertised.host.name",
    "advertised.port",
];

/// Defaults for a node without configured addresses. Any other node may use TLS or SASL, or share
/// its network with other nodes, so it serves the console only on request.
const SINGLE_NODE_DEFAULTS: [(&str, &str); 3] = [
    ("listeners", "PLAINTEXT://:9092"),
    ("group.initial.rebalance.delay.ms", "0"),
    (OTTLA_CONSOLE_LISTENER.name(), "0.0.0.0:9021"),
];

const INTERNAL_REPLICATION_FACTORS: [&str; 3] = [
    "offsets.topic.replication.factor",
    "share.coordinator.state.topic.replication.factor",
    "transaction.state.log.replication.factor",
];

/// The node's settings, and a warning for each input that has no effect.
#[derive(Default)]
pub(super) struct Settings {
    pub(super) values: Values,
    /// The arguments for `--add-scram` when new storage is formatted.
    pub(super) scram_credentials: Vec<String>,
    pub(super) warnings: Vec<String>,
}

/// Collects the settings from all sources.
pub(super) fn collect(variables: &Variables, volumes: &Volumes) -> Result<Settings> {
    let mut settings = Settings::default();
    settings.add_mounted_file(volumes)?;
    settings.add_variables(variables)?;
    settings.add_secrets(variables, Path::new(SECRETS_DIRECTORY))?;
    settings.add_defaults(Origin::from_variables(variables));
    if bitnami::applies(variables) {
        bitnami::add_security(&mut settings, variables, &bitnami::DIRECTORIES.map(Path::new))?;
    }
    if !settings.values.contains_key("log.dirs") && !settings.values.contains_key("log.dir") {
        let directory = volumes.default_log_directory()?;
        settings.values.insert("log.dirs".to_owned(), directory.display().to_string());
    }
    settings.check_java_options(variables);
    settings.check_cluster_ids(variables);
    settings.check_zookeeper();
    Ok(settings)
}

impl Settings {
    /// Sets a value unless the setting already has one.
    pub(super) fn set_default(&mut self, setting: &str, value: &str) {
        self.values.entry(setting.to_owned()).or_insert_with(|| value.to_owned());
    }

    fn add_mounted_file(&mut self, volumes: &Volumes) -> Result<()> {
        // A file in an unreadable directory is selected, so that the error is reported.
        let mut paths = MOUNTED_FILES.into_iter().map(Path::new);
        let file = paths.find(|path| path.try_exists().unwrap_or(true));
        for mount_point in volumes.mount_points() {
            let inside = mount_point.join("server.properties");
            let path = if inside.is_file() { &inside } else { mount_point };
            if path.ends_with("server.properties") && Some(path) != file {
                self.warnings.push(format!(
                    "the mounted file {} is not read; hint: mount it at {}",
                    path.display(),
                    MOUNTED_FILES[0]
                ));
            }
        }
        let Some(file) = file else { return Ok(()) };
        let read = files::properties(file).map_err(|error| {
            anyhow!("{error}\n  hint: mount a properties file that the container's user can read")
        })?;
        self.values.extend(read.into_iter().map(|property| (property.key, property.value)));
        Ok(())
    }

    pub(super) fn add_variables(&mut self, variables: &Variables) -> Result<()> {
        let origin = Origin::from_variables(variables);
        // Variables with the preferred prefix come last, so that they take precedence.
        let mut ordered: Vec<(&str, &str)> = variables.iter().collect();
        ordered.sort_by_key(|(name, text)| match meaning(name, text) {
            Meaning::Setting(setting) => {
                name.starts_with(BITNAMI_PREFIX) == origin.prefers_bitnami_prefix(&setting)
            }
            _ => false,
        });
        let mut sources = BTreeMap::new();
        for (name, text) in ordered {
            let setting = match meaning(name, text) {
                Meaning::Setting(setting) => setting,
                Meaning::WithoutEffect(hint) => {
                    self.warnings.push(format!("{name} has no effect; hint: {hint}"));
                    continue;
                }
                Meaning::SecretPath(_)
                | Meaning::SecretContent(_)
                | Meaning::BitnamiSecurity
                | Meaning::Other => continue,
            };
            if text.trim().is_empty() && UNSET_IF_EMPTY.contains(&setting.as_str()) {
                continue;
            }
            let value = self.decode(name, text)?;
            if let Some(earlier) = sources.insert(setting.clone(), name)
                && self.values.get(&setting) != Some(&value)
            {
                self.warnings.push(format!("{earlier} is ignored, because {name} overrides it"));
            }
            self.values.insert(setting, value);
        }
        if origin == Origin::Apache {
            for name in sources.values().filter(|name| name.starts_with(BITNAMI_PREFIX)) {
                self.warnings.push(format!(
                    "{name} is applied, although the Apache and Confluent images ignore it; hint: \
                     remove the variable, or remove CFG_ from its name"
                ));
            }
        }
        Ok(())
    }

    /// Decodes a variable's value. The messages omit the value, because it may be a password.
    fn decode(&mut self, name: &str, text: &str) -> Result<String> {
        const HINT: &str = r"hint: write \\ for a backslash, as in a properties file";
        if properties::loses_backslash(text) {
            self.warnings.push(format!("a backslash in {name} was removed; {HINT}"));
        }
        properties::decode(text)
            .with_context(|| format!("{name} contains a malformed \\u escape\n  {HINT}"))
    }

    fn add_secrets(&mut self, variables: &Variables, directory: &Path) -> Result<()> {
        for (name, text) in variables.iter() {
            let Some(file_name) = variables.get(name) else { continue };
            let path = directory.join(file_name);
            let failed = |error: &dyn std::fmt::Display| {
                anyhow!(
                    "cannot read the file that {name} specifies: {error}\n  hint: the variable \
                     must name a file in {} that the container's user can read",
                    directory.display()
                )
            };
            let (setting, value) = match meaning(name, text) {
                Meaning::SecretPath(setting) => {
                    ensure!(path.is_file(), failed(&format!("{} is missing", path.display())));
                    (setting, path.display().to_string())
                }
                Meaning::SecretContent(setting) => {
                    // The message omits the path, in case the variable holds the password itself.
                    let content = std::fs::read_to_string(&path).map_err(|error| failed(&error))?;
                    (setting, content.trim_end_matches(['\r', '\n']).to_owned())
                }
                _ => continue,
            };
            if self.values.get(setting).is_some_and(|earlier| *earlier != value) {
                self.warnings.push(format!("{setting} is ignored, because {name} overrides it"));
            }
            self.values.insert(setting.to_owned(), value);
        }
        Ok(())
    }

    fn add_defaults(&mut self, origin: Origin) {
        self.add_default_listeners(origin);
        if origin.has_unreplicated_internal_topics(&self.values) {
            for setting in INTERNAL_REPLICATION_FACTORS {
                if !self.values.contains_key(setting) {
                    self.set_default(setting, "1");
                    self.warnings.push(format!(
                        "{setting} defaults to 1, as in Bitnami's image; hint: raise it if the \
                         cluster has several brokers"
                    ));
                }
            }
        }
    }

    fn add_default_listeners(&mut self, origin: Origin) {
        if !ADDRESS_SETTINGS.iter().any(|setting| self.values.contains_key(*setting)) {
            for (setting, value) in SINGLE_NODE_DEFAULTS {
                self.set_default(setting, value);
            }
            if origin.advertises_host_name(&self.values) {
                self.warnings.push(
                    "the node advertises the container's host name, which usually only other \
                     containers can resolve; hint: for clients on the host, set \
                     KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9092"
                        .to_owned(),
                );
            } else {
                self.set_default("advertised.listeners", "PLAINTEXT://localhost:9092");
            }
        }
        if let Some(advertised) = self.values.get("advertised.listeners")
            && !self.values.contains_key("listeners")
        {
            let listeners: Vec<String> = list_items(advertised).map(on_all_interfaces).collect();
            self.set_default("listeners", &listeners.join(","));
            // Bitnami's image keeps Kafka's default listener, whichever port is advertised.
            if origin == Origin::Bitnami
                && listeners.iter().any(|listener| listener.starts_with("PLAINTEXT://"))
                && !listeners.iter().any(|listener| listener.ends_with(":9092"))
            {
                self.set_default(OTTLA_PLAINTEXT_EXTRA_PORT.name(), "9092");
            }
        }
    }

    /// Warns about the JVM options other than the JAAS file and the Kerberos configuration, which
    /// the node reads itself.
    fn check_java_options(&mut self, variables: &Variables) {
        let options = variables.get(JAVA_OPTIONS).unwrap_or_default().split_whitespace();
        let is_read = |name: &str| name == JAAS_FILE_PROPERTY || SYSTEM_PROPERTIES.contains(&name);
        let ignored: Vec<&str> = options
            .filter(|option| option.starts_with('-'))
            .map(|option| option.split_once('=').map_or(option, |(name, _)| name))
            .filter(|name| !name.strip_prefix("-D").is_some_and(is_read))
            .collect();
        if !ignored.is_empty() {
            self.warnings.push(format!(
                "these options in {JAVA_OPTIONS} have no effect on the node, which does not run on \
                 a JVM: {}",
                ignored.join(", ")
            ));
        }
    }

    fn check_cluster_ids(&mut self, variables: &Variables) {
        let Some((winner, id)) = variables.cluster_id() else { return };
        for name in CLUSTER_ID {
            if variables.get(name).is_some_and(|other| other != id) {
                self.warnings.push(format!("{name} is ignored, because {winner} overrides it"));
            }
        }
    }

    /// Warns that brokers that used to share a ZooKeeper ensemble no longer find each other.
    fn check_zookeeper(&mut self) {
        if zookeeper::replaces_quorum(&self.values) {
            self.warnings.push(
                "this node forms a single-node cluster and does not find other brokers through \
                 ZooKeeper; hint: set KAFKA_CONTROLLER_QUORUM_VOTERS for a multi-node cluster"
                    .to_owned(),
            );
        }
    }
}

/// Replaces the host in `NAME://host:port`. A malformed listener is left for the node to report.
fn on_all_interfaces(listener: &str) -> String {
    match (listener.split_once("://"), listener.rsplit_once(':')) {
        (Some((name, _)), Some((_, port))) => format!("{name}://0.0.0.0:{port}"),
        _ => listener.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn variables(pairs: &[(&str, &str)]) -> Variables {
        Variables::new(pairs.iter().map(|(name, value)| (name.into(), value.into())))
            .expect("valid UTF-8")
    }

    fn settings(pairs: &[(&str, &str)]) -> Settings {
        let mut settings = Settings::default();
        settings.add_variables(&variables(pairs)).expect("valid values");
        settings.add_defaults(Origin::from_variables(&variables(pairs)));
        settings.check_java_options(&variables(pairs));
        settings.check_cluster_ids(&variables(pairs));
        settings.check_zookeeper();
        settings
    }

    #[test]
    fn console_is_enabled_only_if_no_address_is_configured() {
        let default = settings(&[("KAFKA_NUM_PARTITIONS", "3"), ("KAFKA_LISTENERS", "")]).values;
        assert_eq!(default["advertised.listeners"], "PLAINTEXT://localhost:9092");
        assert_eq!(default[OTTLA_CONSOLE_LISTENER.name()], "0.0.0.0:9021");
        let custom = settings(&[("KAFKA_LISTENERS", "SSL://:9093")]).values;
        assert_eq!(custom.keys().collect::<Vec<_>>(), ["listeners"]);
    }

    #[test]
    fn default_address_is_that_of_the_image_that_the_variables_belong_to() {
        for (variable, is_localhost) in [
            (("KAFKA_CFG_ZOOKEEPER_CONNECT", "zookeeper:2181"), false),
            (("ALLOW_PLAINTEXT_LISTENER", "yes"), false),
            (("KAFKA_PROCESS_ROLES", "broker"), false),
            (("KAFKA_PROCESS_ROLES", "broker,controller"), true),
            (("KAFKA_CFG_NUM_PARTITIONS", "3"), true),
        ] {
            let values = settings(&[variable]).values;
            assert_eq!(values.contains_key("advertised.listeners"), is_localhost, "{variable:?}");
        }
    }

    #[test]
    fn plain_prefix_wins_only_for_new_topics_in_the_file_of_another_image() {
        let pairs = [
            ("KAFKA_PROCESS_ROLES", "broker"),
            ("KAFKA_DEFAULT_REPLICATION_FACTOR", "1"),
            ("KAFKA_CFG_DEFAULT_REPLICATION_FACTOR", "3"),
            ("KAFKA_LOG_DIRS", "/unused"),
            ("KAFKA_CFG_LOG_DIRS", "/data"),
        ];
        assert_eq!(settings(&pairs).values["default.replication.factor"], "1");
        assert_eq!(settings(&pairs).values["log.dirs"], "/data");
        assert_eq!(settings(&pairs[1..]).values["default.replication.factor"], "3");
    }

    #[test]
    fn only_small_bitnami_clusters_have_unreplicated_internal_topics() {
        for (roles, voters, expected) in [
            ("KAFKA_CFG_PROCESS_ROLES", "1@a:1", true),
            ("KAFKA_CFG_PROCESS_ROLES", "1@a:1,2@b:1,3@c:1", false),
            ("KAFKA_PROCESS_ROLES", "1@a:1", false),
        ] {
            let values =
                settings(&[(roles, "broker"), ("KAFKA_CONTROLLER_QUORUM_VOTERS", voters)]).values;
            assert_eq!(values.contains_key("offsets.topic.replication.factor"), expected);
        }
    }

    #[test]
    fn listeners_default_to_the_advertised_ports() {
        let values = settings(&[("KAFKA_ADVERTISED_LISTENERS", "A://a:1, B://[::1]:2")]).values;
        assert_eq!(values["listeners"], "A://0.0.0.0:1,B://0.0.0.0:2");
    }

    #[test]
    fn bitnami_also_listens_on_the_default_port() {
        for (prefix, listeners, advertised, expected) in [
            ("KAFKA_CFG", "", "PLAINTEXT://a:29092", true),
            ("KAFKA_CFG", "", "PLAINTEXT://a:29092,HOST://b:9092", false),
            ("KAFKA_CFG", "", "SSL://a:29092", false),
            ("KAFKA_CFG", "PLAINTEXT://:29092", "PLAINTEXT://a:29092", false),
            ("KAFKA", "", "PLAINTEXT://a:29092", false),
        ] {
            let settings = settings(&[
                (&format!("{prefix}_ZOOKEEPER_CONNECT"), "zookeeper:2181"),
                (&format!("{prefix}_LISTENERS"), listeners),
                (&format!("{prefix}_ADVERTISED_LISTENERS"), advertised),
            ]);
            let has_extra_port = settings.values.contains_key(OTTLA_PLAINTEXT_EXTRA_PORT.name());
            assert_eq!(has_extra_port, expected, "{prefix} {listeners} {advertised}");
            assert!(settings.values["listeners"].contains(":29092"));
        }
    }

    #[test]
    fn each_input_without_effect_causes_a_warning() {
        let settings = settings(&[
            ("CLUSTER_ID", "a"),
            ("KAFKA_KRAFT_CLUSTER_ID", "b"),
            ("KAFKA_CFG_NODE_ID", "2"),
            ("KAFKA_NODE_ID", "1"),
            ("KAFKA_HEAP_OPTS", "-Xmx1g"),
            ("KAFKA_OPTS", "-Djava.security.auth.login.config=/a -javaagent:b=c"),
            ("KAFKA_SSL_KEY_PASSWORD", r"a\b"),
            ("KAFKA_ZOOKEEPER_CONNECT", "zookeeper:2181"),
        ]);
        assert_eq!(settings.values["node.id"], "2");
        let expected = [
            "KAFKA_HEAP_OPTS has no effect",
            "a backslash in KAFKA_SSL_KEY_PASSWORD",
            "KAFKA_NODE_ID is ignored",
            "KAFKA_CFG_NODE_ID is applied",
            "a JVM: -javaagent:b",
            "KAFKA_KRAFT_CLUSTER_ID is ignored",
            "single-node cluster",
        ];
        assert_eq!(settings.warnings.len(), expected.len(), "{:?}", settings.warnings);
        for (warning, expected) in settings.warnings.iter().zip(expected) {
            assert!(warning.contains(expected), "{warning}");
        }
    }

    #[test]
    fn credentials_files_are_read_literally_and_must_exist() {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(directory.path().join("password"), "a\\b $c\r\n").expect("written");
        let mut settings = Settings::default();
        let present = variables(&[("KAFKA_SSL_KEY_CREDENTIALS", "password")]);
        settings.add_secrets(&present, directory.path()).expect("the file exists");
        assert_eq!(settings.values["ssl.key.password"], "a\\b $c");
        for name in ["KAFKA_SSL_KEY_CREDENTIALS", "KAFKA_SSL_KEYSTORE_FILENAME"] {
            let outcome = settings.add_secrets(&variables(&[(name, "missing")]), directory.path());
            assert!(outcome.expect_err(name).to_string().contains(name));
        }
    }
}
