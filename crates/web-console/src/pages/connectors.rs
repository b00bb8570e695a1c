//! `/connectors`: the connector list, fetched in one request, and connector actions.

mod configuration;
mod connector;

use maud::{Html, html};
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::services::connect::{
    self, Connector, ConnectorAction, FAILED, PAUSED, RUNNING, STOPPED,
};
use ottla_cluster_view::services::{Service, ServiceKind};
use ottla_cluster_view::text::visible;

use crate::error::PageError;
use crate::parts::form::wait_until_visible;
use crate::parts::services::{curl, lags, state};
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::request_context::{PageResult, RequestContext};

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

pub(super) async fn show(context: &RequestContext) -> PageResult {
    let service = &context.service(ServiceKind::Connect).await?;
    if let Some(name) = context.parameter("name") {
        return connector::show(context, service, name).await;
    }
    if let Some(class) = context.parameter("new") {
        context.check_writable()?;
        return configuration::show_new(context, service, class).await;
    }
    let mut connectors = connect::connectors(service).await?;
    for connector in &mut connectors {
        connector.hide_reasons(&context.config().masks);
    }
    let list = list(context, &connectors).await;
    context.page(
        "Connectors",
        html! {
            p.facts { span { "workers at " (service.urls()) } }
            div.bar {
                (context.filter_box("Filter connectors", &[]))
                @if context.is_writable() {
                    a.button href=(context.urls().page(&["connectors"]).with("new", "")) { "New connector" }
                }
            }
            (list)
        },
    )
}

pub(super) async fn submit(context: &RequestContext) -> PageResult {
    let service = &context.service(ServiceKind::Connect).await?;
    let name = context.text("name");
    let page = context.urls().connector(name);
    let (action, expected_state, next, result) = match context.action() {
        configuration::CREATE => return configuration::create(context, service).await,
        configuration::SAVE => return configuration::save(context, service, name).await,
        RESTART => (
            ConnectorAction::Restart,
            Some(RUNNING),
            page.with(WATCH, ""),
            "Restarted the tasks and the connector",
        ),
        RESUME => {
            (ConnectorAction::Resume, Some(RUNNING), page.with(WATCH, ""), "Resumed the connector")
        }
        PAUSE => (ConnectorAction::Pause, Some(PAUSED), page, "Paused the connector"),
        STOP => (ConnectorAction::Stop, Some(STOPPED), page, "Stopped the connector"),
        RESET => (
            ConnectorAction::ResetOffsets,
            Some(STOPPED),
            context.current_url(),
            "Removed the offsets of the connector",
        ),
        DELETE => (
            ConnectorAction::Delete,
            None,
            context.urls().page(&["connectors"]),
            "Deleted the connector",
        ),
        _ => return Err(PageError::unknown_action()),
    };
    if matches!(action, ConnectorAction::ResetOffsets | ConnectorAction::Delete) {
        context.check_confirmation(name)?;
    }
    connect::perform(service, name, action).await?;
    wait_until_visible(|| has_state(service, name, expected_state)).await;
    let (method, path) = action.request(name);
    context.redirect_with_notice(
        &next,
        format!("{result} {name}."),
        Some(curl(service, &method, &path, None)),
    )
}

/// Returns whether the connector is in `state` or, if `state` is `None`, whether it is gone.
async fn has_state(service: &Service, name: &str, state: Option<&str>) -> bool {
    connect::connector(service, name).await.ok().as_ref().map(Connector::state) == state
}

async fn list(context: &RequestContext, all: &[Connector]) -> Html {
    let mut connectors: Vec<_> =
        all.iter().filter(|item| context.passes_filter(&item.name)).collect();
    connectors.sort_by_key(|connector| {
        (connector.state() != FAILED, connector.warnings().next().is_none())
    });
    let (shown, pager) = context.paged(&connectors);
    let lags = if shown.iter().any(|connector| connector.group.is_some()) {
        context.with_deadline(lags(context.admin())).await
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
            @let warnings = connector.warnings().count();
            @let lag = connector.group.as_ref().and_then(|group| lags.as_ref()?.get(group).copied());
            tr {
                td.name { (link(&context.urls().connector(&connector.name), &connector.name)) }
                td.name {
                    (state(connector.state()))
                    @if let Some((_, failure)) = connector.failures().next() { " " (visible(&failure.cause)) }
                    @else if warnings > 0 { " " span.warn { "with " (pluralize(warnings, "warning")) } }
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
            @else if shown.is_empty() { p.empty { "None of " (pluralize(all.len(), "connector")) " matches the filter." } }
            @else { (table("Connectors", head, rows)) (pager) }
        }
    }
}
