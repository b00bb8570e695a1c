//! A client for occasional requests to a single URL, such as a token or JWKS endpoint.

use std::io;
use std::time::Duration;

use bytes::Bytes;
use hyper::header::{ACCEPT, CACHE_CONTROL};
use hyper::{Method, Request, Response, Uri};
use ottla_tls::ClientTls;

use crate::client::server_at;
use crate::{HttpClient, HttpError};

/// Maximum response size.
const RESPONSE_BYTES_MAX: usize = 1 << 20;

/// A URL with its TLS settings and timeouts.
#[derive(Clone, Debug)]
pub struct Endpoint {
    uri: Uri,
    /// For `https`.
    tls: Option<ClientTls>,
    connect_timeout: Duration,
    response_timeout: Duration,
}

impl Endpoint {
    /// Creates an endpoint. `tls` is called only for an `https` URL. `response_timeout` starts once
    /// the connection is established.
    ///
    /// # Errors
    /// Fails if `url` is not a valid HTTP or HTTPS URL, or if TLS cannot be set up.
    pub fn new(
        url: &str,
        tls: impl FnOnce() -> Result<ClientTls, String>,
        connect_timeout: Duration,
        response_timeout: Duration,
    ) -> Result<Self, String> {
        let uri: Uri = url.trim().parse().map_err(|error| format!("{error}"))?;
        let tls = match uri.scheme_str() {
            Some("http") => None,
            Some("https") => Some(tls()?),
            _ => return Err("a URL must begin with http:// or https://".to_owned()),
        };
        if uri.host().is_none_or(str::is_empty) {
            return Err("the URL has no host".to_owned());
        }
        Ok(Self { uri, tls, connect_timeout, response_timeout })
    }

    /// Sends a GET request.
    ///
    /// # Errors
    /// Fails if the server is unreachable or does not respond in time.
    pub async fn get(&self) -> Result<Response<String>, String> {
        self.request_text(Method::GET, &[], String::new()).await
    }

    /// Sends a POST request with additional headers.
    ///
    /// # Errors
    /// Fails if the server is unreachable or does not respond in time.
    pub async fn post(
        &self,
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<Response<String>, String> {
        self.request_text(Method::POST, headers, body).await
    }

    async fn request_text(
        &self,
        method: Method,
        headers: &[(&str, &str)],
        body: String,
    ) -> Result<Response<String>, String> {
        let mut request = Request::builder()
            .method(method)
            .uri(&self.uri)
            .header(ACCEPT, "application/json")
            .header(CACHE_CONTROL, "no-cache");
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        let request = request.body(Bytes::from(body)).map_err(|error| error.to_string())?;
        let response = self.send(request).await.map_err(|error| error.to_string())?;
        Ok(response.map(|body| String::from_utf8_lossy(&body).into_owned()))
    }

    async fn send(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        // Requests are rare, so connections are not pooled.
        let client = HttpClient::new(self.tls.clone());
        let connected = tokio::time::timeout(self.connect_timeout, client.connect(&self.uri)).await;
        connected.unwrap_or_else(|_| {
            let authority = server_at(&self.uri).authority;
            Err(HttpError::Connect { authority, source: io::ErrorKind::TimedOut.into() })
        })?;
        client.exchange_up_to(RESPONSE_BYTES_MAX, request, self.response_timeout).await
    }
}

#[cfg(test)]
mod tests {
    use tokio::net::TcpListener;

    use super::*;

    #[tokio::test]
    async fn passwords_of_urls_are_not_in_errors() {
        // This server never starts the TLS handshake.
        let listener = TcpListener::bind("127.0.0.1:0").await.expect("a port");
        let address = listener.local_addr().expect("bound");
        let root = concat!(env!("CARGO_MANIFEST_DIR"), "/../security/fixtures/root.pem");
        let setting = |key: &str| match key {
            "ssl.truststore.location" => Some(root.to_owned()),
            "ssl.truststore.type" => Some("PEM".to_owned()),
            _ => None,
        };
        let tls = || ClientTls::load(&setting).map_err(|error| error.to_string());
        let url = format!("https://id:secret@{address}/token");
        let limit = Duration::from_millis(1);
        let endpoint = Endpoint::new(&url, tls, limit, limit).expect("valid");
        let error = endpoint.get().await.expect_err("the server never responds");
        assert!(error.contains(&address.to_string()) && !error.contains("secret"), "{error}");
    }
}
