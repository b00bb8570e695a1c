//! `SHOW VIEWS`, `DESCRIBE` for a plain view, and the preparation of `CREATE VIEW`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use ottla_sql::catalog::{PlainView, Source};
use ottla_sql::json::Json;
use ottla_sql::parser::request::Command as Parsed;
use ottla_sql::parser::syntax::{Query, Statement};
use ottla_sql::row_error::OnError;
use ottla_sql::rules::Language;
use ottla_sql::undeclared::TopicName;

use super::queries::{self, ListedQuery};
use super::statistics::TaskFigures;
use super::{Session, list};
use crate::error::ApiError;
use crate::json::{field, number, object, strings, text};
use crate::select::{find_missing_fields, infer_sources_for};
use crate::server::Server;
use crate::views::{RunningView, describe_failures, offsets, skip_hint, with_inputs};

/// `SHOW VIEWS` must work during an outage, and then leaves out what the brokers would provide.
const BROKER_TIMEOUT: Duration = Duration::from_secs(2);

/// Infers the columns of the undeclared topics that the statements' views read.
pub(super) async fn infer_inputs(
    server: &Server,
    statements: &[Parsed],
    session: &mut Session,
) -> Result<(), ApiError> {
    let metastore = server.metastore();
    let catalog = &metastore.engine.catalog;
    let mut created = BTreeSet::new();
    let mut names = BTreeMap::new();
    let mut queries = Vec::new();
    for command in statements {
        let Parsed::Statement(parsed) = command else { continue };
        let statement = match &parsed.statement {
            Statement::Explain(explained) => &explained.statement,
            other => other,
        };
        if let Statement::CreateView(create) = statement {
            queries.push(&create.query);
            let query = catalog.expand_views(&create.query);
            let read: Vec<_> = query.sources().filter(|name| !created.contains(name)).collect();
            names.extend(
                TopicName::all_in(&query, &read)
                    .iter()
                    .map(|topic| (topic.name.to_owned(), topic.is_folded)),
            );
        }
        if !matches!(statement, Statement::Drop { .. } | Statement::DropView { .. }) {
            created.extend(statement.source());
        }
    }
    let names: Vec<_> =
        names.iter().map(|(name, &is_folded)| TopicName { name, is_folded }).collect();
    let mut inputs = infer_sources_for(server, session, &names, Language::Postgresql).await?;
    for query in queries {
        Box::pin(find_missing_fields(server, session, query, &mut inputs)).await?;
    }
    session.view_inputs = inputs;
    Ok(())
}

/// Executes `SHOW VIEWS`.
pub(super) async fn show(server: &Server, session: &Session) -> Json {
    let metastore = server.metastore();
    let catalog = &metastore.engine.catalog;
    let views: Vec<_> = catalog.sources.values().filter(|source| source.view.is_some()).collect();
    let remote = queries::for_statistics(server, session, |_| !views.is_empty()).await;
    let entries = views.iter().map(|view| materialized_entry(server, view, &remote));
    let mut entries = join_all(entries).await;
    entries.extend(catalog.plain_views.values().map(|view| plain_entry(view)));
    entries.sort_by_key(|entry| entry.get("name").and_then(Json::as_str).map(str::to_owned));
    list("views", "views", entries)
}

fn plain_entry(view: &PlainView) -> Json {
    object([
        ("name", text(&view.definition.name)),
        ("type", text("VIEW")),
        ("sources", strings(view.definition.query.sources())),
        ("statement", text(&view.statement)),
    ])
}

async fn materialized_entry(server: &Server, source: &Source, remote: &[ListedQuery]) -> Json {
    let metastore = server.metastore();
    let running = source.query.as_ref().and_then(|id| metastore.engine.running.get(id));
    let mut members = vec![
        ("name", text(&source.name)),
        ("type", text("MATERIALIZED VIEW")),
        ("sources", strings(running.into_iter().flat_map(|query| &query.reads))),
        ("statement", Json::text_or_null(metastore.statements.get(&source.name))),
        ("topic", text(&source.format.topic)),
        ("note", Json::text_or_null(running.and_then(|query| query.note.as_ref()))),
    ];
    match RunningView::find(server, &source.name) {
        Some(view) => members.extend(figures(server, &view, remote).await),
        None => members.extend([
            ("status", text("STOPPED")),
            ("cause", text("Its query was terminated. Drop the view, or rebuild it with CREATE OR REPLACE.")),
        ]),
    }
    Json::Object(members.into_iter().map(|(name, value)| (name.to_owned(), value)).collect())
}

async fn figures(
    server: &Server,
    view: &RunningView,
    remote: &[ListedQuery],
) -> [(&'static str, Json); 11] {
    let query = &view.query.query;
    let lag = tokio::time::timeout(BROKER_TIMEOUT, offsets::lag(&server.admin, query));
    let (lag, (status, cause), failures) =
        tokio::join!(lag, status(server, view, remote), failures(server, view));
    let (status, cause) = match failures.cause.filter(|_| status != "ERROR") {
        Some(cause) => ("ERROR", Some(cause)),
        None => (status, cause),
    };
    // A record with many results is committed before all of them have been published.
    let is_behind = server.cuts.history.is_behind(&query.sink_topic, &query.source_topics);
    let lag = lag.ok().and_then(Result::ok).map(|lag| lag.max(is_behind.into()));
    let on_error = view.on_error(server);
    let skipped_rows = view.skipped_rows(server)
        + failures.count.filter(|_| on_error == OnError::Skip).unwrap_or(0);
    let tasks = TaskFigures::new(server, &view.query, Some(remote));
    let sum = |name| number(tasks.as_ref().map_or(0, |tasks| tasks.sum(name)));
    [
        ("status", text(status)),
        ("cause", Json::text_or_null(cause)),
        ("queryId", text(&query.id)),
        ("sourceTopics", strings(&query.source_topics)),
        ("lag", lag.map_or(Json::Null, number)),
        ("stateBytes", sum("stateBytes")),
        (
            "onError",
            Json::text_or_null(query.monitor.failure_topic.as_ref().map(|_| on_error.name())),
        ),
        ("failedRows", failures.count.map_or(Json::Null, number)),
        ("skippedRows", number(skipped_rows)),
        ("lateRows", sum("lateRows")),
        ("heldBackBy", Json::text_or_null(tasks.as_ref().and_then(TaskFigures::holder))),
    ]
}

struct Failures {
    /// The number of the view's own failed rows, if it is known.
    count: Option<i64>,
    /// Why the view cannot be read, which can also be a failed row in a view that it reads.
    cause: Option<String>,
}

async fn failures(server: &Server, view: &RunningView) -> Failures {
    let names = with_inputs(server, [&view.name[..]]);
    let views: Vec<_> = names.iter().filter_map(|name| RunningView::find(server, name)).collect();
    let counts = join_all(views.iter().map(|view| view.failed_rows(server, Duration::ZERO))).await;
    let mut failures = Failures { count: None, cause: None };
    for (input, failed) in views.iter().zip(counts) {
        let Ok(failed) = failed else { continue };
        let name = &input.name;
        if *name == view.name {
            failures.count = Some(failed.count);
        }
        if failed.count > 0 && input.on_error(server) == OnError::Fail {
            failures.cause = Some(if *name == view.name {
                format!("{} {}", with_period(&describe_failures(&failed)), skip_hint(name))
            } else {
                format!("It reads the view {name}, which has failed rows.")
            });
        }
    }
    failures
}

/// Returns a view's status on all servers, and its cause if the view needs attention.
async fn status(
    server: &Server,
    view: &RunningView,
    remote: &[ListedQuery],
) -> (&'static str, Option<String>) {
    let others = || remote.iter().filter(|other| other.has_id(&view.query.query.id));
    let has_state = |other: &ListedQuery, state| other.json.get("state") == Some(&text(state));
    let cause_in = |state: &'static str| {
        if view.query.state() == state {
            return Some(view.query.cause());
        }
        let other = others().find(|other| has_state(other, state))?;
        let latest = other.json.get("queryErrors").and_then(|errors| errors.elements().first());
        Some(latest.and_then(|error| error.get("errorMessage")?.as_str()).map(str::to_owned))
    };
    if let Some(cause) = cause_in("ERROR") {
        return ("ERROR", cause);
    }
    if let Some(cause) = server.cuts.rejection().filter(|_| view.steps().is_some()) {
        return ("ERROR", Some(cause));
    }
    let omission = tokio::time::timeout(BROKER_TIMEOUT, omission(server, view)).await;
    if let Ok(Some(reason)) = omission {
        let repair =
            "To rebuild the view from the records that exist, drop it and create it again.";
        return ("INCOMPLETE", Some(format!("{} {repair}", with_period(&reason))));
    }
    match cause_in("PAUSED") {
        Some(cause) => ("PAUSED", cause),
        None if view.has_caught_up() => ("RUNNING", view.query.cause()),
        None => ("CATCHING_UP", view.query.cause()),
    }
}

/// Returns why a view, or a view that it reads, may have missed records.
async fn omission(server: &Server, view: &RunningView) -> Option<String> {
    for name in with_inputs(server, [&view.name[..]]).iter().rev() {
        let Some(input) = RunningView::find(server, name) else { continue };
        match input.omission(server).await {
            Some(reason) if *name == view.name => return Some(reason),
            Some(_) => return Some(format!("It reads the view {name}, which is incomplete.")),
            None => {}
        }
    }
    None
}

fn with_period(sentence: &str) -> String {
    format!("{}.", sentence.trim_end_matches('.'))
}

/// Executes `DESCRIBE` for a plain view.
pub(super) async fn describe_plain(
    server: &Arc<Server>,
    session: &Session,
    view: &PlainView,
) -> Result<Json, ApiError> {
    let mut engine = server.metastore().engine.clone();
    let name = view.definition.name.clone();
    let query: Query = engine.catalog.expand_views(&view.definition.query).into_owned();
    let names = TopicName::all_in(&query, &Vec::from_iter(query.sources()));
    let view_inputs = infer_sources_for(server, session, &names, Language::Postgresql).await?;
    Session { view_inputs, ..session.clone() }.apply_to(&mut engine);
    let definition = view.definition.clone();
    let columns = tokio::task::block_in_place(|| engine.plain_view_columns(&definition))?;
    let empty = || Json::Array(Vec::new());
    let description = object([
        ("name", text(name)),
        ("readQueries", empty()),
        ("writeQueries", empty()),
        ("fields", Json::Array(columns.iter().map(field).collect())),
        ("type", text("VIEW")),
        ("extended", Json::Boolean(false)),
        ("statement", text(&view.statement)),
        ("sourceConstraints", strings(view.definition.query.sources())),
    ]);
    Ok(object([("@type", text("sourceDescription")), ("sourceDescription", description)]))
}
