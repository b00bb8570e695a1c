//! Runs a case as a persistent query, and checks its result, its processing log and its state.

use ottla_sql_generator::{Kind, compare_rows};

use crate::deployment::{Deployment, Outcome};
use crate::pull;
use crate::simulation::{Simulation, phases};
use crate::worker::Crashes;

/// The largest key and value of a state entry that holds only counters, such as a watermark.
const COUNTER_KEY_BYTES: usize = 4;
const COUNTER_VALUE_BYTES: usize = 16;

/// Returns the number of points at which the query could have crashed.
pub fn check_persistent(deployment: &Deployment<'_>, crashes: Crashes) -> Outcome<u64> {
    let guarantee = deployment.guarantee;
    run(deployment, crashes)
        .map_err(|error| format!("{guarantee:?} with crashes {crashes:?}: {error}").into())
}

fn run(deployment: &Deployment<'_>, crashes: Crashes) -> Outcome<u64> {
    let case = deployment.case;
    let mut simulation = Simulation::new(case.seed, deployment.guarantee, crashes);
    simulation.start(&deployment.engine, &deployment.query)?;
    let result = |simulation: &Simulation| {
        deployment.read_result(simulation.cluster.topics.records(&case.sink))
    };
    // The cost of one run for each boundary grows with the square of a run's length.
    let is_long = case.query.is_timed() && !matches!(crashes, Crashes::At(_));
    for phase in phases(&simulation.cluster.rng, case.records.len(), is_long) {
        simulation.run(&deployment.input[phase.clone()])?;
        if phase.end < case.records.len() && !simulation.has_repeats() {
            case.check_paused(phase.end, &result(&simulation)?)?;
            simulation.restart_some()?;
            let late = deployment.late_session_input(phase.end)?;
            if !late.is_empty() {
                deployment.check_nothing_was_late()?;
                simulation.run(&late)?;
                deployment.take_late_message().ok_or("rows of closed sessions were not logged")?;
            }
        }
    }
    let rows = result(&simulation)?;
    if simulation.has_repeats() {
        // A row can be late when it is repeated.
        deployment.take_late_message();
        case.check_at_least_once(&rows)?;
    } else {
        deployment.check_nothing_was_late()?;
        compare_rows(&rows, &case.expected.continuous)?;
    }
    let late = deployment.late_input();
    if is_long && !late.is_empty() {
        simulation.restart_some()?;
        simulation.run(&late)?;
        compare_rows(&result(&simulation)?, &rows)
            .map_err(|error| format!("after late rows: {error}"))?;
        deployment.check_late_records_were_logged()?;
    }
    if case.query.kind == Kind::Table {
        let stored = pull::stored_rows(deployment, &mut simulation.workers)?;
        compare_rows(&stored, &rows).map_err(|error| format!("pull query: {error}"))?;
    }
    if case.query.ends_without_state() {
        check_state_has_expired(&simulation)?;
    }
    Ok(simulation.cluster.boundaries)
}

fn check_state_has_expired(simulation: &Simulation) -> Outcome<()> {
    for worker in &simulation.workers {
        let mut entries = worker.state(&simulation.cluster.topics);
        entries.retain(|(key, value)| {
            key.len() > COUNTER_KEY_BYTES || value.len() > COUNTER_VALUE_BYTES
        });
        if !entries.is_empty() {
            return Err(format!("task {} still has the state {entries:?}", worker.id).into());
        }
    }
    Ok(())
}
