//! Client permissions, as determined by the configured authorizer and the cluster's ACLs.
//!
//! If there is no authorizer, every action is allowed without a lookup.

use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use arc_swap::ArcSwap;
use ottla_metadata::config::Values;
use ottla_metadata::config::broker::{
    ALLOW_EVERYONE_IF_NO_ACL_FOUND, AUTHORIZER_CLASS_NAME, SUPER_USERS,
};
use ottla_metadata::image::Security;
use ottla_security::Groups;
use ottla_security::acl::{Acl, Authorizer, Identity, Operation, ResourceType};
use ottla_wire::ApiKey;
use ottla_wire::messages::AccessControlEntryRecord;

use super::audit::{self, AuditLog};
use super::cache;
use crate::activity::Activity;

/// The client that sent a request.
#[derive(Clone, Copy, Debug)]
pub struct Client<'a> {
    /// For example, `User:alice`.
    pub principal: &'a str,
    pub address: IpAddr,
    /// The request's API, for the audit log.
    pub api: ApiKey,
}

/// An operation on a resource.
#[derive(Clone, Copy, Debug)]
pub struct Action<'a> {
    pub operation: Operation,
    pub resource: ResourceType,
    pub name: &'a str,
    /// Number of times the request references the resource.
    pub count: usize,
    /// Whether the client requested this resource explicitly. If not, a denial only filters the
    /// response.
    pub is_requested: bool,
}

/// Authorizes client actions.
#[derive(Debug, Default)]
pub struct Permissions {
    /// `None` if there is no authorizer.
    rules: Option<ArcSwap<Rules>>,
    audit: AuditLog,
}

/// An immutable snapshot of the authorization rules.
#[derive(Debug)]
struct Rules {
    /// Uniquely identifies this snapshot within the process.
    number: u64,
    authorizer: Authorizer,
    source: AclSource,
}

/// The source of an authorizer's ACLs.
#[derive(Debug)]
enum AclSource {
    /// The metadata has not been loaded yet, so only super users are allowed. Holds the authorizer
    /// to use once it has been loaded, which may be more permissive.
    NotLoaded(Box<Authorizer>),
    Metadata(Security),
}

impl Rules {
    fn new(authorizer: Authorizer, source: AclSource) -> Self {
        static NEXT: AtomicU64 = AtomicU64::new(0);
        Self { number: NEXT.fetch_add(1, Ordering::Relaxed), authorizer, source }
    }
}

impl Permissions {
    /// Creates the permissions from a node's properties, without any ACLs yet.
    ///
    /// # Panics
    /// Panics if `super.users` is invalid. The properties must be validated first.
    #[must_use]
    pub fn new(properties: &Values) -> Self {
        let text = |name: &str| properties.get(name).map_or("", |value| value.trim());
        if text(AUTHORIZER_CLASS_NAME.name()).is_empty() {
            return Self::default();
        }
        let allows_without_acl =
            text(ALLOW_EVERYONE_IF_NO_ACL_FOUND.name()).eq_ignore_ascii_case("true");
        let authorizer = |allows_without_acl| {
            let authorizer = Authorizer::new(text(SUPER_USERS.name()), allows_without_acl);
            authorizer.expect("super.users has already been validated")
        };
        let source = AclSource::NotLoaded(Box::new(authorizer(allows_without_acl)));
        let rules = Rules::new(authorizer(false), source);
        Self { rules: Some(ArcSwap::from_pointee(rules)), audit: AuditLog::default() }
    }

    /// Also records denials in `activity`.
    pub(crate) fn with_activity(mut self, activity: Arc<Activity>) -> Self {
        self.audit.activity = Some(activity);
        self
    }

    /// Returns true if an authorizer is configured.
    #[must_use]
    pub fn has_authorizer(&self) -> bool {
        self.rules.is_some()
    }

    /// Returns a number that changes with the ACLs, or `None` if there is no authorizer.
    pub(crate) fn rules_version(&self) -> Option<u64> {
        self.rules.as_ref().map(|rules| rules.load().number)
    }

    /// Applies the cluster's current ACLs. Must not be called concurrently.
    pub fn publish(&self, security: &Security) {
        let Some(rules) = &self.rules else { return };
        let known = rules.load_full();
        let nothing = Security::default();
        let (mut authorizer, changes) = match &known.source {
            AclSource::NotLoaded(authorizer) => {
                (Authorizer::clone(authorizer), nothing.acl_changes(security))
            }
            AclSource::Metadata(before) => {
                let changes = before.acl_changes(security);
                if changes.added.is_empty() && changes.removed.is_empty() {
                    return;
                }
                (known.authorizer.clone(), changes)
            }
        };
        changes.removed.into_iter().filter_map(parse_acl).for_each(|acl| authorizer.remove(&acl));
        changes.added.into_iter().filter_map(parse_acl).for_each(|acl| authorizer.insert(acl));
        rules.store(Arc::new(Rules::new(authorizer, AclSource::Metadata(security.clone()))));
    }

    /// Authorizes an action and writes the decision to the audit log.
    #[inline]
    #[must_use]
    pub fn allows(&self, client: Client<'_>, groups: &Groups, action: Action<'_>) -> bool {
        match &self.rules {
            None => true,
            Some(rules) => rules.load().allows(client, groups, action, &self.audit),
        }
    }

    /// Returns the number of denied client actions, or `None` if there is no authorizer.
    #[must_use]
    pub fn denial_count(&self) -> Option<u64> {
        self.has_authorizer().then(|| self.audit.denial_count())
    }

    /// Returns true if the client may perform `operation` on at least one possible resource of the
    /// given type.
    #[must_use]
    pub fn allows_any(
        &self,
        client: Client<'_>,
        groups: &Groups,
        operation: Operation,
        resource: ResourceType,
    ) -> bool {
        let Some(rules) = &self.rules else { return true };
        rules.load().authorizer.authorize_by_resource_type(
            client.identity(groups),
            operation,
            resource,
        )
    }

    /// Returns the client's authorized operations on a resource, as a bit set indexed by operation
    /// code (KIP-430).
    #[must_use]
    pub fn operations(
        &self,
        client: Client<'_>,
        groups: &Groups,
        resource: ResourceType,
        name: &str,
    ) -> i32 {
        match &self.rules {
            None => {
                resource.operations().iter().fold(0, |bits, operation| bits | 1 << operation.code())
            }
            Some(rules) => rules.load().authorizer.authorized_operations(
                client.identity(groups),
                resource,
                name,
            ),
        }
    }

    /// Returns an ACL that denies the client an operation because of its groups.
    pub(super) fn group_denial(&self, client: Client<'_>, groups: &Groups) -> Option<Arc<Acl>> {
        self.rules.as_ref()?.load().authorizer.group_denial(client.identity(groups)).cloned()
    }

    /// Returns false if there is no authorizer.
    pub(super) fn is_super_user(&self, client: Client<'_>, groups: &Groups) -> bool {
        let rules = self.rules.as_ref();
        rules.is_some_and(|rules| rules.load().authorizer.is_super_user(client.identity(groups)))
    }

    /// Returns a snapshot of the current authorizer.
    pub(crate) fn authorizer(&self) -> Option<Authorizer> {
        self.rules.as_ref().map(|rules| rules.load().authorizer.clone())
    }
}

impl Rules {
    fn allows(
        &self,
        client: Client<'_>,
        groups: &Groups,
        action: Action<'_>,
        audit: &AuditLog,
    ) -> bool {
        let identity = client.identity(groups);
        let is_audited = audit::logs_allowed_actions();
        if !is_audited && cache::is_allowed(self.number, identity, action) {
            return true;
        }
        let Action { operation, resource, name, .. } = action;
        let decision = self.authorizer.authorize(identity, operation, resource, name);
        audit.log(client, action, &decision);
        if decision.is_allowed && !is_audited {
            cache::insert(self.number, identity, action);
        }
        decision.is_allowed
    }
}

impl<'a> Client<'a> {
    fn identity(self, groups: &'a Groups) -> Identity<'a> {
        Identity { principal: self.principal, groups, address: self.address }
    }
}

/// Converts a metadata record to an ACL. As in Kafka, an ACL that only a newer version understands
/// matches nothing.
fn parse_acl(record: &AccessControlEntryRecord) -> Option<Acl> {
    let acl = Acl::from_record(record);
    if acl.is_none() {
        tracing::warn!(?record, "ignoring an ACL with codes that this version does not recognize");
    }
    acl
}

#[cfg(test)]
mod tests {
    use std::net::Ipv4Addr;

    use ottla_metadata::MetadataImage;
    use ottla_wire::Uuid;
    use ottla_wire::messages::{MetadataRecord, RemoveAccessControlEntryRecord};

    use super::*;

    const READ_TOPIC: Action<'_> = Action {
        operation: Operation::Read,
        resource: ResourceType::Topic,
        name: "t",
        count: 1,
        is_requested: true,
    };

    fn permissions(lines: &[(&str, &str)]) -> Permissions {
        let properties =
            lines.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
        Permissions::new(&properties.collect())
    }

    fn client(principal: &str) -> Client<'_> {
        Client { principal, address: Ipv4Addr::LOCALHOST.into(), api: ApiKey::Fetch }
    }

    fn entry(id: Uuid, permission_type: i8) -> MetadataRecord {
        MetadataRecord::AccessControlEntry(AccessControlEntryRecord {
            id,
            resource_type: ResourceType::Topic.code(),
            resource_name: "t".to_owned(),
            pattern_type: 3,
            principal: "User:a".to_owned(),
            host: "*".to_owned(),
            operation: Operation::Read.code(),
            permission_type,
            ..AccessControlEntryRecord::default()
        })
    }

    #[test]
    fn settings_decide_when_no_acl_matches() {
        let class = (
            AUTHORIZER_CLASS_NAME.name(),
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
        );
        for (lines, root, other) in [
            (&[(SUPER_USERS.name(), "User:root")][..], true, true),
            (&[class], false, false),
            (&[class, (SUPER_USERS.name(), "User:root;User:b")], true, false),
            (&[class, (ALLOW_EVERYONE_IF_NO_ACL_FOUND.name(), "TRUE")], true, true),
        ] {
            let permissions = permissions(lines);
            let early = permissions.allows(client("User:a"), Groups::NONE, READ_TOPIC);
            assert_eq!(early, !permissions.has_authorizer(), "there is no metadata yet");
            permissions.publish(&Security::default());
            let allows =
                |principal| permissions.allows(client(principal), Groups::NONE, READ_TOPIC);
            assert_eq!((allows("User:root"), allows("User:a")), (root, other), "{lines:?}");
            let bits =
                permissions.operations(client("User:a"), Groups::NONE, ResourceType::Topic, "t");
            assert_eq!(bits, if other { 0b1101_1111_1000 } else { 0 }, "{lines:?}");
        }
    }

    #[test]
    fn acls_apply_from_publication_until_removal() {
        let permissions = permissions(&[(AUTHORIZER_CLASS_NAME.name(), "standard")]);
        let allow = |permission_type| entry(Uuid::ONE, permission_type);
        let deny = |permission_type| entry(Uuid::from_halves(1, 2), permission_type);
        let remove = |id| {
            let record = RemoveAccessControlEntryRecord { id, ..Default::default() };
            MetadataRecord::RemoveAccessControlEntry(record)
        };
        let mut image = MetadataImage::empty();
        for (record, expected) in [
            (allow(3), true),
            (deny(2), false),
            (remove(Uuid::from_halves(1, 2)), true),
            // The same ACL ID with a different permission type.
            (allow(2), false),
            (allow(3), true),
            (remove(Uuid::ONE), false),
        ] {
            image.apply(&record).expect("the record applies");
            permissions.publish(&image.security);
            for _ in 0..2 {
                assert_eq!(
                    permissions.allows(client("User:a"), Groups::NONE, READ_TOPIC),
                    expected,
                    "{record:?}"
                );
                assert!(!permissions.allows(client("User:b"), Groups::NONE, READ_TOPIC));
            }
        }
        let implicit = Action { is_requested: false, ..READ_TOPIC };
        assert!(!permissions.allows(client("User:b"), Groups::NONE, implicit));
        assert_eq!(permissions.denial_count(), Some(2 * (6 + 3)));
    }
}
