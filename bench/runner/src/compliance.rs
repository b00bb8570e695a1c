//! P8: the cost of the audit log and of schema validation under P1's load. Apache Kafka has neither
//! feature, so each is compared with a node that has it turned off.
//!
//! Consecutive measurements of the same node can differ by 10%, which is more than these features
//! may cost. Both nodes therefore run at the same time, so that they see the same disturbances.

use std::fs;
use std::process::Command;

use anyhow::{Result, ensure};
use harness::address::free_port;
use serde_json::json;

use super::http::Connection;
use super::produce::{
    Acks, BatchLoad, PROMPT_DELETION, RECORD_BYTES, RunningBatches, fresh_topic, select_metrics,
};
use super::server::{Process, ServerDirectory, Side};
use super::suite::{Metrics, Suite, wait_until};

const ON: &str = "ottla";
const OFF: &str = "feature off";

const SCHEMA: &str = r#"{"type":"record","name":"Order","fields":[
    {"name":"lines","type":{"type":"array","items":{"type":"record","name":"Line","fields":[
        {"name":"item","type":"string"}, {"name":"count","type":"int"},
        {"name":"price","type":"double"}]}}},
    {"name":"note","type":"string"}]}"#;

/// The difference between the two nodes.
#[derive(Clone, Copy, PartialEq)]
enum Feature {
    /// Nothing, so the ratio shows the measurement's error.
    None,
    AuditLog,
    /// Schema validation in this mode.
    Validation(&'static str),
}

/// Runs benchmark P8.
pub fn features(suite: &mut Suite) -> Result<()> {
    let payload_file = suite.tools.directory.join("order.avro").display().to_string();
    fs::write(&payload_file, order())?;
    for (case, feature) in [
        ("control without a feature", Feature::None),
        ("audit log", Feature::AuditLog),
        ("schema ID", Feature::Validation("id")),
        ("Avro content", Feature::Validation("content")),
    ] {
        suite.compare_pairs(case, [ON, OFF], |suite, order| {
            let features = order.map(|side| if side == ON { feature } else { Feature::None });
            measure_together(suite, features, &payload_file)
        })?;
    }
    Ok(())
}

/// Measures two nodes at the same time. Two processes can differ by several percent, so each
/// measurement gets new ones.
fn measure_together(
    suite: &Suite,
    features: [Feature; 2],
    payload_file: &str,
) -> Result<[Metrics; 2]> {
    let nodes = [Node::start(suite, features[0])?, Node::start(suite, features[1])?];
    suite.settle()?;
    let loads = [nodes[0].load(suite, payload_file)?, nodes[1].load(suite, payload_file)?];
    // The producers compete for the same cores, so their throughput says nothing about a node.
    let [first, second] = loads.map(|load| load.finish(suite));
    Ok([first?, second?].map(|metrics| select_metrics(metrics, &["cpu_s_per_gb"])))
}

/// A node with an embedded registry, and a topic whose schema is registered.
struct Node {
    process: Process,
    topic: String,
    /// Must be dropped after the process.
    _directory: ServerDirectory,
}

impl Node {
    fn start(suite: &Suite, feature: Feature) -> Result<Self> {
        let registry = format!("127.0.0.1:{}", free_port());
        let settings = format!(
            "{PROMPT_DELETION}ottla.registry.listener={registry}\nottla.audit.enable={}\n",
            feature == Feature::AuditLog
        );
        let mut directory =
            ServerDirectory::prepare_with(&suite.tools, Side::Ottla, |_| settings.clone())?;
        let process = directory.start()?;
        let topic = fresh_topic(suite, &process, 16, &[])?;
        let path = format!("/subjects/{topic}-value/versions");
        let body = json!({ "schema": SCHEMA }).to_string();
        // The registry becomes ready after the broker.
        wait_until("the schema registry", || {
            Ok(Connection::open(&registry)
                .and_then(|mut open| open.send("POST", &path, &body))
                .is_ok())
        })?;
        if let Feature::Validation(mode) = feature {
            validate(suite, &process, &topic, mode)?;
        }
        Ok(Self { process, topic, _directory: directory })
    }

    fn load(&self, suite: &Suite, payload_file: &str) -> Result<RunningBatches<'_>> {
        let load = BatchLoad {
            acks: Acks::All,
            address: self.process.bootstrap(),
            extra: &[],
            payload_file: Some(payload_file),
        };
        RunningBatches::start(suite, &self.process, &self.topic, load)
    }
}

/// Enables validation for a topic. Its first records, which showed that it is ready, have no schema.
fn validate(suite: &Suite, node: &Process, topic: &str, mode: &str) -> Result<()> {
    let configs =
        format!("confluent.value.schema.validation=true,ottla.schema.validation.mode={mode}");
    let mut command = Command::new(&suite.tools.binary);
    command.args(["configs", "--bootstrap-server", node.bootstrap(), "--alter", "--topic", topic]);
    let output = command.args(["--add-config", &configs]).output()?;
    ensure!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    Ok(())
}

/// Returns an order with 44 lines and schema ID 1. Kafka's tool reads its payload as a line of text,
/// so all bytes are ASCII and none is a line break.
fn order() -> Vec<u8> {
    const LINES: u8 = 44;
    // Avro writes a small number as one byte with twice its value.
    let mut value = vec![0, 0, 0, 0, 1, 2 * LINES];
    for _ in 0..LINES {
        value.extend(b"\x18item-0123456\x06");
        value.extend(2.5_f64.to_le_bytes());
    }
    value.push(0);
    let note_len = RECORD_BYTES as usize - value.len() - 1;
    value.push(2 * note_len as u8);
    value.resize(RECORD_BYTES as usize, b'n');
    value
}
