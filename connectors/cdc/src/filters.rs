//! Filters that select the captured tables and columns. Performs no I/O.

use fancy_regex::Regex;
use ottla_connect_api::ConnectError;
use ottla_connect_api::config::{Settings, invalid};
use ottla_connect_warnings as warnings;
use ottla_connectors_common::regex::anchored_pattern;

use crate::aliases::Aliases;
use crate::masks::Masks;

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

    fn matches_any(&self, names: &[String]) -> bool {
        names.iter().any(|name| self.matches(name))
    }

    /// Returns each expression with its text.
    fn iter(&self) -> impl Iterator<Item = (&str, &Regex)> {
        self.items.iter().map(String::as_str).zip(&self.regexes)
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

/// Returns true if an expression is a plain name. A dot counts as a separator.
fn is_plain(item: &str) -> bool {
    !item.replace("\\.", ".").contains(['*', '+', '?', '|', '[', '{', '\\'])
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

/// A column of the database.
#[derive(Clone, Copy)]
pub struct KnownColumn<'a> {
    pub schema: &'a str,
    pub table: &'a str,
    pub name: &'a str,
    pub aliases: &'a Aliases,
    pub is_table_captured: bool,
}

impl KnownColumn<'_> {
    fn names(&self) -> Vec<String> {
        self.aliases.names(self.schema, self.table, self.name)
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
        let include = &self.tables.include;
        !include.is_empty() && include.items.iter().all(|item| is_plain(item))
    }

    /// Returns true if `table.include.list` is set and matches the table.
    pub fn includes_table(&self, schema: &str, table: &str) -> bool {
        self.tables.include.matches(&format!("{schema}.{table}"))
    }

    /// Returns true if `table.exclude.list` matches the table.
    pub fn excludes_table(&self, schema: &str, table: &str) -> bool {
        self.tables.exclude.matches(&format!("{schema}.{table}"))
    }

    /// Returns true if `table.exclude.list` has the table's plain name. Such an entry means one
    /// table, and follows it through a rename. A wildcard means a kind of name, such as `.*_tmp`,
    /// which a table gives up when it is renamed.
    pub fn excludes_table_by_name(&self, qualified: &str) -> bool {
        let mut patterns = self.tables.exclude.iter();
        patterns.any(|(item, regex)| is_plain(item) && regex.is_match(qualified).unwrap_or(false))
    }

    /// Returns true if `table.exclude.list` has any plain name.
    pub fn excludes_tables_by_name(&self) -> bool {
        self.tables.exclude.items.iter().any(|item| is_plain(item))
    }

    /// Returns true if one of the column's names is included, and none is excluded.
    pub fn has_column(&self, schema: &str, table: &str, column: &str, aliases: &Aliases) -> bool {
        let NameFilter { include, exclude, .. } = &self.columns;
        (include.is_empty() && exclude.is_empty())
            || self.shows(&aliases.names(schema, table, column))
    }

    fn shows(&self, names: &[String]) -> bool {
        let NameFilter { include, exclude, .. } = &self.columns;
        (include.is_empty() || include.matches_any(names)) && !exclude.matches_any(names)
    }

    /// Checks that the patterns that exclude or mask columns have an effect, and warns about plain
    /// names that match nothing. `columns` lists all known columns. It is not consumed if there are
    /// no such patterns.
    ///
    /// # Errors
    /// Fails if a pattern matches no column, but would hide a published column if it began with the
    /// schema or the table.
    pub fn check_hidden_columns<'a>(
        &self,
        masks: &Masks,
        columns: impl Iterator<Item = KnownColumn<'a>> + Clone,
    ) -> Result<(), ConnectError> {
        let lists = std::iter::once(&self.columns.exclude).chain(masks.hiding_patterns());
        let mut unmatched = Vec::new();
        for (item, regex) in lists.flat_map(NamePatterns::iter) {
            let matches = |name: &str| regex.is_match(name).unwrap_or(false);
            if columns.clone().any(|column| column.names().iter().any(|name| matches(name))) {
                continue;
            }
            let is_meant = |column: &KnownColumn<'_>| {
                (matches(column.name) || matches(&format!("{}.{}", column.table, column.name)))
                    && self.shows(&column.names())
                    && !masks.hiding_patterns().any(|masked| masked.matches_any(&column.names()))
            };
            if let Some(KnownColumn { schema, table, name, .. }) =
                columns.clone().filter(|column| column.is_table_captured).find(is_meant)
            {
                return Err(ConnectError::config(format!(
                    "the pattern {item} excludes or masks no column, so {schema}.{table}.{name} \
                     would be published; hint: a pattern must match the whole name, including \
                     {schema}"
                )));
            }
            unmatched.extend(is_plain(item).then_some(item));
        }
        const SUBJECT: &str = "unmatched column patterns";
        if unmatched.is_empty() {
            warnings::resolve(SUBJECT);
        } else {
            let names = unmatched.join(" and ");
            warnings::warn(SUBJECT, format!("there is no column {names} to exclude or mask"));
        }
        Ok(())
    }

    /// Returns the schema and table include patterns that match none of the given tables, as
    /// `setting=pattern`.
    pub fn unmatched<'a>(&self, all: impl Iterator<Item = (&'a str, &'a str)>) -> Vec<String> {
        let names = all.map(|(schema, table)| (schema.to_owned(), format!("{schema}.{table}")));
        let (schemas, tables): (Vec<String>, Vec<String>) = names.unzip();
        [self.schemas.unmatched(&schemas), self.tables.unmatched(&tables)].concat()
    }
}
