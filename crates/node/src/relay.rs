//! Publishes metadata on a dedicated thread, so that a broker applying a large change does not
//! delay the quorum's votes and fetches. Deltas are merged if the broker falls behind.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_metadata::{MetadataDelta, MetadataImage};
use ottla_world::{Worker, worker};
use parking_lot::Mutex;
use tokio::sync::{Notify, oneshot};

use crate::error::StartError;
use crate::metadata_log::Publish;

/// Queued deltas are merged once there are this many.
const QUEUED_MAX: usize = 1_000;

/// Changes not yet published.
#[derive(Default)]
struct DeltaQueue {
    changes: Mutex<Changes>,
    arrived: Notify,
}

#[derive(Default)]
struct Changes {
    queue: VecDeque<(Arc<MetadataImage>, MetadataDelta)>,
    is_closed: bool,
}

/// The sending side. Dropping it stops the thread.
struct Relay {
    waiting: Arc<DeltaQueue>,
    worker: Option<Worker>,
}

/// Wraps `publish` so that it runs on a separate thread. The returned receiver is notified when the
/// first call completes.
///
/// # Errors
/// The thread cannot be spawned.
pub(crate) fn spawn_relay(
    mut publish: Publish,
) -> Result<(Publish, oneshot::Receiver<()>), StartError> {
    let waiting = Arc::<DeltaQueue>::default();
    let (first, published) = oneshot::channel();
    let source = Arc::clone(&waiting);
    let body = async move {
        let mut first = Some(first);
        while let Some((image, change)) = source.next().await {
            worker::yield_point().await;
            publish(&image, &change);
            if let Some(first) = first.take() {
                let _ = first.send(());
            }
        }
    };
    let worker = Worker::spawn("publisher", body).map_err(|error| {
        StartError::new("cannot start the thread that publishes metadata", error)
    })?;
    let relay = Relay { waiting, worker: Some(worker) };
    let publish = move |image: &Arc<MetadataImage>, change: &MetadataDelta| {
        relay.waiting.add(image, change);
    };
    Ok((Box::new(publish), published))
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.waiting.changes.lock().is_closed = true;
        self.waiting.arrived.notify_one();
        if let Some(worker) = self.worker.take() {
            worker.join();
        }
    }
}

impl DeltaQueue {
    fn add(&self, image: &Arc<MetadataImage>, change: &MetadataDelta) {
        let mut changes = self.changes.lock();
        let is_full = changes.queue.len() >= QUEUED_MAX;
        let change = match changes.queue.front().filter(|_| is_full) {
            Some((_, oldest)) => {
                let merged = MetadataDelta::between(oldest.base().clone(), (**image).clone());
                changes.queue.clear();
                merged
            }
            None => change.clone(),
        };
        changes.queue.push_back((Arc::clone(image), change));
        drop(changes);
        self.arrived.notify_one();
    }

    /// Waits for the next change; `None` when there are no more.
    async fn next(&self) -> Option<(Arc<MetadataImage>, MetadataDelta)> {
        loop {
            {
                let mut changes = self.changes.lock();
                if changes.is_closed {
                    return None;
                }
                if let Some(next) = changes.queue.pop_front() {
                    return Some(next);
                }
            }
            self.arrived.notified().await;
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::{Provenance, Replayer};
    use ottla_wire::Uuid;
    use ottla_wire::messages::{MetadataRecord, TopicRecord};

    use super::*;

    #[test]
    fn backlogged_changes_are_merged() {
        let waiting = DeltaQueue::default();
        let mut replayer = Replayer::default();
        let topics = QUEUED_MAX as u64 + 5;
        for number in 0..topics {
            let record = MetadataRecord::Topic(TopicRecord {
                name: number.to_string(),
                topic_id: Uuid::from_halves(1, number),
                ..TopicRecord::default()
            });
            let provenance = Provenance { offset: number as i64, ..Provenance::EMPTY };
            let change =
                replayer.apply_batch([&record], provenance).expect("the record applies cleanly");
            waiting.add(&Arc::new(replayer.image().clone()), &change.expect("no transaction"));
        }
        let mut created = 0;
        let mut count = 0;
        let mut last = Provenance::EMPTY;
        while count < 5 {
            let (image, change) = worker::block_on(waiting.next()).expect("a change");
            assert_eq!(image.topics.iter().count(), created + change.changes().topics.len());
            created += change.changes().topics.len();
            last = image.provenance;
            count += 1;
        }
        assert_eq!((created as u64, last.offset as u64), (topics, topics - 1));
    }
}
