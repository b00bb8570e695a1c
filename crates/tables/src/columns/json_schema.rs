//! JSON Schemas as columns, and JSON as their values. Only types are looked at: no other rule is checked.

use ottla_data_files::parquet::Value;
use ottla_registry::json::Json;
use ottla_registry::schema::json_schema::JsonSchema;

use super::bounds::{Budget, DEPTH_MAX};
use super::moment::Moment;
use crate::metadata::{Field, Primitive, Type};

/// Schemas inside each other that are followed, references and combinations among them.
const NESTING_MAX: usize = 100;

/// The way to read a value of one type.
#[derive(Debug)]
pub enum Step {
    Boolean,
    Integer,
    Number,
    Text,
    Moment(Moment),
    Object(Vec<(String, Step)>),
    Array(Box<Step>),
    Map(Box<Step>),
    /// A value of several types or of any, which is kept as its text.
    Json,
}

/// Fails if the schema has too many fields.
pub fn plan(schema: &JsonSchema) -> Result<(Type, Step), String> {
    let linked = schema.linked().map_err(|error| error.to_string())?;
    let budget = Budget::of_schema();
    let step = Planner { linked: &linked, around: Vec::new(), budget }.target(0, 0)?;
    Ok((step.kind(), step))
}

pub fn read(step: &Step, bytes: &[u8]) -> Result<Value, String> {
    let json = serde_json::from_slice(bytes).map_err(|error| format!("invalid JSON: {error}"))?;
    step.read(json, &mut Budget::of_row())
}

struct Planner<'a> {
    /// Schemas by the numbers that references have.
    linked: &'a [Json],
    /// Schemas that the present one is inside of.
    around: Vec<&'a Json>,
    budget: Budget,
}

impl<'a> Planner<'a> {
    fn target(&mut self, number: usize, depth: usize) -> Result<Step, String> {
        self.linked.get(number).map_or(Ok(Step::Json), |schema| self.plan(schema, depth))
    }

    fn plan(&mut self, schema: &'a Json, depth: usize) -> Result<Step, String> {
        let is_repeated = self.around.iter().any(|outer| std::ptr::eq(*outer, schema));
        if is_repeated || self.around.len() >= NESTING_MAX {
            return Ok(Step::Json);
        }
        self.around.push(schema);
        let step = self.combined(schema, depth);
        self.around.pop();
        step
    }

    /// The schema's own type, with those that it refers to or is combined of.
    fn combined(&mut self, schema: &'a Json, depth: usize) -> Result<Step, String> {
        let list = |name| member(schema, name).and_then(Json::as_array).unwrap_or_default();
        let mut step = self.own(schema, depth)?;
        if let Some(Json::Number(number)) = member(schema, "$ref") {
            self.budget.spend(1)?;
            let number = number.as_u64().and_then(|number| usize::try_from(number).ok());
            step = step.and(self.target(number.unwrap_or(usize::MAX), depth)?);
        }
        self.budget.spend(list("allOf").len())?;
        for part in list("allOf") {
            step = step.and(self.plan(part, depth)?);
        }
        let is_null =
            |branch: &Json| member(branch, "type").and_then(Json::as_text) == Some("null");
        let branches = list("oneOf").iter().chain(list("anyOf"));
        if let Some(branch) = only(branches.filter(|branch| !is_null(branch))) {
            step = step.and(self.plan(branch, depth)?);
        }
        Ok(step)
    }

    fn own(&mut self, schema: &'a Json, depth: usize) -> Result<Step, String> {
        Ok(match type_name(schema) {
            Some("boolean") => Step::Boolean,
            Some("integer") => {
                let title = member(schema, "title").and_then(Json::as_text);
                // Kafka Connect's converter names logical types so. A title such as "date" says nothing.
                let name = title.filter(|title| title.contains('.'));
                name.and_then(Moment::named).map_or(Step::Integer, Step::Moment)
            }
            Some("number") => Step::Number,
            Some("string") => Step::Text,
            _ if depth >= DEPTH_MAX => Step::Json,
            Some("array") if member(schema, "prefixItems").is_none() => {
                let Some(items @ Json::Object(_)) = member(schema, "items") else {
                    return Ok(Step::Json);
                };
                Step::Array(Box::new(self.plan(items, depth + 1)?))
            }
            Some("object") => self.object(schema, depth + 1)?,
            _ => Step::Json,
        })
    }

    fn object(&mut self, schema: &'a Json, depth: usize) -> Result<Step, String> {
        let properties = member(schema, "properties").and_then(Json::as_object);
        if let Some(properties) = properties.filter(|properties| !properties.is_empty()) {
            self.budget.spend(properties.len())?;
            let steps =
                properties.iter().map(|(name, own)| Ok((name.clone(), self.plan(own, depth)?)));
            return steps.collect::<Result<_, _>>().map(Step::Object);
        }
        match member(schema, "additionalProperties") {
            Some(values @ Json::Object(_)) => Ok(Step::Map(Box::new(self.plan(values, depth)?))),
            _ => Ok(Step::Json),
        }
    }
}

fn member<'a>(schema: &'a Json, name: &str) -> Option<&'a Json> {
    schema.as_object()?.get(name)
}

fn only<T>(mut items: impl Iterator<Item = T>) -> Option<T> {
    items.next().filter(|_| items.next().is_none())
}

/// The one type beside null that a schema names or implies.
fn type_name(schema: &Json) -> Option<&str> {
    let is_text = |value: &Json| matches!(value, Json::Text(_) | Json::Null);
    match member(schema, "type") {
        Some(Json::Array(names)) => {
            only(names.iter().filter_map(Json::as_text).filter(|name| *name != "null"))
        }
        Some(name) => name.as_text(),
        None if member(schema, "properties").is_some() => Some("object"),
        None => member(schema, "enum")?.as_array()?.iter().all(is_text).then_some("string"),
    }
}

impl Step {
    /// The type of values that match two schemas.
    fn and(self, other: Self) -> Self {
        match (self, other) {
            (Self::Object(mut members), Self::Object(mut more)) => {
                more.retain(|(name, _)| members.iter().all(|(known, _)| known != name));
                members.append(&mut more);
                Self::Object(members)
            }
            (Self::Json, step) | (step, _) => step,
        }
    }

    fn kind(&self) -> Type {
        match self {
            Self::Boolean => Primitive::Boolean.into(),
            Self::Integer => Primitive::Long.into(),
            Self::Number => Primitive::Double.into(),
            Self::Text | Self::Json => Primitive::String.into(),
            Self::Moment(moment) => moment.primitive().into(),
            Self::Object(members) => {
                let fields = members.iter().map(|(name, step)| Field::optional(name, step.kind()));
                Type::Struct { fields: fields.collect() }
            }
            Self::Array(step) => Type::list(step.kind()),
            Self::Map(step) => Type::map(Primitive::String.into(), step.kind()),
        }
    }

    fn read(&self, json: Json, budget: &mut Budget) -> Result<Value, String> {
        let mismatch = || "the value is not of its schema's type".to_owned();
        Ok(match (self, json) {
            (_, Json::Null) => Value::Null,
            (Self::Json, json) => Value::String(json.to_string()),
            (Self::Boolean, Json::Bool(flag)) => Value::Boolean(flag),
            (Self::Integer, Json::Number(number)) => {
                Value::Long(whole(&number).ok_or_else(mismatch)?)
            }
            (Self::Moment(moment), Json::Number(number)) => {
                moment.value(whole(&number).ok_or_else(mismatch)?)?
            }
            (Self::Number, Json::Number(number)) => {
                Value::Double(number.as_f64().ok_or_else(mismatch)?)
            }
            (Self::Text, Json::Text(text)) => Value::String(text),
            (Self::Object(steps), Json::Object(mut members)) => {
                budget.spend(steps.len())?;
                let values = steps.iter().map(|(name, step)| {
                    let json = members.swap_remove(name).unwrap_or(Json::Null);
                    step.read(json, budget).map_err(|reason| format!("{name}: {reason}"))
                });
                Value::Struct(values.collect::<Result<_, _>>()?)
            }
            (Self::Array(step), Json::Array(items)) => {
                let items = items.into_iter().map(|item| step.read(item, budget));
                Value::List(items.collect::<Result<_, _>>()?)
            }
            (Self::Map(step), Json::Object(members)) => {
                let entry = |(name, json)| Ok((Value::String(name), step.read(json, budget)?));
                Value::Map(members.into_iter().map(entry).collect::<Result<_, String>>()?)
            }
            _ => return Err(mismatch()),
        })
    }
}

/// JSON Schema counts 1.0 as an integer.
fn whole(number: &serde_json::Number) -> Option<i64> {
    let is_exact = |float: &f64| float.fract() == 0.0 && float.abs() < (1_u64 << 53) as f64;
    number.as_i64().or_else(|| number.as_f64().filter(is_exact).map(|float| float as i64))
}
