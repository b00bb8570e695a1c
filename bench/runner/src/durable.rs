//! P5: writes that are acknowledged only after they are flushed to disk.

use super::produce::{LoadSettings, run_load, select_metrics, warm_servers};
use super::server::{ServerPair, Side};
use super::suite::{Suite, metric_value};
use anyhow::Result;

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

/// Compares the servers' default durability, with which only Ottla syncs.
fn defaults(suite: &mut Suite, servers: &ServerPair) -> Result<()> {
    for (case, batch_records, partitions) in [
        ("defaults, 16 KB batches", 16, 16),
        ("defaults, 512 KB batches", 512, 16),
        ("defaults, 512 KB batches, one partition", 512, 1),
    ] {
        let load_settings = LoadSettings {
            batch_records,
            partitions,
            connections: 4,
            in_flight: 5,
            seconds: suite.seconds(4),
            ..LoadSettings::default()
        };
        suite.pairs(case, |suite, side| {
            let configs: &[&str] = match side {
                Side::Ottla => &["ottla.durability=auto"],
                Side::Kafka => &[],
            };
            let with_default = LoadSettings { configs, ..load_settings.clone() };
            let all = run_load(suite, servers.get(side), &with_default)?;
            let cached = run_load(suite, servers.get(side), &load_settings)?;
            let cost = metric_value(&all, "cpu_s_per_gb") / metric_value(&cached, "cpu_s_per_gb");
            let mut kept = select_metrics(all, &["cpu_s_per_gb", "records_per_s"]);
            kept.push(("cpu_growth", cost));
            Ok(kept)
        })?;
    }
    Ok(())
}
