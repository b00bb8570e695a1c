//! Finds a CSV file's delimiter and header, and splits the rows below it. Performs no I/O.

use std::collections::{BTreeMap, BTreeSet};

use ottla_cluster_view::format::pluralize;
use ottla_rows::csv_reader::{CsvReader, Field, Record};

use super::{column, dates, numbers};
use crate::load::cli::FileOptions;
use crate::load::error::{FileError, FileResult, quoted};

const DELIMITERS: [(u8, &str); 4] =
    [(b',', "commas"), (b';', "semicolons"), (b'\t', "tabs"), (b'|', "vertical bars")];
/// The delimiter of a file with one column. This control character does not occur in text.
const NO_DELIMITER: u8 = 0x1f;
/// The layout is derived from the start of the file.
const SAMPLE_RECORDS_MAX: usize = 100;
const SAMPLE_PIECES_MAX: usize = 16;
/// Bounds the memory for the columns of a file whose line breaks are missing.
const COLUMNS_MAX: usize = 20_000;

/// Where a file's table is, and how its fields are separated.
pub(super) struct Layout {
    pub(super) delimiter: u8,
    /// The line of the header, or 0 if there is none.
    pub(super) header_line: u64,
    pub(super) last_line: Option<u64>,
    /// The name of each column, which is empty if the header has none.
    pub(super) names: Vec<String>,
    null: Option<String>,
    has_quotes: Option<bool>,
}

/// A row with a value or null for each column.
pub(super) struct Cells {
    pub(super) line: u64,
    pub(super) values: Vec<Option<String>>,
}

impl Cells {
    pub(super) fn is_empty(&self) -> bool {
        self.values.iter().all(Option::is_none)
    }
}

impl Layout {
    /// Derives what the options leave open. Each call of `text` reads the file from its start.
    pub(super) fn detect<T: Iterator<Item = FileResult<String>>>(
        text: impl Fn() -> T,
        options: &FileOptions,
    ) -> FileResult<Self> {
        let start = text().next().transpose()?.unwrap_or_default();
        let declared = declared_delimiter(&start);
        let first_line = options.header_line.unwrap_or(if declared.is_some() { 2 } else { 1 });
        let sample = |delimiter| {
            let reader = reader(delimiter, options.has_quotes).starting_at(first_line);
            let text = text().take(SAMPLE_PIECES_MAX);
            Sample::read(records(text, reader, options.last_line), delimiter)
        };
        let sample = match options.delimiter.or(declared) {
            Some(delimiter) => sample(delimiter),
            None => best_sample(DELIMITERS.map(|(delimiter, _)| sample(delimiter)))?,
        };
        let mut layout = Self {
            delimiter: sample.delimiter,
            header_line: 0,
            last_line: options.last_line,
            names: options.columns.clone(),
            null: options.null.clone(),
            has_quotes: options.has_quotes,
        };
        if options.columns.is_empty() || options.header_line.is_some() {
            let header = sample.into_header(options)?;
            layout.header_line = header.line;
            // Programs do not quote a delimiter that they do not use.
            let is_one_column = options.header_line.is_some() && header.fields.len() == 1;
            if is_one_column
                && options.columns.len() <= 1
                && options.delimiter.or(declared).is_none()
            {
                layout.delimiter = NO_DELIMITER;
            }
            if options.columns.is_empty() {
                layout.names = header.fields.iter().map(|field| column_name(&field.text)).collect();
            }
        }
        layout.check_names()?;
        Ok(layout)
    }

    /// Returns the rows below the header, including the empty ones.
    pub(super) fn rows<'a>(
        &'a self,
        text: impl Iterator<Item = FileResult<String>> + 'a,
    ) -> impl Iterator<Item = FileResult<Cells>> + 'a {
        let reader = reader(self.delimiter, self.has_quotes).starting_at(self.header_line);
        records(text, reader, self.last_line)
            .skip_while(|record| record.as_ref().is_ok_and(|row| row.line == self.header_line))
            .map(|record| self.cells(record?))
    }

    pub(super) fn delimiter_name(&self) -> String {
        delimiter_name(self.delimiter)
    }

    fn check_names(&self) -> FileResult<()> {
        if self.names.len() > COLUMNS_MAX {
            return Err(FileError::new(format!("the header has more than {COLUMNS_MAX} columns")));
        }
        let mut seen = BTreeSet::new();
        match self.names.iter().find(|name| !name.is_empty() && !seen.insert(*name)) {
            None => Ok(()),
            Some(name) => {
                Err(FileError::new(format!("two columns have the name {}", quoted(name)))
                    .hint("rename one, or pass all names with --columns and --header-line"))
            }
        }
    }

    fn cells(&self, record: Record) -> FileResult<Cells> {
        let line = record.line;
        let width = self.names.len();
        let is_blank = filled_count(&record) == 0;
        // Spreadsheets pad rows with delimiters, so only named columns and values count.
        let required = self.names.iter().rposition(|name| !name.is_empty()).map_or(0, |at| at + 1);
        let is_too_long = record.fields.iter().skip(width).any(is_filled);
        if !is_blank && (record.fields.len() < required || is_too_long) {
            let fields = pluralize(record.fields.len(), "field");
            let message =
                format!("the row has {fields}, but the file has {}", pluralize(width, "column"));
            return Err(FileError::at(line, message).hint(format!(
                "the fields are separated by {}, so quote a value that contains one; --delimiter \
                 selects another character, and --last-line skips a footer",
                self.delimiter_name()
            )));
        }
        // Many programs write tab-separated values without quoting, so a quote can start a value.
        let spans_rows = |field: &Field| field.text.contains('\t') && field.text.contains('\n');
        if self.delimiter == b'\t'
            && self.has_quotes.is_none()
            && record.fields.iter().any(spans_rows)
        {
            return Err(FileError::at(line, "a quote starts a field that may span several rows")
                .hint("pass --quotes none to load them separately, or else --quotes csv"));
        }
        let is_name = |(field, name): (&Field, &String)| column_name(&field.text) == *name;
        if width > 1 && !is_blank && record.fields.iter().zip(&self.names).all(is_name) {
            return Err(FileError::at(line, "the row repeats the column names")
                .hint("remove it, or load each of the concatenated files separately"));
        }
        let mut values: Vec<_> = record.fields.into_iter().map(|field| self.value(field)).collect();
        values.resize(width, None);
        Ok(Cells { line, values })
    }

    fn value(&self, Field { mut text, is_quoted }: Field) -> Option<String> {
        if !is_quoted {
            text.truncate(text.trim_end_matches(' ').len());
        }
        (!text.is_empty() && self.null.as_deref().map(str::trim) != Some(text.trim()))
            .then_some(text)
    }
}

/// The first records of a file, split at one of the possible delimiters.
struct Sample {
    delimiter: u8,
    records: Vec<Record>,
    /// The error that ended the sample early.
    error: Option<FileError>,
    /// The usual number of fields.
    width: usize,
}

impl Sample {
    fn read(records: impl Iterator<Item = FileResult<Record>>, delimiter: u8) -> Self {
        let mut sample = Self { delimiter, records: Vec::new(), error: None, width: 0 };
        for record in records.take(SAMPLE_RECORDS_MAX) {
            match record {
                Ok(record) => sample.records.push(record),
                Err(error) => {
                    sample.error = Some(error);
                    break;
                }
            }
        }
        // Only the second half counts, because a title can be longer than a short table.
        let filled: Vec<&Record> = sample.filled_records().collect();
        let mut counts = BTreeMap::new();
        for record in &filled[filled.len().saturating_sub(1) / 2..] {
            *counts.entry(record.fields.len()).or_insert(0_usize) += 1;
        }
        sample.width =
            counts.into_iter().max_by_key(|(_, count)| *count).map_or(0, |usual| usual.0);
        sample
    }

    fn filled_records(&self) -> impl Iterator<Item = &Record> {
        self.records.iter().filter(|record| filled_count(record) > 0)
    }

    /// Returns the number of records that the delimiter splits into the usual number of fields.
    fn score(&self) -> usize {
        let is_usual = |record: &&Record| self.width > 1 && record.fields.len() == self.width;
        self.filled_records().filter(is_usual).count()
    }

    /// Returns the header, unless several records could be the header.
    fn into_header(mut self, options: &FileOptions) -> FileResult<Record> {
        let Some(first) = self.records.iter().position(|record| filled_count(record) > 0) else {
            return Err(self.error.unwrap_or_else(FileError::no_records));
        };
        if let Some(line) = options.header_line {
            let header = self.records.swap_remove(first);
            return if header.line == line {
                Ok(header)
            } else {
                Err(FileError::at(line, "no header starts on this line"))
            };
        }
        let index = self.header_index().unwrap_or(first);
        let header = &self.records[index];
        if !self.is_title(&self.records[..index]) {
            return Err(ambiguous_header(&self.records[first], header));
        }
        // A title with a delimiter can have as many fields as the table.
        if let [gap, below, next, ..] = &self.records[index + 1..]
            && filled_count(gap) == 0
            && filled_count(below) > 0
            && filled_count(next) > 0
            && !below.fields.iter().any(is_data)
        {
            return Err(ambiguous_header(header, below));
        }
        if let Some(second) = self.second_header(index, options.null.as_deref()) {
            return Err(ambiguous_header(header, second));
        }
        if let Some(field) = header.fields.iter().find(|field| is_data(field)) {
            let message = format!("{} does not look like a column name", quoted(&field.text));
            return Err(FileError::at(header.line, message).hint(
                "name the columns of a file without a header, as in --columns id,name, or pass \
                 --header-line with the number of the header's line",
            ));
        }
        Ok(self.records.swap_remove(index))
    }

    /// Returns the record below the header if it resembles a header too: it has only text, and
    /// either follows a comment or has a word above a column of numbers or dates.
    fn second_header(&self, index: usize, null: Option<&str>) -> Option<&Record> {
        let [header, second, rows @ ..] = &self.records[index..] else { return None };
        if filled_count(second) == 0 || second.fields.iter().any(is_data) {
            return None;
        }
        let names_data = |(column, field): (usize, &Field)| {
            let text = field.text.trim();
            let (data_count, count) = count_data(rows, column);
            let is_word = text.contains(char::is_alphabetic)
                && !column::is_missing(text)
                && null != Some(text);
            is_word && count > 1 && data_count == count
        };
        let is_comment = header.fields[0].text.starts_with("# ");
        (is_comment || second.fields.iter().enumerate().any(names_data)).then_some(second)
    }

    /// Returns whether the records above the header can be skipped, because they cannot be a table.
    fn is_title(&self, above: &[Record]) -> bool {
        let is_comment = |record: &Record| {
            record.fields.first().is_some_and(|field| field.text.starts_with('#'))
        };
        let lines: Vec<&Record> = above.iter().filter(|record| filled_count(record) > 0).collect();
        let split: Vec<&Record> =
            lines.iter().copied().filter(|record| filled_count(record) > 1).collect();
        let is_set_apart = above.last().is_none_or(|record| filled_count(record) == 0);
        match split[..] {
            // Without a column of numbers or dates, the header could be a row below another header.
            [] => {
                let is_data_column = |column| {
                    let (data_count, count) = count_data(&self.records[above.len() + 1..], column);
                    2 * data_count > count
                };
                is_set_apart
                    || (0..self.width).any(is_data_column)
                    || lines.iter().copied().all(is_comment)
            }
            // A title can contain the delimiter.
            [title] => is_set_apart && title.fields.len() != self.width,
            _ => false,
        }
    }

    /// Finds the first record that names every column with values. The first column may be unnamed,
    /// as the index of a data frame is.
    fn header_index(&self) -> Option<usize> {
        let mut has_values = vec![false; self.width];
        for record in self.records.iter().filter(|record| record.fields.len() == self.width) {
            for (has_value, field) in has_values.iter_mut().zip(&record.fields) {
                *has_value |= is_filled(field);
            }
        }
        self.records.iter().position(|record| {
            let is_named = |index: usize| record.fields.get(index).is_some_and(is_filled);
            filled_count(record) > 0
                && (1..self.width).all(|index| !has_values[index] || is_named(index))
        })
    }
}

/// Chooses the delimiter that splits the most records alike. Without one, there is a single column.
fn best_sample(samples: [Sample; 4]) -> FileResult<Sample> {
    let best_score = samples.iter().map(Sample::score).max().unwrap_or_default();
    let mut best = samples.into_iter().filter(|sample| sample.score() == best_score);
    let first = best.next().expect("a sample has the best score");
    match best.next() {
        Some(second) if best_score > 0 => Err(FileError::new(format!(
            "the fields could be separated by {} or by {}",
            delimiter_name(first.delimiter),
            delimiter_name(second.delimiter)
        ))
        .hint("pass --delimiter, as in --delimiter ';'")),
        _ => Ok(first),
    }
}

fn reader(delimiter: u8, has_quotes: Option<bool>) -> CsvReader {
    CsvReader::new(delimiter, has_quotes.unwrap_or(true).then_some(b'"')).skipping_spaces()
}

/// Returns the records that start up to the last line. Callers stop at the first error.
fn records(
    text: impl Iterator<Item = FileResult<String>>,
    mut reader: CsvReader,
    last_line: Option<u64>,
) -> impl Iterator<Item = FileResult<Record>> {
    let all = text.map(Some).chain([None]).flat_map(move |piece| {
        let mut records = Vec::new();
        let outcome = match piece {
            Some(piece) => piece.and_then(|piece| Ok(reader.read(&piece, &mut records)?)),
            None => reader.finish(&mut records).map_err(FileError::from),
        };
        records.into_iter().map(Ok).chain(outcome.err().map(Err))
    });
    let is_in_table = move |line: u64| last_line.is_none_or(|last| line <= last);
    all.take_while(move |record| match record {
        Ok(record) => is_in_table(record.line),
        Err(error) => error.line.is_none_or(is_in_table),
    })
}

/// Reads the line `sep=;`, with which a file tells Excel its delimiter.
fn declared_delimiter(start: &str) -> Option<u8> {
    match start.trim_start_matches('"').strip_prefix("sep=")?.as_bytes() {
        [delimiter, b'\r' | b'\n' | b'"', ..] if *delimiter != b'"' => Some(*delimiter),
        _ => None,
    }
}

fn delimiter_name(delimiter: u8) -> String {
    match DELIMITERS.iter().find(|(known, _)| *known == delimiter) {
        Some((_, name)) => (*name).to_owned(),
        None => format!("{:?}", char::from(delimiter)),
    }
}

fn ambiguous_header(first: &Record, second: &Record) -> FileError {
    let message = format!("the header could be on this line or on line {}", second.line);
    FileError::at(first.line, message)
        .hint("pass --header-line with the number of the header's line")
}

fn is_data(field: &Field) -> bool {
    numbers::is_number(field.text.trim()) || dates::is_date(field.text.trim())
}

/// Returns the number of a column's values that are numbers or dates, and the number of all values.
fn count_data(rows: &[Record], column: usize) -> (usize, usize) {
    let fields = rows.iter().filter_map(|row| row.fields.get(column));
    let values = fields.filter(|field| !column::is_missing(field.text.trim()));
    (values.clone().filter(|field| is_data(field)).count(), values.count())
}

fn column_name(text: &str) -> String {
    text.trim_start_matches('\u{feff}').trim().to_owned()
}

fn is_filled(field: &Field) -> bool {
    !field.text.trim().is_empty()
}

fn filled_count(record: &Record) -> usize {
    record.fields.iter().filter(|field| is_filled(field)).count()
}
