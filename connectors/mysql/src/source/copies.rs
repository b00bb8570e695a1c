//! Recognizes the copies of a table that users make by hand, so that they hide the same columns.
//! Performs no I/O.
//!
//! The binlog names the original only for `CREATE TABLE … LIKE`. Otherwise, the names of the new
//! table and of its columns decide. A guess can hide a column, but never publishes one.

use ottla_connectors_cdc::aliases::Aliases;

use super::catalog::{Catalog, TableChange};
use super::config::SourceConfig;
use super::definition::{Definition, TableName};

/// Minimum number of columns with which two unrelated tables are unlikely to have the same columns.
const DISTINCT_COLUMNS_MIN: usize = 3;

/// Makes a new table descend from the tables that it resembles, if that hides one of its columns.
/// Returns these tables. `is_selected` is true for `CREATE TABLE … SELECT`.
pub fn inherit_filters(
    table: &mut TableChange,
    is_selected: bool,
    catalog: &Catalog,
    config: &SourceConfig,
) -> Vec<TableName> {
    let TableChange { name, definition: Some(definition), lineage, .. } = table else {
        return Vec::new();
    };
    let mut originals = Vec::new();
    for other in catalog.names().filter(|other| *other != name) {
        let is_named_alike = name.table.contains(&other.table);
        let resembles = |original| is_copy(definition, original, is_named_alike, is_selected);
        if !catalog.table(other).is_some_and(|original| resembles(original)) {
            continue;
        }
        let mut aliases = lineage.aliases.clone();
        aliases.inherit(&catalog.lineage(other).aliases);
        aliases.add_table(&other.database, &other.table);
        if hides_more(name, definition, &lineage.aliases, &aliases, config) {
            lineage.aliases = aliases;
            originals.push(other.clone());
        }
    }
    originals
}

fn is_copy(
    table: &Definition,
    original: &Definition,
    is_named_alike: bool,
    is_selected: bool,
) -> bool {
    let width = original.columns.len();
    let shared = table.columns.iter().filter(|own| original.column(&own.name).is_some()).count();
    let is_likely = is_named_alike || is_selected;
    // A rebuild may drop one column of a wider table.
    let dropped = usize::from(is_likely && width > DISTINCT_COLUMNS_MIN);
    let extends = shared + dropped >= width && (is_named_alike || width >= DISTINCT_COLUMNS_MIN);
    extends || (is_likely && shared == table.columns.len())
}

/// Returns true if the new aliases exclude or mask a further column, and include none.
fn hides_more(
    name: &TableName,
    definition: &Definition,
    old: &Aliases,
    new: &Aliases,
    config: &SourceConfig,
) -> bool {
    let TableName { database, table } = name;
    let is_shown = |column, aliases| config.cdc.filter.has_column(database, table, column, aliases);
    let is_masked = |column, aliases: &Aliases| {
        config.cdc.masks.has_column(&aliases.names(database, table, column))
    };
    let mut columns = definition.columns.iter().map(|column| column.name.as_str());
    columns.clone().all(|column| is_shown(column, old) || !is_shown(column, new))
        && columns.any(|column| {
            is_shown(column, old)
                && (!is_shown(column, new) || (is_masked(column, new) && !is_masked(column, old)))
        })
}

#[cfg(test)]
mod tests {
    use super::super::config::config;
    use super::super::ddl::{Dialect, Statement};
    use super::*;

    fn is_recognized(setting: (&str, &str), table: &str, is_selected: bool) -> bool {
        let mut catalog = Catalog::default();
        let mut create = |table: &str| {
            let sql =
                format!("CREATE TABLE {}", table.replace(',', " TEXT,").replace(')', " TEXT)"));
            let mut changes = catalog.apply(Statement::parse(&sql, "d", Dialect::default()), &sql);
            changes.remove(0).table.expect("a table")
        };
        create("users (id, name, city, ssn)");
        let mut table = create(table);
        let config = config(&[setting]).expect("valid");
        !inherit_filters(&mut table, is_selected, &catalog, &config).is_empty()
    }

    #[test]
    fn only_tables_that_resemble_a_table_hide_its_columns() {
        for (table, is_selected, expected) in [
            ("tmp (id, name, city, ssn, added)", false, true),
            ("users_v2 (id, name, ssn, added)", false, true),
            ("report (id, ssn)", true, true),
            ("report (id, ssn)", false, false),
            ("report (id, name)", true, false),
            ("staff (id, salary, ssn)", true, false),
        ] {
            for key in ["column.exclude.list", "column.mask.with.3.chars"] {
                let found = is_recognized((key, "d.users.ssn"), table, is_selected);
                assert_eq!(found, expected, "{key}: {table}");
            }
        }
        let included = ("column.include.list", "d.users.name");
        assert!(!is_recognized(included, "tmp (id, name, city, ssn)", true));
    }
}
