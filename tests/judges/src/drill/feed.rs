//! Generates the input with Kafka's VerifiableProducer in idempotent mode, and collects the
//! acknowledged records.

use anyhow::{Result, ensure};
use harness::child::{ChildProcess, Signal};
use serde_json::Value;
use std::collections::HashMap;
use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;
use std::time::Duration;

use super::round::{INPUT, TestEnvironment};

/// Time allowed for flushing buffered records, which covers the delivery timeout.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(130);

/// A record's partition and offset.
pub type RecordPosition = (i32, i64);

/// A running producer, which is killed on drop.
pub struct InputProducer {
    child: ChildProcess,
    output_path: PathBuf,
}

impl InputProducer {
    pub fn start(ground: &TestEnvironment, bootstrap: &str, rate: u64) -> Result<InputProducer> {
        let settings = ground.directory.join("feed.properties");
        // The tool disables retries by default, which would also disable idempotence.
        let lines = "enable.idempotence=true\nretries=2147483647\ndelivery.timeout.ms=120000\n\
                     reconnect.backoff.max.ms=200\n";
        fs::write(&settings, lines)?;
        let output_path = ground.directory.join("feed.out");
        let mut command = ground.java("org.apache.kafka.tools.VerifiableProducer");
        command
            .args(["--bootstrap-server", bootstrap, "--topic", INPUT, "--acks", "-1"])
            .args(["--throughput", &rate.to_string(), "--repeating-keys", "16"])
            .arg("--command-config")
            .arg(settings)
            .stdin(Stdio::null())
            .stdout(File::create(&output_path)?)
            .stderr(File::create(ground.directory.join("feed.err"))?);
        let child = ChildProcess::spawn_unlogged(&mut command)?;
        Ok(InputProducer { child, output_path })
    }

    /// Stops the producer with SIGTERM. Returns the acknowledged values by partition and offset.
    pub fn end(mut self) -> Result<HashMap<RecordPosition, String>> {
        self.child.stop_with(Signal::TERM, FLUSH_TIMEOUT)?;
        let text = fs::read_to_string(&self.output_path)?;
        let acked: HashMap<RecordPosition, String> =
            text.lines().filter_map(acknowledged).collect();
        ensure!(!acked.is_empty(), "nothing was acknowledged:\n{text}");
        Ok(acked)
    }
}

/// Parses an output line that reports an acknowledgment.
fn acknowledged(line: &str) -> Option<(RecordPosition, String)> {
    let output_path: Value = serde_json::from_str(line).ok()?;
    if output_path["name"] != "producer_send_success" {
        return None;
    }
    let partition = i32::try_from(output_path["partition"].as_i64()?).ok()?;
    Some(((partition, output_path["offset"].as_i64()?), output_path["value"].as_str()?.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn acknowledgements_are_read() {
        let line = r#"{"timestamp":1,"name":"producer_send_success","key":"3","value":"12","offset":7,"topic":"input","partition":1}"#;
        assert_eq!(acknowledged(line), Some(((1, 7), "12".to_owned())));
        let line = r#"{"timestamp":1,"name":"producer_send_error","value":"12","topic":"input"}"#;
        assert_eq!(acknowledged(line), None);
        assert_eq!(acknowledged("not JSON"), None);
    }
}
