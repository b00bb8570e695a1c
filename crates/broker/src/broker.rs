//! The state shared by all handlers: the metadata image, the partitions, the coordinators and the
//! clock.
//!
//! Each part has one owner and its own fine-grained lock. No lock is held across an await.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::atomic::AtomicBool;
use std::sync::{Arc, OnceLock, Weak};

use arc_swap::{ArcSwap, ArcSwapOption, Guard};
use ottla_connection::Network;
use ottla_coordinator_runtime::metrics::MetricsWriter;
use ottla_coordinator_runtime::{
    GroupCoordinators, GroupsSnapshot, RequestBatcher, ShareCoordinators, TransactionCoordinators,
};
use ottla_group_coordinator::{DeletedTopic, TopicChanges};
use ottla_ids::NodeId;
use ottla_metadata::config::BrokerValues;
use ottla_metadata::config::preconditions::IneffectiveSettings;
use ottla_metadata::topic_report::TableReport;
use ottla_metadata::version::TRANSACTION_VERSION;
use ottla_metadata::{
    Changes, ConfigResource, MetadataDelta, MetadataImage, ResourceType, TopicChangeKind,
};
use ottla_replicas::fetch_session::FetchSessions;
use ottla_replicas::{Cleaner, Copiers, LoadError, Partition, ReplicaManager};
use ottla_time::MonotonicTime;
use ottla_world::{Clock, Random};
use parking_lot::Mutex;

use crate::accounts::Accounts;
use crate::activity::Activity;
use crate::api::configs::ConfigValidator;
use crate::api::groups::ShareInitializations;
use crate::api::transactions::{ProducerIds, TransactionPartitions};
use crate::authorization::Permissions;
use crate::forward::ControllerChannel;
use crate::internal_topics::{
    COORDINATOR_TOPICS, CreationFailures, OFFSETS_TOPIC, TRANSACTIONS_TOPIC, TopicCreator,
};
use crate::log_levels::Logging;
use crate::metrics;
use crate::metrics::clients::ClientMetrics;
use crate::metrics::history::{CertificateSource, History};
use crate::metrics::jobs::ControllerJobs;
use crate::metrics::requests::RequestMetrics;
use crate::mirrors::{MirrorService, changes_mirrored_topic};
use crate::quotas::Quotas;
use crate::request::Interceptor;
use crate::schema_validation::SchemaValidation;
use crate::settings::Settings;
use crate::shares::{DeadLetterWriter, Persister, PersisterParts, ShareGroups};
use crate::streams_topics::StreamsTopics;

/// Returns the state of a topic's Iceberg table, if this broker leads any of its partitions.
pub type TableReportSource = Box<dyn Fn(&str) -> Option<TableReport> + Send + Sync>;

/// The inputs for creating a [`Broker`].
pub struct BrokerParts {
    pub node_id: NodeId,
    pub cluster_id: String,
    /// Whether the node is part of a multi-node cluster. If so, an internal topic is not created
    /// until there are enough brokers for its replication factor.
    pub in_cluster: bool,
    pub settings: Settings,
    pub clock: Arc<dyn Clock>,
    pub random: Arc<dyn Random>,
    pub network: Arc<dyn Network>,
    pub controller: Arc<dyn ControllerChannel>,
    pub replicas: Arc<ReplicaManager>,
    pub groups: Arc<GroupCoordinators>,
    pub transactions: Arc<TransactionCoordinators>,
    pub shares: Arc<ShareCoordinators>,
}

/// Snapshots of coordinator state, for metrics.
pub struct CoordinatorSnapshots {
    groups: Vec<GroupsSnapshot>,
    remote_offsets: metrics::lag::RemoteOffsets,
    transactions: Vec<BTreeMap<ottla_transaction_coordinator::TxnState, usize>>,
}

/// A broker.
pub struct Broker {
    pub(crate) node_id: NodeId,
    pub(crate) cluster_id: String,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) random: Arc<dyn Random>,
    pub(crate) network: Arc<dyn Network>,
    pub(crate) controller: Arc<dyn ControllerChannel>,
    pub replicas: Arc<ReplicaManager>,
    pub(crate) fetch_sessions: Arc<FetchSessions>,
    pub(crate) producer_ids: ProducerIds,
    pub(crate) groups: Arc<GroupCoordinators>,
    pub(crate) transactions: Arc<TransactionCoordinators>,
    pub(crate) shares: Arc<ShareCoordinators>,
    /// Requests to transaction coordinators on other brokers.
    pub(crate) transaction_partitions: Arc<RequestBatcher<TransactionPartitions>>,
    /// Client for the share coordinators, which store share partition state.
    pub(crate) persister: Arc<Persister>,
    pub(crate) share_groups: Arc<ShareGroups>,
    pub(crate) share_initializations: ShareInitializations,
    pub(crate) dead_letters: Arc<DeadLetterWriter>,
    /// Creates internal topics for streams groups.
    pub(crate) streams_topics: StreamsTopics,
    /// The log levels of this process.
    pub log_levels: Logging,
    /// Optional hook through which the process validates configuration changes beyond their syntax.
    pub config_validator: OnceLock<ConfigValidator>,
    /// Set only in a test cluster.
    pub interceptor: OnceLock<Arc<dyn Interceptor>>,
    /// Validates produced records against registered schemas.
    pub schema_validation: SchemaValidation,
    /// Set once the broker serves clients.
    pub mirrors: OnceLock<Weak<dyn MirrorService>>,
    /// Set once the node follows the progress of Iceberg tables.
    pub table_reports: OnceLock<TableReportSource>,
    /// Compacts logs.
    pub cleaner: Cleaner,
    /// Copies logs being moved to other directories.
    pub copiers: Copiers,
    /// Request counts and latencies.
    pub requests: RequestMetrics,
    /// Metrics that clients push.
    pub client_metrics: ClientMetrics,
    pub(crate) history: Mutex<History>,
    /// Set if the process has listeners.
    pub certificates: OnceLock<CertificateSource>,
    /// Set once the broker is registered.
    pub controller_jobs: OnceLock<ControllerJobs>,
    /// Lists the ineffective settings that this node and the active controller know of. Set once
    /// the broker is registered.
    pub ineffective_settings: OnceLock<Box<dyn Fn() -> IneffectiveSettings + Send + Sync>>,
    /// Recent admin changes and rejected requests.
    pub activity: Arc<Activity>,
    pub(crate) quotas: Quotas,
    pub(crate) permissions: Permissions,
    pub(crate) topics: TopicCreator,
    settings: Arc<ArcSwap<Settings>>,
    image: Arc<ArcSwap<MetadataImage>>,
    /// See [`Broker::preview_image`].
    preview: ArcSwapOption<MetadataImage>,
    /// True while a hung disk blocks the metadata, so that a topic may exist although it is missing
    /// from the image.
    pub is_metadata_stalled: AtomicBool,
    /// Held while coordinators start and stop.
    coordinator_lock: Mutex<()>,
}

impl Broker {
    /// Creates a broker with empty metadata.
    #[must_use]
    pub fn new(parts: BrokerParts) -> Self {
        let broker = Self::unconfigured(parts);
        broker.configure();
        broker
    }

    fn unconfigured(parts: BrokerParts) -> Self {
        let cleaner = Cleaner::new(Arc::clone(&parts.replicas), Arc::clone(&parts.clock));
        let copiers = Copiers::new(Arc::clone(&parts.replicas), Arc::clone(&parts.clock));
        let quotas = Quotas::new(&parts.settings.values);
        let client_metrics = ClientMetrics::new(&parts.settings.values);
        let activity = Arc::new(Activity::new(Arc::clone(&parts.clock)));
        let history = Mutex::new(History::new(parts.clock.monotonic_time()));
        let permissions =
            Permissions::new(parts.settings.values.file()).with_activity(Arc::clone(&activity));
        let fetch_sessions = Arc::new(FetchSessions::new(parts.settings.fetch_sessions_max));
        let topics = TopicCreator {
            controller: Arc::clone(&parts.controller),
            activity: Arc::clone(&activity),
            in_cluster: parts.in_cluster,
            settings: Arc::new(ArcSwap::from_pointee(parts.settings)),
            image: Arc::new(ArcSwap::from_pointee(MetadataImage::empty())),
            remote_metadata: Arc::default(),
            failures: Arc::new(CreationFailures::new(parts.replicas.jobs())),
        };
        let persister = Persister::new(PersisterParts {
            node_id: parts.node_id,
            replicas: Arc::clone(&parts.replicas),
            coordinators: Arc::clone(&parts.shares),
            topics: topics.clone(),
            random: Arc::clone(&parts.random),
        });
        let dead_letters = DeadLetterWriter::new(
            parts.node_id,
            &parts.replicas,
            topics.clone(),
            Arc::clone(&parts.clock),
            Arc::clone(&parts.random),
        );
        Self {
            node_id: parts.node_id,
            cluster_id: parts.cluster_id,
            clock: parts.clock,
            random: parts.random,
            network: parts.network,
            controller: parts.controller,
            transaction_partitions: RequestBatcher::new(Arc::clone(&parts.replicas)),
            persister: Arc::new(persister),
            share_groups: Arc::default(),
            share_initializations: ShareInitializations::default(),
            dead_letters: Arc::new(dead_letters),
            replicas: parts.replicas,
            fetch_sessions,
            producer_ids: ProducerIds::default(),
            groups: parts.groups,
            transactions: parts.transactions,
            shares: parts.shares,
            streams_topics: StreamsTopics::default(),
            log_levels: Logging::default(),
            config_validator: OnceLock::new(),
            interceptor: OnceLock::new(),
            mirrors: OnceLock::new(),
            table_reports: OnceLock::new(),
            schema_validation: SchemaValidation::default(),
            cleaner,
            copiers,
            requests: RequestMetrics::default(),
            client_metrics,
            history,
            certificates: OnceLock::new(),
            controller_jobs: OnceLock::new(),
            ineffective_settings: OnceLock::new(),
            activity,
            quotas,
            permissions,
            settings: Arc::clone(&topics.settings),
            image: Arc::clone(&topics.image),
            topics,
            preview: ArcSwapOption::empty(),
            is_metadata_stalled: AtomicBool::new(false),
            coordinator_lock: Mutex::default(),
        }
    }

    /// Applies a metadata change. Must be called from a single thread, in metadata log order.
    /// Handlers see the change once this returns.
    pub fn publish(&self, image: &Arc<MetadataImage>, delta: &MetadataDelta) {
        let changes = delta.changes();
        let holds_settings = |resource: &ConfigResource| {
            resource.kind == ResourceType::Broker && *resource != ConfigResource::replication()
        };
        if changes.configs.iter().any(holds_settings) {
            let file = Arc::clone(self.settings().values.file());
            let values = BrokerValues::new(file, self.node_id, image);
            self.settings.store(Arc::new(Settings::new(values)));
            self.configure();
        }
        if changes.client_quotas {
            self.quotas.publish(image);
        }
        if changes.configs.iter().any(|resource| resource.kind == ResourceType::ClientMetrics) {
            self.client_metrics.publish(image);
        }
        self.permissions.publish(&image.security);
        // A new topic must have its rules before its partitions accept records.
        self.schema_validation.publish(image, changes, self.replicas.jobs());
        self.replicas.reconcile(changes, image, self.clock.now_ms());
        // Notify the share coordinators before storing the image. A coordinator that starts because
        // of the new image deletes the state of any topic missing from its own copy of the
        // metadata.
        let has_deleted =
            changes.topics.values().any(|change| change.kind == TopicChangeKind::Deleted);
        if has_deleted
            || has_new_partitions(changes, &self.image(), image)
            || changes_mirrored_topic(changes, image)
        {
            self.shares.metadata_changed(image, has_deleted);
        }
        self.image.store(Arc::clone(image));
        let offsets_replication = self.settings().offsets_replication;
        self.topics.failures.publish(image, !changes.brokers.is_empty(), offsets_replication);
        if let Some(mirrors) = self.mirror_service()
            && !(changes.topics.is_empty() && changes.configs.is_empty())
        {
            mirrors.metadata_changed();
        }
        self.publish_to_share_groups(changes, image);
        self.transactions.markers().publish(image);
        self.transactions.set_transaction_version(image.feature_level(TRANSACTION_VERSION));
        self.notify_groups(image, changes);
        let has_changed =
            |name: &str| changes.topics.values().any(|change| change.name.as_ref() == name);
        for topic in COORDINATOR_TOPICS {
            if has_changed(topic) {
                self.update_coordinators(topic);
            }
        }
        let deleted: Vec<DeletedTopic> = changes
            .topics
            .iter()
            .filter(|(_, change)| change.kind == TopicChangeKind::Deleted)
            .map(|(id, change)| DeletedTopic { name: change.name.to_string(), id: *id })
            .collect();
        if !deleted.is_empty() {
            self.groups.topics_deleted(&deleted);
        }
    }

    /// Retries the parts of metadata updates that skipped a partition.
    pub fn apply_deferred(&self) {
        if !self.replicas.apply_deferred(self.clock.now_ms()) {
            return;
        }
        if let Some(mirrors) = self.mirror_service() {
            mirrors.metadata_changed();
        }
        for topic in COORDINATOR_TOPICS {
            self.update_coordinators(topic);
        }
    }

    /// Sets a committed image that tells clients where to go while [`Broker::publish`] is delayed.
    pub fn preview_image(&self, image: Option<Arc<MetadataImage>>) {
        self.preview.store(image);
    }

    /// Returns the newest known image, which this broker's partitions may not reflect yet.
    pub(crate) fn routing_image(&self) -> Arc<MetadataImage> {
        let published = self.image.load_full();
        let preview = self.preview.load_full();
        preview
            .filter(|image| image.provenance.offset > published.provenance.offset)
            .unwrap_or(published)
    }

    /// Returns the broker to send a partition's clients to, given its leader in the routing image.
    pub(crate) fn route(&self, topic: &str, index: i32, leader: NodeId) -> NodeId {
        if leader != self.node_id {
            return leader;
        }
        self.replicas.successor(topic, index).unwrap_or(leader)
    }

    /// Notifies the group coordinators of changed topics, brokers (for their racks) and configurations.
    fn notify_groups(&self, image: &Arc<MetadataImage>, changes: &Changes) {
        let topics =
            if changes.topics.values().any(|change| change.kind == TopicChangeKind::Created) {
                TopicChanges::Created
            } else if changes.topics.is_empty() {
                TopicChanges::None
            } else {
                TopicChanges::Modified
            };
        let sets = |resource: &ConfigResource| {
            matches!(resource.kind, ResourceType::Group | ResourceType::Broker)
        };
        if topics != TopicChanges::None
            || !changes.brokers.is_empty()
            || changes.configs.iter().any(sets)
        {
            self.groups.metadata_changed(image, topics);
        }
    }

    /// Opens the logs on disk, using the settings in `image`. Each partition becomes available as
    /// soon as its log is open and the metadata has been published.
    ///
    /// # Errors
    /// Fails if a thread cannot be spawned.
    pub fn load_logs(self: &Arc<Self>, image: &Arc<MetadataImage>) -> Result<(), LoadError> {
        let broker = Arc::clone(self);
        self.replicas.start_loading(image, move |opened| {
            if COORDINATOR_TOPICS.contains(&&*opened.topic) {
                broker.update_coordinators(&opened.topic);
            }
        })
    }

    /// Retries failed log creations.
    pub fn create_missing_logs(&self, now_ms: i64) {
        let created = self.replicas.create_missing(now_ms);
        for topic in COORDINATOR_TOPICS {
            if created.iter().any(|name| &*name.topic == topic) {
                self.update_coordinators(topic);
            }
        }
    }

    /// Starts and stops coordinators, one for each partition of an internal topic that this broker leads.
    fn update_coordinators(&self, topic: &str) {
        // Both the metadata thread and the log loading threads call this. The lock ensures that the
        // last caller sees the latest state and that its result is not overwritten.
        let _guard = self.coordinator_lock.lock();
        let (count, led) = self.led_partitions(topic, &self.image());
        let jobs = self.replicas.jobs();
        match topic {
            OFFSETS_TOPIC => self.groups.reconcile(count, &led, jobs),
            TRANSACTIONS_TOPIC => self.transactions.reconcile(count, &led, jobs),
            _ => self.shares.reconcile(count, &led, jobs),
        }
    }

    /// Deletes share state records that are no longer needed.
    pub fn prune_share_state(&self, _now_ms: i64) {
        self.shares.prune();
    }

    /// Frees the fetch sessions that their fetchers have abandoned.
    pub fn expire_fetch_sessions(&self, now_ms: i64) {
        self.fetch_sessions.expire(now_ms);
    }

    /// Applies the current settings to the partitions and the background threads.
    fn configure(&self) {
        let settings = self.settings();
        self.replicas.configure(&settings.values);
        self.cleaner.configure(&settings.values);
        self.copiers.configure(&settings.values);
    }

    /// Stops every coordinator. Waiting clients get an error and look up their new coordinator.
    pub fn stop_coordinators(&self) {
        self.groups.shutdown();
        self.transactions.shutdown();
        self.shares.shutdown();
    }

    /// Returns an internal topic's partition count and the partitions that this broker leads.
    fn led_partitions(&self, topic: &str, image: &MetadataImage) -> (i32, Vec<Arc<Partition>>) {
        let count = image.topics.by_name(topic).map_or(0, |topic| topic.partitions.len());
        let count = i32::try_from(count).unwrap_or(i32::MAX);
        let led = (0..count)
            .filter_map(|index| self.replicas.get(topic, index))
            .filter(|partition| partition.is_leader());
        (count, led.collect())
    }

    /// Returns a view of the accounts in the current metadata, for authentication.
    #[must_use]
    pub fn accounts(&self) -> Accounts {
        let tokens = self.settings().delegation_tokens.clone();
        let seed = [self.random.next_u64(), self.random.next_u64()];
        Accounts::new(self.image.load_full(), tokens, self.clock.now_ms(), seed)
    }

    /// Returns the cluster ID.
    #[must_use]
    pub fn cluster_id(&self) -> &str {
        &self.cluster_id
    }

    /// Returns the current configuration.
    #[must_use]
    pub fn values(&self) -> BrokerValues {
        self.settings().values.clone()
    }

    /// Returns the current value of a setting.
    #[must_use]
    pub fn setting(&self, name: &str) -> Option<String> {
        self.settings().values.text_by_name(name)
    }

    /// Returns the monotonic time used to measure request phases.
    #[must_use]
    pub fn monotonic_time(&self) -> MonotonicTime {
        self.clock.monotonic_time()
    }

    /// Returns the number of denied client actions, or `None` if there is no authorizer.
    #[must_use]
    pub fn denial_count(&self) -> Option<u64> {
        self.permissions.denial_count()
    }

    /// Returns a snapshot of the authorizer, or `None` if there is no authorizer.
    #[must_use]
    pub fn authorizer(&self) -> Option<ottla_security::acl::Authorizer> {
        self.permissions.authorizer()
    }

    /// Collects the coordinator state that the metrics need.
    pub async fn snapshots(&self) -> CoordinatorSnapshots {
        let groups = self.groups.snapshots().await;
        CoordinatorSnapshots {
            remote_offsets: metrics::lag::RemoteOffsets::fetch(self, &groups).await,
            groups,
            transactions: self.transactions.snapshots().await,
        }
    }

    /// Writes every metric.
    ///
    /// # Errors
    /// Fails if the output cannot be written.
    pub fn write_metrics(
        &self,
        metrics: &mut MetricsWriter<'_>,
        snapshots: &CoordinatorSnapshots,
    ) -> fmt::Result {
        metrics::partitions::write(metrics, &self.replicas, &self.fetch_sessions)?;
        metrics::remote::write(metrics, &self.replicas)?;
        metrics::log_store::write(metrics, &self.replicas)?;
        self.requests.write(metrics)?;
        metrics::quotas::write(metrics, &self.quotas, self.monotonic_time())?;
        self.client_metrics.write(metrics, self.monotonic_time())?;
        self.schema_validation.write_metrics(metrics)?;
        if let Some(mirrors) = self.mirror_service() {
            mirrors.write_metrics(metrics)?;
        }
        metrics::text::cleaner(metrics, &self.cleaner.report())?;
        metrics::text::wals(metrics, &self.replicas)?;
        metrics::text::loading(metrics, &self.replicas)?;
        metrics::coordinators::groups(metrics, &snapshots.groups)?;
        metrics::lag::write(metrics, self, &snapshots.groups, &snapshots.remote_offsets)?;
        self.groups.write_metrics(metrics)?;
        metrics::shares::write(metrics, &self.share_groups, &self.dead_letters)?;
        metrics::coordinators::transactions(metrics, &snapshots.transactions)?;
        self.transactions.write_metrics(metrics)?;
        self.transactions.markers().metrics().write(metrics)?;
        self.shares.write_metrics(metrics)?;
        self.shares.write_share_metrics(metrics)
    }

    /// Returns this broker's current metadata image.
    pub fn image(&self) -> Guard<Arc<MetadataImage>> {
        self.image.load()
    }

    /// Returns the current settings.
    pub(crate) fn settings(&self) -> Guard<Arc<Settings>> {
        self.settings.load()
    }
}

/// Returns true if a change creates topics or adds partitions.
fn has_new_partitions(changes: &Changes, before: &MetadataImage, after: &MetadataImage) -> bool {
    let count = |image: &MetadataImage, id| {
        image.topics.by_id(id).map_or(0, |topic| topic.partitions.len())
    };
    changes.topics.keys().any(|id| count(after, *id) > count(before, *id))
}
