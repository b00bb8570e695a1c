//! `/queries`: the SQL editor, persistent queries, streams and tables.
//!
//! # Layout
//! - `editor`: runs statements and shows their results
//! - `query`: one query with its lag, failures and skipped records

mod editor;
mod query;

use futures_util::future::join;
use maud::{Markup, html};
use ottla_cluster_view::figures::{count, counted};
use ottla_cluster_view::services::ServiceKind;
use ottla_cluster_view::services::sql::{self, Catalog, Source};
use ottla_cluster_view::text::{visible, visible_lines};

use crate::parts::services::{lags, state};
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::visit::{Answer, Visit};

/// Statements in the list are truncated to this length.
const STATEMENT_CHARACTERS_MAX: usize = 200;

pub(super) async fn show(visit: &Visit) -> Answer {
    let service = visit.service(ServiceKind::Sql).await?;
    let catalog = sql::catalog(&service).await;
    match visit.given("id") {
        Some(id) => query::show(visit, &catalog?, id).await,
        // Keep a rejected statement in the editor, even if the catalog cannot be loaded.
        None if visit.action() == editor::RUN => {
            page(visit, &catalog.unwrap_or_default(), html! {}).await
        }
        None => page(visit, &catalog?, html! {}).await,
    }
}

pub(super) async fn change(visit: &Visit) -> Answer {
    let service = &visit.service(ServiceKind::Sql).await?;
    if visit.action() != editor::RUN {
        return query::change(visit, service, visit.text("id")).await;
    }
    let results = editor::run(visit, service).await?;
    page(visit, &sql::catalog(service).await.unwrap_or_default(), results).await
}

async fn page(visit: &Visit, catalog: &Catalog, results: Markup) -> Answer {
    let (is_late, queries) = queries(visit, catalog).await;
    let is_empty = catalog.sources.is_empty();
    visit.page("Queries", html! {
        (editor::form(visit))
        (results)
        @if !is_empty { div.bar.apart { (visit.filter_box("Filter queries, streams and tables", &[])) } }
        div id=(LIST) data-late[is_late] {
            @if !is_empty { (queries) (sources(visit, &catalog.sources)) }
            @else if !visit.asked.is_change {
                p.empty {
                    "No streams or tables yet. Create one on a topic: "
                    code { "CREATE STREAM orders (id BIGINT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');" }
                }
            }
        }
    })
}

/// Returns whether the statistics are still loading, and the rendered list.
async fn queries(visit: &Visit, catalog: &Catalog) -> (bool, Markup) {
    let mut queries: Vec<_> =
        catalog.queries.iter().filter(|query| visit.passes_filter(&query.id)).collect();
    if queries.is_empty() {
        return (
            false,
            html! { h2 { "Persistent queries" } p.soft { "None. CREATE STREAM … AS SELECT starts one." } },
        );
    }
    queries.sort_by_key(|query| !query.has_failed());
    let (shown, pager) = visit.paged(&queries);
    let passed = sql::passed_over(visit.admin(), visit.client(), catalog);
    let figures = visit.in_time(join(lags(visit.admin()), passed)).await;
    let is_late = figures.is_none();
    let (lags, passed) =
        figures.map(|(lags, passed)| (lags, passed.ok().flatten())).unwrap_or_default();
    let head = html! {
        th { "Query" } th { "State" } th.number { "Lag" } th.number { "Skipped" } th.wide { "Text" }
    };
    let rows = html! {
        @for query in shown {
            @let passed = passed.as_ref().map(|all| all.iter().filter(|one| one.query == query.id).count());
            @let cause = query.cause.as_deref().and_then(|cause| cause.lines().next());
            tr {
                td.name { (link(&visit.to().query(&query.id), &query.id)) }
                td.name { (state(&query.state)) @if let Some(cause) = cause { " " (visible(cause)) } }
                td.number { (or_dash(lags.get(&query.group).copied().map(count))) }
                td.number.warn[passed > Some(0)] { (or_dash(passed.map(count))) }
                td.wide { code { (visible_lines(&beginning(&query.statement))) } }
            }
        }
    };
    (
        is_late,
        html! { h2 { "Persistent queries" } (table("Persistent queries", head, rows)) (pager) },
    )
}

fn beginning(statement: &str) -> String {
    match statement.char_indices().nth(STATEMENT_CHARACTERS_MAX) {
        Some((end, _)) => format!("{} …", &statement[..end]),
        None => statement.to_owned(),
    }
}

fn sources(visit: &Visit, all: &[Source]) -> Markup {
    let sources: Vec<_> = all.iter().filter(|source| visit.passes_filter(&source.name)).collect();
    let (shown, pager) = visit.paged(&sources);
    let head = html! { th { "Name" } th { "Kind" } th { "Topic" } th.wide { "Key format" } th.wide { "Value format" } };
    let rows = html! {
        @for source in shown {
            tr {
                td.name { (link(&editor::with_statement(visit, &source.first_rows()), &source.name)) }
                td { @if source.is_table { "table" } @else { "stream" } }
                td.name { (link(&visit.to().topic(&source.topic), &source.topic)) }
                td.wide { (visible(&source.key_format)) } td.wide { (visible(&source.value_format)) }
            }
        }
    };
    let tables = all.iter().filter(|source| source.is_table).count();
    html! {
        h2 {
            "Streams and tables "
            span.soft { (counted(all.len() - tables, "stream")) ", " (counted(tables, "table")) }
        }
        @if shown.is_empty() { p.soft { "No stream or table matches the filter." } }
        @else { (table("Streams and tables", head, rows)) (pager) }
    }
}
