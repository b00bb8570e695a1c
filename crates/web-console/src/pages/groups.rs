//! `/groups`: all groups with their lag. `/groups?id=` shows one group.

mod changes;
mod group;
mod rebalances;

use std::cmp::Reverse;

use maud::{Markup, html};
use ottla_cluster_view::figures::{count, counted, rate};
use ottla_cluster_view::groups::{self, Group, Groups, Trend};
use ottla_cluster_view::text::visible;

use crate::parts::layout::later;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// Refresh interval while the page is visible.
const REFRESH_SECONDS: u32 = 10;

pub(super) async fn show(visit: &Visit) -> Answer {
    match visit.given("id") {
        Some(id) => group::page(visit, &find(visit, id).await?, None).await,
        None => visit.page("Groups", list(visit, None).await),
    }
}

pub(super) async fn change(visit: &Visit) -> Answer {
    changes::change(visit, &find(visit, visit.text("id")).await?).await
}

async fn find(visit: &Visit, id: &str) -> Result<Group, Refusal> {
    let unknown =
        || Refusal::not_found(format!("There is no group {} that you may describe.", visible(id)));
    groups::one(visit.admin(), id).await?.ok_or_else(unknown)
}

/// Renders all groups, or only the groups that consume `topic`, with their lag in that topic.
pub(super) async fn list(visit: &Visit, topic: Option<&str>) -> Markup {
    let part = async {
        let found = match topic {
            Some(topic) => groups::of_topic(visit.admin(), topic).await?,
            None => groups::all(visit.admin()).await?,
        };
        Ok::<_, Refusal>(listed(visit, &found, topic))
    };
    let part = later(visit, LIST, "the groups", visit.in_time(part).await);
    html! {
        div.bar { (visit.filter_box("Filter groups", &["sort"])) }
        div #groups data-refresh=(REFRESH_SECONDS) { (part) }
    }
}

fn listed(visit: &Visit, found: &Groups, topic: Option<&str>) -> Markup {
    let mut groups: Vec<&Group> =
        found.groups.iter().filter(|group| visit.passes_filter(&group.id)).collect();
    if visit.text("sort") == "lag" {
        groups.sort_by_cached_key(|group| Reverse(group.lag()));
    }
    let (shown, pager) = visit.paged(&groups);
    let head = html! {
        (visit.sorting_head("Group", "", ""))
        th { "State" } th.number.wide { "Members" }
        (visit.sorting_head("Lag", "lag", "number"))
        th.wide { "Trend" } th.number.wide { "Reads/s" } th.wide { "Type" }
    };
    let rows = html! { @for group in shown { (row(visit, group)) } };
    html! {
        @for (broker, error) in &found.silent {
            (Refusal::from(error.clone()).hint(format!("The groups of broker {broker} are missing here.")))
        }
        @if !shown.is_empty() { (table("Groups", head, rows)) (pager) }
        @else if !found.groups.is_empty() { p.empty { "No group matches the filter." } }
        @else if found.silent.is_empty() {
            p.empty {
                @if topic.is_some() { "No group reads this topic." } @else { "No groups yet." }
                " Start a consumer with a group.id to create one: "
                code { (visit.command("console-consumer", &["--topic", topic.unwrap_or("TOPIC"), "--group", "mine"])) }
            }
        }
    }
}

fn row(visit: &Visit, group: &Group) -> Markup {
    html! {
        tr {
            td.name { (link(&visit.to().group(&group.id), &group.id)) }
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
                span title={ "Excluding " (counted(unknown, "partition")) } { "at least " (count(lag)) }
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
