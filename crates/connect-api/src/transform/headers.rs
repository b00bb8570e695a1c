//! Header transforms: InsertHeader, HeaderFrom and DropHeaders.

use super::side::{
    Side, copy_basics, entry, field_value, require_map, require_struct, struct_value,
};
use super::{REPLACE_NULL, Transform, replace_null};
use crate::config::{ConfigDef, ConfigKey, ConfigType, Importance, Properties, checks};
use crate::data::repeated::{Around, alone};
use crate::data::{SchemaAndValue, SchemaType, Value, text};
use crate::error::ConnectError;
use crate::record::{ConnectRecord, Header};

type CreateResult = Result<Box<dyn Transform>, ConnectError>;

fn required(name: &'static str, kind: ConfigType, documentation: &'static str) -> ConfigKey {
    ConfigKey::new(name, kind, documentation).importance(Importance::High)
}

pub fn drop_config() -> ConfigDef {
    ConfigDef::new([
        required("headers", ConfigType::List, "Headers to remove.").check(checks::non_empty_list)
    ])
}

struct DropHeaders(Vec<String>);

pub fn create_drop(_side: Side, properties: &Properties) -> CreateResult {
    Ok(Box::new(DropHeaders(drop_config().parse(properties)?.list("headers").to_vec())))
}

impl Transform for DropHeaders {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        record.headers.retain(|header| !self.0.contains(&header.key));
        Ok(Some(record))
    }
}

pub fn insert_config() -> ConfigDef {
    ConfigDef::new([
        required("header", ConfigType::String, "Name of the header.").check(checks::non_null),
        required("value.literal", ConfigType::String, "Value of the header; its type is inferred.")
            .check(checks::non_null),
    ])
}

struct InsertHeader(Header);

pub fn create_insert(_side: Side, properties: &Properties) -> CreateResult {
    let settings = insert_config().parse(properties)?;
    let value = text::parse(&settings.string("value.literal"));
    Ok(Box::new(InsertHeader(Header { key: settings.string("header"), value })))
}

impl Transform for InsertHeader {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        record.headers.push(self.0.clone());
        Ok(Some(record))
    }
}

pub fn from_config() -> ConfigDef {
    ConfigDef::new([
        required("fields", ConfigType::List, "Fields whose values become headers.")
            .check(checks::filled_list),
        required("headers", ConfigType::List, "Header names, in the same order as the fields.")
            .check(checks::filled_list),
        required("operation", ConfigType::String, "move removes the fields, copy keeps them.")
            .check(|name, value| checks::one_of(name, value, &["move", "copy"])),
        replace_null(),
    ])
}

struct HeaderFrom {
    side: Side,
    /// Pairs of field name and header name.
    fields: Vec<(String, String)>,
    is_move: bool,
    replace_null: bool,
}

pub fn create_from(side: Side, properties: &Properties) -> CreateResult {
    let settings = from_config().parse(properties)?;
    let fields = settings.list("fields");
    let headers = settings.list("headers");
    if fields.len() != headers.len() {
        return Err(ConnectError::config(
            "'fields' config must have the same number of elements as 'headers' config.",
        ));
    }
    Ok(Box::new(HeaderFrom {
        side,
        fields: fields.iter().cloned().zip(headers.iter().cloned()).collect(),
        is_move: settings.string("operation") == "move",
        replace_null: settings.flag(REPLACE_NULL),
    }))
}

impl HeaderFrom {
    fn is_moved(&self, name: &str) -> bool {
        self.is_move && self.fields.iter().any(|(field, _)| field == name)
    }
}

impl Transform for HeaderFrom {
    fn apply(&self, mut record: ConnectRecord) -> Result<Option<ConnectRecord>, ConnectError> {
        let purpose = if self.is_move { "header move" } else { "header copy" };
        let SchemaAndValue { schema, value } = self.side.of(&record).clone();
        let mut headers = Vec::new();
        let rest = match schema {
            None => {
                let mut entries = require_map(&value, purpose)?.clone();
                for (field, header) in &self.fields {
                    let value = SchemaAndValue { schema: None, value: entry(&entries, field) };
                    headers.push(Header { key: header.clone(), value });
                }
                entries.retain(|(key, _)| !self.is_moved(&key.to_string()));
                SchemaAndValue { schema: None, value: Value::Map(entries) }
            }
            Some(_) => {
                let old = require_struct(&value, purpose)?;
                for (name, header) in &self.fields {
                    let missing = || {
                        ConnectError::with_class(
                            "java.lang.NullPointerException",
                            format!("the schema has no field {name}"),
                        )
                    };
                    let (index, schema) = old.schema.field(name).ok_or_else(missing)?;
                    let value = field_value(schema, &old.values[index], self.replace_null);
                    let schema = alone(schema, Some(&Around::fields_of(&old.schema, None)));
                    let value = SchemaAndValue { schema: Some(schema), value };
                    headers.push(Header { key: header.clone(), value });
                }
                let mut schema = copy_basics(&old.schema, SchemaType::Struct);
                schema.fields.clone_from(&old.schema.fields);
                schema.fields.retain(|field| !self.is_moved(&field.name));
                let kept = old.fields().filter(|(field, _)| !self.is_moved(&field.name));
                let values =
                    kept.map(|(field, value)| field_value(&field.schema, value, self.replace_null));
                struct_value(schema, values.collect())?
            }
        };
        record.headers.extend(headers);
        if !self.is_move {
            return Ok(Some(record));
        }
        Ok(Some(self.side.replace(record, rest)))
    }
}
