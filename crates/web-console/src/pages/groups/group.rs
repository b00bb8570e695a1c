//! The group detail page: lag per partition, members, and offset expiration.

use maud::{Html, html};
use ottla_cluster_view::format::{count, duration, pluralize, rate};
use ottla_cluster_view::groups::reset::ResetPlan;
use ottla_cluster_view::groups::{Group, GroupKind, Position, time_lags};
use ottla_cluster_view::text::visible;

use super::{REFRESH_SECONDS, changes, kind, lag, queue, rebalances, trend};
use crate::error::PageError;
use crate::parts::table::table;
use crate::parts::values::{link, or_dash, time};
use crate::request_context::{PageResult, RequestContext};

/// Maximum number of members listed, highest lag first.
const MEMBERS_MAX: usize = 100;

/// Renders the page, including the `preview` of a reset if one was requested.
pub(super) async fn page(
    context: &RequestContext,
    group: &Group,
    preview: Option<&ResetPlan>,
) -> PageResult {
    let partitions = partitions(context, group).await;
    let is_queue = group.kind == GroupKind::Share;
    let summary = if is_queue {
        queue::summary(context, group).await
    } else {
        html! {}
    };
    let forms = changes::forms(context, group, preview).await;
    // After a form submission, reloading the URL would not reproduce this page.
    let refresh = (!context.request.is_post).then_some(REFRESH_SECONDS);
    context.page(
        &group.id,
        html! {
            div #group data-refresh=[refresh] {
                (facts(context, group))
                @if is_queue { (queue::tab_bar(context, group)) }
                @if let Some(refusal) = &group.error { (PageError::from(refusal.clone())) }
                (summary)
                (partitions)
                (members(group))
                (rebalances::rebalances(group))
            }
            // Refreshing enables the forms once the group is empty.
            div #changes data-refresh=[refresh.filter(|_| group.is_active())] { (forms) }
        },
    )
}

pub(super) fn facts(context: &RequestContext, group: &Group) -> Html {
    let has_offsets = group.positions.iter().any(|position| position.committed_at_ms.is_some());
    html! {
        p.facts {
            @if group.lag().is_some() { span { "lag " b { (lag(group)) } } }
            @if group.trend().is_some() { span { (trend(group.trend())) } }
            span { (pluralize(group.members.len(), "member")) ", " b { (visible(&group.state)) } }
            span {
                @if group.kind == GroupKind::Share { "share group (queue)" } @else { (kind(group)) }
                @if !group.assignor.is_empty() { ", " (visible(&group.assignor)) }
            }
            span { "coordinator " a href=(context.urls().broker(group.coordinator)) { "broker " (group.coordinator) } }
            @match group.expires_at_ms().map(|at_ms| at_ms.saturating_sub(context.now_ms())) {
                Some(left_ms) if left_ms > 0 => { span { "offsets expire in " b { (duration(left_ms)) } } }
                Some(_) => { span.warn { "offsets are about to expire" } }
                None => { @if has_offsets { span { "offsets are kept while the group is active" } } }
            }
        }
    }
}

async fn partitions(context: &RequestContext, group: &Group) -> Html {
    let (shown, pager) = context.paged(&group.positions);
    let ages = context.with_deadline(time_lags(context.admin(), shown)).await;
    let is_queue = group.kind == GroupKind::Share;
    let head = html! {
        th { "Topic" } th.number { "Partition" }
        th.number.wide { @if is_queue { "Start offset" } @else { "Offset" } } th.number.wide { "End" }
        th.number { "Lag" } th.number { "Time lag" }
        @if is_queue { th.number.wide { "Members" } }
        @else { th.number.wide { "Reads/s" } th.wide { "Committed" } th.wide { "Member" } }
    };
    let age = |position: &Position| ages.as_ref()?.get(&position.partition).copied();
    let rows =
        html! { @for position in shown { (partition(context, group, position, age(position))) } };
    html! {
        h2 { "Partitions" }
        div #partitions data-late[ages.is_none()] {
            @if shown.is_empty() { p.soft { "The group has no offsets and no assigned partitions." } }
            @else { (table("Partitions", head, rows)) (pager) }
            @if group.uncommitted_lag() > 0 {
                p.soft {
                    "The lag includes " (pluralize(group.uncommitted_lag(), "record"))
                    " in partitions without a committed offset. A consumer with auto.offset.reset=latest skips them."
                }
            }
            @if is_queue && !shown.is_empty() {
                p.soft {
                    @if shown.iter().any(is_uncertain) {
                        "These brokers report the stored start offset, which can be before the earliest unfinished record. "
                    } @else { "The start offset is that of the earliest unfinished record. " }
                    "Lag counts only unfinished \
                     records, so it is less than the distance to the end if workers have finished later records."
                }
            }
        }
    }
}

/// Returns whether the brokers leave open which record is the first unread one.
fn is_uncertain(position: &Position) -> bool {
    position.first_unread().is_some_and(|offsets| offsets.start() < offsets.end())
}

fn partition(
    context: &RequestContext,
    group: &Group,
    position: &Position,
    age_ms: Option<i64>,
) -> Html {
    let key = &position.partition;
    // The search is not precise enough to show smaller values.
    let age = age_ms.and_then(|ms| match (ms, is_uncertain(position)) {
        (..2000, true) => None,
        (..2000, false) => Some("under 2 s".to_owned()),
        (_, true) => Some(format!("at least {}", duration(ms / 1000 * 1000))),
        (_, false) => Some(duration(ms / 1000 * 1000)),
    });
    let next = position.committed.filter(|_| position.lag() > Some(0) && position.missed() == 0);
    html! {
        tr {
            td.name { (link(&context.urls().topic(&key.topic), &key.topic)) }
            td.number { (key.partition) }
            td.number.wide {
                @match next {
                    Some(offset) => { (link(&context.urls().record(&key.topic, key.partition, offset), &count(offset))) }
                    None => { (or_dash(position.committed.map(count))) }
                }
            }
            td.number.wide { (or_dash(position.log.as_ref().map(|log| count(log.end)))) }
            td.number {
                (or_dash(position.lag().map(count)))
                @if position.missed() > 0 { br; span.bad { (count(position.missed())) " deleted unread" } }
            }
            td.number { (or_dash(age)) }
            @if group.kind == GroupKind::Share {
                td.number.wide { (count(group.members.iter().filter(|member| member.partitions.contains(key)).count())) }
            } @else {
                td.number.wide { (or_dash(position.read_rate.map(rate))) }
                td.wide { @if let Some(at_ms) = position.committed_at_ms { (time(at_ms)) } @else { (or_dash(None)) } }
                td.name.wide { (or_dash(group.member_of(position).map(|member| visible(member.name()).into_owned()))) }
            }
        }
    }
}

fn members(group: &Group) -> Html {
    let mut members: Vec<_> = group.members.iter().map(|member| (member, None::<i64>)).collect();
    // The members of a share group share their partitions, so there is no lag per member.
    let has_lag = group.kind != GroupKind::Share;
    for position in group.positions.iter().filter(|_| has_lag) {
        if let Some((index, lag)) = position.member.zip(position.lag()) {
            *members[index].1.get_or_insert(0) += lag;
        }
    }
    members.sort_by_key(|(_, lag)| std::cmp::Reverse(*lag));
    let head = html! {
        th { "Client" } th { "Host" } th.number { "Partitions" } @if has_lag { th.number { "Lag" } } th.wide { "Member id" }
    };
    let rows = html! {
        @for (member, lag) in members.iter().take(MEMBERS_MAX) {
            tr {
                td.name { (visible(member.name())) }
                td.name { (visible(member.host.trim_start_matches('/'))) }
                td.number { (count(member.partitions.len())) }
                @if has_lag { td.number { (or_dash(lag.map(count))) } }
                td.name.wide.soft { (visible(&member.id)) }
            }
        }
    };
    html! {
        @if !members.is_empty() { h2 { "Members" } (table("Members", head, rows)) }
        @if members.len() > MEMBERS_MAX { p.soft { "And " (count(members.len() - MEMBERS_MAX)) " more" @if has_lag { " with less lag" } "." } }
    }
}
