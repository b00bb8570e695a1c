//! `ottla start [server.properties] [--override key=value]... [-daemon]`: runs a node.
//!
//! Accepts the same arguments as `kafka-server-start.sh`. Without a file, the built-in defaults
//! apply: a single broker on localhost:9092 with its data under `./ottla-data`.

pub(crate) mod console;
pub(crate) mod daemon;
mod defaults;
mod embedded;
mod http_service;
mod local_client;
pub(crate) mod log_levels;
mod log_limits;
pub(crate) mod output;
mod panics;
pub(crate) mod registry;
mod relative_directories;
mod schema_validation;
mod services;
pub(crate) mod signals;
pub(crate) mod sql;
mod tables;
pub(crate) mod test_cluster;

use std::num::NonZeroUsize;
use std::path::Path;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context as _, Result, bail};
use ottla_metadata::config::{Notice, ServerConfig, broker};
use ottla_node::{Environment, Node};
use ottla_tool_options::options::{EarlyExit, finish, most_similar};
use ottla_world::worker::ServerRuntime;

use self::defaults::{Defaults, LOOPBACK_LISTENER};
use self::local_client::local_address;
use self::output::Output;
use self::services::{EmbeddedServices, ServicesRuntime};
use self::signals::{BACKGROUND, Signals};
use crate::configuration::{self, ConfigurationError};
use crate::storage::directories;
use crate::{container, file_modes};

const USAGE: &str = "Starts an Ottla node.

Usage: ottla start [server.properties] [--override KEY=VALUE]... [-daemon]

  server.properties     A Kafka server configuration, written for ZooKeeper or KRaft.
                        Default: a broker on localhost:9092, data under ./ottla-data.
  --override KEY=VALUE  Overrides a setting in the file. May be repeated.
  -daemon               Runs in the background; the log goes to logs/server.log.

Example: ottla start --override listeners=PLAINTEXT://localhost:19092 --override log.dirs=/tmp/other";

/// The command-line options, for suggestions and completion.
pub(crate) const OPTIONS: [&str; 3] = ["--override", "-daemon", "--help"];

/// Defaults for a node started without a configuration file.
const EMBEDDED: [(&str, &str); 3] = [
    ("listeners", LOOPBACK_LISTENER),
    ("log.dirs", "ottla-data"),
    ("group.initial.rebalance.delay.ms", "0"),
];

/// How long a runtime's remaining tasks may take after the node has stopped.
const TASKS_TIMEOUT: Duration = Duration::from_secs(1);

/// The parsed `ottla start` command line.
#[derive(Debug, Default, PartialEq)]
pub(crate) struct Options {
    pub(crate) file: Option<String>,
    pub(crate) overrides: Vec<(String, String)>,
    daemon: bool,
    help: bool,
}

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let options = match options(arguments) {
        Ok(options) => options,
        Err(error) => return finish(Err(EarlyExit::with_usage(USAGE, error))),
    };
    if options.help {
        return finish(Err(EarlyExit::with_output(format!("{USAGE}\n"))));
    }
    if options.daemon {
        return finish(daemon::start(arguments));
    }
    match Output::start() {
        Ok(output) => run_node(&options, &output),
        Err(error) => finish(Err(EarlyExit::error(format_args!("error: cannot print: {error}")))),
    }
}

/// Runs a node until it is stopped. Everything it prints goes through `output`.
fn run_node(options: &Options, output: &Output) -> ExitCode {
    file_modes::restrict_new_files();
    let environment = Environment::real(Arc::new(log_levels::init(output)));
    let outcome = serve(options, environment, output);
    if let Err(error) = &outcome {
        output.print_error(&format!("error: {error:#}\n"));
    }
    output.flush();
    if outcome.is_ok() { ExitCode::SUCCESS } else { ExitCode::from(1) }
}

pub(crate) fn options(arguments: &[String]) -> Result<Options> {
    let mut options = Options::default();
    let mut rest = arguments.iter();
    while let Some(argument) = rest.next() {
        let pair = match argument.as_str() {
            "-daemon" | "--daemon" => {
                options.daemon = true;
                continue;
            }
            "-h" | "--help" => {
                options.help = true;
                continue;
            }
            "--override" => rest.next().context("--override needs KEY=VALUE")?,
            other => match other.strip_prefix("--override=") {
                Some(pair) => pair,
                None if other.starts_with('-') => {
                    let suggestion =
                        most_similar(other.trim_start_matches('-'), OPTIONS.into_iter());
                    let suggestion =
                        suggestion.map(|suggestion| format!(", did you mean {suggestion}?"));
                    bail!("unknown option {other}{}", suggestion.unwrap_or_default())
                }
                None if options.file.is_some() => {
                    bail!("only one configuration file is allowed: {other}")
                }
                None => {
                    options.file = Some(other.to_owned());
                    continue;
                }
            },
        };
        let Some((key, value)) = pair.split_once('=') else {
            bail!("--override needs KEY=VALUE, not {pair}");
        };
        options.overrides.push((key.trim().to_owned(), value.to_owned()));
    }
    Ok(options)
}

/// Reads the configuration, with the embedded defaults if there is no file.
pub(crate) fn configuration(options: &Options) -> Result<(ServerConfig, Vec<Notice>)> {
    let (mut config, notices) = read_configuration(options)?;
    add_embedded_defaults(options, &mut config);
    Ok((config, notices))
}

fn read_configuration(options: &Options) -> Result<(ServerConfig, Vec<Notice>)> {
    let file = options.file.as_deref().map(Path::new);
    configuration::read(file, &options.overrides).map_err(|error| match error {
        ConfigurationError::File(error) => anyhow::anyhow!(
            "{error}\n  hint: specify a readable file, or omit it to start a broker with \
             defaults on localhost:9092"
        ),
        ConfigurationError::Invalid(errors) => anyhow::anyhow!(
            "invalid configuration\n  {}\n  hint: correct these values in the file or after \
             --override; the names and defaults are Kafka's",
            errors.join("\n  ")
        ),
    })
}

fn add_embedded_defaults(options: &Options, config: &mut ServerConfig) {
    if options.file.is_some() {
        return;
    }
    for (key, value) in EMBEDDED {
        if !(key == "log.dirs" && config.is_configured(broker::LOG_DIR)) {
            config.set_default(key, value);
        }
    }
}

/// Returns the configuration of a node that is about to start, and logs the notices about it.
fn prepare(options: &Options) -> Result<(ServerConfig, Defaults)> {
    let (mut config, mut notices) = read_configuration(options)?;
    // A new node with custom listeners is probably not the only one on the machine.
    let runs_all_services = options.file.is_none() && !config.is_configured(broker::LISTENERS);
    add_embedded_defaults(options, &mut config);
    if let Some(file) = &options.file {
        relative_directories::check_working_directory(Path::new(file), &config)?;
    }
    let mut defaults = Defaults::read(&config);
    notices.extend(defaults.add_listener(&mut config));
    defaults.add_services(&mut config, runs_all_services);
    for notice in notices.into_iter().chain(container::ignored_variables_notice(&config)) {
        match notice {
            Notice::Info(text) => tracing::info!("{text}"),
            Notice::Warn(text) => tracing::warn!("{text}"),
        }
    }
    Ok((config, defaults))
}

fn serve(options: &Options, environment: Environment, output: &Output) -> Result<()> {
    let started_at = std::time::Instant::now();
    panics::install_hook(output, &environment.jobs);
    let (config, mut defaults) = prepare(options)?;
    let services_config = config.clone();
    let runtime = ServerRuntime::new(runtime_threads()?)?;
    let services_runtime = ServicesRuntime::new(&config)?;
    let outcome = runtime.block_on(async {
        let mut signals = Signals::listen()?;
        let stopped = async {
            let signal = signals.wait_for_stop().await;
            tracing::info!(signal, "stopping before the start is complete");
        };
        let started = Node::start_until(config, environment, stopped).await;
        defaults.record_start(started.is_ok());
        let Some(mut node) = started.map_err(|error| anyhow::anyhow!("{error}"))? else {
            tracing::info!("stopped");
            return Ok(());
        };
        container::record_start();
        container::report_missing_volumes(&node);
        warn_about_readable_data(&node, &services_config);
        let mut services = EmbeddedServices::default();
        let uses_defaults = options.file.is_none() || defaults.runs_sql();
        let embedded =
            services_runtime.enter(services.start(&node, &services_config, uses_defaults));
        let mut failure = None;
        if signals.unless_stopped(embedded).await.is_some() {
            defaults.record_services(services.running(), &node.topics());
            output.print(&startup_message(&node, &services, started_at.elapsed()));
            if let Some(lines) = container::ready_lines(&node) {
                output.print(&lines);
            }
            tokio::select! {
                signal = signals.wait_for_stop() => tracing::info!(signal, "stopping"),
                () = node.decommissioned() => tracing::info!("stopping"),
                error = node.failed() => {
                    tracing::info!("stopping");
                    failure = Some(error);
                }
            }
        }
        services_runtime.enter(services.stop()).await;
        node.stop().await;
        tracing::info!("stopped");
        match failure {
            None => Ok(()),
            Some(error) => bail!("the node had to stop\n  {error}\n  hint: {}", error.hint()),
        }
    });
    services_runtime.shut_down(TASKS_TIMEOUT);
    runtime.shutdown_timeout(TASKS_TIMEOUT);
    outcome
}

/// Warns if local users can bypass the node's authentication or ACLs by reading its files.
fn warn_about_readable_data(node: &Node, config: &ServerConfig) {
    let has_authorizer =
        config.text(broker::AUTHORIZER_CLASS_NAME).is_some_and(|class| !class.is_empty());
    if !has_authorizer && !local_client::is_secured(config, &node.listening) {
        return;
    }
    for path in directories(config).iter().filter(|path| file_modes::is_readable_by_all(path)) {
        let path = path.display();
        tracing::warn!(
            "every user of this machine can read the records and credentials in {path}; hint: \
             chmod o-rwx {path}"
        );
    }
}

/// Returns the number of threads for requests, which is chosen as in any tokio program.
fn runtime_threads() -> Result<NonZeroUsize> {
    let Ok(value) = std::env::var("TOKIO_WORKER_THREADS") else {
        return Ok(std::thread::available_parallelism().unwrap_or(NonZeroUsize::MIN));
    };
    let Ok(threads) = value.parse() else {
        bail!("TOKIO_WORKER_THREADS must be a positive integer, but is {value:?}");
    };
    Ok(threads)
}

/// Returns the startup message: addresses, data directories, the build profile and a first command
/// to try.
fn startup_message(node: &Node, services: &EmbeddedServices, elapsed: Duration) -> String {
    let directories: Vec<String> =
        node.directories.iter().map(|path| path.display().to_string()).collect();
    let http =
        node.http.as_ref().map(|at| format!(", metrics on {at}/metrics")).unwrap_or_default();
    let services = services.addresses();
    let address = local_address(node.listening.first().map_or("", String::as_str));
    let login = if node.is_plaintext { "" } else { " --command-config client.properties" };
    let first_command = if node.serves_clients {
        format!("try          {} topics --bootstrap-server {address}{login} --list\n  ", program())
    } else {
        String::new()
    };
    let stop = match std::env::var_os(BACKGROUND) {
        Some(_) => format!("kill {}", std::process::id()),
        None => "Ctrl-C".to_owned(),
    };
    format!(
        "Ottla {} started in {} ms: node {}, cluster {}\n  \
         listening on {}{http}{services}\n  \
         data in      {}\n  \
         build        {}\n  \
         {first_command}stop with    {stop}\n",
        env!("CARGO_PKG_VERSION"),
        elapsed.as_millis(),
        node.node_id,
        node.cluster_id,
        node.listening.join(", "),
        directories.join(", "),
        env!("OTTLA_BUILD"),
    )
}

/// Returns the command that runs this binary: `ottla` if `PATH` resolves to it, and its path
/// otherwise.
pub(crate) fn program() -> String {
    let Ok(own) = std::env::current_exe().and_then(|path| path.canonicalize()) else {
        return "ottla".to_owned();
    };
    let directories = std::env::var_os("PATH").unwrap_or_default();
    let mut named = std::env::split_paths(&directories).map(|directory| directory.join("ottla"));
    if named.find_map(|path| path.canonicalize().ok()).is_some_and(|found| found == own) {
        return "ottla".to_owned();
    }
    let here = std::env::current_dir().ok();
    let below = here.and_then(|here| Some(Path::new(".").join(own.strip_prefix(here).ok()?)));
    let path = below.unwrap_or(own).display().to_string();
    if path.contains(' ') { format!("'{path}'") } else { path }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(arguments: &[&str]) -> Result<Options> {
        options(&arguments.iter().map(|argument| (*argument).to_owned()).collect::<Vec<_>>())
    }

    #[test]
    fn options_of_kafkas_script_are_parsed() {
        let options = read(&["-daemon", "a.properties", "--override", "k=v=w", "--override=x=1"])
            .expect("valid");
        assert!(options.daemon);
        assert_eq!(options.file.as_deref(), Some("a.properties"));
        let expected = [("k".to_owned(), "v=w".to_owned()), ("x".to_owned(), "1".to_owned())];
        assert_eq!(options.overrides, expected);
        for wrong in [&["--override"][..], &["--override", "k"], &["--nonsense"], &["a", "b"]] {
            assert!(read(wrong).is_err(), "{wrong:?}");
        }
    }

    #[test]
    fn start_without_a_file_uses_embedded_defaults() {
        let (config, _) = configuration(&Options::default()).expect("valid");
        assert_eq!(config.text(broker::LOG_DIRS), Some("ottla-data"));
        assert_eq!(config.text(broker::LISTENERS), Some("PLAINTEXT://localhost:9092"));
    }
}
