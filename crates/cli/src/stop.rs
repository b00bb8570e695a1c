//! `ottla stop [--all] [--process-role=ROLE | --node-id=ID]`, the equivalent of `kafka-server-stop.sh`.
//!
//! Finds the current user's running nodes and sends SIGTERM, or the signal in `SIGNAL`. A node
//! is recognized by its command line, and its role and ID are read from the configuration file
//! given there.
//!
//! `ottla stop` stops one node unless it has `--all`, and waits for the exit. `kafka-server-stop.sh`
//! stops every matching node and returns immediately, like the Apache script.

mod processes;

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::time::{Duration, Instant};

use ottla_ids::NodeId;
use ottla_metadata::config::ServerConfig;
use ottla_node::{has_role, node_id};
use ottla_tool_options::mode::Mode;
use ottla_tool_options::options::{Argument, Command, EarlyExit, finish};
use ottla_tool_options::output;
use rustix::process::{Pid, Signal, kill_process};

use crate::storage::directories;
use crate::{configuration, start, subcommands};

/// How long to wait for the nodes to exit. A controlled shutdown gives up after five minutes, and
/// then the logs are flushed.
const EXIT_TIMEOUT: Duration = Duration::from_secs(10 * 60);

const POLL_INTERVAL: Duration = Duration::from_millis(10);

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn command() -> Command {
    Command::new("kafka-server-stop")
        .description(
            "Stops a node that runs on this machine. If several nodes match, `ottla stop` chooses \
             the node that was started in the current directory, and kafka-server-stop.sh stops all.",
        )
        .argument(Argument::new(&["--all"], "Stop all matching nodes.").flag())
        .argument(
            Argument::new(
                &["--process-role"],
                "Stop only a node with this role: broker or controller.",
            )
            .placeholder("ROLE"),
        )
        .argument(
            Argument::new(&["--node-id"], "Stop only a node with this ID.")
                .placeholder("ID")
                .number::<i32>("Integer"),
        )
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parsed = command().parse(arguments)?;
    let signal = signal()?;
    let id: Option<NodeId> = parsed.number("node-id");
    let role = parsed.value("process-role").filter(|_| id.is_none());
    if id.is_some() && parsed.has("process-role") {
        output::line("Both --node-id and --process-role are given; --node-id is used.")?;
    }
    let selected = |node: &RunningNode| match (id, role) {
        (None, None) => true,
        (Some(id), _) => node.matches(|config| node_id(config).is_ok_and(|own| own == id)),
        (None, Some(role)) => node.matches(|config| has_role(config, role)),
    };
    let nodes = running_nodes()?;
    let mut selected: Vec<&RunningNode> = nodes.iter().filter(|node| selected(node)).collect();
    let is_apache = Mode::current() == Mode::Apache;
    if selected.is_empty() && !is_apache {
        let such = if nodes.is_empty() { "" } else { "such " };
        return Err(EarlyExit::error(format!(
            "error: no {such}node is running on this machine for the current user"
        )));
    }
    if selected.is_empty() {
        output::line("No kafka server to stop")?;
        return Err(EarlyExit { out: String::new(), err: String::new(), code: 1 });
    }
    if !is_apache && !parsed.has("all") {
        let here = std::env::current_dir().unwrap_or_default();
        selected = vec![only_node(&selected, &here).ok_or_else(|| ambiguous(&selected))?];
    }
    let described: Vec<String> = selected.iter().map(|node| node.description()).collect();
    for node in &selected {
        kill_process(node.process, signal).map_err(|error| {
            let process = node.process.as_raw_nonzero();
            EarlyExit::error(format!("error: cannot stop process {process}\n  {error}"))
        })?;
    }
    if is_apache {
        return Ok(());
    }
    output::line(format!("stopping {}", described.join("\nstopping ")))?;
    wait_for_exit(&selected)
}

/// Returns the node that a user in the directory `here` must mean, if there is one.
fn only_node<'a>(matching: &[&'a RunningNode], here: &Path) -> Option<&'a RunningNode> {
    let mut local = matching.iter().filter(|node| node.working_directory == here);
    match (local.next(), local.next(), matching) {
        (Some(node), None, _) => Some(*node),
        // If this directory has a node that is not running, the only match is another project's.
        (None, _, [node]) if !has_data_of_another(here, node) => Some(*node),
        _ => None,
    }
}

/// Returns true if `here` contains a log directory that is not one of `node`'s.
fn has_data_of_another(here: &Path, node: &RunningNode) -> bool {
    let configured = node.configuration().map(|config| directories(&config)).unwrap_or_default();
    let resolve = |path: &PathBuf| node.working_directory.join(path).canonicalize().ok();
    let own: Vec<PathBuf> = configured.iter().filter_map(resolve).collect();
    let entries = std::fs::read_dir(here).into_iter().flatten().flatten();
    let mut paths = entries.filter_map(|entry| entry.path().canonicalize().ok());
    paths.any(|path| path.join("meta.properties").exists() && !own.contains(&path))
}

fn ambiguous(matching: &[&RunningNode]) -> EarlyExit {
    let (reason, choice) = match matching {
        [_] => ("the only matching node was started in another directory", ""),
        _ => ("several nodes match", "choose a node with --node-id or "),
    };
    let described: Vec<String> = matching.iter().map(|node| node.description()).collect();
    EarlyExit::error(format!(
        "error: nothing was stopped, because {reason}\n  {}\n  hint: {choice}run the command in \
         its directory, or add --all to stop every match",
        described.join("\n  ")
    ))
}

fn wait_for_exit(nodes: &[&RunningNode]) -> Result<(), EarlyExit> {
    let deadline = Instant::now() + EXIT_TIMEOUT;
    for node in nodes {
        while !processes::has_exited(node.process)? {
            if Instant::now() >= deadline {
                return Err(EarlyExit::error(format!(
                    "error: process {} is still running after {} minutes\n  hint: its log \
                     shows what it is waiting for; SIGNAL=KILL ottla stop kills it immediately",
                    node.process.as_raw_nonzero(),
                    EXIT_TIMEOUT.as_secs() / 60
                )));
            }
            std::thread::sleep(POLL_INTERVAL);
        }
    }
    Ok(())
}

/// Returns the IDs of the current user's processes that run a node with this configuration file.
pub(crate) fn processes_of(file: &Path) -> Result<Vec<i32>, EarlyExit> {
    let Ok(file) = file.canonicalize() else { return Ok(Vec::new()) };
    let has_file = |node: &RunningNode| {
        let own = start::options(&node.arguments).ok().and_then(|options| options.file);
        own.is_some_and(|own| {
            node.working_directory.join(own).canonicalize().is_ok_and(|own| own == file)
        })
    };
    let nodes = running_nodes()?.into_iter().filter(has_file);
    Ok(nodes.map(|node| node.process.as_raw_nonzero().get()).collect())
}

/// Returns the signal in the `SIGNAL` environment variable, which Kafka's script also reads.
fn signal() -> Result<Signal, EarlyExit> {
    match std::env::var("SIGNAL").as_deref() {
        Err(_) | Ok("" | "TERM" | "SIGTERM") => Ok(Signal::TERM),
        Ok("INT" | "SIGINT") => Ok(Signal::INT),
        Ok("KILL" | "SIGKILL") => Ok(Signal::KILL),
        Ok(other) => Err(EarlyExit::error(format!(
            "error: SIGNAL={other} does not stop a node\n  hint: use TERM, INT or KILL"
        ))),
    }
}

struct RunningNode {
    process: Pid,
    arguments: Vec<String>,
    working_directory: PathBuf,
}

impl RunningNode {
    /// Returns true if the node's configuration satisfies `condition`.
    fn matches(&self, condition: impl Fn(&ServerConfig) -> bool) -> bool {
        self.configuration().is_some_and(|config| condition(&config))
    }

    /// Describes the node by its ID, process ID and working directory.
    fn description(&self) -> String {
        let id = self.configuration().and_then(|config| node_id(&config).ok());
        let node = id.map_or_else(|| "a node".to_owned(), |id| format!("node {id}"));
        format!(
            "{node}, process {}, started in {}",
            self.process.as_raw_nonzero(),
            self.working_directory.display()
        )
    }

    /// Loads the configuration given on the node's command line.
    fn configuration(&self) -> Option<ServerConfig> {
        let options = start::options(&self.arguments).ok()?;
        let file = options.file.map(|file| self.working_directory.join(file));
        configuration::read(file.as_deref(), &options.overrides).ok().map(|(config, _)| config)
    }
}

/// Returns the current user's running nodes.
fn running_nodes() -> Result<Vec<RunningNode>, EarlyExit> {
    let nodes = processes::list()?.into_iter().filter_map(|process| {
        let arguments = node_arguments(&mut process.command_line.into_iter())?;
        Some(RunningNode {
            process: process.id,
            arguments,
            working_directory: process.working_directory,
        })
    });
    Ok(nodes.collect())
}

/// Returns the arguments to `start` if this is a node's command line.
fn node_arguments(words: &mut impl Iterator<Item = String>) -> Option<Vec<String>> {
    let program = words.next()?;
    let program = Path::new(&program).file_name()?.to_str()?;
    if subcommands::for_script(program).is_some_and(|subcommand| subcommand.name == "start") {
        return Some(words.collect());
    }
    if program.trim_end_matches(".exe") != "ottla" {
        return None;
    }
    match words.next().as_deref() {
        None => Some(Vec::new()),
        Some("start") => Some(words.collect()),
        Some(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use ottla_metadata::config::broker::NODE_ID;

    use super::*;

    #[test]
    fn nodes_are_recognized_by_command_line() {
        for (line, expected) in [
            ("/x/ottla start a.properties", Some(vec!["a.properties"])),
            ("ottla", Some(Vec::new())),
            ("/x/kafka-server-start.sh a.properties", Some(vec!["a.properties"])),
            ("kafka-topics --list", None),
            ("ottla topics --list", None),
            ("java kafka.Kafka", None),
            ("vim ottla", None),
        ] {
            let mut words = line.split(' ').map(str::to_owned);
            let expected =
                expected.map(|words| words.into_iter().map(str::to_owned).collect::<Vec<_>>());
            assert_eq!(node_arguments(&mut words), expected, "{line}");
        }
    }

    fn node(directory: &Path, arguments: &[&str]) -> RunningNode {
        RunningNode {
            process: Pid::from_raw(1).expect("a process id"),
            arguments: arguments.iter().map(|word| (*word).to_owned()).collect(),
            working_directory: directory.to_owned(),
        }
    }

    #[test]
    fn a_node_is_chosen_only_if_no_other_can_be_meant() {
        let root = tempfile::tempdir().expect("a directory");
        let [shop, blog, home] = ["shop", "blog", "home"].map(|name| root.path().join(name));
        for data in [shop.join("data-1"), root.path().join("disk")] {
            std::fs::create_dir_all(&data).expect("created");
            std::fs::write(data.join("meta.properties"), "").expect("written");
        }
        let [in_shop, in_blog] = [&shop, &blog].map(|directory| node(directory, &[]));
        let chosen = |matching: &[&RunningNode], here: &Path| {
            only_node(matching, here).map(|node| node.working_directory.clone())
        };
        assert_eq!(chosen(&[&in_shop, &in_blog], &shop), Some(shop.clone()));
        assert_eq!(chosen(&[&in_blog], &home), Some(blog.clone()));
        assert_eq!(chosen(&[&in_shop, &in_blog], &home), None);
        assert_eq!(chosen(&[&in_shop, &in_shop], &shop), None);
        assert_eq!(chosen(&[&in_blog], &shop), None);
        let on_disk = node(&shop, &["--override", "log.dirs=../disk"]);
        assert_eq!(chosen(&[&on_disk], root.path()), Some(shop.clone()));
    }

    #[test]
    fn nodes_without_a_file_have_the_default_id_and_both_roles() {
        for (arguments, id, is_controller) in [
            (&[][..], 1, true),
            (&["-daemon"], 1, true),
            (&["--override", "node.id=4", "--override", "process.roles=broker"], 4, false),
        ] {
            let node = node(Path::new("/"), arguments);
            assert!(
                node.matches(|config| node_id(config).is_ok_and(|own| own == NodeId(id))),
                "{id}"
            );
            assert!(node.matches(|config| has_role(config, "broker")), "{arguments:?}");
            assert_eq!(node.matches(|config| has_role(config, "controller")), is_controller);
        }
    }

    #[test]
    fn overrides_replace_values_of_the_file() {
        let directory = tempfile::tempdir().expect("a directory");
        std::fs::write(
            directory.path().join("s.properties"),
            "node.id=7\nprocess.roles=broker,controller\n",
        )
        .expect("written");
        let node = |arguments: &[&str]| node(directory.path(), arguments);
        let seven = |config: &ServerConfig| config.number(NODE_ID) == Some(7);
        assert!(node(&["s.properties"]).matches(seven));
        assert!(!node(&["s.properties", "--override", "node.id=8"]).matches(seven));
        assert!(!node(&["absent.properties"]).matches(seven));
    }
}
