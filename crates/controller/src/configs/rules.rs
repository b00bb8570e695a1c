//! Validates a resource's complete configuration, with Kafka's error messages.

use ottla_metadata::config::{
    Kind, Layers, ServerConfig, TopicSetting, Values, broker, cordoned, list_items, topic,
};
use ottla_metadata::{ConfigResource, ResourceType};
use ottla_wire::ErrorCode;

use crate::api_error::ApiError;

/// Rejects an invalid configuration. `values` is the resource's complete proposed configuration,
/// and `layers` holds the current broker configuration.
pub(crate) fn validate(
    server: &ServerConfig,
    layers: Layers<'_>,
    resource: &ConfigResource,
    values: &Values,
) -> Result<(), ApiError> {
    match resource.kind {
        ResourceType::Topic => {
            if resource.name.is_empty() {
                return Err(ApiError::invalid_request("Default topic resources are not allowed."));
            }
            crate::topics::validate_name(&resource.name)
                .map_err(|message| ApiError::new(ErrorCode::InvalidTopicException, message))?;
            validate_topic(values).map_err(invalid_config)
        }
        ResourceType::Broker => super::brokers::validate(layers, &resource.name, values),
        ResourceType::ClientMetrics => super::client_metrics::validate(&resource.name, values),
        ResourceType::Group => {
            if resource.name.is_empty() {
                return Err(ApiError::invalid_request("Default group resources are not allowed."));
            }
            super::groups::validate(server, values).map_err(invalid_config)
        }
        ResourceType::BrokerLogger => {
            Err(ApiError::invalid_request("Unknown resource type BROKER_LOGGER"))
        }
    }
}

pub(super) fn invalid_config(message: String) -> ApiError {
    ApiError::new(ErrorCode::InvalidConfig, message)
}

/// Returns true for settings of type LIST, which support append and subtract.
pub(crate) fn is_list(kind: ResourceType, name: &str) -> bool {
    let found = match kind {
        ResourceType::Topic => topic::find(name).map(|entry| entry.key.kind),
        ResourceType::Broker => broker::find(name).map(|entry| entry.key.kind),
        // Kafka's controller does not know the setting types for these resources.
        ResourceType::BrokerLogger | ResourceType::ClientMetrics | ResourceType::Group => None,
    };
    found == Some(Kind::List)
}

/// Returns a setting's default, which is the starting point for list operations.
pub(crate) fn default_of(kind: ResourceType, name: &str) -> Option<&'static str> {
    match kind {
        ResourceType::Topic => topic::find(name)?.key.default,
        ResourceType::Broker => broker::find(name)?.key.default,
        _ => None,
    }
}

/// Checks that `cordoned.log.dirs` lists only directories from `log.dirs`.
pub(super) fn check_cordoned(server: &ServerConfig, values: &Values) -> Result<(), ApiError> {
    let cordoned =
        values.get(broker::CORDONED_LOG_DIRS.name()).map(String::as_str).unwrap_or_default();
    let cordoned: Vec<String> = list_items(cordoned).map(str::to_owned).collect();
    match cordoned::validation_error(&cordoned, &server.list(broker::LOG_DIRS)) {
        None => Ok(()),
        Some(why) => Err(ApiError::invalid_request(format!("requirement failed: {why}"))),
    }
}

fn validate_topic(values: &Values) -> Result<(), String> {
    for name in values.keys() {
        if topic::find(name).is_none() {
            return Err(format!("Unknown topic config name: {name}"));
        }
    }
    for (name, value) in values {
        if let Some(entry) = topic::find(name) {
            entry.key.validate(value).map_err(|invalid| invalid.to_string())?;
        }
    }
    validate_topic_as_a_whole(values)
}

/// Checks constraints between individually valid settings.
fn validate_topic_as_a_whole(values: &Values) -> Result<(), String> {
    let number = |setting: TopicSetting<i64>| {
        let own = values.get(setting.name()).map(String::as_str);
        own.or(setting.key().default)?.trim().parse::<i64>().ok()
    };
    if let (Some(min), Some(max)) =
        (number(topic::MIN_COMPACTION_LAG_MS), number(topic::MAX_COMPACTION_LAG_MS))
        && min > max
    {
        return Err(format!(
            "conflict topic config setting min.compaction.lag.ms ({min}) > max.compaction.lag.ms ({max})"
        ));
    }
    Ok(())
}
