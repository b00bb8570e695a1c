//! Values in PostgreSQL's text and binary formats.

mod binary;
mod numeric;
mod parse;
mod print;
#[cfg(test)]
mod tests;

use bytes::{BufMut as _, BytesMut};
use ottla_sql::datetime::Zone;
use ottla_sql::datum::Datum;
use ottla_sql::json::Json;
use ottla_sql::parser::Parameter;
use ottla_sql::parser::syntax::Expr;
use ottla_sql::types::SqlType;
use ottla_sql_server::connection::json_value;

use crate::error::{Error, Result, SqlState};
use crate::types::WireType;
pub(crate) use print::text;

/// The format of a parameter or a result column.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Format {
    Text = 0,
    Binary = 1,
}

impl Format {
    /// Returns the formats of `count` values. A single code applies to all of them.
    pub fn expand(codes: &[i16], count: usize) -> Result<Vec<Self>> {
        let from_code = |code: &i16| match code {
            0 => Ok(Self::Text),
            1 => Ok(Self::Binary),
            _ => {
                Err(Error::new(SqlState::ProtocolViolation, format!("Unknown format code {code}.")))
            }
        };
        match codes {
            [] => Ok(vec![Self::Text; count]),
            [code] => Ok(vec![from_code(code)?; count]),
            _ if codes.len() == count => codes.iter().map(from_code).collect(),
            _ => Err(Error::new(
                SqlState::ProtocolViolation,
                format!("The message has {} formats for {count} values.", codes.len()),
            )),
        }
    }
}

/// Appends a value, preceded by its length.
pub(crate) fn encode(
    value: &Datum,
    kind: WireType,
    format: Format,
    zone: &Zone,
    out: &mut BytesMut,
) -> Result<()> {
    if value.is_null() {
        out.put_i32(-1);
        return Ok(());
    }
    let start = out.len();
    out.put_i32(0);
    match format {
        Format::Text => out.put_slice(text(value, kind, zone).as_bytes()),
        Format::Binary => binary::encode(value, kind, zone, out)?,
    }
    let length = i32::try_from(out.len() - start - size_of::<i32>())
        .map_err(|_| Error::new(SqlState::ProgramLimitExceeded, "A value is too large."))?;
    out[start..start + size_of::<i32>()].copy_from_slice(&length.to_be_bytes());
    Ok(())
}

/// Decodes the value of a parameter.
pub(crate) fn decode(
    bytes: Option<&[u8]>,
    kind: WireType,
    format: Format,
    zone: &Zone,
) -> Result<Parameter> {
    let value = match (bytes, format) {
        (None, _) => Datum::Null,
        (Some(bytes), Format::Text) => parse::value(utf8(bytes)?, kind, zone)?,
        (Some(bytes), Format::Binary) => binary::decode(bytes, kind)?,
    };
    Ok(Parameter::Bound(kind.to_sql(), value))
}

/// Reads a value for a column.
pub(crate) fn parse_for_column(text: &str, kind: &SqlType, zone: &Zone) -> Result<Expr> {
    let wire_type = WireType::from_sql(kind);
    let has_dimensions =
        wire_type.is_array && matches!(kind, SqlType::Array(element) if element.is_nested());
    if has_dimensions && text.trim_start().starts_with('{') {
        return Ok(Expr::Cast(
            Box::new(Expr::Literal(Datum::string(text))),
            kind.with_microseconds(),
        ));
    }
    if has_dimensions || kind.is_nested() && !wire_type.is_array {
        let json = Json::parse_exact(text).ok();
        return json.and_then(|json| json_value(&json, kind)).ok_or_else(|| {
            let message = format!("{} is not JSON of the type {kind}.", excerpt(text));
            Error::new(SqlState::InvalidTextRepresentation, message)
        });
    }
    if kind.has_date() {
        parse::check_unambiguous_date(text, wire_type)?;
    }
    // The column decides about further digits and characters.
    let unlimited = kind.with_microseconds().map_scalars(&str::to_owned, &|kind| match kind {
        SqlType::Char(_) => SqlType::Char(0),
        other => other.clone(),
    });
    Ok(Expr::constant(fit(parse::value(text, wire_type, zone)?, kind)?, &unlimited))
}

/// Converts a constant of an `INSERT` statement to its column's type, where only PostgreSQL would.
pub(crate) fn assign(value: &Expr, kind: &SqlType, zone: &Zone) -> Result<Option<Expr>> {
    let Some(constant) = constant(value) else { return Ok(None) };
    let wire_type = WireType::from_sql(kind);
    let is_converted = match (constant, kind) {
        // Any other string is Base64.
        (Datum::String(text), SqlType::Bytes) => text.starts_with("\\x"),
        (Datum::String(_), _) => *kind != SqlType::String && !kind.is_temporal(),
        (Datum::Integer(_), SqlType::Integer) => matches!(value, Expr::Cast(..)),
        (Datum::Bigint(_), SqlType::Integer) => true,
        (Datum::Double(_) | Datum::Decimal(_), SqlType::Integer | SqlType::Bigint) => true,
        (Datum::Double(_) | Datum::Decimal(_), SqlType::Decimal(..)) => true,
        (Datum::Array(_), _) => wire_type.is_array,
        (Datum::Json(_) | Datum::Jsonb(_), _) => !kind.is_json(),
        _ => false,
    };
    if !is_converted {
        return Ok(None);
    }
    let text = text(constant, wire_type, zone);
    // A data frame stores the integers of a column with missing values as fractions.
    let integer = text.split_once('.').filter(|(_, fraction)| {
        matches!(kind, SqlType::Integer | SqlType::Bigint)
            && fraction.bytes().all(|digit| digit == b'0')
    });
    parse_for_column(integer.map_or(&text, |(digits, _)| digits), kind, zone).map(Some)
}

/// Returns the value of a literal, ignoring a cast that does not change it.
fn constant(value: &Expr) -> Option<&Datum> {
    match value {
        Expr::Literal(value) => Some(value),
        Expr::Cast(inner, kind) => constant(inner).filter(|value| match value {
            Datum::Integer(_) | Datum::Bigint(_) => *kind == SqlType::Bigint,
            Datum::Array(_) => matches!(**inner, Expr::Literal(_)),
            other => {
                other.base_type_name() == kind.base_type_name()
                    && !matches!(other, Datum::Decimal(_))
            }
        }),
        _ => None,
    }
}

/// Rounds decimals to the scale of their type.
fn fit(value: Datum, kind: &SqlType) -> Result<Datum> {
    match (value, kind) {
        (Datum::Decimal(number), SqlType::Decimal(precision, scale)) => {
            number.fit(*precision, *scale).map(Datum::Decimal).ok_or_else(|| {
                let message = format!("{} does not fit the type {kind}.", excerpt(&number.plain()));
                Error::new(SqlState::NumericValueOutOfRange, message)
            })
        }
        (Datum::Array(elements), SqlType::Array(kind)) => {
            let fitted = elements.iter().map(|element| fit(element.clone(), kind));
            fitted.collect::<Result<_>>().map(Datum::Array)
        }
        (other, _) => Ok(other),
    }
}

fn utf8(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes)
        .map_err(|_| Error::new(SqlState::CharacterNotInRepertoire, "The text is not UTF-8."))
}

/// Quotes the start of a text for a message.
fn excerpt(text: &str) -> String {
    const CHARACTERS_MAX: usize = 100;
    match text.char_indices().nth(CHARACTERS_MAX) {
        Some((end, _)) => format!("\"{}...\"", &text[..end]),
        None => format!("\"{text}\""),
    }
}
