//! Translates connector statements into requests to a Kafka Connect worker.

use std::time::Duration;

use axum::http::{HeaderValue, Method, Request as HttpRequest, header};
use bytes::Bytes;
use ottla_audit::Status;
use ottla_http_client::{HttpClient, escaped};
use ottla_http_server::authorization_from_file;
use ottla_settings::without_logins;
use ottla_sql::json::Json;
use ottla_sql::parser::request::{ConnectorKind, Request};

use super::{Session, list};
use crate::error::{ApiError, BAD_REQUEST, SERVER_ERROR};
use crate::json::{object, text};
use crate::server::Server;

const TIMEOUT: Duration = Duration::from_secs(30);

/// A client for the Connect worker, with the credentials for one request.
struct ConnectClient<'a> {
    server: &'a Server,
    authorization: Option<HeaderValue>,
}

impl<'a> ConnectClient<'a> {
    /// Uses the credentials in `ksql.connect.basic.auth.credentials.file` if configured, and
    /// otherwise the requesting user's.
    fn new(server: &'a Server, session: &Session) -> Result<Self, ApiError> {
        const SOURCE: &str = "ksql.connect.basic.auth.credentials.source";
        const FILE: &str = "ksql.connect.basic.auth.credentials.file";
        let authorization = if server.config.setting(SOURCE).eq_ignore_ascii_case("FILE") {
            let read = authorization_from_file(server.config.setting(FILE));
            Some(read.map_err(|error| ApiError::new(SERVER_ERROR, format!("{FILE}: {error}")))?)
        } else {
            session.authorization.clone()
        };
        Ok(Self { server, authorization })
    }

    /// Sends a request; returns the status and the body.
    async fn request(
        &self,
        method: Method,
        path: &str,
        body: Option<Json>,
    ) -> Result<(u16, Json), ApiError> {
        let config = &self.server.config;
        let url = config.connect_url.trim_end_matches('/');
        let protocol = if url.contains("://") { "" } else { "http://" };
        let uri = format!("{protocol}{url}{path}");
        let mut request = HttpRequest::builder().method(method).uri(uri);
        if body.is_some() {
            request = request.header(header::CONTENT_TYPE, "application/json");
        }
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        let body = body.map(|body| Bytes::from(body.to_string())).unwrap_or_default();
        let server_error = |error: String| ApiError::new(SERVER_ERROR, error);
        let request = request.body(body).map_err(|error| {
            server_error(format!("invalid value for ksql.connect.url: {error}"))
        })?;
        let client = HttpClient::new(config.connect_tls.clone());
        let response = client.exchange(request, TIMEOUT).await.map_err(|error| {
            server_error(format!(
                "The Connect worker at {} cannot be reached: {error}. Set ksql.connect.url to \
                 the address of a worker.",
                without_logins(&config.connect_url)
            ))
        })?;
        let body = String::from_utf8_lossy(response.body());
        let json = match response.status().as_u16() {
            // The worker's 401 response is not JSON.
            401 => Ok(object([("message", text(body.as_ref()))])),
            _ if body.is_empty() => Ok(Json::Null),
            _ => Json::parse_exact(body.as_bytes()),
        };
        let json = json.map_err(|error| {
            server_error(format!("The worker's response is not valid JSON: {error}"))
        })?;
        Ok((response.status().as_u16(), json))
    }
}

/// Returns the body of a successful response, or the worker's error.
fn check_response((status, body): (u16, Json), action: &str) -> Result<Json, ApiError> {
    if (200..300).contains(&status) {
        return Ok(body);
    }
    let message = body.get("message").and_then(Json::as_str).unwrap_or_default();
    Err(ApiError::new(BAD_REQUEST, format!("Failed to {action}: {message}")))
}

fn warning(message: String) -> Json {
    object([("@type", text("warning_entity")), ("message", text(message))])
}

pub(super) async fn run(
    server: &Server,
    request: &Request,
    session: &Session,
) -> Result<Json, ApiError> {
    let worker = ConnectClient::new(server, session)?;
    match request {
        Request::CreateConnector { name, if_not_exists, properties, .. } => {
            let config =
                properties.iter().map(|(key, value)| (key.clone(), text(value.to_string())));
            let body = object([("name", text(name)), ("config", Json::Object(config.collect()))]);
            let response = worker.request(Method::POST, "/connectors", Some(body)).await?;
            if response.0 == 409 && *if_not_exists {
                session.effects.add(Status::Success, []);
                return Ok(warning(format!("Connector {name} already exists")));
            }
            let info = check_response(response, &format!("create connector {name}"))?;
            Ok(object([("@type", text("connector_info")), ("info", info)]))
        }
        Request::DropConnector { name, if_exists } => {
            let path = format!("/connectors/{}", escaped(name));
            let response = worker.request(Method::DELETE, &path, None).await?;
            if response.0 == 404 && *if_exists {
                session.effects.add(Status::Success, []);
                return Ok(warning(format!("Connector '{name}' does not exist.")));
            }
            check_response(response, &format!("drop connector {name}"))?;
            Ok(object([("@type", text("drop_connector")), ("connectorName", text(name))]))
        }
        Request::Connectors(kind) => {
            let path = "/connectors?expand=info&expand=status";
            let all =
                check_response(worker.request(Method::GET, path, None).await?, "list connectors")?;
            let type_filter = kind.map(|kind| match kind {
                ConnectorKind::Source => "source",
                ConnectorKind::Sink => "sink",
            });
            let mut shown = Vec::new();
            for (name, connector) in all.members() {
                let part = |one: &str, two: &str| connector.get(one)?.get(two).cloned();
                let kind = part("info", "type").unwrap_or(Json::Null);
                if type_filter.is_some_and(|type_filter| kind.as_str() != Some(type_filter)) {
                    continue;
                }
                let class = part("info", "config")
                    .and_then(|config| config.get("connector.class").cloned())
                    .unwrap_or(Json::Null);
                let state = part("status", "connector")
                    .and_then(|status| status.get("state").cloned())
                    .unwrap_or(Json::Null);
                shown.push(object([
                    ("name", text(name)),
                    ("type", kind),
                    ("className", class),
                    ("state", state),
                ]));
            }
            Ok(list("connector_list", "connectors", shown))
        }
        Request::ConnectorPlugins => {
            let response = worker.request(Method::GET, "/connector-plugins", None).await?;
            let plugins = check_response(response, "list connector plugins")?;
            let plugin = |plugin: &Json| {
                let member = |name: &str| plugin.get(name).cloned().unwrap_or(Json::Null);
                object([
                    ("className", member("class")),
                    ("type", member("type")),
                    ("version", member("version")),
                ])
            };
            let shown = plugins.elements().iter().map(plugin).collect();
            Ok(list("connector_plugins_list", "connectorsPlugins", shown))
        }
        Request::DescribeConnector(name) => {
            let path = format!("/connectors/{}", escaped(name));
            let action = format!("describe connector {name}");
            let info = check_response(worker.request(Method::GET, &path, None).await?, &action)?;
            let status = format!("{path}/status");
            let status =
                check_response(worker.request(Method::GET, &status, None).await?, &action)?;
            let topics = format!("{path}/topics");
            let topics = worker.request(Method::GET, &topics, None).await?.1;
            let topics = topics
                .get(name)
                .and_then(|topics| topics.get("topics"))
                .cloned()
                .unwrap_or_else(|| Json::Array(Vec::new()));
            let class =
                info.get("config").and_then(|config| config.get("connector.class")).cloned();
            Ok(object([
                ("@type", text("connector_description")),
                ("connectorClass", class.unwrap_or(Json::Null)),
                ("status", status),
                ("sources", Json::Array(Vec::new())),
                ("topics", topics),
            ]))
        }
        _ => Err(ApiError::new(BAD_REQUEST, "The statement is not about connectors")),
    }
}
