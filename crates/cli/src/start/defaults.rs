//! The defaults of a single node that depend on its history.
//!
//! - A node that formatted itself listens only on `localhost` unless `listeners` is set. Any other
//!   node keeps Kafka's default, because remote clients may depend on it.
//! - A node without a file and without `listeners` runs the schema registry, SQL and the console.
//!   It keeps them when it is configured later, so that its schemas and views stay available.
//!
//! Another product may take over a service's topic while the node does not run that service. The
//! node therefore forgets a service as soon as that is possible, and never infers one from a topic.
//!
//! The file `ottla-defaults` in the metadata directory has one line for each default that applies.

use std::collections::BTreeSet;
use std::path::PathBuf;

use ottla_log::REPLAY_MARKER_FILE;
use ottla_metadata::config::broker::{
    ADVERTISED_LISTENERS, CONTROLLER_QUORUM_BOOTSTRAP_SERVERS, CONTROLLER_QUORUM_VOTERS, LISTENERS,
    OTTLA_CONSOLE_LISTENER, OTTLA_REGISTRY_LISTENER, OTTLA_SQL_LISTENER,
    OTTLA_SQL_POSTGRES_LISTENER,
};
use ottla_metadata::config::{BrokerSetting, Notice, ServerConfig};
use ottla_node::{KnownTopics, MetaProperties, has_role, metadata_log};
use ottla_world::RealDisk;
use ottla_world::disk::replace_file;

use super::console;
use crate::container;
use crate::storage::{directories, metadata_directory};

const FILE_NAME: &str = "ottla-defaults";

/// The line of a node that formatted itself.
const LOOPBACK: &str = "loopback";

pub(super) const LOOPBACK_LISTENER: &str = "PLAINTEXT://localhost:9092";
const POSTGRES_ADDRESS: &str = "localhost:5439";

/// An embedded service that can run by default.
struct Service {
    /// The service's line in the file.
    name: &'static str,
    listener: BrokerSetting<String>,
    address: &'static str,
    /// The default topic for the service's state.
    topic: Option<&'static str>,
}

const SQL: &str = "sql";

/// The order is that of the argument of [`Defaults::record_services`].
const SERVICES: [Service; 3] = [
    Service {
        name: "registry",
        listener: OTTLA_REGISTRY_LISTENER,
        address: "localhost:8081",
        topic: Some("_schemas"),
    },
    Service {
        name: SQL,
        listener: OTTLA_SQL_LISTENER,
        address: "localhost:8088",
        topic: Some("_confluent-ksql-default__command_topic"),
    },
    Service {
        name: "console",
        listener: OTTLA_CONSOLE_LISTENER,
        address: console::DEFAULT_ADDRESS,
        topic: None,
    },
];

/// The stored defaults of a node that is starting.
pub(super) struct Defaults {
    directory: PathBuf,
    /// The lines in the file.
    stored: BTreeSet<String>,
    /// The names of the services that this start enables by default.
    services: BTreeSet<&'static str>,
    /// True for a single node whose directories are not formatted yet.
    is_new: bool,
    is_single: bool,
}

impl Defaults {
    /// Reads the node's history. A node without the file has none.
    pub(super) fn read(config: &ServerConfig) -> Self {
        let directory = metadata_directory(config).unwrap_or_default();
        let is_single = is_single_node(config);
        let is_empty = |path: &PathBuf| matches!(MetaProperties::read(&RealDisk, path), Ok(None));
        let text = std::fs::read_to_string(directory.join(FILE_NAME)).unwrap_or_default();
        Self {
            directory,
            stored: text.lines().map(str::to_owned).collect(),
            services: BTreeSet::new(),
            is_new: is_single && directories(config).iter().all(is_empty),
            is_single,
        }
    }

    /// Restricts a node without `listeners` to local clients, if it has never had others.
    pub(super) fn add_listener(&self, config: &mut ServerConfig) -> Option<Notice> {
        let applies = (self.is_new || self.is_single && self.stored.contains(LOOPBACK))
            && !config.is_configured(LISTENERS)
            && !advertises_remote_address(config)
            && !container::is_inside();
        applies.then(|| {
            config.set_default(LISTENERS.name(), LOOPBACK_LISTENER);
            Notice::Info(format!(
                "{LISTENERS} is not set, so this node accepts only local clients; hint: to accept \
                 remote clients, set {LISTENERS}=PLAINTEXT://:9092"
            ))
        })
    }

    /// Enables the services that the node has run before, or all of them if `runs_all` is set.
    pub(super) fn add_services(&mut self, config: &mut ServerConfig, runs_all: bool) {
        // Apache Kafka removes this marker, and does not maintain the file.
        let marker = self.directory.join(metadata_log::DIRECTORY).join(REPLAY_MARKER_FILE);
        let keeps_services = self.is_single && marker.exists();
        for service in &SERVICES {
            let is_kept = keeps_services && self.stored.contains(service.name);
            if (runs_all || is_kept) && !config.is_configured(service.listener) {
                config.set_default(service.listener.name(), service.address);
                self.services.insert(service.name);
            }
        }
        // A user who moves or disables SQL does not expect its second port.
        if self.runs_sql() {
            config.set_default(OTTLA_SQL_POSTGRES_LISTENER.name(), POSTGRES_ADDRESS);
        }
    }

    /// Returns true if SQL is enabled by default.
    pub(super) fn runs_sql(&self) -> bool {
        self.services.contains(SQL)
    }

    /// Records that the node has formatted itself, and forgets the services that it does not enable.
    /// Call this even if the start has failed, which can happen after formatting.
    pub(super) fn record_start(&mut self, has_started: bool) {
        let mut lines = self.stored.clone();
        let is_formatted =
            || matches!(MetaProperties::read(&RealDisk, &self.directory), Ok(Some(_)));
        if self.is_new && is_formatted() {
            lines.insert(LOOPBACK.to_owned());
        }
        if has_started {
            lines.retain(|line| line == LOOPBACK || self.services.contains(line.as_str()));
        }
        self.store(lines);
    }

    /// Records which of the default services run. A service that could not start, for example
    /// because its port is in use, is remembered only if it has already created its topic.
    pub(super) fn record_services(&mut self, running: [bool; 3], topics: &KnownTopics) {
        let image = topics.image();
        let mut lines = self.stored.clone();
        for (service, is_running) in SERVICES.iter().zip(running) {
            if is_running && self.services.contains(service.name) {
                lines.insert(service.name.to_owned());
            } else if service.topic.is_none_or(|topic| image.topics.by_name(topic).is_none()) {
                lines.remove(service.name);
            }
        }
        self.store(lines);
    }

    /// Replaces the file if it differs. A node must also start on a full volume.
    fn store(&mut self, lines: BTreeSet<String>) {
        if lines == self.stored {
            return;
        }
        let path = self.directory.join(FILE_NAME);
        let text: String = lines.iter().map(|line| format!("{line}\n")).collect();
        match replace_file(&RealDisk, &path, text.as_bytes()) {
            Ok(()) => self.stored = lines,
            Err(error) => tracing::warn!(
                path = %path.display(), %error,
                "cannot record the node's default listener and services"
            ),
        }
    }
}

/// Returns true if the node is a broker and its cluster's only controller.
fn is_single_node(config: &ServerConfig) -> bool {
    has_role(config, "broker")
        && has_role(config, "controller")
        && config.list(CONTROLLER_QUORUM_VOTERS).len() <= 1
        && config.list(CONTROLLER_QUORUM_BOOTSTRAP_SERVERS).len() <= 1
}

/// Returns true if clients are directed to an address that a listener on `localhost` does not serve.
fn advertises_remote_address(config: &ServerConfig) -> bool {
    config.list(ADVERTISED_LISTENERS).iter().any(|endpoint| {
        let address = endpoint.split_once("://").map_or("", |(_, address)| address);
        !ottla_http_server::is_loopback(address)
    })
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::properties::parse;

    use super::*;

    /// Returns the services that a node keeps, given its settings and whether Kafka has run since.
    fn kept(settings: &str, has_marker: bool) -> Vec<&'static str> {
        let directory = tempfile::tempdir().expect("a directory");
        let log = directory.path().join(metadata_log::DIRECTORY);
        std::fs::create_dir(&log).expect("a writable directory");
        std::fs::write(directory.path().join(FILE_NAME), "registry\nsql\n").expect("written");
        if has_marker {
            std::fs::write(log.join(REPLAY_MARKER_FILE), "").expect("written");
        }
        let file = format!("log.dirs={}\n{settings}", directory.path().display());
        let (mut config, _) = ServerConfig::new(parse(&file)).expect("valid");
        let mut defaults = Defaults::read(&config);
        defaults.add_services(&mut config, false);
        defaults.services.into_iter().collect()
    }

    #[test]
    fn services_are_kept_only_while_no_other_product_can_have_their_topics() {
        assert_eq!(kept("listeners=PLAINTEXT://:9092", true), ["registry", "sql"]);
        assert_eq!(kept("ottla.registry.listener=", true), ["sql"]);
        assert_eq!(kept("listeners=PLAINTEXT://:9092", false), [""; 0]);
        assert_eq!(kept("controller.quorum.bootstrap.servers=a:1,b:1,c:1", true), [""; 0]);
    }
}
