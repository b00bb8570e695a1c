//! Filters that select the captured tables and columns. Performs no I/O.

use fancy_regex::Regex;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Settings, invalid};
use ottla_connectors_common::regex::anchored_pattern;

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

    pub(crate) fn from_items(key: &str, items: Vec<String>) -> Result<NamePatterns, ConnectError> {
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

    /// Returns true if an include list narrows the schemas or the tables.
    pub fn has_include_list(&self) -> bool {
        !self.schemas.include.is_empty() || !self.tables.include.is_empty()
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
