//! The time from sending the records that close a window until a consumer has all its results.

use super::Pipeline;
use crate::suite::Suite;
use anyhow::{Context, Result, ensure};
use harness::child::ChildProcess;
use serde_json::{Value, json};
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;
use std::thread;
use std::time::{Duration, Instant};

/// The rows and the watermark pass through a repartition topic.
const SCRIPT: &str = "
CREATE STREAM events (page BIGINT, time_ms BIGINT,
    WATERMARK FOR time_ms AS time_ms - INTERVAL '1' SECOND)
  WITH (KAFKA_TOPIC='events', FORMAT='JSON');
CREATE MATERIALIZED VIEW results AS
  SELECT page, UNIX_TIMESTAMP(window_end) AS end_ms, COUNT(*) AS clicks
  FROM TABLE(TUMBLE(TABLE events, DESCRIPTOR(time_ms), INTERVAL '1' SECOND))
  GROUP BY page, window_start, window_end
  EMIT FINAL;
";
const WINDOW_MS: u64 = 1000;
/// The watermark's delay.
const DELAY_MS: u64 = 1000;
const WINDOWS: u64 = 100;
/// Enough keys to reach every partition.
const PAGES: u64 = 32;
const LATENCY_MAX: Duration = Duration::from_millis(200);

/// Fails if any window takes longer than `LATENCY_MAX`.
pub fn check(suite: &Suite) -> Result<()> {
    let mut pipeline = Pipeline::start(suite, SCRIPT)?;
    let mut command = pipeline.broker.tool("console-consumer");
    command.args(["--topic", &pipeline.run.results_topic()]);
    command.args(["--from-beginning", "--timeout-ms", "60000"]);
    let mut consumer = ChildProcess::spawn_unlogged(command.stdout(Stdio::piped()))?;
    let mut results = BufReader::new(consumer.take_stdout()).lines();
    suite.settle()?;

    let mut latencies = Vec::new();
    for step in 0..suite.scaled(WINDOWS) + 3 {
        // The pause varies, so that the input is not in phase with the server's timers.
        thread::sleep(Duration::from_millis(300 + step));
        let time_ms = step * WINDOW_MS;
        let sent_at = Instant::now();
        pipeline.send(0..PAGES, |page| json!({ "page": page, "time_ms": time_ms }))?;
        if time_ms <= DELAY_MS {
            continue;
        }
        for _ in 0..PAGES {
            let missing = || format!("a result is missing:\n{}", pipeline.server.log());
            let row: Value = serde_json::from_str(&results.next().with_context(missing)??)?;
            ensure!(row["end_ms"] == time_ms - DELAY_MS, "unexpected result at {time_ms}: {row}");
        }
        latencies.push(sent_at.elapsed());
    }
    // The first window also waits for the query to start.
    let latencies = &mut latencies[1..];
    latencies.sort_unstable();
    let median = latencies[latencies.len() / 2];
    let max = latencies[latencies.len() - 1];
    println!("  X4 latency of {} windows: median {median:.0?}, maximum {max:.0?}", latencies.len());
    ensure!(suite.is_smoke || max <= LATENCY_MAX, "a window took longer than {LATENCY_MAX:?}");
    Ok(())
}
