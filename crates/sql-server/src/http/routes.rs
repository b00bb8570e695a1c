//! Request routing, with one match arm per endpoint.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderValue, Method, header};
use axum::response::Response;
use ottla_audit::Effects;
use ottla_http_server::{parameters, read_json};
use ottla_sql::json::Json;
use ottla_sql::rules::{LANGUAGE_PROPERTY, Language};
use percent_encoding::percent_decode_str;

use super::{
    App, cluster, inserts, json_response, media_types, metrics, queries, respond, status, websocket,
};
use crate::error::{ApiError, BAD_REQUEST, NOT_FOUND};
use crate::json::{object, text};
use crate::rights::{self, Action, Rights};
use crate::select::output::Extras;
use crate::statements::audit::Change;
use crate::statements::{self, Session};

/// Maximum request body size, which is ample for handwritten statements.
const BODY_BYTES_MAX: usize = 16 * 1024 * 1024;

pub(super) async fn route(app: &Arc<App>, request: Request) -> Result<Response, ApiError> {
    let method = request.method().clone();
    let path = request.uri().path().to_owned();
    let parts: Vec<String> = path
        .split('/')
        .skip(1)
        .map(|part| percent_decode_str(part).decode_utf8_lossy().into_owned())
        .collect();
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    let language = language_parameter(&request)?;
    let session = Session { language, ..Session::for_request(&app.config, &request) };
    match (method, &parts[..]) {
        (Method::GET, [""]) => {
            let mut response = respond(307, "text/plain", Body::empty());
            response.headers_mut().insert(header::LOCATION, HeaderValue::from_static("/info"));
            Ok(response)
        }
        (Method::GET, ["chc", "live"]) => Ok(json_response(200, &Json::Object(Vec::new()))),
        (Method::GET, ["metrics"]) => {
            // A scrape does not start an unused server.
            let text = match app.start.get() {
                Some(server) => metrics::render(server, Rights::of(server, &session)?.as_ref()),
                None => String::new(),
            };
            Ok(respond(200, metrics::CONTENT_TYPE, Body::from(text)))
        }
        (Method::GET, ["is_valid_property", key]) => status::is_valid_property(&app.config, key),
        (Method::POST, ["ksql"]) => {
            let server = app.server().await?;
            let returns_writes = is_set(&request, "writes");
            let body = body(request).await?;
            let statements = statement(&body, "ksql")?;
            let session = session.with_body(&body, "streamsProperties", &server.config)?;
            let writes = session.writes.clone();
            let mut entities = statements::run(server, statements, session).await?;
            if returns_writes {
                entities.push(object([("@type", text("writes")), ("writes", writes.to_json())]));
            }
            Ok(json_response(200, &Json::Array(entities)))
        }
        (Method::POST, ["ksql", "terminate"]) => {
            let server = app.server().await?;
            let caller = session.caller.clone();
            let body = body(request).await?;
            let service = server.config.setting("ksql.service.id");
            let change = Change::new("terminate_cluster", "sql_service", service);
            let termination = status::terminate(server, &body, session);
            change.run(server, caller, Effects::default(), termination, |_| false).await
        }
        (Method::POST, ["query"]) => {
            let server = app.server().await?;
            let format = media_types::for_query(request.headers());
            let extras = requested_extras(&request);
            let body = body(request).await?;
            let statement = statement(&body, "ksql")?;
            let session = session.with_body(&body, "streamsProperties", &server.config)?;
            queries::run(server, statement, session, format, extras).await
        }
        (Method::POST, ["query-stream"]) => {
            let server = app.server().await?;
            let format = media_types::for_query_stream(request.headers());
            let extras = requested_extras(&request);
            let body = body(request).await?;
            let statement = statement(&body, "sql")?;
            let session = session.with_body(&body, "properties", &server.config)?;
            queries::run(server, statement, session, format, extras).await
        }
        (Method::POST, ["inserts-stream"]) => {
            inserts::run(app.server().await?, session, request).await
        }
        (Method::POST, ["close-query"]) => {
            let server = app.server().await?;
            let body = body(request).await?;
            let id = body.get("queryId").and_then(Json::as_str).unwrap_or_default();
            if server.client_queries.cancel(id, Rights::of(server, &session)?.as_ref()) {
                Ok(respond(200, "application/json", Body::empty()))
            } else {
                Err(ApiError::new(BAD_REQUEST, format!("No query with id {id}")))
            }
        }
        (Method::GET, ["ws", "query"]) => websocket::run(app.server().await?, session, request),
        (Method::GET, ["clusterStatus"]) => {
            let server = app.server().await?;
            rights::authorize(server, &session, &server.metastore().engine, Action::Administer)
                .await?;
            Ok(json_response(200, &cluster::status(server).await))
        }
        (Method::GET, path) => status::handle(app.server().await?, &session, path),
        (Method::POST, [path @ ("heartbeat" | "lag")]) => {
            let server = app.server().await?;
            cluster::handle_report(server, path, &body(request).await?)
        }
        _ => Err(ApiError::new(NOT_FOUND, format!("Not found: {path}"))),
    }
}

/// Parses a request's body as JSON.
async fn body(request: Request) -> Result<Json, ApiError> {
    let bytes = read_json(request.into_body(), BODY_BYTES_MAX)
        .await
        .map_err(|error| ApiError::new(BAD_REQUEST, format!("The body cannot be read: {error}")))?;
    Json::parse_exact(&bytes)
        .map_err(|error| ApiError::new(BAD_REQUEST, format!("The body is not valid JSON: {error}")))
}

/// Returns a string field from the request body.
fn statement<'b>(body: &'b Json, member: &str) -> Result<&'b str, ApiError> {
    let text = body.get(member).and_then(Json::as_str);
    text.ok_or_else(|| {
        ApiError::new(BAD_REQUEST, format!("The request body has no '{member}' field"))
    })
}

/// Reads the language from the URL. The shell, the console and other servers send it there, because
/// ksqlDB and a server's list of allowed overrides would reject it among the properties.
fn language_parameter(request: &Request) -> Result<Option<Language>, ApiError> {
    let parameters = parameters(request.uri().query().unwrap_or_default());
    let Some((_, name)) = parameters.iter().find(|(key, _)| key == LANGUAGE_PROPERTY) else {
        return Ok(None);
    };
    Language::from_name(name).map(Some).ok_or_else(|| {
        let message = format!("{LANGUAGE_PROPERTY} must be ksqldb or postgresql, not {name}");
        ApiError::new(BAD_REQUEST, message)
    })
}

/// Reads the parameters `warnings=true`, `progress=true` and `snapshotEnd=true`.
fn requested_extras(request: &Request) -> Extras {
    Extras {
        warnings: is_set(request, "warnings"),
        progress: is_set(request, "progress"),
        snapshot_end: is_set(request, "snapshotEnd"),
    }
}

/// Returns true if the URL has the parameter `key=true`.
fn is_set(request: &Request, key: &str) -> bool {
    let parameters = parameters(request.uri().query().unwrap_or_default());
    parameters.iter().any(|(name, value)| name == key && value == "true")
}
