//! Handles statement requests. All statements in a request are validated before the first is
//! executed.
//!
//! A server that runs a queries file rejects all other state-changing statements.

mod access;
mod assert;
pub(crate) mod audit;
pub(crate) mod choices;
mod connectors;
mod describe;
mod distribute;
mod dropped_rows;
mod headless;
pub(crate) mod insert;
mod queries;
mod repair;
mod session;
mod show;
mod statistics;
mod topics;
mod undeclared;
mod views;
mod writes;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_audit::Effects;
use ottla_sql::SqlState;
use ottla_sql::engine::TopicSize;
use ottla_sql::json::Json;
use ottla_sql::parser::request::{Command as Parsed, Request};
use ottla_sql::parser::syntax::Statement;
use ottla_sql::schemas::DryRunSchemas;
use ottla_sql::{Engine, StatementOutcome};

use crate::error::{ApiError, BAD_REQUEST, COMMAND_TIMEOUT, QUERY_ENDPOINT, SERVER_ERROR};
use crate::json::{object, text};
use crate::keys;
use crate::rights::{self, Action, Rights, Scope};
use crate::select;
use crate::server::Server;
pub(crate) use access::check_readable;
use audit::Change;
pub(crate) use distribute::topic_to_delete;
pub(crate) use headless::run_file;
pub(crate) use queries::is_push_id;
pub(crate) use session::{
    PARAMETERS, PARTITIONS, ROW_REQUEST, SKIPS_FORWARDING, Session, check_overrides,
};
pub(crate) use writes::Writes;

/// How long to wait for the command in a request's `commandSequenceNumber`.
const COMMAND_WAIT_TIMEOUT: Duration = Duration::from_secs(5);

/// Executes a request's statements. Returns one entity per statement, except for `INSERT … VALUES`,
/// `FLUSH` and session statements.
pub(crate) async fn run(
    server: &Arc<Server>,
    statements: &str,
    session: Session,
) -> Result<Vec<Json>, ApiError> {
    if let Some(number) = session.command_offset
        && server.wait_until_applied(number, COMMAND_WAIT_TIMEOUT).await.is_none()
    {
        return Err(ApiError::new(
            COMMAND_TIMEOUT,
            format!(
                "Timed out while waiting for a previous command to execute. command sequence number: {number}"
            ),
        ));
    }
    let parsed = session.parse(server, statements)?;
    run_parsed(server, parsed, session).await
}

/// Like [`run`], for statements that have passed [`check_overrides`].
pub(crate) async fn run_parsed(
    server: &Arc<Server>,
    parsed: Vec<Parsed>,
    session: Session,
) -> Result<Vec<Json>, ApiError> {
    let restricted = Rights::of(server, &session)?
        .map(|rights| (rights, parsed.iter().map(Parsed::text).collect::<Vec<_>>().join("\n")));
    let mut response = Box::pin(run_unfiltered(server, parsed, session)).await;
    if let Some((rights, written)) = restricted {
        rights::filter_response(server, rights, &written, &mut response).await;
    }
    response
}

async fn run_unfiltered(
    server: &Arc<Server>,
    parsed: Vec<Parsed>,
    mut session: Session,
) -> Result<Vec<Json>, ApiError> {
    if parsed.is_empty() {
        return Err(ApiError::new(BAD_REQUEST, "The request has no statement"));
    }
    if insert::has_only_inserts(&parsed) {
        return insert::run(server, parsed, session).await.map(|()| Vec::new());
    }
    // Statements such as SHOW QUERIES must work even while the cluster is unavailable.
    let needs_topics = parsed.iter().any(|command| matches!(command, Parsed::Statement(_)));
    let topics = if needs_topics { server.topics().await? } else { BTreeMap::new() };
    let changes: Vec<Option<Change>> = parsed.iter().map(Change::from_statement).collect();
    let (dry_run_engine, parsed) = match validate(server, parsed, topics, &mut session).await {
        Ok(validated) => validated,
        Err(error) => {
            for change in changes.into_iter().flatten() {
                change.record(server, &session.caller, Effects::default(), Some(&error));
            }
            return Err(error);
        }
    };
    let mut results = Vec::new();
    for (statement, change) in parsed.iter().zip(changes) {
        let caller = session.caller.clone();
        let effects = Effects::default();
        session.effects = effects.clone();
        let execution = Box::pin(execute(server, statement, &mut session, &dry_run_engine));
        let result = match change {
            Some(change) => {
                let is_queued =
                    |entity: &Option<Json>| entity.as_ref().is_some_and(distribute::is_queued);
                change.run(server, caller, effects, execution, is_queued).await
            }
            None => execution.await,
        };
        match result {
            Ok(entity) => results.extend(entity),
            Err(mut error) => {
                if let Some((_, entities)) = &mut error.statement {
                    *entities = results;
                }
                return Err(error);
            }
        }
    }
    Ok(results)
}

/// Checks that the statements are valid and authorized.
async fn validate(
    server: &Arc<Server>,
    parsed: Vec<Parsed>,
    topics: BTreeMap<String, TopicSize>,
    session: &mut Session,
) -> Result<(Engine, Vec<Parsed>), ApiError> {
    views::infer_inputs(server, &parsed, session).await?;
    let inputs = undeclared::persistent_inputs(parsed.iter().filter_map(|command| match command {
        Parsed::Statement(parsed) => Some(&parsed.statement),
        _ => None,
    }));
    let (dry_run_engine, parsed) = match dry_run(server, parsed, topics, session, None).await {
        Ok(checked) => checked,
        Err(error) => {
            return Err(undeclared::with_declaration_hint(server, session, &inputs, error).await);
        }
    };
    access::check_authorization(server, &dry_run_engine, &parsed).await?;
    Ok((dry_run_engine, parsed))
}

/// Validates all statements on a copy of the engine, without side effects. `earlier` is present
/// for a statement of a queries file.
async fn dry_run(
    server: &Arc<Server>,
    parsed: Vec<Parsed>,
    topics: BTreeMap<String, TopicSize>,
    session: &Session,
    earlier: Option<headless::EarlierRun>,
) -> Result<(Engine, Vec<Parsed>), ApiError> {
    let mut dry_run_engine = server.metastore().engine.clone();
    dry_run_engine.schemas = Arc::new(DryRunSchemas::new(dry_run_engine.schemas.clone()));
    dry_run_engine.topics = topics;
    let rights = Rights::of(server, session)?;
    let mut session = session.clone();
    let limit =
        keys::number::<usize>(&server.config.settings, "ksql.query.persistent.active.limit");
    let check = move || {
        for command in &parsed {
            let Parsed::Statement(statement) = command else { continue };
            let to_error =
                |error: ottla_sql::Error| ApiError::from(error).in_statement(&statement.text);
            if let Statement::Select(_) = statement.statement {
                return Err(ApiError {
                    code: QUERY_ENDPOINT,
                    ..ApiError::for_statement(
                        "The following statement types should be issued to the websocket endpoint '/query':\n\t* PRINT\n\t* SELECT",
                        &statement.text,
                    )
                });
            }
            session.apply(&statement.statement)?;
            if let Some(rights) = &rights {
                let scope = Scope::new(rights, &dry_run_engine).with_session(&session);
                let scope = scope.with_topics(Some(&dry_run_engine.topics));
                let checked = scope.check(Action::Command(command));
                checked.map_err(|error| error.in_statement(&statement.text))?;
            }
            if is_session_statement(&statement.statement)
                || matches!(statement.statement, Statement::Assert(_) | Statement::Explain(_))
            {
                continue;
            }
            if let Statement::Terminate(Some(id)) | Statement::ExplainQuery(id) =
                &statement.statement
                && queries::is_push_id(&dry_run_engine, id)
            {
                continue;
            }
            let owned_server = session.apply_to(&mut dry_run_engine);
            if let Some(earlier) = earlier {
                earlier.prepare(&mut dry_run_engine, statement);
            }
            access::check_deletable(&dry_run_engine, &statement.statement).map_err(to_error)?;
            let outcome = dry_run_engine.execute(statement).map_err(to_error);
            if let (Statement::Create(create), Ok(_)) = (&statement.statement, &outcome) {
                dry_run_engine.materialize(&create.name).map_err(to_error)?;
            }
            if let Ok(StatementOutcome::Query(query)) = &outcome {
                dry_run_engine.check_partitions(query).map_err(to_error)?;
                access::check_writable(&dry_run_engine, &query.sink_topic).map_err(to_error)?;
            }
            dry_run_engine.settings = owned_server;
            let running = dry_run_engine.running.len();
            if let (StatementOutcome::Query(_), Some(limit)) = (outcome?, limit)
                && running > limit
            {
                return Err(ApiError::for_statement(
                    format!(
                        "Not executing statement(s) as it would cause the number of active, persistent queries to exceed \
                     the configured limit. Use the TERMINATE command to terminate existing queries. Configured limit: \
                     {limit}."
                    ),
                    &statement.text,
                ));
            }
        }
        Ok((dry_run_engine, parsed))
    };
    // Schema lookups may block.
    tokio::task::spawn_blocking(check)
        .await
        .map_err(|error| ApiError::new(SERVER_ERROR, format!("Error while checking: {error}")))?
}

fn is_session_statement(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::Set(..) | Statement::Unset(_) | Statement::Define(..) | Statement::Undefine(_)
    )
}

async fn execute(
    server: &Arc<Server>,
    command: &Parsed,
    session: &mut Session,
    dry_run_engine: &Engine,
) -> Result<Option<Json>, ApiError> {
    // The rights and the catalog may have changed since the request was validated.
    rights::authorize(server, session, &server.metastore().engine, Action::Command(command))
        .await
        .map_err(|error| error.in_statement(command.text()))?;
    let entity = match command {
        Parsed::Statement(parsed) => match &parsed.statement {
            statement if is_session_statement(statement) => {
                session.apply(statement)?;
                None
            }
            Statement::InsertValues { .. } => {
                insert::run(server, vec![command.clone()], session.clone()).await?;
                None
            }
            Statement::Assert(assertion) => Some(assert::run(server, assertion, session).await?),
            Statement::Terminate(Some(id))
                if queries::is_push_id(&server.metastore().engine, id) =>
            {
                Some(queries::terminate_push(server, session, id, &parsed.text).await?)
            }
            Statement::ExplainQuery(id) if queries::is_push_id(&server.metastore().engine, id) => {
                Some(queries::explain_push(server, session, id, &parsed.text).await?)
            }
            Statement::Explain(_) | Statement::ExplainQuery(_) => {
                Some(describe::explain(server, parsed, session).await?)
            }
            _ => Some(distribute::run(server, command, session, dry_run_engine).await?),
        },
        Parsed::Request(request, statement) => match request {
            Request::Pause(_) | Request::Resume(_) | Request::AlterSystem(..) => {
                Some(distribute::run(server, command, session, dry_run_engine).await?)
            }
            Request::Flush => {
                select::flush(server, session)
                    .await
                    .map_err(|error| error.in_statement(statement))?;
                None
            }
            Request::Print(_) => {
                return Err(ApiError {
                    code: QUERY_ENDPOINT,
                    ..ApiError::for_statement(
                        "The following statement types should be issued to the websocket endpoint '/query':\n\t* PRINT\n\t* SELECT",
                        statement,
                    )
                });
            }
            _ => Some(handle_request(server, request, session, statement).await?),
        },
        other => {
            return Err(ApiError::for_statement("The statement is not supported", other.text())
                .with_state(SqlState::FeatureNotSupported));
        }
    };
    Ok(entity.map(|entity| with_statement(entity, command.text())))
}

async fn handle_request(
    server: &Arc<Server>,
    request: &Request,
    session: &Session,
    statement: &str,
) -> Result<Json, ApiError> {
    let outcome = match request {
        Request::Describe { name, is_extended } => {
            describe::source(server, session, name, *is_extended).await
        }
        Request::Views => Ok(views::show(server, session).await),
        Request::DescribeFunction(name) => describe::function(server, name),
        Request::CreateConnector { .. }
        | Request::DropConnector { .. }
        | Request::Connectors(_)
        | Request::ConnectorPlugins
        | Request::DescribeConnector(_) => connectors::run(server, request, session).await,
        _ => show::run(server, request, session).await,
    };
    outcome.map_err(|error| error.in_statement(statement))
}

/// Adds the statement's text to a response entity, after the type field.
fn with_statement(entity: Json, statement: &str) -> Json {
    let Json::Object(mut members) = entity else { return entity };
    let at = members.len().min(1);
    members.insert(at, ("statementText".to_owned(), text(format!("{statement};"))));
    if members.iter().all(|(name, _)| name != "warnings") {
        members.push(("warnings".to_owned(), Json::Array(Vec::new())));
    }
    Json::Object(members)
}

/// Creates a response entity that holds a named list.
fn list(kind: &str, name: &str, items: Vec<Json>) -> Json {
    object([("@type", text(kind)), (name, Json::Array(items))])
}
