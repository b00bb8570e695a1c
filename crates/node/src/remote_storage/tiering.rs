//! Validates, starts and stops a broker's tiered storage.

use std::num::NonZeroU16;
use std::path::Path;
use std::sync::Arc;

use ottla_broker::{Broker, MetadataTopicConfig, RemoteMetadata, RemoteMetadataParts};
use ottla_ids::BrokerEpoch;
use ottla_metadata::config::broker::{
    OTTLA_REMOTE_STORAGE_URL, REMOTE_LOG_METADATA_MANAGER_CLASS_NAME,
    REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX, REMOTE_LOG_STORAGE_SYSTEM_ENABLE,
};
use ottla_metadata::config::tiering::{Retention, SEGMENTS_TOPIC, is_enabled};
use ottla_metadata::config::topic::OTTLA_DISKLESS_ENABLE;
use ottla_metadata::config::{Layers, ServerConfig};
use ottla_metadata::{MetadataImage, ResourceType, TopicImage};
use ottla_object_store::{ObjectStore, URL_FORMS};
use ottla_replicas::{LogStoreParts, RemoteStorageParts, ReplicaManager};

use super::plugin::PluginSettings;
use super::settings_error::SettingsError;
use super::store::{ignored_settings, segment_store};
use crate::environment::{Environment, StoreOpener};
use crate::error::StartError;

const PARTITIONS: &str = "remote.log.metadata.topic.num.partitions";
const REPLICATION: &str = "remote.log.metadata.topic.replication.factor";
const MIN_ISR: &str = "remote.log.metadata.topic.min.isr";
const RETENTION: &str = "remote.log.metadata.topic.retention.ms";

/// Kafka's default partition count for `__remote_log_metadata`.
const PARTITIONS_DEFAULT: i32 = 50;

/// File name of the `__remote_log_metadata` snapshot in the metadata directory.
const SNAPSHOT_FILE: &str = "ottla-remote-log-metadata";

/// A broker's validated tiered storage configuration.
pub(crate) struct Tiering {
    pub(super) store: Arc<dyn ObjectStore>,
    topic_config: MetadataTopicConfig,
}

/// Handle to running tiered storage.
pub(crate) struct RunningTiering {
    partitions: Arc<ReplicaManager>,
    metadata: RemoteMetadata,
}

impl Tiering {
    /// Reads and validates the configuration without sending any request. Returns `None` if tiered
    /// storage is disabled.
    ///
    /// # Errors
    /// The configuration is invalid or has no object storage URL.
    pub(crate) fn from_config(
        config: &ServerConfig,
        open_store: &StoreOpener,
    ) -> Result<Option<Self>, StartError> {
        warn_about_ignored_settings(config);
        if !config.flag(REMOTE_LOG_STORAGE_SYSTEM_ENABLE) {
            return Ok(None);
        }
        let Some(store) = segment_store(config, open_store)? else {
            let hint = format!("set {OTTLA_REMOTE_STORAGE_URL} to {URL_FORMS}");
            return Err(config_error(format!(
                "{REMOTE_LOG_STORAGE_SYSTEM_ENABLE}=true, but {OTTLA_REMOTE_STORAGE_URL} is not set"
            ))
            .hint(hint));
        };
        let built_in = REMOTE_LOG_METADATA_MANAGER_CLASS_NAME.key().default;
        if let Some(class) = config
            .text(REMOTE_LOG_METADATA_MANAGER_CLASS_NAME)
            .filter(|class| Some(*class) != built_in)
        {
            return Err(config_error(format!(
                "{REMOTE_LOG_METADATA_MANAGER_CLASS_NAME}={class} is a Java class, which Ottla \
                 can't load; the segments that it lists would be lost"
            )));
        }
        let layers = Layers { broker: None, cluster: None, file: config.values() };
        Retention::in_bytes("log.", None, layers).check_local().map_err(config_error)?;
        Retention::in_ms("log.", None, layers).check_local().map_err(config_error)?;
        Ok(Some(Self { store, topic_config: topic_config(config).map_err(config_error)? }))
    }

    /// Starts following the remote log metadata, and starts the background work for tiering,
    /// snapshots and diskless partitions.
    pub(crate) fn start(
        self,
        broker: &Arc<Broker>,
        environment: &Environment,
        metadata_directory: &Path,
        broker_epoch: BrokerEpoch,
    ) -> RunningTiering {
        tracing::info!(store = self.store.url(""), "tiered storage is on");
        let parts = RemoteMetadataParts {
            topic_config: self.topic_config,
            disk: Arc::clone(&environment.disk),
            snapshot_file: metadata_directory.join(SNAPSHOT_FILE),
        };
        let mut metadata = RemoteMetadata::start(broker, parts);
        let parts = RemoteStorageParts {
            store: Arc::clone(&self.store),
            catalog: metadata.catalog(),
            metadata: metadata.log(),
        };
        let storage = broker.replicas.start_remote_storage(parts, &broker.values());
        metadata.delete_for_deleted_topics(storage);
        let cluster_id = broker.cluster_id().to_owned();
        let parts = LogStoreParts { store: self.store, cluster_id, broker_epoch };
        broker.replicas.start_log_store(parts, &broker.values());
        RunningTiering { partitions: Arc::clone(&broker.replicas), metadata }
    }
}

impl RunningTiering {
    /// Writes final snapshots and cancels in-progress copies and deletions. Each partition's next
    /// leader finishes or cleans up that work.
    pub(crate) async fn stop(self) {
        self.partitions.write_last_snapshots().await;
        self.partitions.stop_remote_storage().await;
        self.metadata.stop().await;
    }
}

/// Prevents a broker without tiered storage from serving tiered topics, because it would mistake
/// its local log start offset for the log start offset.
///
/// # Errors
/// A topic is tiered or diskless, so its acknowledged records may exist only in object storage.
pub(crate) fn reject_tiered_topics(image: &MetadataImage) -> Result<(), StartError> {
    let hint = format!(
        "start with {REMOTE_LOG_STORAGE_SYSTEM_ENABLE}=true and {OTTLA_REMOTE_STORAGE_URL}"
    );
    if let Some(topic) = image.diskless_topics().next() {
        let detail =
            format!("it has {OTTLA_DISKLESS_ENABLE}=true, but this broker has no object storage");
        let primary = format!("cannot serve the diskless topic {}", topic.name);
        return Err(StartError::new(primary, detail).hint(hint));
    }
    let Some(topic) = tiered_topics(image).next() else { return Ok(()) };
    let detail = "You have to delete all topics with the property remote.storage.enable=true before disabling tiered storage \
                  cluster-wide";
    Err(StartError::new(format!("cannot serve the tiered topic {}", topic.name), detail).hint(hint))
}

/// Returns true if a topic may have records that exist only in the bucket. No segment is uploaded
/// before the remote log metadata topic exists.
pub(super) fn needs_bucket(image: &MetadataImage) -> bool {
    let lists_segments = image.topics.by_name(SEGMENTS_TOPIC).is_some();
    image.diskless_topics().next().is_some()
        || (lists_segments && tiered_topics(image).next().is_some())
}

pub(super) fn tiered_topics(image: &MetadataImage) -> impl Iterator<Item = &Arc<TopicImage>> {
    let configs = image.configs.iter();
    let tiered =
        configs.filter(|(resource, own)| resource.kind == ResourceType::Topic && is_enabled(own));
    tiered.filter_map(|(resource, _)| image.topics.by_name(&resource.name))
}

fn config_error(detail: impl std::fmt::Display) -> StartError {
    StartError::new("cannot start tiered storage", detail)
}

fn topic_config(config: &ServerConfig) -> Result<MetadataTopicConfig, SettingsError> {
    let keys = PluginSettings::new(config, REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX);
    let count =
        |name| Ok::<_, SettingsError>(keys.parsed::<NonZeroU16>(name)?.map(NonZeroU16::get));
    Ok(MetadataTopicConfig {
        partitions: count(PARTITIONS)?.map_or(PARTITIONS_DEFAULT, i32::from),
        replication: count(REPLICATION)?.map(|count| i16::try_from(count).unwrap_or(i16::MAX)),
        min_isr: count(MIN_ISR)?.map(i32::from),
    })
}

fn warn_about_ignored_settings(config: &ServerConfig) {
    let keys = PluginSettings::new(config, REMOTE_LOG_METADATA_MANAGER_IMPL_PREFIX);
    let mut read = vec![PARTITIONS, REPLICATION, MIN_ISR];
    // An event is needed for as long as its segment exists, so the topic always retains all events.
    read.extend((keys.text(RETENTION) == Some("-1")).then_some(RETENTION));
    let names = [ignored_settings(config), keys.others(&read)].concat();
    if !names.is_empty() {
        tracing::warn!(
            "these tiered storage plugin settings have no effect in Ottla: {}",
            names.join(", ")
        );
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::properties::parse;
    use ottla_object_store::StoreSettings;

    use super::*;

    #[test]
    fn configurations_that_would_lose_records_or_protection_are_rejected() {
        for (line, expected) in [
            ("", None),
            ("ottla.remote.storage.url=", Some("ottla.remote.storage.url is not set")),
            ("ottla.remote.storage.url=ftp://a", Some("s3://BUCKET/PREFIX")),
            ("rsm.config.encryption.enabled=TRUE", Some("neither encrypts")),
            ("rsm.config.segment.format=iceberg", Some("Kafka's format")),
            ("rsm.config.storage.aws.access.key.id=a", Some("must be set together")),
            ("remote.log.metadata.manager.class.name=com.example.Table", Some("would be lost")),
            ("log.local.retention.ms=-1", Some("Value must not be -1")),
            ("rlmm.config.remote.log.metadata.topic.num.partitions=0", Some("Invalid value 0")),
        ] {
            let file = format!(
                "{REMOTE_LOG_STORAGE_SYSTEM_ENABLE}=true\n{OTTLA_REMOTE_STORAGE_URL}=file:///store\n{line}"
            );
            let (config, _) = ServerConfig::new(parse(&file)).expect("valid");
            let open_store: StoreOpener = Arc::new(StoreSettings::open);
            match (Tiering::from_config(&config, &open_store).err(), expected) {
                (None, None) => {}
                (Some(error), Some(words)) => {
                    assert!(error.detail.contains(words), "{line}: {error}")
                }
                (found, _) => panic!("{line}: {found:?}"),
            }
        }
    }
}
