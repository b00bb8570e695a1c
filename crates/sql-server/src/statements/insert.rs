//! `INSERT … VALUES`, which converts rows to records and keeps many records in flight at once.

use std::collections::VecDeque;
use std::sync::Arc;

use ottla_client::ProducerRecord;
use ottla_client::producer::Delivery;
use ottla_sql::engine::InsertedRecord;
use ottla_sql::expression::Settings;
use ottla_sql::parser::request::Command as Parsed;
use ottla_sql::parser::syntax::Statement;

use super::{Session, is_for_the_session};
use crate::error::{Refusal, SERVER_ERROR};
use crate::server::{Known, Server};

/// Maximum number of unacknowledged records.
const IN_FLIGHT_MAX: usize = 500;

const DISABLED: &str = "The server has disabled INSERT INTO ... VALUES functionality. To enable it, restart your ksqlDB \
                        server with 'ksql.insert.into.values.enabled'=true";

/// Unacknowledged records, oldest first.
#[derive(Default)]
pub(crate) struct InFlight(VecDeque<Result<Delivery, Refusal>>);

impl InFlight {
    /// Returns how many more records can be added.
    pub fn room(&self) -> usize {
        IN_FLIGHT_MAX.saturating_sub(self.0.len())
    }

    /// Starts producing a record. An error is queued too, so that outcomes stay in order.
    pub async fn add(&mut self, server: &Server, record: Result<InsertedRecord, Refusal>) {
        let sent = match record {
            Ok(InsertedRecord { topic, key, value, timestamp }) => {
                let timestamp = Some(timestamp);
                let record =
                    ProducerRecord { topic, key, value, timestamp, ..ProducerRecord::default() };
                server.producer.send(record).await.map_err(Refusal::from)
            }
            Err(refusal) => Err(refusal),
        };
        self.0.push_back(sent);
    }

    /// Waits for the oldest record's outcome, or returns `None` if the queue is empty. This method
    /// is cancel safe.
    pub async fn next(&mut self) -> Option<Result<(), Refusal>> {
        if let Ok(delivery) = self.0.front_mut()? {
            let written = delivery.await;
            self.0.pop_front();
            return Some(written.map(drop).map_err(Refusal::from));
        }
        self.0.pop_front().map(|refused| refused.map(drop))
    }
}

/// Returns true if a request contains only `INSERT … VALUES` and session statements.
pub(super) fn are_all(parsed: &[Parsed]) -> bool {
    let is_insert = |statement: &Statement| matches!(statement, Statement::InsertValues { .. });
    let mut statements = parsed.iter().map(|command| match command {
        Parsed::Statement(parsed) => {
            is_insert(&parsed.statement) || is_for_the_session(&parsed.statement)
        }
        _ => false,
    });
    statements.all(|is_one| is_one)
}

/// Returns the engine's settings with the session's overrides applied.
pub(crate) fn settings_of(known: &Known, session: &Session) -> Settings {
    let mut settings = known.engine.settings.clone();
    settings.extend(session.properties.clone());
    settings
}

/// Executes a request's inserts. All records are built before the first is produced.
pub(super) async fn run(
    server: &Arc<Server>,
    parsed: Vec<Parsed>,
    mut session: Session,
) -> Result<(), Refusal> {
    let own = Arc::clone(server);
    let make = move || {
        let known = own.known();
        let mut settings = settings_of(&known, &session);
        let mut made = Vec::new();
        let mut is_disabled = None;
        for command in &parsed {
            let Parsed::Statement(parsed) = command else { continue };
            let Statement::InsertValues { target, columns, values } = &parsed.statement else {
                session.note(&parsed.statement)?;
                settings = settings_of(&known, &session);
                continue;
            };
            let refused = |message: &str| Refusal::of_statement(message, &parsed.text);
            let record = known.engine.inserted(target, columns, values, &settings);
            made.push((record.map_err(|error| refused(&error.message))?, parsed.text.clone()));
            if !session.is_on(&own, "ksql.insert.into.values.enabled") {
                is_disabled = is_disabled.or_else(|| Some(refused(DISABLED)));
            }
        }
        is_disabled.map_or(Ok(made), Err)
    };
    // Schema lookups may block.
    let made = tokio::task::spawn_blocking(make)
        .await
        .map_err(|error| Refusal::new(SERVER_ERROR, format!("Error while inserting: {error}")))?;
    let mut in_flight = InFlight::default();
    let mut texts = VecDeque::new();
    let mut made = made?.into_iter();
    loop {
        if in_flight.room() > 0
            && let Some((record, text)) = made.next()
        {
            in_flight.add(server, Ok(record)).await;
            texts.push_back(text);
            continue;
        }
        let Some(outcome) = in_flight.next().await else { return Ok(()) };
        let text = texts.pop_front().unwrap_or_default();
        outcome.map_err(|refusal| Refusal::of_statement(refusal.message, &text))?;
    }
}
