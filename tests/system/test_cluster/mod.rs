//! `ottla test-cluster` and its control interface.
//!
//! The requests are sent without retries, because an operation must have taken effect when its
//! control request returns.

mod clock;
mod faults;
mod features;
mod groups;
mod lifecycle;
mod nodes;
mod ordinary_node;

use std::io::{BufRead as _, BufReader};
use std::net::{SocketAddr, SocketAddrV4};
use std::path::Path;
use std::process::{Child, Command, Stdio};

use ottla_wire::Uuid;
use ottla_wire::messages::metadata_response::{MetadataResponsePartition, MetadataResponseTopic};
use ottla_wire::messages::{MetadataRequest, MetadataResponse};
use serde_json::{Value, json};

use crate::harness::client::Client;
use crate::harness::node::program;
use crate::harness::service::request;
use crate::harness::test_cluster;

/// A running `ottla test-cluster`, with helpers for JSON and Kafka requests.
struct TestCluster(test_cluster::TestCluster);

impl TestCluster {
    fn start(arguments: &str) -> Self {
        Self(test_cluster::TestCluster::start(&arguments.split_whitespace().collect::<Vec<_>>()))
    }

    fn address(&self, node: i32) -> SocketAddr {
        let mut servers = self.0.bootstrap_servers().split(',');
        servers.nth(node as usize - 1).expect("the node exists").parse().expect("an address")
    }

    fn client(&self, node: i32) -> Client {
        Client::connect(self.address(node))
    }

    /// Sends a request to the HTTP server that the line lists under `key`.
    fn request(&self, key: &str, method: &str, path: &str, body: &str) -> (u16, Value) {
        let (status, text) =
            request(self.http_address(key), method, path, body).expect("the server responds");
        (status, serde_json::from_str(&text).unwrap_or_else(|_| panic!("not JSON: {text}")))
    }

    fn http_address(&self, key: &str) -> SocketAddrV4 {
        self.0.http_address(key)
    }

    /// Sends a control request that must succeed.
    #[track_caller]
    fn control(&self, method: &str, path: &str, body: Value) -> Value {
        let (status, response) = self.request("control", method, path, &body.to_string());
        assert_eq!(status, 200, "{method} {path} {body}: {response}");
        response
    }

    #[track_caller]
    fn post(&self, path: &str) {
        self.control("POST", path, json!({}));
    }

    /// Adds a fault, and returns its path.
    #[track_caller]
    fn fault(&self, definition: Value) -> String {
        format!("/faults/{}", self.control("POST", "/faults", definition)["id"])
    }

    fn hits(&self, fault: &str) -> u64 {
        self.control("GET", fault, json!({}))["hits"].as_u64().expect("a number")
    }

    fn metadata(&self, node: i32) -> MetadataResponse {
        let request = MetadataRequest { topics: None, ..MetadataRequest::default() };
        self.client(node).call(&request, 12).expect("the node responds")
    }

    fn topic(&self, node: i32, name: &str) -> MetadataResponseTopic {
        let mut topics = self.metadata(node).topics.into_iter();
        topics.find(|topic| topic.name.as_deref() == Some(name)).expect("the topic exists")
    }

    fn topic_id(&self, name: &str) -> Uuid {
        self.topic(1, name).topic_id
    }

    /// Returns a topic's first partition as `node` describes it.
    fn partition(&self, node: i32, topic: &str) -> MetadataResponsePartition {
        self.topic(node, topic).partitions.remove(0)
    }
}

fn command(arguments: &str, directory: &Path) -> Command {
    let mut command = Command::new(program());
    command.arg("test-cluster").args(arguments.split_whitespace()).env("TMPDIR", directory);
    command.stdin(Stdio::piped()).stdout(Stdio::piped());
    command
}

/// Reads the line that announces a cluster. The child's standard output stays open.
fn read_line(child: &mut Child) -> Value {
    let mut line = String::new();
    let output = child.stdout.as_mut().expect("standard output is a pipe");
    BufReader::new(output).read_line(&mut line).expect("the pipe is readable");
    serde_json::from_str(&line).unwrap_or_else(|_| panic!("the cluster did not start: {line:?}"))
}
