//! DescribeClientQuotas and AlterClientQuotas (KIP-546).

use ottla_wire::messages::alter_client_quotas_request::{
    EntityData as AlteredPart, EntryData as Altered, OpData,
};
use ottla_wire::messages::describe_client_quotas_request::ComponentData;
use ottla_wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, DescribeClientQuotasRequest,
};

use super::Admin;
use crate::cluster::Target;
use crate::error::{ApiError, Error, PerItem};

/// The entity to which quotas apply: `user`, `client-id`, both, or `ip`. Each entity type is paired
/// with a name, or with `None` for the default.
pub type QuotaEntity = Vec<(String, Option<String>)>;

/// The entity names that a filter component matches.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum QuotaMatch {
    /// This name.
    Name(String),
    /// The default.
    Default,
    /// Any name, and the default.
    Any,
}

/// A filter for quotas.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuotaFilter {
    /// The entity types that must be present, each with the names to match.
    pub components: Vec<(String, QuotaMatch)>,
    /// Whether to exclude entities that have additional entity types.
    pub is_strict: bool,
}

/// An entity's quotas.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientQuotas {
    /// The entity.
    pub entity: QuotaEntity,
    /// The values by quota name, such as `producer_byte_rate`.
    pub values: Vec<(String, f64)>,
}

/// Changes to an entity's quotas.
#[derive(Clone, Debug, PartialEq)]
pub struct QuotaAlteration {
    /// The entity.
    pub entity: QuotaEntity,
    /// The new values by quota name. `None` removes the quota.
    pub changes: Vec<(String, Option<f64>)>,
}

impl Admin {
    /// Returns the quotas of all matching entities, in the order in which the cluster lists them.
    pub async fn describe_client_quotas(
        &self,
        filter: &QuotaFilter,
    ) -> Result<Vec<ClientQuotas>, Error> {
        let component = |(entity_type, quota_match): &(String, QuotaMatch)| {
            let (match_type, name) = match quota_match {
                QuotaMatch::Name(name) => (0, Some(name.clone())),
                QuotaMatch::Default => (1, None),
                QuotaMatch::Any => (2, None),
            };
            ComponentData {
                entity_type: entity_type.clone(),
                match_type,
                r#match: name,
                ..ComponentData::default()
            }
        };
        let request = DescribeClientQuotasRequest {
            components: filter.components.iter().map(component).collect(),
            strict: filter.is_strict,
            ..DescribeClientQuotasRequest::default()
        };
        let response = self.cluster().send(&Target::Any, &request).await?;
        ApiError::check(response.error_code, response.error_message)?;
        let entries = response.entries.unwrap_or_default().into_iter().map(|entry| {
            let parts = entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name));
            let values = entry.values.into_iter().map(|value| (value.key, value.value));
            ClientQuotas { entity: parts.collect(), values: values.collect() }
        });
        Ok(entries.collect())
    }

    /// Changes quotas. Each entity's changes are applied atomically.
    pub async fn alter_client_quotas(
        &self,
        alterations: &[QuotaAlteration],
        validate_only: bool,
    ) -> Result<PerItem<QuotaEntity, ()>, Error> {
        let request = AlterClientQuotasRequest {
            entries: alterations.iter().map(to_wire).collect(),
            validate_only,
            ..AlterClientQuotasRequest::default()
        };
        let codes = |response: &AlterClientQuotasResponse| {
            response.entries.iter().map(|entry| entry.error_code).collect()
        };
        let response = self.send_to_controller(0, &request, codes).await?;
        let results = response.entries.into_iter().map(|entry| {
            let parts = entry.entity.into_iter().map(|part| (part.entity_type, part.entity_name));
            (parts.collect(), ApiError::check(entry.error_code, entry.error_message))
        });
        Ok(results.collect())
    }
}

fn to_wire(alteration: &QuotaAlteration) -> Altered {
    let part = |(entity_type, entity_name): &(String, Option<String>)| AlteredPart {
        entity_type: entity_type.clone(),
        entity_name: entity_name.clone(),
        ..AlteredPart::default()
    };
    let change = |(key, value): &(String, Option<f64>)| OpData {
        key: key.clone(),
        value: value.unwrap_or_default(),
        remove: value.is_none(),
        ..OpData::default()
    };
    Altered {
        entity: alteration.entity.iter().map(part).collect(),
        ops: alteration.changes.iter().map(change).collect(),
        ..Altered::default()
    }
}
