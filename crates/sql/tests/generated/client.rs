//! Runs a case as a subscription and as a one-time query.

use std::collections::BTreeMap;

use ottla_sim_support::SimRng;
use ottla_sql::Engine;
use ottla_sql::engine::{ResultRow, SelectPlan, StandardClientQuery, ViewStores};
use ottla_sql::parser::syntax::{Query, Statement};
use ottla_sql::rules::Language;
use ottla_sql_generator::{Changes, Row, compare_rows};

use crate::deployment::{Deployment, Message, Outcome, to_row};
use crate::simulation::{QUIET_ROUNDS, ROUND_MS, START_MS, bursts, phases};
use crate::topics::{Partition, Topics};

/// The next offset to read from each partition.
pub type Positions = BTreeMap<Partition, usize>;

pub fn check_one_time(deployment: &Deployment<'_>) -> Outcome<()> {
    let case = deployment.case;
    let (query, positions) = start(deployment, &case.one_time_statement())?;
    let mut topics = Topics::default();
    deployment.input.iter().for_each(|message| topics.produce(message));
    let rows = scan(query, positions, &topics, &SimRng::new(case.seed))?;
    deployment.check_nothing_was_late()?;
    Ok(case.check_one_time(&rows)?)
}

/// Runs a `SELECT` on the current records of the topics.
pub fn one_time_rows(
    engine: &Engine,
    text: &str,
    topics: &Topics,
    rng: &SimRng,
) -> Outcome<Vec<Row>> {
    let (query, positions) = plan(engine, text)?;
    scan(query, positions, topics, rng)
}

fn scan(
    mut query: StandardClientQuery,
    mut positions: Positions,
    topics: &Topics,
    rng: &SimRng,
) -> Outcome<Vec<Row>> {
    let mut rows = Vec::new();
    let mut output = |results: Vec<ResultRow>| {
        assert!(results.iter().all(|result| !result.is_tombstone), "only final rows are sent");
        rows.extend(results.iter().map(|result| to_row(&result.columns)));
        Ok(())
    };
    for topic in query.topics.iter().map(|topic| topic.name.clone()).collect::<Vec<_>>() {
        let mut unread: Vec<_> =
            positions.iter_mut().filter(|((name, _), _)| **name == topic).collect();
        while !unread.is_empty() {
            let index = rng.below(unread.len() as u64) as usize;
            let (partition, position) = &mut unread[index];
            let (records, lag) = topics.fetch(partition, position, rng.pick(&[1, 5, usize::MAX]));
            query.process(&records, Some(lag), START_MS, &mut output)?;
            if lag == 0 {
                unread.swap_remove(index);
            }
        }
        query.end_topic(&topic, &mut output)?;
    }
    query.finish(&mut output)?;
    Ok(rows)
}

pub fn check_subscription(deployment: &Deployment<'_>) -> Outcome<()> {
    let case = deployment.case;
    let rng = SimRng::new(case.seed);
    let (mut query, mut positions) = start(deployment, &case.subscribe_statement())?;
    let mut changes = Changes::new(deployment.visible_key());
    let mut topics = Topics::default();
    let mut now = START_MS;
    let mut run = |input: &[Message]| -> Outcome<Vec<Row>> {
        let mut output = |results: Vec<ResultRow>| {
            for result in results {
                changes.apply(to_row(&result.columns), result.is_tombstone);
            }
            Ok(())
        };
        let mut poll = |topics: &Topics, limits: &[usize]| {
            now += ROUND_MS;
            for (partition, position) in &mut positions {
                if !query.is_blocked(&partition.0) {
                    let (records, lag) = topics.fetch(partition, position, rng.pick(limits));
                    query.process(&records, Some(lag), now, &mut output)?;
                }
            }
            let backlog = |topic: &str, index: i32| {
                let partition = (topic.into(), index);
                Some((topics.log(&partition).len() - positions[&partition]) as i64)
            };
            query.tick(&backlog, now, &mut output)
        };
        for burst in bursts(&rng, input) {
            burst.iter().for_each(|message| topics.produce(message));
            poll(&topics, &[0, 1, 5, usize::MAX])?;
        }
        for _ in 0..QUIET_ROUNDS {
            poll(&topics, &[usize::MAX])?;
        }
        Ok(changes.rows())
    };
    for phase in phases(&rng, case.records.len(), case.query.is_final()) {
        let rows = run(&deployment.input[phase.clone()])?;
        deployment.check_nothing_was_late()?;
        if phase.end < case.records.len() {
            case.check_paused(phase.end, &rows)?;
        } else {
            compare_rows(&rows, &case.expected.continuous)?;
        }
    }
    let late = deployment.late_input();
    if !late.is_empty() {
        compare_rows(&run(&late)?, &case.expected.continuous)
            .map_err(|error| format!("after late rows: {error}"))?;
        deployment.check_late_records_were_logged()?;
    }
    Ok(())
}

/// Plans a query, which must have the columns of the view.
fn start(deployment: &Deployment<'_>, text: &str) -> Outcome<(StandardClientQuery, Positions)> {
    let (query, positions) = plan(&deployment.engine, text)?;
    if !deployment.view().value().eq(&query.columns) {
        return Err(format!("the columns are {:?}", query.columns).into());
    }
    Ok((query, positions))
}

/// Plans a query that reads its topics from the beginning.
pub fn plan(engine: &Engine, text: &str) -> Outcome<(StandardClientQuery, Positions)> {
    // Without stores, every query reads its topics.
    let select = parse_select(engine, text)?;
    let plan = engine.plan_select(&select, Language::Postgresql, ViewStores::Unavailable)?;
    let SelectPlan::Batch(plan) = plan else { return Err("the query reads no topics".into()) };
    let mut query = engine.batch_query(&plan)?;
    let mut positions = Positions::new();
    for topic in query.topics.iter().map(|topic| topic.name.clone()).collect::<Vec<_>>() {
        let source = engine.catalog.sources.values().find(|source| source.format.topic == topic);
        let partitions = source.ok_or("no source has the topic")?.partitions;
        query.set_partitions(&topic, partitions);
        for partition in 0..partitions {
            positions.insert((topic.as_str().into(), partition), 0);
        }
    }
    Ok((query, positions))
}

pub fn parse_select(engine: &Engine, text: &str) -> Outcome<Query> {
    match engine.parse(text)?.remove(0).statement {
        Statement::Select(query) => Ok(*query),
        _ => Err(format!("not a query: {text}").into()),
    }
}
