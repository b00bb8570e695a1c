//! Rows have three columns: an ID, the partition and a score.

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::executor::operators::table_testing::{
    Change, Driver, Multiset, add, nullable, table, upsert,
};
use crate::rules::Collation;
use crate::standard::plan::SortKey;

fn lowest(limit: usize) -> Rank {
    let order = vec![SortKey {
        column: 2,
        is_descending: false,
        has_highest_nulls: false,
        collation: Collation::Utf16,
    }];
    Rank {
        partition: vec![1],
        order,
        limit,
        ties: Vec::new(),
        prefers_later: false,
        has_number: true,
    }
}

fn driver(plan: &Rank, kind: SourceKind) -> Driver {
    Driver::new(rank(plan, &Node { kind, ..table(3) }, &table(3 + usize::from(plan.has_number))))
}

/// All rows with their times, sorted by time and arrival.
#[derive(Default)]
struct Model(Vec<(Vec<i64>, i64)>);

impl Model {
    fn apply(&mut self, (row, weight, time): &Change) {
        for _ in 0..*weight {
            let index = self.0.partition_point(|other| other.1 <= *time);
            self.0.insert(index, (row.clone(), *time));
        }
        for _ in *weight..0 {
            if let Some(index) = self.0.iter().position(|other| other.0 == *row) {
                self.0.remove(index);
            }
        }
    }

    fn top(&self, plan: &Rank) -> Multiset {
        let mut rows: Vec<_> = self.0.iter().map(|(row, _)| row).collect();
        if plan.prefers_later {
            rows.reverse();
        }
        rows.sort_by_key(|row| {
            (row[1], if plan.order[0].is_descending { !row[2] } else { row[2] })
        });
        let mut result = Multiset::new();
        for partition in rows.chunk_by(|a, b| a[1] == b[1]) {
            for (number, row) in (1..).zip(partition).take(plan.limit) {
                add(
                    &mut result,
                    row.iter().copied().chain(plan.has_number.then_some(number)).collect(),
                    1,
                );
            }
        }
        result
    }
}

#[test]
fn random_changes_match_a_full_sort() {
    for seed in seeds(100) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let plan = Rank {
            order: vec![SortKey {
                column: 2,
                is_descending: rng.one_in(2),
                has_highest_nulls: false,
                collation: Collation::Utf16,
            }],
            prefers_later: rng.one_in(2),
            has_number: rng.one_in(2),
            ..lowest(rng.pick(&[0, 1, 1, 2, 5, 40, usize::MAX]))
        };
        let is_table = !rng.one_in(3);
        let has_key = is_table && rng.one_in(2);
        let key = if plan.has_number { Some(&[1, 3][..]) } else { has_key.then_some(&[0][..]) };
        let ids = rng.pick(&[2, 200]);
        let scores = rng.pick(&[1, 3, 50]);
        let mut driver =
            driver(&plan, if is_table { SourceKind::Table } else { SourceKind::Stream });
        let mut model = Model::default();
        let mut keyed = Multiset::new();
        for _ in 0..250 {
            let row = vec![nullable(&rng, ids), nullable(&rng, 1), nullable(&rng, scores)];
            let time = rng.between(0, 3);
            let changes = if has_key {
                upsert(&mut keyed, row[0], (!rng.one_in(4)).then_some(&row[1..]), time)
            } else if is_table && rng.one_in(3) {
                let existing = model.0.get(rng.below(model.0.len() as u64 + 1) as usize);
                vec![(existing.map_or(row, |(row, _)| row.clone()), rng.pick(&[-1, -2]), time)]
            } else {
                vec![(row, rng.pick(&[1, 1, 1, 3]), time)]
            };
            changes.iter().for_each(|change| model.apply(change));
            driver.send(0, changes);
            if rng.one_in(8) {
                driver.interrupt(&rng);
                assert_eq!(driver.result(key), &model.top(&plan));
            }
        }
        if is_table {
            driver.send(0, model.0.into_iter().map(|(row, _)| (row, -1, 0)));
            assert_eq!(driver.stored_entries(), 0);
            assert!(driver.result(key).is_empty());
        }
    }
}

#[test]
fn stream_stores_only_the_top_and_losing_rows_write_nothing() {
    for limit in [1, 10] {
        let mut driver = driver(&lowest(limit), SourceKind::Stream);
        driver.send(0, (0..3000).map(|id| (vec![id, 7, -id], 1, id)));
        assert!(driver.operator.memory_bytes() < 5000);
        assert_eq!(driver.restart().puts, 1);
        let output = driver.output();
        assert_eq!((output.len(), &output[0]), (limit, &(vec![2999, 7, -2999, 1], 1, 2999)));

        driver.send(0, (0..3000).map(|id| (vec![id, 7, id], 1, id)));
        let cost = driver.restart();
        assert_eq!((cost.gets, cost.puts, driver.output().len()), (1, 0, 0));
    }
}

#[test]
fn next_row_moves_up_at_the_time_of_the_retraction() {
    let mut driver = driver(&lowest(1), SourceKind::Table);
    driver.send(0, [(vec![1, 7, 1], 1, 10), (vec![2, 7, 2], 1, 5)]);
    assert_eq!(driver.flush().output(), [(vec![1, 7, 1, 1], 1, 10)]);
    driver.send(0, [(vec![1, 7, 1], -1, 20), (vec![1, 7, 1], 1, 20)]);
    assert_eq!(driver.flush().output(), []);
    driver.send(0, [(vec![1, 7, 1], -1, 30)]);
    assert_eq!(driver.flush().output(), [(vec![1, 7, 1, 1], -1, 30), (vec![2, 7, 2, 1], 1, 30)]);
}

#[test]
fn hot_partition_costs_only_the_rows_that_change() {
    for limit in [3, 2500, usize::MAX] {
        let mut driver = driver(&lowest(limit), SourceKind::Table);
        driver.send(0, (0..5000).map(|id| (vec![id, 7, 10 * id], 1, 0)));
        assert!(driver.restart().bytes < 5000 * 200);
        driver.output();
        for id in [0, 2, 1000, 2499, 4998] {
            // The row changes places with the next row.
            driver.send(0, [(vec![id, 7, 10 * id], -1, 1), (vec![id, 7, 10 * id + 15], 1, 1)]);
            let cost = driver.restart();
            assert!(cost.gets + cost.puts + cost.scans < 25 && cost.bytes < 25_000, "{cost:?}");
            assert!(driver.output().len() <= 4);
        }
    }
}

#[test]
fn updating_every_row_of_an_uncached_partition_takes_linear_time() {
    let mut driver = driver(&lowest(usize::MAX), SourceKind::Table);
    driver.send(0, (0..2000).map(|id| (vec![id, 7, id], 1, 0)));
    driver.restart();
    driver.send(0, (0..2000).flat_map(|id| [(vec![id, 7, id], -1, 1), (vec![id, 7, -id], 1, 1)]));
    let cost = driver.restart();
    assert!(cost.scans < 2000 * 6 && cost.bytes < 2000 * 5000, "{cost:?}");
    assert_eq!(driver.result(Some(&[1, 3])).len(), 2000);
}
