//! Checks a table's definition against the table map that precedes its rows in the binlog. Performs
//! no I/O.
//!
//! A table map always has the column types. With `binlog_row_metadata=FULL`, it also has the column
//! names and the primary key.

use ottla_connect_warnings as warnings;

use super::definition::{Column, DataType, Definition, Key, PRIMARY};
use super::labels::prints_as;
use crate::binlog::{TableColumn, TableMap};
use crate::client::ColumnType;

/// ID of the `binary` collation.
const BINARY: u16 = 63;
/// Geometry type code for `POINT`.
const POINT: u8 = 1;
/// Maximum number of bytes per character.
const CHARACTER_BYTES_MAX: u64 = 4;

/// Returns the definition for the rows that follow a table map.
///
/// # Errors
/// Returns the reason why the definition is unknown.
pub fn resolve_definition(
    known: Option<&Definition>,
    map: &TableMap,
) -> Result<Definition, String> {
    let known = known.ok_or("the schema history has no definition of it".to_owned());
    let fitting = known.clone().and_then(|known| difference(known, map).map_or(Ok(known), Err));
    let table = format!("{}.{}", map.database, map.table);
    let subject = format!("definition of {table}");
    let mut definition = match fitting {
        Ok(known) => {
            warnings::resolve(&subject);
            known.clone()
        }
        Err(reason) if map.has_names() => {
            warnings::warn(
                &subject,
                format!("using the binary log's column metadata for table {table}: {reason}"),
            );
            described(known.ok(), map).ok_or(reason)?
        }
        Err(reason) => return Err(reason),
    };
    // Nullability also depends on session settings that the DDL statement does not show.
    for (column, logged) in definition.columns.iter_mut().zip(&map.columns) {
        column.is_optional = logged.is_nullable;
        if !logged.labels.is_empty() {
            column.labels.clone_from(&logged.labels);
        }
    }
    Ok(definition)
}

fn difference(known: &Definition, map: &TableMap) -> Option<String> {
    let count = known.columns.len();
    let logged = map.columns.len();
    let hashes = known.keys.iter().filter(|key| key.is_hashed).count();
    let are_hashes = |hidden: &[TableColumn]| {
        hidden.len() <= hashes && hidden.iter().all(|column| column.kind == ColumnType::LongLong)
    };
    if !map.columns.get(count..).is_some_and(are_hashes) {
        return Some(format!("its rows have {logged} columns, but its definition has {count}"));
    }
    let mut pairs = known.columns.iter().zip(&map.columns);
    let (column, _) = pairs.find(|(column, logged)| !fits(column, logged))?;
    Some(format!(
        "its rows have a different column in place of {} {}",
        column.name, column.type_name
    ))
}

fn fits(column: &Column, logged: &TableColumn) -> bool {
    let length = column.length.unwrap_or(0);
    let scale = u32::from(logged.scale);
    let is_bytes = logged.collation.map(|collation| collation == BINARY);
    let holds_text = || {
        let characters = u64::from(column.length.unwrap_or(1));
        let bytes = characters..=characters * CHARACTER_BYTES_MAX;
        is_bytes != Some(true) && (column.length.is_none() || bytes.contains(&logged.length.into()))
    };
    let is_same_type = match (column.stored_type(), logged.kind) {
        (DataType::Boolean, ColumnType::Tiny) => true,
        (DataType::Integer(1), ColumnType::Tiny)
        | (DataType::Integer(2), ColumnType::Short)
        | (DataType::Integer(3), ColumnType::Medium)
        | (DataType::Integer(4), ColumnType::Long)
        | (DataType::Integer(8), ColumnType::LongLong) => {
            logged.is_unsigned.is_none_or(|is_unsigned| is_unsigned == column.is_unsigned())
        }
        // `REAL_AS_FLOAT`
        (DataType::Double, ColumnType::Float) => column.type_name.starts_with("REAL"),
        (DataType::Decimal, ColumnType::Decimal) => {
            (length, column.scale) == (logged.length, Some(scale))
        }
        (DataType::Bit, ColumnType::Bit) => length == logged.length,
        (DataType::Time, ColumnType::Time)
        | (DataType::DateTime, ColumnType::DateTime)
        | (DataType::Timestamp, ColumnType::Timestamp) => length == scale,
        (DataType::Char, ColumnType::Char) | (DataType::VarChar, ColumnType::VarChar) => {
            holds_text()
        }
        (DataType::Text, ColumnType::Blob) => is_bytes != Some(true),
        (DataType::Binary, ColumnType::Char)
        | (DataType::VarBinary, ColumnType::VarChar)
        | (DataType::Blob, ColumnType::Blob) => is_bytes != Some(false),
        (DataType::Enum, ColumnType::Enum) | (DataType::Set, ColumnType::Set) => {
            let mut pairs = logged.labels.iter().zip(&column.labels);
            logged.labels.is_empty()
                || (logged.labels.len() == column.labels.len()
                    && pairs.all(|(logged, known)| prints_as(logged, known)))
        }
        (DataType::Float, ColumnType::Float)
        | (DataType::Double, ColumnType::Double)
        | (DataType::Year, ColumnType::Year)
        | (DataType::Date, ColumnType::Date)
        | (DataType::Json, ColumnType::Json | ColumnType::Blob)
        | (DataType::Point | DataType::Geometry, ColumnType::Geometry)
        | (DataType::Vector, ColumnType::Vector | ColumnType::VarChar)
        | (DataType::Uuid | DataType::Inet4 | DataType::Inet6, ColumnType::Char) => true,
        _ => false,
    };
    is_same_type && logged.name.as_ref().is_none_or(|name| column.is(name))
}

/// Builds a definition from a table map that has column names. Known columns that match keep their
/// defaults.
fn described(known: Option<&Definition>, map: &TableMap) -> Option<Definition> {
    let column = |logged: &TableColumn| {
        let name = logged.name.as_deref()?;
        let same = known.and_then(|known| known.column(name)).filter(|known| fits(known, logged));
        same.cloned().or_else(|| column_of(name, logged))
    };
    let mut columns: Vec<Column> = map.columns.iter().map(column).collect::<Option<_>>()?;
    while columns.last().is_some_and(|last| last.name.starts_with("DB_ROW_HASH_")) {
        columns.pop();
    }
    let key = map.primary_key.iter().map(|index| Some(columns.get(*index)?.name.clone()));
    let key =
        Key { name: PRIMARY.to_owned(), columns: key.collect::<Option<_>>()?, is_hashed: false };
    Some(Definition { charset: None, columns, keys: vec![key] })
}

fn column_of(name: &str, logged: &TableColumn) -> Option<Column> {
    let is_bytes = logged.collation == Some(BINARY);
    let length = Some(logged.length);
    let scale = Some(u32::from(logged.scale));
    let none = (None, None);
    let (type_name, (length, scale)) = match logged.kind {
        ColumnType::Tiny => ("TINYINT", none),
        ColumnType::Short => ("SMALLINT", none),
        ColumnType::Medium => ("MEDIUMINT", none),
        ColumnType::Long => ("INT", none),
        ColumnType::LongLong => ("BIGINT", none),
        ColumnType::Float => ("FLOAT", none),
        ColumnType::Double => ("DOUBLE", none),
        ColumnType::Decimal => ("DECIMAL", (length, scale)),
        ColumnType::Bit => ("BIT", (length, None)),
        ColumnType::Year => ("YEAR", none),
        ColumnType::Date => ("DATE", none),
        ColumnType::Time => ("TIME", (scale, None)),
        ColumnType::DateTime => ("DATETIME", (scale, None)),
        ColumnType::Timestamp => ("TIMESTAMP", (scale, None)),
        ColumnType::Char if is_bytes => ("BINARY", (length, None)),
        ColumnType::VarChar | ColumnType::Blob if is_bytes => ("BLOB", none),
        ColumnType::Char | ColumnType::VarChar | ColumnType::Blob => ("TEXT", none),
        ColumnType::Enum => ("ENUM", none),
        ColumnType::Set => ("SET", none),
        ColumnType::Json => ("JSON", none),
        ColumnType::Geometry if logged.geometry == Some(POINT) => ("POINT", none),
        ColumnType::Geometry => ("GEOMETRY", none),
        ColumnType::Vector => ("VECTOR", none),
        _ => return None,
    };
    let sign = if logged.is_unsigned == Some(true) { " UNSIGNED" } else { "" };
    let column = Column::new(name, &format!("{type_name}{sign}"), length, scale)?;
    Some(Column { labels: logged.labels.clone(), ..column })
}
