//! Settings for replication and the controller quorum.

use ottla_settings::{Effect, Kind, Rule};

use super::{BrokerKey, UpdateMode, key};
use crate::config::BrokerSetting;

/// Defines an integer setting that is read only at startup.
const fn fixed(
    name: &'static str,
    default: &'static str,
    rule: Rule,
    doc: &'static str,
) -> BrokerKey {
    key(name, Kind::Int, Some(default), rule, UpdateMode::ReadOnly, Effect::Full, doc)
}

/// Kafka's built-in replica selectors for consumer fetches.
const LEADER_SELECTOR: &str = "org.apache.kafka.common.replica.LeaderSelector";
const RACK_AWARE_SELECTOR: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";

/// Defines a replication throttle, which is set during reassignments.
const fn rate(name: &'static str, doc: &'static str) -> BrokerKey {
    key(
        name,
        Kind::Long,
        Some("9223372036854775807"),
        Rule::AtLeast(0),
        UpdateMode::ClusterWide,
        Effect::Full,
        doc,
    )
}

/// The settings in this category.
pub(super) static KEYS: &[BrokerKey] = &[
    *CONTROLLER_QUORUM_APPEND_LINGER_MS.entry(),
    *CONTROLLER_QUORUM_AUTO_JOIN_ENABLE.entry(),
    *CONTROLLER_QUORUM_ELECTION_BACKOFF_MAX_MS.entry(),
    *CONTROLLER_QUORUM_ELECTION_TIMEOUT_MS.entry(),
    *CONTROLLER_QUORUM_FETCH_MAX_BYTES.entry(),
    *CONTROLLER_QUORUM_FETCH_SNAPSHOT_MAX_BYTES.entry(),
    *CONTROLLER_QUORUM_FETCH_TIMEOUT_MS.entry(),
    *CONTROLLER_QUORUM_REQUEST_TIMEOUT_MS.entry(),
    *CONTROLLER_QUORUM_RETRY_BACKOFF_MS.entry(),
    *FOLLOWER_REPLICATION_THROTTLED_RATE.entry(),
    *LEADER_REPLICATION_THROTTLED_RATE.entry(),
    *NUM_REPLICA_FETCHERS.entry(),
    *REPLICA_FETCH_BACKOFF_MS.entry(),
    *REPLICA_FETCH_MAX_BYTES.entry(),
    *REPLICA_FETCH_MIN_BYTES.entry(),
    *REPLICA_FETCH_RESPONSE_MAX_BYTES.entry(),
    *REPLICA_FETCH_WAIT_MAX_MS.entry(),
    *REPLICA_SELECTOR_CLASS.entry(),
    *REPLICA_SOCKET_TIMEOUT_MS.entry(),
];

pub const CONTROLLER_QUORUM_APPEND_LINGER_MS: BrokerSetting<i64> = fixed(
    "controller.quorum.append.linger.ms",
    "25",
    Rule::Any,
    "How long the active controller accumulates changes before writing them as a batch. If \
     not set, changes wait only while a previous write is in progress.",
)
.typed();

pub const CONTROLLER_QUORUM_AUTO_JOIN_ENABLE: BrokerSetting<bool> = key(
    "controller.quorum.auto.join.enable",
    Kind::Boolean,
    Some("false"),
    Rule::Any,
    UpdateMode::ReadOnly,
    Effect::Full,
    "Whether a controller that is not a voter automatically joins the quorum.",
)
.typed();

pub const CONTROLLER_QUORUM_ELECTION_BACKOFF_MAX_MS: BrokerSetting<i64> = fixed(
    "controller.quorum.election.backoff.max.ms",
    "1000",
    Rule::Any,
    "The maximum time that a controller waits before starting an election after the active \
     controller resigns.",
)
.typed();

pub const CONTROLLER_QUORUM_ELECTION_TIMEOUT_MS: BrokerSetting<i64> = fixed(
    "controller.quorum.election.timeout.ms",
    "1000",
    Rule::Any,
    "How long an election may take before another one begins.",
)
.typed();

pub const CONTROLLER_QUORUM_FETCH_MAX_BYTES: BrokerSetting<i64> = fixed(
    "controller.quorum.fetch.max.bytes",
    "1048576",
    Rule::AtLeast(0),
    "The maximum number of bytes in one fetch from the metadata log.",
)
.typed();

pub const CONTROLLER_QUORUM_FETCH_SNAPSHOT_MAX_BYTES: BrokerSetting<i64> = fixed(
    "controller.quorum.fetch.snapshot.max.bytes",
    "1048576",
    Rule::AtLeast(0),
    "The maximum number of bytes in one fetch of a metadata snapshot.",
)
.typed();

pub const CONTROLLER_QUORUM_FETCH_TIMEOUT_MS: BrokerSetting<i64> = fixed(
    "controller.quorum.fetch.timeout.ms",
    "2000",
    Rule::Any,
    "How long a node can go without a successful fetch from the active controller before \
     it looks for a new leader and controllers start an election. If not set, the election \
     starts after 1500 ms, or immediately if the active controller's process has exited.",
)
.typed();

pub const CONTROLLER_QUORUM_REQUEST_TIMEOUT_MS: BrokerSetting<i64> = fixed(
    "controller.quorum.request.timeout.ms",
    "2000",
    Rule::Any,
    "The timeout for requests to the controller quorum.",
)
.typed();

pub const CONTROLLER_QUORUM_RETRY_BACKOFF_MS: BrokerSetting<i64> = fixed(
    "controller.quorum.retry.backoff.ms",
    "20",
    Rule::Any,
    "The backoff before retrying a failed request to the controller quorum.",
)
.typed();

pub const FOLLOWER_REPLICATION_THROTTLED_RATE: BrokerSetting<i64> = rate(
    "follower.replication.throttled.rate",
    "The maximum rate, in bytes per second, at which this broker fetches the replicas in \
     follower.replication.throttled.replicas. In-sync replicas are never throttled.",
)
.typed();

pub const LEADER_REPLICATION_THROTTLED_RATE: BrokerSetting<i64> = rate(
    "leader.replication.throttled.rate",
    "The maximum rate, in bytes per second, at which this broker sends the replicas in \
     leader.replication.throttled.replicas to followers. In-sync followers are never \
     throttled.",
)
.typed();

pub const NUM_REPLICA_FETCHERS: BrokerSetting<i64> = key(
    "num.replica.fetchers",
    Kind::Int,
    Some("1"),
    Rule::AtLeast(1),
    UpdateMode::ClusterWide,
    Effect::Full,
    "The number of connections used to replicate from each source broker. Each has a second \
     connection while replicas catch up.",
)
.typed();

pub const REPLICA_FETCH_BACKOFF_MS: BrokerSetting<i64> = fixed(
    "replica.fetch.backoff.ms",
    "1000",
    Rule::AtLeast(0),
    "The backoff before refetching a partition whose leader returned an error or was \
     unreachable. If not set, the backoff is 50 ms, or less just after a leader change.",
)
.typed();

pub const REPLICA_FETCH_MAX_BYTES: BrokerSetting<i64> = fixed(
    "replica.fetch.max.bytes",
    "1048576",
    Rule::AtLeast(0),
    "The maximum number of bytes per partition in a follower fetch.",
)
.typed();

pub const REPLICA_FETCH_MIN_BYTES: BrokerSetting<i64> = fixed(
    "replica.fetch.min.bytes",
    "1",
    Rule::Any,
    "How many new bytes a leader waits for before it responds to a follower.",
)
.typed();

pub const REPLICA_FETCH_RESPONSE_MAX_BYTES: BrokerSetting<i64> = fixed(
    "replica.fetch.response.max.bytes",
    "10485760",
    Rule::AtLeast(0),
    "The maximum total number of bytes in a follower fetch.",
)
.typed();

pub const REPLICA_FETCH_WAIT_MAX_MS: BrokerSetting<i64> = fixed(
    "replica.fetch.wait.max.ms",
    "500",
    Rule::Any,
    "The maximum time that a leader waits for new records before responding to a follower \
     fetch.",
)
.typed();

pub const REPLICA_SELECTOR_CLASS: BrokerSetting<String> = key(
    "replica.selector.class",
    Kind::String,
    None,
    Rule::OneOf(&[LEADER_SELECTOR, RACK_AWARE_SELECTOR]),
    UpdateMode::ReadOnly,
    Effect::Full,
    "Which replica consumers read from: the leader or, with RackAwareReplicaSelector, a \
     replica in the consumer's client.rack.",
)
.typed();

pub const REPLICA_SOCKET_TIMEOUT_MS: BrokerSetting<i64> = fixed(
    "replica.socket.timeout.ms",
    "30000",
    Rule::Any,
    "How long a follower waits for a response from its leader.",
)
.typed();
