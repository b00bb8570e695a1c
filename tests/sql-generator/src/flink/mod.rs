//! Checks the expected rows of queries with event time against Apache Flink in streaming mode.
//!
//! The text for SQLite spells out windows and watermarks, so it could share a misunderstanding with
//! Ottla. Flink gets Ottla's text for those constructs. Its watermark advances after each row, but no
//! row is late, and the end of the input closes all windows, as in a one-time query.
//!
//! The seeds are fixed, because a new sample can find a new bug in Flink.

mod session;

use std::collections::BTreeMap;

use self::session::Session;
use crate::case::{Case, Registry};
use crate::compare::compare_rows;
use crate::construct::Construct::{
    self, FirstRow, FullJoin, Hop, InnerJoin, IntervalJoin, Lag, LeftJoin, Over, RangeFrame,
    RightJoin, RowsFrame, Tumble, WindowJoin,
};
use crate::dialect::{Dialect, render};
use crate::oracle::Oracle;
use crate::query::Query;

const SEEDS_MAX: u64 = 10_000;
const QUERIES_MIN: usize = 60;
/// Each of these combinations must occur in `USES_MIN` compared queries.
const REQUIRED: [&[Construct]; 13] = [
    &[Tumble],
    &[Hop],
    &[Construct::Session],
    &[IntervalJoin, InnerJoin],
    &[IntervalJoin, LeftJoin],
    &[IntervalJoin, RightJoin],
    &[IntervalJoin, FullJoin],
    &[WindowJoin],
    &[FirstRow],
    &[Over],
    &[RowsFrame],
    &[RangeFrame],
    &[Lag],
];
const USES_MIN: usize = 7;

#[test]
#[ignore = "takes minutes, and needs a JDK and Maven"]
fn expected_rows_equal_flinks() {
    let mut flink = Session::start();
    let mut compared = 0;
    let mut uses = BTreeMap::from(REQUIRED.map(|constructs| (constructs, 0)));
    let mut omitted = BTreeMap::<String, usize>::new();
    let mut different = Vec::new();
    for seed in 0..SEEDS_MAX {
        if uses.values().all(|count| *count >= USES_MIN) {
            break;
        }
        let case = case(seed);
        let mut used = REQUIRED.to_vec();
        used.retain(|all| all.iter().all(|construct| case.query.constructs.contains(construct)));
        if used.iter().all(|all| uses[all] >= USES_MIN) {
            continue;
        }
        let outcome = match reason_to_omit(&case) {
            Some(reason) => Err(reason.to_owned()),
            None => flink.run(&case),
        };
        match outcome {
            Ok(rows) => {
                compared += 1;
                for constructs in used {
                    *uses.entry(constructs).or_default() += 1;
                }
                if let Err(difference) = compare_rows(&rows, &case.expected.one_time) {
                    let text = render(&case.query.template, Dialect::Flink);
                    println!("{case}in Flink: {text}\n{difference}\n");
                    different.push(seed);
                }
            }
            Err(reason) => *omitted.entry(reason).or_default() += 1,
        }
    }
    for (reason, count) in omitted {
        println!("{count:4} not compared: {reason}");
    }
    println!("{compared:4} compared: {uses:?}");
    assert!(different.is_empty(), "Flink has different rows for the seeds {different:?}");
    assert!(compared >= QUERIES_MIN, "too few queries were compared");
    assert!(uses.values().all(|count| *count >= USES_MIN), "a construct was compared too rarely");
}

/// Generates a case without `LIMIT`. Its one-time result comes from the same text for SQLite as its
/// continuous results.
fn case(seed: u64) -> Case {
    let mut case = Case::timed(seed, Registry::Available);
    if case.query.uses(&[Construct::Limit]) {
        case.query.order_by.clear();
    }
    case.expected.one_time = Oracle::new(&case.query, &case.records).final_rows();
    case
}

fn reason_to_omit(case: &Case) -> Option<&'static str> {
    let query = &case.query;
    if query.reads_tables() {
        Some("it reads a table, whose later changes Flink would also join")
    } else if query.uses(&[Construct::Within]) {
        Some("it has ksqlDB's WITHIN clause")
    } else if !query.is_final() || case.expected.one_time.is_empty() {
        Some("it has no watermark or no rows")
    } else {
        known_difference(query)
    }
}

/// Recognizes queries for which Flink 2.2 can have other rows than a relational database.
fn known_difference(query: &Query) -> Option<&'static str> {
    let text = render(&query.template, Dialect::Flink);
    let filters_sessions = text.split("TABLE(SESSION(").skip(1).any(|rest| {
        rest.split_once(" GROUP BY ").is_some_and(|(input, _)| input.contains(" WHERE "))
    });
    let has_second_time = query.sources.iter().any(|source| source.has_time_column)
        && text.replace("ROWTIME_MS", "").contains("ROWTIME");
    if filters_sessions {
        Some("Flink can apply WHERE before it forms sessions")
    } else if query.uses(&[Lag]) && !query.uses(&[Construct::UniqueTimes]) {
        Some("Flink's LAG has one value for all rows with the same time")
    } else if query.uses(&[Construct::Exists, Construct::NotExists]) {
        Some("Flink's EXISTS can miss a match if any correlated column is NULL")
    } else if query.uses(&[FirstRow, Over]) && has_second_time {
        // Flink also fails to retract a first row if the order is not by its time column.
        Some("it may order by a second time column, and Flink has only one")
    } else {
        None
    }
}
