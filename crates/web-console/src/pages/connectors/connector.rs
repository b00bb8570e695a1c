//! `/connectors?name=`: one connector. The cause of a failure is shown first, with a link to the
//! affected record.

use futures_util::future::join;
use maud::{Html, html};
use ottla_cluster_view::flow;
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::services::Service;
use ottla_cluster_view::services::connect::{
    self, Connector, Failure, PAUSED, RUNNING, STOPPED, WarningKind,
};
use ottla_cluster_view::text::{visible, visible_lines};

use super::{DELETE, PAUSE, REFRESH_SECONDS, RESET, RESTART, RESUME, STOP, WATCH, configuration};
use crate::error::PageError;
use crate::parts::layout::{deferred_fragment, tabs};
use crate::parts::services::{backlog, state, topic_links};
use crate::parts::table::table;
use crate::parts::values::time;
use crate::request_context::{PageResult, RequestContext};

/// Limits on the number of failures shown with stack traces and the number of tasks and warnings
/// listed.
const FAILURES_MAX: usize = 10;
const TASKS_MAX: usize = 500;
const WARNINGS_MAX: usize = 100;

pub(super) async fn show(context: &RequestContext, service: &Service, name: &str) -> PageResult {
    let mut connector = connect::connector(service, name).await?;
    connector.hide_reasons(&context.config().masks);
    let connector = &connector;
    let page = context.urls().connector(name);
    let links = [("Status", page.clone()), ("Offsets", page.with("offsets", ""))];
    let (current, content) = if context.parameter("offsets").is_some() {
        let offsets = context.with_deadline(offsets(context, service, connector)).await;
        ("Offsets", deferred_fragment(context, "offsets", "the worker", offsets))
    } else {
        let (status, settings) = join(
            status(context, service, connector),
            configuration::show(context, service, connector),
        )
        .await;
        (
            "Status",
            html! {
                (status)
                h2 { "Configuration" }
                @match settings { Ok(settings) => (settings), Err(refusal) => (refusal) }
                (context.collapsed_form("Delete", DELETE, html! {
                    p.full {
                        "This stops the connector and deletes its configuration. Its topics \
                         are kept, and so are its "
                        "offsets: a new connector with the same name resumes from them."
                    }
                    (context.confirmation(name, "Delete the connector"))
                }))
            },
        )
    };
    context.page(
        name,
        html! {
            p.facts { span { (visible(&connector.kind)) } span { (visible(&connector.class)) } }
            (tabs("Connector", &links, current))
            (content)
        },
    )
}

/// Renders the part of the page that refreshes automatically.
async fn status(context: &RequestContext, service: &Service, connector: &Connector) -> Html {
    let used = connect::active_topics(service, connector).await;
    let (is_loading, lag) = match &connector.group {
        Some(group) => {
            let topics = connector.read_topics(&used);
            let positions =
                context.with_deadline(flow::backlog(context.admin(), group, &topics)).await;
            (positions.is_none(), backlog(context, group, positions))
        }
        None => (
            false,
            html! { @if !used.is_empty() { p { "Writes to " (topic_links(context, &used, "")) } } },
        ),
    };
    let is_watched = context.parameter(WATCH).is_some() && connector.state() != RUNNING;
    let failures = connector.failures().count();
    html! {
        div #status data-late[is_loading] data-refresh=(if is_watched { 1 } else { REFRESH_SECONDS }) {
            div.bar { span { (state(connector.state())) } (action_buttons(context, connector)) }
            @for (task, one) in connector.failures().take(FAILURES_MAX) { (failure(context, task, one)) }
            @if failures > FAILURES_MAX { p.bad { (count(failures - FAILURES_MAX)) " more have failed." } }
            (warnings(connector))
            (tasks(connector))
            (lag)
            @if let Some(topic) = &connector.dead_letter_topic {
                p { "Dead-letter records go to " (topic_links(context, std::slice::from_ref(topic), "")) }
            }
        }
    }
}

fn action_buttons(context: &RequestContext, connector: &Connector) -> Html {
    let own = connector.status.state.as_str();
    let has_failed = connector.failures().next().is_some();
    let action_button = |action: &str, name: &str, is_primary: bool| {
        context.form(
            &context.urls().connector(&connector.name),
            action,
            html! { button.primary[is_primary] { (name) } },
        )
    };
    html! {
        (action_button(RESTART, "Restart", has_failed))
        @if own == PAUSED || own == STOPPED { (action_button(RESUME, "Resume", !has_failed)) }
        @else { (action_button(PAUSE, "Pause", false)) }
        @if own != STOPPED { (action_button(STOP, "Stop", false)) }
    }
}

fn failure(context: &RequestContext, task: Option<i64>, failure: &Failure) -> Html {
    html! {
        div.failure {
            p {
                b { @match task { Some(id) => { "Task " (id) }, None => "The connector" } " has failed: " }
                (visible(&failure.cause))
            }
            @if !failure.records.is_empty() {
                p {
                    @if failure.is_single_record() { "On the record " } @else { "On a batch with the records " }
                    @for (index, records) in failure.records.iter().enumerate() {
                        @if index > 0 { "; " }
                        a href=(context.urls().record(&records.topic, records.partition, *records.offsets.start())) {
                            (visible(&records.to_string()))
                        }
                    }
                }
            }
            @if failure.is_single_record() {
                p {
                    "The task will keep failing on this record until the cause is fixed. With " code { "errors.tolerance=all" }
                    " it skips such records."
                }
            }
            details { summary { "Trace" } pre { (visible_lines(&failure.trace)) } }
        }
    }
}

fn warnings(connector: &Connector) -> Html {
    let total = connector.warnings().count();
    let head = html! { th { "Task" } th { "Kind" } th { "Message" } th.number { "Count" } th.wide { "Since" } };
    let label = |kind: WarningKind| match kind {
        WarningKind::Retrying => "Retrying",
        WarningKind::Skipped => "Skipped",
        WarningKind::Condition => "Condition",
    };
    let rows = html! {
        @for (task, warning) in connector.warnings().take(WARNINGS_MAX) {
            tr {
                td { (task) }
                td { b.warn { (label(warning.kind)) } }
                td.name { (visible(&warning.message)) }
                td.number { (count(warning.count)) }
                td.wide { (time(warning.since_ms)) }
            }
        }
    };
    html! {
        @if total > 0 { h2 { (pluralize(total, "warning")) } (table("Warnings", head, rows)) }
        @if total > WARNINGS_MAX { p.soft { "The first " (WARNINGS_MAX) " are shown." } }
    }
}

fn tasks(connector: &Connector) -> Html {
    let head = html! { th { "Task" } th { "State" } th { "Worker" } };
    let rows = html! {
        @for task in connector.tasks.iter().take(TASKS_MAX) {
            tr { td { (task.id) } td { (state(&task.status.state)) } td.name { (visible(&task.status.worker)) } }
        }
    };
    html! {
        h2 { (pluralize(connector.tasks.len(), "task")) }
        @if !connector.tasks.is_empty() { (table("Tasks", head, rows)) }
        @if connector.tasks.len() > TASKS_MAX { p.soft { "The first " (TASKS_MAX) " are shown." } }
    }
}

async fn offsets(
    context: &RequestContext,
    service: &Service,
    connector: &Connector,
) -> Result<Html, PageError> {
    let offsets = connect::offsets(service, &connector.name).await?;
    if offsets.is_empty() {
        return Ok(
            html! { p.empty { "The connector has committed no offsets and will start from the beginning." } },
        );
    }
    let (shown, pager) = context.paged(&offsets);
    let rows = html! {
        @for (partition, offset) in shown {
            tr { td { code { (visible(partition)) } } td { code { (visible(offset)) } } }
        }
    };
    let effect = match connector.group {
        Some(_) => "redelivers all records that are still in its topics",
        None => "reads its source from the beginning and writes those records again",
    };
    let reset = html! {
        p.full { "This removes " (pluralize(offsets.len(), "offset")) ". Once resumed, the connector " (effect) "." }
        (context.confirmation(&connector.name, "Reset the offsets"))
    };
    Ok(html! {
        (table("Offsets", html! { th { "Partition" } th { "Offset" } }, rows))
        (pager)
        @if connector.status.state == STOPPED { (context.collapsed_form("Remove all", RESET, reset)) }
        @else if context.is_writable() { p.soft { "Offsets can be reset while the connector is stopped." } }
    })
}
