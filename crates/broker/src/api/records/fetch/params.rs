//! The parameters of a fetch request.

use std::hash::BuildHasher;
use std::sync::Arc;
use std::time::Duration;

use foldhash::fast::FixedState;
use ottla_ids::{BrokerEpoch, LeaderEpoch, NodeId};
use ottla_log::Isolation;
use ottla_metadata::MetadataImage;
use ottla_replicas::fetch_session::{PartitionKey, SessionRequest, TopicKey};
use ottla_replicas::{Fetch, PartitionRequest};
use ottla_wire::Uuid;
use ottla_wire::messages::FetchRequest;
use ottla_wire::messages::fetch_request::{FetchTopic, ForgottenTopic};
use tokio::time::Instant;

use crate::broker::Broker;
use crate::request::RequestContext;

/// First version in which a consumer can send its rack and fetch from followers.
const FIRST_VERSION_WITH_RACK: i16 = 11;

/// The parameters that apply to all partitions in the request.
pub(super) struct FetchParams {
    pub replica: Option<NodeId>,
    pub replica_epoch: BrokerEpoch,
    pub version: i16,
    pub isolation: Isolation,
    /// The consumer's rack, if the consumer may be redirected to a follower in that rack.
    pub rack: Option<String>,
    /// Whether to respond to a follower as soon as the high watermark advances, because consumers
    /// read from followers.
    pub sends_high_watermark: bool,
    pub bytes_min: usize,
    pub bytes_max: usize,
    pub deadline: Option<Instant>,
}

impl FetchParams {
    /// Returns `None` if the isolation level is unknown.
    pub(super) fn from_request(
        broker: &Broker,
        context: &RequestContext,
        request: &FetchRequest,
    ) -> Option<Self> {
        let replica_id = match request.replica_id {
            -1 => request.replica_state.replica_id,
            replica_id => replica_id,
        };
        let replica = (replica_id >= 0).then_some(NodeId(replica_id));
        let isolation = match (replica, request.isolation_level) {
            (Some(_), 0 | 1) => Isolation::LogEnd,
            (None, 0) => Isolation::HighWatermark,
            (None, 1) => Isolation::TransactionCommitted,
            _ => return None,
        };
        let mut bytes_max = request.max_bytes.min(broker.settings().fetch_bytes_max);
        let quota = &broker.quotas.fetched_bytes;
        if replica.is_none()
            && quota.is_set()
            && let Some(burst) = quota.burst(context)
        {
            // A larger response would exceed the quota on every attempt.
            bytes_max = bytes_max.min(burst as i32);
        }
        let selects_by_rack = broker.settings().selects_by_rack;
        let may_select =
            selects_by_rack && replica.is_none() && context.version >= FIRST_VERSION_WITH_RACK;
        let rack = Some(&request.rack_id).filter(|rack| may_select && !rack.is_empty());
        let wait = u64::try_from(request.max_wait_ms).unwrap_or(0);
        Some(Self {
            replica,
            replica_epoch: BrokerEpoch(request.replica_state.replica_epoch),
            version: context.version,
            isolation,
            rack: rack.cloned(),
            sends_high_watermark: selects_by_rack && replica.is_some(),
            bytes_min: usize::try_from(request.min_bytes.min(bytes_max)).unwrap_or(0),
            bytes_max: usize::try_from(bytes_max).unwrap_or(0),
            deadline: (wait > 0).then(|| Instant::now() + Duration::from_millis(wait)),
        })
    }

    pub(super) fn fetch(&self, bytes_left: usize, min_one_batch: bool) -> Fetch {
        Fetch {
            replica: self.replica,
            replica_epoch: self.replica_epoch,
            // Since version 11 consumers may read from followers.
            only_from_leader: self.replica.is_some() || self.version < FIRST_VERSION_WITH_RACK,
            isolation: self.isolation,
            bytes_left,
            min_one_batch,
        }
    }
}

/// Converts the request to the form that the fetch session cache uses.
pub(super) fn session_request(
    broker: &Broker,
    context: &RequestContext,
    params: &FetchParams,
    request: FetchRequest,
) -> SessionRequest {
    let uses_topic_ids = params.version >= 13;
    let key = |name: &str, id: Uuid| {
        if uses_topic_ids { TopicKey::Id(id) } else { TopicKey::Name(name.into()) }
    };
    let requested = |topic: &FetchTopic| {
        let topic_key = key(&topic.topic, topic.topic_id);
        let partitions = topic.partitions.iter().map(move |partition| {
            let key = PartitionKey { topic: topic_key.clone(), partition: partition.partition };
            let request = PartitionRequest {
                fetch_offset: partition.fetch_offset,
                log_start_offset: partition.log_start_offset,
                bytes_max: partition.partition_max_bytes,
                current_leader_epoch: epoch(partition.current_leader_epoch),
                last_fetched_epoch: epoch(partition.last_fetched_epoch),
            };
            (key, request)
        });
        partitions.collect::<Vec<_>>()
    };
    let forgotten = |topic: &ForgottenTopic| {
        let topic_key = key(&topic.topic, topic.topic_id);
        let partitions = topic.partitions.iter();
        let keys =
            partitions.map(|&partition| PartitionKey { topic: topic_key.clone(), partition });
        keys.collect::<Vec<_>>()
    };
    SessionRequest {
        session_id: request.session_id,
        epoch: request.session_epoch,
        uses_topic_ids,
        is_from_follower: request.replica_id >= 0 || request.replica_state.replica_id >= 0,
        scope: session_scope(broker, context, params),
        received_at: broker.monotonic_time(),
        partitions: request.topics.iter().flat_map(requested).collect(),
        forgotten: request.forgotten_topics_data.iter().flat_map(forgotten).collect(),
    }
}

/// Computes [`SessionRequest::scope`]. The connection determines the principal and the listener.
fn session_scope(broker: &Broker, context: &RequestContext, params: &FetchParams) -> u64 {
    FixedState::default().hash_one((
        context.connection.id,
        context.connection.groups.fingerprint(),
        broker.permissions.rules_version(),
        params.replica,
        params.replica_epoch,
        params.version,
        params.isolation as u8,
        &params.rack,
    ))
}

fn epoch(raw: i32) -> Option<LeaderEpoch> {
    (raw >= 0).then_some(LeaderEpoch(raw))
}

/// Resolves a topic name or ID to a name.
pub(super) fn topic_name(topic: &TopicKey, image: &MetadataImage) -> Option<Arc<str>> {
    match topic {
        TopicKey::Name(name) => Some(Arc::clone(name)),
        TopicKey::Id(id) => image.topics.by_id(*id).map(|topic| Arc::clone(&topic.name)),
    }
}
