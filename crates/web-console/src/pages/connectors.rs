//! `/connectors`: the connector list, fetched in one request, and connector actions.
//!
//! # Layout
//! - `connector`: one connector's state, failures, tasks, lag and offsets
//! - `configuration`: a connector's settings, and the form for creating a connector

mod configuration;
mod connector;

use maud::{Markup, html};
use ottla_cluster_view::figures::{count, counted};
use ottla_cluster_view::services::connect::{
    self, Connector, FAILED, Order, PAUSED, RUNNING, STOPPED,
};
use ottla_cluster_view::services::{Service, ServiceKind};
use ottla_cluster_view::text::visible;

use crate::parts::form::settle;
use crate::parts::services::{curl, lags, state};
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// Form actions.
const RESTART: &str = "restart";
const PAUSE: &str = "pause";
const RESUME: &str = "resume";
const STOP: &str = "stop";
const RESET: &str = "reset";
const DELETE: &str = "delete";

/// Query parameter that makes the page refresh every second until the connector is running.
const WATCH: &str = "watch";
/// The normal refresh interval.
const REFRESH_SECONDS: u8 = 5;

pub(super) async fn show(visit: &Visit) -> Answer {
    let service = &visit.service(ServiceKind::Connect).await?;
    if let Some(name) = visit.given("name") {
        return connector::show(visit, service, name).await;
    }
    if let Some(class) = visit.given("new") {
        return configuration::show_new(visit, service, class).await;
    }
    let connectors = connect::connectors(service).await?;
    let list = list(visit, &connectors).await;
    visit.page(
        "Connectors",
        html! {
            p.facts { span { "workers at " (service.urls()) } }
            div.bar {
                (visit.filter_box("Filter connectors", &[]))
                a.button href=(visit.to().page(&["connectors"]).with("new", "")) { "New connector" }
            }
            (list)
        },
    )
}

pub(super) async fn change(visit: &Visit) -> Answer {
    let service = &visit.service(ServiceKind::Connect).await?;
    let name = visit.text("name");
    let page = visit.to().connector(name);
    let (order, awaited, next, result) = match visit.action() {
        configuration::CREATE => return configuration::create(visit, service).await,
        configuration::SAVE => return configuration::save(visit, service, name).await,
        RESTART => (
            Order::Restart,
            Some(RUNNING),
            page.with(WATCH, ""),
            "Restarted the tasks and the connector",
        ),
        RESUME => (Order::Resume, Some(RUNNING), page.with(WATCH, ""), "Resumed the connector"),
        PAUSE => (Order::Pause, Some(PAUSED), page, "Paused the connector"),
        STOP => (Order::Stop, Some(STOPPED), page, "Stopped the connector"),
        RESET => (
            Order::ResetOffsets,
            Some(STOPPED),
            visit.here(),
            "Removed the offsets of the connector",
        ),
        DELETE => (Order::Delete, None, visit.to().page(&["connectors"]), "Deleted the connector"),
        _ => return Err(Refusal::no_action()),
    };
    if matches!(order, Order::ResetOffsets | Order::Delete) {
        visit.confirmed(name)?;
    }
    connect::order(service, name, order).await?;
    settle(|| has_state(service, name, awaited)).await;
    let (method, path) = order.request(name);
    visit.done(&next, format!("{result} {name}."), Some(curl(service, &method, &path, None)))
}

/// Returns whether the connector is in `state` or, if `state` is `None`, whether it is gone.
async fn has_state(service: &Service, name: &str, state: Option<&str>) -> bool {
    connect::connector(service, name).await.ok().as_ref().map(Connector::state) == state
}

async fn list(visit: &Visit, all: &[Connector]) -> Markup {
    let mut connectors: Vec<_> = all.iter().filter(|one| visit.passes_filter(&one.name)).collect();
    connectors.sort_by_key(|connector| connector.state() != FAILED);
    let (shown, pager) = visit.paged(&connectors);
    let lags = if shown.iter().any(|connector| connector.group.is_some()) {
        visit.in_time(lags(visit.admin())).await
    } else {
        Some(Default::default())
    };
    let head = html! {
        th { "Name" } th { "State" } th.number.wide { "Tasks running" } th.number { "Lag" }
        th.wide { "Type" } th.wide { "Plugin" }
    };
    let rows = html! {
        @for connector in shown {
            @let running = connector.tasks.iter().filter(|task| task.status.state == RUNNING).count();
            @let lag = connector.group.as_ref().and_then(|group| lags.as_ref()?.get(group).copied());
            tr {
                td.name { (link(&visit.to().connector(&connector.name), &connector.name)) }
                td.name {
                    (state(connector.state()))
                    @if let Some((_, failure)) = connector.failures().next() { " " (visible(&failure.cause)) }
                }
                td.number.wide { (running) " of " (connector.tasks.len()) }
                td.number { (or_dash(lag.map(count))) }
                td.wide { (visible(&connector.kind)) }
                td.wide { (visible(connector.class.rsplit('.').next().unwrap_or_default())) }
            }
        }
    };
    html! {
        div id=(LIST) data-late[lags.is_none()] data-refresh=(REFRESH_SECONDS) {
            @if all.is_empty() { p.empty { "No connectors yet." } }
            @else if shown.is_empty() { p.empty { "None of " (counted(all.len(), "connector")) " matches the filter." } }
            @else { (table("Connectors", head, rows)) (pager) }
        }
    }
}
