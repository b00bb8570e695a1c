//! Binds window functions, `WITHIN` and comparisons of time columns.

use super::scope::{Field, Scope};
use super::{Binder, Computed, Level, Selection};
use crate::batch::IntegerKind;
use crate::datum::Datum;
use crate::error::Result;
use crate::parser::syntax::{
    Arithmetic, Comparison, Expr, Location, WindowFunction, WindowKind, Within,
};
use crate::standard::expressions::as_resolved;
use crate::standard::graph::{ColumnId, Role, Step};
use crate::standard::keys::without_duplicates;
use crate::standard::plan::{TimeColumn, Windows};
use crate::standard::time_bounds::difference;
use crate::standard::unsupported;
use crate::types::SqlType;

/// Limits the state that one row creates in a persistent query, which has no memory limit.
const WINDOWS_PER_ROW_MAX: i64 = 10_000;
/// The columns that a window function adds. They replace input columns with the same names.
const BOUND_NAMES: [&str; 2] = ["WINDOW_START", "WINDOW_END"];

impl Binder<'_> {
    pub(super) fn window_function(
        &mut self,
        function: &WindowFunction,
        location: Location,
    ) -> Result<Selection> {
        let kind = function.kind;
        if let WindowKind::Hopping(size, slide) = kind
            && size > slide.saturating_mul(WINDOWS_PER_ROW_MAX)
        {
            let construct = format!("HOP with more than {WINDOWS_PER_ROW_MAX} windows per row");
            return unsupported(location, &construct, "Increase the slide, or reduce the size.");
        }
        let Selection { relation, mut fields, .. } =
            self.source(&function.input, Level::Subquery)?;
        let scope = Scope { clause: kind.function_name(), fields: &fields, items: &[], location };
        let mut computed = Computed::new();
        let mut column = |value: &Expr| {
            let value = self.resolve_scalar(value, scope)?;
            self.column_for(value, &mut computed)
        };
        let time = TimeColumn { column: column(&function.time)?, lag_ms: 0 };
        let partition =
            without_duplicates(function.partition_by.iter().map(column).collect::<Result<_>>()?);
        let input = self.compute(relation, computed, location)?;
        let bound_type = match self.graph.columns[time.column].kind {
            SqlType::LocalTimestamp => SqlType::LocalTimestamp,
            _ if self.graph.is_postgresql() => SqlType::Timestamptz,
            _ => SqlType::Timestamp,
        };
        let bounds = BOUND_NAMES.map(|synonym| {
            let name = self.graph.folded(synonym);
            let column = self.graph.add_column(&name, bound_type.clone(), Role::WindowBound);
            fields.retain(|field| field.name != name);
            let synonym = Some(synonym.to_owned()).filter(|synonym| *synonym != name);
            fields.push(Field { name, synonym, column, ..Field::default() });
            column
        });
        let bound_kind = IntegerKind::from_type(&bound_type).expect("a time is held as an integer");
        let step = Step::Windows {
            windows: Windows { kind, time, bounds: bound_kind },
            partition,
            bounds,
        };
        Ok(Selection::new(self.graph.add(step, vec![input], location)?, fields))
    }

    /// Returns `WITHIN` as a condition on the times of both sides.
    pub(super) fn within(
        &mut self,
        within: Within,
        left: &mut Selection,
        right: &mut Selection,
        location: Location,
    ) -> Result<Expr> {
        let left = Box::new(self.row_time(left, location)?);
        let right = Box::new(self.row_time(right, location)?);
        let [low, high] = [-within.before, within.after]
            .map(|bound| Box::new(Expr::Literal(Datum::Bigint(bound))));
        Ok(Expr::Between(Box::new(Expr::Arithmetic(Arithmetic::Subtract, right, left)), low, high))
    }

    /// Returns the time of a join's input in milliseconds.
    fn row_time(&mut self, side: &mut Selection, location: Location) -> Result<Expr> {
        let is_time = |field: &&Field| self.graph.columns[field.column].role == Role::Time;
        let mut fields: Vec<_> = side.fields.iter().filter(is_time).collect();
        fields.dedup_by_key(|field| &field.source);
        let times = fields.iter().map(|field| self.milliseconds(&Expr::Resolved(field.column)));
        let mut times = times.collect::<Result<Vec<_>>>()?;
        match times.len() {
            0 => unsupported(
                location,
                "WITHIN in a join with a table, or with a subquery that has no time column,",
                "Remove the WITHIN clause, or select the stream's time column unchanged.",
            ),
            1 => Ok(times.remove(0)),
            // As in ksqlDB, a row that joins several streams has the time of the latest.
            _ => {
                let latest = Expr::Call("GREATEST".to_owned(), times);
                let column =
                    self.graph.add_column(self.label(&latest), SqlType::Bigint, Role::Time);
                side.relation = self.compute(side.relation, [(column, latest)].into(), location)?;
                Ok(Expr::Resolved(column))
            }
        }
    }

    /// Rewrites the comparisons of a `BIGINT` time column with a `TIMESTAMP` time column.
    pub(super) fn align_times(&self, condition: &Expr) -> Result<Expr> {
        let compare = |operator, first: &Expr, second: &Expr| -> Result<Expr> {
            let (first, second) = if self.are_mixed_times(first, second) {
                (self.milliseconds(first)?, self.milliseconds(second)?)
            } else {
                (first.clone(), second.clone())
            };
            Ok(Expr::Compare(operator, Box::new(first), Box::new(second)))
        };
        condition.replace(&mut |part| match part {
            Expr::Compare(operator, first, second) if self.are_mixed_times(first, second) => {
                compare(*operator, first, second).map(Some)
            }
            Expr::Between(value, low, high)
                if self.are_mixed_times(value, low) || self.are_mixed_times(value, high) =>
            {
                let low = compare(Comparison::GreaterOrEqual, value, low)?;
                let high = compare(Comparison::LessOrEqual, value, high)?;
                Ok(Some(Expr::And(Box::new(low), Box::new(high))))
            }
            _ => Ok(None),
        })
    }

    fn are_mixed_times(&self, first: &Expr, second: &Expr) -> bool {
        let is_time =
            |id: &ColumnId| matches!(self.graph.columns[*id].role, Role::Time | Role::WindowBound);
        let is_timestamp = |value| self.graph.type_of(value) == Ok(Some(SqlType::Timestamp));
        difference(&as_resolved(first), &as_resolved(second))
            .is_some_and(|(columns, _)| columns.iter().all(is_time))
            && is_timestamp(first) != is_timestamp(second)
    }

    fn milliseconds(&self, time: &Expr) -> Result<Expr> {
        Ok(match self.graph.type_of(time)? {
            Some(SqlType::Timestamp | SqlType::Timestamptz) => {
                Expr::Call("UNIX_TIMESTAMP".to_owned(), vec![time.clone()])
            }
            _ => time.clone(),
        })
    }
}
