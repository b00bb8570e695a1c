//! IncrementalAlterConfigs. The operations are 0 (set), 1 (delete), 2 (append to a list) and 3
//! (subtract from a list).
//!
//! Resources are processed independently, so a rejected resource does not affect the others.

use std::collections::{BTreeMap, BTreeSet};

use ottla_metadata::{ConfigResource, ResourceType};
use ottla_wire::ErrorCode;
use ottla_wire::messages::incremental_alter_configs_request::{
    AlterConfigsResource, AlterableConfig,
};
use ottla_wire::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use ottla_wire::messages::{
    IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse, MetadataRecord,
};

use super::rules;
use crate::api_error::{ApiError, code_and_message};
use crate::controller::{Controller, ControllerResult, RECORDS_PER_REQUEST_MAX};
use crate::duplicates::unique_by_name;
use crate::replication::MIN_ISR;

impl Controller {
    pub(crate) fn incremental_alter_configs(
        &self,
        request: IncrementalAlterConfigsRequest,
    ) -> ControllerResult {
        let name = |resource: &AlterConfigsResource| {
            (resource.resource_type, resource.resource_name.clone())
        };
        let alter = |resource: &AlterConfigsResource| self.alter_resource(resource);
        let resources = &request.resources;
        let validate_only = request.validate_only;
        let (records, responses) =
            self.alter_each(resources, validate_only, name, alter, build_result);
        ControllerResult::new(
            records,
            IncrementalAlterConfigsResponse { responses, ..Default::default() },
        )
    }

    /// Alters each resource independently and returns the records and responses.
    pub(super) fn alter_each<Resource, Response>(
        &self,
        resources: &[Resource],
        validate_only: bool,
        name: impl Fn(&Resource) -> (i8, String),
        alter: impl Fn(&Resource) -> Result<Vec<MetadataRecord>, ApiError>,
        to_response: impl Fn(&Resource, Result<(), ApiError>) -> Response,
    ) -> (Vec<MetadataRecord>, Vec<Response>) {
        let mut records = Vec::new();
        let mut responses = Vec::new();
        for (resource, is_duplicate) in unique_by_name(resources, name) {
            let outcome = if is_duplicate {
                Err(ApiError::invalid_request("Duplicate resource."))
            } else {
                alter(resource)
            };
            responses.push(to_response(resource, outcome.map(|written| records.extend(written))));
            if records.len() > RECORDS_PER_REQUEST_MAX {
                let rejected = |each| to_response(each, Err(ApiError::too_many_records()));
                return (Vec::new(), resources.iter().map(rejected).collect());
            }
        }
        records.extend(self.clear_elr_records(&records));
        if validate_only {
            records.clear();
        }
        (records, responses)
    }

    fn alter_resource(
        &self,
        requested: &AlterConfigsResource,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        let resource = resource_of(requested.resource_type, &requested.resource_name)?;
        let current = self.current_overrides(&resource);
        // If a setting is changed more than once, the last change wins.
        let by_name: BTreeMap<&str, &AlterableConfig> =
            requested.configs.iter().map(|config| (config.name.as_str(), config)).collect();
        let mut changes = Vec::new();
        let mut unchanged = Vec::new();
        let mut confirms_min_isr = false;
        for (name, config) in by_name {
            let before = current.get(name);
            let after = changed_value(&resource, config, before.map(String::as_str))?;
            confirms_min_isr |= name == MIN_ISR && after.is_some() && after.as_ref() == before;
            // Setting a broker value again triggers a reload, since the file that it refers to may
            // have changed.
            if after.as_ref() != before || resource.kind == ResourceType::Broker {
                changes.push((name.to_owned(), after));
            } else if after.is_some() {
                unchanged.push(name);
            }
        }
        let mut records = self.client_config_records(&resource, changes)?;
        records.extend(self.pin_mirrored_settings(&resource, &unchanged));
        if confirms_min_isr {
            records.extend(self.fix_min_isr(&resource));
        }
        Ok(records)
    }
}

fn build_result(
    resource: &AlterConfigsResource,
    outcome: Result<(), ApiError>,
) -> AlterConfigsResourceResponse {
    let (error_code, error_message) = code_and_message(outcome);
    AlterConfigsResourceResponse {
        error_code,
        error_message,
        resource_type: resource.resource_type,
        resource_name: resource.resource_name.clone(),
        ..Default::default()
    }
}

/// Resolves the resource specified in a request.
pub(super) fn resource_of(code: i8, name: &str) -> Result<ConfigResource, ApiError> {
    match ResourceType::from_code(code) {
        Some(kind) => Ok(ConfigResource { kind, name: name.to_owned() }),
        None => Err(ApiError::new(
            ErrorCode::UnsupportedVersion,
            format!("Unknown resource type {code}."),
        )),
    }
}

fn changed_value(
    resource: &ConfigResource,
    config: &AlterableConfig,
    before: Option<&str>,
) -> Result<Option<String>, ApiError> {
    let operation = match config.config_operation {
        0 | 1 => None,
        2 => Some("APPEND"),
        3 => Some("SUBTRACT"),
        unknown => {
            let message = format!("Unknown operation type {unknown}");
            return Err(ApiError::invalid_request(message));
        }
    };
    let Some(operation) = operation else {
        return Ok(config.value.clone().filter(|_| config.config_operation == 0));
    };
    let name = &config.name;
    if !rules::is_list(resource.kind, name) {
        return Err(ApiError::new(
            ErrorCode::InvalidConfig,
            format!("Can't {operation} to key {name} because its type is not LIST."),
        ));
    }
    let start = before.or_else(|| rules::default_of(resource.kind, name)).unwrap_or_default();
    let mut items: Vec<&str> = start.split(',').filter(|item| !item.is_empty()).collect();
    let provided = config.value.as_deref().unwrap_or_default().split(',');
    if operation == "APPEND" {
        let mut known: BTreeSet<&str> = items.iter().copied().collect();
        items.extend(provided.filter(|item| known.insert(item)));
    } else {
        // Each listed item removes one occurrence.
        let mut taken: BTreeMap<&str, usize> = BTreeMap::new();
        provided.for_each(|item| *taken.entry(item).or_default() += 1);
        items.retain(|item| match taken.get_mut(item) {
            Some(left) if *left > 0 => {
                *left -= 1;
                false
            }
            _ => true,
        });
    }
    Ok(Some(items.join(",")))
}
