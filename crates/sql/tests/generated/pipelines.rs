//! Runs a pipeline of views in simulated tasks, and compares each view with SQLite.

use ottla_sim_support::SimRng;
use ottla_sql::StatementOutcome;
use ottla_sql_generator::{Pipeline, compare_rows};

use crate::client::one_time_rows;
use crate::deployment::{Outcome, new_engine, serialize_evolving};
use crate::simulation::Simulation;
use crate::worker::Crashes;

/// Longer than any time after which a partition could be considered idle.
const OUTAGE_MS: i64 = 600_000;

pub fn check_pipeline(pipeline: &Pipeline) -> Outcome<()> {
    let rng = SimRng::new(!pipeline.seed);
    let mut engine = new_engine(&pipeline.sources)?;
    if rng.one_in(3) {
        let size = rng.pick(&["0", "2000"]);
        engine.settings.insert("cache.max.bytes.buffering".to_owned(), size.to_owned());
    }
    let input = serialize_evolving(&engine, pipeline)?;
    let crashes = Crashes::OneIn(rng.pick(&[6, 20, 60]));
    let mut simulation = Simulation::new(pipeline.seed, crashes);

    // Each view starts with another part of the input as its backlog.
    let mut remaining = &input[..];
    for view in &pipeline.views {
        let count = rng.pick(&[0, 0, remaining.len() / 3, remaining.len()]);
        let (backlog, rest) = remaining.split_at(count);
        remaining = rest;
        simulation.feed(backlog)?;
        simulation.compact(&engine);
        let outcome = engine.execute(&engine.parse(&view.create_statement())?[0]);
        let outcome = outcome.map_err(|error| format!("{}: {error}", view.name))?;
        if let StatementOutcome::Query(query) = outcome {
            simulation.start(&engine, &query)?;
        }
    }
    let (during_outage, after_outage) = remaining.split_at(remaining.len() / 2);
    simulation.cluster.frozen_broker = rng.one_in(3).then(|| rng.pick(&[0, 1, 2]));
    simulation.feed(during_outage)?;
    simulation.cluster.now += rng.pick(&[0, OUTAGE_MS]);
    simulation.feed(&[])?;
    simulation.compact(&engine);
    simulation.cluster.frozen_broker = None;
    simulation.run(after_outage)?;

    let topics = &simulation.cluster.topics;
    for view in &pipeline.views {
        for text in [format!("{};", view.query), format!("SELECT * FROM {};", view.name)] {
            let rows = one_time_rows(&engine, &text, topics, &rng);
            rows.and_then(|rows| Ok(compare_rows(&rows, &view.expected)?))
                .map_err(|error| format!("{text}\n{error}"))?;
        }
    }
    let before = topics.end_offsets();
    simulation.cluster.crashes = None;
    simulation.settle()?;
    let after = simulation.cluster.topics.end_offsets();
    match after.iter().find(|(partition, end)| before.get(*partition) != Some(end)) {
        Some((partition, _)) => Err(format!("a view wrote to {partition:?} without input").into()),
        None => Ok(()),
    }
}
