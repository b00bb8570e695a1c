//! P7: compares the produce path with the minimal server in `bench/baseline`.

use super::produce::{GIGABYTE, LoadSettings, delete_topic, fresh_topic, warm_servers};
use super::server::{Process, ServerDirectory, Side};
use super::suite::{Metrics, Suite, number};
use anyhow::Result;
use std::fmt;

const PARTITIONS: u64 = 16;
/// Batch sizes in 1 KB records, and the number of batches. Every server receives the same amount,
/// which is small enough that the disk's speed does not limit the faster server.
const LOADS: [(u64, u64); 3] = [(1, 500_000), (16, 96_000), (512, 3_000)];

/// The server that receives the load.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Server {
    Ottla,
    Kafka,
    OtherBuild,
    Baseline,
    PreallocatingBaseline,
}

impl fmt::Display for Server {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Server::Ottla => "ottla",
            Server::Kafka => "kafka",
            Server::OtherBuild => "other build",
            Server::Baseline => "baseline",
            Server::PreallocatingBaseline => "preallocating baseline",
        })
    }
}

/// Runs benchmark P7.
pub fn overhead(suite: &mut Suite) -> Result<()> {
    let comparisons = if suite.tools.compares_builds() {
        vec![[Server::Ottla, Server::OtherBuild]]
    } else {
        vec![
            [Server::Ottla, Server::Baseline],
            [Server::Ottla, Server::PreallocatingBaseline],
            [Server::Kafka, Server::Baseline],
        ]
    };
    for sides in comparisons {
        for (batch_records, requests) in LOADS {
            let load = LoadSettings {
                partitions: PARTITIONS,
                connections: 8,
                in_flight: 5,
                batch_records,
                requests: Some(suite.scaled(requests)),
                ..LoadSettings::default()
            };
            compare(suite, sides, &load)?;
        }
    }
    Ok(())
}

/// Only Kafka needs warming up. The other servers restart for each measurement.
fn compare(suite: &mut Suite, sides: [Server; 2], load: &LoadSettings) -> Result<()> {
    let case = format!("{} KB, {} vs. {}", load.batch_records, sides[0], sides[1]);
    let needs_kafka = suite.includes(&case) && sides.contains(&Server::Kafka);
    let warm = needs_kafka.then(|| warm_servers(suite)).transpose()?;
    suite.compare(&case, sides, |suite, server| match server {
        Server::Kafka => {
            let servers = warm.as_ref().expect("Kafka was started for this case");
            measure_broker(suite, servers.get(Side::Kafka), load)
        }
        Server::Ottla | Server::OtherBuild => {
            let side = if server == Server::Ottla { Side::Ottla } else { Side::Kafka };
            let mut directory = ServerDirectory::prepare(&suite.tools, side)?;
            measure_broker(suite, &directory.start()?, load)
        }
        Server::Baseline => measure_baseline(suite, &[], load),
        Server::PreallocatingBaseline => measure_baseline(suite, &["--preallocate"], load),
    })
}

fn measure_broker(suite: &Suite, process: &Process, load: &LoadSettings) -> Result<Metrics> {
    let topic = fresh_topic(suite, process, PARTITIONS, &[])?;
    let metrics = measure(suite, process, &topic, load)?;
    delete_topic(suite, process, &topic)?;
    Ok(metrics)
}

fn measure_baseline(suite: &Suite, options: &[&str], load: &LoadSettings) -> Result<Metrics> {
    let mut directory = ServerDirectory::baseline(&suite.tools, PARTITIONS, options)?;
    measure(suite, &directory.start()?, "load-0", load)
}

fn measure(suite: &Suite, process: &Process, topic: &str, load: &LoadSettings) -> Result<Metrics> {
    let cpu_before = process.cpu_seconds()?;
    let written_before = process.written_bytes()?;
    let report = load.spawn(suite, process, topic)?.report()?;
    let cpu = process.cpu_seconds()? - cpu_before;
    let written = process.written_bytes()? - written_before;
    let bytes = number(&report, "bytes")?;
    Ok(vec![
        ("cpu_s_per_gb", cpu * GIGABYTE / bytes),
        ("mb_per_s", bytes / number(&report, "seconds")? / 1e6),
        ("p99_us", number(&report, "p99_us")?),
        ("written_per_stored_byte", written / number(&report, "batch_bytes")?),
    ])
}
