//! H2: time until every partition is consumed again after members join or leave a group.

use super::produce::{fresh_topic, warm_servers};
use super::server::{Process, ServerPair};
use super::suite::{Metrics, Suite, number};
use anyhow::{Context, Result};
use serde_json::Value;

const PARTITIONS: u64 = 200;
/// The measurements that `bench/members` reports.
const METRICS: [&str; 8] = [
    "start_ms",
    "start_stall_ms",
    "join_ms",
    "join_stall_ms",
    "leave_ms",
    "leave_stall_ms",
    "kill_ms",
    "kill_stall_ms",
];
/// A member learns of its new assignment with its next heartbeat. With the default interval of 5 s,
/// the result depends mostly on when in that interval the change happens.
const FAST_HEARTBEATS: &str = "group.consumer.heartbeat.interval.ms=200\n\
                               group.consumer.min.heartbeat.interval.ms=200\n\
                               group.consumer.assignment.interval.ms=0\n";

/// Runs benchmark H2.
pub fn rebalances(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    let assignor = |name: &str| {
        format!("partition.assignment.strategy=org.apache.kafka.clients.consumer.{name}Assignor")
    };
    // The default session timeout of 45 s would dominate the result for a killed member.
    let session = "session.timeout.ms=6000".to_owned();
    let cases = [
        ("classic, eager", vec![assignor("Range"), session.clone()]),
        ("classic, cooperative", vec![assignor("CooperativeSticky"), session]),
        ("consumer protocol", vec!["group.protocol=consumer".to_owned()]),
    ];
    for (case, settings) in cases {
        suite.pairs(case, |suite, side| measure_rebalances(suite, servers.get(side), &settings))?;
    }
    let servers = ServerPair::start_with(&suite.tools, |_, _| FAST_HEARTBEATS.to_owned())?;
    suite.warmed_pairs("consumer protocol, 200 ms heartbeats", |suite, side| {
        measure_rebalances(suite, servers.get(side), &["group.protocol=consumer".to_owned()])
    })
}

/// Runs Java consumers in one process through all membership changes.
fn measure_rebalances(suite: &Suite, process: &Process, settings: &[String]) -> Result<Metrics> {
    let topic = fresh_topic(suite, process, PARTITIONS, &[])?;
    let mut arguments = vec![process.bootstrap(), &topic];
    arguments.extend(settings.iter().map(String::as_str));
    let text = suite.tools.spawn_members(&arguments)?.output()?;
    let line = text.lines().last().unwrap_or_default();
    let report: Value =
        serde_json::from_str(line).with_context(|| format!("cannot parse the report: {text}"))?;
    let reported = METRICS.iter().filter(|name| !report[**name].is_null());
    reported.map(|name| Ok((*name, number(&report, name)?))).collect()
}
