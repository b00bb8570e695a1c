//! The HTTP client, which sends requests and reads streaming responses line by line.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::OnceLock;
use std::time::Duration;

use bytes::Bytes;
use ottla_http_client::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use ottla_http_client::{HttpClient, Method, OpenBody, Request};
use ottla_sql_language::json::Json;
use ottla_tls::ClientTls;

use crate::error::ShellError;

/// A response that is read line by line. Dropping it closes the connection, which stops the query.
pub(crate) struct ResponseLines {
    status: u16,
    body: OpenBody,
    buffer: Vec<u8>,
    has_ended: bool,
}

impl ResponseLines {
    /// Returns the next line without its newline, or `None` at the end of the response.
    pub async fn next(&mut self) -> Result<Option<String>, ShellError> {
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
            match self.next_chunk().await? {
                Some(bytes) => self.buffer.extend_from_slice(&bytes),
                None => self.has_ended = true,
            }
        }
    }

    /// Returns the next chunk, or `None` at the end of the response. Do not mix it with
    /// [`Self::next`], which reads ahead.
    pub async fn next_chunk(&mut self) -> Result<Option<Bytes>, ShellError> {
        let chunk = self.body.next().await;
        chunk.map_err(|error| ShellError::Request(format!("the connection was lost: {error}")))
    }

    /// Returns the rest of the response as one string.
    async fn text(&mut self) -> Result<String, ShellError> {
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
    fn tls(&self) -> Result<Option<&ClientTls>, ShellError> {
        if !self.url.starts_with("https://") {
            return Ok(None);
        }
        if let Some(tls) = self.tls.get() {
            return Ok(Some(tls));
        }
        let tls = ClientTls::load(&|key| self.ssl.get(key).cloned()).map_err(|error| {
            ShellError::Request(format!(
                "certificates cannot be read\n  {error}\n  hint: see --config-file"
            ))
        })?;
        Ok(Some(self.tls.get_or_init(|| tls)))
    }
}

/// Sends a request, and returns its response for reading. Errors include the server's message.
pub(crate) async fn open(
    server: &Server,
    method: Method,
    path: &str,
    body: Option<&Json>,
) -> Result<ResponseLines, ShellError> {
    let url = &server.url;
    let unreachable = |error: &dyn fmt::Display| {
        ShellError::Request(format!(
            "cannot reach the server at {url}\n  {error}\n  hint: start one with \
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
    let status = head.status.as_u16();
    let mut lines = ResponseLines { status, body, buffer: Vec::new(), has_ended: false };
    if !head.status.is_success() {
        return Err(error_from_response(status, &lines.text().await?));
    }
    Ok(lines)
}

/// Sends a request and reads the whole response.
pub(crate) async fn request_json(
    server: &Server,
    method: Method,
    path: &str,
    body: Option<&Json>,
) -> Result<Json, ShellError> {
    let mut lines = open(server, method, path, body).await?;
    let text = lines.text().await?;
    Json::parse_exact(&text).map_err(|_| error_from_response(lines.status, &text))
}

/// Extracts the message from an error response.
fn error_from_response(status: u16, body: &str) -> ShellError {
    let json = Json::parse_exact(body).ok();
    let message = json.as_ref().and_then(|json| json.get("message")?.as_str());
    ShellError::Request(match message {
        Some(message) if status == 401 => format!(
            "{message}\n  hint: pass --user, or set sql.basic.auth.user.info=USER:PASSWORD in the \
             profile"
        ),
        Some(message) => message.to_owned(),
        None => format!("the server answered {status}: {}", body.trim()),
    })
}
