//! DescribeAcls, CreateAcls and DeleteAcls.

use ottla_security::acl::{Acl, AclFilter};
use ottla_wire::messages::create_acls_request::AclCreation;
use ottla_wire::messages::delete_acls_request::DeleteAclsFilter;
use ottla_wire::messages::delete_acls_response::{DeleteAclsFilterResult, DeleteAclsMatchingAcl};
use ottla_wire::messages::{
    AccessControlEntryRecord, CreateAclsRequest, CreateAclsResponse, DeleteAclsRequest,
    DeleteAclsResponse, DescribeAclsRequest, DescribeAclsResponse,
};

use super::Admin;
use super::routing::in_order_of;
use crate::cluster::Target;
use crate::error::{ApiError, Error, PerItem};

impl Admin {
    /// Returns the ACLs that match `filter`, in the order in which the cluster lists them.
    pub async fn describe_acls(&self, filter: &AclFilter) -> Result<Vec<Acl>, Error> {
        let codes = filter.codes();
        let request = DescribeAclsRequest {
            resource_type_filter: codes.resource,
            resource_name_filter: filter.name.clone(),
            pattern_type_filter: codes.pattern,
            principal_filter: filter.principal.clone(),
            host_filter: filter.host.clone(),
            operation: codes.operation,
            permission_type: codes.permission,
            ..DescribeAclsRequest::default()
        };
        let response = self.cluster().send(&Target::Any, &request).await?;
        ApiError::check(response.error_code, response.error_message.clone())?;
        Ok(decode_acls(described_entries(response)))
    }

    /// Creates ACLs. Creating an ACL that already exists has no effect.
    pub async fn create_acls(&self, acls: &[Acl]) -> Result<PerItem<Acl, ()>, Error> {
        let creation = |acl: &Acl| AclCreation {
            resource_type: acl.resource.code(),
            resource_name: acl.name.to_string(),
            resource_pattern_type: acl.pattern.code(),
            principal: acl.principal.to_string(),
            host: acl.host.to_string(),
            operation: acl.operation.code(),
            permission_type: acl.permission.code(),
            ..AclCreation::default()
        };
        let request = CreateAclsRequest {
            creations: acls.iter().map(creation).collect(),
            ..CreateAclsRequest::default()
        };
        let codes = |response: &CreateAclsResponse| {
            response.results.iter().map(|result| result.error_code).collect()
        };
        let response = self.send_to_controller(1, &request, codes).await?;
        let outcomes = response
            .results
            .into_iter()
            .map(|result| ApiError::check(result.error_code, result.error_message));
        let results = acls.iter().cloned().zip(outcomes).collect();
        Ok(in_order_of(acls.iter().cloned(), results))
    }

    /// Deletes the ACLs that match any of `filters`. Returns the deleted ACLs for each filter.
    pub async fn delete_acls(
        &self,
        filters: &[AclFilter],
    ) -> Result<Vec<Result<Vec<Acl>, ApiError>>, Error> {
        let to_wire = |filter: &AclFilter| {
            let codes = filter.codes();
            DeleteAclsFilter {
                resource_type_filter: codes.resource,
                resource_name_filter: filter.name.clone(),
                pattern_type_filter: codes.pattern,
                principal_filter: filter.principal.clone(),
                host_filter: filter.host.clone(),
                operation: codes.operation,
                permission_type: codes.permission,
                ..DeleteAclsFilter::default()
            }
        };
        let request = DeleteAclsRequest {
            filters: filters.iter().map(to_wire).collect(),
            ..DeleteAclsRequest::default()
        };
        let codes = |response: &DeleteAclsResponse| {
            response.filter_results.iter().map(|result| result.error_code).collect()
        };
        let response = self.send_to_controller(1, &request, codes).await?;
        Ok(response.filter_results.into_iter().map(deleted_acls).collect())
    }
}

fn described_entries(response: DescribeAclsResponse) -> Vec<AccessControlEntryRecord> {
    let entries = response.resources.into_iter().flat_map(|resource| {
        let name = resource.resource_name;
        let acls = resource.acls;
        acls.into_iter().map(move |acl| AccessControlEntryRecord {
            resource_type: resource.resource_type,
            resource_name: name.clone(),
            pattern_type: resource.pattern_type,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation,
            permission_type: acl.permission_type,
            ..AccessControlEntryRecord::default()
        })
    });
    entries.collect()
}

fn deleted_acls(result: DeleteAclsFilterResult) -> Result<Vec<Acl>, ApiError> {
    ApiError::check(result.error_code, result.error_message)?;
    let entry = |acl: DeleteAclsMatchingAcl| {
        ApiError::check(acl.error_code, acl.error_message)?;
        Ok(AccessControlEntryRecord {
            resource_type: acl.resource_type,
            resource_name: acl.resource_name,
            pattern_type: acl.pattern_type,
            principal: acl.principal,
            host: acl.host,
            operation: acl.operation,
            permission_type: acl.permission_type,
            ..AccessControlEntryRecord::default()
        })
    };
    let entries: Result<Vec<_>, ApiError> = result.matching_acls.into_iter().map(entry).collect();
    Ok(decode_acls(entries?))
}

/// Converts the entries to ACLs, skipping entries with codes that this client does not recognize.
fn decode_acls(entries: Vec<AccessControlEntryRecord>) -> Vec<Acl> {
    let count = entries.len();
    let known: Vec<Acl> = entries.iter().filter_map(Acl::from_record).collect();
    if known.len() < count {
        tracing::warn!(
            count = count - known.len(),
            "skipping ACLs with types that this client does not recognize"
        );
    }
    known
}

#[cfg(test)]
mod tests {
    use ottla_security::acl::{Operation, PatternType, Permission, ResourceType};
    use ottla_wire::messages::describe_acls_response::{AclDescription, DescribeAclsResource};

    use super::*;

    #[test]
    fn described_entries_have_their_resource_and_unknown_ones_are_left_out() {
        let acl = |principal: &str, operation| AclDescription {
            principal: principal.to_owned(),
            host: "*".to_owned(),
            operation,
            permission_type: 3,
            ..AclDescription::default()
        };
        let resource = DescribeAclsResource {
            resource_type: 2,
            resource_name: "t".to_owned(),
            pattern_type: 4,
            acls: vec![acl("User:a", 3), acl("User:b", 99)],
            ..DescribeAclsResource::default()
        };
        let response =
            DescribeAclsResponse { resources: vec![resource], ..DescribeAclsResponse::default() };
        let expected = Acl {
            resource: ResourceType::Topic,
            name: "t".into(),
            pattern: PatternType::Prefixed,
            principal: "User:a".into(),
            host: "*".into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        assert_eq!(decode_acls(described_entries(response)), [expected]);
    }

    #[test]
    fn an_entry_that_could_not_be_deleted_fails_its_filter() {
        let matching = |error_code| DeleteAclsMatchingAcl {
            error_code,
            resource_type: 2,
            pattern_type: 3,
            operation: 3,
            permission_type: 3,
            ..DeleteAclsMatchingAcl::default()
        };
        for (codes, left) in [(vec![0, 0], Some(2)), (vec![0, 31], None)] {
            let matching_acls = codes.into_iter().map(matching).collect();
            let result = DeleteAclsFilterResult { matching_acls, ..Default::default() };
            assert_eq!(deleted_acls(result).ok().map(|acls| acls.len()), left);
        }
    }
}
