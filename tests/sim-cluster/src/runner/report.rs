//! The output for each seed, and the summary of all seeds.

use std::collections::BTreeMap;
use std::time::Duration;

use super::Options;
use super::case::Case;
use super::outcome::{Failure, Outcome};
use crate::coverage::{MIRROR_BRANCHES, self_managed_branches};
use crate::exemptions::REASONS;

/// A run of this many seeds must reach every required branch.
const LONG_RUN_SEEDS: u64 = 2000;

pub(super) fn seed_line(seed: u64, outcome: &Outcome) -> String {
    let result = match &outcome.failure {
        Some(Failure { property, detail, .. }) => {
            format!("FAILED {property}: {}", detail.replace('\n', " "))
        }
        None => "ok".to_owned(),
    };
    let seconds = outcome.simulated_time.as_secs_f64();
    format!("seed {seed} hash {:016x} {seconds:5.1}s {result}", outcome.hash)
}

pub(super) fn failure_report(case: &Case, failure: &Failure, original_steps: usize) -> String {
    let (scenario, steps) = case.describe();
    let steps: Vec<_> =
        case.steps.iter().map(|&index| format!("{index:2} {}", steps[index])).collect();
    [
        section(&format!("Violated property: {}", failure.property), &failure.detail),
        section(&format!("Scenario of seed {}", case.seed), &scenario),
        section(&format!("Steps ({} of {original_steps})", steps.len()), &steps.join("\n")),
        section("Last events", &failure.events.join("\n")),
        section(
            "Replay",
            &format!("cargo xtask simulate {} --no-shrink --log info", case.arguments()),
        ),
    ]
    .concat()
}

fn section(title: &str, body: &str) -> String {
    format!("\n  {title}\n    {}", body.trim_end().replace('\n', "\n    "))
}

#[derive(Default)]
pub(super) struct Summary {
    passed: u64,
    pub failed: u64,
    simulated_time: Duration,
    cpu_time: Duration,
    branches: BTreeMap<String, u64>,
    /// The number of seeds that used each exemption.
    exemptions: BTreeMap<String, u64>,
}

impl Summary {
    pub fn add(&mut self, outcome: &Outcome) {
        match outcome.failure {
            Some(_) => self.failed += 1,
            None => self.passed += 1,
        }
        self.simulated_time += outcome.simulated_time;
        self.cpu_time += outcome.cpu_time;
        for (branch, count) in &outcome.branches {
            *self.branches.entry(branch.clone()).or_default() += count;
        }
        for name in &outcome.exemptions {
            *self.exemptions.entry(name.clone()).or_default() += 1;
        }
    }

    /// Prints the summary, and returns true if nothing failed. In a long run, each branch that was
    /// never reached counts as a failure.
    pub fn finish(mut self, options: &Options) -> bool {
        if options.mirrors {
            self.branches.retain(|_, count| *count > 0);
            for branch in MIRROR_BRANCHES {
                self.branches.entry((*branch).to_owned()).or_default();
            }
        } else if options.self_managed {
            self.branches.retain(|branch, count| {
                *count > 0 || self_managed_branches().any(|required| required == branch)
            });
        }
        let seeds = self.passed + self.failed;
        if seeds > 1 {
            println!("Successful operations and rare branches:");
            for (branch, count) in &self.branches {
                let is_missed = *count == 0 && seeds >= LONG_RUN_SEEDS;
                println!(
                    "{count:9} {branch}{}",
                    if is_missed { " FAILED: never reached" } else { "" }
                );
                self.failed += u64::from(is_missed);
            }
            println!("Seeds that needed an exemption:");
            for (exemption, reason) in REASONS {
                let name = exemption.name();
                println!("{:9} {name}: {reason}", self.exemptions.get(&name).unwrap_or(&0));
            }
        }
        if !self.cpu_time.is_zero() {
            println!(
                "{:.0} simulated seconds in {:.1} CPU seconds ({:.0} per CPU second)",
                self.simulated_time.as_secs_f64(),
                self.cpu_time.as_secs_f64(),
                self.simulated_time.div_duration_f64(self.cpu_time)
            );
        }
        println!("{} passed, {} failed", self.passed, self.failed);
        self.failed == 0
    }
}
