//! Tests a log with far more files than the open file limit.
use ottla_world::memory::MemoryDisk;

use super::*;
use crate::cleaner::CleanerMemory;
use crate::{CleanupPolicy, DescriptorCache, RecoveryProgress, UnopenedLog};

/// Configures two batches per segment.
fn many_segments(config: &mut LogConfig) {
    config.segment_bytes = 300;
    config.file_delete_delay_ms = 0;
}

#[test]
fn log_works_with_two_open_files() {
    let disk = MemoryDisk::new(1);
    let descriptors = Arc::new(DescriptorCache::new(2));
    let start = |clean| {
        open_with(&disk, |options, config| {
            many_segments(config);
            config.cleanup_policy = CleanupPolicy { delete: true, compact: true };
            options.descriptors = Arc::clone(&descriptors);
            options.clean = clean;
        })
    };
    let mut log = start(false);
    for number in 0..60 {
        append(&mut log, produced(4, 0, number * 2, 2));
    }
    let segments = log.segment_count();
    assert!(segments > 20, "{segments}");
    let expected = ranges(&log, 0);
    for offset in (0..120).rev() {
        assert!(!log.read(everything(offset)).unwrap().slice.is_empty());
    }
    assert!(log.offset_for_timestamp(NOW).unwrap().is_some());
    assert!(descriptors.open_files() <= 2);
    log.close(NOW).unwrap();
    assert_eq!(descriptors.open_files(), 0, "a closed log holds no open files");
    drop(log);
    for clean in [true, false] {
        let log = start(clean);
        assert_eq!(ranges(&log, 0), expected);
        assert!(descriptors.open_files() <= 2);
    }
    let mut log = start(true);
    log.update_high_watermark(120).unwrap();
    log.flush(NOW).unwrap();
    assert!(log.increment_log_start_offset(30).unwrap());
    assert!(log.delete_old_segments(NOW).unwrap() > 2);
    let plan = log.plan_compaction(NOW).unwrap().expect("the whole log is dirty");
    plan.run(&mut log, &CleanerMemory::default(), NOW).unwrap();
    assert!(log.segment_count() < segments);
    log.delete_old_segments(NOW + log.config().retention_ms + 1).unwrap();
    log.remove_deleted_files(NOW + 1).unwrap();
    assert_eq!(log.segment_count(), 1);
    assert!(descriptors.open_files() <= 2);
}

#[test]
fn clean_start_reads_only_the_newest_segment() {
    let disk = MemoryDisk::new(1);
    let mut log = open_with(&disk, |_, config| many_segments(config));
    for number in 0..60 {
        append(&mut log, produced(4, 0, number * 2, 2));
    }
    log.close(NOW).unwrap();
    let descriptors = Arc::new(DescriptorCache::default());
    let log = open_with(&disk, |options, config| {
        many_segments(config);
        options.descriptors = Arc::clone(&descriptors);
        options.clean = true;
    });
    assert!(log.segment_count() > 20);
    assert!(descriptors.open_files() <= 3, "{}", descriptors.open_files());
}

#[test]
fn unopened_log_shows_how_much_recovery_reads() {
    let disk = MemoryDisk::new(1);
    let mut log = open_with(&disk, |_, config| many_segments(config));
    for number in 0..60 {
        append(&mut log, produced(4, 0, number * 2, 2));
    }
    let bytes = log.size();
    let segments = log.segment_count();
    log.close(NOW).unwrap();
    let find = |recovery_point, clean| {
        let mut options = OpenLogOptions::new(DIRECTORY, Arc::new(small()), NOW);
        options.recovery_point = recovery_point;
        options.clean = clean;
        UnopenedLog::find(Arc::new(disk.clone()), options).unwrap()
    };
    let needs =
        |unopened: UnopenedLog| (unopened.segments_to_recover(), unopened.bytes_to_recover());
    assert_eq!(needs(find(0, false)), (segments, bytes));
    assert_eq!(needs(find(60, true)), (0, 0));
    let (some, some_bytes) = needs(find(60, false));
    assert!(some > 2 && some < segments && some_bytes < bytes, "{some} {some_bytes}");
    assert_eq!(needs(find(1_000, false)).0, 1, "the newest segment is always scanned");
    disk.remove_file(&Path::new(DIRECTORY).join("00000000000000000000.index")).unwrap();
    assert_eq!(needs(find(60, true)).0, 1, "the missing index must be rebuilt");
}

#[test]
fn stopped_recovery_continues_at_the_next_start() {
    let disk = MemoryDisk::new(1);
    let mut log = open(&disk);
    append(&mut log, batch(&[NOW; 3]));
    drop(log);
    let options = || OpenLogOptions::new(DIRECTORY, Arc::new(small()), NOW);
    let progress = RecoveryProgress::default();
    progress.stop();
    let unopened = UnopenedLog::find(Arc::new(disk.clone()), options()).unwrap();
    assert!(matches!(unopened.open(&progress), Err(crate::Error::Stopped { .. })));
    assert_eq!(progress.remaining_segments(), 0);
    assert_eq!(open(&disk).log_end_offset(), 3);
}

#[test]
fn garbage_in_a_time_index_does_not_expire_segments() {
    let disk = MemoryDisk::new(1);
    let mut log = open_with(&disk, |_, config| many_segments(config));
    for _ in 0..10 {
        append(&mut log, batch(&[NOW; 3]));
    }
    log.close(NOW).unwrap();
    for garbage in [&[0xff; 24][..], &[0; 24], &[0x7f; 7], b""] {
        let path = Path::new(DIRECTORY).join("00000000000000000000.timeindex");
        ottla_world::disk::replace_file(&disk, &path, garbage).unwrap();
        let mut log = open_with(&disk, |options, config| {
            many_segments(config);
            options.clean = true;
            options.recovery_point = 30;
        });
        log.update_high_watermark(30).unwrap();
        let retention_ms = log.config().retention_ms;
        assert_eq!(log.delete_old_segments(NOW + retention_ms).unwrap(), 0, "{garbage:?}");
        let found = log.offset_for_timestamp(NOW).unwrap().expect("a record matches the timestamp");
        assert_eq!(found.offset, 0, "{garbage:?}");
    }
}
