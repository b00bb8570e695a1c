//! `/groups`: all groups with their lag. `/groups?id=` shows one group.

mod changes;
mod dead_letters;
mod group;
mod queue;
mod rebalances;

use std::cmp::Reverse;

use futures_util::FutureExt as _;
use maud::{Html, html};
use ottla_cluster_view::format::{count, pluralize, rate};
use ottla_cluster_view::groups::{self, Group, GroupKind, Groups, Trend};
use ottla_cluster_view::queues::config_resource;
use ottla_cluster_view::text::visible;

use crate::error::PageError;
use crate::parts::layout::{deferred_fragment, tabs};
use crate::parts::settings;
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::request_context::{PageResult, RequestContext};

/// Refresh interval while the page is visible.
const REFRESH_SECONDS: u32 = 10;

/// A tab of the group list.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Category {
    Applications,
    Queues,
    Internal,
}

impl Category {
    /// Each category with its label and the query parameter that selects it.
    const TABS: [(Self, &str, Option<&str>); 3] = [
        (Self::Applications, "Applications", None),
        (Self::Queues, "Queues", Some("queues")),
        (Self::Internal, "Internal", Some("internal")),
    ];

    fn requested(context: &RequestContext) -> (Self, &'static str) {
        let is_requested =
            |name: Option<&str>| name.is_some_and(|name| context.parameter(name).is_some());
        let tab = Self::TABS.into_iter().find(|(_, _, name)| is_requested(*name));
        let (category, label, _) = tab.unwrap_or(Self::TABS[0]);
        (category, label)
    }

    fn contains(self, group: &Group) -> bool {
        match self {
            Self::Applications => !group.is_internal(),
            Self::Queues => !group.is_internal() && group.kind == GroupKind::Share,
            Self::Internal => group.is_internal(),
        }
    }
}

pub(super) async fn show(context: &RequestContext) -> PageResult {
    let Some(id) = context.parameter("id") else {
        let all = context.urls().page(&["groups"]);
        let links = Category::TABS.map(|(_, label, name)| {
            (label, name.map_or_else(|| all.clone(), |name| all.clone().with(name, "")))
        });
        let (_, current) = Category::requested(context);
        let list = list(context, None).await;
        return context.page("Groups", html! { (tabs("Kinds of groups", &links, current)) (list) });
    };
    let group = &find(context, id).await?;
    match (group.kind, context.text(queue::TAB)) {
        (GroupKind::Share, queue::SETTINGS) => queue::show_settings(context, group).await,
        (GroupKind::Share, queue::DEAD_LETTERS) => dead_letters::show(context, group).boxed().await,
        _ => group::page(context, group, None).await,
    }
}

pub(super) async fn submit(context: &RequestContext) -> PageResult {
    let group = &find(context, context.text("id")).await?;
    match (group.kind, context.action()) {
        (GroupKind::Share, settings::SAVE) => {
            settings::save(context, config_resource(&group.id)).await
        }
        (GroupKind::Share, dead_letters::REDRIVE) => dead_letters::redrive(context, group).await,
        _ => changes::submit(context, group).await,
    }
}

async fn find(context: &RequestContext, id: &str) -> Result<Group, PageError> {
    let unknown = || {
        PageError::not_found(format!("There is no group {} that you may describe.", visible(id)))
    };
    groups::find(context.admin(), id).await?.ok_or_else(unknown)
}

/// Renders all groups, or only the groups that consume `topic`, with their lag in that topic.
pub(super) async fn list(context: &RequestContext, topic: Option<&str>) -> Html {
    let part = async {
        let found = match topic {
            Some(topic) => groups::for_topic(context.admin(), topic).await?,
            None => groups::all(context.admin()).await?,
        };
        Ok::<_, PageError>(listed(context, &found, topic))
    };
    let part = deferred_fragment(context, LIST, "the groups", context.with_deadline(part).await);
    html! {
        div.bar { (context.filter_box("Filter groups", &["sort", "queues", "internal"])) }
        div #groups data-refresh=(REFRESH_SECONDS) { (part) }
    }
}

fn listed(context: &RequestContext, found: &Groups, topic: Option<&str>) -> Html {
    let (category, _) = Category::requested(context);
    let mut groups: Vec<&Group> =
        found.groups.iter().filter(|group| topic.is_some() || category.contains(group)).collect();
    let has_groups = !groups.is_empty();
    groups.retain(|group| context.passes_filter(&group.id));
    groups.sort_by_key(|group| group.is_internal());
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
        @else if has_groups { p.empty { "No group matches the filter." } }
        @else if found.failed_brokers.is_empty() { p.empty { (no_groups(context, category, topic)) } }
        @if category == Category::Internal {
            p.soft { "These groups belong to SQL queries, Connect workers, the schema registry and redrives." }
        }
    }
}

fn no_groups(context: &RequestContext, category: Category, topic: Option<&str>) -> Html {
    let arguments = ["--topic", topic.unwrap_or("TOPIC"), "--group", "mine"];
    html! {
        @match category {
            Category::Applications => {
                @if topic.is_some() { "No group reads this topic." } @else { "No groups yet." }
                " Start a consumer with a group.id to create one: "
                code { (context.command("console-consumer", &arguments)) }
            }
            Category::Queues => {
                "No share groups yet. Start a share consumer to create one: "
                code { (context.command("console-share-consumer", &arguments)) }
            }
            Category::Internal => { "No internal groups." }
        }
    }
}

fn row(context: &RequestContext, group: &Group) -> Html {
    html! {
        tr {
            td.name {
                (link(&context.urls().group(&group.id), &group.id))
                @if Category::Queues.contains(group) { " " span.badge { "queue" } }
            }
            td { (visible(&group.state)) }
            td.number.wide { (count(group.members.len())) }
            td.number {
                (lag(group))
                @if group.uncommitted_lag() > 0 {
                    " "
                    span.soft title="Records in partitions without a committed offset" {
                        "(" (count(group.uncommitted_lag())) " without a commit)"
                    }
                }
            }
            td.wide { (trend(group.trend())) }
            td.number.wide { (or_dash(group.read_rate().map(rate))) }
            td.wide { (kind(group)) }
        }
    }
}

/// Renders a group's lag, marked as a lower bound if some partitions are unknown.
fn lag(group: &Group) -> Html {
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

fn trend(trend: Option<Trend>) -> Html {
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
