//! The conditional write of one journal object, which is hedged if it is slow.
//!
//! A failed or slow request may still reach the object store, so every retry and hedge sends
//! identical bytes under the same sequence number. If the conditional write finds the number taken,
//! the object is read. Identical bytes mean that another attempt succeeded.
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt;
use futures_util::future::{Either, select};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::pacing::Pacing;
use crate::error::{Error, Result};
use crate::hedging::hedged;
use crate::storage::LogStore;

pub(super) enum WriteOutcome {
    Written,
    /// The sequence number holds this other object.
    Taken(Bytes),
}

pub(super) struct Write<'a> {
    pub(super) store: &'a LogStore,
    pub(super) pacing: &'a Mutex<Pacing>,
    pub(super) key: &'a str,
    pub(super) bytes: Bytes,
}

impl Write<'_> {
    pub(super) async fn run(self, hedge_delay: Option<Duration>) -> Result<WriteOutcome> {
        let mut first = self.timed(self.first_attempt()).boxed();
        let Some(delay) = hedge_delay else { return first.await };
        if let Ok(outcome) = timeout(delay, &mut first).await {
            return outcome;
        }
        if !self.pacing.lock().try_hedge() {
            return first.await;
        }
        // A service may reject either of two concurrent conditional writes.
        match select(first, self.timed(self.hedge()).boxed()).await {
            Either::Left((Ok(outcome), _)) | Either::Right((Ok(outcome), _)) => Ok(outcome),
            Either::Right((Err(_), first)) => first.await,
            // A hedge that hangs is not resent, so the caller has to retry instead.
            Either::Left((Err(error), hedge)) => timeout(delay, hedge).await.unwrap_or(Err(error)),
        }
    }

    async fn timed(
        &self,
        attempt: impl Future<Output = Result<WriteOutcome>>,
    ) -> Result<WriteOutcome> {
        let started_at = Instant::now();
        let outcome = attempt.await?;
        self.pacing.lock().on_completed(started_at.elapsed());
        Ok(outcome)
    }

    /// Writes the object. A request that hangs for seconds is resent regardless of the budget.
    async fn first_attempt(&self) -> Result<WriteOutcome> {
        if hedged(self.bytes.len(), || self.put()).await? {
            return Ok(WriteOutcome::Written);
        }
        self.compare().await
    }

    /// Writes and reads the object at once, which saves a round trip if only the first attempt's
    /// response is slow. The read alone is not enough, because a local directory shows an object
    /// before it is durable.
    async fn hedge(&self) -> Result<WriteOutcome> {
        let is_own = self
            .store
            .get(self.key)
            .map(|read| matches!(read, Ok(Some(found)) if found == self.bytes));
        let is_written = match select(pin!(self.put()), pin!(is_own)).await {
            Either::Left((is_written, is_own)) => is_written? || is_own.await,
            Either::Right((is_own, is_written)) => is_written.await? || is_own,
        };
        if is_written { Ok(WriteOutcome::Written) } else { self.compare().await }
    }

    async fn put(&self) -> Result<bool> {
        self.store.put_if_absent(self.key, self.bytes.clone()).await
    }

    async fn compare(&self) -> Result<WriteOutcome> {
        let found =
            hedged(self.bytes.len(), || self.store.get(self.key)).await?.ok_or(Error::Conflict)?;
        Ok(if found == self.bytes { WriteOutcome::Written } else { WriteOutcome::Taken(found) })
    }
}
