//! Runs statements and shows their results. A URL can prefill the editor, but only a form
//! submission runs a statement.

use std::time::Duration;

use axum::response::{IntoResponse as _, Response};
use maud::{Html, html};
use ottla_cluster_view::format::{count, pluralize};
use ottla_cluster_view::services::Service;
use ottla_cluster_view::text::{visible, visible_lines};
use ottla_cluster_view_sql::masked_causes::MaskedCauses;
use ottla_cluster_view_sql::statements::{self, Options};
use ottla_cluster_view_sql::{StatementResult, Table};

use super::export;
use crate::error::PageError;
use crate::parts::address::PageUrl;
use crate::parts::table::table;
use crate::request_context::RequestContext;
use crate::sessions::random_id;

pub(in crate::pages) const RUN: &str = "run";
pub(super) const PROGRESS: &str = "progress";
pub(super) const STATEMENT: &str = "statement";
pub(super) const FROM: &str = "from";
const FORM_ID: &str = "form-id";

/// Push query time limits, in seconds. The first is the default.
const PUSH_SECONDS: [u64; 3] = [5, 15, 60];
/// Number of characters shown in a cell. The rest is collapsed.
const CELL_CHARACTERS_MAX: usize = 2000;

/// Returns a URL that opens the editor prefilled with `statement`.
pub(super) fn with_statement(context: &RequestContext, statement: &str) -> PageUrl {
    context.urls().page(&["queries"]).with(STATEMENT, statement)
}

pub(super) fn form(context: &RequestContext) -> Html {
    let times = PUSH_SECONDS.map(|seconds| (seconds.to_string(), format!("{seconds} s")));
    let form_id = random_id();
    let progress_url = context.urls().page(&["queries"]).with(PROGRESS, &form_id);
    context.read_only_form(&context.urls().page(&["queries"]), RUN, html! {
        (context.text_area("Statement", STATEMENT, "", 6))
        button.primary { "Run" }
        (context.select("SELECT reads from", FROM, &[("oldest", "the oldest record"), ("newest", "now on")]))
        (context.select("Push queries end after", "seconds", &times))
        input type="hidden" name=(FORM_ID) value=(form_id) data-progress=(progress_url);
    })
}

/// Responds with the progress of the statements that a form submitted, as plain text.
pub(super) fn progress(context: &RequestContext, form_id: &str) -> Response {
    context.console.scripts.progress(&context.request.browser_id, form_id).into_response()
}

/// Returns the submitted statements. Line breaks are normalized, so that the console and the server
/// agree on where a comment ends.
pub(in crate::pages) fn script(context: &RequestContext) -> String {
    context.text(STATEMENT).replace("\r\n", "\n").replace('\r', "\n")
}

/// Returns whether a `SELECT` reads streams from their earliest offset.
pub(super) fn is_from_oldest(context: &RequestContext) -> bool {
    context.text(FROM) != "newest"
}

/// Runs the submitted statements and renders their results, followed by the error if a statement
/// failed.
pub(super) async fn run(
    context: &RequestContext,
    service: &Service,
    causes: &MaskedCauses,
) -> Result<Html, PageError> {
    let seconds =
        context.number("seconds", "Seconds")?.filter(|seconds| PUSH_SECONDS.contains(seconds));
    let options = Options {
        push_duration: Duration::from_secs(seconds.unwrap_or(PUSH_SECONDS[0])),
        is_from_oldest: is_from_oldest(context),
    };
    let text = script(context);
    let script = context.console.scripts.start(&context.request.browser_id, context.text(FORM_ID));
    let on_progress = |message: &str| script.report(message);
    let (outcomes, failure) = statements::run(service, &text, options, causes, &on_progress).await;
    let failure = failure.map(PageError::from);
    if outcomes.is_empty() {
        return Err(failure.unwrap_or_else(|| {
            PageError::invalid_input("Type a statement, such as SHOW STREAMS;")
        }));
    }
    let names_each = outcomes.len() > 1 || failure.is_some();
    let mut tables = 0;
    let mut export_settings = export::Settings::default();
    Ok(html! {
        h2 { "Result" }
        @for outcome in &outcomes {
            @if names_each { pre.statement data-syntax="sql" { (visible_lines(&outcome.statement)) } }
            (result(context, outcome, &mut tables))
            (export_settings.form(context, outcome))
        }
        @if let Some(failure) = failure { (failure.hint("The statements after this one were not run.")) }
    })
}

/// Renders a statement's result. `tables` counts the page's tables, so that each gets a unique
/// label.
fn result(context: &RequestContext, outcome: &StatementResult, tables: &mut usize) -> Html {
    let first = *tables + 1;
    *tables += outcome.tables.len();
    html! {
        @for (index, one) in outcome.tables.iter().enumerate() {
            @if outcome.tables.len() > 1 && !one.name.is_empty() { h3 { (visible(&one.name)) } }
            (rows(one, first + index))
        }
        @if !outcome.notes.is_empty() {
            div role="status" {
                @for remark in &outcome.notes { p { (visible_lines(remark)) } }
                @if let Some(id) = &outcome.query { p { a href=(context.urls().query(id)) { "Open the query" } } }
            }
        }
    }
}

fn rows(result: &Table, number: usize) -> Html {
    let head = html! { @for column in &result.columns { th { (visible(column)) } } };
    let rows =
        html! { @for row in &result.rows { tr { @for value in row { td { (cell(value)) } } } } };
    html! {
        @if !result.rows.is_empty() { div.result { (table(&format!("Result {number}"), head, rows)) } }
        p.soft { (pluralize(result.rows.len(), "row")) }
    }
}

fn cell(value: &str) -> Html {
    let end = value.char_indices().nth(CELL_CHARACTERS_MAX).map_or(value.len(), |(end, _)| end);
    let (shown, rest) = value.split_at(end);
    html! {
        (visible_lines(shown))
        @if !rest.is_empty() { details { summary { (count(rest.len())) " more bytes" } (visible_lines(rest)) } }
    }
}
