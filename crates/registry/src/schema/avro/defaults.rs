//! Validates the default values of Avro fields.

use super::{AvroSchema, Kind, Primitive, TypeId, print};
use crate::json::Json;
use crate::schema::InvalidSchema;

/// Maximum nesting depth of a default value. Omitted fields expand to their own defaults, which
/// would never terminate for a recursive record.
const DEPTH_MAX: usize = 100;

impl AvroSchema {
    pub(super) fn check_defaults(&self) -> Result<(), InvalidSchema> {
        let own = &self.types[self.referenced..];
        let records = own.iter().filter_map(|own| {
            if let Kind::Record(_, record) = &own.kind { Some(record) } else { None }
        });
        for field in records.flat_map(|record| &record.fields) {
            let Some(default) = &field.default else { continue };
            if !self.fits(field.schema, default, 0) {
                let field_schema = Self { root: field.schema, ..self.clone() };
                let expected = print::text(&field_schema, false);
                return Err(InvalidSchema::new(format!(
                    "Invalid default for field {}: {default} not a {expected}",
                    field.name
                )));
            }
        }
        Ok(())
    }

    fn fits(&self, id: TypeId, value: &Json, depth: usize) -> bool {
        if depth > DEPTH_MAX {
            return false;
        }
        match (self.kind(id), value) {
            (Kind::Primitive(Primitive::Null), Json::Null)
            | (Kind::Primitive(Primitive::Boolean), Json::Bool(_)) => true,
            (Kind::Primitive(Primitive::Int), Json::Number(number)) => {
                number.as_i64().is_some_and(|number| i32::try_from(number).is_ok())
            }
            (Kind::Primitive(Primitive::Long), Json::Number(number)) => number.is_i64(),
            (Kind::Primitive(Primitive::Float | Primitive::Double), Json::Number(_))
            | (
                Kind::Primitive(Primitive::Bytes | Primitive::String)
                | Kind::Enum(..)
                | Kind::Fixed(..),
                Json::Text(_),
            ) => true,
            (Kind::Array(items), Json::Array(values)) => {
                values.iter().all(|value| self.fits(*items, value, depth + 1))
            }
            (Kind::Map(values), Json::Object(members)) => {
                members.values().all(|value| self.fits(*values, value, depth + 1))
            }
            (Kind::Union(branches), value) => {
                branches.iter().any(|branch| self.fits(*branch, value, depth + 1))
            }
            (Kind::Record(_, record), Json::Object(members)) => record.fields.iter().all(|field| {
                let value = members.get(&field.name).or(field.default.as_ref());
                value.is_some_and(|value| self.fits(field.schema, value, depth + 1))
            }),
            _ => false,
        }
    }
}
