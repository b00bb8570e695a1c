//! An Avro schema as a type of Iceberg, and the steps that read its data.

use ottla_registry::json::Json;
use ottla_registry::schema::avro::{self, AvroSchema, Kind, TypeId};

use super::Step;
use crate::columns::bounds::{Budget, DEPTH_MAX};
use crate::columns::moment::Moment;
use crate::metadata::{Field, Primitive, Type};

/// Digits of Iceberg's longest decimal. Longer ones stay bytes.
const PRECISION_MAX: u8 = 38;

/// Fails if the schema has too many fields.
pub fn plan(schema: &AvroSchema) -> Result<(Type, Step), String> {
    Planner { schema, around: Vec::new(), budget: Budget::of_schema() }.plan(schema.root())
}

struct Planner<'a> {
    schema: &'a AvroSchema,
    /// Types that the present one is inside of.
    around: Vec<TypeId>,
    budget: Budget,
}

impl Planner<'_> {
    fn plan(&mut self, id: TypeId) -> Result<(Type, Step), String> {
        if let Some((primitive, step)) = self.leaf(id) {
            return Ok((primitive.into(), step));
        }
        let schema = self.schema;
        let is_null =
            |id: &TypeId| matches!(schema.kind(*id), Kind::Primitive(avro::Primitive::Null));
        if let Kind::Union(branches) = schema.kind(id)
            && branches.iter().filter(|branch| !is_null(branch)).count() <= 1
        {
            let (mut kind, mut steps) = (Primitive::String.into(), Vec::new());
            for branch in branches {
                let (own, step) = self.plan(*branch)?;
                steps.push(step);
                kind = if is_null(branch) { kind } else { own };
            }
            return Ok((kind, Step::Optional(steps)));
        }
        self.around.push(id);
        let planned = match schema.kind(id) {
            Kind::Record(_, record) => {
                let fields =
                    record.fields.iter().map(|field| self.field(&field.name, field.schema));
                let (fields, steps) = fields.collect::<Result<_, _>>()?;
                (Type::Struct { fields }, Step::Record(steps))
            }
            Kind::Array(item) => {
                let (kind, step) = self.plan(*item)?;
                (Type::list(kind), Step::Array(Box::new(step)))
            }
            Kind::Map(item) => {
                let (kind, step) = self.plan(*item)?;
                (Type::map(Primitive::String.into(), kind), Step::Map(Box::new(step)))
            }
            Kind::Union(branches) => self.union(branches)?,
            Kind::Primitive(_) | Kind::Fixed(..) | Kind::Enum(..) => unreachable!("it is a leaf"),
        };
        self.around.pop();
        Ok(planned)
    }

    fn field(&mut self, name: &str, id: TypeId) -> Result<(Field, Step), String> {
        self.budget.spend(1)?;
        let (kind, step) = self.plan(id)?;
        Ok((Field::optional(name, kind), step))
    }

    /// A struct with a field for each type, by that type's name.
    fn union(&mut self, ids: &[TypeId]) -> Result<(Type, Step), String> {
        let (mut fields, mut branches) = (Vec::new(), Vec::new());
        for id in ids {
            let kind = self.schema.kind(*id);
            if matches!(kind, Kind::Primitive(avro::Primitive::Null)) {
                branches.push(None);
                continue;
            }
            let name = kind.named().map_or(kind.word(), |named| named.name.simple.as_str());
            let (field, step) = self.field(name, *id)?;
            branches.push(Some((fields.len(), step)));
            fields.push(field);
        }
        let width = fields.len();
        Ok((Type::Struct { fields }, Step::Union { width, branches }))
    }

    /// The type of what is one column; `None` for what has parts.
    fn leaf(&self, id: TypeId) -> Option<(Primitive, Step)> {
        let json = Some((Primitive::String, Step::Json(id)));
        let binary = |step| Some((Primitive::Binary, step));
        match self.schema.kind(id) {
            Kind::Primitive(primitive) => Some(self.primitive(id, *primitive)),
            Kind::Fixed(_, size) => self.decimal(id, Some(*size)).or(binary(Step::Fixed(*size))),
            Kind::Enum(_, symbols) => {
                Some((Primitive::String, Step::Enum(symbols.symbols.clone())))
            }
            // Parquet has no empty struct.
            Kind::Record(_, record) if record.fields.is_empty() && !self.around.is_empty() => json,
            Kind::Record(..) if self.around.contains(&id) => json,
            // Null stays null at any depth.
            Kind::Union(_) => None,
            _ => json.filter(|_| self.around.len() >= DEPTH_MAX),
        }
    }

    fn primitive(&self, id: TypeId, primitive: avro::Primitive) -> (Primitive, Step) {
        let plain = |kind| (kind, Step::Primitive(primitive));
        match primitive {
            avro::Primitive::Null | avro::Primitive::String => plain(Primitive::String),
            avro::Primitive::Boolean => plain(Primitive::Boolean),
            avro::Primitive::Int => self.moment(id).unwrap_or(plain(Primitive::Int)),
            avro::Primitive::Long => self.moment(id).unwrap_or(plain(Primitive::Long)),
            avro::Primitive::Float => plain(Primitive::Float),
            avro::Primitive::Double => plain(Primitive::Double),
            avro::Primitive::Bytes => self.decimal(id, None).unwrap_or(plain(Primitive::Binary)),
        }
    }

    fn moment(&self, id: TypeId) -> Option<(Primitive, Step)> {
        let named = |name: &str| Moment::named(self.schema.attributes(id).get(name)?.as_text()?);
        let moment = named("logicalType").or_else(|| named("connect.name"))?;
        Some((moment.primitive(), Step::Moment(moment)))
    }

    fn decimal(&self, id: TypeId, size: Option<u64>) -> Option<(Primitive, Step)> {
        let attributes = self.schema.attributes(id);
        let number = |json: &Json| match json {
            Json::Number(number) => u8::try_from(number.as_u64()?).ok(),
            _ => None,
        };
        let precision = number(attributes.get("precision")?)?;
        let scale = attributes.get("scale").map_or(Some(0), number)?;
        let is_decimal = attributes.get("logicalType")?.as_text()? == "decimal"
            && (1..=PRECISION_MAX).contains(&precision)
            && scale <= precision;
        is_decimal
            .then_some((Primitive::Decimal { precision, scale }, Step::Decimal { size, precision }))
    }
}
