//! Failed rows in views that crash and restart, in subscriptions and in one-time queries.

use std::collections::BTreeMap;

use ottla_sim_support::{SeedGuard, SimRng, seeds};
use ottla_sql::Engine;
use ottla_sql::cuts::{Cuts, MarkStatus};
use ottla_sql::engine::{ResultRow, SelectPlan, StandardClientQuery, ViewStores};
use ottla_sql::executor::{FailedRows, statement_error};
use ottla_sql::json::Json;
use ottla_sql::parser::syntax::SourceKind;
use ottla_sql::row_error::{ON_ERROR_SETTING, OnError};
use ottla_sql::rules::Language;

use crate::client::parse_select;
use crate::deployment::{Message, Outcome, create_view, new_engine};
use crate::simulation::{START_MS, Simulation};
use crate::topics::Topics;
use crate::worker::Crashes;

const PARTITIONS: i32 = 2;
const KEYS: i32 = 4;

/// The current values of the tables `a` and `b`, and all values of the stream `s`. An unreadable value
/// is `None`.
#[derive(Default)]
struct Model {
    a: BTreeMap<i32, Option<i64>>,
    b: BTreeMap<i32, Option<i64>>,
    s: Vec<Option<i64>>,
}

fn count<'v>(
    values: impl IntoIterator<Item = &'v Option<i64>>,
    fails: impl Fn(i64) -> bool,
) -> usize {
    values.into_iter().filter(|value| value.is_none_or(&fails)).count()
}

impl Model {
    /// Counts the unreadable rows of both tables, and the pairs whose values add up to zero.
    fn opposite_pairs(&self) -> usize {
        let opposite = |a: &i64| self.b.values().filter(|b| **b == Some(-a)).count();
        count(self.a.values().chain(self.b.values()), |_| false)
            + self.a.values().flatten().map(opposite).sum::<usize>()
    }
}

type Case = (&'static str, fn(&Model) -> usize);

/// Queries with the number of their failed rows.
const CASES: [Case; 12] = [
    ("SELECT 6 / v AS q FROM s", |model| count(&model.s, |v| v == 0)),
    ("SELECT SUM(6 / v) AS q FROM s", |model| count(&model.s, |v| v == 0)),
    ("SELECT 6 / v AS q FROM a", |model| count(model.a.values(), |v| v == 0)),
    ("SELECT v FROM a WHERE 6 / v > 0", |model| count(model.a.values(), |v| v == 0)),
    ("SELECT g FROM a, GENERATE_SERIES(0, 0, v) g", |model| count(model.a.values(), |v| v == 0)),
    ("SELECT 6 / SUM(v) AS q FROM a", |model| {
        let sum = model.a.values().flatten().copied().reduce(|sum, v| sum + v);
        count(model.a.values(), |_| false) + usize::from(sum == Some(0))
    }),
    ("SELECT a.v FROM a LEFT JOIN b ON 6 / (a.v + b.v) > 0", Model::opposite_pairs),
    ("SELECT 6 / (a.v + b.v) AS q FROM a, b", Model::opposite_pairs),
    (
        "SELECT LENGTH(JSON_OBJECT_AGG(NULLIF(v, 0), 1) OVER (PARTITION BY v)::TEXT) AS q FROM a",
        |model| count(model.a.values(), |v| v == 0),
    ),
    ("SELECT 6 / (RANK() OVER (ORDER BY v) - 1) AS q FROM s", |model| {
        let lowest = model.s.iter().flatten().min();
        count(&model.s, |v| Some(&v) == lowest)
    }),
    ("SELECT v FROM a WHERE DATE '2999-01-01' + 6 / v > CURRENT_DATE", |model| {
        count(model.a.values(), |v| v == 0)
    }),
    ("SELECT v FROM s WHERE DATE '2999-01-01' + 6 / v > CURRENT_DATE", |model| {
        count(&model.s, |v| v == 0)
    }),
];

fn engine() -> Outcome<Engine> {
    let mut engine = new_engine(&[])?;
    for (kind, name, key) in
        [("TABLE", "a", "PRIMARY KEY"), ("TABLE", "b", "PRIMARY KEY"), ("STREAM", "s", "KEY")]
    {
        let statement = format!(
            "CREATE {kind} {name} (k STRING {key}, v INT) \
             WITH (KAFKA_TOPIC='{name}', PARTITIONS={PARTITIONS}, VALUE_FORMAT='DELIMITED');"
        );
        engine.execute(&engine.parse(&statement)?[0])?;
    }
    Ok(engine)
}

fn message(topic: &str, key: i32, value: Option<String>) -> Message {
    Message {
        topic: topic.into(),
        partition: key % PARTITIONS,
        timestamp: START_MS,
        key: Some(key.to_string().into()),
        value: value.map(Into::into),
    }
}

fn random_change(rng: &SimRng, model: &mut Model) -> Message {
    let topic = rng.pick(&["a", "a", "b", "s"]);
    let key = rng.below(KEYS as u64) as i32;
    let value = (!rng.one_in(10)).then(|| rng.between(-1, 2));
    let table = if topic == "a" { &mut model.a } else { &mut model.b };
    if topic == "s" {
        model.s.push(value);
    } else if rng.one_in(4) {
        table.remove(&key);
        return message(topic, key, None);
    } else {
        table.insert(key, value);
    }
    message(topic, key, Some(value.map_or("unreadable".to_owned(), |value| value.to_string())))
}

fn start(engine: &Engine, text: &str) -> Outcome<StandardClientQuery> {
    let query = parse_select(engine, &format!("{text};"))?;
    let plan = engine.plan_select(&query, Language::Postgresql, ViewStores::Unavailable)?;
    let SelectPlan::Batch(plan) = plan else { return Err("the query reads no topics".into()) };
    let mut query = engine.batch_query(&plan)?;
    for topic in query.topics.clone() {
        query.set_partitions(&topic.name, PARTITIONS);
    }
    Ok(query)
}

/// Returns the sorted rows of a one-time query or of a subscription's snapshot.
fn select(engine: &Engine, text: &str, topics: &Topics) -> Outcome<Vec<Vec<Option<i64>>>> {
    let mut query = start(engine, text)?;
    let mut rows = Vec::new();
    let mut output = |results: Vec<ResultRow>| {
        rows.extend(results.iter().map(|row| row.columns.iter().map(|v| v.as_i64()).collect()));
        Ok(())
    };
    for topic in query.topics.clone() {
        for partition in 0..PARTITIONS {
            let records = topics.log(&(topic.name[..].into(), partition));
            query.process(records, Some(0), START_MS, &mut output)?;
        }
    }
    if text.starts_with("SUBSCRIBE") {
        while query.tick(&|_, _| Some(0), START_MS, &mut output)? {}
    } else {
        query.finish(&mut output)?;
    }
    rows.sort();
    Ok(rows)
}

/// Returns the latest value of each key, and the values without a key.
fn current_values(topics: &Topics, topic: &str) -> Vec<bytes::Bytes> {
    let keyed = topics
        .records(topic)
        .enumerate()
        .map(|(index, Message { key, value, .. })| (key.ok_or(index), value));
    keyed.collect::<BTreeMap<_, _>>().into_values().flatten().collect()
}

fn check(seed: u64, (text, failed_rows): Case) -> Outcome<()> {
    let mut engine = engine()?;
    engine.cuts = Some(Cuts::new(|| {}));
    let statement = format!("CREATE MATERIALIZED VIEW result AS {text};");
    let view =
        create_view(&mut engine, &statement, seed.is_multiple_of(2))?.ok_or("no query started")?;
    let failure_topic = view.monitor.failure_topic.clone().ok_or("no failure topic")?;
    let mut skipping = engine.clone();
    skipping.settings.insert(ON_ERROR_SETTING.to_owned(), "skip".to_owned());

    let mut simulation = Simulation::new(seed, Crashes::OneIn(10));
    simulation.start(&engine, &view)?;
    let rng = SimRng::new(seed);
    let mut model = Model::default();
    let steps = view.monitor.steps.as_ref().ok_or("the view has no steps")?;
    let is_table = engine.catalog.sources["RESULT"].kind == SourceKind::Table;
    for _ in 0..6 {
        let input: Vec<_> = (0..8).map(|_| random_change(&rng, &mut model)).collect();
        simulation.run(&input)?;
        simulation.restart_some()?;
        if is_table && failed_rows(&model) > 0 {
            simulation.run(&[])?;
            let mark = simulation.cluster.cuts.marks.last().ok_or("no mark")?;
            assert_eq!(mark.status, MarkStatus::Failed, "{text}");
            let published = simulation.cluster.topics.records(&view.sink_topic).count();
            // No state with the failed rows is published, however the other rows change.
            model.s.push(Some(1));
            model.b.insert(KEYS, Some(7));
            simulation
                .run(&[message("s", 0, Some("1".into())), message("b", KEYS, Some("7".into()))])?;
            assert_eq!(
                simulation.cluster.topics.records(&view.sink_topic).count(),
                published,
                "{text}"
            );
            steps.set_on_error(OnError::Skip);
            simulation.run(&[])?;
            steps.set_on_error(OnError::Fail);
        }
        let topics = &simulation.cluster.topics;
        let expected = failed_rows(&model);

        let counts = current_values(topics, &failure_topic);
        let counts = counts.iter().map(|value| FailedRows::decode(value).expect("a valid count"));
        assert_eq!(counts.map(|rows| rows.count).sum::<i64>(), expected as i64, "{text}");
        let row = |value: &bytes::Bytes| {
            let row = Json::parse_exact(&value[..]).expect("a view writes JSON");
            row.members().iter().map(|(_, value)| value.as_i64()).collect::<Vec<_>>()
        };
        let mut rows: Vec<_> = current_values(topics, &view.sink_topic).iter().map(row).collect();
        rows.sort();
        assert_eq!(rows, select(&skipping, text, topics)?, "{text}");

        for query in [text.to_owned(), format!("SUBSCRIBE ({text})")] {
            let error = select(&engine, &query, topics).err();
            let error = error.map(|error| error.downcast_ref().and_then(statement_error).is_some());
            assert_eq!(error, (expected > 0).then_some(true), "{query}");
        }
    }
    Ok(())
}

#[test]
fn a_view_counts_exactly_the_rows_for_which_its_query_fails() {
    for seed in seeds(6) {
        let _guard = SeedGuard(seed);
        for case in CASES {
            check(seed, case).unwrap_or_else(|error| panic!("{}: {error}", case.0));
        }
    }
}
