//! Group settings, each with the broker setting that supplies its default, and the settings of
//! client metrics subscriptions (KIP-714).

use ottla_settings::{Effect, Key, Kind, Rule};

use super::resolve::Values;
use super::{GroupSetting, List};
use crate::MetadataImage;

/// The definition of a group setting.
#[derive(Clone, Copy, Debug)]
pub struct GroupKey {
    pub key: Key,
    /// The broker setting that supplies the default.
    pub synonym: Option<&'static str>,
}

impl GroupKey {
    /// Returns the definition with the default that applies in this cluster.
    #[must_use]
    pub fn in_cluster(&self, image: &MetadataImage) -> Self {
        if self.key.name == SHARE_ISOLATION_LEVEL.name() && image.was_formed_by_ottla() {
            Self { key: self.key.or("read_committed"), ..*self }
        } else {
            *self
        }
    }
}

const fn number(
    name: &'static str,
    default: &'static str,
    min: i64,
    synonym: &'static str,
    doc: &'static str,
) -> GroupKey {
    with_synonym(synonym, other(name, Kind::Int, default, Rule::AtLeast(min), doc))
}

const fn other(
    name: &'static str,
    kind: Kind,
    default: &'static str,
    rule: Rule,
    doc: &'static str,
) -> GroupKey {
    GroupKey { key: Key::new(name, kind, doc).or(default).rule(rule), synonym: None }
}

const fn with_synonym(synonym: &'static str, entry: GroupKey) -> GroupKey {
    GroupKey { synonym: Some(synonym), ..entry }
}

const fn without_effect(reason: &'static str, entry: GroupKey) -> GroupKey {
    GroupKey { key: entry.key.effect(Effect::None(reason)), ..entry }
}

/// Kafka's public group settings, sorted by name.
pub static GROUP_KEYS: &[GroupKey] = &[
    *CONSUMER_ASSIGNMENT_INTERVAL_MS.entry(),
    *CONSUMER_HEARTBEAT_INTERVAL_MS.entry(),
    *CONSUMER_SESSION_TIMEOUT_MS.entry(),
    *ERRORS_DEADLETTERQUEUE_COPY_RECORD_ENABLE.entry(),
    *ERRORS_DEADLETTERQUEUE_TOPIC_NAME.entry(),
    *SHARE_ASSIGNMENT_INTERVAL_MS.entry(),
    *SHARE_AUTO_OFFSET_RESET.entry(),
    *SHARE_DELIVERY_COUNT_LIMIT.entry(),
    *SHARE_HEARTBEAT_INTERVAL_MS.entry(),
    *SHARE_ISOLATION_LEVEL.entry(),
    *SHARE_PARTITION_MAX_RECORD_LOCKS.entry(),
    *SHARE_RECORD_LOCK_DURATION_MS.entry(),
    *SHARE_RENEW_ACKNOWLEDGE_ENABLE.entry(),
    *SHARE_SESSION_TIMEOUT_MS.entry(),
    *STREAMS_ASSIGNMENT_INTERVAL_MS.entry(),
    with_synonym(
        "group.streams.assignors",
        other(
            "streams.assignor.name",
            Kind::String,
            "sticky",
            Rule::Any,
            "The streams group's task assignor.",
        ),
    ),
    *STREAMS_HEARTBEAT_INTERVAL_MS.entry(),
    *STREAMS_INITIAL_REBALANCE_DELAY_MS.entry(),
    *STREAMS_NUM_STANDBY_REPLICAS.entry(),
    *STREAMS_RACK_AWARE_ASSIGNMENT_TAGS.entry(),
    *STREAMS_SESSION_TIMEOUT_MS.entry(),
];

pub const CONSUMER_ASSIGNMENT_INTERVAL_MS: GroupSetting<i64> = number(
    "consumer.assignment.interval.ms",
    "1000",
    0,
    "group.consumer.assignment.interval.ms",
    "The minimum time between assignment updates for the consumer group.",
)
.typed();

pub const CONSUMER_HEARTBEAT_INTERVAL_MS: GroupSetting<i64> = number(
    "consumer.heartbeat.interval.ms",
    "5000",
    1,
    "group.consumer.heartbeat.interval.ms",
    "The heartbeat interval for the consumer group's members.",
)
.typed();

pub const CONSUMER_SESSION_TIMEOUT_MS: GroupSetting<i64> = number(
    "consumer.session.timeout.ms",
    "45000",
    1,
    "group.consumer.session.timeout.ms",
    "How long a member of the consumer group can go without sending a heartbeat before it \
     is removed.",
)
.typed();

pub const ERRORS_DEADLETTERQUEUE_COPY_RECORD_ENABLE: GroupSetting<bool> = other(
    "errors.deadletterqueue.copy.record.enable",
    Kind::Boolean,
    "false",
    Rule::Any,
    "Whether the share group copies the key and value of an undeliverable record to its \
     dead-letter queue.",
)
.typed();

pub const ERRORS_DEADLETTERQUEUE_TOPIC_NAME: GroupSetting<String> = other(
    "errors.deadletterqueue.topic.name",
    Kind::String,
    "",
    Rule::Any,
    "The dead-letter queue topic for the share group's undeliverable records; empty for none.",
)
.typed();

pub const SHARE_ASSIGNMENT_INTERVAL_MS: GroupSetting<i64> = number(
    "share.assignment.interval.ms",
    "1000",
    0,
    "group.share.assignment.interval.ms",
    "The minimum time between assignment updates for the share group.",
)
.typed();

pub const SHARE_AUTO_OFFSET_RESET: GroupSetting<String> = other(
    "share.auto.offset.reset",
    Kind::String,
    "latest",
    Rule::Any,
    "Where the share group starts reading: latest, earliest, or by_duration: followed by \
     an ISO 8601 duration.",
)
.typed();

pub const SHARE_DELIVERY_COUNT_LIMIT: GroupSetting<i64> = number(
    "share.delivery.count.limit",
    "5",
    2,
    "group.share.delivery.count.limit",
    "The maximum number of delivery attempts for a record in the share group.",
)
.typed();

pub const SHARE_HEARTBEAT_INTERVAL_MS: GroupSetting<i64> = number(
    "share.heartbeat.interval.ms",
    "5000",
    1,
    "group.share.heartbeat.interval.ms",
    "The heartbeat interval for the share group's members.",
)
.typed();

pub const SHARE_ISOLATION_LEVEL: GroupSetting<String> = other(
    "share.isolation.level",
    Kind::String,
    "read_uncommitted",
    Rule::OneOf(&["read_committed", "read_uncommitted"]),
    "Whether the share group reads the records of open and aborted transactions. In a cluster \
     that Ottla 0.5.0 or later formed, the default is read_committed.",
)
.typed();

pub const SHARE_PARTITION_MAX_RECORD_LOCKS: GroupSetting<i64> = number(
    "share.partition.max.record.locks",
    "2000",
    100,
    "group.share.partition.max.record.locks",
    "The maximum number of in-flight records per partition in the share group.",
)
.typed();

pub const SHARE_RECORD_LOCK_DURATION_MS: GroupSetting<i64> = number(
    "share.record.lock.duration.ms",
    "30000",
    1000,
    "group.share.record.lock.duration.ms",
    "How long a member of the share group can hold a record's acquisition lock before the \
     record is released to other members.",
)
.typed();

pub const SHARE_RENEW_ACKNOWLEDGE_ENABLE: GroupSetting<bool> = other(
    "share.renew.acknowledge.enable",
    Kind::Boolean,
    "true",
    Rule::Any,
    "Whether members of the share group can renew a record's acquisition lock.",
)
.typed();

pub const SHARE_SESSION_TIMEOUT_MS: GroupSetting<i64> = number(
    "share.session.timeout.ms",
    "45000",
    1,
    "group.share.session.timeout.ms",
    "How long a member of the share group can go without sending a heartbeat before it is \
     removed.",
)
.typed();

pub const STREAMS_ASSIGNMENT_INTERVAL_MS: GroupSetting<i64> = number(
    "streams.assignment.interval.ms",
    "1000",
    0,
    "group.streams.assignment.interval.ms",
    "The minimum time between assignment updates for the streams group.",
)
.typed();

pub const STREAMS_HEARTBEAT_INTERVAL_MS: GroupSetting<i64> = number(
    "streams.heartbeat.interval.ms",
    "5000",
    1,
    "group.streams.heartbeat.interval.ms",
    "The heartbeat interval for the streams group's members.",
)
.typed();

pub const STREAMS_INITIAL_REBALANCE_DELAY_MS: GroupSetting<i64> = number(
    "streams.initial.rebalance.delay.ms",
    "3000",
    0,
    "group.streams.initial.rebalance.delay.ms",
    "How long the first rebalance of an empty streams group waits for more members.",
)
.typed();

pub const STREAMS_NUM_STANDBY_REPLICAS: GroupSetting<i64> = number(
    "streams.num.standby.replicas",
    "0",
    0,
    "group.streams.num.standby.replicas",
    "The number of standby replicas for each task in the streams group.",
)
.typed();

pub const STREAMS_RACK_AWARE_ASSIGNMENT_TAGS: GroupSetting<List> = with_synonym(
    "group.streams.rack.aware.assignment.tags",
    other(
        "streams.rack.aware.assignment.tags",
        Kind::List,
        "",
        Rule::Any,
        "The client tags that members of the streams group must have; members are notified \
         of missing tags.",
    ),
)
.typed();

pub const STREAMS_SESSION_TIMEOUT_MS: GroupSetting<i64> = number(
    "streams.session.timeout.ms",
    "45000",
    1,
    "group.streams.session.timeout.ms",
    "How long a member of the streams group can go without sending a heartbeat before it \
     is removed.",
)
.typed();

/// Kafka's internal group settings, sorted by name. DescribeConfigs lists them only if they are
/// set.
pub static INTERNAL_GROUP_KEYS: &[GroupKey] = &[
    with_synonym(
        "group.consumer.assignor.offload.enable",
        offload("consumer.assignor.offload.enable"),
    ),
    with_synonym("group.share.assignor.offload.enable", offload("share.assignor.offload.enable")),
    *STREAMS_ACCEPTABLE_RECOVERY_LAG.entry(),
    with_synonym(
        "group.streams.assignor.offload.enable",
        offload("streams.assignor.offload.enable"),
    ),
    *STREAMS_NUM_WARMUP_REPLICAS.entry(),
    *STREAMS_TASK_OFFSET_INTERVAL_MS.entry(),
];

pub const STREAMS_ACCEPTABLE_RECOVERY_LAG: GroupSetting<i64> = with_synonym(
    "group.streams.acceptable.recovery.lag",
    other(
        "streams.acceptable.recovery.lag",
        Kind::Long,
        "10000",
        Rule::AtLeast(0),
        "The maximum lag, in offsets, at which a member of the streams group can still be \
         assigned an active task.",
    ),
)
.typed();

pub const STREAMS_NUM_WARMUP_REPLICAS: GroupSetting<i64> = without_effect(
    "no warm-up tasks are assigned",
    number(
        "streams.num.warmup.replicas",
        "2",
        0,
        "group.streams.num.warmup.replicas",
        "The maximum number of warm-up tasks in the streams group.",
    ),
)
.typed();

pub const STREAMS_TASK_OFFSET_INTERVAL_MS: GroupSetting<i64> = number(
    "streams.task.offset.interval.ms",
    "60000",
    1,
    "group.streams.task.offset.interval.ms",
    "How often members of the streams group send the offsets of their warm-up tasks.",
)
.typed();

/// Ottla-specific group settings, sorted by name. DescribeConfigs lists them only if they are set.
pub static OTTLA_GROUP_KEYS: &[GroupKey] = &[
    *SHARE_ORDERING.entry(),
    *SHARE_RELEASE_BACKOFF_MAX_MS.entry(),
    *SHARE_RELEASE_BACKOFF_MS.entry(),
];

pub const SHARE_ORDERING: GroupSetting<String> = other(
    "share.ordering",
    Kind::String,
    "none",
    Rule::OneOf(&["none", "key"]),
    "If set to key, a record is delivered only after all earlier records with the same key \
     in its partition have been completed.",
)
.typed();

pub const SHARE_RELEASE_BACKOFF_MAX_MS: GroupSetting<i64> = other(
    "share.release.backoff.max.ms",
    Kind::Int,
    "0",
    Rule::AtLeast(0),
    "If this is greater than share.release.backoff.ms, the backoff doubles with each \
     delivery attempt, up to this limit.",
)
.typed();

pub const SHARE_RELEASE_BACKOFF_MS: GroupSetting<i64> = other(
    "share.release.backoff.ms",
    Kind::Int,
    "0",
    Rule::AtLeast(0),
    "The backoff before redelivering a record that was released or whose lock expired.",
)
.typed();

/// Returns true if the value enables a feature that only Ottla brokers support.
#[must_use]
pub fn enables_ottla_setting(name: &str, value: &str) -> bool {
    OTTLA_GROUP_KEYS.iter().any(|entry| entry.key.name == name && entry.key.asks(value))
}

const fn offload(name: &'static str) -> GroupKey {
    let doc = "Whether Kafka computes the group's assignments on a background thread.";
    let entry = other(name, Kind::Boolean, "true", Rule::Any, doc);
    without_effect("the coordinator always computes assignments inline", entry)
}

const fn metrics(name: &'static str, kind: Kind, default: &'static str, doc: &'static str) -> Key {
    Key::new(name, kind, doc).or(default)
}

/// The settings of a client metrics subscription, sorted by name.
pub static CLIENT_METRICS_KEYS: &[Key] = &[
    metrics(
        "interval.ms",
        Kind::Int,
        "300000",
        "How often clients push the metrics of the subscription.",
    ),
    metrics(
        "match",
        Kind::List,
        "",
        "The clients that the subscription applies to, as name=pattern pairs; empty matches \
         all clients.",
    ),
    metrics("metrics", Kind::List, "", "Prefixes of the metrics that are subscribed to."),
];

/// Returns the settings that DescribeConfigs lists for a group with these overrides.
pub fn described(overrides: Option<&Values>) -> impl Iterator<Item = &'static GroupKey> {
    let is_set = move |entry: &&GroupKey| {
        overrides.is_some_and(|overrides| overrides.contains_key(entry.key.name))
    };
    GROUP_KEYS.iter().chain(INTERNAL_GROUP_KEYS.iter().chain(OTTLA_GROUP_KEYS).filter(is_set))
}

/// Looks up a group setting by name.
#[must_use]
pub fn find(name: &str) -> Option<&'static GroupKey> {
    all().find(|entry| entry.key.name == name)
}

fn all() -> impl Iterator<Item = &'static GroupKey> {
    GROUP_KEYS.iter().chain(INTERNAL_GROUP_KEYS).chain(OTTLA_GROUP_KEYS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_sorted_and_their_defaults_are_valid() {
        for keys in [GROUP_KEYS, INTERNAL_GROUP_KEYS, OTTLA_GROUP_KEYS] {
            assert!(keys.windows(2).all(|pair| pair[0].key.name < pair[1].key.name));
        }
        let groups = all().map(|entry| &entry.key);
        let keys = groups.chain(CLIENT_METRICS_KEYS);
        for key in keys {
            assert!(key.doc.ends_with('.'), "{}", key.name);
            assert_eq!(key.validate(key.default.expect("a default")), Ok(()), "{}", key.name);
        }
        assert!(find("share.isolation.level").is_some_and(|entry| entry.synonym.is_none()));
    }

    #[test]
    fn internal_keys_are_described_once_they_are_set() {
        let name = "streams.num.warmup.replicas";
        let overrides = Values::from([(name.to_owned(), "3".to_owned())]);
        let has =
            |overrides: Option<&Values>| described(overrides).any(|entry| entry.key.name == name);
        assert!(has(Some(&overrides)) && !has(None));
    }
}
