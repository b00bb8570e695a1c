//! Infers columns from the schema registry.
//!
//! The sampled records decide whether the registry applies, because a subject can outlive the data
//! that it described. The columns come from the latest schema of the topic's subject, as in
//! `CREATE STREAM`. Without such a subject, they come from the schemas that the records name.

use std::collections::BTreeSet;

use ottla_registry::framing::SchemaId;
use ottla_registry::schema::SchemaType;
use ottla_registry::schema::protobuf::ProtobufSchema;

use super::ValueLayout;
use super::names::{KEY_COLUMN, VALUE_COLUMN, columns_for_schema, own_name};
use super::sample::{Payloads, SchemaUse};
use crate::error::{Error, Result};
use crate::formats::registered::{avro_type, check_distinct, infer, uppercase_fields};
use crate::formats::{FULL_SCHEMA_NAME, Format, FormatKind, INFERRED_SCHEMA_ID, support};
use crate::rules::Language;
use crate::schemas::{OUTAGE, RegisteredSchema, Schemas};
use crate::types::{Column, Columns, SqlType};
use crate::version::PlanVersion;

/// Maximum number of schema IDs that are looked up for a topic's keys, and for its values.
const LOOKUPS_MAX: usize = 8;

/// A schema that describes keys or values.
struct Candidate {
    schema: RegisteredSchema,
    /// The Protobuf message that the records use.
    message: Option<String>,
}

/// Returns the format and the type of `ROWKEY`, if the keys have a schema that fits one column.
pub(super) fn key(
    topic: &str,
    keys: &Payloads,
    schemas: &dyn Schemas,
    language: Language,
) -> Result<Option<(Format, SqlType)>> {
    let subject = format!("{topic}-key");
    // A large BIGINT can look like a schema ID. Neither such keys nor absent keys should make a
    // topic depend on the registry.
    let needs_subject = keys.count == 0 || keys.key_type() == SqlType::Bigint;
    if needs_subject && schemas.latest(&subject).is_none() {
        return Ok(None);
    }
    let candidates = find_candidates(&subject, keys, schemas)?;
    let Some(candidate) = candidates.first() else { return Ok(None) };
    let as_bytes = Some((FormatKind::Kafka.into(), SqlType::Bytes));
    // Protobuf has no unwrapped form.
    if !candidate.format_kind().can_unwrap() {
        return Ok(as_bytes);
    }
    let column =
        Column::key(KEY_COLUMN, with_folded_fields(candidate.type_in(language)?, language));
    if support::check_key(&[&column]).is_err() {
        return Ok(as_bytes);
    }
    Ok(Some((format_for(&candidates[..1], language), column.kind)))
}

/// Returns the layout of the values, if they have a schema.
pub(super) fn value(
    topic: &str,
    values: &Payloads,
    schemas: &dyn Schemas,
    language: Language,
) -> Result<Option<ValueLayout>> {
    let candidates = find_candidates(&format!("{topic}-value"), values, schemas)?;
    let Some((first, others)) = candidates.split_first() else { return Ok(None) };
    let (columns, is_unwrapped) = match first.type_in(language)? {
        SqlType::Struct(fields) => (combined_columns(fields, others, language)?, false),
        other => {
            (vec![(own_name(VALUE_COLUMN, language), with_folded_fields(other, language))], true)
        }
    };
    let format = format_for(&candidates, language);
    let origin = format!("{}, from the schema registry", format.kind);
    let layout = ValueLayout { format, columns, is_unwrapped, origin };
    Ok(Some(layout).filter(|layout| !layout.columns.is_empty()))
}

/// Returns the format for columns that were inferred from `candidates`, of which there must be one.
fn format_for(candidates: &[Candidate], language: Language) -> Format {
    let mut format = Format::from(candidates[0].format_kind());
    // A schema that was found by its GUID has no ID.
    let ids = candidates.iter().map(|candidate| candidate.schema.id).filter(|id| *id != 0);
    let ids: Vec<_> = BTreeSet::from_iter(ids).iter().map(u32::to_string).collect();
    // In ksqlDB's language, a field that a record lacks is NULL.
    if language == Language::Postgresql && !ids.is_empty() {
        format.properties.insert(INFERRED_SCHEMA_ID.to_owned(), ids.join(","));
    }
    format
}

/// Returns the schemas for the columns, which all have the same type.
fn find_candidates(
    subject: &str,
    payloads: &Payloads,
    schemas: &dyn Schemas,
) -> Result<Vec<Candidate>> {
    if !payloads.may_use_registry() {
        return Ok(Vec::new());
    }
    let outage = |reason| Error::new(format!("{OUTAGE}: {reason}"));
    let latest = schemas.try_latest(subject).map_err(outage)?;
    let mut used = Vec::new();
    for (id, usage) in payloads.schemas().into_iter().take(LOOKUPS_MAX) {
        let found = match id {
            SchemaId::Id(id) => schemas.by_id(id.cast_unsigned()),
            SchemaId::Guid(guid) => schemas.try_by_guid(guid).map_err(outage)?,
        };
        used.extend(found.iter().flat_map(|schema| Candidate::for_each_message(schema, usage)));
    }
    let Some(most_frequent) = used.first() else {
        let latest = latest.filter(|_| payloads.count == 0);
        return Ok(Vec::from_iter(latest.map(|schema| Candidate { schema, message: None })));
    };
    let kind = most_frequent.schema.kind;
    used.retain(|candidate| candidate.schema.kind == kind);
    if let Some(latest) = latest.filter(|latest| latest.kind == kind) {
        for candidate in &mut used {
            let upgraded = Candidate { schema: latest.clone(), message: candidate.message.clone() };
            // The latest schema may no longer have a Protobuf message.
            if upgraded.message.is_none() || upgraded.root_type().is_ok() {
                *candidate = upgraded;
            }
        }
    }
    Ok(used)
}

/// Returns the columns for one schema's fields, and for the further fields of the other schemas.
fn combined_columns(
    mut fields: Columns,
    others: &[Candidate],
    language: Language,
) -> Result<Columns> {
    for other in others {
        let SqlType::Struct(mut added) = other.type_in(language)? else { continue };
        added.retain(|(name, _)| !fields.iter().any(|(known, _)| known.eq_ignore_ascii_case(name)));
        fields.extend(added);
    }
    let columns = columns_for_schema(fields, language).into_iter();
    Ok(columns.map(|(name, kind)| (name, with_folded_fields(kind, language))).collect())
}

/// Gives nested fields ksqlDB's uppercase names, unless two of them would become equal.
fn with_folded_fields(kind: SqlType, language: Language) -> SqlType {
    let is_distinct = check_distinct(&[(String::new(), kind.clone())]).is_ok();
    if is_distinct && language == Language::Ksqldb { uppercase_fields(kind) } else { kind }
}

impl Candidate {
    /// Returns a candidate for each Protobuf message that is used, or else one for the schema.
    fn for_each_message(schema: &RegisteredSchema, usage: &SchemaUse) -> Vec<Self> {
        let candidate = |message| Self { schema: schema.clone(), message };
        let mut candidates = Vec::new();
        if schema.kind == SchemaType::Protobuf
            && let Ok(parsed) = ProtobufSchema::parse(&schema.text, &schema.dependencies)
        {
            let messages = usage.messages.iter().filter_map(|indexes| parsed.message_at(indexes));
            candidates
                .extend(messages.map(|message| candidate(Some(message.full_name().to_owned()))));
        }
        if candidates.is_empty() {
            candidates.push(candidate(None));
        }
        candidates
    }

    fn format_kind(&self) -> FormatKind {
        match self.schema.kind {
            SchemaType::Avro => FormatKind::Avro,
            SchemaType::Json => FormatKind::JsonSr,
            SchemaType::Protobuf => FormatKind::Protobuf,
        }
    }

    fn type_in(&self, language: Language) -> Result<SqlType> {
        let is_avro = language == Language::Postgresql && self.schema.kind == SchemaType::Avro;
        let own = if is_avro { avro_type(&self.schema)? } else { None };
        own.map_or_else(|| self.root_type(), Ok)
    }

    /// Returns ksqlDB's type for a whole key or value.
    fn root_type(&self) -> Result<SqlType> {
        let mut format = Format::from(self.format_kind());
        if let Some(message) = &self.message {
            format.properties.insert(FULL_SCHEMA_NAME.to_owned(), message.clone());
        }
        let is_unwrapped = format.kind.can_unwrap();
        let mut columns = infer(&format, &self.schema, false, is_unwrapped, PlanVersion::LATEST)?;
        Ok(if is_unwrapped { columns.remove(0).1 } else { SqlType::Struct(columns) })
    }
}
