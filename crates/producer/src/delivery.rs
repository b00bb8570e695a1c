//! Batch results, shared by all callers that await a record in the batch.

use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use ottla_client_core::{Error, TopicPartition};
use tokio::sync::Notify;

use super::record::RecordMetadata;

/// The result of a batch, set once.
#[derive(Debug)]
pub(super) struct BatchCompletion {
    pub(super) partition: TopicPartition,
    result: OnceLock<BatchResult>,
    completed: Notify,
}

#[derive(Clone, Debug)]
pub(super) enum BatchResult {
    /// Appended at `base_offset`. `append_time` is set if the broker assigned the timestamp.
    Appended { base_offset: i64, append_time: Option<i64> },
    /// The batch failed. Individual records may have more specific errors (KIP-467).
    Failed { error: Error, record_errors: Vec<(u32, Error)> },
    /// Split into smaller batches, each with the index of its first record.
    Split(Vec<(u32, Arc<BatchCompletion>)>),
}

impl BatchCompletion {
    /// Creates the pending result of a batch for `partition`.
    pub(super) fn new(partition: TopicPartition) -> Arc<Self> {
        Arc::new(Self { partition, result: OnceLock::new(), completed: Notify::new() })
    }

    /// Sets the result and wakes all waiters. The first result wins, so a late response does not
    /// revive an expired batch.
    pub(super) fn complete(&self, result: BatchResult) -> bool {
        let first = self.result.set(result).is_ok();
        self.completed.notify_waiters();
        first
    }

    pub(super) fn fail(&self, error: Error) -> bool {
        self.complete(BatchResult::Failed { error, record_errors: Vec::new() })
    }

    pub(super) fn is_complete(&self) -> bool {
        self.result.get().is_some()
    }

    /// Waits until there is a result.
    async fn completed(&self) {
        while !self.is_complete() {
            let notified = self.completed.notified();
            tokio::pin!(notified);
            notified.as_mut().enable();
            if !self.is_complete() {
                notified.await;
            }
        }
    }

    /// Waits until the batch and all parts it was split into have completed.
    pub(super) async fn wait(self: Arc<Self>) {
        let mut open = vec![self];
        while let Some(completion) = open.pop() {
            completion.completed().await;
            if let Some(BatchResult::Split(parts)) = completion.result.get() {
                open.extend(parts.iter().map(|(_, part)| Arc::clone(part)));
            }
        }
    }
}

/// A future for the result of sending one record. Dropping it does not cancel the send.
#[must_use = "await it to find out whether the record was written"]
pub struct Delivery {
    pending: PendingDelivery,
    /// Created only if the result is not ready on the first poll.
    waiting: Option<DeliveryFuture>,
}

type DeliveryFuture = Pin<Box<dyn Future<Output = Result<RecordMetadata, Error>> + Send>>;

/// A record in a batch, with the metadata that is known before it is written.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchedRecord {
    pub(super) index: u32,
    pub(super) timestamp: i64,
    pub(super) key_size: i32,
    pub(super) value_size: i32,
}

/// The pending result of one record, or of several in a batch.
#[derive(Clone, Debug)]
pub(super) struct PendingDelivery {
    pub(super) completion: Arc<BatchCompletion>,
    /// The index of the first record that this delivery covers.
    pub(super) first: u32,
    /// The last record that this delivery covers.
    pub(super) record: BatchedRecord,
}

impl PendingDelivery {
    /// Returns the result if it is available. Otherwise leaves `completion` pointing at the batch, or
    /// part of a batch, to wait for.
    fn try_result(&mut self) -> Option<Result<RecordMetadata, Error>> {
        loop {
            let record = &mut self.record;
            let part = match self.completion.result.get()? {
                BatchResult::Appended { base_offset, append_time } => {
                    let is_known = *base_offset >= 0;
                    return Some(Ok(RecordMetadata {
                        partition: self.completion.partition.clone(),
                        offset: if is_known { base_offset + i64::from(record.index) } else { -1 },
                        timestamp: append_time.unwrap_or(record.timestamp),
                        key_size: record.key_size,
                        value_size: record.value_size,
                    }));
                }
                BatchResult::Failed { error, record_errors } => {
                    let own = record_errors.iter().find(|(index, _)| *index == record.index);
                    return Some(Err(own.map_or(error, |(_, own)| own).clone()));
                }
                BatchResult::Split(parts) => {
                    let after = parts.partition_point(|(start, _)| *start <= record.index);
                    let Some(((start, part), earlier)) = parts[..after].split_last() else {
                        return Some(Err(Error::Closed));
                    };
                    // The covered records may span several parts, each with its own result.
                    let mut end = *start;
                    for (start, part) in earlier.iter().rev() {
                        if end <= self.first {
                            break;
                        }
                        let mut earlier = Self {
                            completion: Arc::clone(part),
                            first: self.first.saturating_sub(*start),
                            record: BatchedRecord { index: end - start - 1, ..*record },
                        };
                        match earlier.try_result()? {
                            Ok(_) => end = *start,
                            Err(error) => return Some(Err(error)),
                        }
                    }
                    record.index -= start;
                    self.first = self.first.saturating_sub(*start);
                    Arc::clone(part)
                }
            };
            self.completion = part;
        }
    }

    async fn metadata(mut self) -> Result<RecordMetadata, Error> {
        loop {
            if let Some(result) = self.try_result() {
                return result;
            }
            Arc::clone(&self.completion).wait().await;
        }
    }
}

impl Delivery {
    /// Returns an ID shared by all records in a batch, whose results arrive together. The ID may be
    /// reused once all of the batch's deliveries have been dropped.
    #[must_use]
    pub fn batch(&self) -> usize {
        Arc::as_ptr(&self.pending.completion).addr()
    }

    /// Merges `later` into this delivery if it is for a later record in the same batch. The result
    /// is then that of the later record, or the error of any record in the merged range. Returns
    /// `later` if it cannot be merged.
    pub fn absorb(&mut self, later: Delivery) -> Option<Delivery> {
        let Self { pending, waiting: None } = self else { return Some(later) };
        let is_next = Arc::ptr_eq(&pending.completion, &later.pending.completion)
            && pending.record.index < later.pending.record.index;
        if !is_next || later.waiting.is_some() {
            return Some(later);
        }
        pending.record = later.pending.record;
        None
    }
}

impl From<PendingDelivery> for Delivery {
    fn from(pending: PendingDelivery) -> Self {
        Self { pending, waiting: None }
    }
}

impl Future for Delivery {
    type Output = Result<RecordMetadata, Error>;

    fn poll(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        let Self { pending, waiting } = &mut *self;
        // Most results are ready by the first poll, so allocate only when it is necessary to wait.
        if waiting.is_none()
            && let Some(result) = pending.try_result()
        {
            return Poll::Ready(result);
        }
        let waiting = waiting.get_or_insert_with(|| Box::pin(pending.clone().metadata()));
        waiting.as_mut().poll(context)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_wire::ErrorCode;

    fn pending() -> Arc<BatchCompletion> {
        BatchCompletion::new(TopicPartition::new("t", 0))
    }

    fn delivery(completion: &Arc<BatchCompletion>, index: u32) -> Delivery {
        let record = BatchedRecord { index, timestamp: 7, key_size: -1, value_size: 1 };
        PendingDelivery { completion: Arc::clone(completion), first: index, record }.into()
    }

    #[tokio::test]
    async fn one_delivery_covers_consecutive_records() {
        let appended = BatchResult::Appended { base_offset: 10, append_time: None };
        let index = || BatchResult::Failed {
            error: ErrorCode::InvalidRecord.into(),
            record_errors: Vec::new(),
        };
        // Records 1 to 5 of a batch that is split into three parts of two records each.
        for failing in [None, Some(0), Some(1), Some(2)] {
            let whole = pending();
            let other = pending();
            let mut absorbing = delivery(&whole, 1);
            assert!(absorbing.absorb(delivery(&other, 2)).is_some(), "another batch");
            assert!(absorbing.absorb(delivery(&whole, 4)).is_none());
            assert!(absorbing.absorb(delivery(&whole, 3)).is_some(), "an earlier record");
            assert!(absorbing.absorb(delivery(&whole, 5)).is_none());
            let parts: Vec<_> = (0..3).map(|_| pending()).collect();
            let split = (0..).step_by(2).zip(parts.iter().cloned()).collect();
            assert!(whole.complete(BatchResult::Split(split)));
            for (part_index, part) in parts.iter().enumerate().rev() {
                let is_open = |context: &mut Context<'_>| {
                    Poll::Ready(Pin::new(&mut absorbing).poll(context).is_pending())
                };
                assert!(std::future::poll_fn(is_open).await, "part {part_index} is pending");
                part.complete(if failing == Some(part_index) { index() } else { appended.clone() });
            }
            let result = absorbing.await;
            assert_eq!(result.ok().map(|written| written.offset), failing.is_none().then_some(11));
        }
    }

    #[tokio::test]
    async fn records_of_a_split_batch_have_the_result_of_their_part() {
        let whole = pending();
        let parts: Vec<_> = (0..2).map(|_| pending()).collect();
        let second = delivery(&whole, 1);
        let fourth = delivery(&whole, 3);
        let split = vec![(0, Arc::clone(&parts[0])), (2, Arc::clone(&parts[1]))];
        assert!(whole.complete(BatchResult::Split(split)));
        assert!(parts[0].complete(BatchResult::Appended { base_offset: 10, append_time: None }));
        assert!(parts[1].complete(BatchResult::Failed {
            error: ErrorCode::InvalidRecord.into(),
            record_errors: vec![(1, ErrorCode::InvalidTimestamp.into())],
        }));
        assert_eq!(second.await.expect("appended").offset, 11);
        let error = fourth.await.expect_err("should be rejected");
        assert_eq!(error.code(), Some(ErrorCode::InvalidTimestamp));
        assert!(!parts[0].fail(Error::Closed), "the first result wins");
        whole.wait().await;
    }
}
