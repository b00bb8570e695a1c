//! Tests compaction against a model, with transactions, and across crashes.
mod deletions;
mod interference;
mod swaps;
mod unsynced;

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use ottla_ids::LeaderEpoch;
use ottla_wire::records::{
    BatchBuilder, BatchOptions, BatchViews, Compression, CompressionType, EndTransactionMarker,
};
use ottla_world::memory::{MemoryDisk, SeededRandom};
use ottla_world::{Disk, Random};

use super::*;
use crate::fixture::{NOW, disk, everything, in_transaction, leader, marker};
use crate::{AppendOrigin, CleanupPolicy, Isolation, Log, LogConfig, OpenLogOptions, ReadOptions};

const DIRECTORY: &str = "/data/compacted-0";

type Pair = (String, Option<String>);
/// Offset, key, value.
type ReadRecord = (i64, String, Option<String>);

fn config() -> LogConfig {
    LogConfig {
        segment_bytes: 600,
        segment_index_bytes: 480,
        index_interval_bytes: 100,
        cleanup_policy: CleanupPolicy { delete: false, compact: true },
        min_cleanable_dirty_ratio: 0.0,
        delete_retention_ms: 1000,
        file_delete_delay_ms: 0,
        ..LogConfig::default()
    }
}

fn open(disk: &MemoryDisk, clean: bool, recovery_point: i64) -> Log {
    let mut options = OpenLogOptions::new(DIRECTORY, Arc::new(config()), NOW);
    options.clean = clean;
    options.recovery_point = recovery_point;
    Log::open(Arc::new(disk.clone()), options).unwrap()
}

fn pair(key: &str, value: Option<&str>) -> Pair {
    (key.to_owned(), value.map(str::to_owned))
}

fn batch(options: BatchOptions, pairs: &[Pair]) -> Bytes {
    let mut builder = BatchBuilder::new(options);
    for (key, value) in pairs {
        let value = value.as_ref().map(String::as_bytes);
        builder.append(NOW, Some(key.as_bytes()), value, &[]).unwrap();
    }
    builder.build().unwrap().freeze()
}

fn append(log: &mut Log, origin: AppendOrigin, records: Bytes) -> i64 {
    let appended = log.append(records, origin, leader(0)).unwrap();
    log.update_high_watermark(log.log_end_offset()).unwrap();
    appended.base_offset
}

fn put(log: &mut Log, pairs: &[Pair]) -> i64 {
    append(log, AppendOrigin::Client, batch(BatchOptions::default(), pairs))
}

/// Reads the whole log and returns every record except transaction markers.
fn records(log: &Log) -> Vec<ReadRecord> {
    let mut found = Vec::new();
    let mut next = log.log_start_offset();
    while next < log.log_end_offset() {
        let bytes = log.read(everything(next)).unwrap().slice.read().unwrap();
        if bytes.is_empty() {
            break;
        }
        for batch in BatchViews::new(&bytes) {
            let batch = batch.unwrap();
            batch.check_crc().unwrap();
            assert!(batch.last_offset() >= next);
            next = batch.next_offset();
            if batch.is_control() {
                continue;
            }
            for record in batch.records(1 << 20).unwrap().views() {
                let record = record.unwrap();
                let text = |bytes: &[u8]| String::from_utf8(bytes.to_vec()).unwrap();
                found.push((record.offset, text(record.key.unwrap()), record.value.map(text)));
            }
        }
    }
    found
}

/// Compacts the dirty section, and returns the new cleaned offset.
fn compact_dirty(log: &mut Log, now_ms: i64) -> Option<i64> {
    log.flush(now_ms).unwrap();
    let plan = log.plan_compaction(now_ms).unwrap()?;
    Some(run(log, plan, now_ms))
}

/// Compacts the whole log, and returns the new cleaned offset.
fn compact(log: &mut Log, now_ms: i64) -> Option<i64> {
    log.flush(now_ms).unwrap();
    let plan = log.plan_full_compaction(now_ms).unwrap()?;
    Some(run(log, plan, now_ms))
}

fn run(log: &mut Log, plan: Compaction, now_ms: i64) -> i64 {
    plan.run(log, &CleanerMemory::default(), now_ms).unwrap().cleaned_to
}

fn assert_no_temporary_files(disk: &MemoryDisk) {
    for entry in disk.read_dir(Path::new(DIRECTORY)).unwrap() {
        let suffixes = [".cleaned", ".swap", ".deleted"];
        assert!(!suffixes.iter().any(|suffix| entry.name.ends_with(suffix)), "{}", entry.name);
    }
}

fn latest(records: &[ReadRecord]) -> BTreeMap<String, (i64, Option<String>)> {
    let by_key = |(offset, key, value): &ReadRecord| (key.clone(), (*offset, value.clone()));
    records.iter().map(by_key).collect()
}

#[test]
fn retries_of_compacted_batches_are_recognized_after_restarts() {
    let produced = |base_sequence| {
        let options = BatchOptions {
            producer_id: 1,
            producer_epoch: 0,
            base_sequence,
            ..BatchOptions::default()
        };
        batch(options, &[pair("key", Some("value"))])
    };
    let disk = disk(1);
    let restart = |mut log: Log| {
        let end = log.close(NOW).unwrap();
        let mut log = open(&disk, true, end);
        log.update_high_watermark(end).unwrap();
        log
    };
    let mut log = open(&disk, true, 0);
    for sequence in 0..8 {
        append(&mut log, AppendOrigin::Client, produced(sequence));
    }
    log.roll(NOW).unwrap();
    let mut log = restart(log);
    compact(&mut log, NOW).unwrap();
    let mut log = restart(log);
    for sequence in 3..8 {
        assert_eq!(append(&mut log, AppendOrigin::Client, produced(sequence)), i64::from(sequence));
    }
    assert_eq!(records(&log).len(), 1);
}

#[test]
fn follower_that_is_truncated_into_a_gap_ends_at_its_last_batch() {
    let mut log = open(&disk(1), true, 0);
    for key in ["a", "b", "b", "b"] {
        put(&mut log, &[pair(key, Some("value"))]);
    }
    log.roll(NOW).unwrap();
    compact(&mut log, NOW).unwrap();
    log.truncate_as_follower(3, NOW).unwrap();
    assert_eq!(log.log_end_offset(), 1);
}

#[test]
fn replica_of_a_compacted_log_learns_where_each_epoch_starts() {
    let mut log = open(&disk(1), false, 0);
    for epoch in [1, 2, 4] {
        for _ in 0..20 {
            let records = batch(BatchOptions::default(), &[pair("key", Some("value"))]);
            log.append(records, AppendOrigin::Client, leader(epoch)).unwrap();
        }
    }
    log.update_high_watermark(log.log_end_offset()).unwrap();
    for _ in 0..2 {
        compact(&mut log, NOW).unwrap();
    }
    assert!(records(&log).len() < 20);

    let mut replica = open(&disk(2), false, 0);
    while replica.log_end_offset() < log.log_end_offset() {
        let read = log.read(everything(replica.log_end_offset())).unwrap();
        replica.append_fetched(read.slice.read().unwrap(), LeaderEpoch(4), NOW).unwrap();
    }
    for epoch in (0..5).map(LeaderEpoch) {
        assert_eq!(replica.end_offset_for_epoch(epoch), log.end_offset_for_epoch(epoch));
    }
}

#[test]
fn compaction_keeps_last_value_of_every_key_at_its_offset() {
    for seed in 0..60 {
        let random = SeededRandom::new(seed);
        let disk = disk(seed);
        let mut log = open(&disk, false, 0);
        let mut cleaned_to = None;
        let mut all: Vec<ReadRecord> = Vec::new();
        for _ in 0..120 {
            match random.below(12) {
                0 => cleaned_to = compact_dirty(&mut log, NOW).or(cleaned_to),
                1 => {
                    let recovery_point = log.close(NOW).unwrap();
                    log = open(&disk, random.below(2) == 0, recovery_point);
                    log.update_high_watermark(log.log_end_offset()).unwrap();
                }
                _ => {
                    let pairs: Vec<Pair> = (0..1 + random.below(4))
                        .map(|_| {
                            let value =
                                (random.below(6) > 0).then(|| format!("v{}", random.below(1000)));
                            (format!("k{}", random.below(15)), value)
                        })
                        .collect();
                    let kinds = CompressionType::ALL;
                    let kind = kinds[random.below(kinds.len() as u64) as usize];
                    let compression = Compression::new(kind);
                    let options = BatchOptions { compression, ..BatchOptions::default() };
                    let base = append(&mut log, AppendOrigin::Client, batch(options, &pairs));
                    all.extend(
                        pairs
                            .into_iter()
                            .zip(base..)
                            .map(|((key, value), offset)| (offset, key, value)),
                    );
                }
            }
            let kept = records(&log);
            assert!(kept.is_sorted_by_key(|(offset, _, _)| *offset), "seed {seed}");
            assert!(kept.iter().all(|record| all.contains(record)), "seed {seed}");
            assert_eq!(latest(&kept), latest(&all), "seed {seed}");
            assert_eq!(log.log_end_offset(), all.last().map_or(0, |(offset, _, _)| offset + 1));
        }
        if let Some(to) = cleaned_to {
            let clean =
                records(&log).into_iter().filter(|(offset, _, _)| *offset < to).collect::<Vec<_>>();
            assert_eq!(latest(&clean).len(), clean.len(), "seed {seed}: duplicate key");
        }
    }
}

#[test]
fn tombstones_are_removed_after_delete_retention() {
    let mut log = open(&disk(1), false, 0);
    put(&mut log, &[pair("a", Some("1")), pair("b", Some("1"))]);
    put(&mut log, &[pair("a", None)]);
    log.roll(NOW).unwrap();
    put(&mut log, &[pair("c", Some("1"))]);
    let cleaned_to = compact(&mut log, NOW);
    assert_eq!(cleaned_to, Some(3));
    let offsets =
        |log: &Log| records(log).iter().map(|(offset, _, _)| *offset).collect::<Vec<i64>>();
    assert_eq!(offsets(&log), [1, 2, 3]);
    // As in Kafka, each run needs new dirty records.
    let mut second_offset_at = |now_ms: i64| {
        log.roll(now_ms).unwrap();
        put(&mut log, &[pair("d", Some("1"))]);
        compact_dirty(&mut log, now_ms);
        offsets(&log)[1]
    };
    assert_eq!(second_offset_at(NOW + 999), 2, "the tombstone stays");
    assert_eq!(second_offset_at(NOW + 1000), 3, "the tombstone is gone");
}

#[test]
fn aborted_records_are_removed_before_their_markers() {
    let mut log = open(&disk(1), false, 0);
    let transactional = |base_sequence, value: &str| {
        batch(in_transaction(5, base_sequence), &[pair("a", Some(value)), pair("b", Some(value))])
    };
    let end = |log: &mut Log, is_commit| {
        append(log, AppendOrigin::Coordinator, marker(5, is_commit));
    };
    append(&mut log, AppendOrigin::Client, transactional(0, "kept"));
    end(&mut log, true);
    append(&mut log, AppendOrigin::Client, transactional(2, "void"));
    end(&mut log, false);
    log.roll(NOW).unwrap();
    put(&mut log, &[pair("c", None)]);
    let cleaned_to = compact(&mut log, NOW);
    let values: Vec<Option<String>> =
        records(&log).into_iter().map(|(_, _, value)| value).collect();
    assert_eq!(values, [Some("kept".to_owned()), Some("kept".to_owned()), None]);
    // The producer's last batch is retained empty, so its last sequence survives a restart.
    let before = log.active_producers();
    assert_eq!((before[0].producer_id, before[0].last_sequence), (5, 3));
    let bytes = log.read(everything(0)).unwrap().slice.read().unwrap();
    let emptied = BatchViews::new(&bytes)
        .map(Result::unwrap)
        .find(|batch| batch.count == 0)
        .expect("the producer's last batch");
    // Without the timestamp of its last record, the producer would be expired.
    assert_eq!((emptied.base_sequence, emptied.max_timestamp), (2, NOW));
    assert_eq!(emptied.base_timestamp, -1);
    let isolation = Isolation::TransactionCommitted;
    let read = log.read(ReadOptions { isolation, ..everything(0) });
    assert_eq!(read.unwrap().aborted_transactions.unwrap().len(), 1);
    assert!(cleaned_to.is_some());
}

#[test]
fn aborts_apply_regardless_of_marker_segment() {
    let mut log = open(&disk(1), false, 0);
    put(&mut log, &[pair("a", Some("kept"))]);
    let aborted_batch = batch(in_transaction(5, 0), &[pair("a", Some("void"))]);
    append(&mut log, AppendOrigin::Client, aborted_batch);
    log.roll(NOW).unwrap();
    // In the active segment, which is not compacted.
    append(&mut log, AppendOrigin::Coordinator, marker(5, false));
    compact(&mut log, NOW).expect("something to compact");
    assert_eq!(records(&log), [(0, "a".to_owned(), Some("kept".to_owned()))]);
}

/// KAFKA-20452.
#[test]
fn empty_last_batch_is_retained_only_at_the_high_watermark() {
    for (has_later, expected) in [(false, (0, 0)), (true, (1, 1))] {
        let mut log = open(&disk(1), false, 0);
        put(&mut log, &[pair("a", None)]);
        log.roll(NOW).unwrap();
        if has_later {
            put(&mut log, &[pair("b", Some("1"))]);
        }
        compact(&mut log, NOW).expect("a tombstone needs its delete horizon set");
        compact(&mut log, NOW + 25 * 60 * 60 * 1000).expect("an old tombstone");
        let bytes = log.read(everything(0)).unwrap().slice.read().unwrap();
        let first = BatchViews::new(&bytes).next().expect("a batch").unwrap();
        assert_eq!((first.base_offset, first.count), expected);
    }
}

#[test]
fn full_offset_map_leaves_the_rest_for_the_next_run() {
    let mut log = open(&disk(1), false, 0);
    for number in 0..40 {
        put(&mut log, &[pair(&format!("k{}", number % 20), Some("value"))]);
    }
    log.roll(NOW).unwrap();
    log.flush(NOW).unwrap();
    let mut cleaned_to = None;
    let mut runs = 0;
    let memory =
        CleanerMemory { dedupe_bytes: 24 * 7, load_factor: 1.0, ..CleanerMemory::default() };
    while let Some(plan) = log.plan_compaction(NOW).unwrap() {
        let cleaned = plan.run(&mut log, &memory, NOW).unwrap();
        assert!(Some(cleaned.cleaned_to) > cleaned_to, "every run should make progress");
        cleaned_to = Some(cleaned.cleaned_to);
        runs += 1;
    }
    assert!(runs > 3, "{runs}");
    let offsets: Vec<i64> = records(&log).into_iter().map(|(offset, _, _)| offset).collect();
    assert_eq!(offsets, (20..40).collect::<Vec<i64>>());
}

#[test]
fn compaction_starts_by_dirty_ratio_or_lag() {
    let mut log = open(&disk(1), false, 0);
    for _ in 0..10 {
        put(&mut log, &[pair("a", Some("1"))]);
    }
    assert!(log.plan_compaction(NOW).unwrap().is_none(), "no segment is closed");
    log.roll(NOW).unwrap();
    assert!(log.plan_compaction(NOW).unwrap().is_none(), "nothing is on disk");
    log.flush(NOW).unwrap();
    assert_eq!(log.dirty_stats(NOW).unwrap().unwrap().ratio(), 1.0);
    let with = |change: fn(&mut LogConfig)| {
        let mut changed = config();
        change(&mut changed);
        Arc::new(changed)
    };
    log.update_config(with(|config| config.min_compaction_lag_ms = 10));
    assert!(log.plan_compaction(NOW + 9).unwrap().is_none(), "the records are too recent");
    assert!(log.plan_compaction(NOW + 10).unwrap().is_some());
    log.update_config(with(|config| config.min_cleanable_dirty_ratio = 1.0));
    assert!(log.plan_compaction(NOW).unwrap().is_none(), "not dirty enough");
    log.update_config(with(|config| {
        config.min_cleanable_dirty_ratio = 1.0;
        config.max_compaction_lag_ms = 10;
    }));
    assert!(log.plan_compaction(NOW + 11).unwrap().is_some(), "overdue");
    log.update_config(with(|config| config.cleanup_policy.compact = false));
    assert!(log.plan_compaction(NOW).unwrap().is_none());
    log.update_config(Arc::new(config()));
    assert_eq!(compact_dirty(&mut log, NOW), Some(10));
    assert!(log.plan_compaction(NOW).unwrap().is_none(), "nothing is dirty");
}

#[test]
fn compaction_of_truncated_log_is_discarded() {
    let disk = disk(1);
    let mut log = open(&disk, false, 0);
    for _ in 0..30 {
        put(&mut log, &[pair("a", Some("1"))]);
    }
    log.flush(NOW).unwrap();
    let plan = log.plan_compaction(NOW).unwrap().unwrap();
    log.truncate_to(3, NOW).unwrap();
    let before = records(&log);
    let cleaned = plan.run(&mut log, &CleanerMemory::default(), NOW);
    assert!(matches!(cleaned, Err(crate::Error::Stopped { .. })));
    assert_eq!(records(&log), before);
}

#[test]
fn compaction_obeys_the_limit_of_decompressed_records() {
    let disk = disk(1);
    let mut log = open(&disk, false, 0);
    let compression = Compression::new(CompressionType::Zstd);
    let options = BatchOptions { compression, ..BatchOptions::default() };
    let long = "1".repeat(100);
    append(&mut log, AppendOrigin::Client, batch(options, &[pair("a", Some(&long))]));
    put(&mut log, &[pair("b", Some(&long))]);
    log.roll(NOW).unwrap();
    log.flush(NOW).unwrap();
    let lowered = LogConfig { max_decompressed_message_bytes: 50, ..config() };
    log.update_config(Arc::new(lowered));
    let plan = log.plan_compaction(NOW).unwrap().unwrap();
    let failed = plan.run(&mut log, &CleanerMemory::default(), NOW).unwrap_err();
    assert!(matches!(failed, crate::Error::RecordTooLarge { maximum: 50, .. }), "{failed}");
    // The batch is in the clean section, so it is not read until it is rewritten.
    let mut plan = log.plan_compaction(NOW).unwrap().unwrap();
    plan.first_dirty = 1;
    let failed = plan.run(&mut log, &CleanerMemory::default(), NOW).unwrap_err();
    assert!(matches!(failed, crate::Error::RecordTooLarge { maximum: 50, .. }), "{failed}");
    log.update_config(Arc::new(config()));
    assert!(compact(&mut log, NOW).is_some());
}

/// Aborts a run after a given number of bytes.
struct StopAfter(std::cell::Cell<u64>);

impl IoThrottle for StopAfter {
    fn acquire(&self, bytes: u64) -> impl Future<Output = bool> + Send {
        let left = self.0.get().checked_sub(bytes);
        self.0.set(left.unwrap_or(0));
        std::future::ready(left.is_some())
    }
}

#[test]
fn stopped_compaction_leaves_no_files() {
    let mut stopped = 0;
    for bytes in (0..).step_by(97) {
        let disk = disk(1);
        let mut log = open(&disk, false, 0);
        for number in 0..40 {
            put(&mut log, &[pair(&format!("k{}", number % 4), Some("1"))]);
        }
        log.roll(NOW).unwrap();
        log.flush(NOW).unwrap();
        let kept = latest(&records(&log));
        let plan = log.plan_compaction(NOW).unwrap().unwrap();
        let throttle = StopAfter(std::cell::Cell::new(bytes));
        match ottla_world::worker::block_on(plan.run_throttled(
            &mut log,
            &CleanerMemory::default(),
            NOW,
            &throttle,
        )) {
            Err(crate::Error::Stopped { .. }) => stopped += 1,
            Err(error) => panic!("{error}"),
            Ok(_) => break,
        }
        assert_no_temporary_files(&disk);
        assert_eq!(latest(&records(&log)), kept, "after {bytes} bytes");
    }
    assert!(stopped > 40, "both reads and writes should be throttled: {stopped}");
}

/// The latest value for each key survives a power failure at any point during compaction.
#[test]
fn compaction_survives_crashes() {
    for seed in 0..200 {
        let random = SeededRandom::new(seed);
        let disk = disk(seed);
        let mut log = open(&disk, false, 0);
        let mut all = Vec::new();
        for number in 0..40 {
            let pairs = [pair(&format!("k{}", random.below(6)), Some(&format!("v{number}")))];
            let offset = put(&mut log, &pairs);
            all.push((offset, pairs[0].0.clone(), pairs[0].1.clone()));
        }
        log.flush(NOW).unwrap();
        let recovery_point = log.recovery_point();
        let plan = log.plan_compaction(NOW).unwrap().unwrap();
        disk.stop_after(random.below(300));
        let _ = plan.run(&mut log, &CleanerMemory::default(), NOW);
        disk.crash();
        let mut log = open(&disk, false, recovery_point);
        let kept = records(&log);
        assert_eq!(latest(&kept), latest(&all), "seed {seed}");
        assert!(kept.iter().all(|record| all.contains(record)), "seed {seed}");
        put(&mut log, &[pair("new", Some("1"))]);
        assert_eq!(log.log_end_offset(), 41, "seed {seed}");
    }
}

#[test]
fn producer_reset_is_never_removed() {
    let mut log = open(&disk(1), true, 0);
    let offset =
        append(&mut log, AppendOrigin::Coordinator, crate::producer_reset(NOW, 1).freeze());
    put(&mut log, &[pair("key", Some("value"))]);
    log.roll(NOW).unwrap();
    for now_ms in [NOW, NOW + 2000, NOW + 4000] {
        compact(&mut log, now_ms).unwrap();
    }
    let bytes = log.read(everything(offset)).unwrap().slice.read().unwrap();
    assert!(BatchViews::new(&bytes).next().unwrap().unwrap().is_control());
}
