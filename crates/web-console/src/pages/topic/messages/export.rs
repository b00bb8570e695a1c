//! `/topics/NAME/export`: downloads all records that match a search.

use std::time::Duration;

use axum::http::StatusCode;
use axum::http::header::{CONTENT_DISPOSITION, CONTENT_TYPE};
use axum::response::IntoResponse as _;
use futures_util::FutureExt as _;
use ottla_cluster_view::records::export::{CSV_HEAD, csv_line, json_line};
use ottla_cluster_view::records::{Record, Search, Selector};

use super::query::Query;
use crate::pages::topic::Topic;
use crate::refusal::Refusal;
use crate::streams::Outlet;
use crate::visit::{Answer, Visit};

/// Maximum records per chunk of the file, and the time allowed for finding them.
const CHUNK_RECORDS_MAX: usize = 1000;
const CHUNK_TIMEOUT: Duration = Duration::from_secs(1);

/// An export format.
struct Kind {
    extension: &'static str,
    media_type: &'static str,
    head: &'static str,
    line: fn(&Record) -> String,
}

const CSV: Kind = Kind {
    extension: "csv",
    media_type: "text/csv; charset=utf-8",
    head: CSV_HEAD,
    line: csv_line,
};
const JSON: Kind =
    Kind { extension: "jsonl", media_type: "application/x-ndjson", head: "", line: json_line };

pub(super) async fn show(visit: &Visit, topic: &Topic) -> Answer {
    if !visit.config().exports {
        return Err(Refusal::forbidden(
            "Exporting records is disabled: ottla.console.export.enable is false.",
        ));
    }
    let kind = match visit.text("as") {
        "csv" => CSV,
        "json" => JSON,
        _ => return Err(Refusal::mistake("The export format must be csv or json.")),
    };
    let (mut search, mut selector) = Query::of(visit, topic)?.open().await?;
    // Fetch the first chunk before responding, so that its error can still be shown as a page.
    let first = kind.head.to_owned() + &piece(&mut search, &mut selector, &kind).await?;
    let headers = [
        (CONTENT_TYPE, kind.media_type.to_owned()),
        (
            CONTENT_DISPOSITION,
            format!("attachment; filename=\"{}.{}\"", topic.name, kind.extension),
        ),
    ];
    let body = visit.stream(|outlet| send(first, search, selector, kind, outlet).boxed())?;
    Ok((headers, body).into_response())
}

async fn send(
    first: String,
    mut search: Search,
    mut selector: Selector,
    kind: Kind,
    outlet: Outlet,
) -> Result<(), Refusal> {
    outlet.send(first).await;
    while !search.is_done() {
        outlet.send(piece(&mut search, &mut selector, &kind).await?).await;
    }
    Ok(())
}

/// Returns the next chunk. Fails if any records were skipped, because an incomplete file would look
/// complete.
async fn piece(
    search: &mut Search,
    selector: &mut Selector,
    kind: &Kind,
) -> Result<String, Refusal> {
    let records = search.step(selector, CHUNK_RECORDS_MAX, CHUNK_TIMEOUT).await?;
    if let Some(gap) = search.gaps().pop() {
        let refusal = Refusal::new(
            StatusCode::SERVICE_UNAVAILABLE,
            format!("The file would be incomplete. {gap}"),
        );
        return Err(refusal.hint("Save the other partitions one by one, or try again later."));
    }
    Ok(records.iter().map(kind.line).collect())
}
