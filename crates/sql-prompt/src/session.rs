//! Sends statements to the server with the session's settings and variables.

use std::collections::BTreeMap;
use std::io::Write as _;
use std::time::Duration;

use ottla_http_client::Method;
use ottla_sql::json::Json;
use ottla_sql::parser::request::{Command, Request};
use ottla_sql::parser::syntax::Statement;
use ottla_sql::parser::{is_query, statement_ranges};
use ottla_sql::types::column_names;

use crate::arguments::Arguments;
use crate::client::{RequestError, ResponseLines, Server, error_from_response, open, request_json};
use crate::entities;
use crate::output::{Format, RowPrinter, print};
use crate::progress::ProgressLine;

/// How long to wait for each of the initial rows that determine the column widths.
const FIRST_ROWS_TIMEOUT: Duration = Duration::from_millis(150);
const FIRST_ROWS_MAX: usize = 200;
/// Maximum nesting depth of scripts.
const SCRIPT_DEPTH_MAX: usize = 20;

/// State for an interactive session or a script run.
pub(crate) struct Session {
    pub server: Server,
    pub format: Format,
    pub variables: BTreeMap<String, String>,
    pub properties: BTreeMap<String, String>,
    /// Offset of the last command. Later statements wait for it, whichever server handles them.
    command_offset: Option<i64>,
    /// Current nesting depth of scripts.
    script_depth: usize,
    /// The running query's latest warning, printed after its rows.
    warning: Option<String>,
}

fn members(members: &BTreeMap<String, String>) -> Json {
    let member = |(key, value): (&String, &String)| (key.clone(), Json::String(value.clone()));
    Json::Object(members.iter().map(member).collect())
}

impl Session {
    pub fn new(arguments: &Arguments) -> Self {
        let ssl = arguments.ssl.clone();
        let authorization = arguments.authorization.clone();
        let url = arguments.url.clone();
        Self {
            server: Server::new(url, authorization, ssl),
            format: arguments.format,
            variables: arguments.variables.iter().cloned().collect(),
            properties: arguments.properties.iter().cloned().collect(),
            command_offset: None,
            script_depth: 0,
            warning: None,
        }
    }

    /// Switches to another server, whose command offsets are unrelated.
    pub fn switch_server(&mut self, url: &str) {
        url.trim_end_matches('/').clone_into(&mut self.server.url);
        self.command_offset = None;
    }

    fn body(&self, statement: &str) -> Json {
        let mut members = vec![
            ("ksql".to_owned(), Json::String(statement.to_owned())),
            ("streamsProperties".to_owned(), members(&self.properties)),
            ("sessionVariables".to_owned(), members(&self.variables)),
        ];
        if let Some(command) = self.command_offset {
            members.push(("commandSequenceNumber".to_owned(), Json::Number(command.to_string())));
        }
        Json::Object(members)
    }

    /// Sends a GET request and returns the JSON response.
    pub async fn get(&self, path: &str) -> Result<Json, RequestError> {
        request_json(&self.server, Method::GET, path, None).await
    }

    /// Executes statements and returns the raw response entities.
    pub async fn execute(&self, statements: &str) -> Result<Json, RequestError> {
        request_json(&self.server, Method::POST, "/ksql", Some(&self.body(statements))).await
    }

    /// Runs statements in order. Ctrl-C interrupts them, which is an error unless `is_interactive` is set.
    pub async fn run(&mut self, text: &str, is_interactive: bool) -> Result<(), RequestError> {
        // Reset the depth, because Ctrl-C can interrupt a script before the depth is decremented.
        self.script_depth = 0;
        for (start, end) in statement_ranges(text) {
            let statement = text[start..end].trim();
            tokio::select! {
                outcome = self.run_statement(statement) => outcome?,
                _ = tokio::signal::ctrl_c() => {
                    print("\n");
                    self.print_warning();
                    if is_interactive {
                        return Ok(());
                    }
                    return Err(RequestError("interrupted".to_owned()));
                }
            }
        }
        Ok(())
    }

    /// Runs the statements in a file. Their settings and variables remain in the session.
    async fn run_script(&mut self, file: &str) -> Result<(), RequestError> {
        let script_error = |error: &str| RequestError(format!("error: cannot run {file}: {error}"));
        if self.script_depth == SCRIPT_DEPTH_MAX {
            return Err(script_error("scripts are nested too deeply"));
        }
        let text = ottla_tool_options::files::text(file)
            .map_err(|error| script_error(&error.to_string()))?;
        self.script_depth += 1;
        let mut outcome = Ok(());
        for (start, end) in statement_ranges(&text) {
            outcome = Box::pin(self.run_statement(text[start..end].trim())).await;
            if outcome.is_err() {
                break;
            }
        }
        self.script_depth -= 1;
        outcome
    }

    async fn run_statement(&mut self, statement: &str) -> Result<(), RequestError> {
        if let Some(file) = script_file(statement) {
            return self.run_script(file).await;
        }
        let variables = self.variables.clone().into_iter().collect();
        // If parsing fails here, send the statement anyway, because the server reports a better
        // error.
        let parsed =
            ottla_sql::parser::parse_script(statement, &variables, &mut Default::default());
        match parsed.ok().and_then(|mut parsed| parsed.pop()) {
            Some(Command::Request(Request::Print(_), _)) => self.print_topic(statement).await,
            Some(Command::Request(..)) | None if !is_query(statement) => self.send(statement).await,
            Some(Command::Statement(parsed)) => match parsed.statement {
                Statement::Select(query) => self.query(statement, query.emit.is_some()).await,
                Statement::Set(key, value) => {
                    request_json(
                        &self.server,
                        Method::GET,
                        &format!("/is_valid_property/{key}"),
                        None,
                    )
                    .await?;
                    print(&format!("{key} is now set to {value}.\n"));
                    self.properties.insert(key, value);
                    Ok(())
                }
                Statement::Unset(key) => {
                    self.properties.remove(&key);
                    Ok(())
                }
                Statement::Define(name, value) => {
                    self.variables.insert(name, value);
                    Ok(())
                }
                Statement::Undefine(name) => {
                    self.variables.remove(&name);
                    Ok(())
                }
                _ => self.send(statement).await,
            },
            _ => self.query(statement, true).await,
        }
    }

    async fn send(&mut self, statement: &str) -> Result<(), RequestError> {
        let responses = self.execute(statement).await?;
        for response in responses.elements() {
            if let Some(command) = response.get("commandSequenceNumber").and_then(Json::as_i64) {
                self.command_offset = Some(command);
            }
            match self.format {
                Format::Table => print(&entities::format_entity(response)),
                Format::Json => print(&format!("{response:#}\n")),
                Format::Csv => match entities::rows(response) {
                    Some((header, rows)) => {
                        let columns = header.iter().map(|name| (*name).to_owned()).collect();
                        let rows: Vec<Vec<Json>> = rows
                            .into_iter()
                            .map(|row| row.into_iter().map(Json::String).collect())
                            .collect();
                        RowPrinter::new(Format::Csv, columns).print(&rows)
                    }
                    None => print(&entities::format_entity(response)),
                },
            };
            let warnings = response.get("warnings").map_or(&[][..], Json::elements);
            warnings.iter().filter_map(|warning| warning.get("message")?.as_str()).for_each(warn);
        }
        Ok(())
    }

    /// Starts a query and returns its streaming response.
    async fn open(&self, statement: &str) -> Result<ResponseLines, RequestError> {
        let body = self.body(statement);
        let path = format!("/query?warnings=true&progress={}", ProgressLine::is_available());
        let mut lines = open(&self.server, Method::POST, &path, Some(&body)).await?;
        if lines.status < 300 {
            return Ok(lines);
        }
        let text = lines.text().await?;
        Err(Json::parse_exact(&text)
            .map_or_else(|_| RequestError(text), |json| error_from_response(&json)))
    }

    async fn print_topic(&mut self, statement: &str) -> Result<(), RequestError> {
        let mut lines = self.open(statement).await?;
        while let Some(line) = lines.next().await? {
            if !print(&(line + "\n")) {
                break;
            }
        }
        Ok(())
    }

    async fn query(&mut self, statement: &str, is_push: bool) -> Result<(), RequestError> {
        let outcome = self.print_rows(statement, is_push).await;
        self.print_warning();
        outcome
    }

    fn print_warning(&mut self) {
        if let Some(warning) = self.warning.take() {
            warn(&warning);
        }
    }

    async fn print_rows(&mut self, statement: &str, is_push: bool) -> Result<(), RequestError> {
        let mut lines = self.open(statement).await?;
        let mut printer: Option<RowPrinter> = None;
        let mut first: Option<Vec<Vec<Json>>> = Some(Vec::new());
        let mut progress = ProgressLine::default();
        let mut has_late_rows = false;
        loop {
            let line = match &first {
                // The header of a finite result waits for the rows that determine the column widths.
                Some(rows) if rows.is_empty() && !is_push => lines.next().await?,
                Some(rows) if printer.is_some() && rows.len() < FIRST_ROWS_MAX => {
                    match tokio::time::timeout(FIRST_ROWS_TIMEOUT, lines.next()).await {
                        Ok(line) => line?,
                        Err(_) => {
                            progress.clear();
                            flush(&mut printer, &mut first);
                            continue;
                        }
                    }
                }
                Some(_) if printer.is_some() => {
                    flush(&mut printer, &mut first);
                    continue;
                }
                _ => lines.next().await?,
            };
            let Some(line) = line else { break };
            let Some(object) = object(&line) else { continue };
            let Ok(json) = Json::parse_exact(object) else {
                return Err(RequestError(format!(
                    "error: cannot decode the server's response: {line}"
                )));
            };
            if json.get("progress").or(json.get("warning")).is_none() {
                progress.clear();
            }
            if let Some(header) = json.get("header") {
                let schema = header.get("schema").and_then(Json::as_str).unwrap_or_default();
                printer = Some(RowPrinter::new(self.format, column_names(schema)));
            } else if let Some(row) = json.get("row") {
                let columns = row.get("columns").map_or(&[][..], Json::elements).to_vec();
                match &mut first {
                    Some(rows) => rows.push(columns),
                    None => {
                        if !printer.as_mut().is_some_and(|printer| printer.print(&[columns])) {
                            return Ok(());
                        }
                    }
                }
            } else if let Some(report) = json.get("progress") {
                progress.show(report.get("message").and_then(Json::as_str).unwrap_or_default());
            } else if let Some(warning) = json.get("warning") {
                self.warning = warning.get("message").and_then(Json::as_str).map(str::to_owned);
                // A push query whose rows are all late would otherwise look idle.
                if !has_late_rows && warning.get("lateRows").and_then(Json::as_i64) > Some(0) {
                    has_late_rows = true;
                    self.print_warning();
                }
            } else if let Some(error) = json.get("errorMessage") {
                finish(&mut printer, &mut first);
                return Err(error_from_response(error));
            } else if let Some(message) = json.get("finalMessage").and_then(Json::as_str) {
                finish(&mut printer, &mut first);
                if self.format == Format::Table {
                    print(&format!("{message}\n"));
                }
            }
        }
        finish(&mut printer, &mut first);
        Ok(())
    }
}

fn warn(message: &str) {
    // Standard error may be closed.
    let _ = writeln!(std::io::stderr(), "warning: {message}");
}

/// Returns the file name in `RUN SCRIPT 'file';`, skipping leading comments. This statement is
/// handled only by the client.
fn script_file(statement: &str) -> Option<&str> {
    let mut rest = statement.trim();
    while let Some(comment) = rest.strip_prefix("--") {
        rest = comment.split_once('\n')?.1.trim_start();
    }
    for word in ["run", "script"] {
        let (first, remainder) = rest.split_once(char::is_whitespace)?;
        rest = Some(remainder.trim_start()).filter(|_| first.eq_ignore_ascii_case(word))?;
    }
    Some(rest.trim_end_matches(';').trim_end().trim_matches('\''))
}

/// Extracts the object from a result line. The result is an array with at most one object per line,
/// so only the array's punctuation surrounds the object.
fn object(line: &str) -> Option<&str> {
    let object = line.trim_matches(['[', ']', ',', ' ', '\r']);
    Some(object).filter(|object| !object.is_empty())
}

/// Marks the result as complete and calls [`flush`].
fn finish(printer: &mut Option<RowPrinter>, first: &mut Option<Vec<Vec<Json>>>) {
    if let Some(printer) = printer.as_mut() {
        printer.is_complete = true;
    }
    flush(printer, first);
}

/// Prints the rows that were buffered to determine the column widths.
fn flush(printer: &mut Option<RowPrinter>, first: &mut Option<Vec<Vec<Json>>>) {
    if let (Some(printer), Some(rows)) = (printer, first.take()) {
        printer.print(&rows);
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Read as _};
    use std::net::TcpListener;

    use super::*;

    /// Starts a mock server that gives each statement the next command number. Returns its URL and
    /// a receiver for the request bodies.
    fn server(first: i64) -> (String, std::sync::mpsc::Receiver<Json>) {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        let (sender, bodies) = std::sync::mpsc::channel();
        std::thread::spawn(move || {
            for (number, stream) in (first..).zip(listener.incoming()) {
                let mut stream = BufReader::new(stream.expect("a connection"));
                let mut line = String::new();
                let mut length = 0;
                while stream.read_line(&mut line).expect("a header") > 2 {
                    let (name, value) = line.split_once(':').unwrap_or_default();
                    if name.eq_ignore_ascii_case("content-length") {
                        length = value.trim().parse().expect("a length");
                    }
                    line.clear();
                }
                let mut body = vec![0; length];
                stream.read_exact(&mut body).expect("a body");
                let body = std::str::from_utf8(&body).expect("valid UTF-8");
                // A request that validates a setting has no body.
                let body = if body.is_empty() {
                    Json::Null
                } else {
                    Json::parse_exact(body).expect("JSON")
                };
                if sender.send(body).is_err() {
                    return;
                }
                let response = format!(r#"[{{"commandSequenceNumber":{number}}}]"#);
                let head = format!(
                    "HTTP/1.1 200 OK\r\nconnection: close\r\ncontent-length: {}\r\n\r\n",
                    response.len()
                );
                stream.get_mut().write_all((head + &response).as_bytes()).expect("a response");
            }
        });
        (url, bodies)
    }

    #[test]
    fn lines_of_results_hold_an_object_or_nothing() {
        let row = r#"{"row":{"columns":["]",[1]]}}"#;
        for line in [format!("[{row},"), format!("{row},"), format!("{row}]"), format!("[{row}]")] {
            assert_eq!(object(&line), Some(row), "{line}");
        }
        for line in ["", "[", "]", "\r"] {
            assert_eq!(object(line), None, "{line}");
        }
    }

    #[tokio::test]
    async fn scripts_run_within_scripts_and_another_server_has_its_own_commands() {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let file = |name: &str| directory.path().join(name).display().to_string();
        let inner = "SET 'auto.offset.reset' = 'earliest'; DROP STREAM b;";
        std::fs::write(file("inner.sql"), inner).expect("written");
        let outer = format!("DROP STREAM a;\n-- then\nrun script '{}';", file("inner.sql"));
        std::fs::write(file("outer.sql"), outer).expect("written");
        std::fs::write(file("endless.sql"), format!("RUN SCRIPT '{}';", file("endless.sql")))
            .expect("written");

        let (url, bodies) = server(7);
        let arguments =
            Arguments::parse(&[url]).unwrap_or_else(|_| panic!("expected valid arguments"));
        let mut session = Session::new(&arguments);
        let run = format!("RUN SCRIPT '{}'; DROP STREAM c;", file("outer.sql"));
        session.run(&run, false).await.expect("accepted");
        let text = |body: &Json| body.get("ksql").and_then(Json::as_str).map(str::to_owned);
        let sent: Vec<_> = bodies.try_iter().collect();
        let statements: Vec<_> = sent.iter().filter_map(text).collect();
        assert_eq!(statements, ["DROP STREAM a;", "DROP STREAM b;", "DROP STREAM c;"]);
        let last = sent.last().expect("a statement");
        assert!(last.get("streamsProperties").expect("settings").to_string().contains("earliest"));
        assert_eq!(last.get("commandSequenceNumber").and_then(Json::as_i64), Some(9));
        let endless = session.run(&format!("RUN SCRIPT '{}';", file("endless.sql")), false).await;
        assert!(
            endless
                .expect_err("unbounded recursion")
                .to_string()
                .contains("scripts are nested too deeply")
        );

        let (url, bodies) = server(0);
        session.switch_server(&format!("{url}/"));
        session.run("DROP STREAM d;", false).await.expect("accepted");
        let first = bodies.recv().expect("a statement");
        assert_eq!(first.get("commandSequenceNumber"), None);
    }
}
