//! Runs a case as a materialized view, and checks its result, its processing log and its state.

use ottla_sql::parser::syntax::SourceKind;
use ottla_sql_generator::compare_rows;

use crate::deployment::{Deployment, Outcome};
use crate::simulation::{Simulation, phases};
use crate::stores;
use crate::worker::Crashes;

/// The largest key and value of a state entry that holds only counters, such as a watermark.
const COUNTER_KEY_BYTES: usize = 4;
const COUNTER_VALUE_BYTES: usize = 16;

/// Returns the number of points at which the query could have crashed.
pub fn check_view(deployment: &Deployment<'_>, crashes: Crashes) -> Outcome<u64> {
    run(deployment, crashes)
        .map_err(|error| format!("view with crashes {crashes:?}: {error}").into())
}

fn run(deployment: &Deployment<'_>, crashes: Crashes) -> Outcome<u64> {
    let case = deployment.case;
    let mut simulation = Simulation::new(case.seed, crashes);
    simulation.start(&deployment.engine, &deployment.query)?;
    let result = |simulation: &Simulation| {
        deployment.read_result(simulation.cluster.topics.records(&deployment.query.sink_topic))
    };
    // The cost of one run for each boundary grows with the square of a run's length.
    let is_long = case.query.is_final() && !matches!(crashes, Crashes::At(_));
    for phase in phases(&simulation.cluster.rng, case.records.len(), is_long) {
        simulation.run(&deployment.input[phase.clone()])?;
        if phase.end < case.records.len() {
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
    deployment.check_nothing_was_late()?;
    compare_rows(&rows, &case.expected.continuous)?;
    let late = deployment.late_input();
    if is_long && !late.is_empty() {
        simulation.restart_some()?;
        simulation.run(&late)?;
        compare_rows(&result(&simulation)?, &rows)
            .map_err(|error| format!("after late rows: {error}"))?;
        deployment.check_late_records_were_logged()?;
    }
    if deployment.view().kind == SourceKind::Table {
        let stored = stores::all_rows(deployment, &mut simulation.workers)?;
        compare_rows(&stored, &rows).map_err(|error| format!("stored rows: {error}"))?;
        stores::check_lookups(deployment, &mut simulation.workers)?;
    }
    if case.query.ends_without_state() {
        check_state_has_expired(&simulation)?;
    }
    Ok(simulation.cluster.boundaries)
}

fn check_state_has_expired(simulation: &Simulation) -> Outcome<()> {
    for worker in simulation.workers.iter().flat_map(|worker| &worker.tasks) {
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
