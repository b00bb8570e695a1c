//! Constructs that read a stream in time order: `OVER`, and keeping the first row.

use super::aggregate::Call;
use super::select::{into_query, push_if_new};
use super::timed::WATERMARK;
use super::{Generator, Relation, Shape, column_name};
use crate::construct::Construct;
use crate::dialect::{clause, either, list};
use crate::expression::{Column, Expressions, Time};
use crate::random::Choices;

impl Generator<'_> {
    pub(super) fn first_row(&mut self, depth: u32) -> Option<Relation> {
        let (input, order) = self.ordered_input(depth, Construct::FirstRow, true)?;
        let input = self.choose_columns(input, Shape::KeyedTable);
        let partition = input.key.clone()?;
        let ranked = self.numbered(input, &partition, &order);
        Some(into_query("SELECT", self.choose_columns(self.keep_first(ranked, 1), Shape::Stream)))
    }

    pub(super) fn over(&mut self, depth: u32) -> Option<Relation> {
        let counts_rows = self.rng.one_in(2);
        let (mut input, order) = self.ordered_input(depth, Construct::Over, counts_rows)?;
        let partition = input.key.iter().flatten().map(|index| input.columns[*index].text.clone());
        let window = clause("PARTITION BY", partition) + &order;
        let window = window.trim_start();
        let scope = input.columns.clone();
        let mut calls = Vec::new();
        for _ in 0..=self.rng.below(3) {
            let (column, function) = if counts_rows && self.sometimes_uses(3, Construct::Lag) {
                (self.lag(&scope, window), None)
            } else {
                let frame = self.frame(counts_rows);
                framed_call(&self.call(&scope), &format!("{window}{frame}"))
            };
            if function.is_none() {
                input.columns.push(column.clone());
            }
            calls.push((column, function));
        }
        let mut output = self.choose_columns(input, Shape::Stream);
        for (column, _) in &calls {
            push_if_new(&mut output.columns, column.clone());
        }
        let items = list(output.columns.iter().enumerate().map(|(index, column)| {
            let name = column_name(index);
            match calls.iter().find(|(call, _)| call.text == column.text) {
                Some((_, Some(function))) => {
                    format!("(SELECT {function}(DISTINCT value) FROM json_each({name})) AS {name}")
                }
                _ => name,
            }
        }));
        let mut query = into_query("SELECT", output);
        query.text.insert_str(0, &either("", &format!("SELECT {items}, ROWTIME FROM (")));
        query.text += &either("", ")");
        Some(query)
    }

    /// Returns a filtered `FROM` clause whose key is the partition, and its `ORDER BY` clause.
    ///
    /// Rows with the same time have no defined order. If `needs_order` is true, there are either no
    /// such rows, or no columns that tell them apart.
    fn ordered_input(
        &mut self,
        depth: u32,
        construct: Construct,
        needs_order: bool,
    ) -> Option<(Relation, String)> {
        let mut input = self.joined_inputs(depth, Shape::Stream)?;
        let time = self.time_column(&input)?;
        input.wait_until(&format!("{} < {WATERMARK}", time.text));
        let mut input = self.filter_or_test(depth, input)?;
        self.add_operator(construct, &mut input);
        let order = format!(" ORDER BY {}{}", time.text, self.rng.pick(&["", " ASC"]));
        let mut partition = self.rng.sample(input.plain_columns(), self.rng.pick(&[0, 1, 1, 1, 2]));
        if needs_order && time.time == Some(Time::Source) && !self.rng.one_in(6) {
            self.uses(Construct::UniqueTimes);
        } else if needs_order {
            let columns = partition.iter().map(|index| input.columns[*index].clone());
            input.columns = columns.chain([time]).collect();
            partition = (0..partition.len()).collect();
        }
        Some((Relation { key: Some(partition), ..input }, order))
    }

    fn lag(&self, scope: &[Column], window: &str) -> Column {
        let expressions = Expressions::new(self.rng, scope);
        let Column { text, kind, .. } = expressions.any();
        let arguments =
            [text, self.rng.between(1, 4).to_string(), expressions.with_type(kind).text];
        let arguments = list(arguments.into_iter().take(1 + self.rng.index(3)));
        expressions.derived(format!("LAG({arguments}) OVER ({window})"), kind)
    }

    fn frame(&mut self, counts_rows: bool) -> String {
        let is_rows = counts_rows && self.sometimes_uses(2, Construct::RowsFrame);
        let start = if self.sometimes_uses(4, Construct::UnboundedFrame) {
            if !is_rows && self.rng.one_in(2) {
                return String::new();
            }
            // These ranges outlast the input.
            if !is_rows && self.rng.one_in(2) {
                self.interval(self.rng.pick(&[3_600_000, 86_400_000]))
            } else {
                "UNBOUNDED".to_owned()
            }
        } else if is_rows {
            self.rng.pick(&[0, 1, 2, 5, 70]).to_string()
        } else {
            self.uses(Construct::RangeFrame);
            self.interval(self.rng.pick(&[0, 1000, 2000, 5000, 60_000]))
        };
        format!(
            " {} BETWEEN {start} PRECEDING AND CURRENT ROW",
            if is_rows { "ROWS" } else { "RANGE" }
        )
    }
}

/// SQLite has no `DISTINCT` in a window function. Where it matters, SQLite collects the frame's
/// values instead, and an outer query must apply the returned function to them.
fn framed_call(call: &Call, window: &str) -> (Column, Option<&'static str>) {
    let Call { name, argument, filter, .. } = call;
    let collects = call.is_distinct && !call.is_extreme();
    let function = if collects { "json_group_array" } else { name };
    let column = call.column();
    let text = either(&column.text, &format!("{function}({argument}){filter}"));
    (Column { text: format!("{text} OVER ({window})"), ..column }, collects.then_some(*name))
}
