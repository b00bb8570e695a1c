//! Tests for the reserve, on a volume that another program keeps full.

use std::io::{self, IoSlice};
use std::path::Path;
use std::sync::Arc;

use ottla_world::disk::{is_disk_full, write_all_at};
use ottla_world::memory::{Faults, MemoryDisk};
use ottla_world::{Disk, OpenMode};

use super::disk::ReservingDisk;
use super::file::Reserve;

const VOLUME_BYTES: u64 = 8 << 20;
const RESERVE_BYTES: u64 = VOLUME_BYTES / 64;
const METADATA_LOG: &str = "/data/__cluster_metadata-0/00.log";

struct Volume {
    disk: ReservingDisk,
    reserve: Arc<Reserve>,
}

impl Volume {
    fn new(bytes_max: u64) -> Self {
        let memory = MemoryDisk::new(1);
        memory.set_faults(Faults { capacity_bytes: VOLUME_BYTES, ..Faults::default() });
        for directory in ["/data/__cluster_metadata-0", "/data/t-0"] {
            memory.create_dir_all(Path::new(directory)).unwrap();
        }
        let disk: Arc<dyn Disk> = Arc::new(memory);
        let reserve = Arc::new(Reserve::new(Arc::clone(&disk), "/data".into()));
        reserve.allocate(bytes_max).unwrap();
        Self { disk: ReservingDisk { disk, reserves: vec![Arc::clone(&reserve)] }, reserve }
    }

    fn reserved_bytes(&self) -> Option<u64> {
        self.disk.metadata(Path::new("/data/ottla-reserve")).ok().map(|metadata| metadata.len)
    }

    /// Takes all free space, and then appends a block to a file.
    fn append_when_full(&self, path: &str) -> io::Result<()> {
        let other = self.disk.open(Path::new("/other"), OpenMode::Create)?;
        other.allocate(other.len()? + self.disk.space(Path::new("/"))?.free_bytes)?;
        let file = self.disk.open(Path::new(path), OpenMode::Create)?;
        write_all_at(file.as_ref(), &mut [IoSlice::new(&[7; 4096])], file.len()?)
    }

    /// Returns the number of bytes that could be appended to a file.
    fn append_until_rejected(&self, path: &str) -> u64 {
        let mut bytes = 0;
        while self.append_when_full(path).inspect_err(|error| assert!(is_disk_full(error))).is_ok()
        {
            bytes += 4096;
        }
        bytes
    }
}

#[test]
fn reserve_is_limited_by_the_setting_and_by_the_volume() {
    let sizes = [0, 65_536, 1 << 30].map(|bytes_max| Volume::new(bytes_max).reserved_bytes());
    assert_eq!(sizes, [None, Some(65_536), Some(RESERVE_BYTES)]);
}

#[test]
fn only_the_metadata_log_gets_the_last_half_and_records_get_nothing() {
    let volume = Volume::new(RESERVE_BYTES);
    assert_eq!(volume.append_until_rejected("/data/t-0/00.log"), 0);
    assert_eq!(volume.append_until_rejected("/data/ottla-journal-0"), 0);
    assert!(!volume.reserve.is_in_use());
    assert_eq!(volume.append_until_rejected("/data/t-0/00.index"), RESERVE_BYTES / 2);
    assert!(volume.reserve.is_in_use() && !volume.reserve.is_low());
    assert_eq!(volume.append_until_rejected(METADATA_LOG), RESERVE_BYTES / 2);
    assert!(volume.reserve.is_low());
}

#[test]
fn copies_to_remote_storage_can_be_recorded() {
    let volume = Volume::new(RESERVE_BYTES);
    let directory = "/data/__remote_log_metadata-7";
    volume.disk.create_dir_all(Path::new(directory)).unwrap();
    assert_eq!(volume.append_until_rejected(&format!("{directory}/00.log")), RESERVE_BYTES / 2);
}

#[test]
fn reserve_takes_freed_space_back() {
    let volume = Volume::new(RESERVE_BYTES);
    volume.append_until_rejected(METADATA_LOG);
    assert_eq!(volume.reserved_bytes(), Some(0));
    volume.disk.open(Path::new("/other"), OpenMode::Truncate).unwrap();
    volume.disk.remove_file(Path::new(METADATA_LOG)).unwrap();
    assert_eq!(volume.reserved_bytes(), Some(RESERVE_BYTES));
    assert!(!volume.reserve.is_in_use());
}
