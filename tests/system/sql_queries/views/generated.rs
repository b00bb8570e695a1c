//! Generated pipelines on four brokers, three replicas and two SQL servers, compared with SQLite.
//!
//! The pipelines run in groups. While a group's input is produced, a transaction is aborted, a broker
//! is frozen until it has lost its partitions, a view is paused, and a SQL server is killed. Every read
//! in between, and every committed record, must belong to a state of the sources.
//!
//! `OTTLA_TEST_ROUNDS=200` runs more pipelines, and `OTTLA_TEST_SEED` reruns a single one.

use ottla_sim_support::{SimRng, seeds};
use ottla_sql_generator::{Kind, Pipeline, Registry, Row, Source, Value, compare_rows};
use rustix::process::Signal;

use super::history;
use super::platform::Platform;
use crate::harness::service::Service;
use crate::harness::wait::{WAIT_TIMEOUT, retry, until_true, within};
use crate::sql_queries::deployment::{Message, is_too_large, new_engine, serialize_evolving};
use crate::sql_queries::standard::{record, results::to_row, servers::request};
use crate::sql_queries::states::Logs;

const DEFAULT_SEEDS: u64 = 4;
const GROUP_PIPELINES: usize = 10;
const BROKERS: usize = 4;
/// The input is produced in this many parts. The first one is the backlog.
const STEPS: usize = 6;

#[test]
fn pipelines_of_views_equal_sqlite_after_faults() {
    for_each_group(|group| run_group(Platform::start(BROKERS, 2), group, freeze_broker));
}

#[test]
#[ignore = "needs a JDK and Maven"]
fn pipelines_of_views_equal_sqlite_on_apache_kafka() {
    for_each_group(|group| run_group(Platform::on_apache_kafka(), group, |_, _, _| {}));
}

fn for_each_group(run: impl Fn(&[(Pipeline, Vec<Message>)])) {
    let pipelines: Vec<_> =
        seeds(DEFAULT_SEEDS).map(generate).filter(|(one, _)| !is_too_large(one)).collect();
    for group in pipelines.chunks(GROUP_PIPELINES) {
        println!("running OTTLA_TEST_SEED={} OTTLA_TEST_ROUNDS={}", group[0].0.seed, group.len());
        run(group);
    }
    println!("{} pipelines passed", pipelines.len());
}

/// Freezes a replica of the topic until it has left the ISR.
fn freeze_broker(platform: &Platform, topic: &str, rng: &SimRng) {
    // The other brokers must be able to report on the frozen one.
    let partition = platform.cluster.partition_known_to(1, topic, 0).expect("the topic exists");
    let others: Vec<_> = partition.replica_nodes.into_iter().filter(|id| *id != 1).collect();
    let frozen = others[rng.below(others.len() as u64) as usize];
    platform.cluster.signal(frozen, Signal::STOP);
    until_true("the frozen broker has left the ISR", || {
        let partition = platform.cluster.partition_known_to(1, topic, 0);
        partition.is_some_and(|partition| !partition.isr_nodes.contains(&frozen))
    });
    platform.cluster.signal(frozen, Signal::CONT);
}

fn generate(seed: u64) -> (Pipeline, Vec<Message>) {
    let mut pipeline = Pipeline::new(seed, Registry::Absent);
    // A compacted topic rejects records without a key. They have no effect on a table.
    pipeline.records.retain(|record| {
        pipeline.sources[record.source].kind == Kind::Stream || !record.key.contains(&Value::Null)
    });
    let engine = new_engine(&pipeline.sources).expect("the sources are valid");
    let input = serialize_evolving(&engine, &pipeline).expect("the records fit their sources");
    (pipeline, input)
}

fn run_group<Brokers>(
    mut platform: Platform<Brokers>,
    group: &[(Pipeline, Vec<Message>)],
    disturb: impl FnOnce(&Platform<Brokers>, &str, &SimRng),
) {
    let rng = SimRng::new(group[0].0.seed);
    let part = |step: usize| {
        let parts = group.iter().map(move |(_, input)| {
            &input[input.len() * step / STEPS..input.len() * (step + 1) / STEPS]
        });
        parts.flatten()
    };
    // Compaction soon removes records of the tables.
    let mut source_logs = Logs::new();
    let mut produce = |platform: &Platform<Brokers>, step: usize| {
        for (offset, message) in
            platform.produce(part(step).map(record)).into_iter().zip(part(step))
        {
            let log = source_logs.entry((message.topic.clone(), message.partition)).or_default();
            log.push((offset, message.clone()));
        }
    };
    for (pipeline, _) in group {
        platform.run(&pipeline.sources.iter().map(Source::create_statement).collect::<String>());
    }
    produce(&platform, 0);
    platform.produce_aborted(part(STEPS - 1).map(record));
    for (pipeline, _) in group {
        platform
            .run(&pipeline.views.iter().map(|view| view.create_statement()).collect::<String>());
    }
    produce(&platform, 1);
    let mut reads = read_views(&platform, group, &rng);

    disturb(&platform, &group[0].0.sources[0].name, &rng);
    produce(&platform, 2);
    reads.extend(read_views(&platform, group, &rng));
    let mut views = group[0].0.views.iter().filter(|view| view.is_materialized);
    let paused = &views.next().expect("the last view is materialized").name;
    platform.run(&format!("PAUSE {paused};"));
    platform.produce_aborted(part(0).map(record));
    produce(&platform, 3);
    platform.run(&format!("RESUME {paused};"));
    reads.extend(read_views(&platform, group, &rng));

    // The kill finds most views at work once the first one has caught up.
    platform.run(&format!("SELECT * FROM {} LIMIT 1;", group[0].0.views[0].name));
    produce(&platform, 4);
    platform.kill_and_restart(rng.below(2) as usize);
    produce(&platform, 5);
    reads.extend(read_views(&platform, group, &rng));

    for (pipeline, _) in group {
        let server = &platform.servers[pipeline.seed as usize % 2];
        for view in &pipeline.views {
            for query in [format!("SELECT * FROM {};", view.name), format!("{};", view.query)] {
                let check = || compare_rows(&rows(server, &query)?, &view.expected);
                if let Err(error) = within(2 * WAIT_TIMEOUT, check) {
                    panic!("{pipeline}{query}\n{error}\n{}", platform.view(&view.name));
                }
            }
        }
    }
    // A duplicate could arrive after a result was first correct.
    for (pipeline, _) in group {
        for view in pipeline.views.iter().filter(|view| view.is_materialized) {
            retry(WAIT_TIMEOUT, || {
                let entry = platform.view(&view.name);
                if entry["status"] == "RUNNING" && entry["lag"] == 0 { Ok(()) } else { Err(entry) }
            });
            let rows = rows(&platform.servers[0], &format!("SELECT * FROM {};", view.name));
            let outcome = rows.and_then(|rows| compare_rows(&rows, &view.expected));
            outcome.unwrap_or_else(|error| panic!("{pipeline}{}: {error}", view.name));
        }
    }
    platform.run("FLUSH;");
    let marks = history::marks(&platform);
    for (pipeline, input) in group {
        let outcome = history::check(&platform, pipeline, input, &source_logs, &marks, &reads);
        outcome.unwrap_or_else(|error| panic!("{pipeline}{error}"));
    }
}

/// Reads each materialized view once, on any server.
fn read_views<Brokers>(
    platform: &Platform<Brokers>,
    group: &[(Pipeline, Vec<Message>)],
    rng: &SimRng,
) -> Vec<(String, Vec<Row>)> {
    let views = group.iter().flat_map(|(pipeline, _)| &pipeline.views);
    let read = |name: &String| {
        let server = &platform.servers[rng.below(2) as usize];
        (name.clone(), retry(WAIT_TIMEOUT, || rows(server, &format!("SELECT * FROM {name};"))))
    };
    views.filter(|view| view.is_materialized).map(|view| read(&view.name)).collect()
}

fn rows(server: &Service, query: &str) -> Result<Vec<Row>, String> {
    let response = server.request("POST", "/query", &request(query, &[]).to_string());
    let (status, body) = response.ok_or("the server does not respond")?;
    if status != 200 || body.contains("errorMessage") {
        return Err(body);
    }
    let parts: Vec<serde_json::Value> = serde_json::from_str(&body).map_err(|_| body)?;
    let rows = parts.iter().filter_map(|part| part["row"]["columns"].as_array());
    Ok(rows.map(|columns| to_row(columns)).collect())
}
