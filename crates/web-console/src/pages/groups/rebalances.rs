//! A group's recent rebalances and their causes. Performs no I/O.

use maud::{Html, html};
use ottla_client::wire::group_explanation::{Cause, Rebalance};
use ottla_cluster_view::format::{duration, pluralize};
use ottla_cluster_view::groups::{Group, GroupKind};
use ottla_cluster_view::text::visible;

use crate::parts::values::time;

pub(super) fn rebalances(group: &Group) -> Html {
    html! {
        // Share groups do not rebalance.
        @if group.kind != GroupKind::Share && group.error.is_none() {
            h2 { "Recent rebalances" }
            @match &group.history {
                None => { p.soft { "This broker does not report rebalances." } }
                Some(history) if history.rebalances.is_empty() => {
                    p.soft { "No rebalances since " (time(history.since_ms)) ", when the coordinator was loaded." }
                }
                Some(history) => { ol.causes { @for one in history.rebalances.iter().rev() { (rebalance(one)) } } }
            }
        }
    }
}

fn rebalance(rebalance: &Rebalance) -> Html {
    let omitted = i64::from(rebalance.cause_count) - rebalance.causes.len() as i64;
    html! {
        li {
            @for one in &rebalance.causes { (cause(one)) }
            @if omitted > 0 { p { "And " (pluralize(omitted, "more cause")) "." } }
            p.soft {
                (time(rebalance.began_at_ms)) " · "
                @if rebalance.is_superseded { "superseded by the next rebalance" }
                @else if rebalance.took_ms < 0 { "under way" }
                @else { "took " (duration(rebalance.took_ms)) ", then " (pluralize(rebalance.members, "member")) }
            }
        }
    }
}

fn cause(cause: &Cause) -> Html {
    let words = match cause.kind.as_str() {
        "member-joined" => "joined",
        "member-rejoined" => "joined again",
        "member-replaced" => "restarted",
        "member-left" => "left",
        "session-expired" => "stopped sending heartbeats",
        "rebalance-timed-out" => "did not complete the rebalance in time",
        "sync-timed-out" => "did not fetch its assignment in time",
        "subscription-changed" => "changed its subscription",
        "assignor-changed" => "the assignor changed",
        "topics-changed" => "topics or their partitions changed",
        "group-too-large" => "the group is larger than group.max.size",
        "protocol-upgraded" => "the group was upgraded to the consumer protocol",
        "protocol-downgraded" => "the group was downgraded to the classic protocol",
        other => other,
    };
    let client = if cause.client_id.is_empty() { &cause.member_id } else { &cause.client_id };
    html! {
        p {
            b { (visible(client)) " " (visible(words)) }
            @if !cause.host.is_empty() { ", at " (visible(cause.host.trim_start_matches('/'))) }
            @if !cause.reason.is_empty() { ": “" (visible(&cause.reason)) "”" }
        }
    }
}
