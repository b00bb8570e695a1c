//! Validates AlterConfigs and IncrementalAlterConfigs on the broker, before they are forwarded to
//! the controller.
//!
//! The broker rejects duplicate resources and settings, null values, unknown resource types, other
//! brokers' IDs, and list operations on settings that are not lists.

use std::collections::HashMap;

use ottla_ids::NodeId;
use ottla_settings::Kind;
use ottla_wire::ErrorCode;
use ottla_wire::messages::alter_configs_request::AlterConfigsResource;
use ottla_wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use ottla_wire::messages::incremental_alter_configs_request::AlterConfigsResource as IncrementalResource;
use ottla_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse as IncrementalResponse;
use ottla_wire::messages::{AlterConfigsRequest, IncrementalAlterConfigsRequest};

use super::broker as broker_keys;
use super::broker::OTTLA_DECOMMISSION;
use crate::ResourceType;

/// `AlterConfigOp.OpType` for a deletion, which needs no value.
const DELETE: i8 = 1;

/// `AlterConfigOp.OpType` for adding to a list.
const APPEND: i8 = 2;

/// `AlterConfigOp.OpType` for removing from a list.
const SUBTRACT: i8 = 3;

/// A change to one setting.
struct Change<'a> {
    name: &'a str,
    operation: i8,
    lacks_value: bool,
}

type ResourceError = (ErrorCode, String);

/// Removes the invalid resources from a request sent to this node. Returns their error responses,
/// each with the resource's original index.
#[must_use]
pub fn take_invalid(
    node_id: NodeId,
    request: &mut AlterConfigsRequest,
) -> Vec<(usize, AlterConfigsResourceResponse)> {
    let rejected = extract_invalid(
        &mut request.resources,
        |resource| (resource.resource_type, &resource.resource_name),
        |resource, is_duplicate| {
            let changes = resource.configs.iter().map(|config| Change {
                name: &config.name,
                operation: 0,
                lacks_value: config.value.is_none(),
            });
            let kind = resource.resource_type;
            let name = &resource.resource_name;
            let allows_loggers = false;
            validation_error(node_id, kind, name, allows_loggers, is_duplicate, changes.collect())
        },
    );
    let to_response =
        |(at, resource, (code, message)): (usize, AlterConfigsResource, ResourceError)| {
            let to_response = AlterConfigsResourceResponse {
                error_code: code.code(),
                error_message: Some(message),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name,
                ..AlterConfigsResourceResponse::default()
            };
            (at, to_response)
        };
    rejected.into_iter().map(to_response).collect()
}

/// Like [`take_invalid`], but for IncrementalAlterConfigs.
#[must_use]
pub fn take_invalid_incremental(
    node_id: NodeId,
    request: &mut IncrementalAlterConfigsRequest,
) -> Vec<(usize, IncrementalResponse)> {
    let rejected = extract_invalid(
        &mut request.resources,
        |resource| (resource.resource_type, &resource.resource_name),
        |resource, is_duplicate| {
            let changes = resource.configs.iter().map(|config| Change {
                name: &config.name,
                operation: config.config_operation,
                lacks_value: config.value.is_none() && config.config_operation != DELETE,
            });
            let kind = resource.resource_type;
            let name = &resource.resource_name;
            let allows_loggers = true;
            validation_error(node_id, kind, name, allows_loggers, is_duplicate, changes.collect())
        },
    );
    let to_response =
        |(at, resource, (code, message)): (usize, IncrementalResource, ResourceError)| {
            let to_response = IncrementalResponse {
                error_code: code.code(),
                error_message: Some(message),
                resource_type: resource.resource_type,
                resource_name: resource.resource_name,
                ..IncrementalResponse::default()
            };
            (at, to_response)
        };
    rejected.into_iter().map(to_response).collect()
}

/// Removes the rejected resources and returns each with its index and error. The remaining
/// resources keep their order.
fn extract_invalid<Resource>(
    resources: &mut Vec<Resource>,
    key: impl Fn(&Resource) -> (i8, &String),
    validate: impl Fn(&Resource, bool) -> Option<ResourceError>,
) -> Vec<(usize, Resource, ResourceError)> {
    let mut times: HashMap<(i8, &String), usize> = HashMap::new();
    for resource in resources.iter() {
        *times.entry(key(resource)).or_default() += 1;
    }
    let is_duplicate = |resource| times.get(&key(resource)).is_some_and(|times| *times > 1);
    let errors: Vec<Option<ResourceError>> =
        resources.iter().map(|resource| validate(resource, is_duplicate(resource))).collect();
    let mut rejected = Vec::new();
    for (at, (resource, validate)) in std::mem::take(resources).into_iter().zip(errors).enumerate()
    {
        match validate {
            None => resources.push(resource),
            Some(validate) => rejected.push((at, resource, validate)),
        }
    }
    rejected
}

/// Returns the first validation error for a resource, checking in the same order as Kafka.
fn validation_error(
    node_id: NodeId,
    kind: i8,
    name: &str,
    allows_loggers: bool,
    is_duplicate: bool,
    changes: Vec<Change<'_>>,
) -> Option<ResourceError> {
    let invalid = |message: String| Some((ErrorCode::InvalidRequest, message));
    if is_duplicate {
        return invalid("Each resource must appear at most once.".to_owned());
    }
    let nulls: Vec<&str> =
        changes.iter().filter(|change| change.lacks_value).map(|change| change.name).collect();
    if !nulls.is_empty() {
        return invalid(format!("Null value not supported for : {}", nulls.join(", ")));
    }
    let mut names: Vec<&str> = changes.iter().map(|change| change.name).collect();
    names.sort_unstable();
    names.dedup();
    if names.len() < changes.len() {
        return invalid("Error due to duplicate config keys".to_owned());
    }
    // Any broker forwards a decommission, because the node itself may be dead or have no broker.
    let decommissioned = name.parse().ok().filter(|_| names == [OTTLA_DECOMMISSION.name()]);
    let node_id = decommissioned.unwrap_or(node_id);
    match ResourceType::from_code(kind) {
        Some(ResourceType::Broker) => check_broker_id(node_id, name)
            .map_or_else(|| changes.iter().find_map(check_list_operation), invalid),
        Some(ResourceType::BrokerLogger) if !allows_loggers => {
            invalid(format!("Unknown resource type {kind}"))
        }
        None => invalid(format!("Unknown resource type {kind}")),
        Some(_) => None,
    }
}

/// Rejects an append or subtract operation on a broker setting that is not a list.
fn check_list_operation(change: &Change<'_>) -> Option<ResourceError> {
    let name = change.name;
    let operation = match change.operation {
        APPEND => "append",
        SUBTRACT => "subtract",
        _ => return None,
    };
    let known = broker_keys::find(name).filter(|_| !broker_keys::QUOTAS.contains(&name));
    let message = match known {
        Some(entry) if entry.key.kind == Kind::List => return None,
        Some(_) => format!("Config value {operation} is not allowed for config key: {name}"),
        None => format!("Unknown config name: {name}"),
    };
    Some((ErrorCode::InvalidConfig, message))
}

/// Rejects another broker's ID. An empty name means all brokers.
fn check_broker_id(node_id: NodeId, name: &str) -> Option<String> {
    if name.is_empty() {
        return None;
    }
    match name.parse::<NodeId>() {
        Err(_) => Some(format!("Node id must be an integer, but it is: {name}")),
        Ok(id) if id != node_id => {
            Some(format!("Unexpected broker id, expected {node_id}, but received {name}"))
        }
        Ok(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use ottla_wire::messages::incremental_alter_configs_request::{
        AlterConfigsResource, AlterableConfig,
    };

    fn resource(
        kind: i8,
        name: &str,
        changes: &[(&str, i8, Option<&str>)],
    ) -> AlterConfigsResource {
        AlterConfigsResource {
            resource_type: kind,
            resource_name: name.to_owned(),
            configs: changes
                .iter()
                .map(|(name, operation, value)| AlterableConfig {
                    name: (*name).to_owned(),
                    config_operation: *operation,
                    value: value.map(str::to_owned),
                    ..AlterableConfig::default()
                })
                .collect(),
            ..AlterConfigsResource::default()
        }
    }

    #[test]
    fn rejections_have_kafkas_messages() {
        let cases = [
            (resource(2, "t", &[("a", 0, Some("1"))]), None),
            (resource(2, "t", &[("a", DELETE, None)]), None),
            (resource(2, "t", &[("a", 0, None)]), Some("Null value not supported for : a")),
            (
                resource(2, "t", &[("a", 0, Some("1")), ("a", DELETE, None)]),
                Some("Error due to duplicate config keys"),
            ),
            (resource(4, "1", &[]), None),
            (resource(4, "", &[]), None),
            (resource(4, "9", &[]), Some("Unexpected broker id, expected 1, but received 9")),
            (resource(4, "one", &[]), Some("Node id must be an integer, but it is: one")),
            (resource(8, "9", &[]), None),
            (
                resource(4, "", &[("log.retention.ms", APPEND, Some("1"))]),
                Some("Config value append is not allowed for config key: log.retention.ms"),
            ),
            (resource(4, "1", &[("nope", SUBTRACT, Some("1"))]), Some("Unknown config name: nope")),
            (
                resource(4, "", &[("leader.replication.throttled.rate", APPEND, Some("1"))]),
                Some("Unknown config name: leader.replication.throttled.rate"),
            ),
            (resource(4, "1", &[("log.cleanup.policy", APPEND, Some("compact"))]), None),
            (resource(2, "t", &[("retention.ms", APPEND, Some("1"))]), None),
            (resource(64, "x", &[]), Some("Unknown resource type 64")),
        ];
        for (resource, expected) in cases {
            let mut request = IncrementalAlterConfigsRequest {
                resources: vec![resource.clone()],
                ..IncrementalAlterConfigsRequest::default()
            };
            let rejected = take_invalid_incremental(NodeId(1), &mut request);
            let message =
                rejected.first().and_then(|(_, to_response)| to_response.error_message.clone());
            assert_eq!(message.as_deref(), expected, "{resource:?}");
            assert_eq!(request.resources.len() + rejected.len(), 1);
        }
    }

    #[test]
    fn resources_named_twice_are_rejected_twice() {
        let twice = resource(2, "t", &[]);
        let once = resource(2, "u", &[]);
        let mut request = IncrementalAlterConfigsRequest {
            resources: vec![twice.clone(), once.clone(), twice],
            ..IncrementalAlterConfigsRequest::default()
        };
        let rejected = take_invalid_incremental(NodeId(1), &mut request);
        let indexes: Vec<usize> = rejected.iter().map(|(at, _)| *at).collect();
        assert_eq!(indexes, [0, 2]);
        assert_eq!(request.resources, [once]);
    }
}
