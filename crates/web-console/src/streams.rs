//! Streaming responses: server-sent events and downloads.
//!
//! The task that produces a stream is subject to backpressure from the browser, and is canceled
//! when the browser disconnects or the session ends.

use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::StatusCode;
use axum::http::header::{CONTENT_TYPE, HeaderName};
use axum::response::IntoResponse as _;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream;
use maud::{Html, ToHtml as _};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::error::PageError;
use crate::request_context::{PageResult, RequestContext};
use crate::sessions::{RECHECK_INTERVAL, Session};

/// Maximum number of chunks buffered for the browser.
const CHUNKS_MAX: usize = 2;
/// Interval between keep-alive comments in an event stream. They stop proxies from closing an idle
/// connection, and they detect a disconnected browser.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// ID of the element in which the script shows the error that ended an event stream.
pub(crate) const ALERTS: &str = "alerts";

/// The holder of a quota: a user, or an IP address on a cluster without authentication.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Owner {
    User(String),
    PageUrl(IpAddr),
}

/// The sending end of a streaming response.
#[derive(Clone)]
pub(crate) struct ChunkSender {
    chunks: mpsc::Sender<io::Result<Bytes>>,
    session: Arc<Session>,
}

/// A change that the script makes to the element with the given ID.
pub(crate) enum Edit {
    /// Replaces its content.
    Fill(&'static str, Html),
    /// Appends children, dropping the first children if there are more than 1,000.
    Append(&'static str, Html),
    /// Prepends children, dropping the last children if there are more than 1,000.
    Prepend(&'static str, Html),
}

impl ChunkSender {
    /// Sends a chunk of the response.
    pub(crate) async fn send(&self, chunk: impl Into<Bytes>) {
        self.session.touch();
        // If the receiver is gone, the task is about to be canceled anyway.
        let _ = self.chunks.send(Ok(chunk.into())).await;
    }

    /// Sends edits as one event. On reconnecting, the script passes the last `position` as the
    /// `resume` parameter.
    pub(crate) async fn edit(&self, edits: Vec<Edit>, position: Option<&str>) {
        let edits = edits.into_iter().map(|edit| match edit {
            Edit::Fill(id, markup) => ["replaceChildren".into(), id.into(), markup.into_string()],
            Edit::Append(id, markup) => ["append".into(), id.into(), markup.into_string()],
            Edit::Prepend(id, markup) => ["prepend".into(), id.into(), markup.into_string()],
        });
        let edits = serde_json::Value::from(edits.collect::<Vec<[String; 3]>>());
        let id = position.map(|position| format!("id: {position}\n")).unwrap_or_default();
        self.send(format!("{id}data: {edits}\n\n")).await;
    }
}

/// A future that writes to an `ChunkSender`.
pub(crate) type Work = BoxFuture<'static, Result<(), PageError>>;

impl RequestContext {
    /// Responds with the event stream for a `data-events` element. The script does not reconnect
    /// after `work` finishes.
    pub(crate) fn events(&self, work: impl FnOnce(ChunkSender) -> Work) -> PageResult {
        let body = self.stream(|sender| {
            let mut work = work(sender.clone());
            Box::pin(async move {
                let outcome = loop {
                    if let Ok(outcome) = timeout(KEEP_ALIVE, &mut work).await {
                        break outcome;
                    }
                    // A full channel needs no keep-alive.
                    let _ = sender.chunks.try_send(Ok(Bytes::from_static(b":\n\n")));
                };
                if let Err(error) = outcome {
                    sender.edit(vec![Edit::Fill(ALERTS, error.to_html())], None).await;
                }
                sender.send("event: end\ndata:\n\n").await;
                Ok(())
            })
        })?;
        let unbuffered = (HeaderName::from_static("x-accel-buffering"), "no");
        Ok(([(CONTENT_TYPE, "text/event-stream"), unbuffered], body).into_response())
    }

    /// Returns a body that `work` writes. If `work` fails or is canceled, the connection is
    /// aborted, so that a partial file never looks complete.
    pub(crate) fn stream(&self, work: impl FnOnce(ChunkSender) -> Work) -> Result<Body, PageError> {
        let session = Arc::clone(&self.session);
        let owner = session.user.clone().map_or(Owner::PageUrl(self.request.peer), Owner::User);
        let owner_permit = self.console.streams_by_owner.try_acquire(owner);
        let global_permit = Arc::clone(&self.console.streams).try_acquire_owned().ok();
        let permits = owner_permit.zip(global_permit).ok_or_else(|| {
            let message = "Too many searches and live views are open.";
            PageError::new(StatusCode::TOO_MANY_REQUESTS, message).hint("Close one of them.")
        })?;
        let (chunks, mut received) = mpsc::channel(CHUNKS_MAX);
        let work = work(ChunkSender { chunks: chunks.clone(), session: Arc::clone(&session) });
        tokio::spawn(async move {
            let is_complete = tokio::select! {
                outcome = work => outcome.is_ok(),
                () = chunks.closed() => return,
                () = session.ended() => false,
                () = recheck_until_rejected(&session) => false,
            };
            drop((permits, session));
            if !is_complete {
                // The browser may already have disconnected.
                let _ = chunks.send(Err(io::Error::other("the response is incomplete"))).await;
            }
        });
        Ok(Body::from_stream(stream::poll_fn(move |context| received.poll_recv(context))))
    }
}

/// Returns once the cluster rejects the session's credentials. A live view sends no requests that
/// would otherwise trigger this check.
async fn recheck_until_rejected(session: &Session) {
    loop {
        sleep(RECHECK_INTERVAL / 4).await;
        // Errors are ignored, because the stream has no records to send while the brokers are
        // unreachable.
        if let Ok(false) = session.recheck(RECHECK_INTERVAL).await {
            return;
        }
    }
}
