//! Rows have three columns: an ID, the join key and a value.

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::testing::{
    FULL_OUTER, INNER, KINDS, Kind, LEFT_OUTER, MATCHED, nested_loops, plan, result_node,
};
use super::*;
use crate::executor::operators::table_testing::{
    Change, Driver, Multiset, NULL, add, nullable, table,
};

fn driver(kind: Kind, has_condition: bool) -> Driver {
    Driver::new(factory(kind, has_condition, None))
}

fn factory(kind: Kind, has_condition: bool, budget: Option<usize>) -> OperatorFactory {
    join(&plan(kind, has_condition), &table(3), &table(3), &result_node(kind), budget)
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
    for seed in seeds(48) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let kind = KINDS[seed as usize % KINDS.len()];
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

/// Flushes once and saves, which may leave work unfinished.
fn commit(driver: &mut Driver) {
    driver.operator.flush(&mut driver.context).unwrap();
    driver.operator.save(&mut driver.context).unwrap();
}

fn drain(driver: &mut Driver) {
    commit(driver);
    driver.advance(&[Progress::START; 2]);
    assert!(!driver.operator.has_deferred());
}

#[test]
fn interrupted_rounds_match_nested_loops_and_leave_no_state() {
    for seed in seeds(96) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let kind = KINDS[seed as usize % KINDS.len()];
        let has_condition = rng.one_in(2);
        let ids = rng.pick(&[3, 100]);
        let factory = factory(kind, has_condition, Some(rng.pick(&[0, 5 * COST_MIN])));
        let mut driver = Driver::new(Arc::clone(&factory));
        let mut inputs = [Multiset::new(), Multiset::new()];
        for step in 1..=300 {
            let input = rng.below(2) as usize;
            driver.send(input, [change_multiset(&rng, &mut inputs[input], ids)]);
            if rng.one_in(3) {
                commit(&mut driver);
                match rng.below(3) {
                    0 => driver.operator = factory(),
                    1 => driver.operator.evict(),
                    _ => {}
                }
            } else if rng.one_in(4) {
                driver.operator.advance(&[Progress::START; 2], &mut driver.context).unwrap();
            }
            if step % 75 == 0 {
                drain(&mut driver);
                assert_eq!(driver.result(None), &nested_loops(kind, has_condition, &inputs));
            }
        }
        for (input, rows) in inputs.into_iter().enumerate() {
            driver.send(input, rows.into_iter().map(|(row, weight)| (row, -weight, 0)));
        }
        drain(&mut driver);
        assert_eq!(driver.stored_entries(), 0);
        assert!(driver.result(None).is_empty());
    }
}

#[test]
fn fan_out_is_bounded_per_call_and_queued_updates_are_combined() {
    let factory = factory(LEFT_OUTER, false, Some(15 * COST_MIN));
    let mut driver = Driver::new(Arc::clone(&factory));
    driver.send(RIGHT, [(vec![0, 7, 0], 1, 0)]);
    driver.send(LEFT, (0..1000).map(|id| (vec![id, 7, 0], 1, 0)));
    assert_eq!(driver.flush().output().len(), 1000);

    let mut total = 0;
    for call in 0..250 {
        if call < 50 {
            driver.send(RIGHT, [(vec![0, 7, call], -1, 0), (vec![0, 7, call + 1], 1, 0)]);
        }
        commit(&mut driver);
        driver.operator = factory();
        assert!(driver.operator.has_deferred());
        let output = driver.output();
        // A call can finish one round and start the next.
        assert!(output.len() <= 40);
        for update in output.chunks(2) {
            assert_eq!((update[0].0[0], update[0].1, update[1].1), (update[1].0[0], 1, -1));
        }
        total += output.len();
    }
    assert_eq!(total, 2 * 2000);
}

#[test]
fn queue_keeps_up_with_input_without_fan_out() {
    let mut driver = Driver::new(factory(INNER, false, Some(0)));
    driver.send(LEFT, (0..6).map(|id| (vec![id, 7, 0], 1, 0)));
    driver.flush().send(RIGHT, [(vec![0, 7, 0], 1, 0)]);
    commit(&mut driver);
    // Only the first set of changes arrives before the fan-out ends.
    let set = 8192;
    driver.send(LEFT, (0..4 * set).map(|id| (vec![id, 7, 1], 1, 0)));
    assert_eq!(driver.output().len() as i64, 6 + 3 * set);
    assert_eq!(driver.flush().output().len() as i64, set);
}

#[test]
fn round_resumes_within_a_wide_candidate() {
    let plan = Join {
        kind: JoinType::Full,
        output: JoinOutput::Pairs,
        left_keys: vec![0],
        right_keys: vec![0],
        condition: None,
        is_stream_table: false,
        band: None,
        matches_null: vec![false],
    };
    let factory = join(&plan, &table(2), &table(1000), &table(1002), Some(0));
    let mut driver = Driver::new(Arc::clone(&factory));
    let wide = vec![i64::MAX; 1000];
    driver.send(RIGHT, [(wide.clone(), 1, 0)]);
    driver.flush().send(LEFT, (0..20).map(|id| (vec![i64::MAX, id], 1, 0)));
    for call in 1..=20 {
        commit(&mut driver);
        driver.operator = factory();
        assert!(driver.result(None).len() <= 6 * call);
    }
    let expected: Multiset = (0..20).map(|id| ([&[i64::MAX, id], &wide[..]].concat(), 1)).collect();
    assert_eq!(driver.result(None), &expected);
}

#[test]
fn failed_condition_is_logged_once_and_results_have_the_later_time() {
    let mut driver = driver(LEFT_OUTER, true);
    let padded = vec![1, 7, 5, NULL, NULL, NULL];
    driver.send(LEFT, [(vec![1, 7, 5], 1, 20)]);
    driver.flush().send(RIGHT, [(vec![2, 7, 0], 1, 10)]);
    assert_eq!(driver.flush().output(), [(padded.clone(), 1, 20)]);
    driver.send(RIGHT, [(vec![2, 7, 0], -1, 15), (vec![2, 7, 5], 1, 15)]);
    assert_eq!(
        driver.flush().output(),
        [(vec![1, 7, 5, 2, 7, 5], 1, 20), (padded.clone(), -1, 20)]
    );
    // Retractions of absent rows and of absent copies are ignored.
    driver.send(RIGHT, [(vec![2, 7, 5], -3, 30), (vec![9, 7, 5], -1, 40)]);
    assert_eq!(driver.flush().output(), [(vec![1, 7, 5, 2, 7, 5], -1, 30), (padded, 1, 30)]);
    assert_eq!(driver.context.inner.reports.len(), 1);
}

#[test]
fn hot_key_costs_only_its_matches() {
    let mut driver = driver(FULL_OUTER, false);
    driver.send(RIGHT, [(vec![0, 7, 0], 1, 0)]);
    driver.flush().send(LEFT, (0..10_000).map(|id| (vec![2 * id, 7, 0], 1, 0)));
    driver.restart();
    assert_eq!(driver.output().len(), 10_002);

    for (id, weight) in [(1, 1), (9001, 1), (30_000, 1), (0, -1), (9000, -1)] {
        driver.send(LEFT, [(vec![id, 7, 0], weight, 0)]);
        let cost = driver.restart();
        assert!(cost.gets + cost.puts + cost.scans <= 9 && cost.bytes < 8000, "{cost:?}");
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

#[test]
fn subquery_reads_the_left_rows_only_for_its_first_and_last_row() {
    let mut driver = driver(MATCHED, false);
    driver.send(LEFT, (0..2000).map(|id| (vec![id, 7, 0], 1, 0)));
    driver.flush().send(RIGHT, [(vec![0, 7, 0], 1, 0)]);
    driver.restart();
    assert_eq!(driver.result(None).len(), 2000);
    for (id, weight) in [(1, 2), (0, -1), (1, -1)] {
        driver.send(RIGHT, [(vec![id, 7, 0], weight, 0)]);
        let cost = driver.restart();
        assert!(cost.bytes < 500, "{cost:?}");
        assert!(driver.output().is_empty());
    }
    driver.send(RIGHT, [(vec![1, 7, 0], -1, 0)]);
    assert!(driver.flush().result(None).is_empty());
}
