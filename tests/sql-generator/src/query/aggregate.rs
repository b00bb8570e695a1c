//! Aggregates, with and without ksqlDB's `WINDOW` clause.

use super::select::into_query;
use super::{Generator, Relation, Shape};
use crate::construct::Construct;
use crate::dialect::{clause, each, either, list, wrap_for_flink};
use crate::expression::{Column, Expressions};
use crate::random::Choices;
use crate::source::{Kind, Window};
use crate::value::Type;

/// A call to an aggregate function.
pub(super) struct Call {
    pub name: &'static str,
    pub argument: String,
    pub is_distinct: bool,
    /// The `FILTER` clause, or nothing.
    pub filter: String,
    pub kind: Type,
    pub is_widened: bool,
}

impl Call {
    pub fn is_extreme(&self) -> bool {
        matches!(self.name, "MIN" | "MAX")
    }

    pub fn column(&self) -> Column {
        let Self { name, argument, filter, .. } = self;
        let distinct = if self.is_distinct { "DISTINCT " } else { "" };
        // In Flink, an average has the type of its argument.
        let argument = match self.name {
            "AVG" => wrap_for_flink("CAST(", argument, " AS DOUBLE)"),
            _ => argument.clone(),
        };
        let text = format!("{name}({distinct}{argument}){filter}");
        Column { is_widened: self.is_widened, ..Column::new(text, self.kind) }
    }
}

impl Generator<'_> {
    pub(super) fn aggregate(&mut self, depth: u32, shape: Shape) -> Option<Relation> {
        let input = self.joined_inputs(depth, self.any_shape())?;
        let mut input = self.filter_or_test(depth, input)?;
        let groups = self.different_expressions(&input.columns, self.rng.pick(&[0, 1, 1, 1, 2, 2]));
        if !input.gives_table(&groups) {
            return None;
        }
        if groups.is_empty() {
            self.uses(Construct::GlobalAggregate);
            input.estimated_rows = 1;
        }
        Some(into_query("SELECT", self.group(input, &groups, "", shape)))
    }

    pub(super) fn windowed_aggregate(&mut self, depth: u32, window: Window) -> Option<Relation> {
        let mut output = match window {
            Window::Time => self.time_windows(depth)?,
            Window::Session => self.sessions(depth)?,
        };
        output.keeps_keys &= window == Window::Time;
        Some(into_query("SELECT", output))
    }

    /// SQLite repeats each row for each window that contains it.
    fn time_windows(&mut self, depth: u32) -> Option<Relation> {
        let mut input = self.joined_inputs(depth, Shape::Stream)?;
        let advance = self.rng.pick(&[500, 2000, 5000]);
        let size = advance * self.rng.pick(&[2, 2, 3, 6]) / 2;
        let window = if size == advance {
            self.uses(Construct::TumblingWindow);
            format!("TUMBLING (SIZE {size} MILLISECONDS")
        } else {
            self.uses(Construct::HoppingWindow);
            format!("HOPPING (SIZE {size} MILLISECONDS, ADVANCE BY {advance} MILLISECONDS")
        };
        let grace = if self.timing.is_some() {
            // A grace period would replace the watermark delay.
            ""
        } else if self.sometimes_uses(3, Construct::ZeroGracePeriod) {
            ", RETENTION 1 DAY, GRACE PERIOD 0 SECONDS"
        } else {
            self.rng.pick(&["", ", GRACE PERIOD 1 HOUR"])
        };
        let time = format!("{}.ROWTIME", input.alias);
        let start = format!("({time} / {advance} - HOPS.column1) * {advance}");
        let end = format!("{start} + {size}");
        input.text += &either(
            &format!(" WINDOW {window}{grace})"),
            &format!(" JOIN (VALUES (0), (1), (2)) HOPS ON {time} < {end}"),
        );
        let input = self.filter(input);
        let groups = self.different_expressions(&input.columns, 1 + self.rng.index(2));
        let mut output = self.group(input, &groups, &format!(", {start}"), Shape::KeyedTable);
        output.columns.extend(bounds(&start, &end));
        Some(output)
    }

    /// SQLite numbers a group's sessions by counting the gaps before each row.
    fn sessions(&mut self, depth: u32) -> Option<Relation> {
        self.uses(Construct::SessionWindow);
        let mut input = self.single_input(depth, Shape::Stream)?;
        let gap = self.rng.pick(&[300, 1000, 3000]);
        input.text += &either(&format!(" WINDOW SESSION ({gap} MILLISECONDS)"), "");
        let mut input = self.filter(input);
        let groups = self.different_expressions(&input.columns, 1 + self.rng.index(2));
        let partition = list(groups.iter().map(|group| group.text.clone()));
        let over = format!("OVER (PARTITION BY {partition} ORDER BY ROWTIME)");
        let Relation { text, alias, .. } = &input;
        let numbered = format!(
            "(SELECT *, TOTAL(IS_FIRST) {over} AS SESSION FROM (SELECT *, \
             ROWTIME - LAG(ROWTIME) {over} > {gap} AS IS_FIRST FROM {text}) {alias}) {alias}"
        );
        let bounds = bounds(&format!("MIN({alias}.ROWTIME)"), &format!("MAX({alias}.ROWTIME)"));
        input.text = either(text, &numbered);
        let mut output = self.group(input, &groups, ", SESSION", Shape::KeyedTable);
        output.columns.extend(bounds);
        Some(output)
    }

    /// Chooses the select list and appends `GROUP BY` and `HAVING`. SQLite also groups by `window`.
    pub(super) fn group(
        &mut self,
        input: Relation,
        groups: &[Column],
        window: &str,
        shape: Shape,
    ) -> Relation {
        let mut scope = groups.to_vec();
        for _ in 0..=self.rng.below(4) {
            scope.push(self.call(&input.columns).column());
        }
        let grouped = Relation {
            kind: Kind::Table,
            columns: scope.clone(),
            key: Some((0..groups.len()).collect()),
            keeps_keys: input.kind == Kind::Stream,
            ..input
        };
        let mut output = self.choose_columns(grouped, shape);
        let items = groups.iter().map(|group| {
            self.uses(Construct::GroupBy);
            match output.columns.iter().position(|column| column.text == group.text) {
                Some(index) if self.rng.one_in(4) => {
                    let position = (index + 1).to_string();
                    each(&position, &position, &group.text)
                }
                _ => group.text.clone(),
            }
        });
        output.text += &clause("GROUP BY", items);
        output.text += &either("", window);
        if self.sometimes_uses(4, Construct::Having) {
            output.text += " HAVING ";
            output.text += &Expressions::new(self.rng, &scope).condition();
            output.keeps_keys = false;
        }
        // Only the calls that the query contains count as uses.
        let texts = output.columns.iter().map(|column| &column.text).chain([&output.text]);
        for text in texts {
            if text.contains("(DISTINCT ") {
                self.uses(Construct::DistinctAggregate);
            }
            if text.contains(" FILTER (") {
                self.uses(Construct::FilteredAggregate);
            }
        }
        output
    }

    pub(super) fn call(&mut self, scope: &[Column]) -> Call {
        let expressions = Expressions::new(self.rng, scope);
        let argument = expressions.any();
        let is_summable = argument.kind.has_arithmetic() || argument.kind == Type::Decimal;
        let (name, kind) = match self.rng.below(8) {
            0 | 1 if is_summable => ("SUM", argument.kind),
            2 if is_summable => ("AVG", Type::Mean),
            3..6 if argument.kind != Type::Boolean => {
                (self.rng.pick(&["MIN", "MAX"]), argument.kind)
            }
            _ => ("COUNT", Type::Bigint),
        };
        let mut call = Call {
            name,
            argument: argument.text,
            is_distinct: self.rng.one_in(4),
            filter: String::new(),
            kind,
            is_widened: kind.is_integer() && (name == "SUM" || argument.is_widened),
        };
        call.is_distinct |= !self.may_count_rows() && !call.is_extreme();
        if !call.is_distinct && name == "COUNT" && self.rng.one_in(2) {
            "*".clone_into(&mut call.argument);
        }
        if self.rng.one_in(5) {
            call.filter = format!(" FILTER (WHERE {})", expressions.condition());
        }
        if self.timing.is_some() && !call.is_distinct && !call.is_extreme() {
            self.uses(Construct::CountedRows);
        }
        call
    }
}

/// Returns the columns for a window's bounds, given their expressions for SQLite.
fn bounds(start: &str, end: &str) -> [Column; 2] {
    [either("WINDOWSTART", start), either("WINDOWEND", end)]
        .map(|text| Column::new(text, Type::Bigint))
}
