//! Sends statements to the server with the session's settings and variables.

use std::collections::BTreeMap;
use std::io::{IsTerminal as _, stderr};

use ottla_http_client::Method;
use ottla_sql_language::json::{Json, map};
use ottla_sql_language::parser::request::{Command, Request};
use ottla_sql_language::parser::syntax::{Query, Statement};
use ottla_sql_language::parser::{is_query, parse_script};
use ottla_sql_language::rules::Language;
use ottla_tool_options::mode::Mode;
use ottla_tool_options::progress::ProgressLine;

use crate::arguments::Arguments;
use crate::client::{ResponseLines, Server, open, request_json};
use crate::error::ShellError;
use crate::output::{Output, report};
use crate::query::QueryPrinter;
use crate::script::{Script, script_file};
use crate::warnings::QueryWarnings;

/// Maximum nesting depth of scripts.
const SCRIPT_DEPTH_MAX: usize = 20;

/// State for an interactive session or a script run.
pub(crate) struct Session {
    pub server: Server,
    pub output: Output,
    variables: BTreeMap<String, String>,
    properties: BTreeMap<String, String>,
    /// Offset of the last command. Later statements wait for it, whichever server handles them.
    command_offset: Option<i64>,
    /// The server's description of the session's writes, which later queries must see.
    writes: Option<Json>,
    /// The running query's warnings, which are still printed after Ctrl-C has canceled it.
    warnings: QueryWarnings,
}

impl Session {
    pub fn new(arguments: &Arguments) -> Self {
        let ssl = arguments.ssl.clone();
        let authorization = arguments.authorization.clone();
        let url = arguments.url.clone();
        Self {
            server: Server::new(url, authorization, ssl),
            output: Output::new(arguments.format),
            variables: arguments.variables.iter().cloned().collect(),
            properties: arguments.properties.iter().cloned().collect(),
            command_offset: None,
            writes: None,
            warnings: QueryWarnings::default(),
        }
    }

    /// Switches to another server, whose command offsets are unrelated.
    pub fn switch_server(&mut self, url: &str) {
        url.trim_end_matches('/').clone_into(&mut self.server.url);
        self.command_offset = None;
        self.writes = None;
    }

    fn body(&self, statement: &str) -> Json {
        let mut members = vec![
            ("ksql".to_owned(), Json::String(statement.to_owned())),
            ("streamsProperties".to_owned(), map(&self.properties)),
            ("sessionVariables".to_owned(), map(&self.variables)),
        ];
        if let Some(command) = self.command_offset {
            members.push(("commandSequenceNumber".to_owned(), Json::Number(command.to_string())));
        }
        members.extend(self.writes.clone().map(|writes| ("writes".to_owned(), writes)));
        Json::Object(members)
    }

    /// Sends a GET request and returns the JSON response.
    pub async fn get(&self, path: &str) -> Result<Json, ShellError> {
        request_json(&self.server, Method::GET, path, None).await
    }

    /// Executes statements and returns the raw response entities.
    pub async fn execute(&self, statements: &str) -> Result<Json, ShellError> {
        let path = format!("/ksql?{}", language_parameter());
        request_json(&self.server, Method::POST, &path, Some(&self.body(statements))).await
    }

    /// Runs statements in order, until one fails or Ctrl-C interrupts them.
    pub async fn run(&mut self, script: &Script) -> Result<(), ShellError> {
        tokio::select! {
            outcome = self.run_script(script, 0) => outcome,
            _ = tokio::signal::ctrl_c() => {
                if stderr().is_terminal() {
                    // End the line on which the terminal echoed `^C`.
                    report("");
                }
                self.warnings.print();
                Err(ShellError::Interrupted)
            }
        }
    }

    /// Runs a script that is nested in `depth` others. Its settings and variables remain in the
    /// session.
    async fn run_script(&mut self, script: &Script, depth: usize) -> Result<(), ShellError> {
        for statement in script.statements() {
            let outcome = match script_file(&statement.text) {
                Some(file) => Box::pin(self.run_file(file, depth + 1)).await,
                None => self.run_statement(&statement.text).await,
            };
            match outcome {
                Err(error) if !error.is_broken_pipe() => {
                    return Err(script.locate(statement, error));
                }
                _ => {}
            }
        }
        Ok(())
    }

    async fn run_file(&mut self, file: &str, depth: usize) -> Result<(), ShellError> {
        let script_error = |reason| ShellError::Script { file: file.to_owned(), reason };
        if depth > SCRIPT_DEPTH_MAX {
            return Err(script_error("scripts are nested too deeply".to_owned()));
        }
        let text = ottla_tool_options::files::text(file)
            .map_err(|error| script_error(error.to_string()))?;
        self.run_script(&Script::new(&text, Some(file)), depth).await
    }

    async fn run_statement(&mut self, text: &str) -> Result<(), ShellError> {
        let variables = self.variables.clone().into_iter().collect();
        // If parsing fails here, send the statement anyway, because the server reports a better
        // error.
        let commands = parse_script(text, &variables, &mut Default::default());
        let statement = match commands.ok().and_then(|mut commands| commands.pop()) {
            Some(Command::Statement(parsed)) => parsed.statement,
            Some(Command::Request(Request::Print(_), _)) => return self.print_topic(text).await,
            _ if is_query(text) => return self.query(text, None).await,
            _ => return self.send(text).await,
        };
        match statement {
            Statement::Select(query) => self.query(text, Some(&query)).await?,
            Statement::Set(key, value) => self.set(key, value).await?,
            Statement::Unset(key) => drop(self.properties.remove(&key)),
            Statement::Define(name, value) => drop(self.variables.insert(name, value)),
            Statement::Undefine(name) => drop(self.variables.remove(&name)),
            _ => self.send(text).await?,
        }
        Ok(())
    }

    async fn set(&mut self, key: String, value: String) -> Result<(), ShellError> {
        self.get(&format!("/is_valid_property/{key}")).await?;
        let status = format!("{key} is now set to {value}.");
        self.properties.insert(key, value);
        self.output.write_status(&status)
    }

    async fn send(&mut self, statement: &str) -> Result<(), ShellError> {
        let path = format!("/ksql?writes=true&{}", language_parameter());
        let body = self.body(statement);
        let response = request_json(&self.server, Method::POST, &path, Some(&body)).await?;
        let mut entities = response.elements();
        if let [others @ .., last] = entities
            && let Some(writes) = last.get("writes")
        {
            self.writes = Some(writes.clone());
            entities = others;
        }
        let offset = |entity: &Json| entity.get("commandSequenceNumber")?.as_i64();
        self.command_offset = entities.iter().rev().find_map(offset).or(self.command_offset);
        entities.iter().try_for_each(|entity| self.output.write_entity(entity))
    }

    async fn print_topic(&mut self, statement: &str) -> Result<(), ShellError> {
        let mut lines = self.open(statement).await?;
        while let Some(line) = lines.next().await? {
            self.output.write_text(&(line + "\n"))?;
        }
        Ok(())
    }

    /// Runs a query and prints its result. `query` is `None` if the shell cannot parse the text.
    async fn query(&mut self, text: &str, query: Option<&Query>) -> Result<(), ShellError> {
        self.warnings = QueryWarnings::default();
        let response = self.open(text).await?;
        let printer = QueryPrinter::new(query, &mut self.output, &mut self.warnings);
        let outcome = printer.print(response).await;
        self.warnings.print();
        outcome
    }

    /// Starts a query and returns its streaming response.
    async fn open(&self, statement: &str) -> Result<ResponseLines, ShellError> {
        let progress = ProgressLine::is_available();
        let path = format!("/query?warnings=true&progress={progress}&{}", language_parameter());
        open(&self.server, Method::POST, &path, Some(&self.body(statement))).await
    }
}

/// Selects PostgreSQL's language for pull queries, unless the shell runs as `ksql`.
fn language_parameter() -> String {
    if Mode::current() == Mode::Apache {
        String::new()
    } else {
        Language::Postgresql.url_parameter()
    }
}

#[cfg(test)]
mod tests {
    use std::io::{BufRead as _, BufReader, Read as _, Write as _};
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
        let arguments = Arguments::parse(&[url, "--execute=".to_owned()])
            .unwrap_or_else(|_| panic!("expected valid arguments"));
        let mut session = Session::new(&arguments);
        let run = format!("RUN SCRIPT '{}'; DROP STREAM c;", file("outer.sql"));
        session.run(&Script::new(&run, None)).await.expect("accepted");
        let text = |body: &Json| body.get("ksql").and_then(Json::as_str).map(str::to_owned);
        let sent: Vec<_> = bodies.try_iter().collect();
        let statements: Vec<_> = sent.iter().filter_map(text).collect();
        assert_eq!(statements, ["DROP STREAM a;", "DROP STREAM b;", "DROP STREAM c;"]);
        let last = sent.last().expect("a statement");
        assert!(last.get("streamsProperties").expect("settings").to_string().contains("earliest"));
        assert_eq!(last.get("commandSequenceNumber").and_then(Json::as_i64), Some(9));
        let run = format!("RUN SCRIPT '{}';", file("endless.sql"));
        let endless = session.run(&Script::new(&run, None)).await;
        assert!(
            endless
                .expect_err("unbounded recursion")
                .to_string()
                .contains("scripts are nested too deeply")
        );

        let (url, bodies) = server(0);
        session.switch_server(&format!("{url}/"));
        session.run(&Script::new("DROP STREAM d;", None)).await.expect("accepted");
        let first = bodies.recv().expect("a statement");
        assert_eq!(first.get("commandSequenceNumber"), None);
    }
}
