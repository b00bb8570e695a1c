//! Code shared by the formats that use the schema registry: inferring columns from schemas and
//! registering schemas for columns.

use std::collections::HashMap;
use std::sync::Arc;

use num_bigint::BigInt;
use ottla_java::decimal::Decimal;
use ottla_registry::decoding::Budget;
use ottla_registry::model::Model;
use ottla_registry::schema::{ParsedSchema, SchemaType};

use super::codec::{Codec, Layout};
use super::infer::root_type;
use super::reader_schema::members;
use super::text_encoding::TextEncoding;
use super::{FULL_SCHEMA_NAME, Format, FormatKind, SCHEMA_ID, avro, exact, json_schema, protobuf};
use crate::datum::Datum;
use crate::error::{Error, Result, refuse};
use crate::functions::to_jsonb;
use crate::schemas::{OUTAGE, RegisteredSchema, Schemas};
use crate::types::{Column, SqlType, column_list};
use crate::version::PlanVersion;

/// Maximum scale of a decoded decimal.
const SCALE_MAX: u32 = 20_000;

/// Returns a decoded decimal. If its plain notation would exhaust memory, returns a string in
/// scientific notation instead.
pub(super) fn decimal(unscaled: BigInt, scale: i32) -> Datum {
    if scale.unsigned_abs() > SCALE_MAX {
        return Datum::string(format!("{unscaled}E{}", -i64::from(scale)));
    }
    Datum::Decimal(Decimal::new(unscaled, scale))
}

/// The record or message in which Debezium writes a decimal that has its own scale. Connect's sinks
/// and Iceberg tables understand it.
pub(super) const VARIABLE_DECIMAL: &str = "VariableScaleDecimal";

/// Returns the fields of a [`VARIABLE_DECIMAL`].
pub(super) fn variable_decimal(number: &Decimal) -> Datum {
    let digits = Datum::Bytes(number.unscaled.to_signed_bytes_be().into());
    Datum::Struct([("scale".into(), Datum::Integer(number.scale)), ("value".into(), digits)].into())
}

/// Returns the name of a column that holds an entire key or value.
pub(super) fn unwrapped_column_name(is_key: bool) -> String {
    if is_key { "ROWKEY" } else { "ROWVAL" }.to_owned()
}

/// Infers columns from a schema, keeping the schema's field names. A key or an unwrapped value
/// becomes a single column.
pub fn infer(
    format: &Format,
    schema: &RegisteredSchema,
    is_key: bool,
    is_value_unwrapped: bool,
    version: PlanVersion,
) -> Result<Vec<(String, SqlType)>> {
    let root = match format.kind {
        FormatKind::Avro => {
            root_type(&Model::from_avro(&avro::parse(schema).map_err(Error::new)?), version)?
        }
        FormatKind::JsonSr => json_schema::root_type(schema, version)?,
        _ => return protobuf::infer(schema, format.property(FULL_SCHEMA_NAME), version),
    };
    match root {
        Some(SqlType::Struct(fields)) if !is_key && !is_value_unwrapped => Ok(fields),
        Some(kind) => Ok(vec![(unwrapped_column_name(is_key), kind)]),
        None => refuse!("Unsupported type in the schema: {}", schema.text),
    }
}

/// Returns the type that PostgreSQL's language has for the values of an Avro schema.
pub(crate) fn avro_type(schema: &RegisteredSchema) -> Result<Option<SqlType>> {
    let model = Model::from_avro(&avro::parse(schema).map_err(Error::new)?);
    super::infer::root_type_in(&model, PlanVersion::LATEST, crate::rules::Language::Postgresql)
}

/// Rejects fields whose names would be identical in uppercase, because only one of them could be
/// read.
pub fn check_distinct(fields: &[(String, SqlType)]) -> Result<()> {
    let mut names = HashMap::new();
    for (name, kind) in fields {
        if let Some(other) = names.insert(name.to_uppercase(), name) {
            refuse!(
                "The schema's fields '{other}' and '{name}' would have the same column name. Declare the columns with \
                 their names in backticks."
            );
        }
        check_distinct(members(kind))?;
    }
    Ok(())
}

/// Converts all field names in a type to uppercase.
pub fn uppercase_fields(kind: SqlType) -> SqlType {
    match kind {
        SqlType::Array(element) => SqlType::array(uppercase_fields(*element)),
        SqlType::Map(key, value) => SqlType::map(*key, uppercase_fields(*value)),
        SqlType::Struct(fields) => SqlType::Struct(
            fields
                .into_iter()
                .map(|(name, kind)| (name.to_uppercase(), uppercase_fields(kind)))
                .collect(),
        ),
        simple => simple,
    }
}

/// Generates the schema for the columns. `record` is the name of the top-level record.
fn generate_schema(format: &Format, layout: &Layout<'_>, record: &str) -> (SchemaType, String) {
    let record = format.property(FULL_SCHEMA_NAME).unwrap_or(record);
    match format.kind {
        FormatKind::Avro => (SchemaType::Avro, avro::generate_schema(layout, record)),
        FormatKind::JsonSr => (SchemaType::Json, json_schema::generate_schema(layout)),
        _ => (SchemaType::Protobuf, protobuf::generate_schema(layout, format)),
    }
}

/// Registers the columns' schema if the subject has no schema yet, or if the columns are a query's
/// result.
///
/// If the format specifies a schema ID, that schema must match the columns.
pub fn ensure_registered(
    format: &Format,
    layout: &Layout<'_>,
    record: &str,
    schemas: &dyn Schemas,
    is_result: bool,
) -> Result<()> {
    let is_key = layout.subject.ends_with("-key");
    if let Some(id) = format.property(SCHEMA_ID) {
        let Some(schema) = writer_schema(format, layout.subject, schemas)? else {
            refuse!(UndefinedObject, "Schema with id {id} does not exist in the Schema Registry.")
        };
        if !is_result {
            return Ok(());
        }
        if schema.restrictions.writes.is_some() {
            return Err(unsupported_rule_error(layout.subject, &schema));
        }
        let check_as = |version| {
            check(layout, &infer(format, &schema, is_key, layout.is_unwrapped, version)?, is_key)
        };
        return check_as(PlanVersion::V1).or_else(|_| check_as(PlanVersion::LATEST));
    }
    if !is_result && writer_schema(format, layout.subject, schemas)?.is_some() {
        return Ok(());
    }
    let id = register(format, layout, record, schemas)?;
    // Rules may come from the subject's earlier schema or from its settings.
    match schemas.try_by_id(id) {
        Ok(Some(schema)) if is_result && schema.restrictions.writes.is_some() => {
            Err(unsupported_rule_error(layout.subject, &schema))
        }
        _ => Ok(()),
    }
}

fn register(
    format: &Format,
    layout: &Layout<'_>,
    record: &str,
    schemas: &dyn Schemas,
) -> Result<u32> {
    let (kind, text) = generate_schema(format, layout, record);
    schemas.register(layout.subject, kind, &text).map_err(|error| {
        Error::new(format!("Could not register schema for subject {}: {error}", layout.subject))
    })
}

/// Registers the schema for changed columns if the subject's latest schema was generated from the
/// previous columns. Any other schema belongs to another application, and is left alone.
pub(crate) fn evolve(
    format: &Format,
    previous: &Layout<'_>,
    layout: &Layout<'_>,
    record: &str,
    schemas: &dyn Schemas,
) -> Result<()> {
    // `JSON_SR` writes every column with any schema, and a new property would be incompatible.
    let is_limited_by_schema = matches!(format.kind, FormatKind::Avro | FormatKind::Protobuf);
    if !is_limited_by_schema
        || format.property(SCHEMA_ID).is_some()
        || previous.columns == layout.columns
    {
        return Ok(());
    }
    let Some(latest) = writer_schema(format, layout.subject, schemas)? else { return Ok(()) };
    let (kind, generated) = generate_schema(format, previous, record);
    let canonical = |text: &str| {
        ParsedSchema::parse(kind, text, &[], false).ok().map(|schema| schema.canonical_text())
    };
    if canonical(&latest.text) == canonical(&generated) {
        register(format, layout, record, schemas)?;
    }
    Ok(())
}

/// Rejects a write to columns whose values would be dropped, because the schema has no field for
/// them.
pub(crate) fn check_fields<'c>(
    codec: &dyn Codec,
    subject: &str,
    columns: impl IntoIterator<Item = &'c String>,
) -> Result<()> {
    match columns.into_iter().find(|column| !codec.has_field(column)) {
        Some(column) => refuse!(
            "Cannot write column `{column}`: the schema of subject {subject} has no such field. \
             Register a version of the schema that has the field."
        ),
        None => Ok(()),
    }
}

/// Rejects a row or struct with a value that would be dropped, because the record or message `name`
/// has no field for it.
pub(super) fn check_members(
    members: &[(Arc<str>, Datum)],
    name: &str,
    has_field: impl Fn(&str) -> bool,
) -> std::result::Result<(), String> {
    match members.iter().find(|(member, value)| !value.is_null() && !has_field(member)) {
        Some((member, _)) => Err(format!("The schema of {name} has no field {member}")),
        None => Ok(()),
    }
}

/// Returns the error for a query whose output schema requires a rule to be executed.
fn unsupported_rule_error(subject: &str, schema: &RegisteredSchema) -> Error {
    let reason = schema.restrictions.writes.as_deref().unwrap_or_default();
    Error::new(format!("Nothing can be written with the schema of subject {subject}: {reason}"))
}

/// Rejects an output schema whose rules must be executed on write.
pub fn check_writer(format: &Format, subject: &str, schemas: &dyn Schemas) -> Result<()> {
    let schema =
        if format.kind.uses_registry() { writer_schema(format, subject, schemas)? } else { None };
    match schema.filter(|schema| schema.restrictions.writes.is_some()) {
        Some(schema) => Err(unsupported_rule_error(subject, &schema)),
        None => Ok(()),
    }
}

/// Checks that the columns are a prefix of the schema's fields.
fn check(layout: &Layout<'_>, known: &[(String, SqlType)], is_key: bool) -> Result<()> {
    let fits = |(number, (name, kind)): (usize, &(String, SqlType))| {
        known.get(number).is_some_and(|(known_name, known_kind)| {
            known_kind == kind
                && (known_name == name || layout.is_unwrapped || known_name.to_uppercase() == *name)
        })
    };
    let invalid: Vec<_> =
        layout.columns.iter().enumerate().filter(|column| !fits(*column)).collect();
    if invalid.is_empty() {
        return Ok(());
    }
    let column = |(name, kind): &(String, SqlType)| Column::value(name, kind.clone());
    let part = if is_key { "key" } else { "value" };
    refuse!(
        "The following {part} columns are changed, missing or reordered: [{}]. Schema from schema registry is [{}]",
        column_list(&invalid.into_iter().map(|(_, pair)| column(pair)).collect::<Vec<_>>()),
        column_list(&known.iter().map(column).collect::<Vec<_>>())
    )
}

/// Returns the writer schema: the schema that the format specifies by ID, or else the subject's
/// latest schema.
pub(crate) fn writer_schema(
    format: &Format,
    subject: &str,
    schemas: &dyn Schemas,
) -> Result<Option<RegisteredSchema>> {
    let found = match format.property(SCHEMA_ID).map(str::parse) {
        Some(Ok(id)) => schemas.try_by_id(id),
        Some(Err(_)) => Ok(None),
        None => schemas.try_latest(subject),
    };
    found.map_err(|reason| Error::new(format!("{OUTAGE}: {reason}")))
}

/// Converts a deserialized value to a column's type. Matches field names case-insensitively, and
/// fails if a value does not fit.
pub(super) fn adapt(
    value: Datum,
    kind: &SqlType,
    encoding: TextEncoding,
    budget: &mut Budget,
) -> std::result::Result<Datum, String> {
    Ok(match (value, kind) {
        (Datum::Null, _) => Datum::Null,
        // Protobuf writes NULL as the empty value, which these types do not have.
        (Datum::String(text), _) if text.is_empty() && kind.is_text_in_ksqldb() => Datum::Null,
        (Datum::Struct(fields), SqlType::Struct(target_fields)) => {
            let field = |(name, kind): &(String, SqlType)| {
                budget.spend_values(1)?;
                budget.spend(name.len())?;
                let value = member(&fields, name).cloned().unwrap_or_default();
                Ok::<_, String>((Arc::from(&name[..]), adapt(value, kind, encoding, budget)?))
            };
            Datum::Struct(target_fields.iter().map(field).collect::<std::result::Result<_, _>>()?)
        }
        (Datum::Struct(fields), SqlType::Map(_, value_type)) => {
            let entry = |(name, value): &(Arc<str>, Datum)| {
                Ok::<_, String>((
                    Datum::string(name),
                    adapt(value.clone(), value_type, encoding, budget)?,
                ))
            };
            Datum::Map(Arc::new(fields.iter().map(entry).collect::<std::result::Result<_, _>>()?))
        }
        (Datum::Map(entries), SqlType::Map(key_type, value_type)) => {
            let entry = |(key, value): (&Datum, &Datum)| {
                Ok::<_, String>((
                    adapt(key.clone(), key_type, encoding, budget)?,
                    adapt(value.clone(), value_type, encoding, budget)?,
                ))
            };
            Datum::Map(Arc::new(entries.iter().map(entry).collect::<std::result::Result<_, _>>()?))
        }
        (Datum::Array(elements), SqlType::Array(element)) => {
            let elements =
                elements.iter().map(|value| adapt(value.clone(), element, encoding, budget));
            Datum::Array(elements.collect::<std::result::Result<_, _>>()?)
        }
        (Datum::Struct(ref fields), _)
            if kind.is_decimal()
                && let (Some(Datum::Integer(scale)), Some(Datum::Bytes(digits))) =
                    (member(fields, "scale"), member(fields, "value")) =>
        {
            if digits.is_empty() {
                return Ok(Datum::Null);
            }
            exact::convert(&decimal(BigInt::from_signed_bytes_be(digits), *scale), kind)?
        }
        (value, _) if kind.is_json() && value.as_str().is_none() => {
            exact::convert(&Datum::jsonb(to_jsonb(&value)?), kind)?
        }
        (value @ (Datum::Struct(_) | Datum::Map(_) | Datum::Array(_)), kind)
            if *kind != SqlType::String =>
        {
            return Err(format!("Cannot convert {value} to {kind}"));
        }
        (value @ Datum::String(_), SqlType::String) => value,
        (Datum::Bytes(bytes), SqlType::String) if encoding == TextEncoding::Utf8 => {
            budget.spend(bytes.len())?;
            Datum::string(exact::text(&bytes)?)
        }
        (Datum::String(text), SqlType::Bytes) if encoding == TextEncoding::Utf8 => {
            budget.spend(text.len())?;
            Datum::Bytes(text.as_bytes().to_vec().into())
        }
        (value, kind) => {
            let converted = exact::convert(&value, kind)?;
            if let Datum::String(text) = &converted {
                budget.spend(text.len())?;
            }
            converted
        }
    })
}

/// Finds a field by exact name, or else ignoring case.
pub(super) fn member<'f>(fields: &'f [(Arc<str>, Datum)], name: &str) -> Option<&'f Datum> {
    let exact = fields.iter().find(|(field, _)| **field == *name);
    let same = || fields.iter().find(|(field, _)| field.to_uppercase() == name.to_uppercase());
    exact.or_else(same).map(|(_, value)| value)
}

/// Converts a deserialized value to a row. An unused column is null, so its value need not fit.
pub(super) fn datum_to_row(
    value: Datum,
    columns: &[(String, SqlType)],
    is_used: &dyn Fn(usize) -> bool,
    is_unwrapped: bool,
    encoding: TextEncoding,
    budget: &mut Budget,
) -> std::result::Result<Vec<Datum>, String> {
    match value {
        Datum::Struct(fields) if !is_unwrapped => {
            let column = |(index, (name, kind)): (usize, &(String, SqlType))| {
                let value = is_used(index).then(|| member(&fields, name)).flatten();
                adapt(value.cloned().unwrap_or_default(), kind, encoding, budget)
            };
            columns.iter().enumerate().map(column).collect()
        }
        _ if columns.len() == 1 && !is_used(0) => Ok(vec![Datum::Null]),
        value if columns.len() == 1 => Ok(vec![adapt(value, &columns[0].1, encoding, budget)?]),
        _ => Err("expected a record with fields".to_owned()),
    }
}

/// Converts a row to a single unwrapped value or to a struct of all columns.
pub(super) fn row_to_datum(
    row: &[Datum],
    columns: &[(String, SqlType)],
    is_unwrapped: bool,
) -> Datum {
    if is_unwrapped && row.len() == 1 {
        return row[0].clone();
    }
    let fields =
        columns.iter().zip(row).map(|((name, _), value)| (Arc::from(&name[..]), value.clone()));
    Datum::Struct(fields.collect())
}
