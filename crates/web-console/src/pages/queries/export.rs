//! Downloads the result of a `SELECT` without `EMIT`.
//!
//! The page shows only the first rows of a result, so an export runs the query again and streams
//! all of its rows. If the query fails or ends early, the download is aborted.

use std::collections::HashMap;

use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::IntoResponse as _;
use futures_util::FutureExt as _;
use maud::{Html, html};
use ottla_cluster_view::services::Service;
use ottla_cluster_view_sql::StatementResult;
use ottla_cluster_view_sql::masked_causes::MaskedCauses;
use ottla_cluster_view_sql::statements::STATEMENTS_MAX;
use ottla_http_client::OpenBody;
use ottla_rows::csv::BYTE_ORDER_MARK;
use ottla_rows::response::{Decoder, Item, TERMINATED};
use ottla_rows::{Format, RowWriter};
use ottla_sql_language::parser::request::Command;
use ottla_sql_language::parser::syntax::Statement;
use ottla_sql_language::parser::{parse_script, statement_ranges};
use ottla_sql_language::rules::Language;
use ottla_sql_language::types::column_names;
use serde_json::json;

use super::editor;
use crate::error::PageError;
use crate::request_context::{PageResult, RequestContext};
use crate::streams::ChunkSender;

pub(in crate::pages) const EXPORT: &str = "export";

/// A file format.
struct ExportFormat {
    format: Format,
    file_name: &'static str,
    media_type: &'static str,
    head: &'static str,
}

const CSV: ExportFormat = ExportFormat {
    format: Format::Spreadsheet,
    file_name: "result.csv",
    media_type: "text/csv; charset=utf-8",
    head: BYTE_ORDER_MARK,
};
const JSON: ExportFormat = ExportFormat {
    format: Format::Json,
    file_name: "result.jsonl",
    media_type: "application/x-ndjson",
    head: "",
};

/// The settings and variables of a script, with the statements that set them.
#[derive(Default)]
pub(super) struct Settings {
    statements: String,
    properties: HashMap<String, String>,
    variables: HashMap<String, String>,
}

/// The role of a statement in an export.
#[derive(PartialEq, Eq)]
enum Role {
    Setting,
    FiniteQuery,
    Other,
}

impl Settings {
    /// Renders the export buttons of a result, if it has any. Call this for each statement in order.
    pub(super) fn form(&mut self, context: &RequestContext, result: &StatementResult) -> Html {
        if self.read(&result.statement) != Role::FiniteQuery || !context.config().exports {
            return html! {};
        }
        let script = format!("{}{}", self.statements, result.statement);
        let fields = html! {
            input type="hidden" name=(editor::STATEMENT) value=(script);
            input type="hidden" name=(editor::FROM) value=(context.text(editor::FROM));
            span.soft { "Run again and save all rows as" }
            button name="as" value="csv" { "CSV" }
            button name="as" value="json" { "JSON lines" }
        };
        context.read_only_form(&context.urls().page(&["queries"]), EXPORT, fields)
    }

    /// Classifies a statement, and applies it if it is a setting.
    fn read(&mut self, text: &str) -> Role {
        let commands = parse_script(&terminated(text), &self.variables, &mut HashMap::new());
        // A variable can expand to further statements.
        let Ok([Command::Statement(parsed)]) = commands.as_deref() else { return Role::Other };
        match &parsed.statement {
            Statement::Select(query) if query.emit.is_none() => return Role::FiniteQuery,
            Statement::Set(key, value) => drop(self.properties.insert(key.clone(), value.clone())),
            Statement::Unset(key) => drop(self.properties.remove(key)),
            Statement::Define(name, value) => {
                self.variables.insert(name.clone(), value.clone());
            }
            Statement::Undefine(name) => drop(self.variables.remove(name)),
            _ => return Role::Other,
        }
        self.statements += text;
        self.statements.push('\n');
        Role::Setting
    }
}

/// Runs the submitted query, which only settings may precede, and responds with a file.
pub(super) async fn submit(
    context: &RequestContext,
    service: &Service,
    causes: MaskedCauses,
) -> PageResult {
    if !context.config().exports {
        return Err(PageError::forbidden(
            "Exporting results is disabled: ottla.console.export.enable is false.",
        ));
    }
    let kind = match context.text("as") {
        "csv" => CSV,
        "json" => JSON,
        _ => return Err(PageError::invalid_input("The export format must be csv or json.")),
    };
    let script = editor::script(context);
    let Some((mut settings, query)) = parse(&script) else {
        return Err(PageError::invalid_input("Only a single SELECT without EMIT can be exported."));
    };
    if !settings.properties.keys().any(|key| key.ends_with("auto.offset.reset")) {
        let reset = if editor::is_from_oldest(context) { "earliest" } else { "latest" };
        settings.properties.insert("auto.offset.reset".to_owned(), reset.to_owned());
    }
    let request = json!({
        "ksql": query,
        "streamsProperties": settings.properties,
        "sessionVariables": settings.variables,
    });
    let path = format!("/query?{}", Language::Postgresql.url_parameter());
    let response =
        service.open(&path, &request).await.map_err(|error| causes.hide_in_error(error))?;
    let headers = [
        (CONTENT_TYPE, kind.media_type.to_owned()),
        (CONTENT_DISPOSITION, format!("attachment; filename=\"{}\"", kind.file_name)),
    ];
    let body = context.stream(|sender| send(response, kind, causes, sender).boxed())?;
    Ok((headers, body).into_response())
}

/// Splits a script into its settings and its last statement, which must be a finite query.
fn parse(script: &str) -> Option<(Settings, String)> {
    let ranges = statement_ranges(script);
    let mut statements = ranges.into_iter().map(|(start, end)| script[start..end].trim());
    let query = statements.next_back()?;
    let mut settings = Settings::default();
    let is_valid = statements.len() < STATEMENTS_MAX
        && statements.all(|statement| settings.read(statement) == Role::Setting)
        && settings.read(query) == Role::FiniteQuery;
    is_valid.then(|| (settings, terminated(query)))
}

/// Adds a missing semicolon, on a new line in case the statement ends with a comment.
fn terminated(statement: &str) -> String {
    if statement.ends_with(';') { statement.to_owned() } else { format!("{statement}\n;") }
}

async fn send(
    mut response: OpenBody,
    kind: ExportFormat,
    causes: MaskedCauses,
    sender: ChunkSender,
) -> Result<(), PageError> {
    let mut decoder = Decoder::default();
    let mut writer = None;
    sender.send(kind.head).await;
    while let Some(chunk) = response.next().await.map_err(incomplete)? {
        let items = decoder.push(&chunk).map_err(incomplete)?;
        sender.send(format_items(items, kind.format, &causes, &mut writer)?).await;
    }
    let items = decoder.finish().map_err(incomplete)?;
    sender.send(format_items(items, kind.format, &causes, &mut writer)?).await;
    Ok(())
}

/// Formats the rows among `items`. The header creates the writer.
fn format_items(
    items: Vec<Item>,
    format: Format,
    causes: &MaskedCauses,
    writer: &mut Option<RowWriter>,
) -> Result<String, PageError> {
    let mut rows = Vec::new();
    for item in items {
        match item {
            Item::Header { schema } => {
                *writer = Some(RowWriter::new(format, column_names(&schema), None));
            }
            Item::Row(row) => rows.push(row),
            Item::End(reason) if reason == TERMINATED => return Err(incomplete(reason)),
            Item::Error(message) => return Err(incomplete(causes.hide_in_message(&message))),
            _ => {}
        }
    }
    Ok(writer.as_mut().map(|writer| writer.format_rows(&rows)).unwrap_or_default())
}

fn incomplete(reason: impl std::fmt::Display) -> PageError {
    PageError::new(StatusCode::BAD_GATEWAY, format!("The file would be incomplete: {reason}"))
}
