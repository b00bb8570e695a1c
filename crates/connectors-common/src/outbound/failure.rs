//! Pure. Classifies HTTP responses and errors as transient or permanent failures.

use std::time::{Duration, SystemTime};

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_http_client::header::{HeaderMap, RETRY_AFTER};
use ottla_http_client::{HttpError, Response, StatusCode};
use ottla_tls::TlsFailure;

/// The maximum length of a response body in an error message.
const SHOWN_CHARACTERS_MAX: usize = 500;

/// The failure of one attempt. Create it from a [`ConnectError`] or an [`HttpError`], or with
/// [`from_response`](Self::from_response).
#[derive(Clone, Debug)]
pub struct Failure {
    /// Retriable if the failure is transient.
    pub error: ConnectError,
    /// The delay that the server requested.
    pub retry_after: Option<Duration>,
}

/// Returns whether a status is transient: 408, 429 or 5xx.
pub fn passes(status: StatusCode) -> bool {
    matches!(status.as_u16(), 408 | 429 | 500..=599)
}

impl Failure {
    /// Converts an unsuccessful response from `server`. The message includes the status and the
    /// start of the body.
    pub fn from_response(server: &str, answer: &Response<Bytes>) -> Failure {
        // A 401 response may echo the credentials.
        let is_shown = answer.status() != StatusCode::UNAUTHORIZED;
        let body: &[u8] = if is_shown { answer.body() } else { &[] };
        let body = String::from_utf8_lossy(&body[..body.len().min(4 * SHOWN_CHARACTERS_MAX)]);
        let in_line = |character: char| if character.is_control() { ' ' } else { character };
        let shown: String = body.trim().chars().take(SHOWN_CHARACTERS_MAX).map(in_line).collect();
        let colon = if shown.is_empty() { "" } else { ": " };
        let message = format!("{server} answered {}{colon}{shown}", answer.status());
        let retry_after = retry_after(answer.headers(), SystemTime::now());
        Failure { error: error_that(passes(answer.status()), message), retry_after }
    }
}

impl From<ConnectError> for Failure {
    fn from(error: ConnectError) -> Failure {
        Failure { error, retry_after: None }
    }
}

/// Lost connections and timeouts are transient, but a rejected TLS handshake is not.
impl From<HttpError> for Failure {
    fn from(error: HttpError) -> Failure {
        let is_refused =
            matches!(&error, HttpError::Connect { source, .. } if TlsFailure::of(source).is_some());
        error_that(!is_refused, error.to_string()).into()
    }
}

fn error_that(passes: bool, message: String) -> ConnectError {
    if passes { ConnectError::retriable(message) } else { ConnectError::connect(message) }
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
        for (status, is_passing) in [(400, false), (408, true), (429, true), (503, true)] {
            let answer = Response::builder().status(status).body(Bytes::from("a\nb"));
            let error = Failure::from_response("h:1", &answer.expect("valid")).error;
            assert_eq!(error.is_retriable(), is_passing, "{status}");
            assert!(error.message.ends_with(": a b"), "{error}");
        }
        for (text, seconds) in
            [("7", Some(7)), ("Thu, 01 Jan 1970 00:01:00 GMT", Some(60)), ("soon", None)]
        {
            let headers = HeaderMap::from_iter([(RETRY_AFTER, text.parse().expect("a value"))]);
            let pause = retry_after(&headers, SystemTime::UNIX_EPOCH);
            assert_eq!(pause, seconds.map(Duration::from_secs), "{text}");
        }
    }
}
