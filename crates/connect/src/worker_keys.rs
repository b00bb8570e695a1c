//! Definitions of the worker's settings, which use Kafka's names. Clients, converters and config
//! providers have separate tables.

use ottla_settings::Kind::{Boolean, Class, Int, List, Long, Short, String as Text};
use ottla_settings::{Effect, Key, Rule};

use crate::settings::{CREATES_INTERNAL_TOPICS, Mode};
use crate::validation::PATHS;

pub(crate) const BOOTSTRAP_SERVERS: &str = "bootstrap.servers";

pub(crate) const PLUGIN_PATH: &str = "plugin.path";

pub(crate) const VALIDATION_CONNECTS: &str = "ottla.validation.connect.enable";

const NO_JVM: &str = "there is no JVM";
const READS_ON: &str = "a worker continues as soon as it has read the config topic";

/// The supported algorithms for signing requests between workers.
const SIGNATURES: &[&str] = &["HmacSHA256"];

/// Settings common to all workers.
pub static COMMON_KEYS: &[Key] = &[
    Key::new(
        BOOTSTRAP_SERVERS,
        List,
        "Brokers to contact for the initial connection to the cluster.",
    )
    .rule(Rule::AnyItems)
    .or("localhost:9092"),
    Key::new("client.id", Text, "Name of the worker in the brokers' logs.").or(""),
    Key::new("key.converter", Class, "Default converter for record keys. Required."),
    Key::new("value.converter", Class, "Default converter for record values. Required."),
    Key::new("header.converter", Class, "Default converter for record headers.")
        .or("org.apache.kafka.connect.storage.SimpleHeaderConverter"),
    Key::new("offset.flush.interval.ms", Long, "Interval between offset commits.")
        .or("60000")
        .rule(Rule::AtLeast(0)),
    Key::new("offset.flush.timeout.ms", Long, "Timeout for an offset commit.")
        .or("5000")
        .rule(Rule::AtLeast(0)),
    Key::new(
        "task.shutdown.graceful.timeout.ms",
        Long,
        "How long to wait for tasks to shut down gracefully.",
    )
    .or("5000")
    .rule(Rule::AtLeast(0)),
    Key::new(
        "topic.creation.enable",
        Boolean,
        "Whether to create a source connector's topics according to its topic.creation settings.",
    )
    .or("true"),
    Key::new(
        "topic.tracking.enable",
        Boolean,
        "Whether to track the topics that each connector uses.",
    )
    .or("true"),
    Key::new(
        "topic.tracking.allow.reset",
        Boolean,
        "Whether REST requests may reset a connector's tracked topics.",
    )
    .or("true"),
    Key::new(
        "connector.client.config.override.policy",
        Text,
        "Which client settings connectors may override: All, None, Principal or Allowlist.",
    )
    .or("All"),
    Key::new(
        "connector.client.config.override.allowlist",
        List,
        "Client settings that connectors may override under the Allowlist policy.",
    )
    .rule(Rule::AnyItems)
    .or(""),
    Key::new(PLUGIN_PATH, List, "Directories that contain connector programs.")
        .rule(Rule::AnyItems)
        .or(""),
    Key::new(
        PATHS,
        List,
        "Files and directories that connectors may access if the worker is reachable from \
         other machines.",
    )
    .rule(Rule::AnyItems)
    .or(""),
    Key::new(
        VALIDATION_CONNECTS,
        Boolean,
        "Whether the validation of a connector's configuration connects to the external system.",
    )
    .or("true"),
    Key::new(
        "config.providers",
        List,
        "Names of the config providers that resolve variables such as \
         `${file:/secrets:password}`.",
    )
    .rule(Rule::AnyItems)
    .or(""),
    Key::unused("plugin.discovery", Text, "HYBRID_WARN", "connectors are compiled in"),
    Key::unused("metric.reporters", List, "org.apache.kafka.common.metrics.JmxReporter", NO_JVM)
        .idle(&["", "JmxReporter"]),
    Key::unused("metrics.num.samples", Int, "2", NO_JVM),
    Key::unused("metrics.sample.window.ms", Long, "30000", NO_JVM),
    Key::unused("metrics.recording.level", Text, "INFO", NO_JVM),
    Key::unused("auto.include.jmx.reporter", Boolean, "true", NO_JVM),
];

/// REST API settings, in addition to the settings common to all HTTP servers.
pub static REST_KEYS: &[Key] = &[
    Key::new(
        "listeners",
        List,
        "Addresses of the REST API, starting with http:// or https://. Defaults to \
         http://127.0.0.1:8083.",
    )
    .rule(Rule::AnyItems),
    Key::new(
        "admin.listeners",
        List,
        "Separate addresses for /admin/loggers, which the regular listeners then stop serving. \
         An empty value disables the endpoint.",
    )
    .rule(Rule::AnyItems),
    Key::new(
        "rest.host.name",
        Text,
        "Host to listen on if listeners is not set, as in older versions of Kafka.",
    ),
    Key::new(
        "rest.port",
        Int,
        "Port to listen on if listeners is not set, as in older versions of Kafka.",
    )
    .rule(Rule::Between(0, 65_535)),
    Key::new(
        "rest.advertised.host.name",
        Text,
        "Host name advertised to other workers. Defaults to the listener's host.",
    ),
    Key::new(
        "rest.advertised.port",
        Int,
        "Port advertised to other workers. Defaults to the listener's port.",
    )
    .rule(Rule::Between(0, 65_535)),
    Key::new(
        "rest.advertised.listener",
        Text,
        "Protocol advertised to other workers: http or https.",
    ),
    Key::new(
        "rest.extension.classes",
        List,
        "REST extensions. BasicAuthSecurityRestExtension requires a username and password.",
    )
    .rule(Rule::AnyItems)
    .or(""),
    Key::new(
        "ssl.client.auth",
        Text,
        "If set to required, clients must present a trusted certificate.",
    )
    .or("none")
    .rule(Rule::OneOf(&["required", "requested", "none"])),
    Key::refused(
        "rest.servlet.initializor.classes",
        List,
        "",
        "Java classes cannot run here, and the worker would be unprotected without them; hint: \
         remove the setting, and set rest.extension.classes=BasicAuthSecurityRestExtension for \
         password authentication",
    ),
];

/// Settings for standalone mode.
pub static STANDALONE_KEYS: &[Key] =
    &[Key::new("offset.storage.file.filename", Text, "File that stores source offsets. Required.")];

const fn number(name: &'static str, default: &'static str, min: i64, doc: &'static str) -> Key {
    Key::new(name, Int, doc).or(default).rule(Rule::AtLeast(min))
}

/// Settings for distributed mode.
pub static DISTRIBUTED_KEYS: &[Key] = &[
    Key::new("group.id", Text, "ID of the worker group. Required.").rule(Rule::NonEmpty),
    Key::new("config.storage.topic", Text, "Topic that stores connector configurations. Required.")
        .rule(Rule::NonEmpty),
    Key::new("offset.storage.topic", Text, "Topic that stores source offsets. Required.")
        .rule(Rule::NonEmpty),
    Key::new(
        "status.storage.topic",
        Text,
        "Topic that stores connector and task statuses. Required.",
    )
    .rule(Rule::NonEmpty),
    Key::new(
        "config.storage.replication.factor",
        Short,
        "Replication factor of the config topic, or -1 for the broker default. If it is not set, a \
         smaller cluster gets one replica per broker.",
    )
    .or("3"),
    Key::new(
        "offset.storage.replication.factor",
        Short,
        "Replication factor of the offsets topic, or -1 for the broker default. If it is not set, a \
         smaller cluster gets one replica per broker.",
    )
    .or("3"),
    Key::new(
        "status.storage.replication.factor",
        Short,
        "Replication factor of the status topic, or -1 for the broker default. If it is not set, a \
         smaller cluster gets one replica per broker.",
    )
    .or("3"),
    number("offset.storage.partitions", "25", 1, "Number of partitions in the offsets topic."),
    number("status.storage.partitions", "5", 1, "Number of partitions in the status topic."),
    Key::new(
        CREATES_INTERNAL_TOPICS,
        Boolean,
        "Whether to create the internal topics if they do not exist.",
    )
    .or("true"),
    number(
        "session.timeout.ms",
        "10000",
        1,
        "Time without heartbeats after which a worker loses its tasks.",
    ),
    number(
        "heartbeat.interval.ms",
        "3000",
        1,
        "Interval between heartbeats to the group coordinator.",
    ),
    number(
        "rebalance.timeout.ms",
        "60000",
        1,
        "Maximum time for workers to rejoin during a rebalance.",
    ),
    number(
        "scheduled.rebalance.max.delay.ms",
        "300000",
        0,
        "How long to wait for a departed worker to return before reassigning its tasks.",
    ),
    Key::new("connect.protocol", Text, "Newest protocol that the worker offers to its group.")
        .or("sessioned")
        .rule(Rule::OneOfAnyCase(&["eager", "compatible", "sessioned"])),
    number(
        "inter.worker.key.ttl.ms",
        "3600000",
        0,
        "Lifetime of the session key that signs requests between workers.",
    ),
    Key::new(
        "inter.worker.key.generation.algorithm",
        Text,
        "Algorithm used to generate the session key.",
    )
    .or("HmacSHA256")
    .rule(Rule::OneOf(SIGNATURES)),
    Key::new("inter.worker.key.size", Int, "")
        .effect(Effect::None("the algorithm determines the key size")),
    Key::new(
        "inter.worker.signature.algorithm",
        Text,
        "Algorithm used to sign requests between workers.",
    )
    .or("HmacSHA256")
    .rule(Rule::OneOf(SIGNATURES)),
    Key::unused(
        "inter.worker.verification.algorithms",
        List,
        "HmacSHA256",
        "only HmacSHA256 signatures are accepted",
    ),
    Key::new(
        "exactly.once.source.support",
        Text,
        "If enabled, source records and their offsets are committed atomically. On an existing \
         cluster, set all workers to preparing first.",
    )
    .or("disabled")
    .rule(Rule::OneOfAnyCase(&["disabled", "enabled", "preparing"])),
    Key::unused("worker.sync.timeout.ms", Int, "3000", READS_ON),
    Key::unused("worker.unsync.backoff.ms", Int, "300000", READS_ON),
];

/// Returns the settings required in the given mode.
pub fn required(mode: Mode) -> &'static [&'static str] {
    match mode {
        Mode::Standalone => &["key.converter", "value.converter", "offset.storage.file.filename"],
        Mode::Distributed => &[
            "key.converter",
            "value.converter",
            "group.id",
            "config.storage.topic",
            "offset.storage.topic",
            "status.storage.topic",
        ],
    }
}

/// Iterates over all settings for the given mode.
pub fn all(mode: Mode) -> impl Iterator<Item = &'static Key> {
    let own = match mode {
        Mode::Standalone => STANDALONE_KEYS,
        Mode::Distributed => DISTRIBUTED_KEYS,
    };
    COMMON_KEYS.iter().chain(REST_KEYS).chain(ottla_http_server::KEYS).chain(own)
}
