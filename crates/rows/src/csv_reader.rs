//! Splits CSV text that arrives in pieces into records.
//!
//! It uses the parser of the `csv` crate directly, because the crate's reader hides what a load
//! depends on: whether a field was quoted, blank lines, and a quote that is never closed.

use csv_core::{ReadFieldResult, Reader, ReaderBuilder};

/// Maximum memory for one record.
pub const RECORD_BYTES_MAX: usize = 8 << 20;

/// A field of a record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Field {
    pub text: String,
    pub is_quoted: bool,
}

/// A record, which has no fields if its line is blank.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// The number of the line on which the record starts.
    pub line: u64,
    pub fields: Vec<Field>,
}

/// A record that is not valid CSV.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ReadError {
    pub line: u64,
    /// The index of the field.
    pub field: usize,
    pub problem: &'static str,
}

/// An incremental reader.
#[derive(Debug)]
pub struct CsvReader {
    parser: Reader,
    quote: Option<u8>,
    skips_spaces: bool,
    first_line: u64,
    line: u64,
    previous_byte: u8,
    /// The incomplete record.
    record: Option<Record>,
    record_bytes: usize,
    field: PartialField,
}

#[derive(Debug, Default)]
struct PartialField {
    content: Vec<u8>,
    first_byte: Option<u8>,
    last_byte: Option<u8>,
    quotes: usize,
}

impl CsvReader {
    /// Creates a reader. Both characters must be ASCII. Without a quote, no field is quoted.
    #[must_use]
    pub fn new(delimiter: u8, quote: Option<u8>) -> Self {
        let character = quote.unwrap_or(b'"');
        assert!(delimiter.is_ascii() && character.is_ascii(), "fields must stay valid UTF-8");
        let mut builder = ReaderBuilder::new();
        builder.delimiter(delimiter).quote(character).quoting(quote.is_some());
        Self {
            parser: builder.build(),
            quote,
            skips_spaces: false,
            first_line: 1,
            line: 1,
            previous_byte: 0,
            record: None,
            record_bytes: 0,
            field: PartialField::default(),
        }
    }

    /// Ignores the spaces before each field, so that a quoted field may follow them.
    #[must_use]
    pub fn skipping_spaces(self) -> Self {
        Self { skips_spaces: true, ..self }
    }

    /// Ignores the lines before this one, which need not be valid CSV.
    #[must_use]
    pub fn starting_at(self, first_line: u64) -> Self {
        Self { first_line, ..self }
    }

    /// Returns the number of the current line.
    #[must_use]
    pub fn line(&self) -> u64 {
        self.line
    }

    /// Returns the size of the incomplete record.
    #[must_use]
    pub fn pending_bytes(&self) -> usize {
        self.record_bytes
    }

    /// Adds the records that end in this piece to `records`.
    ///
    /// # Errors
    /// Fails if a record is too large, or has a misplaced quote.
    pub fn read(&mut self, text: &str, records: &mut Vec<Record>) -> Result<(), ReadError> {
        let mut input = text.as_bytes();
        let mut output = [0; 1024];
        while let Some(&first) = input.first() {
            let is_leading_space = first == b' ' && self.field.first_byte.is_none();
            if self.line < self.first_line || self.skips_spaces && is_leading_space {
                self.count_lines(&input[..1]);
                input = &input[1..];
                continue;
            }
            if self.record.is_none() && matches!(first, b'\r' | b'\n') {
                if self.starts_line_break(first) {
                    records.push(Record { line: self.line, fields: Vec::new() });
                }
                self.count_lines(&input[..1]);
                input = &input[1..];
                continue;
            }
            self.record.get_or_insert(Record { line: self.line, fields: Vec::new() });
            let (result, read, written) = self.parser.read_field(input, &mut output);
            let (consumed, rest) = input.split_at(read);
            input = rest;
            self.count_lines(consumed);
            let has_separator = matches!(result, ReadFieldResult::Field { .. });
            let raw = &consumed[..read.saturating_sub(has_separator.into())];
            self.field.content.extend(&output[..written]);
            self.field.first_byte = self.field.first_byte.or(raw.first().copied());
            self.field.last_byte = raw.last().copied().or(self.field.last_byte);
            self.field.quotes += self.count_quotes(raw);
            self.record_bytes += written + if has_separator { size_of::<Field>() } else { 0 };
            if self.record_bytes > RECORD_BYTES_MAX {
                return Err(self.error("The row is larger than 8 MiB. A quote may not be closed."));
            }
            if let ReadFieldResult::Field { record_end } = result {
                self.end_field()?;
                if record_end {
                    records.extend(self.record.take());
                    self.record_bytes = 0;
                }
            }
        }
        Ok(())
    }

    /// Adds the last record, if no line break follows it.
    ///
    /// # Errors
    /// Fails if the input ends inside quotes.
    pub fn finish(&mut self, records: &mut Vec<Record>) -> Result<(), ReadError> {
        if self.record.is_some() {
            self.end_field()?;
            records.extend(self.record.take());
        }
        Ok(())
    }

    fn end_field(&mut self) -> Result<(), ReadError> {
        let PartialField { content, first_byte, last_byte, quotes } =
            std::mem::take(&mut self.field);
        let is_quoted = first_byte.is_some() && first_byte == self.quote;
        if is_quoted && (last_byte != first_byte || !quotes.is_multiple_of(2)) {
            return Err(self.error(
                "The field starts with a quote, but does not end with one. Inside quotes, write a \
                 quote twice.",
            ));
        }
        if is_quoted && quotes != 2 + 2 * self.count_quotes(&content) {
            return Err(self.error(
                "The field has a single quote character inside its quotes. Write it twice, and \
                 without a backslash.",
            ));
        }
        let text = String::from_utf8(content).expect("only ASCII characters are removed");
        self.record
            .as_mut()
            .expect("a field is in a record")
            .fields
            .push(Field { text, is_quoted });
        Ok(())
    }

    fn count_quotes(&self, bytes: &[u8]) -> usize {
        bytes.iter().filter(|byte| Some(**byte) == self.quote).count()
    }

    fn starts_line_break(&self, byte: u8) -> bool {
        byte == b'\r' || byte == b'\n' && self.previous_byte != b'\r'
    }

    fn count_lines(&mut self, bytes: &[u8]) {
        for &byte in bytes {
            self.line += u64::from(self.starts_line_break(byte));
            self.previous_byte = byte;
        }
    }

    fn error(&self, problem: &'static str) -> ReadError {
        let record = self.record.as_ref().expect("an error is in a record");
        ReadError { line: record.line, field: record.fields.len(), problem }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Reads the text in pieces of `size` bytes. Quoted fields are shown in brackets.
    fn read(text: &str, size: usize) -> Result<Vec<String>, (u64, usize)> {
        let mut reader = CsvReader::new(b',', Some(b'"'));
        let mut records = Vec::new();
        let mut pieces = text.as_bytes().chunks(size).map(|piece| str::from_utf8(piece).unwrap());
        let outcome = pieces.try_for_each(|piece| reader.read(piece, &mut records));
        outcome
            .and_then(|()| reader.finish(&mut records))
            .map_err(|error| (error.line, error.field))?;
        let field = |field: &Field| {
            if field.is_quoted { format!("[{}]", field.text) } else { field.text.clone() }
        };
        let record = |record: &Record| {
            let fields: Vec<_> = record.fields.iter().map(field).collect();
            format!("{}:{}", record.line, fields.join("|"))
        };
        Ok(records.iter().map(record).collect())
    }

    #[test]
    fn records_do_not_depend_on_the_pieces() {
        let text = "a,\"\",\r\n\r\n\"b\r\n\"\"c\"\"\",5\" nail\r,\n\nlast,";
        let expected = ["1:a|[]|", "2:", "3:[b\r\n\"c\"]|5\" nail", "5:|", "6:", "7:last|"];
        for size in 1..=text.len() {
            assert_eq!(read(text, size).unwrap(), expected, "{size}");
        }
    }

    #[test]
    fn open_quotes_do_not_swallow_rows() {
        for size in [1, 100] {
            assert_eq!(read("a,b\nc,\"d\ne,f\n", size), Err((2, 1)));
            assert_eq!(read("\"a,b\nc,\"d\"\n", size), Err((1, 0)));
            assert_eq!(read("a,\"", size), Err((1, 1)));
            assert_eq!(read(r#"a,"say \"hi\"""#, size), Err((1, 1)));
        }
        assert_eq!(read(&",".repeat(RECORD_BYTES_MAX), 4096).map_err(|(line, _)| line), Err(1));
    }
}
