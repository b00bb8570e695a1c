//! DescribeConfigs: returns each setting's effective value, its source, and the values that it
//! overrides.
//!
//! - v1: synonyms
//! - v3: types and documentation
//!
//! A client can also request this broker's [`TopicReport`] for each topic.

use std::collections::HashSet;

use ottla_ids::NodeId;
use ottla_metadata::config::broker::CONFLUENT_SCHEMA_REGISTRY_URL;
use ottla_metadata::config::group::{self, CLIENT_METRICS_KEYS, GroupKey};
use ottla_metadata::config::resolve::{self, Layer, Values};
use ottla_metadata::config::topic::{self, TopicKey, Unit};
use ottla_metadata::config::{
    BrokerValues, Key, Kind, UpdateMode, broker as broker_keys, listener, without_logins,
};
use ottla_metadata::topic_report::TopicReport;
use ottla_metadata::{ConfigResource, MetadataImage, ResourceType, topic_name};
use ottla_security::acl::{self, Operation};
use ottla_wire::ErrorCode;
use ottla_wire::additions::Addition as _;
use ottla_wire::messages::describe_configs_request::DescribeConfigsResource;
use ottla_wire::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use ottla_wire::messages::{DescribeConfigsRequest, DescribeConfigsResponse};

use super::log_levels;
use crate::api::response_limits::ResponseBudget;
use crate::authorization::configured_resource;
use crate::broker::Broker;
use crate::log_levels::Logging;
use crate::request::RequestContext;

/// The state that a node describes settings from.
pub(super) struct ConfigState<'a> {
    pub node_id: NodeId,
    pub image: &'a MetadataImage,
    pub values: &'a BrokerValues,
    pub log_levels: &'a Logging,
}

/// # Errors
/// Returns the reason for closing the connection.
pub(crate) fn describe_configs(
    broker: &Broker,
    context: &RequestContext,
    request: &DescribeConfigsRequest,
) -> Result<DescribeConfigsResponse, String> {
    let node = ConfigState {
        node_id: broker.node_id,
        image: &broker.image(),
        values: &broker.settings().values,
        log_levels: &broker.log_levels,
    };
    let mut response = describe_resources(&node, request, |resource, name| {
        context.is_allowed(broker, Operation::DescribeConfigs, resource, name)
    })?;
    if TopicReport::is_asked_for(&request.unknown_tagged_fields) {
        // One report per topic bounds the response, even if the request repeats a name.
        let mut seen = HashSet::new();
        for result in &mut response.results {
            if result.error_code == ErrorCode::None.code()
                && ResourceType::from_code(result.resource_type) == Some(ResourceType::Topic)
                && seen.insert(result.resource_name.clone())
            {
                let report = topic_report(broker, context, &result.resource_name);
                result.unknown_tagged_fields.extend(report.field().ok());
            }
        }
    }
    Ok(response)
}

fn topic_report(broker: &Broker, context: &RequestContext, name: &str) -> TopicReport {
    let validated = broker.schema_validation.topic(name);
    let mut validation = validated.map(|topic| topic.counts.report()).unwrap_or_default();
    if let Some(rejection) = &mut validation.last_rejection
        && !context.is_allowed_quietly(broker, Operation::Read, acl::ResourceType::Topic, name)
    {
        rejection.reason = None;
    }
    let table = broker.table_reports.get().and_then(|source| source(name)).unwrap_or_default();
    TopicReport { validation, table }
}

/// Describes the resources for which `is_allowed` returns true.
///
/// # Errors
/// Returns the reason for closing the connection.
pub(super) fn describe_resources(
    node: &ConfigState<'_>,
    request: &DescribeConfigsRequest,
    is_allowed: impl Fn(acl::ResourceType, &str) -> bool,
) -> Result<DescribeConfigsResponse, String> {
    if request
        .resources
        .iter()
        .any(|resource| ResourceType::from_code(resource.resource_type).is_none())
    {
        return Ok(unknown_type_response(request));
    }
    let include = OptionalParts {
        synonyms: request.include_synonyms,
        documentation: request.include_documentation,
    };
    let result = |resource: &DescribeConfigsResource| {
        let mut result = DescribeConfigsResult {
            resource_type: resource.resource_type,
            resource_name: resource.resource_name.clone(),
            // Kafka sends an empty message on success.
            error_message: Some(String::new()),
            ..DescribeConfigsResult::default()
        };
        let configs = match authorization_error(resource, &is_allowed) {
            Some(code) => Err((code, code.message().to_owned())),
            None => configs(node, resource, include),
        };
        match configs {
            Ok(mut configs) => {
                // Like null, an empty list selects all settings.
                let requested = resource.configuration_keys.as_ref();
                if let Some(requested) = requested.filter(|requested| !requested.is_empty()) {
                    configs.retain(|config| requested.contains(&config.name));
                }
                result.configs = configs;
            }
            Err((code, message)) => {
                result.error_code = code.code();
                result.error_message = Some(message);
            }
        }
        result
    };
    let mut results = Vec::with_capacity(request.resources.len());
    let mut seen = HashSet::new();
    let mut budget = ResponseBudget::new();
    for resource in &request.resources {
        let result = result(resource);
        // Any string is a valid group name and a broker ID has many spellings, so these resources
        // always count against the budget.
        if !must_exist(resource) || !seen.insert((resource.resource_type, &resource.resource_name))
        {
            budget.take(result.configs.iter().map(estimated_size).sum())?;
        }
        results.push(result);
    }
    Ok(DescribeConfigsResponse { results, ..DescribeConfigsResponse::default() })
}

/// Returns an authorization error if the client may not describe the resource's configuration.
fn authorization_error(
    resource: &DescribeConfigsResource,
    is_allowed: impl Fn(acl::ResourceType, &str) -> bool,
) -> Option<ErrorCode> {
    let kind = ResourceType::from_code(resource.resource_type)?;
    let (resource, name, code) = configured_resource(kind, &resource.resource_name);
    (!is_allowed(resource, name)).then_some(code)
}

/// Builds the response to a request with an unknown resource type. Every resource gets an error.
fn unknown_type_response(request: &DescribeConfigsRequest) -> DescribeConfigsResponse {
    let results = request.resources.iter().map(|resource| DescribeConfigsResult {
        error_code: ErrorCode::InvalidRequest.code(),
        error_message: Some(ErrorCode::InvalidRequest.message().to_owned()),
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..DescribeConfigsResult::default()
    });
    DescribeConfigsResponse { results: results.collect(), ..DescribeConfigsResponse::default() }
}

/// Returns true for resource types whose valid names are limited to what exists in the cluster.
fn must_exist(resource: &DescribeConfigsResource) -> bool {
    ResourceType::from_code(resource.resource_type) == Some(ResourceType::Topic)
}

/// Estimates an entry's memory usage in bytes.
fn estimated_size(config: &DescribeConfigsResourceResult) -> usize {
    let text = |text: &Option<String>| text.as_ref().map_or(0, String::len);
    let synonyms = config.synonyms.iter().map(|synonym| {
        size_of::<DescribeConfigsSynonym>() + synonym.name.len() + text(&synonym.value)
    });
    size_of::<DescribeConfigsResourceResult>()
        + config.name.len()
        + text(&config.value)
        + text(&config.documentation)
        + synonyms.sum::<usize>()
}

/// Selects the optional fields to include in each entry.
#[derive(Clone, Copy)]
struct OptionalParts {
    synonyms: bool,
    documentation: bool,
}

type ResourceError = (ErrorCode, String);

fn configs(
    node: &ConfigState<'_>,
    resource: &DescribeConfigsResource,
    include: OptionalParts,
) -> Result<Vec<DescribeConfigsResourceResult>, ResourceError> {
    let name = resource.resource_name.as_str();
    match ResourceType::from_code(resource.resource_type) {
        Some(ResourceType::Topic) => topic_configs(node, name, include),
        Some(ResourceType::Broker) if name.is_empty() => Ok(cluster_configs(node, include)),
        Some(ResourceType::Broker) => {
            check_broker_id(node, name)?;
            Ok(broker_configs(node, include))
        }
        Some(ResourceType::Group) => group_configs(node, name, include),
        Some(ResourceType::ClientMetrics) => client_metrics_configs(node, name, include),
        Some(ResourceType::BrokerLogger) => logger_configs(node, name),
        None => Err((ErrorCode::InvalidRequest, ErrorCode::InvalidRequest.message().to_owned())),
    }
}

fn check_broker_id(node: &ConfigState<'_>, name: &str) -> Result<(), ResourceError> {
    let Ok(id) = name.parse::<NodeId>() else {
        let message = format!("Broker id must be an integer, but it is: {name}");
        return Err((ErrorCode::InvalidRequest, message));
    };
    if id == node.node_id {
        return Ok(());
    }
    let message = format!(
        "Unexpected broker id, expected {} or empty string, but received {name}",
        node.node_id
    );
    Err((ErrorCode::InvalidRequest, message))
}

fn topic_configs(
    node: &ConfigState<'_>,
    name: &str,
    include: OptionalParts,
) -> Result<Vec<DescribeConfigsResourceResult>, ResourceError> {
    if let Err(reason) = topic_name::check(name) {
        return Err((ErrorCode::InvalidTopicException, reason));
    }
    if node.image.topics.by_name(name).is_none() {
        let code = ErrorCode::UnknownTopicOrPartition;
        return Err((code, String::new()));
    }
    let overrides: Option<&Values> = node.image.configs.topic(name).map(AsRef::as_ref);
    let entry = |entry: &TopicKey| {
        let layers = resolve::described_topic_layers(entry, overrides, node.values.layers());
        DescribeConfigsResourceResult {
            value: Some(resolve::topic_value(entry, overrides, node.values.layers())),
            ..describe(&entry.key, layers, false, include)
        }
    };
    Ok(topic::described_keys(overrides).map(entry).collect())
}

/// Describes a group's settings. The group does not have to exist yet.
fn group_configs(
    node: &ConfigState<'_>,
    name: &str,
    include: OptionalParts,
) -> Result<Vec<DescribeConfigsResourceResult>, ResourceError> {
    if name.is_empty() {
        return Err((ErrorCode::InvalidRequest, "Group name must not be empty".to_owned()));
    }
    let overrides = overrides_for(node.image, ResourceType::Group, name);
    let entry = |entry: &GroupKey| {
        let entry = entry.in_cluster(node.image);
        let layers = resolve::group(&entry, overrides, node.values.layers());
        describe(&entry.key, layers, false, include)
    };
    Ok(group::described(overrides).map(entry).collect())
}

/// Describes the settings of a client metrics subscription. Default values have no synonyms.
fn client_metrics_configs(
    node: &ConfigState<'_>,
    name: &str,
    include: OptionalParts,
) -> Result<Vec<DescribeConfigsResourceResult>, ResourceError> {
    if name.is_empty() {
        let message = "Client metrics subscription name must not be empty".to_owned();
        return Err((ErrorCode::InvalidRequest, message));
    }
    let overrides = overrides_for(node.image, ResourceType::ClientMetrics, name);
    let entry = |key: &Key| match resolve::client_metrics(key, overrides) {
        Some(layer) => describe(key, vec![layer], false, include),
        None => DescribeConfigsResourceResult {
            value: key.default.map(str::to_owned),
            ..describe(key, Vec::new(), false, include)
        },
    };
    Ok(CLIENT_METRICS_KEYS.iter().map(entry).collect())
}

fn overrides_for<'a>(
    image: &'a MetadataImage,
    kind: ResourceType,
    name: &str,
) -> Option<&'a Values> {
    let resource = ConfigResource { kind, name: name.to_owned() };
    image.configs.get(&resource).map(AsRef::as_ref)
}

/// Returns the log level of each logger in this process.
fn logger_configs(
    node: &ConfigState<'_>,
    name: &str,
) -> Result<Vec<DescribeConfigsResourceResult>, ResourceError> {
    log_levels::require_this_broker(node.node_id, name)?;
    let entry = |(target, level): (String, String)| DescribeConfigsResourceResult {
        name: target,
        value: Some(level),
        config_source: resolve::ConfigSource::BrokerLogger.code(),
        ..DescribeConfigsResourceResult::default()
    };
    Ok(node.log_levels.all().into_iter().map(entry).collect())
}

fn broker_configs(
    node: &ConfigState<'_>,
    include: OptionalParts,
) -> Vec<DescribeConfigsResourceResult> {
    let known_configs = broker_keys::all()
        .filter(|entry| !broker_keys::is_plugin_setting(entry.key.name))
        .filter(|entry| is_listed(entry.key.name, node.values))
        .map(|entry| {
            let synonyms = broker_keys::synonyms(entry.key.name);
            let layers = resolve::broker(&entry.key, synonyms, node.values.layers());
            let value = own_value(&entry.key, &layers);
            let read_only = entry.update == UpdateMode::ReadOnly;
            DescribeConfigsResourceResult {
                value,
                ..describe(&entry.key, layers, read_only, include)
            }
        });
    let names = node.values.names().into_iter();
    known_configs.chain(names.filter_map(|name| other_config(name, node.values, include))).collect()
}

/// Placeholder definition for an unknown setting.
const UNKNOWN: Key = Key::new("", Kind::Password, "");

/// Describes a listener-prefixed setting or a plugin setting. The meaning of a plugin's value is
/// unknown, so it is treated as a secret.
fn other_config(
    name: &str,
    values: &BrokerValues,
    include: OptionalParts,
) -> Option<DescribeConfigsResourceResult> {
    let is_plugin_setting = broker_keys::is_plugin_setting(name);
    if (broker_keys::find(name).is_some() && !is_plugin_setting)
        || broker_keys::unsupported::contains(name)
    {
        return None;
    }
    let key = listener::key_of(name).filter(|_| !is_plugin_setting).map(|entry| &entry.key);
    let mut layers = values.layers().for_setting(name, Unit::Same);
    if let Some(key) = key {
        layers.extend(resolve::broker(key, &[], values.layers()));
    }
    let described = describe(key.unwrap_or(&UNKNOWN), layers, true, include);
    let config_type = if key.is_some() { described.config_type } else { 0 };
    Some(DescribeConfigsResourceResult { name: name.to_owned(), config_type, ..described })
}

/// Returns the value set under the setting's own name. Synonyms are ignored because their units can
/// differ, as with `log.retention.hours` and `log.retention.ms`.
fn own_value(key: &Key, layers: &[Layer]) -> Option<String> {
    let overrides = layers.iter().position(|layer| layer.name == key.name)?;
    resolve::effective_value(key, &layers[overrides..]).and_then(|value| visible_value(key, value))
}

/// Hides a secret, and the credentials in the schema registry's URLs.
fn visible_value(key: &Key, value: String) -> Option<String> {
    if key.name == CONFLUENT_SCHEMA_REGISTRY_URL.name() {
        return Some(without_logins(&value));
    }
    (!key.is_secret()).then_some(value)
}

/// Returns false for the settings that are listed only when they are set: Kafka's broker quotas,
/// which are dynamic-only, and Confluent's synonyms and the mirror settings, which Kafka 4.4 lacks.
fn is_listed(name: &str, values: &BrokerValues) -> bool {
    if broker_keys::QUOTAS.contains(&name) {
        return values.is_dynamic(name);
    }
    let is_extension = name.starts_with("confluent.") || name.starts_with("mirror.");
    !is_extension || values.layers().first_value(name).is_some()
}

/// Describes the cluster-wide dynamic broker settings that have been set explicitly.
fn cluster_configs(
    node: &ConfigState<'_>,
    include: OptionalParts,
) -> Vec<DescribeConfigsResourceResult> {
    let set = node.values.cluster().iter().filter_map(|(name, value)| {
        let entry = listener::key_of(name)?;
        let layer = Layer {
            name: name.clone(),
            value: Some(value.clone()),
            source: resolve::ConfigSource::DynamicDefaultBroker,
        };
        let described =
            describe(&entry.key, vec![layer], entry.update == UpdateMode::ReadOnly, include);
        Some(DescribeConfigsResourceResult { name: name.clone(), ..described })
    });
    set.collect()
}

fn describe(
    key: &Key,
    layers: Vec<Layer>,
    read_only: bool,
    include: OptionalParts,
) -> DescribeConfigsResourceResult {
    let shown = |value: Option<String>| value.and_then(|value| visible_value(key, value));
    let value = resolve::effective_value(key, &layers);
    let source = layers.first().map_or(resolve::ConfigSource::Default, |layer| layer.source);
    let mut synonyms = Vec::new();
    if include.synonyms {
        // A null default is not listed as a synonym.
        synonyms = layers
            .into_iter()
            .filter(|layer| layer.value.is_some())
            .map(|layer| DescribeConfigsSynonym {
                name: layer.name,
                value: shown(layer.value),
                source: layer.source.code(),
                ..DescribeConfigsSynonym::default()
            })
            .collect();
    }
    DescribeConfigsResourceResult {
        name: key.name.to_owned(),
        value: shown(value),
        read_only,
        config_source: source.code(),
        is_sensitive: key.is_secret(),
        synonyms,
        config_type: key.kind.code(),
        documentation: include.documentation.then(|| key.doc.to_owned()),
        ..DescribeConfigsResourceResult::default()
    }
}
