//! A test case: a query, its input and its correct results.

use std::{fmt, iter};

use ottla_sim_support::SimRng;

use crate::construct::Construct;
use crate::dialect::{Dialect, render};
use crate::oracle::Expected;
use crate::pipeline::view_properties;
use crate::query::Query;
use crate::random::Choices;
use crate::source::{Kind, Record, START_MS};
use crate::value::{Row, Type, Value};

/// The number of times that shrinking may run a test.
const SHRINK_ATTEMPTS_MAX: usize = 150;
const VERSIONED_RECORDS_MAX: usize = 150;
/// A stream with fewer rows says little about when they are emitted.
const TIMED_ROWS_MIN: usize = 5;

/// Whether sources may use formats that need a schema registry.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Registry {
    Available,
    Absent,
}

#[derive(Clone)]
pub struct Case {
    pub seed: u64,
    pub query: Query,
    /// The input, in the order in which it must be produced.
    pub records: Vec<Record>,
    pub expected: Expected,
    /// The name of the materialized view and of its topic.
    pub view: String,
    /// The settings that the query must run with.
    pub settings: Vec<(&'static str, String)>,
    with_clause: String,
}

impl Case {
    /// Generates a case. Cases with different seeds have no names in common.
    pub fn new(seed: u64, registry: Registry) -> Self {
        Self::generate(seed, &format!("G{seed}"), registry, Query::new)
    }

    /// Generates a case whose query has event time, `IN` or `EXISTS`.
    pub fn timed(seed: u64, registry: Registry) -> Self {
        Self::generate(seed, &format!("T{seed}"), registry, Query::timed)
    }

    fn generate(
        seed: u64,
        prefix: &str,
        registry: Registry,
        query: fn(&SimRng, &str, Registry) -> Option<Query>,
    ) -> Self {
        let rng = SimRng::new(seed);
        loop {
            let Some(query) = query(&rng, prefix, registry) else { continue };
            let records = records(&rng, &query);
            let Some(expected) = Expected::new(&query, &records) else { continue };
            let rows_min = if query.is_final() { TIMED_ROWS_MIN } else { 1 };
            if expected.continuous.len() < rows_min && !rng.one_in(8) {
                continue;
            }
            let view = format!("{prefix}_RESULT");
            let settings = settings(&rng, &query);
            let with_clause = view_properties(&rng, registry);
            return Self { seed, query, records, expected, view, settings, with_clause };
        }
    }

    /// Returns the statement that creates the materialized view.
    pub fn view_statement(&self) -> String {
        let query = self.continuous_query(&self.query.partition_by);
        format!("CREATE MATERIALIZED VIEW {}{} AS {query};", self.view, self.with_clause)
    }

    pub fn subscribe_statement(&self) -> String {
        format!("SUBSCRIBE ({});", self.continuous_query(""))
    }

    pub fn one_time_statement(&self) -> String {
        render(&format!("{}{};", self.query.template, self.query.order_by), Dialect::Ottla)
    }

    /// Returns a `SELECT` for the view's row that has the values of `row` in the columns `key`, if
    /// literals can express those values.
    pub fn lookup_statement(&self, key: &[usize], row: &Row) -> Option<String> {
        let terms = key.iter().map(|index| match (&self.query.columns[*index], &row[*index]) {
            ((_, Type::Mean), _) | (_, Value::Null) => None,
            ((name, Type::Boolean), value) => {
                Some(format!("{name} = {}", *value == Value::from(1)))
            }
            ((name, Type::Timestamp), value) => Some(format!("{name} = FROM_UNIXTIME({value})")),
            ((name, _), value) => Some(format!("{name} = {value}")),
        });
        let terms = terms.collect::<Option<Vec<_>>>().filter(|terms| !terms.is_empty())?;
        Some(format!("SELECT * FROM {} WHERE {};", self.view, terms.join(" AND ")))
    }

    fn continuous_query(&self, clause: &str) -> String {
        let emit = if self.query.is_final() { " EMIT FINAL" } else { "" };
        render(&format!("{}{clause}{emit}", self.query.template), Dialect::View)
    }

    /// Removes records for as long as `fails` returns true.
    pub fn shrink(mut self, mut fails: impl FnMut(&Self) -> bool) -> Self {
        let mut length = self.records.len() / 2;
        let mut start = 0;
        for _ in 0..SHRINK_ATTEMPTS_MAX {
            if start >= self.records.len() {
                length /= 2;
                start = 0;
            }
            if length == 0 {
                break;
            }
            let mut records = self.records.clone();
            records.drain(start..records.len().min(start + length));
            let expected = Expected::new(&self.query, &records);
            match expected.map(|expected| Self { records, expected, ..self.clone() }) {
                Some(smaller) if fails(&smaller) => self = smaller,
                _ => start += length,
            }
        }
        self
    }
}

impl fmt::Display for Case {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(f, "repeat with OTTLA_TEST_SEED={}", self.seed)?;
        writeln!(f, "settings: {:?}", self.settings)?;
        for source in &self.query.sources {
            writeln!(f, "{}", source.create_statement())?;
        }
        writeln!(f, "{}", self.view_statement())?;
        writeln!(f, "one-time clauses:{}", self.query.order_by)?;
        writeln!(f, "in SQLite: {}", render(&self.query.template, Dialect::Sqlite))?;
        self.records.iter().try_for_each(|record| writeln!(f, "{record:?}"))
    }
}

fn records(rng: &SimRng, query: &Query) -> Vec<Record> {
    let sources = query.sources.iter().enumerate();
    let turns = sources.flat_map(|(index, source)| iter::repeat_n(index, source.record_count));
    let mut turns = rng.sample(turns, usize::MAX);
    // The oracle evaluates a subquery for each of its versions, and cannot tell since when an
    // aggregate without GROUP BY has a row. If all table records come first, there is one version.
    if !query.looked_up.is_empty()
        && (turns.len() > VERSIONED_RECORDS_MAX
            || query.constructs.contains(&Construct::GlobalAggregate))
    {
        turns.sort_by_key(|index| query.sources[*index].kind == Kind::Stream);
    }
    if let Some(timing) = query.timing {
        return timing.records(rng, query, turns);
    }
    let is_ordered =
        query.constructs.iter().any(|construct| construct.needs_time_order()) || rng.one_in(2);
    let mut time = START_MS;
    let record = |index: usize| {
        // Round timestamps often fall exactly on a window's bound or a session's gap.
        time += 100 * rng.between(1, 6);
        let disorder = if is_ordered { 0 } else { 100 * rng.between(0, 40) };
        query.sources[index].record(rng, index, time + disorder)
    };
    turns.into_iter().map(record).collect()
}

fn settings(rng: &SimRng, query: &Query) -> Vec<(&'static str, String)> {
    let mut settings = Vec::new();
    if !rng.one_in(3) {
        settings.push(("cache.max.bytes.buffering", rng.pick(&["0", "2000"]).to_owned()));
    }
    if let Some(idle_ms) = query.timing.and_then(|timing| timing.idle_ms) {
        settings.push(("ottla.sql.watermark.idle.ms", idle_ms.to_string()));
    }
    settings
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    #[test]
    fn most_results_have_rows_and_every_construct_occurs_in_those() {
        let cases = (0..200).map(|seed| Case::new(seed, Registry::Available));
        let cases: Vec<_> = cases.filter(|case| !case.expected.continuous.is_empty()).collect();
        assert!(cases.len() >= 180, "{} results have rows", cases.len());
        let used: BTreeSet<_> = cases.iter().flat_map(|case| &case.query.constructs).collect();
        assert_eq!(used.len(), Construct::COUNT, "{used:?}");
    }

    #[test]
    fn every_timed_construct_occurs_in_a_result_with_rows() {
        let cases = (0..200).map(|seed| Case::timed(seed, Registry::Available));
        let cases = cases.filter(|case| !case.expected.continuous.is_empty());
        let mut used: BTreeSet<_> = cases.flat_map(|case| case.query.constructs).collect();
        used.retain(|construct| *construct > Construct::Offset);
        assert_eq!(used.len(), Construct::TIMED_COUNT, "{used:?}");
    }
}
