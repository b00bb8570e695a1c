//! The state of a benchmark run: its options, its tools and its results so far.

use super::results::{Measurement, Results};
use super::server::{ServerPair, Side};
use super::tools::Tools;
use super::{Options, Workload};
use anyhow::{Context, Result};
use serde_json::Value;
use std::fmt::Display;
use std::path::{Path, PathBuf};
use std::rc::Rc;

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
    /// Only cases whose name contains this string are measured.
    case_filter: String,
    root: PathBuf,
    workload: Workload,
    results: Results,
}

impl Suite {
    pub fn prepare(root: &Path, options: &Options, workloads: &[Workload]) -> Result<Suite> {
        let needs_load = workloads.iter().any(|workload| workload.needs_load());
        let tools = Tools::prepare(root, options.binary.as_deref(), options.smoke, needs_load)?;
        let results = Results::new(root)?;
        let is_smoke = options.smoke;
        let root = root.to_owned();
        let pairs = if is_smoke { 1 } else { options.pairs };
        let case_filter = options.case.clone().unwrap_or_default();
        let workload = Workload::S1;
        let is_recorded = !is_smoke && options.binary.is_none();
        Ok(Suite {
            warm: None,
            tools,
            is_smoke,
            is_recorded,
            pairs,
            case_filter,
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

    /// Measures one case on both servers, in pairs: A B, B A, A B and so on.
    pub fn pairs(
        &mut self,
        case: &str,
        measure: impl FnMut(&Suite, Side) -> Result<Metrics>,
    ) -> Result<()> {
        self.compare(case, Side::BOTH, measure)
    }

    /// Measures one case on any two sides, in the same alternating order as `pairs`.
    pub fn compare<S: Copy + Display>(
        &mut self,
        case: &str,
        sides: [S; 2],
        mut measure: impl FnMut(&Suite, S) -> Result<Metrics>,
    ) -> Result<()> {
        if !case.contains(&self.case_filter) {
            return Ok(());
        }
        for pair in 0..self.pairs {
            let mut order = sides;
            if pair % 2 == 1 {
                order.reverse();
            }
            for side in order {
                let metrics = measure(self, side)
                    .with_context(|| format!("{} {case} on {side}", self.workload))?;
                let shown: Vec<String> =
                    metrics.iter().map(|(name, value)| format!("{name} {value:.3}")).collect();
                println!("  {} {case} pair {pair} {side}: {}", self.workload, shown.join(", "));
                let workload = self.workload.to_string();
                let case = case.to_owned();
                let side = side.to_string();
                self.results.add(Measurement::new(workload, case, side, pair, metrics));
            }
        }
        Ok(())
    }

    /// Records the workload's measurements, so that they are not lost if a later workload fails.
    pub fn record(&mut self) -> Result<()> {
        if !self.is_recorded {
            return Ok(());
        }
        self.results.record(&self.root)?;
        super::results::write_table(&self.root)
    }

    /// Formats the ratios measured so far.
    pub fn summary(&self) -> String {
        self.results.summary()
    }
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
