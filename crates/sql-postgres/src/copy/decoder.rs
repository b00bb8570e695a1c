//! Converts the bytes of a load to rows, and says where and why they are invalid.

use std::collections::BTreeSet;

use encoding_rs::{Decoder, DecoderResult};
use ottla_rows::csv_reader::{Field, Record};
use ottla_sql::datetime::Zone;
use ottla_sql::datum::Datum;
use ottla_sql::names::shown;
use ottla_sql::parser::syntax::Expr;
use ottla_sql::types::Column;

use super::records::RecordReader;
use super::{CopyOptions, Header};
use crate::error::{Error, Result, SqlState};
use crate::values::parse_for_column;

/// The values of a row, and the line on which it starts.
pub(crate) struct DecodedRow {
    pub line: u64,
    pub values: Vec<Expr>,
}

/// The state of a load.
pub(crate) struct RowDecoder {
    options: CopyOptions,
    columns: Vec<Column>,
    zone: Zone,
    /// Follows a byte order mark, if there is one.
    characters: Decoder,
    records: RecordReader,
    is_at_start: bool,
    /// Whether the line `\.` has ended the data.
    has_ended: bool,
    /// The number of rows without any value.
    null_rows: u64,
}

impl RowDecoder {
    pub fn new(options: CopyOptions, columns: Vec<Column>, zone: Zone) -> Self {
        Self {
            zone,
            characters: options.encoding.new_decoder(),
            records: RecordReader::new(&options),
            options,
            columns,
            is_at_start: true,
            has_ended: false,
            null_rows: 0,
        }
    }

    /// Returns the size of the incomplete row.
    pub fn pending_bytes(&self) -> usize {
        self.records.pending_bytes()
    }

    /// Returns a warning about data that is valid, but probably not intended.
    pub fn warning(&self) -> Option<String> {
        (self.null_rows > 0)
            .then(|| format!("Rows in which every value is NULL were written: {}.", self.null_rows))
    }

    /// Adds the rows that end in this piece to `rows`, up to the first invalid one.
    pub fn decode(
        &mut self,
        bytes: &[u8],
        is_last: bool,
        rows: &mut Vec<DecodedRow>,
    ) -> Result<()> {
        let capacity = self.characters.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text = String::with_capacity(capacity.expect("the piece is small"));
        let (result, _) =
            self.characters.decode_to_string_without_replacement(bytes, &mut text, is_last);
        let is_valid = result == DecoderResult::InputEmpty;
        let mut records = Vec::new();
        let read = self.records.read(&text, is_last && is_valid, &mut records);
        for record in records {
            rows.extend(self.convert(&record)?);
        }
        read.map_err(|error| {
            self.locate(format_error(error.problem), error.line, Some(error.field))
        })?;
        if is_valid {
            return Ok(());
        }
        let message = format!(
            "The text is not {}. Save the file as UTF-8, or name its encoding, as in ENCODING \
             'WIN1252'.",
            self.characters.encoding().name()
        );
        let error = Error::new(SqlState::CharacterNotInRepertoire, message);
        Err(self.locate(error, self.records.line(), None))
    }

    fn convert(&mut self, record: &Record) -> Result<Option<DecodedRow>> {
        let line = record.line;
        let blank = [Field { text: String::new(), is_quoted: false }];
        let fields = match &record.fields[..] {
            // A blank line can be a row only if there is one column.
            [] if self.columns.len() > 1 || self.has_ended || self.expects_header() => {
                return Ok(None);
            }
            [] => &blank,
            [Field { text, is_quoted: false }] if text == "\\." => {
                self.has_ended = true;
                return Ok(None);
            }
            fields => fields,
        };
        if self.has_ended {
            let error = format_error("A row follows the line \\., which ends the data.");
            return Err(self.locate(error, line, None));
        }
        let is_header = self.expects_header();
        let is_first = std::mem::take(&mut self.is_at_start);
        let checked =
            if is_first { self.check_first(fields, is_header) } else { self.check_count(fields) };
        checked.map_err(|error| self.locate(error, line, None))?;
        if is_header {
            return Ok(None);
        }
        let is_null = |field: &Field| !field.is_quoted && field.text == self.options.null;
        let value = |(index, (field, column)): (usize, (&Field, &Column))| {
            if is_null(field) {
                return Ok(Expr::Literal(Datum::Null));
            }
            let parsed = parse_for_column(&field.text, &column.kind, &self.zone);
            parsed.map_err(|error| self.locate(error, line, Some(index)))
        };
        let values =
            fields.iter().zip(&self.columns).enumerate().map(value).collect::<Result<_>>()?;
        self.null_rows += u64::from(fields.iter().all(is_null));
        Ok(Some(DecodedRow { line, values }))
    }

    fn expects_header(&self) -> bool {
        self.is_at_start && self.options.header != Header::Absent
    }

    /// Checks the first line, which shows whether the options fit the file.
    fn check_first(&self, fields: &[Field], is_header: bool) -> Result<()> {
        self.check_count(fields).map_err(|mut error| {
            error.message += &self.layout_hint(fields);
            error
        })?;
        let names: Vec<_> = fields.iter().map(|field| field.text.trim().to_lowercase()).collect();
        let expected: Vec<_> =
            self.columns.iter().map(|column| column.name.to_lowercase()).collect();
        let is_permutation = BTreeSet::from_iter(&names) == BTreeSet::from_iter(&expected);
        if !is_header && is_permutation && names.len() > 1 {
            return Err(format_error(
                "The line has the names of the columns. Add the option HEADER.",
            ));
        }
        let is_misplaced =
            |(name, column): (&String, &String)| name != column && expected.contains(name);
        let must_match = self.options.header == Header::Matching;
        if is_header
            && (must_match && names != expected || names.iter().zip(&expected).any(is_misplaced))
        {
            return Err(format_error(&format!(
                "The header does not have the columns in this order: {}. List the file's columns \
                 after the name of the table.",
                expected.join(", ")
            )));
        }
        Ok(())
    }

    fn check_count(&self, fields: &[Field]) -> Result<()> {
        let found = fields.len();
        let expected = self.columns.len();
        let problem = match self.columns.get(found) {
            _ if found == expected => return Ok(()),
            Some(missing) => format!("missing data for column \"{}\"", shown(&missing.name)),
            None => "extra data after last expected column".to_owned(),
        };
        Err(format_error(&format!("{problem}. Fields: {found}, expected: {expected}.")))
    }

    fn layout_hint(&self, fields: &[Field]) -> String {
        let text: String = fields.iter().map(|field| &field.text[..]).collect();
        let others = [(',', "','"), (';', "';'"), ('\t', "E'\\t'"), ('|', "'|'")];
        let other = others.iter().find(|(delimiter, _)| {
            *delimiter != self.options.delimiter.into() && text.contains(*delimiter)
        });
        match other {
            _ if text.starts_with("sep=") => " Remove the line, and set DELIMITER.".to_owned(),
            Some((',', _)) if !self.options.is_csv => {
                " If the data is CSV, add FORMAT csv.".to_owned()
            }
            Some((_, literal)) => format!(" The file may need DELIMITER {literal}."),
            None => " Remove any title above the header, or list the file's columns after the \
                     name of the table."
                .to_owned(),
        }
    }

    fn locate(&self, error: Error, line: u64, field: Option<usize>) -> Error {
        match field.and_then(|index| self.columns.get(index)) {
            Some(column) => error.context(&format!("line {line}, column {}", shown(&column.name))),
            None => error.context(&format!("line {line}")),
        }
    }
}

fn format_error(message: &str) -> Error {
    Error::new(SqlState::BadCopyFileFormat, message)
}

#[cfg(test)]
mod tests {
    use ottla_sql::types::SqlType;

    use super::*;
    use crate::copy::encode_line;
    use crate::statement::Statement;

    fn parse_options(options: &str) -> CopyOptions {
        match Statement::parse(&format!("COPY t FROM STDIN {options}")).unwrap() {
            (Statement::Copy(copy), _) => copy.options,
            other => panic!("{other:?}"),
        }
    }

    /// Loads one byte at a time, and returns the rows or the error.
    fn load(options: &str, bytes: &[u8]) -> String {
        let columns =
            vec![Column::key("id", SqlType::Integer), Column::value("name", SqlType::String)];
        let mut decoder = RowDecoder::new(parse_options(options), columns, Zone::UTC);
        let mut rows = Vec::new();
        let outcome = bytes.chunks(1).try_for_each(|byte| decoder.decode(byte, false, &mut rows));
        if let Err(error) = outcome.and_then(|()| decoder.decode(&[], true, &mut rows)) {
            return error.message;
        }
        let row = |row: &DecodedRow| format!("{}={}", row.values[0], row.values[1]);
        rows.iter().map(row).collect::<Vec<_>>().join(" ")
    }

    #[test]
    fn files_of_spreadsheets_have_the_same_rows() {
        let utf16: Vec<_> = "\u{feff}id\tname\r\n1\té\r\n2\t\r\n"
            .encode_utf16()
            .flat_map(u16::to_le_bytes)
            .collect();
        for (options, bytes) in [
            ("CSV", "1,é\n2,".as_bytes()),
            ("CSV HEADER", "\u{feff}\"ID\",Name\r\n\r\n\"1\",\"é\"\r\n 2 ,\r\n\r\n".as_bytes()),
            ("(FORMAT csv, DELIMITER ';', ENCODING 'WIN1252')", b"1;\xe9\r2;\r"),
            ("(FORMAT csv, HEADER true, DELIMITER E'\\t')", &utf16),
            ("", b"1\t\\303\\251\n2\t\\N\n\\.\n"),
        ] {
            assert_eq!(load(options, bytes), "1='é' 2=null", "{options}");
        }
    }

    #[test]
    fn errors_name_the_line_and_the_cause() {
        for (options, bytes, start, cause) in [
            ("CSV", &b"1,\"a\nb\"\nx,c\n"[..], "line 3, column id: ", "type integer: \"x\""),
            ("CSV", b"1,a\n2\n", "line 2: ", "missing data for column \"name\""),
            ("CSV", b"1,a\n2,\"b\n3,c\n", "line 2, column name: ", "starts with a quote"),
            ("CSV", b"1,a\n2,\xe9\n", "line 2: ", "ENCODING"),
            ("CSV", b"id,name\n", "line 1: ", "HEADER"),
            ("CSV", b"1,a\n\\.\n2,b\n", "line 3: ", "ends the data"),
            ("CSV HEADER", b"id;name\n", "line 1: ", "DELIMITER ';'"),
            ("CSV HEADER", b"Orders\nid,name\n", "line 1: ", "title"),
            ("CSV HEADER", b"name,id\n1,2\n", "line 1: ", "this order"),
            ("", b"1,a\n", "line 1: ", "FORMAT csv"),
        ] {
            let message = load(options, bytes);
            assert!(message.starts_with(start) && message.contains(cause), "{message}");
        }
    }

    #[test]
    fn exported_values_are_loaded_unchanged() {
        for options in ["CSV", "", "(FORMAT csv, NULL 'NA', QUOTE '''')", "DELIMITER '|'"] {
            for text in ["", "NA", "\\N", "\\.", "a,\"b\"|'c'\t\\u\r\n\u{b}"] {
                let line = encode_line(&[Some("1"), Some(text)], &parse_options(options));
                let expected = format!("1={}", Expr::Literal(Datum::string(text)));
                assert_eq!(load(options, line.as_bytes()), expected, "{options}");
            }
        }
    }
}
