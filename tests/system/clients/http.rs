//! Tests the HTTP connectors against a test server.

pub mod server;
mod sink;
mod source;

use std::cell::RefCell;

use ottla_client::{Producer, ProducerConfig, ProducerRecord};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::runtime::Runtime;

use crate::clients::connect::{Worker, committed, wait};
use crate::clients::node::Node;
use crate::clients::stores::until;

/// A node and a standalone worker.
struct Platform {
    /// Dropping the worker kills it with SIGKILL.
    worker: RefCell<Option<Worker>>,
    node: Node,
    directory: TempDir,
    runtime: Runtime,
}

impl Platform {
    fn start(topics: &[&str]) -> Platform {
        let platform = Platform {
            worker: RefCell::new(None),
            node: Node::start_with(&["group.min.session.timeout.ms=100"]),
            directory: TempDir::new().expect("temp dir is created"),
            runtime: Runtime::new().expect("the runtime starts"),
        };
        for topic in topics {
            platform.runtime.block_on(platform.node.create(topic, 1));
        }
        platform.restart_worker();
        platform
    }

    /// Kills the worker if there is one, and starts another with its offsets but without connectors.
    fn restart_worker(&self) {
        self.worker.replace(None);
        let settings = ["consumer.session.timeout.ms=6000", "consumer.heartbeat.interval.ms=200"];
        self.worker.replace(Some(Worker::start(&self.node, self.directory.path(), &settings, &[])));
    }

    fn request(&self, method: &str, path: &str, body: Option<&str>) -> (u16, String) {
        self.worker.borrow().as_ref().expect("it is running").send(method, path, body)
    }

    fn try_create(&self, name: &str, config: &Value) -> (u16, String) {
        let body = json!({"name": name, "config": config}).to_string();
        self.request("POST", "/connectors", Some(&body))
    }

    fn create(&self, name: &str, config: &Value) {
        let (status, response) = self.try_create(name, config);
        assert_eq!(status, 201, "{response}");
    }

    /// Waits until a connector and its task reach the given states, and returns the connector's
    /// status.
    fn status(&self, name: &str, states: &str) -> String {
        self.worker.borrow().as_ref().expect("it is running").wait_for_states(name, states)
    }

    /// Waits until a connector's status satisfies a condition.
    fn wait_for_status(&self, name: &str, holds: impl Fn(&str) -> bool) {
        let path = format!("/connectors/{name}/status");
        until(|| self.request("GET", &path, None).1, holds);
    }

    /// Waits until a connector's committed offsets contain `text`.
    fn wait_for_offset(&self, name: &str, text: &str) {
        let path = format!("/connectors/{name}/offsets");
        wait(|| self.request("GET", &path, None).1.contains(text).then_some(()));
    }

    /// Writes key-value pairs. An empty string means null.
    fn write(&self, topic: &str, records: &[(&str, &str)]) {
        self.runtime.block_on(async {
            let producer = Producer::new(ProducerConfig::new(&self.node.address))
                .expect("the config is valid");
            for (key, value) in records {
                let record = ProducerRecord {
                    topic: topic.to_owned(),
                    key: (!key.is_empty()).then(|| (*key).to_owned().into()),
                    value: (!value.is_empty()).then(|| (*value).to_owned().into()),
                    ..ProducerRecord::default()
                };
                drop(producer.send(record).await.expect("the record is queued"));
            }
            producer.flush().await;
        });
    }

    /// Waits for at least `count` values in a topic, and returns all values, sorted.
    fn values(&self, topic: &str, count: usize) -> Vec<String> {
        let read = || self.runtime.block_on(committed(&self.node, topic));
        wait(|| Some(read()).filter(|values| values.len() >= count))
    }
}

/// Returns a configuration with additional settings.
fn with(config: &Value, extra: Value) -> Value {
    let mut config = config.clone();
    let Value::Object(extra) = extra else { panic!("expected an object") };
    config.as_object_mut().expect("an object").extend(extra);
    config
}
