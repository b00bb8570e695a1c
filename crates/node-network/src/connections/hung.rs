//! Closes the connections whose tasks hang in a disk call when their broker's partitions fail over.
//!
//! An append runs on its connection's task, which cannot respond while the disk hangs. The client
//! would wait for its request timeout, and so would its requests for healthy partitions. Closing the
//! socket from another task makes it look up the new leaders and retry at once.

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::net::Shutdown;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, Weak};
use std::task::Poll;
use std::time::Duration;

use parking_lot::Mutex;
use socket2::SockRef;
use tokio::net::tcp::OwnedWriteHalf;
use tokio::sync::watch;

use super::connection::CloseReason;

/// How long a connection's task must stay in one poll after a stall to count as hung. An ordinary
/// poll takes less than a millisecond.
const HUNG_AFTER: Duration = Duration::from_millis(500);

/// The open TCP connections of a broker, by ID.
#[derive(Debug, Default)]
pub(super) struct HungConnections(Mutex<BTreeMap<u64, Arc<Activity>>>);

#[derive(Debug)]
struct Activity {
    socket: Weak<OwnedWriteHalf>,
    /// Incremented before and after each poll, so it is odd during a poll.
    polls: AtomicU64,
    is_closed: AtomicBool,
}

/// Keeps a connection watched until dropped.
pub(super) struct Watched<'a> {
    connections: &'a HungConnections,
    id: u64,
    activity: Arc<Activity>,
}

impl HungConnections {
    /// Starts watching a connection.
    pub(super) fn watch(&self, id: u64, socket: Weak<OwnedWriteHalf>) -> Watched<'_> {
        let activity = Arc::new(Activity {
            socket,
            polls: AtomicU64::new(0),
            is_closed: AtomicBool::new(false),
        });
        self.0.lock().insert(id, Arc::clone(&activity));
        Watched { connections: self, id, activity }
    }

    /// Closes the hung connections after each signal of `stalls`.
    pub(super) async fn close_after_stalls(&self, mut stalls: watch::Receiver<()>) {
        while stalls.changed().await.is_ok() {
            let polling = self.polling();
            tokio::time::sleep(HUNG_AFTER).await;
            for (id, activity, polls) in polling {
                if activity.polls.load(Ordering::Relaxed) == polls {
                    tracing::info!(
                        connection = id,
                        "closing a connection that waits for a stalled log directory, so that its \
                         client retries on the new leader"
                    );
                    activity.close();
                }
            }
        }
    }

    /// Returns the open connections whose tasks are being polled, with their counters.
    fn polling(&self) -> Vec<(u64, Arc<Activity>, u64)> {
        let connections = self.0.lock();
        let polling = connections.iter().filter_map(|(id, activity)| {
            let polls = activity.polls.load(Ordering::Relaxed);
            let is_polling = polls % 2 == 1 && !activity.is_closed.load(Ordering::Relaxed);
            is_polling.then(|| (*id, Arc::clone(activity), polls))
        });
        polling.collect()
    }
}

impl Activity {
    fn close(&self) {
        self.is_closed.store(true, Ordering::Relaxed);
        if let Some(socket) = self.socket.upgrade() {
            // The peer may already be gone.
            let _ = SockRef::from(OwnedWriteHalf::as_ref(&socket)).shutdown(Shutdown::Both);
        }
    }
}

impl Watched<'_> {
    /// Runs the connection's task. Once it is closed, requests that have already arrived are dropped,
    /// because the client has sent them again.
    pub(super) fn run<F: Future<Output = CloseReason>>(
        &self,
        mut serving: Pin<&mut F>,
    ) -> impl Future<Output = CloseReason> {
        poll_fn(move |context| {
            let activity = &self.activity;
            // Only this task changes the counter.
            let polls = activity.polls.load(Ordering::Relaxed);
            activity.polls.store(polls + 1, Ordering::Relaxed);
            let poll = serving.as_mut().poll(context);
            activity.polls.store(polls + 2, Ordering::Relaxed);
            if activity.is_closed.load(Ordering::Relaxed) {
                return Poll::Ready(CloseReason::Closed);
            }
            poll
        })
    }
}

impl Drop for Watched<'_> {
    fn drop(&mut self) {
        self.connections.0.lock().remove(&self.id);
    }
}
