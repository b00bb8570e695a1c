//! Builds the controller settings from the node's configuration and the bootstrap records.

use ottla_controller::{Settings, replication};
use ottla_metadata::config::broker::OTTLA_REMOTE_STORAGE_URL;
use ottla_metadata::version::{ELR_VERSION, METADATA_VERSION};

use super::bootstrap::{BootstrapRecords, MetadataFormat};
use crate::error::StartError;
use crate::metadata_source::SourceParts;
use crate::node::NodeContext;
use crate::remote_storage::store_url;

/// Returns the controller settings. A standalone node first formats its metadata directory if it is
/// new. A new cluster starts with the feature levels chosen at format time, or else the latest
/// levels.
///
/// # Errors
/// The metadata directory is unusable.
pub(crate) fn controller_settings(parts: &SourceParts<'_>) -> Result<Settings, StartError> {
    let SourceParts { node, storage, .. } = *parts;
    let NodeContext { config, environment, node_id, membership } = node;
    if storage.is_new && membership.is_standalone {
        let format = MetadataFormat {
            config,
            node_id,
            cluster_id: &storage.cluster_id,
            directory: &storage.metadata_directory,
            now_ms: environment.clock.now_ms(),
        };
        format.write(environment.disk.as_ref(), environment.random.as_ref())?;
    }
    let formatted = BootstrapRecords::read(environment.disk.as_ref(), &storage.metadata_directory)?;
    let mut server = config.clone();
    if membership.is_standalone {
        // No-op records show followers that the leader is alive, and a single-node quorum has no
        // followers.
        server.set_default("metadata.max.idle.interval.ms", "0");
    }
    // The controller recognizes only Ottla's own setting for the object storage URL.
    if let Some(url) = store_url(config) {
        server.set_default(OTTLA_REMOTE_STORAGE_URL.name(), &url);
    }
    let mut settings = Settings::new(&storage.cluster_id, node_id, server);
    if formatted.levels.iter().any(|(name, _)| name == METADATA_VERSION) {
        settings.bootstrap_features = formatted.levels;
    }
    // Eligible leader replicas serve no purpose when every partition has a single replica.
    if !membership.may_have_peers {
        settings.bootstrap_features.retain(|(name, _)| name != ELR_VERSION);
    }
    settings.bootstrap_records = formatted.others;
    settings.bootstrap_records.push(ottla_metadata::MetadataImage::formation_record());
    settings.bootstrap_records.extend(replication::bootstrap_record(config.values()));
    Ok(settings)
}

#[cfg(test)]
mod tests {
    use std::path::Path;
    use std::sync::Arc;
    use std::time::Duration;

    use ottla_broker::Requester;
    use ottla_ids::NodeId;
    use ottla_metadata::config::ServerConfig;
    use ottla_metadata::config::properties::parse;
    use ottla_metadata::image::VersionRange;
    use ottla_metadata::version::SUPPORTED_FEATURES;
    use ottla_metadata::{MetadataDelta, MetadataImage};
    use ottla_wire::Uuid;
    use ottla_wire::messages::broker_registration_request::{Feature, Listener};
    use ottla_wire::messages::{
        BrokerHeartbeatRequest, BrokerRegistrationRequest, DescribeQuorumRequest, MetadataRecord,
        RequestBody, ResponseBody,
    };
    use ottla_world::Disk as _;
    use ottla_world::disk::replace_file;
    use ottla_world::memory::{ManualClock, MemoryDisk, SeededRandom};
    use parking_lot::Mutex;

    use super::*;
    use crate::controller::bootstrap::{self, FIRST_SNAPSHOT};
    use crate::environment::Environment;
    use crate::environment::FixedLogLevels;
    use crate::fatal_error::NodeStopper;
    use crate::membership::Membership;
    use crate::metadata_log::DIRECTORY as METADATA_LOG;
    use crate::metadata_source::MetadataSource;
    use crate::storage::Storage;

    const PROPERTIES: &[u8] =
        include_bytes!("../../../../tests/golden/metadata/kafka-4.4.0-formatted/meta.properties");
    const CHECKPOINT: &[u8] = include_bytes!(
        "../../../../tests/golden/metadata/kafka-4.4.0-formatted/00000000000000000000-0000000000.checkpoint"
    );

    /// Returns an environment with a formatted `/data` directory.
    fn formatted(checkpoint: &[u8]) -> Environment {
        let disk = MemoryDisk::new(1);
        let log = Path::new("/data").join(METADATA_LOG);
        disk.create_dir_all(&log).expect("a directory");
        replace_file(&disk, Path::new("/data/meta.properties"), PROPERTIES).expect("written");
        replace_file(&disk, &log.join(FIRST_SNAPSHOT), checkpoint).expect("written");
        let clock = Arc::new(ManualClock::new(1_700_000_000_000));
        Environment {
            disk: Arc::new(disk),
            jobs: ottla_supervision::JobMonitor::new(clock.clone()),
            clock,
            random: Arc::new(SeededRandom::new(1)),
            ..Environment::real(Arc::new(FixedLogLevels))
        }
    }

    /// Starts the controller of a standalone node.
    async fn start(
        environment: &Environment,
        may_have_peers: bool,
    ) -> Result<(MetadataSource, Arc<MetadataImage>), StartError> {
        let (config, _) = ServerConfig::new(parse("log.dirs=/data\n")).expect("valid");
        let membership = Membership {
            is_broker: true,
            is_controller: true,
            is_standalone: true,
            may_have_peers,
        };
        let node = NodeContext { config: &config, environment, node_id: NodeId(1), membership };
        let random = environment.random.as_ref();
        let storage = Storage::open(&config, NodeId(1), true, &environment.disk, random)?;
        assert!(!storage.is_new);
        let parts = SourceParts {
            audit: None,
            node,
            storage: &storage,
            reserve: &crate::reserve::Reserves::new(&config, &environment.disk)?.metadata,
            endpoints: &[],
            controller_security: &ottla_connection::Security::default(),
        };
        let source = MetadataSource::open(&parts, NodeStopper::new().0)?;
        let image = source.first_image(Duration::from_secs(60)).await?;
        Ok((source, image))
    }

    /// Starts and stops the controller.
    async fn run(environment: &Environment) -> Result<Arc<MetadataImage>, StartError> {
        let (source, image) = start(environment, false).await?;
        source.stop().await;
        Ok(image)
    }

    async fn send(
        controller: &MetadataSource,
        request: impl Into<RequestBody>,
        version: i16,
    ) -> ResponseBody {
        controller
            .channel()
            .send(request.into(), version, Requester::BROKER)
            .await
            .expect("a response")
    }

    #[tokio::test]
    async fn broker_stays_unfenced_when_the_wall_clock_steps() {
        let clock = Arc::new(ManualClock::new(1_700_000_000_000));
        let environment = Environment { clock: Arc::clone(&clock) as _, ..formatted(CHECKPOINT) };
        let (controller, _) = start(&environment, false).await.expect("a controller");
        let listener = Listener { name: "PLAINTEXT".to_owned(), port: 1, ..Listener::default() };
        let feature = |(name, range): &(&str, VersionRange)| Feature {
            name: (*name).to_owned(),
            min_supported_version: range.min,
            max_supported_version: range.max,
            ..Feature::default()
        };
        let registration = BrokerRegistrationRequest {
            broker_id: 1,
            cluster_id: "4LKc6OZ2QfSXsHUoJ1wzqg".to_owned(),
            incarnation_id: Uuid::from_bytes([1; 16]),
            listeners: vec![listener],
            features: SUPPORTED_FEATURES.iter().map(feature).collect(),
            log_dirs: vec![Uuid::from_bytes([2; 16])],
            ..BrokerRegistrationRequest::default()
        };
        let ResponseBody::BrokerRegistration(registered) = send(&controller, registration, 4).await
        else {
            panic!("unexpected response type");
        };
        assert_eq!(registered.error_code, 0);
        let heartbeat = BrokerHeartbeatRequest {
            broker_id: 1,
            broker_epoch: registered.broker_epoch,
            current_metadata_offset: i64::MAX,
            ..BrokerHeartbeatRequest::default()
        };
        send(&controller, heartbeat, 1).await;
        let fenced = Arc::new(Mutex::new(Vec::new()));
        let seen = Arc::clone(&fenced);
        let publish = move |image: &Arc<MetadataImage>, _: &MetadataDelta| {
            seen.lock().push(image.broker(NodeId(1)).is_none_or(|broker| broker.fenced));
        };
        controller.subscribe(Box::new(publish)).await.expect("no thread is needed");
        clock.step(60 * 60 * 1000);
        // The controller checks for expired sessions between requests.
        for _ in 0..100 {
            send(&controller, DescribeQuorumRequest::default(), 2).await;
        }
        controller.stop().await;
        assert_eq!(*fenced.lock(), [false]);
    }

    #[tokio::test]
    async fn subscription_fails_if_no_metadata_is_published() {
        let (controller, _) = start(&formatted(CHECKPOINT), false).await.expect("a controller");
        controller.stop().await;
        assert!(controller.subscribe(Box::new(|_, _| {})).await.is_err());
    }

    #[tokio::test]
    async fn cluster_formatted_by_kafka_starts_with_the_supported_levels() {
        let environment = formatted(CHECKPOINT);
        let image = run(&environment).await.expect("a new cluster");
        assert_eq!(run(&environment).await.expect("a cluster").features, image.features);
        let levels: Vec<_> = image.features.iter().map(|(name, level)| (&**name, *level)).collect();
        let supported = [
            ("group.version", 1),
            ("metadata.version", 33),
            ("share.version", 2),
            ("streams.version", 1),
            ("transaction.version", 2),
        ];
        assert_eq!(levels, supported);
        assert_eq!(image.kraft_version, 1);
        let is_alice = |record: &MetadataRecord| match record {
            MetadataRecord::UserScramCredential(user) => user.name == "alice",
            _ => false,
        };
        assert!(image.to_records().iter().any(is_alice), "credentials are kept");
    }

    #[tokio::test]
    async fn newer_formatted_levels_are_rejected_before_the_log_is_written() {
        let levels =
            bootstrap::bootstrap_checkpoint([(METADATA_VERSION, 1000)], &[], 0).expect("records");
        let environment = formatted(&levels);
        let error = run(&environment).await.expect_err("an unsupported feature level");
        assert!(error.detail.contains("metadata.version is 1000"), "{error}");
        let log = Path::new("/data").join(METADATA_LOG);
        let segment = environment.disk.metadata(&log.join("00000000000000000000.log"));
        assert_eq!(segment.map_or(0, |file| file.len), 0);
        assert!(!environment.disk.exists(&log.join("quorum-state")).expect("a directory"));
    }

    #[tokio::test]
    async fn only_controller_enables_eligible_leader_replicas_if_brokers_can_join() {
        let (source, image) = start(&formatted(CHECKPOINT), true).await.expect("a new cluster");
        source.stop().await;
        assert_eq!(image.feature_level(ELR_VERSION), 1);
    }
}
