//! Compares the versions in two registries, and imports those that the destination lacks.

use std::collections::{BTreeMap, BTreeSet};

use ottla_mirror::protocol::Finding;
use ottla_registry::state::Subject;
use serde_json::json;

use super::catalog::{Catalog, Version, VersionKey};
use super::registry::{Registry, RegistryError};
use super::{Side, ids};

const REMEDY: &str = "If no record needs it, delete that version permanently on the destination.";

/// The differences between the registries. The lists have referenced versions before their referrers.
#[derive(Default)]
pub(super) struct Plan<'a> {
    imports: Vec<&'a Version>,
    soft_deletions: Vec<&'a VersionKey>,
    /// The conflicting versions whose references mean the same on the destination.
    blocked: Vec<&'a Version>,
    /// The differences that a mirror does not resolve.
    findings: Vec<Finding>,
}

pub(super) async fn compare<'a>(
    source: &'a Side,
    destination: &'a Side,
) -> Result<Plan<'a>, RegistryError> {
    let existing = &destination.catalog.versions;
    let by_id: BTreeMap<_, _> = existing
        .iter()
        .map(|(key, version)| ((&key.subject.context, version.id), version))
        .collect();
    let mut plan = Plan::default();
    let mut conflicts = BTreeSet::new();
    for (key, version) in references_first(&source.catalog) {
        let id = version.id;
        let copy = existing.get(key);
        let conflicting_target = version.references().find(|target| conflicts.contains(target));
        let conflict = if let Some(holder) = by_id.get(&(&key.subject.context, id))
            && !is_same_schema(&destination.registry, holder, version).await?
        {
            Some(format!(
                "the destination uses this ID for another schema, {}. {REMEDY}",
                holder.key()
            ))
        } else if let Some(copy) = copy.filter(|copy| copy.id != id) {
            Some(format!("this version has ID {} on the destination. {REMEDY}", copy.id))
        } else {
            conflicting_target
                .as_ref()
                .map(|target| format!("it refers to {target}, which cannot be imported."))
        };
        if let Some(reason) = conflict {
            conflicts.insert(key);
            if conflicting_target.is_none() {
                plan.blocked.push(version);
            }
            let text = format!("Schema ID {id} ({key}) cannot be imported: {reason}");
            plan.findings.push(Finding::difference(text));
            continue;
        }
        if copy.is_none_or(|copy| copy.is_deleted() && !version.is_deleted()) {
            plan.imports.push(version);
        }
        if version.is_deleted() && copy.is_none_or(|copy| !copy.is_deleted()) {
            plan.soft_deletions.push(key);
        }
    }
    for (key, copy) in existing {
        if copy.is_deleted() || ids::is_fallback(key) || source.catalog.versions.contains_key(key) {
            continue;
        }
        // A registry drops a soft-deleted version when its schema is registered again.
        let is_replaced = source.catalog.versions_of(&key.subject).any(|version| {
            version.id == copy.id && version.key() > *key && !conflicts.contains(&version.key())
        });
        if is_replaced {
            plan.soft_deletions.push(key);
        } else {
            plan.findings.push(only_on_destination(&source.catalog, key, copy.id));
        }
    }
    Ok(plan)
}

impl Plan<'_> {
    /// Returns the subjects that get new versions.
    pub fn changed_subjects(&self) -> BTreeSet<Subject> {
        self.imports.iter().map(|version| version.key().subject).collect()
    }

    /// Changes the destination, and returns the remaining differences.
    pub async fn apply(
        mut self,
        source: &Catalog,
        destination: &Side,
    ) -> Result<Vec<Finding>, RegistryError> {
        let mut imported = Vec::new();
        for version in self.imports {
            let key = version.key();
            match version.import_as(&key, &destination.registry).await {
                Ok(()) => imported.push(version),
                Err(error) if error.is_rejection() => {
                    self.blocked.push(version);
                    let text =
                        format!("Schema ID {} ({key}) cannot be imported. {error}", version.id);
                    self.findings.push(Finding::difference(text));
                }
                Err(error) => return Err(error),
            }
        }
        ids::update_fallbacks(source, destination, &imported, &self.blocked).await?;
        for key in self.soft_deletions.into_iter().rev() {
            match destination.registry.delete(&key.path()).await {
                // A registry accepts references to a deleted version, but does not delete a referenced one.
                Err(error) if error.is_rejection() => {
                    self.findings.push(Finding::note(format!("{} {error}", not_deleted(key))));
                }
                result => result?,
            }
        }
        Ok(self.findings)
    }

    /// Returns all differences.
    pub fn into_findings(mut self) -> Vec<Finding> {
        self.findings.extend(self.imports.iter().map(|version| {
            let key = version.key();
            Finding::difference(format!(
                "Schema ID {} ({key}) is missing on the destination.",
                version.id
            ))
        }));
        self.findings.extend(self.soft_deletions.iter().map(|key| Finding::note(not_deleted(key))));
        self.findings
    }
}

fn not_deleted(key: &VersionKey) -> String {
    format!("Only the source's schema registry has deleted {key}.")
}

/// Orders the versions so that each follows the versions that it refers to.
fn references_first(catalog: &Catalog) -> Vec<(&VersionKey, &Version)> {
    let mut ordered = Vec::new();
    let mut seen = BTreeSet::new();
    let mut pending: Vec<_> = catalog.versions.iter().rev().map(|entry| (entry, false)).collect();
    while let Some((entry @ (key, version), is_expanded)) = pending.pop() {
        if is_expanded {
            ordered.push(entry);
        } else if seen.insert(key) {
            pending.push((entry, true));
            let targets =
                version.references().filter_map(|key| catalog.versions.get_key_value(&key));
            pending.extend(targets.map(|target| (target, false)));
        }
    }
    ordered
}

/// Returns true if the destination's `holder` of an ID differs from `version` at most in formatting.
async fn is_same_schema(
    destination: &Registry,
    holder: &Version,
    version: &Version,
) -> Result<bool, RegistryError> {
    if holder.content == version.content {
        return Ok(true);
    }
    let key = holder.key();
    let path = format!("{}?deleted=true", key.subject_path());
    match destination.post(&path, &json!(version.content)).await {
        // A lookup also searches other contexts, which have their own IDs.
        Ok(found) => Ok(found["id"] == version.id && found["subject"] == key.subject.to_string()),
        Err(error) if error.is_rejection() => Ok(false),
        Err(error) => Err(error),
    }
}

/// Reports a version that was registered on the destination, or permanently deleted on the source.
fn only_on_destination(source: &Catalog, key: &VersionKey, id: i32) -> Finding {
    let text = format!("Schema ID {id} ({key}) exists only on the destination");
    if source.latest(&key.subject).is_some_and(|latest| latest < key.number) {
        Finding::difference(format!(
            "{text}, so clients get another latest version there. Soft-delete it unless that is \
             intended."
        ))
    } else {
        Finding::note(format!("{text}."))
    }
}
