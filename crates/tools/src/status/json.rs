//! Formats the cluster status as JSON. Performs no I/O.

use ottla_client::Error;
use ottla_cluster_view::format::format_timestamp;
use ottla_cluster_view::health::{Facts, Finding, Gap, Health, NodeFacts};
use serde_json::{Value, json};

/// Builds the JSON output. `status` is `well`, `needs-person` or `no-answer`, corresponding to exit
/// codes 0, 1 and 2.
pub(super) fn json(health_result: &Result<Health, Error>) -> Value {
    let health = match health_result {
        Ok(health) => health,
        Err(error) => return json!({ "status": "no-answer", "error": error.to_string() }),
    };
    let facts = &health.facts;
    let gap =
        |gap: &Gap| json!({ "part": gap.part, "reason": gap.reason, "needs_person": gap.is_fault });
    let status = if health.needs_attention() { "needs-person" } else { "well" };
    json!({
        "status": status,
        "time": format_timestamp(facts.now_ms),
        "cluster_id": facts.image.cluster_id,
        "summary": facts.summary().join(", "),
        "findings": health.findings.iter().map(finding).collect::<Vec<_>>(),
        "unseen": facts.gaps.iter().map(gap).collect::<Vec<_>>(),
        "nodes": facts.nodes.iter().map(|(id, known)| node(facts, *id, known)).collect::<Vec<_>>(),
    })
}

fn finding(finding: &Finding) -> Value {
    let record = finding.record.as_ref().map(|(key, offset)| {
        let topic = &*key.topic;
        let partition = key.partition;
        json!({ "topic": topic, "partition": partition, "offset": offset })
    });
    json!({
        "urgency": finding.urgency.name(),
        "rule": finding.rule,
        "kind": finding.subject.kind(),
        "name": finding.subject.name(),
        "summary": format!("{} {}", finding.subject, finding.summary),
        "cause": finding.cause,
        "at_stake": finding.impact,
        "next_step": finding.next_step,
        "record": record,
    })
}

fn node(facts: &Facts, id: i32, node: &NodeFacts) -> Value {
    let now = node.report.as_ref().map(|report| report.now);
    json!({
        "id": id,
        "address": node.address,
        "role": facts.role(id),
        "leads": facts.leader_counts(id).total(),
        "free_bytes": node.disk_space().map(|(free, _)| free),
        "bytes_in_per_second": now.map(|now| now.rates.bytes_in),
        "bytes_out_per_second": now.map(|now| now.rates.bytes_out),
        "slow_write_ms": now.map(|now| now.slow_write_ms),
    })
}
