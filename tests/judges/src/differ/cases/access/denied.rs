//! Requests from a user with no permissions and from a user with describe-only permissions: the
//! order of checks, and the resulting errors.

use crate::differ::case::Case;
use crate::differ::cases::terms::text;
use ottla_wire::messages::CreateAclsRequest;
use ottla_wire::messages::create_acls_request::AclCreation;

const LITERAL: i8 = 3;
const ALLOW: i8 = 3;
const DESCRIBE: i8 = 8;
const DESCRIBE_CONFIGS: i8 = 10;

/// Resource types with a name that matches all of their resources: topics, groups, the cluster and
/// transactional IDs.
const EVERYTHING: [(i8, &str); 4] = [(2, "*"), (3, "*"), (4, "kafka-cluster"), (5, "*")];

/// Returns the given cases, run as each of the two users.
pub fn cases(settings: &'static str, requested: fn() -> Vec<Case>) -> Vec<Case> {
    let mut rights = Case::with_settings(settings, "rights of the viewer");
    rights.request(3, "may see everything", |_| {
        let right = |(resource_type, name), operation| AclCreation {
            resource_type,
            resource_name: text(name),
            resource_pattern_type: LITERAL,
            principal: text("User:viewer"),
            host: text("*"),
            operation,
            permission_type: ALLOW,
            ..Default::default()
        };
        let operations = [DESCRIBE, DESCRIBE_CONFIGS];
        let of = |resource| operations.map(|operation| right(resource, operation));
        CreateAclsRequest {
            creations: EVERYTHING.into_iter().flat_map(of).collect(),
            ..Default::default()
        }
    });
    let error = requested().into_iter().map(|case| case.run_as("nobody", settings));
    let seen = requested().into_iter().map(|case| case.run_as("viewer", settings));
    error.chain([rights]).chain(seen).collect()
}
