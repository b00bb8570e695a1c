//! Copies and compares ACLs. `selection` leaves out the ACLs that would harm this cluster, and `users`
//! finds the principals that cannot log in here. `access` finds the resources that are closed here, and
//! `reversal` hands this cluster's ACLs to the mirror on the way back.
//!
//! Only a list from the source removes copies. They remain if the source cannot list its ACLs, or if
//! the mirror's rules turn the copying off.

mod access;
mod reversal;
mod selection;
mod users;

use std::collections::BTreeSet;

use ottla_metadata::config::broker::{ALLOW_EVERYONE_IF_NO_ACL_FOUND, SUPER_USERS};
use ottla_metadata::image::VersionRange;
use ottla_mirror::acl_rules::SourceAcl;
use ottla_mirror::command::Change;
use ottla_mirror::protocol::{Finding, Request, Response};
use ottla_mirror::state::{CopiedAcl, Mirror, MirrorTopic, Stored, scoped};
use ottla_security::acl::{Acl, AclFilter};
use ottla_wire::ErrorCode;

pub(crate) use self::selection::Destination;
use self::selection::{Selection, listed};
use crate::link::Link;
use crate::source::MirrorError;

/// A pseudo-feature with which a broker advertises its authorizer. Brokers without an authorizer shut
/// down when the first ACL appears, so copying has to wait for the end of a rolling restart.
pub const AUTHORIZER_FEATURE: (&str, VersionRange) =
    ("ottla.authorizer", VersionRange { min: 0, max: 1 });

/// The source's response.
enum Listing {
    /// The ACLs that the mirror's rules select, and the others.
    Acls {
        selected: BTreeSet<Acl>,
        excluded: BTreeSet<Acl>,
    },
    /// The source has no authorizer, or does not support DescribeAcls.
    Unsupported,
    Denied,
}

/// Copies the ACLs. Only a failure to copy is unsafe; [`verify`] judges the rest.
pub(crate) async fn sync(link: &Link) -> Result<Vec<Finding>, MirrorError> {
    if !link.config.acls.is_enabled() || Mirror::is_stopped(&link.host.image(), &link.name) {
        return Ok(Vec::new());
    }
    let listing = list(link).await?;
    let destination = destination(link);
    let is_enforced = destination.lacks_authorizer.is_empty();
    let source = match listing {
        Listing::Acls { selected, .. } => selected,
        Listing::Unsupported => return Ok(as_notes(destination.without_source_acls())),
        Listing::Denied => return Ok(vec![Finding { is_unsafe: is_enforced, ..denied() }]),
    };
    let Selection { wanted, findings } = destination.select(&source);
    let mut findings = as_notes(findings);
    findings.extend(as_notes(users::check(link, &wanted)));
    if is_enforced {
        check_no_cycle(link).await?;
        let image = link.host.image();
        if Mirror::get(&image, &link.name).is_some_and(|mirror| mirror.adopts_acls) {
            let inherited = reversal::inherited(link).await?;
            let adopted = destination.adoptable(&inherited, &reversal::local_topics(&image));
            link.change(Change::AdoptAcls(adopted.iter().map(SourceAcl::from).collect())).await?;
        }
        let change = Change::SyncAcls(wanted.iter().map(SourceAcl::from).collect());
        findings.extend(link.change(change).await?.errors.into_iter().map(Finding::difference));
    }
    Ok(findings)
}

/// Compares the ACLs, and checks that they take effect here.
pub(crate) async fn verify(link: &Link) -> Result<Vec<Finding>, MirrorError> {
    let destination = destination(link);
    let skipped = |reason| {
        let mut findings = destination.fences(&BTreeSet::new());
        findings.extend(destination.closed_topics(&BTreeSet::new()));
        findings.push(Finding::unchecked(format!("ACLs are not compared, because {reason}.")));
        Ok(findings)
    };
    if !link.config.acls.is_enabled() {
        return skipped("acls.include and acls.exclude select none");
    }
    if Mirror::is_stopped(&link.host.image(), &link.name) {
        return skipped("the mirror is stopped");
    }
    let mut findings = Vec::from_iter(access::transactional_ids(link, &destination).await?);
    let (source, excluded) = match list(link).await? {
        Listing::Acls { selected, excluded } => (selected, excluded),
        Listing::Unsupported => {
            findings.extend(destination.without_source_acls());
            // Every client could use these topics on the source.
            let is_unsafe = users::has_ordinary_user(link, &destination.super_users);
            let closed = destination.closed_topics(&BTreeSet::new());
            findings.extend(closed.map(|finding| Finding { is_unsafe, ..finding }));
            return Ok(findings);
        }
        Listing::Denied => return Ok(vec![denied()]),
    };
    let selection = destination.select(&source);
    let wanted = selection.wanted;
    findings.extend(selection.findings);
    findings.extend(destination.differences(&(&source | &excluded), &wanted));
    findings.extend(destination.closed_topics(&wanted));
    findings.extend(users::check(link, &wanted));
    if reversal::is_way_back(link, &link.host.image()) {
        findings.extend(destination.revoked(&reversal::inherited(link).await?, &source));
    }
    let omitted = excluded.difference(&destination.others);
    findings
        .extend(listed("The mirror does not select these ACLs", omitted).map(Finding::excluded));
    findings.push(Finding::unchecked(
        "The source has an authorizer, so it hides any topics and groups that the mirror's user may \
         not describe. It does not reveal super.users and allow.everyone.if.no.acl.found.",
    ));
    Ok(findings)
}

/// Returns true if the mirror's login lacks Describe on the source cluster.
pub(crate) async fn is_denied(link: &Link) -> Result<bool, MirrorError> {
    Ok(matches!(list(link).await?, Listing::Denied))
}

/// Fails if the source copies this cluster's ACLs. A removed ACL would return through its own copy.
async fn check_no_cycle(link: &Link) -> Result<(), MirrorError> {
    let Some(Response::Mirrors(mirrors)) = link.source.ask_about_mirrors(Request::List).await?
    else {
        return Ok(());
    };
    let own_id = Some(link.host.broker.cluster_id());
    match mirrors
        .iter()
        .find(|other| other.copies_acls && other.source_cluster_id.as_deref() == own_id)
    {
        Some(other) => Err(MirrorError::Failed(format!(
            "The source's mirror '{}' copies this cluster's ACLs, and ACLs cannot be copied in both \
             directions. Set acls.include to an empty value for one of the two mirrors.",
            other.name
        ))),
        None => Ok(()),
    }
}

async fn list(link: &Link) -> Result<Listing, MirrorError> {
    let listed = link.source.admin()?.describe_acls(&AclFilter::ANY).await;
    let listing = match listed {
        Ok(all) => {
            let (selected, excluded) =
                all.into_iter().partition(|acl| link.config.acls.selects(acl));
            Listing::Acls { selected, excluded }
        }
        Err(error) => match error.code() {
            Some(ErrorCode::SecurityDisabled | ErrorCode::UnsupportedVersion) => {
                Listing::Unsupported
            }
            Some(ErrorCode::ClusterAuthorizationFailed) => Listing::Denied,
            _ => return Err(error.into()),
        },
    };
    // The request's retries may have reached another cluster at the same address.
    link.source.metadata(Some(&[])).await?;
    Ok(listing)
}

/// Returns the state of authorization in this cluster.
pub(crate) fn destination(link: &Link) -> Destination {
    let image = link.host.image();
    let super_users = link.host.broker.values().text(SUPER_USERS).unwrap_or_default();
    let mut destination = Destination {
        allows_without_acl: link.host.broker.values().flag(ALLOW_EVERYONE_IF_NO_ACL_FOUND),
        super_users: super_users.split(';').map(|user| user.trim().to_owned()).collect(),
        ..Destination::default()
    };
    for (id, record) in &image.security.acls {
        let is_copy = CopiedAcl::get(&image, &scoped(&link.name, id)).is_some();
        let acls = if is_copy { &mut destination.copies } else { &mut destination.others };
        acls.extend(Acl::from_record(record));
    }
    for broker in image.brokers.values() {
        // Once ACLs exist, only a standalone node can run without an authorizer.
        let may_run = image.security.acls.is_empty() || broker.id == link.host.node_id;
        if may_run && !broker.features.contains_key(AUTHORIZER_FEATURE.0) {
            destination.lacks_authorizer.push(broker.id.0);
        }
    }
    let topics = MirrorTopic::of_mirror(&image, &link.name);
    destination.topics = topics.iter().map(|(topic, _)| topic.name.to_string()).collect();
    destination
}

fn denied() -> Finding {
    Finding::difference(
        "The source does not allow the mirror to read its ACLs. Grant the mirror's user Describe on \
         the cluster, or set acls.include to an empty value.",
    )
}

fn as_notes(findings: Vec<Finding>) -> Vec<Finding> {
    findings.into_iter().map(|finding| Finding { is_unsafe: false, ..finding }).collect()
}
