//! Health check findings, with links to their subjects.

use maud::{Html, html};
use ottla_cluster_view::format::count;
use ottla_cluster_view::health::{Finding, Health, Subject, Urgency};
use ottla_cluster_view::text::visible;

use crate::parts::address::PageUrl;
use crate::parts::values::{link, time, with_code};
use crate::request_context::RequestContext;

/// Number of findings shown in full per rule. The rest are listed by name only.
const DETAILED_MAX: usize = 3;
const NAMES_MAX: usize = 20;

pub(super) fn findings(context: &RequestContext, health: &Health) -> Html {
    let (urgent, other): (Vec<_>, Vec<_>) =
        health.by_rule().partition(|same| same[0].urgency < Urgency::Info);
    let checked_at = html! { span.soft { " · checked " (time(health.facts.now_ms)) } };
    html! {
        @if health.needs_attention() { h2 { "Needs attention" (checked_at) } }
        @else { p.verdict { b.good[health.facts.gaps.is_empty()] { (health.verdict()) } (checked_at) } }
        @if !urgent.is_empty() || !health.facts.gaps.is_empty() {
            ul.findings {
                @for same in urgent { (rule_findings(context, same, DETAILED_MAX)) }
                @for gap in &health.facts.gaps {
                    li {
                        span.urgency.warn[gap.is_fault] { "Not checked" }
                        p { "Could not check " (visible(&gap.part)) ": " (visible(&gap.reason)) "." }
                    }
                }
            }
        }
        @if !other.is_empty() {
            h2 { "Notices" }
            ul.findings { @for same in other { (rule_findings(context, same, 1)) } }
        }
    }
}

fn rule_findings(context: &RequestContext, findings: &[Finding], detailed_max: usize) -> Html {
    let (detailed, others) = findings.split_at(findings.len().min(detailed_max));
    // Failed connectors are always listed, regardless of the limit.
    let named = others.iter().enumerate().take_while(|(index, item)| {
        *index < NAMES_MAX || matches!(item.subject, Subject::Connector(_))
    });
    let names: Vec<Html> = named.map(|(_, finding)| name(context, &finding.subject)).collect();
    html! {
        @for finding in detailed { (line(context, finding)) }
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

fn line(context: &RequestContext, finding: &Finding) -> Html {
    let Finding { subject, summary, cause, impact, next_step, record, .. } = finding;
    html! {
        li {
            (label(finding))
            div {
                p { b { (capitalize(subject.kind())) " " (name(context, subject)) " " (visible(summary)) } }
                p {
                    "Cause: " (visible(cause.trim_end_matches('.')))
                    @if let Some((key, offset)) = record {
                        ", at " a href=(context.urls().record(&key.topic, key.partition, *offset)) {
                            (visible(&key.topic)) " " (key.partition) ", offset " (offset)
                        }
                    }
                    ". Impact: " (with_code(impact)) "."
                }
                p.soft {
                    "Next: " (with_code(next_step)) "."
                    @if finding.rule == "balancer-stalled" { " " a href=(context.urls().balancing()) { "Show all obstacles" } }
                }
            }
            @if let (Subject::Connector(name), Urgency::Now) = (subject, finding.urgency) {
                (context.form(&context.urls().connector(name), "restart", html! {
                    button aria-label={ "Restart " (visible(name)) } { "Restart" }
                }))
            }
        }
    }
}

fn label(finding: &Finding) -> Html {
    let is_warning = matches!(finding.urgency, Urgency::Lagging | Urgency::Soon);
    html! { span.urgency.bad[finding.urgency == Urgency::Now].warn[is_warning] { (capitalize(finding.label())) } }
}

fn name(context: &RequestContext, subject: &Subject) -> Html {
    link(&address(context, subject), &subject.name())
}

fn address(context: &RequestContext, subject: &Subject) -> PageUrl {
    let to = context.urls();
    match subject {
        Subject::ClusterConfig | Subject::Quorum => to.page(&["brokers"]),
        Subject::Broker(id) => to.broker(*id),
        Subject::Topic(name) => to.page(&["topics", name, "partitions"]),
        Subject::Group(id) => to.group(id),
        Subject::Connector(name) => to.connector(name),
        Subject::Query(id) => to.query(id),
        Subject::Transaction(_) => to.page(&["transactions"]),
        Subject::Mirror(name) => to.page(&["mirrors"]).with("filter", name),
        Subject::Client(_) => to.page(&["activity"]),
    }
}

fn capitalize(word: &'static str) -> String {
    word[..1].to_uppercase() + &word[1..]
}
