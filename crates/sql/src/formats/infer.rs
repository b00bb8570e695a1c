//! Infers SQL types from a schema model, as ksqlDB does.
//!
//! Where ksqlDB has no type, as for a recursive record, the column is a `STRING`. Plan version 1
//! omits such fields and also omits unions.

use std::collections::BTreeMap;

use ottla_registry::model::{Kind, Meaning, Model, Record, TimeUnit, Type, TypeId, Vocabulary};
use ottla_registry::schema::SchemaType;

use super::protobuf::{COLLECTION, LIST_VALUE};
use crate::error::{Result, refuse};
use crate::rules::Language;
use crate::types::Columns;
use crate::types::SqlType;
use crate::version::PlanVersion;

/// Name prefix for the fields that represent the branches of a JSON Schema union. It is followed by
/// the branch index.
pub(super) const UNION_FIELD: &str = "connect_union_field_";

/// Maximum number of types across all columns, including nested types.
const TYPES_MAX: usize = 100_000;

/// Maximum nesting depth of types.
const DEPTH_MAX: usize = 64;

/// The precision of a decimal whose schema declares none.
const DEFAULT_PRECISION: u32 = 64;

/// Returns the type of a schema's values, or `None` if SQL has no type for them.
pub fn root_type(model: &Model, version: PlanVersion) -> Result<Option<SqlType>> {
    root_type_in(model, version, Language::Ksqldb)
}

/// Like [`root_type`]. PostgreSQL's language also has types for times with microseconds.
pub(crate) fn root_type_in(
    model: &Model,
    version: PlanVersion,
    language: Language,
) -> Result<Option<SqlType>> {
    let mut mapper = Mapper { model, version, language, ancestors: Vec::new(), type_count: 0 };
    let (root, _) = model.unwrap_nullable(model.root());
    match model.kind(root) {
        // A message's fields become columns even if the message is a logical type.
        Kind::Record(record) if model.format() == SchemaType::Protobuf => {
            mapper.ancestors.push(root);
            mapper.fields(record).map(|fields| Some(SqlType::Struct(fields)))
        }
        Kind::Any => Ok(None),
        _ => mapper.sql_type(root),
    }
}

struct Mapper<'a> {
    model: &'a Model,
    version: PlanVersion,
    language: Language,
    /// The types that enclose the current type.
    ancestors: Vec<TypeId>,
    /// The number of types so far.
    type_count: usize,
}

impl Mapper<'_> {
    /// Returns the fallback type for a value whose structure SQL cannot represent.
    fn fallback_type(&self) -> Option<SqlType> {
        (self.version > PlanVersion::V1).then_some(SqlType::String)
    }

    fn sql_type(&mut self, id: TypeId) -> Result<Option<SqlType>> {
        self.type_count += 1;
        if self.type_count > TYPES_MAX {
            refuse!(
                "The schema has more than {TYPES_MAX} fields, including nested ones. Declare the columns that you need."
            );
        }
        let model = self.model;
        let (id, _) = model.unwrap_nullable(id);
        if let Some(logical) = self.logical(model.get(id)) {
            return Ok(Some(logical));
        }
        Ok(Some(match model.kind(id) {
            Kind::Null => return Ok(None),
            Kind::Any => return Ok(self.fallback_type()),
            Kind::Boolean => SqlType::Boolean,
            Kind::Int8 | Kind::Int16 | Kind::Int32 => SqlType::Integer,
            Kind::Int64 | Kind::UInt32 | Kind::UInt64 => SqlType::Bigint,
            Kind::Float32 | Kind::Float64 | Kind::ExactNumber => SqlType::Double,
            Kind::String | Kind::Enum(_) => SqlType::String,
            Kind::Bytes | Kind::Fixed(_) => SqlType::Bytes,
            _ if self.ancestors.contains(&model.origin(id))
                || self.ancestors.len() >= DEPTH_MAX =>
            {
                return Ok(self.fallback_type());
            }
            _ => {
                self.ancestors.push(model.origin(id));
                let container = self.container(id);
                self.ancestors.pop();
                return container;
            }
        }))
    }

    /// Returns the SQL type for a logical type that ksqlDB recognizes in the model's format.
    fn logical(&self, declared: &Type) -> Option<SqlType> {
        let logical = declared.logical?;
        let is_exact = |unit| unit != TimeUnit::Nanoseconds;
        match logical.meaning {
            _ if self.language == Language::Ksqldb => {}
            Meaning::Date => return Some(SqlType::Date),
            Meaning::Time(unit) if is_exact(unit) => return Some(SqlType::LocalTime),
            Meaning::Timestamp(unit) if is_exact(unit) => return Some(SqlType::Timestamptz),
            Meaning::LocalTimestamp(unit) if is_exact(unit) => {
                return Some(SqlType::LocalTimestamp);
            }
            Meaning::ZonedTimestamp => return Some(SqlType::Timestamptz),
            _ => {}
        }
        let is_recognized = match (self.model.format(), logical.vocabulary) {
            (SchemaType::Avro, Vocabulary::Avro) => matches!(
                (logical.meaning, &declared.kind),
                (Meaning::Date | Meaning::Time(TimeUnit::Milliseconds), Kind::Int32)
                    | (Meaning::Timestamp(TimeUnit::Milliseconds), Kind::Int64)
                    | (Meaning::Decimal { .. }, Kind::Bytes | Kind::Fixed(_))
            ),
            (SchemaType::Json, Vocabulary::Connect) => true,
            (SchemaType::Protobuf, Vocabulary::Protobuf) => true,
            _ => false,
        };
        match is_recognized.then_some(logical.meaning)? {
            Meaning::Date => Some(SqlType::Date),
            Meaning::Time(_) => Some(SqlType::Time),
            Meaning::Timestamp(_) | Meaning::LocalTimestamp(_) => Some(SqlType::Timestamp),
            Meaning::Decimal { .. }
                if self.version == PlanVersion::V1
                    && logical.vocabulary == Vocabulary::Protobuf =>
            {
                Some(SqlType::Decimal(DEFAULT_PRECISION, 0))
            }
            // Each value has its own scale, so any DECIMAL type would round some of them.
            Meaning::Decimal { scale: None, .. } => Some(SqlType::String),
            Meaning::Decimal { precision, scale: Some(scale) } => {
                let precision = precision.unwrap_or(DEFAULT_PRECISION);
                Some(SqlType::Decimal(precision, scale.try_into().unwrap_or(0)))
            }
            Meaning::ZonedTimestamp | Meaning::Json => None,
        }
    }

    fn container(&mut self, id: TypeId) -> Result<Option<SqlType>> {
        let model = self.model;
        let declared = model.get(id);
        Ok(match &declared.kind {
            Kind::Entries(entry) if model.format() == SchemaType::Avro => {
                let Some(SqlType::Struct(fields)) = self.sql_type(*entry)? else { return Ok(None) };
                let mut types = fields.into_iter().map(|(_, kind)| kind);
                types.next().zip(types.next()).map(|(key, value)| SqlType::map(key, value))
            }
            Kind::Array(item) | Kind::Entries(item) => self.sql_type(*item)?.map(SqlType::array),
            Kind::Map { key, value } => {
                let pair = self.sql_type(*key)?.zip(self.sql_type(*value)?);
                pair.map(|(key, value)| SqlType::map(key, value))
            }
            // A struct would drop the members that the schema does not declare.
            Kind::Record(_) if declared.is_loose && self.ancestors.len() > 1 => {
                self.fallback_type()
            }
            Kind::Record(record) => match self.collection(declared, record) {
                Some(content) => self.sql_type(content)?,
                None => Some(SqlType::Struct(self.fields(record)?)),
            },
            Kind::Union { .. } if self.version > PlanVersion::V1 => self.union(id)?,
            _ => None,
        })
    }

    /// Returns the content of a Protobuf message that only wraps a list or a map.
    fn collection(&self, message: &Type, record: &Record) -> Option<TypeId> {
        let name =
            message.name.as_deref().filter(|_| self.model.format() == SchemaType::Protobuf)?;
        let [field] = &record.fields[..] else { return None };
        let is_collection = name.rsplit('.').next()?.starts_with(COLLECTION) || name == LIST_VALUE;
        match self.model.kind(field.id) {
            Kind::Array(item) if name == LIST_VALUE && self.version == PlanVersion::V1 => {
                Some(*item)
            }
            Kind::Array(_) | Kind::Map { .. } if is_collection => Some(field.id),
            _ => None,
        }
    }

    /// Returns a record's fields. Each Protobuf `oneof` becomes a struct, and these come first.
    fn fields(&mut self, record: &Record) -> Result<Columns> {
        let mut oneofs: BTreeMap<&(usize, String), Columns> = BTreeMap::new();
        let mut others = Vec::new();
        for field in &record.fields {
            let Some(kind) = self.sql_type(field.id)? else { continue };
            let columns = match &field.oneof {
                Some(oneof) if self.version > PlanVersion::V1 => oneofs.entry(oneof).or_default(),
                _ => &mut others,
            };
            columns.push((field.name.clone(), kind));
        }
        let oneofs = oneofs
            .into_iter()
            .map(|((index, name), members)| (format!("{name}_{index}"), SqlType::Struct(members)));
        Ok(oneofs.chain(others).collect())
    }

    /// Returns a struct with a field for each branch. The fields are named after their types for
    /// Avro, and numbered for JSON.
    fn union(&mut self, id: TypeId) -> Result<Option<SqlType>> {
        let model = self.model;
        let mut fields = Vec::new();
        for (index, branch) in model.branches(id).into_iter().enumerate() {
            let name = match &model.get(branch).name {
                Some(name) if model.format() == SchemaType::Avro => name.clone(),
                _ => format!("{UNION_FIELD}{index}"),
            };
            fields.extend(self.sql_type(branch)?.map(|kind| (name, kind)));
        }
        Ok((!fields.is_empty()).then_some(SqlType::Struct(fields)))
    }
}

/// Returns the index of the branch that a field represents, if the field belongs to a JSON Schema
/// union.
pub(super) fn union_field_index(name: &str) -> Option<usize> {
    // ksqlDB also accepts the names that Confluent's converter uses by default.
    [UNION_FIELD, "io.confluent.connect.json.OneOf.field."].iter().find_map(|prefix| {
        let (start, index) = name.split_at_checked(prefix.len())?;
        start.eq_ignore_ascii_case(prefix).then(|| index.parse().ok())?
    })
}

/// Returns true if there is at least one field and every field represents a branch of a JSON Schema
/// union.
pub(super) fn are_union_fields<T>(fields: &[(String, T)]) -> bool {
    !fields.is_empty() && fields.iter().all(|(name, _)| union_field_index(name).is_some())
}
