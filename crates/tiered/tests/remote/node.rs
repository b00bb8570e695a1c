//! A single-replica test broker that stands in for the replica manager.
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use ottla_ids::{LeaderEpoch, NodeId};
use ottla_log::{
    AppendError, AppendOrigin, Isolation, LeaderAppendOptions, Log, LogConfig, OpenLogOptions,
    ReadOptions, TieringConfig, Verification,
};
use ottla_object_store::MemoryStore;
use ottla_tiered::{
    Activity, Catalog, Leader, LockedLog, Observer, PartitionId, RemoteRecords, RemoteStorage,
    TieredStorageParts,
};
use ottla_wire::Uuid;
use ottla_wire::records::{BatchBuilder, BatchOptions};
use ottla_world::memory::{MemoryDisk, SeededRandom};
use ottla_world::worker::simulation;
use ottla_world::{Clock, Disk};
use parking_lot::Mutex;
use tokio::time::Instant;

use crate::topic::{Feed, Topic};

pub const START_MS: i64 = 1_700_000_000_000;
pub const DIRECTORY: &str = "/data/topic-0";

pub fn partition() -> PartitionId {
    PartitionId { topic_id: Uuid::from_halves(7, 8), partition: 0, topic: "topic".to_owned() }
}

/// Returns a configuration with small segments and unlimited retention.
pub fn config(segment_bytes: i32) -> LogConfig {
    LogConfig {
        segment_bytes,
        segment_index_bytes: 240,
        index_interval_bytes: 100,
        retention_ms: -1,
        producer_id_expiration_ms: i64::MAX,
        ..LogConfig::default()
    }
}

pub fn batch(options: BatchOptions, timestamps: &[i64], value: &[u8]) -> Bytes {
    let mut builder = BatchBuilder::new(options);
    for timestamp in timestamps {
        builder.append(*timestamp, None, Some(value), &[]).unwrap();
    }
    builder.build().unwrap().freeze()
}

/// Components shared by all nodes.
#[derive(Clone)]
pub struct World {
    pub store: Arc<MemoryStore>,
    pub topic: Arc<Topic>,
    random: Arc<SeededRandom>,
    started_at: Instant,
}

impl World {
    pub fn new(seed: u64) -> Self {
        if !simulation::is_active() {
            // Blocking work runs on the test's thread, in a reproducible order, until the test ends.
            std::mem::forget(simulation::enter(|| None));
        }
        let store = MemoryStore::new(seed, START_MS);
        let topic = Topic::new(!seed);
        Self {
            store,
            topic,
            random: Arc::new(SeededRandom::new(seed ^ 0xabc)),
            started_at: Instant::now(),
        }
    }
}

impl Clock for World {
    fn now_ms(&self) -> i64 {
        START_MS + self.monotonic().as_millis() as i64
    }

    fn monotonic(&self) -> Duration {
        self.started_at.elapsed()
    }
}

struct Unlimited;

#[async_trait]
impl Observer for Unlimited {
    async fn before_copy(&self, _: u64) {}

    fn count(&self, _: &PartitionId, _: Activity) {}
}

pub struct Replica {
    pub log: Log,
    /// The latest leader epoch known to this replica.
    pub epoch: LeaderEpoch,
    /// The log start offsets set by rounds.
    pub raised: Vec<RaisedLogStart>,
}

/// The state of a log right after a round advanced its log start offset.
pub struct RaisedLogStart {
    pub offsets: ottla_log::Offsets,
    pub latest_epoch: Option<LeaderEpoch>,
}

/// Access to a replica within one leader epoch.
#[derive(Clone)]
pub struct Handle {
    replica: Arc<Mutex<Replica>>,
    epoch: LeaderEpoch,
}

impl LockedLog for Handle {
    fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let Replica { log, epoch, raised } = &mut *self.replica.lock();
        if *epoch != self.epoch || log.is_offline() {
            return None;
        }
        let before = log.log_start_offset();
        let outcome = work(log);
        if log.log_start_offset() > before {
            raised
                .push(RaisedLogStart { offsets: log.offsets(), latest_epoch: log.latest_epoch() });
        }
        Some(outcome)
    }
}

/// The directory's checkpoints.
#[derive(Clone, Copy, Default)]
pub struct Checkpoint {
    pub recovery_point: i64,
    pub log_start: i64,
    pub high_watermark: i64,
}

pub struct Node {
    pub world: World,
    pub disk: MemoryDisk,
    pub replica: Arc<Mutex<Replica>>,
    pub storage: Arc<RemoteStorage>,
    pub feed: Arc<Feed>,
    pub checkpoint: Checkpoint,
    pub tiering: TieringConfig,
}

impl Node {
    pub fn new(world: &World, seed: u64, config: LogConfig, tiering: TieringConfig) -> Self {
        let disk = MemoryDisk::new(seed);
        disk.create_dir_all(Path::new("/data")).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        Self::start(world.clone(), disk, Arc::new(config), tiering, Checkpoint::default())
    }

    /// Restarts the node after [`MemoryDisk::crash`] or [`MemoryDisk::kill`].
    pub fn restart(&mut self) {
        let config = Arc::clone(self.replica.lock().log.config());
        self.replica.lock().log.go_offline();
        *self = Self::start(
            self.world.clone(),
            self.disk.clone(),
            config,
            self.tiering,
            self.checkpoint,
        );
    }

    fn start(
        world: World,
        disk: MemoryDisk,
        config: Arc<LogConfig>,
        tiering: TieringConfig,
        checkpoint: Checkpoint,
    ) -> Self {
        let mut options = OpenLogOptions::new(DIRECTORY, config, world.now_ms());
        options.recovery_point = checkpoint.recovery_point;
        options.log_start_offset = checkpoint.log_start;
        let mut log = Log::open(Arc::new(disk.clone()), options).unwrap();
        log.update_high_watermark(checkpoint.high_watermark).unwrap();
        log.set_tiering(Some(tiering)).unwrap();
        let topic = Arc::clone(&world.topic);
        let catalog = Arc::new(Catalog::new());
        let feed = Arc::new(Feed { topic, catalog: Arc::clone(&catalog), applied: Mutex::new(0) });
        let parts = TieredStorageParts {
            store: world.store.clone(),
            catalog,
            metadata: feed.clone(),
            observer: Arc::new(Unlimited),
            clock: Arc::new(world.clone()),
            random: world.random.clone(),
            broker_id: NodeId(1),
        };
        let storage = Arc::new(RemoteStorage::simulated(parts, 300));
        let replica =
            Arc::new(Mutex::new(Replica { log, epoch: LeaderEpoch::NONE, raised: Vec::new() }));
        Self { world, disk, replica, storage, feed, checkpoint, tiering }
    }

    pub fn log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> T {
        work(&mut self.replica.lock().log)
    }

    pub fn handle(&self) -> Handle {
        Handle { replica: Arc::clone(&self.replica), epoch: self.replica.lock().epoch }
    }

    pub fn lead(&self, epoch: LeaderEpoch) -> Leader {
        self.replica.lock().epoch = epoch;
        self.log(|log| log.assign_epoch_start(epoch)).unwrap();
        Leader::new(Arc::clone(&self.storage), partition(), epoch)
    }

    /// Appends as the leader, and returns the base offset.
    pub fn append(&self, records: Bytes, origin: AppendOrigin) -> Result<i64, AppendError> {
        let options = LeaderAppendOptions {
            leader_epoch: self.replica.lock().epoch,
            now_ms: self.world.now_ms(),
            transaction_version: 0,
            verification: Verification::NotRequired,
        };
        self.log(|log| log.append(records, origin, options)).map(|appended| appended.base_offset)
    }

    /// Reads as a consumer does, from either local or remote storage.
    pub async fn read(
        &self,
        start_offset: i64,
        max_bytes: usize,
        isolation: Isolation,
    ) -> ottla_tiered::Result<RemoteRecords> {
        let options = ReadOptions { start_offset, max_bytes, min_one_batch: true, isolation };
        self.storage.read(&partition(), &self.handle(), options).await
    }
}
