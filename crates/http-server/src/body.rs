//! Reads request bodies, with limits on size, transfer time and memory use after parsing.

use std::borrow::Cow;
use std::time::Duration;

use axum::body::{Body, HttpBody as _};
use axum::http::StatusCode;
use bytes::Bytes;
use http_body_util::BodyExt as _;
use ottla_java::json::count_values;
use ottla_text_files::json_as_utf8;
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, timeout_at};

use crate::parameters;

/// Maximum wait for the next chunk of a body.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(30);
/// Minimum average transfer rate, after an initial grace period of [`CHUNK_TIMEOUT`].
const BYTES_PER_SECOND_MIN: usize = 16 << 10;
/// Number of bytes to read and discard past the body size limit. A client that is cut off while
/// sending would see a broken connection instead of the response.
const EXCESS_MAX: usize = 16 << 20;
/// A parsed field or value takes tens of bytes, even if it is only two bytes in the body.
const FORM_FIELDS_MAX: usize = 50_000;
const JSON_VALUES_MAX: usize = 250_000;
/// The first bytes of each body are not charged to [`BODY_MEMORY`], so that large requests cannot
/// block ordinary requests.
const UNCHARGED_BYTES: usize = 64 << 10;

/// The memory budget in bytes for request bodies, shared by all servers in this process.
static BODY_MEMORY: Semaphore = Semaphore::const_new(64 << 20);

/// An error from reading a request body.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BodyError {
    #[error("it is too large")]
    TooLarge,
    #[error("the client is sending it too slowly")]
    Stalled,
    #[error("the client has not sent all of it")]
    Broken,
    #[error("it has more than {FORM_FIELDS_MAX} fields")]
    TooManyFields,
    #[error("it has more than {JSON_VALUES_MAX} JSON values")]
    TooManyValues,
    #[error("the server is busy with other large requests; try again")]
    Busy,
}

impl BodyError {
    /// Returns the HTTP status for this error.
    #[must_use]
    pub fn status(self) -> StatusCode {
        match self {
            Self::TooLarge | Self::TooManyFields | Self::TooManyValues => {
                StatusCode::PAYLOAD_TOO_LARGE
            }
            Self::Busy => StatusCode::SERVICE_UNAVAILABLE,
            Self::Stalled => StatusCode::REQUEST_TIMEOUT,
            Self::Broken => StatusCode::BAD_REQUEST,
        }
    }
}

/// A reservation against the body memory budget, released on drop.
#[derive(Debug)]
pub struct BodyCharge {
    budget: &'static Semaphore,
    permit: Option<SemaphorePermit<'static>>,
}

impl Default for BodyCharge {
    fn default() -> Self {
        Self { budget: &BODY_MEMORY, permit: None }
    }
}

impl BodyCharge {
    /// Grows or shrinks the reservation to cover a body that holds `held_bytes`.
    ///
    /// # Errors
    /// Fails if the memory budget is exhausted.
    pub fn set(&mut self, held_bytes: usize) -> Result<(), BodyError> {
        let needed = held_bytes.saturating_sub(UNCHARGED_BYTES);
        let charged = self.permit.as_ref().map_or(0, SemaphorePermit::num_permits);
        if needed > charged {
            let missing = u32::try_from(needed - charged).map_err(|_| BodyError::TooLarge)?;
            let added = self.budget.try_acquire_many(missing).map_err(|_| BodyError::Busy)?;
            match &mut self.permit {
                Some(permit) => permit.merge(added),
                None => self.permit = Some(added),
            }
        } else if let Some(permit) = &mut self.permit {
            drop(permit.split(charged - needed));
        }
        Ok(())
    }
}

/// Returns the deadline for the next chunk, given that `read_bytes` have arrived since
/// `started_at`.
#[must_use]
pub fn body_deadline(started_at: Instant, read_bytes: usize) -> Instant {
    let earned = Duration::from_secs((read_bytes / BYTES_PER_SECOND_MIN) as u64);
    Instant::now().min(started_at + earned) + CHUNK_TIMEOUT
}

/// A buffered body, charged to a budget until it is dropped.
struct Buffer {
    bytes: Vec<u8>,
    charge: BodyCharge,
}

impl Buffer {
    fn new(budget: &'static Semaphore) -> Self {
        Self { bytes: Vec::new(), charge: BodyCharge { budget, permit: None } }
    }

    fn append(&mut self, chunk: &[u8]) -> Result<(), BodyError> {
        self.charge.set(self.bytes.len() + chunk.len())?;
        self.bytes.extend_from_slice(chunk);
        Ok(())
    }
}

impl AsRef<[u8]> for Buffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

/// Reads a body of at most `bytes_max`. The body counts against the shared memory budget until the
/// result is dropped.
///
/// # Errors
/// Fails if the body is too large or arrives too slowly, or if the memory budget is exhausted.
pub async fn read_body(body: Body, bytes_max: usize) -> Result<Bytes, BodyError> {
    read_within(body, bytes_max, &BODY_MEMORY).await
}

async fn read_within(
    mut body: Body,
    bytes_max: usize,
    budget: &'static Semaphore,
) -> Result<Bytes, BodyError> {
    let read_max = bytes_max.saturating_add(EXCESS_MAX);
    // Reject the body up front if its declared length is too large.
    if body.size_hint().lower() > read_max as u64 {
        return Err(BodyError::TooLarge);
    }
    let started_at = Instant::now();
    let mut result = Ok(Buffer::new(budget));
    let mut read = 0;
    loop {
        let deadline = body_deadline(started_at, read);
        let frame = match timeout_at(deadline, body.frame()).await {
            Ok(Some(frame)) => frame.map_err(|_| BodyError::Broken)?,
            Ok(None) => return result.map(Bytes::from_owner),
            Err(_) => return Err(BodyError::Stalled),
        };
        // Ignore trailers.
        let Ok(chunk) = frame.into_data() else { continue };
        read += chunk.len();
        if read > read_max {
            return Err(BodyError::TooLarge);
        }
        if read > bytes_max {
            result = Err(BodyError::TooLarge);
        } else if let Ok(buffer) = &mut result
            && let Err(error) = buffer.append(&chunk)
        {
            result = Err(error);
        }
    }
}

/// Reads a JSON body of at most `bytes_max` and converts it to UTF-8, because an uploaded file may
/// use another encoding.
///
/// # Errors
/// Same as [`read_body`]. Also fails if the body has too many values.
pub async fn read_json(body: Body, bytes_max: usize) -> Result<Bytes, BodyError> {
    let bytes = read_body(body, bytes_max).await?;
    let text = match json_as_utf8(&bytes) {
        Cow::Borrowed(text) => bytes.slice_ref(text),
        Cow::Owned(text) => text.into(),
    };
    check_json_size(&text)?;
    Ok(text)
}

/// Rejects JSON that would take too much memory to parse.
///
/// # Errors
/// Fails if the JSON has too many values.
pub fn check_json_size(text: &[u8]) -> Result<(), BodyError> {
    if count_values(text) > JSON_VALUES_MAX { Err(BodyError::TooManyValues) } else { Ok(()) }
}

/// Decodes a form body into names and values.
///
/// # Errors
/// Fails if the form has too many fields.
pub fn form_fields(body: &[u8]) -> Result<Vec<(String, String)>, BodyError> {
    if body.split(|byte| *byte == b'&').nth(FORM_FIELDS_MAX).is_some() {
        return Err(BodyError::TooManyFields);
    }
    Ok(parameters(&String::from_utf8_lossy(body)))
}

#[cfg(test)]
mod tests {
    use std::convert::Infallible;

    use futures_util::stream;
    use tokio::time::sleep_until;

    use super::*;

    /// Returns a body of 100 chunks that arrive ten seconds apart.
    fn trickle(piece_bytes: usize) -> Body {
        let started_at = Instant::now();
        Body::from_stream(stream::unfold(0, move |sent| async move {
            sleep_until(started_at + Duration::from_secs(10 * sent)).await;
            (sent < 100).then(|| (Ok::<_, Infallible>(vec![b' '; piece_bytes]), sent + 1))
        }))
    }

    #[tokio::test(start_paused = true)]
    async fn body_must_keep_a_minimum_rate() {
        assert_eq!(read_body(trickle(1), 1 << 20).await, Err(BodyError::Stalled));
        assert!(read_body(trickle(10 * BYTES_PER_SECOND_MIN), 16 << 20).await.is_ok());
    }

    #[tokio::test]
    async fn large_bodies_share_a_budget_that_small_bodies_do_not_need() {
        static BUDGET: Semaphore = Semaphore::const_new(1000);
        let read = |size| read_within(Body::from(vec![0; size]), 1 << 20, &BUDGET);
        let held = read(UNCHARGED_BYTES + 1000).await.expect("the body fits in the budget");
        assert_eq!(read(UNCHARGED_BYTES + 1).await, Err(BodyError::Busy));
        assert!(read(UNCHARGED_BYTES).await.is_ok());
        drop(held);
        assert!(read(UNCHARGED_BYTES + 1000).await.is_ok());
    }

    #[tokio::test]
    async fn json_values_are_limited_but_punctuation_in_strings_is_not() {
        let read = |text: String| read_json(Body::from(text), 1 << 20);
        let items = "1,".repeat(JSON_VALUES_MAX);
        assert_eq!(read(format!("[{items}1]")).await, Err(BodyError::TooManyValues));
        assert!(read(format!(r#"["\"{items}"]"#)).await.is_ok());
    }

    #[tokio::test]
    async fn bodies_have_a_largest_size() {
        let read = async |text: &'static str| read_body(Body::from(text), 4).await;
        assert_eq!(read("").await, Ok(Bytes::new()));
        assert_eq!(read("1234").await, Ok(Bytes::from("1234")));
        assert_eq!(read("12345").await, Err(BodyError::TooLarge));
    }

    #[tokio::test]
    async fn json_is_read_as_editors_save_it() {
        for saved in [&b"{}"[..], b"\xef\xbb\xbf{}", b"\xff\xfe{\0}\0"] {
            assert_eq!(read_json(Body::from(saved), 8).await, Ok(Bytes::from("{}")), "{saved:?}");
        }
    }

    #[test]
    fn charge_follows_the_bytes_that_are_held() {
        static BUDGET: Semaphore = Semaphore::const_new(1000);
        let mut charge = BodyCharge { budget: &BUDGET, permit: None };
        assert_eq!(charge.set(UNCHARGED_BYTES + 1000), Ok(()));
        assert_eq!(charge.set(UNCHARGED_BYTES + 1001), Err(BodyError::Busy));
        assert_eq!(charge.set(UNCHARGED_BYTES + 400), Ok(()));
        assert_eq!(BUDGET.available_permits(), 600);
        drop(charge);
        assert_eq!(BUDGET.available_permits(), 1000);
    }
}
