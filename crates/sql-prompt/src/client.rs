//! The HTTP client, which sends requests and reads streaming responses line by line.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use ottla_http_client::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use ottla_http_client::{HttpClient, Method, OpenBody, Request};
use ottla_sql::json::Json;
use ottla_tls::ClientTls;

/// An error response or a connection failure.
#[derive(Debug)]
pub(crate) struct RequestError(pub String);

impl fmt::Display for RequestError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A response that is read line by line. Dropping it closes the connection, which stops the query.
pub(crate) struct ResponseLines {
    pub status: u16,
    body: OpenBody,
    buffer: Vec<u8>,
    has_ended: bool,
}

impl ResponseLines {
    /// Returns the next line without its newline, or `None` at the end of the response.
    pub async fn next(&mut self) -> Result<Option<String>, RequestError> {
        loop {
            if let Some(end) = self.buffer.iter().position(|byte| *byte == b'\n') {
                let rest = self.buffer.split_off(end + 1);
                let mut line = std::mem::replace(&mut self.buffer, rest);
                line.pop();
                return Ok(Some(String::from_utf8_lossy(&line).into_owned()));
            }
            if self.has_ended {
                let rest = std::mem::take(&mut self.buffer);
                let rest = String::from_utf8_lossy(&rest).into_owned();
                return Ok(Some(rest).filter(|rest| !rest.is_empty()));
            }
            let bytes = self.body.next().await;
            match bytes
                .map_err(|error| RequestError(format!("error: the connection was lost: {error}")))?
            {
                Some(bytes) => self.buffer.extend_from_slice(&bytes),
                None => self.has_ended = true,
            }
        }
    }

    /// Returns the rest of the response as one string.
    pub async fn text(&mut self) -> Result<String, RequestError> {
        let mut text = String::new();
        while let Some(line) = self.next().await? {
            text += &line;
            text.push('\n');
        }
        Ok(text)
    }
}

/// A server's address, credentials and TLS settings.
#[derive(Debug)]
pub(crate) struct Server {
    /// Base URL without a trailing slash.
    pub url: String,
    /// `Authorization` header value.
    authorization: Option<HeaderValue>,
    /// The `ssl.…` settings for `https://` URLs.
    ssl: BTreeMap<String, String>,
    tls: OnceLock<ClientTls>,
}

impl Server {
    pub fn new(
        url: String,
        authorization: Option<HeaderValue>,
        ssl: BTreeMap<String, String>,
    ) -> Self {
        Self { url, authorization, ssl, tls: OnceLock::new() }
    }

    /// Returns the TLS configuration if the URL uses HTTPS. Certificates are loaded only once.
    fn tls(&self) -> Result<Option<&ClientTls>, RequestError> {
        if !self.url.starts_with("https://") {
            return Ok(None);
        }
        if let Some(tls) = self.tls.get() {
            return Ok(Some(tls));
        }
        let tls = ClientTls::load(&|key| self.ssl.get(key).cloned()).map_err(|error| {
            RequestError(format!(
                "error: certificates cannot be read\n  {error}\n  hint: see --config-file"
            ))
        })?;
        Ok(Some(self.tls.get_or_init(|| tls)))
    }
}

/// Sends a request; its response is read line by line.
pub(crate) async fn open(
    server: &Server,
    method: Method,
    path: &str,
    body: Option<&Json>,
) -> Result<ResponseLines, RequestError> {
    let url = &server.url;
    let unreachable = |error: &dyn fmt::Display| {
        RequestError(format!(
            "error: cannot reach the server at {url}\n  {error}\n  hint: start one with \
             `ottla`, or pass another URL to `ottla sql`; a node with a configuration file \
             serves SQL with ottla.sql.listener=localhost:8088, and schemas with \
             ottla.registry.listener=localhost:8081"
        ))
    };
    let (protocol, address) = url.split_once("://").unwrap_or(("http", url));
    let (authority, prefix) = address.split_at(address.find('/').unwrap_or(address.len()));
    let has_port = authority.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let port = if has_port { "" } else { ":8088" };
    let mut request = Request::builder()
        .method(method)
        .uri(format!("{protocol}://{authority}{port}{prefix}{path}"))
        .header(CONTENT_TYPE, "application/vnd.ksql.v1+json");
    if let Some(authorization) = &server.authorization {
        request = request.header(AUTHORIZATION, authorization);
    }
    let request = request
        .body(Bytes::from(body.map(Json::to_string).unwrap_or_default()))
        .map_err(|error| unreachable(&error))?;
    // No timeout, because a statement may take a long time.
    let response = HttpClient::new(server.tls()?.cloned()).open(request, Duration::MAX).await;
    let (head, body) = response.map_err(|error| unreachable(&error))?.into_parts();
    Ok(ResponseLines { status: head.status.as_u16(), body, buffer: Vec::new(), has_ended: false })
}

/// Sends a request and reads the whole response. Errors include the server's message.
pub(crate) async fn request_json(
    server: &Server,
    method: Method,
    path: &str,
    body: Option<&Json>,
) -> Result<Json, RequestError> {
    let mut lines = open(server, method, path, body).await?;
    let text = lines.text().await?;
    let json = Json::parse_exact(&text);
    match json {
        Ok(json) if lines.status < 300 => Ok(json),
        Ok(json) => Err(error_from_response(&json)),
        Err(_) => Err(RequestError(format!(
            "error: the server answered {}: {}",
            lines.status,
            text.trim()
        ))),
    }
}

/// Extracts the message from an error response.
pub(crate) fn error_from_response(json: &Json) -> RequestError {
    let message = json.get("message").and_then(Json::as_str);
    RequestError(format!("error: {}", message.map_or_else(|| json.to_string(), str::to_owned)))
}
