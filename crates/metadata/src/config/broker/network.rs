//! Settings for listeners, connections and sockets.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, EARLY_START_REASON, THREAD_SETTINGS_REASON, UpdateMode, key};
use crate::config::{BrokerSetting, List};

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *ADVERTISED_LISTENERS.entry(),
    *CONNECTIONS_MAX_IDLE_MS.entry(),
    *CONTROLLER_LISTENER_NAMES.entry(),
    *EARLY_START_LISTENERS.entry(),
    *INTER_BROKER_LISTENER_NAME.entry(),
    *LISTENER_SECURITY_PROTOCOL_MAP.entry(),
    *LISTENERS.entry(),
    *OTTLA_PLAINTEXT_EXTRA_PORT.entry(),
    *MAX_CONNECTIONS.entry(),
    *MAX_CONNECTIONS_PER_IP.entry(),
    *MAX_CONNECTIONS_PER_IP_OVERRIDES.entry(),
    key(
        "num.network.threads",
        Kind::Int,
        Some("3"),
        Rule::AtLeast(1),
        UpdateMode::ClusterWide,
        Effect::None(THREAD_SETTINGS_REASON),
        "Kafka's number of network threads per listener.",
    ),
    key(
        "num.io.threads",
        Kind::Int,
        Some("8"),
        Rule::AtLeast(1),
        UpdateMode::ClusterWide,
        Effect::None(THREAD_SETTINGS_REASON),
        "Kafka's number of request handler threads.",
    ),
    *QUEUED_MAX_REQUEST_BYTES.entry(),
    key(
        "queued.max.requests",
        Kind::Int,
        Some("500"),
        Rule::AtLeast(1),
        UpdateMode::ReadOnly,
        Effect::None(THREAD_SETTINGS_REASON),
        "The size of Kafka's queue between the network and request handler threads.",
    ),
    *SECURITY_INTER_BROKER_PROTOCOL.entry(),
    *SOCKET_LISTEN_BACKLOG_SIZE.entry(),
    *SOCKET_RECEIVE_BUFFER_BYTES.entry(),
    *SOCKET_REQUEST_MAX_BYTES.entry(),
    *SOCKET_SEND_BUFFER_BYTES.entry(),
];

pub const ADVERTISED_LISTENERS: BrokerSetting<List> = key(
    "advertised.listeners",
    Kind::List,
    None,
    Rule::NonEmpty,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The endpoints that clients connect to, when they differ from listeners.",
)
.typed();

pub const CONNECTIONS_MAX_IDLE_MS: BrokerSetting<i64> = key(
    "connections.max.idle.ms",
    Kind::Long,
    Some("600000"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How long a connection can be idle before it is closed.",
)
.typed();

pub const CONTROLLER_LISTENER_NAMES: BrokerSetting<List> = key(
    "controller.listener.names",
    Kind::List,
    None,
    Rule::NonEmpty,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The names of the listeners that the controller uses.",
)
.typed();

pub const EARLY_START_LISTENERS: BrokerSetting<List> = key(
    "early.start.listeners",
    Kind::List,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::None(EARLY_START_REASON),
    "The listeners that open before the broker has caught up with the metadata log.",
)
.typed();

pub const INTER_BROKER_LISTENER_NAME: BrokerSetting<String> = key(
    "inter.broker.listener.name",
    Kind::String,
    None,
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The listener that other brokers use.",
)
.typed();

pub const LISTENER_SECURITY_PROTOCOL_MAP: BrokerSetting<String> = key(
    "listener.security.protocol.map",
    Kind::String,
    Some("SASL_SSL:SASL_SSL,PLAINTEXT:PLAINTEXT,SSL:SSL,SASL_PLAINTEXT:SASL_PLAINTEXT"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The security protocol of each listener name.",
)
.typed();

pub const LISTENERS: BrokerSetting<List> = key(
    "listeners",
    Kind::List,
    Some("PLAINTEXT://:9092"),
    Rule::NonEmpty,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The endpoints that the server binds, as NAME://host:port; an empty host binds every address. \
     For a single node that formatted itself outside a container, the default host is localhost.",
)
.typed();

pub const OTTLA_PLAINTEXT_EXTRA_PORT: BrokerSetting<i64> = key(
    "ottla.plaintext.extra.port",
    Kind::Int,
    Some("0"),
    Rule::Between(0, 65535),
    UpdateMode::ReadOnly,
    Effect::Full,
    "A second port for the listener named PLAINTEXT, or 0 for none. It is not advertised, and is \
     skipped with a warning if it is in use.",
)
.typed();

pub const MAX_CONNECTIONS: BrokerSetting<i64> = key(
    "max.connections",
    Kind::Int,
    Some("2147483647"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum total number of connections to the broker.",
)
.typed();

pub const MAX_CONNECTIONS_PER_IP: BrokerSetting<i64> = key(
    "max.connections.per.ip",
    Kind::Int,
    Some("2147483647"),
    Rule::AtLeast(0),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The maximum number of connections from each IP address.",
)
.typed();

pub const MAX_CONNECTIONS_PER_IP_OVERRIDES: BrokerSetting<String> = key(
    "max.connections.per.ip.overrides",
    Kind::String,
    Some(""),
    Rule::Any,
    UpdateMode::ClusterWide,
    Effect::Full,
    "Connection limits for individual IP addresses or hostnames, as host:count pairs.",
)
.typed();

pub const QUEUED_MAX_REQUEST_BYTES: BrokerSetting<i64> = key(
    "queued.max.request.bytes",
    Kind::Long,
    Some("-1"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many bytes of requests may be held in memory before the broker stops reading; -1 means no limit.",
).typed();

pub const SECURITY_INTER_BROKER_PROTOCOL: BrokerSetting<String> = key(
    "security.inter.broker.protocol",
    Kind::String,
    Some("PLAINTEXT"),
    Rule::OneOf(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The security protocol between brokers, when inter.broker.listener.name is not set.",
)
.typed();

pub const SOCKET_LISTEN_BACKLOG_SIZE: BrokerSetting<i64> = key(
    "socket.listen.backlog.size",
    Kind::Int,
    Some("50"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "How many connections may wait to be accepted.",
)
.typed();

pub const SOCKET_RECEIVE_BUFFER_BYTES: BrokerSetting<i64> = key(
    "socket.receive.buffer.bytes",
    Kind::Int,
    Some("102400"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The SO_RCVBUF size of accepted sockets; the OS default is used if this is -1 or not set.",
)
.typed();

pub const SOCKET_REQUEST_MAX_BYTES: BrokerSetting<i64> = key(
    "socket.request.max.bytes",
    Kind::Int,
    Some("104857600"),
    Rule::AtLeast(1),
    UpdateMode::ReadOnly,
    Effect::Full,
    "The maximum size of a request.",
)
.typed();

pub const SOCKET_SEND_BUFFER_BYTES: BrokerSetting<i64> = key(
    "socket.send.buffer.bytes",
    Kind::Int,
    Some("102400"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "The SO_SNDBUF size of accepted sockets; the OS default is used if this is -1 or not set.",
)
.typed();
