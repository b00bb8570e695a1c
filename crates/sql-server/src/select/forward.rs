//! Forwards a query to the server that has its rows.

use std::time::Duration;

use axum::http::{Method, Request, header};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use ottla_http_client::OpenBody;
use ottla_sql::json::Json;
use ottla_sql::stored::read_row;

use super::output::INTERNAL_CONTENT_TYPE;
use super::table::RowBatch;
use super::warnings::{Warning, WarningCollector};
use crate::json::{map, object, text};
use crate::lines::LineBuffer;
use crate::server::Server;
use crate::statements::{PARAMETERS, SKIPS_FORWARDING, Session, Writes};
use crate::views::offsets;

/// Idle timeout for a response. A server sends blank lines while it has no rows.
const IDLE_TIMEOUT: Duration = Duration::from_secs(10);
/// Maximum number of bytes to read from an error response.
const ERROR_BYTES_MAX: usize = 4096;

/// Why partitions could not be read.
pub(super) enum ReadError {
    /// The server is down, or did not respond in time.
    Unreachable(String),
    /// The server responded with an error, for example during a rebalance.
    Failed(String),
    /// The server cannot plan the query, for example because it calls a function of the session.
    Rejected(String),
}

impl From<String> for ReadError {
    fn from(message: String) -> Self {
        Self::Failed(message)
    }
}

impl ReadError {
    pub fn into_message(self) -> String {
        match self {
            Self::Unreachable(message) | Self::Failed(message) | Self::Rejected(message) => message,
        }
    }
}

/// Result rows streamed from another server. Dropping this value cancels the remote query.
pub(super) struct ForwardedRows {
    host: String,
    body: OpenBody,
    lines: LineBuffer,
    session: Writes,
}

impl ForwardedRows {
    /// Requests rows from another server. `selection` is the request property that says which.
    pub async fn read(
        server: &Server,
        host: &str,
        statement: &str,
        session: &Session,
        selection: (&'static str, Json),
        timeout: Duration,
    ) -> Result<Self, ReadError> {
        let request_properties = object([
            (SKIPS_FORWARDING, text("true")),
            selection,
            (PARAMETERS, session.parameters_to_json()),
        ]);
        let body = object([
            ("ksql", text(format!("{statement};"))),
            ("streamsProperties", map(&session.properties)),
            ("requestProperties", request_properties),
        ]);
        let language = session.requested_language(&server.metastore().engine);
        let mut request = Request::builder()
            .method(Method::POST)
            .uri(format!("{}/query?{}", server.peer_url(host), language.url_parameter()))
            .header(header::ACCEPT, INTERNAL_CONTENT_TYPE)
            .body(Bytes::from(body.to_string()))
            .map_err(|error| error.to_string())?;
        let user = session.authorization.clone().map(|user| (header::AUTHORIZATION, user));
        request.headers_mut().extend(user);
        let response = server
            .http
            .open(request, timeout)
            .await
            .map_err(|error| ReadError::Unreachable(error.to_string()))?;
        let (head, mut body) = response.into_parts();
        if !head.status.is_success() {
            let mut error_body = Vec::new();
            while let (Ok(Ok(Some(bytes))), true) = (
                tokio::time::timeout(timeout, body.next()).await,
                error_body.len() < ERROR_BYTES_MAX,
            ) {
                error_body.extend_from_slice(&bytes);
            }
            let error_body = String::from_utf8_lossy(&error_body).into_owned();
            let message = Json::parse_exact(&error_body)
                .ok()
                .and_then(|error_body| error_body.get("message")?.as_str().map(str::to_owned))
                .unwrap_or(error_body);
            let kind =
                if head.status.is_client_error() { ReadError::Rejected } else { ReadError::Failed };
            return Err(kind(format!("the server {host} responded: {message}")));
        }
        Ok(Self {
            host: host.to_owned(),
            body,
            lines: LineBuffer::default(),
            session: session.writes.clone(),
        })
    }

    /// Returns the next rows, or `None` at the end. Processing errors from the other server are
    /// added to `warnings`.
    pub async fn next(&mut self, warnings: &WarningCollector) -> Result<Option<RowBatch>, String> {
        loop {
            let mut found = RowBatch::default();
            while let Some(line) = self.lines.next() {
                decode(line.trim_ascii(), &mut found, warnings, &self.session).ok_or_else(
                    || format!("cannot decode the response from server {}", self.host),
                )?;
            }
            if !found.rows.is_empty() || !found.keys.is_empty() {
                return Ok(Some(found));
            }
            let bytes = tokio::time::timeout(IDLE_TIMEOUT, self.body.next())
                .await
                .map_err(|_| format!("server {} has stopped responding", self.host))?;
            match bytes.map_err(|error| error.to_string())? {
                Some(bytes) => self.lines.add(&bytes)?,
                None => return Ok(None),
            }
        }
    }
}

/// Decodes a line, which is either a row in Base64 or a JSON object about the result.
fn decode(
    line: &[u8],
    found: &mut RowBatch,
    warnings: &WarningCollector,
    session: &Writes,
) -> Option<()> {
    if !line.starts_with(b"{") {
        found.rows.push(read_row(&STANDARD.decode(line).ok()?.into())?);
        return Some(());
    }
    let json = Json::parse_exact(line).ok()?;
    if let Some(warning) = json.get("warning") {
        warnings.add(Warning::from_json(warning)?);
    } else if let Some(frontier) = json.get("frontier") {
        session.add_seen(offsets::from_frontier(&offsets::frontier_from_json(frontier)?));
    } else {
        found.keys.push(usize::try_from(json.get("keyFound")?.as_i64()?).ok()?);
    }
    Some(())
}
