//! Handles the `BROKER_LOGGER` resources in IncrementalAlterConfigs. Log levels are local to each
//! node and are not stored by the controller.

use ottla_ids::NodeId;
use ottla_metadata::ResourceType;
use ottla_wire::ErrorCode;
use ottla_wire::messages::IncrementalAlterConfigsRequest;
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;

use crate::log_levels::{LEVELS, Logging, ROOT};

type ResourceError = (ErrorCode, String);

/// Removes the logger resources from a request and applies them. Returns each result with its index
/// in the request. `is_allowed` returns whether the client may alter the cluster's settings.
pub(in crate::api) fn alter(
    node_id: NodeId,
    levels: &Logging,
    request: &mut IncrementalAlterConfigsRequest,
    is_allowed: impl Fn() -> bool,
) -> Vec<(usize, AlterConfigsResourceResponse)> {
    let is_logger = |resource: &AlterConfigsResource| {
        resource.resource_type == ResourceType::BrokerLogger.code()
    };
    if !request.resources.iter().any(is_logger) {
        return Vec::new();
    }
    let mut results = Vec::new();
    let mut others = Vec::new();
    for (index, resource) in std::mem::take(&mut request.resources).into_iter().enumerate() {
        if !is_logger(&resource) {
            others.push(resource);
            continue;
        }
        let altered = if is_allowed() {
            alter_one(node_id, levels, &resource, request.validate_only)
        } else {
            let code = ErrorCode::ClusterAuthorizationFailed;
            Err((code, code.message().to_owned()))
        };
        let (code, message) = match altered {
            Ok(()) => (ErrorCode::None, None),
            Err((code, message)) => (code, Some(message)),
        };
        let response = AlterConfigsResourceResponse {
            error_code: code.code(),
            error_message: message,
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            ..AlterConfigsResourceResponse::default()
        };
        results.push((index, response));
    }
    request.resources = others;
    results
}

/// Checks that the resource is this broker.
pub(in crate::api) fn require_this_broker(
    node_id: NodeId,
    name: &str,
) -> Result<(), ResourceError> {
    let reject = |message: String| Err((ErrorCode::InvalidRequest, message));
    if name.is_empty() {
        return reject("Broker id must not be empty".to_owned());
    }
    match name.parse::<NodeId>() {
        Err(_) => reject(format!("Broker id must be an integer, but it is: {name}")),
        Ok(id) if id != node_id => {
            reject(format!("Unexpected broker id, expected {node_id} but received {name}"))
        }
        Ok(_) => Ok(()),
    }
}

/// Like [`require_this_broker`], but with the messages that Kafka uses for alter requests.
fn require_this_broker_to_alter(node_id: NodeId, name: &str) -> Result<(), ResourceError> {
    let reject = |message: String| Err((ErrorCode::InvalidRequest, message));
    match name.parse::<NodeId>() {
        Err(_) => reject(format!("Node id must be an integer, but it is: {name}")),
        Ok(id) if id != node_id => {
            reject(format!("Unexpected node id. Expected {node_id}, but received {name}"))
        }
        Ok(_) => Ok(()),
    }
}

/// Applies either all of a resource's changes or none of them.
fn alter_one(
    node_id: NodeId,
    levels: &Logging,
    resource: &AlterConfigsResource,
    validate_only: bool,
) -> Result<(), ResourceError> {
    require_this_broker_to_alter(node_id, &resource.resource_name)?;
    let changes: Vec<LevelChange<'_>> = resource
        .configs
        .iter()
        .map(|config| parse_change(levels, config))
        .collect::<Result<_, _>>()?;
    if !validate_only {
        for LevelChange { target, level } in changes {
            levels.set(target, level);
        }
    }
    Ok(())
}

struct LevelChange<'a> {
    target: &'a str,
    level: Option<&'a str>,
}

fn parse_change<'a>(
    levels: &Logging,
    config: &'a AlterableConfig,
) -> Result<LevelChange<'a>, ResourceError> {
    let target = config.name.as_str();
    let invalid = |message: String| Err((ErrorCode::InvalidConfig, message));
    let unknown = || invalid(format!("Logger {target} does not exist!"));
    match config.config_operation {
        0 if !levels.exists(target) => unknown(),
        0 => {
            let level = config.value.as_deref().unwrap_or_default();
            if LEVELS.contains(&level) {
                return Ok(LevelChange { target, level: Some(level) });
            }
            invalid(format!(
                "Cannot set the log level of {target} to {level} as it is not a supported log \
                 level. Valid log levels are {}",
                LEVELS.join(", ")
            ))
        }
        1 if !levels.exists(target) => unknown(),
        1 if target == ROOT => {
            let message = format!("Removing the log level of the {ROOT} logger is not allowed");
            Err((ErrorCode::InvalidRequest, message))
        }
        1 => Ok(LevelChange { target, level: None }),
        operation => {
            let name = match operation {
                2 => "APPEND",
                3 => "SUBTRACT",
                _ => "UNKNOWN",
            };
            let message = format!("{name} operation is not allowed for the BROKER_LOGGER resource");
            Err((ErrorCode::InvalidRequest, message))
        }
    }
}
