//! Stores measurements in `bench/results`, and computes ratios and tables from them.

use super::suite::Metrics;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

const DIRECTORY: &str = "bench/results";
const FILE: &str = "bench/results/measurements.jsonl";
const FULL_TABLE: &str = "bench/results/README.md";
const PAGE: &str = "docs/benchmarks.md";
const TABLE_BEGINS: &str = "<!-- headlines: written by `cargo xtask bench` -->\n";
const TABLE_ENDS: &str = "<!-- end of headlines -->\n";
/// The baselines that Ottla is compared with: Kafka, a handwritten topology (X2), other client
/// libraries (L1), Ottla with fewer partitions (M4), local disk (O1), and direct writes to object
/// storage (O2).
const COMPARED_WITH: [&str; 7] =
    ["kafka", "by hand", "librdkafka", "java", "a fifth", "disk", "the store alone"];
const KAFKA_VERSION: &str = "4.4.0";

/// The rows of the user-facing table: workload, case, metric and label.
const HEADLINES: [(&str, &str, &str, &str); 12] = [
    ("S1", "empty", "ms", "Startup to first acknowledged record, ms"),
    ("S2", "idle, then after P1", "idle_mb", "Idle memory, MB"),
    ("S3", "1000 partitions, 4 MB each", "restart_s", "Restart after `kill -9` with 4 GB, s"),
    ("P1", "acks=all", "cpu_s_per_gb", "CPU time per GB produced, s"),
    ("P2", "64 producers", "requests_per_s", "Single-record requests per second"),
    ("P4", "50 % of Kafka's most", "p99_us", "p99 produce latency at half load, µs"),
    ("P5", "64 producers", "requests_per_s", "Single-record requests per second with fsync"),
    ("F1", "cached, Kafka's consumer", "cpu_s_per_gb", "CPU time per GB fetched, s"),
    ("M1", "9999 partitions", "kb_per_partition", "Memory per partition, KB"),
    ("H1", "classic", "cpu_us_per_heartbeat", "CPU time per heartbeat, µs"),
    (
        "L1",
        "100 B produced, beside librdkafka",
        "records_per_s",
        "Records produced per second, client compared with librdkafka",
    ),
    (
        "L1",
        "100 B consumed, beside librdkafka",
        "records_per_s",
        "Records consumed per second, client compared with librdkafka",
    ),
];

/// A single measurement of one side.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Measurement {
    workload: String,
    case: String,
    side: String,
    pair: usize,
    figures: BTreeMap<String, f64>,
}

impl Measurement {
    pub fn new(
        workload: String,
        case: String,
        side: String,
        pair: usize,
        metrics: Metrics,
    ) -> Self {
        let metrics = metrics.into_iter().map(|(name, value)| (name.to_owned(), value)).collect();
        Measurement { workload, case, side, pair, figures: metrics }
    }
}

/// A measurement with the environment and time of its run.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Line {
    /// Start of the run, in seconds since the Unix epoch.
    run: u64,
    commit: String,
    kafka: String,
    java: String,
    machine: String,
    #[serde(flatten)]
    measurement: Measurement,
}

/// The measurements from this run.
pub struct Results {
    template: Line,
    measurements: Vec<Measurement>,
    /// Number of measurements already written to the file.
    recorded: usize,
}

impl Results {
    pub fn new(root: &Path) -> Result<Results> {
        let nothing = Measurement::new(String::new(), String::new(), String::new(), 0, Vec::new());
        let template = Line {
            run: SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs(),
            commit: first_output_line(
                Command::new("git").args(["rev-parse", "--short", "HEAD"]).current_dir(root),
            ),
            kafka: KAFKA_VERSION.to_owned(),
            java: first_output_line(Command::new("java").arg("--version")),
            machine: machine()?,
            measurement: nothing,
        };
        Ok(Results { template, measurements: Vec::new(), recorded: 0 })
    }

    pub fn add(&mut self, measurement: Measurement) {
        self.measurements.push(measurement);
    }

    /// Formats one line per metric.
    pub fn summary(&self) -> String {
        let mut text = String::new();
        for row in rows(&self.measurements) {
            let Row { workload, case, metric, ratios, .. } = &row;
            let _ = writeln!(text, "{workload} {case}: {metric} {}", ratios.format());
        }
        text
    }

    /// Appends the measurements that are not yet in the file.
    pub fn record(&mut self, root: &Path) -> Result<()> {
        fs::create_dir_all(root.join(DIRECTORY))?;
        let mut file = OpenOptions::new().create(true).append(true).open(root.join(FILE))?;
        for measurement in &self.measurements[self.recorded..] {
            let line = Line { measurement: measurement.clone(), ..self.template.clone() };
            writeln!(file, "{}", serde_json::to_string(&line)?)?;
        }
        self.recorded = self.measurements.len();
        Ok(())
    }
}

/// Regenerates both tables from the latest recorded measurements of each case.
pub fn write_table(root: &Path) -> Result<()> {
    let recorded = fs::read_to_string(root.join(FILE)).unwrap_or_default();
    let lines: Vec<Line> = recorded
        .lines()
        .map(|line| serde_json::from_str(line).with_context(|| line.to_owned()))
        .collect::<Result<_>>()?;
    let newest = newest(lines);
    let measurements: Vec<Measurement> =
        newest.iter().map(|line| line.measurement.clone()).collect();
    let rows = rows(&measurements);
    fs::write(root.join(FULL_TABLE), full_table(&rows, newest.last()))?;
    let path = root.join(PAGE);
    let page = fs::read_to_string(&path).with_context(|| PAGE.to_owned())?;
    fs::write(
        path,
        replace_table(&page, &headlines(&rows)).context("the page has no markers for the table")?,
    )?;
    Ok(())
}

fn full_table(rows: &[Row], last: Option<&Line>) -> String {
    let mut table = String::from(
        "# Results\n\nGenerated by `cargo xtask bench`. [docs/benchmarks.md](../../docs/benchmarks.md) describes the workloads and the method.\n\
         For some workloads, the Kafka column shows another baseline: a handwritten topology (X2), the client named in the case (L1),\n\
         Ottla with a fifth of the partitions (M4), Debezium (K2), Ottla's local disk (O1), or direct writes to object storage (O2).\n\n\
         | workload | case | metric | Ottla | Kafka | ratio, median (min..max) | pairs |\n\
         |---|---|---|--:|--:|--:|--:|\n",
    );
    for row in rows {
        let Row { workload, case, metric, ottla, kafka, ratios } = row;
        let ottla = rounded(*ottla);
        let kafka = rounded(*kafka);
        let pairs = ratios.0.len();
        let shown = ratios.format();
        let _ = writeln!(
            table,
            "| {workload} | {case} | {metric} | {ottla} | {kafka} | {shown} | {pairs} |"
        );
    }
    if let Some(Line { commit, kafka, java, machine, .. }) = last {
        let _ = writeln!(table, "\nLast run: commit {commit}, Kafka {kafka}, {java}; {machine}.");
    }
    table
}

fn headlines(rows: &[Row]) -> String {
    let mut table = String::from("| | Ottla | Kafka | ratio |\n|---|--:|--:|--:|\n");
    for (workload, case, metric, words) in HEADLINES {
        let found = rows
            .iter()
            .find(|row| row.workload == workload && row.case == case && row.metric == metric);
        if let Some(Row { ottla, kafka, ratios, .. }) = found {
            let ottla = rounded(*ottla);
            let kafka = rounded(*kafka);
            let ratio = rounded(median(&ratios.0));
            let _ = writeln!(table, "| {words} ({workload}) | {ottla} | {kafka} | {ratio} |");
        }
    }
    table
}

fn replace_table(page: &str, table: &str) -> Option<String> {
    let (before, rest) = page.split_once(TABLE_BEGINS)?;
    let (_, after) = rest.split_once(TABLE_ENDS)?;
    Some(format!("{before}{TABLE_BEGINS}\n{table}\n{TABLE_ENDS}{after}"))
}

/// Keeps only the lines from each case's latest run.
fn newest(lines: Vec<Line>) -> Vec<Line> {
    let mut last: BTreeMap<(String, String), u64> = BTreeMap::new();
    for line in &lines {
        let key = (line.measurement.workload.clone(), line.measurement.case.clone());
        let run = last.entry(key).or_default();
        *run = (*run).max(line.run);
    }
    let is_last = |line: &Line| {
        let key = (line.measurement.workload.clone(), line.measurement.case.clone());
        last.get(&key) == Some(&line.run)
    };
    lines.into_iter().filter(is_last).collect()
}

/// A single metric for a case.
struct Row {
    workload: String,
    case: String,
    metric: String,
    /// The median of each side.
    ottla: f64,
    kafka: f64,
    ratios: Ratios,
}

/// Ottla's value divided by Kafka's for each pair, in ascending order.
struct Ratios(Vec<f64>);

impl Ratios {
    fn format(&self) -> String {
        let (Some(min), Some(max)) = (self.0.first(), self.0.last()) else {
            return "no pair".to_owned();
        };
        format!("{} ({}..{})", rounded(median(&self.0)), rounded(*min), rounded(*max))
    }
}

fn rows(measurements: &[Measurement]) -> Vec<Row> {
    let mut pairs: BTreeMap<(&str, &str, &str), BTreeMap<usize, [Option<f64>; 2]>> =
        BTreeMap::new();
    for measurement in measurements {
        let Measurement { workload, case, side, pair, figures: metrics } = measurement;
        for (metric, value) in metrics {
            let slot = pairs.entry((workload, case, metric)).or_default().entry(*pair);
            slot.or_default()[usize::from(COMPARED_WITH.contains(&side.as_str()))] = Some(*value);
        }
    }
    let row = |((workload, case, metric), pairs): ((&str, &str, &str), BTreeMap<_, [_; 2]>)| {
        let both: Vec<(f64, f64)> =
            pairs.into_values().filter_map(|[ottla, kafka]| Some((ottla?, kafka?))).collect();
        Row {
            workload: workload.to_owned(),
            case: case.to_owned(),
            metric: metric.to_owned(),
            ottla: median(&sorted(both.iter().map(|pair| pair.0))),
            kafka: median(&sorted(both.iter().map(|pair| pair.1))),
            ratios: Ratios(sorted(both.iter().map(|pair| pair.0 / pair.1))),
        }
    };
    pairs.into_iter().map(row).collect()
}

fn sorted(values: impl Iterator<Item = f64>) -> Vec<f64> {
    let mut values: Vec<f64> = values.collect();
    values.sort_by(f64::total_cmp);
    values
}

fn median(sorted: &[f64]) -> f64 {
    match sorted.len() {
        0 => f64::NAN,
        count if count % 2 == 1 => sorted[count / 2],
        count => (sorted[count / 2 - 1] + sorted[count / 2]) / 2.0,
    }
}

/// Formats a value with about three significant digits.
fn rounded(value: f64) -> String {
    let digits = match value.abs() {
        large if large >= 100.0 => 0,
        large if large >= 10.0 => 1,
        middle if middle >= 1.0 => 2,
        small if small >= 0.1 => 3,
        _ => 4,
    };
    format!("{value:.digits$}")
}

fn first_output_line(command: &mut Command) -> String {
    let output = command.output().map(|output| output.stdout).unwrap_or_default();
    String::from_utf8_lossy(&output).lines().next().unwrap_or_default().to_owned()
}

/// Describes the CPU, cores, memory and kernel, without identifying the machine.
fn machine() -> Result<String> {
    let processors = fs::read_to_string("/proc/cpuinfo")?;
    let model = processors
        .lines()
        .find_map(|line| line.strip_prefix("model name"))
        .map_or("unknown processor", |rest| rest.trim_start_matches(['\t', ' ', ':']));
    let cores = std::thread::available_parallelism()?;
    let memory = fs::read_to_string("/proc/meminfo")?;
    let kilobytes = memory.split_whitespace().nth(1).unwrap_or("0").parse::<u64>().unwrap_or(0);
    let kernel = fs::read_to_string("/proc/sys/kernel/osrelease")?;
    Ok(format!(
        "{model}, {cores} cores, {} GB, Linux {}",
        kilobytes / 1_000_000,
        kernel.trim().split('-').next().unwrap_or_default()
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(side: &str, pair: usize, value: f64) -> Measurement {
        let metrics = vec![("ms", value)];
        Measurement::new("S1".to_owned(), "empty".to_owned(), side.to_owned(), pair, metrics)
    }

    #[test]
    fn ratios_are_taken_within_a_pair() {
        let measurements = [
            measured("ottla", 0, 10.0),
            measured("kafka", 0, 100.0),
            measured("kafka", 1, 400.0),
            measured("ottla", 1, 80.0),
            measured("ottla", 2, 30.0),
            measured("kafka", 2, 100.0),
            measured("ottla", 3, 1.0),
        ];
        let rows = rows(&measurements);
        assert_eq!(rows.len(), 1);
        assert_eq!(rows[0].ratios.0, [0.1, 0.2, 0.3]);
        assert_eq!((rows[0].ottla, rows[0].kafka), (30.0, 100.0));
        assert_eq!(rows[0].ratios.format(), "0.200 (0.100..0.300)");
    }

    #[test]
    fn the_new_table_replaces_the_old_one() {
        let page = format!("head\n{TABLE_BEGINS}old\n{TABLE_ENDS}foot\n");
        let page = replace_table(&page, "| new |\n").expect("the page has a section for the table");
        assert_eq!(page, format!("head\n{TABLE_BEGINS}\n| new |\n\n{TABLE_ENDS}foot\n"));
        assert_eq!(replace_table("no place", ""), None);
    }
}
