//! The broker list with load and disk usage, reassignments in progress, and the quorum.

use std::collections::BTreeMap;

use futures_util::future::{OptionFuture, join3};
use maud::{Html, html};
use ottla_client::Error;
use ottla_client::admin::{AclOperation, QuorumInfo};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::balancing::Balancing;
use ottla_cluster_view::format::{bytes, count, pluralize};
use ottla_cluster_view::moves::status::State;
use ottla_cluster_view::moves::{Broker, BrokerState, Placement, throttle};
use ottla_cluster_view::text::visible;
use ottla_cluster_view::timeouts::{controller_client, with_timeout};

use super::{BROKERS_TAB, balancing, quorum, reassignments, state, tab_bar};
use crate::error::PageError;
use crate::parts::table::table;
use crate::parts::values::or_dash;
use crate::request_context::{PageResult, RequestContext};

/// Page refresh interval while replicas are moving.
const REFRESH_SECONDS: u8 = 2;

/// Details that require responses from the controller and from every broker.
struct Details {
    moves: Result<(), Error>,
    quorum: Result<QuorumInfo, Error>,
    /// `None` if there is no balancer or its status is unavailable. Its own tab shows the reason.
    balancing: Option<Balancing>,
    /// Throttles by broker.
    rates: BTreeMap<i32, i64>,
}

pub(super) async fn show(context: &RequestContext, authorized: AuthorizedOperations) -> PageResult {
    let mut placement = Placement::read_metadata(context.admin()).await?;
    let may_describe = authorized.may_allow(AclOperation::Describe);
    let details = if may_describe {
        context.with_deadline(details(context, &mut placement, authorized)).await
    } else {
        None
    };
    let quorum = details.as_ref().and_then(|details| details.quorum.as_ref().ok());
    let balancing = details.as_ref().and_then(|details| details.balancing.as_ref());
    let is_balancing = balancing.is_some_and(|found| found.status.state == State::Moving);
    let is_changing = is_balancing
        || placement.moving().next().is_some()
        || details.as_ref().is_some_and(|details| !details.rates.is_empty());
    let down =
        placement.brokers.values().filter(|broker| broker.state != BrokerState::Live).count();
    context.page("Brokers", html! {
        (tab_bar(context, BROKERS_TAB))
        div #brokers data-late[may_describe && details.is_none()] data-refresh=[is_changing.then_some(REFRESH_SECONDS)] {
            p.facts {
                span { (pluralize(placement.brokers.len(), "broker")) }
                @if down > 0 { span.bad { (count(down)) " down" } }
                span { (pluralize(placement.partitions.len(), "partition")) }
            }
            (brokers(context, &placement, quorum))
            @for broker in placement.brokers.values() {
                @if let Some(error) = &broker.request_error {
                    p.warn { "Disk information for broker " (broker.node.id) " is unavailable: " (visible(&error.to_string())) }
                }
            }
            @if let Some(Details { moves, quorum, rates, .. }) = &details {
                h2 #moves { "Moves" }
                @if let Some(found) = balancing { (balancing::summary(context, found)) }
                @if is_balancing && placement.moving().next().is_some() {
                    p.soft { "If you cancel one of the balancer's moves, the balancer plans the move again." }
                }
                @match moves {
                    Ok(()) => { (reassignments::show(context, &placement, rates, authorized)) }
                    Err(error) => { (PageError::from(error.clone())) }
                }
                h2 { "Quorum" }
                @match quorum {
                    Ok(quorum) => { (quorum::show(context, quorum)) }
                    Err(error) => { (PageError::from(error.clone())) }
                }
            } @else if may_describe {
                p.soft { "Waiting for disks, moves and the quorum." }
            } @else {
                p.soft {
                    "Only topics that you may describe are counted. "
                    "Disks, moves and the quorum need Describe on the cluster."
                }
            }
        }
    })
}

async fn details(
    context: &RequestContext,
    placement: &mut Placement,
    authorized: AuthorizedOperations,
) -> Details {
    let admin = context.admin();
    let live: Vec<i32> = placement
        .brokers
        .values()
        .filter(|broker| broker.state == BrokerState::Live)
        .map(|broker| broker.node.id)
        .collect();
    let rates =
        authorized.may_allow(AclOperation::DescribeConfigs).then(|| throttle::rates(admin, &live));
    let controller_requests = async {
        let own = controller_client(admin).await;
        let moves =
            with_timeout("ListPartitionReassignments", own.list_partition_reassignments(None));
        let quorum = with_timeout("DescribeQuorum", own.describe_metadata_quorum());
        join3(moves, quorum, Balancing::fetch(&own)).await
    };
    let ((moves, quorum, balancing), rates, ()) =
        join3(controller_requests, OptionFuture::from(rates), placement.add_directories(admin))
            .await;
    let moves = moves.map(|moves| placement.add_moves(moves));
    Details { moves, quorum, balancing: balancing.ok().flatten(), rates: rates.unwrap_or_default() }
}

fn brokers(context: &RequestContext, placement: &Placement, quorum: Option<&QuorumInfo>) -> Html {
    let loads = placement.loads();
    let leaders: usize = loads.values().map(|load| load.leaders).sum();
    let replicas: usize = loads.values().map(|load| load.replicas).sum();
    let head = html! {
        th { "Broker" } th { "State" } th.wide { "Address" } th.wide { "Rack" } th.wide { "Roles" }
        th.number { "Leaders" } th.number { "Replicas" } th.number.wide { "Size" } th.number.wide { "Disk free" }
    };
    let rows = html! {
        @for (id, broker) in &placement.brokers {
            @let load = loads.get(id).copied().unwrap_or_default();
            tr {
                td { a href=(context.urls().broker(*id)) { "Broker " (id) } }
                td { (state(broker)) }
                td.wide.mono { @if broker.node.port >= 0 { (visible(&broker.node.address())) } }
                td.wide { (visible(broker.node.rack.as_deref().unwrap_or("–"))) }
                td.wide { (roles(*id, quorum)) }
                td.number { (with_skew(placement, broker, load.leaders, leaders)) }
                td.number { (with_skew(placement, broker, load.replicas, replicas)) }
                td.number.wide { (or_dash(broker.is_responsive().then(|| bytes(broker.sizes.values().sum())))) }
                td.number.wide { (or_dash(broker.online().filter_map(|disk| disk.usable_bytes).min().map(bytes))) }
            }
        }
    };
    table("Brokers", head, rows)
}

fn roles(id: i32, quorum: Option<&QuorumInfo>) -> &'static str {
    match quorum {
        Some(quorum) if quorum.leader_id == id => "broker, active controller",
        Some(quorum) if quorum.voters.iter().any(|voter| voter.id == id) => "broker, controller",
        _ => "broker",
    }
}

/// Renders a broker's share of a total, preceded by its deviation from an even share.
fn with_skew(placement: &Placement, broker: &Broker, share: usize, total: usize) -> Html {
    let skew = placement.skew_percent(share, total).filter(|_| broker.state == BrokerState::Live);
    html! {
        @if let Some(skew) = skew {
            span.skew.wide title="Deviation from an even share" { (format!("{skew:+}%")) } " "
        }
        (count(share))
    }
}
