//! A cluster's layout and configuration, generated from a seed.

use crate::harness::cluster::Voters;
use crate::harness::random::Random;

/// An interval that does not elapse during a run.
const NEVER_MS: u32 = 3_600_000;

const SHORT_SESSIONS: &str = "broker.session.timeout.ms=2000\nbroker.heartbeat.interval.ms=400\n";

/// A cluster. Broker IDs start at 1, and any separate controllers are numbered after the brokers.
#[derive(Clone, Debug)]
pub struct Shape {
    pub brokers: usize,
    pub controllers: usize,
    /// Whether the first brokers are also the controllers.
    pub is_combined: bool,
    pub voters: Voters,
    pub log_directories: usize,
    pub replication_factor: usize,
    pub min_insync_replicas: usize,
    pub durability: &'static str,
    /// Whether a segment holds only a few batches.
    pub has_small_segments: bool,
    /// Whether one topic has so many partitions that brokers create its logs in the background.
    pub has_wide_topic: bool,
    /// The interval for checkpoints, retention, cleaning, file deletion and metadata snapshots. A
    /// short interval makes these tasks race with the operations, and a long one reveals operations
    /// that depend on them.
    pub background_interval_ms: u32,
    /// After all nodes crash, brokers wait for their old sessions to expire. Most shapes shorten
    /// that wait.
    pub has_short_sessions: bool,
}

impl Shape {
    pub fn draw(random: &mut Random) -> Shape {
        let brokers = 1 + random.below(6);
        let is_combined = random.one_in(2);
        let controllers = if is_combined && brokers < 3 { 1 } else { random.choose(&[1, 3]) };
        let replication_factor = random.choose(&[1, 2, 2, 3, 3]).min(brokers);
        Shape {
            brokers,
            controllers,
            is_combined,
            voters: random.choose(&[Voters::Configured, Voters::InLog]),
            log_directories: 1 + random.below(3),
            replication_factor,
            min_insync_replicas: 1 + random.below(replication_factor.min(2)),
            durability: random.choose(&["os", "os", "fsync"]),
            has_small_segments: random.one_in(2),
            has_wide_topic: random.one_in(4),
            background_interval_ms: random.choose(&[700, NEVER_MS, NEVER_MS]),
            has_short_sessions: !random.one_in(10),
        }
    }

    pub fn broker_ids(&self) -> Vec<i32> {
        (1..).take(self.brokers).collect()
    }

    pub fn controller_ids(&self) -> Vec<i32> {
        let skipped = if self.is_combined { 0 } else { self.brokers };
        (1..).skip(skipped).take(self.controllers).collect()
    }

    pub fn node_ids(&self) -> Vec<i32> {
        let separate = if self.is_combined { 0 } else { self.controllers };
        (1..).take(self.brokers + separate).collect()
    }

    /// Returns the configuration lines shared by all nodes.
    pub fn settings(&self) -> String {
        let Shape { replication_factor, min_insync_replicas, durability, .. } = self;
        let interval_ms = self.background_interval_ms;
        let sessions = if self.has_short_sessions { SHORT_SESSIONS } else { "" };
        format!(
            "{sessions}\
             auto.create.topics.enable=false\n\
             min.insync.replicas={min_insync_replicas}\n\
             offsets.topic.num.partitions=2\n\
             offsets.topic.replication.factor={replication_factor}\n\
             transaction.state.log.num.partitions=2\n\
             transaction.state.log.replication.factor={replication_factor}\n\
             transaction.state.log.min.isr={min_insync_replicas}\n\
             ottla.durability={durability}\n\
             ottla.journal.file.bytes=1048576\n\
             log.cleaner.dedupe.buffer.size=2097152\n\
             replica.alter.log.dirs.io.max.bytes.per.second=8192\n\
             initial.broker.registration.timeout.ms={NEVER_MS}\n\
             log.initial.task.delay.ms={interval_ms}\n\
             log.flush.offset.checkpoint.interval.ms={interval_ms}\n\
             log.flush.start.offset.checkpoint.interval.ms={interval_ms}\n\
             replica.high.watermark.checkpoint.interval.ms={interval_ms}\n\
             log.retention.check.interval.ms={interval_ms}\n\
             log.segment.delete.delay.ms={interval_ms}\n\
             log.cleaner.backoff.ms={interval_ms}\n\
             metadata.log.max.snapshot.interval.ms={interval_ms}\n"
        )
    }
}
