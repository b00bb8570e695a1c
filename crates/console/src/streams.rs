//! Answers that are sent piece by piece: events for the script, and downloads.
//!
//! Their work is dropped when the browser leaves or the session ends, and goes no faster than the browser reads.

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
use maud::{Markup, Render as _};
use tokio::sync::mpsc;
use tokio::time::{sleep, timeout};

use crate::refusal::Refusal;
use crate::sessions::{RECHECK_INTERVAL, Session};
use crate::visit::{Answer, Visit};

/// Pieces that wait for the browser.
const PIECES_MAX: usize = 2;
/// Time between two comments in a stream of events: proxies close quiet connections, and a browser that has gone shows.
const KEEP_ALIVE: Duration = Duration::from_secs(15);

/// Element in which the script shows the refusal that ends a stream of events.
pub(crate) const ALERTS: &str = "alerts";

/// The holder of a quota: a user, or an address on a cluster without logins.
#[derive(Clone, PartialEq, Eq, Hash)]
pub(crate) enum Owner {
    User(String),
    Address(IpAddr),
}

/// The way to a browser.
#[derive(Clone)]
pub(crate) struct Outlet {
    pieces: mpsc::Sender<io::Result<Bytes>>,
    session: Arc<Session>,
}

/// A change that the script makes to the element with an id.
pub(crate) enum Edit {
    /// Replaces its content.
    Fill(&'static str, Markup),
    /// Adds children at its end. Beyond 1,000 the first ones go.
    Append(&'static str, Markup),
    /// Adds children at its beginning. Beyond 1,000 the last ones go.
    Prepend(&'static str, Markup),
}

impl Outlet {
    /// Sends a piece of a download.
    pub(crate) async fn send(&self, piece: impl Into<Bytes>) {
        self.session.touch();
        // Without a reader the work is about to be dropped.
        let _ = self.pieces.send(Ok(piece.into())).await;
    }

    /// Sends edits as one event. A stream that is opened again has the last `position` as its parameter `resume`.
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

/// Work that writes to an outlet.
pub(crate) type Work = BoxFuture<'static, Result<(), Refusal>>;

impl Visit {
    /// Answers an element with `data-events`. The script does not ask again after the work has ended.
    pub(crate) fn events(&self, work: impl FnOnce(Outlet) -> Work) -> Answer {
        let body = self.stream(|outlet| {
            let mut work = work(outlet.clone());
            Box::pin(async move {
                let outcome = loop {
                    if let Ok(outcome) = timeout(KEEP_ALIVE, &mut work).await {
                        break outcome;
                    }
                    // A full channel has something to send anyway.
                    let _ = outlet.pieces.try_send(Ok(Bytes::from_static(b":\n\n")));
                };
                if let Err(refusal) = outcome {
                    outlet.edit(vec![Edit::Fill(ALERTS, refusal.render())], None).await;
                }
                outlet.send("event: end\ndata:\n\n").await;
                Ok(())
            })
        })?;
        let unbuffered = (HeaderName::from_static("x-accel-buffering"), "no");
        Ok(([(CONTENT_TYPE, "text/event-stream"), unbuffered], body).into_response())
    }

    /// A body that `work` writes. If the work fails or is dropped the connection breaks, so that no half file looks whole.
    pub(crate) fn stream(&self, work: impl FnOnce(Outlet) -> Work) -> Result<Body, Refusal> {
        let session = Arc::clone(&self.session);
        let owner = session.user.clone().map_or(Owner::Address(self.asked.peer), Owner::User);
        let of_owner = self.console.streams_by_owner.try_acquire(owner);
        let of_all = Arc::clone(&self.console.streams).try_acquire_owned().ok();
        let place = of_owner.zip(of_all).ok_or_else(|| {
            let sentence = "Too many searches and live views are open.";
            Refusal::new(StatusCode::TOO_MANY_REQUESTS, sentence).hint("Close one of them.")
        })?;
        let (pieces, mut received) = mpsc::channel(PIECES_MAX);
        let work = work(Outlet { pieces: pieces.clone(), session: Arc::clone(&session) });
        tokio::spawn(async move {
            let is_whole = tokio::select! {
                outcome = work => outcome.is_ok(),
                () = pieces.closed() => return,
                () = session.ended() => false,
                () = recheck_until_rejected(&session) => false,
            };
            drop((place, session));
            if !is_whole {
                // The browser may be gone as well.
                let _ = pieces.send(Err(io::Error::other("the answer is not complete"))).await;
            }
        });
        Ok(Body::from_stream(stream::poll_fn(move |context| received.poll_recv(context))))
    }
}

/// Returns when the cluster rejects the session's credentials. A live view sends no request that would check them.
async fn recheck_until_rejected(session: &Session) {
    loop {
        sleep(RECHECK_INTERVAL / 4).await;
        // While no broker answers, the stream has no records to send either.
        if let Ok(false) = session.recheck(RECHECK_INTERVAL).await {
            return;
        }
    }
}
