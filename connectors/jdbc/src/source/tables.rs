//! Selects the tables to read according to the settings. Performs no I/O.

use fancy_regex::Regex;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{ConfigValue, Settings, invalid};
use ottla_connectors_cdc::filters::NamePatterns;

use crate::database::Database;
use crate::{TOPIC_IDS_TABLE, TableName};

/// A table type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableType {
    Table,
    Partitioned,
    View,
    MaterializedView,
    Foreign,
}

/// Table types by their names in `table.types`.
const TABLE_TYPES: [(&str, TableType); 5] = [
    ("TABLE", TableType::Table),
    ("PARTITIONED TABLE", TableType::Partitioned),
    ("VIEW", TableType::View),
    ("MATERIALIZED VIEW", TableType::MaterializedView),
    ("FOREIGN TABLE", TableType::Foreign),
];

fn table_type(name: &str) -> Option<TableType> {
    let found = TABLE_TYPES.iter().find(|(known, _)| known.eq_ignore_ascii_case(name));
    found.map(|(_, kind)| *kind)
}

/// Rejects unknown table types.
pub fn table_types(name: &str, value: &ConfigValue) -> Result<(), String> {
    let ConfigValue::List(items) = value else { return Ok(()) };
    let known = TABLE_TYPES.map(|(known, _)| known).join(", ");
    match items.iter().find(|item| table_type(item).is_none()) {
        Some(item) => Err(invalid(name, item, &format!("expected one of: {known}"))),
        None => Ok(()),
    }
}

/// The filter that selects the tables to read.
pub struct TableFilter {
    pub types: Vec<TableType>,
    /// Table names, optionally qualified by schema.
    whitelist: Vec<String>,
    blacklist: Vec<String>,
    include: NamePatterns,
    exclude: NamePatterns,
    /// Patterns that a schema name must match.
    schemas: Vec<Regex>,
    /// The database in a MySQL URL, unless a pattern selects the databases. A table in another
    /// database is read only if the whitelist contains its qualified name.
    default_database: Option<String>,
}

impl TableFilter {
    /// Reads the settings.
    ///
    /// # Errors
    /// A pattern is invalid, or two settings contradict each other.
    pub fn new(settings: &Settings, database: &Database) -> Result<TableFilter, ConnectError> {
        for [old, new] in
            [["table.whitelist", "table.include.list"], ["table.blacklist", "table.exclude.list"]]
        {
            if !settings.list(old).is_empty() && !settings.string(new).is_empty() {
                return Err(ConnectError::config(format!("{old} and {new} cannot both be set")));
            }
        }
        let pattern = |key: &str| settings.text(key).filter(|pattern| !pattern.is_empty());
        let keys = ["schema.pattern", "catalog.pattern"].into_iter();
        let schemas = keys
            .filter_map(|key| Some(like(key, pattern(key)?)))
            .collect::<Result<Vec<Regex>, ConnectError>>()?;
        let default_database = match database {
            Database::Postgres(_) if pattern("catalog.pattern").is_some() => {
                return Err(ConnectError::config(
                    "Invalid configuration catalog.pattern: it is not supported for \
                     PostgreSQL, where only the database in connection.url is read",
                ));
            }
            Database::MySql(server) if schemas.is_empty() && !server.database.is_empty() => {
                Some(server.database.clone())
            }
            _ => None,
        };
        let names = |key: &str| NamePatterns::new(key, &settings.string(key));
        Ok(TableFilter {
            types: settings
                .list("table.types")
                .iter()
                .filter_map(|name| table_type(name))
                .collect(),
            whitelist: settings.list("table.whitelist").to_vec(),
            blacklist: settings.list("table.blacklist").to_vec(),
            include: names("table.include.list")?,
            exclude: names("table.exclude.list")?,
            schemas,
            default_database,
        })
    }

    /// Returns the name of the setting that selects the tables.
    pub fn setting(&self) -> &'static str {
        if self.include.is_empty() { "table.whitelist" } else { "table.include.list" }
    }

    /// Returns true if the tables are listed by name, rather than selected by schema or pattern.
    pub fn lists_names(&self) -> bool {
        !self.whitelist.is_empty()
    }

    /// Describes the part of the selection that matches none of the database's tables, if any.
    pub fn unmatched(&self, tables: &[TableName]) -> Option<String> {
        let selected: Vec<&TableName> = tables.iter().filter(|table| self.matches(table)).collect();
        let full_names: Vec<String> = selected.iter().map(|table| table.full_name()).collect();
        let is_found = |item: &String| {
            full_names.contains(item) || selected.iter().any(|table| table.name == *item)
        };
        let mut missing: Vec<&str> =
            self.whitelist.iter().filter(|item| !is_found(item)).map(String::as_str).collect();
        missing.extend(self.include.unmatched(&full_names));
        if missing.is_empty() {
            return selected.is_empty().then(|| "the connector's settings".to_owned());
        }
        Some(format!("{} in {}", missing.join(", "), self.setting()))
    }

    /// Returns true if the table should be read.
    pub fn matches(&self, table: &TableName) -> bool {
        let full = table.full_name();
        let is_in = |list: &[String]| list.iter().any(|item| *item == table.name || *item == full);
        let is_included = if self.include.is_empty() {
            self.whitelist.is_empty() || is_in(&self.whitelist)
        } else {
            self.include.matches(&full)
        };
        let schema = table.schema.as_deref().unwrap_or_default();
        is_included
            && table.name != TOPIC_IDS_TABLE
            && !is_in(&self.blacklist)
            && !self.exclude.matches(&full)
            && self.schemas.iter().all(|pattern| pattern.is_match(schema).unwrap_or(false))
            && (self
                .default_database
                .as_deref()
                .is_none_or(|default_database| default_database == schema)
                || self.whitelist.contains(&full))
    }
}

/// Converts a SQL `LIKE` pattern to a regular expression.
fn like(key: &str, pattern: &str) -> Result<Regex, ConnectError> {
    let part = |character: char| match character {
        '%' => ".*".to_owned(),
        '_' => ".".to_owned(),
        other => fancy_regex::escape(&other.to_string()).into_owned(),
    };
    Regex::new(&format!("\\A{}\\z", pattern.chars().map(part).collect::<String>()))
        .map_err(|error| ConnectError::config(format!("{key} is invalid: {error}")))
}

#[cfg(test)]
mod tests {
    use super::super::config::definition;
    use super::*;
    use crate::database::Vendor;

    fn read(url: &str, pairs: &[(&str, &str)]) -> Result<String, ConnectError> {
        let base = [("connection.url", url), ("mode", "bulk"), ("topic.prefix", "")];
        let pairs = base.iter().chain(pairs);
        let config = pairs.map(|(key, value)| ((*key).to_owned(), (*value).to_owned())).collect();
        let settings = definition(Vendor::Confluent).parse(&config)?;
        let narrowed = TableFilter::new(&settings, &Database::new(&settings, &config)?)?;
        let names = ["public.orders", "public.users", "hr.users"]
            .into_iter()
            .filter(|name| narrowed.matches(&TableName::parse(name, '"').0));
        Ok(names.collect::<Vec<_>>().join(" "))
    }

    #[test]
    fn settings_narrow_the_tables() {
        let url = "jdbc:postgresql://h/d?user=u";
        for (key, value, expected) in [
            ("table.whitelist", "users", "public.users hr.users"),
            ("table.include.list", "public\\..*", "public.orders public.users"),
            ("table.exclude.list", ".*users", "public.orders"),
            ("schema.pattern", "h%", "hr.users"),
        ] {
            assert_eq!(read(url, &[(key, value)]), Ok(expected.to_owned()), "{key}");
        }
        assert!(read(url, &[("table.whitelist", "a"), ("table.include.list", "b")]).is_err());
        assert!(read(url, &[("table.types", "SYNONYM")]).is_err());
        assert!(read(url, &[("catalog.pattern", "hr")]).is_err());
    }

    #[test]
    fn other_mysql_databases_are_read_only_if_named() {
        for (key, value, expected) in [
            ("table.whitelist", "", "public.orders public.users"),
            ("table.whitelist", "users", "public.users"),
            ("table.whitelist", "orders,hr.users", "public.orders hr.users"),
            ("catalog.pattern", "h_", "hr.users"),
        ] {
            let read = read("jdbc:mysql://h/public?user=u", &[(key, value)]);
            assert_eq!(read, Ok(expected.to_owned()), "{key}={value}");
        }
    }
}
