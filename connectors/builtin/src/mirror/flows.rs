//! Derives workers and connectors from a file such as `mm2.properties`, which defines cluster
//! aliases and the replication flows between them. Performs no I/O.
//!
//! ```text
//! clusters = primary, backup
//! primary.bootstrap.servers = one:9092
//! backup.bootstrap.servers = two:9092
//! primary->backup.enabled = true
//! ```

use std::collections::BTreeSet;

use ottla_connect_api::config::{Properties, invalid};
use ottla_connect_api::{ConnectError, Connector};

pub use super::file_keys::FileKeys;
use super::file_keys::{
    CLIENT_PREFIXES, INTERNAL_REST, is_for_all_workers, is_for_rest, is_shared_by_clients,
};
use super::settings::is_for_all_clients;
use super::{MirrorCheckpoint, MirrorHeartbeat, MirrorSource};

/// Everything that a single process must run for a configuration file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Plan {
    pub flows: Vec<Flow>,
    /// Properties for the server that handles inter-process requests.
    pub server: Properties,
    /// Warnings about the file, such as settings that have no effect.
    pub warnings: Vec<String>,
}

/// Replication in one direction between two clusters. Each flow has a separate worker group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flow {
    pub source: String,
    pub target: String,
    /// Properties for a distributed worker on the target cluster.
    pub worker: Properties,
    /// The three connectors' configurations, including their names.
    pub connectors: Vec<Properties>,
}

const BYTES: &str = "org.apache.kafka.connect.converters.ByteArrayConverter";

/// Reads a file's flows, keeping those whose target is in `targets`. An empty list means all
/// clusters.
///
/// # Errors
/// A cluster is missing, a flag is invalid, or there is nothing to replicate.
pub fn plan(file: &Properties, targets: &[String], keys: &FileKeys) -> Result<Plan, ConnectError> {
    let names = file.get("clusters").ok_or_else(|| ConnectError::missing("clusters"))?;
    let clusters: BTreeSet<&str> =
        names.split(',').map(str::trim).filter(|name| !name.is_empty()).collect();
    if let Some(unknown) = targets.iter().find(|target| !clusters.contains(target.as_str())) {
        return Err(ConnectError::config(format!("{unknown} is not in clusters = {names}")));
    }
    let pairs = pairs(file, &clusters);
    let flows: Vec<Flow> = pairs
        .iter()
        .filter(|(_, target)| targets.is_empty() || targets.iter().any(|desired| desired == target))
        .map(|(source, target)| flow(file, source, target, keys))
        .collect();
    let has_internal_rest = has_internal_rest(file)?;
    let all_targets = pairs.iter().map(|(_, target)| *target).collect();
    let mut warnings = keys.warnings(file, &clusters, &all_targets, has_internal_rest);
    if flows.is_empty() {
        // A misspelled setting is the likely cause.
        warnings.insert(0, "No source->target replication flows.".to_owned());
        return Err(ConnectError::config(warnings.join("\n  ")));
    }
    if !has_internal_rest && flows.iter().any(is_exactly_once) {
        warnings.push(format!(
            "with exactly-once support, tasks run only on the machine of the group's leader; hint: to run MirrorMaker \
             on several machines, set {INTERNAL_REST}=true and listeners"
        ));
    }
    Ok(Plan { flows, server: server(file, has_internal_rest), warnings })
}

/// Returns the source and target of each flow that needs a worker.
fn pairs<'a>(file: &Properties, clusters: &BTreeSet<&'a str>) -> Vec<(&'a str, &'a str)> {
    let flag = |key: &str| file.get(key).map(|value| value.trim().eq_ignore_ascii_case("true"));
    let with_heartbeats = flag("emit.heartbeats.enabled").unwrap_or(true);
    let mut pairs = Vec::new();
    for source in clusters {
        for target in clusters.iter().filter(|target| *target != source) {
            let flow_flag = |key: &str| flag(&format!("{source}->{target}.{key}"));
            // Source clusters receive heartbeats too. Their replicated copies show that replication
            // is working.
            let is_enabled = flow_flag("enabled").unwrap_or(false)
                || flow_flag("emit.heartbeats.enabled").unwrap_or(with_heartbeats);
            if is_enabled {
                pairs.push((*source, *target));
            }
        }
    }
    pairs
}

fn has_internal_rest(file: &Properties) -> Result<bool, ConnectError> {
    let Some(value) = file.get(INTERNAL_REST) else { return Ok(false) };
    value.trim().to_lowercase().parse().map_err(|_| {
        let reason = "Expected value to be either true or false";
        ConnectError::config(invalid(INTERNAL_REST, value, reason))
    })
}

fn is_exactly_once(flow: &Flow) -> bool {
    let support = flow.worker.get("exactly.once.source.support");
    support.is_some_and(|support| support.trim().eq_ignore_ascii_case("enabled"))
}

/// Returns the properties for the server that handles inter-process requests.
fn server(file: &Properties, has_internal_rest: bool) -> Properties {
    if !has_internal_rest {
        // Processes on the same machine can still reach each other.
        return [("listeners".to_owned(), "http://127.0.0.1:0".to_owned())].into();
    }
    let mut properties = selected(file, |key| {
        is_for_rest(key) || key.starts_with("ssl.") || key.starts_with("config.providers")
    });
    add_missing(&mut properties, [("listeners".to_owned(), "http://:8083".to_owned())]);
    properties
}

fn flow(file: &Properties, source: &str, target: &str, keys: &FileKeys) -> Flow {
    Flow {
        source: source.to_owned(),
        target: target.to_owned(),
        worker: worker(file, source, target, keys),
        connectors: [&MirrorSource as &dyn Connector, &MirrorHeartbeat, &MirrorCheckpoint]
            .map(|kind| connector(file, source, target, kind, keys))
            .into(),
    }
}

fn selected(file: &Properties, is_selected: impl Fn(&str) -> bool) -> Properties {
    let named = file.iter().filter(|(key, _)| is_selected(key));
    named.map(|(key, value)| (key.clone(), value.clone())).collect()
}

fn with_prefix_stripped(file: &Properties, prefix: &str) -> Properties {
    let named = file
        .iter()
        .filter_map(|(key, value)| Some((key.strip_prefix(prefix)?.to_owned(), value.clone())));
    named.collect()
}

fn add_missing(properties: &mut Properties, pairs: impl IntoIterator<Item = (String, String)>) {
    for (key, value) in pairs {
        properties.entry(key).or_insert(value);
    }
}

/// Returns a cluster's properties, with the shared client settings copied under each client prefix.
fn cluster(file: &Properties, alias: &str) -> Properties {
    let mut properties = with_prefix_stripped(file, &format!("{alias}."));
    let own = selected(&properties, is_shared_by_clients);
    let general = selected(file, is_shared_by_clients);
    for (key, value) in own.iter().chain(&general) {
        let copies = CLIENT_PREFIXES.map(|prefix| (format!("{prefix}{key}"), value.clone()));
        add_missing(&mut properties, copies);
    }
    add_missing(&mut properties, general);
    properties
}

fn worker(file: &Properties, source: &str, target: &str, keys: &FileKeys) -> Properties {
    let mut properties = selected(&cluster(file, target), |key| keys.is_for_worker(key));
    properties.extend(selected(file, is_for_all_workers));
    let defaults = [
        ("client.id", format!("{source}->{target}")),
        ("group.id", format!("{source}-mm2")),
        ("offset.storage.topic", format!("mm2-offsets.{source}.internal")),
        ("status.storage.topic", format!("mm2-status.{source}.internal")),
        ("config.storage.topic", format!("mm2-configs.{source}.internal")),
        ("key.converter", BYTES.to_owned()),
        ("value.converter", BYTES.to_owned()),
        ("header.converter", BYTES.to_owned()),
    ];
    add_missing(&mut properties, defaults.map(|(key, value)| (key.to_owned(), value)));
    properties
}

fn connector(
    file: &Properties,
    source: &str,
    target: &str,
    kind: &dyn Connector,
    keys: &FileKeys,
) -> Properties {
    let mut properties = selected(file, |key| {
        keys.is_for_connectors(key) || (is_for_all_clients(key) && key != "bootstrap.servers")
    });
    for (side, alias) in [("source", source), ("target", target)] {
        for (key, value) in cluster(file, alias) {
            let is_client_key = CLIENT_PREFIXES.iter().any(|prefix| key.starts_with(prefix));
            let part = if is_client_key { "" } else { "cluster." };
            properties.insert(format!("{side}.{part}{key}"), value);
        }
    }
    let class = kind.class();
    let name = class.rsplit('.').next().unwrap_or(class);
    let defaults = [
        ("name", name),
        ("connector.class", class),
        ("source.cluster.alias", source),
        ("target.cluster.alias", target),
    ];
    let owned = |(key, value): (&str, &str)| (key.to_owned(), value.to_owned());
    add_missing(&mut properties, defaults.map(owned));
    properties.extend(with_prefix_stripped(file, &format!("{source}->{target}.")));
    add_missing(&mut properties, [owned(("enabled", "false"))]);
    properties
}

#[cfg(test)]
mod tests {
    use super::super::settings::properties;
    use super::*;

    fn file(more: &[(&str, &str)]) -> Properties {
        let base = [
            ("clusters", "a, b"),
            ("a.bootstrap.servers", "one:1"),
            ("b.bootstrap.servers", "two:2"),
            ("a->b.enabled", "true"),
            ("replication.factor", "1"),
            ("config.storage.replication.factor", "1"),
        ];
        properties(&[&base, more].concat())
    }

    fn read(file: &Properties, targets: &[String]) -> Result<Plan, ConnectError> {
        plan(file, targets, &FileKeys::new(["exactly.once.source.support"]))
    }

    fn flows(file: &Properties, targets: &[String]) -> Result<Vec<Flow>, ConnectError> {
        read(file, targets).map(|plan| plan.flows)
    }

    #[test]
    fn listeners_apply_only_with_the_internal_rest_server() {
        let listeners = ("listeners", "http://one:8080");
        let enabled = (INTERNAL_REST, "True");
        let exactly_once = ("b.exactly.once.source.support", "enabled");
        for (pairs, expected, warnings) in [
            (&[listeners, enabled, exactly_once][..], "http://one:8080", 0),
            (&[enabled], "http://:8083", 0),
            (&[listeners], "http://127.0.0.1:0", 1),
            (&[exactly_once], "http://127.0.0.1:0", 1),
        ] {
            let plan = read(&file(pairs), &[]).expect("valid");
            assert_eq!(plan.server["listeners"], expected);
            assert_eq!(plan.warnings.len(), warnings, "{:?}", plan.warnings);
        }
        assert!(read(&file(&[(INTERNAL_REST, "yes")]), &[]).is_err());
    }

    #[test]
    fn top_level_keys_reach_only_the_part_that_reads_them() {
        let login_file = "java.security.auth.login.config";
        let pairs = [("tasks.max", "4"), ("transforms.t.type", "T"), (login_file, "jaas.conf")];
        let flow = flows(&file(&pairs), &[]).expect("valid").remove(0);
        assert_eq!(flow.worker.get("tasks.max"), None);
        assert_eq!(flow.worker[login_file], "jaas.conf");
        let source = &flow.connectors[0];
        assert_eq!(source["tasks.max"], "4");
        assert_eq!(source["transforms.t.type"], "T");
        assert_eq!(source[&format!("source.consumer.{login_file}")], "jaas.conf");
    }

    #[test]
    fn both_directions_have_workers_for_the_heartbeats() {
        let flows = flows(&file(&[]), &[]).expect("valid");
        let pairs: Vec<_> =
            flows.iter().map(|flow| (flow.source.as_str(), flow.target.as_str())).collect();
        assert_eq!(pairs, [("a", "b"), ("b", "a")]);
        let worker = &flows[0].worker;
        for (key, value) in [
            ("bootstrap.servers", "two:2"),
            ("group.id", "a-mm2"),
            ("offset.storage.topic", "mm2-offsets.a.internal"),
            ("config.storage.replication.factor", "1"),
            ("value.converter", BYTES),
        ] {
            assert_eq!(worker.get(key).map(String::as_str), Some(value), "{key}");
        }
        let source = &flows[0].connectors[0];
        for (key, value) in [
            ("name", "MirrorSourceConnector"),
            ("source.cluster.bootstrap.servers", "one:1"),
            ("target.cluster.bootstrap.servers", "two:2"),
            ("source.consumer.bootstrap.servers", "one:1"),
            ("replication.factor", "1"),
            ("enabled", "true"),
        ] {
            assert_eq!(source.get(key).map(String::as_str), Some(value), "{key}");
        }
        assert_eq!(source.get("clusters"), None);
        assert_eq!(flows[1].connectors[0]["enabled"], "false");
    }

    #[test]
    fn directions_can_be_chosen_and_heartbeats_switched_off() {
        let only = flows(&file(&[("emit.heartbeats.enabled", "false")]), &[]).expect("valid");
        assert_eq!(only.len(), 1);
        let to_a = flows(&file(&[]), &["a".to_owned()]).expect("valid");
        assert_eq!((to_a.len(), to_a[0].target.as_str()), (1, "a"));
        assert!(flows(&file(&[]), &["c".to_owned()]).is_err());
        assert!(flows(&properties(&[]), &[]).is_err());
        let idle = file(&[("emit.heartbeats.enabled", "false"), ("a->b.enabled", "false")]);
        let error = flows(&idle, &[]).expect_err("there is nothing to replicate");
        assert_eq!(error.message, "No source->target replication flows.");
    }

    #[test]
    fn flow_settings_take_precedence() {
        let flows = flows(&file(&[("topics", "x"), ("a->b.topics", "y")]), &[]).expect("valid");
        assert_eq!(flows[0].connectors[0]["topics"], "y");
        assert_eq!(flows[1].connectors[0]["topics"], "x");
    }
}
