//! CreateAcls and DeleteAcls.
//!
//! The broker has already checked that an authorizer is configured and that no enum code is
//! `UNKNOWN`.

use std::collections::BTreeSet;

use ottla_metadata::MetadataVersion;
use ottla_security::acl::filter::FilterCodes;
use ottla_security::acl::{
    Acl, AclFilter, CLUSTER_NAME, Operation, PatternType, Permission, ResourceType, WILDCARD,
    is_network,
};
use ottla_wire::messages::create_acls_request::AclCreation;
use ottla_wire::messages::create_acls_response::AclCreationResult;
use ottla_wire::messages::delete_acls_request::DeleteAclsFilter;
use ottla_wire::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use ottla_wire::messages::{
    AccessControlEntryRecord, CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest,
    DeleteAclsResponse, MetadataRecord, RemoveAccessControlEntryRecord,
};
use ottla_wire::{ErrorCode, Uuid};

use super::CIDR_MIN_VERSION;
use crate::api_error::{ApiError, code_and_message};
use crate::controller::{Controller, ControllerResult, RECORDS_PER_REQUEST_MAX};
use crate::rng::SeededRng;

/// The code that matches any value.
const ANY: i8 = 1;
/// The pattern type code that is valid only in filters.
const MATCH: i8 = 2;

impl Controller {
    pub(crate) fn create_acls(
        &self,
        request: CreateAclsRequest,
        rng: &mut SeededRng,
    ) -> ControllerResult {
        let results = |results| CreateAclsResponse { results, ..CreateAclsResponse::default() };
        let all = |error: &ApiError| {
            let one = |_: &AclCreation| result(Err(error.clone()));
            ControllerResult::build_result(results(request.creations.iter().map(one).collect()))
        };
        if request.creations.iter().any(is_filter) {
            return all(&ApiError::without_message(ErrorCode::UnknownServerError));
        }
        let mut created = BTreeSet::new();
        let mut records = Vec::new();
        let mut responses = Vec::new();
        let mut existing = BTreeSet::new();
        for creation in &request.creations {
            let entry = validate_creation(creation, self.metadata_version());
            responses.push(result(entry.as_ref().map(|_| ()).map_err(Clone::clone)));
            let Ok(entry) = entry else { continue };
            let ids = self.acl_ids(&entry);
            if ids.is_empty() && created.insert(entry.clone()) {
                records.push(MetadataRecord::AccessControlEntry(
                    entry.to_record(self.new_acl_id(rng)),
                ));
            }
            existing.extend(ids);
        }
        records.extend(self.keep_acls(&existing));
        if records.len() > RECORDS_PER_REQUEST_MAX {
            return all(&ApiError::too_many_records());
        }
        ControllerResult::new(records, results(responses))
    }

    /// Returns the IDs under which an ACL exists.
    fn acl_ids(&self, acl: &Acl) -> Vec<Uuid> {
        let mut ids = self.acl_index.starting_with(&[&acl.name, &acl.principal, &acl.host]);
        ids.retain(|id| Acl::from_record(&self.image.security.acls[id]).as_ref() == Some(acl));
        ids
    }

    pub(crate) fn new_acl_id(&self, rng: &mut SeededRng) -> Uuid {
        loop {
            let id = rng.uuid();
            if !self.image.security.acls.contains_key(&id) {
                return id;
            }
        }
    }

    pub(crate) fn delete_acls(&self, request: DeleteAclsRequest) -> ControllerResult {
        let mut deleted = BTreeSet::new();
        let to_result = |filter: &DeleteAclsFilter| {
            let found = self.delete_matching(filter, &mut deleted);
            let outcome = found.as_ref().map(|_| ()).map_err(Clone::clone);
            let (error_code, error_message) = code_and_message(outcome);
            DeleteAclsFilterResult {
                error_code,
                error_message,
                matching_acls: found.unwrap_or_default(),
                ..DeleteAclsFilterResult::default()
            }
        };
        let filter_results = request.filters.iter().map(to_result).collect();
        let removed = deleted.into_iter().map(|id| {
            let record = RemoveAccessControlEntryRecord { id, ..Default::default() };
            MetadataRecord::RemoveAccessControlEntry(record)
        });
        let response = DeleteAclsResponse { filter_results, ..DeleteAclsResponse::default() };
        ControllerResult::new(removed.collect(), response)
    }

    fn delete_matching(
        &self,
        filter: &DeleteAclsFilter,
        deleted: &mut BTreeSet<Uuid>,
    ) -> Result<Vec<DeleteAclsMatchingAcl>, ApiError> {
        let filter = read_filter(filter)?;
        let matches = |record: &AccessControlEntryRecord| {
            Acl::from_record(record).is_some_and(|acl| filter.matches(&acl))
        };
        let candidates = self.acl_index.candidates(&filter);
        let candidates = candidates.iter().map(|id| &self.image.security.acls[id]);
        let found: Vec<_> = candidates.filter(|record| matches(record)).collect();
        let new = found.iter().filter(|record| !deleted.contains(&record.id)).count();
        if deleted.len() + new > RECORDS_PER_REQUEST_MAX {
            return Err(ApiError::too_many_records());
        }
        deleted.extend(found.iter().map(|record| record.id));
        Ok(found.into_iter().map(|record| to_matching_acl(record)).collect())
    }
}

/// Builds a result. Kafka sends an empty message on success and a null message for some errors.
fn result(outcome: Result<(), ApiError>) -> AclCreationResult {
    let Err(error) = outcome else { return AclCreationResult::default() };
    AclCreationResult {
        error_code: error.code.code(),
        error_message: error.message,
        ..AclCreationResult::default()
    }
}

/// Returns true if the entry uses codes that are valid only in filters. Kafka cannot even construct
/// such an entry.
fn is_filter(creation: &AclCreation) -> bool {
    [creation.resource_type, creation.operation, creation.permission_type].contains(&ANY)
        || [ANY, MATCH].contains(&creation.resource_pattern_type)
}

/// Validates a requested ACL, running the checks in Kafka's order.
pub(crate) fn validate_creation(
    creation: &AclCreation,
    version: MetadataVersion,
) -> Result<Acl, ApiError> {
    let reject = |message: String| Err(ApiError::invalid_request(message));
    let resource = ResourceType::from_code(creation.resource_type);
    if resource == Some(ResourceType::Cluster) && creation.resource_name != CLUSTER_NAME {
        return reject(format!("The only valid name for the CLUSTER resource is {CLUSTER_NAME}"));
    }
    if creation.resource_name.is_empty() {
        return reject("Invalid empty resource name".to_owned());
    }
    let Some(resource) = resource else { return reject("Invalid resourceType UNKNOWN".to_owned()) };
    let Some(pattern) = PatternType::from_code(creation.resource_pattern_type) else {
        return reject("Invalid patternType UNKNOWN".to_owned());
    };
    let Some(operation) = Operation::from_code(creation.operation) else {
        return reject("Invalid operation UNKNOWN".to_owned());
    };
    let Some(permission) = Permission::from_code(creation.permission_type) else {
        return reject("Invalid permissionType UNKNOWN".to_owned());
    };
    let principal = &creation.principal;
    if !principal.contains(':') {
        return reject(format!(
            "Could not parse principal from `{principal}` (no colon is present separating the principal type from \
             the principal name)"
        ));
    }
    check_host(&creation.host, version)?;
    Ok(Acl {
        resource,
        name: creation.resource_name.as_str().into(),
        pattern,
        principal: principal.as_str().into(),
        host: creation.host.as_str().into(),
        operation,
        permission,
    })
}

/// Validates a host pattern. A host with a slash is a CIDR range. Hostnames are not resolved, so
/// they never match a client.
fn check_host(host: &str, version: MetadataVersion) -> Result<(), ApiError> {
    if host.is_empty() {
        return Err(ApiError::invalid_request("Host pattern cannot be null or empty"));
    }
    if host == WILDCARD || !host.contains('/') {
        return Ok(());
    }
    if version < CIDR_MIN_VERSION {
        let message = "CIDR-based ACL host patterns require metadata version 4.4-IV1 or higher.";
        return Err(ApiError::new(ErrorCode::UnsupportedVersion, message));
    }
    if is_network(host) {
        return Ok(());
    }
    let message = format!("Invalid CIDR notation '{host}': Could not parse [{host}]");
    Err(ApiError::invalid_request(message))
}

fn read_filter(filter: &DeleteAclsFilter) -> Result<AclFilter, ApiError> {
    let codes = FilterCodes {
        resource: filter.resource_type_filter,
        pattern: filter.pattern_type_filter,
        operation: filter.operation,
        permission: filter.permission_type,
    };
    let pattern_codes = FilterCodes { operation: ANY, permission: ANY, ..codes };
    if AclFilter::from_codes(pattern_codes).is_none() {
        return Err(ApiError::invalid_request("Unknown patternFilter."));
    }
    let read = AclFilter::from_codes(codes)
        .ok_or_else(|| ApiError::invalid_request("Unknown entryFilter."))?;
    Ok(AclFilter {
        name: filter.resource_name_filter.clone(),
        principal: filter.principal_filter.clone(),
        host: filter.host_filter.clone(),
        ..read
    })
}

fn to_matching_acl(record: &AccessControlEntryRecord) -> DeleteAclsMatchingAcl {
    DeleteAclsMatchingAcl {
        resource_type: record.resource_type,
        resource_name: record.resource_name.clone(),
        pattern_type: record.pattern_type,
        principal: record.principal.clone(),
        host: record.host.clone(),
        operation: record.operation,
        permission_type: record.permission_type,
        error_message: None,
        ..DeleteAclsMatchingAcl::default()
    }
}
