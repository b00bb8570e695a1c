//! The worker configuration, which uses Kafka's setting names.

use std::fmt;
use std::path::PathBuf;
use std::time::Duration;

use ottla_client::config::keys::{ADMIN, of_client};
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::Properties;
use ottla_settings::{Notice, Values, WithoutSecrets, review};

use crate::client_settings::OverridePolicy;
use crate::rest::{self, RestConfig};
use crate::worker_keys;
use crate::worker_keys::{BOOTSTRAP_SERVERS, PLUGIN_PATH};

/// Prefixes of the settings that are passed on to clients, plugins and internal topics.
const PREFIXES: [&str; 10] = [
    "producer.",
    "consumer.",
    "admin.",
    "key.converter.",
    "value.converter.",
    "header.converter.",
    "config.providers.",
    "config.storage.",
    "offset.storage.",
    "status.storage.",
];

/// The setting that controls whether missing internal topics are created.
pub const CREATES_INTERNAL_TOPICS: &str = "internal.topics.automatic.creation.enable";

/// Worker settings.
#[derive(Clone)]
pub struct WorkerConfig {
    /// All raw properties, for configuring clients and converters.
    pub properties: Properties,
    pub rest: RestConfig,
    pub offset_flush_interval: Duration,
    pub offset_flush_timeout: Duration,
    /// How long to wait for a task to stop.
    pub task_shutdown_timeout: Duration,
    /// Whether validation runs the connector's checks against its external system.
    pub validation_connects: bool,
    pub creates_topics: bool,
    /// `topic.tracking.enable`.
    pub tracks_topics: bool,
    pub override_policy: OverridePolicy,
    /// `offset.storage.file.filename`, in standalone mode.
    pub offset_file: Option<PathBuf>,
    /// `group.id` and the internal topics, in distributed mode.
    pub cluster: Option<ClusterConfig>,
}

impl fmt::Debug for WorkerConfig {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let properties = WithoutSecrets(&self.properties);
        formatter
            .debug_struct("WorkerConfig")
            .field("properties", &properties)
            .finish_non_exhaustive()
    }
}

/// `exactly.once.source.support`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ExactlyOnce {
    #[default]
    Disabled,
    /// Only the leader's config writes are transactional. All workers must reach this stage before
    /// exactly-once is enabled.
    Preparing,
    /// Source records and their offsets are committed together.
    Enabled,
}

/// Settings shared by all workers in a group.
#[derive(Clone, Debug)]
pub struct ClusterConfig {
    pub group_id: String,
    pub config_topic: InternalTopic,
    pub offset_topic: InternalTopic,
    pub status_topic: InternalTopic,
    /// `internal.topics.automatic.creation.enable`.
    pub creates_internal_topics: bool,
    pub session_timeout: Duration,
    pub heartbeat_interval: Duration,
    pub rebalance_timeout: Duration,
    /// How long to wait for a departed worker to return before reassigning its tasks.
    pub rebalance_delay: Duration,
    pub exactly_once: ExactlyOnce,
    /// The newest group protocol that the worker offers.
    pub protocol: String,
    /// The age at which the leader rotates the session key.
    pub session_key_lifetime: Duration,
}

/// A topic that workers keep their state in.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InternalTopic {
    pub name: String,
    pub partitions: i32,
    /// `None` if it is not set, and -1 for the broker's default.
    pub replication_factor: Option<i16>,
    /// The topic settings given under the same prefix.
    pub configs: Properties,
}

/// Kind of worker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Standalone,
    Distributed,
}

impl WorkerConfig {
    /// Parses a worker's properties. Also returns warnings about settings that have no effect.
    ///
    /// # Errors
    /// Fails if a value is missing, invalid or unsupported.
    pub fn read(
        mode: Mode,
        properties: &Properties,
    ) -> Result<(WorkerConfig, Vec<String>), ConnectError> {
        let mut required = worker_keys::required(mode).iter();
        if let Some(missing) = required.find(|key| !properties.contains_key(**key)) {
            return Err(ConnectError::missing(missing));
        }
        let notices = review(properties, worker_keys::all(mode))
            .map_err(|errors| ConnectError::config(errors[0].to_string()))?;
        let settings = Values::read(properties, worker_keys::all(mode));
        let warnings = warnings(&notices, properties);
        let exactly_once =
            match settings.string("exactly.once.source.support").to_lowercase().as_str() {
                "enabled" => ExactlyOnce::Enabled,
                "preparing" => ExactlyOnce::Preparing,
                _ => ExactlyOnce::Disabled,
            };
        let topic = |prefix: &str, partitions: i32| InternalTopic {
            name: settings.string(&format!("{prefix}.storage.topic")),
            partitions: settings
                .number(&format!("{prefix}.storage.partitions"))
                .unwrap_or(partitions),
            replication_factor: Some(format!("{prefix}.storage.replication.factor"))
                .filter(|key| properties.contains_key(key))
                .map(|key| settings.number(&key).unwrap_or(-1)),
            configs: topic_configs(properties, prefix),
        };
        let cluster = (mode == Mode::Distributed).then(|| ClusterConfig {
            group_id: settings.string("group.id"),
            config_topic: topic("config", 1),
            offset_topic: topic("offset", 25),
            status_topic: topic("status", 5),
            creates_internal_topics: settings.flag(CREATES_INTERNAL_TOPICS),
            session_timeout: settings.millis("session.timeout.ms"),
            heartbeat_interval: settings.millis("heartbeat.interval.ms"),
            rebalance_timeout: settings.millis("rebalance.timeout.ms"),
            rebalance_delay: settings.millis("scheduled.rebalance.max.delay.ms"),
            exactly_once,
            protocol: settings.string("connect.protocol").to_lowercase(),
            session_key_lifetime: settings.millis("inter.worker.key.ttl.ms"),
        });
        let mut properties = properties.clone();
        properties
            .entry(BOOTSTRAP_SERVERS.to_owned())
            .or_insert_with(|| "localhost:9092".to_owned());
        let policy = OverridePolicy::read(
            &settings.string("connector.client.config.override.policy"),
            settings.list("connector.client.config.override.allowlist"),
        )?;
        let config = WorkerConfig {
            rest: RestConfig::read(&settings, &properties)?,
            offset_flush_interval: settings.millis("offset.flush.interval.ms"),
            offset_flush_timeout: settings.millis("offset.flush.timeout.ms"),
            task_shutdown_timeout: settings.millis("task.shutdown.graceful.timeout.ms"),
            validation_connects: settings.flag(worker_keys::VALIDATION_CONNECTS),
            creates_topics: settings.flag("topic.creation.enable"),
            tracks_topics: settings.flag("topic.tracking.enable"),
            override_policy: policy,
            offset_file: settings.text("offset.storage.file.filename").map(PathBuf::from),
            cluster,
            properties,
        };
        Ok((config, warnings))
    }

    /// `exactly.once.source.support`; disabled in a standalone worker.
    pub fn exactly_once(&self) -> ExactlyOnce {
        self.cluster.as_ref().map(|cluster| cluster.exactly_once).unwrap_or_default()
    }

    /// Returns the properties that start with `prefix`, with the prefix removed.
    pub fn with_prefix(&self, prefix: &str) -> Properties {
        with_prefix(&self.properties, prefix)
    }
}

/// Returns the properties that start with `prefix`, with the prefix removed.
pub fn with_prefix(properties: &Properties, prefix: &str) -> Properties {
    let named = properties.iter().filter_map(|(key, value)| {
        let key = key.strip_prefix(prefix)?;
        Some((key.to_owned(), value.clone()))
    });
    named.collect()
}

fn topic_configs(properties: &Properties, prefix: &str) -> Properties {
    const OWN: [&str; 4] = ["topic", "partitions", "replication.factor", "cleanup.policy"];
    let named = with_prefix(properties, &format!("{prefix}.storage."));
    named.into_iter().filter(|(key, _)| !OWN.contains(&key.as_str())).collect()
}

fn warnings(notices: &[Notice], properties: &Properties) -> Vec<String> {
    let is_known_elsewhere = |key: &str| {
        let mut workers =
            [Mode::Standalone, Mode::Distributed].into_iter().flat_map(worker_keys::all);
        workers.any(|known| known.name == key)
            || rest::is_listener_setting(key)
            || PREFIXES.iter().any(|prefix| key.starts_with(prefix))
            || of_client(ADMIN).any(|(_, known)| known.name == key)
    };
    let notices = notices.iter().filter(|notice| match notice {
        Notice::Unknown { key, .. } => !is_known_elsewhere(key),
        Notice::NoEffect { .. } => true,
    });
    let mut warnings: Vec<String> = notices.map(Notice::to_string).collect();
    let directories = properties.get(PLUGIN_PATH).map(String::as_str).unwrap_or_default();
    for directory in directories.split(',').map(str::trim).filter(|directory| !directory.is_empty())
    {
        if let Some(archive) = find_archive(directory.as_ref(), 2) {
            warnings.push(format!(
                "plugin.path {directory} holds Java archives such as {}, which cannot run here",
                archive.display()
            ));
        }
    }
    warnings
}

fn find_archive(directory: &std::path::Path, depth: u32) -> Option<PathBuf> {
    let entries = std::fs::read_dir(directory).ok()?;
    entries.flatten().map(|entry| entry.path()).find_map(|path| {
        if path.extension().is_some_and(|extension| extension == "jar") {
            return Some(path);
        }
        if depth > 0 && path.is_dir() { find_archive(&path, depth - 1) } else { None }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn properties(pairs: &[(&str, &str)]) -> Properties {
        let base = [("key.converter", "JsonConverter"), ("value.converter", "JsonConverter")];
        let pairs = base.iter().chain(pairs);
        pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect()
    }

    #[test]
    fn debug_text_has_no_secrets() {
        let pairs =
            [("offset.storage.file.filename", "/o"), ("sasl.jaas.config", "x password=xyzzy")];
        let (config, _) = WorkerConfig::read(Mode::Standalone, &properties(&pairs)).expect("valid");
        let text = format!("{config:?}");
        assert!(text.contains("JsonConverter") && !text.contains("xyzzy"), "{text}");
    }

    #[test]
    fn unknown_settings_warn_and_dangerous_settings_are_rejected() {
        let file = ("offset.storage.file.filename", "/tmp/o");
        let read =
            |key, value| WorkerConfig::read(Mode::Standalone, &properties(&[file, (key, value)]));
        let (_, warnings) = read("offset.flash.interval.ms", "1").expect("valid");
        assert_eq!(warnings.len(), 1, "{warnings:?}");
        for (key, value) in
            [("listeners.https.ssl.keystore.type", "PEM"), ("sasl.kerberos.service.name", "kafka")]
        {
            let (_, warnings) = read(key, value).expect("valid");
            assert!(warnings.is_empty(), "{warnings:?}");
        }
        assert!(read("rest.extension.classes", "com.acme.Extension").is_err());
        let missing = WorkerConfig::read(Mode::Distributed, &properties(&[]))
            .expect_err("group.id is missing");
        assert_eq!(
            missing.message,
            "Missing required configuration \"group.id\" which has no default value."
        );
    }
}
