//! DescribeAcls: returns the ACLs that match a filter, grouped by resource.

use std::collections::BTreeMap;

use ottla_security::acl::filter::FilterCodes;
use ottla_security::acl::{Acl, AclFilter, Authorizer, Operation};
use ottla_wire::ErrorCode;
use ottla_wire::messages::describe_acls_response::{AclDescription, DescribeAclsResource};
use ottla_wire::messages::{DescribeAclsRequest, DescribeAclsResponse};

use super::acl_codes::check_known;
use crate::broker::Broker;
use crate::request::RequestContext;

/// # Errors
/// Returns the reason for closing the connection.
pub(crate) fn describe_acls(
    broker: &Broker,
    context: &RequestContext,
    request: &DescribeAclsRequest,
) -> Result<DescribeAclsResponse, String> {
    let resource = request.resource_type_filter;
    let pattern = request.pattern_type_filter;
    check_known([resource, pattern, request.operation, request.permission_type])?;
    if !context.is_allowed_on_cluster(broker, Operation::Describe) {
        let code = ErrorCode::ClusterAuthorizationFailed;
        return Ok(error_response(code, code.message()));
    }
    Ok(matching_acls_response(broker.permissions.authorizer().as_ref(), request))
}

/// Builds the response for an authorized client.
pub(crate) fn matching_acls_response(
    authorizer: Option<&Authorizer>,
    request: &DescribeAclsRequest,
) -> DescribeAclsResponse {
    let Some(authorizer) = authorizer else {
        return error_response(
            ErrorCode::SecurityDisabled,
            "No Authorizer is configured on the broker",
        );
    };
    let mut resources: BTreeMap<_, DescribeAclsResource> = BTreeMap::new();
    // A filter with an unrecognized code matches nothing.
    for acl in filter(request).iter().flat_map(|filter| authorizer.acls(filter)) {
        let pattern = (acl.resource, &acl.name, acl.pattern);
        let resource = resources.entry(pattern).or_insert_with(|| DescribeAclsResource {
            resource_type: acl.resource.code(),
            resource_name: acl.name.to_string(),
            pattern_type: acl.pattern.code(),
            ..DescribeAclsResource::default()
        });
        resource.acls.push(describe_acl(acl));
    }
    let resources = resources.into_values().collect();
    DescribeAclsResponse { resources, ..DescribeAclsResponse::default() }
}

fn filter(request: &DescribeAclsRequest) -> Option<AclFilter> {
    let codes = FilterCodes {
        resource: request.resource_type_filter,
        pattern: request.pattern_type_filter,
        operation: request.operation,
        permission: request.permission_type,
    };
    Some(AclFilter {
        name: request.resource_name_filter.clone(),
        principal: request.principal_filter.clone(),
        host: request.host_filter.clone(),
        ..AclFilter::from_codes(codes)?
    })
}

fn describe_acl(acl: &Acl) -> AclDescription {
    AclDescription {
        principal: acl.principal.to_string(),
        host: acl.host.to_string(),
        operation: acl.operation.code(),
        permission_type: acl.permission.code(),
        ..AclDescription::default()
    }
}

fn error_response(code: ErrorCode, message: &str) -> DescribeAclsResponse {
    DescribeAclsResponse {
        error_code: code.code(),
        error_message: Some(message.to_owned()),
        ..DescribeAclsResponse::default()
    }
}
