//! Pure. Decides which of the source's ACLs are safe to copy, and describes the differences.

use std::collections::BTreeSet;

use ottla_mirror::protocol::Finding;
use ottla_security::acl::{
    Acl, Operation, PatternType, Permission, ResourceType, WILDCARD, WILDCARD_PRINCIPAL,
};

use super::users::user_name;
use crate::sentence;

/// The state of authorization in this cluster.
#[derive(Default)]
pub(crate) struct Destination {
    /// The ACLs that this mirror has copied.
    pub copies: BTreeSet<Acl>,
    pub others: BTreeSet<Acl>,
    /// The IDs of the brokers without an authorizer.
    pub lacks_authorizer: Vec<i32>,
    /// `allow.everyone.if.no.acl.found`.
    pub allows_without_acl: bool,
    pub super_users: BTreeSet<String>,
    /// The mirror's topics.
    pub topics: Vec<String>,
}

/// The ACLs to copy, and why the others are left out.
pub(super) struct Selection {
    pub wanted: BTreeSet<Acl>,
    pub findings: Vec<Finding>,
}

impl Destination {
    pub(super) fn select(&self, source: &BTreeSet<Acl>) -> Selection {
        let (fences, mut wanted): (BTreeSet<_>, _) = source.iter().cloned().partition(is_fence);
        let mut findings = self.fences(source);
        let subject = "ACLs that fence all producers on the source are not copied. If a topic has to \
                       stay read-only, create its ACL on the destination";
        findings.extend(listed(subject, fences.difference(&self.others)).map(Finding::note));

        if !self.lacks_authorizer.is_empty() && !wanted.is_empty() {
            findings.push(Finding::difference(format!(
                "The source's ACLs are not copied and not enforced, because the destination's \
                 brokers {:?} have no authorizer. Set authorizer.class.name on every node, or set \
                 acls.include to an empty value.",
                self.lacks_authorizer
            )));
            wanted.clear();
        } else if let Some(reason) = self.lockout(&wanted) {
            findings.push(Finding::difference(format!(
                "The source's ACLs on the cluster resource are not copied, because they could lock \
                 out the destination's own nodes. {reason}"
            )));
            // Without the denials, the grants would allow too much.
            wanted.retain(|acl| !is_on_cluster(acl));
        }
        Selection { wanted, findings }
    }

    /// Returns the findings for a source that does not use ACLs.
    pub fn without_source_acls(&self) -> Vec<Finding> {
        let mut findings = self.fences(&BTreeSet::new());
        if self.lacks_authorizer.is_empty() {
            findings.push(Finding::note(
                "The source has no authorizer or does not support DescribeAcls, but the destination \
                 has an authorizer. Create the ACLs that the applications need.",
            ));
        }
        findings
    }

    /// Finds this cluster's fences on mirrored topics, which remain from its time as a source. A fence
    /// on particular topics can be intentional if the source has it too.
    pub fn fences(&self, source: &BTreeSet<Acl>) -> Vec<Finding> {
        let mut findings = Vec::new();
        for fence in self.others.iter().filter(|acl| is_fence(acl)) {
            let finding = |subject: &str| {
                Finding::difference(format!(
                    "An ACL on the destination fences all producers of {subject}: {}. Remove it \
                     before the producers switch.",
                    describe(fence)
                ))
            };
            if fence.pattern == PatternType::Literal && &*fence.name == WILDCARD {
                findings.push(finding("every topic"));
                continue;
            }
            for topic in &self.topics {
                if covers(fence, ResourceType::Topic, topic) {
                    let found = finding(&format!("topic '{topic}'")).about(topic);
                    findings.push(Finding { is_unsafe: !source.contains(fence), ..found });
                }
            }
        }
        findings
    }

    /// Compares this cluster's ACLs with those that were selected from `source`.
    pub fn differences(&self, source: &BTreeSet<Acl>, wanted: &BTreeSet<Acl>) -> Vec<Finding> {
        let missing = wanted.iter().filter(|acl| !self.has(acl));
        let obsolete = self.copies.difference(wanted);
        let additional = self.others.difference(source).filter(|acl| !is_fence(acl));
        let (denials, additional): (Vec<_>, Vec<_>) = additional.partition(|acl| {
            acl.permission == Permission::Deny
                && self.topics.iter().any(|topic| covers(acl, ResourceType::Topic, topic))
        });
        let findings = [
            listed("The destination lacks these ACLs", missing).map(Finding::difference),
            listed("The destination still has these obsolete copies of ACLs", obsolete)
                .map(Finding::difference),
            listed("Only the destination has these denials on mirrored topics", denials)
                .map(Finding::difference),
            listed("The destination has these additional ACLs", additional).map(Finding::note),
        ];
        findings.into_iter().flatten().collect()
    }

    /// Lists the topics that only super users can use here. The source may allow more by default.
    pub fn closed_topics(&self, wanted: &BTreeSet<Acl>) -> Option<Finding> {
        let closed = self.topics.iter().filter(|topic| {
            self.is_closed(ResourceType::Topic, topic)
                && !wanted.iter().any(|acl| allows(acl, ResourceType::Topic, topic))
        });
        let subject = "Only super users can use these topics on the destination. Compare super.users \
                       and allow.everyone.if.no.acl.found with the source";
        sentence(subject, closed).map(Finding::unchecked)
    }

    /// Returns true if a resource without ACLs is only for super users.
    pub fn denies_by_default(&self) -> bool {
        !self.allows_without_acl && self.lacks_authorizer.is_empty()
    }

    /// Returns true if only super users can use a resource, because no ACL allows anything on it.
    pub fn is_closed(&self, resource: ResourceType, name: &str) -> bool {
        self.denies_by_default()
            && !self.copies.iter().chain(&self.others).any(|acl| allows(acl, resource, name))
    }

    /// Returns how the ACLs could lock out a node. The nodes' principals are unknown, but a node that
    /// is not a super user relies either on the default or on an ACL that allows ClusterAction.
    fn lockout(&self, wanted: &BTreeSet<Acl>) -> Option<String> {
        let mut new = wanted.iter().filter(|acl| is_on_cluster(acl) && !self.has(acl));
        if self.allows_without_acl && !self.others.iter().chain(&self.copies).any(is_on_cluster) {
            return new.next().map(|_| {
                "The first such ACL ends the effect of allow.everyone.if.no.acl.found. Create ACLs \
                 that allow the nodes and administrators All on the cluster, or add CLUSTER to \
                 acls.exclude."
                    .to_owned()
            });
        }
        let nodes: Vec<&Acl> = self.others.iter().filter(|acl| admits_node(acl)).collect();
        let denies_node = |acl: &&Acl| {
            acl.permission == Permission::Deny && nodes.iter().any(|node| may_overlap(node, acl))
        };
        let subject = "Add these denials to acls.exclude, or create them on the destination";
        listed(subject, new.filter(denies_node))
    }

    fn has(&self, acl: &Acl) -> bool {
        self.copies.contains(acl) || self.others.contains(acl)
    }
}

/// Returns true if an ACL applies to a resource.
pub(super) fn covers(acl: &Acl, resource: ResourceType, name: &str) -> bool {
    acl.resource == resource
        && match acl.pattern {
            PatternType::Literal => [WILDCARD, name].contains(&&*acl.name),
            PatternType::Prefixed => name.starts_with(&*acl.name),
        }
}

fn allows(acl: &Acl, resource: ResourceType, name: &str) -> bool {
    acl.permission == Permission::Allow && covers(acl, resource, name)
}

/// Returns true for the kind of ACL that keeps producers off a cluster that is being left.
pub(super) fn is_fence(acl: &Acl) -> bool {
    acl.resource == ResourceType::Topic
        && acl.permission == Permission::Deny
        && acl.operation == Operation::Write
        && &*acl.principal == WILDCARD_PRINCIPAL
        && &*acl.host == WILDCARD
}

fn is_on_cluster(acl: &Acl) -> bool {
    acl.resource == ResourceType::Cluster
}

fn admits_node(acl: &Acl) -> bool {
    is_on_cluster(acl)
        && acl.permission == Permission::Allow
        && matches!(acl.operation, Operation::ClusterAction | Operation::All)
}

/// Returns false if the ACLs are for two different users.
fn may_overlap(first: &Acl, second: &Acl) -> bool {
    let users = user_name(&first.principal).zip(user_name(&second.principal));
    users.is_none_or(|(first, second)| first == second)
}

pub(super) fn listed<'a>(subject: &str, acls: impl IntoIterator<Item = &'a Acl>) -> Option<String> {
    sentence(subject, acls.into_iter().map(describe))
}

fn describe(acl: &Acl) -> String {
    let Acl { resource, name, pattern, principal, host, operation, permission } = acl;
    format!("{permission} {operation} for {principal} from {host} on {resource}:{pattern}:{name}")
}

#[cfg(test)]
mod tests {
    use ottla_security::acl::CLUSTER_NAME;

    use super::*;

    fn on_cluster(permission: Permission, principal: &str) -> Acl {
        Acl {
            resource: ResourceType::Cluster,
            name: CLUSTER_NAME.into(),
            pattern: PatternType::Literal,
            principal: principal.into(),
            host: "*".into(),
            operation: Operation::All,
            permission,
        }
    }

    fn fence(name: &str) -> Acl {
        Acl {
            resource: ResourceType::Topic,
            name: name.into(),
            operation: Operation::Write,
            ..on_cluster(Permission::Deny, "User:*")
        }
    }

    fn is_unsafe(findings: &[Finding]) -> bool {
        findings.iter().any(|finding| finding.is_unsafe)
    }

    #[test]
    fn fences_are_left_out_but_other_denials_are_copied() {
        let denials = BTreeSet::from([
            Acl { principal: "User:bob".into(), ..fence("*") },
            Acl { host: "10.0.0.1".into(), ..fence("*") },
            Acl { operation: Operation::All, ..fence("t") },
        ]);
        let source = &denials | &["*", "t"].map(fence).into();
        let Selection { wanted, findings } = Destination::default().select(&source);
        assert_eq!(wanted, denials);
        assert!(matches!(&findings[..], [note] if !note.is_unsafe), "{findings:?}");
    }

    #[test]
    fn destination_fence_is_unsafe_unless_it_can_be_intentional() {
        for (own, source, expected) in
            [("*", "*", true), ("t", "*", true), ("t", "t", false), ("other", "*", false)]
        {
            let topics = vec!["t".to_owned()];
            let destination =
                Destination { others: [fence(own)].into(), topics, ..Default::default() };
            let findings = destination.select(&[fence(source)].into()).findings;
            assert_eq!(is_unsafe(&findings), expected, "{own} and {source}");
        }
    }

    #[test]
    fn cluster_acls_that_could_lock_out_a_node_are_held_back_together() {
        for (allows_without_acl, node, denied, is_held) in [
            (true, None, "User:bob", true),
            (true, Some("User:node"), "User:bob", false),
            (false, None, "User:*", false),
            (false, Some("User:node"), "User:node", true),
            (false, Some("User:node"), "User:*", true),
            (false, Some("Group:nodes"), "User:bob", true),
        ] {
            let others = node.map(|node| on_cluster(Permission::Allow, node)).into_iter().collect();
            let destination = Destination { others, allows_without_acl, ..Default::default() };
            let source = BTreeSet::from([
                on_cluster(Permission::Allow, "User:alice"),
                on_cluster(Permission::Deny, denied),
                Acl { permission: Permission::Allow, ..fence("t") },
            ]);
            let Selection { wanted, findings } = destination.select(&source);
            assert_eq!(wanted.len(), if is_held { 1 } else { 3 }, "{node:?} and {denied}");
            assert_eq!(is_unsafe(&findings), is_held);
        }
    }

    #[test]
    fn missing_and_obsolete_copies_are_unsafe_but_additional_acls_are_not() {
        let one = BTreeSet::from([on_cluster(Permission::Allow, "User:alice")]);
        let none = BTreeSet::new();
        let copied = Destination { copies: one.clone(), ..Default::default() };
        let created = Destination { others: one.clone(), ..Default::default() };
        assert!(is_unsafe(&Destination::default().differences(&one, &one)));
        assert!(is_unsafe(&copied.differences(&none, &none)));
        assert!(!is_unsafe(&created.differences(&none, &none)));
        assert_eq!(created.differences(&one, &one), []);
    }
}
