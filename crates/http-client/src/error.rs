//! HTTP client errors.

use std::error::Error;
use std::io;

use ottla_tls::TlsFailure;

use crate::connection::Server;

/// Failure to get a response.
#[derive(Debug, thiserror::Error)]
pub enum HttpError {
    #[error("could not connect to {authority}: {source}")]
    Connect { authority: String, source: io::Error },
    /// The connection closed before the whole response was read. The server may have processed the
    /// request.
    #[error("{authority} did not respond: {detail}")]
    Interrupted { authority: String, detail: String },
    /// The request timed out. The server may have processed it.
    #[error("{authority} did not respond within {timeout_ms} ms")]
    Timeout { authority: String, timeout_ms: u128 },
}

impl HttpError {
    pub(crate) fn interrupted(server: &Server, error: &hyper::Error) -> Self {
        Self::Interrupted { authority: server.authority.clone(), detail: detail(server, error) }
    }
}

/// Describes an error with its root cause. This includes TLS failures, because a missing client
/// certificate is reported only on the first read.
fn detail(server: &Server, error: &hyper::Error) -> String {
    if !server.is_secure && error.to_string() == "invalid HTTP version parsed" {
        // This is how a TLS server's reply to a plaintext request appears.
        return "the response is not HTTP: the address may need to begin with https://".to_owned();
    }
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        if let Some(failure) = cause.downcast_ref::<io::Error>().and_then(TlsFailure::of) {
            return failure.to_string();
        }
        text = format!("{error}: {cause}");
        next = cause.source();
    }
    text
}
