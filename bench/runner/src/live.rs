//! X4: runs queries with event time on live input. There is no second side, so the figures are
//! checked against fixed limits instead of being recorded.

mod latency;
mod steady;

use crate::nexmark::broker::{Broker, Run};
use crate::nexmark::ottla;
use crate::server::Process;
use crate::suite::Suite;
use anyhow::Result;
use harness::child::ChildProcess;
use serde_json::Value;
use std::fs;
use std::io::{self, PipeWriter, Write as _};
use std::ops::Range;

const INPUT_TOPIC: &str = "events";

/// The defaults free a topic's space after up to 1 GiB per partition, and keep tombstones for a day.
/// These settings shorten that cycle, so that a run contains many cycles.
const BROKER_SETTINGS: &str = "\
log.retention.check.interval.ms=10000
log.cleaner.delete.retention.ms=60000
";
const SERVER_SETTINGS: &str = "ksql.streams.topic.segment.ms=60000";

/// Runs benchmark X4.
pub fn queries(suite: &Suite) -> Result<()> {
    if suite.includes("latency") {
        latency::check(suite)?;
    }
    if suite.includes("steady") {
        steady::check(suite)?;
    }
    Ok(())
}

/// A producer, a SQL server and a broker, which are killed on drop.
struct Pipeline {
    _producer: ChildProcess,
    input: PipeWriter,
    server: Process,
    broker: Broker,
    run: Run,
}

impl Pipeline {
    fn start(suite: &Suite, script: &str) -> Result<Pipeline> {
        let broker = Broker::start_with(&suite.tools, BROKER_SETTINGS)?;
        broker.create_topic(INPUT_TOPIC)?;
        let run = broker.begin_run()?;
        let directory = suite.tools.directory.join(&run.id);
        // Each broker numbers its runs from the start.
        if directory.exists() {
            fs::remove_dir_all(&directory)?;
        }
        fs::create_dir_all(&directory)?;
        fs::write(directory.join("queries.sql"), script)?;
        let options = ["--queries-file", "queries.sql"];
        let server = ottla::start_with(&suite.tools, &broker, &run, &options, SERVER_SETTINGS)?;

        let (reader, input) = io::pipe()?;
        let mut command = broker.tool("console-producer");
        command.args(["--topic", INPUT_TOPIC, "--timeout", "1"]);
        command.args(["--reader-property", "parse.key=true"]);
        let producer = ChildProcess::spawn_unlogged(command.stdin(reader))?;
        Ok(Pipeline { _producer: producer, input, server, broker, run })
    }

    /// Produces a record for each key.
    fn send(&mut self, keys: Range<u64>, value: impl Fn(u64) -> Value) -> Result<()> {
        let mut lines = Vec::new();
        for key in keys {
            writeln!(lines, "{key}\t{}", value(key))?;
        }
        Ok(self.input.write_all(&lines)?)
    }
}
