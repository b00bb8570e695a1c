//! Describes the records of a write for the audit log, without schemas or the values of settings.

use std::collections::BTreeMap;

use ottla_audit::{Resource, changed_settings};
use ottla_registry::state::{Config, Entry, Record, Registry, Subject};
use serde_json::Value;

/// Returns the objects that `entries` change. `registry` is the state before they are applied.
pub(super) fn describe(registry: &Registry, entries: &[Entry]) -> Vec<Resource> {
    let mut resources: Vec<Resource> = Vec::new();
    for next in entries.iter().flat_map(|entry| describe_entry(registry, entry)) {
        match resources.last_mut() {
            Some(last) if last.kind == next.kind && last.name == next.name => {
                last.change.push_str(", ");
                last.change.push_str(&next.change);
            }
            _ => resources.push(next),
        }
    }
    resources
}

/// Returns a subject, or the whole registry for `None`.
pub(super) fn scope(subject: Option<&Subject>) -> Resource {
    match subject {
        Some(subject) => Resource::new("subject", &subject.to_string()),
        None => Resource::new("registry", "<default>"),
    }
}

fn describe_entry(registry: &Registry, entry: &Entry) -> Vec<Resource> {
    match entry {
        Entry::Subjects(record) => describe_record(registry, record),
        Entry::Context { name, exists } => {
            let change = if *exists { "create" } else { "delete" };
            vec![Resource::new("context", name).with_change(change)]
        }
        Entry::Association { key, value } => {
            let action = if value.is_some() { "set" } else { "delete" };
            let change = format!("{action} the {} subject {}", key.association_type, key.subject);
            vec![Resource::new("association", &key.resource_name).with_change(change)]
        }
        _ => vec![scope(None)],
    }
}

fn describe_record(registry: &Registry, record: &Record) -> Vec<Resource> {
    let (subject, change) = match record {
        Record::Schema { subject, version, value } => {
            let change = match value {
                None => format!("delete version {version} permanently"),
                Some(value) if value.deleted => format!("delete version {version}"),
                Some(value) => format!("register version {version} with ID {}", value.id),
            };
            (Some(subject), change)
        }
        Record::DeleteSubject { subject, version: last } => {
            let versions = registry.versions(subject, false).unwrap_or_default();
            let deleted = versions.range(..=*last).map(|(one, _)| format!("delete version {one}"));
            (Some(subject), deleted.collect::<Vec<_>>().join(", "))
        }
        Record::ClearSubject { subject } => {
            (Some(subject), "delete the soft-deleted versions permanently".to_owned())
        }
        Record::Config { subject, value } => {
            return describe_config(registry, subject.as_ref(), value.as_ref());
        }
        Record::Mode { subject, value } => {
            let change = if value.is_some() { "set mode" } else { "remove mode" };
            (subject.as_ref(), change.to_owned())
        }
        Record::LastIds(last_ids) => {
            let raised = last_ids.iter().filter(|(name, id)| **id > registry.last_id(name));
            return raised
                .map(|(name, id)| {
                    Resource::new("context", name).with_change(format!("reserve IDs up to {id}"))
                })
                .collect();
        }
        Record::Noop => return Vec::new(),
    };
    vec![scope(subject).with_change(change)]
}

/// Names the settings that change, and the subject that a new alias refers to.
fn describe_config(
    registry: &Registry,
    subject: Option<&Subject>,
    after: Option<&Config>,
) -> Vec<Resource> {
    let before = registry.stored_config(subject);
    let change = changed_settings(&settings(before), &settings(after));
    let mut resources = Vec::from_iter(change.map(|change| scope(subject).with_change(change)));
    if let Some(subject) = subject
        && let Some(alias) = after.and_then(|config| config.alias.as_ref())
        && before.and_then(|config| config.alias.as_ref()) != Some(alias)
    {
        let target = Subject::parse_within(alias, &subject.context);
        resources.push(scope(Some(&target)).with_change(format!("add the alias {subject}")));
    }
    resources
}

fn settings(config: Option<&Config>) -> BTreeMap<String, Value> {
    match serde_json::to_value(config) {
        Ok(Value::Object(members)) => members.into_iter().collect(),
        _ => BTreeMap::new(),
    }
}
