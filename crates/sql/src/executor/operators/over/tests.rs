use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::batch::BatchBuilder;
use crate::datum::Datum;
use crate::executor::operators::table_testing::{Change, Driver, NULL};
use crate::executor::operators::timed::testing::{
    ID, KEY, TIME, VALUE, WIDTH, advance_with_restarts, check_against_model, stream, time_column,
};
use crate::functions::{FunctionContext, FunctionRegistry};
use crate::rules::Rules;
use crate::standard::plan::{AggregateCall, Frame, OverCall};
use crate::types::SqlType;

static FUNCTIONS: LazyLock<FunctionRegistry> =
    LazyLock::new(|| FunctionRegistry::new(&FunctionContext::default()));

/// Returns a call whose argument has this type, and the type of its result.
fn typed_call(name: &str, kind: &SqlType) -> (AggregateCall, SqlType) {
    let types = [Some(kind.clone())];
    let resolved =
        FUNCTIONS.resolve_aggregate(name, &types, &[], &[], &BTreeMap::new(), Rules::Ksqldb);
    let instance = resolved.expect("a function").instance;
    let call = AggregateCall {
        order: Vec::new(),
        rules: Rules::Ksqldb,
        name: name.to_owned(),
        fold: instance.fold,
        arguments: vec![VALUE],
        can_retract: true,
        is_distinct: false,
        filter: None,
        text: String::new(),
    };
    (call, instance.result)
}

fn aggregate(name: &str, frame: Frame) -> OverCall {
    OverCall::Aggregate(typed_call(name, &SqlType::Bigint).0, frame)
}

fn driver(time: TimeColumn, calls: &[OverCall]) -> Driver {
    let plan = Over { partition: vec![KEY], time, calls: calls.to_vec() };
    Driver::new(over(&plan, &stream(WIDTH), &stream(WIDTH + calls.len())))
}

fn results(driver: &mut Driver) -> Vec<i64> {
    driver.output().iter().map(|(row, ..)| row[WIDTH]).collect()
}

fn random_call(rng: &SimRng, expires: bool) -> OverCall {
    let length = rng.pick(&[0, 1, 4, 70]);
    let frame = match if expires { 0 } else { rng.below(6) } {
        0 => Frame::Range(Some(length as i64)),
        1 => Frame::Range(None),
        2 => Frame::Rows(None),
        3 | 4 => Frame::Rows(Some(length)),
        _ => {
            let default = rng.one_in(2).then_some(ID);
            return OverCall::Lag { value: VALUE, offset: length, default };
        }
    };
    let (mut call, _) = typed_call(rng.pick(&["COUNT", "SUM", "MIN", "MAX"]), &SqlType::Bigint);
    if call.name == "COUNT" && rng.one_in(3) {
        call.arguments.clear();
    } else {
        call.is_distinct = rng.one_in(2);
    }
    OverCall::Aggregate(call, frame)
}

/// Computes a call for one row of a sorted partition.
fn model(call: &OverCall, rows: &[Vec<i64>], index: usize) -> i64 {
    let (call, frame) = match call {
        OverCall::Aggregate(call, frame) => (call, *frame),
        OverCall::Lag { value, offset, default } => {
            let default = default.map_or(NULL, |column| rows[index][column]);
            return index.checked_sub(*offset).map_or(default, |index| rows[index][*value]);
        }
    };
    let time = rows[index][TIME];
    let rows_before = |time| rows.partition_point(|row| row[TIME] < time);
    let range = match frame {
        Frame::Rows(length) => length.map_or(0, |length| index.saturating_sub(length))..index + 1,
        Frame::Range(length) => {
            length.map_or(0, |length| rows_before(time - length))..rows_before(time + 1)
        }
    };
    let column = call.arguments.first().map_or(ID, |column| *column);
    let mut values: Vec<_> = rows[range].iter().map(|row| row[column]).collect();
    values.retain(|value| *value != NULL);
    if call.is_distinct {
        values = BTreeSet::from_iter(values).into_iter().collect();
    }
    let result = match &call.name[..] {
        "COUNT" => Some(values.len() as i64),
        "SUM" => values.into_iter().reduce(|sum, value| sum + value),
        "MIN" => values.into_iter().min(),
        _ => values.into_iter().max(),
    };
    result.unwrap_or(NULL)
}

fn append_results(calls: &[OverCall], mut rows: Vec<Change>) -> Vec<Change> {
    let mut partitions = BTreeMap::<_, Vec<_>>::new();
    for (row, ..) in &mut rows {
        partitions.entry(row[KEY]).or_default().push(row);
    }
    for partition in partitions.into_values() {
        let inputs: Vec<_> = partition.iter().map(|row| Vec::clone(row)).collect();
        for (index, row) in partition.into_iter().enumerate() {
            row.extend(calls.iter().map(|call| model(call, &inputs, index)));
        }
    }
    rows
}

#[test]
fn random_frames_match_a_full_computation_and_bounded_ranges_expire() {
    for seed in seeds(80) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let time = time_column(rng.between(-1, 3));
        let expires = rng.one_in(3);
        let calls: Vec<_> = (0..rng.below(6)).map(|_| random_call(&rng, expires)).collect();
        let mut driver = driver(time, &calls);
        check_against_model(&mut driver, &rng, time, true, |rows| append_results(&calls, rows));
        if expires {
            assert_eq!(driver.stored_entries(), 1, "only the watermark remains");
        }
    }
}

#[test]
fn many_rows_with_one_time_enter_and_leave_a_range_in_several_calls() {
    const ROWS: i64 = 17_000;
    let mut driver = driver(time_column(0), &[aggregate("SUM", Frame::Range(Some(10)))]);
    driver.send(0, (0..ROWS).map(|id| (vec![5, 0, 1, id], 1, 0)));
    assert!(advance_with_restarts(&mut driver, 6) > 2);
    assert_eq!(results(&mut driver), vec![ROWS; ROWS as usize]);
    driver.save();
    let full_frame = driver.context.inner.state.clone();

    driver.send(0, [15, 16].map(|time| (vec![time, 0, 1, 0], 1, 0)));
    assert!(advance_with_restarts(&mut driver, 17) > 1);
    assert_eq!(results(&mut driver), [ROWS + 1, 2]);

    driver.restart();
    driver.context.inner.state = full_frame;
    assert!(advance_with_restarts(&mut driver, 17) > 1);
    assert_eq!(driver.stored_entries(), 1);
}

#[test]
fn a_row_changes_only_the_ends_of_a_large_frame() {
    const ROWS: i64 = 17_000;
    let mut driver = driver(time_column(0), &[aggregate("MIN", Frame::Rows(Some(ROWS as usize)))]);
    let row = |time, value| (vec![time, 0, value, 0], 1, 0);
    driver.send(0, (0..=ROWS).map(|time| row(time, time)));
    advance_with_restarts(&mut driver, ROWS + 1);
    driver.output();
    driver.restart();

    driver.send(0, [row(ROWS + 1, ROWS + 1)]);
    advance_with_restarts(&mut driver, ROWS + 2);
    let cost = driver.restart();
    assert!(cost.bytes < 4000, "{cost:?}");

    driver.send(0, [row(ROWS + 2, -7)]);
    assert!(advance_with_restarts(&mut driver, ROWS + 3) > 1);
    assert_eq!(results(&mut driver), [1, -7]);
    assert_eq!(driver.stored_entries(), 2);
}

#[test]
fn the_end_of_the_input_emits_rows_with_extreme_times() {
    let mut driver = driver(time_column(5), &[aggregate("COUNT", Frame::Range(Some(10)))]);
    let times = [i64::MIN + 1, i64::MAX - 1, i64::MAX, i64::MAX];
    driver.send(0, times.map(|time| (vec![time, 0, 0, 0], 1, 0)));
    driver.advance(&[Progress::END]);
    assert_eq!(results(&mut driver), [1, 1, 3, 3]);
}

/// Aggregates each value with the previous one, with a filter that rejects the fifth row. Returns
/// the results and the number of errors.
fn sliding_pairs(name: &str, kind: &SqlType, values: [Datum; 5]) -> (Vec<Datum>, usize) {
    let (call, result) = typed_call(name, kind);
    let call =
        OverCall::Aggregate(AggregateCall { filter: Some(ID), ..call }, Frame::Rows(Some(1)));
    let mut input = stream(WIDTH);
    input.columns[VALUE].1 = kind.clone();
    input.columns[ID].1 = SqlType::Boolean;
    let mut output = input.clone();
    output.columns.push((name.to_owned(), result));
    let plan = Over { partition: Vec::new(), time: time_column(0), calls: vec![call] };
    let mut driver = Driver::new(over(&plan, &input, &output));
    for (time, value) in (0..).zip(values) {
        let mut batch = BatchBuilder::new(&input.columns);
        for value in [Datum::Bigint(time), Datum::Null, value, Datum::Boolean(time < 4)] {
            batch.push(value);
        }
        batch.end_row(1, time);
        driver.operator.process(0, batch.finish(), &mut driver.context).expect("a valid row");
        advance_with_restarts(&mut driver, time + 1);
        driver.restart();
    }
    let context = driver.context.inner;
    let results = context.emitted.iter().map(|batch| batch.columns[WIDTH].get(0));
    (results.collect(), context.reports.len())
}

#[test]
fn a_sum_is_null_only_while_it_overflows() {
    let decimal = |number| Datum::Decimal(Datum::Integer(number).as_decimal().expect("a number"));
    let check = |kind, datum: fn(i32) -> Datum, max| {
        let expected = vec![datum(max), Datum::Null, datum(3), datum(5), datum(3)];
        assert_eq!(sliding_pairs("SUM", &kind, [max, 1, 2, 3, 4].map(datum)), (expected, 1));
    };
    check(SqlType::Integer, Datum::Integer, i32::MAX);
    check(SqlType::Decimal(2, 0), decimal, 99);
}

#[test]
fn a_double_that_has_left_the_frame_does_not_affect_the_average() {
    let values = [f64::INFINITY, 1e300, 1.0, 2.0, 9.0].map(Datum::Double);
    let expected = [f64::INFINITY, f64::INFINITY, 5e299, 1.5, 2.0].map(Datum::Double);
    assert_eq!(sliding_pairs("AVG", &SqlType::Double, values), (expected.to_vec(), 0));
}
