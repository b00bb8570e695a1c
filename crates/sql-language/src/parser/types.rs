//! Parses types such as `MAP<STRING, ARRAY<INTEGER>>`.

use ottla_java::similar::nearest;

use super::cursor::Parser;
use super::lexer::TokenKind;
use super::syntax::{Location, UNLIMITED};
use crate::error::{Error, Result, SqlState};
use crate::interval::Unit;
use crate::types::SqlType;

/// PostgreSQL has the same limit.
const CHAR_LENGTH_MAX: u32 = 10 << 20;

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
        while self.eat_keyword("ARRAY") || self.eat_brackets() {
            self.check_depth(depth(&kind))?;
            kind = SqlType::array(kind);
        }
        Ok(kind)
    }

    /// Consumes `[]`. PostgreSQL ignores a length in it.
    fn eat_brackets(&mut self) -> bool {
        let end = 1 + usize::from(!self.is_ksqldb && self.peek_nth(1).kind == TokenKind::Integer);
        let is_next = self.is_symbol(0, "[") && self.is_symbol(end, "]");
        self.position += if is_next { end + 1 } else { 0 };
        is_next
    }

    /// Returns the length of the `VARCHAR`, or the precision of the time, that comes next.
    pub(super) fn type_limit(&self) -> Option<u32> {
        let TokenKind::Word(name) = &self.peek().kind else { return None };
        let is_varying = self.is_keyword(1, "VARYING");
        let start = 1 + usize::from(is_varying);
        let is_varchar = is_varying || name == "VARCHAR";
        let has_limit =
            is_varchar || matches!(&name[..], "INTERVAL" | "TIME" | "TIMESTAMP" | "TIMESTAMPTZ");
        self.peek_nth(start + 1)
            .text
            .parse()
            .ok()
            .filter(|_| has_limit && self.is_symbol(start, "("))
            .or(is_varchar.then_some(UNLIMITED))
    }

    /// Parses the rest of a type that differs from ksqlDB's type with the same name.
    fn postgresql_type(&mut self, name: &str) -> Result<Option<SqlType>> {
        let is_padded =
            matches!(name, "BPCHAR" | "CHAR" | "CHARACTER") && !self.is_keyword(0, "VARYING");
        let is_time = matches!(name, "TIME" | "TIMETZ" | "TIMESTAMP" | "TIMESTAMPTZ");
        let mut length = None;
        if (is_padded || is_time || name == "FLOAT") && self.eat_symbol("(") {
            length = u32::try_from(self.integer_literal()?).ok();
            self.expect_symbol(")")?;
        }
        let has_zone =
            name.ends_with("TZ") || is_time && self.eat_keywords(&["WITH", "TIME", "ZONE"]);
        if is_time {
            self.eat_keywords(&["WITHOUT", "TIME", "ZONE"]);
        }
        Ok(Some(match name {
            _ if is_padded
                && length.is_some_and(|length| !(1..=CHAR_LENGTH_MAX).contains(&length)) =>
            {
                let message =
                    format!("The length of a CHAR must be between 1 and {CHAR_LENGTH_MAX}.");
                return Err(self.error_at(self.peek().location, &message));
            }
            // A literal, as in `CHAR 'abc'`, keeps its length.
            _ if is_padded => {
                let is_open = name == "BPCHAR" || matches!(self.peek().kind, TokenKind::Text(_));
                SqlType::Char(length.unwrap_or((!is_open).into()))
            }
            "TIME" | "TIMETZ" if has_zone => {
                return Err(self.unsupported(
                    self.peek().location,
                    "TIME WITH TIME ZONE",
                    "Use TIMESTAMPTZ or TIME.",
                ));
            }
            "TIME" => SqlType::LocalTime,
            "TIMESTAMP" | "TIMESTAMPTZ" if has_zone => SqlType::Timestamptz,
            "TIMESTAMP" => SqlType::LocalTimestamp,
            "FLOAT" if length.is_none_or(|bits| bits > 24) => SqlType::Double,
            "FLOAT" | "FLOAT4" | "REAL" => SqlType::Real,
            "INT2" | "SMALLINT" => SqlType::Smallint,
            "OID" => SqlType::Integer,
            "NAME" => SqlType::String,
            _ => return Ok(None),
        }))
    }

    fn plain_type(&mut self) -> Result<SqlType> {
        let start = self.position;
        let mut name = self.term()?;
        let mut is_quoted = matches!(self.tokens[start].kind, TokenKind::Quoted(_));
        if !self.is_ksqldb && !self.types.contains_key(&name) {
            if name == "char" {
                return Ok(SqlType::String);
            }
            if !name.contains(char::is_uppercase) {
                name = name.to_uppercase();
                is_quoted = false;
            }
            if !is_quoted && let Some(kind) = self.postgresql_type(&name)? {
                return Ok(kind);
            }
        }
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
            if simple == SqlType::Interval
                && !self.is_ksqldb
                && matches!(&self.peek().kind, TokenKind::Word(word) if Unit::from_name(word).is_some() && !word.ends_with('S'))
            {
                let construct = "INTERVAL with fields as a type";
                return Err(self.unsupported(self.peek().location, construct, "Use DATE_TRUNC."));
            }
            if simple.is_temporal() && !self.eat_keywords(&["WITHOUT", "TIME", "ZONE"]) {
                self.eat_keywords(&["WITH", "TIME", "ZONE"]);
            }
            return Ok(simple);
        }
        let kind = self.custom_type(&name, start)?;
        Ok(if self.is_ksqldb { kind } else { kind.with_microseconds().with_shown_fields() })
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
            let Location { line, column, .. } = self.tokens[start].location;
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
