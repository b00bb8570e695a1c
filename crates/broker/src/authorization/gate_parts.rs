//! Controller requests that are authorized per topic or per configuration resource. Unauthorized
//! items are removed from the request, and their errors are merged into the controller's response.
//! Performs no I/O.
//!
//! As in Kafka, duplicate names are left for the controller to reject.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::{MetadataImage, ResourceType as ConfigType};
use ottla_security::acl::{CLUSTER_NAME, Operation, ResourceType};
use ottla_wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use ottla_wire::messages::create_partitions_response::CreatePartitionsTopicResult;
use ottla_wire::messages::create_topics_response::CreatableTopicResult;
use ottla_wire::messages::delete_topics_request::DeleteTopicState;
use ottla_wire::messages::delete_topics_response::DeletableTopicResult;
use ottla_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as IncrementalResponse;
use ottla_wire::messages::{
    AlterConfigsRequest, CreatePartitionsRequest, CreateTopicsRequest, DeleteTopicsRequest,
    IncrementalAlterConfigsRequest, RequestBody, ResponseBody,
};
use ottla_wire::{ErrorCode, Uuid};

use super::gate::Sender;
use crate::api::merge_at_indexes;

/// The name of the metadata log, which the controller refuses to create.
const CLUSTER_METADATA: &str = "__cluster_metadata";

/// Error results for the items removed from a request.
#[derive(Debug)]
pub(super) enum DeniedItems {
    CreateTopics {
        denied: Vec<CreatableTopicResult>,
        /// Topics whose configuration the sender may not see.
        without_configs: BTreeSet<String>,
    },
    DeleteTopics(Vec<DeletableTopicResult>),
    CreatePartitions(Vec<CreatePartitionsTopicResult>),
    /// Each result is paired with its index in the request.
    AlterConfigs(Vec<(usize, AlterConfigsResourceResponse)>),
    IncrementalAlterConfigs(Vec<(usize, IncrementalResponse)>),
}

/// Removes unauthorized items from a request. Returns `None` for APIs that are not authorized per
/// item.
pub(super) fn take_denied(
    sender: &Sender<'_>,
    image: Option<&MetadataImage>,
    request: &mut RequestBody,
) -> Option<DeniedItems> {
    Some(match request {
        RequestBody::CreateTopics(request) => create_topics(sender, request),
        RequestBody::DeleteTopics(request) => {
            DeniedItems::DeleteTopics(delete_topics(sender, image, request))
        }
        RequestBody::CreatePartitions(request) => create_partitions(sender, request),
        RequestBody::AlterConfigs(request) => alter_configs(sender, request),
        RequestBody::IncrementalAlterConfigs(request) => incremental_alter_configs(sender, request),
        _ => return None,
    })
}

impl DeniedItems {
    /// Merges the error results into the controller's response for the remaining items.
    pub(super) fn add_to(self, mut response: ResponseBody) -> ResponseBody {
        match (self, &mut response) {
            (
                Self::CreateTopics { denied, without_configs },
                ResponseBody::CreateTopics(response),
            ) => {
                for topic in &mut response.topics {
                    if topic.error_code == 0 && without_configs.contains(&topic.name) {
                        hide_configs(topic);
                    }
                }
                response.topics.extend(denied);
            }
            (Self::DeleteTopics(denied), ResponseBody::DeleteTopics(response)) => {
                response.responses.extend(denied);
            }
            (Self::CreatePartitions(denied), ResponseBody::CreatePartitions(response)) => {
                response.results.extend(denied);
            }
            (Self::AlterConfigs(denied), ResponseBody::AlterConfigs(response)) => {
                response.responses =
                    merge_at_indexes(std::mem::take(&mut response.responses), denied);
            }
            (
                Self::IncrementalAlterConfigs(denied),
                ResponseBody::IncrementalAlterConfigs(response),
            ) => {
                response.responses =
                    merge_at_indexes(std::mem::take(&mut response.responses), denied);
            }
            _ => {}
        }
        response
    }
}

fn hide_configs(topic: &mut CreatableTopicResult) {
    topic.topic_config_error_code = ErrorCode::TopicAuthorizationFailed.code();
    topic.num_partitions = -1;
    topic.replication_factor = -1;
    topic.configs = Some(Vec::new());
}

/// Returns the keys that occur exactly once.
fn unique<Key: Ord>(keys: impl Iterator<Item = Key>) -> impl Iterator<Item = Key> {
    let mut counts: BTreeMap<Key, usize> = BTreeMap::new();
    keys.for_each(|key| *counts.entry(key).or_default() += 1);
    counts.into_iter().filter(|(_, count)| *count == 1).map(|(key, _)| key)
}

fn create_topics(sender: &Sender<'_>, request: &mut CreateTopicsRequest) -> DeniedItems {
    let may_create_all =
        sender.is_allowed_quietly(Operation::Create, ResourceType::Cluster, CLUSTER_NAME);
    let mut denied_names = BTreeSet::new();
    let mut without_configs = BTreeSet::new();
    let names = unique(request.topics.iter().map(|topic| topic.name.as_str()));
    for name in names.filter(|name| *name != CLUSTER_METADATA) {
        let is_allowed =
            may_create_all || sender.is_allowed(Operation::Create, ResourceType::Topic, name);
        if !is_allowed {
            denied_names.insert(name.to_owned());
        } else if !sender.is_allowed_quietly(Operation::DescribeConfigs, ResourceType::Topic, name)
        {
            without_configs.insert(name.to_owned());
        }
    }
    request.topics.retain(|topic| !denied_names.contains(&topic.name));
    let denied = denied_names.into_iter().map(|name| CreatableTopicResult {
        name,
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        error_message: Some("Authorization failed.".to_owned()),
        ..CreatableTopicResult::default()
    });
    DeniedItems::CreateTopics { denied: denied.collect(), without_configs }
}

/// Removes every topic that the sender may not delete. This includes unknown topics, because they
/// may exist in the controller's newer metadata. Topics that the sender may not describe get an
/// authorization error whether or not they exist. Topic IDs are not secret, but topic names are.
fn delete_topics(
    sender: &Sender<'_>,
    image: Option<&MetadataImage>,
    request: &mut DeleteTopicsRequest,
) -> Vec<DeletableTopicResult> {
    if sender.is_allowed_quietly(Operation::Delete, ResourceType::Cluster, CLUSTER_NAME) {
        return Vec::new();
    }
    let may = |operation, name: &str| sender.is_allowed(operation, ResourceType::Topic, name);
    // Denials for nonexistent topics are not audited.
    let may_quietly =
        |operation, name: &str| sender.is_allowed_quietly(operation, ResourceType::Topic, name);
    let has_topic = |name: &str| image.is_some_and(|image| image.topics.by_name(name).is_some());
    let denied = |name: Option<&str>, topic_id, code: ErrorCode| DeletableTopicResult {
        name: name.map(str::to_owned),
        topic_id,
        error_code: code.code(),
        error_message: Some(code.message().to_owned()),
        ..DeletableTopicResult::default()
    };
    let is_named = |topic: &&DeleteTopicState| topic.topic_id.is_zero();
    let named = request.topics.iter().filter(is_named).filter_map(|topic| topic.name.as_deref());
    let mut names = BTreeSet::new();
    let mut ids = BTreeSet::new();
    let mut denials = Vec::new();
    for name in unique(request.topic_names.iter().map(String::as_str).chain(named)) {
        let code = match (may(Operation::Describe, name), has_topic(name)) {
            (true, true) if may(Operation::Delete, name) => continue,
            (true, false) if may_quietly(Operation::Delete, name) => continue,
            (true, false) => ErrorCode::UnknownTopicOrPartition,
            _ => ErrorCode::TopicAuthorizationFailed,
        };
        denials.push(denied(Some(name), Uuid::ZERO, code));
        names.insert(name.to_owned());
    }
    let is_identified =
        |topic: &&DeleteTopicState| topic.name.is_none() && !topic.topic_id.is_zero();
    let identified = request.topics.iter().filter(is_identified);
    for id in unique(identified.map(|topic| topic.topic_id)) {
        let (name, code) = match image.and_then(|image| image.topics.by_id(id)) {
            Some(topic) if may(Operation::Delete, &topic.name) => continue,
            Some(topic) => {
                let is_known = may(Operation::Describe, &topic.name);
                (is_known.then_some(&*topic.name), ErrorCode::TopicAuthorizationFailed)
            }
            None => (None, ErrorCode::UnknownTopicId),
        };
        denials.push(denied(name, id, code));
        ids.insert(id);
    }
    request.topic_names.retain(|name| !names.contains(name));
    request.topics.retain(|topic| match &topic.name {
        Some(name) => !topic.topic_id.is_zero() || !names.contains(name),
        None => !ids.contains(&topic.topic_id),
    });
    denials
}

fn create_partitions(sender: &Sender<'_>, request: &mut CreatePartitionsRequest) -> DeniedItems {
    let names = unique(request.topics.iter().map(|topic| topic.name.as_str()));
    let denied: BTreeSet<String> = names
        .filter(|name| !sender.is_allowed(Operation::Alter, ResourceType::Topic, name))
        .map(str::to_owned)
        .collect();
    request.topics.retain(|topic| !denied.contains(&topic.name));
    let results = denied.into_iter().map(|name| CreatePartitionsTopicResult {
        name,
        error_code: ErrorCode::TopicAuthorizationFailed.code(),
        ..CreatePartitionsTopicResult::default()
    });
    DeniedItems::CreatePartitions(results.collect())
}

fn alter_configs(sender: &Sender<'_>, request: &mut AlterConfigsRequest) -> DeniedItems {
    let mut allowed = Vec::new();
    let mut denied = Vec::new();
    for (index, resource) in std::mem::take(&mut request.resources).into_iter().enumerate() {
        let kind = resource.resource_type;
        let name = resource.resource_name.as_str();
        let Some(code) = alter_config_error(sender, kind, name) else {
            allowed.push(resource);
            continue;
        };
        let response = AlterConfigsResourceResponse {
            error_code: code.code(),
            error_message: Some(code.message().to_owned()),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            ..AlterConfigsResourceResponse::default()
        };
        denied.push((index, response));
    }
    request.resources = allowed;
    DeniedItems::AlterConfigs(denied)
}

fn incremental_alter_configs(
    sender: &Sender<'_>,
    request: &mut IncrementalAlterConfigsRequest,
) -> DeniedItems {
    let mut allowed = Vec::new();
    let mut denied = Vec::new();
    for (index, resource) in std::mem::take(&mut request.resources).into_iter().enumerate() {
        let kind = resource.resource_type;
        let name = resource.resource_name.as_str();
        let Some(code) = alter_config_error(sender, kind, name) else {
            allowed.push(resource);
            continue;
        };
        // Apache Kafka rejects broker resources on a different code path, which sets no message.
        let has_message = ConfigType::from_code(kind) != Some(ConfigType::Broker);
        let response = IncrementalResponse {
            error_code: code.code(),
            error_message: has_message.then(|| code.message().to_owned()),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            ..IncrementalResponse::default()
        };
        denied.push((index, response));
    }
    request.resources = allowed;
    DeniedItems::IncrementalAlterConfigs(denied)
}

/// Returns an error if the sender may not alter a resource's configuration. Unknown resource types
/// are left for the controller to reject.
fn alter_config_error(sender: &Sender<'_>, kind: i8, name: &str) -> Option<ErrorCode> {
    let (resource, name, code) = configured_resource(ConfigType::from_code(kind)?, name);
    (!sender.is_allowed(Operation::AlterConfigs, resource, name)).then_some(code)
}

/// Returns the ACL resource that governs a configuration resource, and the error code for a denial.
pub(crate) fn configured_resource(kind: ConfigType, name: &str) -> (ResourceType, &str, ErrorCode) {
    match kind {
        ConfigType::Topic => (ResourceType::Topic, name, ErrorCode::TopicAuthorizationFailed),
        ConfigType::Group => (ResourceType::Group, name, ErrorCode::GroupAuthorizationFailed),
        ConfigType::Broker | ConfigType::BrokerLogger | ConfigType::ClientMetrics => {
            (ResourceType::Cluster, CLUSTER_NAME, ErrorCode::ClusterAuthorizationFailed)
        }
    }
}

#[cfg(test)]
mod tests {
    use ottla_wire::messages::CreateTopicsResponse;

    use super::*;

    #[test]
    fn new_topics_are_described_without_hidden_configurations() {
        let topic = |name: &str| CreatableTopicResult {
            name: name.to_owned(),
            num_partitions: 3,
            replication_factor: 1,
            configs: Some(vec![Default::default()]),
            ..CreatableTopicResult::default()
        };
        let topics = vec![topic("a"), topic("b")];
        let response = CreateTopicsResponse { topics, ..CreateTopicsResponse::default() };
        let without_configs = BTreeSet::from(["b".to_owned()]);
        let denials = DeniedItems::CreateTopics { denied: vec![topic("c")], without_configs };
        let ResponseBody::CreateTopics(response) = denials.add_to(response.into()) else {
            panic!("expected a response for the same API");
        };
        let found = response.topics.iter().map(|topic| {
            let configs = topic.configs.as_ref().map_or(0, Vec::len);
            (&*topic.name, topic.topic_config_error_code, topic.num_partitions, configs)
        });
        let expected = [("a", 0, 3, 1), ("b", 29, -1, 0), ("c", 0, 3, 1)];
        assert_eq!(found.collect::<Vec<_>>(), expected);
    }
}
