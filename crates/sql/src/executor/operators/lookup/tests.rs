use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::executor::operators::join::testing::{INNER, MATCHED, UNMATCHED, is_match, plan};
use crate::executor::operators::table_testing::{Change, Driver, Multiset, add, nullable, table};

/// The progress of both inputs when the stream has caught up with the table.
const CAUGHT_UP: [Progress; 2] = [Progress { complete_at: 1, known_at: 1, ..Progress::START }; 2];

/// The first call finishes a merge that was already planned, and the second merges the rest.
fn catch_up(driver: &mut Driver) {
    driver.advance(&CAUGHT_UP);
    driver.advance(&CAUGHT_UP);
}

#[test]
fn exists_sees_the_table_as_of_each_row() {
    for seed in seeds(48) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let kind = rng.pick(&[MATCHED, UNMATCHED]);
        let has_condition = rng.one_in(2);
        let keeps_history = !rng.one_in(4);
        let rows_max = rng.pick(&[4, 150]);
        let mut driver =
            Driver::new(exists(&plan(kind, has_condition), &table(3), keeps_history, None));
        let mut live: Vec<Change> = Vec::new();
        let mut changes: Vec<Change> = Vec::new();
        let mut merged = 0;
        for _ in 0..200 {
            let row = || vec![rng.between(0, 2), nullable(&rng, 2), nullable(&rng, 4)];
            let index = rng.below(rows_max) as usize;
            let change = if index < live.len() {
                let (row, weight, time) = live.swap_remove(index);
                (row, -weight, time + rng.between(0, rng.pick(&[2, 20])))
            } else {
                live.push((row(), rng.between(1, 3), rng.between(0, 200)));
                live[live.len() - 1].clone()
            };
            let time = (change.2 + rng.between(-8, 3)).max(0);
            changes.push(change.clone());
            driver.send(TABLE, [change]);
            driver.interrupt(&rng);
            if rng.one_in(80) || !keeps_history {
                catch_up(&mut driver);
                merged = changes.len();
            } else {
                driver.advance(&[Progress::START, CAUGHT_UP[TABLE]]);
            }

            let mut rows = Multiset::new();
            let versions = changes[merged..].iter().filter(|change| change.2 <= time);
            for (row, weight, _) in changes[..merged].iter().chain(versions) {
                add(&mut rows, row.clone(), *weight);
            }
            let mut stream: Vec<_> = (1..5).map(|weight| (row(), weight, time)).collect();
            driver.send(STREAM, stream.clone());
            stream.retain(|(left, ..)| {
                rows.keys().any(|right| is_match(has_condition, left, right)) == (kind == MATCHED)
            });
            assert_eq!(driver.output(), stream);
        }
        // These retractions are too early, and include absent copies.
        driver.send(TABLE, live.into_iter().map(|(row, weight, _)| (row, -weight - 1, 0)));
        catch_up(&mut driver);
        assert_eq!(driver.stored_entries(), usize::from(keeps_history));
    }
}

#[test]
fn exists_does_not_read_the_whole_history_of_a_key() {
    let mut driver = Driver::new(exists(&plan(MATCHED, true), &table(3), true, None));
    for time in 0..5000 {
        driver.send(TABLE, [(vec![0, 7, time], 1, time), (vec![0, 7, time], -1, time + 1)]);
    }
    driver.restart();
    driver.send(STREAM, [(vec![0, 7, -1], 1, 2500), (vec![0, 7, 2500], 1, 2500)]);
    assert_eq!(driver.output(), [(vec![0, 7, 2500], 1, 2500)]);
    let cost = driver.restart();
    assert!(cost.bytes < 20_000, "{cost:?}");
}

#[test]
fn versions_are_kept_for_rows_that_wait_for_the_watermark() {
    let pairs = lookup(&plan(INNER, true), &table(6), true, Some(5));
    let matched = exists(&plan(MATCHED, true), &table(3), true, Some(5));
    for mut driver in [pairs, matched].map(Driver::new) {
        // A version that is far ahead does not delay the others.
        driver.send(TABLE, [(vec![0, 8, 1], 1, 900), (vec![0, 7, 1], 1, 10)]);
        driver.send(TABLE, [(vec![0, 7, 1], -1, 20), (vec![0, 7, 2], 1, 20)]);
        for (watermark, value) in [(i64::MIN, 1), (24, 1), (26, 2), (906, 2)] {
            driver.advance(&[Progress { watermark, ..CAUGHT_UP[STREAM] }, CAUGHT_UP[TABLE]]);
            driver.restart();
            driver.send(STREAM, [(vec![0, 7, 1], 1, 19), (vec![0, 7, 2], 1, 19)]);
            let values: Vec<_> = driver.output().iter().map(|(row, ..)| row[2]).collect();
            assert_eq!(values, [value]);
        }
        assert_eq!(driver.stored_entries(), 3);
    }
}
