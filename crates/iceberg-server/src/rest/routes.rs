//! The REST catalog endpoints.

use std::net::{IpAddr, Ipv4Addr};

use axum::body::Body;
use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse as _, Response};
use ottla_http_server::{Peer, parameters, read_body};
use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use super::RestState;
use super::error::{RestError, reply};
use super::tokens::TOKEN_LIFETIME;
use super::users::{Credentials, User};
use crate::catalog::NAMESPACE;

/// Maximum body size of a token request.
const FORM_BYTES_MAX: usize = 64 << 10;

/// The advertised endpoints. Clients call only these.
const ENDPOINTS: [&str; 6] = [
    "GET /v1/{prefix}/namespaces",
    "GET /v1/{prefix}/namespaces/{namespace}",
    "HEAD /v1/{prefix}/namespaces/{namespace}",
    "GET /v1/{prefix}/namespaces/{namespace}/tables",
    "GET /v1/{prefix}/namespaces/{namespace}/tables/{table}",
    "HEAD /v1/{prefix}/namespaces/{namespace}/tables/{table}",
];

pub(super) async fn route(rest: &RestState, request: Request) -> Result<Response, RestError> {
    let (head, body) = request.into_parts();
    let segments: Vec<_> = head
        .uri
        .path()
        .split('/')
        .filter(|segment| !segment.is_empty())
        .map(|segment| percent_decode_str(segment).decode_utf8_lossy())
        .collect();
    let path: Vec<&str> = segments.iter().map(|segment| &**segment).collect();
    if head.method == Method::POST && path == ["v1", "oauth", "tokens"] {
        return Ok(token(rest, &head, body).await);
    }
    let user =
        rest.users.authenticate(Credentials::from_headers(&head.headers), peer(&head)).await?;
    let found = match (&head.method, &path[..]) {
        // Accept and discard the scan metrics that clients report.
        (&Method::POST, ["v1", "namespaces", _, "tables", _, "metrics"]) => None,
        (&Method::HEAD, _) => read(rest, &user, &path, "").await.map(|_| None)?,
        (&Method::GET, _) => {
            Some(read(rest, &user, &path, head.uri.query().unwrap_or_default()).await?)
        }
        _ => {
            return Err(RestError::forbidden(
                "This catalog is read-only: its tables are written from topics that set \
                 ottla.iceberg.mode",
            ));
        }
    };
    Ok(match found {
        Some(found) => reply(StatusCode::OK, &found),
        None => StatusCode::NO_CONTENT.into_response(),
    })
}

async fn read(
    rest: &RestState,
    user: &User,
    path: &[&str],
    query: &str,
) -> Result<Value, RestError> {
    match *path {
        ["v1", "config"] => Ok(json!({"defaults": {}, "overrides": {}, "endpoints": ENDPOINTS})),
        ["v1", "namespaces"] => match parameter(&parameters(query), "parent") {
            "" => Ok(json!({"namespaces": [[NAMESPACE]]})),
            NAMESPACE => Ok(json!({"namespaces": []})),
            other => Err(no_namespace(other)),
        },
        ["v1", "namespaces", NAMESPACE] => Ok(json!({"namespace": [NAMESPACE], "properties": {}})),
        ["v1", "namespaces", NAMESPACE, "tables"] => list_tables(rest, user).await,
        ["v1", "namespaces", NAMESPACE, "tables", name] => load_table(rest, user, name).await,
        ["v1", "namespaces", other, "tables", name] => Err(no_table(other, name)),
        ["v1", "namespaces", other] | ["v1", "namespaces", other, "tables"] => {
            Err(no_namespace(other))
        }
        _ => Err(RestError::not_found("NotFoundException", "This catalog has no such endpoint")),
    }
}

async fn list_tables(rest: &RestState, user: &User) -> Result<Value, RestError> {
    let names = rest.catalog.names().await.map_err(RestError::unavailable)?;
    let names = user.readable(names).await?.into_iter();
    let identifiers = names.map(|name| json!({"namespace": [NAMESPACE], "name": name}));
    Ok(json!({"identifiers": identifiers.collect::<Vec<_>>()}))
}

async fn load_table(rest: &RestState, user: &User, name: &str) -> Result<Value, RestError> {
    if !is_topic_name(name) || user.readable(vec![name.to_owned()]).await?.is_empty() {
        return Err(no_table(NAMESPACE, name));
    }
    let version = rest
        .catalog
        .load(name)
        .await
        .map_err(RestError::unavailable)?
        .ok_or_else(|| no_table(NAMESPACE, name))?;
    Ok(json!({
        "metadata-location": version.location,
        "metadata": version.table,
        "config": rest.reader_config,
    }))
}

/// Issues a token in exchange for a username and password, or for a valid token. Errors use the
/// OAuth 2 format.
async fn token(rest: &RestState, head: &Parts, body: Body) -> Response {
    const EXCHANGE: &str = "urn:ietf:params:oauth:grant-type:token-exchange";
    let oauth_error = |status, error: &str, description: &str| {
        reply(status, &json!({"error": error, "error_description": description}))
    };
    let form = match read_body(body, FORM_BYTES_MAX).await {
        Ok(form) => parameters(&String::from_utf8_lossy(&form)),
        Err(error) => return oauth_error(error.status(), "invalid_request", &error.to_string()),
    };
    if !["client_credentials", EXCHANGE].contains(&parameter(&form, "grant_type")) {
        let unsupported_grant = "grant_type must be client_credentials or a token exchange";
        return oauth_error(StatusCode::BAD_REQUEST, "unsupported_grant_type", unsupported_grant);
    }
    let credentials = match (parameter(&form, "client_id"), parameter(&form, "client_secret")) {
        (_, "") => Credentials::from_headers(&head.headers),
        (user, password) => Credentials::password(user, password),
    };
    match rest.users.authenticate(credentials, peer(head)).await {
        Ok(user) => {
            let granted = json!({
                "access_token": rest.users.issue_token(user),
                "token_type": "bearer",
                "expires_in": TOKEN_LIFETIME.as_secs(),
                "issued_token_type": "urn:ietf:params:oauth:token-type:access_token",
            });
            reply(StatusCode::OK, &granted)
        }
        Err(error) if error.status == StatusCode::UNAUTHORIZED => {
            oauth_error(error.status, "invalid_client", &error.message)
        }
        Err(error) => error.into_response(),
    }
}

fn parameter<'a>(all: &'a [(String, String)], name: &str) -> &'a str {
    all.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value)
}

fn peer(head: &Parts) -> IpAddr {
    head.extensions.get::<Peer>().map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.address.ip())
}

/// Returns true for a valid topic name. Other names could escape the tables' root directory.
fn is_topic_name(name: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    name.len() < 250 && name.bytes().all(is_legal) && !matches!(name, "." | "..")
}

fn no_namespace(name: &str) -> RestError {
    let message = format!("Namespace does not exist: {name}; tables of topics are in {NAMESPACE}");
    RestError::not_found("NoSuchNamespaceException", message)
}

fn no_table(namespace: &str, name: &str) -> RestError {
    let message = format!("Table does not exist, or its topic may not be read: {namespace}.{name}");
    RestError::not_found("NoSuchTableException", message)
}
