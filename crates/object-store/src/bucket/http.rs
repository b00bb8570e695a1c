//! Sends the `object_store` library's requests through Ottla's shared HTTP client.

use std::error::Error;
use std::time::Duration;

use async_trait::async_trait;
use bytes::BytesMut;
use http_body_util::BodyExt as _;
use hyper::{Method, Request, Response};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpRequestBody,
    HttpResponse, HttpService,
};

/// Timeout for the response headers and for each subsequent chunk of the body.
const READ_TIMEOUT: Duration = Duration::from_secs(30);

/// The slowest upload rate that the request timeout allows for.
const BYTES_PER_SECOND_MIN: u64 = 256 << 10;

/// Connections to object storage and to credential services.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connections(ottla_http_client::HttpClient);

impl Connections {
    /// Sends a request that the library does not implement, without retries. Returns the response
    /// status and body.
    pub(crate) async fn send(&self, request: HttpRequest) -> object_store::Result<(u16, String)> {
        let (head, body) = self.call(request).await.map_err(failure)?.into_parts();
        let body = body.bytes().await.map_err(failure)?;
        Ok((head.status.as_u16(), String::from_utf8_lossy(&body).into_owned()))
    }
}

/// Builds a request with no body.
pub(crate) fn request(method: Method, uri: &str) -> object_store::Result<HttpRequest> {
    Request::builder().method(method).uri(uri).body(HttpRequestBody::empty()).map_err(failure)
}

/// Wraps the failure of a custom request in a library error.
pub(crate) fn failure(source: impl Into<Box<dyn Error + Send + Sync>>) -> object_store::Error {
    object_store::Error::Generic { store: "HTTP", source: source.into() }
}

/// Converts a custom request's error response into a library error.
pub(crate) fn unexpected(status: u16, body: &str) -> object_store::Error {
    failure(format!("status code: {status}: {body}"))
}

impl HttpConnector for Connections {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait]
impl HttpService for Connections {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let (head, body) = request.into_parts();
        let body = body.collect().await?.to_bytes();
        let limit = READ_TIMEOUT + Duration::from_secs(body.len() as u64 / BYTES_PER_SECOND_MIN);
        let response = self.0.open(Request::from_parts(head, body), limit).await;
        let (head, mut body) = response.map_err(to_library_error)?.into_parts();
        let mut read = BytesMut::new();
        loop {
            let next = tokio::time::timeout(READ_TIMEOUT, body.next())
                .await
                .map_err(|late| HttpError::new(HttpErrorKind::Timeout, late))?;
            match next.map_err(to_library_error)? {
                Some(bytes) => read.extend_from_slice(&bytes),
                None => return Ok(Response::from_parts(head, read.freeze().into())),
            }
        }
    }
}

fn to_library_error(error: ottla_http_client::HttpError) -> HttpError {
    let kind = match error {
        ottla_http_client::HttpError::Connect { .. } => HttpErrorKind::Connect,
        ottla_http_client::HttpError::Interrupted { .. } => HttpErrorKind::Interrupted,
        ottla_http_client::HttpError::Timeout { .. } => HttpErrorKind::Timeout,
    };
    HttpError::new(kind, error)
}
