//! C1: many connections. M1: many partitions. S3: crash recovery with a lot of data.

use super::produce::{
    LoadSettings, delete_topic, fresh_topic, run_load, select_metrics, warm_servers,
};
use super::server::{Process, ServerDirectory};
use super::suite::{Suite, number};
use super::tools::Tools;
use anyhow::Result;
use serde_json::Value;

/// C1: memory per connection, at 10,000 requests per second across all connections.
pub fn connections(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    let connections = suite.scaled(5000);
    suite.pairs(&format!("{connections} connections"), |suite, side| {
        let process = servers.get(side);
        let load_settings = LoadSettings {
            connections,
            rate: 10_000,
            record_bytes: 100,
            partitions: 16,
            seconds: suite.seconds(12),
            ..LoadSettings::default()
        };
        let topic = fresh_topic(suite, process, load_settings.partitions, &[])?;
        let before = process.resident_mb()?;
        let arguments = load_settings.arguments(process, &topic);
        let load =
            suite.tools.spawn_load(&arguments.iter().map(String::as_str).collect::<Vec<_>>())?;
        std::thread::sleep(std::time::Duration::from_millis(load_settings.seconds * 700));
        let grown = process.resident_mb()? - before;
        let report = load.report()?;
        delete_topic(suite, process, &topic)?;
        Ok(vec![
            ("kb_per_connection", grown * 1e6 / 1024.0 / connections as f64),
            ("p99_us", number(&report, "p99_us")?),
            ("p999_us", number(&report, "p999_us")?),
        ])
    })?;
    suite.pairs("afterwards, 64 connections", |suite, side| {
        let load_settings =
            LoadSettings { rate: 10_000, seconds: suite.seconds(6), ..LoadSettings::default() };
        Ok(select_metrics(
            run_load(suite, servers.get(side), &load_settings)?,
            &["p99_us", "p999_us"],
        ))
    })
}

/// M1: creates as many partitions as one request allows, produces a record to each, and restarts.
pub fn partitions(suite: &mut Suite) -> Result<()> {
    let partitions = suite.scaled(9_999);
    suite.pairs(&format!("{partitions} partitions"), |suite, side| {
        let mut server_dir = ServerDirectory::prepare(&suite.tools, side)?;
        let process = server_dir.start()?;
        let before = process.resident_mb()?;
        let created = on_topic(&suite.tools, &process, "create", partitions)?;
        let produced = on_topic(&suite.tools, &process, "ack-all", partitions)?;
        let grown = process.resident_mb()? - before;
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
        process.kill()?;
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
