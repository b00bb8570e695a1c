//! `/groups`: all groups with their lag. `/groups?id=` shows one group.

mod changes;
mod group;
mod rebalances;

use std::cmp::Reverse;

use maud::{Markup, html};
use ottla_cluster_view::format::{count, pluralize, rate};
use ottla_cluster_view::groups::{self, Group, Groups, Trend};
use ottla_cluster_view::text::visible;

use crate::error::PageError;
use crate::parts::layout::deferred_fragment;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::request_context::{PageResult, RequestContext};

/// Refresh interval while the page is visible.
const REFRESH_SECONDS: u32 = 10;

pub(super) async fn show(context: &RequestContext) -> PageResult {
    match context.parameter("id") {
        Some(id) => group::page(context, &find(context, id).await?, None).await,
        None => context.page("Groups", list(context, None).await),
    }
}

pub(super) async fn submit(context: &RequestContext) -> PageResult {
    changes::submit(context, &find(context, context.text("id")).await?).await
}

async fn find(context: &RequestContext, id: &str) -> Result<Group, PageError> {
    let unknown = || {
        PageError::not_found(format!("There is no group {} that you may describe.", visible(id)))
    };
    groups::find(context.admin(), id).await?.ok_or_else(unknown)
}

/// Renders all groups, or only the groups that consume `topic`, with their lag in that topic.
pub(super) async fn list(context: &RequestContext, topic: Option<&str>) -> Markup {
    let part = async {
        let found = match topic {
            Some(topic) => groups::for_topic(context.admin(), topic).await?,
            None => groups::all(context.admin()).await?,
        };
        Ok::<_, PageError>(listed(context, &found, topic))
    };
    let part = deferred_fragment(context, LIST, "the groups", context.with_deadline(part).await);
    html! {
        div.bar { (context.filter_box("Filter groups", &["sort"])) }
        div #groups data-refresh=(REFRESH_SECONDS) { (part) }
    }
}

fn listed(context: &RequestContext, found: &Groups, topic: Option<&str>) -> Markup {
    let mut groups: Vec<&Group> =
        found.groups.iter().filter(|group| context.passes_filter(&group.id)).collect();
    if context.text("sort") == "lag" {
        groups.sort_by_cached_key(|group| Reverse(group.lag()));
    }
    let (shown, pager) = context.paged(&groups);
    let head = html! {
        (context.sortable_header("Group", "", ""))
        th { "State" } th.number.wide { "Members" }
        (context.sortable_header("Lag", "lag", "number"))
        th.wide { "Trend" } th.number.wide { "Reads/s" } th.wide { "Type" }
    };
    let rows = html! { @for group in shown { (row(context, group)) } };
    html! {
        @for (broker, error) in &found.failed_brokers {
            (PageError::from(error.clone()).hint(format!("The groups of broker {broker} are missing here.")))
        }
        @if !shown.is_empty() { (table("Groups", head, rows)) (pager) }
        @else if !found.groups.is_empty() { p.empty { "No group matches the filter." } }
        @else if found.failed_brokers.is_empty() {
            p.empty {
                @if topic.is_some() { "No group reads this topic." } @else { "No groups yet." }
                " Start a consumer with a group.id to create one: "
                code { (context.command("console-consumer", &["--topic", topic.unwrap_or("TOPIC"), "--group", "mine"])) }
            }
        }
    }
}

fn row(context: &RequestContext, group: &Group) -> Markup {
    html! {
        tr {
            td.name { (link(&context.urls().group(&group.id), &group.id)) }
            td { (visible(&group.state)) }
            td.number.wide { (count(group.members.len())) }
            td.number { (lag(group)) }
            td.wide { (trend(group.trend())) }
            td.number.wide { (or_dash(group.read_rate().map(rate))) }
            td.wide { (kind(group)) }
        }
    }
}

/// Renders a group's lag, marked as a lower bound if some partitions are unknown.
fn lag(group: &Group) -> Markup {
    let unknown = group.unknown_lags();
    html! {
        @match group.lag() {
            Some(lag) if unknown > 0 => {
                span title={ "Excluding " (pluralize(unknown, "partition")) } { "at least " (count(lag)) }
            }
            lag => { (or_dash(lag.map(count))) }
        }
    }
}

fn trend(trend: Option<Trend>) -> Markup {
    html! {
        @match trend {
            Some(Trend::FallingBehind(growth)) => { span.warn { "falling behind by " (rate(growth)) "/s" } }
            Some(Trend::CatchingUp(gain)) => { "catching up by " (rate(gain)) "/s" }
            Some(Trend::KeepingUp) => { "keeping up" }
            Some(Trend::Stalled) => { "stalled" }
            None => { (or_dash(None)) }
        }
    }
}

/// Returns a group's type, plus its protocol if that is unusual.
fn kind(group: &Group) -> String {
    match group.protocol.as_str() {
        "" | "consumer" | "share" | "streams" => group.kind.name().to_owned(),
        protocol => format!("{}, {}", group.kind.name(), visible(protocol)),
    }
}
