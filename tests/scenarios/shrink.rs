//! Searches for a smaller scenario that fails in the same way.

use std::thread;
use std::time::{Duration, Instant};

use crate::run::{self, Failure};
use crate::scenario::Scenario;

/// The number of candidates that run at once. A failing run mostly waits.
const JOBS: usize = 4;

/// The time that a candidate has to catch up. It is short, because most candidates use all of it.
const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(25);

/// Returns the smallest scenario that is found before the deadline, unless that is the original.
pub fn shrink_by_running(
    scenario: &Scenario,
    failure: &Failure,
    deadline: Instant,
) -> Option<(Scenario, Failure)> {
    shrink(scenario, deadline, |candidate| {
        run::run(candidate, CATCH_UP_TIMEOUT).err().filter(|other| other.check == failure.check)
    })
}

fn shrink<F: Send>(
    scenario: &Scenario,
    deadline: Instant,
    fails: impl Fn(&Scenario) -> Option<F> + Sync,
) -> Option<(Scenario, F)> {
    let mut smallest: Option<(Scenario, F)> = None;
    loop {
        let candidates = candidates(smallest.as_ref().map_or(scenario, |(scenario, _)| scenario));
        let mut batches = candidates.chunks(JOBS).take_while(|_| Instant::now() < deadline);
        match batches.find_map(|batch| first_that_fails(batch, &fails)) {
            Some(smaller) => smallest = Some(smaller),
            None => return smallest,
        }
    }
}

fn first_that_fails<F: Send>(
    candidates: &[Scenario],
    fails: &(impl Fn(&Scenario) -> Option<F> + Sync),
) -> Option<(Scenario, F)> {
    thread::scope(|scope| {
        let runs: Vec<_> = candidates.iter().map(|one| scope.spawn(move || fails(one))).collect();
        let mut runs = candidates.iter().zip(runs);
        runs.find_map(|(one, run)| Some((one.clone(), run.join().expect("runs catch panics")?)))
    })
}

/// Returns the scenarios that are one change smaller, with the largest changes first.
fn candidates(scenario: &Scenario) -> Vec<Scenario> {
    let mut candidates = Vec::new();
    let mut add = |change: &dyn Fn(&mut Scenario)| {
        let mut candidate = scenario.clone();
        change(&mut candidate);
        if candidate != *scenario && !candidates.contains(&candidate) {
            candidates.push(candidate);
        }
    };
    let count = scenario.steps.len();
    for length in [count / 2, 1].into_iter().filter(|length| *length > 0) {
        for start in (0..count).step_by(length).rev() {
            add(&|candidate| drop(candidate.steps.drain(start..count.min(start + length))));
        }
    }
    for output in &scenario.deployment.outputs {
        add(&|candidate| candidate.deployment.outputs = vec![*output]);
    }
    for index in 0..count {
        add(&|candidate| candidate.steps[index].0 = None);
    }
    add(&|candidate| candidate.history.clear());
    add(&|candidate| candidate.deployment.brokers = 1);
    add(&|candidate| candidate.deployment.partitions = 1);
    add(&|candidate| candidate.deployment.threads = 1);
    candidates
}

#[test]
fn shrinking_keeps_only_what_the_failure_needs() {
    let scenario = crate::generate::scenario(0);
    let needed = scenario.steps[2].clone();
    let deadline = Instant::now() + Duration::from_secs(3600);
    let fails = |candidate: &Scenario| candidate.steps.contains(&needed).then_some(());
    let (shrunk, ()) = shrink(&scenario, deadline, fails).expect("steps can be removed");
    assert_eq!(shrunk.steps, [needed]);
    assert_eq!(shrunk.deployment.outputs.len(), 1);
    assert!(shrunk.history.is_empty());
}
