//! `SHOW` statements.

use std::sync::Arc;

use ottla_security::acl::{Operation, ResourceType};
use ottla_settings::{is_secret, without_logins};
use ottla_sql::SqlState;
use ottla_sql::catalog::Source;
use ottla_sql::engine::TopicFilter;
use ottla_sql::json::Json;
use ottla_sql::parser::request::Request;
use ottla_sql::parser::syntax::SourceKind;

use super::{Session, describe, list, queries, repair};
use crate::error::{ApiError, BAD_REQUEST, SERVER_ERROR};
use crate::json::{number, object, schema, strings, text};
use crate::keys;
use crate::overrides::OverridePolicy;
use crate::persistent::QueryHandle;
use crate::rights::Rights;
use crate::server::Server;

pub(super) async fn run(
    server: &Arc<Server>,
    request: &Request,
    session: &Session,
) -> Result<Json, ApiError> {
    let metastore = server.metastore();
    let rights = Rights::of(server, session)?;
    // The response is filtered later, but the description of a hidden source could fail the statement.
    let is_visible =
        |source: &Source| rights.as_ref().is_none_or(|rights| rights.may_see(&source.format.topic));
    Ok(match request {
        Request::Sources { kind, is_described, is_extended } => {
            let sources = metastore.engine.catalog.sources.values();
            let all = sources.filter(|source| source.kind == *kind && source.view.is_none());
            if *is_described || *is_extended {
                let remote = queries::for_statistics(server, session, |_| *is_extended).await;
                let mut described = Vec::new();
                for source in all.filter(|source| is_visible(source)) {
                    described
                        .push(describe::description(server, source, *is_extended, &remote).await?);
                }
                return Ok(list("source_descriptions", "sourceDescriptions", described));
            }
            let name = if *kind == SourceKind::Stream { "streams" } else { "tables" };
            list(name, name, all.map(|source| source_entry(source)).collect())
        }
        Request::Queries { is_extended } => queries::show(server, session, *is_extended).await,
        Request::Topics { shows_internal, is_extended } => {
            let topics = server.topics().await?;
            let hidden = TopicFilter::hidden(&server.config.settings)
                .map_err(|error| ApiError::new(SERVER_ERROR, error.message))?;
            let is_shown = |name: &str| *shows_internal || !hidden.contains(name);
            let groups =
                if *is_extended { consumers(server, rights.as_ref()).await? } else { Vec::new() };
            let topic = |(name, size): (&String, &ottla_sql::engine::TopicSize)| {
                let replicas = (0..size.partitions).map(|_| number(size.replicas)).collect();
                let mut members = vec![
                    ("name".to_owned(), text(name)),
                    ("replicaInfo".to_owned(), Json::Array(replicas)),
                ];
                if *is_extended {
                    let reading: Vec<_> =
                        groups.iter().filter(|(topic, _)| topic == name).collect();
                    let member_count: usize = reading.iter().map(|(_, members)| members).sum();
                    members.push(("consumerCount".to_owned(), number(member_count)));
                    members.push(("consumerGroupCount".to_owned(), number(reading.len())));
                }
                Json::Object(members)
            };
            let shown = topics.iter().filter(|(name, _)| is_shown(name)).map(topic).collect();
            let kind = if *is_extended { "kafka_topics_extended" } else { "kafka_topics" };
            list(kind, "topics", shown)
        }
        Request::Functions => {
            let functions = &metastore.engine.functions;
            let mut names: Vec<_> = functions.names().collect();
            names.sort_unstable();
            names.dedup();
            let function = |name: &&str| {
                let kind = match name {
                    name if functions.is_aggregate(name) => "AGGREGATE",
                    name if functions.is_table_function(name) => "TABLE",
                    _ => "SCALAR",
                };
                object([("name", text(*name)), ("type", text(kind)), ("category", text(""))])
            };
            list("function_names", "functions", names.iter().map(function).collect())
        }
        Request::Properties => properties(server, session),
        Request::Types => {
            let mut types: Vec<_> = metastore.engine.catalog.types.iter().collect();
            types.sort_by_key(|(name, _)| *name);
            let types = types.into_iter().map(|(name, kind)| (name.clone(), schema(kind)));
            object([("@type", text("type_list")), ("types", Json::Object(types.collect()))])
        }
        Request::Variables => {
            let mut variables: Vec<_> = session.variables.iter().collect();
            variables.sort();
            let variable = |(name, value): (&String, &String)| {
                object([("name", text(name)), ("value", text(value))])
            };
            list("variables", "variables", variables.into_iter().map(variable).collect())
        }
        _ => {
            return Err(ApiError::new(BAD_REQUEST, "The statement is not supported")
                .with_state(SqlState::FeatureNotSupported));
        }
    })
}

fn source_entry(source: &Source) -> Json {
    let kind = if source.kind == SourceKind::Stream { "STREAM" } else { "TABLE" };
    object([
        ("type", text(kind)),
        ("name", text(&source.name)),
        ("topic", text(&source.format.topic)),
        ("keyFormat", text(source.format.key.kind.name())),
        ("valueFormat", text(source.format.value.kind.name())),
        ("isWindowed", Json::Boolean(source.format.window.is_some())),
    ])
}

/// Returns a query's entry in a query listing.
pub(super) fn query_entry(server: &Server, running: &QueryHandle) -> Json {
    let metastore = server.metastore();
    let id = &running.query.id;
    let sink = metastore.engine.running.get(id).map(|query| query.writes.clone());
    let state = running.state();
    let topic = &running.query.sink_topic;
    let topics = Some(topic).filter(|topic| !topic.is_empty());
    let mut shown = object([
        ("queryString", text(&running.statement)),
        ("sinks", strings(sink.filter(|_| topics.is_some()))),
        ("sinkKafkaTopics", strings(topics)),
        ("id", text(id)),
        ("statusCount", object([(state, number(1))])),
        ("queryType", text("PERSISTENT")),
        ("state", text(state)),
    ]);
    if let (Json::Object(members), Some(cause)) = (&mut shown, repair::cause(server, running)) {
        members.push(("cause".to_owned(), text(cause)));
    }
    shown
}

/// Returns an entry for each topic that each group has offsets for. The member count is always
/// reported as 1.
async fn consumers(
    server: &Server,
    rights: Option<&Rights>,
) -> Result<Vec<(String, usize)>, ApiError> {
    let (groups, _) = server.admin.list_groups(&Default::default()).await?;
    let mut reading = Vec::new();
    for group in groups {
        let may_see = |rights: &Rights| {
            rights.allows(Operation::Describe, ResourceType::Group, &group.group_id)
        };
        if !rights.is_none_or(may_see) {
            continue;
        }
        let offsets = server.admin.list_group_offsets(&group.group_id, None).await;
        let mut topics: Vec<String> = offsets
            .into_iter()
            .flatten()
            .map(|(partition, _)| partition.topic.to_string())
            .collect();
        topics.sort();
        topics.dedup();
        reading.extend(topics.into_iter().map(|topic| (topic, 1)));
    }
    Ok(reading)
}

fn properties(server: &Server, session: &Session) -> Json {
    let overrides = OverridePolicy::from_settings(&server.config.settings);
    let is_editable = |key: &str| overrides.as_ref().is_ok_and(|overrides| overrides.allows(key));
    let property = |key: &String, value: &str| {
        let scope = if key.starts_with("ksql.") || keys::standard_key(key).is_some() {
            "KSQL"
        } else {
            "KAFKA"
        };
        let value = (!is_secret(key)).then(|| without_logins(value));
        object([
            ("name", text(key)),
            ("scope", text(scope)),
            ("value", Json::text_or_null(value)),
            ("editable", Json::Boolean(is_editable(key))),
            ("level", text("SERVER")),
        ])
    };
    let mut all = server.metastore().engine.settings.clone();
    all.extend(session.properties.clone());
    let shown = all.iter().map(|(key, value)| property(key, value)).collect();
    object([
        ("@type", text("properties")),
        ("properties", Json::Array(shown)),
        ("overwrittenProperties", strings(session.properties.keys())),
        ("defaultProperties", Json::Array(Vec::new())),
    ])
}
