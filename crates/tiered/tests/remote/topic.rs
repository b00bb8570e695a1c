//! An in-memory `__remote_log_metadata`, and one node's view of it.
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_core::future::BoxFuture;
use ottla_sim_support::SimRng;
use ottla_tiered::{Catalog, MetadataError, MetadataLog, PartitionId, SegmentEvent};
use parking_lot::Mutex;

/// Advances the paused clock.
pub async fn advance_time(time: Duration) {
    let _ = tokio::time::timeout(time, std::future::pending::<()>()).await;
}

pub struct Topic {
    pub records: Mutex<Vec<Bytes>>,
    /// One in this many appends fails. A failed append may still take effect, immediately or
    /// minutes later. 0 disables failures and delays.
    pub failure_one_in: Mutex<u64>,
    rng: SimRng,
}

impl Topic {
    pub fn new(seed: u64) -> Arc<Self> {
        let rng = SimRng::new(seed);
        Arc::new(Self { records: Mutex::default(), failure_one_in: Mutex::default(), rng })
    }
}

/// A node's consumer of the topic. It lags until the test tells it to read.
pub struct Feed {
    pub topic: Arc<Topic>,
    pub catalog: Arc<Catalog>,
    pub applied: Mutex<usize>,
}

impl Feed {
    pub fn read_to_end(&self) {
        let records = self.topic.records.lock();
        let mut applied = self.applied.lock();
        for record in &records[*applied..] {
            self.catalog.apply(&SegmentEvent::decode(record).unwrap().unwrap());
        }
        *applied = records.len();
        self.catalog.mark_all_loaded();
    }
}

impl MetadataLog for Feed {
    fn append<'a>(&'a self, event: &'a SegmentEvent) -> BoxFuture<'a, Result<(), MetadataError>> {
        Box::pin(async move {
            let topic = Arc::clone(&self.topic);
            let record = event.encode().unwrap();
            let one_in = *topic.failure_one_in.lock();
            if one_in > 0 && topic.rng.one_in(one_in) {
                if let Some(seconds) = topic.rng.pick(&[None, Some(0), Some(5), Some(200)]) {
                    tokio::spawn(async move {
                        advance_time(Duration::from_secs(seconds)).await;
                        topic.records.lock().push(record);
                    });
                }
                return Err(MetadataError("no answer".to_owned()));
            }
            if one_in > 0 {
                advance_time(Duration::from_millis(topic.rng.pick(&[1, 10, 3000]))).await;
            }
            topic.records.lock().push(record);
            self.read_to_end();
            Ok(())
        })
    }

    fn catch_up<'a>(&'a self, _: &'a PartitionId) -> BoxFuture<'a, Result<(), MetadataError>> {
        Box::pin(async move {
            self.read_to_end();
            Ok(())
        })
    }
}
