//! Middleware that records changes in the cluster's audit log. Request bodies are not recorded.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::{HeaderValue, Method};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use ottla_audit::{Caller, Effects, NotRecorded, Outcome, Report, Resource};
use ottla_http_server::parameters;
use ottla_registry::state::Subject;
use ottla_registry::state::subject::DEFAULT_CONTEXT;
use percent_encoding::percent_decode_str;

use super::forward::FORWARDED;
use super::{App, PathContext, effects};
use crate::error::RestError;

const REGISTER: &str = "register_schema";

/// Marks a request that cannot be recorded. It may succeed only if it changes nothing.
#[derive(Clone)]
pub(super) struct Unrecorded(NotRecorded);

impl Unrecorded {
    pub(super) fn rejection(&self) -> RestError {
        RestError::plain(503, self.0.to_string())
    }
}

/// Records a request to one of the routes that change the state.
pub(super) async fn record(
    State(app): State<Arc<App>>,
    mut request: Request,
    next: Next,
) -> Response {
    let audit = &app.config.http.audit;
    if !audit.is_connected() || request.method().is_safe() {
        return next.run(request).await;
    }
    let caller = request.extensions().get::<Caller>().cloned().unwrap_or_default();
    let (operation, resources) = describe(&app, &request);
    let is_forwarded = request.headers().contains_key(FORWARDED);
    let effects = Effects::default();
    request.extensions_mut().insert(effects.clone());
    let report = |response: &Response| Report {
        outcome: Outcome::from_http_status(response.status().as_u16()),
        effects: effects.clone(),
    };
    let mut pending = Some((request, next));
    let change = async {
        let (request, next) = pending.take().expect("the change runs once");
        next.run(request).await
    };
    let error = match audit.change(caller, operation, resources, change, report).await {
        Ok(mut response) => {
            // Only the instance that forwarded the request knows the client's address.
            let header = effects.to_header().filter(|_| is_forwarded);
            if let Some(value) = header.and_then(|value| HeaderValue::from_bytes(&value).ok()) {
                response.headers_mut().insert(Effects::HEADER, value);
            }
            return response;
        }
        Err(error) => Unrecorded(error),
    };
    match pending {
        // Serializers register their schemas at every start, which usually changes nothing.
        Some((mut request, next)) if operation == REGISTER => {
            request.extensions_mut().insert(error);
            next.run(request).await
        }
        _ => error.rejection().into_response(),
    }
}

/// Names a request and its objects, for the announcement and for a request that has no effects.
fn describe(app: &App, request: &Request) -> (&'static str, Vec<Resource>) {
    let segments = request.uri().path().split('/').filter(|segment| !segment.is_empty());
    let path: Vec<_> = segments.map(|part| percent_decode_str(part).decode_utf8_lossy()).collect();
    let path: Vec<&str> = path.iter().map(AsRef::as_ref).collect();
    let (operation, mut resource) = name_change(request.method(), &path);
    let query = parameters(request.uri().query().unwrap_or_default());
    let is_set = |flag: &str| {
        query.iter().any(|(name, value)| name == flag && value.eq_ignore_ascii_case("true"))
    };
    if operation == "delete_associations" && is_set("cascadeLifecycle") {
        resource.change = "delete the associated subjects".to_owned();
    }
    if matches!(operation, "delete_subject" | "delete_schema_version") && is_set("permanent") {
        resource.change = format!("{} permanently", resource.change).trim_start().to_owned();
    }
    let context = request.extensions().get::<PathContext>();
    if let (["subjects", name, ..], Some(service)) = (&path[..], app.service.get()) {
        let named = Subject::parse_within(name, context.map_or(DEFAULT_CONTEXT, |one| &one.0));
        resource.name = service.store.read(|registry| registry.resolve(&named)).to_string();
    }
    let context = context.map(|PathContext(name)| Resource::new("context", name));
    (operation, [resource].into_iter().chain(context).collect())
}

fn name_change(method: &Method, path: &[&str]) -> (&'static str, Resource) {
    let choose = |deletion, other| if method == Method::DELETE { deletion } else { other };
    let subject = |name: &str| Resource::new("subject", name);
    let version = |name: &str, number: &str| subject(name).with_change(format!("version {number}"));
    let scope = |names: &[&str]| match names {
        [name, ..] => subject(name),
        [] => effects::scope(None),
    };
    match path {
        ["contexts", name] => ("delete_context", Resource::new("context", name)),
        ["schemas", "reserved-ids"] => ("reserve_schema_ids", scope(&[])),
        ["subjects", name] => ("delete_subject", subject(name)),
        ["subjects", name, "versions"] => (REGISTER, subject(name)),
        ["subjects", name, "versions", number] => ("delete_schema_version", version(name, number)),
        ["subjects", name, "versions", number, "tags"] => ("update_tags", version(name, number)),
        ["config", names @ ..] => (choose("delete_config", "update_config"), scope(names)),
        ["mode", names @ ..] => (choose("delete_mode", "update_mode"), scope(names)),
        ["associations", "resources", id] => {
            (choose("delete_associations", "update_associations"), Resource::new("association", id))
        }
        _ => ("update_associations", scope(&[])),
    }
}
