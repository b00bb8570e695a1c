//! DescribeClientQuotas: returns the quotas whose entities match a filter.
//!
//! A filter has at most one component per entity type. Unless the filter is strict, matching
//! entities may have additional types.

use std::collections::BTreeMap;

use ottla_java::order::{sort_as_hash_map, sort_as_sized_hash_map};
use ottla_metadata::image::QuotaEntity;
use ottla_security::acl::Operation;
use ottla_security::quota::limits::{CLIENT_ID, IP, USER};
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_client_quotas_request::ComponentData;
use ottla_wire::messages::describe_client_quotas_response::{EntityData, EntryData, ValueData};
use ottla_wire::messages::{DescribeClientQuotasRequest, DescribeClientQuotasResponse};

use crate::broker::Broker;
use crate::request::RequestContext;

/// The entity names that a filter component matches.
#[derive(Clone, Debug, PartialEq)]
enum Match {
    /// Exactly this name, or the type's default entity if `None`.
    Exact(Option<String>),
    Any,
}

/// The error code and message for an invalid filter.
type FilterError = (ErrorCode, String);

/// Describes the quotas that the request's filter matches.
pub(crate) fn describe_client_quotas(
    broker: &Broker,
    context: &RequestContext,
    request: &DescribeClientQuotasRequest,
) -> DescribeClientQuotasResponse {
    let filter = if context.is_allowed_on_cluster(broker, Operation::DescribeConfigs) {
        parse_filter(&request.components)
    } else {
        let code = ErrorCode::ClusterAuthorizationFailed;
        Err((code, code.message().to_owned()))
    };
    let filter = match filter {
        Ok(filter) => filter,
        Err((code, message)) => {
            return DescribeClientQuotasResponse {
                error_code: code.code(),
                error_message: Some(message),
                entries: None,
                ..DescribeClientQuotasResponse::default()
            };
        }
    };
    let image = broker.image();
    let quotas = image.security.client_quotas.iter();
    let matching = quotas.filter(|(entity, _)| matches(entity, &filter, request.strict));
    let entries = matching.map(|(entity, limits)| describe_entity(entity, limits)).collect();
    DescribeClientQuotasResponse {
        // Kafka sends an empty message on success.
        error_message: Some(String::new()),
        entries: Some(entries),
        ..DescribeClientQuotasResponse::default()
    }
}

fn parse_filter(components: &[ComponentData]) -> Result<BTreeMap<&str, Match>, FilterError> {
    let invalid = |message: String| Err((ErrorCode::InvalidRequest, message));
    let mut filter = BTreeMap::new();
    for ComponentData { entity_type, match_type, r#match, .. } in components {
        let kind = entity_type.as_str();
        if kind.is_empty() {
            return invalid("Invalid empty entity type.".to_owned());
        }
        if filter.contains_key(kind) {
            return invalid(format!(
                "Entity type {kind} cannot appear more than once in the filter."
            ));
        }
        if ![USER, CLIENT_ID, IP].contains(&kind) {
            return Err((ErrorCode::UnsupportedVersion, format!("Unsupported entity type {kind}")));
        }
        let accepted = match (match_type, r#match) {
            (0, Some(name)) => Match::Exact(Some(name.clone())),
            (1, None) => Match::Exact(None),
            (2, None) => Match::Any,
            (0, None) => {
                return invalid(
                    "Request specified MATCH_TYPE_EXACT, but set match string to null.".to_owned(),
                );
            }
            (1 | 2, Some(_)) => {
                let name = if *match_type == 1 { "DEFAULT" } else { "SPECIFIED" };
                return invalid(format!(
                    "Request specified MATCH_TYPE_{name}, but also specified a match string."
                ));
            }
            _ => return invalid(format!("Unknown match type {match_type}")),
        };
        filter.insert(kind, accepted);
    }
    if filter.contains_key(IP) && filter.len() > 1 {
        return invalid(
            "Invalid entity filter component combination. IP filter component should not be used with user or clientId \
             filter component."
                .to_owned(),
        );
    }
    Ok(filter)
}

fn matches(entity: &QuotaEntity, filter: &BTreeMap<&str, Match>, is_strict: bool) -> bool {
    let accepts = |(kind, accepted): (&&str, &Match)| match (entity.get(*kind), accepted) {
        (None, _) => false,
        (Some(_), Match::Any) => true,
        (Some(name), Match::Exact(requested)) => name == requested,
    };
    (!is_strict || entity.len() == filter.len()) && filter.iter().all(accepts)
}

/// Lists the values in Kafka's order, which the tests of some clients assert.
fn describe_entity(entity: &QuotaEntity, limits: &BTreeMap<String, f64>) -> EntryData {
    let entity = entity.iter().map(|(entity_type, entity_name)| EntityData {
        entity_type: entity_type.clone(),
        entity_name: entity_name.clone(),
        ..EntityData::default()
    });
    let values = limits.iter().map(|(key, value)| ValueData {
        key: key.clone(),
        value: *value,
        ..ValueData::default()
    });
    // Kafka collects a new entity's values in one map, and copies them to a map without capacity.
    let mut values: Vec<_> = values.collect();
    sort_as_hash_map(&mut values, |value| &value.key);
    sort_as_sized_hash_map(&mut values, 0, |value| &value.key);
    EntryData { entity: entity.collect(), values, ..EntryData::default() }
}
