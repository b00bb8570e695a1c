//! `GET /ws/query`: query results over WebSocket (RFC 6455).
//!
//! The server sends only text messages and handles only ping and close frames, so a minimal framing
//! implementation is enough.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use ottla_http_server::parameters;
use ottla_sql::datetime::Zone;
use ottla_sql::json::Json;
use sha1::{Digest as _, Sha1};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, ReadHalf, WriteHalf};

use crate::error::{ApiError, BAD_REQUEST};
use crate::json::field;
use crate::select::output::{columns, deletion_object, row_object};
use crate::select::{self, QueryOutput, ResultItem};
use crate::server::Server;
use crate::statements::Session;

/// The handshake GUID defined by RFC 6455.
const HANDSHAKE: &str = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11";
/// Maximum length of a close reason in a control frame.
const REASON_BYTES_MAX: usize = 123;
/// Maximum size of an incoming frame. Clients are not expected to send data.
const FRAME_BYTES_MAX: u64 = 64 * 1024;

const TEXT: u8 = 1;
const CLOSE: u8 = 8;
const PING: u8 = 9;
const PONG: u8 = 10;

const CLOSE_NORMAL: u16 = 1000;
const CLOSE_REJECTED: u16 = 1003;

type Socket = TokioIo<Upgraded>;

pub(super) fn run(
    server: &Arc<Server>,
    session: Session,
    mut request: Request,
) -> Result<Response, ApiError> {
    let key = request.headers().get("sec-websocket-key").and_then(|key| key.to_str().ok());
    let accept = key.map(|key| STANDARD.encode(Sha1::digest(format!("{key}{HANDSHAKE}"))));
    let upgrade = request.extensions_mut().remove::<OnUpgrade>();
    let (Some(accept), Some(upgrade)) = (accept, upgrade) else {
        return Err(ApiError::new(BAD_REQUEST, "This endpoint requires a WebSocket connection"));
    };
    let query = request.uri().query().unwrap_or_default().to_owned();
    let server = Arc::clone(server);
    tokio::spawn(async move {
        match upgrade.await {
            Ok(upgraded) => serve(&server, &query, session, TokioIo::new(upgraded)).await,
            Err(error) => tracing::debug!(%error, "WebSocket upgrade failed"),
        }
    });
    let mut response = Response::new(Body::empty());
    *response.status_mut() = StatusCode::SWITCHING_PROTOCOLS;
    let headers = response.headers_mut();
    headers.insert(header::CONNECTION, HeaderValue::from_static("upgrade"));
    headers.insert(header::UPGRADE, HeaderValue::from_static("websocket"));
    if let Ok(accept) = HeaderValue::from_str(&accept) {
        headers.insert("sec-websocket-accept", accept);
    }
    Ok(response)
}

/// Sends a result until it ends or the client closes the connection.
async fn serve(server: &Arc<Server>, query: &str, session: Session, socket: Socket) {
    let (mut reader, mut writer) = tokio::io::split(socket);
    let (pings, mut pinged) = tokio::sync::mpsc::channel(1);
    let outcome = tokio::select! {
        outcome = send(server, query, session, &mut writer, &mut pinged) => outcome,
        () = read(&mut reader, pings) => Ok(()),
    };
    let (code, reason) = match &outcome {
        Ok(()) => (CLOSE_NORMAL, "done".to_owned()),
        Err(error) => (CLOSE_REJECTED, error.to_string()),
    };
    let mut end = reason.len().min(REASON_BYTES_MAX);
    while !reason.is_char_boundary(end) {
        end -= 1;
    }
    let content = [&code.to_be_bytes()[..], &reason.as_bytes()[..end]].concat();
    // The client may have disconnected.
    let _ = writer.write_all(&frame(CLOSE, &content)).await;
    let _ = writer.shutdown().await;
}

async fn send(
    server: &Arc<Server>,
    query: &str,
    session: Session,
    writer: &mut WriteHalf<Socket>,
    pinged: &mut tokio::sync::mpsc::Receiver<Vec<u8>>,
) -> Result<(), ApiError> {
    let bad_request = |error: &str| ApiError::new(BAD_REQUEST, error);
    let request = parameters(query).into_iter().find(|(name, _)| name == "request");
    let (_, request) = request.ok_or_else(|| bad_request("missing request parameter"))?;
    let body = Json::parse_exact(request.as_bytes())
        .map_err(|error| bad_request(&format!("invalid request: {error}")))?;
    let statement = body
        .get("ksql")
        .or_else(|| body.get("sql"))
        .and_then(Json::as_str)
        .ok_or_else(|| bad_request("the request has no 'ksql' field"))?;
    let session = session.with_body(&body, "streamsProperties", &server.config)?;
    let disconnected =
        |_: std::io::Error| ApiError::new(BAD_REQUEST, "the client has disconnected");
    match select::run(server, statement, session).await? {
        QueryOutput::Printed(mut printed) => {
            while let Some(line) = printed.lines.recv().await {
                writer.write_all(&frame(TEXT, line.as_bytes())).await.map_err(disconnected)?;
            }
        }
        QueryOutput::RowStream(result, _) => {
            let schema = Json::Array(result.columns.iter().map(field).collect());
            writer
                .write_all(&frame(TEXT, schema.to_string().as_bytes()))
                .await
                .map_err(disconnected)?;
            let mut rows = result.rows;
            loop {
                let bytes = tokio::select! {
                    items = rows.next() => match items {
                        Some(items) => match messages(&items, result.zone.as_ref()) {
                            (bytes, None) => bytes,
                            (bytes, Some(end)) => {
                                return writer.write_all(&bytes).await.map_err(disconnected).and(end);
                            }
                        },
                        None => return Ok(()),
                    },
                    Some(content) = pinged.recv() => frame(PONG, &content),
                };
                writer.write_all(&bytes).await.map_err(disconnected)?;
            }
        }
    }
    Ok(())
}

/// Encodes result items as frames. Also returns the outcome if the items include the end of the
/// result.
fn messages(items: &[ResultItem], zone: Option<&Zone>) -> (Vec<u8>, Option<Result<(), ApiError>>) {
    let mut bytes = Vec::new();
    for item in items {
        match item {
            ResultItem::Row(row) => {
                bytes.extend(frame(TEXT, row_object(columns(row, zone)).to_string().as_bytes()));
            }
            ResultItem::Deletion(row) => {
                bytes.extend(frame(
                    TEXT,
                    deletion_object(columns(row, zone)).to_string().as_bytes(),
                ));
            }
            ResultItem::Warning(_)
            | ResultItem::Progress(_)
            | ResultItem::SnapshotEnd
            | ResultItem::KeyFound(_)
            | ResultItem::Frontier(_) => {}
            ResultItem::Final(_) => return (bytes, Some(Ok(()))),
            ResultItem::Error(error) => return (bytes, Some(Err(ApiError::clone(error)))),
        }
    }
    (bytes, None)
}

/// Encodes an unfragmented, unmasked frame.
fn frame(kind: u8, content: &[u8]) -> Vec<u8> {
    let mut bytes = vec![0x80 | kind];
    match content.len() {
        length @ ..=125 => bytes.push(length as u8),
        length @ ..=65_535 => {
            bytes.push(126);
            bytes.extend((length as u16).to_be_bytes());
        }
        length => {
            bytes.push(127);
            bytes.extend((length as u64).to_be_bytes());
        }
    }
    bytes.extend(content);
    bytes
}

/// Reads frames until the client closes the connection, and forwards pings.
async fn read(reader: &mut ReadHalf<Socket>, pings: tokio::sync::mpsc::Sender<Vec<u8>>) {
    while let Ok((kind, content)) = read_frame(reader).await {
        match kind {
            CLOSE => return,
            // A ping is dropped if the queue is full: the next row shows that the server is alive.
            PING => drop(pings.try_send(content)),
            _ => {}
        }
    }
}

async fn read_frame(reader: &mut ReadHalf<Socket>) -> std::io::Result<(u8, Vec<u8>)> {
    let first = reader.read_u8().await?;
    let second = reader.read_u8().await?;
    let length = match second & 0x7f {
        126 => u64::from(reader.read_u16().await?),
        127 => reader.read_u64().await?,
        length => u64::from(length),
    };
    if length > FRAME_BYTES_MAX {
        return Err(std::io::Error::other("the frame is too large"));
    }
    let mut mask = [0; 4];
    if second & 0x80 != 0 {
        reader.read_exact(&mut mask).await?;
    }
    let mut content = vec![0; usize::try_from(length).unwrap_or(0)];
    reader.read_exact(&mut content).await?;
    content.iter_mut().zip(mask.iter().cycle()).for_each(|(byte, mask)| *byte ^= mask);
    Ok((first & 0x0f, content))
}

#[cfg(test)]
mod tests {
    use ottla_sql::datum::Datum;

    use super::*;

    #[test]
    fn deletions_are_marked() {
        let (bytes, _) =
            messages(&[ResultItem::Deletion(vec![Datum::string("a"), Datum::Null])], None);
        assert_eq!(bytes, frame(TEXT, br#"{"row":{"columns":["a",null],"tombstone":true}}"#));
    }

    #[test]
    fn frame_lengths_use_the_shortest_encoding() {
        assert_eq!(frame(1, b"ab"), [0x81, 2, b'a', b'b']);
        assert_eq!(frame(1, &[0; 200])[..4], [0x81, 126, 0, 200]);
        assert_eq!(frame(1, &vec![0; 70_000])[..10], [0x81, 127, 0, 0, 0, 0, 0, 1, 0x11, 0x70]);
    }
}
