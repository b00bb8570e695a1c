//! Compares the operators with the registry's folds, applied to all rows of each group.

use std::collections::{BTreeMap, BTreeSet};

use ottla_java::decimal::Decimal;
use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::harness::{DECIMAL, DOUBLE, FLAG, Harness, KEY, NUMBER, Query, TEXT, batch};
use crate::datum::{Datum, Row};
use crate::parser::syntax::SourceKind;
use crate::standard::plan::{AggregateCall, QueryMode};

pub fn random_row(rng: &SimRng) -> Row {
    let number = || rng.below(80) as i32 - 40;
    let row = [
        Datum::Bigint(rng.below(2) as i64),
        Datum::Integer(if rng.below(30) == 0 { i32::MAX } else { number() }),
        Datum::Double(f64::from(number()) / 4.0),
        Datum::Decimal(Decimal::new(number() * 50, 2)),
        Datum::string(rng.pick(&["", "a", "ab", "b", "\u{ff5e}", "\u{1f600}"])),
        Datum::Boolean(rng.below(2) == 0),
    ];
    row.map(|value| if rng.below(6) == 0 { Datum::Null } else { value }).into()
}

pub fn random_query(rng: &SimRng, kind: SourceKind) -> Query {
    let mut query = Query::new(kind, rng.pick(&[&[][..], &[KEY], &[TEXT, KEY], &[DECIMAL]]));
    for _ in 0..rng.below(9) {
        let any = rng.pick(&[NUMBER, DOUBLE, DECIMAL, TEXT]);
        let call = match rng.below(6) {
            0 => query.call("COUNT", &[]),
            1 => query.call("SUM", &[rng.pick(&[NUMBER, DOUBLE, DECIMAL])]),
            2 => query.call("AVG", &[rng.pick(&[NUMBER, DOUBLE])]),
            _ => query.call(rng.pick(&["COUNT", "MIN", "MAX"]), &[any]),
        };
        call.is_distinct = !call.arguments.is_empty() && rng.below(2) == 0;
        call.filter = rng.pick(&[None, Some(FLAG)]);
    }
    query
}

pub fn select(row: &Row, columns: &[usize]) -> Row {
    columns.iter().map(|column| row[*column].clone()).collect()
}

fn expected_result(call: &AggregateCall, rows: &[&Row]) -> Datum {
    let mut seen = BTreeSet::new();
    let mut state = call.fold.initial();
    for (order, row) in (0..).zip(rows) {
        let arguments = select(row, &call.arguments);
        let passes = call.filter.is_none_or(|column| row[column] == Datum::Boolean(true));
        if passes && (seen.insert(arguments.clone()) || !call.is_distinct) {
            state = call.fold.add(state, &arguments, order).expect("a state");
        }
    }
    if matches!(&call.name[..], "SUM" | "AVG") && seen.iter().flatten().all(Datum::is_null) {
        return Datum::Null;
    }
    call.fold.result(&state)
}

pub fn expected_row(query: &Query, mut key: Row, rows: &[&Row]) -> Row {
    key.extend(query.aggregate.calls.iter().map(|call| expected_result(call, rows)));
    key
}

fn expected_table(query: &Query, rows: &[Row]) -> Vec<Row> {
    let mut groups: BTreeMap<Row, Vec<&Row>> = BTreeMap::new();
    if query.aggregate.groups.is_empty() {
        groups.insert(Row::new(), Vec::new());
    }
    for row in rows {
        groups.entry(select(row, &query.aggregate.groups)).or_default().push(row);
    }
    groups.into_iter().map(|(key, rows)| expected_row(query, key, &rows)).collect()
}

/// Inserts or deletes copies of a row, and returns the change.
fn random_change(rng: &SimRng, kind: SourceKind, rows: &mut Vec<Row>) -> (Row, i64, i64) {
    let copies = rng.pick(&[1, 1, 2, 3]);
    if kind == SourceKind::Table && !rows.is_empty() && rng.below(5) < 2 {
        let row = rows[rng.below(rows.len() as u64) as usize].clone();
        let removed = rows.extract_if(.., |other| *other == row).take(copies).count();
        return (row, -(removed as i64), 0);
    }
    let row = random_row(rng);
    rows.extend(std::iter::repeat_n(row.clone(), copies));
    (row, copies as i64, 0)
}

#[test]
fn groups_match_the_model() {
    for seed in seeds(100) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let kind = rng.pick(&[SourceKind::Stream, SourceKind::Table]);
        let mut query = random_query(&rng, kind);
        let has_fold = rng.below(3) == 0;
        if has_fold {
            let ordered = rng.pick(&["LATEST_BY_OFFSET", "COLLECT_LIST"]);
            let name = if kind == SourceKind::Table { "HISTOGRAM" } else { ordered };
            query.call(name, &[TEXT]).is_distinct = rng.below(2) == 0;
        }
        let mut harness = query.start(QueryMode::Persistent);
        let mut rows = Vec::new();
        for _ in 0..50 {
            harness
                .process(batch((0..=rng.below(8)).map(|_| random_change(&rng, kind, &mut rows))));
            harness.interrupt(&rng);
            if rng.below(4) == 0 {
                assert_eq!(harness.rows(), expected_table(&query, &rows));
            }
        }
        if kind == SourceKind::Table {
            harness.process(batch(rows.into_iter().map(|row| (row, -1, 0))));
            harness.save();
            let expected = expected_table(&query, &[]);
            assert_eq!(harness.rows(), expected);
            assert_eq!(harness.context.state.len(), expected.len() + usize::from(has_fold));
        }
    }
}

#[test]
fn two_phases_match_the_model() {
    for seed in seeds(50) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let query = random_query(&rng, SourceKind::Stream);
        let phases = query.phases();
        let mut senders = [(); 2].map(|()| Harness::new(&query, phases.partial.clone()));
        let mut merge = Harness::new(&query, phases.merge);
        let mut rows = Vec::new();
        for _ in 0..10 {
            for _ in 0..3 {
                let changes = (0..8).map(|_| random_change(&rng, SourceKind::Stream, &mut rows));
                senders[rng.pick(&[0, 1])].process(batch(changes));
            }
            for partials in senders.iter_mut().flat_map(Harness::flush) {
                merge.process(partials);
                merge.interrupt(&rng);
            }
            assert_eq!(merge.rows(), expected_table(&query, &rows));
        }
    }
}
