//! R1: a schema registry with 10,000 schemas. Both sides run Ottla's registry; only the broker
//! differs.

use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, Result, ensure};

use super::http::{Connection, median_us};
use super::server::{Process, ServerPair, Side, now_ns};
use super::suite::Suite;
use harness::address::free_port;

const SCHEMAS: u64 = 10_000;
const LOOKUPS: u64 = 5_000;

/// Runs benchmark R1.
pub fn ten_thousand_schemas(suite: &mut Suite) -> Result<()> {
    let brokers = ServerPair::start(&suite.tools)?;
    let binary = suite.tools.binary.clone();
    for side in Side::BOTH {
        fill(&binary, brokers.get(side).bootstrap())?;
    }
    suite.pairs("10,000 schemas", |suite, side| {
        let address = format!("127.0.0.1:{}", free_port());
        let directory = suite.tools.directory.join(format!("registry-{}", now_ns()));
        fs::create_dir_all(&directory)?;
        let file = directory.join("schema-registry.properties");
        let bootstrap = brokers.get(side).bootstrap();
        let settings =
            format!("listeners=http://{address}\nkafkastore.bootstrap.servers={bootstrap}\n");
        fs::write(&file, settings)?;
        let mut command = Command::new(&binary);
        command.arg("registry").arg(&file);
        let registry = Process::spawn(&mut command, &directory, &address)?;
        let mut connection = Connection::wait_for(&registry)?;
        // Once the last schema is available, all schemas are loaded.
        connection.send("GET", &format!("/schemas/ids/{SCHEMAS}"), "")?;
        let ready_ms = (now_ns() - registry.started_ns) as f64 / 1e6;
        let by_id = median_us(LOOKUPS, |number| {
            let id = number * 7 % SCHEMAS + 1;
            connection.send("GET", &format!("/schemas/ids/{id}"), "").map(drop)
        })?;
        let by_text = median_us(LOOKUPS, |number| {
            let id = number * 7 % SCHEMAS + 1;
            let body = format!("{{\"schema\":{}}}", serde_json::Value::from(schema(id)));
            connection.send("POST", &format!("/subjects/subject-{id}"), &body).map(drop)
        })?;
        let memory = registry.resident_mb()?;
        registry.stop()?;
        Ok(vec![
            ("ready_ms", ready_ms),
            ("by_id_us", by_id),
            ("by_text_us", by_text),
            ("resident_mb", memory),
        ])
    })
}

/// Returns a typical record schema with a dozen fields.
fn schema(number: u64) -> String {
    let mut text = format!(
        r#"{{"type":"record","name":"Event{number}","namespace":"com.acme.events","fields":["#
    );
    for field in 0..12 {
        let separator = if field > 0 { "," } else { "" };
        let _ = write!(
            text,
            r#"{separator}{{"name":"field_{field}_{number}","type":["null","string"],"default":null}}"#
        );
    }
    text + "]}"
}

/// Writes the schemas into the topic, as a registry would have done.
fn fill(binary: &Path, bootstrap: &str) -> Result<()> {
    let topic = ["--bootstrap-server", bootstrap, "--topic", "_schemas"];
    let created = Command::new(binary)
        .arg("topics")
        .args(topic)
        .args(["--create", "--partitions", "1", "--config", "cleanup.policy=compact"])
        .stdout(Stdio::null())
        .status()?;
    ensure!(created.success(), "the topic _schemas was not created");
    let mut producer = Command::new(binary)
        .arg("console-producer")
        .args(topic)
        .args(["--reader-property", "parse.key=true", "--reader-property", "key.separator=\t"])
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .spawn()?;
    let mut lines = String::new();
    for id in 1..=SCHEMAS {
        let text = serde_json::Value::from(schema(id));
        writeln!(
            lines,
            "{{\"keytype\":\"SCHEMA\",\"subject\":\"subject-{id}\",\"version\":1,\"magic\":1}}\t\
             {{\"subject\":\"subject-{id}\",\"version\":1,\"id\":{id},\"schema\":{text},\"deleted\":false}}"
        )?;
    }
    producer
        .stdin
        .take()
        .context("cannot write to the producer's input")?
        .write_all(lines.as_bytes())?;
    ensure!(producer.wait()?.success(), "the schemas were not written");
    Ok(())
}
