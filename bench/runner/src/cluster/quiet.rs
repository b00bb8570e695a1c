//! M5: the cost of replicated writes in a cluster whose partitions are mostly quiet.
//!
//! An idle cluster with thousands of partitions uses enough CPU time to delay another one. Each side
//! therefore runs alone, and passes through all cases on one cluster that grows between them.

use super::ThreeNodeCluster;
use crate::server::Side;
use crate::suite::{Metrics, Suite, metric_value, number};
use anyhow::{Context, Result};
use serde_json::Value;

const BUSY_TOPIC: &str = "busy";
/// One request cannot create all partitions of the largest case.
const TOPIC_PARTITIONS_MAX: u64 = 7_000;
const MEASURED_SECONDS: u64 = 15;

/// Kafka's JIT compiler needs a long warm-up on a new cluster, and another one for each case.
const KAFKA_FIRST_WARM_UP_SECONDS: u64 = 120;
const KAFKA_WARM_UP_SECONDS: u64 = 40;
const OTTLA_WARM_UP_SECONDS: u64 = 3;

#[derive(Clone, Copy)]
enum Load {
    /// Single records, one at a time, to the only partition of the busy topic.
    Serial,
    /// A fixed rate to the other partitions, with consumers.
    Skewed,
}

struct Case {
    load: Load,
    /// The number of partitions in addition to the busy topic.
    partitions: u64,
}

impl Case {
    fn name(&self) -> String {
        match self.load {
            Load::Serial => format!("beside {} quiet partitions", self.partitions),
            Load::Skewed => format!("skewed load on {} partitions", self.partitions),
        }
    }
}

/// Runs benchmark M5.
pub fn writes(suite: &mut Suite) -> Result<()> {
    let cases: Vec<Case> =
        [(Load::Serial, 0), (Load::Serial, 3_000), (Load::Skewed, 3_000), (Load::Serial, 10_000)]
            .into_iter()
            .map(|(load, partitions)| Case { load, partitions: suite.scaled(partitions) })
            .filter(|case| suite.includes(&case.name()))
            .collect();
    // The metrics of all cases, for each measurement that the first case has asked for.
    let mut runs: Vec<Vec<Metrics>> = Vec::new();
    for (index, case) in cases.iter().enumerate() {
        let mut completed = 0;
        suite.pairs(&case.name(), |suite, side| {
            if completed == runs.len() {
                runs.push(measure_cases(suite, side, &cases)?);
            }
            let metrics = runs[completed][index].clone();
            completed += 1;
            Ok(metrics)
        })?;
    }
    Ok(())
}

fn measure_cases(suite: &Suite, side: Side, cases: &[Case]) -> Result<Vec<Metrics>> {
    let cluster = ThreeNodeCluster::start(&suite.tools, side)?;
    cluster.create_and_write(&suite.tools, BUSY_TOPIC, 1)?;
    let is_kafka = suite.tools.ottla_binary(side).is_none();
    if is_kafka {
        let alone = Case { load: Load::Serial, partitions: 0 };
        run_load(suite, &cluster, &alone, KAFKA_FIRST_WARM_UP_SECONDS)?;
    }
    let warm_up_seconds = if is_kafka { KAFKA_WARM_UP_SECONDS } else { OTTLA_WARM_UP_SECONDS };
    let mut partitions = 0;
    let mut cpu_alone_us = None;
    let mut results = Vec::new();
    for case in cases {
        while partitions < case.partitions {
            let added = (case.partitions - partitions).min(TOPIC_PARTITIONS_MAX);
            partitions += added;
            cluster.create_and_write(&suite.tools, &topic_name(partitions), added)?;
        }
        let mut metrics =
            measure(suite, &cluster, case, warm_up_seconds).with_context(|| case.name())?;
        if matches!(case.load, Load::Serial) {
            let cpu_us = metric_value(&metrics, "cpu_us_per_record");
            metrics.extend(cpu_alone_us.map(|alone_us: f64| ("cpu_growth", cpu_us / alone_us)));
            if partitions == 0 {
                cpu_alone_us = Some(cpu_us);
            }
        }
        results.push(metrics);
    }
    Ok(results)
}

fn measure(
    suite: &Suite,
    cluster: &ThreeNodeCluster,
    case: &Case,
    warm_up_seconds: u64,
) -> Result<Metrics> {
    run_load(suite, cluster, case, warm_up_seconds)?;
    suite.settle()?;
    cluster.await_replicas(&suite.tools, BUSY_TOPIC, 1)?;
    let before = cluster.cpu_seconds()?;
    let report = run_load(suite, cluster, case, MEASURED_SECONDS)?;
    let cpu = cluster.cpu_seconds()? - before;
    let (records, latencies): (&str, &[&str]) = match case.load {
        Load::Serial => ("requests", &["p50_us", "p99_us"]),
        Load::Skewed => {
            ("records", &["p50_us", "p99_us", "end_to_end_p50_us", "end_to_end_p99_us"])
        }
    };
    let mut metrics = vec![("cpu_us_per_record", cpu * 1e6 / number(&report, records)?)];
    for name in latencies {
        metrics.push((name, number(&report, name)?));
    }
    Ok(metrics)
}

fn run_load(suite: &Suite, cluster: &ThreeNodeCluster, case: &Case, seconds: u64) -> Result<Value> {
    let bootstrap = format!("--bootstrap={}", cluster.server_dirs[0].bootstrap());
    let seconds = format!("--seconds={}", suite.seconds(seconds));
    match case.load {
        Load::Serial => {
            suite.tools.load(&["serial", &bootstrap, &seconds, "--topic", BUSY_TOPIC, "--acks=-1"])
        }
        Load::Skewed => suite.tools.load(&[
            "skewed",
            &bootstrap,
            &seconds,
            &format!("--topic={}", topic_name(case.partitions)),
            &format!("--partitions={}", case.partitions),
            "--rate=1000",
            "--consumers=2",
        ]),
    }
}

/// Returns the name of the topic that brings the number of quiet partitions to `total`.
fn topic_name(total: u64) -> String {
    format!("up-to-{total}")
}
