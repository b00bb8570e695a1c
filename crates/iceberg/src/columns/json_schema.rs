//! Decodes JSON to column values. Only types are checked, not the schema's other constraints.

use indexmap::IndexMap;
use ottla_file_formats::parquet::Value;
use ottla_java::json::Json;
use ottla_registry::decoding::Budget;
use ottla_registry::schema::json_schema::JsonSchema;

use super::error::{RowError, SchemaError};
use super::legacy::LegacyColumns;
pub use super::plan::DecodeStep;
use super::plan::temporal_value;
use crate::metadata::Type;

/// Returns the column type and the decoding plan for a schema. Fails if the schema has too many
/// fields.
pub fn plan(
    schema: &JsonSchema,
    legacy: LegacyColumns<'_>,
) -> Result<(Type, DecodeStep), SchemaError> {
    super::plan::plan(schema.model()?, legacy)
}

pub fn read(step: &DecodeStep, bytes: &[u8]) -> Result<Value, RowError> {
    let mut budget = Budget::for_json(bytes)?;
    let json = Json::parse_exact(bytes).map_err(RowError::InvalidJson)?;
    value(step, json, &mut budget)
}

fn value(step: &DecodeStep, json: Json, budget: &mut Budget) -> Result<Value, RowError> {
    budget.spend_values(1)?;
    Ok(match (step, json) {
        (DecodeStep::Wrapped(step), json) => Value::Struct(vec![value(step, json, budget)?]),
        (_, Json::Null) => Value::Null,
        (DecodeStep::Conditional(step) | DecodeStep::Convertible(_, step), json) => {
            value(step, json, budget)?
        }
        (DecodeStep::Json, json) => text(&json, budget)?,
        (DecodeStep::Boolean, Json::Boolean(flag)) => Value::Boolean(flag),
        (DecodeStep::Long, Json::Number(digits)) => {
            Value::Long(integer(&digits).ok_or(RowError::WrongType)?)
        }
        (
            DecodeStep::Date | DecodeStep::Time(_) | DecodeStep::Timestamp(_),
            Json::Number(digits),
        ) => temporal_value(step, integer(&digits).ok_or(RowError::WrongType)?)?,
        (DecodeStep::Double, Json::Number(digits)) => {
            let number = digits.parse().ok().filter(|number: &f64| number.is_finite());
            Value::Double(number.ok_or(RowError::WrongType)?)
        }
        // Connect's converter writes non-finite doubles as strings.
        (DecodeStep::Double, Json::String(text)) => match text.as_str() {
            "NaN" => Value::Double(f64::NAN),
            "Infinity" => Value::Double(f64::INFINITY),
            "-Infinity" => Value::Double(f64::NEG_INFINITY),
            _ => return Err(RowError::WrongType),
        },
        (DecodeStep::String, Json::String(text)) | (DecodeStep::Digits, Json::Number(text)) => {
            budget.spend(text.len())?;
            Value::String(text)
        }
        (DecodeStep::Record { fields, keeps_additional }, Json::Object(members)) => {
            record(fields, *keeps_additional, members, budget)?
        }
        (DecodeStep::Array(step), Json::Array(items)) => {
            let items = items.into_iter().map(|item| value(step, item, budget));
            Value::List(items.collect::<Result<_, _>>()?)
        }
        (DecodeStep::Map(step), Json::Object(members)) => {
            let mut entries = Vec::with_capacity(members.len());
            for (name, json) in members {
                budget.spend_values(1)?;
                budget.spend(name.len())?;
                entries.push((Value::String(name), value(step, json, budget)?));
            }
            Value::Map(entries)
        }
        _ => return Err(RowError::WrongType),
    })
}

fn record(
    fields: &IndexMap<String, DecodeStep>,
    keeps_additional: bool,
    members: Vec<(String, Json)>,
    budget: &mut Budget,
) -> Result<Value, RowError> {
    budget.spend_values(fields.len().saturating_sub(members.len()))?;
    let mut values = vec![Value::Null; fields.len() + usize::from(keeps_additional)];
    let mut additional = Vec::new();
    for (name, json) in members {
        if let Some((index, _, step)) = fields.get_full(&name)
            && belongs_in_field(step, &json)
        {
            values[index] = value(step, json, budget).map_err(|error| error.in_field(&name))?;
            continue;
        }
        budget.spend_values(1)?;
        if keeps_additional {
            additional.push((name, json));
        }
    }
    if !additional.is_empty() {
        values[fields.len()] = text(&Json::Object(additional), budget)?;
    }
    Ok(Value::Struct(values))
}

/// Returns false if a conditional member's value does not match the member's type.
fn belongs_in_field(step: &DecodeStep, json: &Json) -> bool {
    match step {
        DecodeStep::Conditional(step) => has_type(step, json),
        _ => true,
    }
}

/// Returns true if the step can read the value.
fn has_type(step: &DecodeStep, json: &Json) -> bool {
    match (step, json) {
        // A nested conditional member accepts any value, because its own object keeps the value.
        (DecodeStep::Json | DecodeStep::Conditional(_), _) => true,
        (DecodeStep::Record { fields, .. }, Json::Object(members)) => members
            .iter()
            .all(|(name, json)| fields.get(name).is_none_or(|step| has_type(step, json))),
        (DecodeStep::Array(step), Json::Array(items)) => {
            items.iter().all(|item| has_type(step, item))
        }
        (DecodeStep::Map(step), Json::Object(members)) => {
            members.iter().all(|(_, json)| has_type(step, json))
        }
        (DecodeStep::Convertible(conversion, step), _) => {
            let mut budget = Budget::for_input(0);
            let decoded = value(step, json.clone(), &mut budget);
            decoded.and_then(|decoded| conversion.apply(decoded, &mut budget)).is_ok()
        }
        _ => value(step, json.clone(), &mut Budget::unlimited()).is_ok(),
    }
}

fn text(json: &Json, budget: &mut Budget) -> Result<Value, RowError> {
    let text = format!("{json:#}");
    budget.spend(text.len())?;
    Ok(Value::String(text))
}

/// Parses an integer. JSON Schema also treats 1.0 as an integer.
fn integer(digits: &str) -> Option<i64> {
    let is_exact = |float: &f64| float.fract() == 0.0 && float.abs() < (1_u64 << 53) as f64;
    digits.parse().ok().or_else(|| digits.parse().ok().filter(is_exact).map(|float| float as i64))
}
