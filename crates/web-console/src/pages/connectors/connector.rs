//! `/connectors?name=`: one connector. The cause of a failure is shown first, with a link to the
//! affected record.

use futures_util::future::join;
use maud::{Markup, html};
use ottla_cluster_view::figures::{count, counted};
use ottla_cluster_view::flow;
use ottla_cluster_view::services::Service;
use ottla_cluster_view::services::connect::{self, Connector, Failure, PAUSED, RUNNING, STOPPED};
use ottla_cluster_view::text::{visible, visible_lines};

use super::{DELETE, PAUSE, REFRESH_SECONDS, RESET, RESTART, RESUME, STOP, WATCH, configuration};
use crate::parts::layout::{later, tabs};
use crate::parts::services::{backlog, state, topic_links};
use crate::parts::table::table;
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// Maximum number of failures shown with stack traces, and of tasks listed.
const FAILURES_MAX: usize = 10;
const TASKS_MAX: usize = 500;

pub(super) async fn show(visit: &Visit, service: &Service, name: &str) -> Answer {
    let connector = &connect::connector(service, name).await?;
    let page = visit.to().connector(name);
    let links = [("Status", page.clone()), ("Offsets", page.with("offsets", ""))];
    let (current, content) = if visit.given("offsets").is_some() {
        let offsets = visit.in_time(offsets(visit, service, connector)).await;
        ("Offsets", later(visit, "offsets", "the worker", offsets))
    } else {
        let (status, settings) =
            join(status(visit, service, connector), configuration::show(visit, service, connector))
                .await;
        (
            "Status",
            html! {
                (status)
                h2 { "Configuration" }
                @match settings { Ok(settings) => (settings), Err(refusal) => (refusal) }
                (visit.folded_form("Delete", DELETE, html! {
                    p.full {
                        "This stops the connector and deletes its configuration. Its topics \
                         are kept, and so are its "
                        "offsets: a new connector with the same name resumes from them."
                    }
                    (visit.confirmation(name, "Delete the connector"))
                }))
            },
        )
    };
    visit.page(
        name,
        html! {
            p.facts { span { (visible(&connector.kind)) } span { (visible(&connector.class)) } }
            (tabs("Connector", &links, current))
            (content)
        },
    )
}

/// Renders the part of the page that refreshes automatically.
async fn status(visit: &Visit, service: &Service, connector: &Connector) -> Markup {
    let used = connect::used_topics(service, connector).await;
    let (is_late, lag) = match &connector.group {
        Some(group) => {
            let topics = connector.read_topics(&used);
            let positions = visit.in_time(flow::backlog(visit.admin(), group, &topics)).await;
            (positions.is_none(), backlog(visit, group, positions, flow::waiting))
        }
        None => (
            false,
            html! { @if !used.is_empty() { p { "Writes to " (topic_links(visit, &used, "")) } } },
        ),
    };
    let is_watched = visit.given(WATCH).is_some() && connector.state() != RUNNING;
    let failures = connector.failures().count();
    html! {
        div #status data-late[is_late] data-refresh=(if is_watched { 1 } else { REFRESH_SECONDS }) {
            div.bar { span { (state(connector.state())) } (orders(visit, connector)) }
            @for (task, one) in connector.failures().take(FAILURES_MAX) { (failure(visit, task, one)) }
            @if failures > FAILURES_MAX { p.bad { (count(failures - FAILURES_MAX)) " more have failed." } }
            (tasks(connector))
            (lag)
            @if let Some(topic) = &connector.dead_letters {
                p { "Dead-letter records go to " (topic_links(visit, std::slice::from_ref(topic), "")) }
            }
        }
    }
}

fn orders(visit: &Visit, connector: &Connector) -> Markup {
    let own = connector.status.state.as_str();
    let has_failed = connector.failures().next().is_some();
    let order = |action: &str, name: &str, is_primary: bool| {
        visit.form(
            &visit.to().connector(&connector.name),
            action,
            html! { button.primary[is_primary] { (name) } },
        )
    };
    html! {
        (order(RESTART, "Restart", has_failed))
        @if own == PAUSED || own == STOPPED { (order(RESUME, "Resume", !has_failed)) }
        @else { (order(PAUSE, "Pause", false)) }
        @if own != STOPPED { (order(STOP, "Stop", false)) }
    }
}

fn failure(visit: &Visit, task: Option<i64>, failure: &Failure) -> Markup {
    html! {
        div.failure {
            p {
                b { @match task { Some(id) => { "Task " (id) }, None => "The connector" } " has failed: " }
                (visible(&failure.cause))
            }
            @if !failure.records.is_empty() {
                p {
                    @if failure.is_of_one_record() { "On the record " } @else { "On a batch with the records " }
                    @for (index, records) in failure.records.iter().enumerate() {
                        @if index > 0 { "; " }
                        a href=(visit.to().record(&records.topic, records.partition, *records.offsets.start())) {
                            (visible(&records.to_string()))
                        }
                    }
                }
            }
            @if failure.is_of_one_record() {
                p {
                    "The task will keep failing on this record until the cause is fixed. With " code { "errors.tolerance=all" }
                    " it skips such records."
                }
            }
            details { summary { "Trace" } pre { (visible_lines(&failure.trace)) } }
        }
    }
}

fn tasks(connector: &Connector) -> Markup {
    let head = html! { th { "Task" } th { "State" } th { "Worker" } };
    let rows = html! {
        @for task in connector.tasks.iter().take(TASKS_MAX) {
            tr { td { (task.id) } td { (state(&task.status.state)) } td.name { (visible(&task.status.worker)) } }
        }
    };
    html! {
        h2 { (counted(connector.tasks.len(), "task")) }
        @if !connector.tasks.is_empty() { (table("Tasks", head, rows)) }
        @if connector.tasks.len() > TASKS_MAX { p.soft { "The first " (TASKS_MAX) " are shown." } }
    }
}

async fn offsets(
    visit: &Visit,
    service: &Service,
    connector: &Connector,
) -> Result<Markup, Refusal> {
    let offsets = connect::offsets(service, &connector.name).await?;
    if offsets.is_empty() {
        return Ok(
            html! { p.empty { "The connector has committed no offsets and will start from the beginning." } },
        );
    }
    let (shown, pager) = visit.paged(&offsets);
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
        p.full { "This removes " (counted(offsets.len(), "offset")) ". Once resumed, the connector " (effect) "." }
        (visit.confirmation(&connector.name, "Reset the offsets"))
    };
    Ok(html! {
        (table("Offsets", html! { th { "Partition" } th { "Offset" } }, rows))
        (pager)
        @if connector.status.state == STOPPED { (visit.folded_form("Remove all", RESET, reset)) }
        @else { p.soft { "Offsets can be reset while the connector is stopped." } }
    })
}
