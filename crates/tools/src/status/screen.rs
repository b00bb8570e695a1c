//! Formats the cluster status as text that fits on one screen. Performs no I/O.

use ottla_cluster_view::format::{bytes, count};
use ottla_cluster_view::health::{Facts, Finding, Health, NodeFacts, Urgency};
use ottla_cluster_view::text::visible;

/// The number of findings shown in full per rule. The rest are listed by name only.
const DETAILED_MAX: usize = 2;
const NAMES_MAX: usize = 6;
/// The maximum number of nodes shown. Nodes that are down take priority.
const NODES_MAX: usize = 12;

/// Returns the status text without a trailing newline.
pub(super) fn screen(brokers: &str, health: &Health) -> String {
    let mut lines =
        vec![format!("{brokers}: {}", health.facts.summary().join(", ")), String::new()];
    if !health.needs_attention() {
        lines.push(format!("{}.", health.verdict()));
    }
    lines.extend(health.by_rule().flat_map(rule_lines));
    for gap in &health.facts.gaps {
        lines.push(labeled("not checked", &format!("{}: {}", gap.part, gap.reason)));
    }
    lines.push(String::new());
    lines.extend(nodes(&health.facts));
    lines.join("\n")
}

fn rule_lines(findings: &[Finding]) -> Vec<String> {
    let can_wait = findings.iter().all(|finding| finding.urgency == Urgency::Info);
    let (detailed, others) =
        findings.split_at(findings.len().min(if can_wait { 1 } else { DETAILED_MAX }));
    let mut lines = Vec::new();
    for finding in detailed {
        lines.push(labeled(
            finding.label(),
            &format!("{} {}: {}", finding.subject, finding.summary, finding.cause),
        ));
        if !can_wait {
            let location = |(key, offset): &(ottla_client::TopicPartition, i64)| {
                format!("at {} {}, offset {offset}; ", key.topic, key.partition)
            };
            let location = finding.record.as_ref().map(location).unwrap_or_default();
            lines.push(labeled("", &format!("{location}{}", finding.impact)));
            lines.push(labeled("", &format!("next: {}", finding.next_step)));
        }
    }
    if !others.is_empty() {
        let names: Vec<String> =
            others.iter().take(NAMES_MAX).map(|finding| finding.subject.name()).collect();
        let rest = if others.len() > NAMES_MAX { ", … (--json lists all)" } else { "" };
        lines.push(labeled(
            "",
            &format!("and {} more like it: {}{rest}", count(others.len()), names.join(", ")),
        ));
    }
    lines
}

fn labeled(label: &str, text: &str) -> String {
    format!("{:<8} {}", label.to_uppercase(), visible(text))
}

fn nodes(facts: &Facts) -> Vec<String> {
    let mut shown: Vec<_> = facts.nodes.iter().collect();
    shown.sort_by_key(|(_, node)| !node.is_down());
    shown.truncate(NODES_MAX);
    shown.sort_by_key(|(id, _)| **id);
    let mut rows = vec![
        ["NODE", "ROLE", "LEADERS", "INTERNAL", "DISK FREE", "IN/S", "OUT/S", "PRODUCE P99"]
            .map(str::to_owned),
    ];
    rows.extend(shown.iter().map(|(id, node)| row(facts, **id, node)));
    let width = |column: usize| {
        rows.iter().map(|row| row[column].chars().count()).max().unwrap_or_default()
    };
    let line = |row: &[String; 8]| {
        let cells = row.iter().enumerate().map(|(column, cell)| match (column, width(column)) {
            (..2, width) => format!("{cell:<width$}"),
            (_, width) => format!("{cell:>width$}"),
        });
        cells.collect::<Vec<_>>().join("   ")
    };
    let mut lines: Vec<String> = rows.iter().map(line).collect();
    if facts.nodes.len() > NODES_MAX {
        lines.push(format!("and {} more nodes (--json lists all)", facts.nodes.len() - NODES_MAX));
    }
    lines
}

fn row(facts: &Facts, id: i32, node: &NodeFacts) -> [String; 8] {
    let now = node.report.as_ref().map(|report| report.now);
    let leaders = facts.leader_counts(id);
    let cells = [
        Some(format!("{id} {}", visible(node.address.as_deref().unwrap_or_default()))),
        Some(facts.role(id)),
        node.address.as_ref().map(|_| count(leaders.external)),
        node.address.as_ref().map(|_| count(leaders.internal)),
        node.disk_space().map(|(free, _)| bytes(free)),
        now.map(|now| bytes(now.rates.bytes_in as i64)),
        now.map(|now| bytes(now.rates.bytes_out as i64)),
        now.filter(|now| now.slow_write_ms > 0.0).map(|now| format!("{:.1} ms", now.slow_write_ms)),
    ];
    cells.map(|cell| cell.unwrap_or_else(|| "-".to_owned()))
}

#[cfg(test)]
mod tests {
    use ottla_cluster_view::health::Subject;

    use super::*;

    #[test]
    fn findings_are_collapsed_and_control_characters_escaped() {
        let finding = |number| Finding {
            urgency: Urgency::Now,
            rule: "connector-failed",
            subject: Subject::Connector(format!("c{number}")),
            summary: "has failed".to_owned(),
            cause: "bad\x1b[2J".to_owned(),
            impact: "records wait".to_owned(),
            next_step: "restart it".to_owned(),
            record: None,
        };
        let lines = rule_lines(&(0..1000).map(finding).collect::<Vec<_>>());
        assert_eq!(lines[0], "FAILED   connector c0 has failed: bad␛[2J");
        assert_eq!(
            lines[6..],
            ["         and 998 more like it: c2, c3, c4, c5, c6, c7, … (--json lists all)"]
        );
    }
}
