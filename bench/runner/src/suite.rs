//! The state of a benchmark run: its options, its tools and its results so far.

use super::results::{Measurement, Results};
use super::server::{ServerPair, Side};
use super::tools::Tools;
use super::{Options, Workload, report, usage};
use anyhow::{Context, Result};
use harness::wait::poll;
use serde_json::Value;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::time::{Duration, Instant};

/// The machine is idle if fewer than `IDLE_CORES` are busy on average during `IDLE_PERIOD`.
const IDLE_CORES: f64 = 0.2;
const IDLE_PERIOD: Duration = Duration::from_millis(750);
const IDLE_TIMEOUT: Duration = Duration::from_secs(5);

const WAIT_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The named metrics from a measurement.
pub type Metrics = Vec<(&'static str, f64)>;

/// A run of the selected workloads.
pub struct Suite {
    /// Warmed-up servers. They must be dropped before `tools`, which removes their directory.
    pub warm: Option<Rc<ServerPair>>,
    pub tools: Tools,
    pub is_smoke: bool,
    /// Only runs of the release build are recorded, because the tables describe that build.
    is_recorded: bool,
    pairs: usize,
    /// If there are any, only cases whose name contains one of these strings are measured.
    case_filters: Vec<String>,
    only_headlines: bool,
    root: PathBuf,
    workload: Workload,
    results: Results,
}

impl Suite {
    pub fn prepare(root: &Path, options: &Options, workloads: &[Workload]) -> Result<Suite> {
        let needs_load = workloads.iter().any(|workload| workload.needs_load());
        let tools = Tools::prepare(root, options, needs_load)?;
        let results = Results::new(root)?;
        let is_smoke = options.smoke;
        let root = root.to_owned();
        let pairs = if is_smoke { 1 } else { options.pairs };
        let case_filters = options.case.clone();
        let workload = Workload::S1;
        let is_recorded = !is_smoke && options.binary.is_none() && options.against.is_none();
        Ok(Suite {
            warm: None,
            tools,
            is_smoke,
            is_recorded,
            pairs,
            case_filters,
            only_headlines: options.headlines,
            root,
            workload,
            results,
        })
    }

    pub fn begin(&mut self, workload: Workload) {
        if !(self.workload.shares_servers() && workload.shares_servers()) {
            self.warm = None;
        }
        self.workload = workload;
    }

    /// Returns `large`, or a tenth of it in a smoke test.
    pub fn scaled(&self, large: u64) -> u64 {
        if self.is_smoke { large / 10 } else { large }
    }

    /// Returns a duration in seconds: `long`, or 2 in a smoke test.
    pub fn seconds(&self, long: u64) -> u64 {
        if self.is_smoke { 2 } else { long }
    }

    /// Returns whether `--case` or `--headlines` selects this case.
    pub fn includes(&self, case: &str) -> bool {
        if self.only_headlines {
            return report::is_headline(&self.workload.to_string(), case);
        }
        self.case_filters.is_empty() || self.case_filters.iter().any(|text| case.contains(text))
    }

    /// Measures one case on both servers, in pairs: A B, B A, A B and so on.
    pub fn pairs(
        &mut self,
        case: &str,
        measure: impl FnMut(&Suite, Side) -> Result<Metrics>,
    ) -> Result<()> {
        self.compare(case, Side::BOTH, measure)
    }

    /// Like `pairs`, after an unmeasured run in which Kafka's JIT compiler sees the case's code.
    pub fn warmed_pairs(
        &mut self,
        case: &str,
        mut measure: impl FnMut(&Suite, Side) -> Result<Metrics>,
    ) -> Result<()> {
        if self.includes(case) && !self.is_smoke && !self.tools.compares_builds() {
            measure(self, Side::Kafka).with_context(|| format!("warm-up for {case}"))?;
        }
        self.pairs(case, measure)
    }

    /// Measures one case on any two sides, in the same alternating order as `pairs`. Ratios are the
    /// first side divided by the second.
    pub fn compare<S: Copy + Display>(
        &mut self,
        case: &str,
        sides: [S; 2],
        mut measure: impl FnMut(&Suite, S) -> Result<Metrics>,
    ) -> Result<()> {
        self.compare_pairs(case, sides, |suite, order| {
            let mut measure_alone = |side| {
                suite.settle()?;
                measure(suite, side).with_context(|| format!("on {side}"))
            };
            Ok([measure_alone(order[0])?, measure_alone(order[1])?])
        })
    }

    /// Like `compare`, for a function that measures both sides in the given order.
    pub fn compare_pairs<S: Copy + Display>(
        &mut self,
        case: &str,
        sides: [S; 2],
        mut measure: impl FnMut(&Suite, [S; 2]) -> Result<[Metrics; 2]>,
    ) -> Result<()> {
        if !self.includes(case) {
            return Ok(());
        }
        let workload = self.workload.to_string();
        let is_headline = self.is_recorded && report::is_headline(&workload, case);
        let pairs = if is_headline { self.pairs.max(report::PAIRS_MIN) } else { self.pairs };
        let mut measurements = Vec::new();
        for pair in 0..pairs {
            let mut order = sides;
            if pair % 2 == 1 {
                order.reverse();
            }
            let measured = measure(self, order).with_context(|| format!("{workload} {case}"))?;
            for (side, metrics) in order.into_iter().zip(measured) {
                let mut side = side.to_string();
                if self.tools.compares_builds() {
                    side = side.replace("kafka", "other build");
                }
                let shown: Vec<String> =
                    metrics.iter().map(|(name, value)| format!("{name} {value:.3}")).collect();
                println!("  {} {case} pair {pair} {side}: {}", self.workload, shown.join(", "));
                let case = case.to_owned();
                measurements.push(Measurement::new(workload.clone(), case, side, pair, metrics));
            }
        }
        self.results.add(measurements);
        Ok(())
    }

    /// Waits for work that the previous measurement left behind, such as JIT compilation, file
    /// deletion and writeback, so that it does not delay the next one.
    pub fn settle(&self) -> Result<()> {
        if self.is_smoke {
            return Ok(());
        }
        let deadline = Instant::now() + IDLE_TIMEOUT;
        while usage::busy_cores(IDLE_PERIOD)? >= IDLE_CORES {
            if Instant::now() > deadline {
                eprintln!("warning: the machine is not idle");
                break;
            }
        }
        rustix::fs::sync();
        Ok(())
    }

    /// Records the cases that have been completed since the last call.
    pub fn record(&mut self) -> Result<()> {
        if !self.is_recorded {
            return Ok(());
        }
        self.results.record(&self.root)?;
        report::write(&self.root)
    }

    /// Formats the ratios measured so far.
    pub fn summary(&self) -> String {
        report::summary(self.results.measurements())
    }
}

/// Polls until `condition` holds. `what` describes the condition in the timeout error.
pub fn wait_until(what: &str, condition: impl Fn() -> Result<bool>) -> Result<()> {
    poll(what, WAIT_TIMEOUT, POLL_INTERVAL, || Ok(condition()?.then_some(())))
}

/// Returns the named metric, or NaN if it is missing.
pub fn metric_value(metrics: &Metrics, name: &str) -> f64 {
    let found = metrics.iter().find(|(known, _)| *known == name);
    found.map_or(f64::NAN, |(_, value)| *value)
}

/// Returns the named number from a JSON report.
pub fn number(report: &Value, name: &str) -> Result<f64> {
    report[name].as_f64().with_context(|| format!("{name} is missing from {report}"))
}
