//! The HTTP API.

pub(crate) mod cluster;
pub(crate) mod inserts;
mod media_types;
mod metrics;
mod queries;
mod router;
mod routes;
mod status;
mod websocket;

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use axum::body::Body;
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use ottla_http_client::authority;
use ottla_http_server::{Address, HttpListener, HttpServer, OriginPolicy};
use ottla_sql::json::Json;
use ottla_streams::State;

use crate::config::SqlConfig;
use crate::connection::SqlService;
use crate::error::{ApiError, SERVER_ERROR, StartError};
use crate::persistent::QueryHandle;
use crate::server::Server;
use crate::start::Startup;

/// Marks a response from [`json_response`], whose media type the router negotiates.
#[derive(Clone, Copy)]
struct JsonValue;

/// State shared by all requests.
pub(crate) struct App {
    pub(crate) config: SqlConfig,
    start: Arc<Startup>,
}

type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

impl App {
    async fn load(self: &Arc<Self>) -> Result<&Arc<Server>, StartError> {
        self.start.server(&self.config).await
    }

    pub(crate) async fn server(self: &Arc<Self>) -> Result<&Arc<Server>, ApiError> {
        self.load().await.map_err(|error| {
            tracing::error!("the SQL server cannot start: {error}");
            ApiError::new(SERVER_ERROR, format!("The server cannot start: {error}"))
        })
    }
}

/// A running SQL server.
pub struct SqlServer {
    /// The bound addresses.
    pub addresses: Vec<SocketAddr>,
    app: Arc<App>,
    servers: Vec<HttpServer>,
}

impl SqlServer {
    /// Binds the listeners. The command topic is not read until the first request, so an unused
    /// server costs nothing.
    ///
    /// The futures are boxed so that their code is compiled in this crate, with this crate's
    /// optimization level.
    ///
    /// # Errors
    /// Fails if an address cannot be bound.
    pub fn start(config: SqlConfig) -> BoxFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::listen(config))
    }

    async fn listen(mut config: SqlConfig) -> Result<Self, StartError> {
        let mut listeners = Vec::new();
        for listener in &config.listeners {
            let failed = |error: &dyn std::fmt::Display, hint: &str| {
                StartError::new(format!("cannot listen on {listener} for SQL"), error).hint(hint)
            };
            let address = Address::parse(listener)
                .ok_or_else(|| failed(&"unsupported protocol", "use http or https"))?;
            let bound = HttpListener::bind(&address, config.http.https.as_ref()).await;
            listeners.push(bound.map_err(|error| failed(&error, "choose a free port"))?);
        }
        let addresses = listeners.iter().map(HttpListener::address).collect();
        advertise(&mut config, &listeners);
        let app = Arc::new(App { config, start: Startup::new() });
        let serve = |listener: HttpListener| {
            let gate = app.config.http.gate(&listener, OriginPolicy::SameHost);
            let app = Arc::clone(&app);
            HttpServer::start(listener, move || router::router(app, gate))
        };
        let servers = listeners.into_iter().map(serve).collect();
        Ok(Self { addresses, app, servers })
    }

    /// Returns the listeners' URLs, such as `http://127.0.0.1:8088`.
    pub fn urls(&self) -> Vec<String> {
        self.servers.iter().map(HttpServer::url).collect()
    }

    /// Returns a handle with which the listener of another protocol opens sessions.
    pub fn service(&self) -> SqlService {
        SqlService(Arc::clone(&self.app))
    }

    /// Replays the stored statements and starts their queries now.
    ///
    /// # Errors
    /// Fails if the statements cannot be read.
    pub fn load(&self) -> BoxFuture<'_, Result<(), StartError>> {
        Box::pin(async { self.app.load().await.map(drop) })
    }

    /// Starts the stored statements' queries once `when` completes, without waiting for a request.
    /// Failures are logged and retried until the server stops.
    pub fn start_queries(&self, when: impl Future<Output = ()> + Send + 'static) {
        let App { config, start } = &*self.app;
        tokio::spawn(Arc::clone(start).run_after(config.clone(), when));
    }

    /// Returns the name of the command topic.
    pub fn command_topic(&self) -> String {
        self.app.config.command_topic()
    }

    /// Returns a snapshot of the engine with the current streams, tables and types.
    ///
    /// # Errors
    /// Fails if the stored statements cannot be read.
    pub async fn engine(&self) -> Result<ottla_sql::Engine, StartError> {
        Ok(self.app.load().await?.metastore().engine.clone())
    }

    /// Returns the input topics of a persistent query.
    pub fn source_topics(&self, query: &str) -> Vec<String> {
        let query = self.app.start.get().and_then(|server| server.query(query));
        query.map(|query| query.query.source_topics.clone()).unwrap_or_default()
    }

    /// Returns the number of queries currently streaming rows to clients.
    pub fn client_query_count(&self) -> usize {
        self.app.start.get().map_or(0, |server| server.client_queries.count())
    }

    /// Returns true if all of this server's persistent queries are in the running state.
    pub fn is_running(&self) -> bool {
        let state = |running: &Arc<QueryHandle>| running.streams().map(|streams| streams.state());
        let Some(server) = self.app.start.get() else { return true };
        server.queries().iter().all(|running| state(running) == Some(State::Running))
    }

    /// Closes the listeners, then commits and stops this server's queries.
    pub fn stop(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            self.servers.iter().for_each(HttpServer::close);
            self.app.start.stop().await;
        })
    }
}

/// Sets the address to which other servers forward pull queries. Either all servers in a service
/// use TLS or none do.
fn advertise(config: &mut SqlConfig, listeners: &[HttpListener]) {
    let configured = config.setting("ksql.advertised.listener").to_owned();
    let bound = listeners.iter().find(|listener| !listener.address().ip().is_unspecified());
    let own = bound.map(|listener| (listener.is_secure(), listener.address().to_string()));
    let configured =
        Address::parse(&configured).filter(|configured| !configured.authority.is_empty());
    match configured.map(|configured| (configured.is_secure, configured.authority)).or(own) {
        Some((is_secure, address)) => {
            // Normalize the address, because it is compared with the addresses that other servers
            // report.
            let address = match address.rsplit_once(':') {
                Some((host, port)) => authority(host, port),
                None => address,
            };
            config.settings.insert("application.server".to_owned(), address);
            config.client_tls = config.client_tls.take().filter(|_| is_secure);
        }
        None => tracing::info!(
            "set ksql.advertised.listener if there are other servers, so that they can forward \
             pull queries to this server"
        ),
    }
}

/// Creates a JSON response.
fn json_response(status: u16, body: &Json) -> Response {
    let mut response = respond(status, media_types::KSQL_JSON, Body::from(body.to_string()));
    response.extensions_mut().insert(JsonValue);
    response
}

fn error_response(error: &ApiError) -> Response {
    json_response(error.status(), &error.to_json())
}

fn respond(status: u16, content: &'static str, body: Body) -> Response {
    let mut response = Response::new(body);
    *response.status_mut() =
        StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    response.headers_mut().insert(header::CONTENT_TYPE, HeaderValue::from_static(content));
    response
}
