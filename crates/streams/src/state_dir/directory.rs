//! The state directory, which only one instance can use at a time.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _, Seek as _, Write as _};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use ottla_client::Uuid;
use ottla_streams_core::assignor::ProcessId;
use ottla_streams_core::task::TaskId;
use ottla_streams_core::{Error, ErrorKind, Result};

use super::task_state::TaskState;

/// File that stores the process ID. A running instance holds a lock on it.
const PROCESS_FILE: &str = "kafka-streams-process-metadata";
/// Field of the process file that holds the file's creation time. Kafka Streams ignores it.
const CREATED_FIELD: &str = "fileCreatedNanos";
/// Suffix appended to a directory's name before it is deleted.
const DELETED: &str = ".deleted";

pub(crate) struct StateDirectory {
    path: PathBuf,
    /// Stays locked until the instance shuts down.
    _process_file: File,
    pub process_id: Uuid,
}

impl StateDirectory {
    /// Creates the directory if needed and locks it. A restarted instance reuses its process ID,
    /// which lets it fence the transactions and remove the group members that it left behind.
    pub fn open(state_dir: &Path, application: &str, new_id: Uuid) -> Result<Self> {
        let path = state_dir.join(application);
        fs::create_dir_all(&path).map_err(|error| {
            io_error(
                format!(
                    "state directory [{}] doesn't exist and couldn't be created",
                    path.display()
                ),
                &error,
            )
        })?;
        let process_file_path = path.join(PROCESS_FILE);
        let opened = File::options()
            .read(true)
            .write(true)
            .create(true)
            .truncate(false)
            .open(process_file_path);
        let mut file = opened
            .map_err(|error| io_error("Unable to read/write process file".to_owned(), &error))?;
        match file.try_lock() {
            Ok(()) => {}
            Err(TryLockError::WouldBlock) => {
                return Err(Error::new(
                    ErrorKind::Streams,
                    format!(
                        "Unable to initialize state, this can happen if multiple instances of Kafka Streams are \
                         running in the same state directory (current state directory is [{}]",
                        path.display()
                    ),
                ));
            }
            Err(TryLockError::Error(error)) => {
                return Err(io_error("Unable to lock the state directory".to_owned(), &error));
            }
        }
        let process_id = process_id(&mut file, new_id)
            .map_err(|error| io_error("Unable to read/write process file".to_owned(), &error))?;
        if let Err(error) = sync_process_file(&file, &path) {
            tracing::debug!(path = %path.display(), %error, "cannot sync the process file");
        }
        Ok(Self { path, _process_file: file, process_id })
    }

    /// Denies access to other OS users. The owning group can read, and can write if
    /// `is_group_writable` is set.
    pub fn restrict_permissions(&self, is_group_writable: bool) {
        #[cfg(unix)]
        {
            use std::os::unix::fs::PermissionsExt as _;
            let mode = if is_group_writable { 0o770 } else { 0o750 };
            if let Err(error) = fs::set_permissions(&self.path, fs::Permissions::from_mode(mode)) {
                tracing::warn!(path = %self.path.display(), %error, "permissions of the state directory cannot be set");
            }
        }
        #[cfg(not(unix))]
        let _ = is_group_writable;
    }

    /// Returns the path of a task's directory.
    pub fn task_path(&self, task: TaskId) -> PathBuf {
        self.subdirectory(&task.to_string())
    }

    /// Returns the path of the subdirectory `name`.
    pub fn subdirectory(&self, name: &str) -> PathBuf {
        self.path.join(name)
    }

    /// Returns the tasks that have a directory.
    pub fn tasks(&self) -> Vec<TaskId> {
        self.names().iter().filter_map(|name| name.parse().ok()).collect()
    }

    /// Returns the sum of the changelog offsets in a task's local state. The value may be stale.
    pub fn offset_sum(&self, task: TaskId) -> Option<i64> {
        TaskState::offset_sum(&self.task_path(task))
    }

    /// Deletes the task directories that are not in use and have not been modified for `age`.
    pub fn clean(&self, age: Duration) {
        for name in self.names() {
            if name.ends_with(DELETED) {
                // Left behind by a process that exited in the middle of a deletion.
                self.log(&name, fs::remove_dir_all(self.subdirectory(&name)));
            }
        }
        for task in self.tasks() {
            if self.delete(&task.to_string(), age) {
                tracing::info!(%task, "deleted local state of a task that this instance does not run");
            }
        }
    }

    /// Deletes a subdirectory if it is not in use and has not been modified for `age`. Returns true
    /// if it was deleted.
    pub fn delete(&self, name: &str, age: Duration) -> bool {
        let directory = self.subdirectory(name);
        if !directory.exists() {
            return false;
        }
        // A task reassigned here in the meantime waits for the lock, so files are never deleted
        // from under an open database.
        let Some(lock) = TaskState::lock(&directory) else { return false };
        let modified_at = last_modified(&directory);
        let elapsed = modified_at.and_then(|time| SystemTime::now().duration_since(time).ok());
        if !age.is_zero() && elapsed.is_none_or(|elapsed| elapsed < age) {
            return false;
        }
        let deleted = self.subdirectory(&format!("{name}{DELETED}"));
        if deleted.exists() {
            // Left behind by a process that exited in the middle of a deletion.
            self.log(name, fs::remove_dir_all(&deleted));
        }
        if cfg!(windows) {
            // Windows cannot rename a directory that contains an open file, such as the lock file.
            // For the same reason, releasing the lock is safe: the rename fails if a task has
            // opened its state in the meantime.
            drop(lock);
        }
        let outcome = match fs::rename(&directory, &deleted) {
            // Overlayfs cannot rename a directory that is part of a container image.
            Err(error) if error.kind() == io::ErrorKind::CrossesDevices => {
                TaskState::delete_in_place(&directory)
            }
            renamed => renamed.and_then(|()| fs::remove_dir_all(&deleted)),
        };
        self.log(name, outcome)
    }

    /// Logs a failed deletion. Returns true if the deletion succeeded.
    fn log(&self, name: &str, outcome: io::Result<()>) -> bool {
        if let Err(error) = &outcome {
            let directory = self.subdirectory(name);
            tracing::warn!(folder = %directory.display(), %error, "local state cannot be deleted");
        }
        outcome.is_ok()
    }

    fn names(&self) -> Vec<String> {
        let entries = fs::read_dir(&self.path).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().into_string().ok()).collect()
    }
}

/// Reads the process ID from the file. If there is none, writes and returns `new_id`.
///
/// The file records its own creation time, so a copy of the directory gets a new ID. Two instances
/// with the same ID would fence each other's transactions.
fn process_id(file: &mut File, new_id: Uuid) -> io::Result<Uuid> {
    let mut text = String::new();
    file.read_to_string(&mut text)?;
    // Some file systems have no creation times.
    let created = file.metadata()?.created().ok();
    let created = created.and_then(|time| time.duration_since(SystemTime::UNIX_EPOCH).ok());
    let created = created.map(|time| format!(",\"{CREATED_FIELD}\":{}}}", time.as_nanos()));
    let is_copy = text.contains(CREATED_FIELD)
        && created.as_ref().is_some_and(|created| !text.contains(created));
    let id = text.split('"').find_map(parse_uuid).filter(|_| !is_copy).unwrap_or(new_id);
    let end = created.as_deref().unwrap_or("}");
    let updated = format!("{{\"processId\":\"{}\",\"version\":1{end}", ProcessId(*id.as_bytes()));
    if updated != text {
        file.rewind()?;
        file.set_len(0)?;
        file.write_all(updated.as_bytes())?;
    }
    Ok(id)
}

/// Makes the process ID survive a power failure. With a new ID, the instance would have to wait for
/// the session of its former group member to expire.
fn sync_process_file(file: &File, directory: &Path) -> io::Result<()> {
    file.sync_all()?;
    if cfg!(unix) {
        // The application's directory and `state.dir` may both be new.
        for path in std::path::absolute(directory)?.ancestors().take(3) {
            File::open(path)?.sync_all()?;
        }
    }
    Ok(())
}

fn parse_uuid(text: &str) -> Option<Uuid> {
    let hex = text.replace('-', "");
    if text.len() != 36 || hex.len() != 32 || !hex.is_ascii() {
        return None;
    }
    let mut bytes = [0; 16];
    for (at, byte) in bytes.iter_mut().enumerate() {
        *byte = u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).ok()?;
    }
    Some(Uuid::from_bytes(bytes))
}

/// Returns the latest modification time of a directory and its direct children.
fn last_modified(directory: &Path) -> Option<SystemTime> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let files = entries.filter_map(|entry| entry.metadata().ok()?.modified().ok());
    files.chain(fs::metadata(directory).and_then(|directory| directory.modified())).max()
}

fn io_error(message: String, error: &io::Error) -> Error {
    Error::new(ErrorKind::ProcessorState, message)
        .caused_by(Error::new(ErrorKind::Streams, error.to_string()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarted_instances_keep_their_process_id() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let first = Uuid::from_bytes([7; 16]);
        let second = Uuid::from_bytes([9; 16]);
        let directory = StateDirectory::open(dir.path(), "app", first).expect("opened");
        assert_eq!(directory.process_id, first);
        let error =
            StateDirectory::open(dir.path(), "app", second).err().expect("should be locked");
        assert!(error.message().contains("multiple instances"), "{error}");
        drop(directory);
        let again = StateDirectory::open(dir.path(), "app", second).expect("should be unlocked");
        assert_eq!(again.process_id, first);
    }

    #[test]
    fn copied_directories_get_a_new_process_id() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let [first, second] = [7, 9].map(|byte| Uuid::from_bytes([byte; 16]));
        let original = dir.path().join("app").join(PROCESS_FILE);
        fs::create_dir(dir.path().join("app")).expect("created");
        // The file of an earlier release has no creation time.
        let earlier = format!("{{\"processId\":\"{}\",\"version\":1}}", ProcessId([7; 16]));
        fs::write(&original, earlier).expect("written");
        let directory = StateDirectory::open(dir.path(), "app", second).expect("opened");
        assert_eq!(directory.process_id, first);
        drop(directory);
        let copy = dir.path().join("copy").join(PROCESS_FILE);
        fs::create_dir(dir.path().join("copy")).expect("created");
        let created = |path: &Path| fs::metadata(path).expect("exists").created().ok();
        fs::copy(&original, &copy).expect("copied");
        // The file system's clock is coarse.
        while created(&copy).is_some() && created(&copy) == created(&original) {
            fs::remove_file(&copy).expect("removed");
            fs::copy(&original, &copy).expect("copied");
        }
        let copied = StateDirectory::open(dir.path(), "copy", second).expect("opened");
        assert_eq!(copied.process_id, if created(&copy).is_some() { second } else { first });
    }

    #[test]
    fn only_old_directories_of_unused_tasks_are_deleted() {
        let dir = tempfile::tempdir().expect("a temporary directory");
        let directory =
            StateDirectory::open(dir.path(), "app", Uuid::from_bytes([1; 16])).expect("opened");
        let used = TaskId::new(0, 1);
        let left = TaskId::new(0, 2);
        let state =
            TaskState::open(&directory.task_path(used), &["counts".into()]).expect("opened");
        drop(TaskState::open(&directory.task_path(left), &["counts".into()]).expect("opened"));
        directory.clean(Duration::from_secs(3600));
        assert_eq!(directory.tasks().len(), 2);
        // An interrupted deletion.
        let half = dir.path().join("app/0_7.deleted");
        fs::create_dir(&half).expect("created");
        directory.clean(Duration::ZERO);
        assert_eq!(directory.tasks(), [used]);
        assert!(!half.exists());
        drop(state);
        fs::create_dir_all(dir.path().join("app/0_1.deleted/rows")).expect("created");
        assert!(directory.delete("0_1", Duration::ZERO));
        assert!(directory.tasks().is_empty());
    }
}
