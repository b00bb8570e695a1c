//! `ottla connect-standalone` and `ottla connect-distributed`: run a Kafka Connect worker.

use std::collections::BTreeMap;
use std::future::Future;
use std::process::ExitCode;

use anyhow::{Context as _, Result};
use ottla_connect::api::config::Properties;
use ottla_connect::{ConnectorFile, LogLevels, Mode, Plugins, Worker};
use ottla_connectors::mirror::{MirrorCheckpoint, MirrorHeartbeat, MirrorSource};
use ottla_connectors::{
    Datagen, FileStreamSink, FileStreamSource, JdbcSink, JdbcSource, PostgresSource,
};
use ottla_node::LogLevels as _;
use ottla_object_store::Environment;
use ottla_text_files::{decode, decode_properties};
use ottla_tool_options::java_options;
use ottla_tool_options::mode;
use ottla_tool_options::options::{EarlyExit, finish};

use crate::start::log_levels::{self, Levels};
use crate::start::output::Output;
use crate::start::signals::Signals;

const STANDALONE_USAGE: &str = "Runs Kafka Connect in a single process.

Usage: ottla connect-standalone WORKER.properties [CONNECTOR.properties | CONNECTOR.json]...

  WORKER.properties     The worker configuration, as for Apache Kafka's connect-standalone.sh.
  CONNECTOR             A connector to start: properties, or JSON as in POST /connectors.

Unless `listeners` is set, the REST API is at http://127.0.0.1:8083.";

const DISTRIBUTED_USAGE: &str =
    "Runs a Kafka Connect worker that shares connectors with the other workers in its group.

Usage: ottla connect-distributed WORKER.properties

  WORKER.properties     The worker configuration, as for Apache Kafka's connect-distributed.sh.

Create connectors through the REST API, at http://127.0.0.1:8083 unless `listeners` is set.";

/// The exit code when a connector is rejected, as in Apache Kafka.
const EXIT_CONNECTOR_REJECTED: u8 = 3;

/// Runs a distributed worker until it is stopped.
pub(crate) fn run_distributed(arguments: &[String]) -> ExitCode {
    if let Some(stop) = early_exit(arguments, DISTRIBUTED_USAGE, &[]) {
        return finish(Err(stop));
    }
    let [worker] = arguments else {
        let message = "expected exactly one argument, WORKER.properties";
        return finish(Err(EarlyExit::with_usage(DISTRIBUTED_USAGE, message)));
    };
    serve(|levels| run_worker(Mode::Distributed, worker, &[], levels))
}

/// Runs a standalone worker until it is stopped.
pub(crate) fn run_standalone(arguments: &[String]) -> ExitCode {
    if let Some(stop) = early_exit(arguments, STANDALONE_USAGE, &[]) {
        return finish(Err(stop));
    }
    let Some((worker, connectors)) = arguments.split_first() else {
        return finish(Err(EarlyExit::with_usage(STANDALONE_USAGE, "no WORKER.properties given")));
    };
    serve(|levels| run_worker(Mode::Standalone, worker, connectors, levels))
}

/// Returns the help if it was requested, or an error for an option that is not in `options`. The
/// Apache tools treat an unknown option as a file name.
pub(crate) fn early_exit(arguments: &[String], usage: &str, options: &[&str]) -> Option<EarlyExit> {
    if arguments.iter().any(|word| matches!(word.as_str(), "-h" | "--help")) {
        return Some(EarlyExit::with_output(format!("{usage}\n")));
    }
    let mut flags = arguments.iter().filter(|word| word.starts_with('-'));
    let unknown = flags.find(|word| !options.contains(&word.as_str()))?;
    let is_rejected = mode::Mode::current() == mode::Mode::Ottla;
    is_rejected.then(|| EarlyExit::usage_error(format_args!("unknown option {unknown}")))
}

/// Exposes the process's log levels to the worker's REST API.
pub(crate) struct WorkerLevels(Levels);

impl LogLevels for WorkerLevels {
    fn all(&self) -> BTreeMap<String, String> {
        self.0.all()
    }

    fn exists(&self, logger: &str) -> bool {
        self.0.exists(logger)
    }

    fn set(&self, logger: &str, level: &str) {
        self.0.set(logger, Some(level));
    }
}

/// Runs a worker, logging to standard error.
pub(crate) fn serve<F: Future<Output = Result<u8>>>(
    work: impl FnOnce(WorkerLevels) -> F,
) -> ExitCode {
    let output = match Output::start() {
        Ok(output) => output,
        Err(error) => {
            return finish(Err(EarlyExit::error(format_args!("error: cannot print: {error}"))));
        }
    };
    let levels = WorkerLevels(log_levels::init(&output));
    ottla_world::real::raise_open_files_limit();
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
    let outcome = runtime.context("cannot start").and_then(|runtime| {
        let outcome = runtime.block_on(work(levels));
        runtime.shutdown_background();
        outcome
    });
    let code = outcome.unwrap_or_else(|error| {
        output.print_error(&format!("error: {error:#}\n"));
        1
    });
    output.flush();
    ExitCode::from(code)
}

fn read(path: &str) -> Result<Vec<u8>> {
    std::fs::read(path).with_context(|| format!("cannot read {path}"))
}

/// Reads a connector's file, which contains either JSON or properties.
fn read_connector(path: &str) -> Result<ConnectorFile> {
    let bytes = read(path)?;
    let is_json = bytes.trim_ascii_start().starts_with(b"{");
    let text = if is_json { decode(&bytes) } else { decode_properties(&bytes) };
    Ok(ConnectorFile::parse(&text.with_context(|| path.to_owned())?)?)
}

/// Reads a properties file.
pub(crate) fn read_properties(file: &str) -> Result<Properties> {
    let entries =
        ottla_text_files::properties::read(&read(file)?).with_context(|| file.to_owned())?;
    Ok(entries.into_iter().map(|entry| (entry.key, entry.value)).collect())
}

/// Returns all built-in plugins.
pub(crate) fn plugins() -> Plugins {
    // Add new connectors here. Fallbacks never shadow the name of a connector below or of a program
    // in `plugin.path`.
    let fallbacks = Plugins::default()
        .with_sink(ottla_connectors::RedisSink)
        .with_sink(ottla_connectors::S3Sink::new(Environment::new(std::env::vars_os())))
        .with_source(ottla_connectors::MongoSource)
        .with_sink(ottla_connectors::MongoSink)
        .with_sink(ottla_connectors::ClickHouseSink)
        .with_source(ottla_connectors::MqttSource)
        .with_sink(ottla_connectors::MqttSink)
        .with_source(ottla_connectors::BinlogSource::MYSQL)
        .with_source(ottla_connectors::BinlogSource::MARIADB)
        .with_sink(ottla_connectors::AivenHttpSink)
        .with_sink(ottla_connectors::AivenJdbcSink)
        .with_source(ottla_connectors::AivenJdbcSource)
        .with_sink(ottla_connectors::DebeziumJdbcSink)
        .with_sink(ottla_connectors::ConfluentHttpSink)
        .with_sink(ottla_connectors::SearchSink::ELASTICSEARCH)
        .with_sink(ottla_connectors::SearchSink::OPENSEARCH)
        .with_sink(ottla_connectors::SearchSink::OPENSEARCH_3)
        .with_source(ottla_connectors::HttpSource);
    Plugins::default()
        .with_fallbacks(fallbacks)
        .with_source(FileStreamSource)
        .with_sink(FileStreamSink)
        .with_source(Datagen)
        .with_source(MirrorSource)
        .with_source(MirrorCheckpoint)
        .with_source(MirrorHeartbeat)
        .with_source(PostgresSource)
        .with_source(JdbcSource)
        .with_sink(JdbcSink)
        .with_converters(&ottla_registry_converters::CONVERTERS)
}

async fn run_worker(
    mode: Mode,
    file: &str,
    connectors: &[String],
    levels: WorkerLevels,
) -> Result<u8> {
    let mut signals = Signals::listen()?;
    let mut properties = read_properties(file)?;
    java_options::add_to_client(&mut properties);
    let started = Worker::start(mode, &properties, plugins(), Box::new(levels));
    let Some(worker) = signals.unless_stopped(started).await.transpose()? else { return Ok(0) };
    for path in connectors {
        let created = match read_connector(path) {
            Ok(connector) => match signals.unless_stopped(worker.create(connector)).await {
                Some(created) => created.map_err(anyhow::Error::from),
                None => {
                    worker.stop().await;
                    return Ok(0);
                }
            },
            Err(error) => Err(error),
        };
        if let Err(error) = created {
            tracing::error!("the connector in {path} was rejected: {error:#}");
            worker.stop().await;
            return Ok(EXIT_CONNECTOR_REJECTED);
        }
    }
    let signal = signals.wait_for_stop().await;
    tracing::info!(signal, "stopping");
    worker.stop().await;
    Ok(0)
}
