//! `DESCRIBE` and `EXPLAIN`.

use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;

use ottla_client::TopicPartition;
use ottla_client::admin::{IsolationLevel, OffsetSpec};
use ottla_sql::SqlState;
use ottla_sql::catalog::{Index, Source};
use ottla_sql::engine::Explanation;
use ottla_sql::functions::description as description_of;
use ottla_sql::json::Json;
use ottla_sql::parser::syntax::{Parsed, Statement};

use super::queries::{self, ListedQuery};
use super::show::query_entry;
use super::statistics::Statistics;
use super::{Session, undeclared};
use crate::error::{ApiError, BAD_REQUEST, SERVER_ERROR};
use crate::json::{field, map, number, object, strings, text};
use crate::persistent::{QueryError, QueryHandle};
use crate::select::notices::{self, Notices};
use crate::server::Server;

pub(super) async fn source(
    server: &Arc<Server>,
    session: &Session,
    name: &str,
    is_extended: bool,
) -> Result<Json, ApiError> {
    let metastore = server.metastore();
    if let Some(view) = metastore.engine.catalog.plain_views.get(name) {
        return super::views::describe_plain(server, session, view).await;
    }
    let Some(source) = metastore.engine.catalog.sources.get(name) else {
        if let Some(wait) = metastore.waiting.get(name) {
            let message = format!("'{name}' is not known yet: {}", wait.cause);
            return Err(ApiError::new(BAD_REQUEST, message));
        }
        if let Some(topic) = undeclared::describe(server, session, name).await? {
            return Ok(topic);
        }
        let names = metastore.engine.catalog.sources.keys().map(String::as_str);
        let message = format!("Could not find STREAM/TABLE '{name}' in the Metastore");
        let error = ottla_sql::Error::new(message).with_state(SqlState::UndefinedTable);
        return Err(error.with_suggestion(ottla_java::similar::nearest(name, names)).into());
    };
    let is_shown = |query: &QueryHandle| is_extended && writes_to(server, query, source);
    let remote = queries::for_statistics(server, session, is_shown).await;
    Ok(object([
        ("@type", text("sourceDescription")),
        ("sourceDescription", description(server, source, is_extended, &remote).await?),
    ]))
}

/// Describes a stream or table.
pub(super) async fn description(
    server: &Arc<Server>,
    source: &Source,
    is_extended: bool,
    remote: &[ListedQuery],
) -> Result<Json, ApiError> {
    let metastore = server.metastore();
    let queries_matching = |predicate: &dyn Fn(&str) -> bool| {
        let queries = server.queries();
        let matching = queries.iter().filter(|query| predicate(&query.query.id));
        Json::Array(matching.map(|query| query_entry(server, query)).collect())
    };
    let engine = &metastore.engine;
    let reads = queries_matching(&|id| {
        engine.running.get(id).is_some_and(|query| query.reads.contains(&source.name))
    });
    let writes = queries_matching(&|id| {
        engine.running.get(id).is_some_and(|query| query.writes == source.name)
    });
    let size = server.topics().await?.get(&source.format.topic).copied();
    let summaries = if is_extended { offsets(server, source).await? } else { Vec::new() };
    let kind = source.type_name().to_uppercase();
    let time = source.timestamp.as_ref().map_or("", |timestamp| &timestamp.name);
    let creators: Vec<String> = source
        .query
        .as_ref()
        .and_then(|id| engine.running.get(id))
        .map(|query| query.reads.iter().filter(|name| **name != source.name).cloned().collect())
        .unwrap_or_default();
    let cause =
        source.query.as_ref().and_then(|id| super::repair::cause(server, &*server.query(id)?));
    let mut problems = Vec::from_iter(cause);
    if is_extended {
        problems.extend(gaps(server, source).await);
    }
    let index = |(name, index): (&str, &Index)| {
        object([("name", text(name)), ("columns", strings(index.columns.clone()))])
    };
    let indexes = Json::Array(engine.catalog.indexes_of(&source.name).map(index).collect());
    let members = [
        ("name", text(&source.name)),
        ("windowType", Json::text_or_null(source.format.window.map(|window| window.name()))),
        ("readQueries", reads),
        ("writeQueries", writes),
        ("fields", fields(source)),
        ("type", text(kind)),
        ("timestamp", text(time)),
        (
            "statistics",
            text(if is_extended { statistics(server, source, remote) } else { String::new() }),
        ),
        ("errorStats", text(problems.join("\n"))),
        ("extended", Json::Boolean(is_extended)),
        ("keyFormat", text(source.format.key.kind.name())),
        ("valueFormat", text(source.format.value.kind.name())),
        ("topic", text(&source.format.topic)),
        ("partitions", number(size.map_or(0, |size| size.partitions))),
        ("replication", number(size.map_or(0, |size| size.replicas))),
        ("statement", text(metastore.statements.get(&source.name).cloned().unwrap_or_default())),
        ("queryOffsetSummaries", Json::Array(summaries)),
        ("sourceConstraints", strings(creators)),
        ("clusterStatistics", Json::Array(Vec::new())),
        ("clusterErrorStats", Json::Array(Vec::new())),
    ];
    Ok(Json::object(
        members.into_iter().chain(source.view.is_some().then_some(("indexes", indexes))),
    ))
}

fn fields(source: &Source) -> Json {
    // A view's value repeats the selected columns of its key.
    let columns = source.visible_columns();
    let columns =
        columns.map(|column| source.key().find(|key| key.name == column.name).unwrap_or(column));
    Json::Array(columns.map(field).collect())
}

fn writes_to(server: &Server, running: &QueryHandle, source: &Source) -> bool {
    let metastore = server.metastore();
    metastore.engine.running.get(&running.query.id).is_some_and(|query| query.writes == source.name)
}

/// Describes the statistics of the queries that write to a source.
fn statistics(server: &Server, source: &Source, remote: &[ListedQuery]) -> String {
    let mut lines = Vec::new();
    for running in server.queries().iter().filter(|query| writes_to(server, query, source)) {
        let statistics = Statistics::new(server, running, Some(remote));
        if !statistics.lines.is_empty() {
            lines.push(format!("Query {}, on all servers:", running.query.id));
            lines.extend(statistics.lines.iter().map(|line| format!("  {line}")));
        }
    }
    lines.join("\n")
}

/// Describes the gaps in the input of the queries that write or read a source.
async fn gaps(server: &Server, source: &Source) -> Vec<String> {
    let metastore = server.metastore();
    let mut lines = Vec::new();
    for running in server.queries() {
        let id = &running.query.id;
        let query = metastore.engine.running.get(id);
        if query
            .is_some_and(|query| query.writes == source.name || query.reads.contains(&source.name))
        {
            running.load_gaps().await;
            lines.extend(running.gaps().iter().map(|gap| format!("Query {id}: {}", gap.message)));
        }
    }
    lines
}

/// Returns the offsets of the queries that write to a source, grouped by input topic.
async fn offsets(server: &Arc<Server>, source: &Source) -> Result<Vec<Json>, ApiError> {
    let mut summaries = Vec::new();
    for query in server.queries().iter().filter(|query| writes_to(server, query, source)) {
        let group = query.query.config.application_id().to_owned();
        let committed = server
            .admin
            .list_group_offsets(&group, None)
            .await
            .map_err(|error| read_error(&group, &error))?;
        let mut topics: BTreeMap<String, Vec<Json>> = BTreeMap::new();
        for (partition, committed) in committed {
            let start = log_offset(server, &partition, OffsetSpec::Earliest).await?;
            let end = log_offset(server, &partition, OffsetSpec::Latest).await?;
            let committed = committed.map_err(|error| read_error(&group, &error))?;
            let committed = committed.map_or(0, |committed| committed.offset);
            topics.entry(partition.topic.to_string()).or_default().push(object([
                ("partition", number(partition.partition)),
                ("logStartOffset", number(start)),
                ("logEndOffset", number(end)),
                ("consumerOffset", number(committed)),
            ]));
        }
        let summary = |(topic, offsets)| {
            object([("kafkaTopic", text(topic)), ("offsets", Json::Array(offsets))])
        };
        let topics = topics.into_iter().map(summary).collect();
        summaries.push(object([("groupId", text(group)), ("topicSummaries", Json::Array(topics))]));
    }
    Ok(summaries)
}

async fn log_offset(
    server: &Server,
    partition: &TopicPartition,
    spec: OffsetSpec,
) -> Result<i64, ApiError> {
    let query = [(partition.clone(), spec)];
    let listed = server
        .admin
        .list_offsets(&query, IsolationLevel::ReadUncommitted)
        .await
        .map_err(|error| read_error(partition, &error))?;
    match listed.into_iter().next() {
        Some((_, Ok(found))) => Ok(found.offset),
        Some((_, Err(error))) => Err(read_error(partition, &error)),
        None => Err(read_error(partition, &"the response has no offset")),
    }
}

fn read_error(subject: &impl Display, error: &impl Display) -> ApiError {
    let message = format!(
        "Could not read the offsets of {subject}: {error}. DESCRIBE without EXTENDED does not need them."
    );
    ApiError::new(SERVER_ERROR, message)
}

/// Describes a running query.
pub(super) fn query(
    server: &Server,
    running: &QueryHandle,
    remote: Option<&[ListedQuery]>,
) -> Json {
    let metastore = server.metastore();
    let id = &running.query.id;
    let engine_query = metastore.engine.running.get(id);
    let sink = engine_query.and_then(|query| metastore.engine.catalog.sources.get(&query.writes));
    let error = |error: &QueryError| {
        object([
            ("timestamp", number(error.time)),
            ("errorMessage", text(&error.message)),
            ("type", text("UNKNOWN")),
        ])
    };
    let mut errors = running.errors();
    let needs_rebuild = running.needs_rebuild();
    if let Some(message) = super::repair::cause(server, running)
        && errors.first().is_none_or(|latest| latest.message != message)
    {
        let time = (metastore.engine.function_context.now)();
        errors.insert(0, QueryError { time, message, needs_rebuild });
    }
    errors.extend(running.gaps());
    let errors = errors.iter().map(error).collect();
    let tasks = running.streams().map(|streams| streams.metadata_for_local_threads());
    let task = |task: &ottla_streams::task::TaskId| object([("taskId", text(task.to_string()))]);
    let tasks: Vec<_> =
        tasks.iter().flatten().flat_map(|thread| &thread.active_tasks).map(task).collect();
    let state = running.state();
    let mut description = object([
        ("id", text(id)),
        ("applicationId", text(running.query.config.application_id())),
        ("statementText", text(&running.statement)),
        (
            "windowType",
            Json::text_or_null(
                sink.and_then(|sink| sink.format.window).map(|window| window.name()),
            ),
        ),
        ("fields", sink.map_or(Json::Array(Vec::new()), |sink| fields(sink))),
        ("sources", strings(engine_query.map(|query| query.reads.clone()).unwrap_or_default())),
        ("sinks", strings(sink.map(|sink| sink.name.clone()))),
        ("topology", text(running.query.topology.describe().to_string())),
        (
            "executionPlan",
            text(engine_query.map(|query| query.explanation.clone()).unwrap_or_default()),
        ),
        ("overriddenProperties", Json::Object(Vec::new())),
        (
            "ksqlHostQueryStatus",
            object([(server.config.listeners.first().map_or("", String::as_str), text(state))]),
        ),
        ("queryType", text("PERSISTENT")),
        ("queryErrors", Json::Array(errors)),
        ("tasksMetadata", Json::Array(tasks)),
        ("state", text(state)),
    ]);
    Statistics::new(server, running, remote).add_to(&mut description);
    description
}

pub(super) async fn explain(
    server: &Arc<Server>,
    parsed: &Parsed,
    session: &Session,
) -> Result<Json, ApiError> {
    if let Statement::ExplainQuery(id) = &parsed.statement {
        let Some(running) = server.query(id) else {
            let message = format!(
                "Query with id:{id} does not exist, use SHOW QUERIES to view the full set of queries."
            );
            return Err(ApiError::for_statement(message, &parsed.text)
                .with_state(SqlState::UndefinedObject));
        };
        let is_shown = |query: &QueryHandle| query.query.id == running.query.id;
        let remote = queries::for_statistics(server, session, is_shown).await;
        let description = query(server, &running, Some(&remote));
        return Ok(object([
            ("@type", text("queryDescription")),
            ("queryDescription", description),
        ]));
    }
    let Statement::Explain(explained) = &parsed.statement else {
        return Err(ApiError::for_statement("There is nothing to explain", &parsed.text));
    };
    let metastore = server.metastore();
    let explained = explained.clone();
    let inputs = undeclared::persistent_inputs([&explained.statement]);
    let mut owned_session = session.clone();
    let notices = match &explained.statement {
        Statement::Select(query) => notices::prepare(server, query, &mut owned_session).await?.0,
        _ => Notices::default(),
    };
    let topics = server.topics().await?;
    let stores_plans = server.log.is_some();
    let work = move || {
        let mut engine = metastore.engine.clone();
        engine.topics = topics;
        owned_session.apply_to(&mut engine);
        if stores_plans {
            engine.select_window_partitioning(&explained).map_err(ottla_sql::Error::new)?;
        }
        let explanation = engine.explain(&explained)?;
        Ok::<_, ottla_sql::Error>((explained, explanation))
    };
    let result = tokio::task::spawn_blocking(work)
        .await
        .map_err(|error| ApiError::new(SERVER_ERROR, format!("Error while explaining: {error}")))?;
    let (explained, explanation) = match result {
        Ok(explained) => explained,
        Err(error) => {
            let error = notices.explain(ApiError::from(error).in_statement(&parsed.text));
            return Err(undeclared::with_declaration_hint(server, session, &inputs, error).await);
        }
    };
    let Explanation { columns, sources, topology, plan } = explanation;
    Ok(object([
        ("@type", text("queryDescription")),
        (
            "queryDescription",
            object([
                ("id", text("")),
                ("statementText", text(format!("{};", explained.text))),
                ("windowType", Json::Null),
                ("fields", Json::Array(columns.iter().map(field).collect())),
                ("sources", strings(sources)),
                ("sinks", Json::Array(Vec::new())),
                ("topology", text(topology)),
                ("executionPlan", text(plan)),
                ("overriddenProperties", map(&session.properties)),
                ("ksqlHostQueryStatus", Json::Object(Vec::new())),
                ("queryType", text("UNKNOWN")),
                ("queryErrors", Json::Array(Vec::new())),
                ("tasksMetadata", Json::Array(Vec::new())),
                ("state", Json::Null),
            ]),
        ),
        ("warnings", notices.to_json()),
    ]))
}

pub(super) fn function(server: &Server, name: &str) -> Result<Json, ApiError> {
    let metastore = server.metastore();
    let functions = &metastore.engine.functions;
    let name = name.to_uppercase();
    if !functions.is_known(&name) {
        return Err(functions.unknown_function_error(&name).into());
    }
    let kind = match () {
        () if functions.is_aggregate(&name) => "AGGREGATE",
        () if functions.is_table_function(&name) => "TABLE",
        () => "SCALAR",
    };
    let overload =
        |(signature, result): &(ottla_sql::functions::signature::Signature, Option<String>)| {
            let argument =
                |(index, param): (usize, &ottla_sql::functions::signature::ParamType)| {
                    object([
                        ("name", text("")),
                        ("type", text(param.to_string())),
                        ("description", text("")),
                        ("isVariadic", Json::Boolean(signature.variadic == Some(index))),
                    ])
                };
            object([
                (
                    "arguments",
                    Json::Array(signature.params.iter().enumerate().map(argument).collect()),
                ),
                (
                    "returnType",
                    text(result.clone().unwrap_or_else(|| "as the arguments".to_owned())),
                ),
                ("description", text("")),
            ])
        };
    Ok(object([
        ("@type", text("describe_function")),
        ("name", text(&name)),
        ("description", text(description_of(&name))),
        ("author", text("")),
        ("version", text("")),
        ("path", text("internal")),
        ("type", text(kind)),
        ("functions", Json::Array(functions.signatures(&name).iter().map(overload).collect())),
    ]))
}
