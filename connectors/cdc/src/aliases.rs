//! Further names under which column filters and masks match a table's columns. Performs no I/O.
//!
//! A pattern names a column as the user knew it. The same data can later appear in a partition, under
//! a new name or in a copy of the table, and must stay hidden there.

use std::collections::BTreeMap;

use ottla_connect_api::json::Json;

/// Maximum number of aliases of one table or column.
const NAMES_MAX: usize = 32;

/// The other names of a table and of its columns.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Aliases {
    /// Names in the form `SCHEMA.TABLE`, oldest first.
    tables: Vec<String>,
    /// Former column names, by the current name in lowercase.
    columns: BTreeMap<String, Vec<String>>,
}

impl Aliases {
    /// Returns true if the table and its columns have no other names.
    pub fn is_empty(&self) -> bool {
        self.tables.is_empty() && self.columns.is_empty()
    }

    /// Adds a name of the table, such as a former name or the name of a partition's ancestor.
    pub fn add_table(&mut self, schema: &str, table: &str) {
        add(&mut self.tables, &format!("{schema}.{table}"));
    }

    /// Records renames as pairs of the old and the new name. They take effect together, so two
    /// columns can swap names.
    pub fn rename_columns(&mut self, renames: &[(&str, &str)]) {
        let mut renamed = Vec::new();
        for (old, new) in renames.iter().filter(|(old, new)| old != new) {
            let mut names = self.columns.remove(&old.to_lowercase()).unwrap_or_default();
            add(&mut names, old);
            renamed.push((new.to_lowercase(), names));
        }
        self.columns.extend(renamed);
    }

    /// Adds the aliases of a table from which this table descends.
    pub fn inherit(&mut self, other: &Aliases) {
        other.tables.iter().for_each(|name| add(&mut self.tables, name));
        for (column, names) in &other.columns {
            let own = self.columns.entry(column.clone()).or_default();
            names.iter().for_each(|name| add(own, name));
        }
    }

    /// Returns every name of a column in the form `SCHEMA.TABLE.COLUMN`, the current name first.
    pub fn names(&self, schema: &str, table: &str, column: &str) -> Vec<String> {
        let former = self.columns.get(&column.to_lowercase()).into_iter().flatten();
        let own = format!("{schema}.{table}");
        let mut names = Vec::new();
        for column in std::iter::once(column).chain(former.map(String::as_str)) {
            let tables = std::iter::once(&own).chain(&self.tables);
            names.extend(tables.map(|table| format!("{table}.{column}")));
        }
        names
    }

    /// Serializes the aliases for storage.
    pub fn to_json(&self) -> Json {
        let list =
            |names: &[String]| Json::Array(names.iter().map(|name| name.as_str().into()).collect());
        let columns = self.columns.iter().map(|(column, names)| (column.clone(), list(names)));
        Json::object([("tables", list(&self.tables)), ("columns", Json::Object(columns.collect()))])
    }

    /// Reads the result of [`to_json`](Self::to_json).
    pub fn from_json(json: &Json) -> Aliases {
        let list = |names: &Json| -> Vec<String> {
            names.elements().iter().filter_map(Json::as_str).map(str::to_owned).collect()
        };
        let columns = json.get("columns").into_iter().flat_map(Json::members);
        Aliases {
            tables: json.get("tables").map(list).unwrap_or_default(),
            columns: columns.map(|(column, names)| (column.clone(), list(names))).collect(),
        }
    }
}

/// Appends a name. A full list keeps its oldest and newest names, which patterns most likely use.
fn add(names: &mut Vec<String>, name: &str) {
    if names.iter().any(|known| known == name) {
        return;
    }
    if names.len() >= NAMES_MAX {
        names.remove(NAMES_MAX / 2);
    }
    names.push(name.to_owned());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn names_follow_swapped_columns_and_survive_storage() {
        let mut aliases = Aliases::default();
        aliases.add_table("s", "old");
        aliases.rename_columns(&[("A", "b"), ("b", "a")]);
        assert_eq!(aliases.names("s", "t", "B"), ["s.t.B", "s.old.B", "s.t.A", "s.old.A"]);
        assert_eq!(Aliases::from_json(&aliases.to_json()), aliases);
    }

    #[test]
    fn a_long_chain_keeps_its_first_and_last_name() {
        let mut aliases = Aliases::default();
        (0..100).for_each(|day| aliases.add_table("s", &day.to_string()));
        let names = aliases.names("s", "t", "c");
        assert_eq!(names.len(), NAMES_MAX + 1);
        assert_eq!([&names[1], &names[NAMES_MAX]], ["s.0.c", "s.99.c"]);
    }
}
