//! Tests an operator that emits its rows when the frontier has passed them.

use ottla_sim_support::SimRng;

use crate::executor::operators::table_testing::{Change, Driver, nullable, table};
use crate::executor::progress::Progress;
use crate::parser::syntax::SourceKind;
use crate::standard::plan::{Node, TimeColumn};

pub(crate) const TIME: usize = 0;
pub(crate) const KEY: usize = 1;
pub(crate) const VALUE: usize = 2;
pub(crate) const ID: usize = 3;
pub(crate) const WIDTH: usize = 4;

pub(crate) fn stream(width: usize) -> Node {
    Node { kind: SourceKind::Stream, key: None, ..table(width) }
}

pub(crate) fn time_column(lag_ms: i64) -> TimeColumn {
    TimeColumn { column: TIME, lag_ms }
}

/// Advances to a watermark, with a restart after each call. Returns the number of calls.
pub(in crate::executor::operators) fn advance_with_restarts(
    driver: &mut Driver,
    watermark: i64,
) -> usize {
    let mut progress = Progress { watermark, ..Progress::START };
    let mut calls = 1;
    while driver.operator.advance(&[progress], &mut driver.context).expect("the operator succeeds")
    {
        driver.restart();
        progress = Progress::START;
        calls += 1;
    }
    calls
}

/// Sends random rows and watermarks, and checks which rows are emitted, when and in which order.
/// The model receives each copy of the rows that were on time, sorted by time and arrival.
pub(in crate::executor::operators) fn check_against_model(
    driver: &mut Driver,
    rng: &SimRng,
    time: TimeColumn,
    sends_late_rows: bool,
    model: impl FnOnce(Vec<Change>) -> Vec<Change>,
) {
    let keys = rng.pick(&[1, 3, 30]);
    let values = rng.pick(&[3, 100]);
    let trend = rng.pick(&[-9, 0, 0, 9]);
    let mut clock = -20;
    let mut watermark = i64::MIN;
    let mut on_time = Vec::new();
    let mut late_rows = 0;
    let mut emitted = Vec::new();
    let mut checkpoints = Vec::new();
    for id in 0..200 {
        let row_time = clock + rng.between(-4, 6);
        let mut value = nullable(rng, values);
        if value >= 0 && !rng.one_in(40) {
            value += trend * row_time;
        }
        let row = vec![row_time, nullable(rng, keys), value, id];
        let change = (row, rng.pick(&[1, 1, 1, 3]), rng.between(0, 2));
        if row_time >= time.frontier(watermark) {
            driver.send(0, [change.clone()]);
            on_time.extend(copies(change));
        } else if sends_late_rows {
            driver.send(0, [change]);
            late_rows += 1;
        }
        if rng.one_in(5) {
            driver.interrupt(rng);
            clock += if rng.one_in(20) { 60 } else { rng.between(0, 3) };
            let reported = if rng.one_in(5) { i64::MIN } else { clock };
            watermark = watermark.max(reported);
            advance_with_restarts(driver, reported);
            emitted.extend(driver.output().into_iter().flat_map(copies));
            checkpoints.push((time.frontier(watermark), emitted.len()));
            driver.interrupt(rng);
        }
    }
    advance_with_restarts(driver, rng.pick(&[clock + 100, i64::MAX]));
    emitted.extend(driver.output().into_iter().flat_map(copies));

    on_time.sort_by_key(|(row, ..)| row[TIME]);
    assert_eq!(emitted, model(on_time));
    for (frontier, count) in checkpoints {
        assert_eq!(count, emitted.partition_point(|(row, ..)| row[TIME] < frontier));
    }
    assert_eq!(driver.context.inner.reports.len(), late_rows);
}

fn copies((row, weight, timestamp): Change) -> Vec<Change> {
    vec![(row, 1, timestamp); weight as usize]
}
