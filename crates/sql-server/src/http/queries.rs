//! Streams query results in HTTP responses.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream::unfold;

use super::respond;
use crate::error::Refusal;
use crate::select::output::{Encoder, Style};
use crate::select::{self, Answer, Item, Rows, Selected};
use crate::server::Server;
use crate::statements::Session;

/// Maximum size of a pull query result that is buffered and sent in one piece.
const WHOLE_BYTES_MAX: usize = 64 * 1024;
/// How long to wait for a pull query to finish before streaming its rows.
const WHOLE_TIMEOUT: Duration = Duration::from_millis(100);
/// Interval between keep-alive messages while responding to a forwarded query.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs a request's query. With `sends_warnings`, the result also reports skipped records and
/// failed expressions.
pub(super) async fn run(
    server: &Arc<Server>,
    statement: &str,
    session: Session,
    style: Style,
    sends_warnings: bool,
) -> Result<Response, Refusal> {
    match select::run(server, statement, session).await? {
        Selected::Rows(answer) => {
            Ok(respond(200, style.content_type(), rows(style, answer, sends_warnings).await))
        }
        Selected::Printed(printed) => {
            let lines = unfold(printed.lines, |mut lines| async move {
                let line = lines.recv().await?;
                Some((Ok::<_, Infallible>(Bytes::from(line + "\n")), lines))
            });
            Ok(respond(200, "text/plain", Body::from_stream(lines)))
        }
    }
}

/// Streams a result as its rows arrive. A short result from a table is sent in one piece.
async fn rows(style: Style, answer: Answer, sends_warnings: bool) -> Body {
    let (encoder, begin) = Encoder::begin(style, &answer, sends_warnings);
    let is_table = matches!(answer.rows, Rows::Table(_)) && style != Style::Stored;
    let rows = answer.rows;
    let mut written = Written { encoder, rows, text: begin, has_ended: false, failure: None };
    if is_table {
        let whole = async {
            while !written.has_ended && written.text.len() < WHOLE_BYTES_MAX {
                written.add().await
            }
        };
        // On timeout, stream the remaining rows.
        let _ = tokio::time::timeout(WHOLE_TIMEOUT, whole).await;
        if written.has_ended {
            return Body::from(written.text);
        }
    }
    Body::from_stream(unfold(written, |mut written| async move {
        while written.text.is_empty() && !written.has_ended {
            written.add().await;
        }
        if !written.text.is_empty() {
            let text = std::mem::take(&mut written.text);
            return Some((Ok(Bytes::from(text)), written));
        }
        let failure = written.failure.take()?;
        Some((Err(std::io::Error::other(failure)), written))
    }))
}

/// Output that has been encoded but not yet sent.
struct Written {
    encoder: Encoder,
    rows: Rows,
    text: String,
    has_ended: bool,
    /// An error that aborts the connection, so that the forwarding server does not treat the result
    /// as complete.
    failure: Option<String>,
}

impl Written {
    /// Encodes the pending items, waiting for at least one item or the end of the result.
    async fn add(&mut self) {
        let items = match self.encoder.style() {
            Style::Stored => {
                match tokio::time::timeout(KEEP_ALIVE_INTERVAL, self.rows.next()).await {
                    Ok(items) => items,
                    Err(_) => return self.text.push('\n'),
                }
            }
            _ => self.rows.next().await,
        };
        for item in items.iter().flatten() {
            self.text += &self.encoder.item(item);
            if let (Item::Error(problem), Style::Stored) = (item, self.encoder.style()) {
                self.failure = Some(problem.clone());
            }
            self.has_ended |= matches!(item, Item::Final(_) | Item::Error(_));
        }
        self.has_ended |= items.is_none();
        if self.has_ended {
            self.text += self.encoder.end();
        }
    }
}
