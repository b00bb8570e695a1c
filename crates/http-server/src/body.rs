//! Bodies of requests, within limits of size and time.

use std::borrow::Cow;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::http::StatusCode;
use bytes::{Bytes, BytesMut};
use http_body_util::BodyExt as _;
use ottla_text_files::json_as_utf8;
use tokio::time::timeout;

/// Longest wait for the next piece of a body.
const PAUSE_MAX: Duration = Duration::from_secs(30);
/// Bytes beyond its limit that are read of a body, and dropped. A client that is cut off while it sends sees a broken
/// connection, and not the answer.
const EXCESS_MAX: usize = 16 << 20;

/// Reason for which a body was not read to its end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    #[error("it is too large")]
    TooLarge,
    #[error("the client has sent no more of it for 30 s")]
    Stalled,
    #[error("the client has not sent all of it")]
    Broken,
}

impl BodyError {
    /// Status of the answer.
    #[must_use]
    pub fn status(self) -> StatusCode {
        match self {
            Self::TooLarge => StatusCode::PAYLOAD_TOO_LARGE,
            Self::Stalled => StatusCode::REQUEST_TIMEOUT,
            Self::Broken => StatusCode::BAD_REQUEST,
        }
    }
}

/// Reads a body of at most `bytes_max`.
///
/// # Errors
/// It has more, or the client does not send it.
pub async fn read_body(mut body: Body, bytes_max: usize) -> Result<Bytes, BodyError> {
    let read_max = bytes_max.saturating_add(EXCESS_MAX);
    // A client that says so beforehand need not send it.
    if body.size_hint().lower() > read_max as u64 {
        return Err(BodyError::TooLarge);
    }
    let (mut bytes, mut read) = (BytesMut::new(), 0);
    loop {
        let frame = match timeout(PAUSE_MAX, body.frame()).await {
            Ok(Some(frame)) => frame.map_err(|_| BodyError::Broken)?,
            Ok(None) if read > bytes_max => return Err(BodyError::TooLarge),
            Ok(None) => return Ok(bytes.freeze()),
            Err(_) => return Err(BodyError::Stalled),
        };
        // Trailers say nothing here.
        let Ok(piece) = frame.into_data() else { continue };
        read += piece.len();
        if read > read_max {
            return Err(BodyError::TooLarge);
        }
        if read <= bytes_max {
            bytes.extend_from_slice(&piece);
        }
    }
}

/// Reads a body of JSON of at most `bytes_max`, as UTF-8 whatever encoding a file had that is sent.
///
/// # Errors
/// It has more, or the client does not send it.
pub async fn read_json(body: Body, bytes_max: usize) -> Result<Bytes, BodyError> {
    let bytes = read_body(body, bytes_max).await?;
    Ok(match json_as_utf8(&bytes) {
        Cow::Borrowed(text) => bytes.slice_ref(text),
        Cow::Owned(text) => text.into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn bodies_have_a_largest_size() {
        let read = async |text: &'static str| read_body(Body::from(text), 4).await;
        assert_eq!(read("").await, Ok(Bytes::new()));
        assert_eq!(read("1234").await, Ok(Bytes::from("1234")));
        assert_eq!(read("12345").await, Err(BodyError::TooLarge));
    }

    #[tokio::test]
    async fn json_is_read_as_editors_save_it() {
        for saved in [&b"{}"[..], b"\xef\xbb\xbf{}", b"\xff\xfe{\0}\0", b"\0{\0}"] {
            assert_eq!(read_json(Body::from(saved), 8).await, Ok(Bytes::from("{}")), "{saved:?}");
        }
    }
}
