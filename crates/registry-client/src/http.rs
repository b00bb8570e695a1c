//! One-off HTTP requests, each on a new connection.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use hyper::{Request, Response, Uri};
use ottla_http_client::HttpClient;
use ottla_tls::ClientTls;

pub use ottla_http_client::{HttpError, OpenBody, Stream, connect};

/// Sends a request to `host:port` and reads the whole response. The request URI contains only the
/// path and query.
pub async fn exchange(
    authority: &str,
    request: Request<Bytes>,
    timeout: Duration,
) -> Result<Response<Bytes>, HttpError> {
    exchange_over(None, authority, request, timeout).await
}

/// Like `exchange`, but uses HTTPS if `tls` is set.
pub async fn exchange_over(
    tls: Option<&ClientTls>,
    authority: &str,
    request: Request<Bytes>,
    timeout: Duration,
) -> Result<Response<Bytes>, HttpError> {
    let request = with_authority(tls.is_some(), authority, request)?;
    HttpClient::new(tls.cloned()).exchange(request, timeout).await
}

/// Sends a request to `host:port`, using HTTPS if `tls` is set. The timeout applies until the
/// response headers arrive.
///
/// # Errors
/// Fails if no response is received.
pub async fn open_over(
    tls: Option<&ClientTls>,
    authority: &str,
    request: Request<Bytes>,
    timeout: Duration,
) -> Result<Response<OpenBody>, HttpError> {
    let request = with_authority(tls.is_some(), authority, request)?;
    HttpClient::new(tls.cloned()).open(request, timeout).await
}

/// Adds the scheme and authority to the request URI.
fn with_authority(
    is_secure: bool,
    authority: &str,
    mut request: Request<Bytes>,
) -> Result<Request<Bytes>, HttpError> {
    let path = request.uri().path_and_query().map_or("/", |path| path.as_str());
    let scheme = if is_secure { "https" } else { "http" };
    let uri = Uri::builder().scheme(scheme).authority(authority).path_and_query(path).build();
    *request.uri_mut() = uri.map_err(|error| HttpError::Connect {
        authority: authority.to_owned(),
        source: io::Error::new(io::ErrorKind::InvalidInput, error),
    })?;
    Ok(request)
}
