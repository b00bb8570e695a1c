//! S1: time from process start to the first acknowledged record. S2: memory usage.

use super::produce::{Acks, load_batches};
use super::server::{Process, ServerDirectory, Side};
use super::suite::{Metrics, Suite, number};
use super::tools::Tools;
use anyhow::Result;
use std::thread;
use std::time::Duration;

const PARTITIONS: u64 = 1000;
/// How long a server idles before its memory usage is read.
const IDLE: Duration = Duration::from_secs(10);

/// Runs benchmark S1.
pub fn first_ack(suite: &mut Suite) -> Result<()> {
    suite.pairs("empty", |suite, side| {
        let mut server_dir = ServerDirectory::prepare(&suite.tools, side)?;
        let (milliseconds, process) = timed_start(&suite.tools, &mut server_dir, &[])?;
        process.stop()?;
        Ok(vec![("ms", milliseconds)])
    })?;
    let mut server_dirs = [filled(suite, Side::Ottla)?, filled(suite, Side::Kafka)?];
    suite.pairs("1,000 partitions", |suite, side| {
        let server_dir = &mut server_dirs[usize::from(side == Side::Kafka)];
        let (milliseconds, process) = timed_start(&suite.tools, server_dir, &["--existing"])?;
        process.stop()?;
        Ok(vec![("ms", milliseconds)])
    })
}

/// Returns the directory of a cleanly shut down server with many partitions, each holding one
/// record.
fn filled(suite: &Suite, side: Side) -> Result<ServerDirectory> {
    let mut server_dir = ServerDirectory::prepare(&suite.tools, side)?;
    let process = server_dir.start()?;
    let partitions = PARTITIONS.to_string();
    let topic =
        ["--bootstrap", process.bootstrap(), "--topic", "first", "--partitions", &partitions];
    suite.tools.load(&[&["create"], &topic[..]].concat())?;
    suite.tools.load(&[&["ack-all"], &topic[..]].concat())?;
    process.stop()?;
    Ok(server_dir)
}

/// Starts a server while a client keeps trying to produce. Returns the milliseconds until the first
/// acknowledgment.
fn timed_start(
    tools: &Tools,
    server_dir: &mut ServerDirectory,
    extra: &[&str],
) -> Result<(f64, Process)> {
    let bootstrap = server_dir.bootstrap().to_owned();
    let arguments = ["first-ack", "--bootstrap", &bootstrap, "--topic", "first"];
    let poller = tools.spawn_load(&[&arguments, extra].concat())?;
    let process = server_dir.spawn()?;
    let acked_ns = number(&poller.report()?, "acked_at_ns")?;
    Ok(((acked_ns - process.started_ns as f64) / 1e6, process))
}

/// Runs benchmark S2.
pub fn memory(suite: &mut Suite) -> Result<()> {
    suite.pairs("idle, then after P1", |suite, side| {
        let mut server_dir = ServerDirectory::prepare(&suite.tools, side)?;
        let (_, process) = timed_start(&suite.tools, &mut server_dir, &[])?;
        thread::sleep(IDLE);
        let mut metrics: Metrics = vec![("idle_mb", process.resident_mb()?)];
        load_batches(suite, &process, Acks::One)?;
        metrics.push(("loaded_mb", process.resident_mb()?));
        process.stop()?;
        Ok(metrics)
    })
}
