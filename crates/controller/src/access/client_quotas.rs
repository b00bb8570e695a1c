//! AlterClientQuotas.

use std::collections::{BTreeMap, BTreeSet};

use ottla_security::quota::QuotaKey;
use ottla_security::quota::limits::{CLIENT_ID, CONNECTION_CREATION_RATE, IP, USER};
use ottla_wire::messages::alter_client_quotas_request::{EntryData, OpData};
use ottla_wire::messages::client_quota_record::EntityData;
use ottla_wire::messages::{
    AlterClientQuotasRequest, AlterClientQuotasResponse, ClientQuotaRecord, MetadataRecord,
    alter_client_quotas_response,
};

use crate::api_error::{ApiError, code_and_message};
use crate::controller::{Controller, ControllerResult, RECORDS_PER_REQUEST_MAX};

/// A quota entity as stored in records and in the image: a name per entity type, or `None` for the
/// type's default.
type Entity = BTreeMap<String, Option<String>>;

impl Controller {
    pub(crate) fn alter_client_quotas(
        &self,
        request: AlterClientQuotasRequest,
    ) -> ControllerResult {
        // Each entity gets one result. Its first entry takes effect even if a duplicate is
        // rejected.
        let mut result_indexes: BTreeMap<Entity, usize> = BTreeMap::new();
        let mut records = Vec::new();
        let mut results = Vec::new();
        for entry in &request.entries {
            let entity = parts_by_type(entry);
            if let Some(index) = result_indexes.get(&entity) {
                results[*index] = build_result(&entity, Err(duplicate_entity_error(&entity)));
                continue;
            }
            let decision =
                check_entity(&entity).and_then(|()| self.alter_entity(&entity, &entry.ops));
            let outcome = decision.map(|decided| records.extend(decided));
            results.push(build_result(&entity, outcome));
            result_indexes.insert(entity, results.len() - 1);
        }
        if records.len() > RECORDS_PER_REQUEST_MAX {
            let rejected = |entity| build_result(entity, Err(ApiError::too_many_records()));
            results = result_indexes.keys().map(rejected).collect();
            records.clear();
        }
        if request.validate_only {
            records.clear();
        }
        let response =
            AlterClientQuotasResponse { entries: results, ..AlterClientQuotasResponse::default() };
        ControllerResult::new(records, response)
    }

    fn alter_entity(
        &self,
        entity: &Entity,
        operations: &[OpData],
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        let known = self.image.security.client_quotas.get(entity);
        let mut keys = BTreeSet::new();
        let mut records = Vec::new();
        for OpData { key, value, remove, .. } in operations {
            if !keys.insert(key) {
                return Err(duplicate_entity_error(entity));
            }
            let current = known.and_then(|limits| limits.get(key));
            if !remove {
                check_value(entity, key, *value)?;
            }
            let changes = if *remove { current.is_some() } else { current != Some(value) };
            if changes {
                records.push(MetadataRecord::ClientQuota(ClientQuotaRecord {
                    entity: parts(entity),
                    key: key.clone(),
                    value: if *remove { 0.0 } else { *value },
                    remove: *remove,
                    ..ClientQuotaRecord::default()
                }));
            }
        }
        Ok(records)
    }
}

fn parts_by_type(entry: &EntryData) -> Entity {
    let parts = entry.entity.iter();
    parts.map(|part| (part.entity_type.clone(), part.entity_name.clone())).collect()
}

/// Validates a quota entity.
fn check_entity(entity: &Entity) -> Result<(), ApiError> {
    let reject = |message: String| Err(ApiError::invalid_request(message));
    for (kind, name) in entity {
        if ![USER, CLIENT_ID, IP].contains(&kind.as_str()) {
            return reject(format!("Unhandled client quota entity type: {kind}"));
        }
        if name.as_deref() == Some("") {
            return reject(format!("Empty {kind} not supported"));
        }
    }
    if entity.is_empty() {
        return reject("Invalid empty client quota entity".to_owned());
    }
    if entity.contains_key(IP) && entity.len() > 1 {
        return reject(
            "Invalid quota entity combination, IP entity shouldnot be combined with User or ClientId"
                .to_owned(),
        );
    }
    Ok(())
}

fn check_value(entity: &Entity, key: &str, value: f64) -> Result<(), ApiError> {
    let reject = |message: String| Err(ApiError::invalid_request(message));
    let is_known = if entity.contains_key(IP) {
        key == CONNECTION_CREATION_RATE
    } else {
        QuotaKey::ALL.iter().any(|known| known.name() == key)
    };
    if !is_known {
        return reject(format!("Invalid configuration key {key}"));
    }
    if !value.is_finite() {
        return reject(format!("Quota {key} must be a finite number"));
    }
    if value <= 0.0 {
        return reject(format!("Quota {key} must be greater than 0"));
    }
    let (kind, max) = match key {
        CONNECTION_CREATION_RATE => ("an INT", f64::from(i32::MAX)),
        "producer_byte_rate" | "consumer_byte_rate" => ("a LONG", i64::MAX as f64),
        _ => return Ok(()),
    };
    if value > max {
        return reject(format!("Proposed value for {key} is too large for {kind}."));
    }
    if value % 1.0 > 1e-6 {
        return reject(format!("{key} cannot be a fractional value."));
    }
    Ok(())
}

fn parts(entity: &Entity) -> Vec<EntityData> {
    let part = |(kind, name): (&String, &Option<String>)| EntityData {
        entity_type: kind.clone(),
        entity_name: name.clone(),
        ..EntityData::default()
    };
    entity.iter().map(part).collect()
}

/// Builds the error for a duplicate entity or quota key.
fn duplicate_entity_error(entity: &Entity) -> ApiError {
    let parts = entity
        .iter()
        .map(|(kind, name)| format!("{kind}={}", name.as_deref().unwrap_or("null")))
        .collect::<Vec<_>>()
        .join(", ");
    let message = format!("Ignoring duplicate entity ClientQuotaEntity(entries={{{parts}}})");
    ApiError::invalid_request(message)
}

fn build_result(
    entity: &Entity,
    outcome: Result<(), ApiError>,
) -> alter_client_quotas_response::EntryData {
    let (error_code, error_message) = code_and_message(outcome);
    let entity = entity.iter().map(|(kind, name)| alter_client_quotas_response::EntityData {
        entity_type: kind.clone(),
        entity_name: name.clone(),
        ..Default::default()
    });
    alter_client_quotas_response::EntryData {
        error_code,
        error_message,
        entity: entity.collect(),
        ..Default::default()
    }
}
