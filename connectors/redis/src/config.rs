//! The sink's settings, with the names of Redis's official connector. Performs no I/O.

use std::time::Duration;

use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{
    ConfigDef, ConfigKey, ConfigType, ConfigValue, Importance, Properties, Settings, checks,
};

use crate::server::{Server, URI};

pub(crate) const REDIS_PORT: &str = "redis.port";

/// The name of the TTL setting, and of the header that overrides it.
pub const TIME_TO_LIVE: &str = "redis.key.ttl";

/// The Redis data type that records are written to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    Hash,
    Json,
    String,
    Stream,
    /// A list, with its push command.
    List(&'static str),
    Set,
    SortedSet,
    TimeSeries,
    /// Each record deletes its key instead of writing it.
    Deletion,
}

impl Target {
    /// Returns whether each record key has its own Redis key.
    pub fn is_keyed(self) -> bool {
        matches!(self, Target::Hash | Target::Json | Target::String | Target::Deletion)
    }

    /// Returns the command that writes this type, if not every server has it.
    pub fn module_command(self) -> Option<&'static str> {
        match self {
            Target::Json => Some("JSON.SET"),
            Target::TimeSeries => Some("TS.ADD"),
            _ => None,
        }
    }
}

const TYPES: [(&str, Target); 8] = [
    ("HASH", Target::Hash),
    ("JSON", Target::Json),
    ("STRING", Target::String),
    ("STREAM", Target::Stream),
    ("LIST", Target::List("RPUSH")),
    ("SET", Target::Set),
    ("ZSET", Target::SortedSet),
    ("TIMESERIES", Target::TimeSeries),
];

const COMMANDS: [(&str, Target); 10] = [
    ("HSET", Target::Hash),
    ("JSONSET", Target::Json),
    ("SET", Target::String),
    ("XADD", Target::Stream),
    ("LPUSH", Target::List("LPUSH")),
    ("RPUSH", Target::List("RPUSH")),
    ("SADD", Target::Set),
    ("ZADD", Target::SortedSet),
    ("TSADD", Target::TimeSeries),
    ("DEL", Target::Deletion),
];

/// Returns the definitions of all settings except `redis.uri`.
pub fn definition() -> ConfigDef {
    ConfigDef::new(server_keys().into_iter().chain(write_keys()))
}

fn text(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::String, documentation)
}

fn flag(name: &'static str, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, ConfigType::Boolean, documentation).or("false")
}

fn server_keys() -> Vec<ConfigKey> {
    vec![
        text(
            "redis.host",
            "Server hostname. Ignored if redis.uri is set, which has the form \
             redis[s]://[[USER:]PASSWORD@]HOST[:PORT][/DATABASE].",
        )
        .or("localhost")
        .check(checks::non_empty),
        ConfigKey::new(REDIS_PORT, ConfigType::Int, "Server port. Ignored if redis.uri is set.")
            .or("6379")
            .check(checks::at_least_one),
        ConfigKey::new(
            "redis.database",
            ConfigType::Int,
            "Database number. Defaults to the database in redis.uri, or 0.",
        )
        .or_null(),
        text("redis.username", "Username. Overrides the username in redis.uri.").or(""),
        text("redis.password", "Password. Overrides the password in redis.uri.").or(""),
        ConfigKey::new(
            "redis.timeout",
            ConfigType::Long,
            "How long to wait for the server, in seconds.",
        )
        .or("60")
        .check(checks::at_least_one),
        flag(
            "redis.cluster",
            "Write to a Redis Cluster, which is found through the nodes in redis.uri, or redis.host.",
        ),
        text(
            "redis.sentinel.username",
            "Username for the sentinels, if redis.uri uses redis-sentinel://.",
        )
        .or(""),
        text("redis.sentinel.password", "Password for the sentinels, if they require one.").or(""),
        flag("redis.tls", "Encrypt the connection, as rediss:// does."),
        flag("redis.insecure", "Accept any server certificate."),
        text(
            "redis.cacert",
            "PEM file with trusted certificates. Defaults to the system's certificates.",
        )
        .or(""),
        text("redis.key.file", "PEM file with the client's private key.").or(""),
        text("redis.key.cert", "PEM file with the client's certificate chain.").or(""),
        text("redis.key.password", "Password for the client's private key.").or(""),
    ]
}

fn write_keys() -> Vec<ConfigKey> {
    vec![
        text("redis.type", "Redis data type to write: STREAM, HASH, STRING, JSON, LIST, SET, ZSET or TIMESERIES.")
            .or("STREAM")
            .importance(Importance::High)
            .check(|name, value| checks::one_of_any_case(name, value, &TYPES.map(|(name, _)| name))),
        text("redis.command", "Legacy form of redis.type: XADD, HSET, SET, JSONSET, LPUSH, RPUSH, SADD, ZADD, TSADD or DEL.")
            .or_null()
            .importance(Importance::Low)
            .check(|name, value| match value {
                ConfigValue::Null => Ok(()),
                _ => checks::one_of_any_case(name, value, &COMMANDS.map(|(name, _)| name)),
            }),
        text("redis.push.direction", "End of the list to push to, for redis.type=LIST: LEFT or RIGHT.")
            .or("RIGHT")
            .importance(Importance::Low)
            .check(|name, value| checks::one_of_any_case(name, value, &["LEFT", "RIGHT"])),
        text("redis.keyspace", "Redis key of the collection, or the prefix of each record's Redis key. ${topic} is \
             replaced with the topic name.")
            .or("${topic}"),
        text("redis.key", "Legacy alias for redis.keyspace.").or_null().importance(Importance::Low),
        text("redis.separator", "Separator between the keyspace and the record key.").or(":"),
        text("redis.charset", "Character encoding, which must be UTF-8.")
            .or("UTF-8")
            .importance(Importance::Low)
            .check(|name, value| checks::one_of_any_case(name, value, &["UTF-8", "UTF8"])),
        ConfigKey::new(TIME_TO_LIVE, ConfigType::Long, "Seconds after its last write until a key expires, or -1 for no expiration. A record \
             header with this name takes precedence.")
            .or("-1"),
        flag("replace.null.with.default", "Whether to replace null with the field's default."),
        flag("redis.multiexec", "Write each batch between MULTI and EXEC."),
        ConfigKey::new("redis.wait.replicas", ConfigType::Int, "Number of replicas that must acknowledge a batch before it is considered written. By \
             default, these are the replicas that have been keeping up.")
            .or_null()
            .check(|name, value| match value {
                ConfigValue::Null => Ok(()),
                _ => checks::at_least_zero(name, value),
            }),
        ConfigKey::new("redis.wait.timeout", ConfigType::Long, "Timeout in milliseconds for each attempt to wait for the replicas.")
            .or("1000")
            .check(checks::at_least_zero),
    ]
}

/// Task settings.
#[derive(Debug)]
pub struct SinkConfig {
    pub server: Server,
    pub timeout: Duration,
    pub target: Target,
    pub keyspace: String,
    pub separator: String,
    pub time_to_live_seconds: Option<i64>,
    /// `replace.null.with.default`
    pub fills_defaults: bool,
    pub is_transactional: bool,
    /// `None` requires the replicas that are in sync.
    pub replicas: Option<i64>,
    pub replicas_timeout: Duration,
}

impl SinkConfig {
    /// Builds the configuration from `properties` and the `settings` that [`definition`] parsed
    /// from them.
    ///
    /// # Errors
    /// Fails if the address is invalid, or a legacy setting conflicts with its replacement.
    pub fn new(properties: &Properties, settings: &Settings) -> Result<SinkConfig, ConnectError> {
        let number = |key: &str| settings.number(key).unwrap_or_default();
        let named = |key: &str, targets: &[(&str, Target)]| {
            let configured = settings.text(key)?;
            targets
                .iter()
                .find(|(name, _)| name.eq_ignore_ascii_case(configured))
                .map(|found| found.1)
        };
        let is_left = settings.string("redis.push.direction").eq_ignore_ascii_case("LEFT");
        let target = match named("redis.type", &TYPES).unwrap_or(Target::Stream) {
            Target::List(_) if is_left => Target::List("LPUSH"),
            target => target,
        };
        let legacy_target = ("redis.command", named("redis.command", &COMMANDS));
        let keyspace = ("redis.keyspace", settings.string("redis.keyspace"));
        let legacy_keyspace = ("redis.key", settings.text("redis.key").map(str::to_owned));
        let timeout = Duration::from_secs(number("redis.timeout").unsigned_abs());
        if settings.flag("redis.cluster") && settings.flag("redis.multiexec") {
            return Err(ConnectError::config(
                "redis.multiexec cannot be used with redis.cluster: a transaction in a cluster is limited to the keys of one slot",
            ));
        }
        Ok(SinkConfig {
            server: Server::new(properties.get(URI).map_or("", |uri| uri.trim()), settings)?,
            timeout,
            target: current_or_legacy(properties, ("redis.type", target), legacy_target)?,
            keyspace: current_or_legacy(properties, keyspace, legacy_keyspace)?,
            separator: settings.string("redis.separator"),
            time_to_live_seconds: settings.number(TIME_TO_LIVE).filter(|seconds| *seconds > 0),
            fills_defaults: settings.flag("replace.null.with.default"),
            is_transactional: settings.flag("redis.multiexec"),
            replicas: settings.number("redis.wait.replicas"),
            replicas_timeout: match number("redis.wait.timeout") {
                // Redis would wait forever, and the task could not be stopped.
                0 => timeout,
                ms => Duration::from_millis(ms.unsigned_abs()),
            },
        })
    }
}

/// Returns a setting's value, or the value of its legacy name if only that is set.
fn current_or_legacy<T: PartialEq>(
    properties: &Properties,
    (key, value): (&str, T),
    (legacy_key, legacy_value): (&str, Option<T>),
) -> Result<T, ConnectError> {
    match legacy_value {
        Some(legacy) if legacy != value && properties.contains_key(key) => {
            Err(ConnectError::config(format!(
                "{key} and its older form {legacy_key} contradict each other"
            )))
        }
        legacy => Ok(legacy.unwrap_or(value)),
    }
}
