//! Maps a schema model to an Iceberg type, and plans the steps that decode its values.
//!
//! The types here describe the decoded values. A field whose logical type needs a [`Conversion`] is
//! marked with it, and the column determines whether the conversion is applied.

mod alternatives;

use indexmap::IndexMap;
use ottla_file_formats::parquet::Value;
use ottla_java::json::Json;
use ottla_registry::model::{self, Kind, Meaning, Model, Record, TimeUnit, TypeId};
use ottla_registry::schema::SchemaType;

use super::bounds::{DEPTH_MAX, FIELDS_MAX};
use super::conversion::{Conversion, Digits, Encoding, PRECISION_MAX};
use super::error::{RowError, SchemaError};
use super::layout::VALUE;
use super::legacy::{LegacyColumns, Segment};
use crate::metadata::{Field, Primitive, Type};

/// The field that collects JSON object members not held by any other field.
const ADDITIONAL_MEMBERS: &str = "additional_properties";

/// How to decode a value of a given type.
#[derive(Debug)]
pub enum DecodeStep {
    Null,
    Boolean,
    Int,
    Long,
    Float,
    Double,
    /// The digits of a JSON number, as a string.
    Digits,
    String,
    Bytes,
    Date,
    Time(TimeUnit),
    Timestamp(TimeUnit),
    Decimal {
        precision: u8,
    },
    Record {
        fields: IndexMap<String, DecodeStep>,
        /// True if an extra trailing field holds the undeclared members of a JSON object.
        keeps_additional: bool,
    },
    /// A value wrapped in a single-field struct.
    Wrapped(Box<DecodeStep>),
    /// A JSON object member whose value may have a different type. Such values are stored with the
    /// additional members.
    Conditional(Box<DecodeStep>),
    /// A value inside a conditional member. It matches its type only if the conversion accepts it.
    Convertible(Conversion, Box<DecodeStep>),
    Array(Box<DecodeStep>),
    Map(Box<DecodeStep>),
    /// An Avro union with at most one type besides null.
    Optional(Vec<DecodeStep>),
    /// An Avro union as a struct of `width` fields, with the field index for each non-null branch.
    Union {
        width: usize,
        branches: Vec<Option<(usize, DecodeStep)>>,
    },
    /// A value with no column type, stored as a JSON string.
    Json,
}

/// Returns the type of a schema's values and the step that reads them. Fails if the schema has too many fields.
pub fn plan(model: &Model, legacy: LegacyColumns<'_>) -> Result<(Type, DecodeStep), SchemaError> {
    // If merging objects exceeds the field limit, fall back to storing unions as JSON text.
    let planned = Planner::new(model, legacy, true)
        .plan(model.root())
        .or_else(|_| Planner::new(model, legacy, false).plan(model.root()))?;
    // Protobuf decoding is driven by the type rather than by steps, so the type cannot be wrapped.
    let is_protobuf = model.format() == SchemaType::Protobuf;
    if is_protobuf || planned.conversion.is_none() || matches!(planned.kind, Type::Struct { .. }) {
        return Ok((planned.kind, planned.step));
    }
    // Only a field can carry a conversion.
    let (field, step) = planned.into_field(VALUE);
    Ok((Type::Struct { fields: vec![field] }, DecodeStep::Wrapped(Box::new(step))))
}

struct PlannedType {
    kind: Type,
    step: DecodeStep,
    /// The conversion for the value or, in a list or map, for its innermost values.
    conversion: Option<Conversion>,
}

impl PlannedType {
    fn new(kind: impl Into<Type>, step: DecodeStep) -> Self {
        Self { kind: kind.into(), step, conversion: None }
    }

    fn json() -> Self {
        Self::new(Primitive::String, DecodeStep::Json).converted(Conversion::Json)
    }

    fn converted(self, conversion: Conversion) -> Self {
        Self { conversion: Some(conversion), ..self }
    }

    fn into_field(self, name: &str) -> (Field, DecodeStep) {
        let mut field = Field::optional(name, self.kind);
        if let Some(conversion) = self.conversion {
            conversion.attach_to(&mut field);
        }
        (field, self.step)
    }
}

struct Planner<'a> {
    model: &'a Model,
    /// The types that enclose the current type.
    ancestors: Vec<TypeId>,
    /// The number of fields so far.
    fields: usize,
    legacy: LegacyColumns<'a>,
    /// The path to the current value.
    path: Vec<Segment>,
    /// False if unions of objects are kept as JSON text.
    merges_objects: bool,
    /// True inside a union of objects.
    is_merged: bool,
    /// True inside a conditional member.
    is_conditional: bool,
}

impl<'a> Planner<'a> {
    fn new(model: &'a Model, legacy: LegacyColumns<'a>, merges_objects: bool) -> Self {
        Self {
            model,
            ancestors: Vec::new(),
            fields: 0,
            legacy,
            path: Vec::new(),
            merges_objects,
            is_merged: false,
            is_conditional: false,
        }
    }

    fn is_json(&self) -> bool {
        self.model.format() == SchemaType::Json
    }

    fn plan(&mut self, id: TypeId) -> Result<PlannedType, SchemaError> {
        let model = self.model;
        let declared = model.get(id);
        if let Kind::Union { branches, common } = &declared.kind {
            return self.union(id, branches, *common);
        }
        if declared.is_loose && self.is_plain_string(id) {
            return Ok(PlannedType::new(Primitive::String, DecodeStep::String));
        }
        if declared.is_loose || declared.meaning() == Some(Meaning::Json) {
            return Ok(PlannedType::json());
        }
        if let Some(planned) = self.scalar(id) {
            return Ok(self.checked(planned));
        }
        // Protobuf lists and maps cannot nest directly, so only messages count as levels.
        let is_level =
            model.format() != SchemaType::Protobuf || matches!(declared.kind, Kind::Record(_));
        if !is_level {
            return self.container(id);
        }
        if self.ancestors.contains(&model.origin(id)) || self.ancestors.len() >= DEPTH_MAX {
            return Ok(PlannedType::json());
        }
        self.ancestors.push(model.origin(id));
        let planned = self.container(id);
        self.ancestors.pop();
        planned
    }

    fn container(&mut self, id: TypeId) -> Result<PlannedType, SchemaError> {
        Ok(match self.model.kind(id) {
            Kind::Array(item) | Kind::Entries(item) => {
                let PlannedType { kind, step, conversion } =
                    self.plan_inner(Segment::Element, *item)?;
                PlannedType {
                    kind: Type::list(kind),
                    step: DecodeStep::Array(Box::new(step)),
                    conversion,
                }
            }
            Kind::Map { key, value } => {
                let key = self.plan(*key)?.kind;
                let PlannedType { kind, step, conversion } =
                    self.plan_inner(Segment::MapValue, *value)?;
                PlannedType {
                    kind: Type::map(key, kind),
                    step: DecodeStep::Map(Box::new(step)),
                    conversion,
                }
            }
            // Parquet has no empty struct.
            Kind::Record(record)
                if !record.fields.is_empty() || self.ancestors.len() == 1 && !self.is_json() =>
            {
                let planned = self.record(record)?;
                self.checked(PlannedType {
                    conversion: self.struct_conversion(id, record),
                    ..planned
                })
            }
            _ => PlannedType::json(),
        })
    }

    fn plan_inner(&mut self, segment: Segment, id: TypeId) -> Result<PlannedType, SchemaError> {
        self.path.push(segment);
        let planned = self.plan(id);
        self.path.pop();
        planned
    }

    /// Makes a conditional member check its conversion during decoding, because a later failure
    /// would fail the whole record.
    fn checked(&self, planned: PlannedType) -> PlannedType {
        match planned.conversion {
            Some(conversion) if self.is_conditional && conversion != Conversion::Json => {
                PlannedType {
                    step: DecodeStep::Convertible(conversion, Box::new(planned.step)),
                    ..planned
                }
            }
            _ => planned,
        }
    }

    fn record(&mut self, record: &Record) -> Result<PlannedType, SchemaError> {
        let mut members = Vec::with_capacity(record.fields.len());
        for field in &record.fields {
            let planned = self
                .member(&field.name, field.has_conditional_type, |planner| planner.field(field))?;
            members.push(planned.into_field(&field.name));
        }
        self.structure(members, record.has_additional_members)
    }

    /// Plans a record member using `plan`.
    fn member(
        &mut self,
        name: &str,
        is_conditional: bool,
        plan: impl FnOnce(&mut Self) -> Result<PlannedType, SchemaError>,
    ) -> Result<PlannedType, SchemaError> {
        self.count_field()?;
        let was_conditional = self.is_conditional;
        self.is_conditional |= is_conditional;
        self.path.push(Segment::Member(name.to_owned()));
        let planned = plan(self);
        self.path.pop();
        self.is_conditional = was_conditional;
        let mut planned = planned?;
        if is_conditional && !matches!(planned.step, DecodeStep::Json) {
            planned.step = DecodeStep::Conditional(Box::new(planned.step));
        }
        Ok(planned)
    }

    /// Plans a struct from the members, with a trailing field for additional members if any are
    /// allowed.
    fn structure(
        &mut self,
        members: Vec<(Field, DecodeStep)>,
        has_additional_members: bool,
    ) -> Result<PlannedType, SchemaError> {
        let mut columns = Vec::with_capacity(members.len());
        let mut fields = IndexMap::with_capacity(members.len());
        for (column, step) in members {
            fields.insert(column.name.clone(), step);
            columns.push(column);
        }
        let keeps_additional = has_additional_members
            || fields.values().any(|step| matches!(step, DecodeStep::Conditional(_)));
        if keeps_additional {
            self.count_field()?;
            let mut column = Field::optional(ADDITIONAL_MEMBERS, Primitive::String);
            Conversion::Json.attach_to(&mut column);
            columns.push(column);
        }
        let step = DecodeStep::Record { fields, keeps_additional };
        Ok(PlannedType::new(Type::Struct { fields: columns }, step))
    }

    fn field(&mut self, field: &model::Field) -> Result<PlannedType, SchemaError> {
        // The first declaration of a member decides whether it is a JSON string. Existing tables depend on that.
        let first = self.model.get(self.model.unwrap_nullable(field.first_declared).0);
        let is_untyped = first.is_loose || matches!(first.kind, Kind::Any);
        if is_untyped && !self.is_plain_string(field.id) {
            return Ok(PlannedType::json());
        }
        self.plan(field.id)
    }

    fn count_field(&mut self) -> Result<(), SchemaError> {
        self.fields += 1;
        if self.fields > FIELDS_MAX {
            return Err(SchemaError::TooManyFields);
        }
        Ok(())
    }

    fn union(
        &mut self,
        id: TypeId,
        branches: &[TypeId],
        common: Option<TypeId>,
    ) -> Result<PlannedType, SchemaError> {
        let model = self.model;
        let others = model.branches(id);
        match (model.format(), &others[..], common) {
            (SchemaType::Avro, [] | [_], _) => self.optional(branches),
            (SchemaType::Avro, ..) => {
                self.ancestors.push(id);
                let planned = self.union_struct(branches);
                self.ancestors.pop();
                planned
            }
            (_, [only], _) => self.plan(*only),
            (_, _, Some(common)) => self.plan(common),
            (SchemaType::Json, ..) => self.alternatives(id),
            _ => Ok(PlannedType::json()),
        }
    }

    fn optional(&mut self, branches: &[TypeId]) -> Result<PlannedType, SchemaError> {
        let mut planned = PlannedType::new(Primitive::String, DecodeStep::Null);
        let mut steps = Vec::with_capacity(branches.len());
        for branch in branches {
            if self.model.is_null(*branch) {
                steps.push(DecodeStep::Null);
            } else {
                planned = self.plan(*branch)?;
                steps.push(std::mem::replace(&mut planned.step, DecodeStep::Null));
            }
        }
        Ok(PlannedType { step: DecodeStep::Optional(steps), ..planned })
    }

    /// Plans a struct with a field for each branch, named after the branch's type.
    fn union_struct(&mut self, ids: &[TypeId]) -> Result<PlannedType, SchemaError> {
        let mut fields = Vec::new();
        let mut branches = Vec::new();
        for id in ids {
            if self.model.is_null(*id) {
                branches.push(None);
                continue;
            }
            self.count_field()?;
            let name = self.model.get(*id).name.as_deref().unwrap_or_default();
            let (field, step) = self.plan(*id)?.into_field(name);
            branches.push(Some((fields.len(), step)));
            fields.push(field);
        }
        let width = fields.len();
        Ok(PlannedType::new(Type::Struct { fields }, DecodeStep::Union { width, branches }))
    }

    /// Plans a type that maps to a single column. Returns `None` for other types.
    fn scalar(&self, id: TypeId) -> Option<PlannedType> {
        let declared = self.model.get(id);
        let meaning = declared.meaning();
        let is_integer =
            matches!(declared.kind, Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64);
        if is_integer && let Some(planned) = meaning.and_then(temporal) {
            return Some(planned);
        }
        Some(match &declared.kind {
            Kind::Null if !self.is_json() => PlannedType::new(Primitive::String, DecodeStep::Null),
            Kind::Any | Kind::Null => PlannedType::json(),
            Kind::Boolean => PlannedType::new(Primitive::Boolean, DecodeStep::Boolean),
            Kind::Int32 if !self.is_json() => PlannedType::new(Primitive::Int, DecodeStep::Int),
            Kind::Int8 | Kind::Int16 | Kind::Int32 | Kind::Int64 | Kind::UInt32 => {
                PlannedType::new(Primitive::Long, DecodeStep::Long)
            }
            Kind::UInt64 => {
                PlannedType::new(Primitive::Decimal { precision: 20, scale: 0 }, DecodeStep::Long)
            }
            Kind::Float32 if !self.is_json() => {
                PlannedType::new(Primitive::Float, DecodeStep::Float)
            }
            Kind::Float32 | Kind::Float64 | Kind::ExactNumber => match digits(meaning) {
                Some(digits) if self.is_json() => {
                    PlannedType::new(Primitive::Double, DecodeStep::Digits)
                        .converted(Conversion::Decimal(Encoding::Digits, digits))
                }
                _ => PlannedType::new(Primitive::Double, DecodeStep::Double),
            },
            Kind::String if meaning == Some(Meaning::ZonedTimestamp) => {
                PlannedType::new(Primitive::String, DecodeStep::String)
                    .converted(Conversion::Timestamp)
            }
            Kind::String => PlannedType::new(Primitive::String, DecodeStep::String),
            Kind::Bytes if self.is_json() => {
                let decimal = |digits| Conversion::Decimal(Encoding::Base64, digits);
                let conversion = digits(meaning).map_or(Conversion::Base64, decimal);
                PlannedType::new(Primitive::String, DecodeStep::String).converted(conversion)
            }
            Kind::Bytes | Kind::Fixed(_) => binary(declared),
            Kind::Enum(symbols) if !symbols.iter().all(is_string_or_null) => PlannedType::json(),
            Kind::Enum(_) => PlannedType::new(Primitive::String, DecodeStep::String),
            Kind::Record(_) => match (self.model.format(), meaning) {
                (SchemaType::Protobuf, Some(Meaning::Timestamp(unit))) => {
                    PlannedType::new(Primitive::Timestamptz, DecodeStep::Timestamp(unit))
                }
                (SchemaType::Protobuf, Some(Meaning::LocalTimestamp(unit))) => {
                    PlannedType::new(Primitive::Timestamp, DecodeStep::Timestamp(unit))
                }
                _ => return None,
            },
            Kind::Array(_) | Kind::Entries(_) | Kind::Map { .. } | Kind::Union { .. } => {
                return None;
            }
        })
    }

    /// Returns the conversion for a record whose fields are the components of a date, time or
    /// decimal.
    fn struct_conversion(&self, id: TypeId, record: &Record) -> Option<Conversion> {
        let meaning = self.model.get(id).meaning()?;
        let names: Vec<&str> = record.fields.iter().map(|field| field.name.as_str()).collect();
        match (meaning, &names[..]) {
            (Meaning::Date, ["year", "month", "day"]) => Some(Conversion::DateParts),
            (Meaning::Time(_), ["hours", "minutes", "seconds", "nanos"]) => {
                Some(Conversion::TimeParts)
            }
            (Meaning::Decimal { .. }, _) => {
                let index = |name| names.iter().position(|known| *known == name);
                let encoding = Encoding::Struct { value: index("value")?, scale: index("scale")? };
                Some(Conversion::Decimal(encoding, digits(Some(meaning))?))
            }
            _ => None,
        }
    }
}

/// Plans an integer that represents a date or time.
fn temporal(meaning: Meaning) -> Option<PlannedType> {
    Some(match meaning {
        Meaning::Date => PlannedType::new(Primitive::Date, DecodeStep::Date),
        Meaning::Time(unit) => {
            PlannedType::new(Primitive::Time, DecodeStep::Time(unit)).converted(Conversion::Time)
        }
        Meaning::LocalTimestamp(unit) => {
            PlannedType::new(Primitive::Timestamp, DecodeStep::Timestamp(unit))
        }
        Meaning::Timestamp(unit) => {
            PlannedType::new(Primitive::Timestamptz, DecodeStep::Timestamp(unit))
        }
        Meaning::ZonedTimestamp | Meaning::Decimal { .. } | Meaning::Json => return None,
    })
}

/// Plans an Avro or Protobuf bytes type.
fn binary(declared: &model::Type) -> PlannedType {
    let bytes = PlannedType::new(Primitive::Binary, DecodeStep::Bytes);
    let Some(digits) = digits(declared.meaning()) else { return bytes };
    let is_avro = declared.logical.is_some_and(|one| one.vocabulary == model::Vocabulary::Avro);
    let precision = digits.precision.and_then(|precision| u8::try_from(precision).ok());
    let scale = digits.scale.and_then(|scale| u8::try_from(scale).ok());
    match (precision, scale) {
        (Some(precision @ 1..=PRECISION_MAX), Some(scale)) if is_avro && scale <= precision => {
            PlannedType::new(
                Primitive::Decimal { precision, scale },
                DecodeStep::Decimal { precision },
            )
        }
        _ => bytes.converted(Conversion::Decimal(Encoding::Bytes, digits)),
    }
}

fn digits(meaning: Option<Meaning>) -> Option<Digits> {
    match meaning? {
        Meaning::Decimal { precision, scale } => Some(Digits { precision, scale }),
        _ => None,
    }
}

fn is_string_or_null(json: &Json) -> bool {
    matches!(json, Json::String(_) | Json::Null)
}

/// Converts the number of a [`DecodeStep::Date`], [`DecodeStep::Time`] or [`DecodeStep::Timestamp`] to days or microseconds.
pub fn temporal_value(step: &DecodeStep, number: i64) -> Result<Value, RowError> {
    /// The PostgreSQL source's number for the date `-infinity`, which lies in the far future.
    const NEGATIVE_INFINITY_DAYS: i64 = 2_146_033_980;
    let out_of_range = |name| RowError::OutOfRange { number, name };
    match step {
        DecodeStep::Time(unit) => {
            unit.to_micros(number).map(Value::Long).ok_or_else(|| out_of_range("time"))
        }
        // PostgreSQL's infinity arrives as the maximum millisecond value, and maps to the maximum
        // timestamp.
        DecodeStep::Timestamp(unit) => {
            let infinity = if number < 0 { -i64::MAX } else { i64::MAX };
            Ok(Value::Long(unit.to_micros(number).unwrap_or(infinity)))
        }
        _ if number == NEGATIVE_INFINITY_DAYS => Ok(Value::Int(-i32::MAX)),
        _ => i32::try_from(number).map(Value::Int).map_err(|_| out_of_range("date")),
    }
}
