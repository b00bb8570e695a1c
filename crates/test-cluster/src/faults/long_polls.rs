//! Tracks the fetch requests that started before a fault was added.
//!
//! Such a request could return records that are produced after the fault has taken effect, so
//! adding a fault waits for it. The fault does not apply to the request, because its client may be
//! gone, in which case a hit would prove nothing.

use parking_lot::Mutex;
use tokio::sync::watch;

/// The requests that have started since the last fault was added.
#[derive(Default)]
pub(super) struct LongPolls(Mutex<watch::Sender<()>>);

/// A request's registration, which ends when it is dropped.
pub(super) struct Registration(watch::Receiver<()>);

impl LongPolls {
    /// Registers a request. This must precede the lookup of its faults.
    pub(super) fn register(&self) -> Registration {
        Registration(self.0.lock().subscribe())
    }

    /// Notifies the registered requests of a new fault, and waits until their registrations end.
    pub(super) async fn finish_earlier(&self) {
        let earlier = std::mem::take(&mut *self.0.lock());
        earlier.send_replace(());
        earlier.closed().await;
    }
}

impl Registration {
    /// Resolves when a fault has been added.
    pub(super) async fn fault_added(&mut self) {
        // An error means that the fault was added, and that nothing waits for this request.
        let _ = self.0.changed().await;
    }
}
