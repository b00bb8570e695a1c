//! Sends requests to a cluster, using one server until it fails and then moving to the next.

use std::time::Duration;

use bytes::Bytes;
use ottla_connect_api::ConnectError;
use ottla_connectors_common::outbound::{AttemptError, client_tls, is_transient_status};
use ottla_http_client::header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue};
use ottla_http_client::{
    HttpClient, HttpError, Method, Request, Response, StatusCode, authorization,
};
use ottla_tls::ClientTls;

use crate::config::SinkConfig;
use crate::response::BULK_PATH;

/// How many times the request timeout may double. Otherwise, a request that is slower than the
/// configured timeout would never complete.
const DOUBLINGS_MAX: u32 = 3;

/// A cluster client.
pub struct Cluster {
    client: HttpClient,
    urls: Vec<String>,
    /// Index of the URL in use.
    current: usize,
    authorization: Option<HeaderValue>,
    timeout: Duration,
    doublings: u32,
}

impl Cluster {
    /// Creates a client without connecting.
    ///
    /// # Errors
    /// Fails if the key store or trust store cannot be read.
    pub fn new(config: &SinkConfig) -> Result<Cluster, ConnectError> {
        let settings = &config.settings;
        let is_secure = config.urls.iter().any(|url| url.starts_with("https://"));
        let tls = is_secure.then(|| tls(config));
        let user = settings.text("connection.username").filter(|user| !user.is_empty());
        let password = settings.secret("connection.password");
        Ok(Cluster {
            client: HttpClient::new(tls.transpose()?),
            urls: config.urls.clone(),
            current: 0,
            authorization: user.map(|user| authorization(&format!("{user}:{}", password.reveal()))),
            timeout: config.duration("connection.timeout.ms") + config.duration("read.timeout.ms"),
            doublings: 0,
        })
    }

    /// Sends a request and returns any response that is not a transient error.
    ///
    /// # Errors
    /// Fails if no server responds or the response is a transient error.
    pub async fn send(
        &mut self,
        method: Method,
        path: &str,
        body: String,
    ) -> Result<Response<Bytes>, AttemptError> {
        let body = Bytes::from(body);
        let mut untried = self.urls.len();
        loop {
            let request = self.request(method.clone(), path, body.clone())?;
            let timeout = self.timeout.saturating_mul(1 << self.doublings);
            untried -= 1;
            let (failure, is_unsent) = match self.client.exchange(request, timeout).await {
                Ok(response) if is_transient_status(response.status()) => {
                    (self.failure(&response), false)
                }
                Ok(response) => {
                    self.doublings = 0;
                    return Ok(response);
                }
                Err(error) => {
                    let is_timeout = matches!(error, HttpError::Timeout { .. });
                    self.doublings = DOUBLINGS_MAX.min(self.doublings + u32::from(is_timeout));
                    let is_unsent = matches!(error, HttpError::Connect { .. });
                    (AttemptError::from(error), is_unsent)
                }
            };
            self.current = (self.current + 1) % self.urls.len();
            if !is_unsent || untried == 0 {
                return Err(failure);
            }
        }
    }

    /// Checks that a server responds and accepts the credentials. It needs no privilege.
    ///
    /// # Errors
    /// Fails if either is not the case.
    pub async fn check_credentials(&mut self) -> Result<(), AttemptError> {
        let response = self.send(Method::GET, "/", String::new()).await?;
        if response.status() == StatusCode::UNAUTHORIZED {
            Err(self.failure(&response))
        } else {
            Ok(())
        }
    }

    /// Converts the most recent response to a failure.
    pub fn failure(&self, response: &Response<Bytes>) -> AttemptError {
        AttemptError::from_response(&self.urls[self.current], response)
    }

    fn request(
        &self,
        method: Method,
        path: &str,
        body: Bytes,
    ) -> Result<Request<Bytes>, ConnectError> {
        let kind = if path == BULK_PATH { "application/x-ndjson" } else { "application/json" };
        let url = format!("{}{path}", self.urls[self.current]);
        let mut request = Request::builder().method(method).uri(url).header(CONTENT_TYPE, kind);
        if let Some(authorization) = &self.authorization {
            request = request.header(AUTHORIZATION, authorization.clone());
        }
        request.body(body).map_err(|error| {
            ConnectError::connect(format!("cannot build the request for {path}: {error}"))
        })
    }
}

fn tls(config: &SinkConfig) -> Result<ClientTls, ConnectError> {
    let keys = config.vendor.tls();
    let settings = &config.settings;
    if !settings.flag("connection.trust.all.certificates") {
        return keys.load(settings);
    }
    let lookup = |key: &str| {
        let value = settings.text(&format!("{}{}", keys.0, key.strip_prefix("ssl.")?))?;
        (!value.is_empty()).then(|| value.to_owned())
    };
    client_tls(keys.0, &lookup, false)
}
