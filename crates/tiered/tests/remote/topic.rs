//! An in-memory `__remote_log_metadata`, and one node's view of it.
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_sim::Dice;
use ottla_tiered::{Catalogue, Event, MetadataError, MetadataLog, PartitionId};
use parking_lot::Mutex;

/// Advances the paused clock.
pub async fn pass(time: Duration) {
    let _ = tokio::time::timeout(time, std::future::pending::<()>()).await;
}

pub struct Topic {
    pub records: Mutex<Vec<Bytes>>,
    /// One in this many appends fails. A failed append may still take effect, immediately or
    /// minutes later. 0 disables failures and delays.
    pub failure_one_in: Mutex<u64>,
    dice: Dice,
}

impl Topic {
    pub fn new(seed: u64) -> Arc<Self> {
        let dice = Dice::new(seed);
        Arc::new(Self { records: Mutex::default(), failure_one_in: Mutex::default(), dice })
    }
}

/// A node's consumer of the topic. It lags until the test tells it to read.
pub struct Feed {
    pub topic: Arc<Topic>,
    pub catalogue: Arc<Catalogue>,
    pub applied: Mutex<usize>,
}

impl Feed {
    pub fn read_to_end(&self) {
        let records = self.topic.records.lock();
        let mut applied = self.applied.lock();
        for record in &records[*applied..] {
            self.catalogue.apply(&Event::decode(record).unwrap().unwrap());
        }
        *applied = records.len();
        self.catalogue.mark_all_loaded();
    }
}

#[async_trait]
impl MetadataLog for Feed {
    async fn append(&self, event: &Event) -> Result<(), MetadataError> {
        let topic = Arc::clone(&self.topic);
        let record = event.encode().unwrap();
        let one_in = *topic.failure_one_in.lock();
        if one_in > 0 && topic.dice.one_in(one_in) {
            if let Some(seconds) = topic.dice.pick(&[None, Some(0), Some(5), Some(200)]) {
                tokio::spawn(async move {
                    pass(Duration::from_secs(seconds)).await;
                    topic.records.lock().push(record);
                });
            }
            return Err(MetadataError("no answer".to_owned()));
        }
        if one_in > 0 {
            pass(Duration::from_millis(topic.dice.pick(&[1, 10, 3000]))).await;
        }
        topic.records.lock().push(record);
        self.read_to_end();
        Ok(())
    }

    async fn catch_up(&self, _: &PartitionId) -> Result<(), MetadataError> {
        self.read_to_end();
        Ok(())
    }
}
