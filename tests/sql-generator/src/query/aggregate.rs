//! Aggregates.

use super::select::into_query;
use super::{Generator, Relation, Shape};
use crate::construct::Construct;
use crate::dialect::{clause, each, wrap_for_flink};
use crate::expression::{Column, Expressions};
use crate::source::Kind;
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
        if groups.is_empty() {
            self.uses(Construct::GlobalAggregate);
            input.estimated_rows = 1;
        }
        Some(into_query("SELECT", self.group(input, &groups, shape)))
    }

    /// Chooses the select list and appends `GROUP BY` and `HAVING`.
    pub(super) fn group(&mut self, input: Relation, groups: &[Column], shape: Shape) -> Relation {
        let mut scope = groups.to_vec();
        for _ in 0..=self.rng.below(4) {
            scope.push(self.call(&input.columns).column());
        }
        let grouped = Relation {
            kind: Kind::Table,
            columns: scope.clone(),
            key: Some((0..groups.len()).collect()),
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
        if self.sometimes_uses(4, Construct::Having) {
            output.text += " HAVING ";
            output.text += &Expressions::new(self.rng, &scope).condition();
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

    pub(super) fn call(&self, scope: &[Column]) -> Call {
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
        if !call.is_distinct && name == "COUNT" && self.rng.one_in(2) {
            "*".clone_into(&mut call.argument);
        }
        if self.rng.one_in(5) {
            call.filter = format!(" FILTER (WHERE {})", expressions.condition());
        }
        call
    }
}
