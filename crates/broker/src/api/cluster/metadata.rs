//! Metadata.
//!
//! - v0: an empty list requests all topics
//! - v1: null requests all topics, and an empty list requests none
//! - v4: the request controls topic auto-creation
//! - v10: topic IDs
//! - v12: lookup by topic ID
//! - v13: top-level error code
//!
//! The request that creates a topic gets `LEADER_NOT_AVAILABLE`, which all clients retry (ADR 2). The
//! response still waits for the controller, so that the next request finds the topic. A topic that
//! breaks a topic rule is reported with `POLICY_VIOLATION`.
//!
//! If this broker has stood down as a partition's leader, it names its probable successor. Clients
//! prefer to ask a broker that they are connected to, so they would otherwise never leave.
//!
//! Topics that the client may not describe get an authorization error whether or not they exist,
//! and are omitted when all topics are requested.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::Ordering;

use ottla_ids::NodeId;
use ottla_metadata::{BrokerImage, MetadataImage, PartitionImage, TopicImage};
use ottla_security::acl::{Operation, ResourceType};
use ottla_wire::messages::metadata_request::MetadataRequestTopic;
use ottla_wire::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use ottla_wire::messages::{MetadataRequest, MetadataResponse};
use ottla_wire::{ErrorCode, Uuid};

use crate::broker::Broker;
use crate::internal_topics::is_internal;
use crate::request::RequestContext;

pub(crate) async fn metadata(
    broker: &Broker,
    context: &RequestContext,
    request: MetadataRequest,
) -> MetadataResponse {
    if let Some(rejected) = reject_invalid(&request, context.version) {
        return rejected;
    }
    let topics = match &request.topics {
        Some(topics) if context.version >= 12 && topics.iter().any(has_id) => {
            let image = broker.routing_image();
            let mut seen = BTreeSet::new();
            topics
                .iter()
                .filter(|topic| has_id(topic) && seen.insert(topic.topic_id))
                .map(|topic| describe_by_id(broker, &image, context, topic))
                .collect()
        }
        Some(topics) if !(topics.is_empty() && context.version == 0) => {
            let mut topics: Vec<MetadataRequestTopic> = topics.clone();
            let mut seen = BTreeSet::new();
            topics.retain(|topic| seen.insert(topic.name.clone()));
            let names = topics.iter().filter_map(|topic| topic.name.as_deref());
            let (visible, denied): (Vec<&str>, Vec<&str>) =
                names.partition(|name| may_describe(broker, context, name));
            let denied: BTreeSet<&str> = denied.into_iter().collect();
            let creation_errors = if request.allow_auto_topic_creation {
                create_missing(broker, context, &visible).await
            } else {
                BTreeMap::new()
            };
            // Another request may have created a topic since this one arrived.
            let image = broker.routing_image();
            let describe_topic = |topic: &MetadataRequestTopic| match topic.name.as_deref() {
                Some(name) if denied.contains(name) => unauthorized(Some(name), Uuid::ZERO),
                Some(name) if creation_errors.contains_key(name) => MetadataResponseTopic {
                    error_code: creation_errors[name].code(),
                    name: Some(name.to_owned()),
                    is_internal: is_internal(name),
                    ..MetadataResponseTopic::default()
                },
                _ => describe_by_name(broker, &image, context, topic),
            };
            topics.iter().map(describe_topic).collect()
        }
        _ => {
            context.audit_listing(broker);
            let image = broker.routing_image();
            let visible = image.topics.iter().filter(|topic| {
                context.is_allowed_quietly(
                    broker,
                    Operation::Describe,
                    ResourceType::Topic,
                    &topic.name,
                )
            });
            visible.map(|topic| describe(broker, &image, context, topic)).collect()
        }
    };
    let image = broker.routing_image();
    let mut response = MetadataResponse {
        brokers: brokers(broker.node_id, &image, context),
        cluster_id: Some(broker.cluster_id.clone()),
        controller_id: random_active_broker(broker, &image).0,
        topics,
        ..MetadataResponse::default()
    };
    if request.include_topic_authorized_operations {
        let rejected = ErrorCode::TopicAuthorizationFailed.code();
        for topic in response.topics.iter_mut().filter(|topic| topic.error_code != rejected) {
            if let Some(name) = &topic.name {
                topic.topic_authorized_operations =
                    context.authorized_operations(broker, ResourceType::Topic, name);
            }
        }
    }
    if request.include_cluster_authorized_operations {
        response.cluster_authorized_operations = context.operations_on_cluster(broker);
    }
    response
}

/// Rejects the whole request if it uses null names or topic IDs before version 12.
fn reject_invalid(request: &MetadataRequest, version: i16) -> Option<MetadataResponse> {
    let topics = request.topics.as_deref().unwrap_or_default();
    let is_invalid = version < 12
        && topics.iter().any(|topic| topic.name.is_none() || !topic.topic_id.is_zero());
    let rejected = |topic: &MetadataRequestTopic| MetadataResponseTopic {
        error_code: ErrorCode::InvalidRequest.code(),
        name: Some(topic.name.clone().unwrap_or_default()),
        topic_id: topic.topic_id,
        ..MetadataResponseTopic::default()
    };
    is_invalid.then(|| MetadataResponse {
        topics: topics.iter().map(rejected).collect(),
        controller_id: -1,
        ..MetadataResponse::default()
    })
}

fn may_describe(broker: &Broker, context: &RequestContext, topic: &str) -> bool {
    context.is_allowed(broker, Operation::Describe, ResourceType::Topic, topic)
}

/// Creates the missing topics. Returns an error for each topic that is new, that the client is not
/// authorized to create, or that breaks a topic rule.
async fn create_missing(
    broker: &Broker,
    context: &RequestContext,
    names: &[&str],
) -> BTreeMap<String, ErrorCode> {
    if !broker.settings().auto_create_topics {
        return BTreeMap::new();
    }
    let missing: Vec<&str> = {
        let image = broker.routing_image();
        names.iter().copied().filter(|name| image.topics.by_name(name).is_none()).collect()
    };
    if missing.is_empty() {
        return BTreeMap::new();
    }
    let may_create_all = context.is_allowed_on_cluster_quietly(broker, Operation::Create);
    let (created, rejected): (Vec<&str>, Vec<&str>) = missing.into_iter().partition(|name| {
        may_create_all || context.is_allowed(broker, Operation::Create, ResourceType::Topic, name)
    });
    let mut errors: BTreeMap<String, ErrorCode> = rejected
        .into_iter()
        .map(|name| (name.to_owned(), ErrorCode::TopicAuthorizationFailed))
        .collect();
    if !created.is_empty() {
        let names: Vec<String> = created.into_iter().map(str::to_owned).collect();
        let creation = broker.topics.create(&names, context.requester()).await;
        for topic in creation.existing {
            errors.insert(topic, ErrorCode::LeaderNotAvailable);
        }
        for (topic, reason) in creation.violations {
            // The response has no field for the reason.
            let principal = &context.connection.principal;
            tracing::info!(topic, %principal, reason, "a topic is not created automatically");
            errors.insert(topic, ErrorCode::PolicyViolation);
        }
    }
    errors
}

/// Returns true if the topic is requested by ID. If any topic is, all names are ignored, because
/// clients send empty names (KIP-516).
fn has_id(topic: &MetadataRequestTopic) -> bool {
    !topic.topic_id.is_zero()
}

/// Builds the result for an unauthorized topic, echoing only what the client sent.
fn unauthorized(name: Option<&str>, topic_id: Uuid) -> MetadataResponseTopic {
    MetadataResponseTopic {
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        name: name.map(str::to_owned),
        topic_id,
        ..MetadataResponseTopic::default()
    }
}

fn describe_by_id(
    broker: &Broker,
    image: &MetadataImage,
    context: &RequestContext,
    requested: &MetadataRequestTopic,
) -> MetadataResponseTopic {
    match image.topics.by_id(requested.topic_id) {
        Some(topic) if !may_describe(broker, context, &topic.name) => {
            unauthorized(None, requested.topic_id)
        }
        Some(topic) => describe(broker, image, context, topic),
        None => MetadataResponseTopic {
            error_code: ErrorCode::UnknownTopicId.code(),
            name: None,
            topic_id: requested.topic_id,
            ..MetadataResponseTopic::default()
        },
    }
}

fn describe_by_name(
    broker: &Broker,
    image: &MetadataImage,
    context: &RequestContext,
    requested: &MetadataRequestTopic,
) -> MetadataResponseTopic {
    let found = match &requested.name {
        Some(name) => image.topics.by_name(name),
        None => image.topics.by_id(requested.topic_id),
    };
    if let Some(topic) = found {
        return describe(broker, image, context, topic);
    }
    let code = match &requested.name {
        None => ErrorCode::UnknownTopicId,
        Some(name) if ottla_metadata::topic_name::check(name).is_err() => {
            ErrorCode::InvalidTopicException
        }
        // Clients retry this error, whereas many give up on an unknown topic.
        Some(_) if broker.is_metadata_stalled.load(Ordering::Relaxed) => {
            ErrorCode::LeaderNotAvailable
        }
        Some(_) => ErrorCode::UnknownTopicOrPartition,
    };
    tracing::debug!(node = broker.node_id.0, topic = ?requested.name, ?code, "metadata requested for an unknown topic");
    MetadataResponseTopic {
        error_code: code.code(),
        name: requested.name.clone(),
        topic_id: if requested.name.is_none() { requested.topic_id } else { Uuid::ZERO },
        is_internal: requested.name.as_deref().is_some_and(is_internal),
        ..MetadataResponseTopic::default()
    }
}

fn describe(
    broker: &Broker,
    image: &MetadataImage,
    context: &RequestContext,
    topic: &TopicImage,
) -> MetadataResponseTopic {
    let partition = |(index, partition): (&i32, &Arc<PartitionImage>)| {
        let leader_id = broker.route(&topic.name, *index, partition.leader);
        let leader = image.broker(leader_id).filter(|broker| broker.is_active());
        let listed = leader.is_some_and(|leader| listener(leader, context).is_some());
        let code = match leader {
            None => ErrorCode::LeaderNotAvailable,
            Some(_) if listed => ErrorCode::None,
            Some(_) if context.version >= 6 => ErrorCode::ListenerNotFound,
            Some(_) => ErrorCode::LeaderNotAvailable,
        };
        MetadataResponsePartition {
            error_code: code.code(),
            partition_index: *index,
            leader_id: if listed { leader_id.0 } else { -1 },
            leader_epoch: partition.leader_epoch.0,
            replica_nodes: NodeId::to_wire(&partition.replicas),
            isr_nodes: NodeId::to_wire(&partition.isr),
            offline_replicas: offline_replicas(image, partition),
            ..MetadataResponsePartition::default()
        }
    };
    MetadataResponseTopic {
        name: Some(topic.name.to_string()),
        topic_id: topic.id,
        is_internal: is_internal(&topic.name),
        partitions: topic.partitions.iter().map(partition).collect(),
        ..MetadataResponseTopic::default()
    }
}

/// Returns the replicas that are on fenced or unknown brokers, or in an offline directory.
pub(in crate::api) fn offline_replicas(
    image: &MetadataImage,
    partition: &PartitionImage,
) -> Vec<i32> {
    let is_offline = |id: &NodeId| match image.broker(*id) {
        None => true,
        Some(broker) if broker.fenced => true,
        Some(broker) => partition
            .directory_of(*id)
            .is_some_and(|directory| !broker.has_online_directory(directory)),
    };
    partition.replicas.iter().copied().filter(is_offline).map(|id| id.0).collect()
}

/// Returns a broker's advertised endpoint for the listener that received the request.
pub(crate) fn listener<'a>(
    broker: &'a BrokerImage,
    context: &RequestContext,
) -> Option<&'a ottla_metadata::Endpoint> {
    broker.endpoint(&context.connection.listener)
}

/// Returns the active brokers. While the last broker is shutting down, this broker lists itself,
/// because an empty list makes librdkafka forget all its brokers.
fn brokers(
    own_id: NodeId,
    image: &MetadataImage,
    context: &RequestContext,
) -> Vec<MetadataResponseBroker> {
    let is_any_active = image.brokers.values().any(|broker| broker.is_active());
    let listed = image
        .brokers
        .values()
        .filter(|broker| broker.is_active() || !is_any_active && broker.id == own_id);
    listed
        .filter_map(|broker| {
            let endpoint = listener(broker, context)?;
            Some(MetadataResponseBroker {
                node_id: broker.id.0,
                host: endpoint.host.clone(),
                port: i32::from(endpoint.port),
                rack: broker.rack.clone(),
                ..MetadataResponseBroker::default()
            })
        })
        .collect()
}

/// Picks a random active broker to report as the controller. Any broker can forward controller
/// requests (KIP-590).
pub(in crate::api) fn random_active_broker(broker: &Broker, image: &MetadataImage) -> NodeId {
    let active: Vec<NodeId> = image
        .brokers
        .values()
        .filter(|broker| broker.is_active())
        .map(|broker| broker.id)
        .collect();
    match u64::try_from(active.len()) {
        Ok(count) if count > 0 => {
            let chosen = usize::try_from(broker.random.below(count)).unwrap_or(0);
            active[chosen]
        }
        _ => NodeId::NONE,
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::register_broker_record::BrokerEndpoint;
    use ottla_wire::messages::{MetadataRecord, RegisterBrokerRecord};

    use super::*;
    use crate::fixture::context;

    #[test]
    fn fenced_broker_lists_itself_only_if_no_broker_is_active() {
        for (is_other_fenced, expected) in [(false, [2]), (true, [1])] {
            let mut image = MetadataImage::empty();
            for (broker_id, fenced) in [(1, true), (2, is_other_fenced)] {
                let end_points =
                    vec![BrokerEndpoint { name: "PLAINTEXT".to_owned(), ..Default::default() }];
                let record =
                    RegisterBrokerRecord { broker_id, fenced, end_points, ..Default::default() };
                image.apply(&MetadataRecord::RegisterBroker(record)).expect("the record applies");
            }
            let listed: Vec<i32> = brokers(NodeId(1), &image, &context(9))
                .iter()
                .map(|broker| broker.node_id)
                .collect();
            assert_eq!(listed, expected);
        }
    }
}
