//! `TUMBLE`, `HOP` and `SESSION`, and the grouping and ranking of their results.

use super::select::into_query;
use super::timed::WATERMARK;
use super::{Generator, Relation, Shape};
use crate::construct::Construct;
use crate::dialect::{either, list};
use crate::expression::{Column, Time};
use crate::random::Choices;
use crate::source::Kind;
use crate::value::Type;

#[derive(Clone, Copy)]
pub(super) enum Windows {
    Fixed { slide_ms: i64, size_ms: i64 },
    Sessions { gap_ms: i64 },
}

impl Generator<'_> {
    /// Generates a stream of closed windows.
    pub(super) fn window_result(&mut self, depth: u32) -> Option<Relation> {
        if depth == 0 || self.rng.one_in(2) {
            let (input, groups) = self.window_function(depth)?;
            return self.group_windows(depth, input, groups);
        }
        let mut input = self.window_input(depth)?;
        if self.rng.one_in(2) {
            self.add_operator(Construct::RegroupedWindows, &mut input);
            return self.group_windows(depth, input, Vec::new());
        }
        self.add_operator(Construct::RankedWindows, &mut input);
        let input = self.choose_columns(self.filter(input), Shape::Stream);
        let bounds = input.window_bounds()?;
        let others = (0..input.columns.len()).filter(|index| !bounds.contains(index));
        let others = self.rng.sample(others, self.rng.index(2));
        let partition = self.rng.sample(others.into_iter().chain(bounds), usize::MAX);
        let order = self.rank_order(&input, None);
        let ranked = self.numbered(input, &partition, &order);
        let ranked = self.keep_first(ranked, self.rng.pick(&[1, 2, 3]));
        Some(into_query("SELECT", self.choose_columns(ranked, Shape::Stream)))
    }

    /// Generates a window result as a subquery.
    pub(super) fn window_input(&mut self, depth: u32) -> Option<Relation> {
        let query = self.window_result(depth.saturating_sub(1))?;
        Some(self.subquery_or_name(query))
    }

    /// Groups by both window bounds, by `groups`, and perhaps by further expressions.
    fn group_windows(
        &mut self,
        depth: u32,
        mut input: Relation,
        mut groups: Vec<Column>,
    ) -> Option<Relation> {
        let bounds = input.window_bounds()?.map(|index| input.columns[index].clone());
        let is_bound = |column: &Column| bounds.iter().any(|bound| bound.text == column.text);
        if input.columns.len() > 2 && !self.rng.one_in(5) {
            input.columns.retain(|column| !is_bound(column));
        }
        input.columns.iter_mut().chain(&mut groups).for_each(|column| column.time = None);
        let is_qualified = bounds[0].text.starts_with(&input.alias);
        let input =
            if is_qualified { self.filter_or_test(depth, input)? } else { self.filter(input) };
        if groups.is_empty() {
            groups = self.different_expressions(&input.columns, self.rng.pick(&[0, 1, 1, 2]));
            groups.retain(|column| !is_bound(column));
        }
        let all = self.rng.sample(groups.into_iter().chain(bounds), usize::MAX);
        let output = self.group(input, &all, Shape::Stream);
        Some(into_query("SELECT", Relation { kind: Kind::Stream, ..output }))
    }

    /// Returns a `FROM` clause with a window function, and usually its partition columns.
    fn window_function(&mut self, depth: u32) -> Option<(Relation, Vec<Column>)> {
        let (name, mut input) = self.named_stream(depth)?;
        let alias = input.alias.clone();
        let qualifier = format!("{alias}.");
        let unqualified = |column: &Column| column.text.replace(&qualifier, "");
        let time = unqualified(&self.time_column(&input)?);
        let mut partition = Vec::new();
        let (construct, call, rows) = match self.windows() {
            Windows::Fixed { slide_ms, size_ms } => {
                let arguments =
                    format!("TABLE {name}, DESCRIPTOR({time}), {}", self.interval(slide_ms));
                let rows = fixed_windows(&name, &time, slide_ms, size_ms);
                if slide_ms == size_ms {
                    (Construct::Tumble, format!("TUMBLE({arguments})"), rows)
                } else {
                    (Construct::Hop, format!("HOP({arguments}, {})", self.interval(size_ms)), rows)
                }
            }
            Windows::Sessions { gap_ms } => {
                partition = self.rng.sample(input.plain_columns(), self.rng.pick(&[1, 1, 1, 2]));
                let columns =
                    list(partition.iter().map(|index| unqualified(&input.columns[*index])));
                let by = match partition.len() {
                    0 => return None,
                    1 => columns.clone(),
                    _ => format!("({columns})"),
                };
                let gap = self.interval(gap_ms);
                let call =
                    format!("SESSION(TABLE {name} PARTITION BY {by}, DESCRIPTOR({time}), {gap})");
                (Construct::Session, call, sessions(&name, &time, &columns, gap_ms))
            }
        };
        self.add_operator(construct, &mut input);
        input.columns.iter_mut().for_each(|column| column.time = None);
        for (name, time) in [("window_start", Time::WindowStart), ("window_end", Time::WindowEnd)] {
            let column = Column::new(format!("{qualifier}{name}"), Type::Timestamp);
            input.columns.push(Column { time: Some(time), ..column });
        }
        let mut function = format!("TABLE({call})");
        if self.rng.one_in(2) {
            function += &format!(" {alias}");
        } else {
            input.omit_qualifiers();
        }
        input.text = either(&function, &format!("({rows}) {alias}"));
        if self.rng.one_in(4) {
            partition.clear();
        }
        let groups = partition.iter().map(|index| input.columns[*index].clone()).collect();
        Some((input, groups))
    }

    /// Generates a source or a `WITH` name, because a window function does not take a subquery.
    fn named_stream(&mut self, depth: u32) -> Option<(String, Relation)> {
        let input = self.input(depth, Shape::Stream)?;
        let Some(subquery) = input.text.strip_prefix('(') else {
            return Some((input.text.split(' ').next()?.to_owned(), input));
        };
        let name = self.new_name("W");
        let text = subquery.rsplit_once(')')?.0.to_owned();
        self.named.push((name.clone(), Relation { text, ..input.clone() }));
        Some((name, input))
    }

    /// Usually repeats the previous windows, so that a join of their results has matches.
    fn windows(&mut self) -> Windows {
        if let Some(windows) = self.windows
            && !self.sometimes_uses(5, Construct::DifferentWindows)
        {
            return windows;
        }
        let slide_ms = self.rng.pick(&[1000, 1000, 2000, 2000, 3000, 7000, 60_000]);
        *self.windows.insert(match self.rng.below(6) {
            0 | 1 => Windows::Sessions { gap_ms: self.rng.pick(&[1000, 2000, 4000]) },
            2 => Windows::Fixed { slide_ms, size_ms: slide_ms * self.rng.pick(&[2, 3, 4]) },
            3 => Windows::Fixed { slide_ms, size_ms: slide_ms + 1000 },
            _ => Windows::Fixed { slide_ms, size_ms: slide_ms },
        })
    }
}

/// For SQLite, repeats each row for each closed window that contains it.
fn fixed_windows(name: &str, time: &str, slide_ms: i64, size_ms: i64) -> String {
    let start = format!("({time} / {slide_ms} - column1) * {slide_ms}");
    format!(
        "SELECT *, {start} AS window_start, {start} + {size_ms} AS window_end \
         FROM {name}, (VALUES (0), (1), (2), (3)) \
         WHERE {time} < window_end AND window_end <= {WATERMARK}"
    )
}

/// For SQLite, selects the rows of closed sessions, which it numbers by counting the gaps.
fn sessions(name: &str, time: &str, partition: &str, gap_ms: i64) -> String {
    let ordered = format!("OVER (PARTITION BY {partition} ORDER BY {time})");
    let session = format!("OVER (PARTITION BY {partition}, SESSION)");
    format!(
        "SELECT * FROM (SELECT *, MIN({time}) {session} AS window_start, \
         MAX({time}) {session} + {gap_ms} AS window_end \
         FROM (SELECT *, TOTAL(IS_FIRST) {ordered} AS SESSION \
         FROM (SELECT *, {time} - LAG({time}) {ordered} > {gap_ms} AS IS_FIRST FROM {name}))) \
         WHERE window_end < {WATERMARK}"
    )
}
