//! Compares windowed aggregates and window assignment with a model that keeps every row.

use std::collections::{BTreeMap, BTreeSet};

use ottla_sim_support::{SeedGuard, SimRng, seeds};

use super::harness::{Harness, NUMBER, Query, TIME, batch};
use super::model::{expected_row, random_query, random_row, select};
use crate::batch::{Batch, IntegerKind};
use crate::datum::{Datum, Row};
use crate::executor::operators::aggregate::{prefix, two_phase};
use crate::executor::operators::table_testing::MeteredContext;
use crate::executor::operators::windows::assign;
use crate::executor::progress::Progress;
use crate::parser::syntax::WindowKind::{Hopping, Session, Tumbling};
use crate::parser::syntax::{SourceKind, WindowClause, WindowKind};
use crate::standard::plan::{QueryMode, TimeColumn, Windowing, Windows};
use crate::types::SqlType;

const GRACE: i64 = 20;
const FIXED: [WindowKind; 4] = [Tumbling(10), Hopping(10, 4), Hopping(10, 5), Hopping(3, 7)];

struct Model<'a> {
    query: &'a Query,
    windowing: Windowing,
    watermark: i64,
    /// The rows with their timestamps.
    rows: Vec<(Row, i64)>,
    /// The indexes of the rows, by grouping values, start and exclusive end.
    windows: BTreeMap<(Row, i64, i64), BTreeSet<usize>>,
    /// For each group, the latest end of a closed session that the operator may have forgotten.
    forgotten_ends: BTreeMap<Row, i64>,
    late_rows: i64,
}

impl<'a> Model<'a> {
    fn new(query: &'a Query) -> Self {
        Self {
            query,
            windowing: query.aggregate.window.expect("windows"),
            watermark: i64::MIN,
            rows: Vec::new(),
            windows: BTreeMap::new(),
            forgotten_ends: BTreeMap::new(),
            late_rows: 0,
        }
    }

    fn kind(&self) -> Option<WindowKind> {
        match self.windowing {
            Windowing::Clause { clause, .. } => Some(clause.kind),
            Windowing::Function(windows) => Some(windows.kind),
            Windowing::Bounds(_) => None,
        }
    }

    fn is_clause(&self) -> bool {
        matches!(self.windowing, Windowing::Clause { .. })
    }

    fn frontier(&self) -> i64 {
        self.watermark.saturating_sub(match self.windowing {
            Windowing::Clause { lag_ms, .. } => lag_ms + GRACE,
            Windowing::Function(Windows { time, .. }) | Windowing::Bounds(time) => time.lag_ms,
        })
    }

    fn is_closed(&self, end: i64) -> bool {
        match self.kind() {
            None | Some(Session(_)) => end < self.frontier(),
            Some(_) => end <= self.frontier(),
        }
    }

    /// A time column can be negative, unlike a timestamp.
    fn random_time(&self, rng: &SimRng, step: i64) -> i64 {
        step * 3 + rng.below(40) as i64 - if self.is_clause() { 0 } else { 50 }
    }

    fn add_random_rows(&mut self, rng: &SimRng, step: i64) -> Batch {
        batch((0..=rng.below(8)).map(|_| {
            let time = self.random_time(rng, step);
            let unrelated = rng.below(1000) as i64;
            let mut row = random_row(rng);
            row.push(Datum::Timestamp(if self.is_clause() { unrelated } else { time }));
            let timestamp = if self.is_clause() { time } else { unrelated };
            let weight = rng.pick(&[1, 1, 2]);
            for _ in 0..weight {
                self.add(&row, time, timestamp);
            }
            (row, weight, timestamp)
        }))
    }

    fn add(&mut self, row: &Row, time: i64, timestamp: i64) {
        let key = select(row, &self.query.aggregate.groups);
        let mut members = BTreeSet::from([self.rows.len()]);
        self.rows.push((row.clone(), timestamp));
        let fixed = |size: i64, slide: i64| {
            (time - size + 1..=time)
                .filter(|start| start % slide == 0 && (*start >= 0 || !self.is_clause()))
                .map(|start| (start, start + size))
                .collect()
        };
        let bounds = match self.kind() {
            None => vec![(time, time)],
            Some(Tumbling(size)) => fixed(size, size),
            Some(Hopping(size, slide)) => fixed(size, slide),
            Some(Session(gap)) => {
                let ends = self.windows.keys().filter(|(other, ..)| *other == key);
                let (closed, open): (Vec<_>, Vec<_>) =
                    ends.map(|(.., end)| *end).partition(|end| self.is_closed(*end));
                if open.is_empty() {
                    let end = self.frontier().saturating_sub(2 * gap + 1);
                    self.forgotten_ends.insert(key.clone(), end);
                }
                if closed.iter().chain(self.forgotten_ends.get(&key)).any(|end| time <= *end) {
                    self.late_rows += 1;
                    return;
                }
                let nearby = self.windows.keys().filter(|(other, start, end)| {
                    (start - gap..=*end).contains(&time) && *other == key && !self.is_closed(*end)
                });
                let mut bounds = (time, time + gap);
                for session in nearby.cloned().collect::<Vec<_>>() {
                    bounds = (bounds.0.min(session.1), bounds.1.max(session.2));
                    members.extend(self.windows.remove(&session).expect("a session"));
                }
                vec![bounds]
            }
        };
        self.late_rows += i64::from(bounds.iter().any(|(_, end)| self.is_closed(*end)));
        for (start, end) in bounds {
            if !self.is_closed(end) {
                self.windows.entry((key.clone(), start, end)).or_default().extend(&members);
            }
        }
    }

    /// Returns the aggregates. The rows of a stream end with their timestamps.
    fn aggregates(&self) -> Vec<Row> {
        let has_updates = matches!(self.windowing, Windowing::Clause { is_final: false, .. });
        let mut results = Vec::new();
        for (&(ref key, start, end), members) in &self.windows {
            if !has_updates && !self.is_closed(end) {
                continue;
            }
            let rows: Vec<_> = members.iter().map(|index| &self.rows[*index].0).collect();
            let mut row = expected_row(self.query, key.clone(), &rows);
            match (self.is_clause(), self.kind()) {
                (true, Some(Session(gap))) => row.extend([start, end - gap].map(Datum::Bigint)),
                (true, _) => row.extend([start, end].map(Datum::Bigint)),
                (false, Some(_)) => row.extend([start, end].map(Datum::Timestamp)),
                (false, None) => {}
            }
            if !self.is_clause() {
                row.push(Datum::Bigint((end - 1).max(0)));
            }
            results.push(row);
        }
        results.sort();
        results
    }

    /// Returns each row of each closed window, with the bounds and the row's timestamp.
    fn assigned_rows(&self) -> Vec<Row> {
        let mut results = Vec::new();
        for (&(_, start, end), members) in &self.windows {
            for index in members.iter().filter(|_| self.is_closed(end)) {
                let (mut row, timestamp) = self.rows[*index].clone();
                row.extend([start, end].map(Datum::Timestamp));
                row.push(Datum::Bigint(timestamp));
                results.push(row);
            }
        }
        results.sort();
        results
    }

    /// Runs a continuous query, in which rows also arrive between two steps of closing windows.
    fn check(
        mut self,
        rng: &SimRng,
        mut partial: Option<Harness>,
        mut harness: Harness,
        expected: fn(&Self) -> Vec<Row>,
    ) {
        for step in 0..40 {
            let mut batches = vec![self.add_random_rows(rng, step)];
            if let Some(partial) = &mut partial {
                partial.process(batches.remove(0));
                partial.process(self.add_random_rows(rng, step));
                batches = partial.flush();
            }
            for batch in batches {
                harness.process(batch);
                harness.interrupt(rng);
            }
            let watermark = rng.pick(&[i64::MIN, self.random_time(rng, step)]);
            self.watermark = self.watermark.max(watermark);
            let has_more = harness.advance(watermark);
            harness.interrupt(rng);
            if !has_more && rng.below(6) == 0 {
                assert_eq!(harness.rows(), expected(&self));
            }
        }
        self.watermark = rng.pick(&[300, i64::MAX]);
        while harness.advance(self.watermark) {
            harness.interrupt(rng);
        }
        harness.save();
        assert_eq!(harness.rows(), expected(&self));
        assert_eq!(harness.late_rows(), self.late_rows);
        let counters = [prefix::SEQUENCE, prefix::WATERMARK, prefix::ROW_NUMBER];
        for key in harness.context.state.entries.keys() {
            let is_longest = key[..] == [prefix::ROW_NUMBER, 0];
            assert!(
                is_longest || key.len() == 1 && counters.contains(&key[0]),
                "{key:?} was not removed"
            );
        }
    }

    /// Runs a query whose watermark advances only at the end of the input.
    fn check_once(mut self, rng: &SimRng, mut harness: Harness, expected: fn(&Self) -> Vec<Row>) {
        for step in 0..10 {
            harness.process(self.add_random_rows(rng, step * 4));
            assert!(!harness.advance(i64::MIN));
        }
        self.watermark = i64::MAX;
        while harness.advance(i64::MAX) {}
        assert_eq!(harness.rows(), expected(&self));
    }
}

fn random_windows(rng: &SimRng) -> Windows {
    let kind = rng.pick(&[rng.pick(&FIXED), Session(rng.below(8) as i64)]);
    let time = TimeColumn { column: TIME, lag_ms: rng.pick(&[-1, 0, 15]) };
    Windows { kind, time, bounds: IntegerKind::Timestamp }
}

fn windowed_query(rng: &SimRng, windowing: Windowing) -> Query {
    let mut query = random_query(rng, SourceKind::Stream);
    if matches!(windowing, Windowing::Bounds(_)) {
        query.aggregate.groups.push(TIME);
    }
    query.aggregate.window = Some(windowing);
    query
}

#[test]
fn aggregates_match_the_model() {
    for seed in seeds(150) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let windows = random_windows(&rng);
        let clause = WindowClause { kind: windows.kind, retention: None, grace: Some(GRACE) };
        let lag_ms = windows.time.lag_ms;
        let windowing = match rng.below(7) {
            0 => Windowing::Bounds(windows.time),
            1 | 2 => Windowing::Function(windows),
            _ => Windowing::Clause { clause, is_final: rng.below(2) == 0, lag_ms },
        };
        let mut query = windowed_query(&rng, windowing);
        query.call(rng.pick(&["EARLIEST_BY_OFFSET", "LATEST_BY_OFFSET"]), &[NUMBER]);
        let harness = query.start(rng.pick(&[QueryMode::Persistent, QueryMode::Push]));
        Model::new(&query).check(&rng, None, harness, Model::aggregates);
        Model::new(&query).check_once(&rng, query.start(QueryMode::OneTime), Model::aggregates);
    }
}

#[test]
fn two_phases_match_the_model() {
    for seed in seeds(30) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let windows = Windows { kind: rng.pick(&FIXED), ..random_windows(&rng) };
        let function = Windowing::Function(windows);
        let windowing = rng.pick(&[function, function, function, Windowing::Bounds(windows.time)]);
        let query = windowed_query(&rng, windowing);
        let (partial, merge) = query.start_phases();
        Model::new(&query).check(&rng, Some(partial), merge, Model::aggregates);
    }
}

#[test]
fn assigned_rows_match_the_model() {
    for seed in seeds(80) {
        let _guard = SeedGuard(seed);
        let rng = SimRng::new(seed);
        let windows = random_windows(&rng);
        let query = windowed_query(&rng, Windowing::Function(windows));
        let mut output = query.input.clone();
        output.columns.extend(["START", "END"].map(|name| (name.to_owned(), SqlType::Timestamp)));
        let start = || Harness::new(&query, assign(windows, &query.aggregate.groups, &output));
        Model::new(&query).check_once(&rng, start(), Model::assigned_rows);
        if matches!(windows.kind, Session(_)) {
            Model::new(&query).check(&rng, None, start(), Model::assigned_rows);
        }
    }
}

fn count_query(kind: WindowKind) -> Query {
    let mut query = Query::new(SourceKind::Stream, &[]);
    query.call("COUNT", &[]);
    let time = TimeColumn { column: TIME, lag_ms: 0 };
    let windows = Windows { kind, time, bounds: IntegerKind::Timestamp };
    query.aggregate.window = Some(Windowing::Function(windows));
    query
}

fn rows_at(times: impl IntoIterator<Item = i64>) -> Batch {
    batch(times.into_iter().map(|time| {
        let mut row = vec![Datum::Null; TIME];
        row.push(Datum::Timestamp(time));
        (row, 1, time)
    }))
}

#[test]
fn slices_are_combined_until_the_watermark_reaches_a_window_bound() {
    let (mut partial, mut merge) = count_query(Hopping(25, 10)).start_phases();
    partial.advance(0);
    partial.process(rows_at(0..20));
    partial.advance(4);
    assert!(partial.context.emitted.is_empty());
    partial.advance(5);
    let slices = partial.context.emitted.remove(0);
    assert_eq!(slices.len(), 4);
    merge.process(slices);
    assert!(!partial.operator.has_deferred() && !merge.operator.has_deferred());
}

#[test]
fn sessions_and_window_clauses_have_one_phase() {
    let clause = super::distinct_count(SourceKind::Stream, Some(Tumbling(10)));
    for query in [count_query(Session(10)), clause] {
        assert!(two_phase(&query.aggregate, &query.input, &query.output()).is_none());
    }
}

#[test]
fn row_that_touches_a_closed_session_is_late() {
    for has_timer_fired in [false, true] {
        let mut harness = count_query(Session(5)).start(QueryMode::Persistent);
        harness.process(rows_at([0, 10, 20, 100]));
        while harness.advance(110) && has_timer_fired {}
        harness.process(rows_at([105, 108, 103, 106, 112, 117, 122]));
        while harness.advance(125) {}
        harness.process(rows_at([104, 107]));
        while harness.advance(200) {}
        let rows = harness.rows();
        let sessions: Vec<Vec<_>> =
            rows[3..].iter().map(|row| row.iter().filter_map(Datum::as_i64).collect()).collect();
        assert_eq!(sessions, [[1, 100, 105, 104], [6, 106, 127, 126]]);
        assert_eq!(harness.late_rows(), 3);
    }
}

#[test]
fn closing_keeps_up_with_input_that_opens_many_windows_per_step() {
    let mut harness = count_query(Tumbling(1)).start(QueryMode::Push);
    for start in (0..1000).step_by(100) {
        harness.process(rows_at(start..start + 100));
        harness.advance(start + 100);
    }
    assert!(harness.rows().len() >= 900);
}

#[test]
fn end_of_input_closes_windows_at_the_highest_time() {
    for (kind, windows) in [(Tumbling(10), 1), (Hopping(10, 5), 2), (Session(10), 1)] {
        let mut harness = count_query(kind).start(QueryMode::Push);
        harness.process(rows_at([i64::MAX]));
        while harness.advance(i64::MAX) {}
        assert_eq!(harness.rows().len(), windows);
    }
}

#[test]
fn windows_that_open_and_close_between_saves_need_no_state_access() {
    let mut operator = count_query(Hopping(10, 2)).start(QueryMode::Persistent).operator;
    let context = &mut MeteredContext::default();
    for end in [1000, 2000, 3000] {
        operator.process(0, rows_at(end - 1000..end), context).expect("process");
        let progress = Progress { watermark: end, ..Progress::START };
        while operator.advance(&[progress], context).expect("advance") {}
        operator.save(context).expect("save");
        operator.evict();
    }
    let cost = &context.cost;
    assert!(cost.gets + cost.puts + cost.scans < 60, "{cost:?}");
}
