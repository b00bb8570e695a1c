//! Imports schemas with their IDs from the registry at `ottla.schemas.url`. Without that setting,
//! `_schemas` is mirrored like any topic, and nothing in this module performs I/O.
//!
//! Each round lists both registries and writes the difference, so it can be interrupted or repeated
//! at any point. It never replaces or permanently deletes a schema, because records refer to it.
//!
//! # Layout
//! - `registry`: the REST clients
//! - `mode`: keeps the destination in the mode `IMPORT` until the mirror stops
//! - `catalog`: lists a registry's versions
//! - `versions`: compares and imports versions
//! - `ids`: protects the source's IDs, even if their versions cannot be imported
//! - `settings`: compares and copies compatibility settings
//! - `uses`: finds records whose schemas are not copied

mod catalog;
mod ids;
mod mode;
mod registry;
mod settings;
pub(crate) mod uses;
mod versions;

use std::time::Duration;

use ottla_mirror::config::{Properties, SCHEMAS_TOPIC, SCHEMAS_URL, SCHEMAS_USER_INFO};
use ottla_mirror::protocol::Finding;
use ottla_mirror::state::{Mirror, MirrorTopic};

use self::catalog::Catalog;
use self::registry::{Registry, RegistryError};
pub(crate) use self::settings::Progress;
use crate::host::HostParts;
use crate::link::Link;
use crate::source::MirrorError;

/// How often a running import checks whether its mirror has stopped.
const STOP_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The maximum number of findings that are reported individually.
const FINDINGS_MAX: usize = 50;

/// A registry and its contents.
struct Side {
    registry: Registry,
    catalog: Catalog,
}

/// Rejects settings that cannot work, without contacting a registry.
pub(crate) fn check_settings(host: &HostParts, resolved: &Properties) -> Result<(), String> {
    if !has_url(resolved) {
        if resolved.text(&SCHEMAS_USER_INFO).is_empty() {
            return Ok(());
        }
        return Err(format!("{} requires {}.", SCHEMAS_USER_INFO.name, SCHEMAS_URL.name));
    }
    Registry::source(resolved, resolved)?;
    registry::configured(host)?;
    match MirrorTopic::writer(&host.image(), SCHEMAS_TOPIC) {
        Some(mirror) => Err(format!(
            "{} cannot be used while the mirror '{mirror}' copies the topic _schemas.",
            SCHEMAS_URL.name
        )),
        None => Ok(()),
    }
}

/// Returns the warning for an operator who configures an import.
pub(crate) fn warning(properties: &Properties) -> Option<Finding> {
    has_url(properties).then(|| {
        Finding::note(
            "The source's global compatibility level and its other global settings replace those of \
             this cluster's schema registry. To keep the level of a subject that exists only here, \
             set it on that subject.",
        )
    })
}

/// Imports what is new on the source, or makes the destination writable if the mirror has stopped.
pub(crate) async fn sync(link: &Link) -> Result<Vec<Finding>, MirrorError> {
    if !has_url(&link.source.properties) {
        return Ok(Vec::new());
    }
    let destination = Registry::destination(&link.host).await?;
    let is_stopped = || Mirror::is_stopped(&link.host.image(), &link.name);
    if !is_stopped() {
        mode::lock(&link.host, &destination).await?;
        let stopped = async {
            while !is_stopped() {
                tokio::time::sleep(STOP_CHECK_INTERVAL).await;
            }
        };
        // A failover must not wait for a source that does not respond.
        tokio::select! {
            biased;
            () = stopped => {}
            findings = Box::pin(import(link, &destination)) => return findings.map(limit),
        }
    }
    mode::unlock(&link.host, &destination).await?;
    Ok(Vec::new())
}

/// Compares the registries without changing them.
pub(crate) async fn verify(link: &Link) -> Result<Vec<Finding>, MirrorError> {
    if !has_url(&link.source.properties) {
        return Ok(Vec::new());
    }
    let destination = Registry::destination(&link.host).await?;
    destination.check_is_local(&link.host).await?;
    let (source, destination) = Box::pin(read(link, &destination)).await?;
    let mut findings = versions::compare(&source, &destination).await?.into_findings();
    let differences = settings::compare(&source, &destination, source.catalog.scopes()).await?;
    findings.extend(differences.iter().map(settings::Difference::finding));
    Ok(limit(findings))
}

/// Makes the destination writable after a mirror with the `former` settings was deleted or altered,
/// unless a mirror still imports schemas. No later round would do so.
pub(crate) async fn release(host: &HostParts, former: &Properties) -> Option<Finding> {
    if !has_url(former) {
        return None;
    }
    let error = match Registry::destination(host).await {
        Ok(destination) => mode::unlock(host, &destination).await.err()?.into(),
        Err(error) => error,
    };
    Some(Finding::difference(format!("{error} {}", mode::manual_unlock())))
}

pub(crate) fn has_url(properties: &Properties) -> bool {
    !properties.text(&SCHEMAS_URL).is_empty()
}

async fn import(link: &Link, destination: &Registry) -> Result<Vec<Finding>, MirrorError> {
    let (source, destination) = read(link, destination).await?;
    let mut findings = ids::reserve(&source.catalog, &destination).await?;
    let plan = versions::compare(&source, &destination).await?;
    let changed = plan.changed_subjects();
    findings.extend(plan.apply(&source.catalog, &destination).await?);
    findings.extend(settings::copy(&source, &destination, &changed, &link.schemas).await?);
    Ok(findings)
}

/// Lists the source and the destination.
async fn read(link: &Link, destination: &Registry) -> Result<(Side, Side), MirrorError> {
    let resolved = link.source.resolved_properties().map_err(MirrorError::Unavailable)?;
    let source =
        Registry::source(&link.source.properties, &resolved).map_err(MirrorError::Failed)?;
    if source.is_local(&link.host).await? {
        return Err(MirrorError::Failed(format!(
            "{} is this cluster's own schema registry. Set it to the source's registry.",
            SCHEMAS_URL.name
        )));
    }
    // In this order, what another broker has just imported cannot appear to be newer than the source.
    let destination = Side::read(destination.clone()).await?;
    Ok((Side::read(source).await?, destination))
}

impl Side {
    async fn read(registry: Registry) -> Result<Self, RegistryError> {
        Ok(Self { catalog: Catalog::read(&registry).await?, registry })
    }
}

/// Shortens a list of findings, keeping the unsafe ones first.
fn limit(mut findings: Vec<Finding>) -> Vec<Finding> {
    findings.sort_by_key(|finding| !finding.is_unsafe);
    if findings.len() > FINDINGS_MAX {
        let omitted = findings.split_off(FINDINGS_MAX).len();
        findings
            .push(Finding::note(format!("{omitted} more finding(s) about schemas are omitted.")));
    }
    findings
}
