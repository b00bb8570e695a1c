//! Tracks in-flight records, using one task per batch rather than one per record.

use std::collections::HashMap;
use std::sync::Arc;

use ottla_client::Error;
use ottla_client::producer::{Delivery, RecordMetadata};
use parking_lot::Mutex;
use tokio::task::JoinSet;

/// All but the first record in a batch, or `None` once the batch has completed.
type BatchRecords<T> = Arc<Mutex<Option<Vec<(T, Delivery)>>>>;

/// In-flight records, each with the context `T` that the tool needs to report its result.
pub(crate) struct InFlight<T, R> {
    report: Arc<R>,
    batches: HashMap<usize, BatchRecords<T>>,
    /// Each task returns the ID of its batch.
    waiting: JoinSet<usize>,
}

impl<T, R> InFlight<T, R>
where
    T: Send + 'static,
    R: Fn(T, Result<RecordMetadata, Error>) + Send + Sync + 'static,
{
    /// Creates a tracker that calls `report` for each record as soon as its batch completes.
    pub(crate) fn new(report: R) -> Self {
        Self { report: Arc::new(report), batches: HashMap::new(), waiting: JoinSet::new() }
    }

    /// Adds a record that the producer has either accepted or rejected immediately.
    pub(crate) fn add(&mut self, record: T, sent: Result<Delivery, Error>) {
        let delivery = match sent {
            Ok(delivery) => delivery,
            Err(error) => return (self.report)(record, Err(error)),
        };
        let batch = delivery.batch();
        if let Some(batch_records) = self.batches.get(&batch)
            && let Some(batch_records) = &mut *batch_records.lock()
        {
            batch_records.push((record, delivery));
            return;
        }
        self.forget_completed();
        let batch_records = BatchRecords::new(Mutex::new(Some(Vec::new())));
        self.batches.insert(batch, Arc::clone(&batch_records));
        let report = Arc::clone(&self.report);
        self.waiting.spawn(async move {
            report(record, delivery.await);
            let batch_records = batch_records.lock().take();
            for (record, delivery) in batch_records.into_iter().flatten() {
                report(record, delivery.await);
            }
            batch
        });
    }

    /// Takes time only for the batches that have completed, because a backlog can be large.
    fn forget_completed(&mut self) {
        while let Some(Ok(batch)) = self.waiting.try_join_next() {
            // A newer batch may have the same ID.
            if self.batches.get(&batch).is_some_and(|records| records.lock().is_none()) {
                self.batches.remove(&batch);
            }
        }
    }

    /// Waits for the results of all records.
    pub(crate) async fn finish(mut self) {
        while self.waiting.join_next().await.is_some() {}
    }
}
