//! Handles statement requests. All statements in a request are validated before the first is
//! executed.
//!
//! # Layout
//! - `session`: a request's settings and variables
//! - `distribute`: writing state-changing statements to the command topic
//! - `insert`: `INSERT … VALUES`
//! - `show`, `describe`: `SHOW`, `DESCRIBE` and `EXPLAIN`
//! - `repair`: queries from earlier releases that miss join matches
//! - `access`: read-only and unauthorized topics
//! - `assert`: waiting for topics and schemas
//! - `connectors`: statements that are forwarded to a Connect worker
//!
//! A server that runs a queries file rejects all other state-changing statements.

mod access;
mod assert;
mod connectors;
mod describe;
mod distribute;
pub(crate) mod insert;
mod repair;
mod session;
mod show;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use ottla_sql::engine::TopicSize;
use ottla_sql::json::Json;
use ottla_sql::parser::request::{Command as Parsed, Request};
use ottla_sql::parser::syntax::Statement;
use ottla_sql::schemas::DryRunSchemas;
use ottla_sql::{Engine, Outcome};

use crate::error::{
    BAD_REQUEST, COMMAND_TIMEOUT, QUERY_ENDPOINT, Refusal, SERVER_ERROR, StartError,
};
use crate::json::{object, text};
use crate::keys;
use crate::server::Server;
pub(crate) use session::{PARTITIONS, SKIPS_FORWARDING, Session};

/// How long to wait for the command in a request's `commandSequenceNumber`.
const COMMAND_WAIT: Duration = Duration::from_secs(5);

/// Executes a request's statements. Returns one entity per statement, except for `INSERT … VALUES`
/// and session statements.
pub(crate) async fn run(
    server: &Arc<Server>,
    statements: &str,
    mut session: Session,
) -> Result<Vec<Json>, Refusal> {
    if let Some(number) = session.command
        && server.applied(number, COMMAND_WAIT).await.is_none()
    {
        return Err(Refusal::new(
            COMMAND_TIMEOUT,
            format!(
                "Timed out while waiting for a previous command to execute. command sequence number: {number}"
            ),
        ));
    }
    let parsed = session.parse(server, statements)?;
    if parsed.is_empty() {
        return Err(Refusal::new(BAD_REQUEST, "The request has no statement"));
    }
    if insert::are_all(&parsed) {
        return insert::run(server, parsed, session).await.map(|()| Vec::new());
    }
    // Statements such as SHOW QUERIES must work even while the cluster is unavailable.
    let needs_topics = parsed.iter().any(|command| matches!(command, Parsed::Statement(_)));
    let topics = if needs_topics { server.topics().await? } else { BTreeMap::new() };
    let (trial, parsed) = rehearse(server, parsed, topics, &session).await?;
    access::check_rights(server, &trial, &parsed).await?;
    let mut answers = Vec::new();
    for statement in &parsed {
        match carry_out(server, statement, &mut session, &trial).await {
            Ok(answer) => answers.extend(answer),
            Err(mut refusal) => {
                if let Some((_, entities)) = &mut refusal.statement {
                    *entities = answers;
                }
                return Err(refusal);
            }
        }
    }
    Ok(answers)
}

/// Executes the statements in `ksql.queries.file`. A `SET` applies to the statements that follow
/// it.
pub(crate) async fn run_file(server: &Arc<Server>) -> Result<(), StartError> {
    let Some(path) = &server.config.queries_file else { return Ok(()) };
    let problem = || format!("cannot run the statements of {}", path.display());
    let text = std::fs::read_to_string(path)
        .map_err(|error| StartError::new(problem(), error).hint("specify a readable file"))?;
    let refused = |refusal: Refusal| StartError::new(problem(), refusal.message);
    let mut session = Session::default();
    for statement in session.parse(server, &text).map_err(refused)? {
        let topics = server.topics().await.map_err(|error| StartError::new(problem(), error))?;
        let (trial, parsed) =
            rehearse(server, vec![statement], topics, &session).await.map_err(refused)?;
        for statement in &parsed {
            if let Parsed::Statement(parsed) = statement
                && is_for_the_session(&parsed.statement)
            {
                session.note(&parsed.statement).map_err(refused)?;
                continue;
            }
            let command = distribute::command_of(server, statement, &session, &trial)
                .await
                .map_err(refused)?;
            let own = Arc::clone(server);
            let plan =
                command.planned.clone().and_then(|planned| planned.plan.ok()).unwrap_or_default();
            let applied = tokio::task::spawn_blocking(move || own.apply(&command, &plan))
                .await
                .map_err(|error| StartError::new(problem(), error))?;
            applied.map_err(|message| StartError::new(problem(), message))?;
        }
    }
    Ok(())
}

/// Validates all statements on a copy of the engine, without side effects.
async fn rehearse(
    server: &Arc<Server>,
    parsed: Vec<Parsed>,
    topics: BTreeMap<String, TopicSize>,
    session: &Session,
) -> Result<(Engine, Vec<Parsed>), Refusal> {
    let mut trial = server.known().engine.clone();
    trial.schemas = Arc::new(DryRunSchemas::over(trial.schemas.clone()));
    trial.topics = topics;
    let mut session = session.clone();
    let limit =
        keys::number::<usize>(&server.config.settings, "ksql.query.persistent.active.limit");
    let check = move || {
        for command in &parsed {
            let Parsed::Statement(statement) = command else { continue };
            let refused = |message: String| Refusal::of_statement(message, &statement.text);
            if let Statement::Select(_) = statement.statement {
                return Err(Refusal {
                    code: QUERY_ENDPOINT,
                    ..refused(
                        "The following statement types should be issued to the websocket endpoint '/query':\n\t* PRINT\n\t* SELECT"
                            .to_owned(),
                    )
                });
            }
            session.note(&statement.statement)?;
            if is_for_the_session(&statement.statement)
                || matches!(statement.statement, Statement::Assert(_) | Statement::Explain(_))
            {
                continue;
            }
            let own = session.apply_to(&mut trial);
            access::check_deleted(&trial, &statement.statement).map_err(refused)?;
            let outcome = trial.execute(statement).map_err(|error| refused(error.message));
            if let (Statement::Create(create), Ok(_)) = (&statement.statement, &outcome) {
                trial.materialize(&create.name).map_err(|error| refused(error.message))?;
            }
            if let Ok(Outcome::Query(query)) = &outcome {
                trial.check_partitions(query).map_err(|error| refused(error.message))?;
                access::check_written(&trial, &query.sink_topic).map_err(refused)?;
            }
            trial.settings = own;
            let running = trial.running.len();
            if let (Outcome::Query(_), Some(limit)) = (outcome?, limit)
                && running > limit
            {
                return Err(refused(format!(
                    "Not executing statement(s) as it would cause the number of active, persistent queries to exceed \
                     the configured limit. Use the TERMINATE command to terminate existing queries. Configured limit: \
                     {limit}."
                )));
            }
        }
        Ok((trial, parsed))
    };
    // Schema lookups may block.
    tokio::task::spawn_blocking(check)
        .await
        .map_err(|error| Refusal::new(SERVER_ERROR, format!("Error while checking: {error}")))?
}

fn is_for_the_session(statement: &Statement) -> bool {
    matches!(
        statement,
        Statement::Set(..) | Statement::Unset(_) | Statement::Define(..) | Statement::Undefine(_)
    )
}

async fn carry_out(
    server: &Arc<Server>,
    command: &Parsed,
    session: &mut Session,
    trial: &Engine,
) -> Result<Option<Json>, Refusal> {
    let answer = match command {
        Parsed::Statement(parsed) => match &parsed.statement {
            statement if is_for_the_session(statement) => {
                session.note(statement)?;
                None
            }
            Statement::InsertValues { .. } => {
                insert::run(server, vec![command.clone()], session.clone()).await?;
                None
            }
            Statement::Assert(assertion) => Some(assert::run(server, assertion, session).await?),
            Statement::Explain(_) | Statement::ExplainQuery(_) => {
                Some(describe::explain(server, parsed, session).await?)
            }
            _ => Some(distribute::run(server, command, session, trial).await?),
        },
        Parsed::Request(request, statement) => match request {
            Request::Pause(_) | Request::Resume(_) | Request::AlterSystem(..) => {
                Some(distribute::run(server, command, session, trial).await?)
            }
            Request::Print(_) => {
                return Err(Refusal {
                    code: QUERY_ENDPOINT,
                    ..Refusal::of_statement(
                        "The following statement types should be issued to the websocket endpoint '/query':\n\t* PRINT\n\t* SELECT",
                        statement,
                    )
                });
            }
            _ => Some(question(server, request, session, statement).await?),
        },
        other => return Err(Refusal::of_statement("The statement is not supported", other.text())),
    };
    Ok(answer.map(|answer| with_statement(answer, command.text())))
}

async fn question(
    server: &Arc<Server>,
    request: &Request,
    session: &Session,
    statement: &str,
) -> Result<Json, Refusal> {
    let refused = |refusal: Refusal| match refusal.statement {
        None if refusal.code == BAD_REQUEST => Refusal::of_statement(refusal.message, statement),
        _ => refusal,
    };
    let outcome = match request {
        Request::Describe { name, is_extended } => {
            describe::source(server, name, *is_extended).await
        }
        Request::DescribeFunction(name) => describe::function(server, name),
        Request::CreateConnector { .. }
        | Request::DropConnector { .. }
        | Request::Connectors(_)
        | Request::ConnectorPlugins
        | Request::DescribeConnector(_) => connectors::run(server, request, session).await,
        _ => show::run(server, request, session).await,
    };
    outcome.map_err(refused)
}

/// Adds the statement's text to a response entity, after the type field.
fn with_statement(answer: Json, statement: &str) -> Json {
    let Json::Object(mut members) = answer else { return answer };
    let at = members.len().min(1);
    members.insert(at, ("statementText".to_owned(), text(format!("{statement};"))));
    members.push(("warnings".to_owned(), Json::Array(Vec::new())));
    Json::Object(members)
}

/// Creates a response entity that holds a named list.
fn list(kind: &str, name: &str, items: Vec<Json>) -> Json {
    object([("@type", text(kind)), (name, Json::Array(items))])
}
