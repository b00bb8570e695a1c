//! Security metadata: ACLs, SCRAM credentials, delegation tokens and client quotas.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::OrdMap;
use imbl::ordmap::DiffItem;
use ottla_wire::Uuid;
use ottla_wire::messages::client_quota_record::EntityData;
use ottla_wire::messages::{
    AccessControlEntryRecord, ClientQuotaRecord, DelegationTokenRecord, UserScramCredentialRecord,
};

/// A quota entity, which maps entity types to names. `None` is the type's default entity.
pub type QuotaEntity = BTreeMap<String, Option<String>>;

/// An image's security metadata.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Security {
    pub acls: OrdMap<Uuid, Arc<AccessControlEntryRecord>>,
    /// By mechanism and user.
    pub scram: OrdMap<(i8, String), Arc<UserScramCredentialRecord>>,
    pub delegation_tokens: OrdMap<String, Arc<DelegationTokenRecord>>,
    /// Limits by entity and quota key.
    pub client_quotas: OrdMap<QuotaEntity, Arc<BTreeMap<String, f64>>>,
}

/// The ACLs removed and added between two images.
#[derive(Debug, Default)]
pub struct AclChanges<'a> {
    pub removed: Vec<&'a AccessControlEntryRecord>,
    pub added: Vec<&'a AccessControlEntryRecord>,
}

/// Follows the client quotas from image to image, so that a table of limits can be updated at a cost
/// that depends only on the size of the change.
#[derive(Debug, Default)]
pub struct QuotaTracker {
    known: OrdMap<QuotaEntity, Arc<BTreeMap<String, f64>>>,
}

impl QuotaTracker {
    /// Returns the entities that have changed since the previous call, with their current quotas.
    pub fn advance(&mut self, next: &Security) -> Vec<(QuotaEntity, Arc<BTreeMap<String, f64>>)> {
        let known = std::mem::replace(&mut self.known, next.client_quotas.clone());
        let changes = known.diff(&next.client_quotas).map(|item| match item {
            DiffItem::Add(entity, values) | DiffItem::Update { new: (entity, values), .. } => {
                (entity.clone(), Arc::clone(values))
            }
            DiffItem::Remove(entity, _) => (entity.clone(), Arc::default()),
        });
        changes.collect()
    }
}

impl Security {
    /// Returns the ACL changes between this image and `next`.
    #[must_use]
    pub fn acl_changes<'a>(&'a self, next: &'a Self) -> AclChanges<'a> {
        let mut changes = AclChanges::default();
        for item in self.acls.diff(&next.acls) {
            let (removed, added) = match item {
                DiffItem::Add(_, added) => (None, Some(added)),
                DiffItem::Remove(_, removed) => (Some(removed), None),
                DiffItem::Update { old: (_, removed), new: (_, added) } => {
                    (Some(removed), Some(added))
                }
            };
            changes.removed.extend(removed.map(AsRef::as_ref));
            changes.added.extend(added.map(AsRef::as_ref));
        }
        changes
    }

    pub(super) fn set_quota(&mut self, record: &ClientQuotaRecord) {
        let entity: QuotaEntity = record
            .entity
            .iter()
            .map(|part| (part.entity_type.clone(), part.entity_name.clone()))
            .collect();
        let mut limits = self.client_quotas.get(&entity).cloned().unwrap_or_default();
        let own = Arc::make_mut(&mut limits);
        if record.remove {
            own.remove(&record.key);
        } else {
            own.insert(record.key.clone(), record.value);
        }
        if limits.is_empty() {
            self.client_quotas.remove(&entity);
        } else {
            self.client_quotas.insert(entity, limits);
        }
    }

    pub(super) fn quota_records(&self) -> impl Iterator<Item = ClientQuotaRecord> {
        self.client_quotas.iter().flat_map(|(entity, limits)| {
            limits.iter().map(|(key, value)| {
                let parts = entity.iter().map(|(kind, name)| EntityData {
                    entity_type: kind.clone(),
                    entity_name: name.clone(),
                    ..EntityData::default()
                });
                ClientQuotaRecord {
                    entity: parts.collect(),
                    key: key.clone(),
                    value: *value,
                    remove: false,
                    ..ClientQuotaRecord::default()
                }
            })
        })
    }
}
