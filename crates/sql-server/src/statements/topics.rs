//! Creates the topic of a stream or table, or checks an existing topic against the statement.

mod views;

use std::collections::BTreeMap;
use std::time::Duration;

use ottla_audit::{Effects, Resource, Status};
use ottla_client::admin::{CreateTopicsOptions, NewTopic};
use ottla_client::{Error, ErrorCode};
use ottla_sql::Engine;
use ottla_sql::catalog::Source;
use ottla_sql::engine::{StatementPlan, TopicSize};
use ottla_sql::parser::property;
use ottla_sql::parser::syntax::{Parsed, Properties, SourceKind, Statement};
use ottla_state_topic::REPLICAS;

use super::Session;
use crate::error::{ApiError, BAD_REQUEST, BAD_STATEMENT, FORBIDDEN_TOPIC};
use crate::limits::{DEFAULT_RETENTION_MS, RETENTION_FROM_APPEND};
use crate::server::Server;
pub(super) use views::{adopt, has_own_configs};

const CLEANUP_POLICY: &str = "cleanup.policy";
const RETENTION: &str = "retention.ms";
/// How long a deleted topic may stay in the brokers' metadata, and how often to check.
const DELETION_TIMEOUT: Duration = Duration::from_secs(5);
const DELETION_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// The topic that a statement needs.
#[derive(Clone, Copy)]
struct TopicRequest<'a> {
    source: &'a Source,
    properties: &'a Properties,
    /// Whether a table's rows expire although its keys are not windowed.
    expires: bool,
}

/// The topic of a statement.
pub(super) struct EnsuredTopic {
    pub size: TopicSize,
    /// Whether the topic did not exist before.
    pub is_new: bool,
}

/// Returns the `WITH` clause of a statement that creates a stream or table.
pub(super) fn properties(statement: &Statement) -> Option<&Properties> {
    match statement {
        Statement::Create(create) => Some(&create.properties),
        Statement::CreateAs(create) => Some(&create.properties),
        Statement::CreateView(create) => Some(&create.properties),
        _ => None,
    }
}

/// Creates the topic of a plan's source if it does not exist. `engine` has the catalog before the
/// statement.
pub(super) async fn ensure_topic(
    server: &Server,
    engine: &Engine,
    parsed: &Parsed,
    plan: &StatementPlan,
    properties: &Properties,
    session: &Session,
) -> Result<EnsuredTopic, ApiError> {
    let source = plan.source.as_ref().expect("the caller has checked the plan");
    let existing = server.topics().await?;
    let topic = &source.format.topic;
    // A queries file runs at every startup, so its statements must survive changes to the topic.
    let replaced = engine.catalog.sources.get(&source.name).filter(|_| server.log.is_some());
    let size = match (existing.get(topic), replaced) {
        (Some(size), None) if source.view.is_some() && !has_run(plan, &existing) => {
            views::adopt(server, session, source, properties).await.map(|()| *size)
        }
        // A queries file has already claimed the topic of its table.
        (Some(size), None) if source.rules.is_some() && server.log.is_some() => {
            views::adopt(server, session, source, properties).await.map(|()| *size)
        }
        (Some(size), None) => Ok(*size),
        (Some(size), Some(replaced))
            if let Some(view) = source.view.as_ref().filter(|_| !session.is_rebuild_checked) =>
        {
            let names = plan.query.iter().flat_map(|query| &query.reads);
            let inputs = names.filter_map(|name| engine.catalog.sources.get(name));
            let inputs: Vec<_> =
                inputs.chain(&view.inferred).map(|input| input.format.topic.clone()).collect();
            let rebuildable = views::check_rebuildable(server, &source.name, &inputs).await;
            let unchanged = check_unchanged(server, engine, replaced, *size, properties).await;
            rebuildable.and(unchanged).map(|()| *size)
        }
        (Some(size), Some(replaced)) => {
            check_unchanged(server, engine, replaced, *size, properties).await.map(|()| *size)
        }
        (None, _) => {
            let query = parsed.statement.query();
            let input = query.and_then(|query| engine.catalog.sources.get(query.sources().next()?));
            let input = input
                .map(|input| &input.format.topic[..])
                .filter(|input| existing.contains_key(*input));
            let expires =
                plan.query.as_ref().is_some_and(|query| query.window_retention_ms.is_some());
            let request = TopicRequest { source, properties, expires };
            create_topic(server, &parsed.statement, request, input, &session.effects).await
        }
    };
    let size = size.map_err(|error| match error.code {
        FORBIDDEN_TOPIC => error.in_statement(&parsed.text),
        _ => ApiError { code: BAD_REQUEST, ..error }.in_statement(&parsed.text),
    })?;
    Ok(EnsuredTopic { size, is_new: !existing.contains_key(topic) })
}

/// Returns true if a plan's query has internal topics, as after a restart with a queries file.
fn has_run(plan: &StatementPlan, topics: &BTreeMap<String, TopicSize>) -> bool {
    let application = plan.query.as_ref().and_then(|query| query.application_id.as_ref());
    // A mirror may have copied the query's state, but not its progress topic.
    let has_state = |id: &String| topics.keys().any(|topic| topic.starts_with(&format!("{id}-")));
    application
        .is_some_and(|id| topics.contains_key(&ottla_streams::progress_topic(id)) || has_state(id))
}

/// Waits until a statement can create a deleted topic again.
pub(super) async fn wait_until_deleted(server: &Server, topic: &str) {
    let is_gone = async {
        while server.topics().await.is_ok_and(|topics| topics.contains_key(topic)) {
            tokio::time::sleep(DELETION_POLL_INTERVAL).await;
        }
    };
    // Someone else may have created a topic with the same name.
    let _ = tokio::time::timeout(DELETION_TIMEOUT, is_gone).await;
}

/// Keeps a plan's windows from expiring unless they also expire from the topic. A table from an
/// earlier release, or on an existing topic, keeps its rows.
pub(super) async fn confirm_window_retention(
    server: &Server,
    plan: &mut StatementPlan,
) -> Result<(), Error> {
    let (Some(query), Some(sink)) = (&mut plan.query, &plan.source) else { return Ok(()) };
    if query.window_retention_ms.is_none() {
        return Ok(());
    }
    let configs = match ottla_state_topic::configs(
        &server.admin,
        &sink.format.topic,
        &[CLEANUP_POLICY],
    )
    .await
    {
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => BTreeMap::new(),
        configs => configs?,
    };
    let policy = configs.get(CLEANUP_POLICY).map_or("", String::as_str);
    query
        .window_retention_ms
        .take_if(|_| !policy.contains("compact") || !policy.contains("delete"));
    Ok(())
}

/// Rejects a replacement that asks for other topic settings, because it does not change the topic.
async fn check_unchanged(
    server: &Server,
    engine: &Engine,
    replaced: &Source,
    size: TopicSize,
    properties: &Properties,
) -> Result<(), ApiError> {
    let topic = &replaced.format.topic;
    let requested =
        |name| property(properties, name).map(|value| value.to_string().trim().to_owned());
    let rejection = |name: &str, current: &str, requested: &str| {
        let message = format!(
            "CREATE OR REPLACE cannot change {name} of topic {topic} from {current} to {requested}. \
             Change the topic first, or remove the property."
        );
        Err(ApiError::new(BAD_STATEMENT, message))
    };
    // The original statement stays valid even if the topic's settings differ from it.
    for (name, current, original) in [
        ("PARTITIONS", size.partitions, replaced.partitions),
        ("REPLICAS", size.replicas.into(), replaced.replicas.into()),
    ] {
        if let Some(requested) = requested(name)
            && requested.parse() != Ok(current)
            && requested.parse() != Ok(original)
        {
            return rejection(name, &current.to_string(), &requested);
        }
    }
    if let Some(requested) = requested("RETENTION_MS")
        && engine
            .declared_retention_ms
            .get(&replaced.name)
            .is_none_or(|original| requested.parse() != Ok(*original))
        && let Some(current) = retention_ms(server, topic).await?
        && requested.parse() != Ok(current)
    {
        return rejection("RETENTION_MS", &current.to_string(), &requested);
    }
    Ok(())
}

/// Returns true if a query's topic must be told to count its retention from the time of writing. A
/// result keeps its row's timestamp, which may be older than the retention.
async fn needs_retention_from_append(
    server: &Server,
    input: &str,
    retention_ms: Option<&String>,
) -> bool {
    if let Some(Ok(..0 | DEFAULT_RETENTION_MS)) = retention_ms.map(|text| text.parse()) {
        return false;
    }
    // Other brokers do not describe the setting, and would reject it.
    let described =
        ottla_state_topic::configs(&server.admin, input, &[RETENTION_FROM_APPEND]).await;
    described.is_ok_and(|configs| configs.contains_key(RETENTION_FROM_APPEND))
}

/// Creates a source's topic. `input` is the topic of its query's first source.
async fn create_topic(
    server: &Server,
    statement: &Statement,
    request: TopicRequest<'_>,
    input: Option<&str>,
    effects: &Effects,
) -> Result<TopicSize, ApiError> {
    let TopicRequest { source, properties, expires } = request;
    let policy = match source.kind {
        SourceKind::Stream => "delete",
        SourceKind::Table if expires || source.format.window.is_some() => "compact,delete",
        SourceKind::Table => "compact",
    };
    let mut configs = BTreeMap::from([(CLEANUP_POLICY.to_owned(), policy.to_owned())]);
    if source.has_whole_values() {
        configs = views::configs(source, properties);
    } else if let Some(retention) = property(properties, "RETENTION_MS") {
        configs.insert(RETENTION.to_owned(), retention.to_string());
    } else if let Some(input) = input.filter(|_| policy != "compact") {
        let window = statement.query().and_then(|query| query.window.as_ref()?.retention);
        let retentions = retention_ms(server, input).await?.into_iter().chain(window);
        // A negative retention is unlimited.
        let longest = retentions.max_by_key(|retention| retention.cast_unsigned());
        configs.extend(longest.map(|retention| (RETENTION.to_owned(), retention.to_string())));
    }
    if let Some(input) = input.filter(|_| source.view.is_none() && policy != "compact")
        && needs_retention_from_append(server, input, configs.get(RETENTION)).await
    {
        configs.insert(RETENTION_FROM_APPEND.to_owned(), "true".to_owned());
    }
    // A query inherits its replication factor. Otherwise, the cluster's default applies.
    let is_explicit = property(properties, "REPLICAS").is_some();
    let has_replicas = statement.query().is_some() || is_explicit;
    let topic = NewTopic {
        name: source.format.topic.clone(),
        partitions: Some(source.partitions),
        replication_factor: has_replicas.then_some(source.replicas),
        configs,
        ..NewTopic::default()
    };
    // An inherited factor may date from a smaller cluster, so automatic replication replaces it.
    let created = if has_replicas && !is_explicit && source.replicas <= REPLICAS {
        server.admin.create_topics_with_default_replication(&[topic]).await?
    } else {
        server.admin.create_topics(&[topic], CreateTopicsOptions::default()).await?
    };
    let mut size = TopicSize { partitions: source.partitions, replicas: source.replicas };
    for (name, outcome) in created {
        if outcome.is_ok() {
            let topic = Resource::new(Resource::TOPIC, &name).with_change("create");
            effects.add(Status::Success, [topic]);
        }
        match outcome {
            Err(error) if error.code != ErrorCode::TopicAlreadyExists => {
                let message = format!("Could not create topic {name}: {error}");
                return Err(ApiError::new(BAD_STATEMENT, message));
            }
            // The response has no replication factor without the permission to describe settings.
            Ok(topic) if topic.replication_factor > 0 => size.replicas = topic.replication_factor,
            _ => {}
        }
        tracing::info!(topic = name, source = source.name, "topic created");
    }
    Ok(size)
}

/// Returns a topic's retention, or `None` if the server may not describe the topic's settings.
async fn retention_ms(server: &Server, topic: &str) -> Result<Option<i64>, Error> {
    match ottla_state_topic::configs(&server.admin, topic, &[RETENTION]).await {
        Ok(configs) => Ok(configs.get(RETENTION).and_then(|retention| retention.parse().ok())),
        Err(error) if error.code() == Some(ErrorCode::TopicAuthorizationFailed) => {
            tracing::warn!(
                topic,
                "cannot inherit or check a topic's retention without the DescribeConfigs permission"
            );
            Ok(None)
        }
        Err(error) => Err(error),
    }
}
