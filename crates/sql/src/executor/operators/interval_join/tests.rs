//! Rows have three columns: the time, the join key and a value.

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::*;
use crate::executor::operators::join::testing::{
    FULL_OUTER, INNER, KINDS, Kind, LEFT_OUTER, MATCHED, UNMATCHED, is_match, plan, result_node,
};
use crate::executor::operators::table_testing::{Change, Driver, NULL, nullable, table};

/// The state keys that remain without rows: the watermark, the last number, the highest times and
/// the layouts.
const COUNTERS: [&[u8]; 6] = [&[0], &[1], &[20], &[21], &[36], &[37]];

fn bounds(lower_ms: i64, upper_ms: i64) -> TimeBounds {
    let time = TimeColumn { column: 0, lag_ms: 0 };
    TimeBounds { left: time, right: time, lower_ms, upper_ms }
}

fn at(watermark: i64) -> [Progress; 2] {
    [Progress { watermark, ..Progress::START }; 2]
}

fn assert_no_rows(driver: &mut Driver) {
    for (key, _) in driver.save().context.scan(&[], &[], 100).unwrap() {
        assert!(COUNTERS.contains(&&key[..]), "{key:?} remains");
    }
}

/// Keeps all rows in lists.
struct Model {
    kind: Kind,
    has_condition: bool,
    bounds: TimeBounds,
    layouts: [Layout; 2],
    watermark: i64,
    /// The rows that have not expired, each with whether it is late and whether it has matched.
    rows: [Vec<(Change, bool, bool)>; 2],
    output: Vec<Change>,
    late_rows: usize,
}

impl Model {
    fn new(kind: Kind, has_condition: bool, bounds: TimeBounds) -> Self {
        let rows = Default::default();
        Self {
            kind,
            has_condition,
            bounds,
            layouts: [Layout::Indexed; 2],
            watermark: i64::MIN,
            rows,
            output: Vec::new(),
            late_rows: 0,
        }
    }

    fn driver(&self, mode: QueryMode, budget_bytes: usize) -> Driver {
        let join = plan(self.kind, self.has_condition);
        let output = result_node(self.kind);
        let Self { bounds, layouts, .. } = *self;
        let input = table(3);
        Driver::new(with_budget(&join, bounds, [&input; 2], layouts, &output, mode, budget_bytes))
    }

    fn frontier(&self, input: usize) -> i64 {
        [self.bounds.left, self.bounds.right][input].frontier(self.watermark)
    }

    fn is_tested(&self, input: usize) -> bool {
        is_outer(self.kind.0, input) || self.kind == MATCHED && input == LEFT
    }

    fn is_exact(&self, input: usize) -> bool {
        self.is_tested(input) && self.kind != FULL_OUTER
    }

    /// The partners of an exact side never expire here, which must not change the result.
    fn has_expired(&self, input: usize, time: i64) -> bool {
        let reach = [i128::from(self.bounds.upper_ms), -i128::from(self.bounds.lower_ms)][input];
        time == NULL
            || self.watermark == i64::MAX
            || !self.is_exact(1 - input)
                && i128::from(time) + reach < self.frontier(1 - input).into()
    }

    fn add(&mut self, input: usize, row: &Change) {
        let time = row.0[0];
        let has_expired = self.has_expired(input, time);
        let is_late =
            time != NULL && time < self.frontier(input) && (has_expired || !self.is_exact(input));
        self.late_rows += usize::from(is_late);
        let can_match = time != NULL && !(is_late && has_expired && self.is_tested(input));
        let mut has_matched = false;
        for (other, _, other_has_matched) in self.rows[1 - input].iter_mut().filter(|_| can_match) {
            let [left, right] = if input == LEFT { [row, &*other] } else { [&*other, row] };
            if !(self.bounds.lower_ms..=self.bounds.upper_ms).contains(&(right.0[0] - left.0[0]))
                || !is_match(self.has_condition, &left.0, &right.0)
            {
                continue;
            }
            if self.kind.1 == JoinOutput::Pairs {
                let values = [&left.0[..], &right.0].concat();
                self.output.push((values, left.1 * right.1, left.2.max(right.2)));
            } else if self.kind == MATCHED && ![has_matched, *other_has_matched][input] {
                self.output.push(left.clone());
            }
            has_matched = true;
            *other_has_matched = true;
        }
        self.keep_or_expire(input, (row.clone(), is_late, has_matched));
    }

    fn advance(&mut self, watermark: i64) {
        self.watermark = self.watermark.max(watermark);
        for input in [LEFT, RIGHT] {
            for row in std::mem::take(&mut self.rows[input]) {
                self.keep_or_expire(input, row);
            }
        }
    }

    fn keep_or_expire(&mut self, input: usize, row: (Change, bool, bool)) {
        if !self.has_expired(input, row.0.0[0]) {
            self.rows[input].push(row);
        } else if let ((mut values, weight, timestamp), false, false) = row
            && is_outer(self.kind.0, input)
        {
            if self.kind != UNMATCHED {
                values.extend([NULL; 3]);
                values.rotate_left(3 * input);
            }
            self.output.push((values, weight, timestamp));
        }
    }

    fn check(&mut self, driver: &mut Driver) {
        let mut output = driver.output();
        output.sort();
        self.output.sort();
        assert_eq!(output, std::mem::take(&mut self.output));
        let reports = driver.context.inner.reports.drain(..);
        let late_rows = reports.filter(|report| report.contains("late row")).count();
        assert_eq!(late_rows, std::mem::take(&mut self.late_rows));
    }
}

#[test]
fn results_and_their_timing_match_a_model() {
    for seed in seeds(72) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let lower_ms = rng.pick(&[i64::MIN, -30, -30, -3, -3, 0, 0, 0, 5, i64::MAX]);
        let upper_ms = rng.pick(&[i64::MIN, -2, 0, 0, 6, 6, 6, 40, 40, i64::MAX]);
        let mut bounds = bounds(lower_ms, upper_ms);
        bounds.left.lag_ms = rng.pick(&[-1, 0, 9]);
        bounds.right.lag_ms = rng.pick(&[-1, 0, 9]);
        let mut model = Model::new(KINDS[seed as usize % KINDS.len()], rng.one_in(2), bounds);
        model.layouts.fill_with(|| rng.pick(&[Layout::Indexed, Layout::Indexed, Layout::Scanned]));
        let mode = rng.pick(&[QueryMode::Persistent, QueryMode::Persistent, QueryMode::Push]);
        let mut driver = model.driver(mode, rng.pick(&[1, 1000, BUDGET_BYTES]));
        let keys = rng.pick(&[1, 1, 8]);
        let sizes = rng.pick(&[[3, 3], [50, 1], [1, 50]]);
        let spread = rng.pick(&[3, 60]);
        let mut now = -30;
        // While the operator is behind, its watermark is unknown, so no row may be late.
        let mut is_behind = false;
        for _ in 0..40 {
            let input = rng.below(2) as usize;
            let earliest = if is_behind { now + 1 } else { now - 12 };
            let row = |_| {
                let time = if rng.one_in(30) { NULL } else { rng.between(earliest, now + spread) };
                let values = vec![time, nullable(&rng, keys), nullable(&rng, 4)];
                (values, rng.between(1, 3), rng.between(0, 99))
            };
            let rows: Vec<_> = (0..sizes[input]).map(row).collect();
            for row in &rows {
                model.add(input, row);
            }
            driver.send(input, rows);
            driver.interrupt(&rng);
            if rng.one_in(2) {
                now += rng.between(0, 8);
                let mut progress = at(now);
                progress[input].watermark += 5;
                model.advance(now);
                is_behind = driver.operator.advance(&progress, &mut driver.context).unwrap();
                driver.interrupt(&rng);
                if !is_behind || rng.one_in(2) {
                    driver.advance(&if is_behind { progress } else { at(i64::MIN) });
                    is_behind = false;
                    model.check(&mut driver);
                }
            }
        }
        let end = if lower_ms == i64::MIN || upper_ms == i64::MAX { i64::MAX } else { now + 200 };
        model.advance(end);
        driver.advance(&at(end));
        model.check(&mut driver);
        assert_no_rows(&mut driver);
    }
}

#[test]
fn hot_key_is_stored_in_chunks_and_probed_by_time() {
    let model = Model::new(FULL_OUTER, false, bounds(-1, 1));
    let mut driver = model.driver(QueryMode::Persistent, BUDGET_BYTES);
    driver.send(LEFT, (0..20_000).map(|index| (vec![index * 7919 % 20_000, 7, 0], 1, 0)));
    let cost = driver.restart();
    assert!(cost.puts < 1000, "{cost:?}");
    for time in [1, 9000, 19_998] {
        driver.send(RIGHT, [(vec![time, 7, 0], 1, 0)]);
        assert_eq!(driver.output().len(), 3);
        let cost = driver.restart();
        assert!(cost.bytes < 30_000, "{cost:?}");
    }
    driver.advance(&at(19_901));
    assert_eq!(driver.output().len(), 19_900 - 6);
    assert!(driver.stored_entries() < 20);
    driver.advance(&at(20_001));
    assert_no_rows(&mut driver);
}

#[test]
fn scanned_rows_share_entries_and_stored_rows_keep_their_layout() {
    let cases = [
        (Layout::Indexed, Layout::Scanned, 2000..2100),
        (Layout::Scanned, Layout::Indexed, 1..100),
    ];
    for (stored, planned, entries) in cases {
        let mut model = Model::new(INNER, false, bounds(0, 5000));
        model.layouts[LEFT] = stored;
        let mut earlier = model.driver(QueryMode::Persistent, BUDGET_BYTES);
        earlier.send(LEFT, (0..2000).map(|key| (vec![key, key, 0], 1, 0)));
        assert!(entries.contains(&earlier.stored_entries()));

        model.layouts[LEFT] = planned;
        let mut driver = model.driver(QueryMode::Persistent, BUDGET_BYTES);
        driver.context = earlier.context;
        driver.send(RIGHT, [(vec![3000, 700, 1], 1, 0)]);
        assert_eq!(driver.output(), [(vec![700, 700, 0, 3000, 700, 1], 1, 0)]);
    }
}

#[test]
fn state_of_a_key_that_never_pauses_is_bounded() {
    let model = Model::new(INNER, false, bounds(0, 10));
    let mut driver = model.driver(QueryMode::Persistent, BUDGET_BYTES);
    driver.send(LEFT, [(vec![i64::MAX, 7, 0], 1, 0)]);
    for time in 0..1000 {
        driver.send(LEFT, [(vec![time, 7, 0], 1, 0)]);
        driver.advance(&at(time));
    }
    let cost = driver.restart();
    assert!(cost.bytes < 3000, "{cost:?}");
}

#[test]
fn fan_out_and_expiration_are_bounded_per_call() {
    let model = Model::new(LEFT_OUTER, false, bounds(0, 0));
    let mut driver = model.driver(QueryMode::Persistent, 5000);
    driver.send(LEFT, (0..4000).map(|value| (vec![5, value % 2, value], 1, 0)));
    driver.send(RIGHT, (0..3).map(|value| (vec![5, 0, value], 1, 0)));
    let mut total = 0;
    while driver.operator.advance(&at(6), &mut driver.context).unwrap() {
        let rows = driver.output().len();
        assert!(rows <= 100);
        let cost = driver.restart();
        assert!(total == 0 || cost.bytes < 30_000, "{cost:?}");
        total += rows;
    }
    assert_eq!(total + driver.output().len(), 3 * 2000 + 2000);
    assert_no_rows(&mut driver);
}

#[test]
fn one_time_join_stores_no_rows_after_the_other_input_ends() {
    let model = Model::new(FULL_OUTER, false, bounds(0, 5));
    let mut driver = model.driver(QueryMode::OneTime, BUDGET_BYTES);
    driver.send(RIGHT, [(vec![3, 7, 0], 1, 0), (vec![i64::MAX, 7, 0], 1, 0)]);
    driver.advance(&[Progress::START, Progress::END]);
    let memory = driver.operator.memory_bytes();
    driver.send(LEFT, (0..1000).map(|time| (vec![time, 7, 0], 1, 0)));
    assert_eq!(driver.output().len(), 1000);
    assert_eq!(driver.operator.memory_bytes(), memory);
    driver.advance(&[Progress::END; 2]);
    assert_eq!(driver.output(), [(vec![NULL, NULL, NULL, i64::MAX, 7, 0], 1, 0)]);
}
