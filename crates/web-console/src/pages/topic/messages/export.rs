//! `/topics/NAME/export`: downloads all records that match a search.

use std::time::Duration;

use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::IntoResponse as _;
use futures_util::FutureExt as _;
use ottla_cluster_view::records::export::{CSV_HEADER, csv_line, json_line};
use ottla_cluster_view::records::{Record, Search, Selector};

use super::query::Query;
use crate::error::PageError;
use crate::pages::topic::Topic;
use crate::request_context::{PageResult, RequestContext};
use crate::streams::ChunkSender;

/// Maximum records per chunk of the file, and the time allowed for finding them.
const CHUNK_RECORDS_MAX: usize = 1000;
const CHUNK_TIMEOUT: Duration = Duration::from_secs(1);

/// An export format.
struct ExportFormat {
    extension: &'static str,
    media_type: &'static str,
    head: &'static str,
    line: fn(&Record) -> String,
}

const CSV: ExportFormat = ExportFormat {
    extension: "csv",
    media_type: "text/csv; charset=utf-8",
    head: CSV_HEADER,
    line: csv_line,
};
const JSON: ExportFormat = ExportFormat {
    extension: "jsonl",
    media_type: "application/x-ndjson",
    head: "",
    line: json_line,
};

pub(super) async fn show(context: &RequestContext, topic: &Topic) -> PageResult {
    if !context.config().exports {
        return Err(PageError::forbidden(
            "Exporting records is disabled: ottla.console.export.enable is false.",
        ));
    }
    let kind = match context.text("as") {
        "csv" => CSV,
        "json" => JSON,
        _ => return Err(PageError::invalid_input("The export format must be csv or json.")),
    };
    let (mut search, mut selector) = Query::from_request(context, topic)?.open().await?;
    // Fetch the first chunk before responding, so that its error can still be shown as a page.
    let first = kind.head.to_owned() + &next_chunk(&mut search, &mut selector, &kind).await?;
    let headers = [
        (CONTENT_TYPE, kind.media_type.to_owned()),
        (
            CONTENT_DISPOSITION,
            format!("attachment; filename=\"{}.{}\"", topic.name, kind.extension),
        ),
    ];
    let body = context.stream(|sender| send(first, search, selector, kind, sender).boxed())?;
    Ok((headers, body).into_response())
}

async fn send(
    first: String,
    mut search: Search,
    mut selector: Selector,
    kind: ExportFormat,
    sender: ChunkSender,
) -> Result<(), PageError> {
    sender.send(first).await;
    while !search.is_done() {
        sender.send(next_chunk(&mut search, &mut selector, &kind).await?).await;
    }
    Ok(())
}

/// Returns the next chunk. Fails if an outage has kept records from being read or decoded, because an
/// incomplete file would look complete.
async fn next_chunk(
    search: &mut Search,
    selector: &mut Selector,
    kind: &ExportFormat,
) -> Result<String, PageError> {
    let records = search.step(selector, CHUNK_RECORDS_MAX, CHUNK_TIMEOUT).await?;
    if let Some(gap) = search.gaps().pop() {
        let error = PageError::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("The file would be incomplete. {gap}"),
        );
        return Err(error.hint("Save the other partitions one by one, or try again later."));
    }
    if let Some(outage) = selector.registry_outage() {
        let message = format!("The file would be incomplete, because {outage}.");
        return Err(PageError::new(StatusCode::SERVICE_UNAVAILABLE, message)
            .hint("Try again later. To save undecoded values, choose Show as: Hex."));
    }
    Ok(records.iter().map(kind.line).collect())
}
