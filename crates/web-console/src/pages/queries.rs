//! `/queries`: the SQL editor, views, queries, streams and tables.

pub(super) mod editor;
pub(super) mod export;
mod masks;
mod query;
mod views;

use futures_util::future::join;
use maud::{Html, html};
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::services::ServiceKind;
use ottla_cluster_view::services::sql::{self, Catalog, Source};
use ottla_cluster_view::text::{visible, visible_lines};
use ottla_cluster_view_sql::statements::preview_statement;

use crate::parts::services::{lags, state};
use crate::parts::table::{LIST, table};
use crate::parts::values::{link, or_dash};
use crate::request_context::{PageResult, RequestContext};

/// Statements in the list are truncated to this length.
const STATEMENT_CHARACTERS_MAX: usize = 200;

pub(super) async fn show(context: &RequestContext) -> PageResult {
    if let Some(form_id) = context.parameter(editor::PROGRESS) {
        return Ok(editor::progress(context, form_id));
    }
    let service = context.service(ServiceKind::Sql).await?;
    let catalog = masks::catalog(context, &service).await;
    match context.parameter("id") {
        Some(id) => query::show(context, &catalog?, id).await,
        // Keep a rejected statement in the editor, even if the catalog cannot be loaded.
        None if matches!(context.action(), editor::RUN | export::EXPORT) => {
            page(context, &catalog.unwrap_or_default(), html! {}).await
        }
        None => page(context, &catalog?, html! {}).await,
    }
}

pub(super) async fn submit(context: &RequestContext) -> PageResult {
    let service = &context.service(ServiceKind::Sql).await?;
    match context.action() {
        editor::RUN => {
            let causes = masks::check_script(context, service).await?;
            let results = editor::run(context, service, &causes).await?;
            page(context, &masks::catalog(context, service).await.unwrap_or_default(), results)
                .await
        }
        export::EXPORT => {
            let causes = masks::check_script(context, service).await?;
            export::submit(context, service, causes).await
        }
        _ => query::submit(context, service, context.text("id")).await,
    }
}

async fn page(context: &RequestContext, catalog: &Catalog, results: Html) -> PageResult {
    let (is_loading, queries) = queries(context, catalog).await;
    let is_empty = catalog.sources.is_empty() && catalog.views.is_empty();
    context.page("Queries", html! {
        (editor::form(context))
        (results)
        @if !is_empty { div.bar.apart { (context.filter_box("Filter queries, streams and tables", &[])) } }
        div id=(LIST) data-late[is_loading] {
            @if !is_empty {
                (views::list(context, &catalog.views))
                (queries)
                (push_queries(context, catalog))
                (sources(context, &catalog.sources))
            }
            @else if !context.is_writable() { p.empty { "No streams or tables yet." } }
            @else if !context.request.is_post {
                p.empty {
                    "No streams or tables yet. Create one on a topic: "
                    code data-syntax="sql" { "CREATE STREAM orders (id BIGINT) WITH (KAFKA_TOPIC='orders', VALUE_FORMAT='JSON');" }
                }
            }
        }
    })
}

/// Returns whether the statistics are still loading, and the rendered list.
async fn queries(context: &RequestContext, catalog: &Catalog) -> (bool, Html) {
    let others = catalog.queries.iter().filter(|query| query.view.is_none());
    let mut queries: Vec<_> = others.filter(|query| context.passes_filter(&query.id)).collect();
    if queries.is_empty() {
        return (
            false,
            html! { h2 { "Persistent queries" } p.soft { "None. CREATE STREAM … AS SELECT starts one." } },
        );
    }
    queries.sort_by_key(|query| !query.has_failed());
    let (shown, pager) = context.paged(&queries);
    let skipped = sql::skipped_records(context.admin(), context.client(), catalog);
    let statistics = context.with_deadline(join(lags(context.admin()), skipped)).await;
    let is_loading = statistics.is_none();
    let (lags, skipped) =
        statistics.map(|(lags, skipped)| (lags, skipped.ok().flatten())).unwrap_or_default();
    let head = html! {
        th { "Query" } th { "State" } th.number { "Lag" } th.number { "Skipped" } th.wide { "Text" }
    };
    let rows = html! {
        @for query in shown {
            @let skipped = skipped.as_ref().map(|all| all.iter().filter(|one| one.query == query.id).count());
            @let cause = query.cause.as_deref().and_then(|cause| cause.lines().next());
            tr {
                td.name { (link(&context.urls().query(&query.id), &query.id)) }
                td.name { (state(&query.state)) @if let Some(cause) = cause { " " (visible(cause)) } }
                td.number { (or_dash(lags.get(&query.group).copied().map(count))) }
                td.number.warn[skipped > Some(0)] { (or_dash(skipped.map(count))) }
                td.wide { code data-syntax="sql" { (visible_lines(&truncate_statement(&query.statement))) } }
            }
        }
    };
    (
        is_loading,
        html! { h2 { "Persistent queries" } (table("Persistent queries", head, rows)) (pager) },
    )
}

fn push_queries(context: &RequestContext, catalog: &Catalog) -> Html {
    let queries: Vec<_> =
        catalog.push_queries.iter().filter(|query| context.passes_filter(&query.id)).collect();
    let rows = html! {
        @for query in &queries {
            tr {
                td.name { (link(&context.urls().query(&query.id), &query.id)) }
                td.name { code data-syntax="sql" { (visible_lines(&truncate_statement(&query.statement))) } }
            }
        }
    };
    html! {
        @if !queries.is_empty() {
            h2 { "Push queries" }
            (table("Push queries", html! { th { "Query" } th { "Text" } }, rows))
        }
    }
}

fn truncate_statement(statement: &str) -> String {
    match statement.char_indices().nth(STATEMENT_CHARACTERS_MAX) {
        Some((end, _)) => format!("{} …", &statement[..end]),
        None => statement.to_owned(),
    }
}

fn sources(context: &RequestContext, all: &[Source]) -> Html {
    let sources: Vec<_> = all.iter().filter(|source| context.passes_filter(&source.name)).collect();
    let (shown, pager) = context.paged(&sources);
    let head = html! { th { "Name" } th { "Kind" } th { "Topic" } th.wide { "Key format" } th.wide { "Value format" } };
    let rows = html! {
        @for source in shown {
            tr {
                td.name { (link(&editor::with_statement(context, &preview_statement(&source.name)), &source.name)) }
                td { @if source.is_table { "table" } @else { "stream" } }
                td.name { (link(&context.urls().topic(&source.topic), &source.topic)) }
                td.wide { (visible(&source.key_format)) } td.wide { (visible(&source.value_format)) }
            }
        }
    };
    let tables = all.iter().filter(|source| source.is_table).count();
    html! {
        h2 {
            "Streams and tables "
            span.soft { (pluralize(all.len() - tables, "stream")) ", " (pluralize(tables, "table")) }
        }
        @if shown.is_empty() { p.soft { "No stream or table matches the filter." } }
        @else { (table("Streams and tables", head, rows)) (pager) }
    }
}
