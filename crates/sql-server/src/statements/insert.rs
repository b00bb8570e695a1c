//! `INSERT … VALUES`, which converts rows to records and keeps many records in flight at once.

use std::collections::VecDeque;
use std::ops::Range;
use std::sync::Arc;

use ottla_client::ProducerRecord;
use ottla_client::producer::Delivery;
use ottla_sql::engine::InsertedRecord;
use ottla_sql::expression::Settings;
use ottla_sql::json::Json;
use ottla_sql::parser::request::Command as Parsed;
use ottla_sql::parser::syntax::Statement;

use super::connectors::warning;
use super::{Session, is_session_statement};
use crate::error::{ApiError, SERVER_ERROR};
use crate::server::{Metastore, Server};

/// Maximum number of unacknowledged records.
const IN_FLIGHT_MAX: usize = 500;

const DISABLED: &str = "The server has disabled INSERT INTO ... VALUES functionality. To enable it, restart your ksqlDB \
                        server with 'ksql.insert.into.values.enabled'=true";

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
    pub async fn next(&mut self) -> Option<Result<(), ApiError>> {
        if let Ok(delivery) = self.0.front_mut()? {
            let written = delivery.await;
            self.0.pop_front();
            return Some(written.map(drop).map_err(ApiError::from));
        }
        self.0.pop_front().map(|error| error.map(drop))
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
    settings.extend(session.properties.clone());
    settings
}

/// Executes a request's inserts, and returns the first warning. All records are built before the
/// first is produced.
pub(super) async fn run(
    server: &Arc<Server>,
    parsed: Vec<Parsed>,
    mut session: Session,
) -> Result<Option<Json>, ApiError> {
    let owned_server = Arc::clone(server);
    let make = move || {
        let metastore = owned_server.metastore();
        let mut settings = effective_settings(&metastore, &session);
        let mut records = Vec::new();
        let mut is_disabled = None;
        let mut first_warning = None;
        for command in &parsed {
            let Parsed::Statement(parsed) = command else { continue };
            let Statement::InsertValues { target, columns, rows } = &parsed.statement else {
                session.apply(&parsed.statement)?;
                settings = effective_settings(&metastore, &session);
                continue;
            };
            let rejection = |message: &str| ApiError::for_statement(message, &parsed.text);
            let text: Arc<str> = parsed.text.as_str().into();
            for values in rows {
                let record =
                    metastore.engine.build_insert_record(target, columns, values, &settings);
                records
                    .push((record.map_err(|error| rejection(&error.message))?, Arc::clone(&text)));
            }
            first_warning = first_warning.or_else(|| {
                let mut values = rows.iter().flatten();
                values.find_map(|value| metastore.engine.insert_warning(value, &settings))
            });
            if !session.is_enabled(&owned_server, "ksql.insert.into.values.enabled") {
                is_disabled = is_disabled.or_else(|| Some(rejection(DISABLED)));
            }
        }
        is_disabled.map_or(Ok((records, first_warning)), Err)
    };
    // Schema lookups may block.
    let made = tokio::task::spawn_blocking(make)
        .await
        .map_err(|error| ApiError::new(SERVER_ERROR, format!("Error while inserting: {error}")))?;
    let (records, first_warning) = made?;
    produce(server, records).await?;
    Ok(first_warning.map(warning))
}

/// Produces records, each of which comes with its statement. After a failure, this function waits
/// for the records in flight, so that the error can say which were written.
async fn produce(
    server: &Server,
    records: Vec<(InsertedRecord, Arc<str>)>,
) -> Result<(), ApiError> {
    let (records, texts): (Vec<_>, Vec<_>) = records.into_iter().unzip();
    let mut records = records.into_iter();
    let mut in_flight = InFlight::default();
    let mut finished = 0;
    let mut written: Vec<Range<usize>> = Vec::new();
    let mut failure = None;
    loop {
        if failure.is_none()
            && in_flight.remaining_capacity() > 0
            && let Some(record) = records.next()
        {
            in_flight.add(server, Ok(record)).await;
            continue;
        }
        match in_flight.next().await {
            Some(Ok(())) => match written.last_mut() {
                Some(last) if last.end == finished => last.end += 1,
                _ => written.push(finished..finished + 1),
            },
            Some(Err(error)) => failure = failure.or(Some((finished, error.message))),
            None => break,
        }
        finished += 1;
    }
    let Some((index, mut message)) = failure else { return Ok(()) };
    if texts.len() > 1 {
        message = format!("{message}\n{}", describe_written(&written, texts.len()));
    }
    Err(ApiError::for_statement(message, &texts[index]))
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
    format!("Of the {count} rows, only these were written: {}.", numbers.join(", "))
}
