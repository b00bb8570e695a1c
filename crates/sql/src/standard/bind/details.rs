//! Carries the details of PostgreSQL's types, such as `varchar`, from one query to another.

use super::{Binder, Computed, Selection};
use crate::error::Result;
use crate::parser::syntax::{Expr, Location};
use crate::standard::graph::ColumnId;
use crate::types::SqlType;

impl Binder<'_> {
    /// Returns true if one operand is a `CHAR` and the other is a `VARCHAR`, which PostgreSQL
    /// compares as two `CHAR`s.
    pub(super) fn compares_padded(&self, left: &Expr, right: &Expr) -> bool {
        let kind = |value: &Expr| self.graph.type_of(value).ok().flatten();
        [(left, right), (right, left)].into_iter().any(|(varying, padded)| {
            self.graph.details_of(varying).is_varchar
                && kind(varying) == Some(SqlType::String)
                && matches!(kind(padded), Some(SqlType::Char(_)))
        })
    }

    /// Converts a subquery's column and the value that is compared with it to `CHAR`, if PostgreSQL
    /// does. Returns the column.
    pub(super) fn align_strings(
        &mut self,
        value: &mut Option<Expr>,
        selection: &mut Selection,
        column: ColumnId,
        location: Location,
    ) -> Result<ColumnId> {
        let selected = Expr::Resolved(column);
        let Some(compared) = value.take_if(|value| self.compares_padded(value, &selected)) else {
            return Ok(column);
        };
        let padded = Some(&SqlType::Char(0));
        *value = Some(self.convert(compared, padded)?);
        let mut computed = Computed::new();
        let column = self.column_for(self.convert(selected, padded)?, &mut computed)?;
        selection.relation = self.compute(selection.relation, computed, location)?;
        Ok(column)
    }

    /// Gives a value the details of a column's type.
    pub(super) fn with_details_of(&self, column: ColumnId, value: Expr) -> Expr {
        let column = &self.graph.columns[column];
        if self.graph.details_of(&value).for_type(&column.kind) == column.details {
            value
        } else {
            column.details.apply_to(value)
        }
    }
}
