//! AlterConfigs, which replaces a resource's entire configuration. Omitted settings are deleted.

use std::collections::BTreeMap;

use ottla_metadata::ResourceType;
use ottla_metadata::config::broker::OTTLA_REMOTE_STORAGE_ID;
use ottla_wire::messages::alter_configs_request::AlterConfigsResource;
use ottla_wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use ottla_wire::messages::{AlterConfigsRequest, AlterConfigsResponse, MetadataRecord};

use super::alter::resource_of;
use crate::api_error::{ApiError, code_and_message};
use crate::controller::{Controller, ControllerResult};
use crate::replication::MIN_ISR;

impl Controller {
    pub(crate) fn alter_configs(&self, request: AlterConfigsRequest) -> ControllerResult {
        let name = |resource: &AlterConfigsResource| {
            (resource.resource_type, resource.resource_name.clone())
        };
        let replace = |resource: &AlterConfigsResource| self.replace_values(resource);
        let resources = &request.resources;
        let validate_only = request.validate_only;
        let (records, responses) =
            self.alter_each(resources, validate_only, name, replace, build_result);
        ControllerResult::new(records, AlterConfigsResponse { responses, ..Default::default() })
    }

    fn replace_values(
        &self,
        requested: &AlterConfigsResource,
    ) -> Result<Vec<MetadataRecord>, ApiError> {
        let resource = resource_of(requested.resource_type, &requested.resource_name)?;
        let current = self.current_overrides(&resource);
        let by_name: BTreeMap<&str, Option<&String>> = requested
            .configs
            .iter()
            .map(|config| (config.name.as_str(), config.value.as_ref()))
            .collect();
        let set = by_name
            .iter()
            .filter(|(name, value)| {
                current.get(**name) != **value || resource.kind == ResourceType::Broker
            })
            .map(|(name, value)| ((*name).to_owned(), value.cloned()));
        // A client that replaces its own settings does not include those that the controller sets.
        let is_kept = |name: &str| {
            by_name.contains_key(name)
                || name == OTTLA_REMOTE_STORAGE_ID.name()
                || (name == MIN_ISR && self.has_automatic_min_isr(&resource))
        };
        let dropped = current.keys().filter(|name| !is_kept(name)).map(|name| (name.clone(), None));
        self.client_config_records(&resource, set.chain(dropped).collect())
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
