//! ACL filters for DescribeAcls and DeleteAcls.

use super::WILDCARD;
use super::codes::{Operation, PatternType, Permission, ResourceType};
use super::entry::Acl;

/// The code that matches every value.
const ANY: i8 = 1;
/// The pattern type code that matches every entry applying to a resource.
const MATCH: i8 = 2;

/// How a filter matches resource patterns.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PatternFilter {
    /// Entries with exactly the filter's name, of either pattern type.
    Any,
    /// Entries that apply to the resource with the filter's name: literal, prefixed or `*`.
    Match,
    /// Entries of the given pattern type with exactly the filter's name.
    Exactly(PatternType),
}

/// A filter; `None` matches every value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AclFilter {
    pub resource: Option<ResourceType>,
    pub name: Option<String>,
    pub pattern: PatternFilter,
    pub principal: Option<String>,
    pub host: Option<String>,
    pub operation: Option<Operation>,
    pub permission: Option<Permission>,
}

/// A filter's protocol codes.
#[derive(Clone, Copy, Debug)]
pub struct FilterCodes {
    pub resource: i8,
    pub pattern: i8,
    pub operation: i8,
    pub permission: i8,
}

impl AclFilter {
    /// The filter that matches every ACL.
    pub const ANY: Self = Self {
        resource: None,
        name: None,
        pattern: PatternFilter::Any,
        principal: None,
        host: None,
        operation: None,
        permission: None,
    };

    /// Builds a filter from protocol codes, leaving the name, principal and host unset. Returns
    /// `None` if a code is unknown.
    #[must_use]
    pub fn from_codes(codes: FilterCodes) -> Option<Self> {
        let pattern = match codes.pattern {
            ANY => PatternFilter::Any,
            MATCH => PatternFilter::Match,
            code => PatternFilter::Exactly(PatternType::from_code(code)?),
        };
        Some(Self {
            resource: any_or(codes.resource, ResourceType::from_code)?,
            pattern,
            operation: any_or(codes.operation, Operation::from_code)?,
            permission: any_or(codes.permission, Permission::from_code)?,
            ..Self::ANY
        })
    }

    /// Returns the filter's protocol codes.
    #[must_use]
    pub fn codes(&self) -> FilterCodes {
        FilterCodes {
            resource: self.resource.map_or(ANY, ResourceType::code),
            pattern: match self.pattern {
                PatternFilter::Any => ANY,
                PatternFilter::Match => MATCH,
                PatternFilter::Exactly(pattern) => pattern.code(),
            },
            operation: self.operation.map_or(ANY, Operation::code),
            permission: self.permission.map_or(ANY, Permission::code),
        }
    }

    /// Returns whether the filter matches `acl`.
    #[must_use]
    pub fn matches(&self, acl: &Acl) -> bool {
        self.resource.is_none_or(|resource| resource == acl.resource)
            && self.matches_pattern(acl)
            && self.principal.as_deref().is_none_or(|principal| principal == &*acl.principal)
            && self.host.as_deref().is_none_or(|host| host == &*acl.host)
            && self.operation.is_none_or(|operation| operation == acl.operation)
            && self.permission.is_none_or(|permission| permission == acl.permission)
    }

    fn matches_pattern(&self, acl: &Acl) -> bool {
        if let PatternFilter::Exactly(pattern) = self.pattern
            && pattern != acl.pattern
        {
            return false;
        }
        let Some(name) = self.name.as_deref() else { return true };
        match (self.pattern, acl.pattern) {
            (PatternFilter::Match, PatternType::Literal) => {
                name == &*acl.name || &*acl.name == WILDCARD
            }
            (PatternFilter::Match, PatternType::Prefixed) => name.starts_with(&*acl.name),
            _ => name == &*acl.name,
        }
    }
}

/// Returns `Some(None)` for the "any" code, and `None` for an unknown code.
fn any_or<T>(code: i8, from_code: impl Fn(i8) -> Option<T>) -> Option<Option<T>> {
    if code == ANY { Some(None) } else { from_code(code).map(Some) }
}
