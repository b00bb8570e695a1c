//! Computes a query's results with SQLite.
//!
//! Each source has two relations. `NAME_VERSIONS` holds every row with the first and last timestamp
//! at which it was current, and the view `NAME` holds the rows that are current at `CLOCK.NOW`. A
//! subquery that a stream is joined with also has a relation with its versions.
//!
//! For a one-time query, SQLite gets the same text as Ottla. Only a query with syntax that SQLite
//! lacks, such as a window or an interval, is translated, and its expressions keep their meaning.

use std::collections::BTreeMap;

use rusqlite::Connection;
use rusqlite::types::ValueRef;

use crate::construct::Construct;
use crate::dialect::{Dialect, list, render};
use crate::query::Query;
use crate::source::{Kind, Record, Source};
use crate::timeline::END_MS;
use crate::value::{Row, Value};

pub const FOREVER: i64 = i64::MAX;
/// No chain of joins holds a row back for longer than this.
const LAG_MAX_MS: i64 = 1_000_000;

/// The correct results of a query.
#[derive(Clone)]
pub struct Expected {
    /// The rows of a view or a subscription that has processed all its input.
    pub continuous: Vec<Row>,
    /// The rows of the one-time query.
    pub one_time: Vec<Row>,
}

impl Expected {
    /// Returns `None` if the records do not determine the results.
    pub(crate) fn new(query: &Query, records: &[Record]) -> Option<Self> {
        let oracle = Oracle::new(query, records);
        let timing = query.final_timing();
        let watermark = timing.map_or(FOREVER, |timing| END_MS - timing.delay_ms);
        let continuous = oracle.continuous(watermark);
        if let Some(timing) = timing {
            let is_closed = timing.watermarks(query, records) == (watermark..=watermark);
            if !is_closed
                || query.has_lag() && continuous != oracle.continuous(watermark - LAG_MAX_MS)
            {
                return None;
            }
        }
        Some(Self { continuous, one_time: oracle.one_time() })
    }
}

/// A database with a query's input.
pub struct Oracle<'q> {
    query: &'q Query,
    database: Connection,
}

impl<'q> Oracle<'q> {
    pub fn new(query: &'q Query, records: &[Record]) -> Self {
        let database = open(&query.sources, records);
        for (name, template) in &query.looked_up {
            let text = render(template, Dialect::Sqlite);
            record_versions(&database, name, &text, &periods(query, records)).expect(&text);
        }
        Self { query, database }
    }

    /// Returns the rows of a view whose operators all have this watermark.
    pub fn continuous(&self, watermark: i64) -> Vec<Row> {
        self.rows_at(&self.query.template, watermark)
    }

    fn one_time(self) -> Vec<Row> {
        let query = self.query;
        let text =
            render(&format!("{}{}", query.template, query.order_by), Dialect::OneTimeInSqlite);
        // Standard SQL does not say which of several tied rows comes first.
        if query.uses(&[Construct::RankWithTies])
            || query.timing.is_some() && self.database.prepare(&text).is_err()
        {
            return self.final_rows();
        }
        select(&self.database, &text, query.columns.len())
    }

    /// Returns the rows of the translated query when all windows are closed, and streams are joined
    /// with the latest rows of tables.
    pub fn final_rows(self) -> Vec<Row> {
        let query = self.query;
        let sources = query.sources.iter().map(|source| &source.name);
        for name in sources.chain(query.looked_up.iter().map(|(name, _)| name)) {
            let update =
                format!("UPDATE {name}_VERSIONS SET SINCE = IIF(UNTIL = {FOREVER}, 0, NULL)");
            self.database.execute_batch(&update).expect(&update);
        }
        self.rows_at(&format!("SELECT * FROM ({}){}", query.template, query.order_by), FOREVER)
    }

    fn rows_at(&self, template: &str, watermark: i64) -> Vec<Row> {
        self.database.execute("UPDATE CLOCK SET WATERMARK = ?", [watermark]).expect("CLOCK exists");
        let text = render(template, Dialect::Sqlite);
        select(&self.database, &text, self.query.columns.len())
    }
}

/// Returns a database with the relations of the sources.
pub(crate) fn open(sources: &[Source], records: &[Record]) -> Connection {
    let database = Connection::open_in_memory().expect("SQLite opens a database in memory");
    let execute = |statements: &str| database.execute_batch(statements).expect(statements);
    execute("PRAGMA case_sensitive_like = ON");
    execute(&format!("CREATE TABLE CLOCK AS SELECT {FOREVER} AS NOW, 0 AS WATERMARK"));
    for (index, source) in sources.iter().enumerate() {
        execute(&load(source, records.iter().filter(|record| record.source == index)));
    }
    database
}

/// Returns the statements that create and fill a source's relations.
fn load<'r>(source: &Source, records: impl DoubleEndedIterator<Item = &'r Record>) -> String {
    let mut next_changes = BTreeMap::new();
    let mut rows = Vec::new();
    for Record { timestamp, key, window, value, .. } in records.rev() {
        let mut until = FOREVER;
        if source.kind == Kind::Table {
            if key.contains(&Value::Null) {
                continue;
            }
            until = next_changes.insert((key, window), timestamp).map_or(FOREVER, |next| next - 1);
        }
        let Some(value) = value else { continue };
        let bounds = window.iter().flat_map(|(start, end)| [*start, *end]).map(Value::from);
        let columns = key.iter().cloned().chain(bounds).chain(value.iter().cloned());
        let literals = list(columns.map(|value| value.to_string()));
        rows.push(format!("({literals}, {timestamp}, {timestamp}, {until})"));
    }
    let name = &source.name;
    let columns = list(source.columns().into_iter().map(|(name, _)| name.to_owned()));
    let mut statements = format!(
        "CREATE TABLE {name}_VERSIONS ({columns}, ROWTIME, SINCE, UNTIL);
         CREATE VIEW {name} AS SELECT * FROM {name}_VERSIONS
           WHERE (SELECT NOW FROM CLOCK) BETWEEN SINCE AND UNTIL;"
    );
    if !rows.is_empty() {
        statements += &format!("INSERT INTO {name}_VERSIONS VALUES {};", list(rows));
    }
    statements
}

/// Returns the lowest and highest time of each run of stream records, and then the end of time.
fn periods(query: &Query, records: &[Record]) -> Vec<(i64, i64)> {
    let runs = records.split(|record| query.sources[record.source].kind == Kind::Table);
    let periods = runs.filter_map(|run| {
        let times = run.iter().map(|record| record.timestamp);
        times.clone().min().zip(times.max())
    });
    periods.chain([(FOREVER, FOREVER)]).collect()
}

/// Stores a subquery's rows for each period, and leaves the clock at the last period.
fn record_versions(
    database: &Connection,
    name: &str,
    text: &str,
    periods: &[(i64, i64)],
) -> rusqlite::Result<()> {
    database.execute_batch(&format!(
        "CREATE TABLE {name}_VERSIONS AS SELECT *, 0 AS SINCE, 0 AS UNTIL FROM ({text}) LIMIT 0"
    ))?;
    let mut insert =
        database.prepare(&format!("INSERT INTO {name}_VERSIONS SELECT *, ?, ? FROM ({text})"))?;
    for (since, until) in periods {
        database.execute("UPDATE CLOCK SET NOW = ?", [since])?;
        insert.execute([since, until])?;
    }
    Ok(())
}

/// Returns the first `width` columns of a query's rows.
pub(crate) fn select(database: &Connection, text: &str, width: usize) -> Vec<Row> {
    let mut statement = database.prepare(text).expect(text);
    let rows = statement
        .query_map((), |row| (0..width).map(|index| row.get_ref(index).map(value)).collect());
    rows.and_then(Iterator::collect).expect(text)
}

fn value(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(number) => number.into(),
        ValueRef::Real(number) => number.into(),
        ValueRef::Text(text) | ValueRef::Blob(text) => {
            Value::Text(String::from_utf8_lossy(text).into_owned())
        }
    }
}
