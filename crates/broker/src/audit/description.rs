//! The resources that a request changes, and the outcome for each. Performs no I/O.
//!
//! Most descriptions come from [`crate::activity`], which names settings but omits their values.

use std::collections::BTreeMap;

use ottla_audit::Resource;
use ottla_metadata::MetadataImage;
use ottla_security::acl::{CLUSTER_NAME, ResourceType};
use ottla_wire::messages::{RequestBody, ResponseBody};
use ottla_wire::{ApiKey, ErrorCode, Uuid};

use super::partition_values::PartitionValues;
use super::rejection::error_response;
use crate::accounts::TokenFinder;
use crate::activity::{Change, Changes, RequestedChanges};
use crate::authorization::configured_resource;

/// A summary of a request, kept until its response arrives.
pub(super) struct Description {
    api: ApiKey,
    details: RequestedChanges,
    values: PartitionValues,
    is_validation: bool,
    /// Stands for the request if the response does not list its items.
    subject: Resource,
    /// The names of the topics that the request identifies by ID.
    topic_names: BTreeMap<Uuid, String>,
    requested: Vec<Resource>,
}

impl Description {
    pub(super) fn new(
        request: &RequestBody,
        version: i16,
        image: &MetadataImage,
        tokens: &TokenFinder,
    ) -> Self {
        let details = RequestedChanges::in_full(request);
        let subject =
            changed_token(request, image, tokens).unwrap_or_else(|| subject(request, &details));
        let mut description = Self {
            api: request.api_key(),
            details,
            values: PartitionValues::default(),
            is_validation: RequestedChanges::is_validate_only(request),
            subject,
            topic_names: topic_names(request, image),
            requested: Vec::new(),
        };
        description.values =
            PartitionValues::new(request, |name, id| description.topic_name(Some(name), id));
        // A response that reports success for every item lists what was requested.
        let assumed = error_response(request, version, ErrorCode::None);
        let items = assumed.map(|response| description.items(&response)).unwrap_or_default();
        description.requested = items.into_iter().map(|(resource, _)| resource).collect();
        if description.requested.is_empty() {
            description.requested.push(description.subject.clone());
        }
        description
    }

    /// Returns true if the request only validates its changes.
    pub(super) fn is_validation(&self) -> bool {
        self.is_validation
    }

    /// Returns the resources in the request. There is at least one.
    pub(super) fn requested(&self) -> Vec<Resource> {
        self.requested.clone()
    }

    /// Returns each resource with its error code. There is at least one.
    pub(super) fn outcomes(&self, response: &ResponseBody) -> Vec<(Resource, i16)> {
        let code = top_level_error(response);
        let items = if code == 0 { self.items(response) } else { Vec::new() };
        if !items.is_empty() {
            return items;
        }
        self.requested().into_iter().map(|resource| (resource, code)).collect()
    }

    fn items(&self, response: &ResponseBody) -> Vec<(Resource, i16)> {
        let group = self.subject.name.as_str();
        let changes = match response {
            ResponseBody::DeleteTopics(response) => {
                let deleted = response.responses.iter().map(|topic| {
                    let name = self.topic_name(topic.name.as_deref(), topic.topic_id);
                    (Resource::new(Resource::TOPIC, &name).with_change("delete"), topic.error_code)
                });
                return deleted.collect();
            }
            ResponseBody::CreateDelegationToken(response) if !response.token_id.is_empty() => {
                let owner = format!("{}:{}", response.principal_type, response.principal_name);
                let principals = owner + self.details.description("");
                return vec![(
                    token(&response.token_id, "create", &principals),
                    response.error_code,
                )];
            }
            ResponseBody::DescribeConfigs(response) => {
                let described = response.results.iter().filter_map(|result| {
                    let kind = ottla_metadata::ResourceType::from_code(result.resource_type)?;
                    let (kind, name, denial) = configured_resource(kind, &result.resource_name);
                    // The event shows only whether the request was authorized.
                    let code =
                        if result.error_code == denial.code() { denial } else { ErrorCode::None };
                    Some((acl_resource(kind, name), code.code()))
                });
                return described.collect();
            }
            ResponseBody::OffsetCommit(response) => {
                let mut changes = Changes::new(self.api);
                for topic in &response.topics {
                    let name = self.topic_name(Some(&topic.name), topic.topic_id);
                    let codes = topic.partitions.iter();
                    let codes = codes.map(|entry| (entry.partition_index, entry.error_code));
                    let action = format!("set offsets in {name}");
                    changes.add_partitions(Some(group), &name, &action, codes.collect());
                }
                changes
            }
            ResponseBody::AlterReplicaLogDirs(response) => {
                let mut changes = Changes::new(self.api);
                for topic in &response.results {
                    let codes = topic.partitions.iter();
                    let codes = codes.map(|entry| (entry.partition_index, entry.error_code));
                    let action = "move to another log directory";
                    let name = &topic.topic_name;
                    changes.add_partitions(None, name, action, codes.collect());
                }
                changes
            }
            ResponseBody::WriteTxnMarkers(response) => {
                let mut changes = Changes::new(self.api);
                for marker in &response.markers {
                    let producer = marker.producer_id.to_string();
                    let result = self.details.description(&producer);
                    let action = format!("end the transaction of producer {producer} ({result})");
                    for topic in &marker.topics {
                        let codes = topic.partitions.iter();
                        let codes = codes.map(|entry| (entry.partition_index, entry.error_code));
                        changes.add_partitions(None, &topic.name, &action, codes.collect());
                    }
                }
                changes
            }
            ResponseBody::DeleteRecords(response) => Changes::for_deleted_records(response),
            ResponseBody::DeleteGroups(response) => Changes::for_deleted_groups(response),
            ResponseBody::OffsetDelete(response) => Changes::for_deleted_offsets(group, response),
            ResponseBody::AlterShareGroupOffsets(response) => {
                Changes::for_reset_share_offsets(group, response)
            }
            ResponseBody::DeleteShareGroupOffsets(response) => {
                Changes::for_deleted_share_offsets(group, response)
            }
            _ => Changes::from_response(self.api, &self.details, response),
        };
        changes.into_items().into_iter().map(|change| self.item(change)).collect()
    }

    fn item(&self, change: Change) -> (Resource, i16) {
        let resource = match &change.subject {
            Some((kind, name)) => Resource::new(kind, name),
            None => acl_resource(change.resource, &change.name),
        };
        let mut description = change.description;
        // Repeated denials are folded only if they are equal.
        if change.error_code == 0
            && let Some((topic, partitions)) = &change.partitions
            && let Some(values) = self.values.describe(topic, partitions)
        {
            description = format!("{description}, to: {values}");
        }
        (resource.with_change(description), change.error_code)
    }

    /// Returns a topic's name, or its ID if the name is unknown.
    fn topic_name(&self, name: Option<&str>, id: Uuid) -> String {
        let name = name.filter(|name| !name.is_empty()).map(str::to_owned);
        name.or_else(|| self.topic_names.get(&id).cloned()).unwrap_or_else(|| id.to_string())
    }
}

/// Converts a resource that ACLs refer to.
pub(super) fn acl_resource(kind: ResourceType, name: &str) -> Resource {
    Resource::new(&kind.name().to_ascii_lowercase(), name)
}

/// Returns the delegation token that a request renews or expires, if it exists.
fn changed_token(
    request: &RequestBody,
    image: &MetadataImage,
    tokens: &TokenFinder,
) -> Option<Resource> {
    let (action, hmac) = match request {
        RequestBody::RenewDelegationToken(request) => ("renew", &request.hmac),
        RequestBody::ExpireDelegationToken(request) => ("expire", &request.hmac),
        _ => return None,
    };
    tokens.find(image, hmac).map(|found| token(&found.token_id, action, &found.owner))
}

fn token(id: &str, action: &str, owner: &str) -> Resource {
    acl_resource(ResourceType::DelegationToken, id)
        .with_change(format!("{action} a delegation token for {owner}"))
}

fn subject(request: &RequestBody, details: &RequestedChanges) -> Resource {
    let group = |id: &str| acl_resource(ResourceType::Group, id);
    let cluster = acl_resource(ResourceType::Cluster, CLUSTER_NAME);
    match request {
        RequestBody::OffsetCommit(request) => group(&request.group_id),
        RequestBody::OffsetDelete(request) => group(&request.group_id),
        RequestBody::AlterShareGroupOffsets(request) => group(&request.group_id),
        RequestBody::DeleteShareGroupOffsets(request) => group(&request.group_id),
        RequestBody::ElectLeaders(_) => cluster.with_change(details.description("")),
        RequestBody::UnregisterController(request) => {
            cluster.with_change(format!("unregister controller {}", request.controller_id))
        }
        RequestBody::CreateDelegationToken(request) => match &request.owner_principal_name {
            Some(owner) if !owner.is_empty() => {
                cluster.with_change(format!("create a delegation token for {owner}"))
            }
            _ => cluster.with_change("create a delegation token"),
        },
        _ => cluster,
    }
}

fn topic_names(request: &RequestBody, image: &MetadataImage) -> BTreeMap<Uuid, String> {
    let ids: Vec<Uuid> = match request {
        RequestBody::DeleteTopics(request) => {
            request.topics.iter().map(|topic| topic.topic_id).collect()
        }
        RequestBody::OffsetCommit(request) => {
            request.topics.iter().map(|topic| topic.topic_id).collect()
        }
        _ => Vec::new(),
    };
    let topics = ids.into_iter().filter_map(|id| image.topics.by_id(id));
    topics.map(|topic| (topic.id, topic.name.to_string())).collect()
}

/// Returns the error code that applies to a whole request, or 0.
fn top_level_error(response: &ResponseBody) -> i16 {
    match response {
        ResponseBody::AlterPartitionReassignments(response) => response.error_code,
        ResponseBody::AlterShareGroupOffsets(response) => response.error_code,
        ResponseBody::CreateDelegationToken(response) => response.error_code,
        ResponseBody::DeleteShareGroupOffsets(response) => response.error_code,
        ResponseBody::DescribeAcls(response) => response.error_code,
        ResponseBody::DescribeQuorum(response) => response.error_code,
        ResponseBody::ElectLeaders(response) => response.error_code,
        ResponseBody::ExpireDelegationToken(response) => response.error_code,
        ResponseBody::ListPartitionReassignments(response) => response.error_code,
        ResponseBody::OffsetDelete(response) => response.error_code,
        ResponseBody::RenewDelegationToken(response) => response.error_code,
        ResponseBody::UnregisterController(response) => response.error_code,
        _ => 0,
    }
}
