//! The resources and ACLs specified on the command line.

use ottla_client::admin::{
    Acl, AclOperation, AclPermission, PatternFilter, PatternType, Principal, ResourceType,
};
use ottla_cluster_view::permissions::operation_name;
use ottla_tool_options::options::{EarlyExit, Options};

use super::display::{Resource, pattern_name};

/// The name of the only cluster resource.
const CLUSTER: &str = "kafka-cluster";

/// An error in the resources or ACLs on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ArgumentError {
    /// Printed with the usage text.
    Usage(String),
    /// Reported as a runtime error.
    Runtime(String),
}

impl From<EarlyExit> for ArgumentError {
    fn from(exit: EarlyExit) -> Self {
        Self::Runtime(exit.err.trim_end().to_owned())
    }
}

/// An access control entry without its resource.
#[derive(Clone, Debug, PartialEq, Eq)]
struct AccessControlEntry {
    principal: String,
    host: String,
    operation: AclOperation,
    permission: AclPermission,
}

/// A resource and the ACLs specified for it.
type ResourceAcls = (Resource, Vec<Acl>);

/// Returns the ACLs to add, grouped by resource.
pub(super) fn acls_to_add(options: &Options<'_>) -> Result<Vec<ResourceAcls>, ArgumentError> {
    let pattern = pattern(options)?;
    if !matches!(pattern, PatternFilter::Exactly(_)) {
        return Err(ArgumentError::Usage(format!(
            "A '--resource-pattern-type' value of '{}' is not valid when adding acls.",
            pattern_name(pattern)
        )));
    }
    let resource_acls = acls_to_remove(options)?;
    if resource_acls.iter().any(|(_, acls)| acls.is_empty()) {
        return Err(ArgumentError::Usage(
            "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs."
                .to_owned(),
        ));
    }
    Ok(resource_acls)
}

/// Returns the ACLs to remove, grouped by resource. An empty list means all ACLs on the resource.
pub(super) fn acls_to_remove(options: &Options<'_>) -> Result<Vec<ResourceAcls>, ArgumentError> {
    use AclOperation::{Create, Describe, IdempotentWrite, Read, Write};
    let produces = options.has("producer");
    let consumes = options.has("consumer");
    let mut resource_acls: Vec<ResourceAcls> = Vec::new();
    if !produces && !consumes {
        let operations = operations(options);
        let known: Vec<AclOperation> = operations.iter().copied().flatten().collect();
        let entries = parse_entries(options, &known)?;
        let has_unknown_operation =
            known.len() < operations.len() && !principals(options)?.is_empty();
        for resource in required_resources(options)? {
            check_operations(&resource, &entries, has_unknown_operation)?;
            add(&mut resource_acls, resource, &entries);
        }
    }
    let roles: [(bool, &[(ResourceType, &[AclOperation])]); 2] = [
        (
            produces,
            &[
                (ResourceType::Topic, &[Write, Describe, Create]),
                (ResourceType::TransactionalId, &[Write, Describe]),
            ],
        ),
        (consumes, &[(ResourceType::Topic, &[Read, Describe]), (ResourceType::Group, &[Read])]),
    ];
    for (_, needs) in roles.iter().filter(|(is_selected, _)| *is_selected) {
        let resources = required_resources(options)?;
        for (kind, operations) in *needs {
            let entries = parse_entries(options, operations)?;
            for resource in resources.iter().filter(|resource| resource.kind == *kind) {
                add(&mut resource_acls, resource.clone(), &entries);
            }
        }
    }
    if produces && options.has("idempotent") {
        add(&mut resource_acls, cluster(), &parse_entries(options, &[IdempotentWrite])?);
    }
    Ok(resource_acls)
}

/// Adds ACLs to a resource's list, skipping duplicates.
fn add(resource_acls: &mut Vec<ResourceAcls>, resource: Resource, entries: &[AccessControlEntry]) {
    let pattern = match resource.pattern {
        PatternFilter::Exactly(pattern) => pattern,
        // These occur only in filters, where an entry's pattern type is never shown.
        PatternFilter::Any | PatternFilter::Match => PatternType::Literal,
    };
    let acl = |entry: &AccessControlEntry| Acl {
        resource: resource.kind,
        name: resource.name.as_str().into(),
        pattern,
        principal: entry.principal.as_str().into(),
        host: entry.host.as_str().into(),
        operation: entry.operation,
        permission: entry.permission,
    };
    let new: Vec<Acl> = entries.iter().map(acl).collect();
    let index =
        resource_acls.iter().position(|(known, _)| *known == resource).unwrap_or_else(|| {
            resource_acls.push((resource, Vec::new()));
            resource_acls.len() - 1
        });
    let acls = &mut resource_acls[index].1;
    for acl in new {
        if !acls.contains(&acl) {
            acls.push(acl);
        }
    }
}

/// Rejects operations that the resource type does not support.
fn check_operations(
    resource: &Resource,
    entries: &[AccessControlEntry],
    has_unknown_operation: bool,
) -> Result<(), ArgumentError> {
    let mut known = resource.kind.operations().to_vec();
    known.push(AclOperation::All);
    if !has_unknown_operation && entries.iter().all(|entry| known.contains(&entry.operation)) {
        return Ok(());
    }
    let mut names: Vec<&str> = known.into_iter().map(AclOperation::name).collect();
    names.sort_unstable();
    let kind = resource.kind;
    let names = names.join(", ");
    Err(ArgumentError::Usage(format!("ResourceType {kind} only supports operations [{names}]")))
}

/// Returns the `--operation` values, with `None` for each unknown operation.
fn operations(options: &Options<'_>) -> Vec<Option<AclOperation>> {
    let resource_acls = options.values("operation").iter().map(|name| {
        let mut known = AclOperation::ALL.iter().copied();
        known.find(|operation| operation_name(*operation).eq_ignore_ascii_case(name.trim()))
    });
    resource_acls.collect()
}

fn parse_entries(
    options: &Options<'_>,
    operations: &[AclOperation],
) -> Result<Vec<AccessControlEntry>, ArgumentError> {
    let sides = [
        (AclPermission::Allow, "allow-principal", "allow-host"),
        (AclPermission::Deny, "deny-principal", "deny-host"),
    ];
    let mut entries = Vec::new();
    for (permission, principals, hosts) in sides {
        let mut hosts: Vec<&str> = options.values(hosts).iter().map(|host| host.trim()).collect();
        if hosts.is_empty() {
            hosts.push("*");
        }
        for principal in parse_principals(options, principals)? {
            for operation in operations {
                entries.extend(hosts.iter().map(|host| AccessControlEntry {
                    principal: principal.to_string(),
                    host: (*host).to_owned(),
                    operation: *operation,
                    permission,
                }));
            }
        }
    }
    Ok(entries)
}

/// Returns the principals from `--allow-principal` and `--deny-principal`.
fn principals(options: &Options<'_>) -> Result<Vec<Principal>, ArgumentError> {
    Ok([
        parse_principals(options, "allow-principal")?,
        parse_principals(options, "deny-principal")?,
    ]
    .concat())
}

/// Parses an option's values as principals.
pub(super) fn parse_principals(
    options: &Options<'_>,
    name: &str,
) -> Result<Vec<Principal>, ArgumentError> {
    let texts = options.values(name).iter();
    let parsed = texts.map(|text| text.trim().parse::<Principal>());
    parsed.collect::<Result<_, _>>().map_err(|error| ArgumentError::Runtime(error.to_string()))
}

fn required_resources(options: &Options<'_>) -> Result<Vec<Resource>, ArgumentError> {
    let resources = resources(options)?;
    if resources.is_empty() {
        return Err(ArgumentError::Usage(
            "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or \
             --delegation-token <Delegation Token ID>"
                .to_owned(),
        ));
    }
    Ok(resources)
}

/// Returns all resources specified on the command line.
pub(super) fn resources(options: &Options<'_>) -> Result<Vec<Resource>, ArgumentError> {
    let pattern = pattern(options)?;
    let mut resources: Vec<Resource> = Vec::new();
    let kinds = [
        ("topic", ResourceType::Topic),
        ("group", ResourceType::Group),
        ("transactional-id", ResourceType::TransactionalId),
        ("delegation-token", ResourceType::DelegationToken),
        ("user-principal", ResourceType::User),
    ];
    for (option, kind) in kinds {
        for name in options.values(option) {
            let resource = Resource { kind, name: name.trim().to_owned(), pattern };
            if !resources.contains(&resource) {
                resources.push(resource);
            }
        }
    }
    let is_literal = pattern == PatternFilter::Exactly(PatternType::Literal);
    if is_literal && (options.has("cluster") || options.has("idempotent")) {
        resources.push(cluster());
    }
    Ok(resources)
}

fn cluster() -> Resource {
    let pattern = PatternFilter::Exactly(PatternType::Literal);
    Resource { kind: ResourceType::Cluster, name: CLUSTER.to_owned(), pattern }
}

fn pattern(options: &Options<'_>) -> Result<PatternFilter, ArgumentError> {
    let text = options.value("resource-pattern-type")?.unwrap_or_default();
    let known = [
        PatternFilter::Any,
        PatternFilter::Match,
        PatternFilter::Exactly(PatternType::Literal),
        PatternFilter::Exactly(PatternType::Prefixed),
    ];
    let resource_acls =
        known.into_iter().find(|known| pattern_name(*known).eq_ignore_ascii_case(text));
    resource_acls.ok_or_else(|| {
        ArgumentError::Runtime(format!(
            "Cannot parse argument '{text}' of option resource-pattern-type"
        ))
    })
}

#[cfg(test)]
mod tests {
    use super::super::cli;
    use super::super::display::format_entries;
    use super::*;

    fn parse_acls(line: &str) -> Result<Vec<(String, String)>, ArgumentError> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let parser = cli::parser();
        let options = parser.parse(&words).expect("known options");
        let resource_acls = acls_to_add(&options)?;
        Ok(resource_acls
            .iter()
            .map(|(resource, acls)| (resource.name.clone(), format_entries(acls)))
            .collect())
    }

    /// Returns the operations granted on each resource, sorted by name.
    fn operations_of(line: &str) -> Vec<(String, Vec<String>)> {
        let operation = |entry: &str| {
            let (_, rest) = entry.split_once("operation=").expect("an entry");
            rest.split(',').next().expect("an operation").to_owned()
        };
        let resource_acls = parse_acls(line).expect("valid").into_iter();
        resource_acls.map(|(name, acls)| (name, acls.lines().map(operation).collect())).collect()
    }

    #[test]
    fn producer_and_consumer_roles_expand_to_their_acls() {
        let who = "--allow-principal User:a";
        let expect = |line: &str, expected: &[(&str, &[&str])]| {
            let expected: Vec<(String, Vec<String>)> = expected
                .iter()
                .map(|(name, all)| {
                    ((*name).to_owned(), all.iter().map(|&item| item.into()).collect())
                })
                .collect();
            assert_eq!(operations_of(&format!("{line} {who}")), expected, "{line}");
        };
        expect("--producer --topic t", &[("t", &["CREATE", "DESCRIBE", "WRITE"])]);
        expect(
            "--producer --idempotent --topic t --transactional-id x",
            &[
                ("t", &["CREATE", "DESCRIBE", "WRITE"]),
                ("x", &["DESCRIBE", "WRITE"]),
                (CLUSTER, &["IDEMPOTENT_WRITE"]),
            ],
        );
        expect(
            "--producer --consumer --topic t --group g",
            &[("t", &["CREATE", "DESCRIBE", "READ", "WRITE"]), ("g", &["READ"])],
        );
        expect("--topic t --topic u", &[("t", &["ALL"]), ("u", &["ALL"])]);
    }

    #[test]
    fn each_principal_has_each_host() {
        let line = "--topic t --operation Read --allow-principal User:a --allow-principal User:b \
                    --allow-host 10.0.0.1 --allow-host 10.0.0.2 --deny-principal User:c";
        let resource_acls = parse_acls(line).expect("valid");
        let acls = &resource_acls[0].1;
        assert_eq!(acls.lines().count(), 5, "{acls}");
        assert!(acls.contains("(principal=User:c, host=*, operation=READ, permissionType=DENY)"));
    }
}
