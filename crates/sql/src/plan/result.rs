//! Splits a query's result into key and value columns.

use super::Columns;
use super::items::ResultColumn;
use super::names::{AliasedSource, NameResolver};
use crate::catalog::WINDOW_COLUMNS;
use crate::error::{Error, Result, refuse};
use crate::parser::syntax::Expr;
use crate::types::SqlType;

/// Origin of the key, for error messages.
#[derive(Clone, Debug, PartialEq, Eq)]
enum KeyOrigin {
    Source,
    Group,
    Partition,
    Join,
    Synthetic,
    /// The left source of a foreign-key join.
    Foreign(String),
}

/// A key column and the row columns that hold its value, in order of preference.
#[derive(Clone, Debug)]
struct KeyColumn {
    /// Internal name and display name of each row column.
    aliases: Vec<(String, String)>,
    kind: SqlType,
}

/// A relation's key.
#[derive(Clone, Debug)]
pub(super) struct Keys {
    columns: Vec<KeyColumn>,
    origin: KeyOrigin,
    /// Columns that are null, and so differ from the key, where an outer join found no match.
    nullable: Vec<String>,
}

/// The result's items, split into keys and values.
pub(super) struct SplitItems {
    pub keys: Vec<(String, SqlType)>,
    pub values: Vec<ResultColumn>,
}

fn join_names(names: &[String], word: &str) -> String {
    match names {
        [] => String::new(),
        [one] => one.clone(),
        [others @ .., last] => format!("{} {word} {last}", others.join(", ")),
    }
}

impl Keys {
    fn new(columns: Vec<KeyColumn>, origin: KeyOrigin) -> Self {
        Self { columns, origin, nullable: Vec::new() }
    }

    pub fn for_source(names: &NameResolver, aliased: &AliasedSource) -> Self {
        let column = |column: &crate::types::Column| KeyColumn {
            aliases: vec![(names.internal_name(&aliased.alias, &column.name), column.name.clone())],
            kind: column.kind.clone(),
        };
        Self::new(aliased.source.key().map(column).collect(), KeyOrigin::Source)
    }

    pub fn synthetic(name: String, kind: SqlType) -> Self {
        let columns = vec![KeyColumn { aliases: vec![(name.clone(), name)], kind }];
        Self::new(columns, KeyOrigin::Synthetic)
    }

    /// Creates the key for `GROUP BY` or `PARTITION BY` from each column's internal name, SQL text
    /// and type.
    pub fn derived(columns: Vec<(String, String, SqlType)>, is_group: bool) -> Self {
        let column =
            |(name, display_text, kind)| KeyColumn { aliases: vec![(name, display_text)], kind };
        let origin = if is_group { KeyOrigin::Group } else { KeyOrigin::Partition };
        Self::new(columns.into_iter().map(column).collect(), origin)
    }

    /// Returns true if the column holds the entire key.
    pub fn is_entire_key(&self, name: &str) -> bool {
        matches!(&self.columns[..], [one] if one.aliases.iter().any(|(holder, _)| holder == name))
    }

    /// Returns the index of the key column that an expression refers to. The window bounds follow
    /// the key columns.
    pub fn key_index(&self, internal: &Expr) -> Option<usize> {
        let Expr::Column(None, name, _) = internal else { return None };
        if let Some(end) = WINDOW_COLUMNS.iter().position(|column| column == name) {
            return Some(self.columns.len() + end);
        }
        self.columns.iter().position(|column| column.aliases.iter().any(|(alias, _)| alias == name))
    }

    /// Returns true if the expressions are exactly the key columns, in order.
    pub fn matches_exactly(&self, expressions: &[Expr]) -> bool {
        let is_alias = |(column, expression): (&KeyColumn, &Expr)| match expression {
            Expr::Column(None, name, _) => column.aliases.iter().any(|(alias, _)| alias == name),
            _ => false,
        };
        self.columns.len() == expressions.len()
            && self.columns.iter().zip(expressions).all(is_alias)
    }

    /// Returns a join's key, given each side's join column.
    pub fn joined(
        self,
        columns: impl Iterator<Item = (Option<String>, String)>,
        keeps_key: bool,
        kind: SqlType,
    ) -> Self {
        let mut aliases = match self.columns.into_iter().next() {
            Some(column) if keeps_key && self.origin == KeyOrigin::Join => column.aliases,
            _ => Vec::new(),
        };
        for (name, display_text) in columns {
            if let Some(name) = name
                && !aliases.iter().any(|(alias, _)| *alias == name)
            {
                aliases.push((name, display_text));
            }
        }
        let columns = vec![KeyColumn { aliases, kind }];
        Self { columns, origin: KeyOrigin::Join, nullable: self.nullable }
    }

    /// Records the columns on the side that an outer join fills with nulls.
    pub fn with_nullable(mut self, columns: &Columns) -> Self {
        self.nullable.extend(columns.iter().map(|(name, _)| name.clone()));
        self
    }

    /// Returns true if an expression is a column that an outer join fills with nulls.
    pub fn is_nullable(&self, expression: &Expr) -> bool {
        matches!(expression, Expr::Column(None, name, _) if self.nullable.contains(name))
    }

    pub fn for_foreign_key_join(mut self, left: &str) -> Self {
        self.origin = KeyOrigin::Foreign(left.to_owned());
        self
    }

    /// Splits the result's items into keys and values. `to_internal` rewrites an expression to use
    /// internal column names.
    pub fn split_items(
        &self,
        sink: &str,
        items: Vec<ResultColumn>,
        to_internal: &dyn Fn(&Expr) -> Expr,
    ) -> Result<SplitItems> {
        let column = |item: &ResultColumn| match to_internal(&item.expression) {
            Expr::Column(None, name, _) => Some(name),
            _ => None,
        };
        let columns: Vec<_> = items.iter().map(column).collect();
        let mut keys = Vec::new();
        let mut missing = Vec::new();
        let mut taken = Vec::new();
        for key in &self.columns {
            let indexes = |alias: &String| -> Vec<usize> {
                let is_alias = |index: &usize| columns[*index].as_ref() == Some(alias);
                (0..items.len()).filter(is_alias).collect()
            };
            let found = key.aliases.iter().map(|(alias, _)| (alias, indexes(alias)));
            let Some((alias, indexes)) = found.into_iter().find(|(_, indexes)| !indexes.is_empty())
            else {
                missing.push(key);
                continue;
            };
            if indexes.len() > 1 {
                return Err(self.duplicate_key_error(
                    alias,
                    indexes.iter().map(|index| &items[*index].name[..]).collect(),
                ));
            }
            keys.push((items[indexes[0]].name.clone(), key.kind.clone()));
            taken.push(indexes[0]);
        }
        if !missing.is_empty() {
            return Err(self.missing_key_error(sink, &missing));
        }
        let indexes = items.into_iter().enumerate();
        let values =
            indexes.filter(|(index, _)| !taken.contains(index)).map(|(_, item)| item).collect();
        Ok(SplitItems { keys, values })
    }

    fn duplicate_key_error(&self, alias: &str, mut names: Vec<&str>) -> Error {
        names.sort_unstable();
        if matches!(self.origin, KeyOrigin::Group | KeyOrigin::Partition) {
            let names: Vec<_> = names.iter().map(|name| format!("`{name}`")).collect();
            return Error::new(format!(
                "The projection contains a key column more than once: {}.",
                join_names(&names, "and")
            ));
        }
        let names: Vec<_> = names.into_iter().map(str::to_owned).collect();
        Error::new(format!(
            "The projection contains a key column (`{alias}`) more than once, aliased as: {}.",
            join_names(&names, "and")
        ))
    }

    fn missing_key_error(&self, sink: &str, missing: &[&KeyColumn]) -> Error {
        let first = |column: &&KeyColumn| {
            column.aliases.first().map(|(_, display_text)| display_text.clone()).unwrap_or_default()
        };
        if let KeyOrigin::Foreign(left) = &self.origin {
            let names: Vec<_> =
                missing.iter().map(|column| format!("`{}`", first(column))).collect();
            let plural = if names.len() > 1 { "s" } else { "" };
            return Error::new(format!(
                "Primary key column{plural} missing in projection. For foreign-key table-table joins, the projection must \
                 include all primary key columns from the left input table (`{left}`). Missing column{plural}: {}.",
                names.join(", ")
            ));
        }
        let word = match self.origin {
            KeyOrigin::Group => "grouping expression",
            KeyOrigin::Partition => "partitioning expression",
            KeyOrigin::Join | KeyOrigin::Synthetic => "join expression",
            _ => "key column",
        };
        let all: Vec<_> = self.columns.iter().map(|column| first(&column)).collect();
        let (names, example, is_many) = match (&self.origin, missing) {
            (KeyOrigin::Join, [column]) => {
                let names: Vec<_> =
                    column.aliases.iter().map(|(_, display_text)| display_text.clone()).collect();
                (join_names(&names, "or"), names[0].clone(), names.len() > 1)
            }
            (KeyOrigin::Group | KeyOrigin::Partition, _) => {
                let names: Vec<_> = missing.iter().map(first).collect();
                (join_names(&names, "and"), names.join(", "), names.len() > 1)
            }
            _ => (join_names(&all, "and"), all.join(", "), all.len() > 1),
        };
        let plural = if is_many { "s" } else { "" };
        let note = match self.origin {
            KeyOrigin::Synthetic => format!(
                "\n{names} was added as a synthetic key column because the join criteria did not match any source column. \
                 This expression must be included in the projection and may be aliased."
            ),
            _ => String::new(),
        };
        Error::new(format!(
            "Key missing from projection (ie, SELECT). See https://cnfl.io/2LV7ouS.\nThe query used to build `{sink}` must \
             include the {word}{plural} {names} in its projection (eg, SELECT {example}...).{note}"
        ))
    }
}

/// Rejects duplicate column names.
pub(super) fn check_names(split: &SplitItems, kinds: &[Option<SqlType>]) -> Result<()> {
    for (index, item) in split.values.iter().enumerate() {
        let is_repeated = split.values[..index].iter().any(|other| other.name == item.name)
            || split.keys.iter().any(|(name, _)| *name == item.name);
        if is_repeated {
            let kind = kinds[index].as_ref().map_or("null".to_owned(), SqlType::to_string);
            refuse!("Duplicate value columns found in schema: `{}` {kind}", item.name);
        }
    }
    Ok(())
}
