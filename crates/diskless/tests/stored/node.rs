//! A broker process and its replicas, standing in for the replica manager.
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use ottla_diskless::{
    ClusterView, Journal, JournalId, JournaledOffsets, Leader, LeaderLog, Leadership, LockedLog,
    LogStore, LogStoreDependencies, PartitionId,
};
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_log::{
    AppendError, AppendOrigin, CleanerMemory, CleanupPolicy, LeaderAppendOptions, Log, LogConfig,
    OpenLogOptions, TieringConfig, Verification,
};
use ottla_object_store::MemoryStore;
use ottla_tiered::{Activity, Catalog, Observer, RemoteStorage};
use ottla_wire::Uuid;
use ottla_wire::records::{BatchBuilder, BatchOptions, EndTransactionMarker};
use ottla_world::memory::{MemoryDisk, SeededRandom};
use ottla_world::worker::simulation;
use ottla_world::{Clock, Disk, Random};
use parking_lot::Mutex;
use tokio::sync::Notify;
use tokio::time::Instant;

use crate::history::{History, batches_of};
use crate::link::Link;
use crate::topic::{Feed, Topic};

const START_MS: i64 = 1_700_000_000_000;
pub const HOUR: Duration = Duration::from_secs(3600);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Plain,
    /// Has a small retention size.
    Expiring,
    Compacted,
    Tiered,
}

/// The state shared by all nodes. Each partition belongs to a separate topic.
#[derive(Clone)]
pub struct World {
    pub store: Arc<MemoryStore>,
    pub kinds: Vec<Kind>,
    pub histories: Vec<Arc<Mutex<History>>>,
    pub object_bytes: usize,
    topic: Arc<Topic>,
    random: Arc<SeededRandom>,
    started_at: Instant,
}

/// A metadata image.
#[derive(Clone, Debug, Default)]
pub struct View {
    pub offset: i64,
    pub topics: BTreeMap<Uuid, bool>,
    pub brokers: BTreeMap<NodeId, BrokerEpoch>,
}

pub struct Node {
    pub world: World,
    pub id: JournalId,
    pub disk: MemoryDisk,
    pub link: Arc<Link>,
    pub feed: Arc<Feed>,
    pub remote: Arc<RemoteStorage>,
    pub journal: Arc<Journal<Handle>>,
    pub replicas: Vec<Arc<Mutex<Replica>>>,
}

pub struct Replica {
    pub log: Log,
    /// The leader epoch, if this replica is the leader.
    pub epoch: Option<LeaderEpoch>,
    pub is_serving: bool,
    /// True if acknowledgments wait for the journal rather than the disk.
    pub is_diskless: bool,
    /// The checkpointed recovery point.
    checkpoint: i64,
    journaled: Option<JournaledOffsets>,
    acknowledged: i64,
}

/// Access to a replica within one leader epoch.
pub struct Handle {
    pub replica: Arc<Mutex<Replica>>,
    pub snapshot_requested: Notify,
    pub is_fenced: Mutex<bool>,
    history: Arc<Mutex<History>>,
    epoch: LeaderEpoch,
}

pub fn partition(index: usize) -> PartitionId {
    let topic_id = Uuid::from_halves(7, index as u64);
    PartitionId { topic_id, partition: 0, topic: format!("topic{index}") }
}

impl World {
    pub fn new(seed: u64, kinds: &[Kind], object_bytes: usize) -> Self {
        if !simulation::is_active() {
            // Blocking work runs on the test's thread, in a reproducible order, until the test ends.
            std::mem::forget(simulation::enter(|| None));
        }
        Self {
            store: MemoryStore::new(seed, START_MS),
            kinds: kinds.to_vec(),
            histories: kinds.iter().map(|_| Arc::default()).collect(),
            object_bytes,
            topic: Topic::new(!seed),
            random: Arc::new(SeededRandom::new(seed ^ 0xabc)),
            started_at: Instant::now(),
        }
    }

    pub fn parts(&self) -> LogStoreDependencies {
        let clock = Arc::new(self.clone());
        let random = self.random.clone();
        LogStoreDependencies {
            store: self.store.clone(),
            clock,
            random,
            cluster_id: "ours".to_owned(),
            catalog: None,
        }
    }

    /// Returns a store that is not attached to a broker, as an offline tool would use.
    pub fn log_store(&self) -> LogStore {
        LogStore::simulated(self.parts(), self.object_bytes)
    }

    pub fn keys(&self, part: &str) -> Vec<String> {
        self.store.keys().into_iter().filter(|key| key.contains(part)).collect()
    }

    fn disk(&self) -> MemoryDisk {
        let disk = MemoryDisk::new(self.random.next_u64());
        disk.create_dir_all(Path::new("/data")).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        disk
    }

    pub fn new_log(&self, index: usize) -> Log {
        self.open_log(&self.disk(), index, 0)
    }

    fn open_log(&self, disk: &MemoryDisk, index: usize, recovery_point: i64) -> Log {
        let kind = self.kinds[index];
        let config = LogConfig {
            segment_bytes: 300 + self.random.below(400) as i32,
            segment_index_bytes: 240,
            index_interval_bytes: 100,
            retention_ms: -1,
            retention_bytes: if kind == Kind::Expiring { 800 } else { -1 },
            producer_id_expiration_ms: i64::MAX,
            cleanup_policy: CleanupPolicy { delete: true, compact: kind == Kind::Compacted },
            delete_retention_ms: 0,
            min_cleanable_dirty_ratio: 0.0,
            ..LogConfig::default()
        };
        let mut options =
            OpenLogOptions::new(format!("/data/topic{index}-0"), Arc::new(config), self.now_ms());
        options.recovery_point = recovery_point;
        let mut log = Log::open(Arc::new(disk.clone()), options).unwrap();
        let tiering = TieringConfig { local_retention_bytes: 0, ..TieringConfig::default() };
        log.set_tiering((kind == Kind::Tiered).then_some(tiering)).unwrap();
        log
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

impl ClusterView for View {
    fn metadata_offset(&self) -> i64 {
        self.offset
    }

    fn snapshots_enabled(&self, topic_id: Uuid) -> Option<bool> {
        self.topics.get(&topic_id).copied()
    }

    fn broker_epoch(&self, node_id: NodeId) -> Option<BrokerEpoch> {
        self.brokers.get(&node_id).copied()
    }
}

struct Unlimited;

#[async_trait]
impl Observer for Unlimited {
    async fn before_copy(&self, _: u64) {}

    fn count(&self, _: &PartitionId, _: Activity) {}
}

impl Node {
    /// Starts on an empty disk.
    pub fn new(world: &World, id: JournalId) -> Self {
        Self::start(world, id, world.disk(), &vec![0; world.kinds.len()])
    }

    /// Starts the next process, after [`MemoryDisk::crash`] or [`MemoryDisk::kill`].
    pub fn restart(&self, broker_epoch: BrokerEpoch) -> Self {
        self.replicas.iter().for_each(|replica| replica.lock().log.go_offline());
        let checkpoints = Vec::from_iter(self.replicas.iter().map(|it| it.lock().checkpoint));
        let id = JournalId { broker_epoch, ..self.id };
        Self::start(&self.world, id, self.disk.clone(), &checkpoints)
    }

    fn start(world: &World, id: JournalId, disk: MemoryDisk, checkpoints: &[i64]) -> Self {
        let link = Link::new(&world.store);
        let catalog = Arc::new(Catalog::new());
        let topic = Arc::clone(&world.topic);
        let applied = Mutex::new(0);
        let feed = Arc::new(Feed { topic, catalog: Arc::clone(&catalog), applied });
        let remote = ottla_tiered::TieredStorageParts {
            store: link.clone(),
            catalog: Arc::clone(&catalog),
            metadata: feed.clone(),
            observer: Arc::new(Unlimited),
            clock: Arc::new(world.clone()),
            random: world.random.clone(),
            broker_id: id.node_id,
        };
        let parts =
            LogStoreDependencies { store: link.clone(), catalog: Some(catalog), ..world.parts() };
        let store = Arc::new(LogStore::simulated(parts, world.object_bytes));
        let replica = |index: usize| {
            Arc::new(Mutex::new(Replica {
                log: world.open_log(&disk, index, checkpoints[index]),
                checkpoint: checkpoints[index],
                epoch: None,
                is_serving: false,
                is_diskless: false,
                journaled: None,
                acknowledged: 0,
            }))
        };
        Self {
            replicas: (0..world.kinds.len()).map(replica).collect(),
            remote: Arc::new(RemoteStorage::simulated(remote, 1000)),
            journal: Arc::new(Journal::new(store, id)),
            world: world.clone(),
            id,
            disk,
            link,
            feed,
        }
    }

    pub fn log<T>(&self, index: usize, work: impl FnOnce(&mut Log) -> T) -> T {
        work(&mut self.replicas[index].lock().log)
    }

    /// Starts a leader epoch. A replica that was serving continues to serve.
    pub fn lead(
        &self,
        index: usize,
        epoch: LeaderEpoch,
        offset: i64,
        is_diskless: bool,
    ) -> (Leader<Handle>, Arc<Handle>) {
        let replica = Arc::clone(&self.replicas[index]);
        {
            let replica = &mut *replica.lock();
            replica.epoch = Some(epoch);
            replica.is_diskless = is_diskless;
            replica.journaled = None;
            let _ = replica.log.assign_epoch_start(epoch);
        }
        let history = Arc::clone(&self.world.histories[index]);
        let snapshot_requested = Notify::new();
        let is_fenced = Mutex::new(false);
        let handle = Arc::new(Handle { replica, snapshot_requested, is_fenced, history, epoch });
        let leadership = Leadership {
            partition: partition(index),
            leader_epoch: epoch,
            metadata_offset: offset,
        };
        (Leader::new(Arc::clone(&self.journal), leadership, Arc::clone(&handle)), handle)
    }

    pub fn resign(&self, index: usize) {
        let replica = &mut *self.replicas[index].lock();
        replica.epoch = None;
        replica.is_serving = false;
    }

    /// Appends a producer's batch if the replica is serving. Every third producer is transactional.
    pub fn produce(&self, index: usize, producer_id: i64, records: &[(u8, Option<u64>)]) {
        let producers = self.log(index, |log| log.active_producers());
        let known = producers.iter().find(|producer| producer.producer_id == producer_id);
        let mut builder = BatchBuilder::new(BatchOptions {
            producer_id,
            producer_epoch: 0,
            base_sequence: known.map_or(0, |known| known.last_sequence + 1),
            is_transactional: producer_id % 3 == 0,
            ..BatchOptions::default()
        });
        for (key, value) in records {
            let value = value.map(u64::to_be_bytes);
            builder
                .append(self.world.now_ms(), Some(&[*key]), value.as_ref().map(|it| &it[..]), &[])
                .unwrap();
        }
        self.append(index, builder.build().unwrap().freeze(), AppendOrigin::Client);
    }

    /// Ends one open transaction, if any.
    pub fn end_transaction(&self, index: usize, is_commit: bool) {
        let producers = self.log(index, |log| log.active_producers());
        if let Some(open) = producers.iter().find(|it| it.current_transaction_start_offset >= 0) {
            let marker = EndTransactionMarker { is_commit, coordinator_epoch: 0 };
            let records = marker.batch(open.producer_id, 0, self.world.now_ms()).unwrap();
            self.append(index, records.freeze(), AppendOrigin::Coordinator);
        }
    }

    fn append(&self, index: usize, records: bytes::Bytes, origin: AppendOrigin) {
        let replica = &mut *self.replicas[index].lock();
        let Some(leader_epoch) = replica.epoch.filter(|_| replica.is_serving) else { return };
        let now_ms = self.world.now_ms();
        let verification = Verification::NotRequired;
        let options =
            LeaderAppendOptions { leader_epoch, now_ms, transaction_version: 0, verification };
        if let Err(AppendError::Rejected(error)) = replica.log.append(records, origin, options) {
            panic!("{error}");
        }
        if !replica.has_claimed() {
            let _ = replica.log.flush(now_ms);
        }
        self.journal.wake(&partition(index));
    }

    /// Raises the high watermark as far as the journal or the disk allows.
    pub fn commit(&self, index: usize) {
        self.replicas[index].lock().commit(&mut self.world.histories[index].lock());
    }

    /// Runs retention and compaction. These fail only if the disk has stopped.
    pub fn maintain(&self, index: usize) {
        let now_ms = self.world.now_ms();
        let mut history = self.world.histories[index].lock();
        self.feed.read_to_end();
        let Replica { log, checkpoint, .. } = &mut *self.replicas[index].lock();
        let mut run = || {
            log.flush(now_ms)?;
            *checkpoint = log.recovery_point();
            let deleted = log.delete_old_segments(now_ms);
            if self.world.kinds[index] == Kind::Expiring {
                history.floor = history.floor.max(log.log_start_offset());
            }
            deleted?;
            log.remove_deleted_files(now_ms)?;
            // The log start offset is not checkpointed, so a crash must not bring back individual
            // segments.
            let _ = self.disk.sync_dir(log.directory());
            let memory =
                CleanerMemory { dedupe_bytes: 4096, io_bytes: 1024, ..CleanerMemory::default() };
            match log.plan_compaction(now_ms)? {
                Some(plan) => plan.run(log, &memory, now_ms).map(|_| true),
                None => Ok(false),
            }
        };
        let _ = run();
        self.journal.wake(&partition(index));
    }

    pub fn delete_records(&self, index: usize, offset: i64) {
        let mut history = self.world.histories[index].lock();
        history.floor = history.floor.max(offset);
        let _ = self.log(index, |log| log.increment_log_start_offset(offset));
        self.journal.wake(&partition(index));
    }
}

impl Replica {
    pub fn has_claimed(&self) -> bool {
        self.journaled.is_some()
    }

    fn commit(&mut self, history: &mut History) {
        let Some(epoch) = self.epoch.filter(|_| self.is_serving && !self.log.is_offline()) else {
            return;
        };
        let end = match self.journaled {
            _ if !self.is_diskless => self.log.log_end_offset(),
            Some(journaled) => {
                if epoch >= history.deleted_before.1 {
                    history.deleted_before = (journaled.log_start, epoch);
                }
                journaled.end
            }
            None => return,
        };
        assert!(end <= self.log.log_end_offset());
        if let Ok(batches) = batches_of(&self.log, self.acknowledged..end) {
            history.acknowledge(batches, epoch);
            self.acknowledged = self.acknowledged.max(end);
            let _ = self.log.update_high_watermark(end.max(self.log.high_watermark()));
        }
    }
}

impl Handle {
    /// Checks a new leader's log against the history, and starts serving it.
    pub fn serve(&self) {
        let replica = &mut *self.replica.lock();
        let history = &mut *self.history.lock();
        if replica.epoch != Some(self.epoch) {
            return;
        }
        if !replica.is_diskless && replica.log.flush(START_MS).is_err() {
            return;
        }
        let offsets = replica.log.offsets();
        assert!(offsets.log_end >= history.end_in(self.epoch), "acknowledged records were lost");
        let (deleted_before, deleted_in) = history.deleted_before;
        // A log that continued after the claim keeps its own start offset, which these disks do not
        // checkpoint.
        let has_continued = (replica.log.leader_epochs().iter())
            .any(|at| at.leader_epoch > deleted_in && at.start_offset < offsets.log_end);
        let may_lack_start = !replica.is_diskless || deleted_in > self.epoch || has_continued;
        assert!(
            may_lack_start || offsets.log_start >= deleted_before,
            "deleted records reappeared"
        );
        if history.check(&replica.log).is_ok() {
            replica.is_serving = true;
            replica.acknowledged = offsets.log_end.min(history.end());
            replica.commit(history);
        }
    }
}

impl LockedLog for Handle {
    fn with_log<T>(&self, work: impl FnOnce(&mut Log) -> T) -> Option<T> {
        let Replica { log, epoch, .. } = &mut *self.replica.lock();
        (*epoch == Some(self.epoch) && !log.is_offline()).then(|| work(log))
    }
}

impl LeaderLog for Handle {
    fn on_journaled(&self, stored: JournaledOffsets) {
        let replica = &mut *self.replica.lock();
        if replica.epoch == Some(self.epoch) {
            let known = replica.journaled.unwrap_or(stored);
            let end = known.end.max(stored.end);
            let log_start = known.log_start.max(stored.log_start);
            replica.journaled = Some(JournaledOffsets { end, log_start });
            replica.commit(&mut self.history.lock());
        }
    }

    fn on_fenced(&self) {
        *self.is_fenced.lock() = true;
    }

    fn flush(&self, now_ms: i64) -> ottla_diskless::Result<()> {
        Ok(self.with_log(|log| log.flush(now_ms)).ok_or(ottla_diskless::Error::Cancelled)??)
    }

    fn request_snapshot(&self) {
        self.snapshot_requested.notify_one();
    }
}
