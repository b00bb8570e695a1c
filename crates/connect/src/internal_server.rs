//! One HTTP server for all workers of a process, which accepts only the signed requests between workers (KIP-710).
//!
//! MirrorMaker runs a worker for each flow and has no REST interface for users. Each worker has a namespace, which is
//! the first two segments of its paths and a part of the URL that it advertises to its group.

use std::collections::BTreeMap;
use std::sync::Arc;

use ottla_config_providers::ConfigProviders;
use ottla_connect_api::config::Properties;
use ottla_connect_api::{BoxFuture, ConnectError};
use ottla_http_client::{HttpClient, escaped};
use ottla_settings::{Values, review};
use parking_lot::Mutex;

use crate::herder::RestError;
use crate::rest::{Handler, RestResponse, Request, RestConfig, RestServer};
use crate::settings::Mode;
use crate::worker_keys;

/// The handlers of the workers, by namespace.
type Handlers = Arc<Mutex<BTreeMap<Vec<String>, Handler>>>;

/// The server for requests between workers.
pub struct InternalServer {
    server: RestServer,
    client: HttpClient,
    handlers: Handlers,
}

/// The paths of an [`InternalServer`] that belong to one worker.
pub struct Namespace {
    pub(crate) protocol: &'static str,
    /// `host:port/source/target`.
    pub(crate) address: String,
    /// The client for requests to other workers, with the TLS settings of the server.
    pub(crate) client: HttpClient,
    segments: Vec<String>,
    handlers: Handlers,
}

impl InternalServer {
    /// Starts a server with the REST settings of a worker, such as `listeners`.
    ///
    /// # Errors
    /// A setting is invalid, or an address cannot be bound.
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

    /// Returns the namespace for the worker of a flow.
    pub fn namespace(&self, source: &str, target: &str) -> Namespace {
        Namespace {
            protocol: self.server.protocol,
            address: format!("{}/{}/{}", self.server.address, escaped(source), escaped(target)),
            client: self.client.clone(),
            segments: vec![source.to_owned(), target.to_owned()],
            handlers: Arc::clone(&self.handlers),
        }
    }

    /// Stops after the requests in progress are answered.
    pub async fn stop(self) {
        self.server.stop().await;
    }
}

impl Namespace {
    /// Passes the requests of this namespace to `handler`.
    pub(crate) fn serve(&self, handler: Handler) {
        self.handlers.lock().insert(self.segments.clone(), handler);
    }
}

impl Drop for Namespace {
    fn drop(&mut self) {
        self.handlers.lock().remove(&self.segments);
    }
}

/// Passes each request to the worker that its namespace names, without the namespace.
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
