//! Keeps a mirror's copies of ACLs equal to the source's ACLs.
//!
//! A copy has a [`CopiedAcl`] entry for each mirror that wants it, and is removed with the last entry.
//! An ACL without entries belongs to this cluster, and no mirror removes it. On the way back, a mirror
//! adopts the ACLs that its source had inherited from this cluster, and so follows their removal there.
//!
//! A large change takes several batches, in this order: new denials, new grants, obsolete grants,
//! obsolete denials. Every intermediate state has all the old or all the new ACLs, so no resource falls
//! back to `allow.everyone.if.no.acl.found`. A grant is never in effect without the denials of its own
//! state, so a request that is denied both before and after the change is denied throughout.

use std::collections::{BTreeMap, BTreeSet};

use ottla_mirror::acl_rules::SourceAcl;
use ottla_mirror::command::Outcome;
use ottla_mirror::state::{CopiedAcl, InheritedAcl, Mirror, Stored, scoped};
use ottla_security::acl::{Acl, Permission};
use ottla_wire::Uuid;
use ottla_wire::messages::create_acls_request::AclCreation;
use ottla_wire::messages::{MetadataRecord, RemoveAccessControlEntryRecord};

use super::commands::RECORDS_PER_STEP;
use crate::access::validate_creation;
use crate::controller::Controller;
use crate::rng::SeededRng;

/// The number of invalid ACLs that a response lists.
const ERRORS_MAX: usize = 20;

/// A change whose records belong in the same batch.
enum Step {
    Create(Acl),
    /// Adds an entry to another mirror's copy.
    Share(Uuid),
    /// Removes only the entry, because the ACL is shared or has been deleted.
    Forget(Uuid),
    Remove(Uuid, Permission),
    /// Records that the source has an ACL that exists here.
    Inherit(Uuid, Acl),
    /// Removes that record.
    Disinherit(String),
}

impl Controller {
    pub(super) fn sync_mirror_acls(
        &self,
        mirror: &str,
        state: &Mirror,
        acls: &[SourceAcl],
        rng: &mut SeededRng,
        outcome: &mut Outcome,
    ) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        if state.is_stopped {
            return records;
        }
        let Some(wanted) = self.valid_acls(acls, &mut outcome.errors) else { return records };
        let inherited = |acl: &Acl, id: Uuid| {
            let cluster_id = state.source_cluster_id.clone().unwrap_or_default();
            InheritedAcl { cluster_id, acl: acl.into() }.record(&scoped(mirror, id))
        };
        let inheritance = self.inheritance_steps(mirror, state, &wanted);
        for step in self.acl_steps(mirror, wanted).into_iter().chain(inheritance) {
            if records.len() >= RECORDS_PER_STEP {
                outcome.is_partial = true;
                break;
            }
            match step {
                Step::Create(acl) => {
                    let id = self.new_acl_id(rng);
                    records.push(CopiedAcl {}.record(&scoped(mirror, id)));
                    records.push(inherited(&acl, id));
                    records.push(MetadataRecord::AccessControlEntry(acl.to_record(id)));
                }
                Step::Inherit(id, acl) => records.push(inherited(&acl, id)),
                Step::Disinherit(id) => records.push(InheritedAcl::removal(&scoped(mirror, id))),
                Step::Share(id) => records.push(CopiedAcl {}.record(&scoped(mirror, id))),
                Step::Forget(id) => records.push(CopiedAcl::removal(&scoped(mirror, id))),
                Step::Remove(id, _) => {
                    let removal = RemoveAccessControlEntryRecord { id, ..Default::default() };
                    records.push(MetadataRecord::RemoveAccessControlEntry(removal));
                    records.push(CopiedAcl::removal(&scoped(mirror, id)));
                }
            }
        }
        records
    }

    /// Turns those of `acls` that are this cluster's own into the mirror's copies. This happens once for
    /// each reversal, so that an ACL that is created here afterward is permanent.
    pub(super) fn adopt_acls(
        &self,
        mirror: &str,
        state: &mut Mirror,
        acls: &[SourceAcl],
        outcome: &mut Outcome,
    ) -> Vec<MetadataRecord> {
        if !state.adopts_acls {
            return Vec::new();
        }
        let acls: BTreeSet<Acl> = acls.iter().filter_map(SourceAcl::to_acl).collect();
        let owners = self.acl_owners();
        let adopted = self.image.security.acls.iter().filter(|(id, record)| {
            !owners.contains_key(id)
                && Acl::from_record(record).is_some_and(|acl| acls.contains(&acl))
        });
        let records = adopted.map(|(id, _)| CopiedAcl {}.record(&scoped(mirror, id)));
        let records: Vec<_> = records.take(RECORDS_PER_STEP).collect();
        outcome.is_partial = records.len() == RECORDS_PER_STEP;
        state.adopts_acls = outcome.is_partial;
        records
    }

    /// Makes a mirror's copies this cluster's own, including those that other mirrors share. The
    /// mirror's entries come last, so the records can be split into batches.
    pub(super) fn keep_mirror_acls(&self, mirror: &str) -> Vec<MetadataRecord> {
        let mut records = Vec::new();
        for (id, mut owners) in self.acl_owners() {
            if owners.remove(mirror) {
                let owners = owners.into_iter().chain([mirror]);
                records.extend(owners.map(|owner| CopiedAcl::removal(&scoped(owner, id))));
            }
        }
        records
    }

    /// Makes any copies of these ACLs this cluster's own, because a client has created them here.
    pub(crate) fn keep_acls(&self, ids: &BTreeSet<Uuid>) -> Vec<MetadataRecord> {
        let mirrors = Mirror::all(&self.image);
        let entries =
            ids.iter().flat_map(|id| mirrors.iter().map(move |(mirror, _)| scoped(mirror, id)));
        let copies = entries.filter(|entry| CopiedAcl::get(&self.image, entry).is_some());
        copies.map(|entry| CopiedAcl::removal(&entry)).collect()
    }

    /// Returns `None` if a denial is invalid, because the grants would allow too much without it.
    fn valid_acls(&self, acls: &[SourceAcl], errors: &mut Vec<String>) -> Option<BTreeSet<Acl>> {
        let mut valid = BTreeSet::new();
        for creation in acls.iter().map(AclCreation::from) {
            let reason = match validate_creation(&creation, self.metadata_version()) {
                Ok(acl) => {
                    valid.insert(acl);
                    continue;
                }
                Err(error) => error.message.unwrap_or_default(),
            };
            let error = format!(
                "An ACL for {} on '{}' cannot be copied: {}. Correct it, or add it to acls.exclude.",
                creation.principal,
                creation.resource_name,
                reason.trim_end_matches('.')
            );
            if creation.permission_type != Permission::Allow.code() {
                *errors =
                    vec![format!("{error} It is a denial, so no ACLs are updated until then.")];
                return None;
            }
            if errors.len() < ERRORS_MAX {
                errors.push(error);
            }
        }
        Some(valid)
    }

    fn acl_steps(&self, mirror: &str, mut wanted: BTreeSet<Acl>) -> Vec<Step> {
        let mut all_owners = self.acl_owners();
        let mut steps = Vec::new();
        for (id, record) in &self.image.security.acls {
            let Some(acl) = Acl::from_record(record) else { continue };
            let is_wanted = wanted.remove(&acl);
            let Some(owners) = all_owners.remove(id) else { continue };
            match (is_wanted, owners.contains(mirror)) {
                (true, false) => steps.push(Step::Share(*id)),
                (false, true) if owners.len() > 1 => steps.push(Step::Forget(*id)),
                (false, true) => steps.push(Step::Remove(*id, acl.permission)),
                _ => {}
            }
        }
        let deleted = all_owners.iter().filter(|(_, owners)| owners.contains(mirror));
        steps.extend(deleted.map(|(id, _)| Step::Forget(*id)));
        steps.extend(wanted.into_iter().map(Step::Create));
        steps.sort_by_key(|step| match step {
            Step::Share(_) | Step::Create(Acl { permission: Permission::Deny, .. }) => 0,
            Step::Create(_) => 1,
            Step::Remove(_, Permission::Allow) => 2,
            _ => 3,
        });
        steps
    }

    /// Makes the [`InheritedAcl`] entries equal to the wanted ACLs that exist already.
    fn inheritance_steps(&self, mirror: &str, state: &Mirror, wanted: &BTreeSet<Acl>) -> Vec<Step> {
        let mut entries: BTreeMap<_, _> =
            InheritedAcl::owned_by(&self.image, mirror).into_iter().collect();
        let mut steps = Vec::new();
        for (id, record) in &self.image.security.acls {
            if let Some(acl) = Acl::from_record(record).filter(|acl| wanted.contains(acl)) {
                let entry = entries.remove(id.to_string().as_str());
                let source = state.source_cluster_id.as_deref().unwrap_or_default();
                if entry.is_none_or(|entry| entry.cluster_id != source) {
                    steps.push(Step::Inherit(*id, acl));
                }
            }
        }
        steps.extend(entries.into_keys().map(|id| Step::Disinherit(id.to_owned())));
        steps
    }

    /// Returns the mirrors that have an entry for each copy.
    fn acl_owners(&self) -> BTreeMap<Uuid, BTreeSet<&str>> {
        let mut owners: BTreeMap<_, BTreeSet<_>> = BTreeMap::new();
        for (name, _) in CopiedAcl::all(&self.image) {
            if let Some((mirror, id)) = name.split_once('/')
                && let Ok(id) = id.parse()
            {
                owners.entry(id).or_default().insert(mirror);
            }
        }
        owners
    }
}

#[cfg(test)]
mod tests {
    use ottla_mirror::Tagged;
    use ottla_mirror::command::{Change, Command, CommandResult};
    use ottla_mirror::config::Properties;
    use ottla_security::acl::{Operation, PatternType, ResourceType};
    use ottla_wire::messages::{AlterPartitionRequest, CreateAclsRequest, ResponseBody};

    use super::*;
    use crate::fixture::TestController;

    /// A controller with the mirrors `a` and `b`.
    struct Destination(TestController);

    impl Destination {
        fn new() -> Self {
            let mut destination = Self(TestController::new());
            destination.change("a", Change::Create(Properties::default()));
            destination.change("b", Change::Create(Properties::default()));
            destination
        }

        fn change(&mut self, mirror: &str, change: Change) -> Outcome {
            let field = Command { mirror: mirror.to_owned(), id: 1, change }.field();
            let request =
                AlterPartitionRequest { unknown_tagged_fields: vec![field], ..Default::default() };
            let ResponseBody::AlterPartition(response) = self.0.call(request, 3).1 else {
                panic!()
            };
            CommandResult::find(&response.unknown_tagged_fields).unwrap().unwrap().0.unwrap()
        }

        fn sync<'a>(&mut self, mirror: &str, acls: impl IntoIterator<Item = &'a Acl>) -> Outcome {
            self.change(mirror, Change::SyncAcls(acls.into_iter().map(SourceAcl::from).collect()))
        }

        fn create(&mut self, acl: &Acl) {
            let creations = vec![AclCreation::from(&SourceAcl::from(acl))];
            self.0.call(CreateAclsRequest { creations, ..Default::default() }, 3);
        }

        fn acls(&self) -> BTreeSet<Acl> {
            let records = &self.0.controller.image.security.acls;
            let acls: BTreeSet<_> =
                records.values().filter_map(|acl| Acl::from_record(acl)).collect();
            assert_eq!(acls.len(), records.len(), "no ACL is stored twice");
            acls
        }
    }

    fn allow(name: &str) -> Acl {
        Acl {
            resource: ResourceType::Topic,
            name: name.into(),
            pattern: PatternType::Literal,
            principal: "User:alice".into(),
            host: "*".into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        }
    }

    fn deny(name: &str) -> Acl {
        Acl { permission: Permission::Deny, ..allow(name) }
    }

    #[test]
    fn acls_created_here_before_or_after_the_copy_are_never_removed() {
        let mut destination = Destination::new();
        destination.create(&allow("before"));
        destination.sync("a", &["before", "after", "copy"].map(allow));
        destination.create(&allow("after"));
        assert_eq!(destination.acls().len(), 3);
        destination.sync("a", []);
        assert_eq!(destination.acls(), ["before", "after"].map(allow).into());
    }

    #[test]
    fn shared_copy_is_removed_only_when_both_sources_have_removed_it() {
        let mut destination = Destination::new();
        let both = ["kept", "revoked"].map(allow);
        destination.sync("a", &both);
        destination.sync("b", &both);
        destination.sync("a", &[allow("kept")]);
        assert_eq!(destination.acls(), both.into());
        destination.change("a", Change::Delete);
        destination.sync("b", []);
        assert_eq!(destination.acls(), [allow("kept")].into());
        assert_eq!(CopiedAcl::all(&destination.0.controller.image), []);
    }

    #[test]
    fn grants_are_never_in_effect_without_their_denials() {
        let states = ["old", "new"].map(|prefix| {
            let names = (0..RECORDS_PER_STEP * 2 / 5).map(|index| format!("{prefix}-{index}"));
            names.flat_map(|name| [allow(&name), deny(&name)]).collect::<BTreeSet<_>>()
        });
        let mut destination = Destination::new();
        while destination.sync("a", &states[0]).is_partial {}
        let mut partial_batches = 0;
        while destination.sync("a", &states[1]).is_partial {
            partial_batches += 1;
            let current = destination.acls();
            assert!(states.iter().any(|state| state.is_subset(&current)));
            for state in &states {
                let is_grant = |acl: &Acl| acl.permission == Permission::Allow;
                let has_denials = state.difference(&current).all(is_grant);
                assert!(has_denials || !state.intersection(&current).any(is_grant));
            }
        }
        assert!(partial_batches >= 3);
        assert_eq!(destination.acls(), states[1]);
    }

    #[test]
    fn invalid_denial_holds_back_the_grants() {
        for (invalid, copied) in [(allow(""), 1), (deny(""), 0)] {
            let mut destination = Destination::new();
            assert_eq!(destination.sync("a", &[allow("t"), invalid]).errors.len(), 1);
            assert_eq!(destination.acls().len(), copied);
        }
    }
}
