//! Steps applied to a partition while an idempotent producer writes to it. After each step, every
//! acknowledged record must be at its offset, unless the step is documented to delete it.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use ottla_wire::messages::metadata_response::MetadataResponsePartition;
use tempfile::TempDir;
use tokio::runtime::Runtime;

use super::deployment::Deployment;
use super::writer::Writer;
use crate::harness::records::{self, at, text};
use crate::harness::wait::{until, until_true};
use crate::tiered::fixture::{EARLIEST, TOPIC, files, offset_at};

/// The settings that stay the same during a scenario.
#[derive(Clone, Copy, Debug)]
pub struct Shape {
    pub brokers: i32,
    /// Whether a snapshot is taken every second. Otherwise most records are only in the journal.
    pub has_frequent_snapshots: bool,
    /// Whether segments stay on disk after being copied.
    pub keeps_local_segments: bool,
}

/// How a broker goes down.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fault {
    Stop,
    Kill,
    LoseDisk,
}

#[derive(Clone, Debug)]
pub enum Step {
    ToggleDiskless,
    ToggleTiering,
    ToggleMinIsr,
    Reassign(Vec<i32>),
    /// Moves the partition to a broker that is initially down, so that the reassignment stays in
    /// progress for a while.
    ReassignSlowly(i32),
    /// Restarts a broker, either immediately or after another broker has become the leader.
    Restart {
        broker: i32,
        fault: Fault,
        awaits_failover: bool,
    },
    LoseAllDisks,
    /// Backs up all disks, keeps running through a restart, and then rolls back to the backup.
    RestoreBackup,
    /// Kills the cluster, and continues with a single node restored from the bucket.
    RestoreFromBucket,
}

/// A cluster with one topic, and the records that the topic must have.
pub struct Scenario {
    pub deployment: Deployment,
    pub is_diskless: bool,
    is_tiered: bool,
    min_isr: i32,
    shape: Shape,
    bucket: TempDir,
    acknowledged: BTreeMap<i64, String>,
    /// Records before this offset may have been deleted when tiering was turned off.
    kept_from: i64,
}

impl Shape {
    fn settings(self) -> String {
        let interval_ms = if self.has_frequent_snapshots { 1_000 } else { 60_000 };
        format!("ottla.remote.snapshot.interval.ms={interval_ms}\nmin.insync.replicas=2\n")
    }
}

impl Scenario {
    /// Starts with a diskless topic that has one replica on broker 1, under `min.insync.replicas=2`.
    pub fn new(shape: Shape) -> Self {
        println!("{shape:?}");
        let bucket = TempDir::new().expect("temp dir is created");
        let deployment = Deployment::start(shape.brokers, bucket.path(), &shape.settings());
        let local_bytes = if shape.keeps_local_segments { -2 } else { 60_000 };
        let create = format!(
            "--create --if-not-exists --topic {TOPIC} --replica-assignment 1 --config ottla.diskless.enable=true \
             --config internal.segment.bytes=50000 --config local.retention.bytes={local_bytes}"
        );
        deployment.tool("topics", &create.split(' ').collect::<Vec<_>>());
        Self {
            deployment,
            is_diskless: true,
            is_tiered: false,
            min_isr: 2,
            shape,
            bucket,
            acknowledged: BTreeMap::new(),
            kept_from: 0,
        }
    }

    /// Runs a step, and checks the records.
    pub fn run(&mut self, step: &Step) {
        println!("{step:?}");
        match step {
            Step::ToggleDiskless => self.under_load(|this, _| this.toggle_diskless()),
            Step::ToggleTiering => self.under_load(|this, _| this.toggle_tiering()),
            Step::ToggleMinIsr => self.under_load(|this, _| {
                this.min_isr = 3 - this.min_isr;
                this.configure(&format!("min.insync.replicas={}", this.min_isr));
            }),
            Step::Reassign(replicas) => self.under_load(|this, _| {
                this.deployment.reassign(TOPIC, replicas);
                this.await_replicas(replicas);
            }),
            Step::ReassignSlowly(broker) => self.under_load(|this, writer| {
                this.deployment.stop(*broker);
                this.deployment.reassign(TOPIC, &[*broker]);
                until_true("the reassignment starts", || {
                    this.partition().replica_nodes.contains(broker)
                });
                writer.wait_for_progress();
                this.deployment.start_all();
                this.await_replicas(&[*broker]);
            }),
            Step::Restart { broker, fault, awaits_failover } => {
                self.under_load(|this, _| this.restart(*broker, *fault, *awaits_failover));
            }
            Step::LoseAllDisks => self.under_load(|this, _| {
                for broker in this.deployment.brokers() {
                    this.deployment.lose_disk(broker);
                }
                this.deployment.start_all();
            }),
            Step::RestoreBackup => self.restore_backup(),
            Step::RestoreFromBucket => {
                self.write();
                self.deployment.kill_all();
                self.deployment = Deployment::restore(self.bucket.path(), &self.shape.settings());
                self.write();
            }
        }
        self.await_in_sync();
        self.verify();
    }

    pub fn partition(&self) -> MetadataResponsePartition {
        until("the topic is known", || self.deployment.partitions(TOPIC).pop())
    }

    /// Runs `action` while a new producer writes, and remembers the acknowledged records.
    fn under_load(&mut self, action: impl FnOnce(&mut Self, &Writer)) {
        let writer = Writer::start(self.deployment.bootstrap_servers(), TOPIC, 1);
        writer.wait_for_progress();
        action(self, &writer);
        for (offset, value) in writer.stop().records() {
            let earlier = self.acknowledged.insert(offset, value);
            assert!(earlier.is_none(), "offset {offset} was acknowledged twice");
        }
    }

    fn write(&mut self) {
        self.under_load(|_, _| {});
    }

    fn configure(&self, settings: &str) {
        self.deployment.tool("configs", &["--topic", TOPIC, "--alter", "--add-config", settings]);
    }

    fn toggle_diskless(&mut self) {
        self.is_diskless = !self.is_diskless;
        self.configure(&format!("ottla.diskless.enable={}", self.is_diskless));
        if self.is_diskless {
            // Records reach the journal only after the leader has claimed it.
            for _ in 0..3 {
                self.await_new_object("wal", "");
            }
        }
    }

    fn toggle_tiering(&mut self) {
        self.is_tiered = !self.is_tiered;
        if self.is_tiered {
            self.configure("remote.storage.enable=true");
            self.await_new_object("", ".rsm-manifest");
            if self.shape.has_frequent_snapshots {
                // The second snapshot must have started after the copy.
                self.await_new_object("snapshots", "manifest-");
                self.await_new_object("snapshots", "manifest-");
            }
            return;
        }
        let segment = self.bucket.path().join(self.await_new_object("", ".rsm-manifest"));
        self.configure("remote.storage.enable=false,remote.log.delete.on.disable=true");
        until_true("the remote segments are deleted", || !segment.exists());
        let partition = self.partition();
        let mut leader = self.deployment.client(partition.leader_id);
        // Each replica keeps the records on its own disk, but only the leader reports its start
        // offset.
        self.kept_from = if partition.replica_nodes.len() == 1 {
            offset_at(&mut leader, EARLIEST)
        } else {
            leader.end_offset(TOPIC)
        };
    }

    fn restart(&mut self, broker: i32, fault: Fault, awaits_failover: bool) {
        match fault {
            Fault::Stop => self.deployment.stop(broker),
            Fault::Kill => self.deployment.kill(broker),
            Fault::LoseDisk => self.deployment.lose_disk(broker),
        }
        if awaits_failover {
            until_true("another broker leads", || {
                ![-1, broker].contains(&self.partition().leader_id)
            });
        }
        self.deployment.start_all();
    }

    fn restore_backup(&mut self) {
        self.write();
        self.deployment.stop_all();
        self.deployment.back_up();
        let backed_up = self.acknowledged.clone();
        for _ in 0..2 {
            self.deployment.start_all();
            self.write();
            self.deployment.stop_all();
        }
        self.deployment.restore_backup();
        fs::remove_dir_all(self.bucket.path().join("metadata")).expect("the removal succeeds");
        if !self.is_diskless {
            self.acknowledged = backed_up;
        }
        self.deployment.start_all();
        self.write();
    }

    /// Waits for a new object under `prefix` whose name contains `part`, and returns its key.
    fn await_new_object(&self, prefix: &str, part: &str) -> String {
        let list = || -> BTreeSet<String> { files(&self.bucket.path().join(prefix)) };
        let before = list();
        until(&format!("a new object {prefix}/*{part}*"), || {
            list().into_iter().find(|key| key.contains(part) && !before.contains(key))
        })
    }

    fn await_replicas(&self, replicas: &[i32]) {
        until_true("the reassignment completes", || self.partition().replica_nodes == replicas);
    }

    fn await_in_sync(&self) {
        for topic in [TOPIC, "__remote_log_metadata"] {
            until_true(&format!("the replicas of {topic} are in sync"), || {
                self.deployment.partitions(topic).iter().all(|partition| {
                    partition.leader_id > 0
                        && partition.isr_nodes.len() == partition.replica_nodes.len()
                })
            });
        }
    }

    fn verify(&self) {
        let settings = at(&self.deployment.bootstrap_servers());
        let runtime = Runtime::new().expect("the runtime starts");
        let records = runtime.block_on(records::read(&settings, TOPIC));
        let found: BTreeMap<i64, String> =
            records.iter().map(|record| (record.offset, text(record.value.as_ref()))).collect();
        let range = (found.keys().next(), found.keys().next_back());
        for offset in self.acknowledged.range(self.kept_from..).map(|(offset, _)| offset) {
            assert!(found.contains_key(offset), "offset {offset} is lost; the topic has {range:?}");
        }
        for (offset, value) in &found {
            let is_expected = self.acknowledged.get(offset) == Some(value);
            assert!(is_expected, "the record at offset {offset} was not acknowledged there");
        }
    }
}
