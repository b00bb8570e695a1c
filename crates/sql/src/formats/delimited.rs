//! The `DELIMITED` format: delimiter-separated values, quoted as in Apache Commons CSV.

use std::iter::Peekable;
use std::str::Chars;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use bytes::{BufMut as _, Bytes, BytesMut};
use ottla_java::decimal::Decimal;

use super::codec::{ADDED_COLUMNS, Codec, read_despite_encoding};
use super::{DELIMITER, Format, FormatKind, exact};
use crate::datetime::record_text;
use crate::datum::{Datum, Row};
use crate::error::{Result, refuse};
use crate::time;
use crate::types::SqlType;

/// Returns the format's delimiter.
pub fn delimiter(format: &Format) -> Result<char> {
    let Some(text) = format.property(DELIMITER).filter(|_| format.kind == FormatKind::Delimited)
    else {
        return Ok(',');
    };
    let mut characters = text.chars();
    match (text, characters.next(), characters.next()) {
        ("TAB", ..) => Ok('\t'),
        ("SPACE", ..) => Ok(' '),
        (_, Some(character), None) => Ok(character),
        _ => refuse!(
            "Invalid delimiter value: '{text}'. Delimiter must be a single character or TAB,SPACE"
        ),
    }
}

/// Codec for the `DELIMITED` format.
pub struct DelimitedCodec {
    columns: Vec<(String, SqlType)>,
    delimiter: char,
}

impl DelimitedCodec {
    /// Creates a codec for the given columns.
    pub fn new(columns: Vec<(String, SqlType)>, format: &Format) -> Result<Self> {
        Ok(Self { columns, delimiter: delimiter(format)? })
    }

    /// Parses fields into a row and sets unused columns to null. The row is empty if no column is
    /// used.
    fn row<'v>(
        &self,
        values: impl Iterator<Item = &'v str>,
        used: Option<&[bool]>,
    ) -> std::result::Result<Row, String> {
        let is_used = |index: usize| used.is_none_or(|used| used[index]);
        let has_columns = used.is_none_or(|used| used.contains(&true));
        let capacity = if has_columns { self.columns.len() + ADDED_COLUMNS } else { 0 };
        let mut row = Row::with_capacity(capacity);
        let mut count = 0;
        let mut invalid = None;
        for text in values {
            if let Some((name, kind)) = self.columns.get(count) {
                // A string column accepts any value, so it needs no validation.
                let is_skipped = !is_used(count) && *kind == SqlType::String;
                let value = if text.is_empty() || is_skipped {
                    Some(Datum::Null)
                } else {
                    parse(text, kind)
                };
                if value.is_none() {
                    invalid.get_or_insert_with(|| format!("Column {name} is not a valid {kind}"));
                }
                if has_columns {
                    row.push(value.filter(|_| is_used(count)).unwrap_or_default());
                }
            }
            count += 1;
        }
        if count != self.columns.len() {
            let expected = self.columns.len();
            return Err(format!(
                "Unexpected field count, csvFields:{count} schemaFields:{expected}"
            ));
        }
        invalid.map_or(Ok(row), Err)
    }

    fn needs_quotes(&self, text: &str, is_first: bool) -> bool {
        let (Some(first), Some(last)) = (text.chars().next(), text.chars().last()) else {
            return is_first;
        };
        let delimiter = u8::try_from(self.delimiter).ok().filter(u8::is_ascii);
        has_quotes_or_line_breaks(text.as_bytes(), delimiter)
            || delimiter.is_none() && text.contains(self.delimiter)
            || first <= '#'
            || last <= ' '
            || is_first && !first.is_ascii_alphanumeric()
    }
}

/// Reads lines of CSV as Apache Commons CSV does in its default format.
struct CsvReader<'t> {
    characters: Peekable<Chars<'t>>,
    delimiter: char,
}

impl CsvReader<'_> {
    /// Returns the fields of the only non-empty line.
    fn fields(text: &str, delimiter: char) -> std::result::Result<Vec<String>, String> {
        let mut lines = CsvReader { characters: text.chars().peekable(), delimiter };
        let mut first = None;
        loop {
            while lines.characters.next_if(|next| is_line_break(*next)).is_some() {}
            if lines.characters.peek().is_none() {
                return first.ok_or_else(|| "No fields in record".to_owned());
            }
            if first.replace(lines.line()?).is_some() {
                return Err("the record has more than one line".to_owned());
            }
        }
    }

    fn line(&mut self) -> std::result::Result<Vec<String>, String> {
        let mut values = Vec::new();
        loop {
            let value = match self.characters.next_if_eq(&'"') {
                Some(_) => self.quoted()?,
                None => self.unquoted(),
            };
            values.push(value);
            // The value is followed by a delimiter, a line break or the end of the input.
            if self.characters.next_if_eq(&self.delimiter).is_none() {
                return Ok(values);
            }
        }
    }

    fn unquoted(&mut self) -> String {
        let delimiter = self.delimiter;
        let next = || self.characters.next_if(|next| *next != delimiter && !is_line_break(*next));
        std::iter::from_fn(next).collect()
    }

    /// Reads a value after its opening quote, and skips whitespace after the closing quote.
    fn quoted(&mut self) -> std::result::Result<String, String> {
        let mut value = String::new();
        loop {
            match self.characters.next() {
                Some('"') if self.characters.next_if_eq(&'"').is_some() => value.push('"'),
                Some('"') => break,
                Some(other) => value.push(other),
                None => return Err("a quoted value is missing its closing quote".to_owned()),
            }
        }
        let delimiter = self.delimiter;
        let is_skipped =
            |next: &char| *next != delimiter && !is_line_break(*next) && is_blank(*next);
        while self.characters.next_if(is_skipped).is_some() {}
        match self.characters.peek() {
            Some(next) if *next != delimiter && !is_line_break(*next) => {
                Err(format!("the quoted value \"{value}\" is followed by other text"))
            }
            _ => Ok(value),
        }
    }
}

fn is_line_break(character: char) -> bool {
    matches!(character, '\r' | '\n')
}

/// Matches Java's definition of whitespace, which includes the file and record separators and
/// excludes non-breaking spaces.
fn is_blank(character: char) -> bool {
    match character {
        '\u{1c}'..='\u{1f}' => true,
        '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}' => false,
        other => other.is_whitespace(),
    }
}

fn parse(text: &str, kind: &SqlType) -> Option<Datum> {
    Some(match kind {
        SqlType::Boolean => exact::parse_boolean(text)?,
        SqlType::Integer => Datum::Integer(text.parse().ok()?),
        SqlType::Bigint => Datum::Bigint(text.parse().ok()?),
        SqlType::Double => exact::parse_double(text)?,
        SqlType::Decimal(precision, scale) => {
            exact::decimal(&Decimal::parse(text.trim())?, *precision, *scale)?
        }
        SqlType::String => Datum::string(text),
        SqlType::Bytes => Datum::Bytes(STANDARD.decode(text).ok()?.into()),
        SqlType::Date => Datum::Date(text.parse().ok().or_else(|| time::parse_date(text))?),
        SqlType::Time => match text.parse() {
            Ok(number) => exact::time(number)?,
            Err(_) => Datum::Time(time::parse_time(text)?),
        },
        SqlType::Timestamp => {
            Datum::Timestamp(text.parse().ok().or_else(|| time::parse_timestamp(text))?)
        }
        _ if kind.has_microseconds() => {
            exact::time_from_text(text, kind, |kind| parse(text, kind))?
        }
        _ => exact::convert(&Datum::string(text), kind).ok()?,
    })
}

fn format_value(value: &Datum) -> String {
    match value {
        Datum::Null => String::new(),
        Datum::Date(number) | Datum::Time(number) => number.to_string(),
        Datum::Timestamp(number) => number.to_string(),
        other => record_text(other).unwrap_or_else(|| other.to_string()),
    }
}

impl DelimitedCodec {
    fn read_line(&self, bytes: &Bytes, used: Option<&[bool]>) -> std::result::Result<Row, String> {
        let line = exact::text(bytes)?;
        // Most lines have no quotes.
        if !line.is_empty() && !has_quotes_or_line_breaks(line.as_bytes(), None) {
            return self.row(line.split(self.delimiter), used);
        }
        let values = CsvReader::fields(line, self.delimiter)?;
        self.row(values.iter().map(String::as_str), used)
    }

    /// Returns true if the line consists of a single unquoted value.
    fn has_one_value(&self, line: &[u8]) -> bool {
        let delimiter = u8::try_from(self.delimiter).ok().filter(u8::is_ascii);
        let is_plain = |delimiter| !has_quotes_or_line_breaks(line, Some(delimiter));
        !line.is_empty() && delimiter.is_some_and(is_plain)
    }

    /// Appends a string, quoted if necessary.
    fn write_text(&self, text: &str, is_first: bool, line: &mut BytesMut) {
        if self.needs_quotes(text, is_first) {
            line.put_u8(b'"');
            line.put_slice(text.replace('"', "\"\"").as_bytes());
            line.put_u8(b'"');
        } else {
            line.put_slice(text.as_bytes());
        }
    }
}

/// Returns true if the line contains a quote, a line break or the byte `other`.
fn has_quotes_or_line_breaks(line: &[u8], other: Option<u8>) -> bool {
    let other = other.unwrap_or(b'"');
    let is_found = |byte: &u8| matches!(byte, b'"' | b'\r' | b'\n') | (*byte == other);
    // Chunks of this size let the compiler vectorize the comparison.
    let mut chunks = line.chunks(32);
    chunks.any(|chunk| chunk.iter().fold(0, |found, byte| found | u8::from(is_found(byte))) > 0)
}

impl Codec for DelimitedCodec {
    fn write(&self, row: &[Datum]) -> std::result::Result<Bytes, String> {
        let mut line = BytesMut::new();
        self.write_into(row, &mut line)?;
        Ok(line.freeze())
    }

    fn write_into(&self, row: &[Datum], line: &mut BytesMut) -> std::result::Result<bool, String> {
        for (number, value) in row.iter().enumerate() {
            if number > 0 {
                line.put_slice(self.delimiter.encode_utf8(&mut [0; 4]).as_bytes());
            }
            match value {
                Datum::Null => {}
                Datum::String(text) => self.write_text(text, number == 0, line),
                Datum::Bigint(integer) if *integer >= 0 && !self.delimiter.is_ascii_digit() => {
                    line.put_slice(itoa::Buffer::new().format(*integer).as_bytes());
                }
                other => self.write_text(&format_value(other), number == 0, line),
            }
        }
        Ok(true)
    }

    fn read_single_column(&self, bytes: &Bytes) -> Option<std::result::Result<Datum, String>> {
        let ([(_, kind)], Ok(line)) = (&self.columns[..], std::str::from_utf8(bytes)) else {
            return None;
        };
        // Leave quoted and invalid values to the full line parser.
        let is_plain = !line.is_empty() && !self.needs_quotes(line, false);
        is_plain.then(|| parse(line, kind)).flatten().map(Ok)
    }

    fn read(&self, bytes: &Bytes) -> std::result::Result<Row, String> {
        self.read_line(bytes, None)
    }

    fn read_used(
        &self,
        _: Option<&[u8]>,
        bytes: &Bytes,
        used: &[bool],
    ) -> std::result::Result<Row, String> {
        // An unused string column needs no validation.
        if let ([(_, SqlType::String)], [false]) = (&self.columns[..], used)
            && self.has_one_value(bytes)
        {
            return exact::text(bytes).map(|_| Row::new());
        }
        self.read_line(bytes, Some(used))
    }

    fn recover_used(&self, _: Option<&[u8]>, bytes: &Bytes, used: &[bool]) -> Option<Row> {
        read_despite_encoding(bytes, |line| {
            let values = CsvReader::fields(line, self.delimiter).ok()?;
            // An empty field is null in any column.
            let values = values.iter().enumerate().map(|(index, text)| {
                if used.get(index) == Some(&true) { text.as_str() } else { "" }
            });
            self.row(values, Some(used)).ok()
        })
    }
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;

    use super::super::codec::Codec;
    use super::super::{Format, FormatKind};
    use super::{CsvReader, DelimitedCodec};
    use crate::datum::Datum;
    use crate::types::SqlType;

    #[test]
    fn values_are_quoted_only_where_it_is_needed() {
        let columns = [SqlType::Integer, SqlType::String, SqlType::Integer];
        let columns = columns.into_iter().map(|kind| ("A".to_owned(), kind)).collect();
        let codec =
            DelimitedCodec::new(columns, &Format::from(FormatKind::Delimited)).expect("a codec");
        for (row, line) in [
            (
                vec![Datum::Integer(-10), Datum::string("a,\"b\""), Datum::Integer(-10)],
                r#""-10","a,""b""",-10"#,
            ),
            (vec![Datum::Null, Datum::string("x y"), Datum::Null], ",x y,"),
        ] {
            assert_eq!(codec.write(&row), Ok(Bytes::from(line)));
            assert_eq!(codec.read(&Bytes::from(line)), Ok(row));
        }
        assert!(codec.read(&Bytes::from("1,2")).is_err());
    }

    #[test]
    fn lines_are_read_as_apache_commons_csv_reads_them() {
        let read = |line: &str, delimiter: char| CsvReader::fields(line, delimiter).ok();
        for (line, delimiter, expected) in [
            ("\"b\" ,2", ',', Some(vec!["b", "2"])),
            ("\"b\"\t \r\n", ',', Some(vec!["b"])),
            ("\"b\"\t2", '\t', Some(vec!["b", "2"])),
            ("\"b\" c,2", ',', None),
            ("\"b\u{a0}\"\u{a0},2", ',', None),
            ("a \"b\", \"c\"", ',', Some(vec!["a \"b\"", " \"c\""])),
            ("\"a\nb\",", ',', Some(vec!["a\nb", ""])),
            ("\n\r\na\n", ',', Some(vec!["a"])),
            // Apache Commons CSV would drop the second line.
            ("a\nb", ',', None),
            ("a\n\"b", ',', None),
            ("\"\"", ',', Some(vec![""])),
            ("\"\"\"\"", ',', Some(vec!["\""])),
            (",", ',', Some(vec!["", ""])),
            ("", ',', None),
            ("\n", ',', None),
        ] {
            let expected = expected.map(|values| values.into_iter().map(str::to_owned).collect());
            assert_eq!(read(line, delimiter), expected, "{line:?}");
        }
    }
}
