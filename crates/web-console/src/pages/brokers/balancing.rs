//! `/brokers/balancing`: the balancer's state, progress and obstacles, and the nodes that are
//! leaving the cluster.

use std::collections::BTreeMap;

use maud::{Html, html};
use ottla_client::admin::AclOperation;
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::balancing::{Balancing, Decommission, Stage};
use ottla_cluster_view::format::{bytes, count, duration, pluralize};
use ottla_cluster_view::moves::status::{BalancerStatus, Mode, Obstacle, State};
use ottla_cluster_view::moves::throttle;
use ottla_cluster_view::text::visible;
use ottla_cluster_view::timeouts::controller_client;

use super::reassignments::describe_rates;
use super::{BALANCING_TAB, ids, tab_bar};
use crate::error::{PageError, sentence};
use crate::parts::layout::deferred_fragment;
use crate::parts::table::table;
use crate::parts::values::{link, with_code};
use crate::request_context::{PageResult, RequestContext};

/// Refresh intervals while the balancer is moving replicas, and otherwise.
const MOVING_REFRESH_SECONDS: u8 = 2;
const IDLE_REFRESH_SECONDS: u8 = 5;
/// Number of partitions that are listed for a cause before the rest are collapsed.
const PARTITIONS_SHOWN_MAX: usize = 20;

pub(in crate::pages) async fn show(context: &RequestContext) -> PageResult {
    let authorized = AuthorizedOperations::for_cluster(context.admin()).await?;
    let content = if authorized.may_allow(AclOperation::Describe) {
        refreshing_view(context, authorized).await
    } else {
        html! { p.empty { "Viewing the balancer and decommissions needs Describe on the cluster." } }
    };
    context.page("Brokers", html! { (tab_bar(context, BALANCING_TAB)) (content) })
}

/// Renders a line for other pages that links to this page, or nothing if the cluster is at rest.
pub(in crate::pages) fn summary(context: &RequestContext, balancing: &Balancing) -> Html {
    let status = &balancing.status;
    let is_busy = matches!(status.state, State::Moving | State::Stalled);
    let leaving: Vec<i32> = balancing.running_decommissions().map(|node| node.node_id).collect();
    let is_blocked = balancing.running_decommissions().any(|node| node.obstacle.is_some());
    html! {
        @if is_busy || !leaving.is_empty() {
            p.facts.balancing-summary {
                a href=(context.urls().balancing()) { "Balancing" }
                @if is_busy { (state(status.state)) }
                @if status.moves() > 0 {
                    span { (pluralize(status.moves(), "move")) " and " (bytes(status.bytes_left)) " left" }
                    @if let Some(time) = time_left(status) { span { (time) } }
                }
                @if status.obstacle_count > 0 { span { (pluralize(status.obstacle_count, "obstacle")) } }
                @if !leaving.is_empty() {
                    span.warn[is_blocked] { "decommissioning " (nodes(&leaving)) @if is_blocked { ", blocked" } }
                }
            }
        }
    }
}

async fn refreshing_view(context: &RequestContext, authorized: AuthorizedOperations) -> Html {
    // The session's client can still list a dead broker, so a new client is used.
    let fetching = async { Balancing::fetch(&controller_client(context.admin()).await).await };
    let fetched = context.with_deadline(fetching).await;
    let is_moving =
        matches!(&fetched, Some(Ok(Some(found))) if found.status.state == State::Moving);
    let refresh = if is_moving { MOVING_REFRESH_SECONDS } else { IDLE_REFRESH_SECONDS };
    let mut rates = BTreeMap::new();
    if is_moving && authorized.may_allow(AclOperation::DescribeConfigs) {
        let brokers: Vec<i32> =
            context.admin().cluster().metadata().nodes.keys().copied().collect();
        rates = context
            .with_deadline(throttle::rates(context.admin(), &brokers))
            .await
            .unwrap_or_default();
    }
    let view = fetched.map(|fetched| match fetched {
        Ok(Some(balancing)) => Ok(view(context, &balancing, rates)),
        Ok(None) => Ok(without_balancer(context)),
        Err(error) => Err(PageError::from(error)),
    });
    let view = deferred_fragment(context, "balancer", "the active controller", view);
    html! { div #balancing data-refresh=(refresh) { (view) } }
}

fn without_balancer(context: &RequestContext) -> Html {
    html! {
        p.verdict { b { "No balancer" } }
        p { "The active controller runs Apache Kafka, so replicas do not move by themselves." }
        p { "To balance the cluster once, run " code { (context.command("cluster balance", &[])) } }
    }
}

fn view(context: &RequestContext, balancing: &Balancing, rates: BTreeMap<i32, i64>) -> Html {
    let status = &balancing.status;
    html! {
        p.verdict { (state(status.state)) " " span.soft { (explanation(status)) } }
        dl {
            dt { "Mode" } dd { code { (status.mode.name()) } " " span.soft { (purpose(status.mode)) } }
            @if status.state == State::Moving {
                dt { "Running moves" }
                dd {
                    (count(status.running_moves))
                    @if status.running_moves > 0 {
                        " " a href={ (context.urls().page(&["brokers"])) "#moves" } { "Show partitions" }
                    }
                }
                dt { "Remaining moves" } dd { (count(status.remaining_moves)) }
                dt { "Left to copy" } dd { (bytes(status.bytes_left)) }
            }
            (speed(status, rates))
            @if status.mode == Mode::Continuous {
                dt { "Disk usage limit" } dd { (format!("{:.0}%", status.disk_max_load * 100.0)) }
            }
            @if !status.excluded_topics.is_empty() {
                dt { "Excluded topics" } dd { code { (visible(&status.excluded_topics.join(", "))) } }
            }
        }
        @for notice in &status.notices { p.warn { (visible(&sentence(notice))) } }
        (obstacles(context, balancing))
        (leaving_nodes(context, balancing))
        @if status.mode == Mode::Off { (commands(context)) }
    }
}

/// Renders the throttle, the rate and the remaining time. `rates` are the throttles that are set on
/// brokers, where an operator's value takes precedence over the balancer's.
fn speed(status: &BalancerStatus, mut rates: BTreeMap<i32, i64>) -> Html {
    // A new controller reports none of these until it has examined the cluster.
    let Some(throttle) = status.throttle else { return html! {} };
    rates.retain(|_, rate| *rate != throttle);
    html! {
        @if status.state == State::Moving && status.bytes_left > 0 {
            dt { "Rate" }
            dd {
                @match status.rate {
                    Some(rate) => { (bytes(rate)) "/s " span.soft { "over the last minute, net of new records" } }
                    None => { span.soft { "being measured" } }
                }
            }
            dt { "Remaining time" }
            dd { @if let Some(time) = time_left(status) { (time) } @else { span.soft { "unknown" } } }
        }
        dt { "Throttle" }
        dd {
            (bytes(throttle)) "/s per broker"
            @if !rates.is_empty() { ", but " (describe_rates(&rates).join(" and ")) }
        }
    }
}

fn time_left(status: &BalancerStatus) -> Option<String> {
    let minutes = i64::try_from(status.time_left()?.as_secs().div_ceil(60)).ok()?;
    Some(match minutes {
        ..=1 => "less than a minute".to_owned(),
        _ => format!("about {}", duration(minutes.saturating_mul(60_000))),
    })
}

fn state(state: State) -> Html {
    html! {
        @match state {
            State::Off => { b { "Off" } }
            State::Balanced => { b.good { "Balanced" } }
            State::Moving => { b { "Moving" } }
            State::Stalled => { b.bad { "Stalled" } }
        }
    }
}

fn explanation(status: &BalancerStatus) -> &'static str {
    match status.state {
        State::Off => "The balancer is not watching the cluster.",
        State::Balanced => "Nothing has to move.",
        State::Moving if status.moves() == 0 => "The balancer is waiting for its next step.",
        State::Moving => "The balancer is moving replicas and leaders.",
        State::Stalled => "The remaining moves are impossible until an obstacle is removed.",
    }
}

fn purpose(mode: Mode) -> &'static str {
    match mode {
        Mode::Off => "moves replicas only for a decommission or on request",
        Mode::Membership => "fills new brokers, replaces dead brokers and repairs rack placement",
        Mode::Continuous => {
            "fills new brokers, replaces dead brokers, repairs rack placement, relieves full disks \
             and evens out load"
        }
    }
}

fn obstacles(context: &RequestContext, balancing: &Balancing) -> Html {
    let status = &balancing.status;
    let causes = balancing.obstacles_by_cause();
    let (shown, pager) = context.paged(&causes);
    html! {
        @if !causes.is_empty() {
            h2 { (pluralize(status.obstacle_count, "obstacle")) }
            ul.causes.obstacles { @for same in shown { li { (cause(context, same)) } } }
            (pager)
            @if status.obstacles.len() < status.obstacle_count {
                p.soft { "The controller lists only the first " (count(status.obstacles.len())) " obstacles." }
            }
        }
    }
}

/// Renders obstacles that differ only in their partition.
fn cause(context: &RequestContext, same: &[&Obstacle]) -> Html {
    let Obstacle { broker, cause, hint, .. } = same[0];
    let partitions: Vec<Html> = same
        .iter()
        .filter_map(|obstacle| obstacle.partition.as_ref())
        .map(|key| {
            link(&context.urls().page(&["topics", &key.topic, "partitions"]), &key.to_string())
        })
        .collect();
    let (shown, collapsed) = partitions.split_at(partitions.len().min(PARTITIONS_SHOWN_MAX));
    html! {
        p { b { (visible(&sentence(cause))) } }
        p.names {
            @if let Some(id) = broker { a href=(context.urls().broker(*id)) { "Broker " (id) } }
            @for partition in shown { " " (partition) }
        }
        @if !collapsed.is_empty() {
            details {
                summary { (pluralize(collapsed.len(), "more partition")) }
                p.names { @for partition in collapsed { " " (partition) } }
            }
        }
        p.soft { "Next: " (with_code(hint)) "." }
    }
}

fn leaving_nodes(context: &RequestContext, balancing: &Balancing) -> Html {
    let running: Vec<_> = balancing.running_decommissions().collect();
    let done = balancing.decommissions.iter().filter(|node| node.stage == Stage::Done);
    let done: Vec<i32> = done.map(|node| node.node_id).collect();
    let head = html! { th { "Node" } th.number { "Replicas left" } th { "Progress" } };
    let rows = html! { @for node in &running { (decommission(context, node)) } };
    html! {
        @if !balancing.dead_brokers.is_empty() {
            h2 { "Dead brokers" }
            p.names {
                @for id in &balancing.dead_brokers { a href=(context.urls().broker(*id)) { "Broker " (id) } " " }
            }
            p.soft { "The balancer rebuilds the replicas of a dead broker on other brokers." }
        }
        @if !balancing.decommissions.is_empty() { h2 { "Decommissions" } }
        @if !running.is_empty() { (table("Decommissions", head, rows)) }
        @if let Some(node) = running.iter().find(|node| node.stage == Stage::Draining) {
            @let id = node.node_id.to_string();
            p.soft {
                "To keep node " (id) ", run "
                code { (context.command("cluster decommission", &["--id", &id, "--cancel"])) }
            }
        }
        @if !done.is_empty() { p.soft { "Finished: " (nodes(&done)) "." } }
    }
}

fn decommission(context: &RequestContext, node: &Decommission) -> Html {
    let id = node.node_id;
    let name = format!("Node {id}");
    html! {
        tr {
            // A node without replicas may be only a controller, which has no page.
            td.name { @if node.replicas > 0 { (link(&context.urls().broker(id), &name)) } @else { (name) } }
            td.number { (count(node.replicas)) }
            td {
                @if node.replicas > 0 { "Its replicas have to move to other brokers." }
                @else if node.stage == Stage::Draining { "It is waiting to leave the cluster." }
                @else { "It is leaving the cluster." }
                @if let Some(obstacle) = &node.obstacle { " " span.warn { "Blocked: " (with_code(obstacle)) "." } }
            }
        }
    }
}

fn commands(context: &RequestContext) -> Html {
    let setting = "ottla.balancer.mode=continuous";
    let turn_on =
        ["--alter", "--entity-type", "brokers", "--entity-default", "--add-config", setting];
    html! {
        h2 { "Commands" }
        p { "Balance the cluster once:" }
        pre { (context.command("cluster balance", &[])) }
        p { "Keep the cluster balanced:" }
        pre { (context.command("configs", &turn_on)) }
    }
}

/// Formats node IDs: `nodes 1, 3`.
fn nodes(node_ids: &[i32]) -> String {
    let noun = if node_ids.len() == 1 { "node" } else { "nodes" };
    format!("{noun} {}", ids(node_ids))
}
