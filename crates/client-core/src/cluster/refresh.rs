//! Fetches metadata. Only one refresh runs at a time.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use ottla_wire::messages::describe_cluster_response::DescribeClusterBroker;
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::metadata_response::MetadataResponseBroker;
use ottla_wire::messages::{DescribeClusterRequest, MetadataRequest, MetadataResponse};
use ottla_wire::{ErrorCode, Message, Uuid};
use parking_lot::RwLockUpgradableReadGuard;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::metadata::Scope;
use super::{BoxedFuture, Cluster, MetadataImage, Node, Target};
use crate::config::{ClientConfig, MetadataRecovery};
use crate::connection::Connection;
use crate::error::{ApiError, Error};
use crate::topic_partition::TopicPartition;

/// The first version that can request topics by ID. With older versions, all topics are requested
/// instead.
const TOPIC_IDS_MIN_VERSION: i16 = 12;

/// Maximum number of additional brokers to query when a broker's metadata may be stale.
const EXTRA_BROKERS_MAX: usize = 8;
/// Timeout for the additional brokers. Responses from a majority of them are enough.
const EXTRA_RESPONSES_TIMEOUT: Duration = Duration::from_secs(2);

/// The `EndpointType` code for controllers.
pub(crate) const CONTROLLERS: i8 = 2;

/// The topics to fetch metadata for.
#[derive(Clone, Copy, Debug)]
pub enum Topics<'a> {
    /// No topics: only nodes and controller.
    None,
    /// The topics with these names.
    Named {
        /// Topic names.
        names: &'a [&'a str],
        /// Whether to create missing topics, if the broker allows auto-creation.
        create: bool,
    },
    /// The topics with these IDs.
    WithIds(&'a [Uuid]),
    /// All topics that the client is authorized to see.
    All,
}

impl ClientConfig {
    pub(super) fn keeps_metadata(&self) -> bool {
        self.metadata_recovery == MetadataRecovery::Keep
    }
}

impl Cluster {
    /// Returns the cached metadata, which is empty before the first refresh.
    pub fn metadata(&self) -> Arc<MetadataImage> {
        Arc::clone(&self.inner.image.read())
    }

    /// Returns metadata with either an entry or an error for each of `topics`. Refreshes the cache
    /// if necessary.
    pub async fn metadata_of(&self, topics: &[&str]) -> Result<Arc<MetadataImage>, Error> {
        let image = self.metadata();
        let is_known = topics.iter().all(|topic| image.topic(topic).is_some());
        if is_known && self.is_fresh_for(topics.iter().copied()) {
            return Ok(image);
        }
        self.refresh(Topics::Named { names: topics, create: false }).await
    }

    /// Returns metadata for recently created topics. Brokers learn of a new topic at different
    /// times, so this retries unknown topics for up to `max_wait`. Topics that are still unknown
    /// after that are missing from the result.
    pub async fn metadata_once_known(
        &self,
        topics: &[&str],
        max_wait: Duration,
    ) -> Result<Arc<MetadataImage>, Error> {
        let mut retry = self.wait_within("Metadata", max_wait);
        let mut image = self.metadata_of(topics).await?;
        while let Some(missing) = topics.iter().find(|topic| image.partitions_of(topic).is_empty())
        {
            let code = image.refused.get(*missing).copied();
            let error = code.unwrap_or(ErrorCode::UnknownTopicOrPartition).into();
            if retry.again(error).await.is_err() {
                break;
            }
            image = self.refresh(Topics::Named { names: topics, create: false }).await?;
        }
        Ok(image)
    }

    /// Fetches metadata for all topics.
    pub async fn metadata_of_all(&self) -> Result<Arc<MetadataImage>, Error> {
        self.refresh(Topics::All).await
    }

    /// Fetches metadata, retrying until `default.api.timeout.ms` expires.
    pub async fn refresh(&self, topics: Topics<'_>) -> Result<Arc<MetadataImage>, Error> {
        self.refresh_boxed(topics).await
    }

    fn refresh_boxed<'a>(&'a self, topics: Topics<'a>) -> BoxedFuture<'a, Arc<MetadataImage>> {
        Box::pin(self.refresh_until_timeout(topics))
    }

    async fn refresh_until_timeout(&self, topics: Topics<'_>) -> Result<Arc<MetadataImage>, Error> {
        let mut retry = self.retry("Metadata");
        loop {
            match self.refresh_once(topics).await {
                Ok(image) => return Ok(image),
                Err(error) => retry.again(error).await?,
            }
        }
    }

    /// Fetches metadata without retrying.
    pub async fn refresh_once(&self, topics: Topics<'_>) -> Result<Arc<MetadataImage>, Error> {
        let queries_several = self.inner.queries_several.swap(false, Ordering::Relaxed);
        let result = self.refresh_from(topics, queries_several).await;
        if queries_several && result.is_err() {
            self.inner.queries_several.store(true, Ordering::Relaxed);
        }
        result
    }

    /// Fetches topic metadata from several brokers, retrying until `default.api.timeout.ms`
    /// expires. A broker that is isolated from the cluster can report leaders that were replaced
    /// long ago, and those leaders may still serve requests.
    pub async fn metadata_from_several(
        &self,
        topics: &[&str],
    ) -> Result<Arc<MetadataImage>, Error> {
        let topics = Topics::Named { names: topics, create: false };
        let mut retry = self.retry("Metadata");
        loop {
            match self.refresh_from(topics, true).await {
                Ok(image) => return Ok(image),
                Err(error) => retry.again(error).await?,
            }
        }
    }

    /// Fetches metadata once. The future is boxed here, so that only this crate compiles it.
    fn refresh_from<'a>(
        &'a self,
        topics: Topics<'a>,
        queries_several: bool,
    ) -> BoxedFuture<'a, Arc<MetadataImage>> {
        Box::pin(self.fetch_and_apply(topics, queries_several))
    }

    async fn fetch_and_apply(
        &self,
        topics: Topics<'_>,
        queries_several: bool,
    ) -> Result<Arc<MetadataImage>, Error> {
        let _guard = self.inner.refreshing.lock().await;
        match self.fetch_metadata(topics).await {
            Ok(response) => {
                *self.inner.failing_since.lock() = None;
                if queries_several && !self.inner.config.asks_controllers() {
                    return Ok(self.apply_newest_metadata(response, topics).await);
                }
                Ok(self.apply_metadata(response, topics))
            }
            Err(error) => {
                self.rebootstrap_if_due();
                Err(error)
            }
        }
    }

    async fn fetch_metadata(&self, topics: Topics<'_>) -> Result<MetadataResponse, Error> {
        let response = match (self.inner.config.asks_controllers(), topics) {
            (false, _) => self.send_to_any(&|version| request(version, topics)).await?.0,
            (true, Topics::None) => self.fetch_controllers().await?,
            (true, _) => return Err(not_for_controllers()),
        };
        if ErrorCode::from_code(response.error_code) == ErrorCode::RebootstrapRequired {
            return Err(self.rebootstrap());
        }
        check_response(&response)?;
        Ok(response)
    }

    /// Fetches the list of brokers on `connection`, without updating the cache.
    pub(super) async fn fetch_brokers(
        &self,
        connection: &Connection,
        timeout: Duration,
    ) -> Result<MetadataResponse, Error> {
        let versions = <MetadataRequest as Message>::VERSIONS;
        let build = |version| request(version, Topics::None);
        let (response, _) = self.send_on(connection, &versions, &build, Some(timeout)).await?;
        check_response(&response)?;
        Ok(response)
    }

    /// Fetches the list of controllers and converts it to a Metadata response (KIP-919).
    async fn fetch_controllers(&self) -> Result<MetadataResponse, Error> {
        let request = DescribeClusterRequest {
            endpoint_type: CONTROLLERS,
            ..DescribeClusterRequest::default()
        };
        let (response, _) = self.send_to_any(&|_| request.clone()).await?;
        ApiError::check(response.error_code, response.error_message)?;
        if response.endpoint_type != CONTROLLERS {
            let message = format!(
                "Expected response from CONTROLLER endpoint, but got response from endpoint type {}",
                response.endpoint_type
            );
            let code = ErrorCode::MismatchedEndpointType;
            return Err(ApiError { code, message: Some(message) }.into());
        }
        let node = |controller: DescribeClusterBroker| MetadataResponseBroker {
            node_id: controller.broker_id,
            host: controller.host,
            port: controller.port,
            rack: controller.rack,
            ..MetadataResponseBroker::default()
        };
        Ok(MetadataResponse {
            cluster_id: Some(response.cluster_id),
            controller_id: response.controller_id,
            brokers: response.brokers.into_iter().map(node).collect(),
            ..MetadataResponse::default()
        })
    }

    /// Discards the known nodes once metadata fetches have been failing for
    /// `metadata.recovery.rebootstrap.trigger.ms`, because the nodes may accept connections but
    /// never respond (KIP-1102).
    fn rebootstrap_if_due(&self) {
        let config = &self.inner.config;
        let mut failing_since = self.inner.failing_since.lock();
        let since = *failing_since.get_or_insert_with(Instant::now);
        if !config.keeps_metadata() && since.elapsed() >= config.rebootstrap_trigger {
            *failing_since = None;
            self.clear_nodes();
        }
    }

    /// Discards the known nodes, unless rebootstrapping is disabled, so that the next attempt uses
    /// the bootstrap list. Returns a retriable error.
    pub(super) fn rebootstrap(&self) -> Error {
        if !self.inner.config.keeps_metadata() {
            self.clear_nodes();
        }
        Error::Disconnected {
            address: "the cluster".to_owned(),
            detail: "the broker asked the client to rebootstrap".to_owned(),
        }
    }

    /// Marks the metadata as stale, so that the next lookup refreshes it.
    pub fn invalidate_metadata(&self) {
        self.inner.ages.lock().invalidate();
    }

    /// Marks the metadata as stale and makes the next lookup query [several
    /// brokers](Self::metadata_from_several).
    pub fn metadata_may_be_behind(&self) {
        self.inner.queries_several.store(true, Ordering::Relaxed);
        self.invalidate_metadata();
    }

    /// Returns true if the list of brokers is younger than `metadata.max.age.ms` and was not marked
    /// as stale. Each topic has [its own age](Self::is_fresh_for).
    pub fn is_fresh(&self) -> bool {
        self.inner.ages.lock().are_brokers_fresh(Instant::now())
    }

    /// Like [`is_fresh`](Self::is_fresh), but also for the metadata of each of `topics`.
    pub fn is_fresh_for<'a>(&self, topics: impl IntoIterator<Item = &'a str>) -> bool {
        let now = Instant::now();
        let ages = self.inner.ages.lock();
        ages.are_brokers_fresh(now)
            && topics.into_iter().all(|topic| ages.is_topic_fresh(topic, now))
    }

    /// Like [`is_fresh`](Self::is_fresh), but for the list of all topics.
    pub fn is_fresh_for_all(&self) -> bool {
        self.inner.ages.lock().is_topic_list_fresh(Instant::now())
    }

    /// Returns true unless a topic's metadata was fetched within `metadata.max.age.ms`.
    pub fn has_expired(&self, topic: &str) -> bool {
        self.inner.ages.lock().has_expired(topic, Instant::now())
    }

    pub(super) async fn node(&self, id: i32) -> Result<Node, Error> {
        if let Some(node) = self.metadata().nodes.get(&id) {
            return Ok(node.clone());
        }
        let image = self.refresh_once(Topics::None).await?;
        image.nodes.get(&id).cloned().ok_or(Error::UnknownNode { node_id: id })
    }

    pub(super) async fn controller(&self) -> Result<Node, Error> {
        let mut image = self.metadata();
        if image.controller_id.is_none() || !self.is_fresh() {
            image = self.refresh_once(Topics::None).await?;
        }
        let known = image.controller_id.and_then(|id| image.nodes.get(&id));
        known.cloned().ok_or_else(|| ErrorCode::NotController.into())
    }

    pub(super) async fn leader(&self, partition: &TopicPartition) -> Result<Node, Error> {
        let names = [&*partition.topic];
        let mut image = self.metadata();
        if !self.is_fresh_for(names)
            || image.partition(&partition.topic, partition.partition).is_none()
        {
            image = self.refresh_once(Topics::Named { names: &names, create: false }).await?;
        }
        let found = image.leader(partition);
        if found.is_err() {
            self.invalidate_metadata();
        }
        found.map_err(Error::from)
    }

    /// Applies `first`, then queries additional brokers and applies their responses from oldest to
    /// newest.
    async fn apply_newest_metadata(
        &self,
        first: MetadataResponse,
        topics: Topics<'_>,
    ) -> Arc<MetadataImage> {
        let mut newest = self.apply_metadata(first, topics);
        let mut responses = self.query_several(&newest, topics).await;
        responses.sort_by_cached_key(sum_of_epochs);
        for response in responses {
            newest = self.apply_metadata(response, topics);
        }
        newest
    }

    /// Fetches metadata from several of the brokers in `image`, without updating the cache.
    pub(super) async fn query_several(
        &self,
        image: &MetadataImage,
        topics: Topics<'_>,
    ) -> Vec<MetadataResponse> {
        let mut extra_brokers: Vec<i32> = image.nodes.keys().copied().collect();
        while extra_brokers.len() > EXTRA_BROKERS_MAX {
            let index = self.inner.random.below(extra_brokers.len() as u64);
            extra_brokers.swap_remove(usize::try_from(index).expect("the index fits in a usize"));
        }
        let versions = <MetadataRequest as Message>::VERSIONS;
        let requests: Arc<[_]> = versions.clone().map(|version| request(version, topics)).collect();
        let mut tasks = JoinSet::new();
        for id in &extra_brokers {
            let cluster = self.clone();
            let node = Target::Node(*id);
            let versions = versions.clone();
            let requests = Arc::clone(&requests);
            tasks.spawn(async move {
                let build = |version| requests[(version - versions.start()) as usize].clone();
                cluster.attempt(&node, &versions, &build, Some(EXTRA_RESPONSES_TIMEOUT)).await
            });
        }
        let mut responses = Vec::new();
        let _ = timeout(EXTRA_RESPONSES_TIMEOUT, async {
            while let Some(result) = tasks.join_next().await {
                let Ok(Ok((response, _))) = result else { continue };
                let is_good = response.error_code == 0 && !response.brokers.is_empty();
                responses.extend(is_good.then_some(response));
                if responses.len() > extra_brokers.len() / 2 {
                    break;
                }
            }
        })
        .await;
        responses
    }

    pub(super) fn apply_metadata(
        &self,
        response: MetadataResponse,
        topics: Topics<'_>,
    ) -> Arc<MetadataImage> {
        let scope = match topics {
            Topics::All => Scope::AllTopics,
            _ => Scope::SomeTopics,
        };
        let previous = self.inner.image.upgradable_read();
        let mut image = MetadataImage::clone(&previous);
        image.apply(response, scope);
        for node_id in previous.nodes.keys().filter(|id| !image.nodes.contains_key(id)) {
            self.inner.coordinators.remove_node(*node_id);
        }
        let mut addresses: Vec<String> = image.nodes.values().map(Node::address).collect();
        addresses.extend(self.inner.config.bootstrap().iter().cloned());
        let image = Arc::new(image);
        *RwLockUpgradableReadGuard::upgrade(previous) = Arc::clone(&image);
        self.record_age(topics, &image);
        self.inner.pool.retain(&addresses);
        image
    }

    fn record_age(&self, topics: Topics<'_>, image: &MetadataImage) {
        let now = Instant::now();
        let mut ages = self.inner.ages.lock();
        match topics {
            Topics::None => ages.record(std::iter::empty(), now),
            Topics::Named { names, .. } => ages.record(names.iter().copied(), now),
            Topics::WithIds(ids) => {
                let found = image.topics.values().filter(|topic| ids.contains(&topic.topic_id));
                ages.record(found.map(|topic| &*topic.name), now);
            }
            Topics::All => ages.record_all(now),
        }
    }

    fn clear_nodes(&self) {
        let mut image = MetadataImage::clone(&self.inner.image.read());
        image.nodes.clear();
        // The bootstrap list may now lead to a different cluster.
        image.cluster_id = None;
        *self.inner.image.write() = Arc::new(image);
        self.invalidate_metadata();
    }
}

fn check_response(response: &MetadataResponse) -> Result<(), ApiError> {
    ApiError::check(response.error_code, None)?;
    if response.brokers.is_empty() {
        // A broker that is starting may not have the cluster's metadata yet.
        let message = Some("the broker does not have the cluster's metadata yet".to_owned());
        return Err(ApiError { code: ErrorCode::LeaderNotAvailable, message });
    }
    Ok(())
}

/// Ranks a response by recency. Leader epochs only increase, and a topic is assumed to exist if any
/// broker knows it.
fn sum_of_epochs(response: &MetadataResponse) -> i64 {
    let partitions = response.topics.iter().flat_map(|topic| &topic.partitions);
    partitions.map(|partition| i64::from(partition.leader_epoch) + 1).sum()
}

/// Returns the error for sending a broker-only request to a controller.
pub(super) fn not_for_controllers() -> Error {
    let message = "This Admin API is not yet supported when communicating directly with the controller quorum.";
    let code = ErrorCode::UnsupportedEndpointType;
    ApiError { code, message: Some(message.to_owned()) }.into()
}

pub(super) fn request(version: i16, topics: Topics<'_>) -> MetadataRequest {
    let (topics, create) = match topics {
        // Version 0 cannot request zero topics: an empty list means all topics.
        Topics::None => (Some(Vec::new()), false),
        Topics::WithIds(ids) if version >= TOPIC_IDS_MIN_VERSION => {
            let topic = |topic_id: &Uuid| MetadataRequestTopic {
                topic_id: *topic_id,
                name: None,
                ..MetadataRequestTopic::default()
            };
            (Some(ids.iter().map(topic).collect()), false)
        }
        Topics::All | Topics::WithIds(_) => {
            (if version == 0 { Some(Vec::new()) } else { None }, false)
        }
        Topics::Named { names, create } => {
            let topic = |name: &&str| MetadataRequestTopic {
                name: Some((*name).to_owned()),
                ..MetadataRequestTopic::default()
            };
            (Some(names.iter().map(topic).collect()), create)
        }
    };
    MetadataRequest {
        topics,
        // Auto-creation cannot be disabled before version 4.
        allow_auto_topic_creation: create || version < 4,
        ..MetadataRequest::default()
    }
}
