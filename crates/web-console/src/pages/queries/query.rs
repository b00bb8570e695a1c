//! `/queries?id=`: one query.

use futures_util::future::join;
use maud::{Html, html};
use ottla_client::Error;
use ottla_cluster_view::flow;
use ottla_cluster_view::format::count;
use ottla_cluster_view::records::HIDDEN_REASON;
use ottla_cluster_view::services::Service;
use ottla_cluster_view::services::sql::{
    self, Catalog, ENTRIES_MAX, PAUSED, Query, SkippedRecord, Source,
};
use ottla_cluster_view::text::{shell_quote, visible, visible_lines};
use ottla_cluster_view_sql::statements::control_statement;

use crate::error::PageError;
use crate::parts::services::{backlog, state};
use crate::parts::table::table;
use crate::parts::values::{link, time};
use crate::request_context::{PageResult, RequestContext};

/// Form actions.
const PAUSE: &str = "pause";
const RESUME: &str = "resume";
const TERMINATE: &str = "terminate";

/// Maximum number of skipped records listed.
const SKIPPED_MAX: usize = 50;
const REFRESH_SECONDS: u8 = 10;

pub(super) async fn show(context: &RequestContext, catalog: &Catalog, id: &str) -> PageResult {
    if let Some(query) = catalog.push_queries.iter().find(|query| query.id == id) {
        return show_push(context, query);
    }
    let query = find(catalog, id)?;
    let topics = query.topics();
    let (positions, skipped) = join(
        context.with_deadline(flow::backlog(context.admin(), &query.group, &topics)),
        context.with_deadline(sql::skipped_records(context.admin(), context.client(), catalog)),
    )
    .await;
    let view = query.view.as_ref().and_then(|view| view.materialization.as_ref());
    let (action, name) = if query.state == PAUSED { (RESUME, "Resume") } else { (PAUSE, "Pause") };
    context.page(id, html! {
        p.facts {
            (sources(context, "reads", &query.sources))
            @for topic in topics.iter().filter(|topic| query.sources.iter().all(|source| source.topic != **topic)) {
                span { "reads " (link(&context.urls().topic(topic), topic)) }
            }
            (sources(context, "writes", &query.sinks))
        }
        pre.statement data-syntax="sql" { (visible_lines(&query.statement)) }
        div #status data-late[positions.is_none() || skipped.is_none()] data-refresh=(REFRESH_SECONDS) {
            div.bar {
                span { (state(view.map_or(&query.state, |view| &view.status))) }
                (context.form(&context.current_url(), action, html! { button { (name) } }))
            }
            (failures(query))
            (statistics(query))
            h2 { "Skipped records" }
            (skipped_records(context, query, skipped))
            (backlog(context, &query.group, positions))
        }
        (context.collapsed_form("Terminate", TERMINATE, html! {
            p.full {
                "This permanently stops the query and deletes its state and offsets. The \
                 stream or table that it "
                "writes to is kept, but receives no more rows from it."
            }
            (context.confirmation(id, "Terminate the query"))
        }))
    })
}

fn show_push(context: &RequestContext, query: &Query) -> PageResult {
    context.page(
        &query.id,
        html! {
            p.facts { span { "push query" } (sources(context, "reads", &query.sources)) }
            pre.statement data-syntax="sql" { (visible_lines(&query.statement)) }
            (context.collapsed_form("Terminate", TERMINATE, html! {
                p.full { "This stops the query and ends its client's results." }
                (context.confirmation(&query.id, "Terminate the query"))
            }))
        },
    )
}

pub(super) async fn submit(context: &RequestContext, service: &Service, id: &str) -> PageResult {
    let (keyword, result, next) = match context.action() {
        PAUSE => ("PAUSE", "Paused", context.current_url()),
        RESUME => ("RESUME", "Resumed", context.current_url()),
        TERMINATE => {
            context.check_confirmation(id)?;
            ("TERMINATE", "Terminated", context.urls().page(&["queries"]))
        }
        _ => return Err(PageError::unknown_action()),
    };
    // Check that the query exists, because an ID of `ALL` would affect every query.
    find(&sql::catalog(service).await?, id)?;
    let statement = control_statement(keyword, id);
    sql::send(service, &statement).await?;
    let urls = service.urls();
    let url = shell_quote(urls.split(',').next().unwrap_or_default());
    let command = format!("ottla sql {url} --execute {}", shell_quote(&statement));
    context.redirect_with_notice(&next, format!("{result} the query {id}."), Some(command))
}

fn find<'a>(catalog: &'a Catalog, id: &str) -> Result<&'a Query, PageError> {
    let query = catalog.queries.iter().chain(&catalog.push_queries).find(|query| query.id == id);
    query.ok_or_else(|| PageError::not_found(format!("There is no query {id}.")))
}

fn sources(context: &RequestContext, relation: &str, sources: &[Source]) -> Html {
    html! {
        @for source in sources {
            @let topic = link(&context.urls().topic(&source.topic), &source.topic);
            span { (relation) " " b { (visible(&source.name)) } " in " (topic) }
        }
    }
}

fn failures(query: &Query) -> Html {
    let rows = html! {
        @for (time_ms, message) in &query.errors {
            tr { td { (time(*time_ms)) } td.name { (collapsed(message)) } }
        }
    };
    let view = query.view.as_ref().and_then(|view| view.materialization.as_ref());
    let cause = view.and_then(|view| view.cause.as_ref()).or(query.cause.as_ref());
    html! {
        @if let Some(cause) = cause { div.failure { (collapsed(cause)) } }
        @if !query.errors.is_empty() {
            h2 { "Failures" }
            (table("Failures", html! { th { "Time" } th { "Reason" } }, rows))
        }
    }
}

fn statistics(query: &Query) -> Html {
    let rows = html! {
        @for (name, value) in &query.statistics {
            tr { td { (visible(name)) } td.name { (visible(value)) } }
        }
    };
    html! {
        @if !query.statistics.is_empty() {
            h2 { "Statistics" }
            (table("Statistics", html! { th { "Name" } th { "Value for all servers" } }, rows))
        }
    }
}

/// Renders the first line of a message, with the remaining lines collapsed.
fn collapsed(message: &str) -> Html {
    let (first, rest) = message.trim().split_once('\n').unwrap_or((message, ""));
    html! {
        p { (visible_lines(first)) }
        @if !rest.is_empty() { details { summary { "Causes" } pre { (visible_lines(rest)) } } }
    }
}

fn skipped_records(
    context: &RequestContext,
    query: &Query,
    log: Option<Result<Option<Vec<SkippedRecord>>, Error>>,
) -> Html {
    let mut skipped = match log {
        Some(Ok(Some(skipped))) => skipped,
        Some(Ok(None)) => {
            return html! {
                p.soft {
                    "The server writes no processing log that you may see. Enable it with "
                    code { "ksql.logging.processing.topic.auto.create=true" } "."
                }
            };
        }
        Some(Err(error)) => return html! { (PageError::from(error)) },
        None => return html! { p.soft { "Waiting for the processing log." } },
    };
    skipped.retain(|entry| entry.query == query.id);
    let is_masked = context.config().masks.covers_any(&query.topics());
    let rows = html! {
        @for entry in skipped.iter().take(SKIPPED_MAX) {
            tr {
                td.wide { (time(entry.time_ms)) }
                td.name {
                    @if let Some((key, offset)) = &entry.record {
                        a href=(context.urls().record(&key.topic, key.partition, *offset)) {
                            (visible(&key.topic)) " " (key.partition) ", offset " (offset)
                        }
                    } @else { span.soft { "not reported" } }
                }
                td.name { @if is_masked { (HIDDEN_REASON) } @else { (visible_lines(&entry.reason)) } }
            }
        }
    };
    let head = html! { th.wide { "Time" } th { "Record" } th { "Reason" } };
    html! {
        p.soft {
            @if skipped.is_empty() { "None" } @else { (count(skipped.len())) }
            " among the last " (count(ENTRIES_MAX)) " entries of the processing log."
            @if skipped.len() > SKIPPED_MAX { " The latest " (SKIPPED_MAX) " are shown." }
        }
        @if !skipped.is_empty() { (table("Skipped records", head, rows)) }
    }
}
