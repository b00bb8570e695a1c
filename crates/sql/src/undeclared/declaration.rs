//! Writes the statement that declares an inferred stream or table.

use crate::catalog::{Source, is_reserved};
use crate::names::are_similar;
use crate::parser::syntax::SourceKind;
use crate::parser::{is_plain_name, quoted};
use crate::types::{Column, ColumnRole, SqlType};

pub(super) fn statement(source: &Source) -> String {
    let (kind, key_constraint) = match source.kind {
        SourceKind::Stream => ("STREAM", " KEY"),
        SourceKind::Table => ("TABLE", " PRIMARY KEY"),
    };
    let definition = |column: &Column| {
        let constraint = if column.role == ColumnRole::Key { key_constraint } else { "" };
        let siblings = source.columns.iter().map(|column| &column.name[..]);
        format!("{}{constraint}", field(&column.name, &column.kind, siblings))
    };
    let columns: Vec<_> = source.columns.iter().map(definition).collect();
    let format = &source.format;
    let wrapping = if format.is_value_unwrapped { ", WRAP_SINGLE_VALUE=false" } else { "" };
    format!(
        "CREATE {kind} {} ({}) WITH (KAFKA_TOPIC='{}', KEY_FORMAT='{}', VALUE_FORMAT='{}'{wrapping});",
        quoted(&source.name),
        columns.join(", "),
        format.topic,
        format.key.kind,
        format.value.kind
    )
}

/// Writes a name. A lowercase one needs no quotes, because the column is then shown in lowercase.
pub(super) fn name(name: &str) -> String {
    let is_plain = !name.contains(char::is_uppercase)
        && is_plain_name(&name.to_uppercase())
        && !is_reserved(&name.to_uppercase());
    if is_plain { name.to_owned() } else { quoted(name) }
}

fn field<'n>(field: &str, kind: &SqlType, siblings: impl Iterator<Item = &'n str>) -> String {
    let is_distinct = siblings.filter(|other| are_similar(field, other)).count() == 1;
    format!("{} {}", if is_distinct { name(field) } else { quoted(field) }, type_text(kind))
}

/// Unlike the type's `Display`, this quotes field names only where necessary, and escapes them.
fn type_text(kind: &SqlType) -> String {
    match kind {
        SqlType::Array(element) => format!("ARRAY<{}>", type_text(element)),
        SqlType::Map(key, value) => format!("MAP<{key}, {}>", type_text(value)),
        SqlType::Struct(fields) => {
            let siblings = || fields.iter().map(|(name, _)| &name[..]);
            let fields: Vec<_> =
                fields.iter().map(|(name, kind)| field(name, kind, siblings())).collect();
            format!("STRUCT<{}>", fields.join(", "))
        }
        simple => simple.to_string(),
    }
}
