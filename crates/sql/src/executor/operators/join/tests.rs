//! Rows have three columns: an ID, the join key and a value.

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::datum::Datum;
use crate::executor::operators::table_testing::{
    Change, Driver, Multiset, NULL, add, nullable, table, upsert,
};
use crate::expression::{Compiler, Settings};
use crate::functions::{FunctionContext, FunctionRegistry};
use crate::parser::syntax::{Arithmetic, Comparison, Expr};
use crate::standard::plan::Scalar;

const KINDS: [JoinType; 4] = [JoinType::Inner, JoinType::Left, JoinType::Right, JoinType::Full];

/// Returns a condition that fails with an error if the right value is 0.
fn condition() -> Scalar {
    let column = |name: &str| Box::new(Expr::Column(None, name.to_owned(), Default::default()));
    let quotient = Box::new(Expr::Arithmetic(Arithmetic::Divide, column("C2"), column("C5")));
    let expression =
        Expr::Compare(Comparison::Equal, quotient, Box::new(Expr::Literal(Datum::Bigint(1))));
    let functions = FunctionRegistry::new(&FunctionContext::default());
    let typed = Compiler::new(&table(6).columns, &functions, &Settings::new()).compile(&expression);
    Scalar { typed: typed.unwrap(), text: "C2 / C5 = 1".to_owned() }
}

fn driver(kind: JoinType, has_condition: bool) -> Driver {
    let plan = Join {
        kind,
        is_stream_table: false,
        left_keys: vec![1],
        right_keys: vec![1],
        condition: has_condition.then(condition),
    };
    Driver::new(join(&plan, &table(3), &table(3), &table(6)))
}

fn nested_loops(kind: JoinType, has_condition: bool, [lefts, rights]: &[Multiset; 2]) -> Multiset {
    let is_match = |left: &[i64], right: &[i64]| {
        let holds = left[2] != NULL && left[2].checked_div(right[2]) == Some(1);
        left[1] != NULL && left[1] == right[1] && (holds || !has_condition)
    };
    let mut result = Multiset::new();
    for (left, &weight) in lefts {
        for (right, right_weight) in rights.iter().filter(|(right, _)| is_match(left, right)) {
            add(&mut result, [&left[..], right].concat(), weight * right_weight);
        }
        if matches!(kind, JoinType::Left | JoinType::Full)
            && !rights.keys().any(|right| is_match(left, right))
        {
            add(&mut result, [&left[..], &[NULL; 3]].concat(), weight);
        }
    }
    for (right, &weight) in rights {
        if matches!(kind, JoinType::Right | JoinType::Full)
            && !lefts.keys().any(|left| is_match(left, right))
        {
            add(&mut result, [&[NULL; 3], &right[..]].concat(), weight);
        }
    }
    result
}

/// Adds or retracts some copies of a row, without regard to its ID.
fn change_multiset(rng: &SimRng, rows: &mut Multiset, ids: u64) -> Change {
    let existing = rows.iter().nth(rng.below(3 * rows.len() as u64 + 1) as usize);
    let (row, weight) = match existing {
        Some((row, weight)) => (row.clone(), rng.pick(&[-1, -weight])),
        None => (vec![nullable(rng, ids), nullable(rng, 2), nullable(rng, 4)], rng.between(1, 3)),
    };
    add(rows, row.clone(), weight);
    (row, weight, rng.between(0, 100))
}

#[test]
fn multisets_match_nested_loops_and_leave_no_state() {
    for seed in seeds(32) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let kind = KINDS[seed as usize % 4];
        let has_condition = rng.one_in(2);
        let ids = rng.pick(&[1, 100]);
        let small_input = rng.below(2) as usize;
        let mut driver = driver(kind, has_condition);
        let mut inputs = [Multiset::new(), Multiset::new()];
        for _ in 0..300 {
            let input = if rng.one_in(12) { small_input } else { 1 - small_input };
            driver.send(input, [change_multiset(&rng, &mut inputs[input], ids)]);
            if rng.one_in(10) {
                driver.interrupt(&rng);
                assert_eq!(driver.result(None), &nested_loops(kind, has_condition, &inputs));
            }
        }
        for (input, rows) in inputs.into_iter().enumerate() {
            driver.send(input, rows.into_iter().map(|(row, weight)| (row, -weight, 0)));
        }
        assert_eq!(driver.stored_entries(), 0);
        assert!(driver.result(None).is_empty());
    }
}

#[test]
fn keyed_inputs_give_output_in_key_order() {
    for seed in seeds(32) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let (kind, input_joined_on_id, key) = rng.pick(&[
            (JoinType::Inner, Some(RIGHT), &[0][..]),
            (JoinType::Left, Some(RIGHT), &[0]),
            (JoinType::Right, Some(LEFT), &[3]),
            (JoinType::Full, None, &[0, 3]),
        ]);
        let has_condition = rng.one_in(2);
        let mut driver = driver(kind, has_condition);
        let mut inputs = [Multiset::new(), Multiset::new()];
        for time in 0..300 {
            let input = rng.below(2) as usize;
            let id = rng.between(0, 5);
            let join_key = if input_joined_on_id == Some(input) { id } else { nullable(&rng, 4) };
            let values = [join_key, nullable(&rng, 4)];
            driver.send(
                input,
                upsert(&mut inputs[input], id, (!rng.one_in(4)).then_some(&values), time),
            );
            if rng.one_in(5) {
                driver.interrupt(&rng);
                assert_eq!(driver.result(Some(key)), &nested_loops(kind, has_condition, &inputs));
            }
        }
    }
}

#[test]
fn one_time_join_frees_a_side_when_the_other_input_ends() {
    for seed in seeds(32) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let kind = KINDS[seed as usize % 4];
        let has_condition = rng.one_in(2);
        let first = rng.below(2) as usize;
        let mut driver = driver(kind, has_condition);
        let mut inputs = [Multiset::new(), Multiset::new()];
        for input in [LEFT, RIGHT].repeat(8) {
            driver.flush().send(input, [change_multiset(&rng, &mut inputs[input], 3)]);
        }
        let mut progress = [Progress::START; 2];
        progress[first] = Progress::END;
        driver.advance(&progress);
        let memory = driver.operator.memory_bytes();
        for _ in 0..rng.pick(&[5, 200]) {
            assert!(driver.flush().operator.memory_bytes() < memory + 1000);
            driver.send(1 - first, [change_multiset(&rng, &mut inputs[1 - first], 1000)]);
        }
        driver.advance(&[Progress::END; 2]);
        assert_eq!(driver.operator.memory_bytes(), 0);
        assert_eq!(driver.result(None), &nested_loops(kind, has_condition, &inputs));
    }
}

#[test]
fn failed_condition_is_logged_once_and_results_have_the_later_time() {
    let mut driver = driver(JoinType::Left, true);
    let padded = vec![1, 7, 5, NULL, NULL, NULL];
    driver.send(LEFT, [(vec![1, 7, 5], 1, 20)]);
    driver.flush().send(RIGHT, [(vec![2, 7, 0], 1, 10)]);
    assert_eq!(driver.flush().output(), [(padded.clone(), 1, 20)]);
    driver.send(RIGHT, [(vec![2, 7, 0], -1, 15), (vec![2, 7, 5], 1, 15)]);
    assert_eq!(
        driver.flush().output(),
        [(padded.clone(), -1, 20), (vec![1, 7, 5, 2, 7, 5], 1, 20)]
    );
    // Retractions of absent rows and of absent copies are ignored.
    driver.send(RIGHT, [(vec![2, 7, 5], -3, 30), (vec![9, 7, 5], -1, 40)]);
    assert_eq!(driver.flush().output(), [(vec![1, 7, 5, 2, 7, 5], -1, 30), (padded, 1, 30)]);
    assert_eq!(driver.context.inner.reports.len(), 1);
}

#[test]
fn equal_rows_of_a_stream_keep_their_own_times() {
    let plan = Join {
        kind: JoinType::Inner,
        left_keys: vec![0],
        right_keys: vec![0],
        condition: None,
        is_stream_table: false,
    };
    let stream = Node { kind: SourceKind::Stream, ..table(1) };
    let mut driver = Driver::new(join(&plan, &stream, &stream, &table(2)));
    driver.send(LEFT, [(vec![7], 1, 10), (vec![7], 1, 20)]);
    driver.send(RIGHT, [(vec![7], 1, 15)]);
    assert_eq!(driver.flush().output(), [(vec![7, 7], 1, 15), (vec![7, 7], 1, 20)]);
}

#[test]
fn hot_key_costs_only_its_matches() {
    let mut driver = driver(JoinType::Full, false);
    driver.send(RIGHT, [(vec![0, 7, 0], 1, 0)]);
    driver.flush().send(LEFT, (0..10_000).map(|id| (vec![2 * id, 7, 0], 1, 0)));
    driver.restart();
    assert_eq!(driver.output().len(), 10_002);

    for (id, weight) in [(1, 1), (9001, 1), (30_000, 1), (0, -1), (9000, -1)] {
        driver.send(LEFT, [(vec![id, 7, 0], weight, 0)]);
        let cost = driver.restart();
        assert!(cost.gets + cost.puts + cost.scans <= 8 && cost.bytes < 8000, "{cost:?}");
        assert_eq!(driver.output(), [(vec![id, 7, 0, 0, 7, 0], weight, 0)]);
    }

    // The updates are combined, and neither pad nor rewrite the left rows.
    for value in 0..100 {
        driver.send(RIGHT, [(vec![0, 7, value], -1, 0)]);
        driver.send(RIGHT, [(vec![0, 7, value + 1], 1, 0)]);
    }
    assert_eq!(driver.restart().puts, 1);
    assert_eq!(driver.output().len(), 2 * 10_001);
}
