//! Finds the versions of a subject against which records are resolved.
//!
//! A column can outlive its field: a later version renames or removes the field, while the stream
//! keeps its columns. Only a version that still has the field knows its number and its default.

use std::collections::BTreeSet;

use super::codec::Layout;
use super::registered::infer;
use super::{Format, SCHEMA_ID};
use crate::error::{Error, Result};
use crate::schemas::{OUTAGE, RegisteredSchema, Schemas};
use crate::types::SqlType;
use crate::version::PlanVersion;

/// Bounds the lookups for a column that no version has.
pub(super) const EARLIER_VERSIONS_MAX: u16 = 50;

/// The number of consecutive missing versions that ends the search. A version can be deleted.
const GAP_MAX: u16 = 5;

/// The versions before the latest one, as far back as some column has no field.
#[derive(Default)]
pub(super) struct EarlierVersions {
    /// The most recent version comes first.
    pub all: Vec<RegisteredSchema>,
    /// The version with fields for the most columns, among those that lose none of the latest version's.
    pub widest: Option<RegisteredSchema>,
}

impl EarlierVersions {
    pub fn find(
        format: &Format,
        layout: &Layout<'_>,
        latest: &RegisteredSchema,
        schemas: &dyn Schemas,
    ) -> Result<Self> {
        let wanted = paths(layout.columns);
        let missing_in = |schema: &RegisteredSchema| {
            let fields = infer(format, schema, false, false, PlanVersion::LATEST).ok()?;
            Some(&wanted - &paths(&fields))
        };
        let mut versions = Self::default();
        if layout.is_unwrapped || format.property(SCHEMA_ID).is_some() {
            return Ok(versions);
        }
        let mut missing_in_widest = missing_in(latest).unwrap_or_default();
        let mut missing_in_all = missing_in_widest.clone();
        let mut last_found = 0;
        for distance in 1..=EARLIER_VERSIONS_MAX {
            if missing_in_all.is_empty() || distance - last_found > GAP_MAX {
                break;
            }
            let found = schemas.try_earlier(layout.subject, distance);
            let found = found.map_err(|reason| Error::new(format!("{OUTAGE}: {reason}")))?;
            let Some(schema) = found.filter(|schema| schema.kind == latest.kind) else { continue };
            last_found = distance;
            if let Some(missing) = missing_in(&schema) {
                missing_in_all = &missing_in_all & &missing;
                if missing.len() < missing_in_widest.len() && missing.is_subset(&missing_in_widest)
                {
                    missing_in_widest = missing;
                    versions.widest = Some(schema.clone());
                }
            }
            versions.all.push(schema);
        }
        Ok(versions)
    }
}

/// Returns the paths of columns and of their structs' fields, in upper case.
fn paths(columns: &[(String, SqlType)]) -> BTreeSet<String> {
    let mut all = BTreeSet::new();
    for (name, kind) in columns {
        let name = name.to_uppercase();
        all.extend(paths(members(kind)).iter().map(|member| format!("{name}.{member}")));
        all.insert(name);
    }
    all
}

/// Returns the fields of a struct, which may be within arrays and maps.
pub(super) fn members(kind: &SqlType) -> &[(String, SqlType)] {
    match kind {
        SqlType::Array(element) | SqlType::Map(_, element) => members(element),
        SqlType::Struct(fields) => fields,
        _ => &[],
    }
}
