//! The `/config` and `/mode` endpoints, at the global, context and subject levels.

use axum::extract::Path;
use ottla_registry::state::settings::{ConfigChange, level_named};
use ottla_registry::state::subject::DEFAULT_CONTEXT;
use ottla_registry::state::{ErrorCode, Mode, RegistryError, Request, Response, Subject};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use super::reply::JsonResponse;
use super::request_context::RequestContext;
use super::subjects::unexpected;
use crate::error::RestError;

/// The name of the level field in update requests and their responses. Everywhere else it is
/// `compatibilityLevel`.
const LEVEL: &str = "compatibility";
const LEVEL_ELSEWHERE: &str = "compatibilityLevel";
/// The policy field, whose value is case-insensitive.
const POLICY: &str = "compatibilityPolicy";

pub(super) async fn config(call: RequestContext) -> Result<JsonResponse, RestError> {
    show_config(call.scope().as_ref(), &call)
}

pub(super) async fn subject_config(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    show_config(scope_named(&name, &call)?.as_ref(), &call)
}

fn show_config(
    subject: Option<&Subject>,
    call: &RequestContext,
) -> Result<JsonResponse, RestError> {
    let config = call.read(|registry| {
        if call.flag("defaultToGlobal") {
            Ok(registry.config_in_scope(subject))
        } else {
            Ok(registry.config(subject)?)
        }
    })?;
    JsonResponse::new(&config)
}

/// Returns the settings scope for a name in a path. The default context maps to the global scope.
fn scope_named(name: &str, call: &RequestContext) -> Result<Option<Subject>, RestError> {
    let subject = call.subject(name);
    if !subject.can_have_settings() {
        let message = format!("The specified subject '{name}' is not a valid.");
        return Err(RegistryError { code: ErrorCode::InvalidSubject, message }.into());
    }
    Ok(Some(subject).filter(|subject| *subject != Subject::of_context(DEFAULT_CONTEXT)))
}

pub(super) async fn update_config(call: RequestContext) -> Result<JsonResponse, RestError> {
    update(call.scope(), &call).await
}

pub(super) async fn update_subject_config(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    update(scope_named(&name, &call)?, &call).await
}

/// Updates the settings in the request body, and responds with all of the subject's settings.
async fn update(
    subject: Option<Subject>,
    call: &RequestContext,
) -> Result<JsonResponse, RestError> {
    let mut members: Map<String, Value> = call.body()?;
    if let Some(level) = members.remove(LEVEL) {
        let level = if level.is_null() {
            level
        } else {
            level_named(level.as_str().unwrap_or_default())?.name().into()
        };
        members.insert(LEVEL_ELSEWHERE.to_owned(), level);
    }
    if let Some(Value::String(policy)) = members.get_mut(POLICY) {
        policy.make_ascii_uppercase();
    }
    let change = ConfigChange::new(members)?;
    let changed = call.write(Request::UpdateConfig { subject, change }).await?;
    let Response::Config(config) = changed else { return Err(unexpected()) };
    let mut response = serde_json::to_value(&config).unwrap_or_default();
    if let Some(members) = response.as_object_mut()
        && let Some(level) = members.remove(LEVEL_ELSEWHERE)
    {
        members.insert(LEVEL.to_owned(), level);
    }
    JsonResponse::new(&response)
}

pub(super) async fn delete_config(call: RequestContext) -> Result<JsonResponse, RestError> {
    remove_config(call.scope(), &call).await
}

pub(super) async fn delete_subject_config(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    remove_config(scope_named(&name, &call)?, &call).await
}

async fn remove_config(
    subject: Option<Subject>,
    call: &RequestContext,
) -> Result<JsonResponse, RestError> {
    match call.write(Request::DeleteConfig { subject }).await? {
        Response::Config(config) => JsonResponse::new(&config),
        _ => Err(unexpected()),
    }
}

#[derive(Serialize)]
struct ModeEntity {
    mode: Mode,
}

#[derive(Deserialize)]
struct ModeBody {
    mode: Option<String>,
}

pub(super) async fn mode(call: RequestContext) -> Result<JsonResponse, RestError> {
    show_mode(call.scope().as_ref(), &call)
}

pub(super) async fn subject_mode(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    show_mode(scope_named(&name, &call)?.as_ref(), &call)
}

fn show_mode(subject: Option<&Subject>, call: &RequestContext) -> Result<JsonResponse, RestError> {
    let mode = call.read(|registry| {
        if call.flag("defaultToGlobal") {
            Ok(registry.mode_in_scope(subject))
        } else {
            Ok(registry.mode(subject)?)
        }
    })?;
    JsonResponse::new(&ModeEntity { mode })
}

pub(super) async fn set_mode(call: RequestContext) -> Result<JsonResponse, RestError> {
    change_mode(call.scope(), &call).await
}

pub(super) async fn set_subject_mode(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    change_mode(scope_named(&name, &call)?, &call).await
}

async fn change_mode(
    subject: Option<Subject>,
    call: &RequestContext,
) -> Result<JsonResponse, RestError> {
    check_mutable(call)?;
    let body: ModeBody = call.body()?;
    let Some(name) = body.mode else {
        // A missing mode deletes the current mode, if any.
        if call.read(|registry| Ok(registry.mode(subject.as_ref()).is_ok()))? {
            call.write(Request::DeleteMode { subject, recursive: false }).await?;
        }
        return Ok(JsonResponse::text("{}".to_owned()));
    };
    let mode = Mode::named(&name)?;
    let force = call.flag("force");
    mode_response(call.write(Request::SetMode { subject, mode, force }).await?)
}

pub(super) async fn delete_mode(call: RequestContext) -> Result<JsonResponse, RestError> {
    remove_mode(call.scope(), &call).await
}

pub(super) async fn delete_subject_mode(
    Path(name): Path<String>,
    call: RequestContext,
) -> Result<JsonResponse, RestError> {
    remove_mode(scope_named(&name, &call)?, &call).await
}

async fn remove_mode(
    subject: Option<Subject>,
    call: &RequestContext,
) -> Result<JsonResponse, RestError> {
    check_mutable(call)?;
    let recursive = call.flag("recursive");
    mode_response(call.write(Request::DeleteMode { subject, recursive }).await?)
}

fn mode_response(response: Response) -> Result<JsonResponse, RestError> {
    match response {
        Response::Mode(mode) => JsonResponse::new(&ModeEntity { mode }),
        _ => Err(unexpected()),
    }
}

fn check_mutable(call: &RequestContext) -> Result<(), RestError> {
    if call.service()?.config.modes_are_mutable {
        return Ok(());
    }
    let message = "Mode changes are not allowed".to_owned();
    Err(RegistryError { code: ErrorCode::OperationNotPermitted, message }.into())
}
