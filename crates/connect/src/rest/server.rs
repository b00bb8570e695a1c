//! The HTTP server, which handles paths, content types and errors the way Kafka's server does.

use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::body::Body;
use axum::http::{HeaderMap, HeaderValue, StatusCode, header};
use axum::response::Response;
use ottla_audit::Effects;
use ottla_connect_api::ConnectError;
use ottla_connect_api::data::java_text::sort_as_hash_map;
use ottla_http_server::{
    Address, CrossSite, HttpConfig, HttpListener, HttpServer, OriginPolicy, PathRules, TieBreak,
    negotiate, parameters, read_json,
};
use percent_encoding::percent_decode_str;

use super::{Request, RestConfig, RestResponse, audit, routes};
use crate::group::{SIGNATURE_HEADERS, Signature};
use crate::herder::RestError;

/// The maximum request body size, which is ample for a handwritten configuration.
const BODY_BYTES_MAX: usize = 4 * 1024 * 1024;
const JSON: &str = "application/json";

/// Handles a request.
pub type Handler =
    Arc<dyn Fn(Request) -> Pin<Box<dyn Future<Output = RestResponse> + Send>> + Send + Sync>;

/// How long shutdown waits for in-flight requests. Without a limit, idle keep-alive connections
/// would block it.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);
/// The response body for an unauthenticated request.
const UNAUTHORIZED: &str = "User cannot access the resource.";

/// The endpoints that a listener serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndpointSet {
    All,
    /// Everything except the logger endpoints, which have a separate listener or are disabled.
    WithoutAdmin,
    Admin,
    /// Only requests between workers, whose paths start with two segments that select the worker.
    Internal,
}

impl EndpointSet {
    /// Returns the methods that the listener accepts for a path.
    fn methods(self, path: &[&str]) -> &'static [&'static str] {
        let is_admin = path.first() == Some(&"admin");
        match (self, path) {
            (EndpointSet::Internal, [_, _, route @ ..]) if routes::is_internal("POST", route) => {
                &["POST"]
            }
            (EndpointSet::Internal, [_, _, route @ ..]) if routes::is_internal("PUT", route) => {
                &["PUT"]
            }
            (EndpointSet::Internal, _) => &[],
            (EndpointSet::WithoutAdmin, _) if is_admin => &[],
            (EndpointSet::Admin, _) if !is_admin => &[],
            _ => routes::methods(path),
        }
    }
}

/// A worker's listeners.
pub struct RestServer {
    /// The advertised protocol, `http` or `https`.
    pub protocol: &'static str,
    /// The `host:port` at which other workers and users reach this worker.
    pub address: String,
    servers: Vec<HttpServer>,
}

impl RestServer {
    /// Binds all listeners and starts serving.
    ///
    /// # Errors
    /// Fails if an address is in use or does not belong to this machine.
    pub async fn start(config: &RestConfig, handler: Handler) -> Result<RestServer, ConnectError> {
        let public = bind(&config.listeners, &config.http).await?;
        let admin =
            bind(config.admin_listeners.as_deref().unwrap_or_default(), &config.admin_http).await?;
        let (protocol, address) = config.advertised(&public);
        let part = if config.admin_listeners.is_some() {
            EndpointSet::WithoutAdmin
        } else {
            EndpointSet::All
        };
        let public = public.into_iter().map(|listener| (listener, &config.http, part));
        let admin =
            admin.into_iter().map(|listener| (listener, &config.admin_http, EndpointSet::Admin));
        let serve = |(listener, http, part)| serve(listener, http, part, Arc::clone(&handler));
        Ok(RestServer { protocol, address, servers: public.chain(admin).map(serve).collect() })
    }

    /// Binds the listeners, and serves only the requests between workers.
    ///
    /// # Errors
    /// Fails if an address is in use or does not belong to this machine.
    pub async fn start_internal(
        config: &RestConfig,
        handler: Handler,
    ) -> Result<RestServer, ConnectError> {
        let listeners = bind(&config.listeners, &config.http).await?;
        let (protocol, address) = config.advertised(&listeners);
        let serve =
            |listener| serve(listener, &config.http, EndpointSet::Internal, Arc::clone(&handler));
        Ok(RestServer { protocol, address, servers: listeners.into_iter().map(serve).collect() })
    }

    /// Stops the server once in-flight requests have completed.
    pub async fn stop(self) {
        for server in self.servers {
            server.stop(SHUTDOWN_TIMEOUT).await;
        }
    }
}

async fn bind(addresses: &[Address], http: &HttpConfig) -> Result<Vec<HttpListener>, ConnectError> {
    let mut listeners = Vec::new();
    for address in addresses {
        let bound = HttpListener::bind(address, http.https.as_ref()).await;
        listeners.push(bound.map_err(|error| {
            ConnectError::connect(format!(
                "cannot listen on {}: {error}\n  hint: set listeners to a free address",
                address.authority
            ))
        })?);
    }
    Ok(listeners)
}

fn serve(
    listener: HttpListener,
    http: &HttpConfig,
    part: EndpointSet,
    handler: Handler,
) -> HttpServer {
    let gate = http.gate(&listener, OriginPolicy::SameOrigin);
    let protocol = if listener.is_secure() { "https" } else { "http" };
    let http = Arc::new(http.clone());
    let service = move |request: axum::extract::Request| {
        let gate = gate.clone();
        let http = Arc::clone(&http);
        let handler = Arc::clone(&handler);
        let respond = move |request| respond(request, part, protocol, http, handler);
        async move { gate.handle(request, forbidden, respond).await }
    };
    HttpServer::start(listener, move || {
        PathRules::Connect.apply_to(Router::new().fallback(service))
    })
}

/// Rejects a request that may have been sent by a cross-origin web page.
fn forbidden(foreign: CrossSite<'_>) -> Response {
    let reason = match foreign {
        CrossSite::MissingHost => "the request has no Host header".to_owned(),
        CrossSite::Host(host) => {
            format!("Host {host} is not a name of this machine's loopback interface")
        }
        CrossSite::Origin(origin) => format!("requests from web pages of {origin} are refused"),
    };
    to_response(RestError::new(403, reason).into(), true)
}

async fn respond(
    request: axum::extract::Request,
    part: EndpointSet,
    protocol: &'static str,
    http: Arc<HttpConfig>,
    handler: Handler,
) -> Response {
    let (parts, body) = request.into_parts();
    let text =
        |name: header::HeaderName| parts.headers.get(name).and_then(|value| value.to_str().ok());
    let Some(path) = decode_path(parts.uri.path()) else {
        return to_response(RestError::bad_request("HTTP 400 Bad Request").into(), false);
    };
    let names: Vec<&str> = path.iter().map(String::as_str).collect();
    let methods = part.methods(&names);
    let method = parts.method.as_str();
    // Kafka parses the task number after routing, so this 404 has a content type, unlike routing
    // errors.
    let is_task = matches!(names.as_slice(), ["connectors", _, "tasks", _, "status" | "restart"]);
    let router_error = |status: u16| {
        let reason = StatusCode::from_u16(status).ok().and_then(|status| status.canonical_reason());
        let message = format!("HTTP {status} {}", reason.unwrap_or_default());
        to_response(RestError::new(status, message).into(), status == 404 && is_task)
    };
    if methods.is_empty() {
        return router_error(404);
    }
    let is_allowed = || routes::is_internal(method, &names) || http.authenticate(&parts).is_ok();
    if method == "OPTIONS" {
        return if is_allowed() { options(methods) } else { unauthorized("text/plain") };
    }
    let effective_method = if method == "HEAD" { "GET" } else { method };
    if !methods.contains(&effective_method) {
        return router_error(405);
    }
    if negotiate(&parts.headers, &[JSON], TieBreak::ServerOrder).is_none() {
        return router_error(406);
    }
    if !is_allowed() {
        return unauthorized(JSON);
    }
    let body = match read_json(body, BODY_BYTES_MAX).await {
        Ok(body) => body,
        Err(error) => return router_error(error.status().as_u16()),
    };
    let takes_body = matches!(effective_method, "POST" | "PUT" | "PATCH");
    if takes_body && !body.is_empty() && !is_json(text(header::CONTENT_TYPE)) {
        return router_error(415);
    }
    // HTTP/2 carries the host in the URI.
    let host = text(header::HOST).or(parts.uri.authority().map(|authority| authority.as_str()));
    let request = Request {
        method: effective_method.to_owned(),
        target: parts.uri.path_and_query().map_or("/", |target| target.as_str()).to_owned(),
        path,
        query: parameters(parts.uri.query().unwrap_or_default()),
        protocol,
        host: host.unwrap_or_default().to_owned(),
        authorization: parts.headers.get(header::AUTHORIZATION).cloned(),
        signature: parse_signature(&parts.headers),
        body,
    };
    // A client disconnect must not cancel a change halfway through.
    let result =
        tokio::spawn(audit::handle(http.audit.clone(), http.caller(&parts), request, handler))
            .await;
    let response = result.unwrap_or_else(|error| RestError::internal(error.to_string()).into());
    to_response(response, true)
}

/// Builds Kafka's 401 response, whose body is plain text regardless of the content type.
fn unauthorized(content_type: &'static str) -> Response {
    let mut response = Response::new(Body::from(UNAUTHORIZED));
    *response.status_mut() = StatusCode::UNAUTHORIZED;
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content_type));
    response
}

/// Builds an OPTIONS response, listing the methods in the same order as Kafka's server.
fn options(methods: &[&str]) -> Response {
    let head = methods.contains(&"GET").then_some("HEAD");
    let mut methods: Vec<&str> = methods.iter().copied().chain(head).chain(["OPTIONS"]).collect();
    sort_as_hash_map(&mut methods, |method| method);
    let rest_response =
        RestResponse { status: 200, text: Some(methods.join(", ")), ..RestResponse::default() };
    let mut response = to_response(rest_response, true);
    if let Ok(allowed) = HeaderValue::from_str(&methods.join(",")) {
        response.headers_mut().insert(header::ALLOW, allowed);
    }
    response
}

fn parse_signature(headers: &HeaderMap) -> Option<Signature> {
    let text = |name: &str| Some(headers.get(name)?.to_str().ok()?.to_owned());
    let [algorithm, value] = SIGNATURE_HEADERS.map(text);
    Some(Signature { algorithm: algorithm?, value: value? })
}

/// Decodes the segments of a normalized path. Returns `None` if it is malformed.
///
/// Kafka's server also rejects names such as `..` and `a/b`, although a connector can be created with
/// them. Such a connector could never be deleted, so each segment is taken literally here.
fn decode_path(path: &str) -> Option<Vec<String>> {
    let path = path.strip_prefix('/')?;
    if path.is_empty() {
        return Some(Vec::new());
    }
    let part = |part: &str| {
        let decoded = percent_decode_str(part).decode_utf8().ok()?;
        let is_broken = part.bytes().enumerate().any(|(at, byte)| {
            let digits = part.as_bytes().get(at + 1..at + 3);
            byte == b'%' && !digits.is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
        });
        let is_name = !decoded.is_empty() && !decoded.contains(char::is_control);
        (!is_broken && is_name).then(|| decoded.into_owned())
    };
    path.split('/').map(part).collect()
}

fn is_json(content_type: Option<&str>) -> bool {
    let kind = content_type.and_then(|kind| kind.split(';').next());
    kind.is_some_and(|kind| kind.trim().eq_ignore_ascii_case(JSON))
}

/// Builds the HTTP response. As in Kafka, routing errors have no content type.
fn to_response(rest_response: RestResponse, is_typed: bool) -> Response {
    let (text, kind) = match (rest_response.body, rest_response.text) {
        (Some(json), _) => (json.to_string(), JSON),
        (None, Some(text)) => (text, "text/plain"),
        (None, None) => (String::new(), ""),
    };
    let mut response = Response::new(Body::from(text));
    *response.status_mut() =
        StatusCode::from_u16(rest_response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    if is_typed && !kind.is_empty() {
        response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    }
    if let Some(location) =
        rest_response.location.and_then(|location| HeaderValue::from_str(&location).ok())
    {
        response.headers_mut().insert(header::LOCATION, location);
    }
    let effects = rest_response.effects.to_header();
    if let Some(value) = effects.and_then(|value| HeaderValue::from_bytes(&value).ok()) {
        response.headers_mut().insert(Effects::HEADER, value);
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_path_can_name_every_connector_but_must_be_well_formed() {
        let parts = |path: &str| {
            decode_path(&PathRules::Connect.normalize(path)).map(|parts| parts.join("|"))
        };
        for (path, expected) in [
            ("/", Some("")),
            ("/connectors/", Some("connectors")),
            ("/connectors/a%20b;x=1/status", Some("connectors|a b|status")),
            ("//", None),
            ("/connectors//x", None),
            ("/connectors/%2e%2e", Some("connectors|..")),
            ("/connectors/a%2Fb", Some("connectors|a/b")),
            ("/connectors/a%25", Some("connectors|a%")),
            ("/connectors/a%0a", None),
            ("/connectors/a%zz", None),
            ("/connectors/%ff", None),
        ] {
            assert_eq!(parts(path).as_deref(), expected, "{path}");
        }
    }
}
