//! Recognizes the copies of a table that users make by hand, so that they hide the same columns.
//! Performs no I/O.
//!
//! The binlog names the original only for `CREATE TABLE … LIKE`. A table is presumed to be a copy if
//! it is created with `SELECT`, or has the name of a backup. Its columns alone prove nothing. A
//! presumption can hide a column, but never publishes one.

use ottla_connectors_cdc::aliases::Aliases;

use super::catalog::{Catalog, TableChange};
use super::config::SourceConfig;
use super::definition::{Definition, TableName};

/// The comment with which a user declares that a table is not a copy.
pub const NOT_A_COPY: &str = "ottla:not-a-copy";

/// The words that, like digits, turn a table's name into the name of its copy.
const COPY_WORDS: [&str; 12] =
    ["archive", "backup", "bak", "bk", "bkp", "copy", "new", "old", "orig", "temp", "tmp", "v"];

/// Makes a new table descend from the tables that it may copy, if that hides one of its columns.
/// Returns true if there is such a table. `is_selected` is true for `CREATE TABLE … SELECT`.
pub fn inherit_filters(
    table: &mut TableChange,
    is_selected: bool,
    catalog: &Catalog,
    config: &SourceConfig,
) -> bool {
    let TableChange { name, definition: Some(definition), lineage, .. } = table else {
        return false;
    };
    let mut is_copy = false;
    for other in catalog.names().filter(|other| *other != name) {
        if !is_selected && !is_named_after(name, other) {
            continue;
        }
        let mut aliases = lineage.aliases.clone();
        aliases.inherit(&catalog.lineage(other).aliases);
        aliases.add_table(&other.database, &other.table);
        if hides_more(name, definition, &lineage.aliases, &aliases, config) {
            lineage.aliases = aliases;
            lineage.is_presumed_copy = true;
            is_copy = true;
        }
    }
    is_copy
}

/// Makes a presumed copy forget its other names. Returns false for any other table.
pub fn forget_filters(table: &mut TableChange) -> bool {
    let was_presumed = std::mem::take(&mut table.lineage.is_presumed_copy);
    if was_presumed {
        table.lineage.aliases = Aliases::default();
    }
    was_presumed
}

/// Describes each captured table that hides columns as a presumed copy.
pub fn describe(catalog: &Catalog, config: &SourceConfig) -> Vec<String> {
    let describe = |name: &TableName| {
        let lineage = Some(catalog.lineage(name)).filter(|lineage| lineage.is_presumed_copy)?;
        let own = Aliases::default();
        let columns = catalog.table(name)?.columns.iter().map(|column| column.name.as_str());
        let hidden: Vec<&str> =
            columns.filter(|column| hides(name, column, &own, &lineage.aliases, config)).collect();
        (!hidden.is_empty() && config.captures(name, catalog))
            .then(|| format!("{name} may be a copy, and hides {}", hidden.join(", ")))
    };
    catalog.names().filter_map(describe).collect()
}

/// Returns true for names such as `shop.bak_USER`, `shop.user_2024` or `shop_backup.user`, if the
/// original is `shop.user`.
fn is_named_after(name: &TableName, original: &TableName) -> bool {
    fn words(text: &str) -> impl Iterator<Item = &str> {
        text.split(|letter: char| !letter.is_alphabetic()).filter(|word| !word.is_empty())
    }
    let table = name.table.to_lowercase();
    let original_table = original.table.to_lowercase();
    let is_copy_word = |word: &str| COPY_WORDS.contains(&word);
    // The name can also occur inside an added word, as in `temp_emp`.
    let is_rest_added = |(start, found): (usize, &str)| {
        words(&table[..start]).chain(words(&table[start + found.len()..])).all(is_copy_word)
    };
    table.match_indices(&original_table).any(is_rest_added)
        && (name.database == original.database
            || words(&name.database.to_lowercase()).any(is_copy_word))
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
    let mut columns = definition.columns.iter().map(|column| column.name.as_str());
    columns.clone().all(|column| is_shown(column, old) || !is_shown(column, new))
        && columns.any(|column| hides(name, column, old, new, config))
}

/// Returns true if only the new aliases exclude or mask a column.
fn hides(
    name: &TableName,
    column: &str,
    old: &Aliases,
    new: &Aliases,
    config: &SourceConfig,
) -> bool {
    let TableName { database, table } = name;
    let is_shown = |aliases| config.cdc.filter.has_column(database, table, column, aliases);
    let is_masked =
        |aliases: &Aliases| config.cdc.masks.has_column(&aliases.names(database, table, column));
    is_shown(old) && (!is_shown(new) || (is_masked(new) && !is_masked(old)))
}

#[cfg(test)]
mod tests {
    use super::super::config::config;
    use super::super::ddl::{Dialect, Statement};
    use super::super::lineage::Lineage;
    use super::*;

    fn create(catalog: &mut Catalog, table: &str) -> TableChange {
        let sql = format!("CREATE TABLE {}", table.replace(',', " TEXT,").replace(')', " TEXT)"));
        let mut changes = catalog.apply(Statement::parse(&sql, "d", Dialect::default()), &sql);
        changes.remove(0).table.expect("a table")
    }

    fn is_recognized(setting: (&str, &str), table: &str, is_selected: bool) -> bool {
        let mut catalog = Catalog::default();
        create(&mut catalog, "users (id, name, city, ssn)");
        let mut table = create(&mut catalog, table);
        inherit_filters(&mut table, is_selected, &catalog, &config(&[setting]).expect("valid"))
    }

    #[test]
    fn only_selected_tables_and_backups_hide_columns() {
        for (table, is_selected, expected) in [
            ("suppliers (id, name, city, ssn)", false, false),
            ("users_group (id, ssn)", false, false),
            ("other.users (id, ssn)", false, false),
            ("users_v2 (id, name, ssn, added)", false, true),
            ("bak_USERS (id, ssn)", false, true),
            ("d_backup.users (id, ssn)", false, true),
            ("users_bak (id, name)", false, false),
            ("report (id, ssn, saved)", true, true),
            ("report (id, name)", true, false),
        ] {
            for key in ["column.exclude.list", "column.mask.with.3.chars"] {
                let found = is_recognized((key, "d.users.ssn"), table, is_selected);
                assert_eq!(found, expected, "{key}: {table}");
            }
        }
        let name = |table: &str| TableName { database: "d".into(), table: table.into() };
        assert!(is_named_after(&name("temp_emp"), &name("emp")));
        let included = ("column.include.list", "d.users.name");
        assert!(!is_recognized(included, "tmp (id, name, city, ssn)", true));
    }

    #[test]
    fn a_presumed_copy_is_reported_until_the_user_objects() {
        let config = config(&[("column.exclude.list", "d.users.ssn")]).expect("valid");
        let mut catalog = Catalog::default();
        create(&mut catalog, "users (id, ssn)");
        let mut table = create(&mut catalog, "report (id, ssn)");
        inherit_filters(&mut table, true, &catalog, &config);
        table.lineage = Lineage::from_json(&table.lineage.to_json().expect("it is stored"));
        catalog.set(&table);
        let expected = "d.report may be a copy, and hides ssn";
        assert_eq!(describe(&catalog, &config), [expected]);
        assert!(forget_filters(&mut table));
        assert_eq!(table.lineage, Lineage::default());
    }
}
