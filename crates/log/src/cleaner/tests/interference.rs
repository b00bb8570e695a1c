//! Tests compaction together with truncation and retention.
use ottla_wire::TopicPartition;
use ottla_world::memory::Faults;

use super::*;
use crate::{LoadOptions, LogDirectory};

fn open_directory(disk: &MemoryDisk) -> (LogDirectory, Log) {
    let directory = LogDirectory::open(Arc::new(disk.clone()), Path::new("/data")).unwrap();
    let options = LoadOptions { config_for: &|_| Arc::new(config()), threads: 1, now_ms: NOW };
    let log = directory.load(&options).unwrap().logs.pop().unwrap_or_else(|| {
        let partition = TopicPartition::new("compacted", 0);
        directory.create_log(&partition, None, Arc::new(config()), NOW).unwrap()
    });
    (directory, log)
}

/// Appends records with new keys, and closes their segment.
fn fill(log: &mut Log, count: usize) {
    for _ in 0..count {
        let key = format!("k{}", log.log_end_offset());
        put(log, &[pair(&key, Some("x"))]);
    }
    log.roll(NOW).unwrap();
    log.flush(NOW).unwrap();
}

#[test]
fn records_that_replace_truncated_ones_are_dirty() {
    for (crashes, is_full) in [(false, false), (true, false), (true, true)] {
        let disk = disk(1);
        let (mut directory, mut log) = open_directory(&disk);
        put(&mut log, &[pair("deleted", Some("secret"))]);
        fill(&mut log, 20);
        assert_eq!(compact_dirty(&mut log, NOW), Some(21));
        disk.set_faults(Faults { capacity_bytes: u64::from(is_full), ..Faults::default() });
        log.truncate_to(1, NOW).unwrap();
        disk.set_faults(Faults::default());
        assert!(log.try_resume(NOW).unwrap());
        put(&mut log, &[pair("deleted", None)]);
        fill(&mut log, 40);
        if crashes {
            drop((directory, log));
            disk.crash();
            (directory, log) = open_directory(&disk);
        }
        for now_ms in [NOW, NOW + 1000] {
            fill(&mut log, 1);
            compact_dirty(&mut log, now_ms).unwrap();
        }
        assert!(!latest(&records(&log)).contains_key("deleted"), "{crashes} {is_full}");
        let cleaned_to = log.cleaned_to();
        drop((directory, log));
        assert_eq!(open_directory(&disk).1.cleaned_to(), cleaned_to);
    }
}

#[test]
fn retention_waits_for_a_compaction() {
    let mut log = open(&disk(1), false, 0);
    let cleanup_policy = CleanupPolicy { delete: true, compact: true };
    log.update_config(Arc::new(LogConfig { cleanup_policy, retention_ms: 1, ..config() }));
    fill(&mut log, 20);
    let plan = log.plan_compaction(NOW).unwrap().unwrap();
    assert_eq!(log.delete_old_segments(NOW + 2).unwrap(), 0);
    assert_eq!(run(&mut log, plan, NOW), 20);
    assert!(log.is_retention_deferred());
    assert!(log.delete_old_segments(NOW + 2).unwrap() > 0);
    assert!(!log.is_retention_deferred());
}
