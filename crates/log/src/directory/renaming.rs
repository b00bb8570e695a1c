//! Renames a log's directory, even on overlayfs.
//!
//! Overlayfs rejects the renaming of a directory from a lower layer with `EXDEV`, which affects the
//! logs in a container image. Their files are then moved or removed individually. That is not atomic,
//! so the newest segment goes first and the topic ID last. A crash thus leaves the start of the same
//! log, which is never mistaken for a log of another topic or for one that retention has shortened.
use std::io::{self, ErrorKind};
use std::path::Path;

use ottla_world::Disk;

use crate::error::{Error, Result};

/// Renames the directory of a log that is no longer used, and keeps its files.
pub(super) fn rename_to_keep(disk: &dyn Disk, from: &Path, to: &Path) -> Result<()> {
    rename_or(disk, from, to, || {
        move_files(disk, from, to)?;
        disk.remove_dir_all(from)
    })
}

/// Renames the directory of a deleted log, or else removes it. Moving its files would copy them to
/// the upper layer.
pub(super) fn rename_to_delete(disk: &dyn Disk, from: &Path, to: &Path) -> Result<()> {
    rename_or(disk, from, to, || {
        for name in files_in_order(disk, from)? {
            disk.remove_file(&from.join(name))?;
        }
        disk.remove_dir_all(from)
    })
}

/// Renames the directory of a log that becomes current, so `to` must never be incomplete. If
/// necessary, the files are first gathered in the new directory `staged`.
pub(super) fn rename_to_use(disk: &dyn Disk, from: &Path, staged: &Path, to: &Path) -> Result<()> {
    rename_or(disk, from, to, || {
        move_files(disk, from, staged)?;
        disk.rename(staged, to)?;
        // Until now, the empty future log has shown that the move has not ended.
        sync_parent(disk, to)?;
        disk.remove_dir_all(from)
    })
}

fn rename_or(
    disk: &dyn Disk,
    from: &Path,
    to: &Path,
    fallback: impl FnOnce() -> io::Result<()>,
) -> Result<()> {
    let renamed = match disk.rename(from, to) {
        Err(error) if error.kind() == ErrorKind::CrossesDevices => fallback(),
        renamed => renamed,
    };
    renamed.map_err(Error::io("rename", from))
}

fn move_files(disk: &dyn Disk, from: &Path, to: &Path) -> io::Result<()> {
    disk.create_dir_all(to)?;
    sync_parent(disk, to)?;
    for name in files_in_order(disk, from)? {
        disk.rename(&from.join(&name), &to.join(&name))?;
    }
    disk.sync_dir(to)
}

/// Returns the files of the segments, newest first, and then the others by name, of which
/// `partition.metadata` is the last.
fn files_in_order(disk: &dyn Disk, directory: &Path) -> io::Result<Vec<String>> {
    let files = disk.read_dir(directory)?.into_iter().filter(|entry| !entry.is_dir);
    let mut names: Vec<String> = files.map(|entry| entry.name).collect();
    let starts_with_offset = |name: &String| name.starts_with(|first: char| first.is_ascii_digit());
    names.sort_by_key(|name| !starts_with_offset(name));
    let segment_files = names.partition_point(starts_with_offset);
    names[..segment_files].reverse();
    Ok(names)
}

fn sync_parent(disk: &dyn Disk, directory: &Path) -> io::Result<()> {
    disk.sync_dir(directory.parent().expect("a log is in a log directory"))
}

#[cfg(test)]
mod tests {
    use ottla_world::disk::replace_file;
    use ottla_world::memory::{Faults, MemoryDisk};

    use super::*;

    const FILES: [&str; 4] = ["0.log", "7.log", "leader-epoch-checkpoint", "partition.metadata"];

    /// Returns a disk with a log in the lower layer, at `/from`.
    fn overlay() -> MemoryDisk {
        let disk = MemoryDisk::new(1);
        let from = Path::new("/from");
        disk.create_dir_all(from).unwrap();
        for name in FILES {
            replace_file(&disk, &from.join(name), b"contents").unwrap();
        }
        disk.set_faults_under(from, Faults { pins_directories: true, ..Faults::default() });
        disk
    }

    fn files(disk: &MemoryDisk, path: &str) -> Option<Vec<String>> {
        let entries = disk.read_dir(Path::new(path)).ok()?;
        Some(entries.into_iter().map(|entry| entry.name).collect())
    }

    #[test]
    fn deleted_log_is_removed_and_any_other_log_keeps_its_files() {
        let [from, to] = ["/from", "/to"].map(Path::new);
        let disk = overlay();
        rename_to_delete(&disk, from, to).unwrap();
        assert_eq!(files(&disk, "/").unwrap(), [""; 0]);

        let disk = overlay();
        rename_to_keep(&disk, from, to).unwrap();
        assert_eq!(files(&disk, "/").unwrap(), ["to"]);
        assert_eq!(files(&disk, "/to").unwrap(), FILES);
    }

    #[test]
    fn interrupted_promotion_leaves_a_complete_log_or_the_start_of_the_future_log() {
        let [from, staged, to] = ["/from", "/staged", "/to"].map(Path::new);
        for operations in 0.. {
            let disk = overlay();
            disk.stop_after(operations);
            let is_complete = rename_to_use(&disk, from, staged, to).is_ok();
            disk.kill();
            if let Some(promoted) = files(&disk, "/to") {
                assert_eq!(promoted, FILES);
            } else {
                let left = files(&disk, "/from").expect("the future log remains");
                let has = |name: &str| left.iter().any(|file| file == name);
                assert!(has("0.log") || !has("7.log"), "{left:?}");
                assert!(left.is_empty() || has("partition.metadata"), "{left:?}");
            }
            if is_complete {
                assert_eq!(files(&disk, "/").unwrap(), ["to"]);
                break;
            }
        }
    }
}
