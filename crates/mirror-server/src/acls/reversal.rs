//! Decides which of this cluster's ACLs follow the source on the way back.
//!
//! The source has inherited ACLs from this cluster, and may have removed some while it was active. A
//! removal must take effect here too, unless the ACL also serves a topic that has not moved.

use std::collections::BTreeSet;

use ottla_metadata::MetadataImage;
use ottla_mirror::acl_rules::SourceAcl;
use ottla_mirror::config::belongs_to_brokers;
use ottla_mirror::protocol::{Finding, Request, Response};
use ottla_mirror::state::MirrorTopic;
use ottla_security::acl::{Acl, Permission, ResourceType, WILDCARD_PRINCIPAL};

use super::selection::{Destination, covers, is_fence, listed};
use crate::link::Link;
use crate::source::MirrorError;

/// Returns true if the mirror has reversed one of its topics.
pub(super) fn is_way_back(link: &Link, image: &MetadataImage) -> bool {
    let topics = MirrorTopic::of_mirror(image, &link.name);
    let mut firsts = topics.iter().filter_map(|(_, entry)| entry.partitions(image).next());
    firsts.any(|partition| partition.reversed_epoch.is_some())
}

/// Returns the ACLs that the source has inherited from this cluster and that the mirror selects.
pub(super) async fn inherited(link: &Link) -> Result<BTreeSet<Acl>, MirrorError> {
    let cluster_id = link.host.broker.cluster_id().to_owned();
    let response = link.source.ask_about_mirrors(Request::InheritedAcls { cluster_id }).await?;
    let Some(Response::Acls(acls)) = response else { return Ok(BTreeSet::new()) };
    let acls = acls.iter().filter_map(SourceAcl::to_acl);
    Ok(acls.filter(|acl| link.config.acls.selects(acl)).collect())
}

/// Returns the names of the applications' topics that are written in this cluster.
pub(super) fn local_topics(image: &MetadataImage) -> Vec<String> {
    let names = image.topics.iter().map(|topic| topic.name.to_string());
    names
        .filter(|name| !belongs_to_brokers(name) && MirrorTopic::writer(image, name).is_none())
        .collect()
}

impl Destination {
    /// Returns the `inherited` ACLs that neither the nodes nor the users of `local_topics` can need.
    pub fn adoptable(&self, inherited: &BTreeSet<Acl>, local_topics: &[String]) -> BTreeSet<Acl> {
        let is_local =
            |acl: &Acl| local_topics.iter().any(|topic| covers(acl, ResourceType::Topic, topic));
        let own = self.others.iter().filter(|acl| is_local(acl));
        let local_users: BTreeSet<&str> = own.map(|acl| &*acl.principal).collect();
        let is_local_user = |principal: &str| {
            local_users.contains(principal)
                || local_users.contains(WILDCARD_PRINCIPAL)
                || (principal == WILDCARD_PRINCIPAL && !local_users.is_empty())
        };
        let adoptable = inherited.iter().filter(|acl| match acl.resource {
            ResourceType::Cluster => false,
            ResourceType::Topic => !is_local(acl) && !is_fence(acl),
            _ => !is_local_user(&acl.principal),
        });
        adoptable.cloned().collect()
    }

    /// Reports the grants on mirrored topics that the source has removed, but that are in force here.
    pub fn revoked(&self, inherited: &BTreeSet<Acl>, source: &BTreeSet<Acl>) -> Option<Finding> {
        let revoked = inherited.difference(source).filter(|acl| {
            acl.permission == Permission::Allow
                && self.others.contains(acl)
                && self.topics.iter().any(|topic| covers(acl, ResourceType::Topic, topic))
        });
        let subject = "The source has removed these ACLs since it took over, but they are in force on \
                       the destination. Remove them, or add them to acls.exclude";
        listed(subject, revoked).map(Finding::difference)
    }
}
