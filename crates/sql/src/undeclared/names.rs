//! Chooses the names of inferred columns and struct fields.
//!
//! In PostgreSQL's language, a name keeps its spelling. In ksqlDB's, it is in uppercase if a query
//! can write it without quotes.

use std::collections::BTreeMap;

use crate::catalog::is_reserved;
use crate::parser::RESERVED;
use crate::rules::Language;
use crate::types::{Columns, SqlType};

pub(super) const KEY_COLUMN: &str = "ROWKEY";
/// The column for a value that has no fields.
pub(super) const VALUE_COLUMN: &str = "VALUE";

/// Returns the spelling of a column that is no field.
pub(super) fn own_name(name: &str, language: Language) -> String {
    if language == Language::Ksqldb { name.to_owned() } else { name.to_lowercase() }
}

/// Returns ksqlDB's name for a field that no other field resembles.
pub(super) fn preferred_name(field: &str) -> String {
    let uppercase = field.to_uppercase();
    let is_word = field.starts_with(|first: char| first.is_alphabetic() || first == '_')
        && field.chars().all(|other| other.is_alphanumeric() || other == '_');
    if is_word && !RESERVED.contains(&&uppercase[..]) { uppercase } else { field.to_owned() }
}

/// Returns false for a name that the header of a result cannot hold.
pub(super) fn is_usable(field: &str) -> bool {
    !field.is_empty() && !field.contains(|other: char| other == '`' || other.is_control())
}

/// Returns true for the names of the key and the pseudocolumns.
pub(super) fn is_taken(column: &str) -> bool {
    column == KEY_COLUMN || is_reserved(column)
}

/// Converts the distinct fields of a schema to columns. Fields that would have the same name, or
/// the name of a pseudocolumn, keep their spelling.
pub(super) fn columns_for_schema(fields: Columns, language: Language) -> Columns {
    let mut counts = BTreeMap::<String, usize>::new();
    for (field, _) in &fields {
        *counts.entry(field.to_uppercase()).or_default() += 1;
    }
    let column = |(field, kind): (String, SqlType)| {
        let uppercase = field.to_uppercase();
        let keeps_spelling =
            language == Language::Postgresql || counts[&uppercase] > 1 || is_taken(&uppercase);
        (if keeps_spelling { field } else { preferred_name(&field) }, kind)
    };
    fields.into_iter().map(column).filter(|(name, _)| is_usable(name) && !is_taken(name)).collect()
}
