//! Group and transaction metrics, collected from the coordinators.

use std::collections::BTreeMap;
use std::fmt;

use ottla_coordinator_runtime::GroupsSnapshot as Look;
use ottla_coordinator_runtime::metrics::MetricsWriter;

/// For each group type, the states that are reported even when their count is zero.
const GROUP_STATES: [(&str, &[&str]); 4] = [
    ("classic", &[]),
    ("consumer", &["empty", "assigning", "reconciling", "stable"]),
    ("share", &["empty", "stable"]),
    ("streams", &["empty", "notready", "assigning", "reconciling", "stable"]),
];

/// Writes the group counts and the operation counts.
pub(crate) fn groups(metrics: &mut MetricsWriter<'_>, snapshots: &[Look]) -> fmt::Result {
    counts(metrics, snapshots)?;
    write_operations(metrics, snapshots)
}

fn counts(metrics: &mut MetricsWriter<'_>, snapshots: &[Look]) -> fmt::Result {
    const PREFIX: &str = "kafka_coordinator_group_groupmetadatamanager_";
    const METRICS: &str = "kafka_server_group_coordinator_metrics_";
    let mut states: BTreeMap<&str, usize> =
        ["Empty", "PreparingRebalance", "CompletingRebalance", "Stable"]
            .into_iter()
            .map(|state| (state, 0))
            .collect();
    let mut types: BTreeMap<&str, BTreeMap<String, usize>> = GROUP_STATES
        .into_iter()
        .map(|(name, states)| (name, states.iter().map(|state| (state.to_string(), 0)).collect()))
        .collect();
    for (state, count) in snapshots.iter().flat_map(|snapshot| &snapshot.groups) {
        let group_type = state.group_type();
        if matches!(group_type, "classic" | "consumer") {
            *states.entry(state.name()).or_default() += count;
        }
        let by_state = types.entry(group_type).or_default();
        *by_state.entry(state.name().to_lowercase()).or_default() += count;
    }
    let all = states.values().sum::<usize>();
    metrics.gauge(&format!("{PREFIX}numgroups"), "Groups", all)?;
    for (state, count) in states {
        let name = format!("{PREFIX}numgroups{}", state.to_lowercase());
        metrics.gauge(&name, &format!("Groups in state {state}"), count)?;
    }
    let help = "Groups by the protocol of their members";
    let protocols = types
        .iter()
        .map(|(group_type, states)| ([("protocol", *group_type)], states.values().sum::<usize>()));
    metrics.gauges(&format!("{METRICS}group_count"), help, protocols)?;
    for (group_type, help) in [
        ("consumer", "Consumer protocol groups by state"),
        ("share", "Share groups by state"),
        ("streams", "Streams groups by state"),
    ] {
        let states = types[group_type].iter().map(|(state, count)| ([("state", &**state)], *count));
        metrics.gauges(&format!("{METRICS}{group_type}_group_count"), help, states)?;
    }
    let offsets: usize = snapshots.iter().map(|snapshot| snapshot.offsets.len()).sum();
    metrics.gauge(&format!("{PREFIX}numoffsets"), "Committed offsets", offsets)
}

/// Writes the operation counters. Kafka also exposes rates, which can be derived from these.
fn write_operations(metrics: &mut MetricsWriter<'_>, snapshots: &[Look]) -> fmt::Result {
    let sum = |count: fn(&Look) -> u64| snapshots.iter().map(count).sum::<u64>();
    for (name, help, count) in [
        ("offset_commit", "Offsets committed", sum(|snapshot| snapshot.counters.offset_commits)),
        (
            "offset_expiration",
            "Offsets expired",
            sum(|snapshot| snapshot.counters.offset_expirations),
        ),
        (
            "offset_deletion",
            "Offsets deleted by an administrator",
            sum(|snapshot| snapshot.counters.offset_deletions),
        ),
        (
            "group_completed_rebalance",
            "Completed rebalances of classic groups",
            sum(|snapshot| snapshot.counters.classic_rebalances),
        ),
        (
            "consumer_group_rebalance",
            "Rebalances of consumer protocol groups",
            sum(|snapshot| snapshot.counters.consumer_rebalances),
        ),
        (
            "share_group_rebalance",
            "Rebalances of share groups",
            sum(|snapshot| snapshot.counters.share_rebalances),
        ),
        (
            "streams_group_rebalance",
            "Rebalances of streams groups",
            sum(|snapshot| snapshot.counters.streams_rebalances),
        ),
    ] {
        let name = format!("kafka_server_group_coordinator_metrics_{name}");
        metrics.counter(&name, help, count)?;
    }
    Ok(())
}

/// Writes the number of transactional IDs in each state.
pub(crate) fn transactions(
    metrics: &mut MetricsWriter<'_>,
    snapshots: &[BTreeMap<ottla_transaction_coordinator::TxnState, usize>],
) -> fmt::Result {
    let mut states: BTreeMap<ottla_transaction_coordinator::TxnState, usize> =
        ottla_transaction_coordinator::TxnState::ALL
            .into_iter()
            .filter(|state| state.is_recorded())
            .map(|state| (state, 0))
            .collect();
    for (state, count) in snapshots.iter().flatten() {
        *states.entry(*state).or_default() += count;
    }
    let help = "Transactional ids by the state of their transaction";
    let states = states.into_iter().map(|(state, count)| ([("state", state.name())], count));
    metrics.gauges("ottla_transactional_ids", help, states)
}
