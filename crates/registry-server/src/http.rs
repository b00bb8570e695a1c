//! The REST API.

mod access;
mod associations;
mod audit;
mod effects;
mod entity;
mod forward;
mod reply;
mod request_context;
mod schemas;
mod server_metadata;
mod settings;
mod subjects;
mod tags;
mod verbatim;

use std::net::SocketAddr;
use std::pin::Pin;
use std::sync::Arc;

use axum::Router;
use axum::extract::Request;
use axum::http::Uri;
use axum::middleware::{from_fn, from_fn_with_state};
use axum::response::{IntoResponse as _, Response};
use axum::routing::{delete, get, post, put};
use ottla_http_server::{Address, HttpListener, HttpServer, OriginPolicy, PathRules};
use tokio::sync::OnceCell;
use tower::ServiceExt as _;

use crate::config::RegistryConfig;
use crate::election::Identity;
use crate::error::{RestError, StartError};
use crate::service::Service;
use crate::store::IfMissing;
use access::AccessControl;

type BoxedFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// Maximum size of a request body. A schema must fit in one record, and this is Kafka's default
/// record size limit.
const REQUEST_BYTES_MAX: usize = 1024 * 1024;

/// State shared by all endpoints.
pub(crate) struct App {
    config: RegistryConfig,
    /// How other instances reach this one.
    identity: Identity,
    /// Started by the first request.
    service: OnceCell<Service>,
}

impl App {
    async fn service(&self) -> Result<&Service, StartError> {
        self.service.get_or_try_init(|| Service::start(&self.config, &self.identity)).await
    }

    async fn started(&self) -> Result<&Service, RestError> {
        let failed = |error| RestError::not_started(&error);
        let service = self.service().await.map_err(failed)?;
        service.store.load(IfMissing::StayEmpty).await.map_err(failed)?;
        Ok(service)
    }
}

/// A running schema registry server.
pub struct RegistryServer {
    /// The bound addresses.
    pub addresses: Vec<SocketAddr>,
    app: Arc<App>,
    servers: Vec<HttpServer>,
}

impl RegistryServer {
    /// Binds the listeners. The topic is not read until the first request, so an unused registry
    /// costs nothing.
    ///
    /// The futures are boxed so that their code is compiled in this crate, at this crate's
    /// optimization level.
    ///
    /// # Errors
    /// Fails if an address cannot be bound.
    pub fn start(config: RegistryConfig) -> BoxedFuture<'static, Result<Self, StartError>> {
        Box::pin(Self::listen(config))
    }

    async fn listen(config: RegistryConfig) -> Result<Self, StartError> {
        let mut listeners = Vec::new();
        for listener in &config.listeners {
            let failed = |error: &dyn std::fmt::Display, hint: &str| {
                let problem = format!("cannot listen on {listener} for the schema registry");
                StartError::new(problem, error).hint(hint)
            };
            let address = Address::parse(listener)
                .ok_or_else(|| failed(&"unsupported protocol", "use http or https"))?;
            let bound = HttpListener::bind(&address, config.http.https.as_ref()).await;
            listeners.push((address, bound.map_err(|error| failed(&error, "choose a free port"))?));
        }
        let addresses = listeners.iter().map(|(_, listener)| listener.address()).collect();
        let identity = identity(&config, &listeners);
        let app = Arc::new(App { config, identity, service: OnceCell::new() });
        let serve = |(_, listener): (Address, HttpListener)| {
            let http = app.config.http.clone();
            let access = AccessControl { gate: http.gate(&listener, OriginPolicy::SameHost), http };
            let app = Arc::clone(&app);
            HttpServer::start(listener, move || routes(app, access))
        };
        let servers = listeners.into_iter().map(serve).collect();
        Ok(Self { addresses, app, servers })
    }

    /// Returns the listener URLs, such as `http://127.0.0.1:8081`.
    pub fn urls(&self) -> Vec<String> {
        self.servers.iter().map(HttpServer::url).collect()
    }

    /// Loads the topic immediately and joins the election group.
    ///
    /// # Errors
    /// Fails if the topic cannot be read, or is configured in a way that would lose schemas.
    pub fn load(&self) -> BoxedFuture<'_, Result<(), StartError>> {
        Box::pin(async {
            self.app.service().await?.election().await;
            Ok(())
        })
    }
}

impl RegistryServer {
    /// Closes the listeners and waits for any write in progress.
    pub fn stop(self) -> BoxedFuture<'static, ()> {
        Box::pin(async move {
            self.servers.iter().for_each(HttpServer::close);
            if let Some(service) = self.app.service.get() {
                service.stop().await;
            }
        })
    }
}

/// Returns the identity to advertise to other instances. As in Confluent Schema Registry, it
/// defaults to the last listener that uses the inter-instance protocol.
fn identity(config: &RegistryConfig, listeners: &[(Address, HttpListener)]) -> Identity {
    let matches =
        |one: &&(Address, HttpListener)| one.0.is_secure == config.uses_inter_instance_https;
    let listener = listeners.iter().rfind(matches).or(listeners.last());
    let host = config
        .host_name
        .clone()
        .or_else(|| listener.map(|(address, _)| address.host()))
        .unwrap_or_default();
    let port = listener.map(|(_, bound)| bound.address().port());
    let port = config.host_port.or(port).unwrap_or_default();
    let is_secure = listener.is_some_and(|(address, _)| address.is_secure);
    Identity::new(host, port, is_secure, config.is_leader_eligible, &config.topic)
}

fn routes(app: Arc<App>, access: AccessControl) -> Router {
    let api = read_routes(&app).merge(write_routes(&app)).with_state(app);
    let in_context = api.clone();
    let routes = api
        .fallback(move |request: Request| within_context(in_context, request))
        .layer(from_fn(reply::finish))
        .layer(from_fn_with_state(access, access::check));
    PathRules::SchemaRegistry.apply_to(routes)
}

/// Returns the routes served from this instance's local state.
fn read_routes(app: &Arc<App>) -> Router<Arc<App>> {
    Router::new()
        .route("/", get(server_metadata::root).post(server_metadata::root))
        .route("/v1/metadata/id", get(server_metadata::cluster_id))
        .route("/v1/metadata/version", get(server_metadata::version))
        .route("/v1/metadata/deployment", get(server_metadata::deployment))
        .route("/contexts", get(subjects::contexts))
        .route("/contexts/{context}", get(server_metadata::root).post(server_metadata::root))
        .route("/schemas", get(schemas::list))
        .route("/schemas/types", get(schemas::types))
        .route("/schemas/ids/{id}", get(schemas::by_id))
        .route("/schemas/ids/{id}/schema", get(schemas::text_by_id))
        .route("/schemas/ids/{id}/subjects", get(schemas::subjects_of_id))
        .route("/schemas/ids/{id}/versions", get(schemas::versions_of_id))
        .route("/schemas/guids/{guid}", get(schemas::by_guid))
        .route("/schemas/guids/{guid}/ids", get(schemas::ids_of_guid))
        .route("/subjects", get(subjects::list))
        .route("/subjects/{subject}", post(subjects::lookup))
        .route("/subjects/{subject}/metadata", get(subjects::with_metadata))
        .route("/subjects/{subject}/versions", get(subjects::versions))
        .route("/subjects/{subject}/versions/{version}", get(subjects::version))
        .route("/subjects/{subject}/versions/{version}/schema", get(subjects::version_text))
        .route("/subjects/{subject}/versions/{version}/referencedby", get(subjects::referenced_by))
        .route("/compatibility/subjects/{subject}/versions", post(subjects::compatibility))
        .route(
            "/compatibility/subjects/{subject}/versions/{version}",
            post(subjects::compatibility_with_version),
        )
        .route("/config", get(settings::config))
        .route("/config/{subject}", get(settings::subject_config))
        .route("/mode", get(settings::mode))
        .route("/mode/{subject}", get(settings::subject_mode))
        .route("/associations/subjects/{subject}", get(associations::by_subject))
        .route("/associations/resources/{id}", get(associations::by_resource_id))
        .route("/associations/resources/{id}/{name}", get(associations::by_resource_name))
        .route("/associations:batchGet", post(associations::batch_get))
        .route_layer(from_fn_with_state(Arc::clone(app), forward::retry_not_found))
}

/// Returns the routes that change the state.
fn write_routes(app: &Arc<App>) -> Router<Arc<App>> {
    Router::new()
        .route("/contexts/{context}", delete(subjects::delete_context))
        .route("/schemas/reserved-ids", put(schemas::reserve_ids))
        .route("/subjects/{subject}", delete(subjects::delete))
        .route("/subjects/{subject}/versions", post(subjects::register))
        .route("/subjects/{subject}/versions/{version}", delete(subjects::delete_version))
        .route("/subjects/{subject}/versions/{version}/tags", post(tags::change))
        .route("/config", put(settings::update_config).delete(settings::delete_config))
        .route(
            "/config/{subject}",
            put(settings::update_subject_config).delete(settings::delete_subject_config),
        )
        .route("/mode", put(settings::set_mode).delete(settings::delete_mode))
        .route(
            "/mode/{subject}",
            put(settings::set_subject_mode).delete(settings::delete_subject_mode),
        )
        .route("/associations", post(associations::create))
        .route(
            "/associations/resources/{id}",
            put(associations::upsert).delete(associations::delete),
        )
        .route("/associations:batchMutate", post(associations::change))
        .route_layer(from_fn_with_state(Arc::clone(app), forward::route_to_leader))
        .route_layer(from_fn_with_state(Arc::clone(app), audit::record))
}

/// The context from a `/contexts/.name/` path prefix, in which unqualified names are resolved.
#[derive(Clone)]
struct PathContext(String);

/// Serves `/contexts/.name/subjects/…` as `/subjects/…` in that context.
async fn within_context(api: Router, mut request: Request) -> Response {
    let path = request.uri().path_and_query().map_or("", |path| path.as_str());
    let inner = path.strip_prefix("/contexts/").and_then(|rest| rest.split_once('/')).and_then(
        |(context, rest)| {
            let context = percent_encoding::percent_decode_str(context).decode_utf8().ok()?;
            let context = context.trim_matches(':');
            let context = format!(".{}", context.trim_start_matches('.'));
            Some((PathContext(context), format!("/{rest}").parse::<Uri>().ok()?))
        },
    );
    let Some((context, uri)) =
        inner.filter(|_| request.extensions().get::<PathContext>().is_none())
    else {
        return RestError::plain(404, "HTTP 404 Not Found").into_response();
    };
    *request.uri_mut() = uri;
    request.extensions_mut().insert(context);
    match api.oneshot(request).await {
        Ok(response) => response,
        Err(never) => match never {},
    }
}
