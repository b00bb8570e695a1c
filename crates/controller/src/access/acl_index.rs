//! Finds the ACLs that a request is about without visiting the others.
//!
//! The index is updated with every record and rebuilt from the image after loading.

use std::collections::BTreeSet;
use std::sync::Arc;

use ottla_metadata::MetadataImage;
use ottla_security::acl::{AclFilter, PatternFilter, WILDCARD};
use ottla_wire::Uuid;
use ottla_wire::messages::AccessControlEntryRecord;

/// The longest resource name whose prefixes are looked up one by one. Topic names are shorter.
const PREFIXED_NAME_LEN_MAX: usize = 256;

/// The IDs of the ACLs, by the strings that a filter can specify.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct AclIndex {
    /// By resource name, principal and host.
    by_name: BTreeSet<([Arc<str>; 3], Uuid)>,
    by_principal: BTreeSet<(Arc<str>, Uuid)>,
}

impl AclIndex {
    pub fn from_image(image: &MetadataImage) -> Self {
        let mut index = Self::default();
        for record in image.security.acls.values() {
            index.insert(record);
        }
        index
    }

    pub fn insert(&mut self, record: &AccessControlEntryRecord) {
        let key = key(record);
        self.by_principal.insert((Arc::clone(&key[1]), record.id));
        self.by_name.insert((key, record.id));
    }

    pub fn remove(&mut self, record: &AccessControlEntryRecord) {
        let key = key(record);
        self.by_principal.remove(&(Arc::clone(&key[1]), record.id));
        self.by_name.remove(&(key, record.id));
    }

    /// Returns IDs that include those of all ACLs that match the filter.
    pub fn candidates(&self, filter: &AclFilter) -> BTreeSet<Uuid> {
        let principal = filter.principal.as_deref();
        if let Some(names) = matching_names(filter) {
            let host = principal.and(filter.host.as_deref());
            let rest: Vec<&str> = principal.into_iter().chain(host).collect();
            let named = |name: &str| self.starting_with(&[&[name], rest.as_slice()].concat());
            return names.into_iter().flat_map(named).collect();
        }
        let first: Arc<str> = principal.unwrap_or_default().into();
        let following = self.by_principal.range((first, Uuid::ZERO)..);
        let found = following.take_while(|(own, _)| principal.is_none_or(|name| name == &**own));
        found.map(|(_, id)| *id).collect()
    }

    /// Returns the IDs for a resource name, which a principal and then a host may follow.
    pub fn starting_with(&self, parts: &[&str]) -> Vec<Uuid> {
        let first: [Arc<str>; 3] =
            std::array::from_fn(|index| parts.get(index).copied().unwrap_or_default().into());
        let following = self.by_name.range((first, Uuid::ZERO)..);
        let found = following
            .take_while(|(key, _)| key.iter().zip(parts).all(|(own, part)| &**own == *part));
        found.map(|(_, id)| *id).collect()
    }
}

fn key(record: &AccessControlEntryRecord) -> [Arc<str>; 3] {
    [&record.resource_name, &record.principal, &record.host].map(|part| part.as_str().into())
}

/// Returns the resource names that a matching ACL can have, or `None` if there are too many.
fn matching_names(filter: &AclFilter) -> Option<Vec<&str>> {
    let name = filter.name.as_deref()?;
    if filter.pattern != PatternFilter::Match {
        return Some(vec![name]);
    }
    let prefixes = name.char_indices().map(|(start, _)| &name[..start]);
    (name.len() <= PREFIXED_NAME_LEN_MAX).then(|| prefixes.chain([name, WILDCARD]).collect())
}

#[cfg(test)]
mod tests {
    use ottla_security::acl::{Acl, Operation, PatternType, Permission, ResourceType};

    use super::*;
    use crate::rng::SeededRng;

    fn record(name: &str, principal: &str, host: &str, id: Uuid) -> AccessControlEntryRecord {
        let pattern = if name == WILDCARD { PatternType::Literal } else { PatternType::Prefixed };
        let acl = Acl {
            resource: ResourceType::Topic,
            name: name.into(),
            pattern,
            principal: principal.into(),
            host: host.into(),
            operation: Operation::Read,
            permission: Permission::Allow,
        };
        acl.to_record(id)
    }

    #[test]
    fn candidates_include_every_match_and_no_unrelated_acls() {
        let mut rng = SeededRng::new([1, 2]);
        let mut index = AclIndex::default();
        let mut records = Vec::new();
        for name in ["*", "a", "aé", "aéb", "b"] {
            for (principal, host) in [("User:a", "*"), ("User:a", "::1"), ("User:ab", "*")] {
                records.push(record(name, principal, host, rng.uuid()));
            }
        }
        for record in &records {
            index.insert(record);
        }
        let long = "a".repeat(PREFIXED_NAME_LEN_MAX + 1);
        let owned = |text: Option<&str>| text.map(str::to_owned);
        for pattern in [PatternFilter::Any, PatternFilter::Match] {
            for name in [None, Some("a"), Some("aéx"), Some("*"), Some(long.as_str())] {
                for (principal, host) in [
                    (None, None),
                    (None, Some("*")),
                    (Some("User:a"), None),
                    (Some("User:a"), Some("*")),
                ] {
                    let filter = AclFilter {
                        name: owned(name),
                        pattern,
                        principal: owned(principal),
                        host: owned(host),
                        ..AclFilter::ANY
                    };
                    let matching = records.iter().filter(|record| {
                        Acl::from_record(record).is_some_and(|acl| filter.matches(&acl))
                    });
                    let expected: BTreeSet<Uuid> = matching.map(|record| record.id).collect();
                    let candidates = index.candidates(&filter);
                    assert!(candidates.is_superset(&expected), "{filter:?}");
                    if host.is_none() && name != Some(long.as_str()) {
                        assert_eq!(candidates, expected, "{filter:?}");
                    }
                }
            }
        }
        for record in &records {
            index.remove(record);
        }
        assert_eq!(index, AclIndex::default());
    }
}
