//! Determines which part of MirrorMaker reads each setting in a file such as `mm2.properties`, and
//! which settings are unused. Performs no I/O.
//!
//! A setting applies to the whole file, to a cluster (`backup.KEY`) or to a flow
//! (`primary->backup.KEY`). Kafka silently ignores a setting at the wrong level. Ottla ignores it
//! too, but logs a warning that names the right level.

use std::collections::BTreeSet;

use ottla_client::config::keys as client_keys;
use ottla_connect_api::Connector;
use ottla_connect_api::config::Properties;
use ottla_java::similar::nearest;

use super::settings::is_for_all_clients;
use super::{MirrorCheckpoint, MirrorHeartbeat, MirrorSource};

/// The setting that lets processes on different machines reach each other (KIP-710).
pub const INTERNAL_REST: &str = "dedicated.mode.enable.internal.rest";

/// The setting prefix of each client type.
pub const CLIENT_PREFIXES: [&str; 3] = ["producer.", "consumer.", "admin."];

/// Settings that every source connector has.
const CONNECTOR_KEYS: [&str; 17] = [
    "tasks.max",
    "tasks.max.enforce",
    "key.converter",
    "value.converter",
    "header.converter",
    "transforms",
    "predicates",
    "config.action.reload",
    "errors.retry.timeout",
    "errors.retry.delay.max.ms",
    "errors.tolerance",
    "errors.log.enable",
    "errors.log.include.messages",
    "exactly.once.support",
    "transaction.boundary",
    "transaction.boundary.interval.ms",
    "offsets.storage.topic",
];

/// Prefixes of connector settings whose remainder is chosen by the user or checked by a plugin.
const CONNECTOR_PREFIXES: [&str; 3] = ["transforms.", "predicates.", "config.providers"];

/// Prefixes of connector settings that can be set only on a flow.
const FLOW_PREFIXES: [&str; 4] =
    ["topic.creation.", "key.converter.", "value.converter.", "header.converter."];

/// Prefixes of worker settings that can be set at the top level of the file.
const WORKER_PREFIXES: [&str; 9] = [
    "offset.storage.",
    "config.storage.",
    "status.storage.",
    "key.converter",
    "value.converter",
    "header.converter",
    "task.",
    "worker.",
    "config.providers",
];

/// Internal REST server settings, besides `listeners.https.*`.
const REST_KEYS: [&str; 6] = [
    "listeners",
    "rest.advertised.host.name",
    "rest.advertised.port",
    "rest.advertised.listener",
    "response.http.headers.config",
    "ssl.client.auth",
];

/// Java system properties that clients read as settings.
const SYSTEM_PROPERTIES: [&str; 2] =
    ["java.security.auth.login.config", "org.apache.kafka.sasl.oauthbearer.allowed.urls"];

/// JMX metrics settings for Kafka's connectors.
const METRICS_KEYS: [&str; 2] = ["metric.reporters", "metric.names.formats"];

/// The names of the settings that connectors and workers read.
pub struct FileKeys {
    connector: BTreeSet<String>,
    worker: BTreeSet<&'static str>,
}

impl FileKeys {
    /// Collects the connectors' setting names. `worker` lists the settings of a distributed worker,
    /// excluding REST settings.
    pub fn new(worker: impl IntoIterator<Item = &'static str>) -> FileKeys {
        let mut connector: BTreeSet<String> = CONNECTOR_KEYS.map(str::to_owned).into();
        for kind in [&MirrorSource as &dyn Connector, &MirrorHeartbeat, &MirrorCheckpoint] {
            connector.extend(kind.config().keys.into_iter().map(|key| key.name.into_owned()));
        }
        FileKeys { connector, worker: worker.into_iter().collect() }
    }

    /// Returns whether a top-level setting is passed to every connector.
    pub(super) fn is_for_connectors(&self, key: &str) -> bool {
        self.connector.contains(key) || has_prefix(key, &CONNECTOR_PREFIXES)
    }

    /// Returns whether a cluster setting is passed to the worker on that cluster.
    pub(super) fn is_for_worker(&self, key: &str) -> bool {
        self.worker.contains(key)
            || is_for_all_workers(key)
            || is_shared_by_clients(key)
            || self.is_for_one_client(key)
    }

    /// Returns whether a setting has a client prefix, like `producer.linger.ms`. The client checks
    /// the remainder.
    fn is_for_one_client(&self, key: &str) -> bool {
        has_prefix(key, &CLIENT_PREFIXES) && !self.connector.contains(key)
    }

    /// Returns a warning for each setting that has no effect. `targets` are the clusters that have
    /// a worker.
    pub(super) fn warnings(
        &self,
        file: &Properties,
        clusters: &BTreeSet<&str>,
        targets: &BTreeSet<&str>,
        has_internal_rest: bool,
    ) -> Vec<String> {
        let warning = |key: &String| {
            let reason = if self.is_read_at_top_level(key) {
                None
            } else if is_for_rest(key) {
                (!has_internal_rest).then(|| format!("it requires {INTERNAL_REST}=true"))
            } else if key.contains("->") {
                self.check_flow_key(key, clusters)
            } else {
                self.check_cluster_key(key, clusters, targets)
            };
            reason.map(|reason| format!("{key} is ignored: {reason}"))
        };
        file.keys().filter_map(warning).collect()
    }

    fn is_read_at_top_level(&self, key: &str) -> bool {
        ["clusters", INTERNAL_REST].contains(&key)
            || self.is_for_connectors(key)
            || is_for_all_workers(key)
            || is_shared_by_clients(key)
    }

    /// Explains why a setting of the form `SOURCE->TARGET.KEY` has no effect.
    fn check_flow_key(&self, key: &str, clusters: &BTreeSet<&str>) -> Option<String> {
        let name = clusters.iter().find_map(|source| {
            let rest = key.strip_prefix(source)?.strip_prefix("->")?;
            let others = clusters.iter().copied().filter(|target| target != source);
            split_alias(rest, others).map(|(_, name)| name)
        });
        let Some(name) = name else {
            return Some("a flow must name two different aliases from `clusters`".to_owned());
        };
        let side_key = name.strip_prefix("source.").or_else(|| name.strip_prefix("target."));
        let is_for_side = side_key.is_some_and(|rest| {
            has_prefix(rest, &CLIENT_PREFIXES)
                || rest.strip_prefix("cluster.").is_some_and(is_for_all_clients)
        });
        let is_read = is_for_side
            || self.is_for_connectors(name)
            || has_prefix(name, &FLOW_PREFIXES)
            || has_prefix(name, &CLIENT_PREFIXES);
        (!is_read).then(|| self.misplaced_key_hint(name))
    }

    /// Explains why a setting of the form `ALIAS.KEY`, or an unknown top-level setting, has no
    /// effect.
    fn check_cluster_key(
        &self,
        key: &str,
        clusters: &BTreeSet<&str>,
        targets: &BTreeSet<&str>,
    ) -> Option<String> {
        let Some((alias, name)) = split_alias(key, clusters.iter().copied()) else {
            return Some(self.misplaced_key_hint(key));
        };
        if is_shared_by_clients(name) || self.is_for_one_client(name) {
            return None;
        }
        if !self.is_for_worker(name) {
            return Some(self.misplaced_key_hint(name));
        }
        (!targets.contains(alias))
            .then(|| format!("it is a worker setting, and no flow has {alias} as its target"))
    }

    /// Explains where a setting belongs when it appears at the wrong level.
    fn misplaced_key_hint(&self, name: &str) -> String {
        if METRICS_KEYS.contains(&name) {
            return "there is no JVM, and so there are no JMX metrics".to_owned();
        }
        let (owner, example) = if name == INTERNAL_REST || is_for_rest(name) {
            ("the whole process", name.to_owned())
        } else if self.is_for_connectors(name) || has_prefix(name, &FLOW_PREFIXES) {
            ("a flow", format!("SOURCE->TARGET.{name}"))
        } else if is_shared_by_clients(name) || self.is_for_one_client(name) {
            ("the clients of a cluster", format!("CLUSTER.{name}"))
        } else if self.is_for_worker(name) {
            ("the worker on a target cluster", format!("TARGET.{name}"))
        } else if client_keys::find(name).is_some() {
            ("one kind of client", format!("CLUSTER.consumer.{name}, or with producer or admin"))
        } else {
            let known = self
                .connector
                .iter()
                .map(String::as_str)
                .chain(self.worker.iter().copied())
                .chain([INTERNAL_REST]);
            return match nearest(name, known) {
                Some(near) => format!("the key is unknown; hint: did you mean {near}?"),
                None => "the key is unknown".to_owned(),
            };
        };
        format!("it is a setting of {owner}; hint: write it as {example}")
    }
}

/// Returns whether a top-level setting is passed to every worker.
pub fn is_for_all_workers(key: &str) -> bool {
    has_prefix(key, &WORKER_PREFIXES)
}

/// Returns whether a setting is passed to all of a cluster's producers, consumers and admin
/// clients.
pub fn is_shared_by_clients(key: &str) -> bool {
    is_for_all_clients(key) || SYSTEM_PROPERTIES.contains(&key)
}

/// Returns whether a setting configures the internal REST server.
pub fn is_for_rest(key: &str) -> bool {
    REST_KEYS.contains(&key) || key.starts_with("listeners.https.")
}

fn has_prefix(key: &str, prefixes: &[&str]) -> bool {
    prefixes.iter().any(|prefix| key.starts_with(prefix))
}

/// Splits `ALIAS.KEY`. An alias may contain dots, so the longest matching alias wins.
fn split_alias<'a, 'k>(
    key: &'k str,
    aliases: impl Iterator<Item = &'a str>,
) -> Option<(&'a str, &'k str)> {
    aliases
        .filter_map(|alias| Some((alias, key.strip_prefix(alias)?.strip_prefix('.')?)))
        .max_by_key(|(alias, _)| alias.len())
}

#[cfg(test)]
mod tests {
    use super::super::settings::properties;
    use super::*;

    fn warning(key: &str) -> Option<String> {
        let keys = FileKeys::new(["offset.flush.interval.ms", "exactly.once.source.support"]);
        let file = properties(&[(key, "1")]);
        keys.warnings(&file, &["a", "b"].into(), &["b"].into(), false).pop()
    }

    #[test]
    fn keys_that_are_read_get_no_warning() {
        for key in [
            "tasks.max",
            "topics.exclude",
            "admin.timeout.ms",
            "transforms.route.type",
            "offset.storage.replication.factor",
            "sasl.mechanism",
            "java.security.auth.login.config",
            "a.bootstrap.servers",
            "a.consumer.isolation.level",
            "b.exactly.once.source.support",
            "b.config.storage.topic",
            "a->b.enabled",
            "b->a.topics",
            "a->b.producer.override.linger.ms",
            "a->b.source.consumer.max.poll.records",
            "a->b.target.cluster.bootstrap.servers",
            "a->b.topic.creation.default.partitions",
        ] {
            assert_eq!(warning(key), None);
        }
    }

    #[test]
    fn ignored_keys_get_a_warning_with_the_reason() {
        for (key, reason) in [
            ("listeners", "requires dedicated.mode.enable.internal.rest=true"),
            ("b.listeners", "write it as listeners"),
            ("exactly.once.source.support", "write it as TARGET.exactly.once.source.support"),
            ("a->b.offset.flush.interval.ms", "write it as TARGET.offset.flush.interval.ms"),
            ("a.offset.flush.interval.ms", "no flow has a as its target"),
            ("consumer.isolation.level", "write it as CLUSTER.consumer.isolation.level"),
            ("a.max.poll.records", "write it as CLUSTER.consumer.max.poll.records"),
            ("b.replication.factor", "write it as SOURCE->TARGET.replication.factor"),
            ("b.admin.timeout.ms", "write it as SOURCE->TARGET.admin.timeout.ms"),
            ("a->b.sasl.mechanism", "write it as CLUSTER.sasl.mechanism"),
            ("a->c.enabled", "two different aliases"),
            ("a->b.source.cluster.linger.ms", "the key is unknown"),
            ("c.bootstrap.servers", "the key is unknown"),
            ("sync.group.offset.enabled", "did you mean sync.group.offsets.enabled?"),
            ("metric.reporters", "no JMX metrics"),
        ] {
            let warning = warning(key).unwrap_or_default();
            assert!(warning.starts_with(key) && warning.contains(reason), "{key}: {warning}");
        }
    }
}
