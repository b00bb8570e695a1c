//! Chooses the version of a subject against which records are resolved.
//!
//! A column can outlive its field: a later version renames or removes the field, while the stream
//! keeps its columns. Only a version that still has the field knows its number and its default.

use super::codec::Layout;
use super::registered::infer;
use super::{Format, SCHEMA_ID};
use crate::error::{Error, Result};
use crate::schemas::{OUTAGE, RegisteredSchema, Schemas};
use crate::types::SqlType;
use crate::version::PlanVersion;

/// Bounds the lookups for a column that no version has.
const EARLIER_VERSIONS_MAX: u16 = 50;

/// Returns the most recent version with fields for the most columns, unless that is `latest`.
pub(super) fn earlier_version(
    format: &Format,
    layout: &Layout<'_>,
    latest: &RegisteredSchema,
    schemas: &dyn Schemas,
) -> Result<Option<RegisteredSchema>> {
    let missing_in = |schema: &RegisteredSchema| {
        let fields = infer(format, schema, false, false, PlanVersion::LATEST).ok()?;
        Some(missing_fields(layout.columns, &fields))
    };
    if layout.is_unwrapped || format.property(SCHEMA_ID).is_some() {
        return Ok(None);
    }
    let mut fewest = missing_in(latest).unwrap_or(0);
    let mut best = None;
    for distance in 1..=EARLIER_VERSIONS_MAX {
        if fewest == 0 {
            break;
        }
        let found = schemas.try_earlier(layout.subject, distance);
        let found = found.map_err(|reason| Error::new(format!("{OUTAGE}: {reason}")))?;
        let Some(schema) = found.filter(|schema| schema.kind == latest.kind) else { break };
        if let Some(missing) = missing_in(&schema).filter(|missing| *missing < fewest) {
            fewest = missing;
            best = Some(schema);
        }
    }
    Ok(best)
}

/// Counts the columns, and the fields of their structs, that are not among `fields`.
fn missing_fields(columns: &[(String, SqlType)], fields: &[(String, SqlType)]) -> usize {
    let missing = |(name, column): &(String, SqlType)| {
        let found = fields.iter().find(|(field, _)| field.eq_ignore_ascii_case(name));
        found.map_or(1, |(_, field)| missing_fields(members(column), members(field)))
    };
    columns.iter().map(missing).sum()
}

/// Returns the fields of a struct, which may be within arrays and maps.
pub(super) fn members(kind: &SqlType) -> &[(String, SqlType)] {
    match kind {
        SqlType::Array(element) | SqlType::Map(_, element) => members(element),
        SqlType::Struct(fields) => fields,
        _ => &[],
    }
}
