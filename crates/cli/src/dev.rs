//! `ottla dev [--nodes 3]`: runs a local cluster for experiments.
//!
//! The command chooses ports, data directories and racks, and stores them in a directory so that
//! the next run restarts the same cluster. Each node is a separate process that can be killed and
//! inspected like any other.

use std::fs::{self, File};
use std::io::{self, Read as _, Write as _};
use std::net::TcpListener;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command as Process, ExitCode, Stdio};
use std::time::{Duration, Instant};

use ottla_http_server::localhost;
use ottla_metadata::config::broker::{
    CONFLUENT_SCHEMA_REGISTRY_URL, OTTLA_CONSOLE_LISTENER, OTTLA_REGISTRY_LISTENER,
    OTTLA_SQL_LISTENER, OTTLA_SQL_POSTGRES_LISTENER,
};
use ottla_tool_options::options::{Argument, Command, EarlyExit, finish};
use ottla_tool_options::output;
use ottla_world::RealDisk;
use ottla_world::disk::replace_file;
use ottla_world::real::sync_directory;
use rustix::process::{Pid, Signal, kill_process};

use crate::start::daemon::{READY_MARKER, output_since};
use crate::start::signals::Signals;
use crate::storage::random_id;

/// The first node's client port, if it is free.
const FIRST_PORT: u16 = 9092;

/// The distance between the port ranges of successive clusters.
const PORTS_PER_CLUSTER: u16 = 100;

/// The default port of the schema registry.
const REGISTRY_PORT: u16 = 8081;

/// The services embedded in the first node, with their default ports. The other nodes leave these
/// settings empty and run no services.
const SERVICES: [(&str, u16); 4] = [
    (OTTLA_REGISTRY_LISTENER.name(), REGISTRY_PORT),
    (OTTLA_SQL_LISTENER.name(), 8088),
    (OTTLA_SQL_POSTGRES_LISTENER.name(), 5439),
    (OTTLA_CONSOLE_LISTENER.name(), 9021),
];

const NODES_MAX: u16 = 15;

/// The timeout for the nodes to form a cluster, and to shut down.
const WAIT_TIMEOUT: Duration = Duration::from_secs(60);

/// How often the processes are checked.
const CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// A marker file that exists while a cluster is being created. It lists the IDs of the new nodes,
/// which have never run.
const UNFINISHED: &str = "unfinished";

fn command() -> Command {
    Command::new("ottla dev")
        .description("Runs a cluster on this machine, until Ctrl-C.")
        .argument(
            Argument::new(&["--nodes"], "Number of nodes in a new cluster. The default is 3.")
                .placeholder("COUNT")
                .number::<u16>("Integer"),
        )
        .argument(
            Argument::new(
                &["--directory"],
                "Directory of the cluster, created on the first run. The default is ottla-dev.",
            )
            .placeholder("DIRECTORY"),
        )
        .argument(
            Argument::new(
                &["--host"],
                "Host name for the nodes of a new cluster. The default is localhost.",
            )
            .placeholder("HOST"),
        )
}

/// Runs the subcommand.
pub(crate) fn run(arguments: &[String]) -> ExitCode {
    finish(execute(arguments))
}

fn execute(arguments: &[String]) -> Result<(), EarlyExit> {
    let parsed = command().parse(arguments)?;
    let count = parsed.number::<u16>("nodes").unwrap_or(3);
    if !(1..=NODES_MAX).contains(&count) {
        return Err(EarlyExit::error(format!(
            "error: --nodes is {count}\n  hint: run 1 to {NODES_MAX} nodes"
        )));
    }
    let directory = PathBuf::from(parsed.value("directory").unwrap_or("ottla-dev"));
    let failed = |error: io::Error| {
        let directory = directory.display();
        EarlyExit::error(format!(
            "error: cannot use {directory}\n  {error}\n  hint: choose another directory with \
             --directory"
        ))
    };
    clear_unfinished(&directory).map_err(failed)?;
    let mut nodes = Node::discover(&directory).map_err(failed)?;
    require_stopped(&directory, &nodes)?;
    if nodes.is_empty() {
        let host = parsed.value("host").unwrap_or("localhost");
        nodes = create(&directory, host, count)?;
    } else if parsed.has("nodes") && nodes.len() != usize::from(count) {
        return Err(EarlyExit::error(format!(
            "error: the cluster in {} has {} nodes\n  hint: use --directory to create another \
             cluster",
            directory.display(),
            nodes.len()
        )));
    }
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    runtime.map_err(failed)?.block_on(serve(nodes))
}

/// Fails if any node in the cluster is already running.
fn require_stopped(directory: &Path, nodes: &[Node]) -> Result<(), EarlyExit> {
    let mut processes = Vec::new();
    for node in nodes {
        let ids = crate::stop::processes_of(&node.configuration())?;
        processes.extend(ids.iter().map(i32::to_string));
    }
    if processes.is_empty() {
        return Ok(());
    }
    Err(EarlyExit::error(format!(
        "error: the cluster in {} is already running\n  hint: Ctrl-C in its terminal or `kill \
         {}` stops it; use --directory to create another cluster",
        directory.display(),
        processes.join(" ")
    )))
}

/// A cluster node.
struct Node {
    id: u16,
    /// The directory with the node's configuration, data and log output.
    directory: PathBuf,
}

impl Node {
    /// Returns the existing nodes in `directory`, sorted by ID.
    fn discover(directory: &Path) -> io::Result<Vec<Self>> {
        let nodes = (1..=NODES_MAX).map(|id| Self::new(directory, id));
        let exists = |node: &Self| node.configuration().exists();
        Ok(nodes.take_while(exists).collect())
    }

    fn new(directory: &Path, id: u16) -> Self {
        Self { id, directory: directory.join(format!("node-{id}")) }
    }

    fn configuration(&self) -> PathBuf {
        self.directory.join("server.properties")
    }

    fn output(&self) -> PathBuf {
        self.directory.join("server.log")
    }

    /// Reads a setting from the node's configuration.
    fn setting(&self, key: &str) -> String {
        let text = fs::read_to_string(self.configuration()).unwrap_or_default();
        let value = text.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix('='));
        value.unwrap_or_default().to_owned()
    }

    /// Returns the address of the node's client listener.
    fn address(&self) -> String {
        let listeners = self.setting("listeners");
        let first = listeners.split(',').next().unwrap_or_default();
        first.split_once("://").map_or("", |(_, address)| address).to_owned()
    }

    /// Builds a command that runs this binary in a separate process group, so that Ctrl-C reaches
    /// only `ottla dev`, which stops the whole cluster.
    fn process(&self, arguments: &[&str]) -> io::Result<Process> {
        let output = File::options().create(true).append(true).open(self.output())?;
        let mut process = Process::new(std::env::current_exe()?);
        process.args(arguments).arg(self.configuration());
        process.stdin(Stdio::null()).stdout(output.try_clone()?).stderr(output).process_group(0);
        Ok(process)
    }
}

/// Removes the nodes of a cluster whose creation failed or was killed.
fn clear_unfinished(directory: &Path) -> io::Result<()> {
    let path = directory.join(UNFINISHED);
    let mut marker = match File::open(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        marker => marker?,
    };
    if marker.try_lock().is_err() {
        return Err(io::Error::other("another `ottla dev` is creating a cluster there"));
    }
    let mut ids = String::new();
    marker.read_to_string(&mut ids)?;
    for id in ids.lines().filter_map(|id| id.parse().ok()) {
        match fs::remove_dir_all(Node::new(directory, id).directory) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    fs::remove_file(path)
}

/// Creates a cluster, and rolls back if that fails.
fn create(directory: &Path, host: &str, count: u16) -> Result<Vec<Node>, EarlyExit> {
    let failed = |error: io::Error| {
        EarlyExit::error(format!("error: cannot create {}\n  {error}", directory.display()))
    };
    let marked = || -> io::Result<File> {
        fs::create_dir_all(directory)?;
        let mut marker = File::create(directory.join(UNFINISHED))?;
        marker.lock()?;
        let new = (1..=count).filter(|id| !Node::new(directory, *id).directory.exists());
        let ids: Vec<String> = new.map(|id| id.to_string()).collect();
        marker.write_all(ids.join("\n").as_bytes())?;
        Ok(marker)
    };
    let marker = marked().map_err(failed)?;
    let created = format_nodes(directory, host, count);
    match &created {
        Ok(_) => {
            fs::remove_file(directory.join(UNFINISHED)).map_err(failed)?;
            // If the marker returned after a power failure, the next run would delete the nodes.
            sync_directory(directory).map_err(failed)?;
        }
        Err(_) => {
            drop(marker);
            clear_unfinished(directory).map_err(failed)?;
        }
    }
    created
}

/// Chooses ports for a new cluster and formats its nodes.
fn format_nodes(directory: &Path, host: &str, count: u16) -> Result<Vec<Node>, EarlyExit> {
    let failed = |error: io::Error| {
        EarlyExit::error(format!("error: cannot create {}\n  {error}", directory.display()))
    };
    let is_free = |port: u16| can_bind(host, port);
    let port = first_free_port(FIRST_PORT, 2 * count, is_free).ok_or_else(|| {
        EarlyExit::error(format!(
            "error: {host} has no free ports\n  hint: stop other servers on this machine"
        ))
    })?;
    let controller = |id: u16| format!("{host}:{}", port + 2 * id - 1);
    let servers: Vec<String> = (1..=count).map(controller).collect();
    let voters: Vec<String> =
        (1..=count).map(|id| format!("{id}@{}:{}", controller(id), random_id())).collect();
    let cluster_id = random_id().to_string();
    let nodes: Vec<Node> = (1..=count).map(|id| Node::new(directory, id)).collect();
    // The other nodes validate schemas with the registry that the first node will run.
    let registry = first_free_port(REGISTRY_PORT, 1, is_free)
        .map(|port| format!("{CONFLUENT_SCHEMA_REGISTRY_URL}=http://{host}:{port}\n"));
    for node in &nodes {
        let id = node.id;
        let replicas = count.min(3);
        let data = std::path::absolute(node.directory.join("data")).map_err(failed)?;
        fs::create_dir_all(&node.directory).map_err(failed)?;
        let text = format!(
            "process.roles=broker,controller\nnode.id={id}\nbroker.rack=rack-{id}\n\
             listeners=PLAINTEXT://{host}:{},CONTROLLER://{}\n\
             controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers={}\n\
             log.dirs={}\ndefault.replication.factor={replicas}\n\
             offsets.topic.replication.factor={replicas}\ntransaction.state.log.replication.factor={replicas}\n\
             transaction.state.log.min.isr={}\ngroup.initial.rebalance.delay.ms=0\n\
             ottla.durability=os\n{}{}",
            port + 2 * (id - 1),
            controller(id),
            servers.join(","),
            data.display(),
            replicas.min(2),
            services(host, id, is_free),
            registry.as_deref().filter(|_| id != 1).unwrap_or_default(),
        );
        // The file must never be incomplete, because its presence marks the node as existing.
        replace_file(&RealDisk, &node.configuration(), text.as_bytes()).map_err(failed)?;
        let arguments = [
            "storage",
            "format",
            "--cluster-id",
            &cluster_id,
            "--initial-controllers",
            &voters.join(","),
            "--config",
        ];
        let formatted = node.process(&arguments).and_then(|mut process| process.status());
        if !formatted.map_err(failed)?.success() {
            let output = node.output();
            let _ = fs::remove_file(node.configuration());
            return Err(EarlyExit::error(format!(
                "error: cannot format node {id}\n  {}",
                last_line(&output)
            )));
        }
    }
    Ok(nodes)
}

/// Returns the listener settings for a node's embedded services.
fn services(host: &str, node: u16, is_free: impl Fn(u16) -> bool) -> String {
    let setting = |(key, first): (&str, u16)| {
        let port = if node == 1 { first_free_port(first, 1, &is_free) } else { None };
        let address = port.map(|port| format!("{host}:{port}"));
        format!("{key}={}\n", address.unwrap_or_default())
    };
    SERVICES.map(setting).concat()
}

/// Returns true if a node could listen on the port.
fn can_bind(host: &str, port: u16) -> bool {
    if localhost::is_name(host) {
        localhost::bind(port, |address| Ok((TcpListener::bind(address)?, port))).is_ok()
    } else {
        TcpListener::bind((host, port)).is_ok()
    }
}

/// Returns the start of a range of `count` free ports, searching upward from `first` in steps of 100.
fn first_free_port(first: u16, count: u16, is_free: impl Fn(u16) -> bool) -> Option<u16> {
    let bases = (first..20_000).step_by(usize::from(PORTS_PER_CLUSTER));
    bases.into_iter().find(|base| (*base..base + count).all(&is_free))
}

/// Runs the nodes until a shutdown signal arrives.
async fn serve(nodes: Vec<Node>) -> Result<(), EarlyExit> {
    let failed = |error: io::Error| EarlyExit::error(format!("error: cannot start\n  {error}"));
    let mut signals = Signals::listen().map_err(failed)?;
    let mut running = Vec::new();
    for node in nodes {
        let log_start = fs::metadata(node.output()).map_or(0, |output| output.len());
        let process = node.process(&["start"]).and_then(|mut process| process.spawn());
        running.push(NodeProcess { node, process: process.map_err(failed)?, log_start });
    }
    let outcome = tokio::select! {
        started = wait_until_ready(&mut running) => started,
        _ = signals.wait_for_stop() => Err(EarlyExit::with_output("")),
    };
    let outcome = match outcome {
        Ok(()) => {
            print_summary(&running)?;
            tokio::select! {
                failed = watch(&mut running) => failed,
                _ = signals.wait_for_stop() => Ok(()),
            }
        }
        failure => failure,
    };
    stop(&mut running).await;
    outcome
}

/// A node's process.
struct NodeProcess {
    node: Node,
    process: Child,
    /// The size of the node's log file before this run.
    log_start: u64,
}

impl NodeProcess {
    /// Returns the node's output from this run.
    fn output(&self) -> String {
        output_since(&self.node.output(), self.log_start)
    }

    fn is_ready(&self) -> bool {
        self.output().contains(READY_MARKER)
    }

    /// Extracts the embedded services and their addresses from the startup message.
    fn services(&self) -> Option<String> {
        let output = self.output();
        let listening =
            output.lines().find_map(|line| line.trim().strip_prefix("listening on "))?;
        let starts = [", schemas on ", ", SQL on ", ", console on "].into_iter();
        let start = starts.filter_map(|start| listening.find(start)).min()?;
        Some(listening[start + 2..].to_owned())
    }

    fn has_exited(&mut self) -> bool {
        self.process.try_wait().is_ok_and(|status| status.is_some())
    }
}

/// Waits until every node is ready.
async fn wait_until_ready(running: &mut [NodeProcess]) -> Result<(), EarlyExit> {
    let started_at = Instant::now();
    while !running.iter().all(NodeProcess::is_ready) {
        if let Some(ended) =
            running.iter_mut().find_map(|one| one.has_exited().then_some(&one.node))
        {
            let id = ended.id;
            let output = ended.output();
            return Err(EarlyExit::error(format!(
                "error: node {id} exited\n  {}\n  hint: see {} for its full output",
                last_line(&output),
                output.display()
            )));
        }
        if started_at.elapsed() > WAIT_TIMEOUT {
            return Err(EarlyExit::error(
                "error: the nodes did not find each other\n  hint: look at their server.log",
            ));
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
    Ok(())
}

/// Prints a line for each node, and a first command to try.
fn print_summary(running: &[NodeProcess]) -> Result<(), EarlyExit> {
    for NodeProcess { node, process, .. } in running {
        output::line(format_args!(
            "node {}   {}   {}   process {}   {}",
            node.id,
            node.address(),
            node.setting("broker.rack"),
            process.id(),
            node.directory.display()
        ))?;
    }
    if let Some(services) = running.iter().find_map(NodeProcess::services) {
        output::line(format_args!("also     {services}"))?;
    }
    let first = running.first().map(|first| first.node.address()).unwrap_or_default();
    output::line(format_args!(
        "try      {} topics --bootstrap-server {first} --create --topic orders\nstop     Ctrl-C",
        crate::start::program()
    ))
}

/// Reports nodes that exit while the others keep running.
async fn watch(running: &mut [NodeProcess]) -> Result<(), EarlyExit> {
    let mut has_exited = vec![false; running.len()];
    loop {
        for (one, log_start) in running.iter_mut().zip(&mut has_exited) {
            if !*log_start && one.has_exited() {
                *log_start = true;
                output::line(format_args!(
                    "node {} has ended; start it again: ottla start {}",
                    one.node.id,
                    one.node.configuration().display()
                ))?;
            }
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Shuts all nodes down cleanly in parallel, and kills them after a timeout.
async fn stop(running: &mut [NodeProcess]) {
    let signal_all = |running: &mut [NodeProcess], signal: Signal| {
        for one in running.iter_mut().filter_map(|one| (!one.has_exited()).then_some(&one.process))
        {
            if let Some(process) = i32::try_from(one.id()).ok().and_then(Pid::from_raw) {
                // The process may have just exited.
                let _ = kill_process(process, signal);
            }
        }
    };
    signal_all(running, Signal::TERM);
    let started_at = Instant::now();
    while !running.iter_mut().all(NodeProcess::has_exited) {
        if started_at.elapsed() > WAIT_TIMEOUT {
            return signal_all(running, Signal::KILL);
        }
        tokio::time::sleep(CHECK_INTERVAL).await;
    }
}

/// Returns the last non-empty line of a log file, which explains why a process exited.
fn last_line(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap_or_default();
    text.lines().rev().find(|line| !line.trim().is_empty()).unwrap_or_default().trim().to_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cluster_is_created_once_and_found_again() {
        let directory = tempfile::tempdir().expect("a directory");
        let node = Node::new(directory.path(), 1);
        fs::create_dir_all(&node.directory).expect("a writable directory");
        assert!(Node::discover(directory.path()).expect("readable").is_empty());
        fs::write(node.configuration(), "broker.rack=rack-1\nlisteners=PLAINTEXT://h:7,C://h:8\n")
            .expect("a writable directory");
        let found = Node::discover(directory.path()).expect("readable");
        assert_eq!((found.len(), found[0].address().as_str()), (1, "h:7"));
        assert_eq!(found[0].setting("broker.rack"), "rack-1");
    }

    #[test]
    fn nodes_of_an_interrupted_creation_are_removed() {
        let directory = tempfile::tempdir().expect("a directory");
        for id in [1, 2, 3] {
            let node = Node::new(directory.path(), id);
            fs::create_dir_all(&node.directory).expect("a writable directory");
            fs::write(node.configuration(), "").expect("a writable directory");
        }
        clear_unfinished(directory.path()).expect("nothing is unfinished");
        let path = directory.path().join(UNFINISHED);
        fs::write(&path, "1\n2\n4").expect("a writable directory");
        let creating = File::open(&path).expect("written");
        creating.lock().expect("a lock");
        clear_unfinished(directory.path())
            .expect_err("another process is still creating the cluster");
        drop(creating);
        clear_unfinished(directory.path()).expect("removed");
        let exists = |id| Node::new(directory.path(), id).directory.exists();
        assert!(!exists(1) && !exists(2) && exists(3) && !path.exists());
    }

    #[test]
    fn ports_in_use_are_skipped() {
        assert_eq!(first_free_port(FIRST_PORT, 6, |_| true), Some(FIRST_PORT));
        let is_free = |port| ![FIRST_PORT + 5, 8088].contains(&port);
        assert_eq!(first_free_port(FIRST_PORT, 6, is_free), Some(FIRST_PORT + PORTS_PER_CLUSTER));
        let own = "ottla.registry.listener=host:8081\nottla.sql.listener=host:8188\n\
                   ottla.sql.postgres.listener=host:5439\nottla.console.listener=host:9021\n";
        assert_eq!(services("host", 1, is_free), own);
        let none = "ottla.registry.listener=\nottla.sql.listener=\nottla.sql.postgres.listener=\n\
                    ottla.console.listener=\n";
        assert_eq!(services("host", 2, is_free), none);
    }
}
