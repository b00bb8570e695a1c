//! Streams query results in HTTP responses.
//!
//! As in ksqlDB, the header and each row are separate pieces of the body: HTTP/2 frames or HTTP/1.1
//! chunks. HTTP does not promise these boundaries, but clients parse each piece as one JSON value.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream::unfold;

use super::respond;
use crate::error::ApiError;
use crate::select::notices::Notices;
use crate::select::output::{Encoder, Extras, ResponseFormat};
use crate::select::{self, QueryOutput, QueryResult, ResultItem, RowStream};
use crate::server::Server;
use crate::statements::Session;

/// Maximum size of a pull query result that is buffered, so that it takes one system call.
const BUFFERED_BYTES_MAX: usize = 64 * 1024;
/// How long to wait for a pull query to finish before streaming its rows.
const BUFFER_TIMEOUT: Duration = Duration::from_millis(100);
/// Interval between keep-alive messages while responding to a forwarded query.
const KEEP_ALIVE_INTERVAL: Duration = Duration::from_secs(1);

/// Runs a request's query.
pub(super) async fn run(
    server: &Arc<Server>,
    statement: &str,
    session: Session,
    format: ResponseFormat,
    extras: Extras,
) -> Result<Response, ApiError> {
    match select::run(server, statement, session).await? {
        QueryOutput::RowStream(result, notices) => {
            Ok(respond(200, format.content_type(), rows(format, result, notices, extras).await))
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

/// Streams a result as its rows arrive. A short result from a table is sent at once.
async fn rows(
    format: ResponseFormat,
    result: QueryResult,
    notices: Notices,
    extras: Extras,
) -> Body {
    let (mut encoder, begin) = Encoder::begin(format, &result, extras);
    let notices = encoder.encode_notices(notices);
    let is_table = matches!(result.rows, RowStream::Table(_)) && format != ResponseFormat::Internal;
    let mut buffer = ResponseBuffer {
        encoder,
        rows: result.rows,
        pieces: VecDeque::new(),
        encoded_bytes: 0,
        has_ended: false,
        failure: None,
    };
    buffer.push(begin);
    buffer.push(notices);
    if is_table {
        let buffering = async {
            while !buffer.has_ended && buffer.encoded_bytes < BUFFERED_BYTES_MAX {
                buffer.encode_pending().await
            }
        };
        // On timeout, stream the remaining rows.
        let _ = tokio::time::timeout(BUFFER_TIMEOUT, buffering).await;
        // ksqlDB also joins the rows of a pull query in these formats.
        if buffer.has_ended && matches!(format, ResponseFormat::Objects | ResponseFormat::Protobuf)
        {
            return Body::from(String::from_iter(buffer.pieces));
        }
    }
    Body::from_stream(unfold(buffer, |mut buffer| async move {
        while buffer.pieces.is_empty() && !buffer.has_ended {
            buffer.encode_pending().await;
        }
        if let Some(piece) = buffer.pieces.pop_front() {
            return Some((Ok(Bytes::from(piece)), buffer));
        }
        let failure = buffer.failure.take()?;
        Some((Err(std::io::Error::other(failure)), buffer))
    }))
}

/// Output that has been encoded but not yet sent.
struct ResponseBuffer {
    encoder: Encoder,
    rows: RowStream,
    pieces: VecDeque<String>,
    /// The size of the response so far.
    encoded_bytes: usize,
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
                    Err(_) => return self.push("\n".to_owned()),
                }
            }
            _ => self.rows.next().await,
        };
        for item in items.iter().flatten() {
            let piece = self.encoder.encode_item(item);
            self.push(piece);
            if let (ResultItem::Error(error), ResponseFormat::Internal) =
                (item, self.encoder.response_format())
            {
                self.failure = Some(error.to_string());
            }
            self.has_ended |= matches!(item, ResultItem::Final(_) | ResultItem::Error(..));
            if self.encoder.has_ended() {
                self.has_ended = true;
                break;
            }
        }
        self.has_ended |= items.is_none();
        if self.has_ended {
            self.push(self.encoder.end().to_owned());
        }
    }

    fn push(&mut self, piece: String) {
        self.encoded_bytes += piece.len();
        match self.pieces.back_mut() {
            // Other servers split the body into lines themselves.
            Some(last) if self.encoder.response_format() == ResponseFormat::Internal => {
                last.push_str(&piece);
            }
            _ if piece.is_empty() => {}
            _ => self.pieces.push_back(piece),
        }
    }
}

#[cfg(test)]
mod tests {
    use futures_util::StreamExt as _;
    use ottla_sql::datum::Datum;
    use ottla_sql::types::{Column, SqlType};
    use tokio::sync::mpsc;

    use super::*;

    /// Returns the pieces after the header of a result whose items are all ready.
    async fn pieces(format: ResponseFormat, is_live: bool, items: Vec<ResultItem>) -> Vec<String> {
        let stream = if is_live {
            let (sender, receiver) = mpsc::channel(items.len());
            items.into_iter().for_each(|item| sender.try_send(item).expect("there is room"));
            RowStream::Live(receiver)
        } else {
            let (sender, receiver) = mpsc::channel(1);
            sender.try_send(items).expect("there is room");
            RowStream::Table(receiver)
        };
        let columns = vec![Column::key("K", SqlType::String)];
        let result = QueryResult {
            id: "q".to_owned(),
            columns,
            rows: stream,
            is_subscription: false,
            zone: None,
        };
        let body = rows(format, result, Notices::default(), Extras::default()).await;
        let body = body.into_data_stream().skip(1);
        body.map(|piece| String::from_utf8_lossy(&piece.expect("a piece")).into()).collect().await
    }

    fn row(key: &str) -> ResultItem {
        ResultItem::Row(vec![Datum::string(key)])
    }

    #[tokio::test]
    async fn each_row_is_its_own_piece() {
        for is_live in [true, false] {
            let lines = pieces(ResponseFormat::Lines, is_live, vec![row("a"), row("b")]).await;
            assert_eq!(lines, ["[\"a\"]\n", "[\"b\"]\n"]);
            let array = pieces(ResponseFormat::Array, is_live, vec![row("a"), row("b")]).await;
            assert_eq!(array, [",\n[\"a\"]", ",\n[\"b\"]", "]\n"]);
        }
    }

    #[tokio::test]
    async fn deletion_is_marked_or_omitted() {
        let items = || vec![ResultItem::Deletion(vec![Datum::string("a")]), row("b")];
        assert_eq!(pieces(ResponseFormat::Lines, true, items()).await, ["[\"b\"]\n"]);
        assert_eq!(pieces(ResponseFormat::Array, true, items()).await, [",\n[\"b\"]", "]\n"]);
        for format in [ResponseFormat::Objects, ResponseFormat::Protobuf] {
            let pieces = pieces(format, true, items()).await;
            assert!(pieces[0].ends_with(",\"tombstone\":true}},\n"), "{pieces:?}");
            assert!(!pieces[1].contains("tombstone"), "{pieces:?}");
        }
    }
}
