//! `/brokers`: brokers, the controller quorum and reassignments in progress. `?id=` shows one
//! broker, and `?topic=` reassigns a topic's partitions.

pub(super) mod balancing;
mod broker;
mod list;
mod plans;
mod quorum;
mod reassignments;

use maud::{Html, html};
use ottla_cluster_view::authorized_operations::AuthorizedOperations;
use ottla_cluster_view::moves::{Broker, BrokerState};

use crate::error::PageError;
use crate::parts::layout::tabs;
use crate::parts::settings;
use crate::request_context::{PageResult, RequestContext};

const BROKERS_TAB: &str = "Brokers";
const BALANCING_TAB: &str = "Balancing";

pub(super) async fn show(context: &RequestContext) -> PageResult {
    let authorized = AuthorizedOperations::for_cluster(context.admin()).await?;
    match (context.number("id", "Broker")?, context.parameter("topic")) {
        (Some(id), _) => broker::show(context, id, authorized).await,
        (None, Some(topic)) => plans::show_topic(context, topic, authorized).await,
        (None, None) => list::show(context, authorized).await,
    }
}

pub(super) async fn submit(context: &RequestContext) -> PageResult {
    match (context.action(), context.number("id", "Broker")?) {
        (settings::SAVE, Some(id)) => broker::save(context, id).await,
        (broker::CORDON, Some(id)) => broker::cordon(context, id, true).await,
        (broker::UNCORDON, Some(id)) => broker::cordon(context, id, false).await,
        (plans::DRAIN, Some(id)) => plans::drain(context, id).await,
        (plans::MOVE, None) => plans::move_topic(context, context.text("topic")).await,
        (reassignments::CANCEL, None) => reassignments::cancel(context).await,
        (reassignments::UNTHROTTLE, None) => reassignments::remove_throttle(context).await,
        _ => Err(PageError::unknown_action()),
    }
}

fn tab_bar(context: &RequestContext, current: &str) -> Html {
    let urls = context.urls();
    let links = [(BROKERS_TAB, urls.page(&["brokers"])), (BALANCING_TAB, urls.balancing())];
    tabs("Cluster", &links, current)
}

/// Renders a broker's state as a short label.
fn state(broker: &Broker) -> Html {
    let is_silent = broker.request_error.as_ref().is_some_and(|error| error.code().is_none());
    html! {
        @match broker.state {
            BrokerState::Fenced => { span.bad { "fenced" } }
            BrokerState::Unregistered => { span.bad { "not registered" } }
            BrokerState::Live => {
                @if is_silent { span.bad { "not responding" } }
                @else if broker.online().count() < broker.directories.len() { span.bad { "directory offline" } }
                @else if broker.is_cordoned() { span.warn { "cordoned" } }
                @else { span.good { "live" } }
            }
        }
    }
}

/// Joins broker IDs in the given order: `1, 3`.
fn ids(brokers: &[i32]) -> String {
    brokers.iter().map(i32::to_string).collect::<Vec<_>>().join(", ")
}
