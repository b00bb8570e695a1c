//! Request routing, with one match arm per endpoint.

use std::sync::Arc;

use axum::body::Body;
use axum::extract::Request;
use axum::http::{HeaderMap, HeaderValue, Method, header};
use axum::response::Response;
use ottla_http_server::{parameters, read_json};
use ottla_sql::json::Json;
use percent_encoding::percent_decode_str;

use super::{App, cluster, inserts, json, queries, respond, status, websocket};
use crate::error::{BAD_REQUEST, NOT_FOUND, Refusal};
use crate::select::output::{STORED, Style};
use crate::server::Server;
use crate::statements::{self, Session};

/// Maximum request body size, which is ample for handwritten statements.
const BODY_BYTES_MAX: usize = 16 * 1024 * 1024;

pub(super) async fn answer(app: &Arc<App>, request: Request) -> Result<Response, Refusal> {
    let method = request.method().clone();
    let path = request.uri().path().to_owned();
    let parts: Vec<String> = path
        .trim_matches('/')
        .split('/')
        .map(|part| percent_decode_str(part).decode_utf8_lossy().into_owned())
        .collect();
    let parts: Vec<&str> = parts.iter().map(String::as_str).collect();
    match (method, &parts[..]) {
        (Method::GET, [""]) => {
            let mut response = respond(307, "text/plain", Body::empty());
            response.headers_mut().insert(header::LOCATION, HeaderValue::from_static("/info"));
            Ok(response)
        }
        (Method::GET, ["chc", "live"]) => Ok(json(200, &Json::Object(Vec::new()))),
        (Method::GET, ["is_valid_property", key]) => status::is_valid_property(&app.config, key),
        (Method::POST, ["ksql"]) => run(app.server().await?, request).await,
        (Method::POST, ["ksql", "terminate"]) => {
            let server = app.server().await?;
            status::terminate(server, &body(request).await?).await
        }
        (Method::POST, ["query"]) => {
            let server = app.server().await?;
            let accept = request.headers().get(header::ACCEPT);
            let style = if accept.is_some_and(|accept| accept == STORED) {
                Style::Stored
            } else {
                Style::Objects
            };
            let sends_warnings = wants_warnings(&request);
            let (headers, body) = headers_and_body(request).await?;
            let statement = statement(&body, "ksql")?;
            let session =
                Session::read(&body, "streamsProperties", &server.config)?.of_user(&headers);
            queries::run(server, statement, session, style, sends_warnings).await
        }
        (Method::POST, ["query-stream"]) => {
            let server = app.server().await?;
            let style = style(&request);
            let sends_warnings = wants_warnings(&request);
            let (headers, body) = headers_and_body(request).await?;
            let statement = statement(&body, "sql")?;
            let session = Session::read(&body, "properties", &server.config)?.of_user(&headers);
            queries::run(server, statement, session, style, sends_warnings).await
        }
        (Method::POST, ["inserts-stream"]) => inserts::run(app.server().await?, request).await,
        (Method::POST, ["close-query"]) => {
            let server = app.server().await?;
            let body = body(request).await?;
            let id = body.get("queryId").and_then(Json::as_str).unwrap_or_default();
            if server.selections.end(id) {
                Ok(respond(200, "application/json", Body::empty()))
            } else {
                Err(Refusal::new(BAD_REQUEST, format!("No query with id {id}")))
            }
        }
        (Method::GET, ["ws", "query"]) => websocket::run(app.server().await?, request),
        (Method::GET, ["clusterStatus"]) => {
            Ok(json(200, &cluster::status(app.server().await?).await))
        }
        (Method::GET, path) => status::answer(app.server().await?, path),
        (Method::POST, [path @ ("heartbeat" | "lag")]) => {
            let server = app.server().await?;
            cluster::note(server, path, &body(request).await?)
        }
        _ => Err(Refusal::new(NOT_FOUND, format!("Not found: {path}"))),
    }
}

/// Parses a request's body as JSON.
async fn body(request: Request) -> Result<Json, Refusal> {
    headers_and_body(request).await.map(|(_, body)| body)
}

/// Returns a request's headers and its body parsed as JSON.
async fn headers_and_body(request: Request) -> Result<(HeaderMap, Json), Refusal> {
    let (parts, body) = request.into_parts();
    let bytes = read_json(body, BODY_BYTES_MAX)
        .await
        .map_err(|error| Refusal::new(BAD_REQUEST, format!("The body cannot be read: {error}")))?;
    let body = Json::parse_exact(&bytes);
    body.map(|body| (parts.headers, body))
        .map_err(|error| Refusal::new(BAD_REQUEST, format!("The body is not valid JSON: {error}")))
}

/// Returns a string field of the request body.
fn statement<'b>(body: &'b Json, member: &str) -> Result<&'b str, Refusal> {
    let text = body.get(member).and_then(Json::as_str);
    text.ok_or_else(|| {
        Refusal::new(BAD_REQUEST, format!("The request body has no '{member}' field"))
    })
}

/// Returns true if the request has the parameter `warnings=true`.
fn wants_warnings(request: &Request) -> bool {
    let parameters = parameters(request.uri().query().unwrap_or_default());
    parameters.iter().any(|(name, value)| name == "warnings" && value == "true")
}

/// Selects the response format for `/query-stream` from the `Accept` header.
fn style(request: &Request) -> Style {
    let accept = request
        .headers()
        .get(header::ACCEPT)
        .and_then(|accept| accept.to_str().ok())
        .unwrap_or_default();
    match accept {
        _ if accept.contains("ksql.v1+protobuf") => Style::Protobuf,
        _ if accept.contains("ksql.v1+json") => Style::Objects,
        _ if accept.contains("application/json") => Style::Array,
        _ => Style::Lines,
    }
}

async fn run(server: &Arc<Server>, request: Request) -> Result<Response, Refusal> {
    let (headers, body) = headers_and_body(request).await?;
    let statements = statement(&body, "ksql")?;
    let session = Session::read(&body, "streamsProperties", &server.config)?.of_user(&headers);
    let answers = statements::run(server, statements, session).await?;
    Ok(json(200, &Json::Array(answers)))
}
