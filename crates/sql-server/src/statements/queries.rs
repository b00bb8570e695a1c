//! The list of queries for `SHOW QUERIES`, `EXPLAIN` and `TERMINATE`.
//!
//! Every server knows all persistent queries. A push query is known only to the server that its
//! client is connected to, so the other servers are asked for theirs. Their responses also
//! describe their tasks of the persistent queries.

use std::time::Duration;

use axum::http::{Method, Request, header};
use bytes::Bytes;
use futures_util::future::join_all;
use ottla_sql::Engine;
use ottla_sql::engine::heading;
use ottla_sql::json::Json;
use ottla_sql::parser::quoted;

use super::statistics::Statistics;
use super::{SKIPS_FORWARDING, Session, describe, list, show};
use crate::error::ApiError;
use crate::http::cluster::hosts;
use crate::json::{field, number, object, strings, text};
use crate::persistent::QueryHandle;
use crate::rights::Rights;
use crate::select::{ClientQueries, ClientQueryDescription};
use crate::server::Server;

/// ksqlDB's type for all queries that return rows to a client.
const PUSH: &str = "PUSH";
/// The field that names a push query's caller, if ACLs apply to callers.
const OWNER: &str = "principal";
const RUNNING: &str = "RUNNING";
/// Timeout for another server's response. It is short, because operators list the queries during
/// outages.
const PEER_TIMEOUT: Duration = Duration::from_secs(1);

/// A query's entry in the list.
pub(super) struct ListedQuery {
    pub json: Json,
    /// The other server that has listed the query, if any.
    host: Option<String>,
}

impl ListedQuery {
    pub fn has_id(&self, id: &str) -> bool {
        self.json.get("id").and_then(Json::as_str) == Some(id)
    }
}

/// Executes `SHOW QUERIES`.
pub(super) async fn show(server: &Server, session: &Session, is_extended: bool) -> Json {
    let (kind, name) = entity_names(is_extended);
    let queries = all(server, session, is_extended).await;
    list(kind, name, queries.into_iter().map(|query| query.json).collect())
}

/// Returns true if `id` can only refer to a push query.
pub(crate) fn is_push_id(engine: &Engine, id: &str) -> bool {
    ClientQueries::is_possible_id(id) && !engine.running.contains_key(id)
}

/// Executes `EXPLAIN` for a push query.
pub(super) async fn explain_push(
    server: &Server,
    session: &Session,
    id: &str,
    statement: &str,
) -> Result<Json, ApiError> {
    let query = find_push(server, session, id, statement).await?;
    Ok(object([("@type", text("queryDescription")), ("queryDescription", query.json)]))
}

/// Executes `TERMINATE` for a push query.
pub(super) async fn terminate_push(
    server: &Server,
    session: &Session,
    id: &str,
    statement: &str,
) -> Result<Json, ApiError> {
    if !server.client_queries.cancel(id, Rights::of(server, session)?.as_ref())
        && let Some(host) = find_push(server, session, id, statement).await?.host
    {
        forward(server, session, &host, &format!("TERMINATE {};", quoted(id))).await.map_err(
            |cause| {
                ApiError::for_statement(
                    format!("Could not terminate {id} on server {host}: {cause}"),
                    statement,
                )
            },
        )?;
    }
    Ok(object([
        ("@type", text("terminate_query")),
        ("queryId", text(id)),
        ("wasTerminated", Json::Boolean(true)),
    ]))
}

async fn find_push(
    server: &Server,
    session: &Session,
    id: &str,
    statement: &str,
) -> Result<ListedQuery, ApiError> {
    let has_id = |query: &ListedQuery| {
        let listed = query.json.get("id").and_then(Json::as_str);
        is_push(&query.json) && listed.is_some_and(|listed| listed.eq_ignore_ascii_case(id))
    };
    let found = all(server, session, true).await.into_iter().find(has_id);
    found.ok_or_else(|| ApiError::for_statement(format!("Unknown queryId: {id}"), statement))
}

/// Returns the persistent queries, followed by the push queries of all reachable servers that the
/// caller may manage.
async fn all(server: &Server, session: &Session, is_extended: bool) -> Vec<ListedQuery> {
    let remote = on_other_servers(server, session, is_extended).await;
    let persistent = |query: &QueryHandle| {
        if is_extended {
            describe::query(server, query, (!session.skips_forwarding).then_some(&remote[..]))
        } else {
            show::query_entry(server, query)
        }
    };
    let push = |query: &ClientQueryDescription| {
        let mut entry =
            if is_extended { push_description(server, query) } else { push_entry(query) };
        if let Json::Object(members) = &mut entry
            && server.acls.are_enforced()
        {
            members.push((OWNER.to_owned(), text(&query.owner)));
        }
        entry
    };
    let mut local: Vec<_> = server.queries().iter().map(|query| persistent(query)).collect();
    local.extend(server.client_queries.descriptions().iter().map(push));
    let local = local.into_iter().map(|json| ListedQuery { json, host: None });
    let rights = Rights::of(server, session);
    let is_listed = |query: &ListedQuery| match &rights {
        _ if !is_push(&query.json) => query.host.is_none(),
        Ok(Some(rights)) => rights.may_manage(query.json.get(OWNER).and_then(Json::as_str)),
        Ok(None) => true,
        Err(_) => false,
    };
    local.chain(remote).filter(is_listed).collect()
}

/// Returns the other servers' descriptions of their queries, if any query is selected.
pub(super) async fn for_statistics(
    server: &Server,
    session: &Session,
    is_selected: impl Fn(&QueryHandle) -> bool,
) -> Vec<ListedQuery> {
    let is_needed = server.queries().iter().any(|query| is_selected(query));
    if is_needed { on_other_servers(server, session, true).await } else { Vec::new() }
}

async fn on_other_servers(
    server: &Server,
    session: &Session,
    is_extended: bool,
) -> Vec<ListedQuery> {
    let mut queries = Vec::new();
    if session.skips_forwarding {
        return queries;
    }
    let mut peers = hosts(server);
    peers.remove(server.config.setting("application.server"));
    let statement = if is_extended { "SHOW QUERIES EXTENDED;" } else { "SHOW QUERIES;" };
    let responses =
        join_all(peers.iter().map(|host| forward(server, session, host, statement))).await;
    for (host, response) in peers.iter().zip(responses) {
        match response {
            Ok(entity) => {
                let listed =
                    entity.get(entity_names(is_extended).1).map_or(&[][..], Json::elements);
                let remote =
                    |json: &Json| ListedQuery { json: json.clone(), host: Some(host.clone()) };
                queries.extend(listed.iter().map(remote));
            }
            Err(error) => {
                tracing::warn!(host, error, "cannot list the queries of another server")
            }
        }
    }
    queries
}

/// Returns the type of the response entity and the name of its list.
fn entity_names(is_extended: bool) -> (&'static str, &'static str) {
    if is_extended { ("query_descriptions", "queryDescriptions") } else { ("queries", "queries") }
}

fn is_push(query: &Json) -> bool {
    query.get("queryType").and_then(Json::as_str) == Some(PUSH)
}

/// Executes a statement on another server on behalf of the user, and returns its result.
async fn forward(
    server: &Server,
    session: &Session,
    host: &str,
    statement: &str,
) -> Result<Json, String> {
    let properties = object([(SKIPS_FORWARDING, text("true"))]);
    let body = object([("ksql", text(statement)), ("requestProperties", properties)]);
    let mut request = Request::builder()
        .method(Method::POST)
        .uri(format!("{}/ksql", server.peer_url(host)))
        .header(header::CONTENT_TYPE, "application/json")
        .body(Bytes::from(body.to_string()))
        .map_err(|error| error.to_string())?;
    request
        .headers_mut()
        .extend(session.authorization.clone().map(|user| (header::AUTHORIZATION, user)));
    let response =
        server.http.exchange(request, PEER_TIMEOUT).await.map_err(|error| error.to_string())?;
    let entities = Json::parse_exact(response.body())?;
    entities
        .elements()
        .first()
        .cloned()
        .ok_or_else(|| format!("the server responded with {entities}"))
}

fn push_entry(query: &ClientQueryDescription) -> Json {
    object([
        ("queryString", text(&query.statement)),
        ("sinks", Json::Array(Vec::new())),
        ("sinkKafkaTopics", Json::Array(Vec::new())),
        ("id", text(&query.id)),
        ("statusCount", object([(RUNNING, number(1))])),
        ("queryType", text(PUSH)),
        ("state", text(RUNNING)),
    ])
}

fn push_description(server: &Server, query: &ClientQueryDescription) -> Json {
    let heading = heading(query.language);
    let listener = server.config.listeners.first().map_or("", String::as_str);
    let mut description = object([
        ("id", text(&query.id)),
        ("statementText", text(&query.statement)),
        ("windowType", Json::Null),
        ("fields", Json::Array(query.columns.iter().map(field).collect())),
        ("sources", strings(&query.sources)),
        ("sinks", Json::Array(Vec::new())),
        ("topology", text(&query.topology)),
        ("executionPlan", text(format!("{heading}\n{}", query.topology))),
        ("overriddenProperties", Json::Object(Vec::new())),
        ("ksqlHostQueryStatus", object([(listener, text(RUNNING))])),
        ("queryType", text(PUSH)),
        ("queryErrors", Json::Array(Vec::new())),
        ("tasksMetadata", Json::Array(Vec::new())),
        ("state", text(RUNNING)),
    ]);
    Statistics::for_dropped_rows(server, &query.id, &[]).add_to(&mut description);
    description
}
