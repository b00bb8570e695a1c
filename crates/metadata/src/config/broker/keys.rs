//! The type of a broker key's entry, and the look-ups in all tables.

use ottla_settings::{Effect, Key, Kind, Rule};

use super::{
    absent, access, authorizer, client_metrics, consumer_groups, delegation_tokens, groups, log,
    network, quotas, remote_storage, replication, sasl, server, share_coordinators, share_groups,
    storage_credentials, streams_groups, tls, transactions,
};
use crate::config::topic::{Synonym, Unit};

/// Scope in which a broker key may change while the broker runs (KIP-226).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Update {
    ReadOnly,
    PerBroker,
    ClusterWide,
}

/// A broker key.
#[derive(Clone, Copy, Debug)]
pub struct BrokerKey {
    pub key: Key,
    pub update: Update,
}

/// The reason for which thread and queue sizes have no effect.
pub(super) const TASKS: &str = "every connection is a task of one scheduler that uses all cores";
/// The reason for which listeners have no order of opening.
pub(super) const AT_ONCE: &str = "a listener opens once the node has read its metadata log";

pub(super) const fn key(
    name: &'static str,
    kind: Kind,
    default: Option<&'static str>,
    (rule, update): (Rule, Update),
    effect: Effect,
    doc: &'static str,
) -> BrokerKey {
    BrokerKey {
        key: Key { default, ..Key::new(name, kind, doc).rule(rule).effect(effect) },
        update,
    }
}

/// Every broker key.
pub fn all() -> impl Iterator<Item = &'static BrokerKey> {
    let groups = groups::KEYS.iter().chain(consumer_groups::KEYS).chain(transactions::KEYS);
    let groups = groups.chain(share_groups::KEYS).chain(share_coordinators::KEYS);
    let groups = groups.chain(streams_groups::KEYS);
    let cluster = replication::KEYS.iter().chain(server::KEYS).chain(client_metrics::KEYS);
    let access = access::KEYS.iter().chain(authorizer::KEYS);
    let access = access.chain(quotas::KEYS).chain(delegation_tokens::KEYS);
    let security = tls::KEYS.iter().chain(sasl::KEYS).chain(access);
    let logs = log::KEYS.iter().chain(remote_storage::KEYS).chain(storage_credentials::KEYS);
    network::KEYS.iter().chain(logs).chain(groups).chain(cluster).chain(security)
}

/// The protocols that groups may use.
pub(in crate::config) const PROTOCOLS: &str = "group.coordinator.rebalance.protocols";

/// The broker key of that name.
#[must_use]
pub fn find(name: &str) -> Option<&'static BrokerKey> {
    all().find(|entry| entry.key.name == name)
}

/// Keys that Kafka lets change while a cluster runs, and that count from the next start on here.
const DYNAMIC_IN_KAFKA: [&str; 2] = ["listener.security.protocol.map", "listeners"];

/// Keys that Kafka knows as quotas of brokers, and that no file can set.
pub const QUOTAS: [&str; 3] = [
    "follower.replication.throttled.rate",
    "leader.replication.throttled.rate",
    "replica.alter.log.dirs.io.max.bytes.per.second",
];

/// The names of the keys that Kafka lets change while a cluster runs, sorted.
#[must_use]
pub fn dynamic() -> Vec<&'static str> {
    let own = all().filter(|entry| entry.update != Update::ReadOnly);
    let own = own.map(|entry| entry.key.name).filter(|name| !name.starts_with("ottla."));
    let others = [absent::DYNAMIC, &DYNAMIC_IN_KAFKA, &QUOTAS].concat();
    let mut names: Vec<_> = own.chain(others).collect();
    names.sort_unstable();
    names.dedup();
    names
}

const fn same(name: &'static str) -> Synonym {
    Synonym { name, unit: Unit::Same }
}

/// True for keys of Kafka's authorizer, of which its table has no definition: they are described only where they are
/// set, and without their values.
#[must_use]
pub fn is_of_plug_in(name: &str) -> bool {
    ["allow.everyone.if.no.acl.found", "super.users"].contains(&name)
}

/// The keys that stand in for a broker key when it is not set, nearest first.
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
            assert!(!absent::contains(entry.key.name), "{}", entry.key.name);
            // Clients are told the type of a secret.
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
