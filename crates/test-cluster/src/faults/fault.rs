//! A fault's definition. A fault that could never match is rejected, because a test would pass
//! without having tested anything.

use std::time::Duration;

use ottla_broker::supports_api;
use ottla_ids::NodeId;
use ottla_java::similar::nearest;
use ottla_wire::{ApiKey, ErrorCode};
use serde::Deserialize;

use super::errors::has_error_response;
use super::items::{Item, ItemFields};
use crate::error::{Error, unknown_node};
use crate::frames::Header;
use crate::millis::Millis;

/// The errors that librdkafka, or an earlier release of Kafka, names differently.
const OTHER_ERROR_NAMES: [(&str, ErrorCode); 11] = [
    ("UNKNOWN", ErrorCode::UnknownServerError),
    ("INVALID_MSG", ErrorCode::CorruptMessage),
    ("UNKNOWN_TOPIC_OR_PART", ErrorCode::UnknownTopicOrPartition),
    ("INVALID_MSG_SIZE", ErrorCode::InvalidFetchSize),
    ("NOT_LEADER_FOR_PARTITION", ErrorCode::NotLeaderOrFollower),
    ("MSG_SIZE_TOO_LARGE", ErrorCode::MessageTooLarge),
    ("STALE_CTRL_EPOCH", ErrorCode::StaleControllerEpoch),
    ("GROUP_LOAD_IN_PROGRESS", ErrorCode::CoordinatorLoadInProgress),
    ("GROUP_COORDINATOR_NOT_AVAILABLE", ErrorCode::CoordinatorNotAvailable),
    ("NOT_COORDINATOR_FOR_GROUP", ErrorCode::NotCoordinator),
    ("TOPIC_EXCEPTION", ErrorCode::InvalidTopicException),
];

/// The body of `POST /faults`.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Definition {
    api: Option<String>,
    topic: Option<String>,
    partition: Option<i32>,
    group: Option<String>,
    client_id: Option<String>,
    node: Option<i32>,
    count: Option<i64>,
    action: ActionName,
    error: Option<String>,
    ms: Option<Millis>,
}

#[derive(Clone, Copy, Debug, Deserialize, PartialEq, Eq)]
#[serde(rename_all = "kebab-case")]
enum ActionName {
    Error,
    Delay,
    Disconnect,
    LoseResponse,
}

/// The effect on a matching request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Action {
    /// Rejects the matching items without handling them.
    Error(ErrorCode),
    /// Handles the request, and holds back its response.
    Delay(Duration),
    /// Closes the connection without handling the request.
    Disconnect,
    /// Handles the request, and closes the connection instead of responding.
    LoseResponse,
}

/// A validated fault. A filter that is `None` matches everything.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Fault {
    api: Option<ApiKey>,
    topic: Option<String>,
    partition: Option<i32>,
    group: Option<String>,
    client_id: Option<String>,
    node: Option<NodeId>,
    /// The number of requests to affect, or `None` for no limit.
    pub count: Option<u64>,
    pub action: Action,
}

impl Fault {
    /// Validates a definition for a cluster with `nodes` brokers.
    pub(super) fn new(definition: Definition, nodes: u16) -> Result<Self, Error> {
        let action = action(&definition)?;
        let Definition { api, topic, partition, group, client_id, node, count, .. } = definition;
        if let Some(node) = node.filter(|node| !(1..=i32::from(nodes)).contains(node)) {
            return Err(Error::Invalid(unknown_node(node, nodes.into())));
        }
        if let Some(partition) = partition.filter(|partition| *partition < 0) {
            return Err(Error::Invalid(format!("`partition` is {partition}, which is negative")));
        }
        let count = match count.unwrap_or(1) {
            -1 => None,
            count @ 1.. => Some(count.unsigned_abs()),
            count => {
                let message = format!("`count` is {count}: specify a positive number, or -1");
                return Err(Error::Invalid(message));
            }
        };
        let fault = Self {
            api: api.as_deref().map(parse_api).transpose()?,
            topic,
            partition,
            group,
            client_id,
            node: node.map(NodeId),
            count,
            action,
        };
        fault.api.map_or(Ok(()), |api| fault.check_can_match(api))?;
        Ok(fault)
    }

    fn check_can_match(&self, api: ApiKey) -> Result<(), Error> {
        let fields = ItemFields::of(api);
        let filters = [
            ("topic", self.topic.is_some(), fields.has_topic),
            ("partition", self.partition.is_some(), fields.has_partition),
            ("group", self.group.is_some(), fields.has_group),
        ];
        if let Some((name, ..)) = filters.iter().find(|(_, is_set, exists)| *is_set && !exists) {
            return Err(Error::Invalid(format!(
                "{api} requests cannot be matched by `{name}`; `client_id` works for every API"
            )));
        }
        if matches!(self.action, Action::Error(_)) && !has_error_response(api) {
            return Err(Error::Invalid(format!("{api} does not support the action `error`")));
        }
        Ok(())
    }

    /// Returns true if the request's API, client and node match.
    pub(super) fn matches_header(&self, node: NodeId, header: &Header) -> bool {
        self.api.is_none_or(|api| api == header.api)
            && self.node.is_none_or(|own| own == node)
            && matches(self.client_id.as_deref(), Some(header.client_id.as_deref().unwrap_or("")))
    }

    /// Returns true if an item's topic, partition and group match.
    pub(super) fn matches_item(&self, item: Item<'_>) -> bool {
        matches(self.topic.as_deref(), item.topic)
            && matches(self.partition, item.partition)
            && matches(self.group.as_deref(), item.group)
    }

    /// Returns true if the fault selects topics or partitions.
    pub(super) fn selects_partitions(&self) -> bool {
        self.topic.is_some() || self.partition.is_some()
    }

    /// Returns true if the fault matches only requests that contain certain items.
    pub(super) fn selects_items(&self) -> bool {
        self.selects_partitions() || self.group.is_some()
    }
}

fn matches<T: PartialEq>(filter: Option<T>, value: Option<T>) -> bool {
    filter.is_none() || filter == value
}

fn action(definition: &Definition) -> Result<Action, Error> {
    let Definition { action, error, ms, .. } = definition;
    let invalid = |message: &str| Error::Invalid(message.to_owned());
    if error.is_some() && *action != ActionName::Error {
        return Err(invalid("`error` requires the action `error`"));
    }
    if ms.is_some() && *action != ActionName::Delay {
        return Err(invalid("`ms` requires the action `delay`"));
    }
    Ok(match action {
        ActionName::Error => {
            let missing = "the action `error` requires `error`, such as \"NOT_ENOUGH_REPLICAS\"";
            Action::Error(parse_error(error.as_deref().ok_or_else(|| invalid(missing))?)?)
        }
        ActionName::Delay => {
            let ms = ms.ok_or_else(|| invalid("the action `delay` requires `ms`"))?;
            Action::Delay(ms.0)
        }
        ActionName::Disconnect => Action::Disconnect,
        ActionName::LoseResponse => Action::LoseResponse,
    })
}

fn parse_api(name: &str) -> Result<ApiKey, Error> {
    let api = lookup("API", name, ApiKey::ALL, ApiKey::name)?;
    // The listener handles SASL requests before they reach the broker.
    if !supports_api(api) || matches!(api, ApiKey::SaslHandshake | ApiKey::SaslAuthenticate) {
        return Err(Error::Invalid(format!("faults cannot be injected into {api} requests")));
    }
    Ok(api)
}

fn parse_error(name: &str) -> Result<ErrorCode, Error> {
    if let Some((_, code)) = OTHER_ERROR_NAMES.iter().find(|(other, _)| *other == name) {
        return Err(Error::Invalid(format!("unknown error {name}; did you mean {}?", code.name())));
    }
    match lookup("error", name, ErrorCode::ALL, ErrorCode::name)? {
        ErrorCode::None => Err(Error::Invalid("NONE is not an error".to_owned())),
        code => Ok(code),
    }
}

/// Finds a value by its name, or suggests the nearest name.
fn lookup<T: Copy>(
    kind: &str,
    name: &str,
    values: &[T],
    name_of: fn(T) -> &'static str,
) -> Result<T, Error> {
    values.iter().copied().find(|value| name_of(*value) == name).ok_or_else(|| {
        let suggestion = nearest(name, values.iter().copied().map(name_of));
        let suggestion = suggestion.map(|known| format!("; did you mean {known}?"));
        Error::Invalid(format!("unknown {kind} {name}{}", suggestion.unwrap_or_default()))
    })
}
