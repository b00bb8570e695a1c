//! Tests that the simulated disk keeps synced data, can lose unsynced data and injects faults on
//! demand.
use std::io::{ErrorKind, IoSlice};
use std::path::Path;

use super::{Faults, MemoryDisk};
use crate::disk::{Disk, OpenMode, read_file, replace_file, write_all_at};
use crate::real::RealDisk;

fn write(disk: &dyn Disk, path: &str, bytes: &[u8], sync: bool) {
    let file = disk.open(Path::new(path), OpenMode::Create).unwrap();
    write_all_at(file.as_ref(), &mut [IoSlice::new(bytes)], 0).unwrap();
    if sync {
        file.sync_data().unwrap();
    }
}

fn contents(disk: &dyn Disk, path: &str) -> Option<Vec<u8>> {
    read_file(disk, Path::new(path), 1 << 20).ok()
}

#[test]
fn synced_bytes_and_names_survive() {
    for seed in 0..50 {
        let disk = MemoryDisk::new(seed);
        disk.create_dir_all(Path::new("/data")).unwrap();
        disk.sync_dir(Path::new("/")).unwrap();
        write(&disk, "/data/kept", b"kept", true);
        disk.sync_dir(Path::new("/data")).unwrap();
        write(&disk, "/data/lost", b"lost", true);
        disk.crash();
        assert_eq!(contents(&disk, "/data/kept").as_deref(), Some(&b"kept"[..]), "seed {seed}");
    }
}

#[test]
fn synced_entries_stay_in_their_directory_when_its_name_is_reused() {
    for order in [["/old", "/log", "/"], ["/", "/log", "/old"]] {
        let disk = MemoryDisk::new(1);
        disk.create_dir_all(Path::new("/log")).unwrap();
        write(&disk, "/log/file", b"old", true);
        disk.rename(Path::new("/log"), Path::new("/old")).unwrap();
        disk.create_dir_all(Path::new("/log")).unwrap();
        write(&disk, "/log/file", b"new", true);
        for directory in order {
            disk.sync_dir(Path::new(directory)).unwrap();
        }
        disk.crash();
        assert_eq!(contents(&disk, "/old/file").unwrap(), b"old");
        assert_eq!(contents(&disk, "/log/file").unwrap(), b"new");
    }
}

#[test]
fn unsynced_writes_are_kept_torn_or_lost() {
    let mut kept = 0;
    let mut lost = 0;
    let mut torn = 0;
    let written = vec![7u8; 2048];
    for seed in 0..200 {
        let disk = MemoryDisk::new(seed);
        write(&disk, "/file", b"", true);
        disk.sync_dir(Path::new("/")).unwrap();
        write(&disk, "/file", &written, false);
        disk.crash();
        match contents(&disk, "/file").expect("the directory entry was synced") {
            found if found == written => kept += 1,
            found if found.is_empty() => lost += 1,
            _ => torn += 1,
        }
    }
    assert!(kept > 0 && lost > 0 && torn > 0, "kept {kept}, lost {lost}, torn {torn}");
}

#[test]
fn replacement_is_all_or_nothing() {
    for seed in 0..100 {
        let disk = MemoryDisk::new(seed);
        replace_file(&disk, Path::new("/file"), b"old").unwrap();
        disk.set_faults(Faults { sync_error_one_in: 2, ..Faults::default() });
        let replaced = replace_file(&disk, Path::new("/file"), b"new").is_ok();
        disk.set_faults(Faults::default());
        disk.crash();
        let found = contents(&disk, "/file").expect("either the old or the new file should exist");
        let allowed: &[&[u8]] = if replaced { &[b"new"] } else { &[b"old", b"new"] };
        assert!(allowed.contains(&found.as_slice()), "seed {seed}: {found:?}");
    }
}

#[test]
fn handles_and_locks_end_with_a_crash() {
    let disk = MemoryDisk::new(1);
    let file = disk.open(Path::new("/file"), OpenMode::Create).unwrap();
    let lock = disk.lock(Path::new("/.lock")).unwrap();
    assert_eq!(disk.lock(Path::new("/.lock")).unwrap_err().kind(), ErrorKind::WouldBlock);
    disk.crash();
    assert!(file.len().is_err());
    let second = disk.lock(Path::new("/.lock")).unwrap();
    drop(lock);
    assert_eq!(disk.lock(Path::new("/.lock")).unwrap_err().kind(), ErrorKind::WouldBlock);
    drop(second);
    disk.lock(Path::new("/.lock")).unwrap();
}

#[test]
fn full_disk_rejects_writes_that_do_not_fit() {
    let disk = MemoryDisk::new(1);
    disk.set_faults(Faults { capacity_bytes: 10, ..Faults::default() });
    let file = disk.open(Path::new("/file"), OpenMode::Create).unwrap();
    file.write_at(&[IoSlice::new(&[1; 10])], 0).unwrap();
    assert_eq!(
        file.write_at(&[IoSlice::new(&[1; 10])], 5).unwrap(),
        5,
        "the bytes that fit should be written"
    );
    let rejected = file.write_at(&[IoSlice::new(&[1; 10])], 10).unwrap_err();
    assert_eq!(rejected.kind(), ErrorKind::StorageFull);
    assert_eq!(disk.space(Path::new("/")).unwrap().free_bytes, 0);
}

#[test]
fn short_reads_and_writes_are_continued() {
    for seed in 0..20 {
        let disk = MemoryDisk::new(seed);
        disk.set_faults(Faults { short_one_in: 2, ..Faults::default() });
        let long: Vec<u8> = (0..=255).collect();
        write(&disk, "/file", &long, false);
        assert_eq!(contents(&disk, "/file").unwrap(), long, "seed {seed}");
    }
}

#[test]
fn killed_process_loses_only_its_handles() {
    let disk = MemoryDisk::new(1);
    write(&disk, "/file", b"written", false);
    let file = disk.open(Path::new("/file"), OpenMode::Write).unwrap();
    disk.kill();
    assert!(file.len().is_err());
    assert_eq!(contents(&disk, "/file").as_deref(), Some(&b"written"[..]));
}

#[test]
fn machine_stops_within_an_operation() {
    let mut lengths = std::collections::BTreeSet::new();
    let mut renamed = 0;
    for seed in 0..200 {
        let disk = MemoryDisk::new(seed);
        write(&disk, "/file", b"", true);
        let before = disk.operations();
        write(&disk, "/other", b"12", true);
        assert_eq!(disk.operations() - before, 3, "expected a create, a write and a sync");
        let file = disk.open(Path::new("/file"), OpenMode::Write).unwrap();
        disk.stop_after(seed % 2);
        let written = file.write_at(&[IoSlice::new(b"four")], 0);
        assert_eq!(written.is_ok(), seed % 2 == 1, "seed {seed}");
        assert!(disk.rename(Path::new("/file"), Path::new("/renamed")).is_err(), "seed {seed}");
        assert!(disk.is_stopped() && file.len().is_err(), "seed {seed}");
        disk.kill();
        renamed += u64::from(disk.exists(Path::new("/renamed")).unwrap());
        if let Some(found) = contents(&disk, "/file") {
            lengths.insert(found.len());
        }
    }
    assert_eq!(lengths.into_iter().collect::<Vec<_>>(), [0, 1, 2, 3, 4]);
    assert!(
        (20..80).contains(&renamed),
        "only some of the 100 renames should take effect, got {renamed}"
    );
}

#[test]
fn failed_sync_drops_unsynced_bytes() {
    let mut lost = 0;
    for seed in 0..100 {
        let disk = MemoryDisk::new(seed);
        write(&disk, "/file", b"", true);
        disk.sync_dir(Path::new("/")).unwrap();
        let file = disk.open(Path::new("/file"), OpenMode::Write).unwrap();
        write(&disk, "/file", b"bytes", false);
        disk.set_faults(Faults { sync_error_one_in: 1, ..Faults::default() });
        assert!(file.sync_data().is_err());
        disk.set_faults(Faults::default());
        file.sync_data().expect("the next sync has nothing to write");
        disk.crash();
        lost += u32::from(contents(&disk, "/file").unwrap() != b"bytes");
    }
    assert!((20..100).contains(&lost), "{lost}");
}

#[test]
fn one_directory_of_several_fails() {
    let disk = MemoryDisk::new(1);
    for directory in ["/one", "/two"] {
        disk.create_dir_all(Path::new(directory)).unwrap();
        write(&disk, &format!("{directory}/file"), b"x", true);
    }
    let all = Faults {
        write_error_one_in: 1,
        read_error_one_in: 1,
        sync_error_one_in: 1,
        directory_error_one_in: 1,
        ..Faults::default()
    };
    disk.set_faults_under(Path::new("/two"), all);
    write(&disk, "/one/file", b"y", true);
    let file = disk.open(Path::new("/two/file"), OpenMode::Write).unwrap();
    assert!(file.read_at(&mut [0], 0).is_err() && file.set_len(0).is_err());
    assert!(file.sync_all().is_err() && disk.sync_dir(Path::new("/two")).is_err());
    assert!(disk.remove_file(Path::new("/two/file")).is_err());
    assert!(disk.open(Path::new("/two/new"), OpenMode::Create).is_err());
}

/// A change never survives if an earlier change to the same path is lost. Unrelated changes are
/// lost independently.
#[test]
fn names_are_lost_in_any_order() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..300 {
        let disk = MemoryDisk::new(seed);
        write(&disk, "/a", b"", true);
        write(&disk, "/b", b"", true);
        disk.rename(Path::new("/a"), Path::new("/c")).unwrap();
        disk.crash();
        let entries = disk.read_dir(Path::new("/")).unwrap();
        seen.insert(entries.into_iter().map(|entry| entry.name).collect::<String>());
    }
    assert_eq!(seen.into_iter().collect::<Vec<_>>(), ["", "a", "ab", "b", "bc", "c"]);
}

#[test]
fn ordered_disk_loses_latest_names_first() {
    let mut seen = std::collections::BTreeSet::new();
    for seed in 0..300 {
        let disk = MemoryDisk::new(seed).with_ordered_directory_ops();
        for name in ["/a", "/b", "/c"] {
            write(&disk, name, b"", true);
        }
        disk.crash();
        let entries = disk.read_dir(Path::new("/")).unwrap();
        seen.insert(entries.into_iter().map(|entry| entry.name).collect::<String>());
    }
    assert_eq!(seen.into_iter().collect::<Vec<_>>(), ["", "a", "ab", "abc"]);
}

#[test]
fn crash_keeps_sizes_and_pages_independently() {
    let mut ahead = 0;
    let mut behind = 0;
    let mut mixed = 0;
    for seed in 0..400 {
        let disk = MemoryDisk::new(seed);
        write(&disk, "/file", &[1; 8192], true);
        disk.sync_dir(Path::new("/")).unwrap();
        let file = disk.open(Path::new("/file"), OpenMode::Write).unwrap();
        write_all_at(file.as_ref(), &mut [IoSlice::new(&[2; 8192])], 0).unwrap();
        write_all_at(file.as_ref(), &mut [IoSlice::new(&[3; 4096])], 8192).unwrap();
        disk.crash();
        let found = contents(&disk, "/file").unwrap();
        ahead += u32::from(found.len() == 12_288 && found[8192..].contains(&0));
        behind += u32::from(found.len() == 8192 && found.contains(&2));
        mixed += u32::from(found.contains(&1) && found.contains(&2));
        assert!(found[..8192].iter().all(|byte| [1, 2].contains(byte)), "seed {seed}");
    }
    assert!(ahead > 0 && behind > 0 && mixed > 0, "{ahead} {behind} {mixed}");
}

/// The in-memory disk and the real disk behave the same.
#[test]
fn memory_and_real_agree() {
    let directory = tempfile::tempdir().unwrap();
    let memory = MemoryDisk::new(3);
    for (disk, root) in [(&RealDisk as &dyn Disk, directory.path()), (&memory, Path::new("/"))] {
        let dir = root.join("a/b");
        disk.create_dir_all(&dir).unwrap();
        disk.create_dir_all(&dir).unwrap();
        assert_eq!(
            disk.open(&dir.join("x"), OpenMode::Read).unwrap_err().kind(),
            ErrorKind::NotFound
        );
        let file = disk.open(&dir.join("x"), OpenMode::CreateNew).unwrap();
        let mut slices = [IoSlice::new(b"one"), IoSlice::new(b""), IoSlice::new(b"two")];
        write_all_at(file.as_ref(), &mut slices, 0).unwrap();
        assert_eq!(
            disk.open(&dir.join("x"), OpenMode::CreateNew).unwrap_err().kind(),
            ErrorKind::AlreadyExists
        );
        assert_eq!(read_file(disk, &dir.join("x"), 100).unwrap(), b"onetwo");
        assert_eq!(read_file(disk, &dir.join("x"), 5).unwrap_err().kind(), ErrorKind::FileTooLarge);
        file.set_len(10).unwrap();
        file.allocate(20).unwrap();
        assert_eq!(disk.metadata(&dir.join("x")).unwrap().len, 20);
        file.set_len(3).unwrap();
        assert!(!file.is_empty().unwrap());
        disk.set_modified(&dir.join("x"), 5_000).unwrap();
        assert_eq!(disk.metadata(&dir.join("x")).unwrap().modified_ms, 5_000);
        disk.rename(&dir.join("x"), &dir.join("y")).unwrap();
        disk.rename(&dir, &root.join("a/c")).unwrap();
        disk.sync_dir(root).unwrap();
        let names: Vec<String> =
            disk.read_dir(&root.join("a/c")).unwrap().into_iter().map(|entry| entry.name).collect();
        assert_eq!(names, ["y"]);
        assert!(disk.read_dir(&root.join("a")).unwrap()[0].is_dir);
        assert!(disk.exists(&root.join("a/c/y")).unwrap());
        let lock = disk.lock(&root.join(".lock")).unwrap();
        assert_eq!(disk.lock(&root.join(".lock")).unwrap_err().kind(), ErrorKind::WouldBlock);
        drop(lock);
        disk.remove_file(&root.join("a/c/y")).unwrap();
        disk.remove_dir_all(&root.join("a")).unwrap();
        assert!(!disk.exists(&root.join("a")).unwrap());
        assert!(disk.space(root).unwrap().free_bytes > 0);
    }
}

#[test]
fn volume_stays_full_after_a_restart_until_its_own_files_are_removed() {
    let disk = MemoryDisk::new(1);
    let volume = Path::new("/one");
    disk.create_dir_all(volume).unwrap();
    write(&disk, "/one/old", b"old", false);
    disk.limit_volume(volume, Some(2));
    write(&disk, "/elsewhere", b"not counted", false);
    disk.kill();
    let file = disk.open(Path::new("/one/new"), OpenMode::Create).unwrap();
    let error = write_all_at(file.as_ref(), &mut [IoSlice::new(b"new")], 0).unwrap_err();
    assert_eq!(error.kind(), ErrorKind::StorageFull);
    assert_eq!(disk.space(volume).unwrap().free_bytes, 0);
    disk.remove_file(Path::new("/one/old")).unwrap();
    assert_eq!(disk.space(volume).unwrap().free_bytes, 3);
}

#[test]
fn countdown_starts_when_a_matching_path_changes() {
    let disk = MemoryDisk::new(1);
    disk.stop_after_change(|path| path.ends_with("trigger"), 1);
    write(&disk, "/other", b"other", true);
    write(&disk, "/trigger", b"one operation", false);
    assert!(!disk.is_stopped());
    disk.sync_dir(Path::new("/")).unwrap_err();
    assert!(disk.is_stopped());
}
