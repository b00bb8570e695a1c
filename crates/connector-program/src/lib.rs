//! Runs a connector as an external program. A worker finds the program in its `plugin.path` and
//! communicates with it over standard input and output. The connector implements the same traits as
//! a built-in connector.
//!
//! ```no_run
//! use std::process::ExitCode;
//!
//! # use ottla_connector_program::api::*;
//! # use ottla_connector_program::api::config::{ConfigDef, Properties};
//! # struct Numbers;
//! # impl Connector for Numbers {
//! #     fn class(&self) -> &'static str { "com.acme.Numbers" }
//! #     fn task_class(&self) -> &'static str { "com.acme.NumbersTask" }
//! #     fn version(&self) -> &'static str { "1" }
//! #     fn config(&self) -> ConfigDef { ConfigDef::default() }
//! #     fn task_configs(&self, config: &Properties, _: usize) -> Result<Vec<Properties>, ConnectError> {
//! #         Ok(vec![config.clone()])
//! #     }
//! # }
//! # impl SourceConnector for Numbers {
//! #     fn start<'a>(&'a self, _: &'a Properties, _: &'a dyn SourceOffsets)
//! #         -> BoxFuture<'a, Result<Box<dyn SourceTask>, ConnectError>> { unimplemented!() }
//! # }
//! fn main() -> ExitCode {
//!     ottla_connector_program::source(Numbers)
//! }
//! ```
//!
//! The program's name must begin with `ottla-connector-`. Its standard error goes to the worker's
//! log.

#![warn(missing_docs)]

use std::cell::RefCell;
use std::io::{BufRead, Write};
use std::process::ExitCode;

pub use ottla_connect_api as api;
use ottla_connect_api::config::Properties;
use ottla_connect_api::json::Json;
use ottla_connect_api::process::{
    Answer, Call, Codec, DESCRIBE, Description, Division, Marks, OFFSET, RUN, Request, SINK_CALLS,
    TASKS, committable_line, parse_committed, parse_places, source_calls, taken_line, with_calls,
};
use ottla_connect_api::{
    ConnectError, Connector, SinkConnector, SinkTask, SourceConnector, SourceOffsets, SourceRecord,
    SourceTask,
};
use tokio::runtime::Runtime;

/// Runs a source connector until the worker stops it.
pub fn source(connector: impl SourceConnector) -> ExitCode {
    let config = Properties::new();
    let is_exactly_once = connector.exactly_once(&config);
    let calls = source_calls(connector.wants_places(), connector.chooses_transactions(&config));
    if std::env::args().nth(1).as_deref() == Some(OFFSET) {
        return exit_code(check_offset(&connector));
    }
    run_main(&connector, Some(is_exactly_once), &calls, |runtime, input, output| {
        let task: RefCell<Option<Box<dyn SourceTask>>> = RefCell::default();
        let codec = Codec::new();
        let other = |line: &str| {
            let mut task = task.borrow_mut();
            let task = task.as_mut()?;
            if let Some(call) = Call::parse(line) {
                return response_line(
                    &codec,
                    call.and_then(|call| handle_source_call(&mut **task, call)),
                );
            }
            if let Some(offsets) = parse_committed(line) {
                runtime.block_on(task.committed(&offsets));
                return Some(taken_line(&[]));
            }
            // Polls are handled here so that the task's marks can be added to the response.
            let response = match codec.parse_request(line) {
                Ok(Request::Poll) => {
                    runtime.block_on(task.poll()).map(|polled| records(&**task, polled))
                }
                _ => return None,
            };
            let response =
                response.map(|records| Answer::Records { records, ended: task.ended_partitions() });
            let line = codec.answer(&response.unwrap_or_else(Answer::Failed)).ok()?;
            Some(Marks::of(&mut **task).added_to(&line))
        };
        serve(input, output, other, |request| match (request, &mut *task.borrow_mut()) {
            (Request::Start { config, offsets }, task) => {
                let offsets = KnownOffsets(offsets);
                *task = Some(runtime.block_on(connector.start(&config, &offsets))?);
                Ok(Answer::Done)
            }
            _ => Err(unknown("a source")),
        })
    })
}

/// Expands the records' partitions and offsets into their committed form.
fn records(task: &dyn SourceTask, polled: Vec<SourceRecord>) -> Vec<SourceRecord> {
    let record = |record: SourceRecord| {
        let (partition, offset) = task.written_out(record.partition, record.offset);
        SourceRecord { partition, offset, ..record }
    };
    polled.into_iter().map(record).collect()
}

fn handle_source_call(task: &mut dyn SourceTask, call: Call) -> Result<String, ConnectError> {
    let Call::Acknowledged(records) = call else { return Err(unknown("a source")) };
    for (partition, offset, position) in &records {
        task.acknowledged(partition, offset, position.as_ref());
    }
    Ok(taken_line(&[]))
}

fn unknown(who: &str) -> ConnectError {
    ConnectError::connect(format!("{who} received an unknown request"))
}

/// Returns the response line, encoding an error as a failure response.
fn response_line(codec: &Codec, response: Result<String, ConnectError>) -> Option<String> {
    response.or_else(|error| codec.answer(&Answer::Failed(error))).ok()
}

/// Validates a user-supplied offset from standard input and prints the result.
fn check_offset(connector: &impl SourceConnector) -> std::io::Result<()> {
    let mut line = String::new();
    std::io::stdin().lock().read_line(&mut line)?;
    let provided = Json::parse(line.as_bytes()).map_err(std::io::Error::other)?;
    let checked = match &provided {
        Json::Array(pair) if pair.len() == 2 => connector.check_offset(&pair[0], &pair[1]),
        _ => Err(unknown("a source")),
    };
    let response = match checked {
        Ok(()) => Json::object([("done", Json::Boolean(true))]),
        Err(error) => Json::object([("refused", Json::from(error.message.as_str()))]),
    };
    writeln!(std::io::stdout(), "{response}")
}

/// Runs a sink connector until the worker stops it.
pub fn sink(connector: impl SinkConnector) -> ExitCode {
    run_main(&connector, None, &SINK_CALLS, |runtime, input, output| {
        let task: RefCell<Option<Box<dyn SinkTask>>> = RefCell::default();
        let codec = Codec::new();
        // The response to `put` lists the rejected records.
        let put = |line: &str| {
            let mut task = task.borrow_mut();
            let task = task.as_mut()?;
            if let Some(call) = Call::parse(line) {
                let response = async { handle_sink_call(&mut **task, call?).await };
                return response_line(&codec, runtime.block_on(response));
            }
            let Ok(Request::Put(records)) = codec.parse_request(line) else { return None };
            let taken = parse_places(line, &records)
                .and_then(|positions| runtime.block_on(task.put_from(&records, &positions)));
            response_line(&codec, taken.map(|()| taken_line(&task.refused_records())))
        };
        serve(input, output, put, |request| match request {
            Request::Start { config, .. } => {
                *task.borrow_mut() = Some(runtime.block_on(connector.start(&config))?);
                Ok(Answer::Done)
            }
            _ => Err(unknown("a sink")),
        })
    })
}

async fn handle_sink_call(task: &mut dyn SinkTask, call: Call) -> Result<String, ConnectError> {
    match call {
        Call::Assigned { given: assigned, taken } => task.assigned(&assigned, &taken).await?,
        Call::Tick => task.tick().await?,
        Call::Committable(reached) => {
            return Ok(committable_line(&task.committable(&reached).await?));
        }
        _ => return Err(unknown("a sink")),
    }
    Ok(taken_line(&[]))
}

fn run_main(
    connector: &dyn Connector,
    source: Option<Option<bool>>,
    calls: &[&str],
    run: impl FnOnce(&Runtime, &mut dyn BufRead, &mut dyn Write) -> std::io::Result<()>,
) -> ExitCode {
    let result = match std::env::args().nth(1).as_deref() {
        Some(DESCRIBE) => {
            let description = description(connector, source);
            let line = match connector.lists_all_keys() {
                Some(true) => description.line_with_all_keys(),
                _ => description.line(),
            };
            writeln!(std::io::stdout(), "{}", with_calls(&line, calls))
        }
        Some(TASKS) => {
            let mut line = String::new();
            std::io::stdin().lock().read_line(&mut line).and_then(|_| {
                let tasks = Division::parse(&line)
                    .and_then(|work| connector.task_configs(&work.config, work.tasks_max));
                writeln!(std::io::stdout(), "{}", Division::answer(&tasks))
            })
        }
        Some(RUN) => {
            tokio::runtime::Builder::new_current_thread().enable_all().build().and_then(|runtime| {
                run(&runtime, &mut std::io::stdin().lock(), &mut std::io::stdout().lock())
            })
        }
        _ => Err(std::io::Error::other(format!(
            "this is the connector {}: add the program to the plugin.path of a Kafka Connect \
             worker",
            connector.class()
        ))),
    };
    exit_code(result)
}

fn exit_code(result: std::io::Result<()>) -> ExitCode {
    match result {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::FAILURE
        }
    }
}

/// Builds the description. `source` is `None` for a sink; for a source, it holds the declared
/// exactly-once support.
fn description(connector: &dyn Connector, source: Option<Option<bool>>) -> Description {
    // Ask for two tasks to find out whether the connector supports more than one.
    let tasks = connector.task_configs(&Properties::new(), 2).map_or(1, |tasks| tasks.len());
    Description {
        class: connector.class().to_owned(),
        version: connector.version().to_owned(),
        is_source: source.is_some(),
        has_many_tasks: tasks > 1,
        exactly_once: source.flatten(),
        config: connector.config(),
    }
}

/// Handles requests until the input ends. `other` is tried first and encodes the responses that
/// [`Answer`] cannot represent.
fn serve(
    input: &mut dyn BufRead,
    output: &mut dyn Write,
    other: impl Fn(&str) -> Option<String>,
    mut handle: impl FnMut(Request) -> Result<Answer, ConnectError>,
) -> std::io::Result<()> {
    let codec = Codec::new();
    let mut line = String::new();
    loop {
        line.clear();
        if input.read_line(&mut line)? == 0 {
            return Ok(());
        }
        let text = match other(&line) {
            Some(text) => text,
            None => {
                let result =
                    codec.parse_request(&line).and_then(&mut handle).unwrap_or_else(Answer::Failed);
                let text =
                    codec.answer(&result).or_else(|error| codec.answer(&Answer::Failed(error)));
                text.map_err(std::io::Error::other)?
            }
        };
        writeln!(output, "{text}")?;
        output.flush()?;
    }
}

struct KnownOffsets(Vec<(Json, Json)>);

impl SourceOffsets for KnownOffsets {
    fn offset(&self, partition: &Json) -> Option<Json> {
        self.0.iter().find(|(known, _)| known == partition).map(|(_, offset)| offset.clone())
    }

    fn all(&self) -> Vec<(Json, Json)> {
        self.0.clone()
    }
}

/// Compiles the example in the README.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct ReadmeDoctests;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_request_gets_a_response() {
        let input = b"{\"poll\":true}\nno request\n{\"put\":[]}\n";
        let mut output = Vec::new();
        let mut requests = 0;
        let served = serve(
            &mut &input[..],
            &mut output,
            |_| None,
            |request| {
                requests += 1;
                match request {
                    Request::Poll => Ok(Answer::Records { records: Vec::new(), ended: Vec::new() }),
                    _ => Err(ConnectError::retriable("busy")),
                }
            },
        );
        assert!(served.is_ok() && requests == 2);
        let lines: Vec<String> =
            String::from_utf8_lossy(&output).lines().map(str::to_owned).collect();
        assert_eq!(lines.len(), 3);
        assert_eq!(lines[0], r#"{"records":[],"ended":[]}"#);
        assert!(lines[1].contains("\"retriable\":false"));
        assert_eq!(lines[2], r#"{"error":{"message":"busy","retriable":true}}"#);
    }
}
