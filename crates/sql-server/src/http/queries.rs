//! Streams query results in HTTP responses.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream::unfold;

use super::respond;
use crate::error::ApiError;
use crate::select::output::{Encoder, ResponseFormat};
use crate::select::{self, QueryOutput, QueryResult, ResultItem, RowStream};
use crate::server::Server;
use crate::statements::Session;

/// Maximum size of a pull query result that is buffered and sent in one piece.
const BUFFERED_BYTES_MAX: usize = 64 * 1024;
/// How long to wait for a pull query to finish before streaming its rows.
const BUFFER_TIMEOUT: Duration = Duration::from_millis(100);
/// Interval between keep-alive messages while responding to a forwarded query.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs a request's query. With `sends_warnings`, the result also reports skipped records and
/// failed expressions.
pub(super) async fn run(
    server: &Arc<Server>,
    statement: &str,
    session: Session,
    format: ResponseFormat,
    sends_warnings: bool,
) -> Result<Response, ApiError> {
    match select::run(server, statement, session).await? {
        QueryOutput::RowStream(result) => {
            Ok(respond(200, format.content_type(), rows(format, result, sends_warnings).await))
        }
        QueryOutput::Printed(printed) => {
            let lines = unfold(printed.lines, |mut lines| async move {
                let line = lines.recv().await?;
                Some((Ok::<_, Infallible>(Bytes::from(line + "\n")), lines))
            });
            Ok(respond(200, "text/plain", Body::from_stream(lines)))
        }
    }
}

/// Streams a result as its rows arrive. A short result from a table is sent in one piece.
async fn rows(format: ResponseFormat, result: QueryResult, sends_warnings: bool) -> Body {
    let (encoder, begin) = Encoder::begin(format, &result, sends_warnings);
    let is_table = matches!(result.rows, RowStream::Table(_)) && format != ResponseFormat::Internal;
    let rows = result.rows;
    let mut buffer = ResponseBuffer { encoder, rows, text: begin, has_ended: false, failure: None };
    if is_table {
        let buffering = async {
            while !buffer.has_ended && buffer.text.len() < BUFFERED_BYTES_MAX {
                buffer.encode_pending().await
            }
        };
        // On timeout, stream the remaining rows.
        let _ = tokio::time::timeout(BUFFER_TIMEOUT, buffering).await;
        if buffer.has_ended {
            return Body::from(buffer.text);
        }
    }
    Body::from_stream(unfold(buffer, |mut buffer| async move {
        while buffer.text.is_empty() && !buffer.has_ended {
            buffer.encode_pending().await;
        }
        if !buffer.text.is_empty() {
            let text = std::mem::take(&mut buffer.text);
            return Some((Ok(Bytes::from(text)), buffer));
        }
        let failure = buffer.failure.take()?;
        Some((Err(std::io::Error::other(failure)), buffer))
    }))
}

/// Output that has been encoded but not yet sent.
struct ResponseBuffer {
    encoder: Encoder,
    rows: RowStream,
    text: String,
    has_ended: bool,
    /// An error that aborts the connection, so that the forwarding server does not treat the result
    /// as complete.
    failure: Option<String>,
}

impl ResponseBuffer {
    /// Encodes the pending items, waiting for at least one item or the end of the result.
    async fn encode_pending(&mut self) {
        let items = match self.encoder.response_format() {
            ResponseFormat::Internal => {
                match tokio::time::timeout(KEEP_ALIVE_INTERVAL, self.rows.next()).await {
                    Ok(items) => items,
                    Err(_) => return self.text.push('\n'),
                }
            }
            _ => self.rows.next().await,
        };
        for item in items.iter().flatten() {
            self.text += &self.encoder.encode_item(item);
            if let (ResultItem::Error(error), ResponseFormat::Internal) =
                (item, self.encoder.response_format())
            {
                self.failure = Some(error.clone());
            }
            self.has_ended |= matches!(item, ResultItem::Final(_) | ResultItem::Error(_));
        }
        self.has_ended |= items.is_none();
        if self.has_ended {
            self.text += self.encoder.end();
        }
    }
}
