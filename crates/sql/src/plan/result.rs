//! Splits a query's result into key and value columns.

use super::Columns;
use super::items::Item;
use super::names::{Named, Names};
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
    holders: Vec<(String, String)>,
    kind: SqlType,
}

/// The key of a relation.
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
    pub values: Vec<Item>,
}

fn and(names: &[String], word: &str) -> String {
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

    pub fn of_source(names: &Names, named: &Named) -> Self {
        let column = |column: &crate::types::Column| KeyColumn {
            holders: vec![(names.inner(&named.alias, &column.name), column.name.clone())],
            kind: column.kind.clone(),
        };
        Self::new(named.source.key().map(column).collect(), KeyOrigin::Source)
    }

    pub fn synthetic(name: String, kind: SqlType) -> Self {
        let columns = vec![KeyColumn { holders: vec![(name.clone(), name)], kind }];
        Self::new(columns, KeyOrigin::Synthetic)
    }

    /// Creates the key for `GROUP BY` or `PARTITION BY` from each column's internal name, SQL text
    /// and type.
    pub fn made(columns: Vec<(String, String, SqlType)>, is_group: bool) -> Self {
        let column = |(name, shown, kind)| KeyColumn { holders: vec![(name, shown)], kind };
        let origin = if is_group { KeyOrigin::Group } else { KeyOrigin::Partition };
        Self::new(columns.into_iter().map(column).collect(), origin)
    }

    /// Returns true if the column holds the entire key.
    pub fn is_only(&self, name: &str) -> bool {
        matches!(&self.columns[..], [one] if one.holders.iter().any(|(holder, _)| holder == name))
    }

    /// Returns the index of the key column that an expression refers to. The window bounds follow
    /// the key columns.
    pub fn place(&self, inside: &Expr) -> Option<usize> {
        let Expr::Column(None, name, _) = inside else { return None };
        if let Some(end) = WINDOW_COLUMNS.iter().position(|column| column == name) {
            return Some(self.columns.len() + end);
        }
        self.columns.iter().position(|column| column.holders.iter().any(|(held, _)| held == name))
    }

    /// Returns true if the expressions are exactly the key columns, in order.
    pub fn are_all(&self, expressions: &[Expr]) -> bool {
        let is_held = |(column, expression): (&KeyColumn, &Expr)| match expression {
            Expr::Column(None, name, _) => column.holders.iter().any(|(holder, _)| holder == name),
            _ => false,
        };
        self.columns.len() == expressions.len() && self.columns.iter().zip(expressions).all(is_held)
    }

    /// Returns the key of a join, given the join column of each side.
    pub fn joined(
        self,
        columns: impl Iterator<Item = (Option<String>, String)>,
        keeps_key: bool,
        kind: SqlType,
    ) -> Self {
        let mut holders = match self.columns.into_iter().next() {
            Some(column) if keeps_key && self.origin == KeyOrigin::Join => column.holders,
            _ => Vec::new(),
        };
        for (name, shown) in columns {
            if let Some(name) = name
                && !holders.iter().any(|(holder, _)| *holder == name)
            {
                holders.push((name, shown));
            }
        }
        let columns = vec![KeyColumn { holders, kind }];
        Self { columns, origin: KeyOrigin::Join, nullable: self.nullable }
    }

    /// Notes the columns of the side that an outer join fills with nulls.
    pub fn with_nullable(mut self, columns: &Columns) -> Self {
        self.nullable.extend(columns.iter().map(|(name, _)| name.clone()));
        self
    }

    /// Returns true if an expression is a column that an outer join fills with nulls.
    pub fn is_nullable(&self, expression: &Expr) -> bool {
        matches!(expression, Expr::Column(None, name, _) if self.nullable.contains(name))
    }

    pub fn of_foreign_join(mut self, left: &str) -> Self {
        self.origin = KeyOrigin::Foreign(left.to_owned());
        self
    }

    /// Splits the result's items into keys and values. `inside` rewrites an expression to use
    /// internal column names.
    pub fn part(
        &self,
        sink: &str,
        items: Vec<Item>,
        inside: &dyn Fn(&Expr) -> Expr,
    ) -> Result<SplitItems> {
        let column = |item: &Item| match inside(&item.expression) {
            Expr::Column(None, name, _) => Some(name),
            _ => None,
        };
        let columns: Vec<_> = items.iter().map(column).collect();
        let mut keys = Vec::new();
        let mut missing = Vec::new();
        let mut taken = Vec::new();
        for key in &self.columns {
            let places = |holder: &String| -> Vec<usize> {
                let is_held = |place: &usize| columns[*place].as_ref() == Some(holder);
                (0..items.len()).filter(is_held).collect()
            };
            let found = key.holders.iter().map(|(holder, _)| (holder, places(holder)));
            let Some((holder, places)) = found.into_iter().find(|(_, places)| !places.is_empty())
            else {
                missing.push(key);
                continue;
            };
            if places.len() > 1 {
                return Err(self.repeated(
                    holder,
                    places.iter().map(|place| &items[*place].name[..]).collect(),
                ));
            }
            keys.push((items[places[0]].name.clone(), key.kind.clone()));
            taken.push(places[0]);
        }
        if !missing.is_empty() {
            return Err(self.missing(sink, &missing));
        }
        let places = items.into_iter().enumerate();
        let values =
            places.filter(|(place, _)| !taken.contains(place)).map(|(_, item)| item).collect();
        Ok(SplitItems { keys, values })
    }

    fn repeated(&self, holder: &str, mut names: Vec<&str>) -> Error {
        names.sort_unstable();
        if matches!(self.origin, KeyOrigin::Group | KeyOrigin::Partition) {
            let names: Vec<_> = names.iter().map(|name| format!("`{name}`")).collect();
            return Error::new(format!(
                "The projection contains a key column more than once: {}.",
                and(&names, "and")
            ));
        }
        let names: Vec<_> = names.into_iter().map(str::to_owned).collect();
        Error::new(format!(
            "The projection contains a key column (`{holder}`) more than once, aliased as: {}.",
            and(&names, "and")
        ))
    }

    fn missing(&self, sink: &str, missing: &[&KeyColumn]) -> Error {
        let first = |column: &&KeyColumn| {
            column.holders.first().map(|(_, shown)| shown.clone()).unwrap_or_default()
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
                let names: Vec<_> = column.holders.iter().map(|(_, shown)| shown.clone()).collect();
                (and(&names, "or"), names[0].clone(), names.len() > 1)
            }
            (KeyOrigin::Group | KeyOrigin::Partition, _) => {
                let names: Vec<_> = missing.iter().map(first).collect();
                (and(&names, "and"), names.join(", "), names.len() > 1)
            }
            _ => (and(&all, "and"), all.join(", "), all.len() > 1),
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
pub(super) fn check_names(parted: &SplitItems, kinds: &[Option<SqlType>]) -> Result<()> {
    for (number, item) in parted.values.iter().enumerate() {
        let is_repeated = parted.values[..number].iter().any(|other| other.name == item.name)
            || parted.keys.iter().any(|(name, _)| *name == item.name);
        if is_repeated {
            let kind = kinds[number].as_ref().map_or("null".to_owned(), SqlType::to_string);
            refuse!("Duplicate value columns found in schema: `{}` {kind}", item.name);
        }
    }
    Ok(())
}
