//! Stores measurements in `bench/results`.

use super::suite::Metrics;
use anyhow::{Context, Result};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::Path;
use std::process::Command;
use std::time::{SystemTime, UNIX_EPOCH};

const DIRECTORY: &str = "bench/results";
const FILE: &str = "bench/results/measurements.jsonl";
const KAFKA_VERSION: &str = "4.4.0";

/// A single measurement of one side.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Measurement {
    pub workload: String,
    pub case: String,
    pub side: String,
    pub pair: usize,
    pub figures: BTreeMap<String, f64>,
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
pub struct Line {
    /// Start of the run, in seconds since the Unix epoch.
    run: u64,
    pub commit: String,
    pub kafka: String,
    pub java: String,
    pub machine: String,
    #[serde(flatten)]
    pub measurement: Measurement,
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

    /// Adds all measurements of one case.
    pub fn add(&mut self, measurements: Vec<Measurement>) {
        self.measurements.extend(measurements);
    }

    pub fn measurements(&self) -> &[Measurement] {
        &self.measurements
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

/// Reads the latest recorded measurements of each case, in the order in which they were taken.
pub fn read_latest(root: &Path) -> Result<Vec<Line>> {
    let recorded = fs::read_to_string(root.join(FILE)).unwrap_or_default();
    let lines: Vec<Line> = recorded
        .lines()
        .map(|line| serde_json::from_str(line).with_context(|| line.to_owned()))
        .collect::<Result<_>>()?;
    Ok(newest(lines))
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
