//! `INSERT … VALUES`, which converts rows to records and keeps many records in flight at once.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use ottla_client::ProducerRecord;
use ottla_client::producer::{Delivery, RecordMetadata};
use ottla_sql::engine::InsertedRecord;
use ottla_sql::expression::Settings;
use ottla_sql::parser::request::Command as Parsed;
use ottla_sql::parser::syntax::{Expr, Statement};

use super::writes::Writes;
use super::{Session, is_session_statement};
use crate::error::{ApiError, BAD_REQUEST, BAD_STATEMENT, PARTLY_WRITTEN, SERVER_ERROR};
use crate::rights::{Action, Rights, Scope};
use crate::server::{Metastore, Server};

/// Maximum number of unacknowledged records.
const IN_FLIGHT_MAX: usize = 500;

/// The resolution of a record's timestamp.
const TIMESTAMP_UNIT: Duration = Duration::from_millis(1);

const DISABLED: &str = "The server has disabled INSERT INTO ... VALUES functionality. To enable it, restart your ksqlDB \
                        server with 'ksql.insert.into.values.enabled'=true";

const ENABLED_SETTING: &str = "ksql.insert.into.values.enabled";

/// The result of inserting several rows.
#[derive(Default)]
pub struct InsertOutcome {
    /// The indexes of the rows that were written.
    pub written: Vec<Range<usize>>,
    /// The index and the error of the first row that failed.
    pub failure: Option<(usize, ApiError)>,
}

/// Unacknowledged records, oldest first.
#[derive(Default)]
pub(crate) struct InFlight(VecDeque<Result<Delivery, ApiError>>);

impl InFlight {
    /// Returns how many more records can be added.
    pub fn remaining_capacity(&self) -> usize {
        IN_FLIGHT_MAX.saturating_sub(self.0.len())
    }

    /// Starts producing a record. An error is queued too, so that outcomes stay in order.
    pub async fn add(&mut self, server: &Server, record: Result<InsertedRecord, ApiError>) {
        let sent = match record {
            Ok(InsertedRecord { topic, key, value, timestamp }) => {
                let timestamp = Some(timestamp);
                let record =
                    ProducerRecord { topic, key, value, timestamp, ..ProducerRecord::default() };
                server.producer.send(record).await.map_err(ApiError::from)
            }
            Err(error) => Err(error),
        };
        self.0.push_back(sent);
    }

    /// Waits for the oldest record's outcome, or returns `None` if the queue is empty. This method
    /// is cancel safe.
    pub async fn next(&mut self) -> Option<Result<RecordMetadata, ApiError>> {
        let outcome = match self.0.front_mut()? {
            Ok(delivery) => delivery.await.map_err(ApiError::from),
            Err(error) => Err(error.clone()),
        };
        self.0.pop_front();
        Some(outcome)
    }
}

/// Returns true if a request contains only `INSERT … VALUES` and session statements.
pub(super) fn has_only_inserts(parsed: &[Parsed]) -> bool {
    let is_insert = |statement: &Statement| matches!(statement, Statement::InsertValues { .. });
    let mut statements = parsed.iter().map(|command| match command {
        Parsed::Statement(parsed) => {
            is_insert(&parsed.statement) || is_session_statement(&parsed.statement)
        }
        _ => false,
    });
    statements.all(|is_match| is_match)
}

/// Returns the engine's settings with the session's overrides applied.
pub(crate) fn effective_settings(metastore: &Metastore, session: &Session) -> Settings {
    let mut settings = metastore.engine.settings.clone();
    session.extend_settings(&mut settings);
    settings
}

/// Rejects a target that the caller may not write. The records must be built from the same `metastore`.
pub(crate) fn authorize(
    server: &Server,
    session: &Session,
    metastore: &Metastore,
    target: &str,
) -> Result<(), ApiError> {
    let Some(rights) = Rights::of(server, session)? else { return Ok(()) };
    Scope::new(&rights, &metastore.engine).check(Action::Insert(target))
}

/// Executes a request's inserts. All records are built before the first is produced.
///
/// A join orders the records of different topics by their timestamps, so a statement with another
/// target than the previous one gets a later time.
pub(super) async fn run(
    server: &Arc<Server>,
    parsed: Vec<Parsed>,
    mut session: Session,
) -> Result<(), ApiError> {
    let writes = session.writes.clone();
    let owned_server = Arc::clone(server);
    let make = move || {
        let metastore = owned_server.metastore();
        let mut settings = effective_settings(&metastore, &session);
        let mut records = Vec::new();
        let mut is_disabled = None;
        let mut previous_target = None;
        for command in &parsed {
            let Parsed::Statement(parsed) = command else { continue };
            let Statement::InsertValues { target, columns, rows } = &parsed.statement else {
                session.apply(&parsed.statement)?;
                settings = effective_settings(&metastore, &session);
                continue;
            };
            authorize(&owned_server, &session, &metastore, target)
                .map_err(|error| error.in_statement(&parsed.text))?;
            let rejection = |message: &str| ApiError::for_statement(message, &parsed.text);
            if previous_target.replace(target).is_some_and(|previous| previous != target) {
                std::thread::sleep(TIMESTAMP_UNIT);
            }
            let text: Arc<str> = parsed.text.as_str().into();
            let now_ms = (metastore.engine.function_context.now)();
            for values in rows {
                let record = metastore
                    .engine
                    .build_insert_record(target, columns, values, &settings, now_ms);
                records.push((
                    record.map_err(|error| ApiError::from(error).in_statement(&parsed.text))?,
                    Arc::clone(&text),
                ));
            }
            if !session.is_enabled(&owned_server, ENABLED_SETTING) {
                is_disabled = is_disabled.or_else(|| Some(rejection(DISABLED)));
            }
        }
        is_disabled.map_or(Ok(records), Err)
    };
    // Schema lookups may block.
    let made = tokio::task::spawn_blocking(make)
        .await
        .map_err(|error| ApiError::new(SERVER_ERROR, format!("Error while inserting: {error}")))?;
    let (records, texts): (Vec<_>, Vec<_>) = made?.into_iter().unzip();
    let InsertOutcome { written, failure } = produce(server, &writes, records).await;
    let Some((index, mut error)) = failure else {
        return Ok(());
    };
    if texts.len() > 1 {
        error.message += &format!("\n{}", describe_written(&written, texts.len()));
    }
    Err(ApiError { code: BAD_REQUEST, ..error }.in_statement(&texts[index]))
}

/// Inserts the rows that precede the first invalid one.
pub(crate) async fn write_rows(
    server: &Server,
    session: &Session,
    target: &str,
    columns: &[String],
    rows: Vec<Vec<Expr>>,
) -> InsertOutcome {
    if !session.is_enabled(server, ENABLED_SETTING) {
        let failure = Some((0, ApiError::new(BAD_STATEMENT, DISABLED)));
        return InsertOutcome { failure, ..InsertOutcome::default() };
    }
    let metastore = server.metastore();
    if let Err(error) = authorize(server, session, &metastore, target) {
        return InsertOutcome { failure: Some((0, error)), ..InsertOutcome::default() };
    }
    let settings = effective_settings(&metastore, session);
    let target = target.to_owned();
    let columns = columns.to_vec();
    let make = move || {
        let mut records = Vec::new();
        let now_ms = (metastore.engine.function_context.now)();
        for values in &rows {
            match metastore.engine.build_insert_record(&target, &columns, values, &settings, now_ms)
            {
                Ok(record) => records.push(record),
                Err(error) => return (records, Some(error.into())),
            }
        }
        (records, None)
    };
    // Schema lookups may block.
    let (records, rejection) = tokio::task::spawn_blocking(make).await.unwrap_or_else(|error| {
        (Vec::new(), Some(ApiError::new(SERVER_ERROR, format!("Error while inserting: {error}"))))
    });
    let rejection = rejection.map(|error| (records.len(), error));
    let InsertOutcome { written, failure } = produce(server, &session.writes, records).await;
    InsertOutcome { written, failure: failure.or(rejection) }
}

/// Produces records, and finishes those of one topic before it starts on another. After a failure,
/// this function waits for the records in flight, so that the outcome shows which were written.
async fn produce(server: &Server, writes: &Writes, records: Vec<InsertedRecord>) -> InsertOutcome {
    let mut records = records.into_iter().peekable();
    let mut in_flight = InFlight::default();
    let mut topic = None;
    let mut finished = 0;
    let mut written: Vec<Range<usize>> = Vec::new();
    let mut failure = None;
    loop {
        if failure.is_none()
            && in_flight.remaining_capacity() > 0
            && let Some(record) = records
                .next_if(|next| in_flight.0.is_empty() || topic.as_ref() == Some(&next.topic))
        {
            topic = Some(record.topic.clone());
            in_flight.add(server, Ok(record)).await;
            continue;
        }
        match in_flight.next().await {
            Some(Ok(record)) => {
                writes.add(record.partition, record.offset, server.admin.cluster().now_ms());
                match written.last_mut() {
                    Some(last) if last.end == finished => last.end += 1,
                    _ => written.push(finished..finished + 1),
                }
            }
            Some(Err(error)) => failure = failure.or(Some((finished, error))),
            None => break,
        }
        finished += 1;
    }
    InsertOutcome { written, failure }
}

/// Lists the written rows by number. A valid row fails too if it shares a batch with a rejected one.
fn describe_written(written: &[Range<usize>], count: usize) -> String {
    if written.is_empty() {
        return format!("None of the {count} rows was written.");
    }
    let numbers = |rows: &Range<usize>| match rows.len() {
        1 => rows.end.to_string(),
        _ => format!("{} to {}", rows.start + 1, rows.end),
    };
    let numbers: Vec<_> = written.iter().map(numbers).collect();
    format!("Of the {count} rows, {PARTLY_WRITTEN}: {}.", numbers.join(", "))
}
