//! The journal objects in flight. Their requests overlap, but their outcomes are returned in order.
//!
//! A failed or slow request may still reach the object store, so every retry and hedge sends
//! identical bytes under the same sequence number. If the conditional write finds the number taken,
//! the object is read. Identical bytes mean that another attempt succeeded.
use std::collections::VecDeque;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, Either, select, select_ok};
use futures_util::stream::FuturesOrdered;
use futures_util::{FutureExt, StreamExt};
use parking_lot::Mutex;
use tokio::time::{Instant, timeout};

use super::members::QueuedMember;
use super::pacing::Pacing;
use crate::error::{Error, Result};
use crate::hedging::hedged;
use crate::storage::LogStore;
use crate::traits::JournaledOffsets;

/// The objects whose sequence numbers the writer has not passed, oldest first.
pub(super) struct Pipeline {
    store: Arc<LogStore>,
    pacing: Arc<Mutex<Pacing>>,
    objects: VecDeque<PendingObject>,
    /// One write for each object. They make progress only during [`Pipeline::complete_oldest`].
    writes: FuturesOrdered<BoxFuture<'static, Result<WriteOutcome>>>,
    last_started_at: Option<Instant>,
}

pub(super) struct PendingObject {
    pub(super) number: u64,
    pub(super) key: String,
    pub(super) created_ms: i64,
    pub(super) started_at: Instant,
    pub(super) bytes: Bytes,
    /// True if the object had no room for all waiting records.
    pub(super) is_full: bool,
    /// The offsets that each entry reaches.
    pub(super) entries: Vec<(QueuedMember, JournaledOffsets)>,
}

pub(super) enum WriteOutcome {
    Written,
    /// The sequence number holds this other object.
    Taken(Bytes),
}

/// The conditional write of one object.
struct Write {
    store: Arc<LogStore>,
    pacing: Arc<Mutex<Pacing>>,
    key: String,
    bytes: Bytes,
}

impl Pipeline {
    pub(super) fn new(store: Arc<LogStore>) -> Self {
        Self {
            store,
            pacing: Arc::default(),
            objects: VecDeque::new(),
            writes: FuturesOrdered::new(),
            last_started_at: None,
        }
    }

    pub(super) fn in_flight(&self) -> u8 {
        self.objects.len() as u8
    }

    /// Returns when the next upload may start, or `None` if another must complete first.
    pub(super) fn next_start(&self, interval: Duration, in_flight_max: u8) -> Option<Instant> {
        // An object that overlaps a full object would only repeat its records.
        if self.in_flight() >= in_flight_max || self.objects.iter().any(|object| object.is_full) {
            return None;
        }
        let pacing = self.pacing.lock();
        let mut interval = pacing.interval(interval);
        if !self.objects.is_empty() {
            // Records wait least if the uploads are evenly spaced.
            interval = interval.max(pacing.median() / u32::from(in_flight_max));
        }
        Some(self.last_started_at.map_or_else(Instant::now, |started_at| started_at + interval))
    }

    pub(super) fn start(&mut self, object: PendingObject) {
        // With a backlog, the network is the limit, and a hedge would compete for it.
        let hedge_delay = self.pacing.lock().on_started().filter(|_| !object.is_full);
        self.writes.push_back(self.write(&object).run(hedge_delay).boxed());
        self.last_started_at = Some(object.started_at);
        self.objects.push_back(object);
    }

    /// Waits for the oldest object. Returns `None` if nothing is in flight. After an error, the next
    /// call resends the object.
    pub(super) async fn complete_oldest(
        &mut self,
    ) -> Option<Result<(PendingObject, WriteOutcome)>> {
        let outcome = self.writes.next().await?;
        let object = self.objects.pop_front().expect("every write has an object");
        Some(match outcome {
            Ok(outcome) => Ok((object, outcome)),
            Err(error) => {
                self.writes.push_front(self.write(&object).run(None).boxed());
                self.objects.push_front(object);
                Err(error)
            }
        })
    }

    /// Takes the entries of all objects, so that they acknowledge nothing. The objects are still
    /// written, because a journal has no gaps.
    pub(super) fn take_entries(&mut self) -> Vec<(QueuedMember, JournaledOffsets)> {
        self.objects.iter_mut().flat_map(|object| object.entries.drain(..)).collect()
    }

    fn write(&self, object: &PendingObject) -> Write {
        Write {
            store: Arc::clone(&self.store),
            pacing: Arc::clone(&self.pacing),
            key: object.key.clone(),
            bytes: object.bytes.clone(),
        }
    }
}

impl Write {
    async fn run(self, hedge_delay: Option<Duration>) -> Result<WriteOutcome> {
        let mut first = self.timed(self.first_attempt()).boxed();
        let Some(delay) = hedge_delay else { return first.await };
        if let Ok(outcome) = timeout(delay, &mut first).await {
            return outcome;
        }
        if !self.pacing.lock().try_hedge() {
            return first.await;
        }
        // A service may reject either of two concurrent conditional writes.
        let (outcome, _) = select_ok([first, self.timed(self.hedge()).boxed()]).await?;
        Ok(outcome)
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
            .get(&self.key)
            .map(|read| matches!(read, Ok(Some(found)) if found == self.bytes));
        let is_written = match select(pin!(self.put()), pin!(is_own)).await {
            Either::Left((is_written, is_own)) => is_written? || is_own.await,
            Either::Right((is_own, is_written)) => is_written.await? || is_own,
        };
        if is_written { Ok(WriteOutcome::Written) } else { self.compare().await }
    }

    async fn put(&self) -> Result<bool> {
        self.store.put_if_absent(&self.key, self.bytes.clone()).await
    }

    async fn compare(&self) -> Result<WriteOutcome> {
        let found =
            hedged(self.bytes.len(), || self.store.get(&self.key)).await?.ok_or(Error::Conflict)?;
        Ok(if found == self.bytes { WriteOutcome::Written } else { WriteOutcome::Taken(found) })
    }
}
