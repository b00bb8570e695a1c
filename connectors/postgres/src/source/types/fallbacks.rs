//! Column defaults and substitutes for missing values.

use bytes::Bytes;
use ottla_connect_api::data::{SchemaType, Value};
use ottla_connectors_common::placeholders::Placeholders;

use super::{BinaryMode, ColumnConverter, Conversion, numeric};
use crate::source::geometry;

impl ColumnConverter {
    /// Returns the value to use when a row lacks a required column. A deleted row, for example, has
    /// only its key.
    pub(crate) fn filler(&self) -> Value {
        match &self.form {
            Conversion::Boolean => Value::Boolean(false),
            Conversion::Int16 => Value::Int16(0),
            Conversion::Int32 => Value::Int32(0),
            Conversion::Int64 | Conversion::Interval => Value::Int64(0),
            Conversion::Float32 => Value::Float32(0.0),
            Conversion::Float64 => Value::Float64(0.0),
            Conversion::Binary(BinaryMode::Bytes) | Conversion::Bits => Value::Bytes(Bytes::new()),
            Conversion::Text if self.schema.kind == SchemaType::Bytes => Value::Bytes(Bytes::new()),
            Conversion::ZonedTimestamp(_) => Value::String("1970-01-01T00:00:00Z".to_owned()),
            Conversion::ZonedTime => Value::String("00:00:00Z".to_owned()),
            Conversion::Array(_) => Value::Array(Vec::new()),
            Conversion::Decimal(_) | Conversion::VariableDecimal => {
                self.parse("0").unwrap_or(Value::Null)
            }
            Conversion::Money(..) => self.parse("0.00").unwrap_or(Value::Null),
            Conversion::Text if self.name == "numeric" => {
                let scale = numeric(self.modifier).map_or(0, |(_, scale)| scale.max(0) as usize);
                Value::String(format!("{:.scale$}", 0.0))
            }
            Conversion::Date(_) => self.parse("1970-01-01").unwrap_or(Value::Null),
            Conversion::Time(_) => self.parse("00:00:00").unwrap_or(Value::Null),
            Conversion::Timestamp(_) => self.parse("1970-01-01 00:00:00").unwrap_or(Value::Null),
            Conversion::IntervalText => self.parse("00:00:00").unwrap_or(Value::Null),
            Conversion::Geometry | Conversion::Vector => {
                let texts =
                    ["(0,0)", "(0,0,0)", "(0,0),(0,0)", geometry::EMPTY_COLLECTION, "[]", "{}/0"];
                texts.into_iter().find_map(|text| self.parse(text)).unwrap_or(Value::Null)
            }
            Conversion::HstoreMap => Value::Map(Vec::new()),
            Conversion::Hstore => Value::String("{}".to_owned()),
            Conversion::Text | Conversion::Binary(_) => Value::String(String::new()),
        }
    }

    /// Returns the placeholder for an unchanged TOAST value that the server did not send.
    pub fn unavailable(&self, placeholder: &str) -> Value {
        match &self.form {
            Conversion::Binary(mode) => mode.value(placeholder.as_bytes()),
            _ => Placeholders::new(placeholder)
                .for_schema(&self.schema)
                .unwrap_or_else(|| self.filler()),
        }
    }

    /// Derives a column's default from its expression. A literal is parsed, and a function call is
    /// replaced with a fixed value.
    pub fn default(&self, expression: &str, declared: &str) -> Option<Value> {
        let is_clock =
            ["current_timestamp", "current_time", "current_date", "localtime", "localtimestamp"]
                .iter()
                .any(|name| expression.eq_ignore_ascii_case(name));
        let is_function = is_clock || is_call(expression);
        let fallback = match declared {
            "bool" => "false",
            "bpchar" | "varchar" | "text" | "xml" => "",
            "numeric" | "float4" | "float8" | "int2" | "int4" | "int8" => "0",
            "json" | "jsonb" => "{}",
            "uuid" => "00000000-0000-0000-0000-000000000000",
            "date" => "1970-01-01",
            "time" | "interval" => "00:00:00",
            "timestamp" | "timestamptz" => "1970-01-01 00:00:00",
            "bit" | "varbit" => "0",
            _ if self.schema.is("io.debezium.data.Enum") && !is_function => "",
            _ => return None,
        };
        let text = if is_function {
            fallback.to_owned()
        } else if expression.starts_with("NULL::") {
            return None;
        } else {
            match expression.find('\'') {
                Some(start) => quoted(&expression[start + 1..])?,
                None => expression.to_owned(),
            }
        };
        let value = self.parse(&text)?;
        (!matches!(value, Value::Struct(_) | Value::Null)).then_some(value)
    }
}

/// Reads up to the closing quote. A doubled quote is a literal quote.
fn quoted(text: &str) -> Option<String> {
    let mut literal = String::new();
    let mut rest = text;
    loop {
        let (part, remainder) = rest.split_once('\'')?;
        literal.push_str(part);
        match remainder.strip_prefix('\'') {
            Some(remainder) => {
                literal.push('\'');
                rest = remainder;
            }
            None => return Some(literal),
        }
    }
}

/// Returns true if the expression is a function call.
fn is_call(expression: &str) -> bool {
    let expression = expression.strip_prefix('(').unwrap_or(expression);
    let name = expression
        .find(|c: char| !c.is_ascii_alphanumeric() && c != '_' && c != '.')
        .unwrap_or(expression.len());
    name > 0 && expression[name..].starts_with('(') && expression.contains(')')
}
