//! Filters that select the captured tables and columns, and custom key columns. Performs no I/O.

use fancy_regex::Regex;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Settings, invalid};
use ottla_connectors_common::regex::anchored_pattern;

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
        NamePatterns::from_items(key, split_patterns(list))
    }

    fn from_items(key: &str, items: Vec<String>) -> Result<NamePatterns, ConnectError> {
        let regex = |item: &str| {
            Regex::new(&format!("(?i){}", anchored_pattern(item)))
                .map_err(|error| ConnectError::config(invalid(key, item, &error.to_string())))
        };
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

/// Splits a list of regular expressions at its commas. `\,` is a comma within an expression.
pub(crate) fn split_patterns(list: &str) -> Vec<String> {
    let mut items = Vec::new();
    let mut item = String::new();
    let mut characters = list.chars();
    while let Some(character) = characters.next() {
        match character {
            ',' => items.push(std::mem::take(&mut item)),
            '\\' => match characters.next() {
                Some(',') => item.push(','),
                escaped => item.extend(std::iter::once('\\').chain(escaped)),
            },
            _ => item.push(character),
        }
    }
    items.push(item);
    items.iter().map(|item| item.trim().to_owned()).filter(|item| !item.is_empty()).collect()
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

    /// Returns true if `table.include.list` consists of plain names. A dot counts as a separator.
    pub fn names_each_table(&self) -> bool {
        let is_plain = |item: &String| {
            !item.replace("\\.", ".").contains(['*', '+', '?', '|', '[', '{', '\\'])
        };
        !self.tables.include.is_empty() && self.tables.include.items.iter().all(is_plain)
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
pub struct KeyColumns(Vec<KeyColumn>);

/// One column of an entry in `message.key.columns`.
struct KeyColumn {
    /// The entry's table expression without escapes, which is a table's name unless it has wildcards.
    table: String,
    column: String,
    /// Matches `SCHEMA.TABLE.COLUMN`.
    pattern: NamePatterns,
}

impl KeyColumn {
    fn matches(&self, schema: &str, table: &str, column: &str) -> bool {
        self.pattern.matches(&format!("{schema}.{table}.{column}"))
    }
}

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
                let tables = tables.trim();
                names.push(KeyColumn {
                    table: tables.replace('\\', ""),
                    column: column.to_owned(),
                    pattern: NamePatterns::from_items(
                        KEY_COLUMNS,
                        vec![format!("(?:{tables})\\.{column}")],
                    )?,
                });
            }
        }
        Ok(KeyColumns(names))
    }

    /// Returns a table's key columns: the custom columns if there are any, and otherwise `primary`.
    ///
    /// # Errors
    /// Fails if the table lacks a column that is listed for it by name, and the remaining columns
    /// may not identify a row. An entry with wildcards may list columns that only some tables have.
    pub fn key<'a>(
        &self,
        schema: &str,
        table: &str,
        columns: impl Iterator<Item = &'a str>,
        primary: &[String],
    ) -> Result<Vec<String>, ConnectError> {
        let key = self.for_table(schema, table, columns).unwrap_or_else(|| primary.to_vec());
        let name = format!("{schema}.{table}");
        let subject = format!("{KEY_COLUMNS} of {name}");
        let missing = self.0.iter().find(|listed| {
            listed.table.eq_ignore_ascii_case(&name)
                && !key.iter().any(|column| listed.matches(schema, table, column))
        });
        let Some(KeyColumn { column, .. }) = missing else {
            ottla_connect_warnings::resolve(&subject);
            return Ok(key);
        };
        let message = format!("{KEY_COLUMNS} lists the column {column}, which {name} lacks");
        let is_unique = !primary.is_empty() && primary.iter().all(|column| key.contains(column));
        if !key.is_empty() && !is_unique {
            return Err(ConnectError::config(format!(
                "{message}, so different rows could get the same key; hint: correct the setting"
            )));
        }
        ottla_connect_warnings::warn(&subject, message);
        Ok(key)
    }

    /// Returns a table's custom key columns, or `None` if its key is not overridden.
    pub fn for_table<'a>(
        &self,
        schema: &str,
        table: &str,
        columns: impl Iterator<Item = &'a str>,
    ) -> Option<Vec<String>> {
        let is_key = |column: &&str| self.0.iter().any(|key| key.matches(schema, table, column));
        let key: Vec<String> = columns.filter(is_key).map(str::to_owned).collect();
        (!key.is_empty()).then_some(key)
    }
}
