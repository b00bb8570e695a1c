mod harness;
mod model;
mod windows;

use ottla_java::decimal::Decimal;

use self::harness::{DECIMAL, KEY, NUMBER, Query, TEXT, batch};
use super::*;
use crate::datum::Datum::{self, Bigint, Integer, Null};
use crate::parser::syntax::{SourceKind, WindowClause, WindowKind};

fn change(key: i64, number: i32, weight: i64, time: i64) -> (Vec<Datum>, i64, i64) {
    (vec![Bigint(key), Integer(number)], weight, time)
}

fn distinct_count(kind: SourceKind, window: Option<WindowKind>) -> Query {
    let mut query = Query::new(kind, &[KEY]);
    query.call("COUNT", &[NUMBER]).is_distinct = true;
    query.aggregate.window = window.map(|kind| {
        let clause = WindowClause { kind, retention: None, grace: None };
        Windowing::Clause { clause, is_final: true, lag_ms: 0 }
    });
    query
}

#[test]
fn only_changed_results_are_emitted_and_have_the_highest_time() {
    let mut harness = distinct_count(SourceKind::Stream, None).start(QueryMode::Persistent);
    harness.process(batch([change(0, 1, 1, 5), change(0, 2, 1, 3)]));
    assert_eq!(harness.flush()[0].times, [5]);
    harness.process(batch([change(0, 1, 1, 9)]));
    assert!(harness.flush().is_empty());
    harness.restart();
    harness.process(batch([change(0, 3, 1, 1)]));
    assert_eq!(harness.flush()[0].times, [9, 9]);
}

#[test]
fn one_time_query_without_groups_or_input_returns_one_row() {
    let mut query = Query::new(SourceKind::Stream, &[]);
    query.call("COUNT", &[]);
    query.call("SUM", &[NUMBER]);
    let mut harness = query.start(QueryMode::OneTime);
    harness.advance(100);
    assert!(harness.rows().is_empty());
    for _ in 0..2 {
        harness.operator.advance(&[Progress::END], &mut harness.context).expect("advance");
        assert_eq!(harness.rows(), [[Bigint(0), Null]]);
    }
}

#[test]
fn one_time_query_has_no_late_rows_and_emits_every_window() {
    let query = distinct_count(SourceKind::Stream, Some(WindowKind::Tumbling(10)));
    let mut harness = query.start(QueryMode::OneTime);
    harness.advance(100);
    harness.process(batch((0..5000).map(|window| change(0, 1, 1, window * 10))));
    assert_eq!(harness.rows().len(), 5000);
}

#[test]
fn sum_is_null_and_reported_while_it_overflows() {
    let mut query = Query::new(SourceKind::Table, &[]);
    query.call("SUM", &[NUMBER]);
    let mut harness = query.start(QueryMode::Persistent);
    harness.process(batch([change(0, i32::MAX, 2, 0)]));
    assert_eq!(harness.rows(), [[Null]]);
    harness.restart();
    harness.process(batch([change(0, i32::MAX, -1, 0)]));
    assert_eq!(harness.rows(), [[Integer(i32::MAX)]]);
    assert_eq!(harness.context.reports, ["Numeric field overflow: 4294967294"]);
}

#[test]
fn group_fails_while_its_sum_overflows() {
    let mut query = Query::new(SourceKind::Table, &[]);
    query.call("SUM", &[NUMBER]);
    let mut harness = query.start(QueryMode::Persistent);
    harness.context.failed_rows = Some(0);
    for (weight, failed_rows) in [(1, 0), (1, 1), (1, 1), (-2, 0)] {
        harness.process(batch([change(0, i32::MAX, weight, 0)]));
        assert_eq!(harness.rows(), vec![[Integer(i32::MAX)]; 1 - failed_rows]);
        assert_eq!(harness.context.failed_rows, Some(failed_rows as i64));
        harness.restart();
    }
}

#[test]
fn decimals_keep_their_scale_in_groups_and_distinct_values() {
    let mut query = Query::new(SourceKind::Stream, &[DECIMAL]);
    query.call("COLLECT_LIST", &[DECIMAL]).is_distinct = true;
    let mut harness = query.start(QueryMode::Push);
    harness.process(batch([(vec![Null, Null, Null, Datum::Decimal(Decimal::new(150, 2))], 2, 0)]));
    assert_eq!(Datum::array(harness.rows().concat()).to_string(), "[1.50, [1.50]]");
}

#[test]
fn retractions_of_absent_rows_leave_no_state() {
    let mut query = distinct_count(SourceKind::Table, None);
    query.call("MIN", &[NUMBER]);
    let mut harness = query.start(QueryMode::Persistent);
    harness.process(batch([change(0, 1, -2, 0), change(0, 2, 1, 0), change(1, 1, -1, 0)]));
    assert_eq!(harness.rows(), [[Bigint(0), Bigint(1), Integer(2)]]);
    harness.restart();
    harness.process(batch([change(0, 3, -5, 0)]));
    harness.save();
    assert!(harness.rows().is_empty());
    assert!(harness.context.state.is_empty());
}

#[test]
fn push_query_frees_deleted_groups() {
    let mut query = distinct_count(SourceKind::Table, None);
    query.call("MAX", &[NUMBER]);
    let mut harness = query.start(QueryMode::Push);
    for key in 0..2000 {
        harness.process(batch([change(key, 1, 1, 0), change(key - 1, 1, -1, 0)]));
        assert_eq!(harness.rows().len(), 1);
    }
    assert!(harness.operator.memory_bytes() < 10_000);
}

#[test]
fn large_group_is_not_loaded_into_memory() {
    let mut query = distinct_count(SourceKind::Table, None);
    query.call("MIN", &[NUMBER]);
    let mut harness = query.start(QueryMode::Persistent);
    harness.process(batch((0..20_000).map(|number| change(0, number, 1, 0))));
    harness.restart();
    harness.process(batch((0..50).map(|number| change(0, number, -1, 0))));
    assert_eq!(harness.rows(), [[Bigint(0), Bigint(19_950), Integer(50)]]);
    assert!(harness.operator.memory_bytes() < 100_000);
}

#[test]
fn collection_stops_growing_at_the_size_limit() {
    let mut query = Query::new(SourceKind::Stream, &[]);
    query.call("COLLECT_LIST", &[TEXT]);
    let mut harness = query.start(QueryMode::Persistent);
    let text = Datum::string("x".repeat(400_000));
    harness.process(batch([(vec![Null, Null, Null, Null, text.clone()], 3, 0)]));
    assert!(harness.rows() == [[Datum::array([text.clone(), text])]]);
    assert!(harness.context.reports[0].starts_with("A group has reached its size limit"));
}

#[test]
fn many_distinct_values_are_split_into_small_partial_rows() {
    let mut query = distinct_count(SourceKind::Stream, None);
    query.call("COUNT", &[]);
    let (mut partial, mut merge) = query.start_phases();
    partial.process(batch((0..4000).map(|number| change(0, number, 2, 0))));
    for partials in partial.flush() {
        for row in 0..partials.len() {
            assert!(crate::stored::write_row(&partials.row(row)).len() < 9000);
        }
        merge.process(partials);
    }
    assert_eq!(merge.rows(), [[0, 4000, 8000].map(Bigint)]);
}

#[test]
fn large_window_is_removed_in_steps_and_emitted_once_across_restarts() {
    let query = distinct_count(SourceKind::Stream, Some(WindowKind::Tumbling(10)));
    let mut harness = query.start(QueryMode::Persistent);
    harness.process(batch((0..4000).map(|number| change(0, number, 1, 0))));
    assert!(harness.advance(10));
    while harness.advance(0) {
        harness.restart();
    }
    harness.save();
    assert_eq!(harness.rows(), [[0, 4000, 0, 10].map(Bigint)]);
    assert_eq!(harness.context.state.len(), 1);
}
