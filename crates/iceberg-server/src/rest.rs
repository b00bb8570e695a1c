//! A read-only Iceberg REST catalog. It returns the locations of a table's files, and the bucket's
//! own permissions control access to those files.

mod error;
mod routes;
mod tokens;
mod users;

use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::{Request, State};
use axum::response::{IntoResponse as _, Response};
use ottla_http_server::{
    Gate, HttpConfig, HttpListener, HttpServer, OriginPolicy, StartError, is_loopback,
};
use serde_json::{Value, json};

use self::error::RestError;
pub use self::tokens::TokenKey;
use self::users::Users;
use crate::catalog::BucketCatalog;
use crate::config::{CatalogConfig, invalid};

/// How long shutdown waits for requests in progress.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(1);

/// A running REST catalog server.
pub struct CatalogServer {
    http: HttpServer,
    requires_authentication: bool,
}

/// State shared by all requests.
struct RestState {
    gate: Gate,
    catalog: BucketCatalog,
    users: Users,
    /// The properties that readers need to connect to object storage.
    reader_config: Value,
}

impl CatalogServer {
    /// Starts listening. Neither object storage nor the brokers are contacted until a request
    /// arrives.
    ///
    /// # Errors
    /// Fails if the address is in use or the object storage settings are invalid.
    pub async fn start(config: CatalogConfig, token_key: &TokenKey) -> Result<Self, StartError> {
        let catalog = BucketCatalog::new(config.store.open().map_err(invalid)?);
        let address = &config.listener;
        let users = Users::new(config.users.clone(), token_key);
        let listener =
            HttpListener::bind(address, config.https.as_ref()).await.map_err(|error| {
                StartError::new(format!("cannot listen on {address}"), error)
                    .hint("set ottla.iceberg.listener to another address")
            })?;
        let requires_authentication = users.requires_authentication();
        if requires_authentication && !address.is_secure && !is_loopback(&address.authority) {
            tracing::warn!(
                "credentials reach the Iceberg catalog at {address} unencrypted; hint: listen \
                 on https://"
            );
        }
        let gate = HttpConfig::default().gate(&listener, OriginPolicy::SameHost);
        let rest =
            Arc::new(RestState { gate, catalog, users, reader_config: reader_config(&config) });
        let http = HttpServer::start(listener, || Router::new().fallback(serve).with_state(rest));
        Ok(Self { http, requires_authentication })
    }

    /// Returns the listener's URL.
    #[must_use]
    pub fn url(&self) -> String {
        self.http.url()
    }

    /// Returns true if readers must authenticate.
    #[must_use]
    pub fn requires_authentication(&self) -> bool {
        self.requires_authentication
    }

    /// Stops listening.
    pub async fn stop(self) {
        self.http.stop(SHUTDOWN_TIMEOUT).await;
    }
}

/// Returns the region and endpoint as Iceberg client properties. Credentials are never included.
fn reader_config(CatalogConfig { store, endpoint, .. }: &CatalogConfig) -> Value {
    json!(store.iceberg_properties(endpoint.as_deref()))
}

async fn serve(State(rest): State<Arc<RestState>>, request: Request) -> Response {
    let rest = &*rest;
    let foreign = "Host or Origin names another site";
    let handle = |request| async move { routes::route(rest, request).await.into_response() };
    rest.gate.handle(request, |_| RestError::forbidden(foreign).into_response(), handle).await
}
