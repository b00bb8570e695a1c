//! Expands the `SELECT` list and names its columns.

use std::collections::BTreeSet;

use super::scope::{Field, Scope};
use super::{Binder, Level};
use crate::catalog::WINDOW_COLUMNS;
use crate::error::Result;
use crate::names;
use crate::parser::syntax::{Expr, Query, SelectItem};
use crate::standard::error_at;
use crate::types::SqlType;

/// Maximum number of columns in a `SELECT` list. Each level of `SELECT *, *` doubles it.
const ITEMS_MAX: usize = 4096;

/// A column of the `SELECT` list.
pub(super) struct Item {
    pub expression: Expr,
    pub name: String,
    /// See [`Field::synonym`].
    pub synonym: Option<String>,
}

impl Binder<'_> {
    pub(super) fn items(
        &mut self,
        query: &Query,
        scope: Scope<'_>,
        level: Level,
    ) -> Result<Vec<Item>> {
        let input_names: BTreeSet<_> = scope.fields.iter().map(|field| &field.name).collect();
        let mut generated = (0..usize::MAX)
            .map(|index| format!("KSQL_COL_{index}"))
            .filter(|name| !input_names.contains(name));
        let mut items: Vec<Item> = Vec::new();
        for item in &query.items {
            match item.reinterpreted(&self.names(scope)).as_ref().unwrap_or(item) {
                SelectItem::Star(source, location) => {
                    let scope = Scope { location: *location, ..scope };
                    items.extend(self.star(query, source.as_deref(), scope, level)?);
                }
                SelectItem::Fields(structure) => {
                    items.extend(self.struct_fields(structure, scope)?)
                }
                SelectItem::Expression(Expr::Column(source, name, location), None)
                    if let Some(field) = scope.field(source.as_deref(), name, *location)? =>
                {
                    let has_own_name = location.is_folded && names::are_similar(&field.name, name);
                    let name = if has_own_name { &field.name } else { name };
                    let is_shared = !self.graph.is_postgresql()
                        && scope.fields.iter().any(|other| {
                            other.name == *name
                                && other.column != field.column
                                && other.source != field.source
                        });
                    items.push(column_item(field, name, is_shared, level));
                }
                SelectItem::Expression(expression @ Expr::Field(_, name), None)
                    if self.graph.is_postgresql() =>
                {
                    let expression = self.resolve(expression, scope)?;
                    let name = self.field_spelling(&expression).unwrap_or_else(|| name.clone());
                    items.push(Item { expression, name, synonym: None });
                }
                SelectItem::Expression(expression, alias) => {
                    let name = alias.clone().or_else(|| match expression {
                        Expr::Field(_, field) => {
                            let numbered = (1..usize::MAX).map(|index| format!("{field}_{index}"));
                            let taken: BTreeSet<_> = items.iter().map(|item| &item.name).collect();
                            std::iter::once(field.clone())
                                .chain(numbered)
                                .find(|name| !input_names.contains(name) && !taken.contains(name))
                        }
                        Expr::Column(_, name, _) => Some(name.clone()),
                        _ => generated.next(),
                    });
                    let name = name.expect("some numbered name is unused");
                    // PostgreSQL names a call's column after the function.
                    let is_unnamed = alias.is_none() && self.graph.is_relational();
                    let synonym = function_name(expression).filter(|_| is_unnamed).cloned();
                    items.push(Item {
                        expression: self.resolve(expression, scope)?,
                        name,
                        synonym,
                    });
                }
            }
            if items.len() > ITEMS_MAX {
                let message =
                    format!("The query is too large. A SELECT may have {ITEMS_MAX} columns.");
                return Err(error_at(query.location, message));
            }
        }
        Ok(items)
    }

    fn star(
        &self,
        query: &Query,
        source: Option<&str>,
        scope: Scope<'_>,
        level: Level,
    ) -> Result<Vec<Item>> {
        let source = source.map(|source| scope.alias(source));
        let is_postgresql = self.graph.is_postgresql();
        let fields: Vec<_> = scope
            .fields
            .iter()
            .filter(|field| {
                !field.is_hidden && source.map_or(!field.is_merged, |source| field.source == source)
            })
            .collect();
        let mut items = Vec::new();
        for field in &fields {
            let is_repeated = || {
                fields.iter().any(|other| {
                    other.source == field.source
                        && other.name == field.name
                        && other.column != field.column
                })
            };
            let name = field
                .synonym
                .as_ref()
                .filter(|_| !is_postgresql && is_repeated())
                .unwrap_or(&field.name);
            items.push(column_item(field, name, !is_postgresql && query.has_join(), level));
        }
        if level == Level::Outermost && self.graph.is_persistent_ksqldb() {
            items.retain(|item| !WINDOW_COLUMNS.contains(&&item.name[..]));
        }
        if items.is_empty() {
            let message = match source {
                Some(source) => format!("'{source}' is not a valid stream/table name or alias."),
                None => "SELECT * needs a FROM clause with columns to select.".to_owned(),
            };
            return Err(error_at(scope.location, message));
        }
        Ok(items)
    }

    /// Returns the name that a struct has for the field that an expression reads.
    fn field_spelling(&self, expression: &Expr) -> Option<String> {
        let Expr::Field(structure, name) = expression else { return None };
        let Ok(Some(SqlType::Struct(mut fields))) = self.graph.type_of(structure) else {
            return None;
        };
        let index = names::find(name, fields.iter().map(|(name, _)| &name[..]))?;
        Some(fields.swap_remove(index).0)
    }

    fn struct_fields(&mut self, structure: &Expr, scope: Scope<'_>) -> Result<Vec<Item>> {
        let resolved = self.resolve_scalar(structure, Scope { clause: "->*", ..scope })?;
        let Some(SqlType::Struct(fields)) = self.graph.type_of(&resolved)? else {
            return Err(error_at(
                scope.location,
                format!("Cannot expand {structure}->*: it is not a STRUCT."),
            ));
        };
        let item = |(name, _): (String, SqlType)| {
            let expression = Expr::Field(Box::new(self.copy(&resolved)?), name.clone());
            Ok(Item { expression, name, synonym: None })
        };
        fields.into_iter().map(item).collect()
    }
}

fn function_name(expression: &Expr) -> Option<&String> {
    match expression {
        Expr::Call(name, _) => Some(name),
        Expr::Aggregate(call) => Some(&call.name),
        Expr::Over(over) => Some(&over.call.name),
        _ => None,
    }
}

/// Selects a column without an alias. If `has_prefix`, ksqlDB prefixes its name with its source's.
fn column_item(field: &Field, name: &str, has_prefix: bool, level: Level) -> Item {
    let expression = Expr::Resolved(field.column);
    let name = name.to_owned();
    if !has_prefix || field.source.is_empty() {
        return Item { expression, name, synonym: field.synonym.clone() };
    }
    let prefixed = format!("{}_{name}", field.source);
    if level == Level::Subquery {
        Item { expression, name, synonym: Some(prefixed) }
    } else {
        Item { expression, name: prefixed, synonym: Some(name) }
    }
}
