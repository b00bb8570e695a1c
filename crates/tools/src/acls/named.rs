//! The resources and ACLs specified on the command line.

use ottla_client::admin::{
    Acl, AclOperation, AclPermission, PatternFilter, PatternType, Principal, ResourceType,
};
use ottla_cluster_view::permissions::title;
use ottla_tool_options::options::{Options, Stop};

use super::shown::{Resource, pattern_name};

/// The name of the only cluster resource.
const CLUSTER: &str = "kafka-cluster";

/// An error in the resources or ACLs on the command line.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Mistake {
    /// Printed with the usage text.
    Usage(String),
    /// Reported as a runtime error.
    Work(String),
}

impl From<Stop> for Mistake {
    fn from(stop: Stop) -> Self {
        Self::Work(stop.err.trim_end().to_owned())
    }
}

/// An access control entry without its resource.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Grant {
    principal: String,
    host: String,
    operation: AclOperation,
    permission: AclPermission,
}

/// A resource and the ACLs specified for it.
type Named = (Resource, Vec<Acl>);

/// Returns the ACLs to add, grouped by resource.
pub(super) fn to_add(options: &Options<'_>) -> Result<Vec<Named>, Mistake> {
    let pattern = pattern(options)?;
    if !matches!(pattern, PatternFilter::Exactly(_)) {
        return Err(Mistake::Usage(format!(
            "A '--resource-pattern-type' value of '{}' is not valid when adding acls.",
            pattern_name(pattern)
        )));
    }
    let named = to_remove(options)?;
    if named.iter().any(|(_, acls)| acls.is_empty()) {
        return Err(Mistake::Usage(
            "You must specify one of: --allow-principal, --deny-principal when trying to add ACLs."
                .to_owned(),
        ));
    }
    Ok(named)
}

/// Returns the ACLs to remove, grouped by resource. An empty list means all ACLs of the resource.
pub(super) fn to_remove(options: &Options<'_>) -> Result<Vec<Named>, Mistake> {
    use AclOperation::{Create, Describe, IdempotentWrite, Read, Write};
    let produces = options.has("producer");
    let consumes = options.has("consumer");
    let mut named: Vec<Named> = Vec::new();
    if !produces && !consumes {
        let operations = operations(options);
        let known: Vec<AclOperation> = operations.iter().copied().flatten().collect();
        let grants = grants(options, &known)?;
        let is_wrong = known.len() < operations.len() && !principals(options)?.is_empty();
        for resource in some_resources(options)? {
            check_operations(&resource, &grants, is_wrong)?;
            add(&mut named, resource, &grants);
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
    for (_, needs) in roles.iter().filter(|(is_wanted, _)| *is_wanted) {
        let resources = some_resources(options)?;
        for (kind, operations) in *needs {
            let grants = grants(options, operations)?;
            for resource in resources.iter().filter(|resource| resource.kind == *kind) {
                add(&mut named, resource.clone(), &grants);
            }
        }
    }
    if produces && options.has("idempotent") {
        add(&mut named, cluster(), &grants(options, &[IdempotentWrite])?);
    }
    Ok(named)
}

/// Adds ACLs to a resource's list, skipping duplicates.
fn add(named: &mut Vec<Named>, resource: Resource, grants: &[Grant]) {
    let pattern = match resource.pattern {
        PatternFilter::Exactly(pattern) => pattern,
        // These occur only in filters, where the pattern type of an entry is never shown.
        PatternFilter::Any | PatternFilter::Match => PatternType::Literal,
    };
    let acl = |grant: &Grant| Acl {
        resource: resource.kind,
        name: resource.name.as_str().into(),
        pattern,
        principal: grant.principal.as_str().into(),
        host: grant.host.as_str().into(),
        operation: grant.operation,
        permission: grant.permission,
    };
    let new: Vec<Acl> = grants.iter().map(acl).collect();
    let at = named.iter().position(|(known, _)| *known == resource).unwrap_or_else(|| {
        named.push((resource, Vec::new()));
        named.len() - 1
    });
    let acls = &mut named[at].1;
    for acl in new {
        if !acls.contains(&acl) {
            acls.push(acl);
        }
    }
}

/// Rejects operations that the resource type does not support.
fn check_operations(resource: &Resource, grants: &[Grant], is_wrong: bool) -> Result<(), Mistake> {
    let mut known = resource.kind.operations().to_vec();
    known.push(AclOperation::All);
    if !is_wrong && grants.iter().all(|grant| known.contains(&grant.operation)) {
        return Ok(());
    }
    let mut names: Vec<&str> = known.into_iter().map(AclOperation::name).collect();
    names.sort_unstable();
    let kind = resource.kind;
    let names = names.join(", ");
    Err(Mistake::Usage(format!("ResourceType {kind} only supports operations [{names}]")))
}

/// Returns the `--operation` values, with `None` for each unknown operation.
fn operations(options: &Options<'_>) -> Vec<Option<AclOperation>> {
    let named = options.texts("operation").iter().map(|name| {
        let mut known = AclOperation::ALL.iter().copied();
        known.find(|operation| title(*operation).eq_ignore_ascii_case(name.trim()))
    });
    named.collect()
}

fn grants(options: &Options<'_>, operations: &[AclOperation]) -> Result<Vec<Grant>, Mistake> {
    let sides = [
        (AclPermission::Allow, "allow-principal", "allow-host"),
        (AclPermission::Deny, "deny-principal", "deny-host"),
    ];
    let mut grants = Vec::new();
    for (permission, principals, hosts) in sides {
        let mut hosts: Vec<&str> = options.texts(hosts).iter().map(|host| host.trim()).collect();
        if hosts.is_empty() {
            hosts.push("*");
        }
        for principal in parsed(options, principals)? {
            for operation in operations {
                grants.extend(hosts.iter().map(|host| Grant {
                    principal: principal.to_string(),
                    host: (*host).to_owned(),
                    operation: *operation,
                    permission,
                }));
            }
        }
    }
    Ok(grants)
}

/// Returns the principals of `--allow-principal` and `--deny-principal`.
fn principals(options: &Options<'_>) -> Result<Vec<Principal>, Mistake> {
    Ok([parsed(options, "allow-principal")?, parsed(options, "deny-principal")?].concat())
}

/// Parses the values of an option as principals.
pub(super) fn parsed(options: &Options<'_>, name: &str) -> Result<Vec<Principal>, Mistake> {
    let texts = options.texts(name).iter();
    let parsed = texts.map(|text| text.trim().parse::<Principal>());
    parsed.collect::<Result<_, _>>().map_err(|error| Mistake::Work(error.to_string()))
}

fn some_resources(options: &Options<'_>) -> Result<Vec<Resource>, Mistake> {
    let resources = resources(options)?;
    if resources.is_empty() {
        return Err(Mistake::Usage(
            "You must provide at least one resource: --topic <topic> or --cluster or --group <group> or \
             --delegation-token <Delegation Token ID>"
                .to_owned(),
        ));
    }
    Ok(resources)
}

/// Returns all resources specified on the command line.
pub(super) fn resources(options: &Options<'_>) -> Result<Vec<Resource>, Mistake> {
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
        for name in options.texts(option) {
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

fn pattern(options: &Options<'_>) -> Result<PatternFilter, Mistake> {
    let text = options.text("resource-pattern-type")?.unwrap_or_default();
    let known = [
        PatternFilter::Any,
        PatternFilter::Match,
        PatternFilter::Exactly(PatternType::Literal),
        PatternFilter::Exactly(PatternType::Prefixed),
    ];
    let named = known.into_iter().find(|known| pattern_name(*known).eq_ignore_ascii_case(text));
    named.ok_or_else(|| {
        Mistake::Work(format!("Cannot parse argument '{text}' of option resource-pattern-type"))
    })
}

#[cfg(test)]
mod tests {
    use super::super::declared;
    use super::super::shown::entries;
    use super::*;

    fn named(line: &str) -> Result<Vec<(String, String)>, Mistake> {
        let words: Vec<String> = line.split(' ').map(str::to_owned).collect();
        let parser = declared::parser();
        let options = parser.parse(&words).expect("known options");
        let named = to_add(&options)?;
        Ok(named.iter().map(|(resource, acls)| (resource.name.clone(), entries(acls))).collect())
    }

    /// Returns the operations granted on each resource, sorted by name.
    fn operations_of(line: &str) -> Vec<(String, Vec<String>)> {
        let operation = |entry: &str| {
            let (_, rest) = entry.split_once("operation=").expect("an entry");
            rest.split(',').next().expect("an operation").to_owned()
        };
        let named = named(line).expect("valid").into_iter();
        named.map(|(name, acls)| (name, acls.lines().map(operation).collect())).collect()
    }

    #[test]
    fn roles_get_what_they_need() {
        let who = "--allow-principal User:a";
        let expect = |line: &str, expected: &[(&str, &[&str])]| {
            let expected: Vec<(String, Vec<String>)> = expected
                .iter()
                .map(|(name, all)| {
                    ((*name).to_owned(), all.iter().map(|&one| one.into()).collect())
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
        let named = named(line).expect("valid");
        let acls = &named[0].1;
        assert_eq!(acls.lines().count(), 5, "{acls}");
        assert!(acls.contains("(principal=User:c, host=*, operation=READ, permissionType=DENY)"));
    }
}
