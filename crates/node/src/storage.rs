//! Locks a node's log directories, formats them on first startup, and checks that they belong
//! together.
//!
//! `meta.properties` identifies the cluster, the node and the directory. A directory without this
//! file is formatted, unless its disk may just not be mounted (see `known_directories`). A directory
//! from another cluster or node is rejected.

mod empty;
mod known_directories;
pub(crate) mod vote_marker;

use std::path::{Path, PathBuf};
use std::sync::Arc;

use ottla_ids::NodeId;
use ottla_log::{DescriptorCache, LogDirectory, parse_directory_name};
use ottla_metadata::config::broker::{
    CORDONED_LOG_DIRS, LOG_DIRS, METADATA_LOG_DIR, OTTLA_AUTO_FORMAT, OTTLA_LOG_OPEN_FILES_MAX,
};
use ottla_metadata::config::{ServerConfig, cordoned};
use ottla_node_network::connections::descriptors_for_logs;
use ottla_replicas::OpenDirectory;
use ottla_wire::Uuid;
use ottla_world::{Disk, Random};

pub(crate) use self::empty::EmptyStorage;
use self::known_directories::{KnownDirectories, mount_point_error};
use crate::error::StartError;
use crate::membership::has_role;
use crate::metadata_log::DIRECTORY as METADATA_LOG;
use crate::properties::MetaProperties;
use crate::remote_storage::reject_unfinished;

/// Hint for a directory that can't be opened or written.
const WRITABLE_HINT: &str =
    "check that the directory can be written to, or set log.dirs to another one";

/// The log directories, open and locked.
#[derive(Debug)]
pub struct Storage {
    pub directories: Vec<OpenDirectory>,
    /// Unusable directories in `log.dirs`. Their partitions are offline.
    pub absent: Vec<PathBuf>,
    pub cluster_id: String,
    /// The metadata log directory.
    pub metadata_directory: PathBuf,
    /// True if a directory was formatted during this startup.
    pub is_new: bool,
    /// True if the metadata log had any files at startup.
    pub had_metadata_log: bool,
}

/// A directory as written in `log.dirs`, and its absolute path.
struct ConfiguredDirectory {
    name: String,
    path: PathBuf,
}

/// An open directory and its `meta.properties`, if it has any.
struct FoundDirectory {
    directory: LogDirectory,
    properties: Option<MetaProperties>,
    name: String,
}

impl FoundDirectory {
    fn path(&self) -> &Path {
        self.directory.path()
    }
}

impl Storage {
    /// Returns the metadata directory's ID, or zero if it has none.
    pub(crate) fn metadata_directory_id(&self, disk: &dyn Disk) -> Uuid {
        let path = &self.metadata_directory;
        let listed = self.directories.iter().find(|open| open.log_directory.path() == path);
        let separate = || {
            let properties = MetaProperties::read(disk, path).ok().flatten()?;
            properties.directory_id?.parse().ok()
        };
        listed.map(|open| open.id).or_else(separate).unwrap_or(Uuid::ZERO)
    }

    /// Opens every configured directory. A directory with I/O errors is skipped, unless it is the
    /// only directory or holds the metadata log. So is an empty directory that may be a mount
    /// point. New directories are formatted, and may start a new cluster if `bootstraps_cluster` is
    /// set.
    ///
    /// # Errors
    /// No directory is usable, the metadata directory is unusable, a directory is in use or belongs
    /// to another cluster or node, or the metadata log is in an unexpected directory.
    pub fn open(
        config: &ServerConfig,
        node_id: NodeId,
        bootstraps_cluster: bool,
        disk: &Arc<dyn Disk>,
        random: &dyn Random,
    ) -> Result<Self, StartError> {
        let mut configured = configured_directories(config)?;
        let metadata_directory = metadata_directory(config, &configured)?;
        reject_unfinished(disk.as_ref(), &metadata_directory)?;
        let known = has_role(config, "broker")
            .then(|| KnownDirectories::read(disk.as_ref(), &configured, &metadata_directory));
        let mount_points = known.as_ref().map_or_else(Vec::new, |known| {
            known.possible_mount_points(disk.as_ref(), &configured, &metadata_directory)
        });
        configured.retain(|directory| !mount_points.contains(&directory.path));
        let (mut found, absent) = open_all(disk, configured, &metadata_directory)?;
        let open_files_max = descriptors_for_logs(config.long(OTTLA_LOG_OPEN_FILES_MAX));
        let descriptors = Arc::new(DescriptorCache::new(open_files_max));
        for found in &mut found {
            found.directory.share_descriptors(&descriptors);
        }
        let metadata = separate_metadata(disk.as_ref(), &found, &metadata_directory)?;
        let properties =
            found.iter().filter_map(|found| Some((found.path(), found.properties.as_ref()?)));
        let separate = metadata.iter().map(|properties| (&*metadata_directory, properties));
        let agreed = common_cluster_id(properties.chain(separate), node_id)?;
        require_properties(disk.as_ref(), &found, agreed.as_deref())?;
        reject_zookeeper_logs(disk.as_ref(), &found, &metadata_directory)?;
        if agreed.is_some() {
            require_metadata(disk.as_ref(), &found, &metadata_directory)?;
        }
        // Other nodes can fetch the metadata again from the controllers.
        if bootstraps_cluster && metadata.is_none() {
            require_separate_metadata(disk.as_ref(), &found, &metadata_directory)?;
        }
        // The node cannot run without a log directory, and must not start a second cluster.
        if let Some(path) = mount_points.first().filter(|_| found.is_empty() || agreed.is_none()) {
            return Err(mount_point_error(path, agreed.as_deref()));
        }
        if agreed.is_none() && !bootstraps_cluster {
            let detail =
                "No `meta.properties` found: the directories do not identify the cluster to join";
            return Err(StartError::new("cannot open the log directories", detail).hint(
                "set ottla.auto.format=true, or format them with the cluster's id: `ottla storage format --config FILE --cluster-id ID \
                 --no-initial-controllers`; `kafka-cluster.sh cluster-id --bootstrap-server HOST:PORT` prints it. The \
                 first controllers of a new cluster are named by --initial-controllers",
            ));
        }
        if agreed.is_none()
            && config.is_configured(OTTLA_AUTO_FORMAT)
            && !config.flag(OTTLA_AUTO_FORMAT)
        {
            let detail = format!("No `meta.properties` found, and {OTTLA_AUTO_FORMAT} is false");
            return Err(StartError::new("cannot open the log directories", detail).hint(
                "check that the volume is mounted; for a new cluster, run `ottla storage format --config \
                 FILE --cluster-id $(ottla storage random-uuid) --standalone`",
            ));
        }
        let cluster_id = agreed.unwrap_or_else(|| Uuid::from_bytes(random_id(random)).to_string());
        let had_metadata_log = match disk.read_dir(&metadata_directory.join(METADATA_LOG)) {
            Ok(entries) => !entries.is_empty(),
            // Other errors are reported when the log is opened.
            Err(error) => error.kind() != std::io::ErrorKind::NotFound,
        };
        let mut storage = Self {
            directories: Vec::new(),
            absent,
            cluster_id,
            metadata_directory,
            is_new: false,
            had_metadata_log,
        };
        for path in mount_points {
            report_offline(&mount_point_error(&path, Some(&storage.cluster_id)));
            storage.absent.push(path);
        }
        for found in found {
            storage.add(found, node_id, random)?;
        }
        if storage.directories.is_empty() {
            let detail = "none of the directories of log.dirs can be used";
            return Err(
                StartError::new("cannot open the log directories", detail).hint(WRITABLE_HINT)
            );
        }
        LogDirectory::create_durably(disk.as_ref(), &storage.metadata_directory).map_err(
            |error| {
                StartError::directory_failed(&storage.metadata_directory, &error).hint(
                    "check that metadata.log.dir can be written to, or set it to another directory",
                )
            },
        )?;
        if let Some(known) = known {
            known.update(disk.as_ref(), &storage).map_err(|error| {
                StartError::directory_failed(&storage.metadata_directory, &error)
                    .hint(WRITABLE_HINT)
            })?;
        }
        Ok(storage)
    }

    /// Adds a directory, and completes its `meta.properties`.
    fn add(
        &mut self,
        FoundDirectory { directory, properties, name }: FoundDirectory,
        node_id: NodeId,
        random: &dyn Random,
    ) -> Result<(), StartError> {
        let path = directory.path().to_owned();
        let known = properties.as_ref().and_then(|known| known.directory_id.as_deref());
        let id = match known.map(str::parse::<Uuid>) {
            Some(Ok(id)) => id,
            Some(Err(_)) => {
                let detail = "directory.id in meta.properties is damaged";
                return Err(StartError::directory(&path, detail)
                    .hint("restore meta.properties from a backup"));
            }
            None => Uuid::from_bytes(random_id(random)),
        };
        if let Some(other) = self.directories.iter().find(|other| other.id == id) {
            let other = other.log_directory.path().display();
            let detail = format!("it has the same directory.id as {other}");
            return Err(StartError::directory(&path, detail)
                .hint("remove the line directory.id from meta.properties of the copy"));
        }
        let complete = MetaProperties {
            cluster_id: Some(self.cluster_id.clone()),
            node_id: Some(node_id),
            directory_id: Some(id.to_string()),
        };
        if properties.as_ref() != Some(&complete) {
            if let Err(error) = complete.write(directory.disk().as_ref(), &path) {
                let failed = StartError::directory_failed(&path, &error).hint(WRITABLE_HINT);
                return self.mark_offline(path, failed);
            }
            self.is_new |= properties.is_none();
            tracing::info!(
                path = %path.display(),
                cluster_id = self.cluster_id,
                node_id = node_id.0,
                "formatted log directory"
            );
        }
        self.directories.push(OpenDirectory { log_directory: directory, id, name });
        Ok(())
    }

    fn mark_offline(&mut self, path: PathBuf, failed: StartError) -> Result<(), StartError> {
        if path == self.metadata_directory {
            return Err(failed);
        }
        report_offline(&failed);
        self.absent.push(path);
        Ok(())
    }
}

/// Opens the directories and reads their `meta.properties`. Also returns the paths of unusable
/// directories.
fn open_all(
    disk: &Arc<dyn Disk>,
    configured: Vec<ConfiguredDirectory>,
    metadata_directory: &Path,
) -> Result<(Vec<FoundDirectory>, Vec<PathBuf>), StartError> {
    let mut found = Vec::new();
    let mut absent = Vec::new();
    let count = configured.len();
    for ConfiguredDirectory { name, path } in configured {
        let opened = open(disk, &path).and_then(|directory| {
            let properties = MetaProperties::read(disk.as_ref(), &path)?;
            Ok(FoundDirectory { directory, properties, name })
        });
        match opened {
            Ok(opened) => found.push(opened),
            Err(error) => {
                let is_fault = matches!(error, ottla_log::Error::Io { .. });
                let failed = directory_error(&path, &error);
                if !is_fault || path == metadata_directory || count == 1 {
                    return Err(failed);
                }
                report_offline(&failed);
                absent.push(path);
            }
        }
    }
    Ok((found, absent))
}

fn report_offline(failed: &StartError) {
    tracing::error!(
        detail = failed.detail,
        hint = failed.hint,
        "{}: its partitions stay offline until the directory is repaired and the node is \
         restarted",
        failed.primary
    );
}

fn open(disk: &Arc<dyn Disk>, path: &Path) -> ottla_log::Result<LogDirectory> {
    LogDirectory::open(Arc::clone(disk), path)
}

/// Rejects a directory that has logs but no `meta.properties`. Formatting it could assign the logs
/// to a different cluster.
fn require_properties(
    disk: &dyn Disk,
    found: &[FoundDirectory],
    cluster_id: Option<&str>,
) -> Result<(), StartError> {
    for FoundDirectory { directory, .. } in found.iter().filter(|found| found.properties.is_none())
    {
        let path = directory.path();
        let logs = count_logs(disk, path)
            .map_err(|error| StartError::directory_failed(path, &error).hint(WRITABLE_HINT))?;
        if logs > 0 {
            let detail =
                format!("No `meta.properties` found in {}, which has {logs} logs", path.display());
            return Err(StartError::directory(path, detail).hint(format!(
                "restore meta.properties from a backup, or write it again with the id of the logs' cluster: \
                 `ottla storage format --config FILE --cluster-id {} --ignore-formatted \
                 --no-initial-controllers`",
                cluster_id.unwrap_or("ID")
            )));
        }
    }
    Ok(())
}

/// Rejects the logs of a broker that used ZooKeeper. Their topics are not in any metadata log, so
/// the node would set them aside as stray logs.
fn reject_zookeeper_logs(
    disk: &dyn Disk,
    found: &[FoundDirectory],
    metadata_directory: &Path,
) -> Result<(), StartError> {
    // I/O errors are reported later, when the logs are opened.
    if !matches!(disk.exists(&metadata_directory.join(METADATA_LOG)), Ok(false)) {
        return Ok(());
    }
    let has_old_logs = |path: &&Path| {
        MetaProperties::is_from_zookeeper(disk, path)
            && count_logs(disk, path).is_ok_and(|count| count > 0)
    };
    let Some(path) = found.iter().map(FoundDirectory::path).find(has_old_logs) else {
        return Ok(());
    };
    let detail = "it holds the logs of a broker that kept its metadata in ZooKeeper";
    Err(StartError::directory(path, detail).hint(
        "use an empty directory, or first migrate that cluster to KRaft with Apache Kafka; see \
         docs/replace-kafka.md",
    ))
}

fn count_logs(disk: &dyn Disk, path: &Path) -> std::io::Result<usize> {
    let entries = disk.read_dir(path)?;
    let is_log = |name: &str| parse_directory_name(name).is_some();
    Ok(entries.iter().filter(|entry| entry.is_dir && is_log(&entry.name)).count())
}

/// Fails if startup would create a new metadata log while existing directories hold data, because
/// their partitions would be unknown.
fn require_metadata(
    disk: &dyn Disk,
    found: &[FoundDirectory],
    metadata_directory: &Path,
) -> Result<(), StartError> {
    let others = found.iter().filter(|found| found.directory.path() != metadata_directory);
    for FoundDirectory { directory, .. } in others {
        let stray = directory.path().join(METADATA_LOG);
        if disk.exists(&stray).unwrap_or(false) {
            let detail = format!(
                "the metadata log is {}, but metadata.log.dir or the first of log.dirs is {}",
                stray.display(),
                metadata_directory.display()
            );
            return Err(StartError::new("cannot find the metadata log", detail)
                .hint(format!("set metadata.log.dir to {}", directory.path().display())));
        }
    }
    let mut own = found.iter().filter(|found| found.directory.path() == metadata_directory);
    if own.any(|found| found.properties.is_none()) {
        return Err(empty_metadata_error(metadata_directory));
    }
    Ok(())
}

/// Fails if an unformatted metadata directory outside `log.dirs` has no metadata log although
/// partitions exist. Formatted log directories alone prove nothing, because the first startup may
/// have crashed before it created the metadata log.
fn require_separate_metadata(
    disk: &dyn Disk,
    found: &[FoundDirectory],
    metadata_directory: &Path,
) -> Result<(), StartError> {
    if found.iter().any(|found| found.path() == metadata_directory) {
        return Ok(());
    }
    // I/O errors are reported later, when the logs are opened.
    let is_missing = matches!(disk.exists(&metadata_directory.join(METADATA_LOG)), Ok(false));
    let has_logs =
        |found: &FoundDirectory| count_logs(disk, found.path()).is_ok_and(|count| count > 0);
    if is_missing && found.iter().any(has_logs) {
        return Err(empty_metadata_error(metadata_directory));
    }
    Ok(())
}

fn empty_metadata_error(metadata_directory: &Path) -> StartError {
    StartError::directory(
        metadata_directory,
        "it is empty, but it should contain the metadata log of the other directories",
    )
    .hint(
        "mount its disk, or restore it from a backup: without the metadata log the partitions in \
         the other directories are unknown",
    )
}

/// Generates a random ID that is not reserved and whose string form has no dash, which a command
/// line could mistake for an option (KAFKA-20072).
pub fn random_id(random: &dyn Random) -> [u8; 16] {
    loop {
        let mut bytes = [0; 16];
        random.fill(&mut bytes);
        // Use the version 4 UUID layout, as Kafka does.
        bytes[6] = (bytes[6] & 0x0f) | 0x40;
        bytes[8] = (bytes[8] & 0x3f) | 0x80;
        if !Uuid::from_bytes(bytes).to_string().contains('-') {
            return bytes;
        }
    }
}

/// Returns the absolute paths of `log.dirs` and of the metadata directory.
pub(crate) fn configured_paths(
    config: &ServerConfig,
) -> Result<(Vec<PathBuf>, PathBuf), StartError> {
    let configured = configured_directories(config)?;
    let metadata = metadata_directory(config, &configured)?;
    Ok((configured.into_iter().map(|directory| directory.path).collect(), metadata))
}

fn metadata_directory(
    config: &ServerConfig,
    configured: &[ConfiguredDirectory],
) -> Result<PathBuf, StartError> {
    match config.text(METADATA_LOG_DIR) {
        Some(name) => Ok(absolute(METADATA_LOG_DIR.name(), name)?.path),
        None => Ok(configured[0].path.clone()),
    }
}

fn configured_directories(config: &ServerConfig) -> Result<Vec<ConfiguredDirectory>, StartError> {
    let log_dirs = config.list(LOG_DIRS);
    if let Some(error) = cordoned::validation_error(&config.list(CORDONED_LOG_DIRS), &log_dirs) {
        return Err(StartError::config("cordoned.log.dirs", error)
            .hint("specify the directories exactly as they appear in log.dirs"));
    }
    let all: Vec<ConfiguredDirectory> =
        log_dirs.iter().map(|name| absolute("log.dirs", name)).collect::<Result<_, _>>()?;
    if all.is_empty() {
        return Err(StartError::config("log.dirs", "lists no directory")
            .hint("set log.dirs to the directory for the records"));
    }
    let is_repeated = |at: &usize| all[..*at].iter().any(|other| other.path == all[*at].path);
    if let Some(repeated) = (1..all.len()).find(is_repeated) {
        let detail = format!("{} is listed twice", all[repeated].path.display());
        return Err(StartError::config("log.dirs", detail).hint("list each directory once"));
    }
    Ok(all)
}

/// Resolves a configured directory to the absolute path by which tools refer to it.
fn absolute(key: &str, name: &str) -> Result<ConfiguredDirectory, StartError> {
    if name.is_empty() {
        return Err(StartError::config(key, "an empty path is not a valid directory")
            .hint("specify the path of a directory, or remove the setting or the extra comma"));
    }
    match std::path::absolute(name) {
        Ok(path) => Ok(ConfiguredDirectory { name: name.to_owned(), path }),
        Err(error) => Err(StartError::config(key, format!("{name}: {error}"))
            .hint("specify the full path of the directory")),
    }
}

pub(crate) fn directory_error(path: &Path, error: &ottla_log::Error) -> StartError {
    let failed = StartError::directory_failed(path, error);
    match error {
        ottla_log::Error::Locked { .. } => failed.hint(
            "another process is using it; stop that process, or set log.dirs to another directory",
        ),
        ottla_log::Error::Corrupt { .. } => {
            failed.hint("restore meta.properties from a backup: it names the cluster and the node")
        }
        _ => failed.hint(WRITABLE_HINT),
    }
}

/// Reads the `meta.properties` of a metadata directory outside `log.dirs`, if present, so that new
/// log directories join the same cluster.
fn separate_metadata(
    disk: &dyn Disk,
    found: &[FoundDirectory],
    metadata_directory: &Path,
) -> Result<Option<MetaProperties>, StartError> {
    if found.iter().any(|found| found.path() == metadata_directory) {
        return Ok(None);
    }
    MetaProperties::read(disk, metadata_directory)
        .map_err(|error| directory_error(metadata_directory, &error))
}

/// Returns the cluster ID shared by the formatted directories, or `None` if all directories are
/// new.
fn common_cluster_id<'a>(
    formatted: impl Iterator<Item = (&'a Path, &'a MetaProperties)>,
    node_id: NodeId,
) -> Result<Option<String>, StartError> {
    let mut agreed: Option<(&Path, &str)> = None;
    for (directory, properties) in formatted {
        if let Some(theirs) = properties.node_id.filter(|theirs| *theirs != node_id) {
            let detail = format!("it belongs to node {theirs}, and this is node {node_id}");
            return Err(StartError::directory(directory, detail).hint(
                "set node.id to that of the directory, or log.dirs to a directory of this node",
            ));
        }
        let Some(cluster) = properties.cluster_id.as_deref() else { continue };
        match agreed {
            Some((path, other)) if other != cluster => {
                let detail = format!(
                    "it belongs to cluster {cluster}, and {} to cluster {other}",
                    path.display()
                );
                return Err(StartError::directory(directory, detail)
                    .hint("list only directories of one cluster"));
            }
            _ => agreed = Some((directory, cluster)),
        }
    }
    Ok(agreed.map(|(_, cluster)| cluster.to_owned()))
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::properties::parse;
    use ottla_world::memory::{MemoryDisk, SeededRandom};

    use super::*;

    fn open(disk: &Arc<dyn Disk>, file: &str) -> Result<Storage, StartError> {
        let (config, _) = ServerConfig::new(parse(file)).expect("valid");
        Storage::open(&config, NodeId(1), true, disk, &SeededRandom::new(7))
    }

    #[test]
    fn directory_with_logs_but_no_properties_is_rejected() {
        let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new(1));
        let file = "log.dirs=/a,/b";
        let cluster_id = open(&disk, file).expect("new directories").cluster_id;
        disk.create_dir_all(Path::new("/b/lost+found")).expect("a directory");
        disk.remove_file(Path::new("/b/meta.properties")).expect("removed");
        open(&disk, file).expect("a directory without logs is not an error");
        disk.create_dir_all(Path::new("/b/topic-0")).expect("a directory");
        let error =
            open(&disk, file).map(|_| ()).expect_err("the logs belong to an unknown cluster");
        assert!(error.detail.starts_with("No `meta.properties` found in /b"), "{error}");
        let hint = error.hint.expect("a command");
        assert!(
            hint.contains(&format!("ottla storage format --config FILE --cluster-id {cluster_id}"))
        );
        assert!(!disk.exists(Path::new("/b/meta.properties")).expect("a directory"));
    }

    #[test]
    fn new_log_directories_join_the_cluster_of_a_separate_metadata_directory() {
        let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new(1));
        disk.create_dir_all(Path::new("/m")).expect("a directory");
        let properties = |node_id| MetaProperties {
            cluster_id: Some("old-cluster".to_owned()),
            node_id: Some(node_id),
            directory_id: None,
        };
        let file = "log.dirs=/a\nmetadata.log.dir=/m";
        properties(NodeId(2)).write(disk.as_ref(), Path::new("/m")).expect("written");
        open(&disk, file).map(|_| ()).expect_err("the metadata belongs to another node");
        properties(NodeId(1)).write(disk.as_ref(), Path::new("/m")).expect("written");
        assert_eq!(open(&disk, file).expect("a new directory").cluster_id, "old-cluster");
    }

    #[test]
    fn errors_about_paths_name_their_key() {
        let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new(1));
        let error = open(&disk, "log.dirs=/a\nmetadata.log.dir=")
            .map(|_| ())
            .expect_err("an empty path")
            .to_string();
        assert!(error.contains("metadata.log.dir"), "{error}");
    }

    #[test]
    fn random_ids_contain_no_dash() {
        let random = SeededRandom::new(1);
        for _ in 0..1000 {
            let id = Uuid::from_bytes(random_id(&random)).to_string();
            assert!(!id.contains('-'), "{id}");
        }
    }

    #[test]
    fn standalone_node_with_partitions_rejects_an_empty_metadata_directory() {
        let disk: Arc<dyn Disk> = Arc::new(MemoryDisk::new(1));
        let file = "log.dirs=/a\nmetadata.log.dir=/m";
        open(&disk, file).expect("the first startup");
        open(&disk, file).expect("the first startup crashed before it created the metadata log");
        disk.create_dir_all(Path::new("/a/topic-0")).expect("a directory");
        let error = open(&disk, file).map(|_| ()).expect_err("the metadata log is missing");
        assert!(error.detail.contains("it should contain the metadata log"), "{error}");

        let (config, _) = ServerConfig::new(parse(file)).expect("valid");
        Storage::open(&config, NodeId(1), false, &disk, &SeededRandom::new(7))
            .expect("a cluster member fetches the metadata again");

        disk.create_dir_all(&Path::new("/m").join(METADATA_LOG)).expect("a directory");
        open(&disk, file).expect("a separate metadata log needs no meta.properties");
    }
}
