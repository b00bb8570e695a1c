//! `ottla container`: the entry point of the container image, and the steps of its startup scripts.
//!
//! This is the only code that applies `KAFKA_*` variables. It translates them into a properties
//! file, and then replaces itself with an ordinary `ottla start`, so that signals reach the node
//! directly. The subcommand is not listed in the help, because only the image calls it.

mod bitnami;
mod load_balancer;
mod origin;
mod pod;
mod properties;
mod settings;
mod storage;
mod variables;
mod volumes;
mod zookeeper;

use std::fmt::Display;
use std::io::ErrorKind;
use std::os::unix::process::CommandExt as _;
use std::path::Path;
use std::process::{Command, ExitCode};

use anyhow::{Context as _, Result, anyhow, bail};
use ottla_metadata::config::preconditions::Problem;
use ottla_metadata::config::{Notice, ServerConfig};
use ottla_node::Node;
use ottla_tool_options::options::{EarlyExit, finish};
use ottla_tool_options::output;
use rustix::fs::{Access, access};

pub(crate) use self::pod::record_start;
use self::storage::Storage;
use self::variables::Variables;
use self::volumes::Volumes;
use crate::subcommands;

const USAGE: &str = "Runs a node in the container image, as described in docs/container.md.

Usage: ottla container entrypoint [COMMAND]...  Runs a subcommand or a program. Without one, runs
                                                the three steps below.
       ottla container configure FILE           Writes the settings from the environment to FILE.
       ottla container ensure FILE              Verifies the cluster ID of existing storage.
       ottla container launch FILE              Formats new storage, and starts the node.
       ottla container pod [OPTION]...          Empties the volume of a decommissioned node that
                                                is wanted again, and runs `ottla start`.
       ottla container load-balancer NAME FILE  Waits until the Kubernetes service NAME has an
                                                external address, and writes it to FILE.";

/// The environment variable that marks a node that was started by `launch`.
const LAUNCHED: &str = "OTTLA_CONTAINER_LAUNCHED";

/// The files and environment variables with which container runtimes identify themselves.
const RUNTIME_FILES: [&str; 2] = ["/.dockerenv", "/run/.containerenv"];
const RUNTIME_VARIABLES: [&str; 2] = ["container", "KUBERNETES_SERVICE_HOST"];

/// The entry point writes its configuration to the first of these directories that is writable.
/// The last one is writable even if the root file system is read-only.
const CONFIGURATION_DIRECTORIES: [&str; 3] = ["/etc/kafka", "/tmp", "/dev/shm"];

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match words.as_slice() {
        ["entrypoint"] => run_node(),
        ["entrypoint", name, rest @ ..] => run_command(name, rest),
        ["configure", file] => configure(Path::new(file)),
        ["ensure", file] => ensure(Path::new(file)),
        ["launch", file] => launch(Path::new(file)),
        ["pod", ..] => run_pod(&arguments[1..]),
        ["load-balancer", service, file] => load_balancer::write_address(service, Path::new(file)),
        ["-h" | "--help"] => return finish(output::line(USAGE)),
        _ => return finish(Err(EarlyExit::with_usage(USAGE, "expected a step and its file"))),
    };
    finish(outcome.map_err(|error| EarlyExit::error(format_args!("error: {error:#}"))))
}

/// Returns a warning if variables in the environment name broker settings that were not applied.
pub(crate) fn ignored_variables_notice(config: &ServerConfig) -> Option<Notice> {
    if is_launched() {
        return None;
    }
    let names = variables::unapplied(std::env::vars_os(), config);
    if names.is_empty() {
        return None;
    }
    Some(Notice::Warn(format!(
        "`ottla start` ignores these environment variables: {}; hint: use a configuration file or \
         --override KEY=VALUE; only the container image's default command applies the variables",
        names.join(", ")
    )))
}

/// Returns the lines from Kafka's log that Testcontainers waits for, or `None` outside the image.
pub(crate) fn ready_lines(node: &Node) -> Option<String> {
    let id = node.node_id;
    is_launched().then(|| {
        if node.serves_clients {
            format!(
                "[BrokerLifecycleManager id={id}] Transitioning from RECOVERY to RUNNING\n\
                 [KafkaServer id={id}] started\n\
                 [KafkaRaftServer nodeId={id}] Kafka Server started\n"
            )
        } else {
            format!("[KafkaRaftServer nodeId={id}] Kafka Server started\n")
        }
    })
}

/// Makes `ottla status` list the log directories that would be deleted with the image's container.
pub(crate) fn report_missing_volumes(node: &Node) {
    // `launch` has already reported an unreadable mount table.
    let Some(Ok(volumes)) = is_launched().then(Volumes::read) else { return };
    for path in volumes.outside(&node.directories) {
        node.report_setting(Problem {
            description: format!(
                "log.dirs does not preserve {}, which is not in a volume and is deleted with the \
                 container",
                path.display()
            ),
            hint: "Mount a volume there to keep the data.".to_owned(),
            // Tests use such containers on purpose.
            is_urgent: false,
        });
    }
}

/// Returns true if this process runs in a container, whose clients cannot reach its `localhost`.
pub(crate) fn is_inside() -> bool {
    is_launched()
        || RUNTIME_FILES.iter().any(|path| Path::new(path).is_file())
        || RUNTIME_VARIABLES.iter().any(|name| std::env::var_os(name).is_some())
}

fn is_launched() -> bool {
    std::env::var_os(LAUNCHED).is_some()
}

fn run_node() -> Result<()> {
    let mut directories = CONFIGURATION_DIRECTORIES.into_iter().map(Path::new);
    let directory = directories.find(|path| access(*path, Access::WRITE_OK).is_ok());
    let directory = directory.with_context(|| {
        format!(
            "cannot write the node's configuration\n  hint: make one of these directories \
             writable: {}",
            CONFIGURATION_DIRECTORIES.join(", ")
        )
    })?;
    let file = directory.join("kafka.properties");
    configure(&file)?;
    ensure(&file)?;
    launch(&file)
}

fn run_pod(arguments: &[String]) -> Result<()> {
    pod::reuse_volume(arguments)?;
    Err(exec(ottla()?.arg("start").args(arguments)))
}

/// Replaces this process with a subcommand of `ottla`, or with another program.
fn run_command(name: &str, arguments: &[&str]) -> Result<()> {
    if !is_subcommand(name, arguments) {
        let error = Command::new(name).args(arguments).exec();
        if error.kind() != ErrorKind::NotFound || name.contains('/') {
            bail!("cannot run {name}: {error}");
        }
    }
    // `ottla` also handles options such as `--help`, and suggests a subcommand for unknown names.
    Err(exec(ottla()?.arg(name).args(arguments)))
}

fn is_subcommand(name: &str, arguments: &[&str]) -> bool {
    // Compose files use `tail -f /dev/null` to keep a container with Kafka's tools running.
    let is_idle_loop = name == "tail" && arguments.contains(&"/dev/null");
    subcommands::find(name).is_some() && !is_idle_loop
}

fn configure(file: &Path) -> Result<()> {
    let settings = settings::collect(&Variables::from_environment()?, &Volumes::read()?)?;
    settings.warnings.iter().for_each(warn);
    properties::write(file, &settings.values)
}

fn ensure(file: &Path) -> Result<()> {
    let variables = Variables::from_environment()?;
    let storage = Storage::inspect(file)?;
    if let Some(conflict) = storage.cluster_id_conflict(&variables) {
        bail!(
            "{conflict}\n  hint: to keep the data, remove the variable or set it to the existing \
             ID; to create a new cluster, use an empty volume"
        );
    }
    Ok(())
}

fn launch(file: &Path) -> Result<()> {
    let variables = Variables::from_environment()?;
    let storage = Storage::inspect(file)?;
    // Testcontainers for Go skips `ensure`, and formats with a random ID regardless of CLUSTER_ID.
    if let Some(conflict) = storage.cluster_id_conflict(&variables) {
        warn(format_args!("{conflict}; the node keeps the existing ID"));
    }
    storage.format_if_new(&variables)?;
    Volumes::read()?.warnings(storage.directories()).iter().for_each(warn);
    Err(exec(ottla()?.arg("start").arg(file).env(LAUNCHED, "1")))
}

fn ottla() -> Result<Command> {
    Ok(Command::new(std::env::current_exe().context("cannot find the ottla binary")?))
}

/// Replaces this process with `command`. Returns only if that fails.
fn exec(command: &mut Command) -> anyhow::Error {
    let error = command.exec();
    anyhow!("cannot run {}: {error}", command.get_program().display())
}

fn warn(message: impl Display) {
    eprintln!("warning: {message}");
}
