//! A test case of views that read sources and each other.

use std::{fmt, iter};

use ottla_sim_support::SimRng;

use crate::case::Registry;
use crate::dialect::{Dialect, list, render};
use crate::expression::Column;
use crate::oracle::{open, select};
use crate::query::{Input, view_query};
use crate::random::Choices;
use crate::source::{Kind, Record, START_MS, Source};
use crate::value::{Row, Value};

/// The first day of the year 2100.
const FUTURE_MS: i64 = 4_102_444_800_000;
const VIEW_ROWS_MAX: usize = 600;
/// Each use of a plain view repeats its steps, so a longer one could exceed a query's limit on them.
const PLAIN_VIEW_BYTES_MAX: usize = 2000;

#[derive(Clone)]
pub struct Pipeline {
    pub seed: u64,
    pub sources: Vec<Source>,
    /// Each view reads the one before it. The last one is materialized.
    pub views: Vec<View>,
    /// The input, in the order in which it must be produced.
    pub records: Vec<Record>,
}

#[derive(Clone)]
pub struct View {
    pub name: String,
    /// The `SELECT`, without a semicolon.
    pub query: String,
    /// The rows according to SQLite, once all records have been produced.
    pub expected: Vec<Row>,
    pub is_materialized: bool,
    with_clause: String,
    /// The query in SQLite's dialect, and the number of its columns.
    oracle: (String, usize),
}

impl View {
    pub fn create_statement(&self) -> String {
        let Self { name, query, with_clause, .. } = self;
        if self.is_materialized {
            format!("CREATE MATERIALIZED VIEW {name}{with_clause} AS {query};")
        } else {
            format!("CREATE VIEW {name} AS {query};")
        }
    }
}

impl Pipeline {
    /// Generates a pipeline. Pipelines with different seeds have no names in common.
    pub fn new(seed: u64, registry: Registry) -> Self {
        let rng = SimRng::new(seed);
        let source = |index| {
            let kind = rng.pick(&[Kind::Stream, Kind::Table]);
            let name = format!("P{seed}_{}{index}", kind.name());
            Source::new(&rng, name, kind, registry).for_views(&rng)
        };
        let sources: Vec<_> = (0..rng.between(1, 3)).map(source).collect();
        let records = records(&rng, &sources);
        let database = open(&sources, &records);
        let input = |source: &Source| {
            let columns = source.columns().into_iter().map(|(name, kind)| Column::new(name, kind));
            Input {
                name: source.name.clone(),
                columns: columns.collect(),
                rows: source.record_count,
            }
        };
        let mut inputs: Vec<_> = sources.iter().map(input).collect();
        let mut views = Vec::new();
        let count = rng.pick(&[2, 2, 3, 3, 4]);
        while views.len() < count {
            let Some((template, columns)) = view_query(&rng, &inputs) else { continue };
            let text = render(&template, Dialect::Sqlite);
            let expected = select(&database, &text, columns.len());
            if expected.len() > VIEW_ROWS_MAX || expected.len() < 3 && !rng.one_in(6) {
                continue;
            }
            let name = format!("P{seed}_VIEW{}", views.len());
            database.execute_batch(&format!("CREATE TABLE {name} AS {text}")).expect(&text);
            let width = columns.len();
            inputs.push(Input { name: name.clone(), columns, rows: expected.len() });
            views.push(View {
                name,
                query: render(&template, Dialect::Ottla),
                expected,
                is_materialized: views.len() + 1 == count
                    || !rng.one_in(6)
                    || text.len() > PLAIN_VIEW_BYTES_MAX,
                with_clause: view_properties(&rng, registry),
                oracle: (text, width),
            });
        }
        Self { seed, sources, views, records }
    }

    /// Returns each view's rows according to SQLite, if only the `included` records exist.
    pub fn rows_for(&self, included: &[bool]) -> Vec<Vec<Row>> {
        let records = iter::zip(&self.records, included).filter(|(_, is_included)| **is_included);
        let database =
            open(&self.sources, &Vec::from_iter(records.map(|(record, _)| record.clone())));
        let rows = |View { name, oracle: (text, width), .. }: &View| {
            database.execute_batch(&format!("CREATE TABLE {name} AS {text}")).expect(text);
            select(&database, text, *width)
        };
        self.views.iter().map(rows).collect()
    }
}

impl fmt::Display for Pipeline {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "repeat with OTTLA_TEST_SEED={}", self.seed)?;
        let sources = self.sources.iter().map(Source::create_statement);
        let mut statements = sources.chain(self.views.iter().map(View::create_statement));
        statements.try_for_each(|statement| writeln!(f, "{statement}"))
    }
}

/// Returns a materialized view's `WITH` clause, or nothing.
pub(crate) fn view_properties(rng: &SimRng, registry: Registry) -> String {
    let mut properties = Vec::new();
    if rng.one_in(4) {
        properties.push(format!("PARTITIONS={}", rng.between(1, 5)));
    }
    if registry == Registry::Available && rng.one_in(6) {
        properties.push(format!("VALUE_FORMAT='{}'", rng.pick(&["AVRO", "JSON_SR"])));
    }
    if properties.is_empty() { String::new() } else { format!(" WITH ({})", list(properties)) }
}

/// Generates records whose times are in any order, far apart, missing or in the future. The producers
/// of some sources stall until the others have finished.
fn records(rng: &SimRng, sources: &[Source]) -> Vec<Record> {
    let counts = sources.iter().map(|source| source.record_count).enumerate();
    let turns = counts.flat_map(|(index, count)| iter::repeat_n(index, count));
    let mut turns = rng.sample(turns, usize::MAX);
    let stalled = rng.index(2 * sources.len());
    turns.sort_by_key(|index| *index == stalled);
    let record = |index: usize| {
        let time = START_MS + 250 * rng.between(0, 40) + rng.pick(&[0, 0, 0, 20 * START_MS]);
        let mut record = sources[index].record(rng, index, time);
        if let Some(time) = record.value.as_mut().and_then(|row| row.last_mut()) {
            match rng.below(12) {
                0 => *time = Value::Null,
                1 => *time = FUTURE_MS.into(),
                _ => {}
            }
        }
        record
    };
    turns.into_iter().map(record).collect()
}
