//! Runs a query as a view that crashes and as a subscription, and compares both with a one-time
//! query. The sources are the stream `s` and the tables `a` and `b`.

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, Ordering};

use ottla_sim_support::SimRng;
use ottla_sql::Engine;
use ottla_sql::catalog::ViewKey;
use ottla_sql::cuts::Cuts;
use ottla_sql::engine::{ResultRow, StandardClientQuery};
use ottla_sql::functions::FunctionContext;
use ottla_sql::parser::syntax::SourceKind;
use ottla_sql::schemas::MemorySchemas;
use ottla_sql_generator::{Changes, Row, compare_rows};

use crate::client::{Positions, one_time_rows, plan};
use crate::deployment::{Message, Outcome, create_view, to_row};
use crate::simulation::{START_MS, Simulation};
use crate::worker::Crashes;

const PARTITIONS: i32 = 2;

/// The values of a source's columns `g`, `v` and `t`.
#[derive(Clone, Copy)]
pub struct Values {
    pub group: Option<i64>,
    pub value: Option<i64>,
    pub time_ms: Option<i64>,
}

/// Returns a record. Without values, it deletes the table's row.
pub fn record(topic: &str, id: u64, values: Option<Values>, timestamp: i64) -> Message {
    let json = |number: Option<i64>| number.map_or("null".to_owned(), |number| number.to_string());
    let value = values.map(|Values { group, value, time_ms }| {
        format!(r#"{{"g":{},"v":{},"t":{}}}"#, json(group), json(value), json(time_ms)).into()
    });
    let partition = (id % PARTITIONS as u64) as i32;
    Message { topic: topic.into(), partition, timestamp, key: Some(id.to_string().into()), value }
}

/// Returns a record for any source, with few distinct keys and values.
pub fn random_record(rng: &SimRng, time_ms: i64, timestamp: i64) -> Message {
    let nullable = |number: i64| (!rng.one_in(8)).then_some(number);
    let topic = rng.pick(&["s", "a", "b"]);
    let values = Values {
        group: nullable(rng.between(0, 2)),
        value: nullable(rng.between(0, 4)),
        time_ms: nullable(time_ms),
    };
    record(topic, rng.below(12), (topic == "s" || !rng.one_in(5)).then_some(values), timestamp)
}

/// Returns an engine with the sources, whose one-time queries read the time from `clock`.
pub fn engine(clock: &Arc<AtomicI64>) -> Outcome<Engine> {
    let clock = Arc::clone(clock);
    let now = Arc::new(move || clock.load(Ordering::Relaxed));
    let functions = FunctionContext { now, ..FunctionContext::default() };
    let mut engine = Engine::new(Arc::new(MemorySchemas::default()), functions);
    for (kind, name, key) in
        [("TABLE", "a", "PRIMARY KEY"), ("TABLE", "b", "PRIMARY KEY"), ("STREAM", "s", "KEY")]
    {
        let statement = format!(
            "CREATE {kind} {name} (id STRING {key}, g INT, v INT, t TIMESTAMP) \
             WITH (KAFKA_TOPIC='{name}', PARTITIONS={PARTITIONS}, VALUE_FORMAT='JSON');"
        );
        engine.execute(&engine.parse(&statement)?[0])?;
    }
    Ok(engine)
}

pub struct Comparison {
    pub simulation: Simulation,
    pub subscription: StandardClientQuery,
    engine: Engine,
    clock: Arc<AtomicI64>,
    positions: Positions,
    subscribed: Changes,
}

impl Comparison {
    /// Starts the view `result` and a subscription with the same query.
    pub fn new(seed: u64, text: &str, settings: &[(&str, &str)]) -> Outcome<Self> {
        let clock = Arc::new(AtomicI64::new(START_MS));
        let mut engine = engine(&clock)?;
        if SimRng::new(seed).one_in(3) {
            engine.settings.insert("cache.max.bytes.buffering".to_owned(), "0".to_owned());
        }
        for (name, value) in settings {
            engine.settings.insert((*name).to_owned(), (*value).to_owned());
        }
        let statement = format!("CREATE MATERIALIZED VIEW result AS {text};");
        engine.cuts = Some(Cuts::new(|| {}));
        let query = create_view(&mut engine, &statement, seed.is_multiple_of(2))?
            .ok_or("no query started")?;
        let mut simulation = Simulation::new(seed, Crashes::OneIn(10));
        simulation.start(&engine, &query)?;
        let (subscription, positions) = plan(&engine, &format!("SUBSCRIBE ({text});"))?;
        let subscribed = Changes::new(visible_key(&engine));
        Ok(Self { simulation, subscription, engine, clock, positions, subscribed })
    }

    /// Produces records, and compares the settled results with the rows of the query `expected`.
    pub fn check(&mut self, input: &[Message], expected: &str) -> Outcome<()> {
        self.simulation.run(input)?;
        self.simulation.restart_some()?;
        let now = self.simulation.cluster.now;
        compare_rows(&self.select("SELECT * FROM result", now)?, &self.select(expected, now)?)
            .map_err(|error| format!("view: {error}"))?;
        self.check_subscription(expected, now)
    }

    /// Compares the subscription's rows at a time with the rows of the query `expected`.
    pub fn check_subscription(&mut self, expected: &str, now: i64) -> Outcome<()> {
        self.poll(now)?;
        compare_rows(&self.subscribed.rows(), &self.select(expected, now)?)
            .map_err(|error| format!("subscription at {now}: {error}").into())
    }

    /// Lets the subscription read all records. Returns the number of changes that it sends.
    pub fn poll(&mut self, now: i64) -> Outcome<usize> {
        let mut count = 0;
        let mut output = |results: Vec<ResultRow>| {
            count += results.len();
            for result in results {
                self.subscribed.apply(to_row(&result.columns), result.is_tombstone);
            }
            Ok(())
        };
        for (partition, position) in &mut self.positions {
            let (records, _) =
                self.simulation.cluster.topics.fetch(partition, position, usize::MAX);
            self.subscription.process(&records, Some(0), now, &mut output)?;
        }
        while self.subscription.tick(&|_, _| Some(0), now, &mut output)? {}
        Ok(count)
    }

    /// Runs a one-time query at a time.
    pub fn select(&self, text: &str, now: i64) -> Outcome<Vec<Row>> {
        self.clock.store(now, Ordering::Relaxed);
        let cluster = &self.simulation.cluster;
        one_time_rows(&self.engine, &format!("{text};"), &cluster.topics, &cluster.rng)
    }
}

/// Returns the indexes of the view's key columns, if its rows can change and it selects its key.
fn visible_key(engine: &Engine) -> Option<Vec<usize>> {
    let view = engine.catalog.sources.values().find(|source| source.view.is_some())?;
    if view.kind == SourceKind::Stream || view.view.as_ref()?.key == ViewKey::Opaque {
        return None;
    }
    let position = |name: &str| view.value().position(|column| column.name == name);
    view.key().filter(|key| key.name != "rowkey").map(|key| position(&key.name)).collect()
}
