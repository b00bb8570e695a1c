//! `POST /inserts-stream`. The body's first line identifies the target stream, and each further
//! line is a row as a JSON object.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::{Body, BodyDataStream};
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures_util::stream::unfold;
use futures_util::{FutureExt as _, StreamExt as _};
use ottla_http_server::{BodyCharge, BodyError, body_deadline, check_json_size};
use ottla_java::decimal::{Decimal, Rounding};
use ottla_sql::Engine;
use ottla_sql::datum::Datum;
use ottla_sql::engine::InsertedRecord;
use ottla_sql::expression::Settings;
use ottla_sql::json::Json;
use ottla_sql::parser::syntax::Expr;
use ottla_sql::types::SqlType;
use ottla_text_files::JsonPieces;
use tokio::time::{Instant, timeout_at};

use super::respond;
use crate::error::{BAD_REQUEST, Refusal, SERVER_ERROR};
use crate::json::{number, text};
use crate::lines::Lines;
use crate::server::Server;
use crate::statements::Session;
use crate::statements::insert::{self, InFlight};

/// Reads lines from a streaming request body.
struct Rows {
    body: BodyDataStream,
    text: JsonPieces,
    lines: Lines,
    /// Covers the buffered bytes, and the lines that were returned last.
    charge: BodyCharge,
    /// The time at which the wait for the rest of a partial line began.
    line_started_at: Option<Instant>,
    /// The deadline for the next piece of a partial line. It is stored so that a canceled wait does not extend it.
    deadline: Option<Instant>,
    has_ended: bool,
}

impl Rows {
    fn new(body: Body) -> Self {
        Self {
            body: body.into_data_stream(),
            text: JsonPieces::default(),
            lines: Lines::default(),
            charge: BodyCharge::default(),
            line_started_at: None,
            deadline: None,
            has_ended: false,
        }
    }

    /// Returns up to `lines_max` available lines, or an empty list at the end of the body. This
    /// method is cancel safe.
    async fn next(&mut self, lines_max: usize) -> Result<Vec<Bytes>, String> {
        loop {
            let lines: Vec<_> = std::iter::from_fn(|| self.lines.next()).take(lines_max).collect();
            if !lines.is_empty() {
                self.line_started_at = None;
                return Ok(lines);
            }
            if self.has_ended {
                return Ok(self.lines.rest().into_iter().collect());
            }
            match self.next_piece().await.map_err(unreadable)? {
                Some(piece) => {
                    let text = self.text.add(&piece);
                    self.charge
                        .set(self.lines.buffered_bytes() + text.len())
                        .map_err(unreadable)?;
                    self.lines.add(&text)?;
                }
                None => {
                    self.lines.add(&self.text.end())?;
                    self.has_ended = true;
                }
            }
        }
    }

    /// Waits for more of the body. A stream may be idle between lines, but a partial line has the time limit of a body.
    async fn next_piece(&mut self) -> Result<Option<Bytes>, BodyError> {
        let buffered = self.lines.buffered_bytes();
        self.charge.set(buffered)?;
        let piece = if buffered == 0 {
            self.line_started_at = None;
            self.body.next().await
        } else {
            let started_at = *self.line_started_at.get_or_insert_with(Instant::now);
            let deadline =
                *self.deadline.get_or_insert_with(|| body_deadline(started_at, buffered));
            timeout_at(deadline, self.body.next()).await.map_err(|_| BodyError::Stalled)?
        };
        self.deadline = None;
        piece.transpose().map_err(|_| BodyError::Broken)
    }
}

fn unreadable(error: BodyError) -> String {
    format!("The body cannot be read: {error}")
}

pub(super) async fn run(server: &Arc<Server>, request: Request) -> Result<Response, Refusal> {
    let mut rows = Rows::new(request.into_body());
    let refused = |problem: String| Refusal::new(BAD_REQUEST, problem);
    let first = rows.next(1).await.map_err(refused)?.pop().unwrap_or_default();
    let first =
        parse_line(&first).map_err(|error| refused(format!("Invalid JSON in request: {error}")))?;
    let Some(target) = first.get("target").and_then(Json::as_str) else {
        return Err(refused("The first line has no 'target' field".to_owned()));
    };
    let session = Session::read(&first, "properties", &server.config)?;
    let target = name(target);
    let known = server.known();
    if !known.engine.catalog.sources.contains_key(&target) {
        return Err(refused(format!("Cannot insert values into an unknown stream: {target}")));
    }
    let settings = Arc::new(insert::settings_of(&known, &session));
    let inserts = Inserts {
        server: Arc::clone(server),
        target: Arc::new(target),
        settings,
        rows,
        is_read: false,
        in_flight: InFlight::default(),
        answered: 0,
    };
    let answers = unfold(inserts, |mut inserts| async move {
        let answers = inserts.answers().await?;
        Some((Ok::<_, Infallible>(Bytes::from(answers)), inserts))
    });
    Ok(respond(200, "application/vnd.ksqlapi.delimited.v1", Body::from_stream(answers)))
}

fn parse_line(line: &[u8]) -> Result<Json, String> {
    check_json_size(line).map_err(|error| error.to_string())?;
    Json::parse_exact(line).map_err(|error| error.to_string())
}

/// An insert stream, which acknowledges rows in the order in which they arrive.
struct Inserts {
    server: Arc<Server>,
    target: Arc<String>,
    settings: Arc<Settings>,
    rows: Rows,
    /// True once the last row was read.
    is_read: bool,
    in_flight: InFlight,
    answered: u64,
}

impl Inserts {
    /// Returns the next acknowledgments, or `None` after the last.
    async fn answers(&mut self) -> Option<String> {
        loop {
            let room = self.in_flight.room();
            tokio::select! {
                biased;
                Some(outcome) = self.in_flight.next() => {
                    let mut answers = self.answer(outcome);
                    while let Some(Some(outcome)) = self.in_flight.next().now_or_never() {
                        answers += &self.answer(outcome);
                    }
                    return Some(answers);
                }
                rows = self.rows.next(room), if !self.is_read && room > 0 => match rows {
                    Ok(rows) if !rows.is_empty() => self.insert(rows).await,
                    Ok(_) => self.is_read = true,
                    Err(problem) => {
                        // Tell the client, because the remaining rows will not be read.
                        let refusal = Refusal::new(BAD_REQUEST, problem);
                        self.in_flight.add(&self.server, Err(refusal)).await;
                        self.is_read = true;
                    }
                },
                else => return None,
            }
        }
    }

    fn answer(&mut self, outcome: Result<(), Refusal>) -> String {
        let status = if outcome.is_ok() { "ok" } else { "error" };
        let mut answer =
            vec![("status".to_owned(), text(status)), ("seq".to_owned(), number(self.answered))];
        self.answered += 1;
        if let Err(refusal) = outcome {
            answer.push(("error_code".to_owned(), number(refusal.code)));
            answer.push(("message".to_owned(), text(refusal.message)));
        }
        format!("{}\n", Json::Object(answer))
    }

    /// Starts producing the rows.
    async fn insert(&mut self, rows: Vec<Bytes>) {
        let known = self.server.known();
        let settings = Arc::clone(&self.settings);
        let target = Arc::clone(&self.target);
        let count = rows.len();
        // Schema lookups may block.
        let make = move || -> Vec<_> {
            rows.iter().map(|row| record(&known.engine, &settings, &target, row)).collect()
        };
        let made = tokio::task::spawn_blocking(make).await.unwrap_or_else(|error| {
            let refusal = Refusal::new(SERVER_ERROR, format!("Error while inserting: {error}"));
            vec![Err(refusal); count]
        });
        for record in made {
            self.in_flight.add(&self.server, record).await;
        }
    }
}

/// Normalizes an identifier as the parser does: to uppercase, unless it is in backticks.
fn name(written: &str) -> String {
    match written.strip_prefix('`').and_then(|name| name.strip_suffix('`')) {
        Some(exact) => exact.replace("``", "`"),
        None => written.to_uppercase(),
    }
}

/// Converts a JSON row to a record.
fn record(
    engine: &Engine,
    settings: &Settings,
    target: &str,
    line: &[u8],
) -> Result<InsertedRecord, Refusal> {
    let refused = |problem: String| Refusal::new(BAD_REQUEST, problem);
    let row = parse_line(line)
        .map_err(|error| refused(format!("Invalid JSON in inserts stream: {error}")))?;
    let source = engine.catalog.sources.get(target);
    let mut columns = Vec::new();
    let mut values = Vec::new();
    for (column, value) in row.members() {
        let column = name(column);
        let known =
            source.and_then(|source| source.columns.iter().find(|known| known.name == column));
        let kind = known.map(|known| &known.kind);
        if let Some(kind) = kind.filter(|kind| !fits(value, kind)) {
            return Err(refused(format!(
                "Can't coerce a field of type class {} into type {kind}",
                java_class(value)
            )));
        }
        values.push(expression(value, kind));
        columns.push(column);
    }
    let record = engine.inserted(target, &columns, &values, settings);
    record.map_err(|error| refused(error.message))
}

/// Returns true if a JSON value can be converted to the type. Fractional numbers are not valid
/// integers.
fn fits(value: &Json, kind: &SqlType) -> bool {
    match (value, kind) {
        (Json::Null, _) | (Json::Boolean(_), SqlType::Boolean) => true,
        (Json::Number(number), SqlType::Integer) => number.parse::<i32>().is_ok(),
        (Json::Number(number), SqlType::Bigint) => number.parse::<i64>().is_ok(),
        (Json::Number(_), SqlType::Double | SqlType::Decimal(..)) => true,
        (Json::String(text), SqlType::Decimal(..)) => Decimal::parse(text.trim()).is_some(),
        (Json::String(_), kind) => {
            kind.is_time() || matches!(kind, SqlType::String | SqlType::Bytes)
        }
        (Json::Array(elements), SqlType::Array(kind)) => {
            elements.iter().all(|element| fits(element, kind))
        }
        (Json::Object(members), SqlType::Map(_, kind)) => {
            members.iter().all(|(_, member)| fits(member, kind))
        }
        (Json::Object(members), SqlType::Struct(fields)) => members.iter().all(|(name, member)| {
            let known = fields.iter().find(|(field, _)| field.eq_ignore_ascii_case(name));
            known.is_none_or(|(_, kind)| fits(member, kind))
        }),
        _ => false,
    }
}

/// Returns the Java class name that ksqlDB uses in its error message.
fn java_class(value: &Json) -> &'static str {
    match value {
        Json::Null => "null",
        Json::Boolean(_) => "java.lang.Boolean",
        Json::Number(number) if number.parse::<i32>().is_ok() => "java.lang.Integer",
        Json::Number(number) if number.parse::<i64>().is_ok() => "java.lang.Long",
        Json::Integer(_) => "java.lang.Long",
        Json::Double(_) | Json::Number(_) => "java.lang.Double",
        Json::String(_) => "java.lang.String",
        Json::Array(_) => "io.vertx.core.json.JsonArray",
        Json::Object(_) => "io.vertx.core.json.JsonObject",
    }
}

/// Converts a JSON value to a literal of the given type. Unlike in `INSERT` statements, decimals
/// are rounded.
fn expression(value: &Json, kind: Option<&SqlType>) -> Expr {
    let literal = Expr::Literal;
    match (value, kind) {
        (Json::Null, _) => literal(Datum::Null),
        (Json::Number(number) | Json::String(number), Some(SqlType::Decimal(_, scale))) => {
            let scale = i32::try_from(*scale).unwrap_or(i32::MAX);
            let exact = Decimal::parse(number.trim());
            let rounded = exact.map(|exact| exact.with_scale(scale, Rounding::HalfUp));
            literal(rounded.map_or(Datum::Null, Datum::Decimal))
        }
        (Json::Boolean(value), _) => literal(Datum::Boolean(*value)),
        (Json::Number(number), _) => {
            let whole = number.parse::<i64>().ok();
            match (whole, whole.and_then(|whole| i32::try_from(whole).ok())) {
                (_, Some(small)) => literal(Datum::Integer(small)),
                (Some(large), None) => literal(Datum::Bigint(large)),
                _ => match (number.contains(['e', 'E']), Decimal::parse(number)) {
                    (false, Some(exact)) => literal(Datum::Decimal(exact)),
                    _ => literal(Datum::Double(number.parse().unwrap_or(f64::NAN))),
                },
            }
        }
        (Json::Integer(number), _) => literal(Datum::Bigint(*number)),
        (Json::Double(number), _) => literal(Datum::Double(*number)),
        (Json::String(text), _) => literal(Datum::text(text)),
        (Json::Array(elements), kind) => {
            let element = match kind {
                Some(SqlType::Array(element)) => Some(&**element),
                _ => None,
            };
            Expr::Array(elements.iter().map(|value| expression(value, element)).collect())
        }
        (Json::Object(members), Some(SqlType::Map(_, value_kind))) => Expr::Map(
            members
                .iter()
                .map(|(key, value)| {
                    (literal(Datum::text(key)), expression(value, Some(value_kind)))
                })
                .collect(),
        ),
        (Json::Object(members), kind) => {
            let fields = match kind {
                Some(SqlType::Struct(fields)) => &fields[..],
                _ => &[],
            };
            let member = |(field, value): &(String, Json)| {
                let known = fields.iter().find(|(name, _)| name.eq_ignore_ascii_case(field));
                let name = known.map_or(field, |(name, _)| name);
                (name.clone(), expression(value, known.map(|(_, kind)| kind)))
            };
            Expr::Struct(members.iter().map(member).collect())
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::stream;
    use tokio::time::timeout;

    use super::*;

    /// Rows of a client that sends `text` and then stays silent.
    fn unfinished(text: Bytes) -> Rows {
        let pieces = stream::iter([Ok::<_, Infallible>(text)]).chain(stream::pending());
        Rows::new(Body::from_stream(pieces))
    }

    #[tokio::test(start_paused = true)]
    async fn partial_line_times_out_but_an_idle_stream_does_not() {
        let mut idle = unfinished(Bytes::from("{\"a\":1}\n"));
        assert_eq!(idle.next(1).await.map(|lines| lines.len()), Ok(1));
        assert!(timeout(Duration::from_hours(1), idle.next(1)).await.is_err());

        let mut partial = unfinished(Bytes::from("{\"a\":1"));
        assert!(timeout(Duration::from_secs(20), partial.next(1)).await.is_err());
        let outcome = timeout(Duration::from_secs(20), partial.next(1)).await;
        assert_eq!(outcome.ok(), Some(Err(unreadable(BodyError::Stalled))));
    }

    #[tokio::test]
    async fn partial_lines_count_against_the_memory_for_all_bodies() {
        let text = Bytes::from(vec![b'a'; 1 << 20]);
        let mut others = BodyCharge::default();
        others.set(63 << 20).expect("the memory is free");
        let mut first = unfinished(text.clone());
        assert_eq!(first.next(1).now_or_never(), None);
        let mut second = unfinished(text);
        assert_eq!(second.next(1).await, Err(unreadable(BodyError::Busy)));
    }
}
