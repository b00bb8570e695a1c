//! The memory and disk use of queries that receive new keys at a steady rate for 30 minutes.

use super::Pipeline;
use crate::suite::{Metrics, Suite, metric_value};
use anyhow::{Result, ensure};
use serde_json::json;
use std::fs;
use std::path::Path;
use std::thread;
use std::time::{Duration, Instant};

const SCRIPT: &str = "
CREATE STREAM events (id BIGINT, visitor BIGINT, previous BIGINT,
    WATERMARK FOR ROWTIME AS ROWTIME - INTERVAL '1' SECOND)
  WITH (KAFKA_TOPIC='events', FORMAT='JSON');
CREATE MATERIALIZED VIEW hops AS
  SELECT visitor, window_end, COUNT(*) AS clicks
  FROM TABLE(HOP(TABLE events, DESCRIPTOR(ROWTIME), INTERVAL '10' SECOND, INTERVAL '30' SECOND))
  GROUP BY visitor, window_start, window_end
  EMIT FINAL;
CREATE MATERIALIZED VIEW visits AS
  SELECT visitor, window_end, COUNT(*) AS clicks
  FROM TABLE(SESSION(TABLE events PARTITION BY visitor, DESCRIPTOR(ROWTIME), INTERVAL '30' SECOND))
  GROUP BY visitor, window_start, window_end
  EMIT FINAL;
CREATE MATERIALIZED VIEW paths AS
  SELECT a.id AS id, b.id AS next_id FROM events a LEFT JOIN events b
  ON a.id = b.previous AND b.ROWTIME BETWEEN a.ROWTIME AND a.ROWTIME + INTERVAL '30' SECOND
  EMIT FINAL;
";
const EVENTS_PER_VISITOR: u64 = 2;
const RESULTS_PER_VISITOR: [(&str, u64); 3] =
    [("hops", 3), ("visits", 1), ("paths", EVENTS_PER_VISITOR)];

const TICK: Duration = Duration::from_millis(200);
const EVENTS_PER_TICK: u64 = 200;
const TICKS_PER_SAMPLE: u32 = 100;
const SAMPLES: u64 = 90;
/// The results may be one minute behind the input, of which the windows take half.
const PENDING_EVENTS_MAX: u64 = 60_000;
/// The limit for [`growth`], which is 1.5 for a figure that is proportional to the input.
const GROWTH_MAX: f64 = 1.15;

/// Fails if a query falls behind, or if the use of a resource does not level off.
pub fn check(suite: &Suite) -> Result<()> {
    let mut pipeline = Pipeline::start(suite, SCRIPT)?;
    let started_at = Instant::now();
    let mut next_tick = started_at;
    let mut sent = 0;
    let mut samples = Vec::new();
    for _ in 0..suite.scaled(SAMPLES) {
        for _ in 0..TICKS_PER_SAMPLE {
            pipeline.send(sent..sent + EVENTS_PER_TICK, |id| {
                let previous = id.checked_sub(5000);
                json!({ "id": id, "visitor": id / EVENTS_PER_VISITOR, "previous": previous })
            })?;
            sent += EVENTS_PER_TICK;
            next_tick += TICK;
            thread::sleep(next_tick.saturating_duration_since(Instant::now()));
        }
        let sample = sample(suite, &pipeline)?;
        let shown: Vec<_> = sample.iter().map(|(name, mb)| format!("{name} {mb:.1}")).collect();
        println!("  X4 steady {} s: {}", started_at.elapsed().as_secs(), shown.join(", "));
        samples.push(sample);
        check_results(&pipeline, sent)?;
    }
    println!("  X4 steady: {sent} events in {:.0} CPU seconds", pipeline.server.cpu_seconds()?);
    let mut growing = Vec::new();
    for (name, _) in &samples[0] {
        let values: Vec<_> = samples.iter().map(|sample| metric_value(sample, name)).collect();
        let growth = growth(&values);
        println!("  X4 steady: {name} changed by a factor of {growth:.2} in the last third");
        // A figure that stays at zero was not measured.
        if growth.is_nan() || growth > GROWTH_MAX {
            growing.push(*name);
        }
    }
    ensure!(suite.is_smoke || growing.is_empty(), "{} did not level off", growing.join(", "));
    Ok(())
}

fn sample(suite: &Suite, pipeline: &Pipeline) -> Result<Metrics> {
    let megabytes =
        |includes: fn(&str) -> bool| file_bytes(&suite.tools.directory, includes) as f64 / 1e6;
    Ok(vec![
        ("server_resident_mb", pipeline.server.resident_mb()?),
        ("state_directory_mb", megabytes(|path| path.contains("/state/"))),
        // The preallocated journals are large enough to hide the growth of the other files.
        ("state_tables_mb", megabytes(|path| path.contains("/keyspaces/"))),
        ("changelogs_mb", megabytes(|path| is_segment(path) && path.contains("-changelog-"))),
        ("repartitions_mb", megabytes(|path| is_segment(path) && path.contains("-repartition-"))),
    ])
}

fn is_segment(path: &str) -> bool {
    Path::new(path).extension().is_some_and(|extension| extension == "log")
}

/// Returns the total length of the selected files under `path`. Files can disappear at any time.
fn file_bytes(path: &Path, includes: fn(&str) -> bool) -> u64 {
    if let Ok(entries) = fs::read_dir(path) {
        entries.flatten().map(|entry| file_bytes(&entry.path(), includes)).sum()
    } else if includes(&path.to_string_lossy()) {
        path.metadata().map_or(0, |file| file.len())
    } else {
        0
    }
}

fn check_results(pipeline: &Pipeline, sent: u64) -> Result<()> {
    let visitors = sent.saturating_sub(PENDING_EVENTS_MAX) / EVENTS_PER_VISITOR;
    for (stream, per_visitor) in RESULTS_PER_VISITOR {
        let results = pipeline.broker.record_count(&format!("{}.{stream}", pipeline.run.id))?;
        ensure!(
            results >= visitors * per_visitor,
            "{stream} has only {results} rows after {sent} events:\n{}",
            pipeline.server.log()
        );
    }
    Ok(())
}

/// Divides the peak of the last third by the earlier peak. Compaction makes the values rise and fall.
fn growth(values: &[f64]) -> f64 {
    let peak = |values: &[f64]| values.iter().copied().fold(0.0, f64::max);
    let (earlier, last) = values.split_at(values.len() * 2 / 3);
    peak(last) / peak(earlier)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn cycles_level_off_only_if_their_peaks_do() {
        assert!(growth(&[1.0, 5.0, 2.0, 8.0, 2.0, 8.0]) < GROWTH_MAX);
        assert!(growth(&[1.0, 5.0, 2.0, 8.0, 11.0, 3.0]) > GROWTH_MAX);
    }
}
