//! Health check findings, with links to their subjects.

use maud::{Markup, html};
use ottla_cluster_view::figures::count;
use ottla_cluster_view::health::{Finding, Health, Subject, Urgency};
use ottla_cluster_view::text::visible;

use crate::parts::address::Address;
use crate::parts::values::{link, time};
use crate::visit::Visit;

/// Number of findings per rule that are shown in full. The rest are listed by name only.
const WHOLE_MAX: usize = 3;
const NAMES_MAX: usize = 20;

pub(super) fn findings(visit: &Visit, health: &Health) -> Markup {
    let (urgent, other): (Vec<_>, Vec<_>) =
        health.by_rule().partition(|same| same[0].urgency < Urgency::Look);
    let looked = html! { span.soft { " · checked " (time(health.facts.now_ms)) } };
    html! {
        @if health.needs_attention() { h2 { "Needs attention" (looked) } }
        @else { p.verdict { b.good[health.facts.gaps.is_empty()] { (health.verdict()) } (looked) } }
        @if !urgent.is_empty() || !health.facts.gaps.is_empty() {
            ul.findings {
                @for same in urgent { (of_rule(visit, same, WHOLE_MAX)) }
                @for gap in &health.facts.gaps {
                    li {
                        span.urgency.warn[gap.is_fault] { "Not checked" }
                        p { "Could not check " (visible(&gap.part)) ": " (visible(&gap.reason)) "." }
                    }
                }
            }
        }
        @if !other.is_empty() {
            h2 { "Worth a look" }
            ul.findings { @for same in other { (of_rule(visit, same, 1)) } }
        }
    }
}

fn of_rule(visit: &Visit, findings: &[Finding], whole_max: usize) -> Markup {
    let (whole, others) = findings.split_at(findings.len().min(whole_max));
    // Failed connectors are always listed, regardless of the limit.
    let named = others.iter().enumerate().take_while(|(index, one)| {
        *index < NAMES_MAX || matches!(one.subject, Subject::Connector(_))
    });
    let names: Vec<Markup> = named.map(|(_, finding)| name(visit, &finding.subject)).collect();
    html! {
        @for finding in whole { (line(visit, finding)) }
        @if let Some(first) = others.first() {
            li {
                (label(first))
                p.names {
                    b { (count(others.len())) " more like it:" }
                    @for name in &names { " " span { (name) } }
                    @if names.len() < others.len() { " " span { "…" } }
                }
            }
        }
    }
}

fn line(visit: &Visit, finding: &Finding) -> Markup {
    let Finding { subject, summary, cause, stake, next_step, record, .. } = finding;
    html! {
        li {
            (label(finding))
            div {
                p { b { (capital(subject.kind())) " " (name(visit, subject)) " " (visible(summary)) } }
                p {
                    "Cause: " (visible(cause.trim_end_matches('.')))
                    @if let Some((key, offset)) = record {
                        ", at " a href=(visit.to().record(&key.topic, key.partition, *offset)) {
                            (visible(&key.topic)) " " (key.partition) ", offset " (offset)
                        }
                    }
                    ". Impact: " (visible(stake)) "."
                }
                p.soft { "Next: " (visible(next_step)) "." }
            }
            @if let Subject::Connector(name) = subject {
                (visit.form(&visit.to().connector(name), "restart", html! {
                    button aria-label={ "Restart " (visible(name)) } { "Restart" }
                }))
            }
        }
    }
}

fn label(finding: &Finding) -> Markup {
    let is_warning = matches!(finding.urgency, Urgency::Behind | Urgency::Soon);
    html! { span.urgency.bad[finding.urgency == Urgency::Now].warn[is_warning] { (capital(finding.label())) } }
}

fn name(visit: &Visit, subject: &Subject) -> Markup {
    link(&address(visit, subject), &subject.name())
}

fn address(visit: &Visit, subject: &Subject) -> Address {
    let to = visit.to();
    match subject {
        Subject::Quorum => to.page(&["brokers"]),
        Subject::Broker(id) => to.broker(*id),
        Subject::Topic(name) => to.page(&["topics", name, "partitions"]),
        Subject::Group(id) => to.group(id),
        Subject::Connector(name) => to.connector(name),
        Subject::Query(id) => to.query(id),
        Subject::Transaction(_) => to.page(&["transactions"]),
        Subject::Client(_) => to.page(&["activity"]),
    }
}

fn capital(word: &'static str) -> String {
    word[..1].to_uppercase() + &word[1..]
}
