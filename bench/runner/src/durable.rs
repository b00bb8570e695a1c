//! P5: writes that are acknowledged only after they are flushed to disk.

use super::produce::{LoadSettings, keep, run_load, warm_duo};
use super::server::Side;
use super::suite::{Suite, number_of};
use anyhow::Result;

/// Runs benchmark P5: Ottla's write-ahead log against Kafka's `flush.messages=1`. Each side is also
/// compared with its own throughput without flushing, measured immediately afterward.
pub fn flushed(suite: &mut Suite) -> Result<()> {
    let duo = warm_duo(suite)?;
    for producers in [1, 16, 64] {
        let own = LoadSettings {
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
            let all = run_load(suite, duo.of(side), &LoadSettings { configs, ..own.clone() })?;
            let cached = run_load(suite, duo.of(side), &own)?;
            let flushed = number_of(&all, "requests_per_s");
            let share = flushed / number_of(&cached, "requests_per_s");
            let mut kept = keep(all, &["requests_per_s", "p50_us", "p99_us", "p999_us"]);
            kept.push(("share_of_page_cache", share));
            Ok(kept)
        })?;
    }
    Ok(())
}
