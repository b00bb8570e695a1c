//! The `/schemas` endpoints, which list schemas, look them up by ID or GUID, and reserve IDs.

use std::collections::BTreeSet;

use axum::extract::Path;
use ottla_registry::state::content::{Content, RuleSet};
use ottla_registry::state::{Entry, ErrorCode, Registry, RegistryError, Subject, VersionNumber};
use serde::{Deserialize, Serialize};

use super::associations::{AssociationEntity, SubjectFilter};
use super::entity::{OutputOptions, SchemaEntity};
use super::reply::JsonResponse;
use super::request_context::RequestContext;
use super::subjects::Prefix;
use crate::error::RestError;

pub(super) async fn types() -> Result<JsonResponse, RestError> {
    JsonResponse::new(&["JSON", "PROTOBUF", "AVRO"])
}

pub(super) async fn by_id(
    Path(id): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let id = number(&id)?;
    let entity = call.read(|registry| {
        let context = context_of(registry, &call, id);
        let (content, versions) = registry.schema(&context, id)?;
        let requested = requested_subject(registry, &call).name;
        let subject_version = versions.iter().rfind(|(subject, _)| subject.name == requested);
        let version = subject_version.or(versions.first()).and_then(|(subject, number)| {
            let (number, version) =
                registry.version(subject, VersionNumber::Number(*number), true).ok()?;
            Some(SchemaEntity::for_version(registry, subject, number, version))
        });
        let entity = SchemaEntity {
            id: None,
            max_id: call.flag("fetchMaxId").then(|| registry.last_id(&context)),
            ..version.unwrap_or_else(|| SchemaEntity::new(content))
        };
        OutputOptions::from_query(&call).apply(registry, &context, content, entity)
    })?;
    JsonResponse::new(&entity)
}

pub(super) async fn text_by_id(
    Path(id): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let id = number(&id)?;
    let entity = call.read(|registry| {
        let context = context_of(registry, &call, id);
        let (content, _) = registry.schema(&context, id)?;
        let entity = SchemaEntity::new(content);
        OutputOptions::from_query(&call).apply(registry, &context, content, entity)
    })?;
    Ok(JsonResponse::text(entity.schema))
}

pub(super) async fn subjects_of_id(
    Path(id): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let versions = versions(&call, &id)?;
    let subjects: BTreeSet<String> = versions.into_iter().map(|version| version.subject).collect();
    JsonResponse::new(&call.page(subjects)?)
}

pub(super) async fn versions_of_id(
    Path(id): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    JsonResponse::new(&call.page(versions(&call, &id)?)?)
}

#[derive(Serialize)]
struct SubjectVersion {
    subject: String,
    version: i32,
}

fn versions(call: &RequestContext, id: &str) -> Result<Vec<SubjectVersion>, RestError> {
    let id = number(id)?;
    call.read(|registry| {
        let (_, versions) = registry.schema(&context_of(registry, call, id), id)?;
        let is_shown = |subject: &Subject, number: i32| {
            let number = VersionNumber::Number(number);
            registry.version(subject, number, call.flag("deleted")).is_ok()
        };
        let shown = versions.into_iter().filter(|(subject, number)| is_shown(subject, *number));
        Ok(shown
            .map(|(subject, version)| SubjectVersion { subject: subject.to_string(), version })
            .collect())
    })
}

pub(super) async fn by_guid(
    Path(guid): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let entity = call.read(|registry| {
        let (context, id) = *ids(registry, &guid)?.first().ok_or_else(|| not_found(&guid))?;
        let (content, _) = registry.schema(context, id)?;
        let entity = SchemaEntity::new(content);
        OutputOptions::from_query(&call).apply(registry, context, content, entity)
    })?;
    JsonResponse::new(&entity)
}

#[derive(Serialize)]
struct ContextId {
    context: String,
    id: i32,
}

pub(super) async fn ids_of_guid(
    Path(guid): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let ids = call.read(|registry| {
        let ids = ids(registry, &guid)?.into_iter();
        Ok(ids
            .map(|(context, id)| ContextId { context: context.to_owned(), id })
            .collect::<Vec<_>>())
    })?;
    JsonResponse::new(&ids)
}

fn ids<'a>(registry: &'a Registry, guid: &str) -> Result<Vec<(&'a str, i32)>, RestError> {
    let ids = guid.parse().map(|guid| registry.ids_of(guid)).unwrap_or_default();
    if ids.is_empty() { Err(not_found(guid)) } else { Ok(ids.into_iter().collect()) }
}

fn not_found(guid: &str) -> RestError {
    let message = format!("Schema {guid} not found");
    RegistryError { code: ErrorCode::SchemaNotFound, message }.into()
}

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Reservation {
    max_id: i32,
}

/// Keeps a context from assigning IDs up to `maxId`, in any mode. They can still be imported.
/// Cluster mirrors use this extension for the IDs of their source.
pub(super) async fn reserve_ids(call: RequestContext) -> Result<JsonResponse, RestError> {
    let Reservation { max_id } = call.body()?;
    let context = call.subject("").context;
    let reserved = call.change(move |registry| {
        let entry = registry.reserve_ids_up_to(&context, max_id).map(Entry::from);
        Ok((max_id.max(registry.last_id(&context)), Vec::from_iter(entry)))
    });
    JsonResponse::new(&Reservation { max_id: reserved.await? })
}

pub(super) async fn list(call: RequestContext) -> Result<JsonResponse, RestError> {
    let prefix = Prefix::parse(call.text("subjectPrefix").unwrap_or_default(), &call);
    let deleted = call.flag("deleted");
    let latest_only = call.flag("latestOnly");
    let mut rule_types = call.texts("ruleType");
    rule_types.retain(|name| !name.is_empty());
    let filter = SubjectFilter::from_query(&call)?;
    let entities = call.read(|registry| {
        let mut entities = Vec::new();
        for subject in registry.subjects(deleted).filter(|subject| prefix.matches(subject)) {
            let associations = match &filter {
                Some(filter) => filter.select(registry, &subject),
                None => Some(Vec::new()),
            };
            let Some(associations) = associations else { continue };
            let aliases =
                if call.flag("aliases") { registry.aliases_of(&subject) } else { Vec::new() };
            let versions = registry.versions(&subject, deleted)?;
            let count = if latest_only { 1 } else { versions.len() };
            let shown = versions
                .iter()
                .skip(versions.len() - count)
                .filter(|(_, version)| has_rule(&version.content, &rule_types));
            entities.extend(shown.map(|(number, version)| SchemaEntity {
                aliases: aliases.iter().map(ToString::to_string).collect(),
                associations: associations.iter().copied().map(AssociationEntity::new).collect(),
                ..SchemaEntity::for_version(registry, &subject, *number, version)
            }));
        }
        Ok(entities)
    })?;
    JsonResponse::new(&call.page(entities)?)
}

/// Returns true if `types` is empty or the schema has a rule of one of these types.
fn has_rule(content: &Content, types: &[String]) -> bool {
    let has = |rules: &RuleSet| {
        let all = [&rules.migration_rules, &rules.domain_rules, &rules.encoding_rules];
        all.into_iter()
            .flatten()
            .any(|rule| rule.rule_type.as_ref().is_some_and(|name| types.contains(name)))
    };
    types.is_empty() || content.rule_set.as_ref().is_some_and(has)
}

/// Returns the context in which to resolve an ID, from the `subject` parameter or else from the
/// path. An unqualified subject is searched for in all contexts.
fn context_of(registry: &Registry, call: &RequestContext, id: i32) -> String {
    let subject = requested_subject(registry, call);
    let has_id = |subject: &Subject| {
        let versions = registry.versions(subject, true);
        versions.is_ok_and(|versions| versions.values().any(|version| version.id == id))
    };
    registry.in_any_context(&subject, has_id).context
}

/// Returns the subject in the `subject` parameter, with any alias resolved.
fn requested_subject(registry: &Registry, call: &RequestContext) -> Subject {
    let subject = call.subject(call.text("subject").unwrap_or_default());
    if subject.name.is_empty() { subject } else { registry.resolve(&subject) }
}

fn number(id: &str) -> Result<i32, RestError> {
    id.parse().map_err(|_| RestError::plain(404, "HTTP 404 Not Found"))
}
