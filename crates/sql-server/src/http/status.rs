//! Endpoints for server information, health checks, command status and cluster termination.

use std::sync::Arc;

use axum::response::Response;
use ottla_sql::engine::NamedTopics;
use ottla_sql::json::Json;
use regex::Regex;

use super::json;
use crate::config::SqlConfig;
use crate::error::{BAD_REQUEST, NOT_FOUND, Refusal, SERVER_ERROR};
use crate::json::{object, text};
use crate::overrides::Overrides;
use crate::server::Server;
use crate::statements::{self, Session};

/// The ksqlDB version whose API this server implements.
const VERSION: &str = "8.4.0";

pub(super) fn answer(server: &Arc<Server>, path: &[&str]) -> Result<Response, Refusal> {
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
            let shows_causes = server.config.http.login.is_none();
            let is_healthy = health.iter().all(|(_, problem)| problem.is_none());
            let details = health.map(|(part, problem)| {
                let mut detail = vec![("isHealthy".to_owned(), Json::Boolean(problem.is_none()))];
                let problem = problem.filter(|_| shows_causes);
                detail.extend(problem.map(|problem| ("message".to_owned(), text(problem))));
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
            let statuses = server.outcomes().into_iter().map(status).collect();
            object([("commandStatuses", Json::Object(statuses))])
        }
        ["status", id @ ..] => match server.outcome(&id.join("/")) {
            Some(outcome) => object([
                ("status", text(outcome.status)),
                ("message", text(outcome.message)),
                ("queryId", Json::text_or_null(outcome.query)),
            ]),
            None => return Err(Refusal::new(NOT_FOUND, "Command not found")),
        },
        ["v1", "metadata"] => object([("version", text(VERSION)), ("clusterId", scope(server))]),
        ["v1", "metadata", "id"] => scope(server),
        _ => return Err(Refusal::new(NOT_FOUND, format!("Not found: /{}", path.join("/")))),
    };
    Ok(json(200, &body))
}

fn scope(server: &Server) -> Json {
    let clusters = object([
        ("kafka-cluster", text(&server.cluster_id)),
        ("ksql-cluster", text(server.config.service_id())),
    ]);
    let scope = object([("path", Json::Array(Vec::new())), ("clusters", clusters)]);
    object([("scope", scope), ("id", text(""))])
}

pub(super) fn is_valid_property(config: &SqlConfig, key: &str) -> Result<Response, Refusal> {
    if Overrides::read(&config.settings).is_ok_and(|overrides| overrides.allow(key)) {
        Ok(json(200, &Json::Boolean(true)))
    } else {
        Err(Refusal::new(
            BAD_REQUEST,
            format!(
                "One or more properties overrides set locally are prohibited by the KSQL server (use UNSET to reset their default value): [{key}]"
            ),
        ))
    }
}

/// Terminates all queries and drops all streams and tables. The body lists the topics to delete.
pub(super) async fn terminate(server: &Arc<Server>, body: &Json) -> Result<Response, Refusal> {
    let patterns: Vec<Regex> = body
        .get("deleteTopicList")
        .map_or(&[][..], Json::elements)
        .iter()
        .filter_map(Json::as_str)
        .map(|pattern| {
            Regex::new(&format!("^(?:{pattern})$")).map_err(|error| {
                Refusal::new(BAD_REQUEST, format!("Invalid pattern: {pattern}: {error}"))
            })
        })
        .collect::<Result<_, _>>()?;
    if !server.queries().is_empty() {
        statements::run(server, "TERMINATE ALL;", Session::default()).await?;
    }
    let read_only = NamedTopics::read_only(&server.config.settings)
        .map_err(|error| Refusal::new(SERVER_ERROR, error.message))?;
    let mut sources: Vec<_> = server.known().engine.catalog.sources.values().cloned().collect();
    while let Some(source) = sources.pop() {
        let topic = &source.format.topic;
        // Delete a topic only with the last stream or table that uses it.
        let is_shared = sources.iter().any(|other| other.format.topic == *topic);
        let is_wanted = patterns.iter().any(|pattern| pattern.is_match(topic));
        let is_kept = is_shared || source.is_read_only || read_only.contains(topic);
        let delete = if is_wanted && !is_kept { " DELETE TOPIC" } else { "" };
        let name = source.name.replace('`', "``");
        let statement =
            format!("DROP {} IF EXISTS `{name}`{delete};", source.kind.name().to_uppercase());
        statements::run(server, &statement, Session::default()).await?;
    }
    Ok(json(200, &object([("message", text("Cluster terminated"))])))
}
