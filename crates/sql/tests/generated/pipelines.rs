//! Runs a pipeline of views in simulated tasks, and compares each view with SQLite.

use ottla_sim_support::SimRng;
use ottla_sql::Engine;
use ottla_sql::cuts::{Cuts, Frontier};
use ottla_sql_generator::{Pipeline, compare_rows};

use crate::client::one_time_rows;
use crate::deployment::{Message, Outcome, create_view, new_engine, serialize_evolving};
use crate::simulation::Simulation;
use crate::states::StateChecker;
use crate::worker::{Cluster, Crashes, Publication};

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

    let servers = [(); 2].map(|()| Cuts::new(|| {}));
    servers.iter().for_each(|cuts| simulation.cluster.cuts.add_server(cuts));
    // The views of an upgraded service have first run without cuts.
    let mut upgraded = rng.one_in(4).then(|| (engine.clone(), Vec::new()));

    // Each view starts with another part of the input as its backlog.
    let mut remaining = &input[..];
    for view in &pipeline.views {
        let count = rng.pick(&[0, 0, remaining.len() / 3, remaining.len()]);
        let (backlog, rest) = remaining.split_at(count);
        remaining = rest;
        simulation.feed(backlog)?;
        simulation.compact(&engine);
        let text = view.create_statement();
        engine.cuts = Some(rng.pick(&servers.each_ref()).clone());
        let query = create_view(&mut engine, &text, upgraded.is_some() || rng.one_in(3));
        let mut query = query.map_err(|error| format!("{}: {error}", view.name))?;
        if let Some((earlier, queries)) = &mut upgraded {
            queries.extend(std::mem::replace(&mut query, create_view(earlier, &text, true)?));
        }
        query.iter().try_for_each(|query| simulation.start(&engine, query))?;
    }
    if let Some((_, queries)) = upgraded {
        simulation.feed(remaining.split_off(..remaining.len() / 3).expect("in range"))?;
        simulation.workers.clear();
        simulation.cluster.publications.clear();
        queries.iter().try_for_each(|query| simulation.start(&engine, query))?;
    }
    let (during_outage, after_outage) = remaining.split_at(remaining.len() / 2);
    simulation.cluster.frozen_broker = rng.one_in(3).then(|| rng.pick(&[0, 1, 2]));
    simulation.feed(during_outage)?;
    simulation.cluster.now += rng.pick(&[0, OUTAGE_MS]);
    simulation.feed(&[])?;
    simulation.compact(&engine);
    simulation.cluster.frozen_broker = None;
    simulation.run(after_outage)?;

    check_states(pipeline, &engine, &input, &simulation.cluster)?;
    let topics = &simulation.cluster.topics;
    for view in &pipeline.views {
        for text in [format!("{};", view.query), format!("SELECT * FROM {};", view.name)] {
            let rows = one_time_rows(&engine, &text, topics, &rng);
            rows.and_then(|rows| Ok(compare_rows(&rows, &view.expected)?))
                .map_err(|error| format!("{text}\n{error}"))?;
        }
    }
    let before = topics.end_offsets();
    let cuts_before = simulation.cluster.cuts.len();
    simulation.cluster.crashes = None;
    simulation.settle()?;
    if simulation.cluster.cuts.len() != cuts_before {
        return Err("a view wrote a cut or a mark without input".into());
    }
    let after = simulation.cluster.topics.end_offsets();
    match after.iter().find(|(partition, end)| before.get(*partition) != Some(end)) {
        Some((partition, _)) => Err(format!("a view wrote to {partition:?} without input").into()),
        None => Ok(()),
    }
}

/// Checks each mark, each read of a view, and each committed version of a row.
fn check_states(
    pipeline: &Pipeline,
    engine: &Engine,
    input: &[Message],
    cluster: &Cluster,
) -> Outcome<()> {
    let mut checker =
        StateChecker::new(pipeline, engine, input, cluster.topics.logs(), &cluster.cuts.marks);
    checker.check_marks()?;
    for Publication { topic, written, read } in &cluster.publications {
        let mut frontier = Frontier::new();
        for ((name, index), (offset, _)) in read {
            let offsets = frontier.entry(name.clone()).or_default();
            *offsets = offsets.iter().chain([(*index, *offset as i64)]).collect();
        }
        let is_written =
            |index, offset| written.get(&index).is_some_and(|range| range.contains(&offset));
        checker.check_records(topic, is_written, &[frontier])?;
    }
    let last = &engine.catalog.sources[&pipeline.views.last().expect("a view").name];
    let rows = one_time_rows(
        engine,
        &format!("SELECT * FROM {};", last.name),
        &cluster.topics,
        &cluster.rng,
    )?;
    checker.check_read(&last.format.topic, &rows)
}
