//! Runs a worker process and sends requests to it.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::time::Duration;

use crate::clients::node::{Node, ottla};
use crate::harness::address::free_address;
use crate::harness::child::ChildProcess;
use crate::harness::wait::{WAIT_TIMEOUT, poll};

/// Shorter than the default session and transaction timeouts, so that no test passes merely because
/// one of them expired.
const CONDITION_TIMEOUT: Duration = Duration::from_secs(30);

/// Settings for workers that share a group.
const GROUP: [&str; 12] = [
    "group.id=workers",
    "config.storage.topic=connect-configs",
    "offset.storage.topic=connect-offsets",
    "status.storage.topic=connect-status",
    "config.storage.replication.factor=1",
    "offset.storage.replication.factor=1",
    "status.storage.replication.factor=1",
    "offset.storage.partitions=2",
    "status.storage.partitions=1",
    "session.timeout.ms=6000",
    "heartbeat.interval.ms=200",
    "scheduled.rebalance.max.delay.ms=500",
];

/// A worker process on a free port.
pub struct Worker {
    child: ChildProcess,
    pub address: String,
}

pub struct Response {
    pub status: u16,
    pub head: String,
    pub body: String,
}

impl Worker {
    /// Starts a standalone worker with its files in `directory`.
    pub fn start(node: &Node, directory: &Path, settings: &[&str], connectors: &[&str]) -> Worker {
        Worker::launch(node, directory, settings, connectors).wait_until_ready()
    }

    /// Starts a standalone worker without waiting for it to respond.
    pub fn launch(node: &Node, directory: &Path, settings: &[&str], connectors: &[&str]) -> Worker {
        let offsets =
            format!("offset.storage.file.filename={}", directory.join("connect.offsets").display());
        let settings = [settings, &[&offsets]].concat();
        Worker::spawn("connect-standalone", node, directory, &settings, connectors, &[])
    }

    /// Starts a worker in the group `workers`, with additional settings.
    pub fn join(node: &Node, directory: &Path, name: &str, extra: &[&str]) -> Worker {
        Worker::join_with(node, directory, name, extra, &[])
    }

    /// Like `join`, for settings that make the worker listen on `address`.
    pub fn join_at(
        node: &Node,
        directory: &Path,
        name: &str,
        extra: &[&str],
        address: &str,
    ) -> Worker {
        let directory = directory.join(name);
        std::fs::create_dir_all(&directory).expect("creation succeeds");
        let settings = [&GROUP[..], extra].concat();
        let mut worker =
            Worker::spawn("connect-distributed", node, &directory, &settings, &[], &[]);
        address.clone_into(&mut worker.address);
        worker.wait_until_ready()
    }

    /// Like `join`, with additional environment variables.
    pub fn join_with(
        node: &Node,
        directory: &Path,
        name: &str,
        extra: &[&str],
        environment: &[(&str, &str)],
    ) -> Worker {
        let directory = directory.join(name);
        std::fs::create_dir_all(&directory).expect("creation succeeds");
        let settings = [&GROUP[..], extra].concat();
        Worker::spawn("connect-distributed", node, &directory, &settings, &[], environment)
            .wait_until_ready()
    }

    fn spawn(
        subcommand: &str,
        node: &Node,
        directory: &Path,
        settings: &[&str],
        connectors: &[&str],
        environment: &[(&str, &str)],
    ) -> Worker {
        let address = free_address().to_string();
        let mut properties = format!(
            "bootstrap.servers={}\nlisteners=http://{address}\n\
             key.converter=org.apache.kafka.connect.json.JsonConverter\n\
             value.converter=org.apache.kafka.connect.json.JsonConverter\n\
             offset.flush.interval.ms=100\n",
            node.address
        );
        settings.iter().for_each(|setting| properties.push_str(&format!("{setting}\n")));
        let file = directory.join("worker.properties");
        std::fs::write(&file, properties).expect("the write succeeds");
        let mut command = ottla();
        command.arg(subcommand).arg(&file).envs(environment.iter().copied());
        for (number, connector) in connectors.iter().enumerate() {
            let path = directory.join(format!("connector-{number}"));
            std::fs::write(&path, connector).expect("the write succeeds");
            command.arg(path);
        }
        let child = ChildProcess::spawn(&mut command).expect("the binary starts");
        Worker { child, address }
    }

    fn wait_until_ready(mut self) -> Worker {
        wait(|| {
            self.child.check_running().expect("the worker starts");
            self.try_send("GET", "/health", None, &[]).filter(|response| response.status == 200)
        });
        self
    }

    /// Sends a request. Returns `None` if there is no response.
    pub fn try_send(
        &self,
        method: &str,
        path: &str,
        body: Option<&str>,
        headers: &[(String, String)],
    ) -> Option<Response> {
        request(&self.address, method, path, body, headers)
    }

    /// Sends a request and returns the response status and body.
    pub fn send(&self, method: &str, path: &str, body: Option<&str>) -> (u16, String) {
        let response = self.try_send(method, path, body, &[]).expect("the server responds");
        (response.status, response.body)
    }

    /// Waits until a connector reports these states: the connector's state, followed by the state
    /// of each task.
    pub fn wait_for_states(&self, connector: &str, states: &str) -> String {
        let path = format!("/connectors/{connector}/status");
        wait(|| Some(self.send("GET", &path, None).1).filter(|status| states_in(status) == states))
    }

    /// Shuts the worker down cleanly.
    pub fn stop(mut self) {
        self.child.stop(WAIT_TIMEOUT).expect("a clean shutdown");
    }
}

/// Waits until `condition` returns a value.
#[track_caller]
pub fn wait<T>(mut condition: impl FnMut() -> Option<T>) -> T {
    let interval = Duration::from_millis(20);
    poll("the condition", CONDITION_TIMEOUT, interval, || Ok(condition())).expect("no timeout")
}

/// Extracts the connector's state and the task states from a status response.
pub fn states_in(status: &str) -> String {
    let states = status.split("\"state\":\"").skip(1).filter_map(|rest| rest.split('"').next());
    states.collect::<Vec<_>>().join(",")
}

/// Sends a request to the worker at `address`. Returns `None` if there is no response.
pub fn request(
    address: &str,
    method: &str,
    path: &str,
    body: Option<&str>,
    headers: &[(String, String)],
) -> Option<Response> {
    let mut stream = TcpStream::connect(address).ok()?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).ok()?;
    let mut request = format!("{method} {path} HTTP/1.1\r\nConnection: close\r\n");
    if !headers.iter().any(|(name, _)| name == "Host") {
        request.push_str(&format!("Host: {address}\r\n"));
    }
    headers.iter().for_each(|(name, value)| request.push_str(&format!("{name}: {value}\r\n")));
    if let Some(body) = body {
        if !headers.iter().any(|(name, _)| name == "Content-Type") {
            request.push_str("Content-Type: application/json\r\n");
        }
        request.push_str(&format!("Content-Length: {}\r\n\r\n{body}", body.len()));
    } else {
        request.push_str("\r\n");
    }
    stream.write_all(request.as_bytes()).ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    let status = head.split(' ').nth(1)?.parse().ok()?;
    Some(Response { status, head: head.to_lowercase(), body: body.to_owned() })
}
