//! Decides whether a caller is authorized for an operation on a resource.

use core::net::IpAddr;
use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use super::WILDCARD;
use super::codes::{Operation, PatternType, Permission, ResourceType};
use super::entry::Acl;
use super::filter::AclFilter;
use super::identity::Identity;
use super::index::{AclIndex, matching};
use crate::groups::GROUP_PREFIX;
use crate::principal::{NotAPrincipal, Principal};

/// The sender of a request, if it belongs to no group. See [`Identity`] for other senders.
#[derive(Clone, Copy, Debug)]
pub struct Caller<'a> {
    /// For example, `User:alice`.
    pub principal: &'a str,
    pub address: IpAddr,
}

/// A cluster's ACLs, together with the `super.users` and `allow.everyone.if.no.acl.found` settings.
///
/// Cloning is cheap, so the owner can update and publish a copy while requests still use the
/// previous version.
#[derive(Clone, Debug, Default)]
pub struct Authorizer {
    super_users: Arc<BTreeSet<String>>,
    allows_without_acl: bool,
    acls: AclIndex,
}

/// A decision and its reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict {
    pub is_allowed: bool,
    pub rule: Rule,
}

/// The reason for a decision. Its `Display` output matches Kafka's authorizer log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Rule {
    SuperUser,
    MatchingAcl(Arc<Acl>),
    /// No entry applies to the caller.
    Default {
        is_allowed: bool,
    },
}

impl Authorizer {
    /// Creates an authorizer without ACLs. `super_users` is a semicolon-separated list of
    /// principals, which may include groups.
    ///
    /// # Errors
    /// Fails if a super user has no principal type.
    pub fn new(super_users: &str, allows_without_acl: bool) -> Result<Self, NotAPrincipal> {
        let mut principals = BTreeSet::new();
        for text in super_users.split(';').map(str::trim).filter(|text| !text.is_empty()) {
            text.parse::<Principal>()?;
            principals.insert(text.to_owned());
        }
        Ok(Self {
            super_users: Arc::new(principals),
            allows_without_acl,
            acls: AclIndex::default(),
        })
    }

    /// Adds an entry.
    pub fn insert(&mut self, acl: Acl) {
        self.acls.insert(acl);
    }

    /// Removes an entry.
    pub fn remove(&mut self, acl: &Acl) {
        self.acls.remove(acl);
    }

    /// Returns the ACLs that match a filter.
    pub fn acls(&self, filter: &AclFilter) -> impl Iterator<Item = &Arc<Acl>> {
        self.acls.all().filter(|acl| filter.matches(acl))
    }

    /// Decides whether `caller` may perform `operation` on the resource. A denial for the caller or
    /// for any of its groups takes precedence over every ACL that allows the operation.
    #[must_use]
    pub fn authorize<'a>(
        &self,
        caller: impl Into<Identity<'a>>,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> Verdict {
        self.decide(caller.into(), operation, resource, name)
    }

    fn decide(
        &self,
        caller: Identity<'_>,
        operation: Operation,
        resource: ResourceType,
        name: &str,
    ) -> Verdict {
        if self.is_super_user(caller) {
            return Verdict { is_allowed: true, rule: Rule::SuperUser };
        }
        let address = caller.address.to_canonical();
        let mut allowing = None;
        let mut has_acl = false;
        for entries in self.acls.covering(resource, name) {
            has_acl = true;
            for entry in matching(entries, caller, address) {
                match permission_for(&entry.acl, operation) {
                    Some(Permission::Deny) => return Verdict::from_acl(&entry.acl),
                    Some(Permission::Allow) => allowing = Some(&entry.acl),
                    None => {}
                }
            }
        }
        match allowing {
            Some(acl) => Verdict::from_acl(acl),
            None => Verdict::default_of(!has_acl && self.allows_without_acl),
        }
    }

    /// Decides whether `caller` may perform `operation` on at least one possible resource of this
    /// type. For example, a non-transactional producer gets a producer ID if it may write to any
    /// topic (KIP-679).
    ///
    /// This scans every ACL of the resource type.
    #[must_use]
    pub fn authorize_by_resource_type<'a>(
        &self,
        caller: impl Into<Identity<'a>>,
        operation: Operation,
        resource: ResourceType,
    ) -> bool {
        let caller = caller.into();
        // Kafka checks this name first, which covers super users and clusters without ACLs.
        if self.authorize(caller, operation, resource, "hardcode").is_allowed {
            return true;
        }
        let address = caller.address.to_canonical();
        let applies = |acl: &&Arc<Acl>| {
            caller.is_covered_by(acl)
                && [operation, Operation::All].contains(&acl.operation)
                && super::host::HostPattern::new(&acl.host).covers(address)
        };
        let mut allowed = Vec::new();
        let mut denied = BTreeSet::new();
        for acl in self.acls.for_type(resource).filter(applies) {
            match acl.permission {
                Permission::Deny => drop(denied.insert((acl.pattern, &*acl.name))),
                Permission::Allow => allowed.push((acl.pattern, &*acl.name)),
            }
        }
        if denied.contains(&(PatternType::Literal, WILDCARD)) {
            return false;
        }
        allowed.into_iter().any(|(pattern, name)| {
            let is_denied = pattern == PatternType::Literal && denied.contains(&(pattern, name));
            let is_wildcard = pattern == PatternType::Literal && name == WILDCARD;
            let ends = name.char_indices().map(|(start, letter)| start + letter.len_utf8());
            let mut prefixes = ends.map(|end| (PatternType::Prefixed, &name[..end]));
            is_wildcard || !is_denied && !prefixes.any(|prefix| denied.contains(&prefix))
        })
    }

    /// Returns the operations that `caller` may perform on a resource, as a bit field indexed by
    /// operation code (KIP-430).
    #[must_use]
    pub fn authorized_operations<'a>(
        &self,
        caller: impl Into<Identity<'a>>,
        resource: ResourceType,
        name: &str,
    ) -> i32 {
        let caller = caller.into();
        let operations = resource.operations().iter();
        let allowed = operations
            .filter(|operation| self.authorize(caller, **operation, resource, name).is_allowed);
        allowed.fold(0, |bits, operation| bits | 1 << operation.code())
    }

    /// Returns an ACL that denies the caller an operation, from any host, because of its groups.
    ///
    /// This scans every ACL, unless the caller belongs to no group.
    #[must_use]
    pub fn group_denial(&self, caller: Identity<'_>) -> Option<&Arc<Acl>> {
        if caller.groups.is_none() || self.is_super_user(caller) {
            return None;
        }
        let mut denials = self.acls.all().filter(|acl| acl.permission == Permission::Deny);
        denials.find(|acl| caller.is_covered_as_member_by(acl))
    }

    /// Returns true if `super.users` lists the caller or one of its groups.
    #[must_use]
    pub fn is_super_user(&self, caller: Identity<'_>) -> bool {
        let mut groups = self.super_users.iter().filter_map(|user| user.strip_prefix(GROUP_PREFIX));
        self.super_users.contains(caller.principal)
            || (!caller.groups.is_none() && groups.any(|group| caller.groups.contains(group)))
    }
}

/// Returns an ACL's effect on an operation, if any.
fn permission_for(acl: &Acl, operation: Operation) -> Option<Permission> {
    let applies = acl.operation == Operation::All
        || match acl.permission {
            Permission::Allow => acl.operation.implies(operation),
            Permission::Deny => acl.operation == operation,
        };
    applies.then_some(acl.permission)
}

impl Verdict {
    /// Returns the verdict of a matching ACL.
    fn from_acl(acl: &Arc<Acl>) -> Self {
        let is_allowed = acl.permission == Permission::Allow;
        Self { is_allowed, rule: Rule::MatchingAcl(Arc::clone(acl)) }
    }

    /// Returns the verdict when no ACL applies.
    #[must_use]
    pub fn default_of(is_allowed: bool) -> Self {
        Self { is_allowed, rule: Rule::Default { is_allowed } }
    }
}

impl fmt::Display for Rule {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::SuperUser => formatter.write_str("SuperUser"),
            Self::MatchingAcl(acl) => write!(formatter, "MatchingAcl(acl={acl})"),
            Self::Default { is_allowed: true } => formatter.write_str("DefaultAllow"),
            Self::Default { is_allowed: false } => formatter.write_str("DefaultDeny"),
        }
    }
}
