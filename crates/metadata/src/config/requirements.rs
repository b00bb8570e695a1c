//! Constraints between broker settings, and bounds that Kafka checks only after it has read all
//! settings.
//!
//! The same checks apply at startup and to dynamic updates, in Kafka's order and with Kafka's
//! messages.

use ottla_settings::{Invalid, list_items};

use super::broker::authorizer::STANDARD_AUTHORIZER;
use super::broker::{
    AUTHORIZER_CLASS_NAME, BROKER_ID, CONNECTION_FAILED_AUTHENTICATION_DELAY_MS,
    CONNECTIONS_MAX_IDLE_MS, EARLY_START_LISTENERS, GROUP_COORDINATOR_REBALANCE_PROTOCOLS,
    GROUP_STREAMS_MAX_STANDBY_REPLICAS, GROUP_STREAMS_NUM_STANDBY_REPLICAS, LISTENERS,
    LOG_CLEANER_DEDUPE_BUFFER_SIZE, LOG_CLEANER_THREADS, LOG_RETENTION_MS, LOG_ROLL_JITTER_MS,
    LOG_ROLL_MS, MAX_CONNECTIONS_PER_IP, MAX_CONNECTIONS_PER_IP_OVERRIDES, NODE_ID,
    OFFSETS_TOPIC_COMPRESSION_CODEC, QUEUED_MAX_REQUEST_BYTES, REPLICA_FETCH_WAIT_MAX_MS,
    REPLICA_LAG_TIME_MAX_MS, REPLICA_SOCKET_TIMEOUT_MS, SOCKET_REQUEST_MAX_BYTES, SUPER_USERS,
};
use super::{BrokerSetting, Integer};

/// Each cleaner thread's deduplication buffer must be larger than this.
const BYTES_PER_CLEANER: i64 = 1 << 20;

/// The settings that the replication constraints compare, with their defaults.
const REPLICA_FETCH_WAIT: (BrokerSetting<i64>, i64) = (REPLICA_FETCH_WAIT_MAX_MS, 500);
const REPLICA_SOCKET_TIMEOUT: (BrokerSetting<i64>, i64) = (REPLICA_SOCKET_TIMEOUT_MS, 30_000);

/// Settings for Java classes that restrict clients, each with Ottla's alternative.
pub const POLICY_CLASS_SETTINGS: [(&str, &str); 3] = [
    ("alter.config.policy.class.name", "use ACLs to control who can change configurations"),
    ("client.quota.callback.class", "use kafka-configs.sh to set user and client quotas"),
    (
        "create.topic.policy.class.name",
        "use the topic rules ottla.topic.name.pattern, ottla.topic.partitions.max, \
         ottla.topic.replication.factor.min and ottla.topic.protected (docs/topic-rules.md)",
    ),
];

/// Returns all constraint violations in a broker's configuration. `value` returns a setting's
/// effective value, or `None` if it has neither a value nor a default.
#[must_use]
pub fn violations(value: impl Fn(&str) -> Option<String>) -> Vec<Invalid> {
    let values = EffectiveValues { value: &value };
    let mut all = Vec::new();
    all.extend(values.early_listeners());
    all.extend(values.protocols());
    all.extend(values.offsets_codec());
    all.extend(values.node_id());
    all.extend(values.log().into_iter().flatten());
    all.extend(values.cleaner());
    all.extend(values.replication());
    all.extend(values.queued_bytes());
    all.extend(values.connections());
    all.extend(values.idle_connections());
    all.extend(values.groups_with_bounds("consumer"));
    all.extend(values.groups_with_bounds("share"));
    all.extend(values.groups_with_bounds("streams"));
    all.extend(values.share_partitions());
    all.extend(values.standby_replicas());
    all.extend(values.authorizer());
    all.extend(values.policy_classes());
    all.extend(values.super_users());
    all
}

struct EffectiveValues<'a> {
    value: &'a dyn Fn(&str) -> Option<String>,
}

/// Creates an error whose message already names the settings.
fn constraint_error(reason: impl Into<String>) -> Invalid {
    Invalid { key: String::new(), value: None, reason: reason.into() }
}

/// Returns an error in the format of Kafka's `require` unless the condition holds.
fn require(holds: bool, reason: &str) -> Option<Invalid> {
    (!holds).then(|| constraint_error(format!("requirement failed: {reason}")))
}

impl EffectiveValues<'_> {
    fn text<T>(&self, setting: BrokerSetting<T>) -> String {
        (self.value)(setting.name()).unwrap_or_default()
    }

    fn number(&self, setting: BrokerSetting<impl Integer>) -> Option<i64> {
        self.number_by_name(setting.name())
    }

    fn number_by_name(&self, name: &str) -> Option<i64> {
        (self.value)(name)?.trim().parse().ok()
    }

    fn number_or(&self, (setting, default): (BrokerSetting<i64>, i64)) -> i64 {
        self.number(setting).unwrap_or(default)
    }

    fn early_listeners(&self) -> Option<Invalid> {
        let early = self.text(EARLY_START_LISTENERS);
        let listeners = self.text(LISTENERS);
        let names: Vec<String> = list_items(&listeners)
            .filter_map(|endpoint| endpoint.split_once("://"))
            .map(|(name, _)| name.to_ascii_uppercase())
            .collect();
        let unknown = list_items(&early).find(|early| !names.iter().any(|name| name == early))?;
        Some(constraint_error(format!(
            "early.start.listeners contains listener {unknown}, but this is not contained in listeners or \
             controller.listener.names"
        )))
    }

    /// Rejects any authorizer other than the built-in one, because Java classes cannot be loaded.
    fn authorizer(&self) -> Option<Invalid> {
        let class = self.text(AUTHORIZER_CLASS_NAME);
        let is_known = ["", STANDARD_AUTHORIZER].contains(&class.trim());
        (!is_known).then(|| {
            constraint_error(format!(
                "{AUTHORIZER_CLASS_NAME}={} is a Java class, which Ottla can't load; the only \
                 supported authorizer is {STANDARD_AUTHORIZER}",
                class.trim()
            ))
        })
    }

    /// Rejects Java policy and quota classes. Ignoring them would let clients do what the classes
    /// are meant to prevent.
    fn policy_classes(&self) -> Vec<Invalid> {
        let configured = POLICY_CLASS_SETTINGS
            .iter()
            .map(|(key, instead)| (key, (self.value)(key).unwrap_or_default(), instead))
            .filter(|(_, class, _)| !class.trim().is_empty());
        let rejected = configured.map(|(key, class, instead)| {
            let class = class.trim();
            constraint_error(format!(
                "{key}={class} is a Java class, which Ottla can't load; {instead}"
            ))
        });
        rejected.collect()
    }

    fn super_users(&self) -> Option<Invalid> {
        let users = self.text(SUPER_USERS);
        let mut users = users.split(';').map(str::trim).filter(|user| !user.is_empty());
        let wrong = users.find(|user| !user.contains(':'))?;
        Some(constraint_error(format!(
            "{SUPER_USERS}: expected a string in format principalType:principalName but got {wrong}"
        )))
    }

    fn protocols(&self) -> Option<Invalid> {
        let protocols = self.text(GROUP_COORDINATOR_REBALANCE_PROTOCOLS);
        let has_classic = list_items(&protocols).any(|protocol| protocol == "classic");
        (!has_classic)
            .then(|| constraint_error("Disabling the 'classic' protocol is not supported."))
    }

    fn offsets_codec(&self) -> Option<Invalid> {
        let id = self.number(OFFSETS_TOPIC_COMPRESSION_CODEC)?;
        (!(0..=4).contains(&id))
            .then(|| constraint_error(format!("Unknown compression type id: {id}")))
    }

    fn node_id(&self) -> Option<Invalid> {
        // -1 is the default value of `broker.id`.
        let old = self.number(BROKER_ID).filter(|id| *id != -1)?;
        (self.number(NODE_ID)? != old).then(|| {
            constraint_error(
                "`node.id` and `broker.id` must be set to the same value. `broker.id` is deprecated, please \
                 use `node.id` instead.",
            )
        })
    }

    fn log(&self) -> [Option<Invalid>; 3] {
        let at_least = |setting, min: i64| self.number(setting).is_none_or(|ms| ms >= min);
        let roll = at_least(LOG_ROLL_MS, 1);
        let jitter = at_least(LOG_ROLL_JITTER_MS, 0);
        // Zero means no retention in any unit, but users often write it when they mean "no limit".
        let retention = self.number(LOG_RETENTION_MS) != Some(0);
        [
            require(roll, "log.roll.ms must be greater than or equal to 1"),
            require(jitter, "log.roll.jitter.ms must be greater than or equal to 0"),
            require(
                retention,
                "log.retention.ms must be unlimited (-1) or, greater than or equal to 1",
            ),
        ]
    }

    fn cleaner(&self) -> Option<Invalid> {
        let bytes = self.number(LOG_CLEANER_DEDUPE_BUFFER_SIZE)?;
        let threads = self.number(LOG_CLEANER_THREADS)?;
        let Some(each) = bytes.checked_div(threads) else {
            let key = LOG_CLEANER_THREADS.name().to_owned();
            let value = Some(threads.to_string());
            return Some(Invalid { key, value, reason: "/ by zero".to_owned() });
        };
        let reason = "log.cleaner.dedupe.buffer.size must be at least 1MB per cleaner thread.";
        require(each > BYTES_PER_CLEANER, reason)
    }

    fn replication(&self) -> Option<Invalid> {
        let wait = self.number_or(REPLICA_FETCH_WAIT);
        let socket = require(
            wait <= self.number_or(REPLICA_SOCKET_TIMEOUT),
            "replica.socket.timeout.ms should always be at least replica.fetch.wait.max.ms to prevent \
             unnecessary socket timeouts",
        );
        let lag = self.number(REPLICA_LAG_TIME_MAX_MS);
        let reason = "replica.fetch.wait.max.ms should always be less than or equal to \
                      replica.lag.time.max.ms to prevent frequent changes in ISR";
        socket.or_else(|| require(lag.is_none_or(|lag| wait <= lag), reason))
    }

    fn queued_bytes(&self) -> Option<Invalid> {
        let queued = self.number(QUEUED_MAX_REQUEST_BYTES).filter(|bytes| *bytes > 0)?;
        let reason = "queued.max.request.bytes must be larger or equal to socket.request.max.bytes";
        require(queued >= self.number(SOCKET_REQUEST_MAX_BYTES)?, reason)
    }

    fn connections(&self) -> Option<Invalid> {
        let text = self.text(MAX_CONNECTIONS_PER_IP_OVERRIDES);
        let overrides = match connection_overrides(&text) {
            Ok(overrides) => overrides,
            Err(reason) => {
                let key = MAX_CONNECTIONS_PER_IP_OVERRIDES.name().to_owned();
                let value = Some(text.clone());
                return Some(Invalid { key, value, reason });
            }
        };
        require(
            !overrides.is_empty() || self.number(MAX_CONNECTIONS_PER_IP) != Some(0),
            "max.connections.per.ip can be set to zero only if max.connections.per.ip.overrides property is \
             set.",
        )
    }

    fn idle_connections(&self) -> Option<Invalid> {
        let idle = self.number(CONNECTIONS_MAX_IDLE_MS).filter(|idle| *idle >= 0)?;
        let delay = self.number(CONNECTION_FAILED_AUTHENTICATION_DELAY_MS)?;
        let reason = format!(
            "connection.failed.authentication.delay.ms={delay} should always be less than \
             connections.max.idle.ms={idle} to prevent failed authentication responses from timing out"
        );
        require(delay < idle, &reason)
    }

    /// Checks that a group type's defaults are within its configured minimums and maximums.
    fn groups_with_bounds(&self, group_type: &str) -> Vec<Invalid> {
        let mut reasons = Vec::new();
        for name in ["heartbeat.interval.ms", "session.timeout.ms", "assignment.interval.ms"] {
            let own = format!("group.{group_type}.{name}");
            let bound = |side: &str| format!("group.{group_type}.{side}.{name}");
            let min = bound("min");
            let max = bound("max");
            for (lesser, greater, is_upper_bound) in
                [(&min, &max, false), (&min, &own, false), (&own, &max, true)]
            {
                if self.number_by_name(lesser) <= self.number_by_name(greater) {
                    continue;
                }
                reasons.push(if is_upper_bound {
                    format!("{lesser} must be less than or equal to {greater}")
                } else {
                    format!("{greater} must be greater than or equal to {lesser}")
                });
            }
        }
        let heartbeat = format!("group.{group_type}.heartbeat.interval.ms");
        let session = format!("group.{group_type}.session.timeout.ms");
        if self.number_by_name(&heartbeat) >= self.number_by_name(&session) {
            reasons.push(format!("{heartbeat} must be less than {session}"));
        }
        reasons.into_iter().map(constraint_error).collect()
    }

    /// Like [`Self::groups_with_bounds`], but for a share group's delivery and record lock limits.
    fn share_partitions(&self) -> Vec<Invalid> {
        let mut reasons = Vec::new();
        for name in
            ["delivery.count.limit", "partition.max.record.locks", "record.lock.duration.ms"]
        {
            let own = format!("group.share.{name}");
            let min = format!("group.share.min.{name}");
            let max = format!("group.share.max.{name}");
            for (greater, lesser) in [(&max, &own), (&own, &min)] {
                if self.number_by_name(greater) < self.number_by_name(lesser) {
                    reasons.push(format!("{greater} must be greater than or equal to {lesser}"));
                }
            }
        }
        reasons.into_iter().map(constraint_error).collect()
    }

    fn standby_replicas(&self) -> Option<Invalid> {
        let own = GROUP_STREAMS_NUM_STANDBY_REPLICAS;
        let max = GROUP_STREAMS_MAX_STANDBY_REPLICAS;
        (self.number(own) > self.number(max))
            .then(|| constraint_error(format!("{own} must be less than or equal to {max}")))
    }
}

/// Parses `host:number` pairs. Trailing empty entries are ignored, as in Java's `split`.
fn connection_overrides(text: &str) -> Result<Vec<(&str, i32)>, String> {
    let mut entries: Vec<&str> = text.split(',').map(str::trim).collect();
    while entries.pop_if(|last| last.is_empty()).is_some() {}
    entries.into_iter().map(connection_override).collect()
}

fn connection_override(entry: &str) -> Result<(&str, i32), String> {
    let Some((host, count)) = entry.rsplit_once(':') else {
        return Err(format!(
            "Error parsing configuration property '{MAX_CONNECTIONS_PER_IP_OVERRIDES}': Range [0, \
             -1) out of bounds for length {}",
            entry.encode_utf16().count()
        ));
    };
    let host = host.trim();
    let count = count.trim();
    let number = count.parse().map_err(|_| format!("For input string: \"{count}\""))?;
    if !host.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-%._:".contains(&byte)) {
        return Err(format!(
            "{MAX_CONNECTIONS_PER_IP_OVERRIDES} contains invalid addresses : {host}"
        ));
    }
    Ok((host, number))
}

#[cfg(test)]
mod tests {
    use super::super::properties::parse;
    use super::super::server::ServerConfig;

    /// Kafka 4.4.0's error message for each configuration, or `None` if it starts.
    const CASES: [(&str, Option<&str>); 50] = [
        ("log.retention.hours=0", Some("log.retention.ms must be unlimited (-1) or,")),
        ("log.retention.minutes=0", Some("log.retention.ms must be unlimited (-1) or,")),
        ("log.retention.ms=0", Some("log.retention.ms must be unlimited (-1) or,")),
        ("log.retention.ms=-5\nlog.retention.hours=0", None),
        ("log.retention.hours=-1\nlog.retention.minutes=0", Some("must be unlimited (-1)")),
        ("log.roll.ms=0", Some("log.roll.ms must be greater than or equal to 1")),
        ("log.roll.jitter.ms=-1", Some("log.roll.jitter.ms must be greater than or equal to 0")),
        ("log.cleaner.threads=0", Some("log.cleaner.threads: / by zero")),
        ("log.cleaner.threads=0\nlog.cleaner.enable=false", Some("/ by zero")),
        ("log.cleaner.dedupe.buffer.size=1048576", Some("at least 1MB per cleaner thread.")),
        ("log.cleaner.dedupe.buffer.size=1048577", None),
        ("log.cleaner.dedupe.buffer.size=3145727\nlog.cleaner.threads=3", Some("at least 1MB")),
        ("max.connections.per.ip=0", Some("max.connections.per.ip can be set to zero only if")),
        ("max.connections.per.ip=0\nmax.connections.per.ip.overrides=,", Some("to zero only if")),
        ("max.connections.per.ip=0\nmax.connections.per.ip.overrides=127.0.0.1:5", None),
        ("max.connections.per.ip.overrides=127.0.0.1:x", Some("For input string: \"x\"")),
        (
            "max.connections.per.ip.overrides=127.0.0.1",
            Some("Range [0, -1) out of bounds for length 9"),
        ),
        (
            "max.connections.per.ip.overrides=a:1,b",
            Some("Range [0, -1) out of bounds for length 1"),
        ),
        (
            "max.connections.per.ip.overrides=a:1,,b:2",
            Some("Range [0, -1) out of bounds for length 0"),
        ),
        ("max.connections.per.ip.overrides=,a:1", Some("Range [0, -1) out of bounds for length 0")),
        ("max.connections.per.ip.overrides=a b:1", Some("contains invalid addresses : a b")),
        ("max.connections.per.ip.overrides=a:", Some("For input string: \"\"")),
        ("max.connections.per.ip.overrides=a:1 , b: -2,::1:7,", None),
        ("queued.max.request.bytes=10", Some("larger or equal to socket.request.max.bytes")),
        ("queued.max.request.bytes=10\nsocket.request.max.bytes=10", None),
        ("queued.max.request.bytes=0", None),
        ("connections.max.idle.ms=0", Some("delay.ms=100 should always be less than connections")),
        ("connections.max.idle.ms=101", None),
        ("connections.max.idle.ms=-7", None),
        ("connections.max.idle.ms=50\nconnection.failed.authentication.delay.ms=10", None),
        ("node.id=1\nbroker.id=2", Some("must be set to the same value")),
        ("broker.id=2", None),
        ("replica.lag.time.max.ms=499", Some("to prevent frequent changes in ISR")),
        ("replica.lag.time.max.ms=500", None),
        ("replica.lag.time.max.ms=499\nreplica.fetch.wait.max.ms=400", None),
        ("replica.socket.timeout.ms=100", Some("to prevent unnecessary socket timeouts")),
        ("early.start.listeners=NOPE", Some("contains listener NOPE, but this is not contained")),
        ("early.start.listeners=plaintext", Some("contains listener plaintext")),
        ("early.start.listeners=PLAINTEXT", None),
        ("early.start.listeners=B\nlisteners=a://:1,b://:2", None),
        ("offsets.topic.compression.codec=9", Some("Unknown compression type id: 9")),
        ("log.dirs=", Some("Configuration 'log.dirs' must not be empty.")),
        ("log.dirs=/a,", Some("Configuration 'log.dirs' values must not be empty.")),
        ("group.coordinator.rebalance.protocols=consumer", Some("Disabling the 'classic'")),
        ("authorizer.class.name=", None),
        ("authorizer.class.name=com.example.Guard", Some("com.example.Guard is a Java class")),
        (
            "create.topic.policy.class.name=com.example.Policy",
            Some("use the topic rules ottla.topic.name.pattern"),
        ),
        ("client.quota.callback.class=", None),
        ("super.users=User:a; User:CN=b,O=c;", None),
        ("super.users=User:a;b", Some("format principalType:principalName but got b")),
    ];

    #[test]
    fn files_that_kafka_rejects_are_rejected() {
        for (file, expected) in CASES {
            match (ServerConfig::new(parse(file)), expected) {
                (Ok(_), None) => {}
                (Err(invalid), Some(words)) => {
                    let reasons: Vec<String> = invalid.iter().map(ToString::to_string).collect();
                    assert_eq!(reasons.len(), 1, "{file:?}: {reasons:?}");
                    assert!(reasons[0].contains(words), "{file:?}: {reasons:?}");
                }
                (found, _) => panic!("{file:?}: {found:?}"),
            }
        }
    }
}
