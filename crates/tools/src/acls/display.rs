//! Formats resources and ACLs as the Apache tool does.

use std::fmt;

use ottla_client::admin::{Acl, AclFilter, PatternFilter, PatternType, ResourceType};

/// A resource pattern or a resource pattern filter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Resource {
    pub(super) kind: ResourceType,
    pub(super) name: String,
    pub(super) pattern: PatternFilter,
}

impl Resource {
    /// Returns an ACL's resource.
    pub(super) fn from_acl(acl: &Acl) -> Self {
        let pattern = PatternFilter::Exactly(acl.pattern);
        Self { kind: acl.resource, name: acl.name.to_string(), pattern }
    }

    /// Returns a filter that matches all ACLs on the resource.
    pub(super) fn filter(&self) -> AclFilter {
        AclFilter {
            resource: Some(self.kind),
            name: Some(self.name.clone()),
            pattern: self.pattern,
            ..AclFilter::ANY
        }
    }
}

impl fmt::Display for Resource {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let kind = self.kind;
        let name = &self.name;
        let pattern = pattern_name(self.pattern);
        write!(
            formatter,
            "ResourcePattern(resourceType={kind}, name={name}, patternType={pattern})"
        )
    }
}

/// Returns the name of a pattern type.
pub(super) fn pattern_name(pattern: PatternFilter) -> &'static str {
    match pattern {
        PatternFilter::Any => "ANY",
        PatternFilter::Match => "MATCH",
        PatternFilter::Exactly(PatternType::Literal) => "LITERAL",
        PatternFilter::Exactly(PatternType::Prefixed) => "PREFIXED",
    }
}

/// Formats an ACL without its resource.
pub(super) fn format_entry(acl: &Acl) -> String {
    let Acl { principal, host, operation, permission, .. } = acl;
    format!(
        "(principal={principal}, host={host}, operation={operation}, permissionType={permission})"
    )
}

/// Formats ACLs without their resource, one per line, sorted alphabetically.
pub(super) fn format_entries<'a>(acls: impl IntoIterator<Item = &'a Acl>) -> String {
    let mut lines: Vec<String> =
        acls.into_iter().map(|acl| format!("\t{}", format_entry(acl))).collect();
    lines.sort();
    lines.join("\n")
}

/// Groups ACLs by resource, in order of each resource's first appearance.
pub(super) fn group_by_resource(acls: Vec<Acl>) -> Vec<(Resource, Vec<Acl>)> {
    let mut grouped: Vec<(Resource, Vec<Acl>)> = Vec::new();
    for acl in acls {
        let resource = Resource::from_acl(&acl);
        match grouped.iter_mut().find(|(known, _)| *known == resource) {
            Some((_, acls)) if acls.contains(&acl) => {}
            Some((_, acls)) => acls.push(acl),
            None => grouped.push((resource, vec![acl])),
        }
    }
    grouped
}
