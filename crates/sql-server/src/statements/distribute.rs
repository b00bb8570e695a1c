//! Writes state-changing statements to the command topic, from which every server in the service
//! applies them.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use ottla_audit::{Effects, Outcome, Resource, Status};
use ottla_client::admin::TopicRef;
use ottla_sql::Engine;
use ottla_sql::catalog::Source;
use ottla_sql::engine::StatementPlan;
use ottla_sql::json::Json;
use ottla_sql::parser::quoted;
use ottla_sql::parser::request::{Command as Parsed, Request};
use ottla_sql::parser::syntax::{Parsed as ParsedStatement, Statement};
use ottla_sql::schemas::DryRunSchemas;
use tokio::task::JoinError;

use super::audit::Change;
use super::headless::EarlierRun;
use super::{Session, choices, topics};
use crate::commands::{ALTER_SYSTEM, Command, CommandPlan};
use crate::error::{ApiError, BAD_STATEMENT, SERVER_ERROR};
use crate::json::{number, object, text};
use crate::keys;
use crate::persistent::find_leftovers;
use crate::rights::{self, Action, Rights};
use crate::select::notices::{self, Notices};
use crate::server::{PRECEDES_REPLACEMENT, Server, VOID};
use crate::views;

const QUEUED: &str = "QUEUED";

/// Returns a command's ID, which consists of the entity type, its name and the action.
fn command_id(command: &Parsed) -> String {
    let statement = match command {
        Parsed::Statement(parsed) => &parsed.statement,
        Parsed::Request(Request::Pause(id), _) => {
            return format!("pause/{}/execute", id.as_deref().unwrap_or("ALL"));
        }
        Parsed::Request(Request::Resume(id), _) => {
            return format!("resume/{}/execute", id.as_deref().unwrap_or("ALL"));
        }
        _ => return ALTER_SYSTEM.to_owned(),
    };
    match statement {
        Statement::Create(create) => format!("{}/{}/create", create.kind.name(), create.name),
        Statement::CreateAs(create) => format!("{}/{}/create", create.kind.name(), create.name),
        Statement::CreateView(create) => format!("view/{}/create", create.name),
        Statement::AlterView { name, .. } => format!("view/{name}/alter"),
        Statement::DropView { name, .. } => format!("view/{name}/drop"),
        Statement::CreateIndex(create) => format!("view/{}/alter", create.view),
        Statement::DropIndex { name, .. } => format!("index/{name}/drop"),
        Statement::InsertSelect { target, .. } => format!("stream/{target}/create"),
        Statement::Drop { kind, name, .. } => format!("{}/{name}/drop", kind.name()),
        Statement::Alter { kind, name, .. } => format!("{}/{name}/alter", kind.name()),
        Statement::CreateType { name, .. } => format!("type/{name}/create"),
        Statement::DropType { name, .. } => format!("type/{name}/drop"),
        Statement::Terminate(id) => format!("terminate/{}/execute", id.as_deref().unwrap_or("ALL")),
        _ => "cluster/ksql/execute".to_owned(),
    }
}

/// Plans a statement and returns its command. Also creates its topic and registers its schemas.
/// `earlier` is present for a statement of a queries file, which is planned at every startup.
pub(super) async fn build_command(
    server: &Server,
    command: &Parsed,
    session: &Session,
    dry_run_engine: &Engine,
    earlier: Option<EarlierRun>,
) -> Result<Command, ApiError> {
    // Read the offset before the catalog, so that a command applied in between makes the plan void
    // instead of wrong.
    let after = server.end_offset();
    let mut engine = server.metastore().engine.clone();
    engine.topics = dry_run_engine.topics.clone();
    if server.log.is_some() {
        engine.set_command_offset(usize::try_from(after).unwrap_or(usize::MAX));
    }
    session.apply_to(&mut engine);
    // Another statement may have given a name a new meaning, so check the catalog of the plan.
    rights::authorize(server, session, &engine, Action::Command(command))
        .await
        .map_err(|error| error.in_statement(command.text()))?;
    let mut plan = StatementPlan::default();
    let mut topics = BTreeMap::new();
    if let Parsed::Statement(parsed) = command {
        let statement = parsed.clone();
        let select_rules = move || {
            match earlier {
                None => engine.select_window_partitioning(&statement)?,
                Some(earlier) => earlier.prepare(&mut engine, &statement),
            }
            Ok::<_, String>((engine.sources_to_sample(&statement.statement), engine))
        };
        let selected = tokio::task::spawn_blocking(select_rules).await;
        let joined;
        (joined, engine) =
            selected.map_err(|error| planning_failed(&error))?.map_err(|reason| {
                let message = format!("Could not read the versions of the key schema: {reason}");
                ApiError::for_statement(message, &parsed.text)
            })?;
        if !choices::have_default_placement(server, &engine, &joined).await {
            engine.distrust_placement();
        }
        let deletes_leftovers = engine.deletes_leftovers(&parsed.statement);
        let mut dry_run = engine.clone();
        dry_run.schemas = Arc::new(DryRunSchemas::new(engine.schemas.clone()));
        plan = plan_statement(dry_run, parsed).await?;
        if earlier.is_none() {
            choices::check_transactions(server, &plan, parsed).await?;
        }
        let mut owns_topic = false;
        if let (Some(source), Some(properties)) =
            (&plan.source, topics::properties(&parsed.statement))
        {
            let ensured =
                topics::ensure_topic(server, &engine, parsed, &plan, properties, session).await?;
            topics.insert(source.format.topic.clone(), ensured.size);
            // An earlier attempt to write this command may have created the topic.
            let validated = dry_run_engine.catalog.sources.get(&source.name);
            let validated = validated.and_then(|source| source.view.as_ref());
            owns_topic = ensured.is_new || validated.is_some_and(|view| view.owns_topic);
            // As in ksqlDB, create the topic before registering its schemas, because topic creation
            // can be rejected.
            let format = &source.format;
            let uses_registry =
                format.key.kind.uses_registry() || format.value.kind.uses_registry();
            // Queries inherit the replication factor, which the cluster may have chosen.
            let has_other_replicas = topics.values().any(|size| size.replicas != source.replicas);
            if uses_registry || has_other_replicas {
                engine.topics.extend(topics.clone());
                plan = plan_statement(engine, parsed).await?;
            }
        }
        if let Some(view) = plan.source.as_mut().and_then(|source| source.view.as_mut()) {
            view.owns_topic |= owns_topic;
        }
        topics::confirm_window_retention(server, &mut plan).await?;
        if deletes_leftovers && let (Some(query), Some(sink)) = (&mut plan.query, &plan.source) {
            server.wait_for_writers(&sink.format.topic).await;
            query.leftovers = Some(find_leftovers(&server.admin, &sink.format.topic).await?);
        }
    }
    if let Some(query) = &mut plan.query {
        query.is_paused = server.query(&query.id).is_some_and(|replaced| replaced.is_paused());
    }
    Ok(Command {
        id: command_id(command),
        statement: format!("{};", command.text()),
        properties: session.properties.clone(),
        topics,
        planned: Some(CommandPlan { plan: Ok(plan), read_offset: after, target_offset: None }),
        principal: Rights::of(server, session)?.map(|rights| rights.principal),
    })
}

async fn plan_statement(
    mut engine: Engine,
    parsed: &ParsedStatement,
) -> Result<StatementPlan, ApiError> {
    let statement = parsed.clone();
    // Schema lookups may block.
    let planned = tokio::task::spawn_blocking(move || engine.plan(&statement))
        .await
        .map_err(|error| planning_failed(&error))?;
    planned.map_err(|error| ApiError::from(error.error).in_statement(&parsed.text))
}

fn planning_failed(error: &JoinError) -> ApiError {
    ApiError::new(SERVER_ERROR, format!("Error while planning: {error}"))
}

/// Writes the commands for a statement and waits until this server has applied them.
pub(super) async fn run(
    server: &Arc<Server>,
    command: &Parsed,
    session: &Session,
    dry_run_engine: &Engine,
) -> Result<Json, ApiError> {
    if let Parsed::Statement(parsed) = command
        && let Statement::Terminate(id) = &parsed.statement
        && !session.is_rebuild_checked
        && let Some(name) = views::find_rebuilding(server, id.as_deref()).await
    {
        let message = format!(
            "The view {name} is being rebuilt, so its topic has rows of two queries. Wait until it is \
             RUNNING, or pause, replace or drop it."
        );
        return Err(ApiError::for_statement(message, &parsed.text));
    }
    let replaced = match command {
        Parsed::Statement(parsed) if server.log.is_some() => {
            server.metastore().engine.replaced_view_query(&parsed.statement)
        }
        _ => None,
    };
    let Some(replaced) = replaced else {
        return write(server, command, session, dry_run_engine).await;
    };
    // The rows that a view's query leaves behind are known only once it has stopped on all servers.
    // The first plan is discarded, and only shows that the replacement will be accepted.
    build_command(server, command, session, dry_run_engine, None).await?;
    let terminate = session.parse(server, &format!("TERMINATE {};", quoted(&replaced)))?;
    let server = Arc::clone(server);
    let command = command.clone();
    let session = Session { is_rebuild_checked: true, ..session.clone() };
    let dry_run_engine = dry_run_engine.clone();
    // Use a separate task so that the view does not stay terminated if the client disconnects.
    let replacing = tokio::spawn(async move {
        let mut terminating = session.clone();
        terminating.properties.insert(PRECEDES_REPLACEMENT.to_owned(), "true".to_owned());
        write(&server, &terminate[0], &terminating, &dry_run_engine).await?;
        write(&server, &command, &session, &dry_run_engine).await
    });
    replacing.await.map_err(|error| planning_failed(&error))?
}

/// Writes a command and waits until this server has applied it.
async fn write(
    server: &Arc<Server>,
    command: &Parsed,
    session: &Session,
    dry_run_engine: &Engine,
) -> Result<Json, ApiError> {
    let Some(log) = &server.log else {
        return Err(ApiError::for_statement(
            "This server runs statements from a file: requests cannot change anything",
            command.text(),
        ));
    };
    let timeout = keys::millis(
        &server.metastore().engine.settings,
        "ksql.server.command.response.timeout.ms",
    );
    let (mut before, mut written, mut offset, mut outcome);
    loop {
        if let Some(reason) = server.newer_release_error() {
            return Err(ApiError::for_statement(reason, command.text()));
        }
        before = server.metastore();
        written = build_command(server, command, session, dry_run_engine, None).await?;
        if !Arc::ptr_eq(&before, &server.metastore()) {
            // The topic to delete must come from the catalog for which the command was built.
            continue;
        }
        offset = log.append(&written).await?;
        outcome = server.wait_until_applied(offset, timeout).await;
        match &outcome {
            // Another server wrote a command first, so plan again with its change.
            Some(outcome) if outcome.status == VOID => {}
            _ => break,
        }
    }
    let dropped = match command {
        Parsed::Statement(parsed) => topic_to_delete(&parsed.statement, &before.engine),
        _ => None,
    };
    if outcome.is_none() {
        tokio::spawn(finish_later(
            Arc::clone(server),
            command.clone(),
            Session { effects: Effects::default(), ..session.clone() },
            dry_run_engine.clone(),
            offset,
            dropped.clone(),
        ));
    }
    let (status, message, query) = match outcome {
        Some(outcome) if outcome.status == "ERROR" => {
            return Err(ApiError::for_statement(outcome.message, command.text()));
        }
        Some(outcome) => {
            session.effects.add(Status::Success, outcome.changes);
            if let Some(source) = dropped {
                // Use a separate task so that the deletion continues if the client disconnects.
                let effects = session.effects.clone();
                let deleting = tokio::spawn(delete_topic(Arc::clone(server), source, effects));
                let ended =
                    |error| ApiError::new(SERVER_ERROR, format!("Topic not deleted: {error}"));
                deleting.await.map_err(ended)??;
            }
            if let Some(query) = outcome.query.as_ref().and_then(|id| server.query(id)) {
                query.wait_until_started().await;
            }
            (outcome.status, outcome.message, outcome.query)
        }
        None => (QUEUED, "Statement written to command topic".to_owned(), None),
    };
    let warnings = match (&query, command) {
        (Some(id), Parsed::Statement(parsed)) => {
            let plan = written.planned.and_then(|planned| planned.plan.ok()).unwrap_or_default();
            let statement = &parsed.statement;
            let lifetimes = notices::for_lifetimes(&before.engine, session, statement, plan).await;
            notices::for_persistent_query(server, session, id, statement).await.and(lifetimes)
        }
        _ => Notices::default(),
    };
    let status = object([
        ("status", text(status)),
        ("message", text(message)),
        ("queryId", Json::text_or_null(query)),
    ]);
    Ok(object([
        ("@type", text("currentStatus")),
        ("commandId", text(written.id)),
        ("commandStatus", status),
        ("commandSequenceNumber", number(offset)),
        ("warnings", warnings.to_json()),
    ]))
}

/// Returns true for the response to a command that has been written but has not run yet.
pub(super) fn is_queued(entity: &Json) -> bool {
    let status = entity.get("commandStatus").and_then(|status| status.get("status"));
    status.and_then(Json::as_str) == Some(QUEUED)
}

/// Returns the stream, table or view whose topic the statement deletes.
pub(crate) fn topic_to_delete(statement: &Statement, engine: &Engine) -> Option<Arc<Source>> {
    let source = engine.catalog.sources.get(statement.source()?).cloned();
    match statement {
        Statement::Drop { deletes_topic: true, .. } => source,
        Statement::Drop { .. } | Statement::DropView { .. } => {
            source.filter(|source| source.owns_topic())
        }
        _ => None,
    }
}

/// Finishes a command after it has been reported to the client as queued. Resubmits the command if
/// it is void, and deletes a dropped source's topic only after the drop has been applied.
fn finish_later(
    server: Arc<Server>,
    command: Parsed,
    session: Session,
    dry_run_engine: Engine,
    offset: i64,
    dropped: Option<Arc<Source>>,
) -> Pin<Box<dyn Future<Output = ()> + Send>> {
    Box::pin(async move {
        let Some(outcome) = server.wait_until_applied(offset, Duration::MAX).await else { return };
        let effects = &session.effects;
        let finished = match outcome.status {
            VOID => match run(&server, &command, &session, &dry_run_engine).await {
                // Another call of this function records the outcome.
                Ok(entity) if is_queued(&entity) => return,
                result => result.map(drop),
            },
            "ERROR" => Err(ApiError::for_statement(outcome.message, command.text())),
            _ => {
                effects.add(Status::Success, outcome.changes);
                match dropped {
                    Some(source) => {
                        delete_topic(Arc::clone(&server), source, effects.clone()).await
                    }
                    None => Ok(()),
                }
            }
        };
        if let Some(change) = Change::from_statement(&command) {
            change.record(&server, &session.caller, effects.clone(), finished.as_ref().err());
        }
        if let Err(error) = finished {
            let statement = command.text();
            tracing::warn!(statement, message = error.message, "a queued statement was rejected");
        }
    })
}

/// Deletes a dropped source's topic and schema registry subjects. Waits for its queries first,
/// because they flush their output when they stop.
async fn delete_topic(
    server: Arc<Server>,
    source: Arc<Source>,
    effects: Effects,
) -> Result<(), ApiError> {
    server.wait_for_writers(&source.format.topic).await;
    let topic = TopicRef::Name(source.format.topic.clone());
    let record = |status, kind: &str, name: &str| {
        effects.add(status, [Resource::new(kind, name).with_change("delete")]);
    };
    let record_topic = |status| record(status, Resource::TOPIC, &source.format.topic);
    let deleted = server.admin.delete_topics(&[topic]).await;
    for (_, outcome) in deleted.inspect_err(|_| record_topic(Status::Unknown))? {
        record_topic(match &outcome {
            Ok(_) => Status::Success,
            Err(error) => Outcome::from_error_code(error.code).status,
        });
        if let Err(error) = outcome {
            let message = format!(
                "{} was dropped, but its topic {} could not be deleted: {error}",
                source.name, source.format.topic
            );
            return Err(ApiError::new(BAD_STATEMENT, message));
        }
    }
    if source.has_whole_values() {
        topics::wait_until_deleted(&server, &source.format.topic).await;
    }
    let format = &source.format;
    for (part, kind) in [("key", format.key.kind), ("value", format.value.kind)] {
        if !kind.uses_registry() {
            continue;
        }
        let schemas = server.metastore().engine.schemas.clone();
        let subject = format!("{}-{part}", format.topic);
        let name = subject.clone();
        let deleted = tokio::task::spawn_blocking(move || schemas.delete(&name)).await;
        let deleted = deleted.unwrap_or_else(|error| Err(error.to_string()));
        // The registry may have deleted the subject although its response was lost.
        record(
            if deleted.is_ok() { Status::Success } else { Status::Unknown },
            "subject",
            &subject,
        );
        if let Err(reason) = deleted {
            let message = format!(
                "{} was dropped with its topic. Could not clean up the schema registry for topic: {}: {reason}",
                source.name, format.topic
            );
            return Err(ApiError::new(BAD_STATEMENT, message));
        }
    }
    Ok(())
}
