//! Traffic for the cluster, its nodes, and the fastest-growing topics.

use maud::{Html, html};
use ottla_cluster_view::format::{bytes, count, rate};
use ottla_cluster_view::health::{Facts, NodeFacts};
use ottla_cluster_view::text::visible;
use ottla_cluster_view::topics::{is_internal, online_partitions};
use ottla_cluster_view::traffic::{DAY_MS, Point, rates, rates_by_topic, series};

use crate::parts::chart::{Chart, chart};
use crate::parts::table::table;
use crate::parts::values::{link, or_dash};
use crate::request_context::RequestContext;

const CHART_MINUTES: usize = 120;
const GROWING_TOPICS_MAX: usize = 5;

/// Renders the rates for the last two hours alongside yesterday's, or nothing if no broker reports
/// rates.
pub(super) fn charts(facts: &Facts) -> Html {
    let reports: Vec<_> = facts.nodes.values().filter_map(|node| node.report.as_ref()).collect();
    let metric_chart = |title: &str, metric: fn(&Point) -> f64, text: fn(f64) -> String| {
        let [mut values, yesterday] =
            [0, DAY_MS].map(|ago| series(&reports, metric, facts.now_ms - ago, CHART_MINUTES));
        // The chart labels its last value, which should match the table below.
        values[CHART_MINUTES - 1] = Some(reports.iter().map(|report| metric(&report.now)).sum());
        chart(&Chart { title, since: "2 h ago", values: &values, yesterday: &yesterday, text })
    };
    let records = |records: f64| format!("{}/s", rate(records));
    html! {
        @if !reports.is_empty() {
            h2 { "Last two hours" }
            div.charts {
                (metric_chart("Records in", |point| point.rates.records_in, records))
                (metric_chart("Bytes in", |point| point.rates.bytes_in, byte_rate))
                (metric_chart("Bytes out", |point| point.rates.bytes_out, byte_rate))
            }
        }
    }
}

pub(super) fn nodes(context: &RequestContext, facts: &Facts) -> Html {
    let head = html! {
        th { "Node" } th { "Role" } th.number { "Leaders" } th.number.wide { "Internal leaders" }
        th.number.wide { "Out of sync" } th.number { "Disk free" }
        th.number.wide { "In" } th.number.wide { "Out" } th.number.wide { "Produce p99 (ms)" }
    };
    let rows = html! { @for (id, known) in &facts.nodes { (node(context, facts, *id, known)) } };
    html! { h2 { "Nodes" } (table("Nodes", head, rows)) }
}

fn node(context: &RequestContext, facts: &Facts, id: i32, node: &NodeFacts) -> Html {
    let now = node.report.as_ref().map(|report| report.now);
    let leaders = facts.leader_counts(id);
    let slow_write_ms = now.map(|now| now.slow_write_ms).filter(|ms| *ms > 0.0);
    html! {
        tr {
            td.name {
                @match &node.address {
                    Some(address) => {
                        (link(&context.urls().broker(id), &format!("Broker {id}"))) " " span.soft.wide { (visible(address)) }
                    }
                    None => { (id) }
                }
                @if let Some(rack) = &node.rack { " " span.soft { (visible(rack)) } }
            }
            td.bad[node.is_down()] { (facts.role(id)) }
            td.number { (count(leaders.external)) }
            td.number.wide { (count(leaders.internal)) }
            td.number.wide { (count(facts.out_of_sync(id))) }
            td.number { (or_dash(node.disk_space().map(|(free, _)| bytes(free)))) }
            td.number.wide { (or_dash(now.map(|now| byte_rate(now.rates.bytes_in)))) }
            td.number.wide { (or_dash(now.map(|now| byte_rate(now.rates.bytes_out)))) }
            td.number.wide { (or_dash(slow_write_ms.map(rate))) }
        }
    }
}

/// Renders the topics with the highest write rate in bytes per second, or nothing if there are no
/// writes.
pub(super) async fn growth(context: &RequestContext, facts: &Facts) -> Html {
    let is_responsive = |leader: Option<i32>| {
        leader.and_then(|id| facts.nodes.get(&id)).is_some_and(|node| !node.is_down())
    };
    let mut partitions: Vec<_> = facts
        .image
        .topics
        .values()
        .filter(|topic| !is_internal(topic))
        .flat_map(online_partitions)
        .collect();
    partitions.retain(|key| {
        is_responsive(
            facts.image.partition(&key.topic, key.partition).and_then(|known| known.leader),
        )
    });
    let mut topics: Vec<_> =
        rates_by_topic(&rates(context.admin(), &partitions).await).into_iter().collect();
    topics.retain(|(_, rates)| rates.bytes_in > 0.0);
    topics.sort_by(|left, right| {
        right.1.bytes_in.total_cmp(&left.1.bytes_in).then_with(|| left.0.cmp(&right.0))
    });
    let head = html! { th { "Topic" } th.number { "Records/s" } th.number.wide { "In" } th.number { "Per day" } };
    let rows = html! {
        @for (name, rates) in topics.iter().take(GROWING_TOPICS_MAX) {
            tr {
                td.name { (link(&context.urls().topic(name), name)) }
                td.number { (rate(rates.records_in)) }
                td.number.wide { (byte_rate(rates.bytes_in)) }
                td.number { (bytes((rates.bytes_in * (DAY_MS / 1000) as f64) as i64)) }
            }
        }
    };
    html! { @if !topics.is_empty() { h2 { "Fastest-growing topics" } (table("Fastest growth", head, rows)) } }
}

fn byte_rate(per_second: f64) -> String {
    format!("{}/s", bytes(per_second as i64))
}
