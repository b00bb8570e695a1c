//! Requests of the library `object_store`, sent by the client that the rest of Ottla uses.

use std::time::Duration;

use async_trait::async_trait;
use bytes::BytesMut;
use http_body_util::BodyExt as _;
use hyper::{Request, Response};
use object_store::ClientOptions;
use object_store::client::{
    HttpClient, HttpConnector, HttpError, HttpErrorKind, HttpRequest, HttpResponse, HttpService,
};

/// Time for the head of an answer, and for each further piece of it.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// Lowest rate at which the body of a request still arrives in time.
const BYTES_PER_SECOND_MIN: u64 = 256 << 10;

/// Connections to a store and to the services that hand out credentials.
#[derive(Clone, Debug, Default)]
pub(super) struct Connections(ottla_http_client::HttpClient);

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
