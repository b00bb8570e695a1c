//! Compares and copies the `/config` settings of contexts and subjects.
//!
//! The REST API cannot list settings, so each subject takes a request to each registry. A round covers
//! the contexts, the subjects with new versions, and a bounded number of other subjects in turn.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use ottla_http_client::escaped;
use ottla_mirror::protocol::Finding;
use ottla_registry::state::subject::DEFAULT_CONTEXT;
use ottla_registry::state::{Config, Subject};
use parking_lot::Mutex;
use serde_json::{Map, Value, json};

use super::Side;
use super::registry::{Registry, RegistryError};

const UNCHANGED_SUBJECTS_PER_ROUND: usize = 500;
const CONCURRENT_REQUESTS: usize = 8;

/// The name of the compatibility level in responses. Updates call it `compatibility`.
const LEVEL: &str = "compatibilityLevel";

type Settings = Map<String, Value>;

/// The index of the subject at which the next round continues.
#[derive(Default)]
pub(crate) struct Progress(Mutex<usize>);

/// A context or subject whose settings differ.
pub(super) struct Difference {
    scope: Subject,
    /// The source's value of each setting that differs, or null if it is not set.
    changes: Settings,
    is_set_on_source: bool,
    /// The level on the destination.
    former_level: Option<Value>,
}

/// Copies this round's share of the settings, and returns what could not be copied.
pub(super) async fn copy(
    source: &Side,
    destination: &Side,
    changed: &BTreeSet<Subject>,
    Progress(next): &Progress,
) -> Result<Vec<Finding>, RegistryError> {
    let all = source.catalog.scopes();
    let total = all.len();
    let first = *next.lock() % total;
    let in_turn = all.iter().cycle().skip(first).take(UNCHANGED_SUBJECTS_PER_ROUND.min(total));
    let contexts = all.iter().filter(|scope| scope.is_context());
    let scopes: BTreeSet<Subject> = in_turn.chain(contexts).chain(changed).cloned().collect();
    let mut findings = Vec::new();
    if scopes.len() < total {
        findings.push(Finding::note(format!(
            "This round skipped the compatibility settings of {} subject(s) without new schemas. \
             --verify compares all of them.",
            total - scopes.len()
        )));
    }
    for difference in compare(source, destination, scopes).await? {
        match difference.resolve(&destination.registry).await {
            Err(error) if error.is_rejection() => {
                findings
                    .push(Finding::difference(format!("{} {error}", difference.finding().text)));
            }
            result => result?,
        }
    }
    *next.lock() = first + UNCHANGED_SUBJECTS_PER_ROUND;
    Ok(findings)
}

pub(super) async fn compare(
    source: &Side,
    destination: &Side,
    scopes: BTreeSet<Subject>,
) -> Result<Vec<Difference>, RegistryError> {
    let mut differences = Vec::new();
    for chunk in Vec::from_iter(scopes).chunks(CONCURRENT_REQUESTS) {
        let requests: Vec<_> = chunk
            .iter()
            .map(|scope| Difference::find(&source.registry, &destination.registry, scope))
            .collect();
        differences.extend(try_join_all(requests).await?.into_iter().flatten());
    }
    Ok(differences)
}

impl Difference {
    async fn find(
        source: &Registry,
        destination: &Registry,
        scope: &Subject,
    ) -> Result<Option<Self>, RegistryError> {
        let wanted = read(source, scope).await?;
        let is_set_on_source = !wanted.is_empty();
        if !is_set_on_source && scope.is_context() {
            return Ok(None);
        }
        let mut current = read(destination, scope).await?;
        // The destination reports its default level with any settings that have none.
        if is_set_on_source && !wanted.contains_key(LEVEL) {
            current.remove(LEVEL);
        }
        let changes: Settings = wanted
            .keys()
            .chain(current.keys())
            .filter(|name| wanted.get(*name) != current.get(*name))
            .map(|name| (name.clone(), wanted.get(name).cloned().unwrap_or_default()))
            .collect();
        let former_level = current.remove(LEVEL);
        Ok((!changes.is_empty()).then(|| Self {
            scope: scope.clone(),
            changes,
            is_set_on_source,
            former_level,
        }))
    }

    /// Names the settings without their values, because rules and metadata can hold secrets.
    pub fn finding(&self) -> Finding {
        let scope = if self.scope.is_context() {
            format!("context '{}'", self.scope.context)
        } else {
            format!("subject '{}'", self.scope)
        };
        let names: Vec<&str> = self.changes.keys().map(String::as_str).collect();
        Finding::difference(format!(
            "The schema registries have different settings for {scope}: {}.",
            names.join(", ")
        ))
    }

    async fn resolve(&self, destination: &Registry) -> Result<(), RegistryError> {
        let path = path(&self.scope);
        if !self.is_set_on_source {
            return destination.delete(&path).await;
        }
        let mut changes = self.changes.clone();
        if let Some(level) = changes.remove(LEVEL) {
            changes.insert("compatibility".to_owned(), level);
        }
        destination.put(&path, &Value::Object(changes)).await?;
        if self.scope.is_context()
            && let Some(from) = &self.former_level
            && let Some(to) = self.changes.get(LEVEL)
        {
            tracing::warn!(
                context = self.scope.context,
                "a mirror has changed the schema registry's compatibility level from {from} to {to}"
            );
        }
        Ok(())
    }
}

/// Returns a subject's own settings, or a context's effective settings, which include the defaults
/// from its registry's configuration file. Settings that Ottla does not know are left out.
async fn read(registry: &Registry, scope: &Subject) -> Result<Settings, RegistryError> {
    let path = format!("{}?defaultToGlobal={}", path(scope), scope.is_context());
    let config: Option<Config> = registry.find(&path).await?;
    Ok(json!(config).as_object().cloned().unwrap_or_default())
}

fn path(scope: &Subject) -> String {
    if scope.is_context() && scope.context == DEFAULT_CONTEXT {
        "/config".to_owned()
    } else {
        format!("/config/{}", escaped(&scope.to_string()))
    }
}
