//! A test case: a query, its input and its correct results.

use std::{fmt, iter};

use ottla_sim_support::SimRng;

use crate::construct::Construct;
use crate::dialect::{Dialect, Rules, list, render};
use crate::oracle::Expected;
use crate::query::Query;
use crate::random::Choices;
use crate::source::{Kind, Record, START_MS};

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
    /// The name of the persistent query's result and of its topic.
    pub sink: String,
    /// The settings that the query must run with.
    pub settings: Vec<(&'static str, String)>,
    sink_properties: Vec<String>,
}

impl Case {
    /// Generates a case. Cases with different seeds have no names in common.
    pub fn new(seed: u64, registry: Registry) -> Self {
        Self::generate(seed, &format!("G{seed}"), |rng, prefix| Query::new(rng, prefix, registry))
    }

    /// Generates a case whose query uses the watermark, `IN` or `EXISTS`.
    pub fn timed(seed: u64, registry: Registry) -> Self {
        Self::generate(seed, &format!("T{seed}"), |rng, prefix| Query::timed(rng, prefix, registry))
    }

    fn generate(seed: u64, prefix: &str, query: impl Fn(&SimRng, &str) -> Option<Query>) -> Self {
        let rng = SimRng::new(seed);
        loop {
            let Some(query) = query(&rng, prefix) else { continue };
            let records = records(&rng, &query);
            let Some(expected) = Expected::new(&query, &records) else { continue };
            let rows_min =
                if query.is_timed() && query.kind == Kind::Stream { TIMED_ROWS_MIN } else { 1 };
            if expected.continuous.len() < rows_min && !rng.one_in(8) {
                continue;
            }
            let sink = format!("{prefix}_RESULT");
            let settings = settings(&rng, &query);
            let mut sink_properties = vec![format!("KAFKA_TOPIC='{sink}'")];
            if rng.one_in(2) {
                sink_properties.push(format!("PARTITIONS={}", rng.between(1, 6)));
            }
            if rng.one_in(3) {
                sink_properties.push("VALUE_FORMAT='JSON'".to_owned());
            }
            return Self { seed, query, records, expected, sink, settings, sink_properties };
        }
    }

    /// Returns the statement that starts the persistent query.
    pub fn persistent_statement(&self) -> String {
        format!(
            "CREATE {} {} WITH ({}) AS {}",
            self.query.kind.name(),
            self.sink,
            list(self.sink_properties.clone()),
            self.select(&self.query.partition_by)
        )
    }

    /// Returns a pull query for all rows of the persistent query's table, without a semicolon.
    pub fn pull_query(&self) -> String {
        let columns = list(self.query.columns.iter().map(|(name, _)| name.clone()));
        format!("SELECT {columns} FROM {}", self.sink)
    }

    pub fn push_statement(&self) -> String {
        self.select(" EMIT CHANGES")
    }

    pub fn one_time_statement(&self) -> String {
        self.select(&self.query.order_by)
    }

    fn select(&self, suffix: &str) -> String {
        render(&format!("{}{suffix};", self.query.template), Dialect::Ottla)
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
        writeln!(f, "{}", self.persistent_statement())?;
        writeln!(f, "one-time clauses:{}", self.query.order_by)?;
        let imitation = render(&self.query.template, Dialect::Sqlite(Rules::Ksqldb));
        writeln!(f, "in SQLite, with ksqlDB's rules: {imitation}")?;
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
    let mut settings = vec![("auto.offset.reset", "earliest".to_owned())];
    if !rng.one_in(3) {
        settings.push(("cache.max.bytes.buffering", rng.pick(&["0", "2000"]).to_owned()));
    }
    if let Some(timing) = query.timing {
        settings.extend(timing.settings(query));
        return settings;
    }
    if rng.one_in(3) {
        settings.push(("ottla.sql.watermark.delay.ms", "0".to_owned()));
    }
    // The next row of an idle partition can be late.
    if query.constructs.contains(&Construct::ZeroGracePeriod) || rng.one_in(3) {
        settings.push(("ottla.sql.watermark.idle.ms", "-1".to_owned()));
    }
    settings
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn cases() -> impl Iterator<Item = Case> {
        (0..200).map(|seed| Case::new(seed, Registry::Available))
    }

    #[test]
    fn most_results_have_rows_and_every_construct_occurs_in_those() {
        let cases: Vec<_> = cases().filter(|case| !case.expected.continuous.is_empty()).collect();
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

    #[test]
    fn predicted_keys_identify_the_rows_of_tables() {
        for case in cases().filter(|case| case.query.kind == Kind::Table) {
            let rows = &case.expected.continuous;
            let keys: BTreeSet<_> = rows.iter().map(|row| case.query.identity(row)).collect();
            assert_eq!(keys.len(), rows.len(), "{case}");
        }
    }
}
