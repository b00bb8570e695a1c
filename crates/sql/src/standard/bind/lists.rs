//! Binds `UNNEST`, set-returning functions and `VALUES`, which turn arrays into rows.

use super::scope::{Field, Scope};
use super::{Binder, Selection};
use crate::datum::Datum;
use crate::error::Result;
use crate::functions::set_columns;
use crate::parser::syntax::{Expr, FromSource, LIST, Location};
use crate::standard::graph::{RelationId, Role, Step, TableFunction};
use crate::standard::{error_at, with_location};
use crate::types::SqlType;

impl Binder<'_> {
    /// Binds `UNNEST`. If `pads`, an empty array gives one row of NULLs.
    pub(super) fn unnest_calls(
        &mut self,
        source: &FromSource,
        arrays: &[Expr],
        has_ordinality: bool,
        pads: bool,
        scope: Scope<'_>,
    ) -> Result<(Vec<TableFunction>, Vec<Field>)> {
        // As in PostgreSQL, the alias also names the only column.
        let name =
            &if arrays.len() == 1 { source.alias.clone() } else { self.graph.folded("UNNEST") };
        let mut named = Vec::new();
        for array in arrays {
            if let Expr::Call(function, arguments) = array
                && let Some(columns) = set_columns(function)
            {
                let arguments = arguments.iter().map(|value| self.resolve_scalar(value, scope));
                let arguments: Vec<_> = arguments.collect::<Result<_>>()?;
                for (column, function) in columns {
                    let name =
                        if column.is_empty() { name.clone() } else { self.graph.folded(column) };
                    named.push((name, Expr::call(&function, arguments.clone())));
                }
                continue;
            }
            named.push((name.to_owned(), self.resolve_scalar(array, scope)?));
        }
        let has_one_column = named.len() == 1;
        if has_ordinality {
            let lengths =
                named.iter().map(|(_, array)| Expr::call("ARRAY_LENGTH", [array.clone()]));
            let longest = Expr::call("GREATEST", lengths.collect::<Vec<_>>());
            named.push((
                self.graph.folded("ORDINALITY"),
                Expr::call("ARRAY_SERIES", [bigint(1), longest]),
            ));
        }
        let mut calls = Vec::new();
        let mut fields = Vec::new();
        for (name, array) in named {
            let call = self.explode(&name, array, source.location)?;
            let source = source.alias.clone();
            fields.push(Field { source, name, column: call.result, ..Field::default() });
            calls.push(call);
        }
        if pads {
            calls.push(self.explode("ROW", Expr::Array(vec![bigint(0)]), source.location)?);
        }
        rename(&mut fields, &source.columns, source.location)?;
        if has_one_column && !has_ordinality && fields[0].name != source.alias {
            fields[0].synonym = Some(source.alias.clone());
        }
        Ok((calls, fields))
    }

    pub(super) fn values(&mut self, rows: &[Vec<Expr>], location: Location) -> Result<Selection> {
        let width = rows[0].len();
        if rows.iter().any(|row| row.len() != width) {
            return Err(error_at(
                location,
                "All rows of VALUES must have the same number of columns.",
            ));
        }
        let scope = Scope { clause: "VALUES", fields: &[], items: &[], location };
        let mut calls = Vec::new();
        let mut fields = Vec::new();
        for index in 0..width {
            let mut values: Vec<_> = rows
                .iter()
                .map(|row| self.resolve_scalar(&row[index], scope))
                .collect::<Result<_>>()?;
            let is_untyped = values.iter().all(|value| self.graph.type_of(value) == Ok(None));
            if is_untyped {
                values[0] = Expr::Cast(Box::new(Expr::Literal(Datum::Null)), SqlType::String);
            }
            let name = self.graph.folded(&format!("COLUMN{}", index + 1));
            let call = self.explode(&name, Expr::call(LIST, values), location)?;
            if is_untyped {
                self.graph.columns[call.result].role = Role::UntypedNull;
            }
            fields.push(Field { name, column: call.result, ..Field::default() });
            calls.push(call);
        }
        let row = self.graph.add(Step::SingleRow, Vec::new(), location)?;
        Ok(Selection::new(self.add_table_functions(row, calls, location)?, fields))
    }

    /// Returns a call that gives a row for each element.
    fn explode(&mut self, name: &str, array: Expr, location: Location) -> Result<TableFunction> {
        let kind = self.graph.type_of(&array).map_err(|error| with_location(location, error))?;
        let Some(SqlType::Array(element)) = &kind else {
            return Err(error_at(
                location,
                format!("UNNEST needs an array, but got {}.", self.graph.text(&array)),
            ));
        };
        let result = self.graph.add_column(name, SqlType::clone(element), Role::Plain);
        self.graph.inherit_details(result, &array);
        let planner = self.graph.planner;
        let function =
            planner.functions.resolve_table_function("EXPLODE", &[kind], planner.rules)?;
        Ok(TableFunction { arguments: vec![array], body: function.body, result })
    }

    pub(super) fn add_table_functions(
        &mut self,
        input: RelationId,
        mut calls: Vec<TableFunction>,
        location: Location,
    ) -> Result<RelationId> {
        let input =
            self.attach_subqueries(input, calls.iter_mut().flat_map(|call| &mut call.arguments))?;
        self.graph.add(Step::TableFunctions(calls), vec![input], location)
    }
}

/// Gives the leading visible fields the names of a column list.
pub(super) fn rename(fields: &mut [Field], names: &[String], location: Location) -> Result<()> {
    let mut visible: Vec<_> = fields.iter_mut().filter(|field| !field.is_hidden).collect();
    if names.len() > visible.len() {
        let message = format!(
            "The column list has {} names, but there are only {} columns.",
            names.len(),
            visible.len()
        );
        return Err(error_at(location, message));
    }
    for (field, name) in visible.iter_mut().zip(names) {
        field.name.clone_from(name);
        field.synonym = None;
    }
    Ok(())
}

fn bigint(number: i64) -> Expr {
    Expr::Literal(Datum::Bigint(number))
}
