//! Runs `ottla test-cluster`.

use std::net::SocketAddrV4;
use std::path::Path;

use serde_json::Value;
use tempfile::TempDir;

use crate::node::program;
use crate::process::Process;
use crate::service::request;

/// A running test cluster. Dropping it kills the process and removes its data.
pub struct TestCluster {
    pub process: Process,
    /// The line that the cluster printed when it was ready.
    pub addresses: Value,
    directory: TempDir,
}

impl TestCluster {
    /// Starts a cluster with these options, such as `--nodes=3`, and waits until it is ready.
    #[track_caller]
    pub fn start(options: &[&str]) -> TestCluster {
        let directory = tempfile::tempdir().expect("the temporary directory is writable");
        let mut process = Process::new("test-cluster", directory.path(), program());
        process.arguments.push("test-cluster".to_owned());
        process.arguments.extend(options.iter().map(ToString::to_string));
        process.environment.push(("TMPDIR", directory.path().display().to_string()));
        process.start(|process| addresses(process).is_some());
        let addresses = addresses(&process).expect("the cluster is ready");
        TestCluster { process, addresses, directory }
    }

    /// Returns a scratch directory for the test.
    pub fn directory(&self) -> &Path {
        self.directory.path()
    }

    /// Returns the value for a client's `bootstrap.servers` setting.
    pub fn bootstrap_servers(&self) -> &str {
        self.addresses["bootstrap_servers"].as_str().expect("every cluster has brokers")
    }

    /// Returns the address of `control`, `schema_registry`, `sql` or `console`.
    #[track_caller]
    pub fn http_address(&self, service: &str) -> SocketAddrV4 {
        let url = self.addresses[service].as_str().expect("the service was started");
        url.trim_start_matches("http://").parse().expect("services listen on 127.0.0.1")
    }

    /// Sends a control request that must succeed, and returns the response body.
    #[track_caller]
    pub fn control(&self, method: &str, path: &str, body: &str) -> String {
        let response = request(self.http_address("control"), method, path, body);
        let (status, response) = response.expect("the control interface responds");
        assert_eq!(status, 200, "{method} {path} {body}: {response}");
        response
    }
}

fn addresses(process: &Process) -> Option<Value> {
    let output = process.output();
    let mut objects = output.lines().filter(|line| line.starts_with('{'));
    objects.find_map(|line| serde_json::from_str(line).ok())
}
