//! Runs one seed. Each run needs its own process, because nodes and clients have static state.

use std::backtrace::Backtrace;
use std::process::{self, Command, Stdio};
use std::sync::atomic::Ordering;
use std::time::Duration;
use std::{env, panic, thread};

use anyhow::{Context as _, Result, ensure};
use tracing_subscriber::filter::Targets;

use super::Options;
use super::outcome::Outcome;
use crate::logging::Logger;
use crate::mirrors::MirrorSimulation;
use crate::scenario::{MirrorScenario, Scenario};
use crate::simulation::{Simulation, TICKS};
use crate::world::TICK;
use crate::{Violation, trace};

/// A tick that takes this much real time is in a deadlock or an endless loop.
const TICK_TIMEOUT: Duration = Duration::from_secs(10);

/// Unoptimized futures need a large stack.
const STACK_BYTES: usize = 64 << 20;

/// A seed, and the indexes of the steps to run.
#[derive(Clone)]
pub(super) struct Case {
    pub seed: u64,
    pub has_mirrors: bool,
    pub steps: Vec<usize>,
}

impl Case {
    /// Selects the given steps, or all steps.
    pub fn new(seed: u64, options: &Options) -> Result<Self> {
        let mut case = Self { seed, has_mirrors: options.mirrors, steps: Vec::new() };
        let selected = options.steps.as_deref();
        let all = 0..case.describe().1.len();
        for index in selected.unwrap_or_default() {
            ensure!(all.contains(index), "seed {seed} has no step {index}; its steps are {all:?}");
        }
        case.steps.extend(all.filter(|index| selected.is_none_or(|steps| steps.contains(index))));
        Ok(case)
    }

    /// Returns the text of the scenario and of all its steps, whether or not they are selected.
    pub fn describe(&self) -> (String, Vec<String>) {
        if self.has_mirrors {
            let scenario = MirrorScenario::generate(self.seed);
            let steps = scenario.steps.iter().map(|(at, step)| format!("after {at:?}: {step:?}"));
            (scenario.to_string(), steps.collect())
        } else {
            let scenario = Scenario::generate(self.seed);
            (scenario.to_string(), scenario.steps.iter().map(ToString::to_string).collect())
        }
    }

    /// Returns the command-line arguments that select this case.
    pub fn arguments(&self) -> String {
        let steps: Vec<_> = self.steps.iter().map(usize::to_string).collect();
        let mirrors = if self.has_mirrors { "--mirrors " } else { "" };
        format!("{mirrors}--seed {} --steps {}", self.seed, steps.join(","))
    }

    pub fn run_in_child(&self, log: Option<&Targets>) -> Result<Outcome> {
        // This path keeps referring to the same build if cargo replaces the binary.
        let program =
            if cfg!(target_os = "linux") { "/proc/self/exe".into() } else { env::current_exe()? };
        let output = Command::new(program)
            .args(["--in-process", "--watchdog"])
            .args(self.arguments().split_whitespace())
            .args(log.map(|filter| format!("--log={filter}")))
            .stderr(Stdio::inherit())
            .output()
            .context("cannot start a simulation process")?;
        Ok(serde_json::from_slice(&output.stdout).unwrap_or_else(|_| {
            Outcome::aborted(Violation::new(
                "no abort",
                format!("the run ended with {}", output.status),
            ))
        }))
    }

    /// Prints the outcome and exits. With `has_watchdog`, the calling thread reports a hang.
    pub fn run_in_process(&self, log: Option<&Targets>, has_watchdog: bool) -> ! {
        let logger = Logger { printed: log.cloned().unwrap_or_default() };
        tracing::subscriber::set_global_default(logger).expect("no logger is installed yet");
        let prints_backtrace = log.is_some();
        panic::set_hook(Box::new(move |panic| {
            if prints_backtrace {
                eprintln!("{}", Backtrace::force_capture());
            }
            let host =
                trace::current_host().map_or("the simulator".to_owned(), |id| id.to_string());
            exit_with(&Outcome::capture(Some(Violation::new(
                "no panic",
                format!("{host} {panic}"),
            ))));
        }));
        let case = self.clone();
        let run = move || case.simulate();
        thread::Builder::new().stack_size(STACK_BYTES).spawn(run).expect("a thread can be started");
        if has_watchdog {
            exit_with(&Outcome::aborted(wait_for_hang()));
        }
        loop {
            thread::park();
        }
    }

    fn simulate(&self) {
        if self.has_mirrors {
            let mut scenario = MirrorScenario::generate(self.seed);
            scenario.steps = self.select(&scenario.steps);
            exit_with(&Outcome::capture(MirrorSimulation::new(scenario).run().err()));
        }
        let mut scenario = Scenario::generate(self.seed);
        scenario.steps = self.select(&scenario.steps);
        exit_with(&Outcome::capture(Simulation::new(scenario).run().err()));
    }

    fn select<T: Clone>(&self, steps: &[T]) -> Vec<T> {
        self.steps.iter().map(|index| steps[*index].clone()).collect()
    }
}

fn wait_for_hang() -> Violation {
    loop {
        let ticks = TICKS.load(Ordering::Relaxed);
        thread::sleep(TICK_TIMEOUT);
        if TICKS.load(Ordering::Relaxed) == ticks {
            let time = TICK * ticks as u32;
            return Violation::new("no hang", format!("the tick at {time:?} does not end"));
        }
    }
}

fn exit_with(outcome: &Outcome) -> ! {
    println!("{}", serde_json::to_string(outcome).expect("an outcome is valid JSON"));
    process::exit(outcome.failure.is_some().into())
}
