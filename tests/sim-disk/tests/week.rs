//! Simulates weeks of segment rolls, retention and compaction on a virtual clock.
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use ottla_ids::LeaderEpoch;
use ottla_log::{
    AppendOrigin, CleanerMemory, CleanupPolicy, LeaderAppendOptions, Log, LogConfig,
    OpenLogOptions, Verification,
};
use ottla_wire::records::{BatchBuilder, BatchOptions, BatchViews};
use ottla_world::memory::{ManualClock, MemoryDisk};
use ottla_world::{Clock, Disk};

const MINUTE_MS: i64 = 60_000;
const HOUR_MS: i64 = 60 * MINUTE_MS;
const DAY_MS: i64 = 24 * HOUR_MS;
const START_MS: i64 = 1_700_000_000_000;
const DIRECTORY: &str = "/data/topic-0";

/// A log with its clock and maintenance.
struct TestLog {
    log: Log,
    disk: MemoryDisk,
    clock: ManualClock,
    cleaned_to: Option<i64>,
}

impl TestLog {
    fn new(change: impl FnOnce(&mut LogConfig)) -> TestLog {
        let mut config = LogConfig {
            segment_ms: HOUR_MS,
            segment_index_bytes: 1_200,
            retention_ms: -1,
            min_cleanable_dirty_ratio: 0.0,
            ..LogConfig::default()
        };
        change(&mut config);
        let disk = MemoryDisk::new(1);
        let clock = ManualClock::new(START_MS);
        disk.create_dir_all(Path::new("/data")).expect("no faults are injected");
        let options = OpenLogOptions::new(DIRECTORY, Arc::new(config), clock.now_ms());
        let log = Log::open(Arc::new(disk.clone()), options).expect("no faults are injected");
        TestLog { log, disk, clock, cleaned_to: None }
    }

    /// Appends one record. Returns its size.
    fn append(&mut self, key: &str) -> u64 {
        let now_ms = self.clock.now_ms();
        let mut builder = BatchBuilder::new(BatchOptions::default());
        builder
            .append(now_ms, Some(key.as_bytes()), Some(&[7; 100]), &[])
            .expect("no faults are injected");
        let options = LeaderAppendOptions {
            leader_epoch: LeaderEpoch(0),
            now_ms,
            transaction_version: 0,
            verification: Verification::NotRequired,
        };
        let records = builder.build().expect("no faults are injected").freeze();
        let appended = self
            .log
            .append(records, AppendOrigin::Client, options)
            .expect("no faults are injected");
        self.log.update_high_watermark(self.log.log_end_offset()).expect("no faults are injected");
        appended.bytes
    }

    /// Runs the broker's periodic tasks: flushing, retention, file removal and compaction.
    fn run_maintenance(&mut self) {
        let now_ms = self.clock.now_ms();
        if self.log.is_flush_due(now_ms) {
            self.log.flush(now_ms).expect("no faults are injected");
        }
        self.log.delete_old_segments(now_ms).expect("no faults are injected");
        self.log.remove_deleted_files(now_ms).expect("no faults are injected");
        if let Some(plan) = self.log.plan_compaction(now_ms).expect("no faults are injected") {
            let stats = plan.run(&mut self.log, &CleanerMemory::default(), now_ms);
            self.cleaned_to = Some(stats.expect("no faults are injected").cleaned_to);
        }
    }

    /// Advances the clock. Every five minutes, appends a record with one of twenty keys and runs
    /// maintenance.
    fn run_for(&mut self, duration_ms: i64) {
        for step in 0..duration_ms / (5 * MINUTE_MS) {
            self.append(&format!("key {}", step % 20));
            self.run_maintenance();
            self.clock.advance(Duration::from_secs(300));
        }
    }

    fn files(&self, suffix: &str) -> usize {
        let entries = self.disk.read_dir(Path::new(DIRECTORY)).expect("no faults are injected");
        entries.iter().filter(|entry| entry.name.ends_with(suffix)).count()
    }
}

#[test]
fn record_stays_for_segment_age_and_retention() {
    let batch_bytes = TestLog::new(|_| {}).append("key");
    let mut fixture = TestLog::new(|config| {
        config.segment_ms = i64::MAX;
        config.segment_bytes = i32::try_from(240 * batch_bytes).expect("no faults are injected");
        config.segment_index_bytes = 1 << 20;
        config.retention_ms = 7 * DAY_MS;
    });
    // At one record per hour, a segment fills up in ten days.
    let mut gone_after_ms = None;
    while gone_after_ms.is_none() {
        fixture.append("key");
        fixture.run_maintenance();
        let age_ms = fixture.clock.now_ms() - START_MS;
        gone_after_ms = (fixture.log.log_start_offset() > 0).then_some(age_ms);
        assert!(age_ms < 30 * DAY_MS, "the first record still exists after thirty days");
        fixture.clock.advance(Duration::from_secs(3600));
    }
    assert_eq!(gone_after_ms, Some(17 * DAY_MS));
    assert_eq!(
        fixture.log.log_start_offset(),
        240,
        "ten days of records should be deleted together"
    );
}

#[test]
fn retention_keeps_one_day_of_hourly_segments() {
    let mut fixture = TestLog::new(|config| config.retention_ms = DAY_MS);
    fixture.run_for(7 * DAY_MS);
    // A record that arrives exactly one hour after a segment's first record still goes into that
    // segment.
    assert!((23..=25).contains(&fixture.log.segment_count()), "{}", fixture.log.segment_count());
    let oldest = fixture
        .log
        .offset_for_timestamp(0)
        .expect("no faults are injected")
        .expect("no faults are injected");
    let age_ms = fixture.clock.now_ms() - oldest.timestamp;
    assert!(
        (DAY_MS..=DAY_MS + 2 * HOUR_MS).contains(&age_ms),
        "the oldest record is {age_ms} ms old"
    );
    assert_eq!(oldest.offset, fixture.log.log_start_offset());
    // `file.delete.delay.ms` is one minute, so the files are removed in the next round.
    assert!(fixture.files(".deleted") <= 5, "{}", fixture.files(".deleted"));
    fixture.clock.advance(Duration::from_secs(61));
    fixture.log.remove_deleted_files(fixture.clock.now_ms()).expect("no faults are injected");
    assert_eq!(fixture.files(".deleted"), 0);
    assert_eq!(fixture.files(".log"), fixture.log.segment_count());
}

#[test]
fn segments_roll_earlier_by_jitter_and_by_full_indexes() {
    let rolled = |change: fn(&mut LogConfig)| {
        let mut fixture = TestLog::new(change);
        fixture.run_for(DAY_MS);
        fixture.log.segment_count()
    };
    let hourly = rolled(|_| {});
    let jittered = rolled(|config| config.segment_jitter_ms = 30 * MINUTE_MS);
    assert!(jittered > hourly && jittered <= 2 * hourly + 1, "{hourly}, then {jittered}");
    let by_index = rolled(|config| {
        config.segment_index_bytes = 48;
        config.index_interval_bytes = 0;
    });
    assert!(by_index > 2 * hourly, "{hourly}, then {by_index}");
    let by_bytes = rolled(|config| config.segment_bytes = 400);
    assert!(by_bytes >= 288 / 3, "{by_bytes}");
}

#[test]
fn retention_by_bytes_keeps_the_newest() {
    let mut fixture = TestLog::new(|config| config.retention_bytes = 20_000);
    fixture.run_for(3 * DAY_MS);
    let size = fixture.log.size();
    // Only whole segments are deleted, so the log exceeds the limit by less than one segment.
    assert!((20_000..20_000 + 3_000).contains(&size), "{size} bytes");
}

#[test]
fn compacted_week_keeps_last_value_of_each_key() {
    let mut fixture = TestLog::new(|config| {
        config.cleanup_policy = CleanupPolicy { delete: false, compact: true };
    });
    fixture.run_for(7 * DAY_MS);
    let cleaned_to = fixture.cleaned_to.expect("the cleaner should run within a week");
    assert!(fixture.log.log_end_offset() - cleaned_to <= 3 * 13, "cleaned to {cleaned_to}");
    assert_eq!(
        fixture.log.log_start_offset(),
        0,
        "compaction should not move the log start offset"
    );
    let mut before = Vec::new();
    let mut next = 0;
    while next < fixture.log.log_end_offset() {
        let options = ottla_log::ReadOptions {
            start_offset: next,
            max_bytes: 1 << 20,
            min_one_batch: true,
            isolation: ottla_log::Isolation::LogEnd,
        };
        let bytes = fixture
            .log
            .read(options)
            .expect("no faults are injected")
            .slice
            .read()
            .expect("no faults are injected");
        for batch in BatchViews::new(&bytes) {
            let batch = batch.expect("no faults are injected");
            next = batch.next_offset();
            for record in batch.records(1 << 20).expect("no faults are injected").views() {
                let record = record.expect("no faults are injected");
                if record.offset < cleaned_to {
                    before.push(record.key.expect("no faults are injected").to_vec());
                }
            }
        }
    }
    before.sort();
    let found = before.len();
    before.dedup();
    assert_eq!(
        (found, before.len()),
        (20, 20),
        "each of the twenty keys should appear exactly once"
    );
}

/// KIP-1161: `cleanup.policy=` neither deletes nor compacts; DeleteRecords still works.
#[test]
fn empty_cleanup_policy_keeps_everything() {
    let mut fixture = TestLog::new(|config| {
        config.cleanup_policy = CleanupPolicy { delete: false, compact: false };
        config.retention_ms = 1;
        config.retention_bytes = 1;
    });
    fixture.run_for(7 * DAY_MS);
    assert_eq!((fixture.log.log_start_offset(), fixture.log.log_end_offset()), (0, 7 * 288));
    assert_eq!(fixture.cleaned_to, None);
    assert!(fixture.log.segment_count() > 150);
    fixture.log.increment_log_start_offset(1_000).expect("no faults are injected");
    fixture.run_maintenance();
    assert_eq!(fixture.log.log_start_offset(), 1_000);
    assert!(fixture.log.segment_count() < 90, "{}", fixture.log.segment_count());
}
