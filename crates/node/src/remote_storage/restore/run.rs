//! Runs a restore: reads the latest image, prepares the directories, restores the logs, and finally
//! writes the metadata log.

use std::sync::Arc;

use ottla_diskless::{LogStore, LogStoreDependencies};
use ottla_ids::{BrokerEpoch, NodeId};
use ottla_metadata::MetadataImage;
use ottla_metadata::config::ServerConfig;
use ottla_metadata::config::broker::{OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS, OTTLA_REMOTE_STORAGE_URL};
use ottla_node_network::connections::{Endpoints, HostNetwork};
use ottla_object_store::{ObjectStore, StoreError};
use ottla_replicas::SettingsSource;
use ottla_tiered::METADATA_TOPIC;
use ottla_wire::Uuid;

use super::directories::Directories;
use super::download::Source;
use super::listing::SnapshotDirectories;
use super::logs::Logs;
use super::metadata::{SingleNode, dropped_settings, with_segments_topic, write_log};
use super::report::RestoreReport;
use crate::environment::Environment;
use crate::error::StartError;
use crate::membership::{Membership, node_id};
use crate::metadata_log::feature_check::first_unsupported;
use crate::remote_storage::identity::{IDENTITY, Identity, RecordedIdentity};
use crate::remote_storage::images::{StoredImage, running_controller};
use crate::remote_storage::store::segment_store;
use crate::remote_storage::tiering::tiered_topics;
use crate::storage::random_id;

/// Restores a cluster from the configured bucket into the configured directories.
pub struct Restore<'a> {
    config: &'a ServerConfig,
    environment: &'a Environment,
    /// Only inspects the bucket and writes nothing.
    pub is_dry_run: bool,
    /// Continues without the records in damaged or missing objects.
    pub skips_damaged: bool,
    /// Does not check that the cluster has stopped.
    pub is_forced: bool,
}

impl<'a> Restore<'a> {
    /// Prepares a restore for the node that will be started with `config`.
    #[must_use]
    pub fn new(config: &'a ServerConfig, environment: &'a Environment) -> Self {
        Self { config, environment, is_dry_run: false, skips_damaged: false, is_forced: false }
    }

    /// Runs the restore. Requires a tokio runtime and blocks its thread during disk I/O.
    ///
    /// # Errors
    /// The configuration is not for a standalone node, a directory is not empty, the cluster is
    /// still running, the bucket holds no cluster or has a damaged object, or object storage or the
    /// disk fails.
    pub async fn run(&self) -> Result<RestoreReport, StartError> {
        let config = self.config;
        let Environment { disk, clock, random, network, open_store, .. } = self.environment;
        let node_id = node_id(self.config)?;
        if !self.is_dry_run {
            require_single_node(config, node_id, network.as_ref())?;
        }
        let store = segment_store(config, open_store)?
            .ok_or_else(|| StartError::config(OTTLA_REMOTE_STORAGE_URL.name(), "is not set"))?;
        if !self.is_dry_run && !self.is_forced {
            require_stopped(store.as_ref(), clock.now_ms()).await?;
        }
        let (cluster_id, lost) = newest_image(store.as_ref()).await?;
        let lost = self.completed(lost)?;
        let snapshot_dirs = SnapshotDirectories::list(store.as_ref()).await.map_err(unreachable)?;
        let mut report = RestoreReport {
            cluster_id: cluster_id.clone(),
            url: store.url("").trim_end_matches('/').to_owned(),
            node_id,
            metadata_ms: lost.provenance.timestamp_ms,
            topics: lost.topics.len(),
            partitions: lost.topics.iter().map(|topic| topic.partitions.len()).sum(),
            credentials: lost.security.scram.len(),
            acls: lost.security.acls.len(),
            dropped_settings: dropped_settings(&lost, node_id),
            unknown_topics: snapshot_dirs.unknown_topics(&lost),
            ..RestoreReport::default()
        };
        let bucket = self.identity(store.as_ref(), &lost, &mut report).await?;
        let claim = || Directories::claim(config, disk, random.as_ref());
        let directories = (!self.is_dry_run).then(claim).transpose()?;
        let logs = LogStore::new(LogStoreDependencies {
            store: Arc::clone(&store),
            clock: Arc::clone(clock),
            random: Arc::clone(random),
            cluster_id: cluster_id.clone(),
            catalog: None,
        });
        let settings =
            SettingsSource { broker_id: node_id, file: Arc::new(config.values().clone()) };
        let source =
            Source { store, logs, snapshot_dirs, lost: &lost, settings, now_ms: clock.now_ms() };
        let logs = Logs::new(&source, directories.as_ref(), self.skips_damaged, &mut report);
        let replicas = logs.restore().await?;
        let Some(directories) = directories else { return Ok(report) };
        let node =
            SingleNode { node_id, directories: directories.ids_for_logs(), replicas, bucket };
        let image = node.image(&lost, source.now_ms).map_err(|error| unusable(&error))?;
        write_log(directories.metadata(), config, node_id, &image).map_err(|error| {
            StartError::caused_by("cannot write the metadata log", error.as_ref())
                .hint("check the free disk space, then run the command again")
        })?;
        directories.finish(&cluster_id, node_id, BrokerEpoch(image.provenance.offset))?;
        Ok(report)
    }

    /// Returns the bucket identity that the restored node should expect.
    async fn identity(
        &self,
        store: &dyn ObjectStore,
        lost: &MetadataImage,
        report: &mut RestoreReport,
    ) -> Result<RecordedIdentity, StartError> {
        let url = store.url(IDENTITY);
        match (
            Identity::read(store).await.map_err(unreachable)?,
            RecordedIdentity::from_image(lost),
        ) {
            (Some(found), _) if found.cluster_id != report.cluster_id => {
                let detail = format!(
                    "{url} belongs to cluster {}, but the metadata belongs to cluster {}",
                    found.cluster_id, report.cluster_id
                );
                Err(StartError::new("cannot tell which cluster to restore", detail).hint(
                    "copy the objects of one cluster to an empty prefix, and restore from there",
                ))
            }
            (Some(found), _) => Ok(RecordedIdentity::Confirmed(found.id)),
            (None, RecordedIdentity::Confirmed(_)) if self.skips_damaged => {
                report.damaged.push(format!("{url} does not exist"));
                Ok(RecordedIdentity::Nothing)
            }
            (None, RecordedIdentity::Confirmed(_)) => {
                let detail = format!("{url} does not exist, so other objects may be missing too");
                Err(StartError::new("cannot restore from an incomplete bucket", detail).hint(
                    "copy all objects under the prefix; --skip-damaged continues without this \
                     object",
                ))
            }
            (None, _) => Ok(RecordedIdentity::Nothing),
        }
    }

    /// Adds `__remote_log_metadata` to an image that has tiered topics but predates that topic.
    fn completed(&self, lost: MetadataImage) -> Result<MetadataImage, StartError> {
        let is_tiered = tiered_topics(&lost).next().is_some();
        if !is_tiered || lost.topics.by_name(METADATA_TOPIC).is_some() {
            return Ok(lost);
        }
        let topic_id = Uuid::from_bytes(random_id(self.environment.random.as_ref()));
        with_segments_topic(&lost, topic_id).map_err(|error| unusable(&error))
    }
}

fn require_single_node(
    config: &ServerConfig,
    node_id: NodeId,
    network: &dyn HostNetwork,
) -> Result<(), StartError> {
    let endpoints = Endpoints::from_config(config, network)?;
    let membership = Membership::from_config(config, node_id, &endpoints, network)?;
    if membership.is_standalone && membership.is_broker {
        return Ok(());
    }
    let detail = "a restore creates a single node, but this configuration needs other nodes";
    Err(StartError::new("cannot restore a node of a cluster", detail).hint(
        "set process.roles=broker,controller, remove controller.quorum.voters, and list only \
         this node in controller.quorum.bootstrap.servers; add the other nodes afterward",
    ))
}

/// Fails if the cluster is still running. Two clusters in one bucket would fence each other's
/// journals and delete each other's snapshots.
async fn require_stopped(store: &dyn ObjectStore, now_ms: i64) -> Result<(), StartError> {
    let Some(node_id) = running_controller(store, now_ms).await.map_err(unreachable)? else {
        return Ok(());
    };
    let detail = format!("its controller {node_id} is writing to {}", store.url(""));
    Err(StartError::new("cannot restore a cluster that is still running", detail).hint(
        "stop all its nodes first. To rehearse a restore, copy the bucket and restore from the copy, or use --dry-run. \
         --force skips this check",
    ))
}

/// Returns the cluster ID and the latest metadata in the bucket.
async fn newest_image(store: &dyn ObjectStore) -> Result<(String, MetadataImage), StartError> {
    let images = StoredImage::list(store).await.map_err(unreachable)?;
    let Some(newest) = images.last() else {
        let detail = format!("{} has no image of a cluster's metadata", store.url(""));
        return Err(StartError::new("cannot find a cluster to restore", detail).hint(format!(
            "specify the lost cluster's {OTTLA_REMOTE_STORAGE_URL}, including its prefix; a \
             cluster with {OTTLA_REMOTE_SNAPSHOT_INTERVAL_MS}=-1 cannot be restored"
        )));
    };
    let url = store.url(&newest.key());
    if let Some(other) = images.iter().find(|other| other.cluster_id != newest.cluster_id) {
        let detail = format!("{url} and {} belong to different clusters", store.url(&other.key()));
        return Err(StartError::new("cannot tell which cluster to restore", detail)
            .hint("move the other cluster's directory out of metadata/"));
    }
    let image =
        newest.read(store).await.map_err(unreachable)?.map_err(|reason| {
            StartError::new(format!("cannot read {url}"), reason).hint(match images.len() {
            1 => "restore the object from a copy or an earlier version",
            _ => "move the object away to restore from the previous image, which lacks the latest \
                 changes",
        })
        })?;
    let levels = image.features.iter().map(|(name, level)| (name.as_str(), *level));
    if let Some(level) = first_unsupported(levels) {
        return Err(StartError::new(format!("cannot use {url}"), level)
            .hint("restore with the version that the lost cluster had"));
    }
    Ok((newest.cluster_id.clone(), image))
}

fn unreachable(error: StoreError) -> StartError {
    StartError::new("cannot read from object storage", error).hint(
        "check the URL, the credentials (AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, AZURE_STORAGE_KEY, or \
         GOOGLE_APPLICATION_CREDENTIALS), and ottla.remote.storage.endpoint and .region after --override",
    )
}

fn unusable(error: &dyn std::error::Error) -> StartError {
    StartError::caused_by("cannot use the metadata in object storage", error)
        .hint("restore with the version that the lost cluster had")
}
