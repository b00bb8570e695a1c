//! The configurations of the controller and the brokers.

use std::collections::BTreeMap;
use std::path::Path;

use ottla_ids::NodeId;
use ottla_metadata::config::broker::{
    REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX, REMOTE_LOG_STORAGE_SYSTEM_ENABLE,
    is_controller_setting,
};
use ottla_metadata::config::properties::Property;
use ottla_metadata::config::{Notice, ServerConfig};

use crate::error::Error;
use crate::options::Options;
use crate::port::ReservedPort;

/// The controller's node ID, as in Kafka's own test clusters.
pub(crate) const CONTROLLER_ID: NodeId = NodeId(3000);

/// The listener for the application under test.
pub(crate) const CLIENT_LISTENER: &str = "PLAINTEXT";
/// The listener for other brokers and for the services.
pub(crate) const INTERNAL_LISTENER: &str = "INTERNAL";
pub(crate) const CONTROLLER_LISTENER: &str = "CONTROLLER";

/// The default replication factor of a cluster that has enough nodes.
const REPLICAS_MAX: u16 = 3;

const PROTOCOL_MAP: &str = "listener.security.protocol.map";

const PORT_HINT: &str = "use --port, or read the addresses from the JSON line";
const LAYOUT_HINT: &str = "the test cluster sets up its nodes itself; use --nodes";
const DIRECTORY_HINT: &str = "the data is in a temporary directory; set TMPDIR to move it";
const SERVICE_HINT: &str = "use --with registry,sql,console";

/// Settings that cannot be overridden, with a hint for each. A name that ends with a period is a
/// prefix.
const RESERVED: [(&str, &str); 20] = [
    ("listeners", PORT_HINT),
    ("advertised.listeners", PORT_HINT),
    ("port", PORT_HINT),
    ("node.id", LAYOUT_HINT),
    ("broker.id", LAYOUT_HINT),
    ("process.roles", LAYOUT_HINT),
    ("zookeeper.connect", LAYOUT_HINT),
    ("controller.listener.names", LAYOUT_HINT),
    ("controller.quorum.voters", LAYOUT_HINT),
    ("controller.quorum.bootstrap.servers", LAYOUT_HINT),
    ("inter.broker.listener.name", LAYOUT_HINT),
    ("security.inter.broker.protocol", LAYOUT_HINT),
    ("log.dir", DIRECTORY_HINT),
    ("log.dirs", DIRECTORY_HINT),
    ("metadata.log.dir", DIRECTORY_HINT),
    ("ottla.registry.", SERVICE_HINT),
    ("ottla.sql.", SERVICE_HINT),
    ("ottla.console.", SERVICE_HINT),
    ("ottla.iceberg.listener", "a test cluster writes no Iceberg tables; use `ottla start`"),
    ("ottla.iceberg.config", "a test cluster writes no Iceberg tables; use `ottla start`"),
];

/// The settings that all nodes share.
#[derive(Clone, Debug)]
pub(crate) struct Settings(BTreeMap<String, String>);

impl Settings {
    /// Applies the overrides to the defaults, and logs warnings about them.
    pub(crate) fn new(options: &Options, controller: &ReservedPort) -> Result<Self, Error> {
        let mut values = defaults(options.nodes);
        for (key, value) in &options.overrides {
            reject_reserved(key)?;
            values.insert(key.clone(), value.clone());
        }
        let protocols = protocol_map(values.get(PROTOCOL_MAP).map_or("", String::as_str));
        let layout = [
            (PROTOCOL_MAP, protocols),
            ("controller.listener.names", CONTROLLER_LISTENER.to_owned()),
            ("controller.quorum.voters", format!("{CONTROLLER_ID}@{}", controller.address())),
        ];
        values.extend(layout.map(|(key, value)| (key.to_owned(), value)));
        let mut settings = Self(values);
        let (config, notices) = settings.with([])?;
        for notice in notices {
            match notice {
                Notice::Info(text) => tracing::info!("{text}"),
                Notice::Warn(text) => tracing::warn!("{text}"),
            }
        }
        check_nodes_are_authorized(&config)?;
        if config.flag(REMOTE_LOG_STORAGE_SYSTEM_ENABLE) {
            settings.add_tiering_defaults(&config, options.nodes);
        }
        Ok(settings)
    }

    /// Gives `__remote_log_metadata` the same defaults as the other internal topics.
    fn add_tiering_defaults(&mut self, config: &ServerConfig, nodes: u16) {
        let prefix = config.text(REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX).unwrap_or_default();
        let replicas = nodes.min(REPLICAS_MAX);
        for (name, value) in
            [("num.partitions", 1), ("replication.factor", replicas), ("min.isr", 1)]
        {
            let key = format!("{prefix}remote.log.metadata.topic.{name}");
            self.0.entry(key).or_insert_with(|| value.to_string());
        }
    }

    /// Returns the controller's configuration.
    pub(crate) fn controller(
        &self,
        port: &ReservedPort,
        directory: &Path,
    ) -> Result<ServerConfig, Error> {
        let (config, _) = self.with([
            ("process.roles", "controller".to_owned()),
            ("node.id", CONTROLLER_ID.to_string()),
            ("listeners", format!("{CONTROLLER_LISTENER}://{}", port.address())),
            ("log.dirs", directory.display().to_string()),
            // The metrics of interest are those of the brokers.
            ("ottla.http.listener", String::new()),
        ])?;
        Ok(config)
    }

    /// Returns a broker's configuration.
    pub(crate) fn broker(
        &self,
        id: NodeId,
        client: &ReservedPort,
        internal: &ReservedPort,
        directory: &Path,
    ) -> Result<ServerConfig, Error> {
        let listeners = format!(
            "{CLIENT_LISTENER}://{},{INTERNAL_LISTENER}://{}",
            client.address(),
            internal.address()
        );
        // A broker would warn that these settings have no effect on it.
        let mut settings = self.clone();
        settings.0.retain(|name, _| !is_controller_setting(name));
        let (config, _) = settings.with([
            ("process.roles", "broker".to_owned()),
            ("node.id", id.to_string()),
            ("listeners", listeners),
            ("inter.broker.listener.name", INTERNAL_LISTENER.to_owned()),
            ("log.dirs", directory.display().to_string()),
        ])?;
        Ok(config)
    }

    fn with<const N: usize>(
        &self,
        own: [(&str, String); N],
    ) -> Result<(ServerConfig, Vec<Notice>), Error> {
        let mut values = self.0.clone();
        values.extend(own.map(|(key, value)| (key.to_owned(), value)));
        // As on an ordinary node, the providers' settings are kept for mirrors but not validated.
        let providers: Vec<_> =
            values.extract_if(.., |key, _| key.starts_with("config.providers.")).collect();
        let properties = values.into_iter().map(|(key, value)| Property { line: 0, key, value });
        let (mut config, notices) = ServerConfig::new(properties).map_err(|invalid| {
            let errors: Vec<String> = invalid.iter().map(ToString::to_string).collect();
            Error::Invalid(format!(
                "invalid configuration\n  {}\n  hint: correct these values after --override",
                errors.join("\n  ")
            ))
        })?;
        for (key, value) in &providers {
            config.set_default(key, value);
        }
        Ok((config, notices))
    }
}

/// Returns the defaults that differ from those of an ordinary node. The internal topics remain
/// writable as long as one of their replicas is running.
fn defaults(nodes: u16) -> BTreeMap<String, String> {
    let replicas = u32::from(nodes.min(REPLICAS_MAX));
    let defaults = [
        ("default.replication.factor", replicas),
        ("offsets.topic.num.partitions", 1),
        ("offsets.topic.replication.factor", replicas),
        ("transaction.state.log.num.partitions", 1),
        ("transaction.state.log.replication.factor", replicas),
        ("transaction.state.log.min.isr", 1),
        ("share.coordinator.state.topic.num.partitions", 1),
        ("share.coordinator.state.topic.replication.factor", replicas),
        ("share.coordinator.state.topic.min.isr", 1),
        ("group.initial.rebalance.delay.ms", 0),
        ("group.streams.initial.rebalance.delay.ms", 0),
        ("ottla.log.dir.reserve.bytes", 0),
        // With `ottla.durability=fsync`, every start and reset preallocates these files.
        ("ottla.journal.file.bytes", 4 << 20),
    ];
    let mut defaults =
        BTreeMap::from(defaults.map(|(key, value)| (key.to_owned(), value.to_string())));
    // The number of nodes is fixed, and a test may stop all but one of a topic's replicas.
    defaults.insert("ottla.replication.automatic".to_owned(), "false".to_owned());
    defaults.insert("ottla.durability".to_owned(), "os".to_owned());
    defaults
}

fn reject_reserved(key: &str) -> Result<(), Error> {
    let covers = |name: &str| key == name || (name.ends_with('.') && key.starts_with(name));
    match RESERVED.iter().find(|(name, _)| covers(name)) {
        Some((_, hint)) => {
            Err(Error::Invalid(format!("{key} cannot be overridden\n  hint: {hint}")))
        }
        None => Ok(()),
    }
}

/// Adds the listeners that the user's `listener.security.protocol.map` does not mention.
fn protocol_map(configured: &str) -> String {
    let entries = configured.split(',').map(str::trim).filter(|entry| !entry.is_empty());
    let mut entries: Vec<String> = entries.map(str::to_uppercase).collect();
    for listener in [CLIENT_LISTENER, INTERNAL_LISTENER, CONTROLLER_LISTENER] {
        if !entries.iter().any(|entry| entry.split(':').next() == Some(listener)) {
            entries.push(format!("{listener}:PLAINTEXT"));
        }
    }
    entries.join(",")
}

/// The nodes do not authenticate with each other, so an authorizer must allow anonymous requests.
fn check_nodes_are_authorized(config: &ServerConfig) -> Result<(), Error> {
    let text = |key: &str| config.values().get(key).map_or("", |value| value.trim());
    let is_super_user = text("super.users").split(';').any(|user| user.trim() == "User:ANONYMOUS");
    if text("authorizer.class.name").is_empty() || is_super_user {
        return Ok(());
    }
    Err(Error::Invalid(
        "the authorizer could reject the requests between the nodes\n  hint: add User:ANONYMOUS \
         to super.users, and make the clients authenticate"
            .to_owned(),
    ))
}
