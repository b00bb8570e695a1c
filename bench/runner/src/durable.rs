//! P5: writes that are acknowledged only after they are flushed to disk.

use super::produce::{LoadSettings, run_load, select_metrics, warm_servers};
use super::server::Side;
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
    Ok(())
}
