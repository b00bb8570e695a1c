//! Transforms that take fields out of a value: ExtractField and ValueToKey.

use std::sync::Arc;

use super::side::{Side, entry, field_value, require_map, require_struct, struct_value};
use super::{REPLACE_NULL, Transform, replace_null};
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use crate::data::repeated::{Around, alone};
use crate::data::{Field, Schema, SchemaAndValue, SchemaType, Struct, Value};
use crate::error::ConnectError;
use crate::record::ConnectRecord;

type CreateResult = Result<Box<dyn Transform>, ConnectError>;

const SYNTAX: &str = "field.syntax.version";

fn syntax() -> ConfigKey {
    ConfigKey::new(
        SYNTAX,
        ConfigType::String,
        "Field syntax: V1 for top-level names, or V2 for nested paths such as a.b.",
    )
    .or("V1")
    .importance(Importance::High)
    .check(|name, value| checks::one_of_any_case(name, value, &["V1", "V2"]))
}

/// The path to a possibly nested field.
struct FieldPath {
    text: String,
    steps: Vec<String>,
}

impl FieldPath {
    /// Parses a field name or, with V2 syntax, a dotted path whose segments may be quoted in
    /// backticks.
    fn new(text: &str, syntax: &str) -> Result<FieldPath, ConnectError> {
        let mut steps = Vec::new();
        if !syntax.eq_ignore_ascii_case("V2") {
            steps.push(text.to_owned());
            return Ok(FieldPath { text: text.to_owned(), steps });
        }
        let mut rest = text;
        loop {
            let (step, remainder) = match rest.strip_prefix('`') {
                Some(quoted) => {
                    let end = quoted.match_indices('`').find(|(at, _)| {
                        let is_end =
                            quoted[at + 1..].is_empty() || quoted[at + 1..].starts_with('.');
                        is_end && !quoted[..*at].ends_with('\\')
                    });
                    let Some((end, _)) = end else {
                        return Err(ConnectError::config(format!(
                            "Incomplete backtick pair in path: [{text}], consider adding a backslash before backtick at position {} to escape it",
                            text.len() - rest.len()
                        )));
                    };
                    (quoted[..end].replace("\\`", "`"), &quoted[end + 1..])
                }
                None => {
                    let end = rest.find('.').unwrap_or(rest.len());
                    (rest[..end].to_owned(), &rest[end..])
                }
            };
            steps.push(step);
            match remainder.strip_prefix('.') {
                Some(next) => rest = next,
                None => return Ok(FieldPath { text: text.to_owned(), steps }),
            }
        }
    }

    /// Returns the field's schema in self-contained form.
    fn schema(&self, schema: &Arc<Schema>) -> Result<Option<Arc<Schema>>, ConnectError> {
        schema_at(&self.steps, schema, None)
    }

    fn value_in_struct(&self, record: &Struct, replace_null: bool) -> Value {
        let (last, before) = self.steps.split_last().expect("a path has at least one segment");
        let inner = before.iter().try_fold(record, |record, name| match record.get(name) {
            Some(Value::Struct(inner)) => Some(inner),
            _ => None,
        });
        let field = inner.and_then(|inner| Some((inner.schema.field(last)?.1, inner.get(last)?)));
        field.map_or(Value::Null, |(schema, value)| field_value(schema, value, replace_null))
    }

    fn value_in_map(&self, entries: &[(Value, Value)]) -> Value {
        let mut value = Value::Map(entries.to_vec());
        for name in &self.steps {
            value = match &value {
                Value::Map(entries) => entry(entries, name),
                _ => Value::Null,
            };
        }
        value
    }
}

fn schema_at(
    steps: &[String],
    schema: &Arc<Schema>,
    scope: Option<&Around<'_>>,
) -> Result<Option<Arc<Schema>>, ConnectError> {
    let Some((name, rest)) = steps.split_first() else { return Ok(Some(alone(schema, scope))) };
    let Some((schema, scope)) = Around::resolve(schema, scope) else { return Ok(None) };
    if scope.is_some() && schema.kind != SchemaType::Struct {
        return Err(ConnectError::data("Cannot look up fields on non-struct type"));
    }
    let Some((_, field)) = schema.field(name) else { return Ok(None) };
    schema_at(rest, field, Some(&Around::fields_of(schema, scope)))
}

pub fn extract_config() -> ConfigDef {
    ConfigDef::new([
        ConfigKey::new("field", ConfigType::String, "Field to extract."),
        replace_null(),
        syntax(),
    ])
}

struct ExtractField {
    side: Side,
    path: FieldPath,
    replace_null: bool,
}

pub fn create_extract(side: Side, properties: &Properties) -> CreateResult {
    let settings = extract_config().parse(properties)?;
    let path = FieldPath::new(&settings.string("field"), &settings.string(SYNTAX))?;
    Ok(Box::new(ExtractField { side, path, replace_null: settings.flag(REPLACE_NULL) }))
}

const EXTRACTION: &str = "field extraction";

impl Transform for ExtractField {
    fn apply(&self, record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let SchemaAndValue { schema, value } = self.side.of(&record);
        let extracted = match schema {
            None if value.is_null() => SchemaAndValue::NULL,
            None => {
                let value = self.path.value_in_map(require_map(value, EXTRACTION)?);
                SchemaAndValue { schema: None, value }
            }
            Some(schema) => {
                let value = match value {
                    Value::Null => Value::Null,
                    other => {
                        let record = require_struct(other, EXTRACTION)?;
                        self.path.value_in_struct(record, self.replace_null)
                    }
                };
                let field = self.path.schema(schema)?.ok_or_else(|| {
                    ConnectError::with_class(
                        "java.lang.IllegalArgumentException",
                        format!("Unknown field: {}", self.path.text),
                    )
                })?;
                SchemaAndValue { schema: Some(field), value }
            }
        };
        Ok(Some(self.side.replace(record, extracted)))
    }
}

pub fn to_key_config() -> ConfigDef {
    ConfigDef::new([
        ConfigKey::new("fields", ConfigType::List, "Fields of the value to use as the key.")
            .importance(Importance::High)
            .check(checks::non_empty_list),
        replace_null(),
        syntax(),
    ])
}

struct ValueToKey {
    paths: Vec<FieldPath>,
    replace_null: bool,
}

pub fn create_to_key(_side: Side, properties: &Properties) -> CreateResult {
    let settings = to_key_config().parse(properties)?;
    let syntax = settings.string(SYNTAX);
    let paths = settings.list("fields").iter().map(|field| FieldPath::new(field, &syntax));
    Ok(Box::new(ValueToKey {
        paths: paths.collect::<Result<_, _>>()?,
        replace_null: settings.flag(REPLACE_NULL),
    }))
}

const COPYING: &str = "copying fields from value to key";

impl Transform for ValueToKey {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let name = |path: &FieldPath| path.text.clone();
        record.key = match &record.value.schema {
            None => {
                let entries = require_map(&record.value.value, COPYING)?;
                let key = self
                    .paths
                    .iter()
                    .map(|path| (Value::String(name(path)), path.value_in_map(entries)));
                SchemaAndValue { schema: None, value: Value::Map(key.collect()) }
            }
            Some(schema) => {
                let value = require_struct(&record.value.value, COPYING)?;
                let field = |path: &FieldPath| {
                    let missing =
                        || ConnectError::data(format!("Field does not exist: {}", path.text));
                    Ok(Field::new(name(path), path.schema(schema)?.ok_or_else(missing)?))
                };
                let fields = self.paths.iter().map(field).collect::<Result<_, ConnectError>>()?;
                let values =
                    self.paths.iter().map(|path| path.value_in_struct(value, self.replace_null));
                struct_value(Schema::structure(fields), values.collect())?
            }
        };
        Ok(Some(record))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backticked_path_may_contain_non_ascii_characters() {
        let path = FieldPath::new("`größe.cm`.`é`", "V2").expect("a valid path");
        assert_eq!(path.steps, ["größe.cm", "é"]);
        assert!(FieldPath::new("`é", "V2").is_err());
    }
}
