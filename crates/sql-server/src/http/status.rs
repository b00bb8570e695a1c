//! Endpoints for server information, health checks, command status and cluster termination.

use std::sync::Arc;

use axum::response::Response;
use ottla_java::regex::anchored_pattern;
use ottla_sql::SqlState;
use ottla_sql::datetime::ZONE_SETTING;
use ottla_sql::engine::TopicFilter;
use ottla_sql::json::Json;
use regex::Regex;

use super::json_response;
use crate::config::SqlConfig;
use crate::error::{ApiError, BAD_REQUEST, NOT_FOUND, SERVER_ERROR};
use crate::json::{object, text};
use crate::overrides::OverridePolicy;
use crate::rights::{self, Action, Rights, Scope};
use crate::server::Server;
use crate::statements::{self, Session};

/// The ksqlDB version whose API this server implements.
const VERSION: &str = "8.4.0";

pub(super) fn handle(
    server: &Arc<Server>,
    session: &Session,
    path: &[&str],
) -> Result<Response, ApiError> {
    let service = || text(server.config.service_id());
    let body = match path {
        ["info"] => object([(
            "KsqlServerInfo",
            object([
                ("version", text(VERSION)),
                ("kafkaClusterId", text(&server.cluster_id)),
                ("ksqlServiceId", service()),
                ("serverStatus", text("RUNNING")),
            ]),
        )]),
        ["healthcheck"] => {
            let health = server.health();
            // This endpoint is unauthenticated, and the error messages contain stream and table
            // names.
            let shows_causes = server.config.http.login.is_none()
                && !matches!(Rights::of(server, session), Ok(Some(_)));
            let is_healthy = health.iter().all(|(_, error)| error.is_none());
            let details = health.map(|(part, error)| {
                let mut detail = vec![("isHealthy".to_owned(), Json::Boolean(error.is_none()))];
                let error = error.filter(|_| shows_causes);
                detail.extend(error.map(|error| ("message".to_owned(), text(error))));
                (part.to_owned(), Json::Object(detail))
            });
            object([
                ("isHealthy", Json::Boolean(is_healthy)),
                ("details", Json::Object(details.into())),
                ("serverState", text("READY")),
            ])
        }
        ["chc", "ready"] => Json::Object(Vec::new()),
        ["status"] => {
            let status =
                |(id, outcome): (String, crate::server::CommandOutcome)| (id, text(outcome.status));
            let rights = Rights::of(server, session)?;
            let mut outcomes = server.outcomes();
            outcomes.retain(|id, _| may_see_command(server, rights.as_ref(), id));
            let statuses = outcomes.into_iter().map(status).collect();
            object([("commandStatuses", Json::Object(statuses))])
        }
        ["status", id @ ..] => {
            let id = id.join("/");
            let is_visible = may_see_command(server, Rights::of(server, session)?.as_ref(), &id);
            let Some(outcome) = server.outcome(&id).filter(|_| is_visible) else {
                return Err(ApiError::new(NOT_FOUND, "Command not found"));
            };
            object([
                ("status", text(outcome.status)),
                ("message", text(outcome.message)),
                ("queryId", Json::text_or_null(outcome.query)),
            ])
        }
        ["v1", "metadata"] => object([("version", text(VERSION)), ("clusterId", scope(server))]),
        ["v1", "metadata", "id"] => scope(server),
        _ => return Err(ApiError::new(NOT_FOUND, format!("Not found: /{}", path.join("/")))),
    };
    Ok(json_response(200, &body))
}

/// Returns true if the caller may see the source or the query in the middle of a command's ID.
fn may_see_command(server: &Server, rights: Option<&Rights>, id: &str) -> bool {
    let Some(rights) = rights.filter(|rights| !rights.is_administrator()) else { return true };
    let metastore = server.metastore();
    let scope = Scope::new(rights, &metastore.engine);
    let name = id.split_once('/').and_then(|(_, rest)| rest.rsplit_once('/'));
    name.is_some_and(|(name, _)| scope.may_see(name) || scope.may_see_query(name))
}

fn scope(server: &Server) -> Json {
    let clusters = object([
        ("kafka-cluster", text(&server.cluster_id)),
        ("ksql-cluster", text(server.config.service_id())),
    ]);
    let scope = object([("path", Json::Array(Vec::new())), ("clusters", clusters)]);
    object([("scope", scope), ("id", text(""))])
}

pub(super) fn is_valid_property(config: &SqlConfig, key: &str) -> Result<Response, ApiError> {
    ottla_settings::check_not_removed(key)
        .map_err(|error| ApiError::new(BAD_REQUEST, error.to_string()))?;
    let policy = OverridePolicy::from_settings(&config.settings);
    if key == ZONE_SETTING || policy.is_ok_and(|policy| policy.allows(key)) {
        Ok(json_response(200, &Json::Boolean(true)))
    } else {
        Err(ApiError::new(
            BAD_REQUEST,
            format!(
                "One or more properties overrides set locally are prohibited by the KSQL server (use UNSET to reset their default value): [{key}]"
            ),
        ).with_state(SqlState::InsufficientPrivilege))
    }
}

/// Returns a view that no plain view reads.
fn unused_view(server: &Server) -> Option<String> {
    let metastore = server.metastore();
    let catalog = &metastore.engine.catalog;
    let materialized = catalog.sources.values().filter(|source| source.view.is_some());
    let mut names = catalog.plain_views.keys().chain(materialized.map(|view| &view.name));
    names.find(|name| catalog.plain_views_reading(name).is_empty()).cloned()
}

/// Terminates all queries and drops all streams, tables and views. The body lists the topics to
/// delete, in addition to those that the views have created.
pub(super) async fn terminate(
    server: &Arc<Server>,
    body: &Json,
    session: Session,
) -> Result<Response, ApiError> {
    rights::authorize(server, &session, &server.metastore().engine, Action::Administer).await?;
    let patterns: Vec<Regex> = body
        .get("deleteTopicList")
        .map_or(&[][..], Json::elements)
        .iter()
        .filter_map(Json::as_str)
        .map(|pattern| {
            Regex::new(&anchored_pattern(pattern)).map_err(|error| {
                ApiError::new(BAD_REQUEST, format!("Invalid pattern: {pattern}: {error}"))
            })
        })
        .collect::<Result<_, _>>()?;
    if !server.queries().is_empty() {
        // A view that is being rebuilt is dropped too.
        let session = Session { is_rebuild_checked: true, ..session.clone() };
        statements::run(server, "TERMINATE ALL;", session).await?;
    }
    let read_only = TopicFilter::read_only(&server.config.settings)
        .map_err(|error| ApiError::new(SERVER_ERROR, error.message))?;
    while let Some(name) = unused_view(server) {
        let statement = format!("DROP VIEW {};", ottla_sql::types::quoted(&name));
        statements::run(server, &statement, session.clone()).await?;
    }
    let mut sources: Vec<_> = server.metastore().engine.catalog.sources.values().cloned().collect();
    while let Some(source) = sources.pop() {
        let topic = &source.format.topic;
        // Delete a topic only when dropping the last stream or table that uses it.
        let is_shared = sources.iter().any(|other| other.format.topic == *topic);
        let is_match = patterns.iter().any(|pattern| pattern.is_match(topic));
        let is_kept = is_shared || source.is_read_only || read_only.contains(topic);
        let delete = if is_match && !is_kept { " DELETE TOPIC" } else { "" };
        let name = ottla_sql::types::quoted(&source.name);
        let statement =
            format!("DROP {} IF EXISTS {name}{delete};", source.kind.name().to_uppercase());
        statements::run(server, &statement, session.clone()).await?;
    }
    Ok(json_response(200, &object([("message", text("Cluster terminated"))])))
}
