//! Decides whether the destination's value of a setting is stricter than the source's: whether it
//! can reject a client, or change or delete a record, where the source does not. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::config::{Values, list_items};

/// The values of a setting that are stricter than a given value.
#[derive(Clone, Copy)]
pub(super) enum Stricter {
    /// A lower number. A negative number means no limit.
    Lower,
    /// A lower number. Zero means no limit.
    LowerExceptZero,
    Higher,
    Enabled,
    Disabled,
    /// A list that lacks an item. An empty list allows everything.
    Fewer,
    /// A list that lacks a rebalance protocol.
    FewerProtocols,
    /// A list that lacks an assignor, by its name or by its class.
    FewerAssignors,
    /// A policy that lacks a direction of the migration between group protocols.
    FewerMigrations,
    /// A list with an additional item.
    More,
    /// `required`.
    Required,
    /// A required prefix that some name with the other prefix lacks.
    Prefix,
    /// Any other value that a name must match. An empty value allows every name.
    Pattern,
    /// Any other value, because each has an effect that the others lack.
    Other,
    /// Any other value, if both clusters have one. An empty value comes from elsewhere.
    OtherIfSet,
    Never,
}

const BEFORE_MAX_MS: &str = "message.timestamp.before.max.ms";
const AFTER_MAX_MS: &str = "message.timestamp.after.max.ms";

/// The topic settings whose values a client can notice.
pub(super) const TOPIC_SETTINGS: [(&str, Stricter); 16] = [
    ("cleanup.policy", Stricter::Other),
    ("compression.type", Stricter::Never),
    ("confluent.key.schema.validation", Stricter::Enabled),
    ("confluent.value.schema.validation", Stricter::Enabled),
    ("delete.retention.ms", Stricter::Lower),
    ("max.compaction.lag.ms", Stricter::Lower),
    ("max.decompressed.message.bytes", Stricter::Lower),
    ("max.message.bytes", Stricter::Lower),
    (AFTER_MAX_MS, Stricter::Lower),
    (BEFORE_MAX_MS, Stricter::Lower),
    ("message.timestamp.type", Stricter::Other),
    ("min.compaction.lag.ms", Stricter::Lower),
    ("redpanda.key.schema.id.validation", Stricter::Enabled),
    ("redpanda.value.schema.id.validation", Stricter::Enabled),
    ("retention.bytes", Stricter::Lower),
    ("retention.ms", Stricter::Lower),
];

/// The broker settings whose values a client can notice, apart from the defaults for topics.
pub(super) const BROKER_SETTINGS: [(&str, Stricter); 68] = [
    ("auto.create.topics.enable", Stricter::Disabled),
    ("connections.max.idle.ms", Stricter::Lower),
    ("connections.max.reauth.ms", Stricter::LowerExceptZero),
    ("delegation.token.expiry.time.ms", Stricter::Lower),
    ("delegation.token.max.lifetime.ms", Stricter::Lower),
    ("delete.topic.enable", Stricter::Disabled),
    ("errors.deadletterqueue.auto.create.topics.enable", Stricter::Disabled),
    ("errors.deadletterqueue.topic.name.prefix", Stricter::Prefix),
    ("group.consumer.assignors", Stricter::FewerAssignors),
    ("group.consumer.max.assignment.interval.ms", Stricter::Lower),
    ("group.consumer.max.heartbeat.interval.ms", Stricter::Lower),
    ("group.consumer.max.session.timeout.ms", Stricter::Lower),
    ("group.consumer.max.size", Stricter::Lower),
    ("group.consumer.migration.policy", Stricter::FewerMigrations),
    ("group.consumer.min.assignment.interval.ms", Stricter::Higher),
    ("group.consumer.min.heartbeat.interval.ms", Stricter::Higher),
    ("group.consumer.min.session.timeout.ms", Stricter::Higher),
    ("group.consumer.session.timeout.ms", Stricter::Lower),
    ("group.coordinator.rebalance.protocols", Stricter::FewerProtocols),
    ("group.max.session.timeout.ms", Stricter::Lower),
    ("group.max.size", Stricter::Lower),
    ("group.min.session.timeout.ms", Stricter::Higher),
    ("group.share.delivery.count.limit", Stricter::Lower),
    ("group.share.max.assignment.interval.ms", Stricter::Lower),
    ("group.share.max.delivery.count.limit", Stricter::Lower),
    ("group.share.max.heartbeat.interval.ms", Stricter::Lower),
    ("group.share.max.partition.max.record.locks", Stricter::Lower),
    ("group.share.max.record.lock.duration.ms", Stricter::Lower),
    ("group.share.max.session.timeout.ms", Stricter::Lower),
    ("group.share.max.share.sessions", Stricter::Lower),
    ("group.share.max.size", Stricter::Lower),
    ("group.share.min.assignment.interval.ms", Stricter::Higher),
    ("group.share.min.delivery.count.limit", Stricter::Higher),
    ("group.share.min.heartbeat.interval.ms", Stricter::Higher),
    ("group.share.min.partition.max.record.locks", Stricter::Higher),
    ("group.share.min.record.lock.duration.ms", Stricter::Higher),
    ("group.share.min.session.timeout.ms", Stricter::Higher),
    ("group.share.partition.max.record.locks", Stricter::Lower),
    ("group.share.record.lock.duration.ms", Stricter::Lower),
    ("group.share.session.timeout.ms", Stricter::Lower),
    ("group.streams.max.assignment.interval.ms", Stricter::Lower),
    ("group.streams.max.heartbeat.interval.ms", Stricter::Lower),
    ("group.streams.max.session.timeout.ms", Stricter::Lower),
    ("group.streams.max.size", Stricter::Lower),
    ("group.streams.max.standby.replicas", Stricter::Lower),
    ("group.streams.min.assignment.interval.ms", Stricter::Higher),
    ("group.streams.min.heartbeat.interval.ms", Stricter::Higher),
    ("group.streams.min.session.timeout.ms", Stricter::Higher),
    ("group.streams.session.timeout.ms", Stricter::Lower),
    ("max.connection.creation.rate", Stricter::Lower),
    ("max.connections", Stricter::Lower),
    ("max.connections.per.ip", Stricter::Lower),
    ("num.partitions", Stricter::Never),
    ("offset.metadata.max.bytes", Stricter::Lower),
    ("offsets.retention.minutes", Stricter::Lower),
    ("ottla.topic.name.pattern", Stricter::Pattern),
    ("ottla.topic.partitions.max", Stricter::Lower),
    ("ottla.topic.protected", Stricter::More),
    ("ottla.topic.replication.factor.min", Stricter::Higher),
    ("producer.id.expiration.ms", Stricter::Lower),
    ("sasl.server.max.receive.size", Stricter::Lower),
    ("socket.request.max.bytes", Stricter::Lower),
    ("telemetry.max.bytes", Stricter::Lower),
    ("transaction.max.timeout.ms", Stricter::Lower),
    ("transaction.partition.verification.enable", Stricter::Enabled),
    ("transaction.two.phase.commit.enable", Stricter::Disabled),
    ("transactional.id.expiration.ms", Stricter::Lower),
    ("unstable.api.versions.enable", Stricter::Disabled),
];

impl Stricter {
    /// Returns the rule for a topic setting, if a client can notice its value.
    pub(super) fn for_topic(name: &str) -> Option<Self> {
        TOPIC_SETTINGS.into_iter().find(|(known, _)| *known == name).map(|(_, rule)| rule)
    }

    /// Returns true if the value `here` is stricter than the value `there`.
    pub(super) fn holds(self, there: &str, here: &str) -> bool {
        let numbers = limit(here).zip(limit(there));
        let is_true = |value: &str| value.trim().eq_ignore_ascii_case("true");
        match self {
            Self::Lower => numbers.is_some_and(|(here, there)| here < there),
            Self::LowerExceptZero => {
                numbers.is_some_and(|(here, there)| here > 0 && (there == 0 || here < there))
            }
            Self::Higher => numbers.is_some_and(|(here, there)| here > there),
            Self::Enabled => is_true(here) && !is_true(there),
            Self::Disabled => is_true(there) && !is_true(here),
            Self::Fewer => {
                let there = items(there);
                let here = items(here);
                !here.is_empty() && (there.is_empty() || !there.is_subset(&here))
            }
            // A feature level, and not this list, enables share groups.
            Self::FewerProtocols => items(there).difference(&items(here)).any(|it| it != "share"),
            Self::FewerAssignors => !assignors(there).is_subset(&assignors(here)),
            Self::FewerMigrations => ["upgrade", "downgrade"].into_iter().any(|direction| {
                let allows = |policy| {
                    items(policy).iter().any(|it| it == direction || it == "bidirectional")
                };
                allows(there) && !allows(here)
            }),
            Self::More => !items(here).is_subset(&items(there)),
            Self::Required => {
                items(here).contains("required") && !items(there).contains("required")
            }
            Self::Prefix => !there.trim().starts_with(here.trim()),
            Self::Pattern => !here.trim().is_empty() && here.trim() != there.trim(),
            Self::Other => items(there) != items(here),
            Self::OtherIfSet => !there.is_empty() && !here.is_empty() && there != here,
            Self::Never => false,
        }
    }
}

/// Parses a limit for which a negative number means no limit.
pub(super) fn limit(value: &str) -> Option<i64> {
    value.trim().parse().ok().map(|limit: i64| if limit < 0 { i64::MAX } else { limit })
}

fn items(list: &str) -> BTreeSet<String> {
    list_items(list).map(str::to_ascii_lowercase).collect()
}

/// Returns the names by which members request the assignors. A custom assignor keeps its class name.
fn assignors(list: &str) -> BTreeSet<String> {
    let name = |item: String| {
        let class = item.strip_prefix("org.apache.kafka.coordinator.group.assignor.");
        class.and_then(|class| class.strip_suffix("assignor")).unwrap_or(&item).to_owned()
    };
    items(list).into_iter().map(name).collect()
}

/// A broker's limits on the connections from one address.
pub(super) struct AddressLimits {
    default: i64,
    overrides: BTreeMap<String, i64>,
}

impl AddressLimits {
    /// Parses `max.connections.per.ip` and `max.connections.per.ip.overrides`.
    pub(super) fn parse(default: &str, overrides: &str) -> Option<Self> {
        let overrides = list_items(overrides).filter_map(|item| {
            let (host, count) = item.rsplit_once(':')?;
            Some((host.trim().trim_matches(['[', ']']).to_ascii_lowercase(), limit(count)?))
        });
        Some(Self { default: limit(default)?, overrides: overrides.collect() })
    }

    /// Describes each host that has an override in either cluster, and a lower limit here.
    pub(super) fn lower_than(&self, source: &Self) -> Vec<String> {
        let hosts: BTreeSet<_> = self.overrides.keys().chain(source.overrides.keys()).collect();
        let lower = hosts.into_iter().filter_map(|host| {
            let there = source.for_host(host);
            let here = self.for_host(host);
            (here < there).then(|| {
                format!(
                    "The brokers allow {there} connections from {host} on the source and {here} on \
                     the destination."
                )
            })
        });
        lower.collect()
    }

    fn for_host(&self, host: &str) -> i64 {
        self.overrides.get(host).copied().unwrap_or(self.default)
    }
}

/// Adds the two timestamp limits to the settings of a source before Kafka 3.6, which has one limit
/// for both directions. `prefix` is `log.` for a broker's settings, and empty for a topic's.
pub(super) fn split_timestamp_limit(values: &mut Values, prefix: &str) {
    if let Some(both) = values.get(&format!("{prefix}message.timestamp.difference.max.ms")).cloned()
    {
        for name in [BEFORE_MAX_MS, AFTER_MAX_MS] {
            values.entry(format!("{prefix}{name}")).or_insert_with(|| both.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::{broker, topic};

    use super::*;

    #[test]
    fn every_compared_setting_exists() {
        for (name, _) in BROKER_SETTINGS {
            assert!(broker::find(name).is_some(), "{name}");
        }
        for (name, _) in TOPIC_SETTINGS {
            assert!(topic::find(name).is_some(), "{name}");
        }
    }

    #[test]
    fn strictness_has_one_direction() {
        for (rule, looser, stricter) in [
            (Stricter::Lower, "3600000", "900000"),
            (Stricter::Lower, "-1", "1000"),
            (Stricter::LowerExceptZero, "0", "1000"),
            (Stricter::LowerExceptZero, "2000", "1000"),
            (Stricter::Higher, "1000", "6000"),
            (Stricter::Enabled, "false", "true"),
            (Stricter::Disabled, "TRUE", "false"),
            (Stricter::FewerProtocols, "classic,consumer", "classic"),
            (Stricter::Fewer, "TLSv1.2, TLSv1.3", "TLSv1.3"),
            (Stricter::Fewer, "", "TLS_AES_128_GCM_SHA256"),
            (Stricter::FewerAssignors, "uniform,range", "range"),
            (Stricter::FewerAssignors, "range,com.example.RangeAssignor", "range"),
            (Stricter::FewerMigrations, "BIDIRECTIONAL", "upgrade"),
            (Stricter::FewerMigrations, "downgrade", "disabled"),
            (Stricter::More, "", "orders"),
            (Stricter::Required, "requested", "required"),
            (Stricter::Prefix, "", "dlq."),
            (Stricter::Pattern, "", "[a-z]+"),
        ] {
            assert!(rule.holds(looser, stricter), "{looser} {stricter}");
            assert!(!rule.holds(stricter, looser) && !rule.holds(looser, looser), "{stricter}");
        }
        assert!(!Stricter::Lower.holds("-1", &i64::MAX.to_string()));
        assert!(!Stricter::FewerProtocols.holds("classic,share", "classic"));
        let class = "org.apache.kafka.coordinator.group.assignor.UniformAssignor";
        assert!(!Stricter::FewerAssignors.holds(class, "uniform,range"));
        assert!(Stricter::Other.holds("LogAppendTime", "CreateTime"));
        assert!(!Stricter::Other.holds("compact,delete", "delete, compact"));
    }

    #[test]
    fn host_without_an_override_has_the_default_limit() {
        let limits = |default, overrides| AddressLimits::parse(default, overrides).expect("valid");
        let source = limits("10", "proxy:500,[::1]:5");
        assert_eq!(limits("100", "").lower_than(&source).len(), 1);
        assert_eq!(limits("500", "app:9,::1:5").lower_than(&source).len(), 1);
        assert_eq!(limits("500", "app:10").lower_than(&source), [""; 0]);
    }

    #[test]
    fn single_timestamp_limit_of_an_old_source_applies_in_both_directions() {
        let mut values = Values::from([("message.timestamp.difference.max.ms".into(), "7".into())]);
        split_timestamp_limit(&mut values, "");
        assert_eq!([&values[BEFORE_MAX_MS], &values[AFTER_MAX_MS]], ["7", "7"]);
    }
}
