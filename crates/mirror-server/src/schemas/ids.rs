//! Protects the source's schema IDs, to which mirrored records refer.
//!
//! A mirror can be stopped while a version is not imported, because of a conflict or in the middle
//! of a round. Each round therefore first reserves all of the source's IDs, so that the destination
//! never assigns them. A schema that cannot be imported as its own version is also imported under a
//! fallback subject, so that its ID resolves.

use std::collections::{BTreeMap, BTreeSet};

use ottla_http_client::escaped;
use ottla_mirror::protocol::Finding;
use ottla_registry::state::Subject;
use serde_json::json;

use super::Side;
use super::catalog::{Catalog, Version, VersionKey};
use super::registry::{Registry, RegistryError};

/// The fallback subject in each context. Its version numbers are the IDs. **This is a stored format.**
const FALLBACK_SUBJECT: &str = "__ottla-mirror-conflicts";

/// Keeps the destination from assigning any ID up to the source's highest in each context.
pub(super) async fn reserve(
    source: &Catalog,
    destination: &Side,
) -> Result<Vec<Finding>, RegistryError> {
    let used = highest_ids(&destination.catalog);
    let mut findings = Vec::new();
    for (context, id) in highest_ids(source) {
        if used.get(context).is_some_and(|used| *used >= id) {
            continue;
        }
        let path = format!("/contexts/:{}:/schemas/reserved-ids", escaped(context));
        match destination.registry.put(&path, &json!({ "maxId": id })).await {
            // Other implementations lack this endpoint.
            Err(error) if error.is_rejection() => findings.push(Finding::note(format!(
                "The schema IDs up to {id} in context '{context}' cannot be reserved. {error}"
            ))),
            result => result?,
        }
    }
    Ok(findings)
}

/// Imports the `blocked` versions under the fallback subject, and removes each fallback whose ID
/// another version has. `imported` has the versions that were added since the destination was listed.
pub(super) async fn update_fallbacks(
    source: &Catalog,
    destination: &Side,
    imported: &[&Version],
    blocked: &[&Version],
) -> Result<(), RegistryError> {
    let existing = &destination.catalog.versions;
    let unneeded: BTreeSet<VersionKey> = existing
        .values()
        .chain(imported.iter().copied())
        .filter(|version| !is_fallback(&version.key()))
        .map(fallback_key)
        .collect();
    for version in blocked {
        let key = fallback_key(version);
        if !unneeded.contains(&key) && !existing.contains_key(&key) {
            ignore_rejection(version.import_as(&key, &destination.registry).await)?;
        }
    }
    for key in &unneeded {
        // A source that was once a destination can have its own fallbacks, which are mirrored.
        if existing.contains_key(key) && !source.versions.contains_key(key) {
            ignore_rejection(remove(&destination.registry, key).await)?;
        }
    }
    Ok(())
}

pub(super) fn is_fallback(key: &VersionKey) -> bool {
    key.subject.name == FALLBACK_SUBJECT
}

fn fallback_key(version: &Version) -> VersionKey {
    let subject = Subject { name: FALLBACK_SUBJECT.to_owned(), ..version.key().subject };
    VersionKey { subject, number: version.id }
}

fn highest_ids(catalog: &Catalog) -> BTreeMap<&str, i32> {
    let mut highest = BTreeMap::new();
    for (key, version) in &catalog.versions {
        let id = highest.entry(key.subject.context.as_str()).or_insert(version.id);
        *id = version.id.max(*id);
    }
    highest
}

async fn remove(registry: &Registry, key: &VersionKey) -> Result<(), RegistryError> {
    registry.delete(&key.path()).await?;
    registry.delete(&format!("{}&permanent=true", key.path())).await
}

/// A blocked version already has a finding, and a leftover fallback does no harm.
fn ignore_rejection(result: Result<(), RegistryError>) -> Result<(), RegistryError> {
    match result {
        Err(error) if error.is_rejection() => Ok(()),
        result => result,
    }
}
