//! Request routing, with one match arm per endpoint.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, Method, header};
use axum::response::Response;
use ottla_audit::Effects;
use ottla_http_server::{parameters, read_json};
use ottla_sql::json::Json;
use percent_encoding::percent_decode_str;

use super::{
    App, cluster, inserts, json_response, media_types, metrics, queries, respond, status, websocket,
};
use crate::error::{ApiError, BAD_REQUEST, NOT_FOUND};
use crate::select::output::Extras;
use crate::server::Server;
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
    match (method, &parts[..]) {
        (Method::GET, [""]) => {
            let mut response = respond(307, "text/plain", Body::empty());
            response.headers_mut().insert(header::LOCATION, HeaderValue::from_static("/info"));
            Ok(response)
        }
        (Method::GET, ["chc", "live"]) => Ok(json_response(200, &Json::Object(Vec::new()))),
        (Method::GET, ["metrics"]) => {
            // A scrape does not start an unused server.
            let text = app.start.get().map(|server| metrics::render(server)).unwrap_or_default();
            Ok(respond(200, metrics::CONTENT_TYPE, Body::from(text)))
        }
        (Method::GET, ["is_valid_property", key]) => status::is_valid_property(&app.config, key),
        (Method::POST, ["ksql"]) => run_statements(app.server().await?, request).await,
        (Method::POST, ["ksql", "terminate"]) => {
            let server = app.server().await?;
            let caller = app.config.http.caller(&request);
            let body = body(request).await?;
            let service = server.config.setting("ksql.service.id");
            let change = Change::new("terminate_cluster", "sql_service", service);
            let termination = status::terminate(server, &body, caller.clone());
            change.run(server, caller, Effects::default(), termination, |_| false).await
        }
        (Method::POST, ["query"]) => {
            let server = app.server().await?;
            let format = media_types::for_query(request.headers());
            let extras = requested_extras(&request);
            let (headers, body) = headers_and_body(request).await?;
            let statement = statement(&body, "ksql")?;
            let session = Session::from_request(&body, "streamsProperties", &server.config)?
                .with_credentials(&headers);
            queries::run(server, statement, session, format, extras).await
        }
        (Method::POST, ["query-stream"]) => {
            let server = app.server().await?;
            let format = media_types::for_query_stream(request.headers());
            let extras = requested_extras(&request);
            let (headers, body) = headers_and_body(request).await?;
            let statement = statement(&body, "sql")?;
            let session = Session::from_request(&body, "properties", &server.config)?
                .with_credentials(&headers);
            queries::run(server, statement, session, format, extras).await
        }
        (Method::POST, ["inserts-stream"]) => inserts::run(app.server().await?, request).await,
        (Method::POST, ["close-query"]) => {
            let server = app.server().await?;
            let body = body(request).await?;
            let id = body.get("queryId").and_then(Json::as_str).unwrap_or_default();
            if server.client_queries.cancel(id) {
                Ok(respond(200, "application/json", Body::empty()))
            } else {
                Err(ApiError::new(BAD_REQUEST, format!("No query with id {id}")))
            }
        }
        (Method::GET, ["ws", "query"]) => websocket::run(app.server().await?, request),
        (Method::GET, ["clusterStatus"]) => {
            Ok(json_response(200, &cluster::status(app.server().await?).await))
        }
        (Method::GET, path) => status::handle(app.server().await?, path),
        (Method::POST, [path @ ("heartbeat" | "lag")]) => {
            let server = app.server().await?;
            cluster::handle_report(server, path, &body(request).await?)
        }
        _ => Err(ApiError::new(NOT_FOUND, format!("Not found: {path}"))),
    }
}

/// Parses a request's body as JSON.
async fn body(request: Request) -> Result<Json, ApiError> {
    headers_and_body(request).await.map(|(_, body)| body)
}

/// Returns a request's headers and its body parsed as JSON.
async fn headers_and_body(request: Request) -> Result<(HeaderMap, Json), ApiError> {
    let (parts, body) = request.into_parts();
    let bytes = read_json(body, BODY_BYTES_MAX)
        .await
        .map_err(|error| ApiError::new(BAD_REQUEST, format!("The body cannot be read: {error}")))?;
    let body = Json::parse_exact(&bytes);
    body.map(|body| (parts.headers, body))
        .map_err(|error| ApiError::new(BAD_REQUEST, format!("The body is not valid JSON: {error}")))
}

/// Returns a string field from the request body.
fn statement<'b>(body: &'b Json, member: &str) -> Result<&'b str, ApiError> {
    let text = body.get(member).and_then(Json::as_str);
    text.ok_or_else(|| {
        ApiError::new(BAD_REQUEST, format!("The request body has no '{member}' field"))
    })
}

/// Reads the parameters `warnings=true` and `progress=true`.
fn requested_extras(request: &Request) -> Extras {
    let parameters = parameters(request.uri().query().unwrap_or_default());
    let is_set = |key: &str| parameters.iter().any(|(name, value)| name == key && value == "true");
    Extras { warnings: is_set("warnings"), progress: is_set("progress") }
}

async fn run_statements(server: &Arc<Server>, request: Request) -> Result<Response, ApiError> {
    let caller = server.config.http.caller(&request);
    let (headers, body) = headers_and_body(request).await?;
    let statements = statement(&body, "ksql")?;
    let session = Session::from_request(&body, "streamsProperties", &server.config)?
        .with_credentials(&headers);
    let entities = statements::run(server, statements, Session { caller, ..session }).await?;
    Ok(json_response(200, &Json::Array(entities)))
}
