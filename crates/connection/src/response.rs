//! Awaits responses and decodes them into the type that the caller expects.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use ottla_wire::ApiKey;
use ottla_wire::codec::{Message, Reader};
use ottla_wire::header::decode_response_header;
use tokio::sync::oneshot;
use tokio::time::Instant;

use crate::connection::{BoxedFuture, Connection};
use crate::error::Error;
use crate::throttle::throttle_time;
use crate::versions;

/// The pending response to a queued request.
#[derive(Debug)]
pub struct PendingResponse<T> {
    pub(crate) in_flight: InFlightRequest,
    pub(crate) decode: fn(RawResponse) -> Result<T, Error>,
}

impl<T> PendingResponse<T> {
    /// Waits for the response. Closes the connection if `timeout` expires. Time for which the peer
    /// throttles the connection does not count.
    pub async fn response(self, timeout: Duration) -> Result<T, Error> {
        (self.decode)(self.in_flight.response(timeout).await?)
    }
}

/// A request awaiting its response.
#[derive(Debug)]
pub(crate) struct InFlightRequest {
    pub(crate) api: ApiKey,
    pub(crate) version: i16,
    pub(crate) receiver: oneshot::Receiver<Bytes>,
    pub(crate) connection: Connection,
    /// The connection's total throttle time when the request was queued.
    pub(crate) throttled_before: Duration,
}

impl InFlightRequest {
    pub(crate) fn response(self, timeout: Duration) -> BoxedFuture<'static, RawResponse> {
        Box::pin(async move {
            let InFlightRequest { api, version, mut receiver, connection, throttled_before } = self;
            let mut throttled_for = throttled_before;
            let mut remaining = timeout;
            loop {
                match tokio::time::timeout(remaining, &mut receiver).await {
                    Ok(Ok(bytes)) => return Ok(RawResponse { api, version, bytes, connection }),
                    Ok(Err(_)) => return Err(connection.shared.reason()),
                    // A broker does not read from a connection while it throttles it (KIP-219), so
                    // each throttle time in an earlier response delays this request.
                    Err(_) => {
                        let total = *connection.shared.throttled_for.lock();
                        remaining = total - std::mem::replace(&mut throttled_for, total);
                    }
                }
                if remaining.is_zero() {
                    break;
                }
            }
            let error = Error::RequestTimeout {
                api: api.name(),
                address: connection.address().to_owned(),
                timeout_ms: u64::try_from(timeout.as_millis()).unwrap_or(u64::MAX),
            };
            connection.close_with(error.clone());
            Err(error)
        })
    }
}

/// A raw response, including its header. The socket task has already checked its correlation ID.
pub(crate) struct RawResponse {
    api: ApiKey,
    version: i16,
    bytes: Bytes,
    connection: Connection,
}

impl RawResponse {
    /// Decodes the response. Closes the connection if it is malformed.
    pub(crate) fn decode<T: Message>(self) -> Result<T, Error> {
        let (mut reader, version) = self.body()?;
        let response = T::decode(&mut reader, version).map_err(|error| self.malformed(&error))?;
        self.apply_throttle(throttle_time(&response));
        Ok(response)
    }

    /// Returns a reader for the response body, and the version that the body is encoded in.
    fn body(&self) -> Result<(Reader<'_>, i16), Error> {
        let mut reader = Reader::new(&self.bytes);
        decode_response_header(&mut reader, self.api, self.version)
            .map_err(|error| self.malformed(&error))?;
        let version = match self.api {
            ApiKey::ApiVersions => versions::response_version(&reader, self.version),
            _ => self.version,
        };
        Ok((reader, version))
    }

    fn apply_throttle(&self, throttle_time: Duration) {
        if !throttle_time.is_zero() {
            *self.connection.shared.throttled_for.lock() += throttle_time;
            *self.connection.shared.throttled_until.lock() = Some(Instant::now() + throttle_time);
        }
    }

    fn malformed(&self, detail: &dyn fmt::Display) -> Error {
        let api = self.api.name();
        let address = self.connection.address().to_owned();
        let error = Error::Malformed { api, address, detail: detail.to_string() };
        self.connection.close_with(error.clone());
        error
    }
}
