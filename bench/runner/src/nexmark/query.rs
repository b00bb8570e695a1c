//! The list of queries. Their SQL is in `bench/nexmark`.

use super::generator::END_MS;
use super::generator::Topic::{self, Auction, Bid, Person};
use super::rows::Changelog;
use anyhow::{Context, Result};
use std::fmt;
use std::fs;
use std::path::PathBuf;

pub const QUERIES: [Query; 21] = [
    Query::new("q00", &[Bid], Output::Stream),
    Query::new("q01", &[Bid], Output::Stream),
    Query::new("q02", &[Bid], Output::Stream),
    Query::new("q03", &[Person, Auction], Output::Stream),
    Query::new("q04", &[Auction, Bid], Output::Table(&["category"])),
    Query::new("q05", &[Bid], Output::Stream),
    Query::new("q06", &[Auction, Bid], Output::Table(&["seller"])),
    Query::new("q07", &[Bid], Output::Stream),
    Query::new("q08", &[Person, Auction], Output::Stream),
    Query::new("q09", &[Auction, Bid], Output::Table(&["id"])),
    Query::new("q11", &[Bid], Output::Stream),
    Query::new("q13", &[Bid], Output::Stream),
    Query::new("q14", &[Bid], Output::Stream),
    Query::new("q15", &[Bid], Output::Table(&["bid_day"])),
    Query::new("q16", &[Bid], Output::Table(&["channel", "bid_day"])),
    Query::new("q17", &[Bid], Output::Table(&["auction", "bid_day"])),
    Query::new("q18", &[Bid], Output::Table(&["auction", "bidder"])),
    Query::new("q19", &[Bid], Output::Table(&["auction", "rank_number"])),
    Query::new("q20", &[Auction, Bid], Output::Stream),
    Query::new("q21", &[Bid], Output::Stream),
    Query::new("q22", &[Bid], Output::Stream),
];

/// A Nexmark query.
pub struct Query {
    /// The number has two digits, so that cases sort in order and `--case` can select any query.
    pub name: &'static str,
    /// The topics whose records count toward the throughput.
    pub inputs: &'static [Topic],
    output: Output,
}

/// The kind of result that a query produces.
#[derive(Clone, Copy)]
enum Output {
    /// Both engines append rows.
    Stream,
    /// Both engines update rows that have this primary key.
    Table(&'static [&'static str]),
}

impl Query {
    const fn new(name: &'static str, inputs: &'static [Topic], output: Output) -> Query {
        Query { name, inputs, output }
    }

    /// Returns the declarations of the sources, followed by the query's statements.
    pub fn script(&self, engine: Engine) -> Result<String> {
        let mut script = String::new();
        for name in ["sources", self.name] {
            let path = engine.directory().join(format!("{name}.sql"));
            script += &fs::read_to_string(&path).with_context(|| path.display().to_string())?;
        }
        Ok(script.replace("$end_ms", &END_MS.to_string()))
    }

    /// Returns the primary key of Flink's sink, which is empty if the sink only appends.
    pub fn flink_key(&self) -> &'static [&'static str] {
        match self.output {
            Output::Table(key) => key,
            Output::Stream => &[],
        }
    }

    pub fn changelog(&self) -> Changelog {
        match self.output {
            Output::Stream => Changelog::Append,
            Output::Table(_) => Changelog::Upsert,
        }
    }
}

/// The engine being measured.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Engine {
    Ottla,
    Flink,
}

impl Engine {
    /// Returns the directory with the engine's SQL.
    pub fn directory(self) -> PathBuf {
        harness::root().join("bench/nexmark").join(self.to_string())
    }
}

impl fmt::Display for Engine {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(match self {
            Engine::Ottla => "ottla",
            Engine::Flink => "flink",
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_query_has_sql_for_both_engines() {
        for query in &QUERIES {
            query.script(Engine::Ottla).expect("SQL for Ottla");
            query.script(Engine::Flink).expect("SQL for Flink");
        }
    }
}
