//! Runs a user's SQL statements sequentially.
//!
//! Every result is limited in rows, bytes and time. Dropping a query's connection terminates the
//! query on the server.

use std::collections::HashMap;
use std::time::Duration;

use ottla_cluster_view::Properties;
use ottla_cluster_view::format::{bytes, duration};
use ottla_cluster_view::services::{Service, ServiceError};
use ottla_http_client::{OpenBody, StatusCode};
use ottla_java::json::Json;
use ottla_sql_language::parser::request::{Command, Request};
pub use ottla_sql_language::parser::statement_heads;
use ottla_sql_language::parser::syntax::Statement;
use ottla_sql_language::parser::{parse_script, quoted, statement_ranges};
use ottla_sql_language::rules::Language;
use ottla_sql_language::types::column_names;
use serde_json::json;
use tokio::time::{Instant, timeout_at};

use crate::masked_causes::MaskedCauses;
use crate::results::{ROWS_MAX, StatementResult, Table, cell};

/// Maximum number of statements in one script.
pub const STATEMENTS_MAX: usize = 200;
/// Maximum total size of the responses to one script.
const BYTES_MAX: usize = 8 << 20;
/// Timeout for a statement that completes on its own.
const TIMEOUT: Duration = Duration::from_secs(30);
/// Timeout for a pull query or a one-time query, which may scan whole topics.
const SCAN_TIMEOUT: Duration = Duration::from_mins(10);

/// The text around the object on each line of a query's result, which is a single array.
const ARRAY_PUNCTUATION: [char; 6] = ['[', ']', ',', ' ', '\r', '\n'];

/// Options for queries whose rows are displayed. Persistent queries are affected only by `SET`.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// How long a push query runs.
    pub push_duration: Duration,
    /// Whether to read streams from the earliest offset.
    pub is_from_oldest: bool,
}

/// Settings and variables that carry over to later statements.
struct Session<'a> {
    service: &'a Service,
    options: Options,
    causes: &'a MaskedCauses,
    on_progress: &'a (dyn Fn(&str) + Sync),
    properties: Properties,
    variables: HashMap<String, String>,
    /// Sequence number of the last command. Later statements wait for that command, whichever
    /// server receives them.
    command: Option<i64>,
    bytes_left: usize,
}

/// A response body that is read line by line.
struct Lines {
    body: OpenBody,
    buffer: Vec<u8>,
    deadline: Instant,
}

/// The result of reading one line.
enum Line {
    Text(String),
    End,
    TimedOut,
    TooLarge,
}

/// Builds a statement that previews a few rows of a stream or table.
#[must_use]
pub fn preview_statement(source: &str) -> String {
    format!("SELECT * FROM {} EMIT CHANGES LIMIT 20;", quoted(source))
}

/// Builds a statement that previews a few rows of a view.
#[must_use]
pub fn view_preview_statement(view: &str) -> String {
    format!("SELECT * FROM {} LIMIT 20;", quoted(view))
}

/// Builds a statement that controls a query. `keyword` is `PAUSE`, `RESUME` or `TERMINATE`.
#[must_use]
pub fn control_statement(keyword: &str, id: &str) -> String {
    format!("{keyword} {};", quoted(id))
}

/// Runs statements until one fails. Returns the results so far and the error, if any.
///
/// `on_progress` receives the progress messages of a one-time query, and an empty message at its end.
pub async fn run(
    service: &Service,
    text: &str,
    options: Options,
    causes: &MaskedCauses,
    on_progress: &(dyn Fn(&str) + Sync),
) -> (Vec<StatementResult>, Option<ServiceError>) {
    let mut session = Session {
        service,
        options,
        causes,
        on_progress,
        properties: Properties::new(),
        variables: HashMap::new(),
        command: None,
        bytes_left: BYTES_MAX,
    };
    let ranges = statement_ranges(text);
    if ranges.len() > STATEMENTS_MAX {
        let message = format!(
            "nothing was run: the script has more than {STATEMENTS_MAX} statements. Use ottla \
             sql --file"
        );
        return (Vec::new(), Some(session.rejection(message)));
    }
    let mut outcomes = Vec::new();
    for (start, end) in ranges {
        let mut outcome = StatementResult {
            statement: text[start..end].trim().to_owned(),
            ..StatementResult::default()
        };
        let result = session.statement(&mut outcome).await;
        if outcome.tables.len() + outcome.notes.len() > 0 {
            outcomes.push(outcome);
        }
        if let Err(error) = result {
            return (outcomes, Some(causes.hide_in_error(error)));
        }
    }
    (outcomes, None)
}

/// Adds a missing semicolon, on a new line in case the statement ends with a comment.
pub(crate) fn terminated(statement: &str) -> String {
    let end = if statement.ends_with(';') { "" } else { "\n;" };
    format!("{statement}{end}")
}

impl Session<'_> {
    async fn statement(&mut self, outcome: &mut StatementResult) -> Result<(), ServiceError> {
        let parse = |text: &str| parse_script(text, &self.variables, &mut HashMap::new());
        if parse(&outcome.statement).is_ok_and(|commands| commands.is_empty()) {
            return Ok(());
        }
        let text = terminated(&outcome.statement);
        let statement = match parse(&text).ok().and_then(|mut commands| commands.pop()) {
            Some(Command::Statement(parsed)) => parsed.statement,
            Some(Command::Request(Request::Print(_), _)) => {
                return self.print(&text, outcome).await;
            }
            // The server may support syntax that this parser does not, and it reports better
            // errors.
            None if ottla_sql_language::parser::is_query(&text) => {
                return self.select(&text, self.options.push_duration, outcome).await;
            }
            _ => return self.send(&text, outcome).await,
        };
        match statement {
            Statement::Select(query) => {
                let time =
                    if query.emit.is_some() { self.options.push_duration } else { SCAN_TIMEOUT };
                return self.select(&text, time, outcome).await;
            }
            Statement::Set(key, value) => drop(self.properties.insert(key, value)),
            Statement::Unset(key) => drop(self.properties.remove(&key)),
            Statement::Define(name, value) => drop(self.variables.insert(name, value)),
            Statement::Undefine(name) => drop(self.variables.remove(&name)),
            _ => return self.send(&text, outcome).await,
        }
        outcome
            .notes
            .push("This applies to the statements that follow it in this script.".to_owned());
        Ok(())
    }

    async fn send(
        &mut self,
        text: &str,
        outcome: &mut StatementResult,
    ) -> Result<(), ServiceError> {
        let mut lines = self.open_with_ksql("/ksql", text, TIMEOUT).await?;
        let mut response = String::new();
        loop {
            match self.next(&mut lines).await? {
                Line::Text(line) => response.push_str(&line),
                Line::End => break,
                Line::TimedOut => return Err(self.service.invalid_response("it timed out")),
                Line::TooLarge => return Err(self.service.invalid_response("it is too large")),
            }
        }
        let mut response =
            Json::parse_exact(response).map_err(|error| self.service.invalid_response(error))?;
        self.causes.hide_in_response(&mut response);
        for entity in response.elements() {
            let command = entity.get("commandSequenceNumber").and_then(Json::as_i64);
            self.command = command.filter(|number| *number >= 0).or(self.command);
            outcome.add(entity);
        }
        if outcome.tables.is_empty() && outcome.notes.is_empty() {
            let note = if response.elements().is_empty() { "Done." } else { "There are none." };
            outcome.notes.push(note.to_owned());
        }
        Ok(())
    }

    async fn select(
        &mut self,
        text: &str,
        time: Duration,
        outcome: &mut StatementResult,
    ) -> Result<(), ServiceError> {
        let mut properties = self.properties.clone();
        if !properties.keys().any(|key| key.ends_with("auto.offset.reset")) {
            let reset = if self.options.is_from_oldest { "earliest" } else { "latest" };
            properties.insert("auto.offset.reset".to_owned(), reset.to_owned());
        }
        let body = json!({ "ksql": text, "streamsProperties": properties, "sessionVariables": self.variables });
        // The default format of `/query-stream` omits deleted rows.
        let language = Language::Postgresql.url_parameter();
        let path = format!("/query?warnings=true&progress=true&{language}");
        let response = self.service.open(&path, &body).await?;
        let mut lines = Lines::new(response, time);
        let mut table = Table::default();
        let mut failure = None;
        let mut warning = None;
        while let Some(line) = self.next_row(&mut lines, &table, time, outcome).await? {
            let json = Json::parse_exact(line.trim_matches(ARRAY_PUNCTUATION))
                .map_err(|error| self.service.invalid_response(error))?;
            let member = |object: &str, name: &str| json.get(object)?.get(name);
            if let Some(row) = member("row", "columns") {
                let mut cells: Vec<_> = row.elements().iter().map(cell).collect();
                if member("row", "tombstone") == Some(&Json::Boolean(true))
                    && let Some(first) = cells.first_mut()
                {
                    first.insert_str(0, "<TOMBSTONE> ");
                }
                table.rows.push(cells);
            } else if let Some(schema) = member("header", "schema").and_then(Json::as_str) {
                table.columns = column_names(schema);
            } else if let Some(message) = member("errorMessage", "message") {
                failure = Some(self.rejection(cell(message)));
            } else if let Some(message) = member("warning", "message") {
                warning = Some(self.causes.hide_in_message(&cell(message)));
            } else if let Some(message) = member("progress", "message") {
                (self.on_progress)(&cell(message));
            }
        }
        (self.on_progress)("");
        outcome.notes.extend(warning);
        outcome.tables.push(table);
        failure.map_or(Ok(()), Err)
    }

    async fn print(
        &mut self,
        text: &str,
        outcome: &mut StatementResult,
    ) -> Result<(), ServiceError> {
        let time = self.options.push_duration;
        let mut lines = self.open_with_ksql("/query", text, time).await?;
        let mut table = Table { columns: vec!["Line".to_owned()], ..Table::default() };
        while let Some(line) = self.next_row(&mut lines, &table, time, outcome).await? {
            table.rows.push(vec![line]);
        }
        outcome.tables.push(table);
        Ok(())
    }

    async fn open_with_ksql(
        &self,
        path: &str,
        text: &str,
        time: Duration,
    ) -> Result<Lines, ServiceError> {
        let body = json!({
            "ksql": text,
            "streamsProperties": self.properties,
            "sessionVariables": self.variables,
            "commandSequenceNumber": self.command,
        });
        let path = format!("{path}?{}", Language::Postgresql.url_parameter());
        Ok(Lines::new(self.service.open(&path, &body).await?, time))
    }

    /// Returns the next non-blank line. If a limit is reached, adds a remark about that limit to
    /// `outcome`.
    async fn next_row(
        &mut self,
        lines: &mut Lines,
        table: &Table,
        time: Duration,
        outcome: &mut StatementResult,
    ) -> Result<Option<String>, ServiceError> {
        let bound = loop {
            match self.next(lines).await? {
                Line::Text(line) if matches!(line.trim(), "" | "]") => {}
                // A message that ends the result is not a row beyond the limit.
                Line::Text(line) if line.starts_with(r#"{"finalMessage""#) => {}
                Line::Text(line) if line.starts_with(r#"{"progress""#) => return Ok(Some(line)),
                Line::Text(_) if table.rows.len() == ROWS_MAX => break format!("{ROWS_MAX} rows"),
                Line::Text(line) => return Ok(Some(line)),
                Line::End => return Ok(None),
                Line::TimedOut => break duration(time.as_millis() as i64),
                Line::TooLarge => break bytes(BYTES_MAX as i64),
            }
        };
        outcome.notes.push(format!("The query was ended after {bound}."));
        Ok(None)
    }

    async fn next(&mut self, lines: &mut Lines) -> Result<Line, ServiceError> {
        let mut searched = 0;
        loop {
            if let Some(end) = lines.buffer[searched..].iter().position(|byte| *byte == b'\n') {
                let line: Vec<u8> = lines.buffer.drain(..=searched + end).collect();
                return Ok(Line::Text(String::from_utf8_lossy(&line).trim_end().to_owned()));
            }
            searched = lines.buffer.len();
            let Ok(chunk) = timeout_at(lines.deadline, lines.body.next()).await else {
                return Ok(Line::TimedOut);
            };
            match chunk
                .map_err(|source| ServiceError::Unavailable { kind: self.service.kind(), source })?
            {
                Some(chunk) if chunk.len() > self.bytes_left => return Ok(Line::TooLarge),
                Some(chunk) => {
                    self.bytes_left -= chunk.len();
                    lines.buffer.extend_from_slice(&chunk);
                }
                None if lines.buffer.is_empty() => return Ok(Line::End),
                None => lines.buffer.push(b'\n'),
            }
        }
    }

    fn rejection(&self, message: String) -> ServiceError {
        ServiceError::Rejected {
            kind: self.service.kind(),
            status: StatusCode::BAD_REQUEST,
            message,
        }
    }
}

impl Lines {
    fn new(body: OpenBody, time: Duration) -> Self {
        Self { body, buffer: Vec::new(), deadline: Instant::now() + time }
    }
}
