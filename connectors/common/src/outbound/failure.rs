//! Classifies HTTP responses and errors as transient or permanent failures. Performs no I/O.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_http_client::header::{HeaderMap, RETRY_AFTER};
use ottla_http_client::{HttpError, Response, StatusCode};
use ottla_tls::TlsFailure;

/// The maximum length of a response body in an error message.
const SHOWN_CHARACTERS_MAX: usize = 500;

/// The error from a failed attempt. Create it from a [`ConnectError`] or an [`HttpError`], or with
/// [`from_response`](Self::from_response).
#[derive(Clone, Debug)]
pub struct AttemptError {
    /// Retriable if the failure is transient.
    pub error: ConnectError,
    /// The delay that the server requested.
    pub retry_after: Option<Duration>,
}

/// Returns whether a status is transient: 408, 429 or 5xx.
pub fn is_transient_status(status: StatusCode) -> bool {
    matches!(status.as_u16(), 408 | 429 | 500..=599)
}

impl AttemptError {
    /// Converts an unsuccessful response from `server`. The message includes the status and the
    /// start of the body.
    pub fn from_response(server: &str, response: &Response<Bytes>) -> AttemptError {
        // A 401 response may echo the credentials.
        let is_shown = response.status() != StatusCode::UNAUTHORIZED;
        let body: &[u8] = if is_shown { response.body() } else { &[] };
        let body = String::from_utf8_lossy(&body[..body.len().min(4 * SHOWN_CHARACTERS_MAX)]);
        let in_line = |character: char| if character.is_control() { ' ' } else { character };
        let shown: String = body.trim().chars().take(SHOWN_CHARACTERS_MAX).map(in_line).collect();
        let colon = if shown.is_empty() { "" } else { ": " };
        let message = format!("{server} answered {}{colon}{shown}", response.status());
        let retry_after = retry_after(response.headers(), SystemTime::now());
        AttemptError {
            error: connect_error(is_transient_status(response.status()), message),
            retry_after,
        }
    }
}

impl From<ConnectError> for AttemptError {
    fn from(error: ConnectError) -> AttemptError {
        AttemptError { error, retry_after: None }
    }
}

/// Lost connections and timeouts are transient, but a rejected TLS handshake is not.
impl From<HttpError> for AttemptError {
    fn from(error: HttpError) -> AttemptError {
        let is_rejected =
            matches!(&error, HttpError::Connect { source, .. } if TlsFailure::of(source).is_some());
        connect_error(!is_rejected, error.to_string()).into()
    }
}

fn connect_error(is_transient: bool, message: String) -> ConnectError {
    if is_transient { ConnectError::retriable(message) } else { ConnectError::connect(message) }
}

/// Parses `Retry-After`, which is either a number of seconds or a date.
fn retry_after(headers: &HeaderMap, now: SystemTime) -> Option<Duration> {
    let text = headers.get(RETRY_AFTER)?.to_str().ok()?.trim();
    match text.parse() {
        Ok(seconds) => Some(Duration::from_secs(seconds)),
        Err(_) => httpdate::parse_http_date(text).ok()?.duration_since(now).ok(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn responses_determine_whether_and_when_to_retry() {
        for (status, is_transient) in [(400, false), (408, true), (429, true), (503, true)] {
            let response = Response::builder().status(status).body(Bytes::from("a\nb"));
            let error = AttemptError::from_response("h:1", &response.expect("valid")).error;
            assert_eq!(error.is_retriable(), is_transient, "{status}");
            assert!(error.message.ends_with(": a b"), "{error}");
        }
        for (text, seconds) in
            [("7", Some(7)), ("Thu, 01 Jan 1970 00:01:00 GMT", Some(60)), ("soon", None)]
        {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, text.parse().expect("a value"))]);
            let delay = retry_after(&headers, SystemTime::UNIX_EPOCH);
            assert_eq!(delay, seconds.map(Duration::from_secs), "{text}");
        }
    }
}
