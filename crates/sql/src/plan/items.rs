//! Expands the `SELECT` list and names the result columns.

use std::collections::HashSet;

use super::names::NameResolver;
use crate::catalog::{ROW_COLUMNS, WINDOW_COLUMNS, is_reserved};
use crate::datum::Datum;
use crate::error::{Result, refuse};
use crate::parser::syntax::{Expr, Location, SelectItem};
use crate::types::SqlType;

/// A result column: a fully qualified expression and its name.
#[derive(Clone, Debug)]
pub(super) struct ResultColumn {
    pub expression: Expr,
    pub name: String,
}

/// Generates names for unnamed columns.
pub(super) struct NameGenerator {
    taken: HashSet<String>,
    next: usize,
}

impl NameGenerator {
    pub fn new(names: &NameResolver) -> Self {
        let columns = names.sources.iter().flat_map(|aliased| &aliased.columns);
        Self { taken: columns.map(|(name, _)| name.clone()).collect(), next: 0 }
    }

    /// Returns the next unused name, such as `KSQL_COL_0`.
    pub fn next_name(&mut self) -> String {
        loop {
            let name = format!("KSQL_COL_{}", self.next);
            self.next += 1;
            if !self.taken.contains(&name) {
                return name;
            }
        }
    }
}

/// Returns the field's name, with a numeric suffix if the name is already in use.
fn field_name(field: &str, items: &[ResultColumn], generator: &NameGenerator) -> String {
    let is_taken =
        |name: &str| generator.taken.contains(name) || items.iter().any(|item| item.name == name);
    if !is_taken(field) {
        return field.to_owned();
    }
    (1..).map(|index| format!("{field}_{index}")).find(|name| !is_taken(name)).unwrap_or_default()
}

/// Expands every `*` in the `SELECT` list. `keys` are the `GROUP BY` or `PARTITION BY` expressions.
pub(super) fn expand(
    names: &NameResolver,
    items: &[SelectItem],
    keys: &[Expr],
    kind_of: &mut dyn FnMut(&Expr) -> Result<Option<SqlType>>,
) -> Result<Vec<ResultColumn>> {
    let mut generator = NameGenerator::new(names);
    let mut expanded: Vec<ResultColumn> = Vec::new();
    for item in items {
        match item.reinterpreted(names).as_ref().unwrap_or(item) {
            SelectItem::Star(source, _) => {
                if let Some(source) = source
                    && !names.sources.iter().any(|aliased| aliased.alias == *source)
                {
                    refuse!("'{source}' is not a valid stream/table name or alias.");
                }
                expanded.extend(expand_star(names, source.as_deref(), keys, &mut generator));
            }
            SelectItem::Fields(structure) => {
                let structure = names.qualify(structure, "SELECT")?;
                let Some(SqlType::Struct(fields)) = kind_of(&structure)? else {
                    refuse!("Cannot expand {structure}->*: it is not a STRUCT.");
                };
                for (field, _) in fields {
                    let expression = Expr::Field(Box::new(structure.clone()), field.clone());
                    expanded.push(ResultColumn { expression, name: field });
                }
            }
            SelectItem::Expression(expression, alias) => {
                let expression = names.qualify(expression, "SELECT")?;
                let name = match alias {
                    Some(alias) if is_reserved(alias) && !is_column(&expression, alias) => {
                        refuse!(
                            "`{alias}` is a reserved column name. You cannot use it as an alias for a column."
                        )
                    }
                    Some(alias) => alias.clone(),
                    None => implicit_name(names, &expression, &expanded, &mut generator),
                };
                expanded.push(ResultColumn { expression, name });
            }
        }
    }
    let is_invalid = |item: &&ResultColumn| {
        is_reserved(&item.name) && !keys.contains(&item.expression) && !names.is_for_client
    };
    if let Some(item) = expanded.iter().find(is_invalid) {
        refuse!(
            "Reserved column name in select: `{}`. Please remove or alias the column.",
            item.name
        );
    }
    Ok(expanded)
}

fn is_column(expression: &Expr, name: &str) -> bool {
    matches!(expression, Expr::Column(_, column, _) if column == name)
}

fn implicit_name(
    names: &NameResolver,
    expression: &Expr,
    items: &[ResultColumn],
    generator: &mut NameGenerator,
) -> String {
    match expression {
        Expr::Column(Some(alias), name, _) if names.source_count(name) > 1 => {
            format!("{alias}_{name}")
        }
        Expr::Column(_, name, _) => name.clone(),
        Expr::Field(_, field) => field_name(field, items, generator),
        _ => generator.next_name(),
    }
}

/// Expands `*` or `source.*`.
fn expand_star(
    names: &NameResolver,
    source: Option<&str>,
    keys: &[Expr],
    generator: &mut NameGenerator,
) -> Vec<ResultColumn> {
    let mut items = Vec::new();
    // Include the key expressions that are not source columns.
    for key in keys {
        let name = match key {
            Expr::Column(Some(_), name, _) if !is_reserved(name) => continue,
            Expr::Literal(Datum::Null) => continue,
            Expr::Column(_, name, _) => name.clone(),
            Expr::Field(_, field) => field_name(field, &items, generator),
            _ => generator.next_name(),
        };
        items.push(ResultColumn { expression: key.clone(), name });
    }
    if let (Some(synthetic), None) = (&names.synthetic, source)
        && names.selects_synthetic
    {
        let name = synthetic.clone();
        items.push(ResultColumn { expression: Expr::column(&name), name });
    }
    let is_join = names.sources.len() > 1;
    for aliased in
        names.sources.iter().filter(|aliased| source.is_none_or(|source| source == aliased.alias))
    {
        let own = |name: &str| {
            Expr::Column(Some(aliased.alias.clone()), name.to_owned(), Location::default())
        };
        let is_shown = |name: &str| {
            let is_window = WINDOW_COLUMNS.contains(&name);
            !ROW_COLUMNS.iter().any(|(column, _)| *column == name)
                && (is_join || names.is_for_client || !is_window)
        };
        let is_key = |name: &str| aliased.source.key().any(|key| key.name == *name);
        let is_window = |name: &str| WINDOW_COLUMNS.contains(&name);
        let all = || aliased.columns.iter().map(|(name, _)| name).filter(|name| is_shown(name));
        // Key columns come first, unless the query changes the key.
        let own_keys = || aliased.source.key().map(|column| &column.name);
        let values = || all().filter(|name| !is_key(name) && !is_window(name));
        let windows = all().filter(|name| is_window(name));
        let ordered: Vec<_> = if keys.is_empty() {
            own_keys().chain(windows).chain(values()).collect()
        } else {
            values().chain(own_keys()).collect()
        };
        for name in ordered {
            items.push(ResultColumn {
                expression: own(name),
                name: names.internal_name(&aliased.alias, name),
            });
        }
    }
    items
}
