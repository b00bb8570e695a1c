//! The `/subjects`, `/compatibility` and `/contexts` endpoints.

use axum::extract::Path;
use axum::http::StatusCode;
use axum::response::{IntoResponse, Response as HttpResponse};
use ottla_registry::schema::SchemaType;
use ottla_registry::state::subject::GLOBAL_CONTEXT;
use ottla_registry::state::{
    ErrorCode, Registry, RegistryError, Request, Response, Subject, Version, VersionNumber,
};
use serde::Serialize;

use super::entity::{OutputOptions, SchemaBody, SchemaEntity};
use super::reply::JsonResponse;
use super::request_context::RequestContext;
use super::verbatim;
use crate::error::RestError;

/// A subject name prefix. It applies to one context, or to all contexts if it starts with `:*:`.
pub(super) struct Prefix {
    context: Option<String>,
    name: String,
}

impl Prefix {
    pub(super) fn parse(text: &str, call: &RequestContext) -> Self {
        match text.strip_prefix(":*:") {
            Some(name) => Self { context: None, name: name.to_owned() },
            None => {
                let Subject { context, name } = call.subject(text);
                Self { context: Some(context), name }
            }
        }
    }

    pub(super) fn matches(&self, subject: &Subject) -> bool {
        self.context.as_ref().is_none_or(|context| *context == subject.context)
            && subject.name.starts_with(&self.name)
    }
}

pub(super) async fn list(call: RequestContext) -> Result<JsonResponse, RestError> {
    let everywhere = if call.scope().is_some() { "" } else { ":*:" };
    let prefix = Prefix::parse(call.text("subjectPrefix").unwrap_or(everywhere), &call);
    let deleted_only = call.flag("deletedOnly");
    let deleted = call.flag("deleted") || deleted_only;
    let names = call.read(|registry| {
        let is_shown = |subject: &Subject| {
            prefix.matches(subject) && !(deleted_only && registry.versions(subject, false).is_ok())
        };
        call.page(registry.subjects(deleted).filter(is_shown).map(|subject| subject.to_string()))
    })?;
    JsonResponse::new(&names)
}

pub(super) async fn versions(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let subject = call.resolved(&name)?;
    let deleted = call.flag("deleted");
    let deleted_only = call.flag("deletedOnly");
    let as_negative = call.flag("deletedAsNegative");
    let numbers = call.read(|registry| {
        // Only `deleted` and `deletedOnly` determine whether the subject is found.
        registry.versions(&subject, deleted || deleted_only)?;
        let versions = registry.versions(&subject, deleted || deleted_only || as_negative)?;
        let shown = versions
            .iter()
            .filter(|(_, version)| version.deleted || !deleted_only || as_negative)
            .map(
                |(number, version)| if as_negative && version.deleted { -number } else { *number },
            );
        call.page(shown)
    })?;
    JsonResponse::new(&numbers)
}

pub(super) async fn version(
    Path((name, number)): Path<(String, String)>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    JsonResponse::new(&entity(&call, &name, &number)?)
}

pub(super) async fn version_text(
    Path((name, number)): Path<(String, String)>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    Ok(JsonResponse::text(entity(&call, &name, &number)?.schema))
}

fn entity(call: &RequestContext, name: &str, number: &str) -> Result<SchemaEntity, RestError> {
    let subject = call.resolved(name)?;
    let number = VersionNumber::parse(number)?;
    let deleted = call.flag("deleted");
    call.read(|registry| {
        let has_version = |subject: &Subject| registry.version(subject, number, deleted).is_ok();
        let subject = registry.in_any_context(&subject, has_version);
        let (number, version) = registry.version(&subject, number, deleted)?;
        render_version(call, registry, &subject, number, version)
    })
}

/// Renders a version with the requested output options.
fn render_version(
    call: &RequestContext,
    registry: &Registry,
    subject: &Subject,
    number: i32,
    version: &Version,
) -> Result<SchemaEntity, RestError> {
    let entity = SchemaEntity::for_version(registry, subject, number, version);
    OutputOptions::from_query(call).apply(registry, &subject.context, &version.content, entity)
}

/// Returns the latest version whose metadata has the requested properties.
pub(super) async fn with_metadata(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let subject = call.resolved(&name)?;
    let requested: Vec<_> = call.texts("key").into_iter().zip(call.texts("value")).collect();
    let entity = call.read(|registry| {
        let versions = registry.versions(&subject, call.flag("deleted"))?;
        let found = versions.iter().rfind(|(_, version)| {
            requested.iter().all(|(key, value)| version.content.property(key) == Some(value))
        });
        let (number, version) = found.ok_or_else(|| RegistryError {
            code: ErrorCode::SchemaNotFound,
            message: "Schema not found".to_owned(),
        })?;
        render_version(&call, registry, &subject, *number, version)
    })?;
    JsonResponse::new(&entity)
}

pub(super) async fn referenced_by(
    Path((name, number)): Path<(String, String)>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let subject = call.resolved(&name)?;
    let number = VersionNumber::parse(&number)?;
    let ids = call.read(|registry| {
        let has_version = |subject: &Subject| registry.version(subject, number, true).is_ok();
        let subject = registry.in_any_context(&subject, has_version);
        let (number, _) = registry.version(&subject, number, true)?;
        call.page(registry.referring_ids(&subject, number, call.flag("deleted")))
    })?;
    JsonResponse::new(&ids)
}

/// Builds the response to a registration from the stored version. A Base64 descriptor is echoed
/// unchanged, because the client caches the response and parses it again.
pub(super) fn registered(
    call: &RequestContext,
    subject: &Subject,
    response: &Response,
    descriptor: Option<String>,
) -> Result<JsonResponse, RestError> {
    let Response::Registered { id, version } = response else { return Err(unexpected()) };
    let entity = call.read(|registry| {
        let found = registry.version(subject, VersionNumber::Number(*version), true);
        // The version may already have been deleted.
        let Ok((number, found)) = found else { return Ok(None) };
        let entity = SchemaEntity {
            version: Some(number),
            id: Some(*id),
            ..SchemaEntity::new(&found.content)
        };
        OutputOptions::from_query(call)
            .apply(registry, &subject.context, &found.content, entity)
            .map(Some)
    })?;
    match entity {
        Some(mut entity) => {
            entity.schema = descriptor.unwrap_or(entity.schema);
            JsonResponse::new(&entity)
        }
        None => JsonResponse::new(&serde_json::json!({ "id": id, "version": version })),
    }
}

pub(super) async fn register(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    if call.flag(verbatim::FLAG) {
        return verbatim::import(&name, &call).await;
    }
    let subject = call.resolved(&name)?;
    let (body, mut schema) = SchemaBody::parse(&call)?;
    if call.flag("forceUnlessConfigured") && call.service()?.config.compatibility_level.is_none() {
        let subject = subject.clone();
        schema.force |=
            !call.compute(move |_, registry| Ok(has_checks(registry, &subject))).await?;
    }
    // Clients send -1 for no ID and 0 for no version. Version -1 means the next version.
    let id = body.id.filter(|id| *id > 0);
    let version = body.version.filter(|version| *version != 0);
    // A `.proto` file never consists only of Base64 characters.
    let is_descriptor = schema.schema_type == SchemaType::Protobuf
        && !schema.schema.is_empty()
        && schema.schema.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"+/=".contains(&byte));
    let descriptor = is_descriptor.then(|| schema.schema.clone());
    let change = Request::Register { subject: subject.clone(), schema, id, version };
    registered(&call, &subject, &call.write(change).await?, descriptor)
}

/// Returns true if a user has configured the compatibility checks of a subject, its context or the
/// whole registry.
fn has_checks(registry: &Registry, subject: &Subject) -> bool {
    let contexts = [subject.context.as_str(), GLOBAL_CONTEXT].map(Subject::of_context);
    let scopes = [None, Some(&contexts[0]), Some(&contexts[1]), Some(subject)];
    scopes.into_iter().filter_map(|scope| registry.stored_config(scope)).any(|config| {
        config.compatibility_level.is_some()
            || config.compatibility_policy.is_some()
            || config.validate_fields == Some(true)
    })
}

pub(super) async fn lookup(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let subject = call.resolved(&name)?;
    let (_, schema) = SchemaBody::parse(&call)?;
    let deleted = call.flag("deleted");
    let entity = call.compute(move |call, registry| {
        if let Ok((number, version)) = registry.lookup(&subject, schema.clone(), deleted) {
            return render_version(call, registry, &subject, number, version);
        }
        let has_schema =
            |subject: &Subject| registry.lookup(subject, schema.clone(), deleted).is_ok();
        let subject = registry.in_any_context(&subject, has_schema);
        let (number, version) = registry.lookup(&subject, schema, deleted)?;
        render_version(call, registry, &subject, number, version)
    });
    JsonResponse::new(&entity.await?)
}

pub(super) async fn delete(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let subject = call.resolved(&name)?;
    let permanent = call.flag("permanent");
    match call.write(Request::DeleteSubject { subject, permanent }).await? {
        Response::SubjectDeleted(versions) => JsonResponse::new(&versions),
        _ => Err(unexpected()),
    }
}

pub(super) async fn delete_version(
    Path((name, number)): Path<(String, String)>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    let subject =
        if call.flag(verbatim::FLAG) { call.subject(&name) } else { call.resolved(&name)? };
    let permanent = call.flag("permanent");
    let version = VersionNumber::parse(&number)?;
    match call.write(Request::DeleteVersion { subject, version, permanent }).await? {
        Response::VersionDeleted(version) => JsonResponse::new(&version),
        _ => Err(unexpected()),
    }
}

#[derive(Serialize)]
struct Compatibility {
    is_compatible: bool,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    messages: Vec<String>,
}

pub(super) async fn compatibility(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    check(&name, None, &call).await
}

pub(super) async fn compatibility_with_version(
    Path((name, number)): Path<(String, String)>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    check(&name, Some(VersionNumber::parse(&number)?), &call).await
}

async fn check(
    name: &str,
    version: Option<VersionNumber>,
    call: &RequestContext,
) -> Result<JsonResponse, RestError> {
    let subject = call.resolved(name)?;
    let (_, schema) = SchemaBody::parse(call)?;
    let is_verbose = call.flag("verbose");
    let messages = call
        .compute(move |_, registry| match registry.compatibility(&subject, schema, version) {
            Err(error) if is_verbose && error.code == ErrorCode::InvalidSchema => {
                Ok(vec![error.message])
            }
            messages => Ok(messages?),
        })
        .await?;
    let is_compatible = messages.is_empty();
    let messages = if is_verbose { messages } else { Vec::new() };
    JsonResponse::new(&Compatibility { is_compatible, messages })
}

pub(super) async fn contexts(call: RequestContext) -> Result<JsonResponse, RestError> {
    let prefix = call.text("contextPrefix").unwrap_or_default();
    let names = call.read(|registry| {
        let names = registry.contexts().into_iter().filter(|name| name.starts_with(prefix));
        call.page(names.map(str::to_owned))
    })?;
    JsonResponse::new(&names)
}

pub(super) async fn delete_context(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<HttpResponse, RestError> {
    let context = name.trim_matches(':').to_owned();
    call.write(Request::DeleteContext { context }).await?;
    Ok(StatusCode::NO_CONTENT.into_response())
}

/// Returns the internal error for a response whose type does not match the request.
pub(super) fn unexpected() -> RestError {
    RestError::plain(500, "the registry produced an unexpected response")
}
