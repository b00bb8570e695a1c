//! Checks whether a format supports a set of columns.

use super::{Format, FormatKind};
use crate::error::{Error, Result, refuse};
use crate::types::{Column, ColumnRole, SqlType, column_list};

/// Rejects columns that the format does not support. The caller adds context to the error message.
fn check_columns(format: &Format, columns: &[&Column]) -> Result<()> {
    let kind = format.kind;
    let listed = || column_list(columns.iter().copied());
    let has_other_keys = |column: &&&Column| {
        column.kind.any(&|kind| matches!(kind, SqlType::Map(key, _) if **key != SqlType::String))
    };
    match kind {
        FormatKind::None if !columns.is_empty() => {
            refuse!(
                "The 'NONE' format can only be used when no columns are defined. Got: [{}]",
                listed()
            )
        }
        FormatKind::Kafka => {
            if columns.len() > 1 {
                refuse!("The 'KAFKA' format only supports a single field. Got: [{}]", listed());
            }
            let is_supported = |kind: &SqlType| {
                matches!(
                    kind,
                    SqlType::Integer
                        | SqlType::Bigint
                        | SqlType::Double
                        | SqlType::String
                        | SqlType::Uuid
                        | SqlType::Bytes
                )
            };
            if let Some(column) = columns.iter().find(|column| !is_supported(&column.kind)) {
                refuse!(
                    "The 'KAFKA' format does not support type '{}'",
                    column.kind.base_type_name()
                );
            }
        }
        FormatKind::Delimited => {
            if let Some(column) = columns.iter().find(|column| column.kind.is_nested()) {
                refuse!(
                    "The 'DELIMITED' format does not support type '{}', column: `{}`",
                    column.kind.base_type_name(),
                    column.name
                );
            }
        }
        FormatKind::Json | FormatKind::JsonSr
            if columns.iter().any(|column| has_other_keys(&column)) =>
        {
            refuse!("JSON only supports MAP types with STRING keys")
        }
        FormatKind::Avro => {
            if columns.iter().any(|column| has_other_keys(&column)) {
                refuse!("Avro only supports MAPs with STRING keys");
            }
            columns.iter().try_for_each(|column| check_avro_name(&column.name, &column.kind))?;
        }
        FormatKind::Protobuf | FormatKind::ProtobufNosr
            if columns.iter().any(|column| has_other_keys(&column)) =>
        {
            refuse!("PROTOBUF only supports MAP types with STRING keys")
        }
        _ => {}
    }
    Ok(())
}

fn check_avro_name(name: &str, kind: &SqlType) -> Result<()> {
    let mut characters = name.chars();
    if !characters.next().is_some_and(|first| first.is_alphabetic() || first == '_') {
        refuse!("Schema is not compatible with Avro: Illegal initial character: {name}");
    }
    if !characters.all(|other| other.is_alphanumeric() || other == '_') {
        refuse!("Schema is not compatible with Avro: Illegal character in: {name}");
    }
    match kind {
        SqlType::Struct(fields) => {
            fields.iter().try_for_each(|(name, kind)| check_avro_name(name, kind))
        }
        SqlType::Array(element) => check_avro_name("element", element),
        SqlType::Map(_, value) => check_avro_name("value", value),
        _ => Ok(()),
    }
}

/// Rejects key or value columns that the format does not support.
pub fn check(format: &Format, columns: &[&Column], is_unwrapped: bool) -> Result<()> {
    let is_key = columns.first().is_some_and(|column| column.role == ColumnRole::Key);
    if is_key {
        check_key(columns)?;
    }
    check_columns(format, columns).map_err(|error| {
        let part = if is_key { "Key" } else { "Value" };
        let features = if is_unwrapped { "UNWRAP_SINGLES" } else { "" };
        Error::new(format!(
            "{part} format does not support schema.\nformat: {}\nschema: Persistence{{columns=[{}], \
             features=[{features}]}}\nreason: {error}",
            format.kind,
            column_list(columns.iter().copied())
        ))
    })
}

/// Rejects the keys whose equal values can be serialized differently: the order of a map's entries
/// is not defined, and 1.5 equals 1.50.
pub fn check_key(columns: &[&Column]) -> Result<()> {
    if let Some(Column { name, kind, .. }) =
        columns.iter().find(|key| key.kind.has_spellings_in_keys())
    {
        refuse!(
            FeatureNotSupported,
            "The key column `{name}` cannot have the type {kind}, whose equal values can be written \
             differently. Use a STRING, or a DECIMAL with a precision and a scale."
        );
    }
    let has_map = |column: &&&Column| column.kind.any(&|kind| matches!(kind, SqlType::Map(..)));
    let Some(column) = columns.iter().find(has_map) else { return Ok(()) };
    refuse!(
        "Map keys, including types that contain maps, are not supported as they may lead to unexpected behavior due to \
         inconsistent serialization. Key column name: `{}`. Column type: {}. See \
         https://github.com/confluentinc/ksql/issues/6621 for more.",
        column.name,
        column.kind
    )
}
