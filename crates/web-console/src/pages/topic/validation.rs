//! A topic's schema validation: its rules and its rejections. Performs no I/O.

use maud::{Html, html};
use ottla_cluster_view::format::count;
use ottla_cluster_view::moves::format_names;
use ottla_cluster_view::text::visible;
use ottla_cluster_view::topics::features::{
    Rejection, SubjectNameStrategy, ValidationMode, ValidationReport,
};

use super::Topic;
use crate::error::sentence;
use crate::parts::values::time;
use crate::request_context::RequestContext;

/// Renders the number of rejected batches for the summary line, if there are any.
pub(super) fn fact(context: &RequestContext, topic: &Topic) -> Html {
    let figures = &topic.summary.figures;
    let rejected = figures.report.as_ref().map_or(0, |report| report.validation.invalid);
    html! {
        @if rejected > 0 {
            a.warn href=(context.urls().page(&["topics", &topic.name, "schema"])) {
                @if !figures.missing_brokers.is_empty() { "at least " }
                (batches(rejected)) " rejected"
            }
        }
    }
}

/// Renders the section of the Schema tab, which is empty if the topic is not validated.
pub(super) fn section(context: &RequestContext, topic: &Topic) -> Html {
    let figures = &topic.summary.figures;
    let missing = &figures.missing_brokers;
    html! {
        div #validation data-late[topic.summary.is_late] {
            @if let Some(rules) = topic.summary.features.validation {
                h2 { "Schema validation" }
                dl {
                    dt { "Keys" } dd { (rule(&topic.name, "key", rules.key, rules.mode == ValidationMode::Content)) }
                    dt { "Values" } dd { (rule(&topic.name, "value", rules.value, rules.mode != ValidationMode::Id)) }
                    @if let Some(report) = &figures.report { (counts(context, topic, &report.validation)) }
                }
                @if figures.report.is_some() { p.soft { "Each broker counts batches in memory until it stops." } }
                @if !missing.is_empty() {
                    p.warn {
                        "The counts of broker" @if missing.len() > 1 { "s" } " " (format_names(missing))
                        " are missing. Only running Ottla brokers report them."
                    }
                }
            }
        }
    }
}

/// Describes the rule for a record's `part`, which is `key` or `value`.
fn rule(
    topic: &str,
    part: &str,
    strategy: Option<SubjectNameStrategy>,
    checks_content: bool,
) -> Html {
    let Some(strategy) = strategy else { return html! { "Not validated" } };
    html! {
        "The schema ID must be registered under "
        @match strategy {
            SubjectNameStrategy::TopicName => { code { (topic) "-" (part) } }
            SubjectNameStrategy::RecordName => { "the name of the record type" }
            SubjectNameStrategy::TopicRecordName => { code { (topic) "-" } " followed by the name of the record type" }
        }
        @if checks_content { ", and the data must be valid for the schema" } "."
    }
}

fn counts(context: &RequestContext, topic: &Topic, report: &ValidationReport) -> Html {
    html! {
        dt { "Accepted" } dd { (batches(report.valid)) }
        dt { "Rejected" } dd.warn[report.invalid > 0] { (batches(report.invalid)) }
        @if report.unavailable > 0 {
            dt { "Not checked" }
            dd { (batches(report.unavailable)) " " span.soft { "had to be retried because a schema could not be looked up" } }
        }
        @if let Some(Rejection { at_ms, partition, reason }) = &report.last_rejection {
            dt { "Last rejection" }
            dd {
                (time(*at_ms)) " in partition " (partition) br;
                @if !context.config().masks.for_topic(&topic.name).is_empty() {
                    span.soft { "The reason is hidden because it may quote masked fields." }
                } @else if let Some(reason) = reason { (visible(&sentence(reason))) }
                @else { span.soft { "The reason is shown to users with Read on the topic." } }
            }
        }
    }
}

fn batches(number: u64) -> String {
    format!("{} {}", count(number), if number == 1 { "batch" } else { "batches" })
}
