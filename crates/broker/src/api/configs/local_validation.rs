//! Validates the configuration changes that only this broker's process can check, such as new
//! keystores and log directory paths.

use ottla_metadata::ResourceType;
use ottla_metadata::config::broker::LOG_DIRS;
use ottla_metadata::config::{BrokerValues, cordoned, list_items, listener};
use ottla_security::acl::Operation;
use ottla_wire::ErrorCode;
use ottla_wire::messages::IncrementalAlterConfigsRequest;
use ottla_wire::messages::incremental_alter_configs_request::AlterConfigsResource;
use ottla_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;

use crate::broker::Broker;
use crate::request::RequestContext;

/// Validates a proposed broker configuration. The error explains why it is invalid.
pub type ConfigValidator = Box<dyn Fn(&BrokerValues) -> Result<(), String> + Send + Sync>;

/// The `AlterConfigOp.OpType` codes for setting a value and for appending to a list.
const SET: i8 = 0;
const APPEND: i8 = 2;

/// This setting lists the broker's directory paths, which the controller does not know.
const CORDONED: &str = "cordoned.log.dirs";

/// Removes the resources that fail local validation from a request. Returns each error with its
/// index in the request. Unauthorized requests are not validated, because the controller rejects
/// them.
pub(in crate::api) fn take_invalid(
    broker: &Broker,
    context: &RequestContext,
    request: &mut IncrementalAlterConfigsRequest,
) -> Vec<(usize, AlterConfigsResourceResponse)> {
    let own_id = broker.node_id.to_string();
    let needs_validation = |resource: &AlterConfigsResource| {
        resource.resource_type == ResourceType::Broker.code()
            && resource.resource_name == own_id
            && resource.configs.iter().any(|config| is_validated_locally(&config.name))
    };
    if !request.resources.iter().any(needs_validation)
        || !context.is_allowed_on_cluster_quietly(broker, Operation::AlterConfigs)
    {
        return Vec::new();
    }
    let mut results = Vec::new();
    let mut others = Vec::new();
    for (index, resource) in std::mem::take(&mut request.resources).into_iter().enumerate() {
        let error =
            if needs_validation(&resource) { validation_error(broker, &resource) } else { None };
        let Some(reason) = error else {
            others.push(resource);
            continue;
        };
        let response = AlterConfigsResourceResponse {
            error_code: ErrorCode::InvalidRequest.code(),
            error_message: Some(reason),
            resource_type: resource.resource_type,
            resource_name: resource.resource_name,
            ..AlterConfigsResourceResponse::default()
        };
        results.push((index, response));
    }
    request.resources = others;
    results
}

fn is_validated_locally(name: &str) -> bool {
    name == CORDONED || name.starts_with("sasl.kerberos.") || listener::has_prefix(name)
}

/// Returns the reason if a change to this broker's configuration is invalid.
fn validation_error(broker: &Broker, resource: &AlterConfigsResource) -> Option<String> {
    let values = &broker.settings().values;
    let check = broker.config_validator.get();
    if let Some(reason) = check.and_then(|check| check(&apply_changes(values, resource)).err()) {
        return Some(format!(
            "Invalid value org.apache.kafka.common.config.ConfigException: {reason} for configuration Invalid \
             dynamic configuration"
        ));
    }
    let cordoned = resource.configs.iter().find(|config| {
        config.name == CORDONED && [SET, APPEND].contains(&config.config_operation)
    })?;
    let list = |text: &str| list_items(text).map(str::to_owned).collect::<Vec<_>>();
    let log_dirs = list(&values.text(LOG_DIRS).unwrap_or_default());
    let reason = cordoned::validation_error(&list(cordoned.value.as_deref()?), &log_dirs)?;
    Some(format!("requirement failed: {reason}"))
}

/// Returns the configuration that would result from a change.
fn apply_changes(values: &BrokerValues, resource: &AlterConfigsResource) -> BrokerValues {
    let changes = resource.configs.iter().map(|config| {
        let value = config.value.clone().filter(|_| config.config_operation == SET);
        (config.name.clone(), value)
    });
    values.with_overrides(changes)
}
