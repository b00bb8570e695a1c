//! `/queries?id=`: one persistent query.

use futures_util::future::join;
use maud::{Markup, html};
use ottla_client::Error;
use ottla_cluster_view::figures::count;
use ottla_cluster_view::flow;
use ottla_cluster_view::groups::Position;
use ottla_cluster_view::services::Service;
use ottla_cluster_view::services::sql::{
    self, Catalog, ENTRIES_MAX, PAUSED, PassedOver, Query, Source,
};
use ottla_cluster_view::text::{shell_word, visible, visible_lines};

use crate::parts::services::{backlog, state};
use crate::parts::table::table;
use crate::parts::values::{link, time};
use crate::refusal::Refusal;
use crate::visit::{Answer, Visit};

/// Form actions.
const PAUSE: &str = "pause";
const RESUME: &str = "resume";
const TERMINATE: &str = "terminate";

/// Maximum number of skipped records listed.
const PASSED_MAX: usize = 50;
const REFRESH_SECONDS: u8 = 10;

pub(super) async fn show(visit: &Visit, catalog: &Catalog, id: &str) -> Answer {
    let query = find(catalog, id)?;
    let topics = query.topics();
    let (positions, passed) = join(
        visit.in_time(flow::backlog(visit.admin(), &query.group, &topics)),
        visit.in_time(sql::passed_over(visit.admin(), visit.client(), catalog)),
    )
    .await;
    let (action, name) = if query.state == PAUSED { (RESUME, "Resume") } else { (PAUSE, "Pause") };
    visit.page(id, html! {
        p.facts { (sources(visit, "reads", &query.sources)) (sources(visit, "writes", &query.sinks)) }
        pre.statement { (visible_lines(&query.statement)) }
        div #status data-late[positions.is_none() || passed.is_none()] data-refresh=(REFRESH_SECONDS) {
            div.bar {
                span { (state(&query.state)) }
                (visit.form(&visit.here(), action, html! { button { (name) } }))
            }
            (failures(query))
            h2 { "Skipped records" }
            (passed_over(visit, id, passed))
            (backlog(visit, &query.group, positions, Position::lag))
        }
        (visit.folded_form("Terminate", TERMINATE, html! {
            p.full {
                "This permanently stops the query and deletes its state and offsets. The \
                 stream or table that it "
                "writes to is kept, but receives no more rows from it."
            }
            (visit.confirmation(id, "Terminate the query"))
        }))
    })
}

pub(super) async fn change(visit: &Visit, service: &Service, id: &str) -> Answer {
    let (verb, result, next) = match visit.action() {
        PAUSE => ("PAUSE", "Paused", visit.here()),
        RESUME => ("RESUME", "Resumed", visit.here()),
        TERMINATE => {
            visit.confirmed(id)?;
            ("TERMINATE", "Terminated", visit.to().page(&["queries"]))
        }
        _ => return Err(Refusal::no_action()),
    };
    // Check that the query exists, because an ID of `ALL` would affect every query.
    find(&sql::catalog(service).await?, id)?;
    let statement = sql::order(verb, id);
    sql::send(service, &statement).await?;
    let urls = service.urls();
    let url = shell_word(urls.split(',').next().unwrap_or_default());
    let command = format!("ottla sql {url} --execute {}", shell_word(&statement));
    visit.done(&next, format!("{result} the query {id}."), Some(command))
}

fn find<'a>(catalog: &'a Catalog, id: &str) -> Result<&'a Query, Refusal> {
    let query = catalog.queries.iter().find(|query| query.id == id);
    query.ok_or_else(|| Refusal::not_found(format!("There is no query {id}.")))
}

fn sources(visit: &Visit, verb: &str, sources: &[Source]) -> Markup {
    html! {
        @for source in sources {
            @let topic = link(&visit.to().topic(&source.topic), &source.topic);
            span { (verb) " " b { (visible(&source.name)) } " in " (topic) }
        }
    }
}

fn failures(query: &Query) -> Markup {
    let rows = html! {
        @for (time_ms, message) in &query.errors {
            tr { td { (time(*time_ms)) } td.name { (folded(message)) } }
        }
    };
    html! {
        @if let Some(cause) = &query.cause { div.failure { (folded(cause)) } }
        @if !query.errors.is_empty() {
            h2 { "Failures" }
            (table("Failures", html! { th { "Time" } th { "Reason" } }, rows))
        }
    }
}

/// Renders the first line of a message, with the remaining lines collapsed.
fn folded(message: &str) -> Markup {
    let (first, rest) = message.trim().split_once('\n').unwrap_or((message, ""));
    html! {
        p { (visible_lines(first)) }
        @if !rest.is_empty() { details { summary { "Causes" } pre { (visible_lines(rest)) } } }
    }
}

fn passed_over(
    visit: &Visit,
    id: &str,
    log: Option<Result<Option<Vec<PassedOver>>, Error>>,
) -> Markup {
    let mut passed = match log {
        Some(Ok(Some(passed))) => passed,
        Some(Ok(None)) => {
            return html! {
                p.soft {
                    "The server writes no processing log that you may see. Enable it with "
                    code { "ksql.logging.processing.topic.auto.create=true" } "."
                }
            };
        }
        Some(Err(error)) => return html! { (Refusal::from(error)) },
        None => return html! { p.soft { "Waiting for the processing log." } },
    };
    passed.retain(|entry| entry.query == id);
    let rows = html! {
        @for entry in passed.iter().take(PASSED_MAX) {
            tr {
                td.wide { (time(entry.time_ms)) }
                td.name {
                    @if let Some((key, offset)) = &entry.record {
                        a href=(visit.to().record(&key.topic, key.partition, *offset)) {
                            (visible(&key.topic)) " " (key.partition) ", offset " (offset)
                        }
                    } @else { span.soft { "not reported" } }
                }
                td.name { (visible_lines(&entry.reason)) }
            }
        }
    };
    let head = html! { th.wide { "Time" } th { "Record" } th { "Reason" } };
    html! {
        p.soft {
            @if passed.is_empty() { "None" } @else { (count(passed.len())) }
            " among the last " (count(ENTRIES_MAX)) " entries of the processing log."
            @if passed.len() > PASSED_MAX { " The latest " (PASSED_MAX) " are shown." }
        }
        @if !passed.is_empty() { (table("Skipped records", head, rows)) }
    }
}
