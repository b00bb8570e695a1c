//! The keys of a group, each with the broker key that gives its default, and those of a subscription to
//! client metrics (KIP-714).

use ottla_settings::{Effect, Key, Kind, Rule};

use super::resolve::Values;

/// A group key.
#[derive(Clone, Copy, Debug)]
pub struct GroupKey {
    pub key: Key,
    /// The broker key that stands in for it.
    pub synonym: Option<&'static str>,
}

const fn number(
    name: &'static str,
    default: &'static str,
    least: i64,
    synonym: &'static str,
    doc: &'static str,
) -> GroupKey {
    with_synonym(synonym, other(name, Kind::Int, default, Rule::AtLeast(least), doc))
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

/// Every group key, by name.
pub static GROUP_KEYS: &[GroupKey] = &[
    number(
        "consumer.assignment.interval.ms",
        "1000",
        0,
        "group.consumer.assignment.interval.ms",
        "How long at least lies between two assignments of the group.",
    ),
    number(
        "consumer.heartbeat.interval.ms",
        "5000",
        1,
        "group.consumer.heartbeat.interval.ms",
        "Heartbeat interval of the group's members.",
    ),
    number(
        "consumer.session.timeout.ms",
        "45000",
        1,
        "group.consumer.session.timeout.ms",
        "After how long without a heartbeat a member of the group is out.",
    ),
    other(
        "errors.deadletterqueue.copy.record.enable",
        Kind::Boolean,
        "false",
        Rule::Any,
        "Whether records that the share group can't deliver are copied to its dead letter topic as a whole.",
    ),
    other(
        "errors.deadletterqueue.topic.name",
        Kind::String,
        "",
        Rule::Any,
        "The topic that takes the records that the share group can't deliver; empty: none.",
    ),
    number(
        "share.assignment.interval.ms",
        "1000",
        0,
        "group.share.assignment.interval.ms",
        "How long at least lies between two assignments of the share group.",
    ),
    other(
        "share.auto.offset.reset",
        Kind::String,
        "latest",
        Rule::Any,
        "Where a share group begins to read: latest, earliest, or by_duration: and how long ago.",
    ),
    number(
        "share.delivery.count.limit",
        "5",
        2,
        "group.share.delivery.count.limit",
        "How often a record is delivered to the share group before it is given up.",
    ),
    number(
        "share.heartbeat.interval.ms",
        "5000",
        1,
        "group.share.heartbeat.interval.ms",
        "Heartbeat interval of the share group's members.",
    ),
    other(
        "share.isolation.level",
        Kind::String,
        "read_uncommitted",
        Rule::OneOf(&["read_committed", "read_uncommitted"]),
        "Whether the share group reads records of transactions that have not been committed.",
    ),
    number(
        "share.partition.max.record.locks",
        "2000",
        100,
        "group.share.partition.max.record.locks",
        "How many records of a partition the share group may hold at a time.",
    ),
    number(
        "share.record.lock.duration.ms",
        "30000",
        1000,
        "group.share.record.lock.duration.ms",
        "How long a member of the share group may hold a record before others get it.",
    ),
    other(
        "share.renew.acknowledge.enable",
        Kind::Boolean,
        "true",
        Rule::Any,
        "Whether members of the share group may ask for more time with a record.",
    ),
    number(
        "share.session.timeout.ms",
        "45000",
        1,
        "group.share.session.timeout.ms",
        "After how long without a heartbeat a member of the share group is out.",
    ),
    number(
        "streams.assignment.interval.ms",
        "1000",
        0,
        "group.streams.assignment.interval.ms",
        "How long at least lies between two assignments of the streams group.",
    ),
    with_synonym(
        "group.streams.assignors",
        other(
            "streams.assignor.name",
            Kind::String,
            "sticky",
            Rule::Any,
            "The assignor of the streams group's tasks.",
        ),
    ),
    number(
        "streams.heartbeat.interval.ms",
        "5000",
        1,
        "group.streams.heartbeat.interval.ms",
        "Heartbeat interval of the streams group's members.",
    ),
    number(
        "streams.initial.rebalance.delay.ms",
        "3000",
        0,
        "group.streams.initial.rebalance.delay.ms",
        "How long the first rebalance of an empty streams group waits for more members.",
    ),
    number(
        "streams.num.standby.replicas",
        "0",
        0,
        "group.streams.num.standby.replicas",
        "How many standby copies each task of the streams group has.",
    ),
    with_synonym(
        "group.streams.rack.aware.assignment.tags",
        other(
            "streams.rack.aware.assignment.tags",
            Kind::List,
            "",
            Rule::Any,
            "The tags that members of the streams group must have; those that lack one are told.",
        ),
    ),
    number(
        "streams.session.timeout.ms",
        "45000",
        1,
        "group.streams.session.timeout.ms",
        "After how long without a heartbeat a member of the streams group is out.",
    ),
];

/// Group keys that Kafka takes and describes only once they are set, by name.
pub static INTERNAL_GROUP_KEYS: &[GroupKey] = &[
    with_synonym(
        "group.consumer.assignor.offload.enable",
        offload("consumer.assignor.offload.enable"),
    ),
    with_synonym("group.share.assignor.offload.enable", offload("share.assignor.offload.enable")),
    with_synonym(
        "group.streams.acceptable.recovery.lag",
        other(
            "streams.acceptable.recovery.lag",
            Kind::Long,
            "10000",
            Rule::AtLeast(0),
            "How many offsets a member of the streams group may lack and still get an active task.",
        ),
    ),
    with_synonym(
        "group.streams.assignor.offload.enable",
        offload("streams.assignor.offload.enable"),
    ),
    without_effect(
        "no warm-up tasks are assigned",
        number(
            "streams.num.warmup.replicas",
            "2",
            0,
            "group.streams.num.warmup.replicas",
            "How many warm-up tasks the streams group has at most.",
        ),
    ),
    number(
        "streams.task.offset.interval.ms",
        "60000",
        1,
        "group.streams.task.offset.interval.ms",
        "How often members of the streams group send the offsets of their warm-up tasks.",
    ),
];

/// Group keys that Kafka does not have, by name. They are described only once they are set.
pub static OWN_GROUP_KEYS: &[GroupKey] = &[
    other(
        "share.ordering",
        Kind::String,
        "none",
        Rule::OneOf(&["none", "key"]),
        "With key, a record is delivered only after the earlier ones with its key in its partition are finished.",
    ),
    other(
        "share.release.backoff.max.ms",
        Kind::Int,
        "0",
        Rule::AtLeast(0),
        "If longer than share.release.backoff.ms, the pause doubles with each delivery up to this one.",
    ),
    other(
        "share.release.backoff.ms",
        Kind::Int,
        "0",
        Rule::AtLeast(0),
        "Pause before a record that was released, or whose lock has run out, is delivered again.",
    ),
];

/// True for a value that asks for something that only Ottla's brokers do.
#[must_use]
pub fn asks_for_own_key(name: &str, value: &str) -> bool {
    OWN_GROUP_KEYS.iter().any(|entry| entry.key.name == name && entry.key.asks(value))
}

const fn offload(name: &'static str) -> GroupKey {
    let doc = "Whether Kafka computes assignments of the group on another thread.";
    let entry = other(name, Kind::Boolean, "true", Rule::Any, doc);
    without_effect("the coordinator computes them by itself", entry)
}

const fn metrics(name: &'static str, kind: Kind, default: &'static str, doc: &'static str) -> Key {
    Key::new(name, kind, doc).or(default)
}

/// The keys of a subscription to client metrics, by name.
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
        "Which clients the subscription is for, as name=pattern pairs; empty: all of them.",
    ),
    metrics("metrics", Kind::List, "", "Prefixes of the metrics that are subscribed to."),
];

/// The keys that a group with these values of its own is described with.
pub fn described(own: Option<&Values>) -> impl Iterator<Item = &'static GroupKey> {
    let is_set = move |entry: &&GroupKey| own.is_some_and(|own| own.contains_key(entry.key.name));
    GROUP_KEYS.iter().chain(INTERNAL_GROUP_KEYS.iter().chain(OWN_GROUP_KEYS).filter(is_set))
}

/// The group key of that name.
#[must_use]
pub fn find(name: &str) -> Option<&'static GroupKey> {
    all().find(|entry| entry.key.name == name)
}

fn all() -> impl Iterator<Item = &'static GroupKey> {
    GROUP_KEYS.iter().chain(INTERNAL_GROUP_KEYS).chain(OWN_GROUP_KEYS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_sorted_and_their_defaults_are_valid() {
        for keys in [GROUP_KEYS, INTERNAL_GROUP_KEYS, OWN_GROUP_KEYS] {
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
        let own = Values::from([(name.to_owned(), "3".to_owned())]);
        let has = |own: Option<&Values>| described(own).any(|entry| entry.key.name == name);
        assert!(has(Some(&own)) && !has(None));
    }
}
