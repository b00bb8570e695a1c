//! `storage format`: writes `meta.properties`, feature levels and voters into new directories.

use std::path::{Path, PathBuf};

use ottla_ids::NodeId;
use ottla_java::order::sort_as_hash_map;
use ottla_metadata::config::ServerConfig;
use ottla_node::controller::bootstrap::{DirectoryFormat, listener_name};
use ottla_node::{MetaProperties, node_id};
use ottla_tool_options::options::{Arguments, EarlyExit};
use ottla_tool_options::output;
use ottla_tools::features::levels::FeatureLevels;
use ottla_wire::messages::{MetadataRecord, UserScramCredentialRecord};
use ottla_world::{Clock as _, RealDisk, SystemClock};

use super::directories::{directories, metadata_directory, random_id};
use super::scram;
use super::voters::Quorum;

/// Runs the subcommand.
pub(super) fn format(arguments: &Arguments, config: &ServerConfig) -> Result<(), EarlyExit> {
    let quorum = Quorum::choose(arguments, config)?;
    let named = arguments.values("feature");
    let is_dynamic = matches!(quorum, Quorum::Dynamic(_));
    let levels = FeatureLevels::choose(arguments.value("release-version"), named, is_dynamic)?;
    let credentials = scram::credentials(arguments.values("add-scram"), levels.metadata_version)?;
    let node_id = node_id(config).map_err(|error| EarlyExit::error(error.to_string()))?;
    let format = Format {
        cluster_id: arguments.value("cluster-id").unwrap_or_default().to_owned(),
        node_id,
        metadata_directory: metadata_directory(config),
        listener: listener_name(config),
        quorum,
        levels,
        credentials,
    };
    let (formatted, new) = format.split_formatted(directories(config))?;
    if let Some(first) = formatted.first().filter(|_| !arguments.has("ignore-formatted")) {
        return Err(EarlyExit::error(format!(
            "Log directory {} is already formatted. Use --ignore-formatted to ignore this directory and \
             format the others.",
            first.display()
        )));
    }
    if new.is_empty() {
        return output::line("All of the log directories are already formatted.");
    }
    output::line(format_args!("Bootstrap metadata: {}", format.describe()))?;
    new.iter().try_for_each(|path| format.write(path))
}

struct Format {
    cluster_id: String,
    node_id: NodeId,
    metadata_directory: Option<PathBuf>,
    listener: String,
    quorum: Quorum,
    levels: FeatureLevels,
    credentials: Vec<UserScramCredentialRecord>,
}

impl Format {
    /// Splits `paths` into formatted directories, which must belong to this node, and unformatted
    /// directories.
    fn split_formatted(
        &self,
        paths: Vec<PathBuf>,
    ) -> Result<(Vec<PathBuf>, Vec<PathBuf>), EarlyExit> {
        let mut named: Vec<String> =
            paths.iter().map(|path| path.to_string_lossy().into_owned()).collect();
        sort_as_hash_map(&mut named, |name| name);
        let mut formatted = Vec::new();
        let mut new = Vec::new();
        for path in named.into_iter().map(PathBuf::from) {
            let properties = MetaProperties::read(&RealDisk, &path)
                .map_err(|error| EarlyExit::error(format!("{}: {error}", path.display())))?;
            let Some(properties) = properties else {
                new.push(path);
                continue;
            };
            let file = path.join("meta.properties");
            let differs = |key: &str, expected: &str, read: &str| {
                EarlyExit::error(format!(
                    "Invalid {key} in: {}. Expected {expected}, but read {read}",
                    file.display()
                ))
            };
            match properties.cluster_id.as_deref() {
                Some(cluster) if cluster != self.cluster_id => {
                    return Err(differs("cluster.id", &self.cluster_id, cluster));
                }
                _ => {}
            }
            match properties.node_id {
                Some(node) if node != self.node_id => {
                    return Err(differs("node.id", &self.node_id.to_string(), &node.to_string()));
                }
                _ => {}
            }
            formatted.push(path);
        }
        Ok((formatted, new))
    }

    fn write(&self, path: &Path) -> Result<(), EarlyExit> {
        let is_metadata = self.metadata_directory.as_deref() == Some(path);
        let own = self.quorum.voters().iter().find(|voter| voter.id == self.node_id);
        let kind = match (&self.quorum, own) {
            _ if !is_metadata => "data directory",
            (Quorum::Dynamic(Some(_)), Some(_)) => "dynamic metadata voter directory",
            (Quorum::Dynamic(Some(_)), None) => "dynamic metadata directory",
            _ => "metadata directory",
        };
        let version = self.levels.metadata_version.name().unwrap_or_default();
        output::line(format_args!(
            "Formatting {kind} {} with metadata.version {version}.",
            path.display()
        ))?;
        let directory_id = match own {
            Some(voter) if is_metadata => voter.directory,
            _ => random_id(),
        };
        let credentials = self.credentials.iter().cloned();
        let records: Vec<_> = credentials.map(MetadataRecord::UserScramCredential).collect();
        let format = DirectoryFormat {
            cluster_id: &self.cluster_id,
            node_id: self.node_id,
            directory_id,
            levels: &self.levels.recorded(),
            records: &records,
            kraft_version: self.levels.kraft_version,
            voters: if is_metadata { self.quorum.voters() } else { &[] },
            listener: &self.listener,
            now_ms: SystemClock::default().now_ms(),
        };
        format.write(&RealDisk, path).map_err(|error| {
            EarlyExit::error(format!(
                "Error while writing meta.properties file {}: {error}",
                path.display()
            ))
        })
    }

    /// Formats the bootstrap records as Java prints them.
    fn describe(&self) -> String {
        let levels = self.levels.recorded();
        let levels = levels.iter().map(|(name, level)| {
            format!("FeatureLevelRecord(name='{name}', featureLevel={level})")
        });
        let records: Vec<String> = levels
            .chain(self.credentials.iter().map(scram::describe))
            .map(|record| format!("ApiMessageAndVersion({record} at version 0)"))
            .collect();
        format!(
            "BootstrapMetadata(records=[{}], metadataVersionLevel={}, source=format command)",
            records.join(", "),
            self.levels.metadata_version.0
        )
    }
}
