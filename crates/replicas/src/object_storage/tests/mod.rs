//! Tests for snapshots and diskless partitions, using an in-memory disk and object store.
mod empty_logs;
mod failover;
mod failures;
mod hung_partitions;
mod journal;
mod snapshots;

use std::sync::Arc;
use std::time::Duration;

use ottla_diskless::{LogStore, LogStoreDependencies, StoredLog};
use ottla_ids::BrokerEpoch;
use ottla_log::AppendInfo;
use ottla_metadata::MetadataDelta;
use ottla_metadata::config::topic::OTTLA_DISKLESS_ENABLE;
use ottla_wire::Uuid;
use ottla_wire::messages::{MetadataRecord, PartitionChangeRecord};
use ottla_world::memory::{ManualClock, MemoryDisk, SeededRandom};

use super::StoredTopicReport;
use crate::Partition;
use crate::fixture::remote::{Bucket, wait_until};
use crate::fixture::{BROKER, Fixture, START_MS, append, batch, config};

const DISKLESS: [(&str, &str); 1] = [(OTTLA_DISKLESS_ENABLE.name(), "true")];
/// Longer than every timeout, but shorter than the limit of [`wait_until`].
const OUTAGE: Duration = Duration::from_secs(1200);

/// A broker hosting the single-partition topic `t`.
struct Host {
    fixture: Fixture,
    bucket: Bucket,
    id: Uuid,
    partition: Arc<Partition>,
}

impl Host {
    /// Creates a new cluster in which this broker has the only replica.
    fn new(configs: &[(&str, &str)]) -> Self {
        Self::replicated(configs, &[BROKER])
    }

    /// Creates a leader with all replicas in sync.
    fn replicated(configs: &[(&str, &str)], replicas: &[i32]) -> Self {
        let mut fixture = Fixture::new();
        let bucket = Bucket::default();
        bucket.attach_all(fixture.partitions(), 1, &[]);
        let id = fixture.create_replicated("t", 1, configs, replicas, replicas);
        let partition = fixture.partition("t", 0);
        Self { fixture, bucket, id, partition }
    }

    /// Starts another process on `disk` that becomes leader two epochs later, without notifying
    /// this broker.
    fn successor(&self, disk: MemoryDisk, records: &[MetadataRecord]) -> Self {
        let mut delta = MetadataDelta::new(self.fixture.image.as_ref().clone());
        delta.apply(&self.election(-1, false)).expect("a known partition");
        let image = delta.image(self.fixture.image.provenance);
        let mut fixture =
            Fixture::on(disk, Arc::new(ManualClock::new(START_MS)), &["/data"], image);
        let broker_epoch = 2 + i64::from(self.partition.leader().1.0);
        self.bucket.attach_all(fixture.partitions(), broker_epoch, &[]);
        fixture.apply(records.iter().cloned().chain([self.election(BROKER, true)]));
        let partition = fixture.partition("t", 0);
        Self { fixture, bucket: self.bucket.clone(), id: self.id, partition }
    }

    /// Closes the logs without a final snapshot and restarts on the same disk.
    async fn restart(self) -> Self {
        self.fixture.partitions().stop_remote_storage().await;
        self.fixture.partitions().shutdown(BrokerEpoch(1), START_MS);
        self.fixture.disk.crash();
        self.successor(self.fixture.disk.clone(), &[])
    }

    fn election(&self, leader: i32, is_unclean: bool) -> MetadataRecord {
        MetadataRecord::PartitionChange(PartitionChangeRecord {
            topic_id: self.id,
            partition_id: 0,
            leader,
            leader_recovery_state: if is_unclean { 1 } else { -1 },
            ..PartitionChangeRecord::default()
        })
    }

    /// Disables diskless mode as the controller does, with a new leader epoch.
    fn switch_off(&mut self) {
        let records =
            [config("t", OTTLA_DISKLESS_ENABLE.name(), None), self.election(BROKER, false)];
        self.fixture.apply(records);
    }

    async fn served(&self) {
        wait_until(|| !self.partition.is_serving_blocked()).await;
    }

    fn append(&self) -> AppendInfo {
        self.partition.append(batch(&["value"]), append(1)).expect("the leader should be serving")
    }

    /// Appends `records` records, waiting for each acknowledgment.
    async fn produce(&self, records: usize) {
        self.served().await;
        for _ in 0..records {
            self.acknowledged(&self.append()).await;
        }
    }

    async fn acknowledged(&self, appended: &AppendInfo) {
        wait_until(|| self.partition.is_acknowledged(appended, 1).expect("still the leader")).await;
    }

    fn high_watermark(&self) -> i64 {
        self.partition.log_offsets().expect("open").high_watermark
    }

    fn report(&self) -> StoredTopicReport {
        let report =
            self.fixture.partitions().log_store_report().expect("object storage is configured");
        report.by_topic.get("t").copied().unwrap_or_default()
    }

    /// Returns the jobs that the monitor reports as failing once their grace periods have passed.
    fn failing_jobs(&self) -> Vec<&'static str> {
        self.fixture.clock.advance(Duration::from_secs(60));
        self.fixture.partitions().jobs().failing().iter().map(|job| job.kind.name).collect()
    }

    /// Describes the latest snapshot.
    async fn stored(&self) -> Option<StoredLog> {
        let store = LogStore::new(LogStoreDependencies {
            store: self.bucket.store.clone(),
            clock: self.fixture.clock.clone(),
            random: Arc::new(SeededRandom::new(1)),
            cluster_id: "cluster".to_owned(),
            catalog: None,
        });
        store.describe(&self.partition.remote_id()).await.expect("the store should be available")
    }

    async fn stored_end(&self) -> Option<i64> {
        self.stored().await.map(|stored| stored.log_end)
    }
}
