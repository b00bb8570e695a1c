//! An index of ACLs by resource, so that a check visits only the ACLs that match the resource.
//!
//! Literal names are looked up in a hash map. Prefixes are sorted, as in Kafka's `AclCache`. The
//! greatest prefix that sorts at or before the name either matches the name, or limits the length
//! of the next candidate to what the two have in common. Decisions are not cached. Clones share all
//! unchanged data.

use core::net::IpAddr;
use std::ops::Bound;
use std::sync::Arc;

use foldhash::fast::FixedState;
use imbl::{GenericHashMap, OrdMap, shared_ptr::DefaultSharedPtr};

use super::codes::{PatternType, ResourceType};
use super::entry::Acl;
use super::host::HostPattern;
use super::identity::Identity;
use super::{WILDCARD, WILDCARD_PRINCIPAL};
use crate::groups::GROUP_PREFIX;

/// A pattern's sorted entries by principal. A change copies only the entries of one principal.
pub(super) type Entries = OrdMap<Arc<str>, Arc<Vec<IndexedAcl>>>;

/// An ACL with its parsed host.
#[derive(Clone, Debug)]
pub(super) struct IndexedAcl {
    pub(super) acl: Arc<Acl>,
    host: HostPattern,
}

/// All ACLs in a cluster.
#[derive(Clone, Debug, Default)]
pub(super) struct AclIndex {
    by_type: [Patterns; ResourceType::ALL.len()],
}

/// The entries for a resource type.
#[derive(Clone, Default)]
struct Patterns {
    literal: GenericHashMap<Arc<str>, Entries, FixedState, DefaultSharedPtr>,
    prefixed: OrdMap<Arc<str>, Entries>,
    /// Entries with the literal name `*`.
    wildcard: Entries,
}

impl std::fmt::Debug for Patterns {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sizes = (self.literal.len(), self.prefixed.len(), self.wildcard.len());
        formatter.debug_tuple("Patterns").field(&sizes).finish()
    }
}

const fn slot(resource: ResourceType) -> usize {
    (resource.code() - ResourceType::Topic.code()) as usize
}

impl AclIndex {
    pub(super) fn insert(&mut self, acl: Acl) {
        let host = HostPattern::new(&acl.host);
        let entry = IndexedAcl { acl: Arc::new(acl), host };
        let patterns = &mut self.by_type[slot(entry.acl.resource)];
        let mut entries = patterns.entries(&entry.acl).cloned().unwrap_or_default();
        let own = Arc::make_mut(entries.entry(Arc::clone(&entry.acl.principal)).or_default());
        own.reserve_exact(1);
        own.insert(own.partition_point(|other| *other.acl < *entry.acl), entry.clone());
        patterns.set(&entry.acl, entries);
    }

    /// Removes one entry that equals `acl`.
    pub(super) fn remove(&mut self, acl: &Acl) {
        let patterns = &mut self.by_type[slot(acl.resource)];
        let Some(mut entries) = patterns.entries(acl).cloned() else { return };
        let Some(own) = entries.get_mut(&acl.principal) else { return };
        let Ok(position) = own.binary_search_by(|entry| (*entry.acl).cmp(acl)) else { return };
        Arc::make_mut(own).remove(position);
        if own.is_empty() {
            entries.remove(&acl.principal);
        }
        patterns.set(acl, entries);
    }

    /// Returns all ACLs.
    pub(super) fn all(&self) -> impl Iterator<Item = &Arc<Acl>> {
        ResourceType::ALL.iter().flat_map(|resource| self.for_type(*resource))
    }

    /// Returns all ACLs for a resource type.
    pub(super) fn for_type(&self, resource: ResourceType) -> impl Iterator<Item = &Arc<Acl>> {
        let patterns = &self.by_type[slot(resource)];
        let named = patterns.literal.values().chain(patterns.prefixed.values());
        std::iter::once(&patterns.wildcard)
            .chain(named)
            .flat_map(Entries::values)
            .flat_map(|own| own.iter().map(|entry| &entry.acl))
    }

    /// Returns the entries for each pattern that matches the resource.
    pub(super) fn covering<'a>(
        &'a self,
        resource: ResourceType,
        name: &'a str,
    ) -> impl Iterator<Item = &'a Entries> {
        let patterns = &self.by_type[slot(resource)];
        let literal = patterns.literal.get(name);
        let wildcard = Some(&patterns.wildcard).filter(|entries| !entries.is_empty());
        let prefixes = Prefixes { patterns: &patterns.prefixed, rest: Some(name) };
        literal.into_iter().chain(wildcard).chain(prefixes)
    }
}

impl Patterns {
    fn entries(&self, acl: &Acl) -> Option<&Entries> {
        match acl.pattern {
            PatternType::Literal if &*acl.name == WILDCARD => Some(&self.wildcard),
            PatternType::Literal => self.literal.get(&acl.name),
            PatternType::Prefixed => self.prefixed.get(&acl.name),
        }
    }

    fn set(&mut self, acl: &Acl, entries: Entries) {
        let name = &acl.name;
        match (acl.pattern, entries.is_empty()) {
            (PatternType::Literal, _) if &**name == WILDCARD => self.wildcard = entries,
            (PatternType::Literal, true) => drop(self.literal.remove(name)),
            (PatternType::Literal, false) => drop(self.literal.insert(Arc::clone(name), entries)),
            (PatternType::Prefixed, true) => drop(self.prefixed.remove(name)),
            (PatternType::Prefixed, false) => drop(self.prefixed.insert(Arc::clone(name), entries)),
        }
    }
}

/// Filters a pattern's entries to those that match `address` and the caller's principal, one of its
/// groups or the wildcard principal.
pub(super) fn matching<'a>(
    entries: &'a Entries,
    caller: Identity<'a>,
    address: IpAddr,
) -> impl Iterator<Item = &'a IndexedAcl> {
    let for_principal = move |principal: &str| {
        entries.get(principal).map(|own| own.as_slice()).unwrap_or_default().iter()
    };
    let for_groups = (!caller.groups.is_none()).then(|| {
        entries
            .range::<_, str>((Bound::Included(GROUP_PREFIX), Bound::Unbounded))
            .take_while(|(principal, _)| principal.starts_with(GROUP_PREFIX))
            .flat_map(|(_, own)| own.iter())
            .filter(move |entry| caller.is_covered_as_member_by(&entry.acl))
    });
    let principal = caller.principal;
    let for_all = (principal != WILDCARD_PRINCIPAL).then(|| for_principal(WILDCARD_PRINCIPAL));
    for_principal(principal)
        .chain(for_all.into_iter().flatten())
        .chain(for_groups.into_iter().flatten())
        .filter(move |entry| entry.host.covers(address))
}

/// Iterates over the stored prefixes of a name, longest first.
struct Prefixes<'a> {
    patterns: &'a OrdMap<Arc<str>, Entries>,
    /// The longest prefix of the name that can still match.
    rest: Option<&'a str>,
}

impl<'a> Iterator for Prefixes<'a> {
    type Item = &'a Entries;

    fn next(&mut self) -> Option<&'a Entries> {
        while let Some(rest) = self.rest.take().filter(|rest| !rest.is_empty()) {
            let (prefix, entries) = self.patterns.get_prev(rest)?;
            let bytes = rest.bytes().zip(prefix.bytes());
            let common = bytes.take_while(|(own, other)| own == other).count();
            if common == prefix.len() {
                self.rest = Some(truncate(rest, common.saturating_sub(1)));
                return Some(entries);
            }
            // A longer prefix of the name would sort after `prefix`, so none exists.
            self.rest = Some(truncate(rest, common));
        }
        None
    }
}

/// Truncates `text` to at most `len` bytes at a character boundary.
fn truncate(text: &str, len: usize) -> &str {
    &text[..text.floor_char_boundary(len)]
}
