//! Splits the text of a load into records, in either format.

use ottla_rows::csv_reader::{CsvReader, Field, RECORD_BYTES_MAX, ReadError, Record};

use super::CopyOptions;

type ReadResult<T> = Result<T, ReadError>;

/// No relation has this many columns.
const FIELDS_MAX: usize = 10_000;

pub(super) enum RecordReader {
    Csv(Box<CsvReader>),
    Text(TextReader),
}

impl RecordReader {
    pub fn new(options: &CopyOptions) -> Self {
        if options.is_csv {
            return Self::Csv(Box::new(CsvReader::new(options.delimiter, Some(options.quote))));
        }
        Self::Text(TextReader { options: options.clone(), line: 1, pending: String::new() })
    }

    /// Adds the records that end in this piece to `records`.
    pub fn read(&mut self, text: &str, is_last: bool, records: &mut Vec<Record>) -> ReadResult<()> {
        match self {
            Self::Csv(reader) => {
                reader.read(text, records)?;
                if is_last { reader.finish(records) } else { Ok(()) }
            }
            Self::Text(reader) => reader.read(text, is_last, records),
        }
    }

    pub fn line(&self) -> u64 {
        match self {
            Self::Csv(reader) => reader.line(),
            Self::Text(reader) => reader.line,
        }
    }

    pub fn pending_bytes(&self) -> usize {
        match self {
            Self::Csv(reader) => reader.pending_bytes(),
            Self::Text(reader) => reader.pending.len(),
        }
    }
}

/// Reads PostgreSQL's `text` format, in which a backslash escapes special characters.
pub(super) struct TextReader {
    options: CopyOptions,
    line: u64,
    /// The incomplete line.
    pending: String,
}

impl TextReader {
    fn read(&mut self, text: &str, is_last: bool, records: &mut Vec<Record>) -> ReadResult<()> {
        for piece in text.split_inclusive('\n') {
            self.pending += piece;
            if piece.ends_with('\n') {
                records.push(self.take_record()?);
            }
        }
        if self.pending.len() > RECORD_BYTES_MAX {
            return Err(ReadError {
                line: self.line,
                field: 0,
                problem: "The row is larger than 8 MiB.",
            });
        }
        if is_last && !self.pending.is_empty() {
            records.push(self.take_record()?);
        }
        Ok(())
    }

    fn take_record(&mut self) -> ReadResult<Record> {
        let text = std::mem::take(&mut self.pending);
        let line = self.line;
        self.line += 1;
        let mut is_escaped = false;
        let is_delimiter = |character: char| {
            let was_escaped = is_escaped;
            is_escaped = !was_escaped && character == '\\';
            !was_escaped && character == self.options.delimiter.into()
        };
        let field = |(field, raw): (usize, &str)| {
            // Only these have a special meaning, like a CSV field without quotes.
            if raw == self.options.null || raw == "\\." {
                return Ok(Field { text: raw.to_owned(), is_quoted: false });
            }
            let problem =
                "The field has an invalid escape sequence. If the data is CSV, add FORMAT csv.";
            let text = unescape(raw).ok_or(ReadError { line, field, problem })?;
            Ok(Field { text, is_quoted: true })
        };
        let raw_fields = text.trim_end_matches(['\n', '\r']).split(is_delimiter).take(FIELDS_MAX);
        Ok(Record { line, fields: raw_fields.enumerate().map(field).collect::<ReadResult<_>>()? })
    }
}

/// The escape sequences are those of `E'…'`, except for `\v`.
fn unescape(raw: &str) -> Option<String> {
    if !raw.contains('\\') {
        return Some(raw.to_owned());
    }
    let mut literal = "E'".to_owned();
    let mut characters = raw.chars();
    while let Some(character) = characters.next() {
        match character {
            '\'' => literal += "''",
            '\\' => match characters.next()? {
                'v' => literal.push('\u{b}'),
                letter @ ('u' | 'U') => literal.push(letter),
                other => literal.extend(['\\', other]),
            },
            other => literal.push(other),
        }
    }
    ottla_sql::parser::read_string(&(literal + "'")).map(|(text, _)| text)
}
