//! X3: runs the Nexmark queries on the SQL server and on Apache Flink, and checks that the results
//! are equal. `bench/nexmark/README.md` describes the method.

pub mod broker;
mod flink;
mod generator;
mod one_time;
pub mod ottla;
mod query;
mod random;
mod rows;

use super::suite::{Metrics, Suite};
use anyhow::{Context, Result};
use broker::{Broker, Run};
use flink::Flink;
use query::{Engine, QUERIES, Query};
use rows::Rows;

const EVENTS: u64 = 1_000_000;
const SMOKE_EVENTS: u64 = 50_000;

/// The producer settings of both engines.
const PRODUCER_SETTINGS: [(&str, &str); 4] =
    [("acks", "all"), ("batch.size", "262144"), ("compression.type", "none"), ("linger.ms", "100")];

/// The CPU time of one run of a query.
struct CpuSeconds {
    engine: f64,
    broker: f64,
}

/// Runs benchmark X3.
pub fn queries(suite: &mut Suite) -> Result<()> {
    let events = if suite.is_smoke { SMOKE_EVENTS } else { EVENTS };
    let broker = Broker::start(&suite.tools)?;
    if suite.tools.compares_builds() {
        broker.load(events)?;
        return QUERIES.iter().try_for_each(|query| compare_builds(suite, &broker, query));
    }
    one_time::compare(suite, &broker, events)?;
    broker.load(events)?;
    let mut flink = Flink::start(&suite.tools)?;
    for query in &QUERIES {
        compare(suite, &broker, &mut flink, query)?;
    }
    Ok(())
}

/// Measures a query on both engines. Every run must produce the same rows as the first run.
fn compare(suite: &mut Suite, broker: &Broker, flink: &mut Flink, query: &Query) -> Result<()> {
    let mut expected: Option<Rows> = None;
    let mut needs_warm_up = !suite.is_smoke;
    suite.compare(query.name, [Engine::Ottla, Engine::Flink], |suite, engine| {
        if engine == Engine::Flink && needs_warm_up {
            let run = broker.begin_run()?;
            flink.run(broker, query, &run)?;
            broker.delete_topics(&run)?;
            needs_warm_up = false;
        }
        let run = broker.begin_run()?;
        let cpu = match engine {
            Engine::Ottla => ottla::run(&suite.tools, broker, query, &run)?,
            Engine::Flink => flink.run(broker, query, &run)?,
        };
        finish_run(broker, query, &run, &mut expected)?;
        metrics(broker, query, &cpu)
    })
}

/// Measures a query on two builds of Ottla, whose results must be equal too.
fn compare_builds(suite: &mut Suite, broker: &Broker, query: &Query) -> Result<()> {
    let mut expected = None;
    suite.pairs(query.name, |suite, side| {
        let binary = suite.tools.ottla_binary(side).context("a side has no Ottla binary")?;
        let run = Run { binary: binary.to_owned(), ..broker.begin_run()? };
        let cpu = ottla::run(&suite.tools, broker, query, &run)?;
        finish_run(broker, query, &run, &mut expected)?;
        metrics(broker, query, &cpu)
    })
}

/// Compares a run's rows with those of the first run, and deletes its topics.
fn finish_run(
    broker: &Broker,
    query: &Query,
    run: &Run,
    expected: &mut Option<Rows>,
) -> Result<()> {
    let rows = Rows::parse(&broker.consume(&run.results_topic())?, query.changelog())?;
    broker.delete_topics(run)?;
    if let Some(expected) = expected {
        return rows.ensure_equal(expected);
    }
    println!("  X3 {}: {} result rows", query.name, rows.count());
    *expected = Some(rows);
    Ok(())
}

fn metrics(broker: &Broker, query: &Query, cpu: &CpuSeconds) -> Result<Metrics> {
    let mut records = 0.0;
    for topic in query.inputs {
        records += broker.record_count(topic.name())? as f64;
    }
    Ok(vec![
        ("records_per_cpu_s", records / cpu.engine),
        ("records_per_total_cpu_s", records / (cpu.engine + cpu.broker)),
    ])
}
