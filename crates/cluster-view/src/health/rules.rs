//! The health rules. Findings of equal urgency are shown in the order of the rules. Performs no
//! I/O.

mod balancer;
mod clients;
mod groups;
mod idle_work;
mod jobs;
mod mirrors;
mod nodes;
mod partitions;
pub(super) mod servers;
mod settings;
mod stalls;

use std::fmt::Display;

use super::facts::Facts;
use super::finding::Finding;
use crate::format::join_truncated;

/// The name of the background job rule.
pub(super) const JOB_RULE: &str = "job-failing";

/// The name of the rule for settings that cannot have any effect.
pub(super) const SETTING_RULE: &str = "ineffective-setting";

/// Maximum number of names listed in one message.
const NAMES_MAX: usize = 5;

const RULES: [fn(&Facts) -> Vec<Finding>; 36] = [
    nodes::other_clusters,
    nodes::stale_views,
    nodes::unreachable_brokers,
    nodes::controllers,
    nodes::offline_directories,
    nodes::disks,
    partitions::without_leader,
    partitions::under_min_isr,
    idle_work::not_running,
    servers::failed_connectors,
    servers::failed_queries,
    servers::waiting_queries,
    servers::views_needing_attention,
    servers::connector_warnings,
    clients::stuck_transactions,
    nodes::unavailable_brokers,
    partitions::out_of_sync,
    groups::falling_behind,
    groups::unstable,
    groups::overtaken_by_retention,
    servers::input_gaps,
    groups::expiring,
    balancer::stalled,
    mirrors::problems,
    jobs::failing,
    settings::ineffective,
    nodes::certificates,
    groups::stopped,
    servers::views_with_earlier_rules,
    servers::dropped_rows,
    servers::skipped_records,
    clients::throttled,
    clients::denied,
    partitions::single_replicas,
    nodes::cordoned,
    nodes::unused_settings,
];

/// Returns all findings, most urgent first.
pub(super) fn findings(facts: &Facts) -> Vec<Finding> {
    let mut findings: Vec<Finding> = RULES.iter().flat_map(|rule| rule(facts)).collect();
    findings.sort_by_key(|finding| finding.urgency);
    findings
}

/// Lists the first few names, followed by a count of the rest.
fn format_names(names: impl IntoIterator<Item = impl Display>) -> String {
    join_truncated(names, NAMES_MAX)
}
