//! Tells a new log directory from the mount point of a disk that is not mounted.
//!
//! Both are empty. If a mount point were formatted, the broker would serve the disk's partitions as
//! empty, and lose either the old or the new records when the disk returns. An empty directory is
//! therefore formatted only if every directory that the broker has registered is present. Otherwise
//! it stays offline and untouched, until the operator mounts the disk or formats the directory.
//!
//! The registration in the metadata cannot answer this question, because it omits a directory as
//! soon as that is offline. The file `ottla-directories` in the metadata directory lists the IDs
//! instead. An ID is added before the broker registers it, and is removed only when every directory
//! in `log.dirs` is online. A node that has logs but no such file may be missing any directory.
//!
//! Apache Kafka can add a directory without listing it. It removes a log's replay marker when it
//! opens the log, so the list counts only while the metadata log has one.

use std::collections::BTreeSet;
use std::io;
use std::path::{Path, PathBuf};

use ottla_log::REPLAY_MARKER_FILE;
use ottla_wire::Uuid;
use ottla_world::Disk;
use ottla_world::disk::{is_disk_full, read_file, replace_file};

use super::{ConfiguredDirectory, METADATA_LOG, Storage, count_logs};
use crate::error::StartError;
use crate::properties::MetaProperties;

const FILE_NAME: &str = "ottla-directories";
/// A file that every metadata log has once it has been used.
const LEADER_EPOCHS: &str = "leader-epoch-checkpoint";
const FILE_BYTES_MAX: u64 = 1 << 20;

/// The IDs of the log directories that a broker has registered, and has not given up since.
#[derive(Debug)]
pub(super) struct KnownDirectories {
    /// `None` if the node has logs, but the file is missing or damaged.
    ids: Option<BTreeSet<Uuid>>,
}

impl KnownDirectories {
    /// Records that the node is new, so that all of its directories may be formatted.
    pub(super) fn reset(disk: &dyn Disk, metadata_directory: &Path) -> io::Result<()> {
        replace_file(disk, &metadata_directory.join(FILE_NAME), &[])
    }

    pub(super) fn read(
        disk: &dyn Disk,
        configured: &[ConfiguredDirectory],
        metadata_directory: &Path,
    ) -> Self {
        let log = metadata_directory.join(METADATA_LOG);
        let exists = |path: &Path| disk.exists(path).unwrap_or(false);
        let is_current = !exists(&log.join(LEADER_EPOCHS)) || exists(&log.join(REPLAY_MARKER_FILE));
        let bytes = read_file(disk, &metadata_directory.join(FILE_NAME), FILE_BYTES_MAX).ok();
        let bytes = bytes.filter(|_| is_current);
        let text = bytes.and_then(|bytes| String::from_utf8(bytes).ok());
        let ids = text.and_then(|text| text.lines().map(|line| line.parse().ok()).collect());
        let is_new = || {
            let listed = configured.iter().map(|directory| directory.path.as_path());
            let has_logs = |path| count_logs(disk, path).is_ok_and(|logs| logs > 0);
            !listed.chain([metadata_directory]).any(has_logs)
        };
        Self { ids: ids.or_else(|| is_new().then(BTreeSet::new)) }
    }

    /// Returns the empty directories that must not be formatted. The caller reports any I/O errors
    /// when it opens the other directories.
    pub(super) fn possible_mount_points(
        &self,
        disk: &dyn Disk,
        configured: &[ConfiguredDirectory],
        metadata_directory: &Path,
    ) -> Vec<PathBuf> {
        let listed = configured.iter().map(|directory| directory.path.as_path());
        let all = listed.clone().chain([metadata_directory]);
        let present = all.filter_map(|path| id_of(disk, path)).collect();
        if self.ids.as_ref().is_some_and(|ids| ids.is_subset(&present)) {
            return Vec::new();
        }
        let empty = listed.filter(|path| *path != metadata_directory && is_empty(disk, path));
        empty.map(Path::to_owned).collect()
    }

    /// Stores the IDs that the broker is about to register.
    pub(super) fn update(self, disk: &dyn Disk, storage: &Storage) -> io::Result<()> {
        let mut ids: BTreeSet<Uuid> = storage.directories.iter().map(|open| open.id).collect();
        if !storage.absent.is_empty() {
            // Without an earlier list, the IDs of the offline directories are unknown.
            let Some(earlier) = &self.ids else {
                return remove_list(disk, &storage.metadata_directory);
            };
            ids.extend(earlier);
        }
        if self.ids.as_ref() == Some(&ids) {
            return Ok(());
        }
        let path = storage.metadata_directory.join(FILE_NAME);
        let text: String = ids.iter().map(|id| format!("{id}\n")).collect();
        match replace_file(disk, &path, text.as_bytes()) {
            // A node must start on a full volume. Unlike an incomplete list, a missing one is safe.
            Err(error) if is_disk_full(&error) => remove_list(disk, &storage.metadata_directory),
            written => written,
        }
    }
}

fn remove_list(disk: &dyn Disk, metadata_directory: &Path) -> io::Result<()> {
    let path = metadata_directory.join(FILE_NAME);
    if disk.exists(&path)? {
        disk.remove_file(&path)?;
        disk.sync_dir(metadata_directory)?;
    }
    Ok(())
}

/// Explains why an empty directory is not used, and how to replace its disk.
pub(super) fn mount_point_error(path: &Path, cluster_id: Option<&str>) -> StartError {
    let detail =
        "it is not formatted, and may be the mount point of a disk that this node has used";
    StartError::directory(path, detail).hint(format!(
        "mount the disk; if the disk is new, run `ottla storage format --config FILE --cluster-id \
         {} --ignore-formatted --no-initial-controllers`",
        cluster_id.unwrap_or("ID")
    ))
}

fn is_empty(disk: &dyn Disk, path: &Path) -> bool {
    // A directory that cannot be listed must not be formatted either.
    matches!(MetaProperties::read(disk, path), Ok(None))
        && !count_logs(disk, path).is_ok_and(|logs| logs > 0)
}

fn id_of(disk: &dyn Disk, path: &Path) -> Option<Uuid> {
    MetaProperties::read(disk, path).ok()??.directory_id?.parse().ok()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use ottla_ids::NodeId;
    use ottla_metadata::config::ServerConfig;
    use ottla_metadata::config::properties::parse;
    use ottla_world::memory::{MemoryDisk, SeededRandom};

    use super::*;

    struct Machine {
        disk: MemoryDisk,
        random: SeededRandom,
    }

    impl Machine {
        /// Returns a machine whose node has run with these settings.
        fn after_a_run(settings: &str) -> Self {
            let machine = Self { disk: MemoryDisk::new(1), random: SeededRandom::new(1) };
            let storage = machine.open(settings).expect("new directories");
            let log = storage.metadata_directory.join(METADATA_LOG);
            machine.disk.create_dir_all(&log).expect("a directory");
            machine
        }

        fn open(&self, settings: &str) -> Result<Storage, StartError> {
            let (config, _) = ServerConfig::new(parse(settings)).expect("valid");
            let disk: Arc<dyn Disk> = Arc::new(self.disk.clone());
            Storage::open(&config, NodeId(1), true, &disk, &self.random)
        }

        /// Starts the node, and returns its offline directories.
        fn offline(&self, settings: &str) -> Vec<PathBuf> {
            self.open(settings).expect("a usable directory").absent
        }

        fn rename(&self, from: &str, to: &str) {
            self.disk.rename(Path::new(from), Path::new(to)).expect("renamed");
        }
    }

    #[test]
    fn empty_directory_stays_offline_and_untouched_until_its_disk_returns() {
        let machine = Machine::after_a_run("log.dirs=/a,/b");
        machine.rename("/b", "/unmounted");
        for _ in 0..2 {
            assert_eq!(machine.offline("log.dirs=/a,/b"), [Path::new("/b")]);
            assert!(!machine.disk.exists(Path::new("/b")).expect("readable"));
        }
        assert_eq!(machine.offline("log.dirs=/a,/b,/c"), ["/b", "/c"].map(Path::new));
        machine.rename("/unmounted", "/b");
        assert!(machine.offline("log.dirs=/a,/b,/c").is_empty(), "nothing is missing");
    }

    #[test]
    fn added_directory_is_protected_from_its_first_start() {
        let machine = Machine::after_a_run("log.dirs=/a");
        assert!(machine.offline("log.dirs=/a,/b").is_empty());
        machine.rename("/b", "/unmounted");
        assert_eq!(machine.offline("log.dirs=/a,/b"), [Path::new("/b")]);
    }

    #[test]
    fn removed_and_replaced_directories_are_forgotten() {
        let machine = Machine::after_a_run("log.dirs=/a,/b,/c");
        let cluster_id = Some(machine.open("log.dirs=/a,/b").expect("usable").cluster_id);
        machine.rename("/b", "/broken");
        machine.disk.create_dir_all(Path::new("/b")).expect("a directory");
        let replacement = MetaProperties { cluster_id, ..MetaProperties::default() };
        replacement.write(&machine.disk, Path::new("/b")).expect("written");
        assert!(machine.offline("log.dirs=/a,/b").is_empty());
        assert!(machine.offline("log.dirs=/a,/b,/d").is_empty());
    }

    /// Apache Kafka does not write the file.
    #[test]
    fn node_without_the_list_formats_nothing_until_it_has_seen_all_directories() {
        let machine = Machine::after_a_run("log.dirs=/a,/b");
        machine.disk.remove_file(&Path::new("/a").join(FILE_NAME)).expect("removed");
        machine.rename("/b", "/unmounted");
        for _ in 0..2 {
            assert_eq!(machine.offline("log.dirs=/a,/b"), [Path::new("/b")]);
        }
        machine.rename("/unmounted", "/b");
        assert!(machine.offline("log.dirs=/a,/b").is_empty());
        assert!(machine.offline("log.dirs=/a,/b,/c").is_empty());
    }

    #[test]
    fn list_is_not_trusted_after_another_program_has_run() {
        let machine = Machine::after_a_run("log.dirs=/a");
        let log = Path::new("/a").join(METADATA_LOG);
        replace_file(&machine.disk, &log.join(LEADER_EPOCHS), &[]).expect("written");
        assert_eq!(machine.offline("log.dirs=/a,/b"), [Path::new("/b")]);
        replace_file(&machine.disk, &log.join(REPLAY_MARKER_FILE), &[]).expect("written");
        assert_eq!(machine.offline("log.dirs=/a,/b"), [Path::new("/b")]);
    }

    #[test]
    fn only_a_broker_needs_its_log_directory() {
        let settings = "log.dirs=/a\nmetadata.log.dir=/m";
        let machine = Machine::after_a_run(settings);
        machine.rename("/a", "/unmounted");
        let error = machine.open(settings).map(|_| ()).expect_err("no directory is usable");
        assert!(error.detail.contains("may be the mount point"), "{error}");
        assert!(machine.offline(&format!("{settings}\nprocess.roles=controller")).is_empty());
    }

    #[test]
    fn first_start_completes_after_a_crash_at_every_step() {
        for operations in 0.. {
            let machine =
                Machine { disk: MemoryDisk::new(operations), random: SeededRandom::new(1) };
            machine.disk.stop_after(operations);
            drop(machine.open("log.dirs=/a,/b,/c"));
            let is_complete = !machine.disk.is_stopped();
            machine.disk.crash();
            assert!(machine.offline("log.dirs=/a,/b,/c").is_empty(), "{operations}");
            if is_complete {
                break;
            }
        }
    }
}
