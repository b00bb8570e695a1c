//! The interactive prompt.

use std::path::PathBuf;
use std::process::ExitCode;

use ottla_rows::Format;
use ottla_sql_language::json::Json;
use rustyline::error::ReadlineError;
use rustyline::history::FileHistory;
use rustyline::{Config, Editor};
use tokio::runtime::Runtime;

use crate::completion::WordCompleter;
use crate::error::ShellError;
use crate::output::{self, report};
use crate::script::Script;
use crate::session::Session;

const HELP: &str = "Statements end with a semicolon and may span several lines. Ctrl-C stops a query, and Ctrl-D exits.

  SHOW TOPICS; SHOW VIEWS; SHOW STREAMS; SHOW TABLES; SHOW QUERIES; SHOW FUNCTIONS;
  SELECT item, COUNT(*) FROM name GROUP BY item ORDER BY 2 DESC LIMIT 10;
  CREATE MATERIALIZED VIEW sold AS SELECT item, COUNT(*) AS n FROM name GROUP BY item;
  SUBSCRIBE sold;  DESCRIBE name;  PRINT topic FROM BEGINNING;

  help                    shows this help
  output FORMAT           sets the output format: table, json, csv or spreadsheet
  run script FILE         runs the statements in a file
  server [URL]            shows or changes the server
  history, clear, version, exit
";

/// Maximum number of history entries.
const HISTORY_MAX: usize = 1000;

fn history_file() -> Option<PathBuf> {
    let variable = if cfg!(windows) { "LOCALAPPDATA" } else { "XDG_STATE_HOME" };
    let directory = std::env::var_os(variable)
        .map(PathBuf::from)
        .or_else(|| Some(std::env::home_dir()?.join(".local").join("state")))?;
    Some(directory.join("ottla").join("sql-history"))
}

/// Reads and runs statements until the user exits.
pub(crate) fn run(runtime: &Runtime, mut session: Session) -> ExitCode {
    let config = Config::builder().max_history_size(HISTORY_MAX).map(|config| config.build());
    let editor = config.and_then(Editor::<WordCompleter, FileHistory>::with_config);
    let mut editor = match editor {
        Ok(editor) => editor,
        Err(error) => {
            eprintln!("error: cannot open a prompt: {error}");
            return ExitCode::from(1);
        }
    };
    let history = history_file();
    if let Some(history) = &history {
        // The history file does not exist on first use.
        let _ = editor.load_history(history);
    }
    match runtime.block_on(session.get("/info")) {
        Ok(info) => {
            let info = info.get("KsqlServerInfo").cloned().unwrap_or(Json::Null);
            let version = info.get("version").and_then(Json::as_str).unwrap_or_default();
            print(&format!(
                "Ottla {} SQL shell, connected to {} (ksqlDB API {version}).\n\
                 Try help, or SHOW TOPICS;\n",
                env!("CARGO_PKG_VERSION"),
                session.server.url
            ));
        }
        Err(error) => report(error),
    }
    editor.set_helper(Some(WordCompleter { names: runtime.block_on(names(&session)) }));
    let mut text = String::new();
    loop {
        let prompt = if text.is_empty() { "sql> " } else { "  -> " };
        match editor.readline(prompt) {
            Ok(line) => {
                text += &line;
                text.push('\n');
            }
            Err(ReadlineError::Interrupted) => {
                text.clear();
                continue;
            }
            Err(ReadlineError::Eof) => break,
            Err(error) => {
                eprintln!("error: {error}");
                break;
            }
        }
        let entered = text.trim();
        if entered.is_empty() {
            text.clear();
            continue;
        }
        let builtin_result = command(runtime, &mut session, entered.trim_end_matches(';'), &editor);
        if builtin_result == Some(false) {
            break;
        }
        if builtin_result.is_none() && !is_complete(entered) {
            continue;
        }
        // The history is best effort. When it is full, the oldest entry is dropped.
        let _ = editor.add_history_entry(entered.replace('\n', " "));
        if builtin_result.is_none() {
            run_statements(runtime, &mut session, entered);
            if let Some(words) = editor.helper_mut() {
                words.names = runtime.block_on(names(&session));
            }
        }
        text.clear();
    }
    if let Some(history) = &history {
        let saved = history.parent().map_or(Ok(()), std::fs::create_dir_all);
        if saved.is_ok()
            && let Err(error) = editor.save_history(history)
        {
            eprintln!("warning: the history was not saved: {error}");
        }
    }
    ExitCode::SUCCESS
}

/// Runs the statements that the user has entered. Ctrl-C only returns to the prompt.
fn run_statements(runtime: &Runtime, session: &mut Session, text: &str) {
    match runtime.block_on(session.run(&Script::new(text, None))) {
        Ok(()) | Err(ShellError::Interrupted) => {}
        Err(error) => report(error),
    }
}

fn print(text: &str) {
    output::print(text).unwrap_or_else(report);
}

/// Returns true if the last statement ends with a semicolon.
fn is_complete(text: &str) -> bool {
    let parts = ottla_sql_language::parser::statement_ranges(text);
    parts.last().is_none_or(|(start, end)| text[*start..*end].ends_with(';'))
}

/// Runs a built-in command. Returns `Some(false)` to exit, or `None` if the line is not a built-in
/// command.
fn command(
    runtime: &Runtime,
    session: &mut Session,
    line: &str,
    editor: &Editor<WordCompleter, FileHistory>,
) -> Option<bool> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let first = words.first()?.to_ascii_lowercase();
    match (first.as_str(), &words[1..]) {
        ("exit" | "quit", []) => return Some(false),
        ("help", _) => print(HELP),
        ("clear", []) => print("\x1b[2J\x1b[H"),
        ("version", []) => print(&format!("ottla {}\n", env!("CARGO_PKG_VERSION"))),
        ("output", [name]) => match Format::from_name(name) {
            Some(format) => session.output.format = format,
            None => eprintln!("error: {name} is not {}", Format::NAMES),
        },
        ("server", []) => print(&format!("{}\n", session.server.url)),
        ("server", [url]) => session.switch_server(url),
        ("history", []) => {
            for entry in editor.history() {
                print(&format!("{entry}\n"));
            }
        }
        ("run", [script, _, ..]) if script.eq_ignore_ascii_case("script") => {
            run_statements(runtime, session, line);
        }
        _ => return None,
    }
    Some(true)
}

/// Fetches the names of streams, tables, columns and functions for completion.
async fn names(session: &Session) -> Vec<String> {
    let responses = session.execute("DESCRIBE STREAMS; DESCRIBE TABLES; SHOW FUNCTIONS;").await;
    let Ok(responses) = responses else { return Vec::new() };
    let mut names = Vec::new();
    let mut add = |item: &Json| {
        names.extend(item.get("name").and_then(Json::as_str).map(str::to_owned));
    };
    for response in responses.elements() {
        for list in ["sourceDescriptions", "functions"] {
            for item in response.get(list).map_or(&[][..], Json::elements) {
                add(item);
                item.get("fields").map_or(&[][..], Json::elements).iter().for_each(&mut add);
            }
        }
    }
    names
}
