//! Tests of rolls on a real disk whose directory syncs are slow.
use std::io;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};
use std::thread::{self, ThreadId};

use ottla_world::disk::{DirEntry, Lock, Metadata, Space};
use ottla_world::{File, OpenMode, RealDisk};
use parking_lot::Mutex;

use super::*;

/// Delays the directory syncs of other threads while `gate` is locked, and counts the test's own.
#[derive(Debug)]
struct GatedDisk {
    directory: PathBuf,
    test_thread: ThreadId,
    gate: Mutex<()>,
    own_syncs: AtomicU64,
}

impl GatedDisk {
    fn open_log(name: &str, config: LogConfig) -> (Arc<GatedDisk>, Log) {
        let name = format!("ottla-{name}-{}-0", std::process::id());
        let disk = Arc::new(GatedDisk {
            directory: std::env::temp_dir().join(name),
            test_thread: thread::current().id(),
            gate: Mutex::new(()),
            own_syncs: AtomicU64::new(0),
        });
        let options = OpenLogOptions::new(&disk.directory, Arc::new(config), NOW);
        let mut log = Log::open(disk.clone(), options).unwrap();
        log.enable_prefix_guarantee();
        (disk, log)
    }

    fn take_own_syncs(&self) -> u64 {
        self.own_syncs.swap(0, Ordering::Relaxed)
    }
}

impl Drop for GatedDisk {
    fn drop(&mut self) {
        let _ = RealDisk.remove_dir_all(&self.directory);
    }
}

impl Disk for GatedDisk {
    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        if thread::current().id() == self.test_thread {
            self.own_syncs.fetch_add(1, Ordering::Relaxed);
        } else {
            drop(self.gate.lock());
        }
        Ok(())
    }

    fn open(&self, path: &Path, mode: OpenMode) -> io::Result<Arc<dyn File>> {
        RealDisk.open(path, mode)
    }

    fn metadata(&self, path: &Path) -> io::Result<Metadata> {
        RealDisk.metadata(path)
    }

    fn set_modified(&self, path: &Path, modified_ms: i64) -> io::Result<()> {
        RealDisk.set_modified(path, modified_ms)
    }

    fn create_dir_all(&self, path: &Path) -> io::Result<()> {
        RealDisk.create_dir_all(path)
    }

    fn read_dir(&self, path: &Path) -> io::Result<Vec<DirEntry>> {
        RealDisk.read_dir(path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        RealDisk.rename(from, to)
    }

    fn remove_file(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove_file(path)
    }

    fn remove_dir_all(&self, path: &Path) -> io::Result<()> {
        RealDisk.remove_dir_all(path)
    }

    fn space(&self, path: &Path) -> io::Result<Space> {
        RealDisk.space(path)
    }

    fn lock(&self, path: &Path) -> io::Result<Box<dyn Lock>> {
        RealDisk.lock(path)
    }
}

#[test]
fn roll_is_postponed_until_its_directory_sync_returns() {
    for compact in [false, true] {
        let mut config = LogConfig { segment_bytes: 100, ..LogConfig::default() };
        config.cleanup_policy.compact = compact;
        let (disk, mut log) = GatedDisk::open_log(&format!("postponed-{compact}"), config);
        append(&mut log, batch(&[NOW]));
        if compact {
            // A compacted log needs the sync even though its first segment is durable.
            log.flush(NOW).unwrap();
        }
        let gate = disk.gate.lock();
        disk.take_own_syncs();
        for _ in 0..3 {
            append(&mut log, batch(&[NOW]));
        }
        assert_eq!((disk.take_own_syncs(), log.segment_count()), (0, 1));
        log.flush(NOW).unwrap();
        let marker = disk.directory.join(format!("{:020}.log.unsynced", 0));
        assert!(marker.exists(), "the sync in progress is for this marker");

        drop(gate);
        disk.take_own_syncs();
        while log.segment_count() == 1 {
            append(&mut log, batch(&[NOW]));
            thread::yield_now();
        }
        assert_eq!(disk.take_own_syncs(), 0);
        log.flush(NOW).unwrap();
        assert!(!marker.exists());
    }
}

#[test]
fn segment_with_a_full_index_is_rolled_after_a_sync_of_its_own() {
    let config = LogConfig { segment_bytes: 100, index_interval_bytes: 0, ..small() };
    let (disk, mut log) = GatedDisk::open_log("full-index", config);
    let _gate = disk.gate.lock();
    while log.segment_count() == 1 {
        assert_eq!(disk.take_own_syncs(), 0);
        append(&mut log, batch(&[NOW]));
    }
    assert_eq!(disk.take_own_syncs(), 1);
    assert!(log.log_end_offset() > 2, "the roll was postponed at first");
}

#[test]
fn slow_sync_shortens_the_wait_of_other_logs_until_a_sync_is_fast() {
    let config = LogConfig { segment_bytes: 100, ..LogConfig::default() };
    let (disk, mut log) = GatedDisk::open_log("shared-speed", config.clone());
    let speed = Arc::clone(&log.roll_sync_speed);
    let healthy_wait = speed.wait();
    let _gate = disk.gate.lock();
    append(&mut log, batch(&[NOW]));
    append(&mut log, batch(&[NOW]));
    assert!(speed.wait() < healthy_wait / 10);

    for number in 0.. {
        let (_disk, mut other) = GatedDisk::open_log(&format!("fast-{number}"), config.clone());
        other.roll_sync_speed = Arc::clone(&speed);
        while other.segment_count() == 1 {
            append(&mut other, batch(&[NOW]));
        }
        if speed.wait() == healthy_wait {
            return;
        }
        assert!(number < 20, "fast syncs restore the wait");
    }
}
