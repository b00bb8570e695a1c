//! Loads and validates the keywords for each kind of value.

use serde_json::{Map, Value};

use super::super::node::{ArrayRules, NodeId, NumberRules, ObjectRules, Rest, TextRules};
use super::{Draft, Loader};
use crate::schema::InvalidSchema;

impl<'r> Loader<'r> {
    pub(super) fn text(&self, schema: &Map<String, Value>) -> Result<TextRules, InvalidSchema> {
        let pattern = match schema.get("pattern") {
            None => None,
            Some(Value::String(pattern)) => Some(pattern.clone()),
            Some(other) => return Err(self.type_error_at("pattern", "String", other)),
        };
        Ok(TextRules {
            min_length: self.count(schema, "minLength")?,
            max_length: self.count(schema, "maxLength")?,
            pattern,
        })
    }

    pub(super) fn number(
        &self,
        schema: &Map<String, Value>,
        integer: bool,
    ) -> Result<NumberRules, InvalidSchema> {
        let mut rules = NumberRules {
            integer,
            minimum: self.limit(schema, "minimum")?,
            maximum: self.limit(schema, "maximum")?,
            multiple_of: self.limit(schema, "multipleOf")?,
            ..NumberRules::default()
        };
        // In draft 4, the exclusive keywords are boolean flags on `minimum` and `maximum`.
        if self.draft == Draft::Draft4 {
            if schema.get("exclusiveMinimum") == Some(&Value::Bool(true)) {
                rules.exclusive_minimum = rules.minimum.take();
            }
            if schema.get("exclusiveMaximum") == Some(&Value::Bool(true)) {
                rules.exclusive_maximum = rules.maximum.take();
            }
        } else {
            rules.exclusive_minimum = self.limit(schema, "exclusiveMinimum")?;
            rules.exclusive_maximum = self.limit(schema, "exclusiveMaximum")?;
        }
        Ok(rules)
    }

    pub(super) fn object(
        &mut self,
        schema: &'r Map<String, Value>,
    ) -> Result<ObjectRules, InvalidSchema> {
        let mut rules = ObjectRules {
            min_properties: self.count(schema, "minProperties")?,
            max_properties: self.count(schema, "maxProperties")?,
            required: self.names(schema.get("required"), "required")?,
            property_names: self.optional(schema, "propertyNames")?,
            unevaluated: self.unevaluated(schema, "unevaluatedProperties")?,
            additional: self.rest(schema, "additionalProperties")?,
            ..ObjectRules::default()
        };
        for (name, value) in self.members(schema, "properties")? {
            rules.properties.insert(name.clone(), self.within(&["properties", name], value)?);
        }
        for (pattern, value) in self.members(schema, "patternProperties")? {
            let id = self.within(&["patternProperties", pattern], value)?;
            rules.pattern_properties.push((pattern.clone(), id));
        }
        let dependencies: &[&str] = if self.latest() {
            &["dependentRequired", "dependentSchemas"]
        } else {
            &["dependencies"]
        };
        for &keyword in dependencies {
            for (name, value) in self.members(schema, keyword)? {
                if value.is_array() {
                    rules
                        .dependencies
                        .members
                        .insert(name.clone(), self.names(Some(value), keyword)?);
                } else {
                    let id = self.within(&[keyword, name], value)?;
                    rules.dependencies.schemas.insert(name.clone(), id);
                }
            }
        }
        Ok(rules)
    }

    pub(super) fn array(
        &mut self,
        schema: &'r Map<String, Value>,
    ) -> Result<ArrayRules, InvalidSchema> {
        let contains = self.optional(schema, "contains")?;
        let mut min_contains = self.count(schema, "minContains")?;
        let mut max_contains = self.count(schema, "maxContains")?;
        if self.latest() {
            // These limits apply only together with `contains`, which requires one match by
            // default.
            min_contains = contains.map(|_| min_contains.unwrap_or(1.0));
            max_contains = max_contains.filter(|_| contains.is_some());
        }
        let mut rules = ArrayRules {
            min_items: self.count(schema, "minItems")?,
            max_items: self.count(schema, "maxItems")?,
            unique: schema.get("uniqueItems") == Some(&Value::Bool(true)),
            min_contains,
            max_contains,
            contains,
            unevaluated: self.unevaluated(schema, "unevaluatedItems")?,
            ..ArrayRules::default()
        };
        let items = schema.get("items");
        if let Some(Value::Array(_)) = items {
            rules.first = self.list("items", &schema["items"])?;
            rules.rest = self.rest(schema, "additionalItems")?;
            return Ok(rules);
        }
        if !self.latest() {
            // A single schema for all items, even if it is `true` or `false`.
            if let Some(all) = items {
                rules.all = Some(self.within(&["items"], all)?);
            }
            rules.rest = match self.rest(schema, "additionalItems")? {
                // If one schema covers all items, there are no additional items.
                Rest::Denied if rules.all.is_some() => Rest::Allowed,
                rest => rest,
            };
            return Ok(rules);
        }
        if let Some(list) = schema.get("prefixItems") {
            rules.first = self.list("prefixItems", list)?;
        }
        rules.rest = self.rest(schema, "items")?;
        if let (true, Rest::Schema(all)) = (rules.first.is_empty(), rules.rest) {
            rules.all = Some(all);
            rules.rest = Rest::Allowed;
        }
        Ok(rules)
    }

    /// Loads a keyword that governs additional properties or items.
    fn rest(
        &mut self,
        schema: &'r Map<String, Value>,
        keyword: &str,
    ) -> Result<Rest, InvalidSchema> {
        Ok(match schema.get(keyword) {
            None | Some(Value::Bool(true)) => Rest::Allowed,
            Some(Value::Bool(false)) => Rest::Denied,
            Some(value) => Rest::Schema(self.within(&[keyword], value)?),
        })
    }

    fn unevaluated(
        &mut self,
        schema: &'r Map<String, Value>,
        keyword: &str,
    ) -> Result<Option<NodeId>, InvalidSchema> {
        if self.latest() { self.optional(schema, keyword) } else { Ok(None) }
    }

    fn members(
        &self,
        schema: &'r Map<String, Value>,
        keyword: &str,
    ) -> Result<impl Iterator<Item = (&'r String, &'r Value)> + use<'r>, InvalidSchema> {
        match schema.get(keyword) {
            None => Ok(None.into_iter().flatten()),
            Some(Value::Object(members)) => Ok(Some(members.iter()).into_iter().flatten()),
            Some(other) => Err(self.type_error_at(keyword, "JsonObject", other)),
        }
    }

    fn names<C: FromIterator<String> + Default>(
        &self,
        list: Option<&Value>,
        keyword: &str,
    ) -> Result<C, InvalidSchema> {
        let Some(list) = list else { return Ok(C::default()) };
        let items =
            list.as_array().ok_or_else(|| self.type_error_at(keyword, "JsonArray", list))?;
        items
            .iter()
            .map(|item| {
                item.as_str()
                    .map(str::to_owned)
                    .ok_or_else(|| self.type_error_at(keyword, "String", item))
            })
            .collect()
    }

    fn count(
        &self,
        schema: &Map<String, Value>,
        keyword: &str,
    ) -> Result<Option<f64>, InvalidSchema> {
        let count = self.limit(schema, keyword)?;
        match count {
            Some(count) if count < 0.0 || count.fract() != 0.0 => Err(InvalidSchema::new(format!(
                "{}/{keyword}: {count} is not a non-negative integer",
                self.path.join("/")
            ))),
            count => Ok(count),
        }
    }

    fn limit(
        &self,
        schema: &Map<String, Value>,
        keyword: &str,
    ) -> Result<Option<f64>, InvalidSchema> {
        match schema.get(keyword) {
            None => Ok(None),
            Some(Value::Number(number)) => Ok(number.as_f64()),
            Some(other) => Err(self.type_error_at(keyword, "Number", other)),
        }
    }

    pub(super) fn type_error_at(
        &self,
        keyword: &str,
        expected: &str,
        found: &Value,
    ) -> InvalidSchema {
        InvalidSchema::new(format!(
            "{}/{keyword}: expected type: {expected}, found: {}",
            self.path.join("/"),
            type_name(found)
        ))
    }

    pub(super) fn type_error(&self, expected: &str, found: &Value) -> InvalidSchema {
        let path = self.path.join("/");
        InvalidSchema::new(format!(
            "{path}: expected type: {expected}, found: {}",
            type_name(found)
        ))
    }
}

fn type_name(value: &Value) -> &'static str {
    match value {
        Value::Null => "Null",
        Value::Bool(_) => "Boolean",
        Value::Number(_) => "Number",
        Value::String(_) => "String",
        Value::Array(_) => "JsonArray",
        Value::Object(_) => "JsonObject",
    }
}
