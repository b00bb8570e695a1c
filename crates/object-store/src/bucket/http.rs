//! Requests of the library `object_store`, sent by the client that the rest of Ottla uses.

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

/// Time for the head of an answer, and for each further piece of it.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Lowest rate at which the body of a request still arrives in time.
const BYTES_PER_SECOND_MIN: u64 = 256 << 10;

/// Connections to a store and to the services that hand out credentials.
#[derive(Clone, Debug, Default)]
pub(crate) struct Connections(ottla_http_client::HttpClient);

impl Connections {
    /// Sends a request that the library lacks, once. Returns the status and the body of the response.
    pub(crate) async fn send(&self, request: HttpRequest) -> object_store::Result<(u16, String)> {
        let (head, body) = self.call(request).await.map_err(failure)?.into_parts();
        let body = body.bytes().await.map_err(failure)?;
        Ok((head.status.as_u16(), String::from_utf8_lossy(&body).into_owned()))
    }
}

/// A request without a body.
pub(crate) fn request(method: Method, uri: &str) -> object_store::Result<HttpRequest> {
    Request::builder().method(method).uri(uri).body(HttpRequestBody::empty()).map_err(failure)
}

/// A failure of one of our own requests, as an error of the library.
pub(crate) fn failure(source: impl Into<Box<dyn Error + Send + Sync>>) -> object_store::Error {
    object_store::Error::Generic { store: "HTTP", source: source.into() }
}

/// An error response to one of our own requests.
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
        let limit = SILENCE_MAX + Duration::from_secs(body.len() as u64 / BYTES_PER_SECOND_MIN);
        let answer = self.0.open(Request::from_parts(head, body), limit).await;
        let (head, mut body) = answer.map_err(of_library)?.into_parts();
        let mut read = BytesMut::new();
        loop {
            let next = tokio::time::timeout(SILENCE_MAX, body.next()).await;
            let next = next.map_err(|late| HttpError::new(HttpErrorKind::Timeout, late))?;
            match next.map_err(of_library)? {
                Some(bytes) => read.extend_from_slice(&bytes),
                None => return Ok(Response::from_parts(head, read.freeze().into())),
            }
        }
    }
}

fn of_library(error: ottla_http_client::HttpError) -> HttpError {
    let kind = match error {
        ottla_http_client::HttpError::Connect { .. } => HttpErrorKind::Connect,
        ottla_http_client::HttpError::Interrupted { .. } => HttpErrorKind::Interrupted,
        ottla_http_client::HttpError::Timeout { .. } => HttpErrorKind::Timeout,
    };
    HttpError::new(kind, error)
}
