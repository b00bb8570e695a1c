//! `ottla test-cluster`: runs a temporary cluster for the tests of an application.
//!
//! The command prints one line of JSON when the cluster is ready. It exits when its standard input
//! closes, which also happens when the parent process is killed.

mod services;

use std::io::{self, IsTerminal as _};
use std::process::ExitCode;
use std::sync::{Arc, OnceLock};

use anyhow::{Context as _, Result};
use ottla_metadata::config::broker::CONFLUENT_SCHEMA_REGISTRY_URL;
use ottla_supervision::JobMonitor;
use ottla_test_cluster::{NODES_MAX, Options, TestCluster};
use ottla_tool_options::options::{Argument, Arguments, Command, EarlyExit, finish};
use ottla_world::SystemClock;
use serde_json::json;
use tokio::sync::oneshot;
use tracing_subscriber::filter::LevelFilter;

use self::services::{ServiceName, TestServices};
use super::output::Output;
use super::signals::Signals;
use super::{http_service, log_levels, panics};

fn command() -> Command {
    let repeatable = |flag, placeholder, help: &str| {
        Argument::new(&[flag], help).placeholder(placeholder).append()
    };
    Command::new("ottla test-cluster")
        .description(
            "Runs a temporary cluster for tests, and prints its addresses as one line of JSON. \
             The cluster and its data are removed when standard input closes, or on SIGTERM.",
        )
        .argument(
            Argument::new(
                &["--nodes"],
                format!("Number of nodes, from 1 (the default) to {NODES_MAX}."),
            )
            .placeholder("COUNT")
            .number::<u16>("Integer"),
        )
        .argument(
            repeatable(
                "--port",
                "PORT",
                "Port of node 1. Repeat it for the following nodes. The default is a free port.",
            )
            .number::<u16>("Integer"),
        )
        .argument(repeatable(
            "--with",
            "SERVICES",
            "Services to run, separated by commas: registry, sql, console.",
        ))
        .argument(repeatable(
            "--topic",
            "NAME[:PARTITIONS]",
            "Topic to create, with one partition by default. May be repeated.",
        ))
        .argument(repeatable(
            "--override",
            "KEY=VALUE",
            "Broker setting for all nodes. May be repeated.",
        ))
}

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    match command().parse(arguments) {
        Ok(arguments) => http_service::with_output(|output| serve(&arguments, output)),
        Err(exit) => finish(Err::<(), EarlyExit>(exit)),
    }
}

fn options(arguments: &Arguments) -> Result<Options> {
    let split = |pair: &String| {
        let (key, value) = pair.split_once('=').filter(|(key, _)| !key.trim().is_empty())?;
        Some((key.trim().to_owned(), value.to_owned()))
    };
    let overrides = arguments
        .values("override")
        .iter()
        .map(|pair| split(pair).with_context(|| format!("--override needs KEY=VALUE, not {pair}")));
    let mut overrides: http_service::Values = overrides.collect::<Result<_>>()?;
    // The lookup removes the providers' own settings, which cluster mirrors need.
    let mut resolved = overrides.clone();
    ottla_config_providers::look_up(&mut resolved).map_err(anyhow::Error::msg)?;
    overrides.extend(resolved);
    let ports = arguments.values("port").iter().map(|port| port.parse());
    let topics = arguments.values("topic").iter().map(|topic| topic.parse());
    Ok(Options {
        nodes: arguments.number("nodes").unwrap_or(1),
        ports: ports.collect::<Result<_, _>>()?,
        topics: topics.collect::<Result<_, _>>()?,
        overrides: overrides.into_iter().collect(),
    })
}

fn serve(arguments: &Arguments, output: &Output) -> Result<()> {
    let mut options = options(arguments)?;
    let names = arguments.values("with").iter().flat_map(|list| list.split(','));
    let names: Vec<ServiceName> = names.map(str::parse).collect::<Result<_>>()?;
    leave_process_group();
    let log_levels = Arc::new(log_levels::init_with_default(output, LevelFilter::WARN));
    let directory = Arc::new(OnceLock::new());
    let to_remove = Arc::clone(&directory);
    let jobs = JobMonitor::new(Arc::new(SystemClock::default()));
    panics::install_hook_with_cleanup(output, &jobs, move || {
        // The process is about to exit, so nothing can be done about a failure.
        let _ = to_remove.get().map(std::fs::remove_dir_all);
    });
    let runtime =
        tokio::runtime::Builder::new_multi_thread().worker_threads(2).enable_all().build()?;
    runtime.block_on(async {
        let mut signals = Signals::listen()?;
        let input_closed = watch_standard_input()?;
        let services = TestServices::reserve(&names, &options.ports)?;
        let service_urls = services.urls();
        if let Some(url) = services.url(ServiceName::Registry) {
            // An override comes later, and therefore takes precedence.
            options.overrides.insert(0, (CONFLUENT_SCHEMA_REGISTRY_URL.name().to_owned(), url));
        }
        let starting = TestCluster::start(&options, Box::new(services), log_levels, |path| {
            directory.get_or_init(|| path.to_owned());
        });
        let Some(cluster) = signals.unless_stopped(starting).await.transpose()? else {
            return Ok(());
        };
        let mut line = json!({
            "bootstrap_servers": cluster.bootstrap_servers,
            "control": cluster.control_url,
            "cluster_id": cluster.cluster_id,
        });
        for (key, url) in service_urls {
            line[key] = url.into();
        }
        output.print(&format!("{line}\n"));
        tokio::select! {
            _ = signals.wait_for_stop() => {}
            _ = input_closed => {}
        }
        Ok(cluster.shut_down().await?)
    })
}

/// Keeps signals for the parent's process group from reaching the cluster. SIGKILL would leave the
/// data behind, and a debugger may handle Ctrl-C and continue. If such a signal ends the parent,
/// standard input closes. A process that reads from a terminal must stay in its group.
fn leave_process_group() {
    if !io::stdin().is_terminal() {
        // This fails only for a session leader, which already has its own group.
        let _ = rustix::process::setpgid(None, None);
    }
}

/// Returns a future that resolves when standard input is closed or unreadable.
fn watch_standard_input() -> io::Result<oneshot::Receiver<()>> {
    let (closed, is_closed) = oneshot::channel();
    std::thread::Builder::new().name("stdin".to_owned()).spawn(move || {
        // The input has no meaning, and a read error ends the wait like the end of the input.
        let _ = io::copy(&mut io::stdin().lock(), &mut io::sink());
        let _ = closed.send(());
    })?;
    Ok(is_closed)
}
