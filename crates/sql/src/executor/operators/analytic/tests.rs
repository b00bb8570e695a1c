//! Rows have three columns: an ID, the partition and the sort key.

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::executor::operators::table_testing::{Driver, Multiset, nullable, table, upsert};
use crate::parser::syntax::WindowFrame;

/// Computes `ROW_NUMBER` and `RANK`.
fn driver() -> Driver {
    let call =
        |function| AnalyticCall { function, frame: WindowFrame::DEFAULT, text: String::new() };
    let key = SortKey {
        column: 2,
        is_descending: false,
        has_highest_nulls: false,
        collation: Collation::Postgresql,
    };
    let calls = vec![call(AnalyticFunction::RowNumber), call(AnalyticFunction::Rank)];
    let analytic = Analytic { partition: vec![1], order: vec![key], calls };
    Driver::new(changing_partitions(&analytic, &table(3), &table(5)))
}

#[test]
fn tied_rows_are_retracted_exactly_and_leave_no_state() {
    for seed in seeds(24) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let mut driver = driver();
        let mut rows = Multiset::new();
        for _ in 0..300 {
            let values = [nullable(&rng, 2), nullable(&rng, 3)];
            let values = (!rng.one_in(5)).then_some(&values[..]);
            driver.send(0, upsert(&mut rows, rng.between(0, 120), values, rng.between(0, 3)));
            if !rng.one_in(10) {
                continue;
            }
            driver.interrupt(&rng);
            let result = driver.result(None);
            assert!(result.keys().map(|row| &row[..3]).eq(rows.keys().map(|row| &row[..])));
            let numbers: BTreeSet<_> = result.keys().map(|row| [row[1], row[3]]).collect();
            assert_eq!(numbers.len(), rows.len(), "the numbers of a partition differ");
            for row in result.keys() {
                let partition = || rows.keys().filter(|other| other[1] == row[1]);
                let earlier = partition().filter(|other| other[2] < row[2]).count() as i64;
                let peers = partition().filter(|other| other[2] == row[2]).count() as i64;
                assert_eq!(row[4], earlier + 1);
                assert!((earlier + 1..=earlier + peers).contains(&row[3]), "{row:?}");
            }
        }
        driver.send(0, rows.into_keys().map(|row| (row, -1, 0)));
        assert_eq!(driver.stored_entries(), 0);
        assert!(driver.result(None).is_empty());
    }
}

#[test]
fn change_emits_and_writes_only_what_differs() {
    let mut driver = driver();
    driver.send(0, (0..5000).map(|id| (vec![id, 0, 2 * id], 1, 0)));
    driver.restart();
    driver.output();
    assert!(driver.stored_entries() > 4000, "a partition is not one entry");
    driver.send(0, [(vec![-1, 0, 9997], 1, 0)]);
    assert!(driver.restart().puts <= 2);
    let mut output: Vec<_> =
        driver.output().into_iter().map(|(row, weight, _)| (weight, row)).collect();
    assert_eq!(output.remove(0), (-1, vec![4999, 0, 9998, 5000, 5000]));
    output.sort();
    assert_eq!(output, [(1, vec![-1, 0, 9997, 5000, 5000]), (1, vec![4999, 0, 9998, 5001, 5001])]);
}
