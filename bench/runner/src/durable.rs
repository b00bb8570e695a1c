//! P5: writes that are acknowledged only after they are flushed to disk.

use super::produce::{LoadSettings, run_load, select_metrics, warm_servers};
use super::server::{Process, ServerPair, Side};
use super::suite::{Metrics, Suite, metric_value};
use anyhow::Result;

/// The number of 1 KB records in one run of the `defaults` cases.
const DEFAULTS_RECORDS: u64 = 300_000;
const DEFAULTS_RUNS: u64 = 5;

/// Runs benchmark P5: Ottla's write-ahead log against Kafka's `flush.messages=1`. Each side is also
/// compared with its own throughput without flushing, measured immediately afterward.
pub fn flushed(suite: &mut Suite) -> Result<()> {
    let servers = warm_servers(suite)?;
    for producers in [1, 16, 64] {
        let load_settings = LoadSettings {
            connections: producers,
            partitions: 16,
            seconds: suite.seconds(6),
            ..LoadSettings::default()
        };
        suite.pairs(&format!("{producers} producers"), |suite, side| {
            let configs: &[&str] = match side {
                Side::Ottla => &["ottla.durability=fsync"],
                Side::Kafka => &["flush.messages=1"],
            };
            let all = run_load(
                suite,
                servers.get(side),
                &LoadSettings { configs, ..load_settings.clone() },
            )?;
            let cached = run_load(suite, servers.get(side), &load_settings)?;
            let flushed = metric_value(&all, "requests_per_s");
            let share = flushed / metric_value(&cached, "requests_per_s");
            let mut kept = select_metrics(all, &["requests_per_s", "p50_us", "p99_us", "p999_us"]);
            kept.push(("share_of_page_cache", share));
            Ok(kept)
        })?;
    }
    defaults(suite, &servers)
}

/// Compares the servers' default durability for `acks=all`, with which only Ottla syncs.
fn defaults(suite: &mut Suite, servers: &ServerPair) -> Result<()> {
    for (case, batch_records, partitions) in [
        ("defaults, 16 KB batches", 16, 16),
        ("defaults, 512 KB batches", 512, 16),
        ("defaults, 512 KB batches, one partition", 512, 1),
    ] {
        let unsynced = LoadSettings {
            batch_records,
            partitions,
            connections: 4,
            in_flight: 5,
            waits_for_all: true,
            requests: Some(suite.scaled(DEFAULTS_RECORDS).div_ceil(batch_records)),
            ..LoadSettings::default()
        };
        let synced = LoadSettings { configs: &["ottla.durability=auto"], ..unsynced.clone() };
        suite.pairs(case, |suite, side| {
            let process = servers.get(side);
            let baseline = cheapest_run(suite, process, &unsynced)?;
            let baseline_cpu = metric_value(&baseline, "cpu_s_per_gb");
            let default = match side {
                Side::Ottla => cheapest_run(suite, process, &synced)?,
                Side::Kafka => baseline,
            };
            let growth = metric_value(&default, "cpu_s_per_gb") / baseline_cpu;
            let mut kept = select_metrics(default, &["cpu_s_per_gb", "records_per_s"]);
            kept.push(("cpu_growth", growth));
            Ok(kept)
        })?;
    }
    Ok(())
}

/// Returns the one of several runs that took the least CPU time. In a virtual machine, a run that
/// fills memory which the host has reclaimed costs several times as much as the others.
fn cheapest_run(suite: &Suite, process: &Process, load_settings: &LoadSettings) -> Result<Metrics> {
    let cpu = |metrics: &Metrics| metric_value(metrics, "cpu_s_per_gb");
    let mut cheapest = run_load(suite, process, load_settings)?;
    for _ in 1..suite.scaled(DEFAULTS_RUNS) {
        let next = run_load(suite, process, load_settings)?;
        cheapest = std::cmp::min_by(cheapest, next, |a, b| cpu(a).total_cmp(&cpu(b)));
    }
    Ok(cheapest)
}
