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

use super::Rest;
use super::refusal::{Refusal, reply};
use super::users::{Login, TOKEN_LIFETIME, User};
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

pub(super) async fn answer(rest: &Rest, request: Request) -> Result<Response, Refusal> {
    let (head, body) = request.into_parts();
    let steps: Vec<_> = head
        .uri
        .path()
        .split('/')
        .filter(|step| !step.is_empty())
        .map(|step| percent_decode_str(step).decode_utf8_lossy())
        .collect();
    let path: Vec<&str> = steps.iter().map(|step| &**step).collect();
    if head.method == Method::POST && path == ["v1", "oauth", "tokens"] {
        return Ok(token(rest, &head, body).await);
    }
    let user = rest.users.log_in(Login::of(&head.headers), peer(&head)).await?;
    let found = match (&head.method, &path[..]) {
        // Accept and discard the scan metrics that clients report.
        (&Method::POST, ["v1", "namespaces", _, "tables", _, "metrics"]) => None,
        (&Method::HEAD, _) => read(rest, &user, &path, "").await.map(|_| None)?,
        (&Method::GET, _) => {
            Some(read(rest, &user, &path, head.uri.query().unwrap_or_default()).await?)
        }
        _ => {
            return Err(Refusal::forbidden(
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

async fn read(rest: &Rest, user: &User, path: &[&str], query: &str) -> Result<Value, Refusal> {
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
        _ => Err(Refusal::not_found("NotFoundException", "This catalog has no such endpoint")),
    }
}

async fn list_tables(rest: &Rest, user: &User) -> Result<Value, Refusal> {
    let names = rest.catalog.names().await.map_err(Refusal::unavailable)?;
    let names = user.readable(names).await?.into_iter();
    let identifiers = names.map(|name| json!({"namespace": [NAMESPACE], "name": name}));
    Ok(json!({"identifiers": identifiers.collect::<Vec<_>>()}))
}

async fn load_table(rest: &Rest, user: &User, name: &str) -> Result<Value, Refusal> {
    if !is_topic_name(name) || user.readable(vec![name.to_owned()]).await?.is_empty() {
        return Err(no_table(NAMESPACE, name));
    }
    let version = rest
        .catalog
        .load(name)
        .await
        .map_err(Refusal::unavailable)?
        .ok_or_else(|| no_table(NAMESPACE, name))?;
    Ok(json!({
        "metadata-location": version.location,
        "metadata": version.table,
        "config": rest.reader_config,
    }))
}

/// Issues a token in exchange for a username and password, or for a valid token. Errors use the
/// OAuth 2 format.
async fn token(rest: &Rest, head: &Parts, body: Body) -> Response {
    const EXCHANGE: &str = "urn:ietf:params:oauth:grant-type:token-exchange";
    let refused = |status, error: &str, description: &str| {
        reply(status, &json!({"error": error, "error_description": description}))
    };
    let form = match read_body(body, FORM_BYTES_MAX).await {
        Ok(form) => parameters(&String::from_utf8_lossy(&form)),
        Err(error) => return refused(error.status(), "invalid_request", &error.to_string()),
    };
    if !["client_credentials", EXCHANGE].contains(&parameter(&form, "grant_type")) {
        let served = "grant_type must be client_credentials or a token exchange";
        return refused(StatusCode::BAD_REQUEST, "unsupported_grant_type", served);
    }
    let login = match (parameter(&form, "client_id"), parameter(&form, "client_secret")) {
        (_, "") => Login::of(&head.headers),
        (user, password) => Login::password(user, password),
    };
    match rest.users.log_in(login, peer(head)).await {
        Ok(user) => {
            let granted = json!({
                "access_token": rest.users.grant(user),
                "token_type": "bearer",
                "expires_in": TOKEN_LIFETIME.as_secs(),
                "issued_token_type": "urn:ietf:params:oauth:token-type:access_token",
            });
            reply(StatusCode::OK, &granted)
        }
        Err(refusal) if refusal.status == StatusCode::UNAUTHORIZED => {
            refused(refusal.status, "invalid_client", &refusal.message)
        }
        Err(refusal) => refusal.into_response(),
    }
}

fn parameter<'a>(all: &'a [(String, String)], name: &str) -> &'a str {
    all.iter().find(|(known, _)| known == name).map_or("", |(_, value)| value)
}

fn peer(head: &Parts) -> IpAddr {
    head.extensions.get::<Peer>().map_or(Ipv4Addr::UNSPECIFIED.into(), |peer| peer.address.ip())
}

/// Returns true for a valid topic name. Other names could escape the directory of the tables.
fn is_topic_name(name: &str) -> bool {
    let is_legal = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    name.len() < 250 && name.bytes().all(is_legal) && !matches!(name, "." | "..")
}

fn no_namespace(name: &str) -> Refusal {
    let message = format!("Namespace does not exist: {name}; tables of topics are in {NAMESPACE}");
    Refusal::not_found("NoSuchNamespaceException", message)
}

fn no_table(namespace: &str, name: &str) -> Refusal {
    let message = format!("Table does not exist, or its topic may not be read: {namespace}.{name}");
    Refusal::not_found("NoSuchTableException", message)
}
