//! Resources and entries as Apache's tool prints them.

use std::fmt;

use ottla_client::admin::{Acl, AclFilter, PatternFilter, PatternType, ResourceType};

/// A resource, or a filter for some.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Resource {
    pub(super) kind: ResourceType,
    pub(super) name: String,
    pub(super) pattern: PatternFilter,
}

impl Resource {
    /// The resource of an entry.
    pub(super) fn of(acl: &Acl) -> Self {
        let pattern = PatternFilter::Exactly(acl.pattern);
        Self { kind: acl.resource, name: acl.name.to_string(), pattern }
    }

    /// The filter for all entries of the resource.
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
        let (kind, name) = (self.kind, &self.name);
        let pattern = pattern_name(self.pattern);
        write!(
            formatter,
            "ResourcePattern(resourceType={kind}, name={name}, patternType={pattern})"
        )
    }
}

/// The name of a pattern type.
pub(super) fn pattern_name(pattern: PatternFilter) -> &'static str {
    match pattern {
        PatternFilter::Any => "ANY",
        PatternFilter::Match => "MATCH",
        PatternFilter::Exactly(PatternType::Literal) => "LITERAL",
        PatternFilter::Exactly(PatternType::Prefixed) => "PREFIXED",
    }
}

/// An entry without its resource.
pub(super) fn entry(acl: &Acl) -> String {
    let Acl { principal, host, operation, permission, .. } = acl;
    format!(
        "(principal={principal}, host={host}, operation={operation}, permissionType={permission})"
    )
}

/// Entries without their resource, one a line, in the order of their texts.
pub(super) fn entries<'a>(acls: impl IntoIterator<Item = &'a Acl>) -> String {
    let mut lines: Vec<String> = acls.into_iter().map(|acl| format!("\t{}", entry(acl))).collect();
    lines.sort();
    lines.join("\n")
}

/// Groups entries by resource, in the order in which resources come first.
pub(super) fn by_resource(acls: Vec<Acl>) -> Vec<(Resource, Vec<Acl>)> {
    let mut grouped: Vec<(Resource, Vec<Acl>)> = Vec::new();
    for acl in acls {
        let resource = Resource::of(&acl);
        match grouped.iter_mut().find(|(known, _)| *known == resource) {
            Some((_, acls)) if acls.contains(&acl) => {}
            Some((_, acls)) => acls.push(acl),
            None => grouped.push((resource, vec![acl])),
        }
    }
    grouped
}
