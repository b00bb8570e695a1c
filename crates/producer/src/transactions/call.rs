//! The result of a transactional call.

use std::sync::OnceLock;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering};

use ottla_client_core::Error;
use tokio::sync::Notify;

/// The result of a call that waits for a coordinator. It is set once, and outlives a timed-out
/// caller so that the call can be retried.
#[derive(Debug, Default)]
pub(crate) struct TransactionalCall {
    result: OnceLock<Result<(), Error>>,
    completed: Notify,
    is_acknowledged: AtomicBool,
    rejections: AtomicU32,
}

impl TransactionalCall {
    /// Sets the result and wakes all waiters. The first result wins.
    pub(super) fn complete(&self, result: Result<(), Error>) {
        // A response may still arrive after a fatal producer error has failed the call.
        let _ = self.result.set(result);
        self.completed.notify_waiters();
    }

    /// Counts a rejected attempt and returns whether to log it. Logging every attempt would produce
    /// one line per second.
    pub(super) fn record_rejection(&self) -> bool {
        (self.rejections.fetch_add(1, Ordering::Relaxed) + 1).is_power_of_two()
    }

    /// Returns true once a caller has seen the result.
    pub(super) fn is_acknowledged(&self) -> bool {
        self.is_acknowledged.load(Ordering::Acquire)
    }

    /// Returns the result if it is available, and marks it as seen.
    pub(crate) fn result(&self) -> Option<Result<(), Error>> {
        let result = self.result.get()?;
        self.is_acknowledged.store(true, Ordering::Release);
        Some(result.clone())
    }

    /// Waits for the result.
    pub(crate) async fn wait(&self) -> Result<(), Error> {
        loop {
            let notified = self.completed.notified();
            tokio::pin!(notified);
            notified.as_mut().enable();
            if let Some(result) = self.result() {
                return result;
            }
            notified.await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::TransactionalCall;

    #[test]
    fn rejections_are_logged_with_decreasing_frequency() {
        let call = TransactionalCall::default();
        assert_eq!((0..100).filter(|_| call.record_rejection()).count(), 7);
    }
}
