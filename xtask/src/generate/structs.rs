//! A message's structs, with their types, versions and defaults resolved.

use super::definitions::{Definition, Field};
use super::naming;
use super::versions::{Condition, Versions};
use anyhow::{Context, Result, bail, ensure};

/// A message with all its structures.
pub struct Schema<'a> {
    pub definition: &'a Definition,
    pub module: String,
    /// The message itself first, then the structures inside it.
    pub structures: Vec<Structure>,
}

/// A Rust struct to generate.
pub struct Structure {
    pub name: String,
    /// The versions in which the struct appears on the wire. The range has an upper bound.
    pub versions: Versions,
    pub flexible: Versions,
    pub fields: Vec<StructField>,
}

/// A struct field.
pub struct StructField {
    pub kafka_name: String,
    pub rust_name: String,
    pub field_type: FieldType,
    pub versions: Versions,
    pub nullable: Versions,
    /// Whether its Rust type is an `Option`.
    pub optional: bool,
    pub tag: Option<u32>,
    /// Whether it keeps the old length format in flexible versions.
    pub never_flexible: bool,
    pub ignorable: bool,
    pub default: Option<String>,
}

/// The type of a field.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FieldType {
    Bool,
    /// A number, identified by its Rust type.
    Number(&'static str),
    Uuid,
    String,
    Bytes,
    Records,
    Struct(String),
    Array(Box<FieldType>),
}

impl<'a> Schema<'a> {
    pub fn new(definition: &'a Definition) -> Result<Schema<'a>> {
        let valid = definition.valid()?;
        ensure!(valid.last < i16::MAX, "{} has no maximum version", definition.name);
        let mut schema = Schema {
            definition,
            module: naming::snake_case(&definition.name),
            structures: Vec::new(),
        };
        schema.add(&definition.name, valid, &definition.fields)?;
        for common in &definition.common_structs {
            let versions = valid.intersect(Versions::parse(&common.versions)?);
            schema.add(&common.name, versions, &common.fields)?;
        }
        Ok(schema)
    }

    pub fn structure(&self, name: &str) -> Result<&Structure> {
        let found = self.structures.iter().find(|structure| structure.name == name);
        found.with_context(|| format!("{} has no struct named {name}", self.definition.name))
    }

    /// Returns the minimum encoded size of an element across `versions`, which is at least one
    /// byte.
    pub fn bytes_min(&self, field_type: &FieldType, versions: Versions) -> Result<usize> {
        let sizes = versions.each().map(|version| self.bytes_min_at(field_type, false, version));
        Ok(sizes.collect::<Result<Vec<usize>>>()?.into_iter().min().unwrap_or(1).max(1))
    }

    fn bytes_min_at(&self, field_type: &FieldType, nullable: bool, version: i16) -> Result<usize> {
        let flexible = self.definition.flexible()?.contains(version);
        Ok(match field_type {
            FieldType::Bool | FieldType::Number("i8") => 1,
            FieldType::Number("i16" | "u16") => 2,
            FieldType::Number("i32" | "u32") => 4,
            FieldType::Number(_) => 8,
            FieldType::Uuid => 16,
            FieldType::String | FieldType::Bytes | FieldType::Records | FieldType::Array(_)
                if flexible =>
            {
                1
            }
            FieldType::String => 2,
            FieldType::Bytes | FieldType::Records | FieldType::Array(_) => 4,
            FieldType::Struct(_) if nullable => 1,
            FieldType::Struct(name) => {
                let mut size = usize::from(flexible);
                for field in &self.structure(name)?.fields {
                    if field.tag.is_none() && field.versions.contains(version) {
                        let nullable = field.nullable.contains(version);
                        size += self.bytes_min_at(&field.field_type, nullable, version)?;
                    }
                }
                size
            }
        })
    }

    fn add(&mut self, name: &str, versions: Versions, fields: &[Field]) -> Result<()> {
        if self.structure(name).is_ok() {
            bail!("{} has two structs named {name}", self.definition.name);
        }
        let resolved = fields
            .iter()
            .map(|field| StructField::new(field).with_context(|| format!("{name}.{}", field.name)));
        self.structures.push(Structure {
            name: name.to_owned(),
            versions,
            flexible: self.definition.flexible()?,
            fields: resolved.collect::<Result<_>>()?,
        });
        for field in fields.iter().filter(|field| !field.fields.is_empty()) {
            let inner = field.type_name.trim_start_matches("[]");
            self.add(inner, versions.intersect(field.versions()?), &field.fields)?;
        }
        Ok(())
    }
}

impl Structure {
    /// Returns the condition under which the current version is flexible.
    pub fn flexible_condition(&self) -> Condition {
        self.flexible.condition(self.versions)
    }

    pub fn has_tagged_section(&self) -> bool {
        self.flexible_condition() != Condition::Never
    }

    /// Returns the tagged fields, sorted by tag.
    pub fn tagged(&self) -> Vec<&StructField> {
        let present = |field: &&StructField| {
            field.tag.is_some() && !field.versions.intersect(self.versions).is_empty()
        };
        let mut tagged: Vec<&StructField> = self.fields.iter().filter(present).collect();
        tagged.sort_by_key(|field| field.tag);
        tagged
    }
}

impl StructField {
    fn new(field: &Field) -> Result<StructField> {
        let field_type = FieldType::parse(&field.type_name)?;
        let versions = field.versions()?;
        let nullable = field.nullable()?;
        let tagged = field.tagged()?;
        ensure!(
            field.tag.is_some() != tagged.is_empty() && (tagged.is_empty() || tagged == versions),
            "a field has to be tagged in all of its versions or in none"
        );
        let never_flexible = match field.flexible_versions.as_deref() {
            None => false,
            Some("none") => true,
            Some(other) => bail!("unsupported flexible versions for a field: {other}"),
        };
        Ok(StructField {
            kafka_name: naming::camel_case(&field.name),
            rust_name: naming::field(&field.name),
            optional: field_type == FieldType::Records || !nullable.is_empty(),
            nullable,
            field_type,
            versions,
            tag: field.tag,
            never_flexible,
            ignorable: field.ignorable,
            default: field.default_text(),
        })
    }

    pub fn rust_type(&self) -> String {
        if self.optional {
            format!("Option<{}>", self.field_type.rust_type())
        } else {
            self.field_type.rust_type()
        }
    }

    pub fn defaults_to_null(&self) -> bool {
        self.optional
            && (self.field_type == FieldType::Records || self.default.as_deref() == Some("null"))
    }

    /// Returns the default value as a Rust expression.
    pub fn default_expression(&self) -> Result<String> {
        if self.defaults_to_null() {
            return Ok("None".to_owned());
        }
        let plain = match (&self.field_type, self.default.as_deref()) {
            (FieldType::Bool, Some(text)) => text.to_lowercase(),
            (FieldType::Bool, None) => "false".to_owned(),
            (FieldType::Number("f64"), text) => {
                format!("{:?}", text.unwrap_or("0").parse::<f64>()?)
            }
            (FieldType::Number(_), text) => integer(text.unwrap_or("0"))?,
            (FieldType::String, Some(text)) => format!("{text:?}.to_owned()"),
            (_, Some(text)) => bail!("unsupported default {text} for type {:?}", self.field_type),
            (FieldType::String, None) => "String::new()".to_owned(),
            (FieldType::Uuid, None) => "Uuid::ZERO".to_owned(),
            (FieldType::Bytes, None) => "Bytes::new()".to_owned(),
            (FieldType::Array(_), None) => "Vec::new()".to_owned(),
            (FieldType::Struct(name), None) => format!("{name}::default()"),
            (FieldType::Records, None) => bail!("the default of a records field must be null"),
        };
        Ok(if self.optional { format!("Some({plain})") } else { plain })
    }

    /// Returns whether `#[derive(Default)]` produces the correct default.
    pub fn derives_default(&self) -> Result<bool> {
        if self.optional {
            return Ok(self.defaults_to_null());
        }
        let plain = self.default_expression()?;
        Ok(match self.field_type {
            FieldType::Bool => plain == "false",
            FieldType::Number(_) => plain == "0" || plain == "0.0",
            FieldType::String => plain == "String::new()",
            _ => true,
        })
    }

    /// Returns a Rust expression that is true if the field of `self` differs from its default.
    pub fn differs_from_default(&self) -> Result<String> {
        let value = format!("self.{}", self.rust_name);
        if self.defaults_to_null() {
            return Ok(format!("{value}.is_some()"));
        }
        let default = self.default_expression()?;
        Ok(match (&self.field_type, self.optional) {
            (FieldType::Bool, false) if default == "true" => format!("!{value}"),
            (FieldType::Bool, false) => value,
            (FieldType::String, false) if self.default.is_none() => format!("!{value}.is_empty()"),
            (FieldType::String, false) => format!("{value} != {:?}", self.default),
            (FieldType::Bytes | FieldType::Array(_), false) => format!("!{value}.is_empty()"),
            (FieldType::String | FieldType::Bytes | FieldType::Array(_), true)
                if self.default.is_none() =>
            {
                format!("{value}.as_ref().is_none_or(|value| !value.is_empty())")
            }
            _ => format!("{value} != {default}"),
        })
    }

    /// Returns the text of the field's doc comment: its versions, nullability, tag and default.
    pub fn facts(&self, versions: Versions) -> String {
        let mut facts = vec![match self.versions.condition(versions) {
            Condition::Always => "every version".to_owned(),
            Condition::Never => "no valid version".to_owned(),
            Condition::When(_) => format!("versions {}", format_versions(self.versions)),
        }];
        match self.nullable.condition(versions.intersect(self.versions)) {
            Condition::Always => facts.push("nullable".to_owned()),
            Condition::When(_) => {
                facts.push(format!("nullable {}", format_versions(self.nullable)))
            }
            Condition::Never => {}
        }
        facts.extend(self.tag.map(|tag| format!("tag {tag}")));
        facts.extend(self.ignorable.then(|| "ignorable".to_owned()));
        facts.extend(self.default.as_ref().map(|default| format!("default {default}")));
        facts.join(", ")
    }
}

/// Formats a version range in the notation of Kafka's definitions.
pub fn format_versions(versions: Versions) -> String {
    match versions {
        Versions { first, last } if first == last => first.to_string(),
        Versions { first, last: i16::MAX } => format!("{first}+"),
        Versions { first, last } => format!("{first}-{last}"),
    }
}

fn integer(text: &str) -> Result<String> {
    let value = match text.strip_prefix("0x") {
        Some(hexadecimal) => i64::from_str_radix(hexadecimal, 16),
        None => text.parse(),
    };
    Ok(value.with_context(|| format!("default {text} is not an integer"))?.to_string())
}

impl FieldType {
    fn parse(text: &str) -> Result<FieldType> {
        if let Some(element) = text.strip_prefix("[]") {
            return Ok(FieldType::Array(Box::new(FieldType::parse(element)?)));
        }
        Ok(match text {
            "bool" => FieldType::Bool,
            "int8" => FieldType::Number("i8"),
            "int16" => FieldType::Number("i16"),
            "uint16" => FieldType::Number("u16"),
            "int32" => FieldType::Number("i32"),
            "uint32" => FieldType::Number("u32"),
            "int64" => FieldType::Number("i64"),
            "float64" => FieldType::Number("f64"),
            "uuid" => FieldType::Uuid,
            "string" => FieldType::String,
            "bytes" => FieldType::Bytes,
            "records" => FieldType::Records,
            name if name.starts_with(char::is_uppercase) => FieldType::Struct(name.to_owned()),
            other => bail!("unknown type {other}"),
        })
    }

    pub fn rust_type(&self) -> String {
        match self {
            FieldType::Bool => "bool".to_owned(),
            FieldType::Number(name) => (*name).to_owned(),
            FieldType::Uuid => "Uuid".to_owned(),
            FieldType::String => "String".to_owned(),
            FieldType::Bytes => "Bytes".to_owned(),
            FieldType::Records => "Records".to_owned(),
            FieldType::Struct(name) => name.clone(),
            FieldType::Array(element) => format!("Vec<{}>", element.rust_type()),
        }
    }

    /// Returns the name of the reader and writer method for this type, where such a method exists.
    pub fn method(&self) -> &str {
        match self {
            FieldType::Bool => "bool",
            FieldType::Number(name) => name,
            FieldType::Uuid => "uuid",
            FieldType::String => "string",
            FieldType::Bytes => "bytes",
            FieldType::Records => "records",
            FieldType::Struct(_) => "struct",
            FieldType::Array(_) => "array",
        }
    }

    /// Whether values are copied rather than borrowed.
    pub fn is_plain(&self) -> bool {
        matches!(self, FieldType::Bool | FieldType::Number(_) | FieldType::Uuid)
    }
}
