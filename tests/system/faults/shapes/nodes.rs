//! A cluster's processes. They can be killed and started from one thread while another thread sends
//! requests.

use std::fs;
use std::net::{Ipv4Addr, SocketAddr, SocketAddrV4};
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard};
use std::thread;
use std::time::Duration;

use ottla_wire::Uuid;
use rustix::process::Signal;

use super::problem::{Attempt, Problem, always, eventually};
use super::shape::Shape;
use crate::harness::cluster::{Voters, format};
use crate::harness::node::{Node, Setup};
use crate::harness::wait::{WAIT_TIMEOUT, within};

const BROKER_BASE_PORT: u16 = 9100;
const CONTROLLER_BASE_PORT: u16 = 9200;

/// The pause after a failed attempt, which leaves CPU time for the nodes to recover.
const RETRY_INTERVAL: Duration = Duration::from_millis(50);

pub struct Nodes {
    pub shape: Shape,
    host: Ipv4Addr,
    // The processes are dropped before their directories.
    processes: Vec<Mutex<Process>>,
    setups: Vec<Setup>,
}

#[derive(Default)]
struct Process {
    running: Option<Node>,
    is_serving: bool,
    is_paused: bool,
    /// The output of the node's earlier processes.
    earlier_output: String,
}

impl Nodes {
    /// Writes the configuration files and formats the log directories.
    pub fn format(shape: &Shape, host: Ipv4Addr) -> Nodes {
        let ids = shape.node_ids();
        let setup = |id: &i32| Setup::at(endpoint(host, BROKER_BASE_PORT, *id)).file("");
        let nodes = Nodes {
            shape: shape.clone(),
            host,
            processes: ids.iter().map(|_| Mutex::default()).collect(),
            setups: ids.iter().map(setup).collect(),
        };
        nodes.configure("PLAINTEXT");
        let initial_controllers = nodes.list_controllers(|id, address| {
            format!("{id}@{address}:{}", Uuid::from_halves(1, id as u64))
        });
        for id in ids {
            let arguments: &[&str] = match shape.voters {
                Voters::Configured => &[],
                Voters::InLog if shape.controller_ids().contains(&id) => {
                    &["--initial-controllers", &initial_controllers]
                }
                Voters::InLog => &["--no-initial-controllers"],
            };
            format(nodes.setup(id), arguments);
        }
        nodes
    }

    /// Formats the empty log directories of a stopped node.
    pub fn format_replaced(&self, id: i32) {
        format(self.setup(id), &["--ignore-formatted", "--no-initial-controllers"]);
    }

    /// Writes the configuration files, using this name for the broker listener.
    pub fn configure(&self, listener: &str) {
        for id in self.shape.node_ids() {
            let path = self.directory(id).join("server.properties");
            fs::write(path, self.configuration(id, listener)).expect("a writable directory");
        }
    }

    fn configuration(&self, id: i32, listener: &str) -> String {
        let mut roles = Vec::new();
        let mut listeners = Vec::new();
        let mut directories = 1;
        if self.shape.broker_ids().contains(&id) {
            roles.push("broker");
            listeners.push(format!("{listener}://{}", self.address(id)));
            directories = self.shape.log_directories;
        }
        if self.shape.controller_ids().contains(&id) {
            roles.push("controller");
            listeners
                .push(format!("CONTROLLER://{}", endpoint(self.host, CONTROLLER_BASE_PORT, id)));
        }
        let directories: Vec<String> = (0..directories)
            .map(|index| self.log_directory(id, index).display().to_string())
            .collect();
        let quorum = match self.shape.voters {
            Voters::Configured => {
                format!("voters={}", self.list_controllers(|id, address| format!("{id}@{address}")))
            }
            Voters::InLog => {
                format!(
                    "bootstrap.servers={}",
                    self.list_controllers(|_, address| address.to_string())
                )
            }
        };
        format!(
            "node.id={id}\nprocess.roles={}\nlisteners={}\nlog.dirs={}\ncontroller.quorum.{quorum}\n\
             controller.listener.names=CONTROLLER\ninter.broker.listener.name={listener}\n\
             listener.security.protocol.map=CONTROLLER:PLAINTEXT,{listener}:PLAINTEXT\n{}",
            roles.join(","),
            listeners.join(","),
            directories.join(","),
            self.shape.settings(),
        )
    }

    fn list_controllers(&self, entry: impl Fn(i32, SocketAddrV4) -> String) -> String {
        let ids = self.shape.controller_ids().into_iter();
        let entries: Vec<String> =
            ids.map(|id| entry(id, endpoint(self.host, CONTROLLER_BASE_PORT, id))).collect();
        entries.join(",")
    }

    fn setup(&self, id: i32) -> &Setup {
        &self.setups[id as usize - 1]
    }

    fn process(&self, id: i32) -> MutexGuard<'_, Process> {
        self.processes[id as usize - 1].lock().expect("no thread panics while it controls a node")
    }

    pub fn address(&self, id: i32) -> SocketAddr {
        self.setup(id).address().into()
    }

    /// Returns the directory that holds a node's configuration and log directories.
    pub fn directory(&self, id: i32) -> &Path {
        self.setup(id).directory()
    }

    pub fn log_directory(&self, id: i32, index: usize) -> PathBuf {
        self.directory(id).join(format!("data-{index}"))
    }

    /// Starts processes without waiting for them to be ready.
    pub fn start(&self, ids: &[i32], gap: Duration) {
        for (index, id) in ids.iter().enumerate() {
            if index > 0 {
                thread::sleep(gap);
            }
            let replaced = self.process(*id).running.replace(self.setup(*id).spawn());
            assert!(replaced.is_none(), "node {id} was already running");
        }
    }

    /// Sends SIGTERM or SIGKILL to all of these nodes, and then waits until they have exited.
    pub fn end(&self, ids: &[i32], signal: Signal) -> Attempt<()> {
        self.check_none_exited()?;
        let were_serving: Vec<bool> = ids.iter().map(|id| self.is_serving(*id)).collect();
        // The locks keep other threads from mistaking these exits for failures.
        let mut processes: Vec<_> = ids.iter().map(|id| self.process(*id)).collect();
        for process in &processes {
            process.running.as_ref().expect("the plan stops only running nodes").signal(signal);
        }
        for ((id, process), was_serving) in ids.iter().zip(&mut processes).zip(were_serving) {
            let node = process.running.as_mut().expect("the node was signaled");
            let status = retry(WAIT_TIMEOUT, || {
                node.exit_status()
                    .ok_or_else(|| Problem::Transient(format!("node {id} does not exit")))
            })?;
            let output = node.output();
            process.earlier_output += &format!("{output}--- {status}\n");
            process.running = None;
            process.is_serving = false;
            // SIGTERM kills a process that has not installed its signal handler yet.
            let may_be_killed = signal == Signal::KILL || !was_serving;
            let is_killed = status.signal() == Some(signal.as_raw());
            always!(
                status.success() || (may_be_killed && is_killed),
                "node {id} ended with {status}"
            );
            always!(!output.contains("panicked"), "node {id} panicked");
        }
        Ok(())
    }

    pub fn set_paused(&self, id: i32, is_paused: bool) -> Attempt<()> {
        self.check_none_exited()?;
        let mut process = self.process(id);
        let node = process.running.as_ref().expect("the plan pauses only running nodes");
        node.signal(if is_paused { Signal::STOP } else { Signal::CONT });
        process.is_paused = is_paused;
        Ok(())
    }

    fn is_running(&self, id: i32) -> bool {
        let process = self.process(id);
        process.running.is_some() && !process.is_paused
    }

    pub fn are_all_running(&self) -> bool {
        self.shape.node_ids().into_iter().all(|id| self.is_running(id))
    }

    /// Whether a node is running and has finished starting up.
    pub fn is_serving(&self, id: i32) -> bool {
        let mut process = self.process(id);
        if !process.is_serving {
            process.is_serving =
                process.running.as_ref().is_some_and(|node| node.output().contains("  stop with "));
        }
        process.is_serving && !process.is_paused
    }

    /// Waits until every running node is ready.
    pub fn await_startup(&self) -> Attempt<()> {
        self.retry(WAIT_TIMEOUT, || {
            let mut starting = self.shape.node_ids();
            starting.retain(|id| self.is_running(*id) && !self.is_serving(*id));
            eventually!(starting.is_empty(), "nodes {starting:?} do not complete their startup");
            Ok(())
        })
    }

    /// Retries an attempt while its problem is transient, until the timeout expires or a node exits
    /// unexpectedly.
    pub fn retry<T>(
        &self,
        timeout: Duration,
        mut attempt: impl FnMut() -> Attempt<T>,
    ) -> Attempt<T> {
        retry(timeout, || {
            self.check_none_exited()?;
            attempt()
        })
    }

    fn check_none_exited(&self) -> Attempt<()> {
        for id in self.shape.node_ids() {
            if let Some(status) = self.process(id).running.as_mut().and_then(Node::exit_status) {
                return Err(Problem::Violation(format!(
                    "node {id} exited by itself with {status}"
                )));
            }
        }
        Ok(())
    }

    /// Returns a node's output across all restarts.
    pub fn output(&self, id: i32) -> String {
        let process = self.process(id);
        let current = process.running.as_ref().map(Node::output).unwrap_or_default();
        format!("{}{current}", process.earlier_output)
    }
}

fn endpoint(host: Ipv4Addr, base_port: u16, id: i32) -> SocketAddrV4 {
    SocketAddrV4::new(host, base_port + id as u16)
}

/// Repeats an attempt while its problem is transient. Any other result ends the wait.
fn retry<T>(timeout: Duration, mut attempt: impl FnMut() -> Attempt<T>) -> Attempt<T> {
    within(timeout, || match attempt() {
        Err(problem @ Problem::Transient(_)) => {
            thread::sleep(RETRY_INTERVAL);
            Err(problem)
        }
        result => Ok(result),
    })?
}
