//! Formats the log directories on the first start, and checks their cluster ID on later starts.
//!
//! Storage is formatted only if all directories are new. If only some are empty, a disk may be
//! missing, and the node's own startup checks decide whether it is safe to continue. An explicit
//! `ottla.auto.format=false` leaves even new directories to those checks, which reject them.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use anyhow::{Result, anyhow, ensure};
use ottla_log::parse_directory_name;
use ottla_metadata::config::broker::{
    CONTROLLER_QUORUM_BOOTSTRAP_SERVERS, CONTROLLER_QUORUM_VOTERS, OTTLA_AUTO_FORMAT,
};
use ottla_metadata::config::{ServerConfig, Values};
use ottla_node::{MetaProperties, has_role};
use ottla_tool_options::files;
use ottla_world::RealDisk;
use rustix::fs::{Access, access};

use super::variables::{INITIAL_CONTROLLERS, Variables};
use super::volumes::Volumes;
use super::{bitnami, ottla, settings, warn, zookeeper};
use crate::configuration::{self, ConfigurationError};
use crate::storage::{directories, metadata_directory, random_id};

/// The default of Apache's image. It is fixed, so that the nodes of a cluster agree on it.
const DEFAULT_CLUSTER_ID: &str = "5L6g3nShT-eMCtK--X86sw";

/// The log directories that a configuration file specifies.
pub(super) struct Storage {
    file: PathBuf,
    config: ServerConfig,
    directories: Vec<PathBuf>,
}

impl Storage {
    /// Validates the configuration, and checks that the metadata directory is writable.
    pub(super) fn inspect(file: &Path) -> Result<Self> {
        let (config, _) = configuration::read(Some(file), &[]).map_err(|error| match error {
            ConfigurationError::File(error) => {
                anyhow!("{error}\n  hint: run /etc/confluent/docker/configure first")
            }
            ConfigurationError::Invalid(errors) => anyhow!(
                "invalid configuration\n  {}\n  hint: correct the KAFKA_* variables or the mounted \
                 file that set these values",
                errors.join("\n  ")
            ),
        })?;
        if let Some(directory) = metadata_directory(&config) {
            require_writable(&directory)?;
        }
        let directories = directories(&config).into_iter().map(std::path::absolute);
        let directories = directories.collect::<io::Result<_>>().map_err(|error| {
            anyhow!("invalid log directory: {error}\n  hint: correct KAFKA_LOG_DIRS")
        })?;
        Ok(Self { file: file.to_owned(), config, directories })
    }

    /// Returns the absolute paths of all directories.
    pub(super) fn directories(&self) -> &[PathBuf] {
        &self.directories
    }

    /// Describes the conflict if the variables request another cluster ID than the data has.
    pub(super) fn cluster_id_conflict(&self, variables: &Variables) -> Option<String> {
        let (name, requested) = variables.cluster_id().filter(|_| !self.formats_itself())?;
        self.directories.iter().find_map(|directory| {
            // The node reports an unreadable file.
            let existing = MetaProperties::read(&RealDisk, directory).ok()??.cluster_id?;
            (existing != requested).then(|| {
                let directory = directory.display();
                format!("{name} is {requested}, but {directory} belongs to the cluster {existing}")
            })
        })
    }

    /// Formats the directories if none of them has been used before, unless the node does so itself.
    pub(super) fn format_if_new(&self, variables: &Variables) -> Result<()> {
        if self.formats_itself() {
            let cluster_id = variables.cluster_id().map(|(name, _)| name);
            let controllers = variables.get(INITIAL_CONTROLLERS).map(|_| INITIAL_CONTROLLERS);
            for name in cluster_id.into_iter().chain(controllers) {
                warn(format_args!("{name} has no effect with ottla.auto.format=true"));
            }
            return Ok(());
        }
        let is_forbidden = self.config.is_configured(OTTLA_AUTO_FORMAT);
        if is_forbidden || !self.directories.iter().all(|directory| is_new(directory)) {
            return Ok(());
        }
        let default_id = self.default_cluster_id()?;
        let id = variables.cluster_id().map_or(default_id.as_str(), |(_, id)| id);
        let mut format = ottla()?;
        format.args(["storage", "format", "--config"]).arg(&self.file);
        format.arg(format!("--cluster-id={id}"));
        if let Some(controllers) = variables.get(INITIAL_CONTROLLERS) {
            format.args(["--initial-controllers", controllers]);
        } else {
            // A node that is the only configured controller makes itself the first voter.
            format.arg("--no-initial-controllers");
            self.warn_about_missing_voters();
        }
        if bitnami::applies(variables) {
            // Another process may have written the file, which does not hold these credentials.
            for credential in settings::collect(variables, &Volumes::read()?)?.scram_credentials {
                format.arg("--add-scram").arg(credential);
            }
        }
        let output = format.output()?;
        ensure!(
            output.status.success(),
            "cannot format the log directories\n  {}",
            String::from_utf8_lossy(&output.stderr).trim().trim_start_matches("error: ")
        );
        Ok(())
    }

    /// Returns the ID for a new cluster if no variable sets one.
    ///
    /// # Errors
    /// The node is one of several brokers that expect to share a ZooKeeper ensemble.
    fn default_cluster_id(&self) -> Result<String> {
        // The validated configuration no longer has the ZooKeeper settings.
        let properties = files::properties(&self.file)?.into_iter();
        let values: Values = properties.map(|property| (property.key, property.value)).collect();
        if !zookeeper::replaces_quorum(&values) {
            return Ok(DEFAULT_CLUSTER_ID.to_owned());
        }
        zookeeper::require_single_broker(&values)?;
        // Clients can then tell the clusters of two such brokers apart.
        Ok(random_id().to_string())
    }

    fn formats_itself(&self) -> bool {
        self.config.flag(OTTLA_AUTO_FORMAT)
    }

    fn warn_about_missing_voters(&self) {
        if has_role(&self.config, "controller")
            && self.config.list(CONTROLLER_QUORUM_VOTERS).is_empty()
            && self.config.list(CONTROLLER_QUORUM_BOOTSTRAP_SERVERS).len() > 1
        {
            warn(format_args!(
                "this controller waits to join an existing quorum; hint: to create a cluster, set \
                 KAFKA_OTTLA_AUTO_FORMAT=true, KAFKA_CONTROLLER_QUORUM_VOTERS or {INITIAL_CONTROLLERS} and use empty volumes"
            ));
        }
    }
}

/// Returns true if a directory is missing, or has neither `meta.properties` nor logs.
fn is_new(directory: &Path) -> bool {
    let is_data = |name: &str| name == "meta.properties" || parse_directory_name(name).is_some();
    match fs::read_dir(directory) {
        Ok(mut entries) => entries
            .all(|entry| entry.is_ok_and(|entry| !is_data(&entry.file_name().to_string_lossy()))),
        Err(error) => error.kind() == io::ErrorKind::NotFound,
    }
}

/// Fails unless this user can create the directory, or can write to it and to its lock file. The
/// image's directories are writable by all users, so only the lock file reveals another owner.
fn require_writable(directory: &Path) -> Result<()> {
    let lock = directory.join(".lock");
    let existing = lock.ancestors().find(|path| path.exists()).unwrap_or(Path::new("."));
    access(existing, Access::WRITE_OK).map_err(|error| {
        anyhow!(
            "user {} cannot write to {}: {error}\n  hint: mount a writable volume there, and run \
             the container as the volume's owner; volumes of the Apache and Confluent images need \
             `user: \"1000\"`, and Bitnami's need `user: \"1001\"`",
            rustix::process::geteuid().as_raw(),
            existing.display()
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directory_with_logs_is_not_new_even_without_meta_properties() {
        let directory = tempfile::tempdir().expect("a directory");
        assert!(is_new(&directory.path().join("missing")));
        fs::create_dir(directory.path().join("lost+found")).expect("a writable directory");
        assert!(is_new(directory.path()));
        fs::create_dir(directory.path().join("orders-0")).expect("a writable directory");
        assert!(!is_new(directory.path()));
    }

    #[test]
    fn brokers_that_share_zookeeper_never_share_a_cluster_id() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("server.properties");
        let id = |settings: &str| {
            let data = directory.path().display();
            fs::write(&file, format!("log.dirs={data}\n{settings}")).expect("written");
            Storage::inspect(&file).expect("valid settings").default_cluster_id()
        };
        let shared = "zookeeper.connect=zookeeper:2181\nbroker.id=1";
        assert_ne!(id(shared).expect("a single broker"), id(shared).expect("a single broker"));
        for setting in ["broker.id=2", "offsets.topic.replication.factor=3"] {
            let error = id(&format!("{shared}\n{setting}")).expect_err(setting).to_string();
            assert!(error.starts_with(setting), "{error}");
            assert_eq!(id(setting).expect("no ZooKeeper"), DEFAULT_CLUSTER_ID);
        }
    }

    #[test]
    fn nothing_is_formatted_if_the_setting_forbids_it() {
        let directory = tempfile::tempdir().expect("a directory");
        let file = directory.path().join("server.properties");
        let data = directory.path().join("data");
        let settings = format!("ottla.auto.format=false\nlog.dirs={}\n", data.display());
        fs::write(&file, settings).expect("a writable directory");
        let storage = Storage::inspect(&file).expect("valid settings");
        let variables = Variables::new([]).expect("no variables");
        storage.format_if_new(&variables).expect("the node reports the directory");
        assert!(!data.exists());
    }
}
