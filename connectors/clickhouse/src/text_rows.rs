//! Checks rows that arrive as strings in JSON, CSV or TSV. Performs no I/O.
//!
//! A row is sent as it is, unless the server would misread a JSON number. The server's parsers
//! accept more than these do, so text that is not understood here is left to the server.

use std::borrow::Cow;

use ottla_connect_api::ConnectError;
use ottla_connect_api::convert::check_json_size;
use ottla_connect_api::json::Json;

use crate::columns::{Column, ColumnType};
use crate::rows::{JSON, RowEncoder, note};
use crate::scalars::{self, Allowances, Mismatch};

/// The format of string values.
#[derive(Clone, Copy, Debug)]
pub enum TextFormat {
    Json,
    Csv { delimiter: char },
    Tsv,
}

impl TextFormat {
    /// Returns ClickHouse's name for the format.
    pub fn name(self) -> &'static str {
        match self {
            TextFormat::Json => JSON,
            TextFormat::Csv { .. } => "CSV",
            TextFormat::Tsv => "TSV",
        }
    }

    /// Splits CSV outside quotes, and TSV at separators that are not escaped.
    fn split(self, text: &str, separator: char) -> impl Iterator<Item = &str> {
        let mut is_literal = false;
        text.split(move |character| {
            let is_separator = character == separator && !is_literal;
            is_literal = match self {
                TextFormat::Tsv => !is_literal && character == '\\',
                _ => is_literal != (character == '"'),
            };
            is_separator
        })
    }
}

impl RowEncoder {
    /// Checks the rows in a string, and returns the bytes to send.
    ///
    /// # Errors
    /// Fails if a value does not fit its column.
    pub fn text_rows(
        &mut self,
        columns: &[Column],
        format: TextFormat,
        text: &str,
    ) -> Result<Vec<u8>, ConnectError> {
        let text = text.trim_end_matches('\n');
        let delimiter = match format {
            TextFormat::Json => {
                return Ok(self.json_rows(columns, text)?.into_owned().into_bytes());
            }
            TextFormat::Csv { delimiter } => delimiter,
            TextFormat::Tsv => '\t',
        };
        for line in format.split(text, '\n') {
            let fields: Vec<&str> = format.split(line, delimiter).collect();
            if fields.len() != columns.len() {
                continue;
            }
            for (column, field) in columns.iter().zip(fields) {
                let checked = match field.trim().trim_matches('"') {
                    // An empty field stands for the column's default.
                    "" => Ok(()),
                    "\\N" => self.check_null(&column.kind),
                    field => scalars::check_string(column.kind.non_null(), field, self.allowed),
                };
                match checked {
                    // The server discards the decimal places itself.
                    Err(Mismatch::Scale) => note(&mut self.truncated_fields, &column.name),
                    checked => checked.map_err(|mismatch| mismatch.in_column(&column.name))?,
                }
            }
        }
        Ok(text.into())
    }

    /// Checks an object, an array of objects, or one object per line.
    fn json_rows<'a>(
        &mut self,
        columns: &[Column],
        text: &'a str,
    ) -> Result<Cow<'a, str>, ConnectError> {
        check_json_size(text.as_bytes())?;
        let mut json = match Json::parse_exact(text) {
            Ok(json) => json,
            Err(_) if text.contains('\n') => {
                let lines = text.split('\n').map(|line| self.json_rows(columns, line));
                return Ok(lines.collect::<Result<Vec<_>, _>>()?.join("\n").into());
            }
            Err(_) => return Ok(text.into()),
        };
        let rows = match &mut json {
            Json::Array(rows) => rows.as_mut_slice(),
            row => std::slice::from_mut(row),
        };
        let mut is_changed = false;
        for row in rows {
            let Json::Object(members) = row else { continue };
            for (name, value) in members {
                let kind =
                    columns.iter().find(|column| column.name == *name).map(|found| &found.kind);
                is_changed |= self
                    .check_member(name, kind, value)
                    .map_err(|mismatch| mismatch.in_column(name))?;
            }
        }
        Ok(if is_changed { json.to_string().into() } else { text.into() })
    }

    fn check_member(
        &mut self,
        name: &str,
        kind: Option<&ColumnType>,
        value: &mut Json,
    ) -> Result<bool, Mismatch> {
        if kind.is_none() && !value.is_null() {
            note(&mut self.dropped_fields, name);
        }
        kind.map_or(Ok(false), |kind| self.check_value(name, kind, value))
    }

    /// Checks a value, and returns true if it has replaced a number in it.
    fn check_value(
        &mut self,
        name: &str,
        declared: &ColumnType,
        value: &mut Json,
    ) -> Result<bool, Mismatch> {
        let checked = self.check_exactly(name, declared, value);
        if let (Err(Mismatch::Scale), Json::Number(digits) | Json::String(digits)) =
            (checked, &*value)
        {
            *value = self.truncate(name, declared.non_null(), digits)?;
            return Ok(true);
        }
        checked
    }

    fn check_exactly(
        &mut self,
        name: &str,
        declared: &ColumnType,
        value: &mut Json,
    ) -> Result<bool, Mismatch> {
        let kind = declared.non_null();
        let mut is_changed = false;
        match value {
            Json::Null => self.check_null(declared)?,
            Json::String(text) => scalars::check_string(kind, text, self.allowed)?,
            Json::Number(digits) => {
                if let Some(replacement) = replacement(kind, digits, self.allowed)? {
                    *value = replacement;
                    is_changed = true;
                }
            }
            Json::Array(items) => {
                for (index, item) in items.iter_mut().enumerate() {
                    is_changed |= self.check_value(name, kind.item(index), item)?;
                }
            }
            Json::Object(members) => {
                for (name, member) in members {
                    if let ColumnType::Map(keys, _) = kind {
                        scalars::check_string(keys, name, self.allowed)?;
                    }
                    is_changed |= self.check_member(name, kind.member(name), member)?;
                }
            }
            // Exact parsing keeps all numbers as text.
            Json::Boolean(_) | Json::Integer(_) | Json::Double(_) => {}
        }
        Ok(is_changed)
    }
}

/// Checks a number, and returns the value to send instead if the server would misread it.
fn replacement(
    kind: &ColumnType,
    digits: &str,
    allowed: Allowances,
) -> Result<Option<Json>, Mismatch> {
    if let Ok(number) = digits.parse() {
        let converted = scalars::integer(kind, None, number, allowed)?;
        return Ok((converted != Json::Integer(number)).then_some(converted));
    }
    let Err(mismatch) = scalars::check_number(kind, digits, allowed) else { return Ok(None) };
    match (mismatch, digits.parse::<f64>()) {
        // The extra places may be the rounding error of a double.
        (Mismatch::Scale, Ok(number)) if number.to_string() == digits => {
            scalars::float(kind, number, allowed).map(Some)
        }
        _ => Err(mismatch),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const CSV: TextFormat = TextFormat::Csv { delimiter: ';' };

    /// Returns the text that is sent for a table with a string column `s` and a column `c`.
    fn sent(format: TextFormat, kind: &str, text: &str) -> Option<String> {
        let columns = [("s", "String"), ("c", kind)].map(|(name, kind)| {
            let described = [("name", name), ("type", kind), ("default_type", "")];
            Column::from_description(&Json::object(described.map(|(key, text)| (key, text.into()))))
                .unwrap()
        });
        let mut encoder = RowEncoder { rejects_nulls: true, ..RowEncoder::default() };
        String::from_utf8(encoder.text_rows(&columns, format, text).ok()?).ok()
    }

    #[test]
    fn rows_are_sent_unchanged_or_rejected() {
        for (format, kind, fitting, rejected) in [
            (TextFormat::Json, "UInt8", r#"{"s": {"a": 1.50}, "c": 255}"#, "{}\n{\"c\":256}"),
            (TextFormat::Json, "Array(Int8)", "{c: unknown syntax}", r#"[{"c":[1,"300"]}]"#),
            (CSV, "UInt8", "\"a;256\n\";1\nb;", "\"a;\"\"\";\"256\""),
            (CSV, "Int8", "s;c", "a;\\N"),
            (TextFormat::Tsv, "Nullable(Date)", "\"\t\\N", "a\\\t\t2024-02-30"),
        ] {
            assert_eq!(sent(format, kind, fitting).as_deref(), Some(fitting));
            assert_eq!(sent(format, kind, rejected), None, "{rejected}");
        }
    }

    #[test]
    fn numbers_that_the_server_would_misread_are_replaced() {
        for (kind, number, expected) in [
            ("DateTime64(3)", "1600000000999", r#""2020-09-13T12:26:40.999Z""#),
            ("Decimal(9, 2)", "0.29999999999999993", "0.30"),
            ("Decimal(38, 1)", "123456789012345678.19", "123456789012345678.1"),
        ] {
            let row = |value| format!(r#"{{"c":{value}}}"#);
            assert_eq!(sent(TextFormat::Json, kind, &row(number)), Some(row(expected)));
        }
    }
}
