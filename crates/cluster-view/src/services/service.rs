//! A JSON-over-HTTP client for Kafka Connect, the schema registry or the SQL server.

use std::fmt;
use std::time::Duration;

use bytes::Bytes;
use ottla_http_client::{
    HttpClient, HttpError, Method, OpenBody, Request, Response, StatusCode, authorization, header,
};
use ottla_registry_client::RegistryClientConfig;
use ottla_tls::ClientTls;
use serde_json::Value;

/// Timeout for a complete response, or for the headers of a streamed response.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a read-only request. It is shorter because a page load is waiting.
const READ_ONLY_TIMEOUT: Duration = Duration::from_secs(10);

/// The kinds of HTTP services that accompany a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServiceKind {
    Connect,
    Registry,
    Sql,
}

impl ServiceKind {
    pub const ALL: [Self; 3] = [Self::Connect, Self::Registry, Self::Sql];

    /// Returns the name used in settings, options and URLs.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Connect => "connect",
            Self::Registry => "registry",
            Self::Sql => "sql",
        }
    }
}

/// Formats the name for use in a sentence.
impl fmt::Display for ServiceKind {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Self::Connect => "Kafka Connect",
            Self::Registry => "the schema registry",
            Self::Sql => "the SQL server",
        })
    }
}

/// The configured services.
#[derive(Clone, Default)]
pub struct Services {
    services: Vec<Service>,
}

impl Services {
    #[must_use]
    pub fn get(&self, kind: ServiceKind) -> Option<&Service> {
        self.services.iter().find(|service| service.kind == kind)
    }
}

impl FromIterator<Service> for Services {
    fn from_iter<I: IntoIterator<Item = Service>>(services: I) -> Self {
        Self { services: services.into_iter().collect() }
    }
}

/// An error from a request to a service.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ServiceError {
    #[error("{kind} does not answer: {source}")]
    Unavailable { kind: ServiceKind, source: HttpError },
    #[error("{kind} requires a login")]
    AuthenticationRequired { kind: ServiceKind },
    /// The server rejected the request. `message` comes from the server.
    #[error("{message}")]
    Rejected { kind: ServiceKind, status: StatusCode, message: String },
    #[error("cannot read the response from {kind}: {detail}")]
    InvalidResponse { kind: ServiceKind, detail: String },
}

/// A client for one service, with the credentials to send. Clones share connections.
#[derive(Clone)]
pub struct Service {
    kind: ServiceKind,
    /// URLs of the service's instances, without a trailing slash. Never empty.
    urls: Vec<String>,
    tls: Option<ClientTls>,
    http: HttpClient,
    /// `user:password`.
    user_info: Option<String>,
}

impl Service {
    /// Creates a client for a comma-separated list of URLs. If `tls` is `None`, the system's CA
    /// certificates are trusted.
    ///
    /// # Errors
    /// Fails if a URL is not an HTTP or HTTPS URL, or if it contains credentials.
    pub fn new(kind: ServiceKind, urls: &str, tls: Option<ClientTls>) -> Result<Self, String> {
        let checked = |url: &str| {
            let url = url.trim().trim_end_matches('/');
            let url = if url.contains("://") { url.to_owned() } else { format!("http://{url}") };
            let request = Request::get(&url).body(()).ok();
            let uri = request.as_ref().map(Request::uri);
            match uri.and_then(|uri| uri.scheme_str().zip(uri.authority())) {
                _ if url.contains('@') => {
                    Err(format!("a URL for {kind} must not contain credentials"))
                }
                Some(("http" | "https", _)) => Ok(url),
                _ => Err(format!(
                    "{url} is not a valid URL for {kind}, such as http://localhost:8081"
                )),
            }
        };
        let urls = urls.split(',').map(checked).collect::<Result<_, _>>()?;
        Ok(Self { kind, urls, http: HttpClient::new(tls.clone()), tls, user_info: None })
    }

    /// Returns a copy that sends `user_info` (`user:password`), or no credentials if it is `None`.
    #[must_use]
    pub fn with_credentials(&self, user_info: Option<String>) -> Self {
        Self { user_info, ..self.clone() }
    }

    #[must_use]
    pub fn kind(&self) -> ServiceKind {
        self.kind
    }

    /// Returns the comma-separated URLs.
    #[must_use]
    pub fn urls(&self) -> String {
        self.urls.join(",")
    }

    /// Returns the client settings for this service, which must be a schema registry.
    #[must_use]
    pub fn registry_config(&self) -> RegistryClientConfig {
        let user_info = self.user_info.clone();
        let tls = self.tls.clone();
        RegistryClientConfig { user_info, tls, ..RegistryClientConfig::new(&self.urls()) }
    }

    /// Verifies the credentials with a request that is protected whenever authentication is
    /// enabled.
    ///
    /// # Errors
    /// Same as [`Service::send`].
    pub async fn check_credentials(&self) -> Result<(), ServiceError> {
        let response = match self.kind {
            ServiceKind::Connect => self.get("/connectors").await,
            ServiceKind::Registry => self.get("/config").await,
            ServiceKind::Sql => {
                let statement = serde_json::json!({ "ksql": "SHOW VARIABLES;" });
                self.exchange(Method::POST, "/ksql", Some(&statement), READ_ONLY_TIMEOUT).await
            }
        };
        response.map(drop)
    }

    /// Sends a `GET` request.
    ///
    /// # Errors
    /// Same as [`Service::send`].
    pub async fn get(&self, path: &str) -> Result<Value, ServiceError> {
        self.exchange(Method::GET, path, None, READ_ONLY_TIMEOUT).await
    }

    /// Sends a request to the first reachable instance. Names in `path` must already be escaped. An
    /// empty response body is returned as `null`.
    ///
    /// # Errors
    /// Fails if no instance responds or the status is not 2xx.
    pub async fn send(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
    ) -> Result<Value, ServiceError> {
        self.exchange(method, path, body, TIMEOUT).await
    }

    async fn exchange(
        &self,
        method: Method,
        path: &str,
        body: Option<&Value>,
        limit: Duration,
    ) -> Result<Value, ServiceError> {
        let exchange = |request| self.http.exchange(request, limit);
        let response = self.first_response(&method, path, body, exchange).await?;
        match response.status() {
            status if !status.is_success() => Err(self.rejection(status, response.body())),
            _ if response.body().is_empty() => Ok(Value::Null),
            _ => serde_json::from_slice(response.body())
                .map_err(|error| self.invalid_response(error)),
        }
    }

    /// Sends a `POST` request and returns the response body as a stream.
    ///
    /// # Errors
    /// Same as [`Service::send`].
    pub async fn open(&self, path: &str, body: &Value) -> Result<OpenBody, ServiceError> {
        let open = |request| self.http.open(request, TIMEOUT);
        let response = self.first_response(&Method::POST, path, Some(body), open).await?;
        let status = response.status();
        let mut body = response.into_body();
        if status.is_success() {
            return Ok(body);
        }
        let reason = tokio::time::timeout(TIMEOUT, body.next())
            .await
            .ok()
            .and_then(Result::ok)
            .flatten()
            .unwrap_or_default();
        Err(self.rejection(status, &reason))
    }

    /// Returns the error for a response with an unexpected structure.
    pub fn invalid_response(&self, detail: impl fmt::Display) -> ServiceError {
        ServiceError::InvalidResponse { kind: self.kind, detail: detail.to_string() }
    }

    async fn first_response<B, A: Future<Output = Result<Response<B>, HttpError>>>(
        &self,
        method: &Method,
        path: &str,
        body: Option<&Value>,
        send: impl Fn(Request<Bytes>) -> A,
    ) -> Result<Response<B>, ServiceError> {
        let body = body.map_or_else(Bytes::new, |body| body.to_string().into());
        let mut urls = self.urls.iter();
        loop {
            let url = urls.next().expect("the last address ends the loop");
            let mut request = Request::builder().method(method).uri(format!("{url}{path}"));
            request = request.header(header::CONTENT_TYPE, "application/json");
            if let Some(user_info) = &self.user_info {
                request = request.header(header::AUTHORIZATION, authorization(user_info));
            }
            let request =
                request.body(body.clone()).map_err(|error| self.invalid_response(error))?;
            match send(request).await {
                // Trying the next instance is safe only if the request was never sent.
                Err(HttpError::Connect { .. }) if urls.len() > 0 => {}
                Err(source) => return Err(ServiceError::Unavailable { kind: self.kind, source }),
                Ok(response) => return Ok(response),
            }
        }
    }

    fn rejection(&self, status: StatusCode, body: &[u8]) -> ServiceError {
        if status == StatusCode::UNAUTHORIZED {
            return ServiceError::AuthenticationRequired { kind: self.kind };
        }
        let error_body: Value = serde_json::from_slice(body).unwrap_or_default();
        let message = error_body["message"]
            .as_str()
            .map(str::to_owned)
            .unwrap_or_else(|| format!("{} returned {status}", self.kind));
        ServiceError::Rejected { kind: self.kind, status, message }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn addresses_must_be_http_urls_without_credentials() {
        let urls = |text| Service::new(ServiceKind::Sql, text, None).map(|service| service.urls());
        assert_eq!(urls("a:1, https://b/sql/").as_deref(), Ok("http://a:1,https://b/sql"));
        for invalid in ["", "ftp://a", "http://a b", "http://user:secret@a"] {
            assert!(urls(invalid).is_err_and(|error| !error.contains("secret")), "{invalid}");
        }
    }
}
