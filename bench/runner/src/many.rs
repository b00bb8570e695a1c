//! C1: many connections. M1: many partitions. S3: crash recovery with a lot of data.

use super::produce::{LoadSettings, fresh_topic, run_load, select_metrics, warm_servers};
use super::server::{Process, ServerDirectory, Side};
use super::suite::{Metrics, Suite, number, wait_until};
use super::tools::Tools;
use anyhow::{Result, ensure};
use serde_json::Value;
use std::thread;
use std::time::Duration;

const LATENCIES: [&str; 3] = ["p50_us", "p99_us", "p999_us"];
/// Time between two requests on a connection while memory is measured.
const REQUEST_INTERVAL: Duration = Duration::from_secs(4);

/// C1: memory per connection, and latency at 10,000 requests per second across all connections.
pub fn connections(suite: &mut Suite) -> Result<()> {
    let connections = suite.scaled(5000);
    let load_settings = LoadSettings {
        connections,
        rate: 10_000,
        record_bytes: 100,
        partitions: 16,
        seconds: suite.seconds(12),
        ..LoadSettings::default()
    };
    suite.pairs(&format!("{connections} connections, memory"), |suite, side| {
        connection_memory(suite, side, &load_settings)
    })?;
    let servers = warm_servers(suite)?;
    suite.pairs(&format!("{connections} connections"), |suite, side| {
        Ok(select_metrics(run_load(suite, servers.get(side), &load_settings)?, &LATENCIES))
    })?;
    suite.pairs("afterwards, 64 connections", |suite, side| {
        let load_settings =
            LoadSettings { rate: 10_000, seconds: suite.seconds(6), ..LoadSettings::default() };
        Ok(select_metrics(run_load(suite, servers.get(side), &load_settings)?, &LATENCIES))
    })
}

/// Measures a new process, because one that has served connections before reuses their memory.
fn connection_memory(suite: &Suite, side: Side, load: &LoadSettings) -> Result<Metrics> {
    let mut server_dir = ServerDirectory::prepare(&suite.tools, side)?;
    let process = server_dir.start()?;
    let topic = fresh_topic(suite, &process, load.partitions, &[])?;
    // Exclude the memory that the requests need regardless of the number of connections.
    let warm_up = LoadSettings { connections: 4, requests: Some(load.connections), ..load.clone() };
    warm_up.spawn(suite, &process, &topic)?.report()?;
    let before = process.retained_mb(side)?;

    let rate = load.connections / REQUEST_INTERVAL.as_secs();
    let _clients =
        LoadSettings { rate, seconds: 600, ..load.clone() }.spawn(suite, &process, &topic)?;
    let connections = load.connections as f64;
    let are_connected = || Ok(process.descriptors()? >= connections);
    wait_until("the connections to open", are_connected)?;
    thread::sleep(2 * REQUEST_INTERVAL);
    let grown = process.retained_mb(side)? - before;
    ensure!(are_connected()?, "the connections closed during the measurement");
    Ok(vec![("kb_per_connection", grown * 1e6 / 1024.0 / connections)])
}

/// M1: creates as many partitions as one request allows, produces a record to each, and restarts.
pub fn partitions(suite: &mut Suite) -> Result<()> {
    let partitions = suite.scaled(9_999);
    suite.pairs(&format!("{partitions} partitions"), |suite, side| {
        let mut server_dir = ServerDirectory::prepare(&suite.tools, side)?;
        let process = server_dir.start()?;
        // The server accepts connections before it has finished starting.
        fresh_topic(suite, &process, 1, &[])?;
        let before = process.retained_mb(side)?;
        let created = on_topic(&suite.tools, &process, "create", partitions)?;
        let produced = on_topic(&suite.tools, &process, "ack-all", partitions)?;
        let grown = process.retained_mb(side)? - before;
        let descriptors = process.descriptors()?;
        process.stop()?;
        let process = server_dir.spawn()?;
        let back = on_topic(&suite.tools, &process, "ack-all", partitions)?;
        let restart = (number(&back, "acked_at_ns")? - process.started_ns as f64) / 1e9;
        process.stop()?;
        // Kafka responds before the partitions exist, so creation is only complete once the last
        // record is acknowledged.
        let created = number(&created, "seconds")?;
        let produced = number(&produced, "seconds")?;
        Ok(vec![
            ("create_s", created),
            ("create_and_produce_to_all_s", created + produced),
            ("restart_s", restart),
            ("kb_per_partition", grown * 1e6 / 1024.0 / partitions as f64),
            ("descriptors_per_partition", descriptors / partitions as f64),
        ])
    })
}

/// S3: time until every partition accepts writes again after kill -9, with data in 1,000
/// partitions.
pub fn killed(suite: &mut Suite) -> Result<()> {
    let partitions = suite.scaled(1000);
    suite.pairs(&format!("{partitions} partitions, 4 MB each"), |suite, side| {
        let mut server_dir = ServerDirectory::prepare(&suite.tools, side)?;
        let process = server_dir.start()?;
        on_topic(&suite.tools, &process, "create", partitions)?;
        let count = partitions.to_string();
        for _ in 0..40 {
            suite.tools.load(&[
                "ack-all",
                "--bootstrap",
                process.bootstrap(),
                "--topic",
                "many",
                "--partitions",
                &count,
                "--batch-records",
                "100",
            ])?;
        }
        process.kill();
        let process = server_dir.spawn()?;
        let back = on_topic(&suite.tools, &process, "ack-all", partitions)?;
        let seconds = (number(&back, "acked_at_ns")? - process.started_ns as f64) / 1e9;
        process.stop()?;
        Ok(vec![("restart_s", seconds)])
    })
}

fn on_topic(tools: &Tools, process: &Process, subcommand: &str, partitions: u64) -> Result<Value> {
    let count = partitions.to_string();
    let bootstrap = process.bootstrap();
    tools.load(&[subcommand, "--bootstrap", bootstrap, "--topic", "many", "--partitions", &count])
}
