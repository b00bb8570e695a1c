//! Converts JSON data to Connect values, using the JSON Schema's model and the Connect schema
//! derived from it.

use std::sync::Arc;

use ottla_connect_api::ConnectError;
use ottla_connect_api::convert::{content_bytes, value_of_json};
use ottla_connect_api::data::repeated::Around;
use ottla_connect_api::data::{Schema, SchemaType, Struct, Value};
use ottla_connect_api::json::Json;
use ottla_java::decimal::Decimal;
use ottla_registry::decoding::{Budget, TooLarge, VALUE_BYTES};
use ottla_registry::model::{Kind, Model, TypeId, select_branches};

use super::to_connect::entry_types;
use super::undeclared::Undeclared;
use super::{KEY, VALUE};

/// Reads one record.
pub struct Reader<'a> {
    pub model: &'a Model,
    pub keeps_nulls: bool,
    /// Whether an absent property is null even if it has a default.
    pub ignores_defaults: bool,
    pub budget: Budget,
    /// The properties that the Connect schema lacks; `None` if they are not collected.
    pub undeclared: Option<Undeclared>,
    /// All branches that the next object is read into. Each branch declares some of its properties.
    pub branches: Vec<Arc<Schema>>,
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
        let is_null = json.is_some() && schema.optional && self.keeps_nulls;
        match (json, &schema.default) {
            (Some(json), _) if !json.is_null() => self.present(id, schema, json, scope),
            (_, Some(default)) if !is_null && !self.ignores_defaults => {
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
        let branches = std::mem::take(&mut self.branches);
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
                for added in schema.fields.iter().skip(record.fields.len()) {
                    self.spend(VALUE_BYTES)?;
                    let member = json.get(&added.name).filter(|member| !member.is_null());
                    values.push(member.map_or(Ok(Value::Null), |member| self.text(member))?);
                }
                if let Some(undeclared) = &mut self.undeclared
                    && declared_count < members.len()
                {
                    for (name, _) in members {
                        let takes = |branch: &Arc<Schema>| {
                            branch.fields.is_empty() || branch.field(name).is_some()
                        };
                        if schema.field(name).is_none() && !branches.iter().any(takes) {
                            undeclared.add(schema, name)?;
                        }
                    }
                }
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
            (Kind::Float64, ..) if schema.kind == SchemaType::Struct => {
                let text = json.to_string();
                self.spend(text.len())?;
                let invalid = || ConnectError::data("Invalid type for a decimal");
                let number = Decimal::parse(&text).ok_or_else(invalid)?;
                let digits = Value::Bytes(number.unscaled.to_signed_bytes_be().into());
                let values = vec![Value::Int32(number.scale), digits];
                Ok(Value::Struct(Struct { schema: Arc::clone(schema), values }))
            }
            (Kind::Any | Kind::Null, ..) => self.text(json),
            // Symbols can be numbers.
            (Kind::Enum(_), ..) if json.as_str().is_none() => self.text(json),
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
        for &index in &selected {
            if selected.len() > 1 {
                let schemas = selected.iter().map(|index| &schema.fields[*index].schema);
                self.branches = schemas.cloned().collect();
            }
            let branch = &schema.fields[index].schema;
            values[index] = self.value(branches[index].1, branch, Some(json), Some(inside))?;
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
