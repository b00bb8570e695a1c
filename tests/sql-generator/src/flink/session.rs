//! Runs queries on `bench/nexmark/GeneratedQuery.java`.

use std::io::{self, BufRead as _, BufReader, Lines, PipeWriter, Write as _};
use std::process::{ChildStdout, Command, Stdio};

use harness::child::ChildProcess;
use harness::{Clients, cache_directory};
use serde_json::{Value as Json, json};

use crate::case::Case;
use crate::dialect::{Dialect, list, render};
use crate::source::TIME_COLUMN;
use crate::timeline::END_MS;
use crate::value::{Row, Type, Value};

const JVM_OPTIONS: [&str; 8] = [
    "-Xmx2G",
    "-XX:ActiveProcessorCount=1",
    "-XX:TieredStopAtLevel=1",
    "-XX:ReservedCodeCacheSize=256M",
    "-XX:+UseSerialGC",
    "--add-opens=java.base/java.util=ALL-UNNAMED",
    "-Duser.timezone=UTC",
    "-Dorg.slf4j.simpleLogger.defaultLogLevel=off",
];

/// A JVM, which is killed on drop.
pub struct Session {
    _process: ChildProcess,
    _directory: tempfile::TempDir,
    requests: PipeWriter,
    responses: Lines<BufReader<ChildStdout>>,
}

impl Session {
    /// Downloads Flink if necessary, and starts it.
    pub fn start() -> Self {
        let root = harness::root();
        let clients = Clients { root: root.to_owned(), cache: cache_directory().expect("a cache") };
        let directory = tempfile::tempdir().expect("a temporary directory");
        let (input, requests) = io::pipe().expect("a pipe");
        let mut java = Command::new("java");
        java.args(JVM_OPTIONS).arg(format!("-Djava.io.tmpdir={}", directory.path().display()));
        java.args(["-cp", &clients.flink().expect("Flink is installed"), "GeneratedQuery"]);
        java.arg(root.join("bench/nexmark/flink")).stdin(input).stdout(Stdio::piped());
        let mut process = ChildProcess::spawn_unlogged(&mut java).expect("Java starts");
        let responses = BufReader::new(process.take_stdout()).lines();
        Self { _process: process, _directory: directory, requests, responses }
    }

    /// Returns the rows after the end of the input, or the first sentence of Flink's error.
    pub fn run(&mut self, case: &Case) -> Result<Vec<Row>, String> {
        let query = render(&case.query.template, Dialect::Flink);
        let sources: Vec<_> = case.query.streams().map(|index| source(case, index)).collect();
        let request = json!({ "query": query, "sources": sources }).to_string();
        writeln!(self.requests, "{request}").expect("Flink is running");
        let line = self.responses.next().expect("Flink is running").expect("a line of text");
        let mut response: Json = serde_json::from_str(&line).expect(&line);
        if let Some(error) = response["error"].as_str() {
            return Err(error.lines().flat_map(|line| line.split(". ")).take(1).collect());
        }
        let rows: Vec<Vec<Json>> = serde_json::from_value(response["rows"].take()).expect(&line);
        Ok(rows.into_iter().map(|row| row.into_iter().map(from_json).collect()).collect())
    }
}

/// Describes a stream. Flink's time column must be a `TIMESTAMP`, so Flink rejects a query that also
/// uses the column as a number.
fn source(case: &Case, index: usize) -> Json {
    let source = &case.query.sources[index];
    let time = if source.has_time_column { TIME_COLUMN } else { "ROWTIME" };
    let added = ["ROWTIME", "ROWTIME_MS", "WATERMARK_MS"].map(|name| (name, Type::Bigint));
    let columns = list(source.columns().into_iter().chain(added).map(|(name, kind)| {
        format!("{name} {}", if name == time { "TIMESTAMP(3)" } else { kind.name() })
    }));
    let mut rows = Vec::new();
    let mut watermark = END_MS;
    for record in case.records.iter().rev().filter(|record| record.source == index) {
        let Some(value) = &record.value else { continue };
        let added = [record.timestamp, record.timestamp, watermark].map(Json::from);
        rows.push(record.key.iter().chain(value).map(to_json).chain(added).collect::<Json>());
        // Flink closes a session at 1 ms before its end, although a row at its end would extend it.
        watermark = watermark.min(record.timestamp - 2);
    }
    rows.reverse();
    json!({ "name": source.name, "type": format!("ROW<{columns}>"), "time": time, "rows": rows })
}

fn to_json(value: &Value) -> Json {
    match value {
        Value::Null => Json::Null,
        Value::Number(_) => value.to_string().parse().expect("a number"),
        Value::Text(text) => text.as_str().into(),
    }
}

fn from_json(value: Json) -> Value {
    match value {
        Json::Null => Value::Null,
        Json::Bool(value) => i64::from(value).into(),
        Json::String(text) => Value::Text(text),
        number => number.as_f64().expect("a number").into(),
    }
}
