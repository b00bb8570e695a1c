//! `POST /inserts-stream`. The body's first line identifies the target stream, and each further
//! line is a row as a JSON object.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::{Body, BodyDataStream};
use axum::extract::Request;
use axum::response::Response;
use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::stream::unfold;
use ottla_http_server::{BodyCharge, BodyError, body_deadline, check_json_size};
use ottla_java::decimal::{Decimal, Rounding};
use ottla_sql::Engine;
use ottla_sql::datum::Datum;
use ottla_sql::engine::InsertedRecord;
use ottla_sql::expression::Settings;
use ottla_sql::json::Json;
use ottla_sql::names;
use ottla_sql::parser::syntax::{DEFAULT, Expr};
use ottla_sql::types::{ColumnRole, SqlType};
use ottla_text_files::JsonPieces;
use tokio::time::{Instant, timeout_at};

use super::{media_types, respond};
use crate::error::{ApiError, BAD_REQUEST, SERVER_ERROR};
use crate::json::{number, text};
use crate::lines::LineBuffer;
use crate::select::output::ResponseFormat;
use crate::server::Server;
use crate::statements::Session;
use crate::statements::insert::{self, InFlight};

/// The pseudocolumn that sets a record's timestamp.
const TIMESTAMP_COLUMN: &str = "ROWTIME";

/// Reads lines from a streaming request body.
struct LineReader {
    body: BodyDataStream,
    text: JsonPieces,
    lines: LineBuffer,
    /// Accounts for the buffered bytes and the most recently returned lines.
    charge: BodyCharge,
    /// When the reader started waiting for the rest of a partial line.
    line_started_at: Option<Instant>,
    /// The deadline for the next piece of a partial line. It is stored so that a canceled wait does not extend it.
    deadline: Option<Instant>,
    has_ended: bool,
}

impl LineReader {
    fn new(body: Body) -> Self {
        Self {
            body: body.into_data_stream(),
            text: JsonPieces::default(),
            lines: LineBuffer::default(),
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
            match self.next_chunk().await.map_err(body_error)? {
                Some(chunk) => {
                    let text = self.text.add(&chunk);
                    self.charge
                        .set(self.lines.buffered_bytes() + text.len())
                        .map_err(body_error)?;
                    self.lines.add(&text)?;
                }
                None => {
                    self.lines.add(&self.text.end())?;
                    self.has_ended = true;
                }
            }
        }
    }

    /// Waits for more of the body. A stream may be idle between lines, but a partial line is
    /// subject to the request body timeout.
    async fn next_chunk(&mut self) -> Result<Option<Bytes>, BodyError> {
        let buffered = self.lines.buffered_bytes();
        self.charge.set(buffered)?;
        let chunk = if buffered == 0 {
            self.line_started_at = None;
            self.body.next().await
        } else {
            let started_at = *self.line_started_at.get_or_insert_with(Instant::now);
            let deadline =
                *self.deadline.get_or_insert_with(|| body_deadline(started_at, buffered));
            timeout_at(deadline, self.body.next()).await.map_err(|_| BodyError::Stalled)?
        };
        self.deadline = None;
        chunk.transpose().map_err(|_| BodyError::Broken)
    }
}

fn body_error(error: BodyError) -> String {
    format!("The body cannot be read: {error}")
}

pub(super) async fn run(
    server: &Arc<Server>,
    session: Session,
    request: Request,
) -> Result<Response, ApiError> {
    let format = media_types::for_inserts(request.headers());
    let mut rows = LineReader::new(request.into_body());
    let bad_request = |error: String| ApiError::new(BAD_REQUEST, error);
    let first = rows.next(1).await.map_err(bad_request)?.pop().unwrap_or_default();
    let first = parse_line(&first)
        .map_err(|error| bad_request(format!("Invalid JSON in request: {error}")))?;
    let Some(target) = first.get("target").and_then(Json::as_str) else {
        return Err(bad_request("The first line has no 'target' field".to_owned()));
    };
    let session = session.with_body(&first, "properties", &server.config)?;
    let target = normalize_identifier(target);
    let metastore = server.metastore();
    insert::authorize(server, &session, &metastore, &target)?;
    if !metastore.engine.catalog.sources.contains_key(&target) {
        return Err(bad_request(format!("Cannot insert values into an unknown stream: {target}")));
    }
    let settings = Arc::new(insert::effective_settings(&metastore, &session));
    let inserts = InsertStream {
        server: Arc::clone(server),
        session,
        target: Arc::new(target),
        settings,
        rows,
        is_input_finished: false,
        in_flight: InFlight::default(),
        acked: 0,
        is_array: format == ResponseFormat::Array,
    };
    // Each acknowledgment is its own piece of the body, like each row of a query.
    let acks = unfold(Some(inserts), |inserts| async move {
        let mut inserts = inserts?;
        match inserts.next_ack().await {
            Some(ack) => Some((Bytes::from(ack), Some(inserts))),
            None => Some((Bytes::from(inserts.end()?), None)),
        }
    });
    Ok(respond(200, format.content_type(), Body::from_stream(acks.map(Ok::<_, Infallible>))))
}

fn parse_line(line: &[u8]) -> Result<Json, String> {
    check_json_size(line).map_err(|error| error.to_string())?;
    Json::parse_exact(line).map_err(|error| error.to_string())
}

/// An insert stream, which acknowledges rows in the order in which they arrive.
struct InsertStream {
    server: Arc<Server>,
    session: Session,
    target: Arc<String>,
    settings: Arc<Settings>,
    rows: LineReader,
    /// True once the last row has been read.
    is_input_finished: bool,
    in_flight: InFlight,
    acked: u64,
    /// Whether the acknowledgments form a JSON array instead of lines.
    is_array: bool,
}

impl InsertStream {
    /// Returns the next acknowledgment, or `None` after the last.
    async fn next_ack(&mut self) -> Option<String> {
        loop {
            let capacity = self.in_flight.remaining_capacity();
            tokio::select! {
                biased;
                Some(outcome) = self.in_flight.next() => return Some(self.encode_ack(outcome.map(drop))),
                rows = self.rows.next(capacity), if !self.is_input_finished && capacity > 0 => match rows {
                    Ok(rows) if !rows.is_empty() => self.insert(rows).await,
                    Ok(_) => self.is_input_finished = true,
                    Err(problem) => {
                        // Tell the client, because the remaining rows will not be read.
                        let refusal = ApiError::new(BAD_REQUEST, problem);
                        self.in_flight.add(&self.server, Err(refusal)).await;
                        self.is_input_finished = true;
                    }
                },
                else => return None,
            }
        }
    }

    fn encode_ack(&mut self, outcome: Result<(), ApiError>) -> String {
        let status = if outcome.is_ok() { "ok" } else { "error" };
        let mut ack =
            vec![("status".to_owned(), text(status)), ("seq".to_owned(), number(self.acked))];
        self.acked += 1;
        if let Err(error) = outcome {
            ack.push(("error_code".to_owned(), number(error.code)));
            ack.push(("message".to_owned(), text(error.to_string())));
        }
        let ack = Json::Object(ack);
        match self.acked {
            _ if !self.is_array => format!("{ack}\n"),
            1 => format!("[{ack}"),
            _ => format!(",{ack}"),
        }
    }

    /// Returns the text that closes the response, if the format has any.
    fn end(&self) -> Option<&'static str> {
        self.is_array.then_some(if self.acked == 0 { "[]" } else { "]" })
    }

    /// Starts producing the rows.
    async fn insert(&mut self, rows: Vec<Bytes>) {
        let metastore = self.server.metastore();
        if let Err(error) = insert::authorize(&self.server, &self.session, &metastore, &self.target)
        {
            self.in_flight.add(&self.server, Err(error)).await;
            self.is_input_finished = true;
            return;
        }
        let settings = Arc::clone(&self.settings);
        let target = Arc::clone(&self.target);
        let count = rows.len();
        // Schema lookups may block.
        let make = move || -> Vec<_> {
            rows.iter().map(|row| record(&metastore.engine, &settings, &target, row)).collect()
        };
        let records = tokio::task::spawn_blocking(make).await.unwrap_or_else(|error| {
            let rejection = ApiError::new(SERVER_ERROR, format!("Error while inserting: {error}"));
            vec![Err(rejection); count]
        });
        for record in records {
            self.in_flight.add(&self.server, record).await;
        }
    }
}

/// Normalizes an identifier as the parser does: to uppercase, unless it is quoted.
fn normalize_identifier(written: &str) -> String {
    let unquote = |quote: &str| {
        let name = written.strip_prefix(quote)?.strip_suffix(quote)?;
        Some(name.replace(&quote.repeat(2), quote))
    };
    unquote("`").or_else(|| unquote("\"")).unwrap_or_else(|| written.to_uppercase())
}

/// Converts a JSON row to a record. As in ksqlDB, members that are not columns are ignored. Such
/// a member may be a misspelled key, so only a row without one may omit its key.
fn record(
    engine: &Engine,
    settings: &Settings,
    target: &str,
    line: &[u8],
) -> Result<InsertedRecord, ApiError> {
    let bad_request = |error: String| ApiError::new(BAD_REQUEST, error);
    let row = parse_line(line)
        .map_err(|error| bad_request(format!("Invalid JSON in inserts stream: {error}")))?;
    let Json::Object(members) = &row else {
        return Err(bad_request("Invalid JSON in inserts stream: expected an object".to_owned()));
    };
    let source = engine.catalog.sources.get(target);
    let declared = source.into_iter().flat_map(|source| source.visible_columns());
    let has_defaults = source.is_some_and(|source| source.rules.is_some());
    let column_name = |written: &String| {
        let names = declared.clone().map(|column| &column.name[..]);
        if names.clone().any(|name| name == written) {
            return written.clone();
        }
        let normalized = normalize_identifier(written);
        // Such a table's columns are in lowercase.
        let similar = names::find(&normalized, names.clone()).filter(|_| has_defaults);
        similar.and_then(|index| names.clone().nth(index)).map_or(normalized, str::to_owned)
    };
    let members: Vec<_> = members.iter().map(|(name, value)| (column_name(name), value)).collect();
    let member = |column: &str| {
        members.iter().find(|(name, _)| name == column).map_or(&Json::Null, |(_, value)| *value)
    };
    let is_column = |name: &String| {
        name == TIMESTAMP_COLUMN || declared.clone().any(|column| column.name == *name)
    };
    let is_key = |name: &str| source.is_some_and(|source| source.key().any(|key| key.name == name));
    let mut columns = Vec::new();
    let mut values = Vec::new();
    for column in declared.clone() {
        if !matches!(column.role, ColumnRole::Key | ColumnRole::Value) {
            continue;
        }
        let value = member(&column.name);
        let lacks_key = is_key(&column.name) && matches!(value, Json::Null);
        if lacks_key && !members.iter().all(|(name, _)| is_column(name)) {
            return Err(bad_request(format!("Key field must be specified: {}", column.name)));
        }
        if !fits(value, &column.kind) {
            return Err(bad_request(format!(
                "Can't coerce a field of type class {} into type {}",
                java_class(value),
                column.kind
            )));
        }
        let is_absent = members.iter().all(|(name, _)| *name != column.name);
        values.push(if has_defaults && is_absent {
            Expr::call(DEFAULT, [])
        } else {
            expression(value, Some(&column.kind))
        });
        columns.push(column.name.clone());
    }
    let timestamp = member(TIMESTAMP_COLUMN);
    if !matches!(timestamp, Json::Null) {
        values.push(expression(timestamp, None));
        columns.push(TIMESTAMP_COLUMN.to_owned());
    }
    let record = engine.build_insert_record(
        target,
        &columns,
        &values,
        settings,
        (engine.function_context.now)(),
    );
    record.map_err(|error| bad_request(error.to_string()))
}

/// Converts a JSON value to an expression for a column, or returns `None` if it has another type or
/// a member that is not a field.
#[must_use]
pub fn json_value(value: &Json, kind: &SqlType) -> Option<Expr> {
    (fits(value, kind) && has_only_fields(value, kind)).then(|| expression(value, Some(kind)))
}

fn has_only_fields(value: &Json, kind: &SqlType) -> bool {
    match kind {
        SqlType::Array(kind) => value.elements().iter().all(|value| has_only_fields(value, kind)),
        SqlType::Map(_, kind) => {
            value.members().iter().all(|(_, value)| has_only_fields(value, kind))
        }
        SqlType::Struct(fields) => value.members().iter().all(|(name, value)| {
            let field = fields.iter().find(|(field, _)| field.eq_ignore_ascii_case(name));
            field.is_some_and(|(_, kind)| has_only_fields(value, kind))
        }),
        _ => true,
    }
}

/// Returns true if a JSON value can be converted to the type. Fractional numbers are not valid
/// integers.
fn fits(value: &Json, kind: &SqlType) -> bool {
    match (value, kind) {
        (Json::Null, _) | (Json::Boolean(_), SqlType::Boolean) => true,
        (Json::Number(number), SqlType::Smallint) => number.parse::<i16>().is_ok(),
        (Json::Number(number), SqlType::Integer) => number.parse::<i32>().is_ok(),
        (Json::Number(number), SqlType::Bigint) => number.parse::<i64>().is_ok(),
        (Json::Number(number), SqlType::Real | SqlType::Double) => {
            number.parse().is_ok_and(f64::is_finite)
        }
        (_, SqlType::Json | SqlType::Jsonb) => true,
        (Json::Number(text) | Json::String(text), SqlType::Decimal(..) | SqlType::Numeric) => {
            Decimal::parse(text.trim()).is_some()
        }
        (Json::String(_), kind) => {
            kind.is_temporal()
                || kind.is_text_in_ksqldb()
                || matches!(kind, SqlType::String | SqlType::Char(_) | SqlType::Bytes)
        }
        (Json::Array(elements), SqlType::Array(kind)) => {
            elements.iter().all(|element| fits(element, kind))
        }
        (Json::Object(members), SqlType::Map(_, kind)) => {
            members.iter().all(|(_, member)| fits(member, kind))
        }
        (Json::Object(members), SqlType::Struct(fields)) => members.iter().all(|(name, member)| {
            let metastore = fields.iter().find(|(field, _)| field.eq_ignore_ascii_case(name));
            metastore.is_none_or(|(_, kind)| fits(member, kind))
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

/// Converts a JSON value to a literal for a column of the given type. The engine then checks it
/// like a literal in an `INSERT` statement, except that decimals are rounded, as in ksqlDB.
fn expression(value: &Json, kind: Option<&SqlType>) -> Expr {
    let literal = Expr::Literal;
    match (value, kind) {
        (Json::Null, _) => literal(Datum::Null),
        (Json::Number(number) | Json::String(number), Some(SqlType::Decimal(_, scale))) => {
            let number = Decimal::parse(number.trim()).map(|number| rounded(&number, *scale));
            literal(number.map_or(Datum::Null, Datum::Decimal))
        }
        (Json::Number(number) | Json::String(number), Some(SqlType::Numeric)) => {
            literal(Decimal::parse(number.trim()).map_or(Datum::Null, Datum::Decimal))
        }
        (_, Some(SqlType::Json | SqlType::Jsonb)) => {
            literal(Datum::Json(format!("{value:#}").into()))
        }
        (Json::Boolean(value), _) => literal(Datum::Boolean(*value)),
        (Json::Number(number), _) => {
            let integer = number.parse::<i64>().ok();
            match (integer, integer.and_then(|integer| i32::try_from(integer).ok())) {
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
        (Json::String(text), _) => literal(Datum::string(text)),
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
                    (literal(Datum::string(key)), expression(value, Some(value_kind)))
                })
                .collect(),
        ),
        (Json::Object(members), kind) => {
            let fields = match kind {
                Some(SqlType::Struct(fields)) => &fields[..],
                _ => &[],
            };
            let member = |(field, value): &(String, Json)| {
                let (name, kind) =
                    fields.iter().find(|(name, _)| name.eq_ignore_ascii_case(field))?;
                Some((name.clone(), expression(value, Some(kind))))
            };
            Expr::Struct(members.iter().filter_map(member).collect())
        }
    }
}

fn rounded(number: &Decimal, scale: u32) -> Decimal {
    let rounded = number.with_scale(i32::try_from(scale).unwrap_or(i32::MAX), Rounding::HalfUp);
    if rounded != *number {
        tracing::warn!(scale, "/inserts-stream has rounded a number to the scale of its column");
    }
    rounded
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use futures_util::{FutureExt as _, stream};
    use tokio::time::timeout;

    use super::*;

    /// Rows from a client that sends `text` and then goes silent.
    fn unfinished(text: Bytes) -> LineReader {
        let chunks = stream::iter([Ok::<_, Infallible>(text)]).chain(stream::pending());
        LineReader::new(Body::from_stream(chunks))
    }

    #[tokio::test(start_paused = true)]
    async fn partial_line_times_out_but_an_idle_stream_does_not() {
        let mut idle = unfinished(Bytes::from("{\"a\":1}\n"));
        assert_eq!(idle.next(1).await.map(|lines| lines.len()), Ok(1));
        assert!(timeout(Duration::from_hours(1), idle.next(1)).await.is_err());

        let mut partial = unfinished(Bytes::from("{\"a\":1"));
        assert!(timeout(Duration::from_secs(20), partial.next(1)).await.is_err());
        let outcome = timeout(Duration::from_secs(20), partial.next(1)).await;
        assert_eq!(outcome.ok(), Some(Err(body_error(BodyError::Stalled))));
    }

    #[tokio::test]
    async fn partial_lines_count_against_the_memory_for_all_bodies() {
        let text = Bytes::from(vec![b'a'; 1 << 20]);
        let mut others = BodyCharge::default();
        others.set(63 << 20).expect("the memory should be available");
        let mut first = unfinished(text.clone());
        assert_eq!(first.next(1).now_or_never(), None);
        let mut second = unfinished(text);
        assert_eq!(second.next(1).await, Err(body_error(BodyError::Busy)));
    }

    #[test]
    fn numbers_are_rounded_but_never_made_infinite() {
        let number = |text: &str| Json::Number(text.into());
        let price = SqlType::Decimal(4, 2);
        assert!(fits(&number("1e308"), &SqlType::Double));
        assert!(!fits(&number("1e999"), &SqlType::Double));
        assert!(!fits(&number("1e99999"), &price));
        assert_eq!(expression(&number("1.239"), Some(&price)).to_string(), "1.24");
    }
}
