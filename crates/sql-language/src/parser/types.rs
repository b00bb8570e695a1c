//! Parses types such as `MAP<STRING, ARRAY<INTEGER>>`.

use ottla_java::similar::nearest;

use super::cursor::Parser;
use super::lexer::TokenKind;
use super::syntax::Location;
use crate::error::{Error, Result, SqlState};
use crate::types::SqlType;

/// Memory limit for expanding custom types in one input. A type that refers to another type twice
/// doubles in size, so a few dozen short statements could otherwise exhaust memory.
const COPIED_TYPE_BYTES_MAX: usize = 4 << 20;

/// Returns the approximate memory size of a type.
fn memory_size(kind: &SqlType) -> usize {
    let parts = match kind {
        SqlType::Array(element) => memory_size(element),
        SqlType::Map(key, value) => memory_size(key) + memory_size(value),
        SqlType::Struct(fields) => fields
            .iter()
            .map(|(name, field)| size_of_val(name) + name.len() + memory_size(field))
            .sum(),
        _ => 0,
    };
    size_of::<SqlType>() + parts
}

/// Returns a type's nesting depth: 1 for a number, 2 for an array of numbers.
fn depth(kind: &SqlType) -> usize {
    1 + match kind {
        SqlType::Array(element) => depth(element),
        SqlType::Map(key, value) => depth(key).max(depth(value)),
        SqlType::Struct(fields) => fields.iter().map(|(_, field)| depth(field)).max().unwrap_or(0),
        _ => 0,
    }
}

impl Parser<'_> {
    /// Parses a type such as `MAP<STRING, ARRAY<INTEGER>>`.
    pub(super) fn sql_type(&mut self) -> Result<SqlType> {
        let mut kind = self.nested(Self::plain_type)?;
        while self.eat_keyword("ARRAY") || self.eat_empty_brackets() {
            self.check_depth(depth(&kind))?;
            kind = SqlType::array(kind);
        }
        Ok(kind)
    }

    fn eat_empty_brackets(&mut self) -> bool {
        self.is_next(&["[", "]"]) && self.eat_symbol("[") && self.eat_symbol("]")
    }

    fn plain_type(&mut self) -> Result<SqlType> {
        let start = self.position;
        let name = self.term()?;
        let is_quoted = matches!(self.tokens[start].kind, TokenKind::Quoted(_));
        match &name[..] {
            _ if is_quoted => {}
            "ARRAY" if self.is_symbol(0, "<") => {
                self.expect_symbol("<")?;
                let element = self.sql_type()?;
                self.close_type()?;
                return Ok(SqlType::array(element));
            }
            "MAP" if self.is_symbol(0, "<") => {
                self.expect_symbol("<")?;
                let key = self.sql_type()?;
                self.expect_symbol(",")?;
                let value = self.sql_type()?;
                self.close_type()?;
                return Ok(SqlType::map(key, value));
            }
            "STRUCT" if self.is_symbol(0, "<>") => {
                self.next();
                return Ok(SqlType::Struct(Vec::new()));
            }
            "STRUCT" if self.is_symbol(0, "<") => {
                self.expect_symbol("<")?;
                let fields = if self.is_symbol(0, ">") {
                    Vec::new()
                } else {
                    self.list(|parser| Ok((parser.identifier()?, parser.sql_type()?)))?
                };
                self.close_type()?;
                return Ok(SqlType::Struct(fields));
            }
            "DECIMAL" | "DEC" | "NUMERIC" if self.is_symbol(0, "(") => return self.decimal(start),
            _ => {}
        }
        let simple = match &name[..] {
            _ if is_quoted => None,
            "BOOLEAN" => Some(SqlType::Boolean),
            "INT" | "INTEGER" => Some(SqlType::Integer),
            "BIGINT" => Some(SqlType::Bigint),
            "DOUBLE" => Some(SqlType::Double),
            "STRING" | "VARCHAR" => Some(SqlType::String),
            "BYTES" => Some(SqlType::Bytes),
            "DATE" => Some(SqlType::Date),
            "TIME" => Some(SqlType::Time),
            "TIMESTAMP" => Some(SqlType::Timestamp),
            _ if self.types.contains_key(&name) => None,
            "BOOL" => Some(SqlType::Boolean),
            "INT2" | "INT4" | "SMALLINT" | "TINYINT" => Some(SqlType::Integer),
            "INT8" => Some(SqlType::Bigint),
            "FLOAT" | "FLOAT4" | "FLOAT8" | "REAL" => Some(SqlType::Double),
            "BPCHAR" | "CHAR" | "CHARACTER" | "TEXT" => Some(SqlType::String),
            "BYTEA" => Some(SqlType::Bytes),
            "TIMESTAMPTZ" => Some(SqlType::Timestamp),
            "DEC" | "DECIMAL" | "NUMERIC" => Some(SqlType::Numeric),
            "INTERVAL" => Some(SqlType::Interval),
            "JSON" => Some(SqlType::Json),
            "JSONB" => Some(SqlType::Jsonb),
            "UUID" => Some(SqlType::Uuid),
            _ => None,
        };
        if let Some(simple) = simple {
            match &name[..] {
                "DOUBLE" => self.eat_keyword("PRECISION"),
                "CHAR" | "CHARACTER" => self.eat_keyword("VARYING"),
                _ => false,
            };
            // Any primitive type may be followed by a length, which is ignored.
            if self.eat_symbol("(") {
                if !self.eat_keyword("STRING") && self.integer_literal().is_err() {
                    return Err(self.expected_error("{'STRING', INTEGER_VALUE}"));
                }
                self.expect_symbol(")")?;
            }
            if simple.is_temporal() && !self.eat_keywords(&["WITHOUT", "TIME", "ZONE"]) {
                self.eat_keywords(&["WITH", "TIME", "ZONE"]);
            }
            return Ok(simple);
        }
        self.custom_type(&name, start)
    }

    /// Returns a copy of the custom type `name`. `start` is the index of the name's token.
    fn custom_type(&mut self, name: &str, start: usize) -> Result<SqlType> {
        if let Some(kind) = self.types.get(name) {
            self.check_depth(self.depth + depth(kind) - 2)?;
            self.copied_type_bytes += memory_size(kind);
            if self.copied_type_bytes > COPIED_TYPE_BYTES_MAX {
                let error = "The custom types in this request are too large when they are expanded\n\
                               Use smaller types, or send fewer statements at once";
                return Err(self.error_at(self.tokens[start].location, error));
            }
        }
        self.types.get(name).cloned().ok_or_else(|| {
            let Location { line, column } = self.tokens[start].location;
            let known = [
                "BIGINT",
                "BOOLEAN",
                "BYTES",
                "DATE",
                "DECIMAL",
                "DOUBLE",
                "INTEGER",
                "STRING",
                "TIMESTAMP",
            ];
            let known = known.into_iter().chain(self.types.keys().map(String::as_str));
            Error::parse(format!(
                "Line: {line}, Col: {column}: Cannot resolve unknown type: {name}"
            ))
            .with_state(SqlState::UndefinedObject)
            .with_suggestion(nearest(name, known))
        })
    }

    fn decimal(&mut self, start: usize) -> Result<SqlType> {
        self.expect_symbol("(")?;
        let precision = self.integer_literal()?;
        let scale = if self.eat_symbol(",") { self.integer_literal()? } else { 0 };
        self.expect_symbol(")")?;
        let location = self.tokens[start].location;
        let error = match (precision, scale) {
            (..=0, _) => format!("DECIMAL precision must be >= 1: DECIMAL({precision},{scale})"),
            _ if scale > precision => {
                format!("DECIMAL precision must be >= scale: DECIMAL({precision},{scale})")
            }
            (1001.., _) => {
                format!("DECIMAL precision must be <= 1000: DECIMAL({precision},{scale})")
            }
            _ => {
                let number = |number: i64| u32::try_from(number).unwrap_or_default();
                return Ok(SqlType::Decimal(number(precision), number(scale)));
            }
        };
        Err(self.error_at(location, &error))
    }

    /// Consumes a type's closing angle bracket.
    fn close_type(&mut self) -> Result<()> {
        self.expect_symbol(">")
    }
}
