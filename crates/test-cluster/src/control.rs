//! The HTTP routes of the control interface.

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Path, Request, State};
use axum::http::{Method, StatusCode, Uri, header};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use ottla_group_coordinator::Disruption;
use ottla_http_server::{Address, Gate, HttpConfig, HttpListener, HttpServer, OriginPolicy};
use ottla_ids::NodeId;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::{Mutex, watch};

use crate::cluster::Cluster;
use crate::error::Error;
use crate::faults::FaultTable;
use crate::millis::Millis;

const BODY_BYTES_MAX: usize = 64 * 1024;

type Reply = Result<Response, Error>;

/// The control interface, which owns the cluster.
pub(crate) struct ControlServer {
    server: HttpServer,
    control: Control,
}

/// The state of the routes.
#[derive(Clone)]
struct Control {
    /// The lock serializes the operations. The cluster is `None` after shutdown.
    cluster: Arc<Mutex<Option<Cluster>>>,
    faults: Arc<FaultTable>,
    is_shutting_down: watch::Sender<bool>,
}

impl ControlServer {
    pub(crate) async fn start(cluster: Cluster) -> Result<Self, Error> {
        let address = Address::parse("127.0.0.1:0").expect("the address is valid");
        let listener = HttpListener::bind(&address, None).await;
        let listener =
            listener.map_err(|error| Error::cannot("listen for control requests", error))?;
        let gate = HttpConfig::default().gate(&listener, OriginPolicy::SameHost);
        let control = Control {
            faults: Arc::clone(cluster.faults()),
            cluster: Arc::new(Mutex::new(Some(cluster))),
            is_shutting_down: watch::Sender::new(false),
        };
        let state = control.clone();
        let server = HttpServer::start(listener, move || routes(state, gate));
        Ok(Self { server, control })
    }

    pub(crate) fn url(&self) -> String {
        self.server.url()
    }

    /// Aborts any operation in progress, and destroys the cluster.
    pub(crate) async fn shut_down(self) -> Result<(), Error> {
        self.server.close();
        self.control.is_shutting_down.send_replace(true);
        let cluster = self.control.cluster.lock().await.take();
        cluster.expect("only this method takes the cluster").destroy().await
    }
}

impl Control {
    /// Runs an operation in its own task, so that it completes even if the caller disconnects.
    async fn operate<F>(self, operation: F) -> Reply
    where
        F: FnOnce(&mut Cluster) -> BoxFuture<'_, Result<(), Error>> + Send + 'static,
    {
        let task = tokio::spawn(async move {
            let mut is_shutting_down = self.is_shutting_down.subscribe();
            let mut cluster = self.cluster.lock().await;
            let cluster = cluster.as_mut().ok_or_else(shutting_down)?;
            tokio::select! {
                biased;
                _ = is_shutting_down.wait_for(|value| *value) => Err(shutting_down()),
                result = operation(cluster) => result,
            }
        });
        task.await.map_err(|error| Error::cannot("complete the operation", error))??;
        success(&json!({}))
    }
}

fn shutting_down() -> Error {
    Error::Conflict("the cluster is shutting down".to_owned())
}

fn routes(control: Control, gate: Gate) -> Router {
    Router::new()
        .route("/faults", post(add_fault).delete(remove_faults))
        .route("/faults/{id}", get(describe_fault).delete(remove_fault))
        .route("/nodes", get(list_nodes))
        .route("/nodes/{id}/{action}", post(change_node))
        .route("/topics/{topic}/partitions/{index}/leader", post(move_leader))
        .route("/groups/{group}/{action}", post(disrupt_group))
        .route("/clock/advance", post(advance_clock))
        .route("/reset", post(reset))
        .fallback(unknown_route)
        .method_not_allowed_fallback(unsupported_method)
        .layer(middleware::from_fn_with_state(gate, reject_cross_site))
        .with_state(control)
}

async fn reject_cross_site(State(gate): State<Gate>, request: Request, next: Next) -> Response {
    let message = "the control interface accepts only requests from this machine's own programs";
    let reject = |_: ottla_http_server::CrossSite<'_>| failure(StatusCode::FORBIDDEN, message);
    gate.handle(request, reject, |request| next.run(request)).await
}

async fn add_fault(State(control): State<Control>, body: Body) -> Reply {
    let id = control.faults.add(parse(body).await?)?;
    control.faults.wait_for_earlier_fetches().await?;
    success(&json!({ "id": id }))
}

async fn describe_fault(State(control): State<Control>, Path(id): Path<String>) -> Reply {
    let hits = control.faults.hits(number("fault", &id)?)?;
    success(&json!({ "hits": hits }))
}

async fn remove_fault(State(control): State<Control>, Path(id): Path<String>) -> Reply {
    control.faults.remove(number("fault", &id)?)?;
    success(&json!({}))
}

async fn remove_faults(State(control): State<Control>) -> Reply {
    control.faults.clear();
    success(&json!({}))
}

async fn list_nodes(State(control): State<Control>) -> Reply {
    let cluster = control.cluster.lock().await;
    success(&json!({ "nodes": cluster.as_ref().ok_or_else(shutting_down)?.nodes() }))
}

async fn change_node(
    State(control): State<Control>,
    Path((id, action)): Path<(String, String)>,
    body: Body,
) -> Reply {
    let NoFields {} = parse(body).await?;
    let id = NodeId(number("node", &id)?);
    match action.as_str() {
        "stop" => control.operate(move |cluster| cluster.stop_node(id).boxed()).await,
        "kill" => control.operate(move |cluster| cluster.kill_node(id).boxed()).await,
        "start" => control.operate(move |cluster| cluster.start_node(id).boxed()).await,
        _ => Err(Error::NotFound(format!("unknown action {action}: use stop, kill or start"))),
    }
}

async fn move_leader(
    State(control): State<Control>,
    Path((topic, index)): Path<(String, String)>,
    body: Body,
) -> Reply {
    let NewLeader { node } = parse(body).await?;
    let index = number("partition", &index)?;
    control
        .operate(move |cluster| {
            async move { cluster.move_leader(&topic, index, NodeId(node)).await }.boxed()
        })
        .await
}

async fn disrupt_group(
    State(control): State<Control>,
    Path((group, action)): Path<(String, String)>,
    body: Body,
) -> Reply {
    let NoFields {} = parse(body).await?;
    let disruption = match action.as_str() {
        "rebalance" => Disruption::Rebalance,
        "expire" => Disruption::ExpireMembers,
        _ => {
            let message = format!("unknown action {action}: use rebalance or expire");
            return Err(Error::NotFound(message));
        }
    };
    control
        .operate(move |cluster| {
            async move { cluster.disrupt_group(&group, disruption).await }.boxed()
        })
        .await
}

async fn advance_clock(State(control): State<Control>, body: Body) -> Reply {
    let Advance { ms } = parse(body).await?;
    control.operate(move |cluster| cluster.advance_clock(ms.0).boxed()).await
}

async fn reset(State(control): State<Control>, body: Body) -> Reply {
    let NoFields {} = parse(body).await?;
    control.operate(|cluster| cluster.reset().boxed()).await
}

async fn unknown_route(uri: Uri) -> Error {
    Error::NotFound(format!("unknown route {}: see docs/test-cluster.md", uri.path()))
}

async fn unsupported_method(method: Method, uri: Uri) -> Response {
    failure(StatusCode::METHOD_NOT_ALLOWED, &format!("{} does not support {method}", uri.path()))
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NoFields {}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct NewLeader {
    node: i32,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Advance {
    ms: Millis,
}

/// Parses a request body. An empty body stands for an empty object.
async fn parse<T: DeserializeOwned>(body: Body) -> Result<T, Error> {
    let invalid = |cause: &dyn std::fmt::Display| Error::Invalid(format!("invalid body: {cause}"));
    let bytes = ottla_http_server::read_json(body, BODY_BYTES_MAX).await;
    let bytes = bytes.map_err(|error| invalid(&error))?;
    let text: &[u8] = if bytes.trim_ascii().is_empty() { b"{}" } else { &bytes };
    let value: Value = serde_json::from_slice(text).map_err(|error| invalid(&error))?;
    if !value.is_object() {
        return Err(invalid(&"expected a JSON object"));
    }
    serde_path_to_error::deserialize(value).map_err(|error| invalid(&error))
}

/// Parses the number of a node, partition or fault in a path.
fn number<T: std::str::FromStr>(kind: &str, text: &str) -> Result<T, Error> {
    text.parse().map_err(|_| Error::NotFound(format!("unknown {kind} {text}")))
}

fn success(body: &Value) -> Reply {
    Ok(json_response(StatusCode::OK, body))
}

fn failure(status: StatusCode, message: &str) -> Response {
    json_response(status, &json!({ "error": message }))
}

fn json_response(status: StatusCode, body: &Value) -> Response {
    (status, [(header::CONTENT_TYPE, "application/json")], format!("{body}\n")).into_response()
}

impl IntoResponse for Error {
    fn into_response(self) -> Response {
        let status = match self {
            Self::Invalid(_) => StatusCode::BAD_REQUEST,
            Self::NotFound(_) => StatusCode::NOT_FOUND,
            Self::Conflict(_) => StatusCode::CONFLICT,
            Self::Failed(_) => StatusCode::INTERNAL_SERVER_ERROR,
        };
        failure(status, &self.to_string())
    }
}
