//! The HTTP client for a cluster's control interface. It connects directly, without a proxy.

use std::time::Duration;

use http_body_util::{BodyExt as _, Full};
use hyper::body::Bytes;
use hyper::header::{CONNECTION, CONTENT_TYPE, HOST};
use hyper::{Method, Request, StatusCode};
use hyper_util::rt::TokioIo;
use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};
use serde_json::Value;
use tokio::net::TcpStream;

use crate::Error;
use crate::timeout::timeout;

type Cause = Box<dyn std::error::Error + Send + Sync>;

#[derive(Clone, Debug)]
pub(crate) struct Control {
    /// The host and port.
    address: String,
    timeout: Duration,
}

#[derive(Deserialize)]
struct Rejection {
    error: String,
}

impl Control {
    pub(crate) fn new(url: &str, timeout: Duration) -> Control {
        let address = url.trim_start_matches("http://").trim_end_matches('/').to_owned();
        Control { address, timeout }
    }

    pub(crate) async fn post(&self, path: &str, body: Option<Value>) -> Result<(), Error> {
        self.request::<IgnoredAny>(Method::POST, path, body).await?;
        Ok(())
    }

    pub(crate) async fn delete(&self, path: &str) -> Result<(), Error> {
        self.request::<IgnoredAny>(Method::DELETE, path, None).await?;
        Ok(())
    }

    pub(crate) async fn request<T: DeserializeOwned>(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<T, Error> {
        let request = format!("{method} {path}");
        let failed = |source: Cause| Error::Request { request: request.clone(), source };
        let (status, response) = timeout(self.timeout, self.send(method, path, body))
            .await
            .map_err(|elapsed| failed(elapsed.into()))?
            .map_err(failed)?;
        if status.is_success() {
            return serde_json::from_slice(&response).map_err(|error| failed(error.into()));
        }
        let message = match serde_json::from_slice::<Rejection>(&response) {
            Ok(rejection) => rejection.error,
            Err(_) => String::from_utf8_lossy(&response).into_owned(),
        };
        Err(Error::Rejected { request, status: status.as_u16(), message })
    }

    async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<Value>,
    ) -> Result<(StatusCode, Bytes), Cause> {
        let request = Request::builder()
            .method(method)
            .uri(path)
            .header(HOST, &self.address)
            .header(CONNECTION, "close")
            .header(CONTENT_TYPE, "application/json")
            .body(Full::<Bytes>::from(body.map(|body| body.to_string()).unwrap_or_default()))?;
        let stream = TokioIo::new(TcpStream::connect(&self.address).await?);
        let (mut sender, connection) = hyper::client::conn::http1::handshake(stream).await?;
        tokio::spawn(connection);
        let response = sender.send_request(request).await?;
        let status = response.status();
        Ok((status, response.into_body().collect().await?.to_bytes()))
    }
}
