//! Converts JSON data to Connect values, using the JSON Schema's model and the Connect schema
//! derived from it.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::convert::{content_bytes, value_of_json};
use ottla_connect_api::data::repeated::Around;
use ottla_connect_api::data::{Schema, Struct, Value};
use ottla_connect_api::json::Json;
use ottla_registry::decoding::{Budget, TooLarge, VALUE_BYTES};
use ottla_registry::model::{Kind, Model, TypeId, select_branches};

use super::to_connect::entry_types;
use super::{KEY, VALUE};

/// Reads one record.
pub struct Reader<'a> {
    pub model: &'a Model,
    pub keeps_nulls: bool,
    pub budget: Budget,
    /// Whether an object had a member that its schema does not declare.
    pub has_undeclared: bool,
}

pub fn too_large(error: TooLarge) -> ConnectError {
    ConnectError::data(error.to_string())
}

impl Reader<'_> {
    /// Reads a value. `scope` holds the structs that enclose its schema. A missing property is
    /// never an error, regardless of its schema.
    pub fn value(
        &mut self,
        id: TypeId,
        schema: &Arc<Schema>,
        json: Option<&Json>,
        scope: Option<&Around<'_>>,
    ) -> Result<Value, ConnectError> {
        let (id, _) = self.model.unwrap_nullable(id);
        self.spend(VALUE_BYTES)?;
        match (json, &schema.default) {
            (Some(json), _) if !json.is_null() => self.present(id, schema, json, scope),
            (_, Some(default)) if !self.keeps_nulls => {
                self.spend(content_bytes(default))?;
                Ok(default.clone())
            }
            (Some(json), _) if !schema.optional => value_of_json(Some(schema), json),
            _ => Ok(Value::Null),
        }
    }

    fn present(
        &mut self,
        id: TypeId,
        schema: &Arc<Schema>,
        json: &Json,
        scope: Option<&Around<'_>>,
    ) -> Result<Value, ConnectError> {
        let model = self.model;
        let unknown =
            || ConnectError::data("the schema refers to a struct that does not enclose it");
        let (schema, scope) = Around::resolve(schema, scope).ok_or_else(unknown)?;
        let inside = Around::fields_of(schema, scope);
        match (model.kind(id), json, &schema.element) {
            (Kind::Union { .. }, ..) => self.union(id, schema, json, &inside),
            (Kind::Record(record), Json::Object(members), _) => {
                let mut declared_count = 0;
                let mut values = Vec::with_capacity(record.fields.len());
                for (declared, field) in record.fields.iter().zip(&schema.fields) {
                    let member = json.get(&field.name);
                    declared_count += usize::from(member.is_some());
                    values.push(self.value(declared.id, &field.schema, member, Some(&inside))?);
                }
                self.has_undeclared |= declared_count < members.len();
                Ok(Value::Struct(Struct { schema: Arc::clone(schema), values }))
            }
            (Kind::Array(item), Json::Array(items), Some(element)) => {
                let items = items.iter().map(|json| self.value(*item, element, Some(json), scope));
                Ok(Value::Array(items.collect::<Result<_, _>>()?))
            }
            (Kind::Map { value, .. }, Json::Object(members), Some(element)) => {
                let mut entries = Vec::with_capacity(members.len());
                for (name, json) in members {
                    self.spend(VALUE_BYTES + name.len())?;
                    let value = self.value(*value, element, Some(json), scope)?;
                    entries.push((Value::String(name.clone()), value));
                }
                Ok(Value::Map(entries))
            }
            (Kind::Entries(entry), Json::Array(entries), _) => {
                self.entries(*entry, schema, entries, scope)
            }
            (Kind::Any | Kind::Null, ..) => self.text(json),
            // Symbols can be numbers.
            (Kind::Enum(_), ..) if json.as_str().is_none() => self.text(json),
            (Kind::Int64, Json::Number(digits), _) if exceeds_int64(digits) => {
                Err(ConnectError::data(format!("The integer {digits:.100} does not fit INT64")))
            }
            _ => {
                self.spend(json.as_str().map_or(0, str::len))?;
                value_of_json(Some(schema), json)
            }
        }
    }

    fn union(
        &mut self,
        id: TypeId,
        schema: &Arc<Schema>,
        json: &Json,
        inside: &Around<'_>,
    ) -> Result<Value, ConnectError> {
        let model = self.model;
        let branches: Vec<_> = model.branches(id).into_iter().map(|id| (model, id)).collect();
        let selected = select_branches(&branches, json, &mut self.budget).map_err(too_large)?;
        if selected.is_empty() {
            return Err(ConnectError::data("Did not find matching oneof field for data"));
        }
        self.spend(branches.len() * VALUE_BYTES)?;
        let mut values = vec![Value::Null; branches.len()];
        let had_undeclared = self.has_undeclared;
        for &index in &selected {
            let branch = &schema.fields[index].schema;
            values[index] = self.value(branches[index].1, branch, Some(json), Some(inside))?;
        }
        // Several branches share the members, so each branch lacks some of them.
        if selected.len() > 1 {
            let is_declared = |name: &str| {
                let mut branches = selected.iter().map(|index| &schema.fields[*index].schema);
                branches.any(|branch| branch.fields.is_empty() || branch.field(name).is_some())
            };
            self.has_undeclared =
                had_undeclared || json.members().iter().any(|(name, _)| !is_declared(name));
        }
        Ok(Value::Struct(Struct { schema: Arc::clone(schema), values }))
    }

    fn entries(
        &mut self,
        entry: TypeId,
        schema: &Schema,
        entries: &[Json],
        scope: Option<&Around<'_>>,
    ) -> Result<Value, ConnectError> {
        let invalid = || ConnectError::data("Found invalid map entry");
        let [key_id, value_id] = entry_types(self.model, entry)?;
        let (key, value) = schema.key.as_ref().zip(schema.element.as_ref()).ok_or_else(invalid)?;
        let mut pairs = Vec::with_capacity(entries.len());
        for entry in entries {
            if entry.members().len() != 2 {
                return Err(invalid());
            }
            let key = self.value(key_id, key, entry.get(KEY), scope)?;
            pairs.push((key, self.value(value_id, value, entry.get(VALUE), scope)?));
        }
        Ok(Value::Map(pairs))
    }

    fn text(&mut self, json: &Json) -> Result<Value, ConnectError> {
        let text = format!("{json:#}");
        self.spend(text.len())?;
        Ok(Value::String(text))
    }

    fn spend(&mut self, bytes: usize) -> Result<(), ConnectError> {
        self.budget.spend(bytes).map_err(too_large)
    }
}

fn exceeds_int64(digits: &str) -> bool {
    digits.parse::<i64>().is_err() && digits.parse().is_ok_and(|n: f64| n.abs() >= i64::MAX as f64)
}
