//! The type that defines a broker setting, and lookups across all the setting tables.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use ottla_settings::{Effect, Key, Kind, Rule};

use super::{
    access, audit, authorizer, balancer, client_metrics, consumer_groups, delegation_tokens,
    groups, kerberos, log, membership, network, quotas, remote_storage, replication, sasl, server,
    share_coordinators, share_groups, storage_credentials, streams_groups, tls, transactions,
    unsupported,
};
use crate::config::topic::{Synonym, Unit};

/// The dynamic update mode of a broker setting (KIP-226).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum UpdateMode {
    ReadOnly,
    PerBroker,
    ClusterWide,
}

/// The definition of a broker setting.
#[derive(Clone, Copy, Debug)]
pub struct BrokerKey {
    pub key: Key,
    pub update: UpdateMode,
}

/// Why thread counts and queue sizes have no effect.
pub(super) const THREAD_SETTINGS_REASON: &str =
    "all connections run as tasks on one scheduler that uses every core";
/// Why listeners cannot be started early.
pub(super) const EARLY_START_REASON: &str =
    "a listener opens once the node has read its metadata log";

pub(super) const fn key(
    name: &'static str,
    kind: Kind,
    default: Option<&'static str>,
    rule: Rule,
    update: UpdateMode,
    effect: Effect,
    doc: &'static str,
) -> BrokerKey {
    BrokerKey {
        key: Key { default, ..Key::new(name, kind, doc).rule(rule).effect(effect) },
        update,
    }
}

/// Returns all broker settings.
pub fn all() -> impl Iterator<Item = &'static BrokerKey> {
    let groups = groups::KEYS
        .iter()
        .chain(consumer_groups::KEYS)
        .chain(transactions::KEYS)
        .chain(share_groups::KEYS)
        .chain(share_coordinators::KEYS)
        .chain(streams_groups::KEYS);
    let cluster = replication::KEYS
        .iter()
        .chain(server::KEYS)
        .chain(client_metrics::KEYS)
        .chain(membership::KEYS)
        .chain(super::mirrors::KEYS)
        .chain(super::topic_rules::KEYS)
        .chain(balancer::KEYS);
    let access = access::KEYS
        .iter()
        .chain(audit::KEYS)
        .chain(authorizer::KEYS)
        .chain(super::oauth_groups::KEYS)
        .chain(quotas::KEYS)
        .chain(delegation_tokens::KEYS);
    let security = tls::KEYS.iter().chain(sasl::KEYS).chain(kerberos::KEYS).chain(access);
    let logs = log::KEYS.iter().chain(remote_storage::KEYS).chain(storage_credentials::KEYS);
    let logs = logs.chain(super::schema_validation::KEYS);
    network::KEYS.iter().chain(logs).chain(groups).chain(cluster).chain(security)
}

/// Looks up a broker setting by name.
#[must_use]
pub fn find(name: &str) -> Option<&'static BrokerKey> {
    static BY_NAME: LazyLock<BTreeMap<&str, &BrokerKey>> =
        LazyLock::new(|| all().map(|entry| (entry.key.name, entry)).collect());
    BY_NAME.get(name).copied()
}

/// Settings that are dynamic in Kafka but require a restart in Ottla.
const DYNAMIC_IN_KAFKA: [&str; 2] = ["listener.security.protocol.map", "listeners"];

/// Kafka's broker quota settings, which cannot be set in a configuration file.
pub const QUOTAS: [&str; 3] = [
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

/// Returns the sorted names of the settings that are dynamic in Kafka.
#[must_use]
pub fn dynamic() -> Vec<&'static str> {
    let own = all()
        .filter(|entry| entry.update != UpdateMode::ReadOnly)
        .map(|entry| entry.key.name)
        .filter(|name| !name.starts_with("ottla.") && !name.starts_with("mirror."))
        .filter(|name| !balancer::is_balancer_setting(name));
    let others = [unsupported::DYNAMIC, &DYNAMIC_IN_KAFKA, &QUOTAS].concat();
    let mut names: Vec<_> = own.chain(others).collect();
    names.sort_unstable();
    names.dedup();
    names
}

const fn same(name: &'static str) -> Synonym {
    Synonym { name, unit: Unit::Same }
}

/// Returns true for authorizer settings, which Kafka's broker configuration does not define.
/// DescribeConfigs lists them only if they are set, and hides their values.
#[must_use]
pub fn is_plugin_setting(name: &str) -> bool {
    ["allow.everyone.if.no.acl.found", "super.users"].contains(&name)
}

/// Returns true for the topic rules and the balancer's settings, which only controllers apply.
#[must_use]
pub fn is_controller_setting(name: &str) -> bool {
    super::is_topic_rule(name) || balancer::is_balancer_setting(name)
}

/// Returns the settings that a broker setting falls back to when it is not set, in order of
/// precedence.
#[must_use]
pub fn synonyms(name: &str) -> &'static [Synonym] {
    match name {
        "log.retention.ms" => {
            const { &[same("log.retention.minutes"), same("log.retention.hours")] }
        }
        "log.retention.minutes" => const { &[same("log.retention.hours")] },
        "log.roll.ms" => const { &[same("log.roll.hours")] },
        "log.roll.jitter.ms" => const { &[same("log.roll.jitter.hours")] },
        "log.flush.interval.ms" => const { &[same("log.flush.scheduler.interval.ms")] },
        "node.id" => const { &[same("broker.id")] },
        "log.dirs" => const { &[same("log.dir")] },
        _ => &[],
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_are_unique_documented_and_have_valid_defaults() {
        let mut names: Vec<_> = all().map(|entry| entry.key.name).collect();
        let count = names.len();
        names.sort_unstable();
        names.dedup();
        assert_eq!(names.len(), count);
        for entry in all() {
            assert!(entry.key.doc.ends_with('.'), "{}", entry.key.name);
            assert!(!unsupported::contains(entry.key.name), "{}", entry.key.name);
            // Secrets must have the password type, because the type is reported to clients.
            assert_eq!(
                entry.key.is_secret(),
                entry.key.kind == Kind::Password,
                "{}",
                entry.key.name
            );
            if let Some(default) = entry.key.default {
                assert_eq!(entry.key.validate(default), Ok(()), "{}", entry.key.name);
            }
        }
    }
}
