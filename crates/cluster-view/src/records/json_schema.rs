//! Validates a value against a JSON Schema. Performs no I/O.
//!
//! Types, properties, items, bounds, enums and combinators are validated. String patterns and
//! formats, conditionals and dependencies are not.

use ottla_registry::schema::json_schema::{
    ArrayRules, Criterion, JsonSchema, Kind, NodeId, ObjectRules, Rest,
};
use serde_json::{Map, Value};

/// Limits on nesting depth and on total checks per value, because schemas can be recursive.
const DEPTH_MAX: usize = 100;
const CHECKS_MAX: usize = 1_000_000;

/// Validates `value`. The error names the path of the first violation.
pub(super) fn check(schema: &JsonSchema, value: &Value) -> Result<(), String> {
    Checker { schema, depth: 0, checks: 0 }.check(schema.root(), value, "")
}

struct Checker<'s> {
    schema: &'s JsonSchema,
    depth: usize,
    checks: usize,
}

impl Checker<'_> {
    fn check(&mut self, id: NodeId, value: &Value, pointer: &str) -> Result<(), String> {
        self.checks += 1;
        if self.depth == DEPTH_MAX || self.checks > CHECKS_MAX {
            return Err("it is too deep or too large to check".to_owned());
        }
        self.depth += 1;
        let fits = self.fits(id, value, pointer);
        self.depth -= 1;
        let pointer = if pointer.is_empty() { "/" } else { pointer };
        if fits? { Ok(()) } else { Err(format!("{pointer}: {value} is not allowed")) }
    }

    /// Returns whether `value` matches a schema node, or the error for an invalid property or item.
    fn fits(&mut self, id: NodeId, value: &Value, pointer: &str) -> Result<bool, String> {
        let schema = self.schema;
        Ok(match (&schema.node(id).1.kind, value) {
            (Kind::Empty | Kind::Reference(_) | Kind::Conditional(_), _)
            | (Kind::Null, Value::Null)
            | (Kind::Boolean, Value::Bool(_)) => true,
            (Kind::Text(rules), Value::String(text)) => {
                is_within(text.chars().count() as f64, rules.min_length, rules.max_length)
            }
            (Kind::Number(rules), Value::Number(number)) => number.as_f64().is_some_and(|number| {
                (!rules.integer || number.fract() == 0.0)
                    && is_within(number, rules.minimum, rules.maximum)
                    && rules.exclusive_minimum.is_none_or(|bound| number > bound)
                    && rules.exclusive_maximum.is_none_or(|bound| number < bound)
            }),
            (Kind::Object(rules), Value::Object(members)) => {
                self.object(rules, members, pointer)?
            }
            (Kind::Array(rules), Value::Array(items)) => self.array(rules, items, pointer)?,
            (Kind::Enum(values), _) => values.contains(value),
            (Kind::Not(other), _) => self.check(*other, value, pointer).is_err(),
            (Kind::Combined(Criterion::All, parts), _) => parts
                .iter()
                .try_for_each(|part| self.check(*part, value, pointer))
                .map(|()| true)?,
            (Kind::Combined(_, parts), _) => {
                parts.iter().any(|part| self.check(*part, value, pointer).is_ok())
            }
            _ => false,
        })
    }

    fn object(
        &mut self,
        rules: &ObjectRules,
        members: &Map<String, Value>,
        pointer: &str,
    ) -> Result<bool, String> {
        if let Some(name) = rules.required.iter().find(|name| !members.contains_key(*name)) {
            return Err(format!("{pointer}/{name} is missing"));
        }
        for (name, value) in members {
            let mut patterns = rules.pattern_properties.iter();
            let by_pattern = patterns.find(|(pattern, _)| pattern.is_match(name).unwrap_or(false));
            let own = rules.properties.get(name).or(by_pattern.map(|(_, id)| id));
            self.item(
                own.map_or(rules.additional, |id| Rest::Schema(*id)),
                value,
                &format!("{pointer}/{name}"),
            )?;
        }
        Ok(is_within(members.len() as f64, rules.min_properties, rules.max_properties))
    }

    fn array(
        &mut self,
        rules: &ArrayRules,
        items: &[Value],
        pointer: &str,
    ) -> Result<bool, String> {
        for (index, value) in items.iter().enumerate() {
            let own = rules.first.get(index).copied().or(rules.all);
            self.item(own.map_or(rules.rest, Rest::Schema), value, &format!("{pointer}/{index}"))?;
        }
        Ok(is_within(items.len() as f64, rules.min_items, rules.max_items))
    }

    fn item(&mut self, rule: Rest, value: &Value, pointer: &str) -> Result<(), String> {
        match rule {
            Rest::Allowed => Ok(()),
            Rest::Denied => Err(format!("it has no {pointer}")),
            Rest::Schema(id) => self.check(id, value, pointer),
        }
    }
}

fn is_within(number: f64, min: Option<f64>, max: Option<f64>) -> bool {
    min.is_none_or(|min| number >= min) && max.is_none_or(|max| number <= max)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_first_violation_is_reported() {
        let schema = json!({"type": "object", "required": ["id"], "additionalProperties": false, "properties": {
            "id": {"type": "integer", "minimum": 1},
            "tags": {"type": "array", "items": {"type": ["string", "null"]}}}});
        let schema = JsonSchema::parse(&schema.to_string(), &[]).expect("a schema");
        let reported = |value: Value| check(&schema, &value).err().unwrap_or_default();
        assert_eq!(reported(json!({"id": 1, "tags": ["a", null]})), "");
        assert_eq!(reported(json!({})), "/id is missing");
        assert_eq!(reported(json!({"id": 0})), "/id: 0 is not allowed");
        assert_eq!(reported(json!({"id": 1, "tags": [2]})), "/tags/0: 2 is not allowed");
        assert_eq!(reported(json!({"id": 1, "other": 2})), "it has no /other");
    }
}
