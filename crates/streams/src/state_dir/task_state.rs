//! A task's persistent stores, together with the changelog positions they reflect.
//!
//! Rows and positions are written in one atomic batch, after the corresponding commit. No matter
//! when a task crashes, the disk therefore holds the state as of an earlier commit, and the rest
//! can be restored from the changelog. Uncommitted changes never reach the disk under exactly-once,
//! so the state does not have to be wiped after a crash.
//!
//! Writes are not fsynced. After a power failure, the state reverts to an earlier write.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error as StdError;
use std::fs::File;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant, UNIX_EPOCH};

use fjall::{Database, Keyspace, KeyspaceCreateOptions, OwnedWriteBatch};
use ottla_client::{TopicPartition, Uuid};
use ottla_streams_core::store::{RowChange, StoredRows};
use ottla_streams_core::{Error, ErrorKind, Result};
use parking_lot::Mutex;

use super::options::EngineOptions;
use super::snapshots::OpenStore;
use super::store_rows::{OVERFLOW, Overflow, StoreRows};
use super::{LeaderEpochs, memtables};

/// Subdirectory of the task directory, which may also contain state from Kafka Streams for the JVM.
const DIRECTORY: &str = "fjall";
const LOCK_FILE: &str = "lock";
/// The file without which the storage engine does not open an existing database.
const VERSION_FILE: &str = "version";
/// Keyspace for the positions. It is not a valid store name, so it cannot collide with a store.
const POSITIONS: &str = "#positions";
/// File containing the sum of the positions. It can be read while the database is closed.
const OFFSET_SUM: &str = "offset-sum";
const OFFSET_SUM_INTERVAL: Duration = Duration::from_secs(10);
/// Every commit adds to the positions' memtable, although only the last entries are live.
const POSITIONS_MEMTABLE_BYTES: u64 = 256 * 1024;
const JOURNAL_BYTES: u64 = 64 * 1024 * 1024;

/// Changelog positions: the offsets of the next records to restore.
pub(crate) type Positions = BTreeMap<TopicPartition, i64>;

/// IDs of the topics that the stores were built from.
pub(crate) type TopicIds = BTreeMap<Arc<str>, Uuid>;

/// Sentinel partition number under which a topic's ID is stored in the positions keyspace.
const TOPIC_ID_PARTITION: i32 = -1;
/// Precedes a position's key in the key of [`TaskState::position_with_epoch`]. Earlier releases ignore
/// that entry, because its value does not have the size of an offset.
const EPOCH_PREFIX: &[u8] = &[0xfe];
/// The key of [`TaskState::current_at`] in that keyspace. It is too short for a position.
const CURRENT_AT_KEY: &[u8] = b"t";
/// The saved time can be this much too early, which only makes the state look older.
const CURRENT_AT_PRECISION_MS: i64 = 1000;

pub(crate) struct TaskState {
    options: EngineOptions,
    directory: PathBuf,
    last_write: Mutex<LastWrite>,
    /// The last value that [`set_current_at`](Self::set_current_at) has saved.
    saved_current_at: Mutex<i64>,
    database: Database,
    stores: BTreeMap<Arc<str>, StoreRows>,
    /// Stores whose keyspace did not exist before the database was opened.
    new_stores: BTreeSet<Arc<str>>,
    positions: Keyspace,
}

/// The positions that are on disk, which an idle task does not write again.
struct LastWrite {
    positions: Positions,
    offset_sum: i64,
    /// The content of the `OFFSET_SUM` file, if it was written since the state was opened.
    saved_sum: Option<i64>,
    saved_at: Instant,
}

/// The reason why a task's state could not be opened.
#[derive(Debug)]
pub(crate) enum OpenError {
    /// Another thread still has the state open.
    Locked,
    /// Files are missing or corrupt, for example after a power failure. The state can be deleted
    /// and restored.
    Corrupt(Error),
    Failed(Error),
}

impl TaskState {
    /// Opens the state in a task directory, creating the directory if needed.
    pub fn open(directory: &Path, stores: &[Arc<str>]) -> std::result::Result<Self, OpenError> {
        Self::open_with(directory, stores, EngineOptions::default())
    }

    /// Like [`open`](Self::open), with explicit options.
    pub fn open_with(
        directory: &Path,
        stores: &[Arc<str>],
        options: EngineOptions,
    ) -> std::result::Result<Self, OpenError> {
        let open = || -> fjall::Result<Self> {
            std::fs::create_dir_all(directory)?;
            let builder = Database::builder(directory.join(DIRECTORY));
            let builder = builder.worker_threads(1).cache_size(options.cache_bytes);
            let database = builder.max_journaling_size(JOURNAL_BYTES).open()?;
            let keyspace = |name: &str| database.keyspace(name, || options.keyspace(name));
            let overflow = Overflow::default();
            if database.keyspace_exists(OVERFLOW) {
                let _ = overflow.set(keyspace(OVERFLOW)?);
            }
            let positions = database.keyspace(POSITIONS, || {
                KeyspaceCreateOptions::default().max_memtable_size(POSITIONS_MEMTABLE_BYTES)
            })?;
            let is_new = |store: &&Arc<str>| !database.keyspace_exists(store);
            let new_stores = stores.iter().filter(is_new).cloned().collect();
            let stores = stores
                .iter()
                .map(|store| {
                    Ok((Arc::clone(store), StoreRows::new(store, keyspace(store)?, &overflow)))
                })
                .collect::<fjall::Result<_>>()?;
            let directory = directory.to_owned();
            let last_write = Mutex::new(LastWrite {
                positions: Positions::new(),
                offset_sum: 0,
                saved_sum: None,
                saved_at: Instant::now(),
            });
            let saved_current_at = Mutex::new(i64::MIN);
            Ok(Self {
                options,
                directory,
                last_write,
                saved_current_at,
                database,
                stores,
                new_stores,
                positions,
            })
        };
        open().map_err(|error| match error {
            fjall::Error::Locked => OpenError::Locked,
            error if is_corruption(&error) => OpenError::Corrupt(store_error(&error)),
            error => OpenError::Failed(store_error(&error)),
        })
    }

    /// Prevents the state from being opened until the returned lock is dropped. Returns `None` if
    /// it is already open.
    pub fn lock(directory: &Path) -> Option<StateLock> {
        let lock = File::open(directory.join(DIRECTORY).join(LOCK_FILE)).ok();
        let is_free = lock.as_ref().is_none_or(|lock| lock.try_lock().is_ok());
        is_free.then_some(StateLock(lock))
    }

    /// Deletes a task directory without renaming it. If that is interrupted, the remaining state is
    /// recognized as corrupt. The caller holds the lock, whose file goes last.
    pub fn delete_in_place(directory: &Path) -> io::Result<()> {
        let database = directory.join(DIRECTORY);
        remove_if_present(&database.join(VERSION_FILE))?;
        for (parent, kept) in [(directory, DIRECTORY), (&database, LOCK_FILE)] {
            for entry in std::fs::read_dir(parent).into_iter().flatten() {
                let entry = entry?;
                if entry.file_name() != kept {
                    remove_if_present(&entry.path())?;
                }
            }
        }
        remove_if_present(&database.join(LOCK_FILE))?;
        if database.exists() {
            std::fs::remove_dir(database)?;
        }
        std::fs::remove_dir(directory)
    }

    /// Returns true if the store already existed on disk when the state was opened.
    pub fn had_store(&self, store: &str) -> bool {
        self.stores.contains_key(store) && !self.new_stores.contains(store)
    }

    /// Returns a reader for a store's rows.
    pub fn rows(&self, store: &str) -> Option<Box<dyn StoredRows>> {
        Some(Box::new(OpenStore::new(self.stores.get(store)?.clone(), self.database.clone())))
    }

    /// Returns the size of the stores' files and memtables. Old versions of rows count until they are
    /// compacted. The preallocated journal does not count.
    pub fn approximate_bytes(&self) -> u64 {
        self.stores.values().map(StoreRows::disk_bytes).sum::<u64>()
            + self.database.write_buffer_size()
    }

    /// Returns the stored positions.
    pub fn positions(&self) -> Result<Positions> {
        let mut positions = Positions::new();
        for row in self.positions.iter() {
            let (key, offset) = row.into_inner().map_err(|error| store_error(&error))?;
            let offset = <[u8; 8]>::try_from(&offset[..]).ok().map(i64::from_be_bytes);
            if let (Some(partition), Some(offset)) = (decode_position_key(&key), offset) {
                positions.insert(partition, offset);
            }
        }
        Ok(positions)
    }

    /// Returns the last position in a partition whose leader epoch was known, and that epoch.
    pub fn position_with_epoch(&self, partition: &TopicPartition) -> Result<Option<(i64, i32)>> {
        let saved =
            self.positions.get(epoch_key(partition)).map_err(|error| store_error(&error))?;
        Ok(saved.and_then(|bytes| {
            let (position, epoch) = bytes.split_first_chunk()?;
            Some((i64::from_be_bytes(*position), i32::from_be_bytes(epoch.try_into().ok()?)))
        }))
    }

    /// Returns the positions for which `predicate` is true and deletes the rest. Earlier releases also
    /// saved positions for in-memory stores, whose rows do not survive a restart.
    pub fn positions_where(
        &self,
        predicate: impl Fn(&TopicPartition) -> bool,
    ) -> Result<Positions> {
        let mut positions = self.positions()?;
        let others: Vec<_> = positions
            .extract_if(.., |partition, _| !predicate(partition))
            .map(|(key, _)| key)
            .collect();
        let mut batch = self.database.batch();
        for partition in others {
            batch.remove(&self.positions, position_key(&partition));
            batch.remove(&self.positions, epoch_key(&partition));
        }
        self.commit(batch)?;
        self.last_write.lock().offset_sum = positions.values().sum();
        Ok(positions)
    }

    /// Returns false if any of the topics was recreated after the stores were built from it. A
    /// topic with no stored ID matches, because earlier releases did not save IDs.
    pub fn matches_topic_ids(&self, topics: &TopicIds) -> Result<bool> {
        for (topic, id) in topics {
            let saved =
                self.positions.get(topic_key(topic)).map_err(|error| store_error(&error))?;
            if saved.is_some_and(|saved| saved[..] != id.as_bytes()[..]) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Saves the IDs of the topics that the stores are built from.
    pub fn save_topic_ids(&self, topics: &TopicIds) -> Result<()> {
        let mut batch = self.database.batch();
        for (topic, id) in topics {
            batch.insert(&self.positions, topic_key(topic), &id.as_bytes()[..]);
        }
        self.commit(batch)
    }

    /// Returns a wall-clock time at which the stores had all records of their changelogs. For state
    /// from an earlier release, this is the time of its last use.
    pub fn current_at(&self) -> Result<Option<i64>> {
        let saved = self.positions.get(CURRENT_AT_KEY).map_err(|error| store_error(&error))?;
        let saved = saved.and_then(|bytes| bytes[..].try_into().ok()).map(i64::from_be_bytes);
        Ok(saved.or_else(|| {
            let used_at = self.directory.join(OFFSET_SUM).metadata().ok()?.modified().ok()?;
            used_at.duration_since(UNIX_EPOCH).ok()?.as_millis().try_into().ok()
        }))
    }

    /// Saves [`current_at`](Self::current_at). The positions as of that time must have been written.
    pub fn set_current_at(&self, time_ms: i64) -> Result<()> {
        let mut saved = self.saved_current_at.lock();
        if time_ms < saved.saturating_add(CURRENT_AT_PRECISION_MS) {
            return Ok(());
        }
        *saved = time_ms;
        let mut batch = self.database.batch();
        batch.insert(&self.positions, CURRENT_AT_KEY, &time_ms.to_be_bytes()[..]);
        self.commit(batch)
    }

    /// Atomically writes changes and the resulting positions.
    pub fn write(
        &self,
        changes: Vec<(Arc<str>, Vec<RowChange>)>,
        positions: &Positions,
        epochs: &LeaderEpochs,
    ) -> Result<()> {
        let mut batch = self.database.batch();
        for (store, changes) in changes {
            let Some(rows) = self.stores.get(&store) else { continue };
            rows.write(&self.database, &self.options, &mut batch, changes)?;
        }
        let mut last = self.last_write.lock();
        if *positions != last.positions {
            for (partition, offset) in positions {
                batch.insert(&self.positions, position_key(partition), &offset.to_be_bytes()[..]);
                // A later epoch would vouch for a position that a truncation has overtaken.
                let has_moved = last.positions.get(partition) != Some(offset);
                if let Some(epoch) = epochs.get(partition).filter(|_| has_moved) {
                    let value = [&offset.to_be_bytes()[..], &epoch.to_be_bytes()].concat();
                    batch.insert(&self.positions, epoch_key(partition), value);
                }
            }
        }
        if !batch.is_empty() {
            self.commit(batch)?;
            last.positions.clone_from(positions);
            last.offset_sum = positions.values().sum();
        }
        if last.saved_sum != Some(last.offset_sum) && last.saved_at.elapsed() >= OFFSET_SUM_INTERVAL
        {
            last.saved_sum = Some(last.offset_sum);
            last.saved_at = Instant::now();
            save_offset_sum(&self.directory, last.offset_sum);
        }
        Ok(())
    }

    /// Writes a batch, and waits if the storage engine has fallen behind.
    fn commit(&self, batch: OwnedWriteBatch) -> Result<()> {
        let commit = || {
            batch.commit()?;
            for keyspace in self.stores.values().flat_map(StoreRows::keyspaces) {
                memtables::limit(&self.database, keyspace, self.options.memtable_bytes)?;
            }
            memtables::limit(&self.database, &self.positions, POSITIONS_MEMTABLE_BYTES)
        };
        commit().map_err(|error| store_error(&error))
    }

    /// Reads the offset sum that was last saved in a task directory.
    pub fn offset_sum(directory: &Path) -> Option<i64> {
        std::fs::read_to_string(directory.join(OFFSET_SUM)).ok()?.trim().parse().ok()
    }
}

impl Drop for TaskState {
    fn drop(&mut self) {
        save_offset_sum(&self.directory, self.last_write.lock().offset_sum);
    }
}

/// Saves a task's offset sum, which the group leader uses to find the most caught-up instance.
fn save_offset_sum(directory: &Path, offset_sum: i64) {
    if let Err(error) = std::fs::write(directory.join(OFFSET_SUM), offset_sum.to_string()) {
        tracing::warn!(folder = %directory.display(), %error, "cannot write the offset sum of a task");
    }
}

fn remove_if_present(path: &Path) -> io::Result<()> {
    let removed =
        if path.is_dir() { std::fs::remove_dir_all(path) } else { std::fs::remove_file(path) };
    match removed {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed,
    }
}

/// Lock on a task's state. Holds `None` if the task has no state.
pub(crate) struct StateLock(#[expect(dead_code, reason = "held only for the lock")] Option<File>);

fn position_key(partition: &TopicPartition) -> Vec<u8> {
    [&partition.partition.to_be_bytes()[..], partition.topic.as_bytes()].concat()
}

fn epoch_key(partition: &TopicPartition) -> Vec<u8> {
    [EPOCH_PREFIX, &position_key(partition)].concat()
}

fn topic_key(topic: &Arc<str>) -> Vec<u8> {
    position_key(&TopicPartition { topic: Arc::clone(topic), partition: TOPIC_ID_PARTITION })
}

/// Decodes a position key: the partition number followed by the topic name.
fn decode_position_key(key: &[u8]) -> Option<TopicPartition> {
    let (index, topic) = key.split_first_chunk()?;
    Some(TopicPartition::new(std::str::from_utf8(topic).ok()?, i32::from_be_bytes(*index)))
}

/// Returns true if the error indicates corrupt files rather than a disk or permission problem.
fn is_corruption(error: &fjall::Error) -> bool {
    let causes =
        std::iter::successors(Some(error as &(dyn StdError + 'static)), |&error| error.source());
    let io_errors = causes.filter_map(|cause| cause.downcast_ref::<io::Error>()).last();
    match (error, io_errors) {
        // A file already exists if a crash interrupted the creation of the database.
        (_, Some(cause)) => matches!(
            cause.kind(),
            io::ErrorKind::AlreadyExists
                | io::ErrorKind::NotFound
                | io::ErrorKind::UnexpectedEof
                | io::ErrorKind::InvalidData
        ),
        // A later release may have written it.
        (fjall::Error::InvalidVersion(Some(_)) | fjall::Error::Poisoned, None) => false,
        (_, None) => true,
    }
}

pub(super) fn store_error(error: &fjall::Error) -> Error {
    Error::new(ErrorKind::ProcessorState, format!("local state cannot be used: {error}"))
}

#[cfg(test)]
mod tests {
    use std::ops::Bound;

    use bytes::Bytes;
    use fjall::AbstractTree as _;

    use super::*;

    #[test]
    fn rows_and_positions_survive_a_restart() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let stores: [Arc<str>; 2] = ["counts".into(), "names".into()];
        let state = TaskState::open(directory.path(), &stores).expect("opened");
        let row = |key: &'static str, value: Option<&'static str>| {
            (
                Bytes::from_static(key.as_bytes()),
                value.map(|value| Bytes::from_static(value.as_bytes())),
            )
        };
        let changes = vec![row("a", Some("1")), row("b", Some("2"))];
        let positions = Positions::from([(TopicPartition::new("counts-changelog", 3), 7)]);
        state
            .write(vec![(stores[0].clone(), changes)], &positions, &LeaderEpochs::default())
            .expect("written");
        state
            .write(
                vec![(stores[0].clone(), vec![row("a", None)])],
                &Positions::new(),
                &LeaderEpochs::default(),
            )
            .expect("written");
        assert!(matches!(TaskState::open(directory.path(), &stores), Err(OpenError::Locked)));
        assert!(TaskState::lock(directory.path()).is_none());
        drop(state);
        let lock = TaskState::lock(directory.path()).expect("should be unlocked");
        assert!(matches!(TaskState::open(directory.path(), &stores), Err(OpenError::Locked)));
        drop(lock);
        let state = TaskState::open(directory.path(), &stores).expect("opened");
        assert_eq!(state.positions().expect("readable"), positions);
        let rows = state.rows("counts").expect("a store");
        let found: Result<Vec<_>> = rows.range((Bound::Unbounded, Bound::Unbounded)).collect();
        assert_eq!(
            found.expect("readable"),
            [(Bytes::from_static(b"b"), Bytes::from_static(b"2"))]
        );
        assert_eq!(
            state.rows("names").expect("a store").get(&Bytes::from_static(b"b")).expect("readable"),
            None
        );
    }

    #[test]
    fn snapshot_keeps_its_rows_but_no_later_memtables() {
        const MEMTABLE_BYTES: u64 = 64 * 1024;
        let all = || (Bound::Unbounded, Bound::Unbounded);
        let directory = tempfile::tempdir().expect("a temporary directory");
        let store: Arc<str> = "result".into();
        let options = EngineOptions { memtable_bytes: MEMTABLE_BYTES, ..EngineOptions::default() };
        let state = TaskState::open_with(directory.path(), std::slice::from_ref(&store), options)
            .expect("opened");
        let write = |key: &[u8], value: Option<&[u8]>| {
            let change = (Bytes::copy_from_slice(key), value.map(Bytes::copy_from_slice));
            let changes = vec![(store.clone(), vec![change])];
            state.write(changes, &Positions::new(), &LeaderEpochs::default()).expect("written");
        };
        let keys = ["changed", "deleted", "kept"].map(Bytes::from);
        keys.iter().for_each(|key| write(key, Some(b"old")));
        let rows = state.rows(&store).expect("a store");
        let snapshot = rows.snapshot().expect("a snapshot");

        write(b"changed", Some(b"new"));
        write(b"deleted", None);
        write(b"", Some(b"in the overflow keyspace"));
        for number in 0..200_u8 {
            write(&[b'n', number], Some(&[number; 32 * 1024]));
        }
        let keyspace = state.stores[&store].keyspaces().next().expect("the store's keyspace");
        keyspace.major_compact().expect("compacted");
        let retained = keyspace.tree.version_memtable_size_sum();
        assert!(retained < 20 * MEMTABLE_BYTES, "{retained} bytes of memtables");

        let mut expected = keys.map(|key| (key, Bytes::from("old")));
        for (key, value) in &expected {
            assert_eq!(snapshot.get(key).expect("readable").as_ref(), Some(value));
        }
        for absent in [&b""[..], b"n\0"] {
            assert_eq!(snapshot.get(&absent.into()).expect("readable"), None);
        }
        assert_eq!(snapshot.read(all(), usize::MAX).expect("readable"), expected);
        expected.reverse();
        assert_eq!(snapshot.read_backward(all(), usize::MAX).expect("readable"), expected);

        drop(rows);
        assert_eq!(
            snapshot.read(all(), 1).expect_err("closed").kind(),
            ErrorKind::InvalidStateStore
        );
    }

    /// There are more writes than the worker's queue can hold.
    #[test]
    fn writes_wait_for_a_busy_worker() {
        const MEMTABLE_BYTES: u64 = 256 * 1024;
        const WRITES: u32 = 3000;
        let directory = tempfile::tempdir().expect("a temporary directory");
        let options = EngineOptions { memtable_bytes: MEMTABLE_BYTES, ..EngineOptions::default() };
        let state =
            TaskState::open_with(directory.path(), &["counts".into()], options).expect("opened");
        let keyspace = state.stores["counts"].keyspaces().next().expect("the store's keyspace");
        let write_all = || {
            for number in 0..WRITES {
                let row = (number.to_be_bytes().to_vec().into(), Some(vec![0; 1024].into()));
                let changes = vec![("counts".into(), vec![row])];
                state.write(changes, &Positions::new(), &LeaderEpochs::default()).expect("written");
            }
        };
        std::thread::scope(|scope| {
            let flush_lock = keyspace.tree.get_flush_lock();
            let writer = scope.spawn(write_all);
            while keyspace.sealed_memtable_count() <= memtables::SEALED_MAX && !writer.is_finished()
            {
                std::thread::yield_now();
            }
            let buffered_bytes = state.database.write_buffer_size();
            drop(flush_lock);
            assert!(buffered_bytes < 4 * MEMTABLE_BYTES, "{buffered_bytes}");
        });
        assert_eq!(keyspace.len().expect("readable"), WRITES as usize);
    }

    #[test]
    fn unchanged_positions_are_not_written_again() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let state = TaskState::open(directory.path(), &[]).expect("opened");
        let positions = Positions::from([(TopicPartition::new("counts", 0), 7)]);
        state.write(Vec::new(), &positions, &LeaderEpochs::default()).expect("written");
        let bytes = state.approximate_bytes();
        state.write(Vec::new(), &positions, &LeaderEpochs::default()).expect("written");
        assert_eq!(state.approximate_bytes(), bytes);
    }

    #[test]
    fn recreated_topics_are_detected() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let ids = |id: u8| TopicIds::from([("counts".into(), Uuid::from_bytes([id; 16]))]);
        let state = TaskState::open(directory.path(), &["counts".into()]).expect("opened");
        let positions = Positions::from([(TopicPartition::new("counts", 0), 7)]);
        state.write(Vec::new(), &positions, &LeaderEpochs::default()).expect("written");
        assert!(
            state.matches_topic_ids(&ids(1)).expect("readable"),
            "earlier releases did not save topic IDs"
        );
        state.save_topic_ids(&ids(1)).expect("written");
        assert!(state.matches_topic_ids(&ids(1)).expect("readable"));
        assert!(!state.matches_topic_ids(&ids(2)).expect("readable"));
        assert_eq!(state.positions().expect("readable"), positions);
    }

    #[test]
    fn state_whose_creation_was_interrupted_is_corrupt() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        drop(TaskState::open(directory.path(), &[]).expect("opened"));
        // The storage engine writes this file after its journal.
        std::fs::remove_file(directory.path().join(DIRECTORY).join(VERSION_FILE)).expect("removed");
        assert!(matches!(TaskState::open(directory.path(), &[]), Err(OpenError::Corrupt(_))));
    }

    #[test]
    fn state_is_deleted_in_place() {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let directory = parent.path().join("0_0");
        drop(TaskState::open(&directory, &["counts".into()]).expect("opened"));
        TaskState::delete_in_place(&directory).expect("deleted");
        assert!(!directory.exists());
    }

    #[test]
    fn corrupt_state_is_distinguished_from_locked_state() {
        let files = |directory: &Path| -> Vec<PathBuf> {
            let entries = std::fs::read_dir(directory.join(DIRECTORY))
                .expect("a temporary directory")
                .flatten();
            let files = entries.map(|entry| entry.path()).filter(|path| path.is_file());
            files.filter(|path| !path.ends_with("lock")).collect()
        };
        let written = || {
            let directory = tempfile::tempdir().expect("a temporary directory");
            let state = TaskState::open(directory.path(), &["counts".into()]).expect("opened");
            let row = (Bytes::from_static(b"a"), Some(Bytes::from_static(b"1")));
            state
                .write(
                    vec![("counts".into(), vec![row])],
                    &Positions::new(),
                    &LeaderEpochs::default(),
                )
                .expect("written");
            drop(state);
            directory
        };
        let count = files(written().path()).len();
        assert!(count > 0);
        let mut damaged = 0;
        for number in 0..count {
            let directory = written();
            let mut files = files(directory.path());
            files.sort();
            std::fs::write(&files[number], "nonsense").expect("written");
            match TaskState::open(directory.path(), &["counts".into()]) {
                Ok(_) => {}
                Err(OpenError::Corrupt(_)) => damaged += 1,
                Err(other) => panic!("{}: {other:?}", files[number].display()),
            }
        }
        assert!(damaged > 0);
    }

    /// Starts from state written by an earlier release, which has a changelog position for the
    /// in-memory store `names`.
    #[test]
    fn positions_apply_only_to_existing_stores() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let changelogs = ["counts", "names"].map(|store| TopicPartition::new(store, 0));
        let state = TaskState::open(directory.path(), &["counts".into()]).expect("opened");
        let both = changelogs.each_ref().map(|changelog| (changelog.clone(), 7));
        state.write(Vec::new(), &both.into(), &LeaderEpochs::default()).expect("written");
        drop(state);

        // The store is now persistent, but has no rows on disk yet.
        let stores: [Arc<str>; 2] = ["counts".into(), "names".into()];
        let state = TaskState::open(directory.path(), &stores).expect("opened");
        let positions = state.positions_where(|changelog| state.had_store(&changelog.topic));
        assert_eq!(positions.expect("readable"), [(changelogs[0].clone(), 7)].into());
        drop(state);
        assert_eq!(TaskState::offset_sum(directory.path()), Some(7));

        // The stale position does not reappear once the store's keyspace exists.
        let state = TaskState::open(directory.path(), &stores).expect("opened");
        assert!(state.had_store("names"));
        assert_eq!(state.positions().expect("readable").len(), 1);
    }
}
