//! Filters that select the captured tables and columns, and custom key columns. Performs no I/O.

use fancy_regex::Regex;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Settings, invalid};

use crate::keys::KEY_COLUMNS;

/// Regular expressions that match whole names, ignoring case.
pub struct NamePatterns {
    items: Vec<String>,
    regexes: Vec<Regex>,
}

impl NamePatterns {
    /// Parses the comma-separated value of the setting `key`.
    ///
    /// # Errors
    /// Fails if an expression is invalid.
    pub fn new(key: &str, list: &str) -> Result<NamePatterns, ConnectError> {
        let regex = |item: &str| {
            Regex::new(&format!("(?i)\\A(?:{item})\\z"))
                .map_err(|error| ConnectError::config(invalid(key, item, &error.to_string())))
        };
        let items: Vec<String> = list
            .split(',')
            .map(str::trim)
            .filter(|item| !item.is_empty())
            .map(str::to_owned)
            .collect();
        let regexes = items.iter().map(|item| regex(item)).collect::<Result<_, _>>()?;
        Ok(NamePatterns { items, regexes })
    }

    /// Returns true if there are no expressions.
    pub fn is_empty(&self) -> bool {
        self.items.is_empty()
    }

    /// Returns true if any expression matches `name`.
    pub fn matches(&self, name: &str) -> bool {
        self.regexes.iter().any(|regex| regex.is_match(name).unwrap_or(false))
    }

    /// Returns the expressions that match none of `names`.
    pub fn unmatched(&self, names: &[String]) -> Vec<&str> {
        let is_unmatched =
            |regex: &Regex| !names.iter().any(|name| regex.is_match(name).unwrap_or(false));
        let unmatched =
            self.items.iter().zip(&self.regexes).filter(|(_, regex)| is_unmatched(regex));
        unmatched.map(|(item, _)| item.as_str()).collect()
    }
}

/// The settings `PART.include.list` and `PART.exclude.list`.
pub struct NameFilter {
    part: &'static str,
    include: NamePatterns,
    exclude: NamePatterns,
}

impl NameFilter {
    /// Reads both settings.
    ///
    /// # Errors
    /// Fails if an expression is invalid.
    pub fn new(settings: &Settings, part: &'static str) -> Result<NameFilter, ConnectError> {
        let names = |side: &str| {
            let key = format!("{part}.{side}.list");
            NamePatterns::new(&key, &settings.list(&key).join(","))
        };
        Ok(NameFilter { part, include: names("include")?, exclude: names("exclude")? })
    }

    /// Returns true if `name` is included and not excluded.
    pub fn matches(&self, name: &str) -> bool {
        (self.include.is_empty() || self.include.matches(name)) && !self.exclude.matches(name)
    }

    fn unmatched(&self, names: &[String]) -> Vec<String> {
        let unmatched = self.include.unmatched(names).into_iter();
        unmatched.map(|item| format!("{}.include.list={item}", self.part)).collect()
    }
}

/// Selects the tables and columns to capture.
pub struct Filter {
    schemas: NameFilter,
    tables: NameFilter,
    columns: NameFilter,
}

impl Filter {
    /// Reads the include and exclude lists. `schemas` is the prefix of the settings that filter
    /// schemas: `schema` or `database`.
    ///
    /// # Errors
    /// Fails if an expression is invalid.
    pub fn new(settings: &Settings, schemas: &'static str) -> Result<Filter, ConnectError> {
        Ok(Filter {
            schemas: NameFilter::new(settings, schemas)?,
            tables: NameFilter::new(settings, "table")?,
            columns: NameFilter::new(settings, "column")?,
        })
    }

    /// Returns true if tables in this schema may be captured.
    pub fn has_schema(&self, schema: &str) -> bool {
        self.schemas.matches(schema)
    }

    /// Returns true if the table is captured.
    pub fn has_table(&self, schema: &str, table: &str) -> bool {
        self.has_schema(schema) && self.tables.matches(&format!("{schema}.{table}"))
    }

    /// Returns true if the column is captured.
    pub fn has_column(&self, schema: &str, table: &str, column: &str) -> bool {
        self.columns.matches(&format!("{schema}.{table}.{column}"))
    }

    /// Returns the schema and table include patterns that match none of the given tables, as
    /// `setting=pattern`.
    pub fn unmatched<'a>(&self, all: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
        let names = all.map(|(schema, table)| (schema.to_owned(), format!("{schema}.{table}")));
        let (schemas, tables): (Vec<String>, Vec<String>) = names.unzip();
        [self.schemas.unmatched(&schemas), self.tables.unmatched(&tables)].concat()
    }
}

/// Custom key columns that override the tables' primary keys (`message.key.columns`).
#[derive(Default)]
pub struct KeyColumns(Vec<NamePatterns>);

impl KeyColumns {
    /// Parses `TABLES:COLUMN,COLUMN;TABLES:COLUMN`, where `TABLES` is a regular expression.
    ///
    /// # Errors
    /// Fails if the value is malformed.
    pub fn new(text: &str) -> Result<KeyColumns, ConnectError> {
        let to_error = || {
            let reason = "expected the form SCHEMA.TABLE:COLUMN,COLUMN;SCHEMA.TABLE:COLUMN";
            ConnectError::config(invalid(KEY_COLUMNS, text, reason))
        };
        let mut names = Vec::new();
        for part in text.split(';').map(str::trim).filter(|part| !part.is_empty()) {
            let (tables, columns) = part.rsplit_once(':').ok_or_else(to_error)?;
            for column in columns.split(',').map(str::trim) {
                if tables.trim().is_empty() || column.is_empty() {
                    return Err(to_error());
                }
                names.push(NamePatterns::new(
                    KEY_COLUMNS,
                    &format!("(?:{})\\.{column}", tables.trim()),
                )?);
            }
        }
        Ok(KeyColumns(names))
    }

    /// Returns a table's custom key columns, or `None` if its key is not overridden.
    pub fn for_table<'a>(
        &self,
        schema: &str,
        table: &str,
        columns: impl Iterator<Item = &'a str>,
    ) -> Option<Vec<String>> {
        let is_key = |column: &&str| {
            let full = format!("{schema}.{table}.{column}");
            self.0.iter().any(|names| names.matches(&full))
        };
        let key: Vec<String> = columns.filter(is_key).map(str::to_owned).collect();
        (!key.is_empty()).then_some(key)
    }
}
