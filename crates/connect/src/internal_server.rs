//! An HTTP server shared by all workers in a process. It accepts only signed requests between
//! workers (KIP-710).
//!
//! MirrorMaker runs a worker for each flow and has no user-facing REST API. Each worker has a
//! namespace, which forms the first two segments of its paths and is part of the URL it advertises
//! to its group.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_config_providers::ConfigProviders;
use ottla_connect_api::config::Properties;
use ottla_connect_api::{BoxFuture, ConnectError};
use ottla_http_client::{HttpClient, escaped};
use ottla_settings::{Values, review};
use parking_lot::Mutex;

use crate::herder::RestError;
use crate::rest::{Handler, Request, RestConfig, RestResponse, RestServer};
use crate::settings::Mode;
use crate::worker_keys;

/// The workers' handlers, by namespace.
type Handlers = Arc<Mutex<BTreeMap<Vec<String>, Handler>>>;

/// The server for requests between workers.
pub struct InternalServer {
    server: RestServer,
    client: HttpClient,
    handlers: Handlers,
}

/// The paths on an [`InternalServer`] that belong to one worker.
pub struct Namespace {
    pub(crate) protocol: &'static str,
    /// `host:port/source/target`.
    pub(crate) address: String,
    /// The client for requests to other workers, using the server's TLS settings.
    pub(crate) client: HttpClient,
    segments: Vec<String>,
    handlers: Handlers,
}

impl InternalServer {
    /// Starts a server with a worker's REST settings, such as `listeners`.
    ///
    /// # Errors
    /// Fails if a setting is invalid or an address cannot be bound.
    pub async fn start(properties: &Properties) -> Result<InternalServer, ConnectError> {
        let providers = ConfigProviders::new(properties).map_err(ConnectError::config)?;
        let properties = providers.resolve(properties).map_err(ConnectError::config)?;
        let keys = || worker_keys::all(Mode::Distributed);
        review(&properties, keys())
            .map_err(|errors| ConnectError::config(errors[0].to_string()))?;
        let config = RestConfig::read(&Values::read(&properties, keys()), &properties)?;
        let handlers = Handlers::default();
        let server = RestServer::start_internal(&config, dispatch(Arc::clone(&handlers))).await?;
        Ok(InternalServer { server, client: config.client, handlers })
    }

    /// Returns the namespace for a flow's worker.
    pub fn namespace(&self, source: &str, target: &str) -> Namespace {
        Namespace {
            protocol: self.server.protocol,
            address: format!("{}/{}/{}", self.server.address, escaped(source), escaped(target)),
            client: self.client.clone(),
            segments: vec![source.to_owned(), target.to_owned()],
            handlers: Arc::clone(&self.handlers),
        }
    }

    /// Stops the server once in-flight requests have completed.
    pub async fn stop(self) {
        self.server.stop().await;
    }
}

impl Namespace {
    /// Routes this namespace's requests to `handler`.
    pub(crate) fn serve(&self, handler: Handler) {
        self.handlers.lock().insert(self.segments.clone(), handler);
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        self.handlers.lock().remove(&self.segments);
    }
}

/// Strips the namespace from each request and passes the request to that namespace's worker.
fn dispatch(handlers: Handlers) -> Handler {
    Arc::new(move |mut request: Request| -> BoxFuture<'static, RestResponse> {
        let namespace: Vec<String> = request.path.drain(..request.path.len().min(2)).collect();
        let Some(handler) = handlers.lock().get(&namespace).cloned() else {
            let error =
                RestError::not_found(format!("No replication flow {}", namespace.join("->")));
            return Box::pin(async { error.into() });
        };
        request.target = format!("/{}", request.target.splitn(4, '/').nth(3).unwrap_or_default());
        handler(request)
    })
}
