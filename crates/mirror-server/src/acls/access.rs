//! Finds the source's groups and transactional IDs that no ACL makes usable here.
//!
//! The source may allow everyone to use a resource without ACLs, as Amazon MSK does. It does not reveal
//! that setting, so a resource that is in use without an ACL may also belong to a super user.

use std::collections::BTreeSet;

use ottla_client_core::admin::TransactionsFilter;
use ottla_mirror::protocol::Finding;
use ottla_security::acl::{Acl, Operation, Permission, ResourceType, WILDCARD_PRINCIPAL};

use super::selection::{Destination, covers};
use crate::link::Link;
use crate::sentence;
use crate::source::MirrorError;

/// Lists the source's transactional IDs that only super users can use here.
pub(super) async fn transactional_ids(
    link: &Link,
    destination: &Destination,
) -> Result<Option<Finding>, MirrorError> {
    if !destination.denies_by_default() {
        return Ok(None);
    }
    let Ok(listed) = link.source.admin()?.list_transactions(&TransactionsFilter::default()).await
    else {
        let text = "The source does not list its transactional IDs, so their ACLs are not checked.";
        return Ok(Some(Finding::unchecked(text)));
    };
    let ids = listed.into_iter().flat_map(|(_, listings)| listings);
    let closed: BTreeSet<_> = ids
        .map(|listing| listing.transactional_id)
        .filter(|id| destination.is_closed(ResourceType::TransactionalId, id))
        .collect();
    let subject = "Only super users can use these transactional IDs on the destination. Compare \
                   super.users and allow.everyone.if.no.acl.found with the source";
    Ok(sentence(subject, closed).map(Finding::unchecked))
}

impl Destination {
    /// Reports a group that consumes `topic` on the source, if only super users can use it here. That is
    /// unsafe if an ordinary user may read the topic, but may use no group at all.
    pub fn closed_group(&self, group_id: &str, topic: &str) -> Option<Finding> {
        if !self.is_closed(ResourceType::Group, group_id) {
            return None;
        }
        let has_group = |reader: &Acl| {
            self.read_grants().any(|acl| {
                acl.resource == ResourceType::Group
                    && (acl.principal == reader.principal
                        || [&acl.principal, &reader.principal]
                            .iter()
                            .any(|one| &***one == WILDCARD_PRINCIPAL))
            })
        };
        let is_unsafe = self.read_grants().any(|reader| {
            covers(reader, ResourceType::Topic, topic)
                && !self.super_users.contains(&*reader.principal)
                && !has_group(reader)
        });
        let text = format!(
            "Only super users can use group '{group_id}' on the destination, because no ACL allows it. \
             The source may have allow.everyone.if.no.acl.found=true. Create an ACL for the group, or \
             add it to groups.exclude."
        );
        let finding = if is_unsafe { Finding::difference(text) } else { Finding::unchecked(text) };
        Some(finding.about(topic))
    }

    fn read_grants(&self) -> impl Iterator<Item = &Acl> {
        self.copies.iter().chain(&self.others).filter(|acl| {
            acl.permission == Permission::Allow
                && matches!(acl.operation, Operation::Read | Operation::All)
        })
    }
}
