//! A topic's Iceberg table: its name and its lag. Performs no I/O.

use maud::{Html, html};
use ottla_cluster_view::format::{count, duration, pluralize};
use ottla_cluster_view::text::visible;
use ottla_cluster_view::topics::features::TableReport;

use super::Topic;
use crate::request_context::RequestContext;

/// Renders the table for the summary line.
pub(super) fn fact(context: &RequestContext, topic: &Topic) -> Html {
    let table = report(topic);
    html! {
        a href=(context.urls().page(&["topics", &topic.name, "flow"])) {
            @if let Some(name) = &table.name { (visible(name)) ", " }
            (lag(topic, &table))
        }
    }
}

/// Renders the table as a reader on the Flow tab.
pub(super) fn reader(topic: &Topic) -> Html {
    let table = report(topic);
    let unreported = unreported_partitions(topic, &table);
    let waited_ms = table.lag_seconds.cast_signed().saturating_mul(1000);
    html! {
        li {
            "Iceberg table" @if let Some(name) = &table.name { " " b { (visible(name)) } }
            small { (lag(topic, &table)) @if waited_ms > 0 { ", waiting for " (duration(waited_ms)) } }
            @if table.name.is_none() && table.partitions > 0 { small { "No writer has reported the table's name yet." } }
            @if unreported > 0 { small { "No leader has reported the lag of " (pluralize(unreported, "partition")) "." } }
            @if table.bad_records > 0 {
                small { span.warn { (pluralize(table.bad_records, "record")) " could not be converted completely." } }
            }
            @if table.gaps > 0 { small { span.bad { "The table has " (pluralize(table.gaps, "gap")) " where the log lost records." } } }
        }
    }
}

fn report(topic: &Topic) -> TableReport {
    topic.summary.figures.report.as_ref().map(|report| report.table.clone()).unwrap_or_default()
}

fn unreported_partitions(topic: &Topic, table: &TableReport) -> u64 {
    (topic.metadata.partitions.len() as u64).saturating_sub(table.partitions)
}

fn lag(topic: &Topic, table: &TableReport) -> String {
    match (unreported_partitions(topic, table), table.lag_offsets) {
        (0, lag) => format!("lag {}", count(lag)),
        (_, 0) => "lag unknown".to_owned(),
        (_, lag) => format!("lag at least {}", count(lag)),
    }
}
