use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::executor::operators::join::testing::{INNER, KINDS, nested_loops, plan};
use crate::executor::operators::table_testing::{Change, Driver, Multiset, add, nullable, table};

fn row(values: [i64; 3], weight: i64) -> Change {
    (values.to_vec(), weight, 0)
}

#[test]
fn results_equal_nested_loops_whichever_input_ends_first() {
    for seed in seeds(200) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let kind = rng.pick(&KINDS);
        let has_condition = rng.one_in(2);
        let mut driver = Driver::new(hash_join(&plan(kind, has_condition), &table(3), &table(3)));
        let mut inputs = [Multiset::new(), Multiset::new()];
        let mut progress = [Progress::START; 2];
        while !progress.iter().all(Progress::is_end) {
            let input = rng.pick(&[LEFT, RIGHT]);
            if progress[input].is_end() || rng.one_in(12) {
                progress[input] = Progress::END;
                driver.advance(&progress);
                continue;
            }
            let change = row(
                [nullable(&rng, 3), nullable(&rng, 4), nullable(&rng, 3)],
                rng.pick(&[1, 1, 3]),
            );
            add(&mut inputs[input], change.0.clone(), change.1);
            driver.send(input, [change]);
        }
        let mut result = Multiset::new();
        for (row, weight, _) in driver.output() {
            assert!(weight > 0, "no result is retracted");
            add(&mut result, row, weight);
        }
        assert_eq!(result, nested_loops(kind, has_condition, &inputs));
    }
}

#[test]
fn larger_input_is_not_held() {
    for small in [LEFT, RIGHT] {
        let mut driver = Driver::new(hash_join(&plan(INNER, false), &table(3), &table(3)));
        driver.send(small, (0..10).map(|key| row([0, key, 0], 1)));
        let mut progress = [Progress::START; 2];
        progress[small] = Progress::END;
        driver.advance(&progress);
        driver.send(1 - small, (0..10_000).map(|id| row([id, id % 10, 0], 1)));
        assert_eq!(driver.output().len(), 10_000);
        assert!(driver.operator.memory_bytes() < 5000);
    }
}
